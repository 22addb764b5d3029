//! A [`Cluster`] in memory, for tests. With the paused clock of tokio, a minute of a run takes milliseconds.
//!
//! The cluster has the nodes n1 to n3, and the StatefulSet `db` with the label `app=db`. The StatefulSet runs a small replicated
//! database, into which a test can inject a [`Flaw`]. The fake does not model Kubernetes: it tests the scripts and the verdicts.
//! Tests with real processes cover the real cluster.

mod actions;
mod containers;
mod database;
mod objects;
mod world;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use api::manifest::Object;
use api::selector::Selector as Labels;
use api::v1;
use async_trait::async_trait;
use client::Resource;
use console::error::CliError;
use fault_hooks::ApiRequest;
use faults::{ClusterView, Endpoint, Fault, FaultKind, Selector};
use futures_util::future::LocalBoxFuture;
use runner::containers::Container;
use runner::objects::CustomObject;
use runner::{ClientPods, Cluster, FaultRequest, PlainClient, RunState};
use scenario::Load;
use scenario::action::Action;
use timeline::log::ClusterLog as _;
use timeline::{ObjectKind, Snapshot, Timeline};

use self::containers::Runtime;
pub use self::database::Flaw;
use self::world::World;

const NAMESPACE: &str = "default";
const DATABASE: &str = "db";
const OPERATOR: &str = "operator";
const CONTAINER: &str = "main";
/// How often the controllers run.
const TICK: Duration = Duration::from_millis(100);

/// What is installed in a fake cluster. The default is a sound database of three pods.
#[derive(Clone, Copy, Debug)]
pub struct Release {
    pub replicas: u64,
    pub flaw: Option<Flaw>,
    /// Adds the StatefulSet `operator`. The database then fails over only while the operator's pod is ready.
    pub has_operator: bool,
    /// The `partition` of the database's rolling updates.
    pub partition: u64,
    /// Whether a disruption budget protects all pods of the database.
    pub forbids_evictions: bool,
}

impl Default for Release {
    fn default() -> Self {
        Self { replicas: 3, flaw: None, has_operator: false, partition: 0, forbids_evictions: false }
    }
}

/// A handle to an in-memory cluster. Clones share the same state.
#[derive(Clone, Debug)]
pub struct FakeCluster {
    release: Release,
    world: Arc<Mutex<World>>,
}

impl FakeCluster {
    /// Starts a cluster, and waits until all pods are ready and `db-0` is the primary. The cluster runs until the tokio runtime stops.
    pub async fn start(release: Release) -> Result<Self, CliError> {
        let cluster = Self { release, world: Arc::new(Mutex::new(World::new(release))) };
        let running = cluster.clone();
        tokio::spawn(async move {
            loop {
                running.world().advance();
                tokio::time::sleep(TICK).await;
            }
        });
        cluster.wait_until(None, |world| world.is_rolled_out(DATABASE)).await?;
        Ok(cluster)
    }

    fn world(&self) -> MutexGuard<'_, World> {
        self.world.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn snapshot(&self) -> Snapshot {
        self.world().log.objects_at(u64::MAX)
    }
}

fn unsupported(what: &str) -> CliError {
    CliError::refused(format!("the fake cluster has no {what}"))
}

#[async_trait]
impl Cluster for FakeCluster {
    fn execute<'a>(&'a self, action: &'a Action) -> LocalBoxFuture<'a, Result<u8, CliError>> {
        Box::pin(async { self.act(action).await.map(|()| 0) })
    }

    fn wait<'a>(&'a self, condition: &'a Action) -> LocalBoxFuture<'a, Result<(), CliError>> {
        Box::pin(self.act(condition))
    }

    async fn inject(&self, request: FaultRequest<'_>) -> Result<Vec<String>, CliError> {
        self.inject_now(request)
    }

    async fn heal(&self, fault: &Fault) -> Result<(), CliError> {
        let mut world = self.world();
        world.end_faults(|one| one.id == fault.id);
        world.advance();
        Ok(())
    }

    async fn active_faults(&self) -> Result<Vec<Fault>, CliError> {
        Ok(self.world().active_faults().cloned().collect())
    }

    fn recorded_faults(&self) -> anyhow::Result<Vec<Fault>> {
        Ok(self.world().faults.clone())
    }

    async fn view(&self, selectors: &[Selector], seed: u64) -> Result<ClusterView, CliError> {
        self.look(selectors, seed)
    }

    async fn list(&self, resource: Resource, namespace: &str, labels: &str) -> Result<Vec<Object>, CliError> {
        let kind = match resource {
            Resource::Pod => ObjectKind::Pod,
            Resource::StatefulSet => ObjectKind::StatefulSet,
            other => return Err(unsupported(&format!("kind {other:?}"))),
        };
        let (objects, labels) = (self.snapshot(), Labels::parse(labels).map_err(CliError::usage)?);
        let keys = objects.select(kind, Some(namespace).filter(|name| !name.is_empty()), &labels);
        Ok(keys.iter().filter_map(|key| objects.typed(kind, key)).collect())
    }

    async fn secret(&self, _: &str, name: &str) -> anyhow::Result<v1::Secret> {
        anyhow::bail!("the fake cluster has no Secret {name}")
    }

    fn objects(&self) -> Result<Snapshot, CliError> {
        Ok(self.snapshot())
    }

    fn containers(&self) -> anyhow::Result<Vec<Container>> {
        let processes = self.world().processes.clone().into_iter().enumerate();
        let containers = processes.map(|(index, process)| Container {
            id: index.to_string(),
            pod: process.pod,
            uid: process.uid,
            name: process.container,
            node: process.node,
            since_ms: process.since_ms,
            address: None,
            runtime: Arc::new(Runtime { cluster: self.clone(), process: index }),
        });
        Ok(containers.collect())
    }

    fn has_pod_networks(&self) -> bool {
        true
    }

    fn create_client_pods<'a>(&'a self, _: ClientPods<'a>) -> LocalBoxFuture<'a, Result<(), CliError>> {
        Box::pin(async { Err(unsupported("pods for clients")) })
    }

    fn plain_clients<'a>(
        &'a self,
        _: &'a Load,
        _: u64,
    ) -> LocalBoxFuture<'a, Result<Vec<Box<dyn PlainClient>>, CliError>> {
        Box::pin(async { Err(unsupported("loads without a model")) })
    }

    fn custom_kind<'a>(&'a self, _: &'a CustomObject) -> LocalBoxFuture<'a, Result<(String, Option<u64>), CliError>> {
        Box::pin(async { Err(unsupported("custom kinds")) })
    }

    fn record(&self, timeline: &mut Timeline, run_state: &RunState) -> Result<(), CliError> {
        let (world, facts) = (self.world(), &mut timeline.facts);
        let is_kept = |until_ms: Option<u64>| until_ms.is_none_or(|until_ms| until_ms >= run_state.since_ms);
        facts.faults = world.faults.iter().filter(|fault| is_kept(fault.until_ms)).cloned().collect();
        facts.processes = world.processes.iter().filter(|process| is_kept(process.until_ms)).cloned().collect();
        facts.requests.clone_from(&world.requests);
        // Only the pods of the database exchange packets.
        let has_packets = |fault: &Fault| {
            matches!(&fault.kind, FaultKind::Partition { target: Endpoint::Pod { name, .. }, .. }
                if name.starts_with(DATABASE) && self.release.replicas > 1)
        };
        facts.hits = facts.faults.iter().map(|fault| (fault.id, has_packets(fault))).collect();
        timeline.log = Some(Arc::new(world.log.clone()));
        Ok(())
    }

    fn requests(&self) -> Result<Vec<ApiRequest>, CliError> {
        Ok(self.world().requests.clone())
    }
}
