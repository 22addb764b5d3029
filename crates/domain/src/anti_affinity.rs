//! The index of the required anti-affinity of pods that have a node. Placement finds the rules that select a new pod by its labels,
//! without a look at other pods.

use crate::affinity::{HOSTNAME, Operator, PodTerm, Requirement, selects};
use crate::id::{Key, Name, NodeName};
use crate::object::Pod;
use crate::object_kind::ObjectKind;
use crate::spec::{Labels, Template};
use imbl::{OrdMap, OrdSet};
use std::sync::Arc;

/// A required term for one namespace. The search relies on the order of the first two fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rule {
    /// `None` stands for all namespaces.
    namespace: Option<Name>,
    /// The labels that a selected pod has, sorted.
    labels: Vec<(Name, Name)>,
    conditions: Arc<Vec<Requirement>>,
    /// The label of nodes that names their zone.
    pub(crate) topology: Name,
}

/// The pods that have each rule, with their nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rules(OrdMap<Rule, OrdSet<(NodeName, Key)>>);

impl Rules {
    pub(crate) fn add(&mut self, pod: &Key, template: &Template, node: &NodeName) {
        for rule in rules_of(&pod.namespace, template) {
            self.0.entry(rule).or_default().insert((node.clone(), pod.clone()));
        }
    }

    pub(crate) fn remove(&mut self, pod: &Key, template: &Template, node: &NodeName) {
        for rule in rules_of(&pod.namespace, template) {
            let Some(owners) = self.0.get_mut(&rule) else { continue };
            owners.remove(&(node.clone(), pod.clone()));
            if owners.is_empty() {
                self.0.remove(&rule);
            }
        }
    }

    /// The rules that keep a pod away. As in Kubernetes, none applies to a pod whose manifest names its node.
    pub(crate) fn against(&self, key: &Key, pod: &Pod) -> Vec<&Rule> {
        let is_daemon = || pod.meta.controller().is_some_and(|owner| owner.known == Some(ObjectKind::DaemonSet));
        if self.0.is_empty() || !pod.template.node_name.as_str().is_empty() && !is_daemon() {
            return Vec::new();
        }
        let mut found = Vec::new();
        // The sorted keys are walked as a trie, along the labels of the pod.
        let mut prefixes =
            Vec::from([None, Some(key.namespace.clone())].map(|namespace| Rule { namespace, ..Rule::default() }));
        while let Some(prefix) = prefixes.pop() {
            let has_prefix =
                |rule: &&Rule| rule.namespace == prefix.namespace && rule.labels.starts_with(&prefix.labels);
            for rule in self.0.range(prefix.clone()..).map(|(rule, _)| rule).take_while(has_prefix) {
                if rule.labels.len() > prefix.labels.len() {
                    prefixes.extend(pod.meta.labels.iter().filter_map(|(label, value)| prefix.extended(label, value)));
                    break;
                }
                if selects(&Labels::new(), &rule.conditions, &pod.meta.labels) {
                    found.push(rule);
                }
            }
        }
        found
    }

    /// The pods that have a rule, in the order of their nodes.
    pub(crate) fn owners<'a>(&'a self, rule: &Rule) -> impl Iterator<Item = &'a (NodeName, Key)> + use<'a> {
        self.0.get(rule).into_iter().flatten()
    }

    /// Whether a pod on a node has a rule.
    pub(crate) fn is_on(&self, rule: &Rule, node: &NodeName) -> bool {
        let next = self.0.get(rule).and_then(|owners| owners.range((node.clone(), Key::default())..).next());
        next.is_some_and(|(found, _)| found == node)
    }
}

impl Rule {
    /// Whether each node is a zone of its own.
    pub(crate) fn is_per_node(&self) -> bool {
        self.topology.as_str() == HOSTNAME
    }

    /// This rule with one more label; `None` if that would not be its last one.
    fn extended(&self, label: &Name, value: &Name) -> Option<Self> {
        self.labels.last().is_none_or(|(last, _)| label > last).then(|| {
            let mut longer = self.clone();
            longer.labels.push((label.clone(), value.clone()));
            longer
        })
    }
}

impl Template {
    /// Its required terms of anti-affinity, from both forms in which they are stored.
    fn required_anti_affinity(&self) -> impl Iterator<Item = PodTerm> {
        let simple = self.anti_affinity.iter().filter(|rule| rule.weight.is_none()).map(|rule| PodTerm {
            labels: rule.labels.clone(),
            topology: HOSTNAME.into(),
            is_avoided: true,
            ..PodTerm::default()
        });
        simple.chain(self.pod_affinity.iter().filter(|term| term.is_avoided && term.weight.is_none()).cloned())
    }
}

fn rules_of(own: &Name, template: &Template) -> Vec<Rule> {
    let mut rules = Vec::new();
    for term in template.required_anti_affinity() {
        let mut rule = Rule { labels: term.labels.into_iter().collect(), topology: term.topology, ..Rule::default() };
        for condition in term.conditions {
            match (condition.operator, condition.values.as_slice()) {
                (Operator::In, [value]) => rule.labels.push((condition.key.clone(), value.clone())),
                _ => Arc::make_mut(&mut rule.conditions).push(condition),
            }
        }
        rule.labels.sort();
        rule.labels.dedup();
        if term.is_in_all_namespaces {
            rules.push(rule);
        } else if term.namespaces.is_empty() {
            rules.push(Rule { namespace: Some(own.clone()), ..rule });
        } else {
            rules.extend(term.namespaces.into_iter().map(|name| Rule { namespace: Some(name), ..rule.clone() }));
        }
    }
    rules
}
