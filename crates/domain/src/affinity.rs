//! Rules that attract a pod to nodes and to other pods, or keep it away from them. This is plain data, which the crate `api` has
//! checked; `plan::placement` applies it.

use crate::id::{Name, NodeName};
use crate::kept::{elements, text_map, texts};
use crate::labels::Labels;
use serde_json::Value;

/// The label with the name of a node. Every node has it, whether or not it is stored.
pub const HOSTNAME: &str = "kubernetes.io/hostname";

/// The label with the zone of a node.
pub const ZONE: &str = "topology.kubernetes.io/zone";

/// A condition on one label.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Requirement {
    /// The key of the label.
    pub key: Name,
    /// The comparison.
    pub operator: Operator,
    /// The values to compare with.
    pub values: Vec<Name>,
}

/// The comparison of a [`Requirement`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operator {
    /// The label has one of the values.
    #[default]
    In,
    /// The label is absent, or has none of the values.
    NotIn,
    /// The label is there.
    Exists,
    /// The label is absent.
    DoesNotExist,
    /// The label is a number above the value.
    Above,
    /// The label is a number below the value.
    Below,
}

/// The label selector of a stored object. An empty one selects everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LabelSelector {
    /// Its `matchLabels`.
    pub labels: Labels,
    /// Its `matchExpressions`.
    pub conditions: Vec<Requirement>,
}

impl LabelSelector {
    pub(crate) fn from_json(selector: &Value) -> Self {
        let condition = |one: &Value| Requirement::from_json(&one["key"], &one["operator"], &one["values"]);
        Self {
            labels: text_map(&selector["matchLabels"]),
            conditions: elements(&selector["matchExpressions"]).map(condition).collect(),
        }
    }

    /// Whether these labels match it.
    #[must_use]
    pub fn selects(&self, labels: &Labels) -> bool {
        selects(&self.labels, &self.conditions, labels)
    }
}

impl Requirement {
    /// Reads the fields of a valid expression.
    pub(crate) fn from_json(key: &Value, operator: &Value, values: &Value) -> Self {
        let operator = match operator.as_str() {
            Some("NotIn") => Operator::NotIn,
            Some("Exists") => Operator::Exists,
            Some("DoesNotExist") => Operator::DoesNotExist,
            _ => Operator::In,
        };
        Self { key: key.as_str().unwrap_or_default().into(), operator, values: texts(values) }
    }

    /// Whether a label with this value, or an absent one, meets the condition.
    #[must_use]
    pub fn accepts(&self, found: Option<&str>) -> bool {
        let is_listed = self.values.iter().any(|value| Some(value.as_str()) == found);
        let numbers = || Some((found?.parse::<i64>().ok()?, self.values.first()?.as_str().parse::<i64>().ok()?));
        match self.operator {
            Operator::In => is_listed,
            Operator::NotIn => !is_listed,
            Operator::Exists => found.is_some(),
            Operator::DoesNotExist => found.is_none(),
            Operator::Above => numbers().is_some_and(|(label, bound)| bound < label),
            Operator::Below => numbers().is_some_and(|(label, bound)| label < bound),
        }
    }
}

/// Whether labels match both parts of a selector: its `matchLabels` and its `matchExpressions`.
pub(crate) fn selects(wanted: &Labels, conditions: &[Requirement], labels: &Labels) -> bool {
    wanted.iter().all(|(label, value)| labels.get(label) == Some(value))
        && conditions.iter().all(|condition| condition.accepts(labels.get(&condition.key).map(Name::as_str)))
}

/// Conditions that a node meets together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeTerm {
    /// Conditions on its labels.
    pub labels: Vec<Requirement>,
    /// Conditions on its name.
    pub names: Vec<Requirement>,
    /// `None`: one of the terms without a weight is required. Otherwise the weight of a preference.
    pub weight: Option<u32>,
}

impl NodeTerm {
    /// Whether a node meets the term. No node meets an empty one, as in Kubernetes.
    #[must_use]
    pub fn matches(&self, node: &NodeName, labels: &Labels) -> bool {
        !(self.labels.is_empty() && self.names.is_empty())
            && self.labels.iter().all(|condition| condition.accepts(node_label(node, labels, &condition.key)))
            && self.names.iter().all(|condition| condition.accepts(Some(node.as_str())))
    }

    /// Whether a node meets one of the required terms, or there is none.
    #[must_use]
    pub fn allow(terms: &[Self], node: &NodeName, labels: &Labels) -> bool {
        let mut required = terms.iter().filter(|term| term.weight.is_none()).peekable();
        required.peek().is_none() || required.any(|term| term.matches(node, labels))
    }
}

/// The value of a label of a node.
#[must_use]
pub fn node_label<'a>(node: &'a NodeName, labels: &'a Labels, key: &Name) -> Option<&'a str> {
    labels.get(key).map(Name::as_str).or_else(|| (key.as_str() == HOSTNAME).then(|| node.as_str()))
}

/// Pods whose zones a pod seeks or avoids. A zone is a set of nodes with the same value of a label; a node without that label is a
/// zone of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodTerm {
    /// Labels that the pods have.
    pub labels: Labels,
    /// Further conditions on their labels.
    pub conditions: Vec<Requirement>,
    /// Their namespaces; empty means that of the pod itself.
    pub namespaces: Vec<Name>,
    /// Whether pods of all namespaces count.
    pub is_in_all_namespaces: bool,
    /// The label of nodes that names their zone.
    pub topology: Name,
    /// Whether the pod avoids these zones.
    pub is_avoided: bool,
    /// `None`: required. Otherwise the weight of a preference.
    pub weight: Option<u32>,
}

impl PodTerm {
    /// Whether the term of a pod in the namespace `own` means a pod with this namespace and these labels.
    #[must_use]
    pub fn selects(&self, own: &Name, namespace: &Name, labels: &Labels) -> bool {
        let is_in_namespace = self.is_in_all_namespaces
            || if self.namespaces.is_empty() { own == namespace } else { self.namespaces.contains(namespace) };
        is_in_namespace && selects(&self.labels, &self.conditions, labels)
    }
}
