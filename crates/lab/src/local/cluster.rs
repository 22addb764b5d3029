//! A cluster of Holdfast on this machine, as the runner sees it.

use std::any::Any;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context as _;
use api::manifest::Object;
use api::v1;
use async_trait::async_trait;
use cli::commands::fault::{Injector, cluster_view, end_request};
use cli::commands::missing_images::MissingImages;
use cli::commands::pulls::until_all_pulled;
use cli::commands::scale::replicas_pointer;
use cli::verb::Verb;
use client::dynamic::ApiResource;
use client::{Client, ClusterAddress, Resource, objects};
use console::error::CliError;
use fault_hooks::{ApiRequest, Observation};
use faults::{ClusterView, Fault, Injection, Selector};
use futures_util::future::{BoxFuture, LocalBoxFuture};
use local_cluster::{ClusterFile, Control, Layout};
use runner::containers::Container;
use runner::objects::CustomObject;
use runner::{ClientPods, Cluster, FaultRequest, PlainClient, RunState};
use scenario::Load;
use scenario::action::Action;
use scenario::archive::Archive;
use timeline::facts::CommandExit;
use timeline::{Snapshot, Timeline};
use tokio::sync::Mutex;
use tokio::task::block_in_place;
use trace::logs::newest_state;
use trace::objects::Renderer;
use trace::step_writes;

use super::containers::Containers;
use super::explanation::Explained;
use super::plain_load::LoadObjects;
use super::{client_pods, commands, recording, supervisor, tools};

/// It acts through the servers and the launcher. It reads the objects and the containers from their files, so no fault is in the way.
#[derive(Debug)]
pub(crate) struct LocalCluster {
    pub(super) dir: PathBuf,
    pub(super) layout: Layout,
    pub(super) client: Client,
    /// The directory in which tools and the programs of loads run.
    pub(super) scenario_dir: PathBuf,
    archive: Option<Arc<Archive>>,
    /// The faults from before the run. All others belong to the scenario.
    pub(super) earlier_faults: BTreeSet<u64>,
    has_pod_networks: bool,
    is_silent_without_power: bool,
    containers: Containers,
    renderer: Arc<Renderer>,
    pub(super) load_objects: Mutex<LoadObjects>,
}

impl LocalCluster {
    pub(super) fn open(dir: &Path, scenario_dir: &Path, archive: Option<Arc<Archive>>) -> anyhow::Result<Self> {
        let layout = Layout::open(dir)?;
        let file = ClusterFile::read(&layout)?;
        let profile = file.as_ref().map(|file| file.profile).unwrap_or_default();
        let has_pod_networks = file.is_some_and(|file| file.pod_networks.is_some());
        Ok(Self {
            dir: dir.to_owned(),
            client: Client::new(&ClusterAddress::Directory(dir.to_owned())),
            scenario_dir: scenario_dir.to_owned(),
            archive,
            earlier_faults: BTreeSet::new(),
            has_pod_networks,
            is_silent_without_power: profile.node_settings().is_silent_without_power,
            containers: Containers::new(&layout, has_pod_networks)?,
            layout,
            renderer: Arc::default(),
            load_objects: Mutex::default(),
        })
    }

    /// The directory of a cluster, for the searches that work on the files of its volumes.
    pub(crate) fn dir_of(cluster: &dyn Cluster) -> Result<&Path, CliError> {
        let local = (cluster as &dyn Any).downcast_ref::<Self>();
        Ok(&local.ok_or_else(|| CliError::refused("it needs a local cluster"))?.dir)
    }
}

#[async_trait]
impl Cluster for LocalCluster {
    fn execute<'a>(&'a self, action: &'a Action) -> LocalBoxFuture<'a, Result<u8, CliError>> {
        Box::pin(commands::execute(action, &self.dir, &self.scenario_dir, self.archive.as_deref()))
    }

    fn wait<'a>(&'a self, condition: &'a Action) -> LocalBoxFuture<'a, Result<(), CliError>> {
        let namespace = condition.globals.namespace();
        match condition.cluster_verb() {
            Some(Verb::Wait(args)) => cli::commands::wait::run(&self.client, args, namespace),
            Some(Verb::Rollout(verb)) => Box::pin(cli::commands::rollout::run(&self.client, verb, namespace, None)),
            _ => unreachable!("invariant: only these verbs are conditions"),
        }
    }

    async fn inject(&self, request: FaultRequest<'_>) -> Result<Vec<String>, CliError> {
        let FaultRequest { injection, namespace, by, seed, stale_at } = request;
        let mut injection = injection.clone();
        if let (Injection::Stale { view, at }, Some(step)) = (&mut injection, stale_at) {
            *at = step_writes::revision_of(&cli::past::read(&self.dir)?, step, &view.kind)?.to_string();
        }
        let injected = Box::pin(Injector { dir: &self.dir, namespace, by }.inject(&injection, seed)).await?;
        injected.print();
        Ok(injected.resolved)
    }

    async fn heal(&self, fault: &Fault) -> Result<(), CliError> {
        Control::connect(&self.dir).await?.ask(&end_request(fault)).await?;
        Ok(())
    }

    async fn active_faults(&self) -> Result<Vec<Fault>, CliError> {
        let mut faults = Control::connect(&self.dir).await?.status().await?.faults;
        faults.retain(|fault| !self.earlier_faults.contains(&fault.id));
        Ok(faults)
    }

    fn recorded_faults(&self) -> anyhow::Result<Vec<Fault>> {
        Ok(local_cluster::record::recorded_faults(&self.layout)?)
    }

    async fn view(&self, selectors: &[Selector], seed: u64) -> Result<ClusterView, CliError> {
        let status = Control::connect(&self.dir).await?.status().await?;
        cluster_view::look(&self.client, &status, selectors, seed).await
    }

    async fn list(&self, resource: Resource, namespace: &str, labels: &str) -> Result<Vec<Object>, CliError> {
        Ok(objects::list(&self.client, resource, namespace, labels).await?.1)
    }

    async fn secret(&self, namespace: &str, name: &str) -> anyhow::Result<v1::Secret> {
        Ok(self.client.get(namespace, name).await?)
    }

    fn objects(&self) -> Result<Snapshot, CliError> {
        Ok(self.renderer.snapshot(block_in_place(|| newest_state(&self.dir))?))
    }

    fn containers(&self) -> anyhow::Result<Vec<Container>> {
        self.containers.all()
    }

    fn has_pod_networks(&self) -> bool {
        self.has_pod_networks
    }

    fn create_client_pods<'a>(&'a self, pods: ClientPods<'a>) -> LocalBoxFuture<'a, Result<(), CliError>> {
        Box::pin(async move {
            self.load_objects.lock().await.with_pods.push((pods.namespace.to_owned(), pods.load.to_owned()));
            client_pods::create(&self.client, &self.dir, pods).await
        })
    }

    fn plain_clients<'a>(
        &'a self,
        load: &'a Load,
        seed: u64,
    ) -> LocalBoxFuture<'a, Result<Vec<Box<dyn PlainClient>>, CliError>> {
        Box::pin(async move { self.load_objects.lock().await.clients(self, load, seed).await })
    }

    fn custom_kind<'a>(
        &'a self,
        object: &'a CustomObject,
    ) -> LocalBoxFuture<'a, Result<(String, Option<u64>), CliError>> {
        Box::pin(async move {
            let client = &self.client;
            let is_its_own = |one: &ApiResource| object.api_version == one.api_version() && object.kind == one.kind();
            let resource =
                ApiResource::all(client).await?.into_iter().find(is_its_own).context("its kind is not served")?;
            let pointer = replicas_pointer(client, &resource).await?;
            let replicas = pointer.and_then(|pointer| object.spec.pointer(pointer.strip_prefix("/spec")?)?.as_u64());
            Ok((resource.qualified_name(), replicas))
        })
    }

    fn record(&self, timeline: &mut Timeline, run_state: &RunState) -> Result<(), CliError> {
        block_in_place(|| recording::complete(&self.dir, timeline, run_state))?.network
    }

    fn run_program<'a>(&'a self, words: &'a [String]) -> LocalBoxFuture<'a, Result<u8, CliError>> {
        let mut command = tokio::process::Command::new(&words[0]);
        command.args(&words[1..]).current_dir(&self.scenario_dir).env(client::CLUSTER_VARIABLE, self.layout.root());
        Box::pin(async move { Ok(tools::run_to_end(&mut command, &words[0]).await?) })
    }

    fn note_first_step(&self, at_ms: u64) {
        local_cluster::record::note(&self.layout, &Observation::RunBegan { at_ms });
    }

    fn is_silent_without_power(&self) -> bool {
        self.is_silent_without_power
    }

    fn requests(&self) -> Result<Vec<ApiRequest>, CliError> {
        Ok(block_in_place(|| trace::requests_of(&self.dir))?)
    }

    fn command_exits(&self, account: &str) -> anyhow::Result<Vec<CommandExit>> {
        Ok(fault_hooks::read_all(&supervisor::dir_of(&self.layout.records(), account), supervisor::EXITS)?)
    }

    async fn wait_for_pulls(&self) -> Result<(), CliError> {
        until_all_pulled(&self.client).await
    }

    fn unless_images_lack<'a>(
        &'a self,
        wait: BoxFuture<'a, Result<(), CliError>>,
    ) -> BoxFuture<'a, Result<(), CliError>> {
        Box::pin(async { MissingImages::of_cluster(&self.client).guard(wait).await })
    }

    fn explain<'a>(&'a self, action: &'a Action) -> LocalBoxFuture<'a, String> {
        Box::pin(Explained::of(action).explain(&self.client))
    }
}
