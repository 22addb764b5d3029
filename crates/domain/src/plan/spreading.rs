//! Applies the spread constraints of a pod to the nodes, as the scheduler of Kubernetes does. All pods are counted once for each set of
//! constraints; the counts then follow the pods that are placed.

use crate::id::{Key, Name, NodeName};
use crate::object::{Node, Pod};
use crate::spread::Spread;
use crate::state::State;
use std::collections::BTreeMap;

/// For each constraint, the number of its pods on each node.
#[derive(Clone, Debug)]
pub(super) struct Counts {
    spreads: Vec<Spread>,
    namespace: Name,
    by_node: Vec<BTreeMap<NodeName, u64>>,
    /// Pods that were placed since the last [`Self::update`].
    pub(super) placed: Vec<Key>,
}

/// The zones of one constraint, as one pod sees them.
#[derive(Debug)]
pub(super) struct Skews {
    spread: Spread,
    /// For each zone, how many pods it has more than the emptiest one.
    surplus: BTreeMap<Name, u64>,
    /// Whether the pod counts itself.
    is_selected: bool,
}

impl Counts {
    /// Makes `known` valid for a pod. Returns how many pods and nodes are compared.
    pub(super) fn update(known: &mut Option<Self>, state: &State, key: &Key, pod: &Pod) -> u64 {
        let spreads = state.spreads(&pod.template, &pod.meta.labels);
        // A pod that names its node passes the scheduler by.
        if spreads.is_empty() || !pod.template.node_name.as_str().is_empty() {
            *known = None;
            return 0;
        }
        let same = known.take().filter(|counts| counts.spreads == spreads && counts.namespace == key.namespace);
        let mut counts = same.unwrap_or_else(|| Self {
            by_node: vec![BTreeMap::new(); spreads.len()],
            spreads,
            namespace: key.namespace.clone(),
            placed: crate::names::in_namespace(&state.pods, &key.namespace).map(|(key, _)| key.clone()).collect(),
        });
        let placed = std::mem::take(&mut counts.placed);
        let others =
            placed.iter().filter(|other| other.namespace == key.namespace).filter_map(|other| state.pods.get(other));
        for other in others.filter(|other| other.deletion.is_none()) {
            let Some(binding) = &other.binding else { continue };
            for (spread, by_node) in counts.spreads.iter().zip(&mut counts.by_node) {
                *by_node.entry(binding.node.clone()).or_default() += u64::from(spread.selects(&other.meta.labels));
            }
        }
        let work = (placed.len() + state.nodes.len()) * counts.spreads.len();
        *known = Some(counts);
        work as u64
    }

    pub(super) fn skews(&self, state: &State, pod: &Pod) -> Vec<Skews> {
        let of_spread = |(spread, by_node): (&Spread, &BTreeMap<NodeName, u64>)| {
            let mut surplus: BTreeMap<Name, u64> = BTreeMap::new();
            for (name, node) in &state.nodes {
                // No pod goes to a node that lacks the label of any required constraint.
                let has_labels = self.spreads.iter().all(|one| !one.is_required || one.zone_of(name, node).is_some());
                if let Some(zone) = spread.zone_of(name, node)
                    && has_labels
                    && spread.includes(&pod.template, name, node)
                {
                    *surplus.entry(zone.into()).or_default() += by_node.get(name).copied().unwrap_or(0);
                }
            }
            let fewest = surplus.values().copied().min().filter(|_| spread.zones_min <= surplus.len() as u64);
            surplus.values_mut().for_each(|count| *count -= fewest.unwrap_or(0));
            Skews { spread: spread.clone(), surplus, is_selected: spread.selects(&pod.meta.labels) }
        };
        self.spreads.iter().zip(&self.by_node).map(of_spread).collect()
    }
}

impl Skews {
    fn surplus_at(&self, name: &NodeName, node: &Node) -> Option<u64> {
        self.spread.zone_of(name, node).map(|zone| self.surplus.get(&zone.into()).copied().unwrap_or(0))
    }

    /// Why a required constraint keeps the pod from a node.
    pub(super) fn refusal(&self, name: &NodeName, node: &Node) -> Option<&'static str> {
        match self.surplus_at(name, node) {
            _ if !self.spread.is_required => None,
            None => Some("node lacks the label of a topology spread constraint"),
            Some(surplus) if surplus + u64::from(self.is_selected) <= self.spread.skew_max => None,
            Some(_) => Some("node does not satisfy the pod's topology spread constraints"),
        }
    }

    /// How much a constraint that is not required dislikes a node. One without the label is the worst.
    pub(super) fn dislike(&self, name: &NodeName, node: &Node) -> u32 {
        if self.spread.is_required {
            return 0;
        }
        let worst = || self.surplus.values().max().map_or(0, |most| most + 1);
        self.surplus_at(name, node).unwrap_or_else(worst).try_into().unwrap_or(u32::MAX)
    }
}
