//! The configuration of an agent, and its errors. It is read once at the start.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;

use agent_ledger::LedgerError;
use container_runtime::sandbox_probe::Probed;
use domain::address::AddressRange;
use domain::event::Registration;
use domain::id::{BootId, MachineId, Name};
use domain::profile::Profile;
use domain::spec::{Labels, Resources, Taint};
use pod_network::node::NodeNetwork;

use crate::machine;
use crate::monitor::Monitor;
use crate::network::service_proxy::ServiceProxy;
use crate::pods::image::CatalogueError;
use crate::pull::PullOptions;
use crate::session::server_addresses::ServerAddresses;
use crate::volume::Support;

/// The default number of pods that a node takes.
pub const PODS_MAX_DEFAULT: u32 = 110;

/// The default time that pods have to end when the node is shut down.
pub const SHUTDOWN_GRACE_MS_DEFAULT: u64 = 30_000;

/// How containers are run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RuntimeChoice {
    /// In sandboxes where the machine allows it, as plain processes elsewhere.
    #[default]
    Auto,
    /// In sandboxes; an agent that cannot create any does not start.
    Sandbox,
    /// As plain processes of the host.
    Process,
}

/// The configuration of an agent.
#[derive(Clone, Debug)]
pub struct AgentConfig {
    /// The node's name.
    pub node: String,
    /// The directory for the ledger and the pods.
    pub data_dir: PathBuf,
    /// The addresses of the servers (`127.0.0.1:7001`) by id; a redirect names the id of the leader.
    pub servers: BTreeMap<u64, String>,
    /// Addresses of servers whose ids are not given.
    pub unnumbered_servers: Vec<String>,
    /// The servers that the data directory remembers; the agent reads them at its start.
    pub known_servers: BTreeMap<u64, String>,
    /// The cluster that the node belongs to. If empty, the agent accepts any cluster at these addresses.
    pub cluster: String,
    /// The file with the token of the node, which the agent sends to the servers. It is read again for each connection.
    pub token_file: Option<PathBuf>,
    /// A token that the agent was given: that of the node, or one to exchange for it. [`crate::join`] puts the token of the node
    /// into its file.
    pub given_token: Option<String>,
    /// A file with more addresses, one `ID=HOST:PORT` a line. They have precedence. The file is read again for each
    /// connection, because servers may be added or removed.
    pub routes: Option<PathBuf>,
    /// The boot id of the machine. `None`: the one of the kernel.
    pub boot_id: Option<String>,
    /// The id of the machine. `None`: the one in `/etc/machine-id`.
    pub machine_id: Option<String>,
    /// The directory of the volumes, which all nodes share.
    pub storage_root: PathBuf,
    /// The directory with the configuration and the key of a Ceph cluster, for volumes on CephFS.
    pub ceph: Option<PathBuf>,
    /// Directories that pods cannot see, besides those of the agent and of its local cluster.
    pub hidden: Vec<PathBuf>,
    /// Directories that pods without an image see, besides those with the programs of the machine.
    pub shown: Vec<PathBuf>,
    /// The image catalogue. `None`: the one that comes with the program.
    pub images: Option<PathBuf>,
    /// Whether a stand-in runs for every image that is neither loaded nor built in.
    pub has_stand_in: bool,
    /// Whether programs of the machine run in place of images that are neither loaded nor built in.
    pub has_host_programs: bool,
    /// `Some`: images that are not loaded are pulled, and no program of the machine takes their place.
    pub pull: Option<PullOptions>,
    /// The program with the subcommands `shim`, `container-init` and `workload`. `None`: this program.
    pub exe: Option<PathBuf>,
    /// How containers are run.
    pub runtime: RuntimeChoice,
    /// Whether containers with `privileged: true` get all rights of root on the machine.
    pub allows_privileged: bool,
    /// `None` unless the node belongs to a confined run.
    pub confinement: Option<crate::confinement::Confinement>,
    /// How closely pods are treated as in Kubernetes.
    pub profile: Profile,
    /// Whether a new volume has the directory `lost+found`.
    pub adds_lost_and_found: bool,
    /// The node's labels.
    pub labels: Labels,
    /// The node's taints.
    pub taints: Vec<Taint>,
    /// The resources of the node. `None`: the processors and the memory of the machine.
    pub capacity: Option<Resources>,
    /// The maximum number of pods.
    pub pods_max: u32,
    /// Time between heartbeats.
    pub heartbeat_ms: u64,
    /// The time that pods have to end when the node is shut down.
    pub shutdown_grace_ms: u64,
    /// The addresses of the DNS server.
    pub dns: dns::Listen,
    /// Whether the agent serves the addresses of services.
    pub service_proxy: ServiceProxy,
    /// The addresses for pods, if the node has a network of its own in which all of them are local. `None`: pods get
    /// loopback addresses, which exist on every machine.
    pub pod_range: Option<AddressRange>,
    /// The network of the node, if each pod gets one of its own.
    pub network: Option<Arc<NodeNetwork>>,
    /// Receives the observations of the agent; see [`Monitor::start`].
    pub monitor: Monitor,
}

impl AgentConfig {
    /// The addresses at which the machine has the host ports and node ports of this node. Those of a local cluster are not reached
    /// from other machines.
    pub(crate) fn machine_addresses(&self) -> Vec<Ipv4Addr> {
        match &self.network {
            _ if self.confinement.is_some() => Vec::new(),
            Some(network) => vec![Ipv4Addr::LOCALHOST, network.addresses.on_machine(network.address())],
            None if self.service_proxy == ServiceProxy::Shared => vec![Ipv4Addr::LOCALHOST],
            None => vec![Ipv4Addr::UNSPECIFIED],
        }
    }

    /// A configuration with defaults, in which the agent detects everything else at the start.
    pub fn new(node: &str, data_dir: PathBuf, servers: BTreeMap<u64, String>, storage_root: PathBuf) -> Self {
        Self {
            node: node.to_owned(),
            data_dir,
            servers,
            unnumbered_servers: Vec::new(),
            known_servers: BTreeMap::new(),
            cluster: String::new(),
            token_file: None,
            given_token: None,
            routes: None,
            boot_id: None,
            machine_id: None,
            storage_root,
            ceph: None,
            hidden: Vec::new(),
            shown: Vec::new(),
            images: None,
            has_stand_in: false,
            has_host_programs: false,
            pull: None,
            exe: None,
            runtime: RuntimeChoice::default(),
            allows_privileged: false,
            confinement: None,
            profile: Profile::default(),
            adds_lost_and_found: false,
            labels: Labels::new(),
            taints: Vec::new(),
            capacity: None,
            pods_max: PODS_MAX_DEFAULT,
            heartbeat_ms: domain::agent::HEARTBEAT_MS,
            shutdown_grace_ms: SHUTDOWN_GRACE_MS_DEFAULT,
            dns: dns::Listen::Off,
            service_proxy: ServiceProxy::Off,
            pod_range: None,
            network: None,
            monitor: Monitor::default(),
        }
    }

    /// The addresses of the servers.
    pub(crate) fn server_addresses(&self) -> ServerAddresses {
        let mut addresses =
            ServerAddresses::new(self.servers.clone(), self.unnumbered_servers.clone(), self.routes.clone());
        addresses.members.clone_from(&self.known_servers);
        addresses
    }

    /// The data with which the agent registers its node.
    pub(crate) fn registration(
        &self,
        sandbox: &Probed,
        volumes: &[Support],
        features: &[(&str, String)],
    ) -> Result<Registration, AgentError> {
        let boot_id = match &self.boot_id {
            Some(boot_id) => boot_id.clone(),
            None => container_runtime::processes::boot_id().map_err(|source| AgentError::Machine { source })?,
        };
        let machine_id = match &self.machine_id {
            Some(machine_id) => machine_id.clone(),
            // The name of the node stands for a machine without an id. It proves nothing.
            None => {
                let found = fs::read_to_string("/etc/machine-id").ok();
                found.as_deref().and_then(machine::id_in).unwrap_or(&self.node).to_owned()
            }
        };
        Ok(Registration {
            boot_id: BootId::from(boot_id),
            machine_id: MachineId::from(machine_id),
            capacity: self.capacity.map_or_else(machine::capacity, Ok)?,
            pods_max: self.pod_range.map_or(self.pods_max, |range| self.pods_max.min(range.len_max())),
            // Labels in the configuration have precedence over those that are detected.
            labels: machine::labels(&self.node).into_iter().chain(self.labels.clone()).collect(),
            taints: self.taints.clone(),
            info: machine::info(
                &self.server_addresses().current(),
                self.pod_range,
                self.network.as_deref(),
                sandbox,
                volumes,
                features,
            ),
            leftovers: Vec::new(),
            former_boot: BootId::default(),
            memory: None,
            pod_range: self.pod_range,
            directory_id: Name::default(),
            csi_drivers: Vec::new(),
        })
    }
}

/// An error that ends an agent, or prevents its start.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// The configuration has no server.
    #[error("no server is given: name one with --server HOST:PORT")]
    NoServer,
    /// The data directory belongs to a cluster with another id.
    #[error(
        "{} belongs to cluster {owner}, and not to {given}: leave out --cluster-id, or choose an empty directory",
        path.display()
    )]
    OtherCluster { path: PathBuf, owner: String, given: String },
    /// The data directory has the pods of a node with another name.
    #[error(
        "{} has pods of node {owner}: start the agent with --name {owner}. It can get another name after: holdfast drain {owner}",
        path.display()
    )]
    OtherNode { path: PathBuf, owner: String },
    /// Another agent runs with the same name.
    #[error("an agent of node {node} of cluster {cluster} runs on this machine already: each needs a name of its own")]
    NodeRuns { node: String, cluster: String },
    /// The servers will never accept this node.
    #[error("{reason}; give the agent another --name")]
    Refused { reason: String },
    /// The given token cannot be used.
    #[error("{reason}. `holdfast token create --join node {node}` makes a token with which this agent can join")]
    Token { reason: String, node: String },
    /// A boot id that was in use before another one.
    #[error(
        "boot {boot_id} has ended: this agent has run in another boot since. Start it with a new --boot-id, or without one"
    )]
    BootHasEnded { boot_id: BootId },
    /// The data directory cannot be used.
    #[error("preparing {}", path.display())]
    Directory { path: PathBuf, source: io::Error },
    /// A directory cannot be shown to pods.
    #[error("--show {}", path.display())]
    Show { path: PathBuf, source: io::Error },
    /// The machine's boot id or resources cannot be read.
    #[error("looking at the machine")]
    Machine { source: io::Error },
    /// The ledger cannot be read or written.
    #[error("writing the ledger")]
    Ledger { source: LedgerError },
    /// The content of the ledger cannot be decoded.
    #[error(
        "the ledger in {} cannot be read. To go on without it, move the agent's whole data directory away, start the agent \
         again, and remove the node (holdfast delete node NAME): the agent has ended what still ran of its pods",
        path.display()
    )]
    LedgerContent { path: PathBuf, source: LedgerError },
    /// The address for metrics cannot be used.
    #[error("listening for metrics on {address}")]
    Metrics { address: String, source: io::Error },
    /// The DNS server cannot start.
    #[error("answering names")]
    Dns(#[from] dns::DnsError),
    /// The image catalogue cannot be used.
    #[error("reading the image catalogue")]
    Catalogue(#[from] CatalogueError),
    /// The container runtime cannot start.
    #[error("starting the runtime")]
    Runtime { source: io::Error },
    /// The machine cannot do something any more that the node has had.
    #[error(
        "this node has had {ability}, and its machine does not allow that any more: {reason}. To run pods with less, delete {}",
        path.display()
    )]
    AbilityLost { ability: String, reason: String, path: PathBuf },
    /// The machine cannot use the Ceph cluster that it is given.
    #[error("--ceph cannot be used: {reason}")]
    Ceph { reason: String },
    /// Privileged containers are allowed, and could not run.
    #[error("--allow-privileged cannot be used: {reason}")]
    Privileged { reason: &'static str },
    /// The kernel refuses the rules for the addresses of services.
    #[error("setting up the addresses of services")]
    Services { source: io::Error },
    /// Images are to be pulled, and could not run.
    #[error("--pull needs sandboxes with overlay file systems, and this node has none: {}; start an agent without --pull, and a local cluster with --pull=false", refusals.join("; "))]
    NoOverlays { refusals: Vec<String> },
    /// Sandboxes are required, and none can be created.
    #[error("this machine allows no sandbox: {}; run the agent with --runtime=process", refusals.join("; "))]
    NoSandbox { refusals: Vec<String> },
}
