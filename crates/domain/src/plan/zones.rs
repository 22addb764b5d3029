//! The zones that a pod seeks or avoids because of other pods, and those that other pods close to it. They are found once for each
//! template or rule, and then follow the pods that are placed.

use crate::affinity::node_label;
use crate::anti_affinity::Rule;
use crate::id::{Key, Name, NodeName};
use crate::object::{Node, Pod};
use crate::spec::Template;
use crate::state::State;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Zone {
    Labelled(Name),
    Node(NodeName),
}

fn zone_of(topology: &Name, name: &NodeName, node: &Node) -> Zone {
    node_label(name, &node.meta.labels, topology)
        .map_or_else(|| Zone::Node(name.clone()), |zone| Zone::Labelled(zone.into()))
}

/// For each term of a template, the zones with a pod that it selects.
#[derive(Clone, Debug)]
pub(super) struct Zones {
    template: Arc<Template>,
    namespace: Name,
    occupied: Vec<BTreeSet<Zone>>,
    /// Pods that were placed since the last [`Self::update`].
    pub(super) placed: Vec<Key>,
}

/// The result of the terms for a node.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Verdict {
    pub(super) lacks_neighbour: bool,
    pub(super) has_forbidden_neighbour: bool,
    /// The anti-affinity of another pod closes the node.
    pub(super) is_closed: bool,
    /// The sum of the weights of the preferences that are not met.
    pub(super) dislike: u32,
}

impl Zones {
    /// Makes `known` valid for a pod. Returns how many pods were compared.
    pub(super) fn update(known: &mut Option<Self>, state: &State, key: &Key, pod: &Pod) -> u64 {
        let is_same = |zones: &Self| Arc::ptr_eq(&zones.template, &pod.template) && zones.namespace == key.namespace;
        let terms = &pod.template.pod_affinity;
        if terms.is_empty() {
            *known = None;
            return 0;
        }
        let mut zones = known.take().filter(is_same).unwrap_or_else(|| Self {
            template: Arc::clone(&pod.template),
            namespace: key.namespace.clone(),
            occupied: vec![BTreeSet::new(); terms.len()],
            placed: state.pods.keys().cloned().collect(),
        });
        let placed = std::mem::take(&mut zones.placed);
        for (other, record) in placed.iter().filter_map(|other| state.pods.get_key_value(other)) {
            let Some((name, node)) = record.binding.as_ref().and_then(|at| state.nodes.get_key_value(&at.node)) else {
                continue;
            };
            for (term, occupied) in terms.iter().zip(&mut zones.occupied) {
                if term.selects(&key.namespace, &other.namespace, &record.meta.labels) {
                    occupied.insert(zone_of(&term.topology, name, node));
                }
            }
        }
        *known = Some(zones);
        (placed.len() * terms.len()) as u64
    }

    pub(super) fn judge(&self, pod: &Pod, name: &NodeName, node: &Node) -> Verdict {
        let mut verdict = Verdict::default();
        for (term, occupied) in self.template.pod_affinity.iter().zip(&self.occupied) {
            let is_met = occupied.contains(&zone_of(&term.topology, name, node)) != term.is_avoided;
            // Of pods that seek each other, the first one may go anywhere.
            let is_first = occupied.is_empty() && term.selects(&self.namespace, &self.namespace, &pod.meta.labels);
            match term.weight {
                _ if is_met || is_first => {}
                Some(weight) => verdict.dislike += weight,
                None if term.is_avoided => verdict.has_forbidden_neighbour = true,
                None => verdict.lacks_neighbour = true,
            }
        }
        verdict
    }
}

/// The zones that the required anti-affinity of other pods closes to a pod. Rules about single nodes are read from the index instead.
#[derive(Clone, Debug, Default)]
pub(super) struct ClosedZones {
    by_rule: BTreeMap<Rule, BTreeSet<Zone>>,
    /// The nodes that got a pod since the last [`Self::update`].
    changed: Vec<NodeName>,
}

impl ClosedZones {
    pub(super) fn note_binding(&mut self, node: &NodeName) {
        if !self.by_rule.is_empty() {
            self.changed.push(node.clone());
        }
    }

    /// Makes it valid for the rules against a pod. Returns how many nodes were looked at.
    pub(super) fn update(&mut self, state: &State, rules: &[&Rule]) -> u64 {
        let index = &state.index.anti_affinity;
        let Self { by_rule: mut former, changed } = std::mem::take(self);
        let mut work = 0;
        for &rule in rules.iter().filter(|rule| !rule.is_per_node()) {
            let (mut zones, nodes): (_, Vec<_>) = match former.remove(rule) {
                Some(zones) => (zones, changed.iter().filter(|node| index.is_on(rule, node)).collect()),
                None => (BTreeSet::new(), index.owners(rule).map(|(node, _)| node).collect()),
            };
            work += nodes.len() as u64;
            zones.extend(
                nodes.into_iter().filter_map(|name| Some(zone_of(&rule.topology, name, state.nodes.get(name)?))),
            );
            self.by_rule.insert(rule.clone(), zones);
        }
        work
    }

    pub(super) fn contains(&self, state: &State, rules: &[&Rule], name: &NodeName, node: &Node) -> bool {
        rules.iter().any(|rule| rule.is_per_node() && state.index.anti_affinity.is_on(rule, name))
            || self.by_rule.iter().any(|(rule, zones)| zones.contains(&zone_of(&rule.topology, name, node)))
    }
}
