//! The checkers, which judge the history of a run. Each one checks one promise and names it in the first line of its
//! file. It reads facts and the log; it never looks into a process, and never calls the code that it judges.
//! `docs/internals/checkers.md` lists them all.

mod access;
mod acknowledged_is_durable;
mod at_rest;
mod attachments;
mod claims;
mod client_fence;
mod collection;
mod cordon;
pub(crate) mod counter;
mod creation;
mod csi_order;
mod daemons;
mod data_continuity;
mod deleted_set_inert;
mod eviction;
mod fit;
mod grace;
mod holds;
mod job_once;
mod known_events;
mod lasting;
mod leaders;
mod linearizable;
mod objects;
mod one_live_pod;
mod ordered_create;
mod ordered_delete;
mod ownership;
mod parallel_independence;
mod partition_alone_changes_nothing;
mod patience;
mod reachability;
mod registers;
mod replacement_needs_evidence;
mod replicas;
mod request_once;
mod revisions;
mod roll_call;
mod rollout;
mod single_writer;
mod stale_agents_obey;
mod state_equals_fold;
mod strangers;
mod tokens;
mod waits;
mod watches;
mod writable;

#[cfg(test)]
pub(crate) mod story;

pub use access::{NobodyLockedOut, TokenListed};
pub use acknowledged_is_durable::AcknowledgedIsDurable;
pub use at_rest::{Explained, Liveness, NothingLeaks};
pub use attachments::Attachments;
pub use claims::{Claims, ClaimsFit, SurplusClaims};
pub use client_fence::ClientFence;
pub use collection::Collection;
pub use cordon::Cordon;
pub use counter::NoLostUpdate;
pub use creation::{ClaimsFirst, Scope, TemplatePurity};
pub use csi_order::CsiOrder;
pub use daemons::Daemons;
pub use data_continuity::DataContinuity;
pub use deleted_set_inert::DeletedSetInert;
pub use eviction::EvictionBudget;
pub use grace::Grace;
pub use holds::Holds;
pub use job_once::JobOnce;
pub use known_events::KnownEvents;
pub use leaders::{OneLeader, SteadyLeader};
pub use linearizable::Linearizable;
pub use objects::{ObjectWatches, StatusNoted};
pub use one_live_pod::OneLivePod;
pub use ordered_create::OrderedCreate;
pub use ordered_delete::OrderedDelete;
pub use parallel_independence::ParallelIndependence;
pub use partition_alone_changes_nothing::PartitionAloneChangesNothing;
pub use patience::Patience;
pub use reachability::{DeadHeldInTime, HeardNotHeld};
pub use registers::Registers;
pub use replacement_needs_evidence::ReplacementNeedsEvidence;
pub use replicas::Replicas;
pub use request_once::RequestOnce;
pub use revisions::{Revisions, RolloutEnds};
pub use roll_call::{RollCall, ShownPodsRun};
pub use rollout::{OnDeleteSilence, UpdateBudget, UpdateVictim};
pub use single_writer::SingleWriter;
pub use stale_agents_obey::StaleAgentsObey;
pub use state_equals_fold::{GaplessRevisions, StateEqualsFold};
pub use strangers::Strangers;
pub use tokens::TokenOnce;
pub use waits::Waits;
pub use watches::Watches;

use crate::history::Fact;
use crate::scene::Scene;
use domain::id::{Key, Ordinal};
use domain::object::{Pod, Set};
use domain::{Batch, Event, ObjectKind, State};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

/// A fresh instance of every checker, except for those with these names.
#[must_use]
pub fn all_except(excused: &[String]) -> Vec<Box<dyn Checker>> {
    all().into_iter().filter(|checker| !excused.iter().any(|name| name == checker.name())).collect()
}

/// A fresh instance of every checker.
#[must_use]
pub fn all() -> Vec<Box<dyn Checker>> {
    vec![
        Box::<OneLivePod>::default(),
        Box::<Collection>::default(),
        Box::<Replicas>::default(),
        Box::<JobOnce>::default(),
        Box::<Daemons>::default(),
        Box::<ReplacementNeedsEvidence>::default(),
        Box::<PartitionAloneChangesNothing>::default(),
        Box::<ClientFence>::default(),
        Box::<CsiOrder>::default(),
        Box::<SingleWriter>::default(),
        Box::<DataContinuity>::default(),
        Box::<OrderedCreate>::default(),
        Box::<OrderedDelete>::default(),
        Box::<UpdateVictim>::default(),
        Box::<UpdateBudget>::default(),
        Box::<OnDeleteSilence>::default(),
        Box::<Patience>::default(),
        Box::<Scope>::default(),
        Box::<TemplatePurity>::default(),
        Box::<ClaimsFirst>::default(),
        Box::<DeletedSetInert>::default(),
        Box::<Revisions>::default(),
        Box::<RolloutEnds>::default(),
        Box::<Claims>::default(),
        Box::<ClaimsFit>::default(),
        Box::<SurplusClaims>::default(),
        Box::<Attachments>::default(),
        Box::<Cordon>::default(),
        Box::<Waits>::default(),
        Box::<EvictionBudget>::default(),
        Box::<Grace>::default(),
        Box::<StaleAgentsObey>::default(),
        Box::<Holds>::default(),
        Box::<HeardNotHeld>::default(),
        Box::<DeadHeldInTime>::default(),
        Box::<KnownEvents>::default(),
        Box::<OneLeader>::default(),
        Box::<Strangers>::default(),
        Box::<ParallelIndependence>::default(),
        Box::<AcknowledgedIsDurable>::default(),
        Box::<RequestOnce>::default(),
        Box::<TokenOnce>::default(),
        Box::<TokenListed>::default(),
        Box::<NobodyLockedOut>::default(),
        Box::<StateEqualsFold>::default(),
        Box::<GaplessRevisions>::default(),
        Box::<Watches>::default(),
        Box::<ObjectWatches>::default(),
        Box::<StatusNoted>::default(),
        Box::<Linearizable>::default(),
        Box::<Registers>::default(),
        Box::<NoLostUpdate>::default(),
        Box::<RollCall>::default(),
        Box::<ShownPodsRun>::default(),
        Box::<Liveness>::default(),
        Box::<NothingLeaks>::default(),
        Box::<Explained>::default(),
    ]
}

/// The checkers that go on when the servers have gone back in time. Most begin anew, because they remember a lost log.
pub(crate) fn after_loss(before: Vec<Box<dyn Checker>>) -> Vec<Box<dyn Checker>> {
    const REMEMBER: [&str; 3] = ["claims", "roll-call", "shown-pods-run"];
    /// These compare processes and storage with the log, and would object to everything that the lost log had ordered.
    const END: [&str; 8] = [
        "one-live-pod",
        "single-writer",
        "partition-alone-changes-nothing",
        "data-continuity",
        "attachments",
        "csi-order",
        "grace",
        "stale-agents-obey",
    ];
    let next = |checker: Box<dyn Checker>| match checker.name() {
        name if REMEMBER.contains(&name) => Some(checker),
        name if END.contains(&name) => None,
        name => all().into_iter().find(|fresh| fresh.name() == name),
    };
    before.into_iter().filter_map(next).collect()
}

/// A promise that was broken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The checker's name.
    pub checker: &'static str,
    /// When it was noticed, in true time.
    pub at_ms: u64,
    /// The violation: the event, its object, and the broken promise.
    pub message: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {} ms: {}", self.checker, self.at_ms, self.message)
    }
}

/// A batch of the log, and the state on both sides of it.
#[derive(Clone, Debug)]
pub struct Committed<'a> {
    /// When the first server applied it.
    pub at_ms: u64,
    /// The state before it.
    pub before: &'a State,
    /// The batch.
    pub batch: &'a Arc<Batch>,
    /// The state after it.
    pub after: &'a State,
    /// Whether checkers may look at all objects now. In a large cluster, they may do so only after some batches.
    pub is_sweep: bool,
    /// The state before each event.
    pub(crate) steps: &'a [State],
}

/// One event of a batch.
#[derive(Clone, Copy, Debug)]
pub struct Step<'a> {
    /// The state before it.
    pub before: &'a State,
    /// The event.
    pub event: &'a Event,
    /// The state after it.
    pub after: &'a State,
    /// Whether a planner decided it, and not a request.
    pub is_planned: bool,
}

impl Committed<'_> {
    /// Every event with the states on both sides of it.
    pub fn steps(&self) -> impl Iterator<Item = Step<'_>> {
        let asked = self.batch.events.len().saturating_sub(self.batch.planned as usize);
        self.batch.events.iter().enumerate().map(move |(index, event)| Step {
            before: &self.steps[index],
            event,
            after: self.steps.get(index + 1).unwrap_or(self.after),
            is_planned: asked <= index,
        })
    }

    /// The node whose agent asked for the batch, if an agent did.
    #[must_use]
    pub fn agent(&self) -> Option<&str> {
        self.batch.actor.as_str().strip_prefix("agent/")
    }
}

/// One promise.
pub trait Checker {
    /// Its name, in one word with dashes: `one-live-pod`.
    fn name(&self) -> &'static str;

    /// How often it had something to judge.
    fn judged_count(&self) -> u64;

    /// Something happened; `scene` is how things stood just before, except that the log has a batch already when a
    /// server is said to have applied it.
    ///
    /// # Errors
    /// The promise is broken.
    fn on_fact(&mut self, scene: &Scene, fact: &Fact) -> Result<(), String> {
        let _ = (scene, fact);
        Ok(())
    }

    /// The log grew: called once for each batch, when the first server has applied it, before the fact that says so.
    /// `scene` is how things stood just before.
    ///
    /// # Errors
    /// The promise is broken.
    fn on_committed(&mut self, scene: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        let _ = (scene, committed);
        Ok(())
    }
}

/// The set that a pod's name belongs to.
fn set_of(pod_key: &Key, pod: &Pod) -> Key {
    pod.set_key(pod_key)
}

/// The sets that a batch has to do with, except for those that make no more pods.
fn touched_sets(committed: &Committed<'_>) -> BTreeSet<Key> {
    let mut sets = BTreeSet::new();
    for step in committed.steps() {
        match step.event.object() {
            (ObjectKind::StatefulSet, key) => {
                sets.insert(key);
            }
            (ObjectKind::Pod, key) => {
                let pods = [step.before.pods.get(&key), step.after.pods.get(&key)];
                sets.extend(pods.into_iter().flatten().map(|pod| set_of(&key, pod)));
            }
            (
                ObjectKind::Cluster
                | ObjectKind::ConfigMap
                | ObjectKind::CronJob
                | ObjectKind::DaemonSet
                | ObjectKind::Deployment
                | ObjectKind::Job
                | ObjectKind::Namespace
                | ObjectKind::Node
                | ObjectKind::PersistentVolume
                | ObjectKind::PersistentVolumeClaim
                | ObjectKind::PodDisruptionBudget
                | ObjectKind::ReplicaSet
                | ObjectKind::Secret
                | ObjectKind::Server
                | ObjectKind::Service
                | ObjectKind::StorageClass
                | ObjectKind::Stored(_)
                | ObjectKind::Token,
                _,
            ) => {}
        }
        if let Event::ClaimRemoved { claim } = step.event {
            sets.extend(sets_of_claim(committed.after, claim).map(|(set, ..)| set.clone()));
        }
    }
    let after = committed.after;
    sets.retain(|key| !after.sets.get(key).is_some_and(|set| ownership::is_leaving(after, key, &set.meta)));
    sets
}

/// The sets with a claim template that gives this name, each with the ordinal.
fn sets_of_claim<'a>(state: &'a State, claim: &'a Key) -> impl Iterator<Item = (&'a Key, &'a Arc<Set>, Ordinal)> {
    let (stem, number) = claim.name.as_str().rsplit_once('-').unwrap_or_default();
    stem.match_indices('-').filter_map(move |(at, _)| {
        let (key, set) = state.sets.get_key_value(&Key::new(claim.namespace.as_str(), &stem[at + 1..]))?;
        let ordinal = Ordinal(number.parse().ok()?);
        let is_its = set.spec.claim_templates.iter().any(|template| key.claim(&template.name, ordinal) == *claim);
        is_its.then_some((key, set, ordinal))
    })
}

/// The set that owns a pod, if one does.
fn owner<'a>(state: &'a State, pod_key: &Key, pod: &Pod) -> Option<(Key, &'a Arc<Set>)> {
    let key = set_of(pod_key, pod);
    let set = state.sets.get(&key).filter(|set| pod.owner == Some(set.meta.uid))?;
    Some((key, set))
}

/// Whether a pod counts: ready for as long as its set asks, and here to stay.
fn is_available(pod: &Pod) -> bool {
    pod.is_available && pod.is_ready() && pod.deletion.is_none()
}

/// The pod that a set has at an ordinal, if it is its own.
fn member<'a>(state: &'a State, key: &Key, set: &Set, ordinal: Ordinal) -> Option<&'a Arc<Pod>> {
    state.pods.get(&key.pod(ordinal)).filter(|pod| pod.owner == Some(set.meta.uid))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_checker_has_a_name_of_its_own_and_a_row_in_the_documents() {
        let table = include_str!("../../../../docs/internals/checkers.md");
        let names: BTreeSet<_> = all().iter().map(|checker| checker.name()).collect();
        assert_eq!(names.len(), all().len());
        for name in names.iter().chain(&[crate::judge::ONE_HISTORY]) {
            assert!(table.contains(&format!("| `{name}` |")), "docs/internals/checkers.md has no row of {name}");
        }
        let row_count = table.lines().filter(|line| line.starts_with("| `")).count();
        assert_eq!(row_count, names.len() + 1, "docs/internals/checkers.md has rows of checkers that are not there");
    }
}
