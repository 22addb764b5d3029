//! `topologySpreadConstraints`: rules that keep the numbers of pods in zones even. They are read from a [kept field](crate::kept), and
//! `plan::spreading` applies them.

use crate::affinity::{NodeTerm, Operator, Requirement, node_label};
use crate::id::{Name, NodeName};
use crate::kept::elements;
use crate::labels::Labels;
use crate::object::Node;
use crate::spec::{Taint, Template};
use crate::state::State;
use serde_json::Value;

/// Further constraints of a template have no effect: each is compared with every node, for every pod.
const CONSTRAINTS_MAX: usize = 64;
/// The `whenUnsatisfiable` of a constraint that a pod must keep.
pub(crate) const REQUIRED: &str = "DoNotSchedule";

/// One constraint of a pod. A zone is a set of nodes with the same value of a label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Spread {
    /// The label of nodes that names their zone.
    pub topology: Name,
    /// By how many pods a zone may exceed the emptiest one.
    pub skew_max: u64,
    /// Whether the pod waits rather than exceed it.
    pub is_required: bool,
    /// While there are fewer zones, the emptiest one counts as having no pods.
    pub zones_min: u64,
    /// The conditions on the labels of the pods that count. Without any, no pod counts.
    pub conditions: Vec<Requirement>,
    /// Whether only nodes count that fit the node selector and the node affinity of the pod.
    pub heeds_affinity: bool,
    /// Whether only nodes count whose taints the pod tolerates.
    pub heeds_taints: bool,
}

impl Spread {
    /// `None` if the JSON is no constraint. `labels` are those of the pod.
    fn of(json: &Value, labels: &Labels) -> Option<Self> {
        let is = |key: &str, value: Name| Requirement { key: key.into(), operator: Operator::In, values: vec![value] };
        let (selector, mut conditions) = (&json["labelSelector"], Vec::new());
        for (key, value) in selector["matchLabels"].as_object().into_iter().flatten() {
            conditions.push(is(key, value.as_str()?.into()));
        }
        for condition in elements(&selector["matchExpressions"]) {
            let operator = match condition["operator"].as_str()? {
                "In" => Operator::In,
                "NotIn" => Operator::NotIn,
                "Exists" => Operator::Exists,
                "DoesNotExist" => Operator::DoesNotExist,
                _ => return None,
            };
            let values = elements(&condition["values"]).filter_map(Value::as_str).map(Name::from).collect();
            conditions.push(Requirement { key: condition["key"].as_str()?.into(), operator, values });
        }
        let keys = elements(&json["matchLabelKeys"]).filter_map(Value::as_str).filter(|_| selector.is_object());
        conditions.extend(keys.filter_map(|key| Some(is(key, labels.get(&key.into())?.clone()))));
        Some(Self {
            topology: json["topologyKey"].as_str()?.into(),
            skew_max: json["maxSkew"].as_u64().filter(|skew| 0 < *skew)?,
            is_required: json["whenUnsatisfiable"] == REQUIRED,
            zones_min: json["minDomains"].as_u64().unwrap_or(1),
            conditions,
            heeds_affinity: json["nodeAffinityPolicy"] != "Ignore",
            heeds_taints: json["nodeTaintsPolicy"] == "Honor",
        })
    }

    /// Whether a pod with these labels counts.
    #[must_use]
    pub fn selects(&self, labels: &Labels) -> bool {
        let is_met = |condition: &Requirement| condition.accepts(labels.get(&condition.key).map(Name::as_str));
        !self.conditions.is_empty() && self.conditions.iter().all(is_met)
    }

    /// The zone of a node, if it has the label.
    #[must_use]
    pub fn zone_of<'a>(&self, name: &'a NodeName, node: &'a Node) -> Option<&'a str> {
        node_label(name, &node.meta.labels, &self.topology)
    }

    /// Whether a node counts for a pod of this template.
    #[must_use]
    pub fn includes(&self, template: &Template, name: &NodeName, node: &Node) -> bool {
        let has = |(label, value): (&Name, &Name)| node_label(name, &node.meta.labels, label) == Some(value.as_str());
        let fits = || {
            template.node_selector.iter().all(has) && NodeTerm::allow(&template.node_affinity, name, &node.meta.labels)
        };
        let allows = |taint: &Taint| taint.effect.as_str() == "PreferNoSchedule" || template.tolerates(taint);
        let is_tolerated = || node.all_taints().all(allows) && node.taints_of_state().all(|(taint, _)| allows(&taint));
        (!self.heeds_affinity || fits()) && (!self.heeds_taints || is_tolerated())
    }

    fn has_zones(&self, state: &State) -> bool {
        state.nodes.iter().any(|(name, node)| self.zone_of(name, node).is_some())
    }
}

impl State {
    /// The constraints that have an effect on a pod with this template and these labels. One whose label no node has is left out, so
    /// that a manifest for several zones starts in a cluster without any.
    #[must_use]
    pub fn spreads(&self, template: &Template, labels: &Labels) -> Vec<Spread> {
        let json = template.spreads_json();
        let all = elements(&json).take(CONSTRAINTS_MAX).filter_map(|one| Spread::of(one, labels));
        all.filter(|spread| spread.has_zones(self)).collect()
    }

    /// A warning for each constraint of a template that has no effect.
    #[must_use]
    pub fn spreads_without_effect(&self, template: &Template) -> Vec<String> {
        let warning = |(index, json): (usize, &Value)| {
            let reason = match Spread::of(json, &template.labels) {
                _ if CONSTRAINTS_MAX <= index => format!("only {CONSTRAINTS_MAX} count"),
                None => "it is invalid".to_owned(),
                Some(spread) if spread.has_zones(self) => return None,
                Some(spread) => format!("no node has the label {} (see holdfast up --zones)", spread.topology),
            };
            Some(format!("`topologySpreadConstraints[{index}]` is kept, and has no effect: {reason}"))
        };
        elements(&template.spreads_json()).take(CONSTRAINTS_MAX + 1).enumerate().filter_map(warning).collect()
    }
}
