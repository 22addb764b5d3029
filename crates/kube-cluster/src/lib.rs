//! A user's Kubernetes as a [`Cluster`]. docs/reference/kubernetes-checks.md has its rules.
//!
//! A run takes its namespaces in `inventory.rs`, and `admission.rs` decides what `helm.rs` and `actions.rs` may create there.
//! `observer.rs` watches them, `injection.rs` and `drain.rs` cause the faults, and `clean_up.rs` removes all that `place.rs` and
//! `ownership.rs` find to be the run's.

mod actions;
mod admission;
mod application;
mod attempts;
mod clean_up;
mod containers;
mod drain;
mod helm;
mod helpers;
mod injection;
mod inventory;
mod observer;
mod ownership;
mod place;
mod requests;
mod tunnels;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use anyhow::Context as _;
use api::manifest::Object;
use api::selector::Selector as Labels;
use api::v1;
use async_trait::async_trait;
use client::Resource;
use console::error::CliError;
use console::{print, shell_word};
use faults::{ClusterView, Fault, Selector};
use futures_util::future::LocalBoxFuture;
use runner::containers::Container;
use runner::objects::CustomObject;
use runner::{Ability, ClientPods, Cluster, FaultRequest, PlainClient, RunState};
use scenario::Load;
use scenario::action::Action;
use serde_json::Value;
use timeline::recovery::Absence;
use timeline::{ObjectKind, Snapshot, StoredKind, Timeline};
use tokio::time::Instant;

pub use self::clean_up::clean_up;
use self::containers::Runtime;
use self::inventory::Inventory;
use self::observer::Observer;
use self::requests::{Api, Collection};

/// The default of [`Options::helper_image`].
pub const HELPER_IMAGE: &str = "busybox";
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// How long the removal is tried again while the API server is unreachable.
const REMOVE_WITHIN: Duration = Duration::from_secs(60);

/// The cluster that the user has named, and what the user allows there.
#[derive(Clone, Debug)]
pub struct Options {
    pub context: String,
    pub allows_cluster_objects: bool,
    pub allows_privileged: bool,
    pub allows_drain: bool,
    /// An image with BusyBox, for the application's pod and for faults.
    pub helper_image: String,
}

impl Options {
    /// The reason why a run does not do such things, whatever the user's rights are.
    pub const fn lacks(&self, ability: Ability) -> Option<&'static str> {
        match ability {
            Ability::PodFaults if !self.allows_privileged => Some("it needs privileged pods: --allow-privileged"),
            Ability::Drain if !self.allows_drain => Some("it cordons a node: --allow-drain"),
            Ability::Everything => Some("only a local check can do it"),
            Ability::PodFaults | Ability::Drain => None,
        }
    }

    /// The flags that give these options, without `--context`.
    pub fn flags(&self) -> Vec<String> {
        let flags = [
            ("--allow-cluster-objects".to_owned(), self.allows_cluster_objects),
            ("--allow-drain".to_owned(), self.allows_drain),
            ("--allow-privileged".to_owned(), self.allows_privileged),
            (format!("--helper-image={}", self.helper_image), self.helper_image != HELPER_IMAGE),
        ];
        flags.into_iter().filter_map(|(flag, is_given)| is_given.then_some(flag)).collect()
    }

    fn clean_up_command(&self) -> String {
        format!("holdfast check --context {} --clean-up", shell_word(self.context.as_ref()))
    }
}

/// Runs Helm with arguments in a directory.
pub type RunHelm = for<'a> fn(&'a [String], &'a Path) -> LocalBoxFuture<'a, anyhow::Result<std::process::Output>>;

#[derive(Debug)]
pub struct KubeCluster {
    this: Weak<Self>,
    options: Options,
    /// The random ID of this run.
    id: String,
    api: Api,
    helm: RunHelm,
    scenario_dir: PathBuf,
    observer: Arc<Observer>,
    inventory: Mutex<Inventory>,
    /// The places of the inventory's records, each with its UID and the time of its creation.
    records: Mutex<Vec<(Collection, String, Instant)>>,
    /// It is held while the records are written.
    saving: tokio::sync::Mutex<()>,
    /// The objects that Helm is creating outside of the run's namespaces.
    unlabelled: Mutex<Vec<(Collection, String)>>,
    /// The CustomResourceDefinitions of the run.
    definitions: Mutex<Vec<Value>>,
    /// What the user has allowed, but has no right to.
    denied: Mutex<Vec<Ability>>,
    helpers: tokio::sync::Mutex<BTreeMap<String, helpers::Helper>>,
    faults: Mutex<injection::Faults>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Waits until `obstacle` returns none. After the timeout, the last one is the error.
async fn wait_until(
    timeout_ms: Option<u64>,
    mut obstacle: impl FnMut() -> Result<Option<String>, CliError>,
) -> Result<(), CliError> {
    let began = Instant::now();
    while let Some(reason) = obstacle()? {
        if timeout_ms.is_some_and(|ms| began.elapsed() >= Duration::from_millis(ms)) {
            return Err(CliError::refused(format!("timed out: {reason}")));
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
    Ok(())
}

/// Turns a refusal by the API server into a note on its consequence.
async fn unless_refused<T>(answer: Result<T, requests::Error>, consequence: &str) -> Result<Option<T>, CliError> {
    match answer {
        Err(error @ requests::Error::Status { code: 403 | 500, .. }) => {
            runner::progress(format!("note: {consequence}: {error}")).await;
            Ok(None)
        }
        answer => Ok(Some(answer?)),
    }
}

async fn connect(context: &str) -> Result<Api, CliError> {
    Api::connect(context).await.map_err(|error| CliError::unreachable(format!("--context {context}: {error:#}")))
}

impl KubeCluster {
    /// Connects, and creates nothing yet. The caller must call [`Self::remove`] afterwards.
    pub async fn connect(options: &Options, scenario_dir: &Path, helm: RunHelm) -> Result<Arc<Self>, CliError> {
        let (api, id) = (connect(&options.context).await?, format!("{:016x}", fastrand::u64(..)));
        let cluster = Arc::new_cyclic(|this| Self {
            this: this.clone(),
            options: options.clone(),
            inventory: Mutex::new(Inventory { id: id.clone(), ..Inventory::default() }),
            id,
            observer: Observer::start(api.clone()),
            api,
            helm,
            scenario_dir: scenario_dir.to_owned(),
            records: Mutex::default(),
            saving: Default::default(),
            unlabelled: Mutex::default(),
            definitions: Mutex::default(),
            denied: Mutex::default(),
            helpers: Default::default(),
            faults: Mutex::default(),
        });
        cluster.observer.spawn(Arc::clone(&cluster).keep_renewing());
        if options.allows_privileged {
            cluster.observer.spawn(Arc::clone(&cluster).keep_helpers_ready());
        }
        Ok(cluster)
    }

    /// Ends the faults, and removes all that the run has created.
    pub async fn remove(&self) -> Result<(), CliError> {
        self.end_faults(|_| true).await;
        self.observer.stop().await;
        let (inventory, began) = ([lock(&self.inventory).clone()], Instant::now());
        if !inventory[0].namespaces.is_empty() {
            runner::progress(format!("removing the installation from {}", print::some_names(&inventory[0].namespaces)))
                .await;
        }
        loop {
            let removing = async {
                // The certificate from a login plugin may have expired during the run.
                let api = connect(&self.options.context).await?;
                self.label_outside(&api).await?;
                Box::pin(clean_up::remove(&api, &inventory, false)).await
            };
            match removing.await {
                Err(_) if began.elapsed() < REMOVE_WITHIN => tokio::time::sleep(LOOK_EVERY * 20).await,
                removed => return removed.map_err(|error| error.hint(self.options.clean_up_command())),
            }
        }
    }

    /// Finds out which of the things that the user has allowed the cluster denies.
    async fn find_abilities(&self, namespace: &str) -> Result<(), CliError> {
        let pods = Collection::of(ObjectKind::Pod, namespace);
        for subresource in ["exec", "portforward"] {
            if !self.api.may("get", &pods, subresource).await? {
                return Err(CliError::refused(format!(
                    "you lack the right to pods/{subresource}, which the role `edit` has"
                )));
            }
        }
        if self.options.allows_drain && !self.api.may("patch", &Collection::of(ObjectKind::Node, ""), "").await? {
            lock(&self.denied).push(Ability::Drain);
        }
        // Admission refuses all pods until the namespace has its default account.
        let accounts = Collection::of(ObjectKind::Stored(StoredKind::ServiceAccount), namespace);
        let began = Instant::now();
        while self.api.get(&accounts, "default").await?.is_none() && began.elapsed() < REMOVE_WITHIN {
            tokio::time::sleep(LOOK_EVERY).await;
        }
        if self.options.allows_privileged
            && let Err(error) = self.api.create(&pods, &self.helper_pod("any"), true).await
        {
            runner::progress(format!("note: {}", CliError::from(error))).await;
            lock(&self.denied).push(Ability::PodFaults);
        }
        Ok(())
    }

    fn require(&self, ability: Ability) -> Result<(), CliError> {
        self.lacks(ability).map_or(Ok(()), |reason| Err(CliError::refused(reason)))
    }
}

#[async_trait]
impl Cluster for KubeCluster {
    fn lacks(&self, ability: Ability) -> Option<&'static str> {
        let is_denied = lock(&self.denied).contains(&ability);
        let denial = if ability == Ability::Drain {
            "it needs the right to patch nodes"
        } else {
            "it needs the right to create privileged pods"
        };
        self.options.lacks(ability).or(is_denied.then_some(denial))
    }

    fn execute<'a>(&'a self, action: &'a Action) -> LocalBoxFuture<'a, Result<u8, CliError>> {
        Box::pin(self.act(action))
    }

    fn wait<'a>(&'a self, condition: &'a Action) -> LocalBoxFuture<'a, Result<(), CliError>> {
        Box::pin(self.await_condition(condition))
    }

    async fn inject(&self, request: FaultRequest<'_>) -> Result<Vec<String>, CliError> {
        self.this.upgrade().expect("invariant: it is in use").inject_faults(request).await
    }

    async fn heal(&self, fault: &Fault) -> Result<(), CliError> {
        self.end_faults(|id| id == fault.id).await;
        Ok(())
    }

    async fn active_faults(&self) -> Result<Vec<Fault>, CliError> {
        let faults = lock(&self.faults);
        Ok(faults.all.iter().filter(|fault| faults.active.contains_key(&fault.id)).cloned().collect())
    }

    fn recorded_faults(&self) -> anyhow::Result<Vec<Fault>> {
        Ok(lock(&self.faults).all.clone())
    }

    async fn view(&self, selectors: &[Selector], seed: u64) -> Result<ClusterView, CliError> {
        self.look(selectors, seed)
    }

    async fn list(&self, resource: Resource, namespace: &str, labels: &str) -> Result<Vec<Object>, CliError> {
        if lock(&self.observer.seen).is_disconnected {
            return Err(requests::Error::Timeout.into());
        }
        let (objects, labels) = (self.objects()?, Labels::parse(labels).map_err(CliError::usage)?);
        let kind = ObjectKind::from_name(resource.kind()).context("unknown kind")?;
        let keys = objects.select(kind, Some(namespace).filter(|name| !name.is_empty()), &labels);
        Ok(keys.iter().filter_map(|key| objects.typed(kind, key)).collect())
    }

    async fn secret(&self, namespace: &str, name: &str) -> anyhow::Result<v1::Secret> {
        let secrets = self.observer.collection(ObjectKind::Secret, namespace)?;
        Ok(timeline::decode(
            &self.api.get(&secrets, name).await?.with_context(|| format!("there is no Secret {name}"))?,
        )?)
    }

    fn objects(&self) -> Result<Snapshot, CliError> {
        self.observer.snapshot()
    }

    fn containers(&self) -> anyhow::Result<Vec<Container>> {
        let seen = lock(&self.observer.seen);
        let containers = seen.attempts.0.iter().enumerate().map(|(index, attempt)| Container {
            id: index.to_string(),
            pod: attempt.process.pod.clone(),
            uid: attempt.process.uid,
            name: attempt.process.container.clone(),
            node: attempt.process.node.clone(),
            since_ms: attempt.process.since_ms,
            address: Some(attempt.address.clone()).filter(|address| !address.is_empty()),
            runtime: Arc::new(Runtime { observer: Arc::clone(&self.observer), index }),
        });
        Ok(containers.collect())
    }

    fn has_pod_networks(&self) -> bool {
        true
    }

    fn create_client_pods<'a>(&'a self, pods: ClientPods<'a>) -> LocalBoxFuture<'a, Result<(), CliError>> {
        Box::pin(self.create_application(pods))
    }

    fn plain_clients<'a>(
        &'a self,
        _: &'a Load,
        _: u64,
    ) -> LocalBoxFuture<'a, Result<Vec<Box<dyn PlainClient>>, CliError>> {
        Box::pin(async { Err(CliError::refused("a load without a model works only in a local cluster")) })
    }

    fn custom_kind<'a>(
        &'a self,
        object: &'a CustomObject,
    ) -> LocalBoxFuture<'a, Result<(String, Option<u64>), CliError>> {
        Box::pin(async move {
            let (name, namespace) = (&object.metadata.name, &object.metadata.namespace);
            let (collection, can_scale) = self.api.discover(&object.api_version, &object.kind, namespace).await?;
            let replicas = if can_scale { self.api.replicas(&collection, name).await } else { Ok(None) };
            let replicas = unless_refused(replicas, "the object cannot be scaled").await?.flatten();
            Ok((format!("{}.{}", object.kind.to_lowercase(), collection.group()), replicas))
        })
    }

    async fn may_create(&self, account: &str, kind: ObjectKind, namespace: &str) -> Result<bool, CliError> {
        let answer = self.api.may_create(account, &Collection::of(kind, namespace)).await;
        Ok(unless_refused(answer, &format!("it is unknown whether {account} is an operator")).await? == Some(true))
    }

    fn record(&self, timeline: &mut Timeline, run_state: &RunState) -> Result<(), CliError> {
        self.objects()?;
        let is_kept = |until_ms: Option<u64>| until_ms.is_none_or(|until_ms| until_ms >= run_state.since_ms);
        {
            let faults = lock(&self.faults);
            timeline.facts.faults = faults.all.iter().filter(|fault| is_kept(fault.until_ms)).cloned().collect();
            timeline.facts.hits.clone_from(&faults.hits);
        }
        let seen = lock(&self.observer.seen);
        let whole = Timeline { log: Some(Arc::new(seen.log.clone())), ..Timeline::default() };
        timeline.inputs.earlier_secrets = report::secrets::values_in_log(&whole).into_iter().collect();
        timeline.inputs.context = Some(self.options.context.clone());
        timeline.inputs.context_flags = self.options.flags();
        timeline.log = Some(Arc::new(seen.log.since(run_state.since_ms)));
        let facts = &mut timeline.facts;
        facts.processes =
            seen.attempts.0.iter().map(|one| &one.process).filter(|one| is_kept(one.until_ms)).cloned().collect();
        facts.disconnections = seen.disconnections.iter().filter(|span| span.end >= facts.began_ms).cloned().collect();
        if !facts.disconnections.is_empty() {
            // Clients that cannot reach the cluster do not show that the database has failed to recover. Failed starts do.
            facts.recovery.take_if(|seen| {
                let has_recovered =
                    seen.absent.is_empty() && seen.stalled_loads.is_empty() && seen.unsettled.is_empty();
                let rests_on_clients =
                    seen.absent.iter().any(|pod| matches!(pod.absence, Absence::Silent | Absence::Behind));
                let has_failed_start = seen.absent.iter().any(|pod| pod.failed_starts > 0);
                !has_recovered && (rests_on_clients || !has_failed_start)
            });
        }
        Ok(())
    }
}
