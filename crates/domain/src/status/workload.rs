//! The status of deployments and replica sets.

use crate::id::{Generation, Key, Name};
use crate::plan::rosters::Rosters;
use crate::state::State;
use crate::workload::{Census, Workload};

/// The numbers of the pods of a workload. A held pod beside which another one has started counts only in `held`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WorkloadStatus {
    /// The generation that it is about.
    pub generation: Generation,
    /// The pods that count for its replicas.
    pub replicas: u32,
    /// Those that are ready.
    pub ready: u32,
    /// Those that have been so long enough.
    pub available: u32,
    /// The held pods.
    pub held: u32,
    /// This and the following are only for a deployment. The replicas with the present template.
    pub updated: u32,
    /// The pods that its replica sets want.
    pub wanted: u32,
    /// The replica set with the present template, or empty.
    pub newest: Name,
    /// Whether enough pods are available.
    pub has_minimum: bool,
    /// Since when that is so, or not.
    pub minimum_at_ms: u64,
    /// How far the rollout is.
    pub progress: Progress,
    /// When it last advanced.
    pub progress_at_ms: u64,
}

/// How far the rollout of a deployment is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Progress {
    /// All pods have the present template, and have been available.
    #[default]
    Complete,
    /// It is under way.
    Updating,
    /// It has not advanced within its deadline. It goes on all the same.
    TimedOut,
    /// It rests.
    Paused,
}

impl WorkloadStatus {
    fn new(workload: &Workload) -> Self {
        Self { generation: workload.meta.generation, ..Self::default() }
    }

    const fn add(&mut self, census: Census) {
        self.replicas += census.replicas;
        self.ready += census.ready;
        self.available += census.available;
        self.held += census.held;
    }

    pub(super) fn of_replica_set(state: &State, rosters: &mut Rosters, key: &Key, set: &Workload) -> Self {
        let mut status = Self::new(set);
        status.add(rosters.census(state, key, set));
        status
    }

    /// Its times change only together with another field, so the passing of time alone makes no other status.
    pub(super) fn of_deployment(state: &State, rosters: &mut Rosters, key: &Key, deployment: &Workload) -> Self {
        let (mut now, before) = (Self::new(deployment), deployment.noted());
        for (set_key, set) in state.replica_sets_of(key, deployment) {
            let census = rosters.census(state, set_key, set);
            now.add(census);
            now.wanted = now.wanted.saturating_add(set.spec.replicas);
            if now.newest.as_str().is_empty() && set.has_template_of(deployment) {
                (now.newest, now.updated) = (set_key.name.clone(), census.replicas);
            }
        }
        let is_first = before.generation == Generation::default();
        now.has_minimum = deployment.spec.available_min() <= now.available;
        now.minimum_at_ms =
            if is_first || now.has_minimum != before.has_minimum { state.at_ms } else { before.minimum_at_ms };
        let is_same_rollout = !is_first && now.newest == before.newest;
        let has_advanced = before.updated < now.updated
            || now.replicas - now.updated < before.replicas - before.updated
            || before.ready < now.ready
            || before.available < now.available;
        let is_complete = !now.newest.as_str().is_empty()
            && [now.replicas, now.updated, now.available] == [deployment.spec.replicas; 3];
        now.progress = match before.progress {
            Progress::TimedOut if deployment.spec.rollout.is_paused => Progress::TimedOut,
            _ if deployment.spec.rollout.is_paused => Progress::Paused,
            _ if is_complete => Progress::Complete,
            Progress::Complete if is_same_rollout && now.replicas == now.updated => Progress::Complete,
            Progress::TimedOut if is_same_rollout && !has_advanced => Progress::TimedOut,
            _ => Progress::Updating,
        };
        let is_news =
            !is_same_rollout || now.progress != before.progress || now.progress == Progress::Updating && has_advanced;
        now.progress_at_ms = if is_news { state.at_ms } else { before.progress_at_ms };
        now
    }
}
