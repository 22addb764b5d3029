//! Keeps clients in each container of a load's pods, as long as it runs. So both copies of a pod that runs twice have clients.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use cli::error::CliError;
use cli::past::spans::short;
use cli::past::trace::{Change, LoadHistory};
use client::Client;
use serde_json::Value;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior};

use super::adapter::Adapter;
use super::recorder::{Answer, Caller, OPERATIONS_MAX, Recorder, Request};
use super::{ModelLoad, client_pods};
use crate::scenario::Load;
use crate::scenario::containers::{Container, Containers};

/// How often new containers are looked for.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// How long the servers may take to list the pods while there may be faults.
const LIST_WITHIN: Duration = Duration::from_secs(1);
/// How long the pods of a load may take to run at its beginning.
const PODS_WITHIN: Duration = Duration::from_secs(60);
/// The pause before each round of last reads, in which replicas catch up.
const LAST_READS_PAUSE: Duration = Duration::from_secs(1);
/// How long the last reads are tried.
const LAST_READS_WITHIN: Duration = Duration::from_secs(30);
/// A container whose read has failed may have the values that the others lack. It gets so many rounds, and not all the time: replicas
/// may refuse every read.
const DOUBTFUL_ROUNDS_MAX: usize = 5;
/// A load with more clients at a time is refused.
const CLIENTS_MAX: usize = 256;

/// The clients of one load.
#[derive(Debug)]
pub(in crate::scenario) struct ModelClients {
    shared: Arc<Shared>,
    must_stop: watch::Sender<bool>,
    supervisor: JoinSet<Result<(), CliError>>,
}

#[derive(Debug)]
struct Shared {
    load: Load,
    model: ModelLoad,
    client: Client,
    containers: Arc<Containers>,
    recorder: Mutex<Recorder>,
    members: Mutex<Members>,
}

#[derive(Debug, Default)]
struct Members {
    /// The pods that have had the labels, each with the name of its container. They stay, because the servers may be away.
    pods: BTreeMap<String, String>,
    /// The first copy of each.
    first_uids: BTreeMap<String, u64>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl ModelClients {
    /// Returns when all pods of the load run.
    pub(in crate::scenario) async fn start(
        (load, model): (&Load, &ModelLoad),
        (client, dir): (Client, &Path),
        containers: Arc<Containers>,
        seed: u64,
    ) -> Result<Self, CliError> {
        if let Some(image) = &model.image {
            client_pods::create(&client, dir, &load.name, image).await?;
        }
        let (recorder, members) = (Mutex::new(Recorder::new(&load.name, model, seed)), Mutex::default());
        let shared =
            Arc::new(Shared { load: load.clone(), model: model.clone(), client, containers, recorder, members });
        shared.wait_for_pods().await?;
        let (must_stop, mut supervisor) = (watch::Sender::new(false), JoinSet::new());
        supervisor.spawn(Arc::clone(&shared).supervise(must_stop.subscribe()));
        Ok(Self { shared, must_stop, supervisor })
    }

    /// Lets no client begin another operation.
    pub(in crate::scenario) fn stop(&self) {
        self.must_stop.send_replace(true);
    }

    /// After [`Self::stop`]: waits for the present operations, and reads all the data once more.
    pub(in crate::scenario) async fn finish(&mut self) -> Result<(), CliError> {
        let stopped = std::mem::take(&mut self.supervisor).join_all().await.into_iter().collect::<Result<(), _>>();
        let finished = self.shared.read_last().await.and(stopped);
        finished.map_err(|error| CliError::refused(format!("{}: {}", self.shared.load.place, error.message)))
    }

    pub(in crate::scenario) fn into_history(self) -> (LoadHistory, Vec<Change>) {
        lock(&self.shared.recorder).take()
    }
}

impl Shared {
    async fn wait_for_pods(&self) -> Result<(), CliError> {
        let until = Instant::now() + PODS_WITHIN;
        loop {
            let mut pods = self.model.pods.list(&self.client).await?;
            lock(&self.members).pods.clone_from(&pods);
            let running = self.running()?;
            pods.retain(|pod, _| running.iter().all(|(_, container)| container.pod != *pod));
            let error = match pods.keys().next() {
                None if !running.is_empty() => return Ok(()),
                None => CliError::refused(format!("there is no {}", self.model.pods)),
                Some(pod) => CliError::refused(format!("{} does not run", short(pod))),
            };
            if until <= Instant::now() {
                return Err(error);
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// The containers of the load that run, each with the name of its clients.
    fn running(&self) -> Result<Vec<(String, Container)>, CliError> {
        let (mut all, Members { pods, first_uids }) = (self.containers.all()?, &mut *lock(&self.members));
        all.retain(|container| pods.get(&container.pod) == Some(&container.name) && container.is_alive());
        let named = |container: Container| {
            let is_first = *first_uids.entry(container.pod.clone()).or_insert(container.uid) == container.uid;
            let name = match (&self.model.image, is_first) {
                (Some(_), _) => format!("client on {}", container.node),
                (None, true) => short(&container.pod).to_owned(),
                (None, false) => format!("new {} on {}", short(&container.pod), container.node),
            };
            (name, container)
        };
        Ok(all.into_iter().map(named).collect())
    }

    async fn supervise(self: Arc<Self>, must_stop: watch::Receiver<bool>) -> Result<(), CliError> {
        let (mut clients, mut served) = (JoinSet::new(), BTreeSet::<(PathBuf, u64)>::new());
        while !*must_stop.borrow() {
            while let Some(ended) = clients.try_join_next() {
                ended.map_err(anyhow::Error::from)??;
            }
            for (name, container) in self.running()? {
                let count =
                    if served.insert((container.dir.clone(), container.since_ms)) { self.load.clients } else { 0 };
                for number in 0..count {
                    let name = if count == 1 { name.clone() } else { format!("{name} #{}", number + 1) };
                    clients.spawn(Arc::clone(&self).work(name, container.clone(), must_stop.clone()));
                }
                if CLIENTS_MAX < clients.len() {
                    return Err(CliError::refused(format!("a load has at most {CLIENTS_MAX} clients in all its pods")));
                }
            }
            tokio::time::sleep(LOOK_EVERY).await;
            // A fault may have taken the servers away. New pods get their clients when they are back.
            if let Ok(Ok(pods)) = tokio::time::timeout(LIST_WITHIN, self.model.pods.list(&self.client)).await {
                lock(&self.members).pods.extend(pods);
            }
        }
        clients.join_all().await.into_iter().collect()
    }

    async fn work(
        self: Arc<Self>,
        name: String,
        container: Container,
        mut must_stop: watch::Receiver<bool>,
    ) -> Result<(), CliError> {
        let (mut caller, mut adapter) = (lock(&self.recorder).add_caller(name), self.adapter(&container));
        let mut turns = tokio::time::interval(Duration::from_millis(self.load.every_ms));
        turns.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            tokio::select! {
                biased;
                _ = must_stop.wait_for(|must_stop| *must_stop) => return Ok(()),
                _ = turns.tick() => {}
            }
            if !container.is_alive() {
                return Ok(());
            }
            let full = || CliError::refused(format!("the clients have stopped after {OPERATIONS_MAX} operations"));
            let request = lock(&self.recorder).choose(&mut caller).ok_or_else(full)?;
            self.perform(&mut caller, &mut adapter, request).await;
        }
    }

    const fn adapter<'a>(&'a self, container: &'a Container) -> Adapter<'a> {
        Adapter::new(&self.model, container, Duration::from_millis(self.load.timeout_ms))
    }

    /// Returns the answer if it was acknowledged.
    async fn perform(&self, caller: &mut Caller, adapter: &mut Adapter<'_>, request: Request) -> Option<Value> {
        let began = lock(&self.recorder).begin(caller, &request);
        let answer = adapter.perform(&request).await;
        let value = if let Answer::Done(value) = &answer { Some(value.clone()) } else { None };
        lock(&self.recorder).end(caller, request, began, answer);
        value
    }

    /// Reads in each container, in rounds, until some have answered all reads, and agree on a set. Without that, the verdict
    /// says what it lacks.
    async fn read_last(&self) -> Result<(), CliError> {
        let (until, reads) = (Instant::now() + LAST_READS_WITHIN, lock(&self.recorder).last_reads());
        let (mut is_read, mut has_tried, mut doubts) = (false, false, 0);
        while !is_read && Instant::now() < until {
            tokio::time::sleep(LAST_READS_PAUSE).await;
            let (mut sets, mut has_failure) = (BTreeSet::new(), false);
            for (name, container) in self.running()? {
                has_tried = true;
                let set = self.read_all(name, &container, &reads).await;
                has_failure |= set.is_none();
                sets.extend(set);
            }
            let is_doubtful = has_failure && sets.iter().any(|set| lock(&self.recorder).is_any_missing(set));
            doubts += usize::from(is_doubtful);
            is_read = sets.len() == 1 && (!is_doubtful || DOUBTFUL_ROUNDS_MAX <= doubts);
        }
        if !has_tried {
            let mut recorder = lock(&self.recorder);
            let mut caller = recorder.add_caller("Holdfast".to_owned());
            let began = recorder.begin(&caller, &reads[0]);
            recorder.end(&mut caller, reads[0].clone(), began, Answer::Failed("no container of the load runs".into()));
        }
        Ok(())
    }

    /// `None` unless all reads are answered. Otherwise the values of a set; a register has none.
    async fn read_all(&self, name: String, container: &Container, reads: &[Request]) -> Option<BTreeSet<String>> {
        let name = if self.load.clients == 1 { name } else { format!("{name} #1") };
        let (mut caller, mut adapter) = (lock(&self.recorder).add_caller(name), self.adapter(container));
        let mut values = BTreeSet::new();
        for read in reads {
            let answer = self.perform(&mut caller, &mut adapter, read.clone()).await?;
            values.extend(answer.as_array().into_iter().flatten().map(Value::to_string));
        }
        Some(values)
    }
}
