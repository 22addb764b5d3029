//! Runs clients in every running container of a load's pods. If two instances of a pod run at once, both get clients.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use consistency::Model;
use console::error::CliError;
use console::{duration, print};
use db_clients::Target;
use futures_util::future::join_all;
use scenario::Load;
use scenario::model_load::{ClientKind, ModelLoad, READY_MS_DEFAULT, SETTLE_MS_DEFAULT};
use serde_json::Value;
use timeline::facts::{APPLICATION, Change, LoadHistory, Role};
use timeline::spans::short;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, Interval, MissedTickBehavior};

use super::adapter::Adapter;
use super::application::{self, TRIAL_VALUES};
use super::final_reads::{FinalReads, Round};
use super::probe::Probe;
use super::recorder::{Additions, Answer, Caller, Recorder, Request, Response};
use super::servers::{self, Servers};
use super::stops::Stops;
use super::writes::{Write, WriteOutcome, Writes};
use super::{durability, transactions};
use crate::containers::Container;
use crate::observations::Observations;
use crate::recovery::ANNOUNCE_AFTER_MS;
use crate::{ClientPods, Cluster, Member, now_ms, roles};

/// How often new containers are looked for.
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(250);
/// The timeout for listing pods while faults may be active.
const LIST_WITHIN: Duration = Duration::from_secs(1);
/// How long a server may take to make a table, and to sync it.
const PREPARE_WITHIN: Duration = Duration::from_secs(30);
/// The pause before each round of final reads, in which replicas catch up.
const LAST_READS_PAUSE: Duration = Duration::from_secs(1);
/// The pause before the first round of final reads in an episode, which is shorter than in a whole run.
const QUICK_READS_PAUSE: Duration = Duration::from_millis(200);
/// The minimum delay after an unacknowledged operation. Without it, a client would spin on a server that is down.
const FAILURE_PAUSE: Duration = Duration::from_millis(10);
/// How long an entrance must accept all writes to count as working. A Service that also routes to a replica fails some in this time.
const ENTRANCE_STEADY_MS: u64 = 4_000;
/// The maximum number of concurrent clients. A load that needs more is rejected.
const CLIENTS_MAX: usize = 256;

/// How the final reads are made.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Pace {
    /// Read from one pod after another.
    Calm,
    /// Start sooner, and read from all pods concurrently.
    Quick,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Duty {
    AllOperations,
    Reads,
    /// Reads until the end of the episode.
    EpisodeReads,
}

/// The clients of one load.
#[derive(Debug)]
pub(crate) struct ModelClients {
    shared: Arc<Shared>,
    must_stop: watch::Sender<bool>,
    supervisor: JoinSet<Result<(), CliError>>,
    ready_ms: u64,
    have_all_answered: bool,
}

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) load: Load,
    model: ModelLoad,
    pub(super) cluster: Arc<dyn Cluster>,
    pub(super) recorder: Mutex<Recorder>,
    members: Mutex<Members>,
    /// `None` unless the load has a ready-made client.
    target: Option<Target>,
    /// The current probe. It has the current pods and entrance, and the password that was last read from the Secret.
    probe: Mutex<Arc<Probe>>,
    servers: Mutex<Servers>,
    ended_faults: AtomicUsize,
    /// The reason why the client does not support its server, once a client has reported one.
    unsupported: OnceLock<String>,
    observations: Arc<Observations>,
    writes: Mutex<Writes>,
    /// The pods with an extra reader in this episode, and whether that reader has had a response.
    episode_readers: Mutex<BTreeMap<String, bool>>,
    /// `NAMESPACE/NAME` of the application's pod.
    pub(super) application_pod: Option<String>,
    /// How often the application has switched to the next address of its entrance.
    pub(super) address_changes: AtomicUsize,
    /// Whether replicas must catch up, and the clients must not delay a pod's shutdown.
    must_settle: bool,
    /// The pods whose clients have disconnected so as not to delay a shutdown.
    closed_connections: Mutex<BTreeSet<String>>,
}

/// Counts that change whenever data may have been lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Epoch {
    started_containers: usize,
    running_containers: usize,
    ended_faults: usize,
}

#[derive(Debug, Default)]
struct Members {
    /// Every pod that has ever matched the load's labels. Entries are never removed, because the API server may be unreachable.
    pods: BTreeMap<String, Member>,
    /// The uid of the first pod with each name.
    first_uids: BTreeMap<String, u64>,
    /// The running containers of the whole cluster. Any of them may be a server.
    everybody: Vec<Container>,
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(super) fn turns(every_ms: u64) -> Interval {
    let mut turns = tokio::time::interval(Duration::from_millis(every_ms));
    turns.set_missed_tick_behavior(MissedTickBehavior::Skip);
    turns
}

/// Waits for the next tick. Returns false if the client must stop instead.
pub(super) async fn next_turn(turns: &mut Interval, must_stop: &mut watch::Receiver<bool>) -> bool {
    tokio::select! {
        biased;
        _ = must_stop.wait_for(|must_stop| *must_stop) => false,
        _ = turns.tick() => true,
    }
}

impl ModelClients {
    /// Starts the clients. Returns once all pods of the load are running and, for a ready-made client, the table exists.
    pub(crate) async fn start(
        (load, model): (&Load, &ModelLoad),
        cluster: Arc<dyn Cluster>,
        observations: Arc<Observations>,
        seed: u64,
        ready_ms: Option<u64>,
        must_settle: bool,
    ) -> Result<Self, CliError> {
        let within_ms = ready_ms.unwrap_or(READY_MS_DEFAULT);
        if let Some(image) = &model.image {
            let pods = ClientPods {
                load: &load.name,
                namespace: &model.pods.namespace,
                image: Some(image),
                idle: None,
                application: None,
            };
            cluster.create_client_pods(pods).await?;
        }
        let probe = Probe::open(load, &*cluster).await?;
        let mut application_pod = None;
        if model.has_application() {
            let starting = application::start_pod(&*cluster, (&load.name, &model.application), &probe, within_ms);
            application_pod = Some(Box::pin(starting).await?.pod);
        }
        let (recorder, members) = (Mutex::new(Recorder::new(&load.name, model, seed)), Mutex::default());
        let shared = Arc::new(Shared {
            load: load.clone(),
            model: model.clone(),
            cluster,
            recorder,
            members,
            target: probe.settings.as_ref().map(|settings| settings.target.clone()),
            probe: Mutex::new(Arc::new(probe)),
            servers: Mutex::default(),
            ended_faults: AtomicUsize::new(0),
            unsupported: OnceLock::new(),
            observations,
            writes: Mutex::default(),
            episode_readers: Mutex::default(),
            application_pod,
            address_changes: AtomicUsize::new(0),
            must_settle,
            closed_connections: Mutex::default(),
        });
        shared.wait_for_pods(within_ms).await?;
        if shared.target.is_some() {
            shared.prepare(within_ms).await?;
        }
        let server = Box::pin(durability::ask(&shared.probe(), shared.running()?, shared.timeout())).await;
        lock(&shared.recorder).server = server;
        let mut clients = Self {
            shared,
            must_stop: watch::Sender::new(false),
            supervisor: JoinSet::new(),
            ready_ms: within_ms,
            have_all_answered: false,
        };
        clients.resume();
        Ok(clients)
    }

    /// Starts clients in all containers. The previous clients must have finished.
    pub(crate) fn resume(&mut self) {
        self.must_stop.send_replace(false);
        self.supervisor.spawn(Arc::clone(&self.shared).supervise(self.must_stop.subscribe()));
        if self.shared.application_pod.is_some() {
            self.supervisor.spawn(Arc::clone(&self.shared).work_as_application(self.must_stop.subscribe()));
        }
    }

    pub(crate) fn add_readers(&self, pods: &[String]) {
        lock(&self.shared.episode_readers).extend(pods.iter().map(|pod| (pod.clone(), false)));
    }

    /// Whether a write was acknowledged since this time, and the clients in each running pod have had an answer.
    pub(crate) fn has_answers(&self, since_ms: u64) -> bool {
        let readers = lock(&self.shared.episode_readers).clone();
        let has_answered = |pod: &String| !self.is_silent(pod, since_ms) && readers.get(pod) != Some(&false);
        !self.is_stalled(since_ms)
            && self.stalled_application(since_ms).is_none()
            && self.shared.running_pods().iter().all(has_answered)
    }

    pub(crate) fn writes_since(&self, at_ms: u64) -> Vec<Write> {
        lock(&self.shared.writes).since(at_ms)
    }

    pub(crate) fn operations(&self) -> usize {
        lock(&self.shared.recorder).operations()
    }

    pub(crate) fn name(&self) -> &str {
        &self.shared.load.name
    }

    /// Waits, for at most the `ready` timeout, until a write is acknowledged and the clients in each pod have had a response. The
    /// verdict names the clients that had none.
    pub(crate) async fn wait_for_answers(&mut self) -> Result<(), CliError> {
        let load = &self.shared.load;
        // A slow load performs only its first operation within `ready`, so wait no longer than that operation's timeout.
        let within_ms = if load.every_ms < self.ready_ms { self.ready_ms } else { load.timeout_ms.min(self.ready_ms) };
        let began = Instant::now();
        let mut is_announced = false;
        loop {
            if let Some(ended) = self.supervisor.try_join_next() {
                return ended.map_err(anyhow::Error::from)?.map_err(|error| self.shared.in_load(&error));
            }
            let missing = self.shared.missing_answers();
            self.have_all_answered = missing.is_none();
            let Some(missing) = missing.filter(|_| began.elapsed() < Duration::from_millis(within_ms)) else {
                return Ok(());
            };
            if !is_announced && began.elapsed() >= Duration::from_millis(ANNOUNCE_AFTER_MS) {
                print::note(format!(
                    "the load {} waits up to {} for {missing}",
                    load.name,
                    duration::format_ms(within_ms)
                ));
                is_announced = true;
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Whether the load's operations are frequent enough that waiting for the next one is practical.
    fn is_frequent(&self) -> bool {
        self.shared.load.every_ms
            < self.shared.model.settle_ms.unwrap_or(0).max(SETTLE_MS_DEFAULT.min(self.ready_ms / 2))
    }

    /// Whether the last acknowledged write began before `since_ms`. False if no pod is running: there are no clients then, so the
    /// lack of writes says nothing about the program.
    pub(crate) fn is_stalled(&self, since_ms: u64) -> bool {
        let has_clients = !self.shared.running_pods().is_empty();
        has_clients
            && self.is_frequent()
            && lock(&self.shared.recorder).written_ms.is_some_and(|at_ms| at_ms < since_ms)
    }

    /// Describes the application's client, if none of its writes since this time was acknowledged.
    pub(crate) fn stalled_application(&self, since_ms: u64) -> Option<String> {
        let entrance = self.shared.probe().model.entrance.first()?.place();
        let is_stalled = self.is_frequent() && lock(&self.shared.recorder).entered_ms < Some(since_ms);
        is_stalled.then(|| format!("the {APPLICATION} through {entrance}"))
    }

    /// Describes the entrance if it has accepted a write since `since_ms`, but has not yet gone `ENTRANCE_STEADY_MS` without a failure.
    pub(crate) fn failing_entrance(&self, since_ms: u64) -> Option<String> {
        let entrance = self.shared.probe().model.entrance.first()?.place();
        let recorder = lock(&self.shared.recorder);
        let (entered_ms, refused_ms) =
            recorder.entered_ms.filter(|at_ms| *at_ms >= since_ms).zip(recorder.refused_ms)?;
        (entered_ms < refused_ms + ENTRANCE_STEADY_MS).then(|| format!("the entrance {entrance} (some writes fail)"))
    }

    /// Returns when the pod's data last changed, if writes have succeeded since `since_ms` but the pod has none of them.
    pub(crate) fn behind_since(&self, pod: &str, since_ms: u64) -> Option<u64> {
        let has_clients = lock(&self.shared.members).pods.contains_key(pod);
        let must_follow = self.shared.must_settle && has_clients && self.is_frequent();
        let recorder = lock(&self.shared.recorder);
        recorder.behind_since(pod, since_ms).filter(|_| must_follow && recorder.written_ms >= Some(since_ms))
    }

    pub(crate) fn take_closed_connections(&self) -> BTreeSet<String> {
        std::mem::take(&mut lock(&self.shared.closed_connections))
    }

    /// Switches to the pods, the login and the entrance in the load's `then` field, if that field names this step.
    pub(crate) async fn follow_step(&self, name: &str) -> Result<(), CliError> {
        let shared = &self.shared;
        let Some((_, next)) = shared.model.then.as_ref().filter(|(step, _)| step == name) else { return Ok(()) };
        let (probe, pods) = (shared.probe().handed_to(&shared.load, next)?, shared.cluster.members(&next.pods).await?);
        let probe = shared.with_present_password(&probe).await.unwrap_or(probe);
        let probe = probe.with_present_certificate(&*shared.cluster).await?;
        *lock(&shared.probe) = Arc::new(probe);
        lock(&shared.members).pods = pods;
        Ok(())
    }

    pub(crate) fn is_silent(&self, pod: &str, since_ms: u64) -> bool {
        let has_clients = lock(&self.shared.members).pods.contains_key(pod);
        let recorder = lock(&self.shared.recorder);
        // Expect responses only if every pod responded before the faults. Otherwise replicas may never respond, and this pod may
        // now be a replica. Reads must also still be allowed, because a replica may respond only to reads.
        let expects_answers = has_clients && self.have_all_answered && self.is_frequent() && recorder.may_read();
        expects_answers && recorder.answered_ms.get(pod).is_none_or(|at_ms| *at_ms < since_ms)
    }

    /// Signals all clients to stop before their next operation.
    pub(crate) fn stop(&self) {
        self.must_stop.send_replace(true);
    }

    /// Waits for the operations in flight, then reads all data once more, except in the `skipped` pods. Call [`Self::stop`] first.
    pub(crate) async fn finish(&mut self, pace: Pace, skipped: &BTreeSet<String>) -> Result<(), CliError> {
        let stopped = std::mem::take(&mut self.supervisor).join_all().await.into_iter().collect::<Result<(), _>>();
        let finished = self.shared.read_last(pace, skipped).await.and(stopped).and(self.shared.check_support());
        finished.map_err(|error| self.shared.in_load(&error))
    }

    /// Stops the clients without final reads. Returns a probe for their database, and the values that they have added to a set.
    pub(crate) async fn halt(&mut self) -> Result<(Probe, Additions), CliError> {
        self.stop();
        let stopped = std::mem::take(&mut self.supervisor).join_all().await.into_iter().collect::<Result<(), _>>();
        stopped.map_err(|error| self.shared.in_load(&error))?;
        Ok((Probe::clone(&self.shared.probe()), lock(&self.shared.recorder).additions()))
    }

    pub(crate) fn primaries(&self) -> Vec<Role> {
        lock(&self.shared.servers).primaries.roles.clone()
    }

    pub(crate) fn into_history(self) -> (LoadHistory, Vec<Change>) {
        let pods = self.shared.host_pods();
        let versions = lock(&self.shared.servers).versions.clone();
        lock(&self.shared.recorder).take(pods, versions)
    }

    /// Returns the history so far, and clears the episode's readers and primaries. Call [`Self::finish`] first.
    pub(crate) fn next_episode(&self) -> (LoadHistory, Vec<Change>) {
        lock(&self.shared.episode_readers).clear();
        lock(&self.shared.servers).primaries = roles::Record::default();
        let pods = self.shared.host_pods();
        let versions = lock(&self.shared.servers).versions.clone();
        lock(&self.shared.recorder).next_episode(pods, versions)
    }
}

impl Shared {
    /// Returns the database pods in which clients have run. Empty if the clients run in dedicated pods.
    fn host_pods(&self) -> BTreeSet<String> {
        match self.model.image {
            Some(_) => BTreeSet::new(),
            None => lock(&self.members).first_uids.keys().cloned().collect(),
        }
    }

    /// Returns the load's pods that had a running container at the last poll.
    fn running_pods(&self) -> Vec<String> {
        let members = lock(&self.members);
        members.everybody.iter().map(|one| &one.pod).filter(|pod| members.pods.contains_key(*pod)).cloned().collect()
    }

    fn in_load(&self, error: &CliError) -> CliError {
        CliError::refused(format!("{}: {}", self.load.place, error.message))
    }

    fn note_support(&self, response: &Response) {
        if let Some(reason) = response.answer.reason().filter(|_| response.is_unsupported) {
            self.unsupported.get_or_init(|| reason.to_owned());
        }
    }

    fn check_support(&self) -> Result<(), CliError> {
        self.unsupported.get().map_or(Ok(()), |reason| Err(CliError::refused(format!("client: {reason}"))))
    }

    /// Describes the responses that are still missing before the first step can start.
    fn missing_answers(&self) -> Option<String> {
        let mut silent: Vec<String> = lock(&self.members).pods.keys().cloned().collect();
        let recorder = lock(&self.recorder);
        silent.retain(|pod| !recorder.answered_ms.contains_key(pod));
        let (missing, error) = match silent.first() {
            Some(first) => (
                format!("a response in {}", print::some_names(silent.iter().map(|pod| short(pod)))),
                recorder.last_errors.get(first),
            ),
            None if recorder.written_ms.is_none() => {
                ("an acknowledged write".to_owned(), recorder.last_errors.values().next())
            }
            None => return None,
        };
        Some(missing + &error.map(|error| format!("; the last error was {error:?}")).unwrap_or_default())
    }

    /// Returns the short name of the pod that served a client in `container`. `said` identifies the server: an IP address, or a
    /// name that the program reported.
    fn server_of(&self, said: String, container: &Container) -> Option<String> {
        // Redis Cluster redirects a client to other pods.
        let is_own = container.address.as_ref().is_none_or(|own| *own == said) || said == "127.0.0.1";
        if is_own && !self.is_application(container) && self.target.as_ref().is_some_and(Target::is_localhost) {
            return Some(short(&container.pod).to_owned());
        }
        let in_namespace = format!("{}/{said}", self.model.pods.namespace);
        let members = lock(&self.members);
        let found =
            members.everybody.iter().filter(|one| one.address.as_ref() == Some(&said) || one.pod == in_namespace);
        let pods: BTreeSet<&str> = found.map(|one| short(&one.pod)).collect();
        // Accept only a plain name: a Service address does not identify the server behind it, and a URL may contain a password.
        let is_name = said.starts_with(char::is_alphabetic)
            && said.chars().all(|char| char.is_alphanumeric() || "-._".contains(char));
        let name = is_name.then_some(said);
        pods.first().filter(|_| pods.len() == 1).map(|pod| (*pod).to_owned()).or(name)
    }

    pub(super) fn is_application(&self, container: &Container) -> bool {
        self.application_pod.as_ref() == Some(&container.pod)
    }

    /// `NAMESPACE/NAME` of the running pod with this short name.
    fn pod_named(&self, name: &str) -> Option<String> {
        lock(&self.members).everybody.iter().find(|one| short(&one.pod) == name).map(|one| one.pod.clone())
    }

    /// Records the outcome of a write by a client in `pod`. The pod that acknowledges writes becomes the holder of the load's role.
    fn end_write(&self, index: usize, pod: &str, request: &Request, response: &Response) {
        let outcome = WriteOutcome::from_response(request.function, response);
        let server = response.server.as_deref().and_then(|name| self.pod_named(name));
        if outcome == WriteOutcome::Acknowledged {
            self.observations.add_write();
            // A ready-made client names its server. Any other client is assumed to be served by its own pod.
            let may_serve = self.target.is_none() && self.model.image.is_none();
            self.observations.set_holder(&self.load.name, pod, server.as_deref().or(may_serve.then_some(pod)));
        } else if outcome == WriteOutcome::Troubled || response.role.is_some() {
            self.observations.set_holder(&self.load.name, pod, None);
        }
        lock(&self.writes).end(index, server, outcome);
    }

    fn epoch(&self) -> anyhow::Result<Epoch> {
        let all = self.cluster.containers()?;
        Ok(Epoch {
            started_containers: all.len(),
            running_containers: all.iter().filter(|container| container.is_alive()).count(),
            ended_faults: self.ended_faults.load(Ordering::Relaxed),
        })
    }

    async fn wait_for_pods(&self, within_ms: u64) -> Result<(), CliError> {
        let began = Instant::now();
        loop {
            let mut pods = self.cluster.members(&self.model.pods).await?;
            lock(&self.members).pods.clone_from(&pods);
            let running = self.running()?;
            pods.retain(|pod, _| running.iter().all(|(_, container)| container.pod != *pod));
            let error = match pods.keys().next() {
                None if !running.is_empty() => return Ok(()),
                None => CliError::refused(format!("there is no {}", self.model.pods)),
                Some(pod) => CliError::refused(format!("{} does not run", short(pod))),
            };
            if began.elapsed() >= Duration::from_millis(within_ms) {
                return Err(error);
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Creates the table of a ready-made client, trying each pod until one reaches a primary.
    async fn prepare(&self, within_ms: u64) -> Result<(), CliError> {
        let began = Instant::now();
        let mut reasons = BTreeMap::new();
        loop {
            for (name, container) in self.running()? {
                let response = self.probe().adapter(&container, PREPARE_WITHIN).call("prepare").await;
                self.note_support(&response);
                self.check_support()?;
                let Some(reason) = response.answer.reason() else { return Ok(()) };
                if reasons.insert(name.clone(), format!("{name}: {reason}")).is_none() {
                    print::note(format!("the load {} cannot write from {name} yet: {reason}", self.load.name));
                }
            }
            if began.elapsed() >= Duration::from_millis(within_ms) {
                let reasons = print::some_names(reasons.values());
                return Err(CliError::refused(format!("client: no server has taken the data of the load: {reasons}")));
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Records the version and the role of the server that the ready-made clients of a container reach.
    async fn watch_server(self: Arc<Self>, name: String, container: Container, closings: Arc<AtomicU64>) {
        let Some(target) = &self.target else { return };
        let server = |address: &str| match lock(&self.members).pods.iter().find(|(_, pod)| pod.address == address) {
            _ if target.is_localhost() => name.clone(),
            Some((pod, _)) => pod.clone(),
            None => format!("{} at {address}", target.host()),
        };
        let witness = format!("status in {}", container.pod);
        let note_primary = |address: Option<&str>| {
            let pod = address.and_then(|address| self.pod_named(&self.server_of(address.to_owned(), &container)?));
            self.observations.set_holder(&self.load.name, &witness, pod.as_deref());
        };
        while self.has_clients(&container) {
            let probe = self.probe();
            let adapter = probe.adapter(&container, self.timeout()).closing_at(&closings);
            let goes_on = || self.has_clients(&container) && self.is_present(&probe);
            servers::watch(&self.servers, &self.load.name, &server, &note_primary, goes_on, adapter).await;
        }
    }

    /// Whether the container is running and its pod is still a target of the load.
    fn has_clients(&self, container: &Container) -> bool {
        container.is_alive() && lock(&self.members).pods.contains_key(&container.pod)
    }

    pub(super) fn is_present(&self, probe: &Arc<Probe>) -> bool {
        Arc::ptr_eq(probe, &self.probe())
    }

    /// Returns the load's running containers, each with the name used for its clients.
    fn running(&self) -> Result<Vec<(String, Container)>, CliError> {
        let (mut all, Members { pods, first_uids, everybody }) =
            (self.cluster.containers()?, &mut *lock(&self.members));
        let is_member =
            |container: &Container| pods.get(&container.pod).is_some_and(|pod| pod.container == container.name);
        all.retain(Container::is_alive);
        everybody.clone_from(&all);
        all.retain(is_member);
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

    async fn supervise(self: Arc<Self>, mut must_stop: watch::Receiver<bool>) -> Result<(), CliError> {
        let (mut clients, mut served) = (JoinSet::<Result<(), CliError>>::new(), BTreeSet::<String>::new());
        let mut watchers = JoinSet::new();
        let mut with_reader = BTreeSet::new();
        let mut stops = Stops::default();
        let mut are_new = false;
        while !*must_stop.borrow() {
            while let Some(ended) = clients.try_join_next() {
                ended.map_err(anyhow::Error::from)??;
            }
            self.check_support()?;
            let faults = self.cluster.recorded_faults()?;
            let ended = faults.iter().filter(|fault| fault.until_ms.is_some_and(|until_ms| until_ms <= now_ms()));
            let ended = ended.count();
            self.ended_faults.store(ended, Ordering::Relaxed);
            // Keep connections open during a fault: in a partition, an old connection can show a split brain.
            let may_close = self.must_settle && self.keeps_connections() && ended == faults.len();
            for (name, container) in self.running()? {
                let key = container.id.clone();
                let closings = stops.closings(&container);
                let pod = lock(&self.members).pods.get(&container.pod).filter(|_| may_close).cloned();
                if let Some(pod) = pod
                    && stops.look(&container, &pod, now_ms())?
                {
                    lock(&self.closed_connections).insert(container.pod.clone());
                }
                let mut new = Vec::new();
                if served.insert(key.clone()) {
                    if are_new {
                        self.renew_password().await;
                    }
                    watchers.spawn(Arc::clone(&self).watch_server(
                        name.clone(),
                        container.clone(),
                        Arc::clone(&closings),
                    ));
                    let count = self.load.clients;
                    let numbered = |number: u32| if count == 1 { name.clone() } else { format!("{name} #{number}") };
                    new.extend((1..=count).map(|number| (numbered(number), Duty::AllOperations)));
                    new.extend(
                        (1..=self.model.readers).map(|number| (format!("{name} reader #{number}"), Duty::Reads)),
                    );
                }
                if lock(&self.episode_readers).contains_key(&container.pod) && with_reader.insert(key) {
                    new.push((format!("{name} reader #{}", self.model.readers + 1), Duty::EpisodeReads));
                }
                for (name, duty) in new {
                    clients.spawn(Arc::clone(&self).work(
                        name,
                        duty,
                        container.clone(),
                        are_new,
                        Arc::clone(&closings),
                        must_stop.clone(),
                    ));
                }
                if CLIENTS_MAX < clients.len() {
                    return Err(CliError::refused(format!("a load has at most {CLIENTS_MAX} clients in all its pods")));
                }
            }
            are_new = true;
            if tokio::time::timeout(LOOK_EVERY, must_stop.changed()).await.is_ok() {
                break;
            }
            // A fault may make the API server unreachable. New pods get their clients once it is back.
            let probe = self.probe();
            if let Ok(Ok(pods)) = tokio::time::timeout(LIST_WITHIN, self.cluster.members(&probe.model.pods)).await
                && self.is_present(&probe)
            {
                lock(&self.members).pods.extend(pods);
            }
        }
        clients.join_all().await.into_iter().collect()
    }

    fn keeps_connections(&self) -> bool {
        matches!(self.probe().model.way, ClientKind::Client(_) | ClientKind::Program(_))
    }

    /// Runs one client. In each new epoch and in a new container, the client reads each key before writing it, because a write
    /// would hide that a register has lost its value.
    async fn work(
        self: Arc<Self>,
        name: String,
        duty: Duty,
        container: Container,
        is_new: bool,
        closings: Arc<AtomicU64>,
        mut must_stop: watch::Receiver<bool>,
    ) -> Result<(), CliError> {
        let mut caller = lock(&self.recorder).add_caller(name, &container.pod);
        let mut turns = turns(self.load.every_ms);
        let mut epoch = if is_new { None } else { Some(self.epoch()?) };
        let mut first_reads = Vec::new();
        loop {
            let probe = self.probe();
            let mut adapter = probe.adapter(&container, self.timeout()).closing_at(&closings);
            // A client keeps its old credentials until an operation fails.
            while !caller.has_failed || self.is_present(&probe) {
                if !next_turn(&mut turns, &mut must_stop).await {
                    return Ok(());
                }
                if !self.has_clients(&container) {
                    self.observations.set_holder(&self.load.name, &container.pod, None);
                    return Ok(());
                }
                self.check_limit()?;
                if duty != Duty::AllOperations {
                    self.read_once(&mut caller, &mut adapter, duty).await;
                    continue;
                }
                if self.model.model == Model::Register && epoch.replace(self.epoch()?) != epoch {
                    first_reads = lock(&self.recorder).all_reads(false);
                }
                while let Some(read) = first_reads.last()
                    && self.perform(&mut caller, &mut adapter, read.clone()).await.is_some()
                {
                    first_reads.pop();
                }
                self.read_unrecorded(&mut caller, &mut adapter).await;
                if first_reads.is_empty() || caller.is_write_overdue() {
                    let request = lock(&self.recorder).choose(&mut caller);
                    self.perform(&mut caller, &mut adapter, request).await;
                }
            }
            caller.has_failed = false;
        }
    }

    pub(super) fn check_limit(&self) -> Result<(), CliError> {
        lock(&self.recorder).reached_limit().map_or(Ok(()), |limit| {
            Err(CliError::refused(format!(
                "the clients have stopped after {limit} operations: give the load a longer `every`"
            )))
        })
    }

    /// Performs the next read of a read-only client, if one is due.
    async fn read_once(&self, caller: &mut Caller, adapter: &mut Adapter<'_>, duty: Duty) {
        let request = lock(&self.recorder).choose_read(caller);
        if let Some(request) = request {
            self.perform(caller, adapter, request).await;
        }
        if duty == Duty::EpisodeReads {
            lock(&self.episode_readers).insert(adapter.container.pod.clone(), caller.has_had_answer);
        }
    }

    /// Once the history is full, unrecorded reads check that the replica keeps up.
    async fn read_unrecorded(&self, caller: &mut Caller, adapter: &mut Adapter<'_>) {
        if self.must_settle && caller.is_read_due() && !lock(&self.recorder).may_read() {
            let read = lock(&self.recorder).all_reads(false).remove(0);
            let response = adapter.perform(&read).await;
            lock(&self.recorder).note_read(caller, &response.answer);
        }
    }

    pub(super) const fn timeout(&self) -> Duration {
        Duration::from_millis(self.load.timeout_ms)
    }

    pub(super) fn probe(&self) -> Arc<Probe> {
        Arc::clone(&lock(&self.probe))
    }

    /// Reloads the password from the Secret for new clients, as a new application pod would. An upgrade may have changed the
    /// Secret, with or without changing the server's password.
    async fn renew_password(&self) {
        let former = self.probe();
        if let Some(renewed) = self.with_present_password(&former).await {
            let probe = &mut *lock(&self.probe);
            if Arc::ptr_eq(probe, &former) {
                *probe = Arc::new(renewed);
            }
        }
    }

    /// Returns a probe with the Secret's current password, or `None` if the password is unchanged or cannot be read.
    async fn with_present_password(&self, probe: &Probe) -> Option<Probe> {
        let reading = self.cluster.secret_value(&probe.model.pods.namespace, probe.secret.as_ref()?);
        probe.with_password(&tokio::time::timeout(LIST_WITHIN, reading).await.ok()?.ok()?)
    }

    /// Executes and records an operation. Returns its result if it was acknowledged.
    pub(super) async fn perform(
        &self,
        caller: &mut Caller,
        adapter: &mut Adapter<'_>,
        request: Request,
    ) -> Option<Value> {
        adapter.warm_up().await;
        let began = lock(&self.recorder).begin(caller, &request);
        let is_of_pod = !self.is_application(adapter.container);
        let write = (is_of_pod && !request.is_read()).then(|| lock(&self.writes).begin(&adapter.container.pod));
        let mut response = adapter.perform(&request).await;
        if is_of_pod {
            self.note_support(&response);
        }
        if let (Answer::Done(Value::Array(values)), Some(_)) = (&mut response.answer, self.model.recipe()) {
            values.retain(|value| value.as_u64().is_none_or(|value| !TRIAL_VALUES.contains(&value)));
        }
        caller.has_failed = response.answer.reason().is_some() && response.role.is_none();
        response.server = response.server.and_then(|said| self.server_of(said, adapter.container));
        if let Some(index) = write {
            self.end_write(index, &adapter.container.pod, &request, &response);
        }
        let value = if let Answer::Done(value) = &response.answer { Some(value.clone()) } else { None };
        lock(&self.recorder).end(caller, request, began, response);
        if value.is_none() && Duration::from_millis(self.load.every_ms) < FAILURE_PAUSE {
            tokio::time::sleep(FAILURE_PAUSE).await;
        }
        value
    }

    /// Performs the final reads in each container, in rounds, until the data is complete or has stopped changing.
    async fn read_last(&self, pace: Pace, skipped: &BTreeSet<String>) -> Result<(), CliError> {
        self.renew_password().await;
        let reads = lock(&self.recorder).all_reads(true);
        let acknowledged = lock(&self.recorder).added_values();
        let has_silence = self.cluster.is_silent_without_power();
        let mut rounds = FinalReads::new(acknowledged, self.model.settle_ms.map(Duration::from_millis), has_silence);
        let began = Instant::now();
        let mut has_tried = false;
        let (mut pause, side_by_side) = match pace {
            Pace::Calm => (LAST_READS_PAUSE, 1),
            Pace::Quick => (QUICK_READS_PAUSE, CLIENTS_MAX),
        };
        loop {
            tokio::time::sleep(pause).await;
            pause = LAST_READS_PAUSE;
            let mut round = Round::new();
            let mut readers = self.running()?;
            readers.retain(|(_, container)| !skipped.contains(&container.pod));
            let has_readers = !readers.is_empty();
            for group in readers.chunks(side_by_side) {
                has_tried = true;
                let reading = group.iter().map(|(name, container)| self.read_all(name.clone(), container, &reads));
                let answers = group.iter().zip(join_all(reading).await);
                round.extend(answers.filter_map(|((name, _), values)| Some((name.clone(), values?))));
            }
            if let Some(container) = self.application_container()?.filter(|_| has_readers) {
                let values = self.read_all(APPLICATION.to_owned(), &container, &reads).await;
                round.extend(values.map(|values| (APPLICATION.to_owned(), values)));
            }
            if rounds.is_last(round, began.elapsed()) {
                break;
            }
        }
        if !has_tried {
            let mut recorder = lock(&self.recorder);
            let mut caller = recorder.add_caller("Holdfast".to_owned(), "");
            let began = recorder.begin(&caller, &reads[0]);
            recorder.end(
                &mut caller,
                reads[0].clone(),
                began,
                Answer::Failed("no container of the load runs".into()).into(),
            );
        }
        Ok(())
    }

    /// Reads all data in a container. Returns the values of a set or of all lists, or `None` if any read fails.
    async fn read_all(&self, name: String, container: &Container, reads: &[Request]) -> Option<BTreeSet<String>> {
        let is_application = self.is_application(container);
        let name = if self.load.clients == 1 || is_application { name } else { format!("{name} #1") };
        let mut caller = lock(&self.recorder).add_caller(name, &container.pod);
        let mut probe =
            if is_application { self.application_probe(&self.probe())? } else { Probe::clone(&self.probe()) };
        // A replica that hangs while a client connects may have the missing writes. Let the operation time out first, so that the
        // hang is not recorded as a definite failure.
        if let Some(settings) = &mut probe.settings {
            settings.connect_timeout_ms = self.load.timeout_ms.saturating_add(1_000);
        }
        let mut adapter = probe.adapter(container, self.timeout());
        let mut values = BTreeSet::new();
        for read in reads {
            let answer = self.perform(&mut caller, &mut adapter, read.clone()).await?;
            match self.model.model {
                Model::Append => values.extend(transactions::seen(&answer).map(Value::to_string)),
                Model::Set | Model::Register => {
                    values.extend(answer.as_array().into_iter().flatten().map(Value::to_string))
                }
            }
        }
        Some(values)
    }
}
