//! A local cluster under measurement, as `holdfast up` starts it: with real pods, with proxies between its processes,
//! and gone at the end.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use api::{manifest, v1};
use cli::commands::agent::Runtime;
use cli::commands::apply::{Report, apply_all};
use cli::manifests::{STORAGE_CLASSES, read_classes};
use client::objects::{self, ApplyOptions};
use client::{Client, ClusterAddress, Watch};
use console::error::CliError;
use faults::ProcessName;
use local_cluster::{Control, ProcessState, Request, Response, UpOptions};

use super::Common;
use super::machine::Usage;
use super::report::{Cell, Rows};

/// How long the processes may take to become ready.
const READY_MS_MAX: u64 = 60_000;
const ANSWER_MS_MAX: u64 = 5_000;
const PAUSE: Duration = Duration::from_millis(20);
/// A measurement fails if no event arrives for this time.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(60);

/// A running cluster of its own.
#[derive(Debug)]
pub(super) struct Local {
    pub(super) data_dir: PathBuf,
    client: Client,
    /// From the start of the launcher until it said that the cluster was ready.
    pub(super) started_in: Duration,
    is_over: bool,
}

impl Drop for Local {
    fn drop(&mut self) {
        if self.is_over {
            return;
        }
        // If the measurement is cancelled, its processes must still be ended.
        let data_dir = self.data_dir.clone();
        let ending = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.map(|runtime| runtime.block_on(local_cluster::down(&data_dir, true)))
        });
        if !matches!(ending.join(), Ok(Ok(Ok(_)))) {
            console::print::note(format!("warning: cannot stop the cluster in {}", self.data_dir.display()));
        }
    }
}

impl Local {
    /// Starts three servers and three agents, with the usual storage classes.
    pub(super) async fn start(common: &Common) -> Result<Self, CliError> {
        Self::start_with(common, Runtime::Auto).await
    }

    /// The same, with the runtime that is to be measured; one cluster of each may run at a time.
    pub(super) async fn start_with(common: &Common, runtime: Runtime) -> Result<Self, CliError> {
        Self::launch(common, runtime, None).await
    }

    /// Starts another number of servers than three.
    pub(super) async fn start_servers(common: &Common, servers: u64) -> Result<Self, CliError> {
        Self::launch(common, Runtime::Auto, Some(servers)).await
    }

    async fn launch(common: &Common, runtime: Runtime, servers: Option<u64>) -> Result<Self, CliError> {
        let own = format!("holdfast-bench-{}-{}", std::process::id(), runtime.name());
        let data_dir = common.scratch.join(own);
        let options = UpOptions {
            data_dir: data_dir.clone(),
            servers,
            server_arguments: common.server_arguments.clone(),
            agent_arguments: vec![runtime.agent_argument().into()],
            network: common.network.map(Into::into),
            ..UpOptions::default()
        };
        let began_at = Instant::now();
        local_cluster::up_detached(options, |_| (), READY_MS_MAX).await?;
        let started_in = began_at.elapsed();
        let client = Client::new(&ClusterAddress::Directory(data_dir.clone()));
        let local = Self { data_dir, client, started_in, is_over: false };
        let classes = read_classes(STORAGE_CLASSES);
        apply_all(&local.client, &classes, &ApplyOptions::default(), Report::Nothing).await?;
        Ok(local)
    }

    pub(super) const fn client(&self) -> &Client {
        &self.client
    }

    /// Applies one set.
    pub(super) async fn apply(&self, text: &str) -> Result<(), CliError> {
        let parsed = manifest::parse("bench.yaml", text);
        let documents =
            parsed.map_err(|errors| CliError::refused(format!("invalid manifest of the measured set: {errors:?}")))?;
        for document in documents {
            objects::apply(&self.client, document.object, &ApplyOptions::default()).await?;
        }
        Ok(())
    }

    /// The events of some kinds from now on.
    pub(super) async fn events(&self, kinds: &[&str]) -> Result<Events, CliError> {
        Events::start(&self.client, kinds).await
    }

    /// Asks the launcher to inject or end a fault.
    pub(super) async fn fault(&self, request: &Request) -> Result<(), CliError> {
        match Control::connect(&self.data_dir).await?.ask(request).await? {
            Response::Done { .. } => Ok(()),
            other => Err(CliError::refused(format!("unexpected reply from the launcher: {other:?}"))),
        }
    }

    /// The leader and its term, once there is one.
    pub(super) async fn leader(&self) -> Result<(ProcessName, u64), CliError> {
        loop {
            let status = objects::status(&self.client, false, ANSWER_MS_MAX).await?;
            if let Ok(leader) = ProcessName::try_from(status.leader) {
                return Ok((leader, status.term));
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Waits until the leader reaches all servers, and none is far behind.
    pub(super) async fn wait_for_servers(&self) -> Result<(), CliError> {
        let is_whole = |status: v1::StatusReply| {
            let most = status.members.iter().map(|member| member.matched).max().unwrap_or_default();
            status.members.iter().all(|member| member.reachable && most <= member.matched + 1_000)
        };
        let began_at = Instant::now();
        while !objects::status(&self.client, false, ANSWER_MS_MAX).await.is_ok_and(is_whole) {
            if SILENCE_MAX < began_at.elapsed() {
                return Err(CliError::refused("timed out: a server has not come back after 60 s"));
            }
            tokio::time::sleep(PAUSE).await;
        }
        Ok(())
    }

    /// The processes that run.
    pub(super) async fn processes(&self) -> Result<Vec<(ProcessName, u32)>, CliError> {
        let status = Control::connect(&self.data_dir).await?.status().await?;
        let running = status.processes.into_iter().filter(|process| process.state == ProcessState::Running);
        Ok(running.filter_map(|process| Some((process.name, process.process?.pid.unsigned_abs()))).collect())
    }

    /// The resources that each process has used so far.
    pub(super) async fn usage(&self) -> Result<Vec<(ProcessName, Usage)>, CliError> {
        Ok(self.processes().await?.into_iter().map(|(name, pid)| (name, Usage::of(pid))).collect())
    }

    /// The same as a table.
    pub(super) async fn costs(&self) -> Result<Rows, CliError> {
        let mut rows = Rows::new("processes", &["PROCESS", "RESIDENT MIB", "PEAK MIB", "CPU S"]);
        for (name, usage) in self.usage().await? {
            rows.push(vec![
                Cell::word(name.to_string()),
                Cell::Number(usage.resident_mib, 1),
                Cell::Number(usage.peak_mib, 1),
                Cell::Number(usage.cpu.as_secs_f64(), 2),
            ]);
        }
        Ok(rows)
    }

    /// Stops the cluster, and deletes its data.
    pub(super) async fn end(mut self) -> Result<(), CliError> {
        self.is_over = true;
        local_cluster::down(&self.data_dir, true).await?;
        Ok(())
    }
}

/// A stream of events.
#[derive(Debug)]
pub(super) struct Events {
    watch: Watch,
}

impl Events {
    /// The events of some kinds from now on.
    pub(super) async fn start(client: &Client, kinds: &[&str]) -> Result<Self, CliError> {
        let kinds = kinds.iter().map(|&kind| kind.to_owned()).collect();
        Ok(Self { watch: Watch::start(client, v1::WatchRequest { kinds, ..v1::WatchRequest::default() }).await? })
    }

    /// The events of the next message, and the time of its arrival.
    pub(super) async fn next(&mut self) -> Result<(Instant, Vec<v1::Event>), CliError> {
        let message = tokio::time::timeout(SILENCE_MAX, self.watch.next()).await;
        let message = message.map_err(|_| CliError::refused("timed out: no event for 60 s"))??;
        let reply = message.ok_or_else(|| CliError::unreachable("the watch ended early"))?;
        Ok((Instant::now(), reply.events))
    }

    /// Waits for an event, and returns the time of its arrival.
    pub(super) async fn until(&mut self, kind: &str, name: &str) -> Result<Instant, CliError> {
        loop {
            let (at, events) = self.next().await?;
            if events.iter().any(|event| event.r#type == kind && event.name == name) {
                return Ok(at);
            }
        }
    }
}

/// A set whose pods do nothing, and stop at once.
pub(super) fn idle_set(name: &str, replicas: u32, policy: &str, image: &str) -> String {
    format!(
        "apiVersion: apps/v1\nkind: StatefulSet\nmetadata:\n  name: {name}\nspec:\n  serviceName: {name}\n  replicas: \
         {replicas}\n  podManagementPolicy: {policy}\n  selector:\n    matchLabels: {{app: {name}}}\n  template:\n    \
         metadata:\n      labels: {{app: {name}}}\n    spec:\n      terminationGracePeriodSeconds: 5\n      containers:\n      \
         - name: main\n        image: {image}\n        volumeMounts: [{{name: data, mountPath: /data}}]\n  \
         volumeClaimTemplates:\n  - metadata: {{name: data}}\n    spec:\n      accessModes: [ReadWriteOncePod]\n      \
         resources: {{requests: {{storage: 16Mi}}}}\n"
    )
}
