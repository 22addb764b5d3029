//! The zones that a pod seeks or avoids because of other pods. They are found by looking at all pods once for each template, and
//! then follow the pods that are placed.

use crate::affinity::{PodTerm, node_label};
use crate::id::{Key, Name, NodeName};
use crate::object::{Node, Pod};
use crate::spec::Template;
use crate::state::State;
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Zone {
    Labelled(Name),
    Node(NodeName),
}

fn zone_of(term: &PodTerm, name: &NodeName, node: &Node) -> Zone {
    node_label(name, &node.meta.labels, &term.topology)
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
                    occupied.insert(zone_of(term, name, node));
                }
            }
        }
        *known = Some(zones);
        (placed.len() * terms.len()) as u64
    }

    pub(super) fn judge(&self, pod: &Pod, name: &NodeName, node: &Node) -> Verdict {
        let mut verdict = Verdict::default();
        for (term, occupied) in self.template.pod_affinity.iter().zip(&self.occupied) {
            let is_met = occupied.contains(&zone_of(term, name, node)) != term.is_avoided;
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
