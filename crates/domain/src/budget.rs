//! Disruption budgets: which pods they cover, and how many of these may go now. Never ends a pod.

use crate::id::{Key, Name};
use crate::names::in_namespace;
use crate::object::{Budget, Pod};
use crate::spec::{Amount, BudgetBound, BudgetSpec};
use crate::state::State;
use std::collections::{BTreeMap, BTreeSet};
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

impl BudgetState {
    /// The same with another number of healthy pods.
    pub(crate) fn with_healthy(self, budget: &BudgetSpec, healthy: u32) -> Self {
        let allowed = if budget.bound == BudgetBound::Unset { 0 } else { healthy.saturating_sub(self.desired) };
        Self { healthy, allowed, ..self }
    }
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

/// How a budget stands now.
#[must_use]
pub fn budget_state(state: &State, key: &Key, budget: &Budget) -> BudgetState {
    let pods: Vec<_> = in_namespace(&state.pods, &key.namespace).filter(|(_, pod)| covers(&budget.spec, pod)).collect();
    let count = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
    let healthy = count(pods.iter().filter(|(_, pod)| is_healthy(pod)).count());
    // The expected number is that of the wanted pods of their sets, so pods that are missing for a moment count, too.
    let sets: BTreeSet<Key> =
        pods.iter().filter(|(_, pod)| pod.owner.is_some()).map(|(pod_key, pod)| pod.set_key(pod_key)).collect();
    let workload_of = |(key, pod): &(&Key, &Arc<Pod>)| {
        let (set_key, set) = state.replica_set_of(key, pod)?;
        let workload = state.deployment_of(set_key, set).map_or(set, |(_, deployment)| deployment);
        Some((workload.meta.uid, workload.spec.replicas))
    };
    let workloads: BTreeMap<_, _> = pods.iter().filter_map(workload_of).collect();
    let of_sets = sets.iter().filter_map(|set| state.sets.get(set)).map(|set| set.spec.replicas);
    let wanted: u32 = of_sets.chain(workloads.into_values()).sum();
    let orphans = count(pods.iter().filter(|entry| entry.1.owner.is_none() && workload_of(entry).is_none()).count());
    let (expected, desired) = match budget.spec.bound {
        BudgetBound::Unset => (0, 0),
        BudgetBound::MinAvailable(Amount::Count(desired)) => (count(pods.len()), desired),
        BudgetBound::MinAvailable(share) => (wanted + orphans, share.rounded_up(wanted + orphans)),
        BudgetBound::MaxUnavailable(share) => {
            (wanted + orphans, (wanted + orphans).saturating_sub(share.rounded_up(wanted + orphans)))
        }
    };
    BudgetState { expected, desired, ..BudgetState::default() }.with_healthy(&budget.spec, healthy)
}
