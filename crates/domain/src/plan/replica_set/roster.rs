//! The pods of a replica set as its planner needs them: their numbers, the exceptions, and the order of a scale-down.

use crate::id::{Key, NodeName, Uid};
use crate::object::{Phase, Pod};
use crate::plan::stateful_set::is_over;
use crate::state::State;
use crate::workload::{Census, StandIn, Workload};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// Of two pods, a scale-down deletes the one with the lower number in this annotation.
const ANNOTATION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";

/// The pods of one replica set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Roster {
    /// Without the numbers of held pods, which depend on the deployment.
    counts: Census,
    /// The number of pods with a writable claim that are being deleted, have not stopped, and are not held.
    ending_writers: u32,
    pub(super) held: BTreeSet<Key>,
    /// Pods that have ended, and are not being deleted yet.
    pub(super) ended: BTreeSet<Key>,
    /// Pods that stay, and that the selector no longer matches.
    pub(super) unselected: BTreeSet<Key>,
    /// The replicas of each node.
    by_node: BTreeMap<Option<NodeName>, BTreeSet<Rank>>,
    /// The first replica of each node.
    firsts: BTreeSet<Rank>,
}

/// The order of Kubernetes: a pod that serves less goes first, then a cheaper one, one from a fuller node, and a newer one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    health: [bool; 4],
    cost: i32,
    /// The number of replicas on its node; 0 in comparisons within a node.
    crowd: Reverse<usize>,
    age: Reverse<(u64, Uid)>,
    pod: Key,
}

impl Rank {
    fn of(key: &Key, pod: &Pod) -> Self {
        let cost = pod.meta.annotations.iter().find(|(name, _)| name.as_str() == ANNOTATION_COST);
        Self {
            health: [pod.binding.is_some(), pod.status.phase == Phase::Running, pod.is_ready(), pod.is_available],
            cost: cost.and_then(|(_, cost)| cost.as_str().parse().ok()).unwrap_or(0),
            crowd: Reverse(0),
            age: Reverse((pod.ready_at_ms, pod.meta.uid)),
            pod: key.clone(),
        }
    }
}

impl Roster {
    /// Looks at all pods of a replica set.
    pub(crate) fn of(state: &State, key: &Key, set: &Workload) -> Self {
        let mut roster = Self::default();
        state.pods_of(key, set).for_each(|(pod_key, pod)| roster.count(set, pod_key, pod, 1));
        roster
    }

    /// Adds a pod, or takes it away as it was added.
    pub(crate) fn count(&mut self, set: &Workload, key: &Key, pod: &Pod, sign: i32) {
        let is_replica = pod.is_replica();
        for (number, counts) in [
            (&mut self.counts.total, true),
            (&mut self.counts.unended, pod.end.is_none()),
            (&mut self.counts.replicas, is_replica),
            (&mut self.ending_writers, pod.hold.is_none() && pod.is_held_or_ending() && pod.has_writable_claim()),
            (&mut self.counts.ready, is_replica && pod.is_ready()),
            (&mut self.counts.available, is_replica && pod.is_ready() && pod.is_available),
        ] {
            *number = number.saturating_add_signed(sign * i32::from(counts));
        }
        let stays = pod.deletion.is_none();
        for (group, is_member) in [
            (&mut self.held, pod.hold.is_some()),
            (&mut self.ended, stays && is_over(pod)),
            (&mut self.unselected, stays && !set.spec.selects(&pod.meta.labels)),
        ] {
            change(group, is_member.then(|| key.clone()), sign);
        }
        if is_replica {
            self.rank(key, pod, sign);
        }
    }

    fn rank(&mut self, key: &Key, pod: &Pod, sign: i32) {
        let first = |ranks: &BTreeSet<Rank>| Some(Rank { crowd: Reverse(ranks.len()), ..ranks.first()?.clone() });
        let node = pod.binding.as_ref().map(|binding| binding.node.clone());
        let ranks = self.by_node.entry(node.clone()).or_default();
        change(&mut self.firsts, first(ranks), -1);
        change(ranks, Some(Rank::of(key, pod)), sign);
        change(&mut self.firsts, first(ranks), 1);
        if ranks.is_empty() {
            self.by_node.remove(&node);
        }
    }

    /// The replica that a scale-down deletes next.
    pub(super) fn next_to_go(&self) -> Option<&Key> {
        self.firsts.first().map(|rank| &rank.pod)
    }

    /// The numbers of the pods.
    pub(crate) fn census(&self, state: &State, key: &Key, set: &Workload) -> Census {
        let mut census = self.counts;
        if self.ending_writers > 0 && state.keeping(key, set).keeps_ending() {
            census.blocking = self.ending_writers;
        }
        for key in &self.held {
            let pod = &state.pods[key];
            let stand_in = state.stand_in(key, pod);
            census.held += 1;
            census.held_with_claims += u32::from(stand_in == Some(StandIn::HasClaim));
            census.blocking +=
                u32::from(!pod.is_replica() && matches!(stand_in, Some(StandIn::HasClaim | StandIn::Recreates)));
        }
        census
    }
}

/// Inserts or removes a member, if there is one.
fn change<T: Ord>(group: &mut BTreeSet<T>, member: Option<T>, sign: i32) {
    match member {
        Some(member) if sign > 0 => drop(group.insert(member)),
        Some(member) => drop(group.remove(&member)),
        None => {}
    }
}
