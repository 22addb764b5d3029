//! The clients of the loads of one run.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use console::error::CliError;
use futures_util::future::{join_all, try_join_all};
use scenario::Load;
use timeline::facts::{Change, Facts, LoadHistory, Role};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior};

use crate::model_load::probe::Probe;
use crate::model_load::writes::Write;
use crate::model_load::{Additions, ModelClients, Pace};
use crate::observations::Observations;
use crate::{Cluster, PlainClient, now_ms};

/// The clients stop when this many changes are recorded.
const CHANGES_MAX: usize = 1_000_000;

/// The clients of all loads.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    tasks: JoinSet<Result<(), CliError>>,
    must_stop: watch::Sender<bool>,
    changes: Arc<Mutex<Vec<Change>>>,
    with_models: Vec<ModelClients>,
    observations: Arc<Observations>,
    must_settle: bool,
}

impl Clients {
    /// Creates an empty set of clients. They will record in `observations` which pod holds each load's role.
    pub(crate) fn new(observations: Arc<Observations>, must_settle: bool) -> Self {
        Self { observations, must_settle, ..Self::default() }
    }

    /// Starts the clients of one load.
    pub(crate) async fn start(
        &mut self,
        load: &Load,
        cluster: &Arc<dyn Cluster>,
        seed: u64,
        ready_ms: Option<u64>,
    ) -> Result<(), CliError> {
        if let Some(model) = &load.model {
            let observations = Arc::clone(&self.observations);
            let starting =
                ModelClients::start((load, model), Arc::clone(cluster), observations, seed, ready_ms, self.must_settle);
            self.with_models.push(starting.await?);
            return Ok(());
        }
        for (number, client) in (0..).zip(cluster.plain_clients(load, seed).await?) {
            self.tasks.spawn(repeat(
                load.clone(),
                number,
                client,
                self.must_stop.subscribe(),
                Arc::clone(&self.changes),
            ));
        }
        Ok(())
    }

    /// Waits, with a timeout, until each load with a model has an acknowledged write and a response in each of its pods.
    pub(crate) async fn wait_for_answers(&mut self) -> Result<(), CliError> {
        try_join_all(self.with_models.iter_mut().map(ModelClients::wait_for_answers)).await.map(drop)
    }

    /// Returns the loads with a model whose acknowledged writes all began before `since_ms`. Also lists the application clients
    /// that have no acknowledged write since then.
    pub(crate) fn stalled_loads(&self, since_ms: u64) -> Vec<String> {
        let stalled = |load: &ModelClients| {
            load.is_stalled(since_ms).then(|| load.name().to_owned()).or_else(|| load.stalled_application(since_ms))
        };
        self.with_models.iter().filter_map(stalled).collect()
    }

    /// Describes the entrances that have accepted a write since `since_ms`, but still fail some writes.
    pub(crate) fn failing_entrances(&self, since_ms: u64) -> Vec<String> {
        self.with_models.iter().filter_map(|load| load.failing_entrance(since_ms)).collect()
    }

    /// Whether each application has had a write acknowledged that began at this time or later.
    pub(crate) fn have_applications_written(&self, since_ms: u64) -> bool {
        self.with_models.iter().all(|load| load.stalled_application(since_ms).is_none())
    }

    /// Returns when the pod's data last changed, if the pod is a replica that must keep up but has no write made since `since_ms`.
    pub(crate) fn behind_since(&self, pod: &str, since_ms: u64) -> Option<u64> {
        self.with_models.iter().find_map(|load| load.behind_since(pod, since_ms))
    }

    pub(crate) fn take_closed_connections(&self) -> BTreeSet<String> {
        self.with_models.iter().flat_map(ModelClients::take_closed_connections).collect()
    }

    /// Tells the loads that the step with this name has succeeded.
    pub(crate) async fn follow_step(&self, name: &str) -> Result<(), CliError> {
        try_join_all(self.with_models.iter().map(|load| load.follow_step(name))).await.map(drop)
    }

    /// Whether the clients in the pod `NAMESPACE/NAME` should be getting responses, but have had none since `since_ms`.
    pub(crate) fn is_silent(&self, pod: &str, since_ms: u64) -> bool {
        self.with_models.iter().any(|load| load.is_silent(pod, since_ms))
    }

    /// Stops the loads with a model, and reads their data in all pods but the `skipped` ones. After an episode, the other loads
    /// keep running.
    pub(crate) async fn read_last(&mut self, pace: Pace, skipped: &BTreeSet<String>) -> Result<(), CliError> {
        if matches!(pace, Pace::Calm) {
            self.must_stop.send_replace(true);
        }
        self.with_models.iter().for_each(ModelClients::stop);
        join_all(self.with_models.iter_mut().map(|load| load.finish(pace, skipped))).await.into_iter().collect()
    }

    /// Copies the results so far to `facts`. Of loads without a model, only the changes since `since_ms` are copied, because they
    /// are compared with the episode's log.
    pub(crate) fn end_episode(&mut self, facts: &mut Facts, since_ms: u64) -> Result<(), CliError> {
        facts.roles = self.primaries();
        facts.changes = std::mem::take(&mut *self.changes.lock().unwrap_or_else(PoisonError::into_inner));
        facts.changes.retain(|change| change.at_ms >= since_ms);
        for (history, changes) in self.with_models.iter().map(ModelClients::next_episode) {
            facts.histories.push(history);
            facts.changes.extend(changes);
        }
        facts.changes.sort_by_key(|change| change.at_ms);
        while let Some(ended) = self.tasks.try_join_next() {
            ended.map_err(anyhow::Error::from)??;
        }
        Ok(())
    }

    /// Stops all clients. Returns a probe for the database of the first load with a model, and the values that this load has
    /// added.
    pub(crate) async fn halt(&mut self) -> Result<(Probe, Additions), CliError> {
        self.must_stop.send_replace(true);
        let halted = join_all(self.with_models.iter_mut().map(ModelClients::halt)).await;
        let first = halted.into_iter().collect::<Result<Vec<_>, _>>()?.into_iter().next();
        first.ok_or_else(|| CliError::refused("no load has a model"))
    }

    /// Starts the loads with a model again after [`Self::end_episode`].
    pub(crate) fn resume(&mut self) {
        self.with_models.iter_mut().for_each(ModelClients::resume);
    }

    /// Adds an extra reader to each of these pods, for each load that has clients there. The readers stop when the episode ends.
    pub(crate) fn add_readers(&self, pods: &[String]) {
        for load in &self.with_models {
            load.add_readers(pods);
        }
    }

    /// Whether, since `since_ms`, each load with a model has had a write acknowledged and its clients have had a response.
    pub(crate) fn have_answers(&self, since_ms: u64) -> bool {
        self.with_models.iter().all(|load| load.has_answers(since_ms))
    }

    pub(crate) fn writes_since(&self, at_ms: u64) -> Vec<Write> {
        let mut writes: Vec<Write> = self.with_models.iter().flat_map(|load| load.writes_since(at_ms)).collect();
        writes.sort_by_key(|write| write.began_ms);
        writes
    }

    pub(crate) fn operations(&self) -> usize {
        self.with_models.iter().map(ModelClients::operations).sum()
    }

    /// Returns the periods in which each server reported itself as primary to the ready-made clients.
    pub(crate) fn primaries(&self) -> Vec<Role> {
        self.with_models.iter().flat_map(ModelClients::primaries).collect()
    }

    /// Stops the clients of loads without a model, even in the middle of a change.
    pub(crate) async fn abort(&mut self) {
        self.tasks.shutdown().await;
    }

    /// Lets each client finish its present change. Returns all changes and histories, and the error of a program that could not
    /// be started.
    pub(crate) async fn stop(&mut self) -> (Vec<Change>, Vec<LoadHistory>, Option<CliError>) {
        self.must_stop.send_replace(true);
        let (histories, operations): (_, Vec<_>) = self.with_models.drain(..).map(ModelClients::into_history).unzip();
        let failure = std::mem::take(&mut self.tasks).join_all().await.into_iter().find_map(Result::err);
        let mut changes = std::mem::take(&mut *self.changes.lock().unwrap_or_else(PoisonError::into_inner));
        changes.extend(operations.into_iter().flatten());
        changes.sort_by_key(|change| change.at_ms);
        (changes, histories, failure)
    }
}

async fn repeat(
    load: Load,
    client: u32,
    mut work: Box<dyn PlainClient>,
    mut must_stop: watch::Receiver<bool>,
    changes: Arc<Mutex<Vec<Change>>>,
) -> Result<(), CliError> {
    let every = Duration::from_millis(load.every_ms);
    let mut turns = tokio::time::interval_at(Instant::now() + every * client / load.clients, every);
    turns.set_missed_tick_behavior(MissedTickBehavior::Skip);
    for number in 1_u64.. {
        tokio::select! {
            biased;
            _ = must_stop.wait_for(|must_stop| *must_stop) => break,
            _ = turns.tick() => {}
        }
        let (at_ms, began) = (now_ms(), Instant::now());
        let (is_done, request) = work.change(number).await?;
        let took_ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
        let mut changes = changes.lock().unwrap_or_else(PoisonError::into_inner);
        if CHANGES_MAX <= changes.len() {
            return Err(CliError::refused(format!(
                "{}: the clients have stopped after {CHANGES_MAX} changes",
                load.place
            )));
        }
        changes.push(Change { load: load.name.clone(), client, at_ms, took_ms, is_done, request });
    }
    Ok(())
}
