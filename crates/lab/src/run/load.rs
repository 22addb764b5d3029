//! The clients of the loads of one run.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;
use std::process::Stdio;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use api::v1;
use api::v1::tokens_client::TokensClient;
use cli::commands::fault::cluster_view;
use client::objects::{self, ApplyOptions, DeleteOptions};
use client::{Client, ClusterAddress, Resource, change, new_request_id};
use console::duration;
use console::error::CliError;
use faults::ProcessName;
use futures_util::future::{join_all, try_join_all};
use local_cluster::{ClusterFile, Control, Layout};
use tokio::process::Command;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior};
use trace::facts::{Change, Facts, LoadHistory, Role};
use trace::source::Source;

use super::beside;
use super::containers::Containers;
use super::model_load::probe::Probe;
use super::model_load::writes::Write;
use super::model_load::{Additions, ModelClients, Pace, remove_client_pods};
use super::observations::Observations;
use super::process_group::ProcessGroup;
use crate::scenario::Load;

/// When so many changes are recorded, the clients stop.
const CHANGES_MAX: usize = 1_000_000;
/// The lifetime of the token for programs beside a node, in case the run is killed.
const TOKEN_SECONDS: u64 = 86_400;

/// The clients of all loads on a local cluster.
#[derive(Debug, Default)]
pub(super) struct Clients {
    tasks: JoinSet<Result<(), CliError>>,
    must_stop: watch::Sender<bool>,
    changes: Arc<Mutex<Vec<Change>>>,
    config_maps: Vec<String>,
    with_models: Vec<ModelClients>,
    /// The loads that have pods of their own, each after the namespace of these.
    with_pods: Vec<(String, String)>,
    /// The name and the text of the token for programs beside a node.
    token: Option<(String, String)>,
    observations: Arc<Observations>,
    must_settle: bool,
}

/// What one client does each time.
#[derive(Clone, Debug)]
enum Work {
    Count(Client),
    Run(Arc<Program>),
}

#[derive(Debug)]
struct Program {
    words: Vec<std::ffi::OsString>,
    dir: std::path::PathBuf,
    cluster: std::ffi::OsString,
    token: Option<String>,
    log: File,
}

impl Clients {
    /// The holders of the roles of the loads are noted in `observations`.
    pub(super) fn new(observations: Arc<Observations>, must_settle: bool) -> Self {
        Self { observations, must_settle, ..Self::default() }
    }

    /// Starts the clients of one load.
    pub(super) async fn start(
        &mut self,
        load: &Load,
        dir: &Path,
        containers: &Arc<Containers>,
        source: &Source,
        seed: u64,
        ready_ms: Option<u64>,
    ) -> Result<(), CliError> {
        let client = Client::new(&ClusterAddress::Directory(dir.to_owned()));
        if let Some(model) = &load.model {
            self.with_pods.extend(
                (model.image.is_some() || model.has_application())
                    .then(|| (model.pods.namespace.clone(), load.name.clone())),
            );
            let observations = Arc::clone(&self.observations);
            let starting = ModelClients::start(
                (load, model),
                (client, dir),
                Arc::clone(containers),
                observations,
                seed,
                ready_ms,
                self.must_settle,
            );
            self.with_models.push(starting.await?);
            return Ok(());
        }
        let status = Control::connect(dir).await?.status().await?;
        let mut place = None;
        if let Some(at) = &load.at {
            let found = cluster_view::look(&client, &status, std::slice::from_ref(at), seed).await?.resolve(at)?;
            let process = status.processes.iter().find(|process| found.contains(&process.name.into()));
            place = Some(process.ok_or_else(|| CliError::refused(format!("at: there is no {at}")))?);
        }
        let server = place.and_then(|process| process.address).map(|address| address.to_string());
        let work = match (&load.program, server) {
            (None, None) => Work::Count(client),
            (None, Some(server)) => Work::Count(Client::of_owner(dir, vec![server])?),
            (Some(words), server) => {
                let layout = Layout::open(dir).map_err(anyhow::Error::from)?;
                let log = File::options()
                    .create(true)
                    .append(true)
                    .open(layout.logs().join(format!("load-{}.log", load.name)));
                let mut program = Program {
                    words: words.iter().map(Into::into).collect(),
                    dir: source.dir().to_owned(),
                    cluster: server.map_or_else(|| layout.root().into(), Into::into),
                    token: client::token_of_owner(dir)?,
                    log: log.map_err(|error| CliError::refused(format!("opening the log of the load: {error}")))?,
                };
                if let Some(node @ ProcessName::Node(_)) = place.map(|process| process.name) {
                    program.token = Some(self.token(&client).await?);
                    program.move_beside(&layout, node)?;
                }
                Work::Run(Arc::new(program))
            }
        };
        for number in 0..load.clients {
            self.config_maps.extend(load.program.is_none().then(|| config_map(load, number)));
            self.tasks.spawn(repeat(
                load.clone(),
                number,
                work.clone(),
                self.must_stop.subscribe(),
                Arc::clone(&self.changes),
            ));
        }
        Ok(())
    }

    /// Callers that come through the proxies of a node have no rights without a token.
    async fn token(&mut self, client: &Client) -> Result<String, CliError> {
        if let Some((_, token)) = &self.token {
            return Ok(token.clone());
        }
        let name = format!("load-{}", duration::now_ms());
        let request = v1::CreateTokenRequest {
            name: name.clone(),
            role: "admin".to_owned(),
            expires_in_seconds: TOKEN_SECONDS,
            request_id: new_request_id()?,
        };
        let token = change!(client, TokensClient.create(request))?.token;
        self.token = Some((name, token.clone()));
        Ok(token)
    }

    /// Waits until each load with a model has had a write acknowledged, and an answer in each pod, for a limited time.
    pub(super) async fn wait_for_answers(&mut self) -> Result<(), CliError> {
        try_join_all(self.with_models.iter_mut().map(ModelClients::wait_for_answers)).await.map(drop)
    }

    /// The loads with a model that have had writes acknowledged, but none that began at this time or later, and their applications
    /// that have had no such write.
    pub(super) fn stalled_loads(&self, since_ms: u64) -> Vec<String> {
        let stalled = |load: &ModelClients| {
            load.is_stalled(since_ms).then(|| load.name().to_owned()).or_else(|| load.stalled_application(since_ms))
        };
        self.with_models.iter().filter_map(stalled).collect()
    }

    /// The entrances that have taken a write since this time, but do not take all, in words.
    pub(super) fn failing_entrances(&self, since_ms: u64) -> Vec<String> {
        self.with_models.iter().filter_map(|load| load.failing_entrance(since_ms)).collect()
    }

    /// Whether each application has had a write acknowledged that began at this time or later.
    pub(super) fn have_applications_written(&self, since_ms: u64) -> bool {
        self.with_models.iter().all(|load| load.stalled_application(since_ms).is_none())
    }

    /// When the data of a pod last changed, if it must follow the others and has none of their writes from this time on.
    pub(super) fn behind_since(&self, pod: &str, since_ms: u64) -> Option<u64> {
        self.with_models.iter().find_map(|load| load.behind_since(pod, since_ms))
    }

    pub(super) fn take_closed_connections(&self) -> BTreeSet<String> {
        self.with_models.iter().flat_map(ModelClients::take_closed_connections).collect()
    }

    /// Tells the loads that the step with this name has succeeded.
    pub(super) async fn follow_step(&self, name: &str) -> Result<(), CliError> {
        try_join_all(self.with_models.iter().map(|load| load.follow_step(name))).await.map(drop)
    }

    /// Whether the pod `NAMESPACE/NAME` has clients that should get answers, but have had none since this time.
    pub(super) fn is_silent(&self, pod: &str, since_ms: u64) -> bool {
        self.with_models.iter().any(|load| load.is_silent(pod, since_ms))
    }

    /// Stops the loads with a model, and reads their data in all pods but the `skipped` ones. The other loads go on after an
    /// episode, whose pace is quick.
    pub(super) async fn read_last(&mut self, pace: Pace, skipped: &BTreeSet<String>) -> Result<(), CliError> {
        if matches!(pace, Pace::Calm) {
            self.must_stop.send_replace(true);
        }
        self.with_models.iter().for_each(ModelClients::stop);
        join_all(self.with_models.iter_mut().map(|load| load.finish(pace, skipped))).await.into_iter().collect()
    }

    /// Copies the results so far to `facts`. The changes of the loads without a model are compared with the log of the episode, so only
    /// those from `since_ms` on count.
    pub(super) fn end_episode(&mut self, facts: &mut Facts, since_ms: u64) -> Result<(), CliError> {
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

    /// Ends all clients. Returns the way to the data of the first load with a model, and what that has added to its set.
    pub(super) async fn halt(&mut self) -> Result<(Probe, Additions), CliError> {
        self.must_stop.send_replace(true);
        let halted = join_all(self.with_models.iter_mut().map(ModelClients::halt)).await;
        let first = halted.into_iter().collect::<Result<Vec<_>, _>>()?.into_iter().next();
        first.ok_or_else(|| CliError::refused("no load has a model"))
    }

    /// Starts the loads with a model again after [`Self::end_episode`].
    pub(super) fn resume(&mut self) {
        self.with_models.iter_mut().for_each(ModelClients::resume);
    }

    /// Gives these pods a further reader of each load that has clients there, until the episode ends.
    pub(super) fn add_readers(&self, pods: &[String]) {
        for load in &self.with_models {
            load.add_readers(pods);
        }
    }

    /// Whether each load with a model has had a write acknowledged since this time, and its clients an answer.
    pub(super) fn have_answers(&self, since_ms: u64) -> bool {
        self.with_models.iter().all(|load| load.has_answers(since_ms))
    }

    pub(super) fn writes_since(&self, at_ms: u64) -> Vec<Write> {
        let mut writes: Vec<Write> = self.with_models.iter().flat_map(|load| load.writes_since(at_ms)).collect();
        writes.sort_by_key(|write| write.began_ms);
        writes
    }

    pub(super) fn operations(&self) -> usize {
        self.with_models.iter().map(ModelClients::operations).sum()
    }

    /// The periods in which servers have told ready-made clients that they are primaries.
    pub(super) fn primaries(&self) -> Vec<Role> {
        self.with_models.iter().flat_map(ModelClients::primaries).collect()
    }

    /// Ends the clients without a model in the middle of their changes.
    pub(super) async fn abort(&mut self) {
        self.tasks.shutdown().await;
    }

    /// Lets each client finish its present change. Returns all changes and histories, and the error of a program that could not
    /// be started.
    pub(super) async fn stop(&mut self) -> (Vec<Change>, Vec<LoadHistory>, Option<CliError>) {
        self.must_stop.send_replace(true);
        let (histories, operations): (_, Vec<_>) = self.with_models.drain(..).map(ModelClients::into_history).unzip();
        let failure = std::mem::take(&mut self.tasks).join_all().await.into_iter().find_map(Result::err);
        let mut changes = std::mem::take(&mut *self.changes.lock().unwrap_or_else(PoisonError::into_inner));
        changes.extend(operations.into_iter().flatten());
        changes.sort_by_key(|change| change.at_ms);
        (changes, histories, failure)
    }

    /// Removes what the load has left in the cluster.
    pub(super) async fn clean_up(self, client: &Client) -> Result<(), CliError> {
        if let Some((name, _)) = self.token {
            change!(client, TokensClient.revoke(v1::RevokeTokenRequest { name, request_id: new_request_id()? }))?;
        }
        for (namespace, load) in &self.with_pods {
            remove_client_pods(client, namespace, load).await?;
        }
        for name in self.config_maps {
            match objects::delete(client, Resource::ConfigMap, "default", &name, &DeleteOptions::default()).await {
                Err(error) if !error.is_not_found() => return Err(error.into()),
                _ => {}
            }
        }
        Ok(())
    }
}

fn config_map(load: &Load, client: u32) -> String {
    format!("load-{}-{client}", load.name)
}

async fn repeat(
    load: Load,
    client: u32,
    work: Work,
    mut must_stop: watch::Receiver<bool>,
    changes: Arc<Mutex<Vec<Change>>>,
) -> Result<(), CliError> {
    let every = Duration::from_millis(load.every_ms);
    let mut turns = tokio::time::interval_at(Instant::now() + every * client / load.clients, every);
    turns.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut group = None;
    for number in 1_u64.. {
        tokio::select! {
            biased;
            _ = must_stop.wait_for(|must_stop| *must_stop) => break,
            _ = turns.tick() => {}
        }
        let (at_ms, began, mut request) = (duration::now_ms(), Instant::now(), String::new());
        let is_done = match &work {
            Work::Count(servers) => {
                request = new_request_id()?;
                // The time makes it a change even if an earlier run has left the same number.
                let data = [("count".to_owned(), number.to_string()), ("at".to_owned(), at_ms.to_string())].into();
                let metadata = Some(v1::ObjectMeta { name: config_map(&load, client), ..v1::ObjectMeta::default() });
                let options = ApplyOptions { request_id: Some(request.clone()), ..ApplyOptions::default() };
                Box::pin(objects::apply(
                    servers,
                    v1::ConfigMap { metadata, data, ..v1::ConfigMap::default() }.into(),
                    &options,
                ))
                .await
                .is_ok()
            }
            Work::Run(program) => program.run(&mut group, client, number, load.timeout_ms).await.map_err(|error| {
                CliError::refused(format!("{}: run: starting {}: {error}", load.place, program.words[0].display()))
            })?,
        };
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

impl Program {
    /// Lets the program reach the servers as a node does, and the pods, too, if they have networks of their own.
    fn move_beside(&mut self, layout: &Layout, node: ProcessName) -> anyhow::Result<()> {
        let routes =
            api::routes::from_text(&std::fs::read_to_string(layout.routes(node))?).map_err(anyhow::Error::msg)?;
        self.cluster = routes.into_values().collect::<Vec<_>>().join(",").into();
        if let Some((addresses, number)) =
            ClusterFile::read(layout)?.and_then(|file| file.pod_networks).zip(node.node_number())
        {
            let pods = addresses.pods(number).first.to_string();
            let before = [
                std::env::current_exe()?.into(),
                beside::VERB.into(),
                layout.network().into(),
                pods.into(),
                self.cluster.clone(),
            ];
            self.words.splice(..0, before);
        }
        Ok(())
    }

    /// Returns whether it has succeeded in time. `kept` has the group of the client's earlier programs, unless a timeout has ended it.
    async fn run(
        &self,
        kept: &mut Option<ProcessGroup>,
        client: u32,
        number: u64,
        timeout_ms: u64,
    ) -> std::io::Result<bool> {
        let mut command = Command::new(&self.words[0]);
        command.args(&self.words[1..]).current_dir(&self.dir);
        command
            .env(client::CLUSTER_VARIABLE, &self.cluster)
            .envs(self.token.iter().map(|token| ("HOLDFAST_TOKEN", token)));
        command.env("HOLDFAST_CLIENT", client.to_string()).env("HOLDFAST_NUMBER", number.to_string());
        let group = kept.take().map_or_else(ProcessGroup::new, Ok)?;
        let mut child =
            group.spawn(command.stdin(Stdio::null()).stdout(self.log.try_clone()?).stderr(self.log.try_clone()?))?;
        if let Ok(status) = tokio::time::timeout(Duration::from_millis(timeout_ms), child.wait()).await {
            *kept = Some(group);
            return Ok(status?.success());
        }
        drop(group);
        // It may have left the group.
        child.kill().await.map(|()| false)
    }
}
