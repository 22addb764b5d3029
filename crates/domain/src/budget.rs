//! Disruption budgets: which pods they cover, and how many of these may go now. Never ends a pod.

use crate::id::{Key, Name, Uid};
use crate::names::in_namespace;
use crate::object::{Budget, Pod};
use crate::object_kind::ObjectKind;
use crate::spec::{Amount, BudgetBound, BudgetSpec};
use crate::state::State;
use crate::workload::WorkloadKind;
use std::collections::BTreeMap;
use std::sync::Arc;

/// How a budget stands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BudgetState {
    /// How many pods there should be.
    pub expected: u32,
    /// How many are ready and stay.
    pub healthy: u32,
    /// How many must be.
    pub desired: u32,
    /// How many may go now.
    pub allowed: u32,
}

/// Whether a pod is ready and stays.
pub(crate) fn is_healthy(pod: &Pod) -> bool {
    pod.is_ready() && pod.deletion.is_none()
}

/// The budgets that cover a pod.
pub(crate) fn budgets_of<'a>(
    state: &'a State,
    key: &'a Key,
    pod: &'a Pod,
) -> impl Iterator<Item = (&'a Key, &'a Arc<Budget>)> {
    state.budgets.iter().filter(move |(budget, record)| budget.namespace == key.namespace && covers(&record.spec, pod))
}

pub(crate) fn covers(budget: &BudgetSpec, pod: &Pod) -> bool {
    let labels = &pod.meta.labels;
    budget.selector.iter().all(|(label, value)| labels.get(label) == Some(value))
        && budget.conditions.iter().all(|condition| condition.accepts(labels.get(&condition.key).map(Name::as_str)))
}

/// How a budget stands now. Looks at all pods of its namespace.
#[must_use]
pub fn budget_state(state: &State, key: &Key, budget: &Budget) -> BudgetState {
    Coverage::of(state, key, budget).state(state, key, budget)
}

/// The numbers of the pods that a budget covers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Coverage {
    healthy: u32,
    pods: BTreeMap<Manager, u32>,
}

/// The object that says how many pods there should be. It may be gone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Manager {
    Set(Name),
    ReplicaSet(Name, Uid),
    None,
}

impl Coverage {
    pub(crate) fn of(state: &State, key: &Key, budget: &Budget) -> Self {
        let mut coverage = Self::default();
        let pods = in_namespace(&state.pods, &key.namespace).filter(|(_, pod)| covers(&budget.spec, pod));
        pods.for_each(|(_, pod)| coverage.count(pod, 1));
        coverage
    }

    /// Adds a pod, or takes it away.
    pub(crate) fn count(&mut self, pod: &Pod, sign: i32) {
        let manager = match pod.meta.controller() {
            _ if pod.owner.is_some() => Manager::Set(pod.set.clone()),
            Some(owner) if pod.is_bare() && owner.known == Some(ObjectKind::ReplicaSet) => {
                Manager::ReplicaSet(owner.name.clone(), owner.uid)
            }
            _ => Manager::None,
        };
        self.healthy = self.healthy.saturating_add_signed(sign * i32::from(is_healthy(pod)));
        let count = self.pods.remove(&manager).unwrap_or(0).saturating_add_signed(sign);
        if count > 0 {
            self.pods.insert(manager, count);
        }
    }

    /// How the budget stands with these pods.
    pub(crate) fn state(&self, state: &State, key: &Key, budget: &Budget) -> BudgetState {
        let wanted = self.wanted(state, &key.namespace);
        let (expected, desired) = match budget.spec.bound {
            BudgetBound::Unset => return BudgetState { healthy: self.healthy, ..BudgetState::default() },
            BudgetBound::MinAvailable(Amount::Count(desired)) => (self.pods.values().sum(), desired),
            BudgetBound::MinAvailable(share) => (wanted, share.rounded_up(wanted)),
            BudgetBound::MaxUnavailable(share) => (wanted, wanted.saturating_sub(share.rounded_up(wanted))),
        };
        BudgetState { expected, healthy: self.healthy, desired, allowed: self.healthy.saturating_sub(desired) }
    }

    /// The replicas of the sets and workloads of the pods, so that pods that are missing for a moment count, too.
    fn wanted(&self, state: &State, namespace: &Name) -> u32 {
        let key_of = |name: &Name| Key { namespace: namespace.clone(), name: name.clone() };
        let mut replicas = BTreeMap::new();
        let mut orphans = 0;
        for (manager, count) in &self.pods {
            match manager {
                Manager::Set(name) => {
                    replicas.extend(state.sets.get(&key_of(name)).map(|set| (set.meta.uid, set.spec.replicas)));
                }
                Manager::ReplicaSet(name, uid) => {
                    match state.workloads[WorkloadKind::ReplicaSet].get_key_value(&key_of(name)) {
                        Some((key, set)) if set.meta.uid == *uid => {
                            let workload = state.deployment_of(key, set).map_or(set, |(_, deployment)| deployment);
                            replicas.insert(workload.meta.uid, workload.spec.replicas);
                        }
                        _ => orphans += count,
                    }
                }
                Manager::None => orphans += count,
            }
        }
        orphans + replicas.into_values().sum::<u32>()
    }
}
