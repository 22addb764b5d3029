//! The trait through which a run changes and observes a cluster.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::Debug;

use anyhow::Context as _;
use api::manifest::Object;
use api::v1;
use async_trait::async_trait;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use client::Resource;
use console::error::CliError;
use fault_hooks::ApiRequest;
use faults::{ClusterView, Fault, Injection, Selector};
use futures_util::future::{BoxFuture, LocalBoxFuture};
use scenario::Load;
use scenario::action::Action;
use scenario::database::SecretKey;
use scenario::entrance::ApplicationPod;
use scenario::pods::Pods;
use scenario::words::Words;
use timeline::facts::{CommandExit, StepDone};
use timeline::pod::GRACE_S_DEFAULT;
use timeline::{Snapshot, Timeline};

use crate::RunState;
use crate::containers::Container;
use crate::objects::CustomObject;

/// A cluster that runs pods, and into which faults can be injected.
///
/// The methods with a default are optional. A cluster that cannot do what a step asks for returns an error with the reason.
#[async_trait]
pub trait Cluster: Any + Debug + Send + Sync {
    /// Executes an action that injects no fault, and prints its output. Returns 0, or the exit code of the process that it ran.
    fn execute<'a>(&'a self, action: &'a Action) -> LocalBoxFuture<'a, Result<u8, CliError>>;

    /// Executes a `wait` or a `rollout status`.
    fn wait<'a>(&'a self, condition: &'a Action) -> LocalBoxFuture<'a, Result<(), CliError>>;

    /// Starts or ends faults, and prints the changes. Returns each selector with the value that it resolved to.
    async fn inject(&self, request: FaultRequest<'_>) -> Result<Vec<String>, CliError>;

    async fn heal(&self, fault: &Fault) -> Result<(), CliError>;

    /// The faults of this run that have not ended.
    async fn active_faults(&self) -> Result<Vec<Fault>, CliError>;

    /// All faults so far, with the times at which they really began and ended.
    fn recorded_faults(&self) -> anyhow::Result<Vec<Fault>>;

    /// Returns the current cluster state that is needed to resolve these selectors.
    async fn view(&self, selectors: &[Selector], seed: u64) -> Result<ClusterView, CliError>;

    /// Lists objects through the API server. An empty namespace means all namespaces. Fails while the API server is unreachable.
    async fn list(&self, resource: Resource, namespace: &str, labels: &str) -> Result<Vec<Object>, CliError>;

    async fn secret(&self, namespace: &str, name: &str) -> anyhow::Result<v1::Secret>;

    /// Returns the last known state of the objects. Works during any fault.
    fn objects(&self) -> Result<Snapshot, CliError>;

    /// Returns every container run so far, in the order of discovery. Works during any fault.
    fn containers(&self) -> anyhow::Result<Vec<Container>>;

    /// Whether each pod has a network of its own.
    fn has_pod_networks(&self) -> bool;

    /// Creates the pods in which the clients of a load run, unless they exist.
    fn create_client_pods<'a>(&'a self, pods: ClientPods<'a>) -> LocalBoxFuture<'a, Result<(), CliError>>;

    /// Creates the clients for a load without a model. They write to the API server or run a program.
    fn plain_clients<'a>(
        &'a self,
        load: &'a Load,
        seed: u64,
    ) -> LocalBoxFuture<'a, Result<Vec<Box<dyn PlainClient>>, CliError>>;

    /// Returns the kind of a custom object as `KIND.GROUP`, and its desired replicas if it can be scaled.
    fn custom_kind<'a>(
        &'a self,
        object: &'a CustomObject,
    ) -> LocalBoxFuture<'a, Result<(String, Option<u64>), CliError>>;

    /// Adds the cluster's log, faults and processes since `run_state.since_ms` to the timeline.
    fn record(&self, timeline: &mut Timeline, run_state: &RunState) -> Result<(), CliError>;

    /// The reason why this cluster cannot do such things, if it cannot.
    fn lacks(&self, _ability: Ability) -> Option<&'static str> {
        None
    }

    /// Runs a program on this machine as a client of the cluster, and returns its exit code. Dropping the future kills it.
    fn run_program<'a>(&'a self, _words: &'a [String]) -> LocalBoxFuture<'a, Result<u8, CliError>> {
        Box::pin(async { Err(CliError::refused("this kind of cluster runs no programs")) })
    }

    /// Notes that the first step of a run or of an episode is due now.
    fn note_first_step(&self, _at_ms: u64) {}

    /// Whether a node without power leaves its connections open, as a real machine does.
    fn is_silent_without_power(&self) -> bool {
        true
    }

    /// The requests of all service accounts to the API server so far.
    fn requests(&self) -> Result<Vec<ApiRequest>, CliError> {
        Ok(Vec::new())
    }

    /// Whether a service account, given as `NAMESPACE/NAME`, may create objects of a kind. Only a cluster without
    /// [`Self::requests`] needs to answer.
    async fn may_create(
        &self,
        _account: &str,
        _kind: timeline::ObjectKind,
        _namespace: &str,
    ) -> Result<bool, CliError> {
        Ok(false)
    }

    /// Returns the exits of the operator that runs as a command under this service account.
    fn command_exits(&self, _account: &str) -> anyhow::Result<Vec<CommandExit>> {
        Ok(Vec::new())
    }

    /// Waits while images are being pulled.
    async fn wait_for_pulls(&self) -> Result<(), CliError> {
        Ok(())
    }

    /// Runs `wait`, but fails early if a pod needs an image that will never become available.
    fn unless_images_lack<'a>(
        &'a self,
        wait: BoxFuture<'a, Result<(), CliError>>,
    ) -> BoxFuture<'a, Result<(), CliError>> {
        wait
    }

    /// Prints why the objects named in a failed action are in their current state. Returns the reasons as a suffix for the error message.
    fn explain<'a>(&'a self, _action: &'a Action) -> LocalBoxFuture<'a, String> {
        Box::pin(async { String::new() })
    }
}

/// Something that a cluster can do beyond changing the objects in a namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ability {
    /// Crashing, pausing and partitioning pods.
    PodFaults,
    /// Draining one node.
    Drain,
    /// Anything that needs a whole cluster for the run alone: cordoning all nodes, and faults of nodes, disks and accounts.
    Everything,
}

impl Ability {
    pub const ALL: [Self; 3] = [Self::PodFaults, Self::Drain, Self::Everything];
}

/// One execution of a `fault` command.
#[derive(Clone, Copy, Debug)]
pub struct FaultRequest<'a> {
    pub injection: &'a Injection,
    pub namespace: &'a str,
    /// The caller's name, which is recorded with each injected fault.
    pub by: &'a str,
    /// The seed for random selectors such as `any pod`.
    pub seed: u64,
    /// The step that `fault stale --at` names.
    pub stale_at: Option<&'a StepDone>,
}

/// A client of a load without a model.
#[async_trait]
pub trait PlainClient: Send {
    /// Makes the change with this number. Returns whether it was acknowledged, and the ID of its request if it has one.
    async fn change(&mut self, number: u64) -> Result<(bool, String), CliError>;
}

/// Describes the client pods of a load that specifies `image` or `entrance`.
#[derive(Clone, Copy, Debug)]
pub struct ClientPods<'a> {
    pub load: &'a str,
    pub namespace: &'a str,
    /// The image of the pods. `None` if no command runs in them.
    pub image: Option<&'a str>,
    /// The command that keeps a pod running. `None` uses a shell.
    pub idle: Option<&'a Words>,
    /// If this is set, only the application's pod is created, on the node for clients.
    pub application: Option<&'a ApplicationPod>,
}

/// One of the pods that [`Pods`] describes.
#[derive(Clone, Debug)]
pub struct Member {
    pub container: String,
    /// The pod's IP address, or empty until it has one.
    pub address: String,
    pub image: String,
    pub is_deleted: bool,
    pub grace_ms: u64,
}

impl dyn Cluster {
    /// Lists the matching pods, by `NAMESPACE/NAME`.
    pub async fn members(&self, pods: &Pods) -> Result<BTreeMap<String, Member>, CliError> {
        let found = self.list(Resource::Pod, &pods.namespace, &pods.selector).await?;
        let member = |object: &Object| {
            let Object::Pod(pod) = object else { return None };
            let mut containers = pod.spec.iter().flat_map(|spec| &spec.containers);
            let container = containers.find(|one| pods.container.as_ref().is_none_or(|wanted| *wanted == one.name))?;
            let member = Member {
                container: container.name.clone(),
                address: pod.status.as_ref().map(|status| status.pod_ip.clone()).unwrap_or_default(),
                image: container.image.clone(),
                is_deleted: pod.metadata.as_ref().is_some_and(|meta| !meta.deletion_timestamp.is_empty()),
                grace_ms: grace_ms(pod),
            };
            Some((format!("{}/{}", pods.namespace, object.name()), member))
        };
        Ok(found.iter().filter_map(member).collect())
    }

    pub(crate) async fn secret_value(
        &self,
        namespace: &str,
        SecretKey { secret, key }: &SecretKey,
    ) -> anyhow::Result<String> {
        let found = self.secret(namespace, secret).await?;
        let encoded = found.data.get(key).with_context(|| format!("the Secret {secret} has no key {key:?}"))?;
        String::from_utf8(BASE64_STANDARD.decode(encoded)?).context("it is not text")
    }
}

pub(crate) fn grace_ms(pod: &v1::Pod) -> u64 {
    let seconds = pod.spec.as_ref().and_then(|spec| spec.termination_grace_period_seconds);
    seconds.map_or(GRACE_S_DEFAULT, i64::unsigned_abs).saturating_mul(1_000)
}
