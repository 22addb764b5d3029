//! Summaries of the pods of each set, replica set and budget, so that a change costs as much among many pods as among few. A draft
//! builds each from the state when it first needs it, and then updates it for the changed pods. They are never stored.
//!
//! This work still grows with the number of pods:
//!
//! * The beginning and the end of a set's rollout, a change of its claim templates or `minReadySeconds`, a new leader
//!   and a dry run look at all pods of the set, once.
//! * The deletion of a set that orphans its pods or deletes its claims handles all of them in one batch, because that
//!   choice is not stored.
//! * Each batch of a deletion in the foreground, or of a namespace, looks at the pods that are still ending.
//! * Each step of a replica set looks at its held pods, and at the pods without an owner in its namespace.
//! * Each step of a set looks at its outdated pods that are not ready, and at its claims that are too small and cannot
//!   grow.
//! * `why` and `RolloutStatus` of a set look at all its pods. So does its gRPC message while one of them is held.
//! * The change of a node's assignment looks at the pods of that node.
//! * Each step of a Job or a `DaemonSet` looks at all its pods.

use super::waits::templates_of;
use super::{replica_set, stateful_set};
use crate::budget::Coverage;
use crate::event::Event;
use crate::id::{Key, Ordinal};
use crate::object::{Budget, Pod, Set};
use crate::object_kind::ObjectKind;
use crate::state::State;
use crate::workload::{Census, Workload, WorkloadKind};
use std::collections::BTreeMap;

/// All summaries of a draft: at most one for each object of the state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rosters {
    sets: BTreeMap<Key, stateful_set::Roster>,
    /// The pods and claims that have changed since the rosters of sets were updated.
    changed: Vec<(ObjectKind, Key)>,
    replica_sets: BTreeMap<Key, replica_set::Roster>,
    /// These are updated at the end of a batch.
    budgets: BTreeMap<Key, Coverage>,
    /// How many pods were looked at to build rosters, since the last [`take_work`](Self::take_work).
    work: u64,
}

impl Rosters {
    /// Applies an event to the state and to the summaries.
    pub(crate) fn apply(&mut self, state: &mut State, event: &Event) {
        self.forget_outdated(state, event);
        let (kind, key) = event.object();
        if kind == ObjectKind::Pod && !self.replica_sets.is_empty() {
            self.count_replica(state, &key, -1);
            state.apply(event);
            self.count_replica(state, &key, 1);
        } else {
            state.apply(event);
        }
        if matches!(kind, ObjectKind::Pod | ObjectKind::PersistentVolumeClaim) && !self.sets.is_empty() {
            self.changed.push((kind, key));
        }
    }

    /// Drops the summaries that an event makes wrong as a whole.
    fn forget_outdated(&mut self, state: &State, event: &Event) {
        match event {
            Event::SetUpdated { set, spec, .. }
                if state.sets.get(set).is_some_and(|known| stateful_set::Roster::outlasts(&known.spec, spec)) => {}
            Event::SetUpdated { set, .. }
            | Event::SetRemoved { set }
            | Event::RevisionTargeted { set, .. }
            | Event::RolloutCompleted { set, .. } => drop(self.sets.remove(set)),
            Event::WorkloadApplied { workload, spec, .. }
                if state.workloads[WorkloadKind::ReplicaSet].get(workload).is_some_and(|known| {
                    known.spec.selector == spec.selector && known.spec.conditions == spec.conditions
                }) => {}
            Event::WorkloadApplied { kind: WorkloadKind::ReplicaSet, workload, .. }
            | Event::WorkloadRemoved { kind: WorkloadKind::ReplicaSet, workload } => {
                self.replica_sets.remove(workload);
            }
            Event::BudgetApplied { budget, .. } | Event::BudgetRemoved { budget } => drop(self.budgets.remove(budget)),
            _ => {}
        }
    }

    fn count_replica(&mut self, state: &State, key: &Key, sign: i32) {
        if let Some(pod) = state.pods.get(key)
            && let Some((set_key, set)) = state.replica_set_of(key, pod)
            && let Some(roster) = self.replica_sets.get_mut(set_key)
        {
            roster.count(set, key, pod, sign);
        }
    }

    /// Updates the rosters of sets for the changed pods and claims.
    pub(crate) fn update_sets(&mut self, state: &State) {
        let mut places = Vec::new();
        self.changed.dedup();
        for (kind, key) in self.changed.drain(..) {
            let Some((stem, number)) = key.name.as_str().rsplit_once('-') else { continue };
            let Ok(ordinal) = number.parse().map(Ordinal) else { continue };
            match kind {
                ObjectKind::Pod => places.push((ordinal, Key { namespace: key.namespace.clone(), name: stem.into() })),
                _ => places.extend(templates_of(state, &key).map(|(set, _)| (ordinal, set))),
            }
        }
        places.sort_unstable();
        places.dedup();
        for (ordinal, key) in places {
            if let Some(roster) = self.sets.get_mut(&key) {
                roster.update(state, &key, &state.sets[&key], ordinal);
            }
        }
    }

    pub(crate) fn of_set(&mut self, state: &State, key: &Key, set: &Set) -> &stateful_set::Roster {
        self.update_sets(state);
        self.sets.entry(key.clone()).or_insert_with(|| {
            self.work += state.named_count(key);
            stateful_set::Roster::of(state, key, set)
        })
    }

    pub(crate) fn of_replica_set(&mut self, state: &State, key: &Key, set: &Workload) -> &replica_set::Roster {
        self.replica_sets.entry(key.clone()).or_insert_with(|| {
            self.work += u64::from(set.noted().replicas);
            replica_set::Roster::of(state, key, set)
        })
    }

    /// The numbers of the pods of a replica set.
    pub(crate) fn census(&mut self, state: &State, key: &Key, set: &Workload) -> Census {
        self.of_replica_set(state, key, set).census(state, key, set)
    }

    pub(crate) fn of_budget(&mut self, state: &State, key: &Key, budget: &Budget) -> &Coverage {
        self.budgets.entry(key.clone()).or_insert_with(|| Coverage::of(state, key, budget))
    }

    /// Adds a pod to those that a budget covers, or takes it away.
    pub(crate) fn count_covered(&mut self, budget: &Key, pod: &Pod, sign: i32) {
        if let Some(coverage) = self.budgets.get_mut(budget) {
            coverage.count(pod, sign);
        }
    }

    pub(crate) fn take_work(&mut self) -> u64 {
        std::mem::take(&mut self.work)
    }

    /// Whether each summary equals one that is built anew. Checks all objects; for tests.
    pub(crate) fn agree_with(&self, state: &State) -> bool {
        self.sets.iter().all(|(key, known)| *known == stateful_set::Roster::of(state, key, &state.sets[key]))
            && self.replica_sets.iter().all(|(key, known)| {
                *known == replica_set::Roster::of(state, key, &state.workloads[WorkloadKind::ReplicaSet][key])
            })
            && self.budgets.iter().all(|(key, known)| *known == Coverage::of(state, key, &state.budgets[key]))
    }
}
