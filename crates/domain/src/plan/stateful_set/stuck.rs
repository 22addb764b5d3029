//! Stuck pods: those that are not ready at a revision that they should not have, and will probably stay so. A rollout
//! replaces them without waiting for them, so a corrected template repairs its set. A pod that was ready, and fails its
//! probe for a moment, is not stuck.

use super::revision::revision_for;
use super::{budget, is_available};
use crate::id::Key;
use crate::object::{Pod, Set};
use crate::spec::PodManagement;
use crate::state::State;
use mutants::{Mutant, is_on};
use std::collections::BTreeSet;

/// How long a rollout waits for a pod that has been ready before. In a parallel set, it is also the longest time between
/// the replacements of such pods.
const PATIENCE_MS: u64 = 60_000;

/// Why a pod is stuck.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stuck {
    /// It was never ready, so nothing depends on it.
    NeverReady,
    /// It was ready, and now its containers end again and again, or it has not been ready for [`PATIENCE_MS`].
    Failing,
}

/// Whether a rollout has yet to replace a pod that is not ready. A held pod does not count, because it may be ready.
pub(super) fn is_unready_outdated(set: &Set, pod: &Pod) -> bool {
    let is_outdated = pod.revision != *revision_for(set, pod.ordinal);
    is_outdated && budget(set) > 0 && pod.hold.is_none() && pod.deletion.is_none() && !pod.is_ready()
}

/// Whether a pod is stuck. With the rule of Kubernetes, none is: the rollout waits for it.
pub(super) fn stuck(state: &State, set: &Set, pod: &Pod) -> Option<Stuck> {
    if state.rules.waits_for_stuck_pods || !is_unready_outdated(set, pod) {
        return None;
    }
    if !pod.is_failing() {
        return Some(Stuck::NeverReady);
    }
    let is_given_up = pod.status.is_crashing() || has_run_out(state, pod) || is_on(Mutant::FailedProbeIsStuck);
    is_given_up.then_some(Stuck::Failing)
}

/// Whether a pod that was ready has not been ready for too long.
fn has_run_out(state: &State, pod: &Pod) -> bool {
    pod.ready_at_ms.saturating_add(PATIENCE_MS) <= state.at_ms
}

/// Whether a wanted pod is being deleted, or was created at the revision that it should have, for at most
/// [`PATIENCE_MS`], and is not available yet.
pub(super) fn is_being_replaced(state: &State, set: &Set, pod: &Pod) -> bool {
    let since_ms = match &pod.deletion {
        Some(deletion) => deletion.at_ms,
        None if pod.revision == *revision_for(set, pod.ordinal) => pod.meta.created_at_ms,
        None => return false,
    };
    !is_available(pod) && pod.hold.is_none() && state.at_ms < since_ms.saturating_add(PATIENCE_MS)
}

impl State {
    /// Whether a pod stops the rollout of its ordered set, although that rollout would replace it.
    #[must_use]
    pub fn blocks_rollout(&self, set: &Set, pod: &Pod) -> bool {
        self.rules.waits_for_stuck_pods
            && set.spec.policy == PodManagement::OrderedReady
            && is_unready_outdated(set, pod)
    }

    /// Whether the passing of time alone may lead to a decision.
    #[must_use]
    pub fn waits_for_time(&self) -> bool {
        self.ready_unavailable().next().is_some()
            || self.failing_outdated().next().is_some()
            || crate::plan::due::timed(self).next().is_some()
            || !self.index.timers.is_empty()
            || crate::plan::namespace::waiting(self).next().is_some()
    }

    /// The pods that were ready, fail now, and are to be replaced by a rollout, each with its set.
    fn failing_outdated(&self) -> impl Iterator<Item = (Key, &Pod)> {
        self.failing().filter(|_| !self.rules.waits_for_stuck_pods).filter_map(|key| {
            let pod = &**self.pods.get(key)?;
            let set_key = pod.set_key(key);
            let set = self.sets.get(&set_key).filter(|set| pod.owner == Some(set.meta.uid))?;
            let is_awaited = 0 < budget(set) && pod.revision != *revision_for(set, pod.ordinal);
            is_awaited.then_some((set_key, pod))
        })
    }

    /// The sets whose rollouts wait for a failing pod.
    pub(crate) fn sets_with_failing_pods(&self) -> BTreeSet<Key> {
        self.failing_outdated().map(|(set, _)| set).collect()
    }

    /// The sets for whose pods a rollout has waited long enough.
    pub(crate) fn sets_with_stuck_pods(&self) -> BTreeSet<Key> {
        self.failing_outdated().filter(|(_, pod)| has_run_out(self, pod)).map(|(set, _)| set).collect()
    }
}
