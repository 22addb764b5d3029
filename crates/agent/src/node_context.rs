//! The data that all pods of a node share: directories, runtime, volumes, and the channel to the core.

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use agent_core::Input;
use container_runtime::marks::node_mark;
use container_runtime::runtime::ContainerRuntime;
use container_runtime::sandbox::SandboxKind;
use domain::profile::NodeSettings;
use images::Store;
use pod_network::node::NodeNetwork;
use pod_network::relay::Relay;
use tokio::sync::mpsc;

use crate::config::{AgentConfig, AgentError};
use crate::confinement::{self, Confinement};
use crate::csi::CsiVolumes;
use crate::layout;
use crate::network::names;
use crate::network::pod_names::PodNames;
use crate::pods::image::Catalogue;
use crate::pods::machine_view::{ADD_ON_PROGRAMS, MachineView, dir_to_show};
use crate::pods::tokens::Signer;
use crate::pods::user_dirs::UserDirs;
use crate::pull::Pulls;
use crate::volume::NodeVolumes;

#[derive(Debug)]
pub(crate) struct NodeContext {
    /// The name of the node.
    pub(crate) node: String,
    pub(crate) data_dir: PathBuf,
    /// The paths of the machine that sandboxes without an image show.
    pub(crate) view: Arc<MachineView>,
    /// The `holdfast` program, which has hidden subcommands for shims and containers.
    pub(crate) exe: PathBuf,
    /// PATH and HOME in the environment of the agent.
    pub(crate) user_dirs: UserDirs,
    pub(crate) catalogue: Catalogue,
    /// Its images have precedence over the catalogue.
    pub(crate) images: Store,
    /// `None` if the node pulls no images.
    pub(crate) pulls: Option<Pulls>,
    /// The addresses at which the machine has the host ports and node ports of this node.
    pub(crate) machine_addresses: Vec<Ipv4Addr>,
    /// Serves these ports, and the addresses of services on the machine.
    pub(crate) relay: Arc<Relay>,
    pub(crate) runtime: ContainerRuntime,
    /// `None` if containers run as plain processes.
    pub(crate) sandbox: Option<SandboxKind>,
    /// Whether containers with `privileged: true` get all rights of root on the machine.
    pub(crate) allows_privileged: bool,
    pub(crate) confinement: Option<Confinement>,
    pub(crate) settings: NodeSettings,
    /// Whether a new volume has the directory `lost+found`.
    pub(crate) adds_lost_and_found: bool,
    /// `None` if the pods share the network of the agent.
    pub(crate) network: Option<Arc<NodeNetwork>>,
    /// The address at which pods reach the agent's DNS server, if it has one.
    pub(crate) dns: Option<SocketAddr>,
    /// The files with names for pods in sandboxes.
    pub(crate) names: Arc<PodNames>,
    /// The address at which pods reach the Kubernetes API, if they do.
    pub(crate) api_address: Option<SocketAddrV4>,
    /// Signs the tokens of pods.
    pub(crate) signer: Signer,
    pub(crate) volumes: NodeVolumes,
    pub(crate) csi: Arc<CsiVolumes>,
    /// The channel for inputs of the core.
    pub(crate) inputs: mpsc::Sender<Input>,
}

impl NodeContext {
    /// The context according to the configuration. The sandbox, the volume drivers and the names are added later.
    pub(crate) fn new(
        config: &AgentConfig,
        data_dir: PathBuf,
        inputs: mpsc::Sender<Input>,
    ) -> Result<Self, AgentError> {
        let runtime = |source| AgentError::Runtime { source };
        let exe = match &config.exe {
            Some(exe) => exe.clone(),
            None => std::env::current_exe().map_err(runtime)?,
        };
        let catalogue = match &config.images {
            Some(path) => Catalogue::load(path)?,
            None => Catalogue::builtin(),
        };
        let catalogue = catalogue.with_host_programs(config.has_host_programs);
        let storage_root = std::path::absolute(&config.storage_root).map_err(runtime)?;
        // Without the name of a cluster, only the directory distinguishes nodes.
        let mark = match config.cluster.as_str() {
            "" => data_dir.display().to_string(),
            cluster => node_mark(cluster, &config.node),
        };
        let own = [data_dir.as_path(), &storage_root].into_iter().chain(layout::cluster_dir(&data_dir));
        let mut hidden: Vec<PathBuf> = own.map(Path::to_owned).collect();
        for dir in config.hidden.iter().chain(&config.ceph) {
            hidden.push(std::path::absolute(dir).map_err(runtime)?);
        }
        let shown = config
            .shown
            .iter()
            .map(|dir| dir_to_show(dir).map_err(|source| AgentError::Show { path: dir.clone(), source }));
        let mut shown: Vec<PathBuf> = shown.collect::<Result<_, _>>()?;
        if config.has_host_programs {
            shown.push(ADD_ON_PROGRAMS.into());
        }
        let is_confined = config.confinement.is_some();
        let images = if is_confined { confinement::store(&storage_root) } else { Store::of_user() };
        // An agent that is started by hand serves other people than its user, who must not get their logins.
        let (pulled, is_local) = (images.pulled().dir().to_owned(), layout::cluster_dir(&data_dir).is_some());
        // It may have private images.
        hidden.push(pulled.clone());
        let pulls =
            config.pull.clone().map(|options| Pulls::new(exe.clone(), pulled, options, is_local && !is_confined));
        let volumes = NodeVolumes::new(data_dir.clone(), storage_root, Vec::new());
        let csi = CsiVolumes::open(&data_dir, inputs.clone())
            .map_err(|source| AgentError::Directory { path: data_dir.clone(), source })?;
        let start_runtime = || ContainerRuntime::new(exe.clone());
        let started =
            config.network.as_ref().map_or_else(start_runtime, |network| network.namespace.within(start_runtime));
        Ok(Self {
            node: config.node.clone(),
            data_dir,
            view: Arc::new(MachineView::new(shown, hidden)),
            user_dirs: UserDirs::of_self(),
            catalogue: if config.has_stand_in { catalogue.with_stand_in() } else { catalogue },
            images,
            pulls,
            machine_addresses: config.machine_addresses(),
            relay: Relay::new(None),
            network: config.network.clone(),
            runtime: started.map_err(runtime)?.with_mark(mark),
            sandbox: None,
            allows_privileged: config.allows_privileged,
            confinement: config.confinement.clone(),
            settings: config.profile.node_settings(),
            adds_lost_and_found: config.adds_lost_and_found,
            dns: None,
            api_address: None,
            signer: tokio::sync::watch::channel(None).1,
            names: Arc::new(PodNames::new(PathBuf::new(), names::names_channel().1, None, None)),
            exe,
            volumes,
            csi: Arc::new(csi),
            inputs,
        })
    }

    /// Runs a future in the network from which the node reaches its pods.
    pub(crate) async fn near_pods<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) -> T {
        match &self.network {
            Some(network) => network.prober.run(Box::pin(work)).await,
            None => Box::pin(work).await,
        }
    }

    /// The address at which the machine reaches a pod or a service.
    pub(crate) fn on_machine(&self, address: Ipv4Addr) -> Ipv4Addr {
        self.network.as_ref().map_or(address, |network| network.addresses.on_machine(address))
    }

    /// Sends the core an input.
    pub(crate) async fn send_input(&self, input: Input) {
        // The core no longer receives inputs once the agent is being stopped.
        let _ = self.inputs.send(input).await;
    }
}
