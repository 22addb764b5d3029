//! The specifications of sets, templates, claims, volumes and classes. They are plain data, which the crate `api` has
//! checked.

use crate::affinity::{NodeTerm, PodTerm, Requirement};
use crate::config::{Blob, ConfigRef};
use crate::extra::TemplateMeta;
use crate::id::{ClassName, Key, Name, NodeName, Ordinal};
pub use crate::labels::Labels;
use crate::security::{ContainerSecurity, PodSecurity};
use std::sync::Arc;

/// A StatefulSet's spec.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SetSpec {
    /// Wanted number of ordinals.
    pub replicas: u32,
    /// First ordinal.
    pub start: Ordinal,
    /// `matchLabels`: the labels that make a pod a member.
    pub selector: Labels,
    /// `matchExpressions`: further conditions on the labels of a member.
    pub conditions: Vec<Requirement>,
    /// The governing headless service, or empty.
    pub service_name: Name,
    /// In which order pods come and go.
    pub policy: PodManagement,
    /// How a new template reaches pods.
    pub update: UpdateStrategy,
    /// The template of a pod.
    pub template: Arc<Template>,
    /// One claim per pod and entry.
    pub claim_templates: Vec<ClaimTemplate>,
    /// How long a pod must be ready to count as available.
    pub min_ready_ms: u64,
    /// How many revisions that nothing uses are kept.
    pub revision_history_max: u32,
    /// The treatment of claims whose pods are removed permanently.
    pub retention: ClaimRetention,
    /// Whether the rollout rests: no pod is replaced for a new template.
    pub is_paused: bool,
}

impl SetSpec {
    /// Whether its selector matches these labels.
    #[must_use]
    pub fn selects(&self, labels: &Labels) -> bool {
        crate::affinity::selects(&self.selector, &self.conditions, labels)
    }

    /// The same with the owners of its claim templates [in a cluster](crate::extra::Owner::in_cluster).
    #[must_use]
    pub fn in_cluster(mut self, cluster: &Name) -> Self {
        for owner in self.claim_templates.iter_mut().flat_map(|template| &mut template.metadata.owners) {
            *owner = std::mem::take(owner).in_cluster(cluster);
        }
        self
    }

    /// Removes the further metadata of its templates.
    pub fn forget_template_meta(&mut self) {
        Arc::make_mut(&mut self.template).options.metadata = TemplateMeta::default();
        self.claim_templates.iter_mut().for_each(|claim| claim.metadata = TemplateMeta::default());
    }

    /// The ordinals that should exist.
    pub fn kept(&self) -> impl DoubleEndedIterator<Item = Ordinal> + use<> {
        (self.start.0..self.start.0 + self.replicas).map(Ordinal)
    }

    /// Whether `ordinal` should exist.
    #[must_use]
    pub const fn keeps(&self, ordinal: Ordinal) -> bool {
        self.start.0 <= ordinal.0 && ordinal.0 < self.start.0 + self.replicas
    }
}

/// The treatment of a set's claims when their pods are removed permanently.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClaimRetention {
    /// When the set is deleted.
    pub when_deleted: Retention,
    /// When the set is scaled in.
    pub when_scaled: Retention,
}

/// Whether claims stay.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Retention {
    /// Claims are kept.
    #[default]
    Retain,
    /// Claims are deleted after their pods.
    Delete,
}

/// In which order a set's pods come and go.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PodManagement {
    /// One after another: up from the lowest, down from the highest.
    #[default]
    OrderedReady,
    /// All at once.
    Parallel,
}

/// How a new template reaches pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpdateStrategy {
    /// From the highest ordinal down to `partition`, at most `max_unavailable` at a time.
    RollingUpdate {
        /// Ordinals below it keep the current revision. It is an ordinal, not an offset from the first one of the set.
        partition: Ordinal,
        /// How many kept pods may be unavailable during the update.
        max_unavailable: Amount,
    },
    /// Only when a pod is made anew for another reason.
    OnDelete,
}

impl Default for UpdateStrategy {
    fn default() -> Self {
        Self::RollingUpdate { partition: Ordinal(0), max_unavailable: Amount::Count(1) }
    }
}

/// A count, or a share of the replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Amount {
    /// So many.
    Count(u32),
    /// A percentage of the replicas, rounded down, at least 1.
    Percent(u32),
}

impl Amount {
    /// The count that this means for `total`, at least 1.
    #[must_use]
    pub fn of(self, total: u32) -> u32 {
        match self {
            Self::Count(count) => count.max(1),
            Self::Percent(percent) => {
                let share = u64::from(total) * u64::from(percent) / 100;
                u32::try_from(share).unwrap_or(u32::MAX).max(1)
            }
        }
    }
}

impl Amount {
    /// The count that this means for `total` in a disruption budget: rounded up, and possibly 0.
    #[must_use]
    pub fn rounded_up(self, total: u32) -> u32 {
        match self {
            Self::Count(count) => count,
            Self::Percent(percent) => {
                let share = (u64::from(total) * u64::from(percent)).div_ceil(100);
                u32::try_from(share).unwrap_or(u32::MAX)
            }
        }
    }
}

/// The template of a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Template {
    /// A digest of the template's canonical bytes, made at the edge; it only names revisions, equality is by content.
    pub hash: u64,
    /// Labels of each pod.
    pub labels: Labels,
    /// Annotations of each pod.
    pub annotations: Labels,
    /// The programs that run, in order.
    pub containers: Vec<Container>,
    /// Labels that a node must have.
    pub node_selector: Labels,
    /// Taints that the pod endures.
    pub tolerations: Vec<Toleration>,
    /// Pods that it avoids.
    pub anti_affinity: Vec<AntiAffinity>,
    /// How long a stop may take before it is a kill.
    pub grace_ms: u64,
    /// Claims named by the template itself, rather than made by the set.
    pub volumes: Vec<NamedClaim>,
    /// Volumes that are made with the pod on its node, and end with it.
    pub local_volumes: Vec<LocalVolume>,
    /// Programs that run before the others, one after another, each to its end, or beside them where they say so.
    pub init_containers: Vec<Container>,
    /// The security settings of all containers. A container may have its own.
    pub security: PodSecurity,
    /// The finalizers of each pod.
    pub finalizers: Vec<Name>,
    /// Nodes that it needs or prefers.
    pub node_affinity: Vec<NodeTerm>,
    /// Pods that it seeks or avoids, where `anti_affinity` cannot say it.
    pub pod_affinity: Vec<PodTerm>,
    /// Whether it has the network of its node.
    pub has_node_network: bool,
    /// Whether its containers see each other's processes.
    pub shares_processes: bool,
    /// Further entries of `/etc/hosts`.
    pub host_aliases: Vec<HostAlias>,
    /// Which of its containers start again after their end. Only bare pods have a choice.
    pub restart: RestartPolicy,
    /// Fields without effect.
    pub kept: KeptFields,
    /// The only node that it may run on, or empty.
    pub node_name: NodeName,
    /// How it was spelled, where that differs from these fields. It is no part of its meaning or of its digest.
    pub spelling: Blob,
    /// They are no part of its meaning or of its digest either.
    pub options: PodOptions,
    /// The volumes whose claims are made for each pod, and deleted with it.
    pub ephemeral: Vec<ClaimTemplate>,
    /// How long a pod may be on its node before that ends it; zero is no limit.
    pub deadline_ms: u64,
    /// The types of the conditions that must be true for a pod to be ready. Other programs write them.
    pub readiness_gates: Vec<Name>,
}

/// The fields of a template that earlier releases have not stored. They count neither in its meaning nor in its digest,
/// because the same manifest would otherwise replace its pods after an upgrade. Only `has_no_token` counts in its meaning, so that
/// no pod keeps a token that its template declines.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodOptions {
    /// The `imagePullPolicy` of the containers that have one, by their names.
    pub pull_policies: Labels,
    /// `automountServiceAccountToken: false`.
    pub has_no_token: bool,
    /// `enableServiceLinks: false`.
    pub has_no_service_links: bool,
    /// The further metadata of a set's template. No pod gets it.
    pub metadata: TemplateMeta,
    /// The mounts with `mountPropagation: HostToContainer`, each as the name of its container followed by its path. Nodes need not
    /// know them, because every host path receives the mounts of its node.
    pub receiving_mounts: Vec<String>,
    /// `fsGroupChangePolicy: OnRootMismatch`. Any other policy is among the kept fields.
    pub checks_only_root: bool,
}

/// Fields of a manifest that have no field of their own here: the path of each, and its value as JSON. Most have no effect.
/// [`crate::kept`] reads those that have one.
pub type KeptFields = Labels;

/// Which containers start again after their end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RestartPolicy {
    /// All.
    #[default]
    Always,
    /// Those whose exit code is not 0.
    OnFailure,
    /// None.
    Never,
}

/// An entry of `/etc/hosts`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostAlias {
    /// The address.
    pub address: Name,
    /// Its names.
    pub names: Vec<Name>,
}

impl Template {
    /// Whether both mean the same pod, however they came to be digested.
    #[must_use]
    pub fn means_same(&self, other: &Self) -> bool {
        self.labels == other.labels && self.means_same_but_for_labels(other)
    }

    pub(crate) fn means_same_but_for_labels(&self, other: &Self) -> bool {
        self.annotations == other.annotations
            && are_same_containers(&self.containers, &other.containers)
            && self.node_selector == other.node_selector
            && self.tolerations == other.tolerations
            && self.anti_affinity == other.anti_affinity
            && self.grace_ms == other.grace_ms
            && self.volumes == other.volumes
            && self.local_volumes == other.local_volumes
            && are_same_containers(&self.init_containers, &other.init_containers)
            && self.security == other.security
            && self.finalizers == other.finalizers
            && self.node_affinity == other.node_affinity
            && self.pod_affinity == other.pod_affinity
            && self.has_node_network == other.has_node_network
            && self.shares_processes == other.shares_processes
            && self.host_aliases == other.host_aliases
            && self.restart == other.restart
            && self.account() == other.account()
            && self.meant_kept().eq(other.meant_kept())
            && self.node_name == other.node_name
            && self.ephemeral == other.ephemeral
            && self.deadline_ms == other.deadline_ms
            && self.readiness_gates == other.readiness_gates
            && self.options.has_no_token == other.options.has_no_token
    }

    /// Whether both have the same spelling and options.
    #[must_use]
    pub fn is_written_like(&self, other: &Self) -> bool {
        self.spelling == other.spelling && self.options == other.options
    }

    /// The same with the spelling and the options of another template.
    #[must_use]
    pub fn written_like(&self, other: &Self) -> Self {
        Self { spelling: other.spelling.clone(), options: other.options.clone(), ..self.clone() }
    }

    /// Whether its pods endure a taint.
    #[must_use]
    pub fn tolerates(&self, taint: &Taint) -> bool {
        self.tolerations.iter().any(|toleration| toleration.tolerates(taint))
    }

    /// Whether a pod has namespaces that its containers share. A single container has nobody to share its memory with.
    #[must_use]
    pub fn shares_namespaces(&self) -> bool {
        self.shares_processes || self.every_container().nth(1).is_some()
    }

    /// The ports of its node that a pod takes, with their protocols.
    pub fn host_ports(&self) -> impl Iterator<Item = (u32, &Name)> {
        let ports = self.every_container().flat_map(|container| &container.ports);
        let taken = ports.map(|port| (if self.has_node_network { port.port } else { port.host_port }, &port.protocol));
        taken.filter(|(number, _)| *number != 0)
    }

    /// Whether it has a bidirectional mount or mounts devices, which needs a node that allows privileged containers.
    #[must_use]
    pub fn needs_privileged_node(&self) -> bool {
        let has_devices = |volume: &&LocalVolume| {
            let LocalSource::HostPath { path, .. } = &volume.source else { return false };
            crate::security::is_host_path_in(path, "dev")
        };
        let mounts = || self.every_container().flat_map(|container| &container.mounts);
        let mut devices = self.local_volumes.iter().filter(has_devices);
        mounts().any(|mount| mount.is_bidirectional)
            || devices.any(|volume| mounts().any(|mount| mount.volume == volume.name))
    }

    /// The most that the containers and volumes of a pod may store on its node; `None` unless each container has a limit.
    #[must_use]
    pub fn storage_limit_bytes(&self) -> Option<u64> {
        let mut lasting = self.init_containers.iter().filter(|container| container.is_sidecar).chain(&self.containers);
        let add = |sum: u64, container: &Container| {
            (0 < container.storage_limit_bytes).then(|| sum.saturating_add(container.storage_limit_bytes))
        };
        let sum = lasting.try_fold(0, add).filter(|sum| 0 < *sum)?;
        Some(self.init_containers.iter().map(|container| container.storage_limit_bytes).fold(sum, u64::max))
    }

    /// Every container, in the order in which they start.
    pub fn every_container(&self) -> impl Iterator<Item = &Container> {
        self.init_containers.iter().chain(&self.containers)
    }

    /// The total requests of the containers: those that run at the same time, or the most that the init containers
    /// need, whichever is more.
    #[must_use]
    pub fn requests(&self) -> Resources {
        let mut beside = Resources::default();
        let mut most = Resources::default();
        for container in &self.init_containers {
            if container.is_sidecar {
                beside = beside.plus(container.requests);
                most = most.max(beside);
            } else {
                most = most.max(beside.plus(container.requests));
            }
        }
        self.containers.iter().fold(beside, |sum, c| sum.plus(c.requests)).max(most)
    }
}

/// A volume of a template that is an existing claim.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamedClaim {
    /// The name that mounts use.
    pub volume: Name,
    /// The claim's name, in the pod's namespace.
    pub claim: Name,
}

/// A volume that is made with the pod on its node, and ends with it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LocalVolume {
    /// The name that mounts use.
    pub name: Name,
    /// The source of its content.
    pub source: LocalSource,
}

/// The source of the content of a volume that ends with its pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LocalSource {
    /// Nothing at first; the containers share it.
    EmptyDir {
        /// Asked to be kept in memory.
        in_memory: bool,
        /// How much it should hold, or 0.
        size_max_bytes: u64,
    },
    /// The contents of a config map or a secret, as files.
    Config {
        /// Which one.
        config: ConfigRef,
        /// Which of its keys; empty is all, each by its own name.
        items: Vec<KeyFile>,
        /// The files' mode.
        mode: u32,
    },
    /// Facts of the pod, as files.
    Fields {
        /// Which.
        items: Vec<FieldFile>,
        /// The files' mode.
        mode: u32,
    },
    /// A directory or a file of the node, which stays there after the pod.
    HostPath {
        /// Its absolute path on the node.
        path: String,
        /// Its type as manifests write it, such as `DirectoryOrCreate`, or empty.
        kind: Name,
    },
    /// The files of several sources.
    Projected {
        /// The sources; a later file replaces an earlier one of the same name.
        sources: Vec<Projection>,
        /// The files' mode.
        mode: u32,
    },
}

/// One source of a projected volume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Projection {
    /// A config map or a secret.
    pub config: Option<ConfigRef>,
    /// Which of its keys; empty is all, each by its own name.
    pub items: Vec<KeyFile>,
    /// Facts of the pod.
    pub fields: Vec<FieldFile>,
}

impl Default for LocalSource {
    fn default() -> Self {
        Self::EmptyDir { in_memory: false, size_max_bytes: 0 }
    }
}

/// A key of a config map or a secret, as a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyFile {
    /// The key.
    pub key: Name,
    /// The file, below where the volume appears.
    pub path: String,
    /// Its own mode, if it has one.
    pub mode: Option<u32>,
}

/// A fact of the pod, as a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FieldFile {
    /// The file, below where the volume appears.
    pub path: String,
    /// The fact: a field or a resource.
    pub value: EnvValue,
    /// Its own mode, if it has one.
    pub mode: Option<u32>,
}

/// One program of a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Container {
    /// Its name within the pod.
    pub name: Name,
    /// Image reference, looked up in the node's catalogue.
    pub image: Name,
    /// Replaces the image's command.
    pub command: Vec<String>,
    /// Arguments of the command.
    pub args: Vec<String>,
    /// Where it starts, or empty.
    pub working_dir: String,
    /// Environment, in order: later entries may refer to earlier ones.
    pub env: Vec<EnvVar>,
    /// Ports that it says it listens on.
    pub ports: Vec<Port>,
    /// The resources that placement reserves for it.
    pub requests: Resources,
    /// The limits of its resources; zero is no limit.
    pub limits: Resources,
    /// Where its volumes appear.
    pub mounts: Vec<Mount>,
    /// Decides whether it gets traffic.
    pub readiness: Option<Probe>,
    /// Decides whether it is restarted.
    pub liveness: Option<Probe>,
    /// Objects whose keys all become variables. Variables in `env` have precedence.
    pub env_from: Vec<EnvFrom>,
    /// Decides when it has started: the other probes wait for that.
    pub startup: Option<Probe>,
    /// The hook after its start.
    pub post_start: Option<Hook>,
    /// The hook before it is asked to stop.
    pub pre_stop: Option<Hook>,
    /// Of an init container: it goes on beside the others instead of ending before them.
    pub is_sidecar: bool,
    /// Whether clients may send it input.
    pub has_stdin: bool,
    /// Whether its input ends when the first client disconnects.
    pub is_stdin_once: bool,
    /// Whether it runs at a terminal.
    pub has_terminal: bool,
    /// Its security settings.
    pub security: ContainerSecurity,
    /// Its request of `ephemeral-storage`. Nodes reserve none.
    pub storage_request_bytes: u64,
    /// Its limit of `ephemeral-storage`; zero is no limit.
    pub storage_limit_bytes: u64,
}

impl Container {
    fn forget_port_names(&mut self) {
        let probes = [&mut self.readiness, &mut self.liveness, &mut self.startup].into_iter().flatten();
        probes.for_each(|probe| probe.port_name = Name::default());
        for hook in [&mut self.post_start, &mut self.pre_stop].into_iter().flatten() {
            if let Hook::HttpGet { port_name, .. } = hook {
                *port_name = Name::default();
            }
        }
    }
}

/// Whether containers do the same. A port is the same with its name as with its number, which are one until the ports of the
/// container change.
fn are_same_containers(one: &[Container], other: &[Container]) -> bool {
    let without_names = |container: &Container| {
        let mut container = container.clone();
        container.forget_port_names();
        container
    };
    let is_same = |(one, other): (&Container, &Container)| one == other || without_names(one) == without_names(other);
    one.len() == other.len() && one.iter().zip(other).all(is_same)
}

/// Something that is done at a turn of a container's life.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hook {
    /// Runs a command in the container; exit code 0 is good.
    Exec(Vec<String>),
    /// Asks for a page; 200-399 is good.
    HttpGet {
        /// Path and query.
        path: String,
        /// Port number.
        port: u32,
        /// Host to ask, or empty for the pod's address.
        host: String,
        /// The port's name, if the user gave it instead of the number.
        port_name: Name,
        /// The rest of the request.
        http: HttpOptions,
    },
    /// Waits.
    Sleep {
        /// So long.
        ms: u64,
    },
}

/// An object whose every key is a variable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EnvFrom {
    /// The prefix for each key.
    pub prefix: String,
    /// The object.
    pub config: ConfigRef,
}

/// A variable of a container's environment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EnvVar {
    /// Its name.
    pub name: Name,
    /// Its value.
    pub value: EnvValue,
}

/// Where a variable's value comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EnvValue {
    /// Written in the template.
    Text(String),
    /// A field of the pod, by its path (`metadata.name`, `status.podIP`, …).
    Field(String),
    /// A key of a config map or a secret.
    Key {
        /// The object.
        config: ConfigRef,
        /// The key.
        key: Name,
    },
    /// A resource of a container (`limits.cpu`, `requests.memory`, …), in units of the divisor, rounded up.
    Resource {
        /// Which container; empty is the one that the variable belongs to.
        container: Name,
        /// Which resource.
        resource: Name,
        /// The unit: thousandths of a core, or bytes.
        divisor: u64,
    },
}

impl Default for EnvValue {
    fn default() -> Self {
        Self::Text(String::new())
    }
}

/// A port that a container or a service names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Port {
    /// Its name, or empty.
    pub name: Name,
    /// The number.
    pub port: u32,
    /// `TCP` or `UDP`.
    pub protocol: Name,
    /// The port of the node that leads to it, or 0.
    pub host_port: u32,
    /// The address at which the machine has `host_port`, or empty.
    pub host_ip: Name,
}

/// Where a volume appears in a container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mount {
    /// The claim template's or volume's name.
    pub volume: Name,
    /// Absolute path.
    pub path: String,
    /// Whether writes are refused.
    pub read_only: bool,
    /// The part of the volume that appears, or empty for all of it.
    pub sub_path: String,
    /// Whether `$(NAME)` in `sub_path` stands for a variable of the container.
    pub has_variables: bool,
    /// Whether the node gets the mounts that the container makes below it.
    pub is_bidirectional: bool,
}

/// Processor and memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Resources {
    /// Thousandths of a core.
    pub cpu_milli: u64,
    /// Bytes.
    pub memory_bytes: u64,
}

impl Resources {
    /// The sum.
    #[must_use]
    pub const fn plus(self, other: Self) -> Self {
        Self {
            cpu_milli: self.cpu_milli.saturating_add(other.cpu_milli),
            memory_bytes: self.memory_bytes.saturating_add(other.memory_bytes),
        }
    }

    /// The larger of each.
    #[must_use]
    pub fn max(self, other: Self) -> Self {
        Self { cpu_milli: self.cpu_milli.max(other.cpu_milli), memory_bytes: self.memory_bytes.max(other.memory_bytes) }
    }

    /// The difference, but never less than zero.
    #[must_use]
    pub const fn minus(self, other: Self) -> Self {
        Self {
            cpu_milli: self.cpu_milli.saturating_sub(other.cpu_milli),
            memory_bytes: self.memory_bytes.saturating_sub(other.memory_bytes),
        }
    }
}

/// A check of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Probe {
    /// The action of the probe.
    pub action: ProbeAction,
    /// Wait after the start.
    pub initial_delay_ms: u64,
    /// Time between checks.
    pub period_ms: u64,
    /// A check that takes longer has failed.
    pub timeout_ms: u64,
    /// How many successes in a row turn it good.
    pub success_threshold: u32,
    /// How many failures in a row turn it bad.
    pub failure_threshold: u32,
    /// How long the stop of a container that it condemns may take, if not as long as its pod says.
    pub grace_ms: Option<u64>,
    /// The name of the port in `action`, if the user gave it instead of the number. It stays when the ports of the container
    /// change.
    pub port_name: Name,
    /// The rest of the request, if `action` is one.
    pub http: HttpOptions,
}

/// The parts of an HTTP request besides its port and its path.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HttpOptions {
    /// Whether it uses TLS. The certificate is not checked.
    pub has_tls: bool,
    /// Its headers.
    pub headers: Vec<Header>,
}

/// A header of an HTTP request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Header {
    /// Its name.
    pub name: Name,
    /// Its value.
    pub value: String,
}

/// The action of a probe or a hook.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProbeAction {
    /// Runs a command; exit code 0 is good.
    Exec(Vec<String>),
    /// Asks for a page; 200-399 is good.
    HttpGet {
        /// Path and query.
        path: String,
        /// Port number.
        port: u32,
        /// Host to ask, or empty for the pod's address.
        host: String,
    },
    /// Opens a connection.
    TcpSocket {
        /// Port number.
        port: u32,
    },
    /// Asks by gRPC's health protocol; SERVING is good.
    Grpc {
        /// Port number.
        port: u32,
        /// The service that is asked about, or empty for the whole server.
        service: String,
    },
}

impl Default for ProbeAction {
    fn default() -> Self {
        Self::Exec(Vec::new())
    }
}

/// A taint that a pod endures.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Toleration {
    /// Key, or empty for all.
    pub key: Name,
    /// Value to equal; `None` is `Exists`.
    pub value: Option<Name>,
    /// Effect, or empty for all.
    pub effect: Name,
}

impl Toleration {
    pub(crate) fn tolerates(&self, taint: &Taint) -> bool {
        (self.key.as_str().is_empty() || self.key == taint.key)
            && (self.effect.as_str().is_empty() || self.effect == taint.effect)
            && self.value.as_ref().is_none_or(|value| *value == taint.value)
    }
}

/// A mark on a node that keeps pods away.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Taint {
    /// Key.
    pub key: Name,
    /// Value, or empty.
    pub value: Name,
    /// `NoSchedule`, `PreferNoSchedule` or `NoExecute`.
    pub effect: Name,
}

/// Pods to keep off the same host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AntiAffinity {
    /// Labels of the pods to avoid.
    pub labels: Labels,
    /// `None`: required. Otherwise the weight of a preference.
    pub weight: Option<u32>,
}

/// The template of a set's claims.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClaimTemplate {
    /// The name that mounts use.
    pub name: Name,
    /// Labels of the claims.
    pub labels: Labels,
    /// The specification of each claim.
    pub spec: ClaimSpec,
    /// Annotations of the claims.
    pub annotations: Labels,
    /// Its further metadata. The claims get only the owners.
    pub metadata: TemplateMeta,
}

/// A wish for a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClaimSpec {
    /// How it is to be used.
    pub access: AccessModes,
    /// `None`: the default class. Empty: static volumes only.
    pub class: Option<ClassName>,
    /// Size asked for.
    pub request_bytes: u64,
    /// One particular volume, or `None`.
    pub volume: Option<Name>,
    /// Labels that a static volume must have.
    pub selector: Labels,
    /// Fields without effect.
    pub kept: KeptFields,
}

/// Ways a volume may be used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AccessModes {
    /// By pods of one node.
    pub read_write_once: bool,
    /// By one pod.
    pub read_write_once_pod: bool,
    /// By all nodes, to read.
    pub read_only_many: bool,
    /// By all nodes.
    pub read_write_many: bool,
}

impl AccessModes {
    /// Whether everything that `wanted` asks for is here.
    #[must_use]
    pub const fn cover(self, wanted: Self) -> bool {
        (self.read_write_once || !wanted.read_write_once)
            && (self.read_write_once_pod || !wanted.read_write_once_pod)
            && (self.read_only_many || !wanted.read_only_many)
            && (self.read_write_many || !wanted.read_write_many)
    }

    /// Whether several nodes may have it at once, if only to read.
    #[must_use]
    pub const fn is_shared(self) -> bool {
        self.read_only_many || self.read_write_many
    }

    /// Whether `ReadOnlyMany` is the only mode.
    #[must_use]
    pub const fn is_read_only(self) -> bool {
        self.read_only_many && self.count() == 1
    }

    /// How many modes there are.
    #[must_use]
    pub const fn count(self) -> u32 {
        self.read_write_once as u32
            + self.read_write_once_pod as u32
            + self.read_only_many as u32
            + self.read_write_many as u32
    }
}

/// The treatment of a volume after its claim was deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reclaim {
    /// The storage goes too.
    #[default]
    Delete,
    /// It stays until a person decides.
    Retain,
}

/// A volume's spec.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VolumeSpec {
    /// Size.
    pub capacity_bytes: u64,
    /// Ways it may be used.
    pub access: AccessModes,
    /// Class, or empty.
    pub class: ClassName,
    /// Driver that serves it.
    pub driver: Name,
    /// The driver's name for it.
    pub handle: Name,
    /// The treatment of a volume after its claim was deleted.
    pub reclaim: Reclaim,
    /// The only nodes that reach it; empty is all.
    pub nodes: Box<[NodeName]>,
    /// The claim that it is kept for.
    pub claim: Option<Key>,
    /// The nodes on which pods may use it; empty is all.
    pub node_affinity: Box<[NodeTerm]>,
    /// Fields without effect.
    pub kept: KeptFields,
    /// The parameters that its class had when it was created, if the driver needs them to find the storage.
    pub parameters: Labels,
    /// Empty, unless a volume with other storage had the same handle when this one was created. Agents then receive this in place of
    /// the handle.
    pub alias: Name,
    /// For a volume of a CSI driver, the identity that its creator gave with `claim`, as a text. It may be empty.
    pub claim_uid: Name,
}

/// How volumes of a class come to be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClassSpec {
    /// Driver that provisions.
    pub provisioner: Name,
    /// The treatment of its volumes after their claims were deleted.
    pub reclaim: Reclaim,
    /// Whether a volume is chosen only when a pod is placed.
    pub waits_for_consumer: bool,
    /// Whether claims may grow.
    pub may_expand: bool,
    /// Whether claims without a class get this one.
    pub is_default: bool,
    /// For the driver.
    pub parameters: Labels,
    /// Fields without effect.
    pub kept: KeptFields,
}

/// A name for pods: headless, or with an address of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServiceSpec {
    /// Labels of its pods.
    pub selector: Labels,
    /// Its ports.
    pub ports: Vec<ServicePort>,
    /// Whether pods that are not ready are named too.
    pub publish_not_ready: bool,
    /// Whether it has an address of its own (`ClusterIP`), rather than being a name for its pods' (headless).
    pub has_address: bool,
    /// How it is reached from outside.
    pub exposure: Exposure,
    /// Fields without effect.
    pub kept: KeptFields,
}

/// How a service is reached from outside: its type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Exposure {
    /// Only at its own address.
    #[default]
    ClusterIp,
    /// Also at a port of every node.
    NodePort,
    /// The same; its own address counts as that of a load balancer.
    LoadBalancer,
}

/// A port of a service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServicePort {
    /// Its name, or empty.
    pub name: Name,
    /// The number.
    pub port: u32,
    /// `TCP` or `UDP`.
    pub protocol: Name,
    /// The pods' port behind it; `None`: the same number.
    pub target: Option<TargetPort>,
    /// The port of the nodes that leads to it. 0: none, or in a request any free one.
    pub node_port: u32,
}

/// A port of pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TargetPort {
    /// This one.
    Number(u32),
    /// The one that each pod's containers call so.
    Named(Name),
}

/// A limit for the number of pods that may be unavailable because of evictions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BudgetSpec {
    /// Labels of its pods.
    pub selector: Labels,
    /// Further conditions on their labels.
    pub conditions: Vec<Requirement>,
    /// How many.
    pub bound: BudgetBound,
    /// Whether pods that are not ready may always be evicted.
    pub evicts_unready: bool,
}

impl Default for BudgetSpec {
    fn default() -> Self {
        Self {
            selector: Labels::new(),
            conditions: Vec::new(),
            bound: BudgetBound::MaxUnavailable(Amount::Count(1)),
            evicts_unready: false,
        }
    }
}

/// The bound of a disruption budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BudgetBound {
    /// So many must stay ready.
    MinAvailable(Amount),
    /// So many may be away.
    MaxUnavailable(Amount),
    /// None is given. As in Kubernetes, no pod may go.
    Unset,
}
