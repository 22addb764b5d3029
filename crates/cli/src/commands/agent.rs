//! `agent`: runs the agent of one node until a signal ends it. It writes its log to stderr, and prints nothing else.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use access::{Role, Token};
use agent::confinement::Confinement;
use clap::{Args, ValueEnum};
use console::duration;
use console::error::CliError;
use futures_util::future::LocalBoxFuture;
use local_cluster::{ClusterFile, HOST_PROGRAMS_VARIABLE, Layout, boolean_variable};
use pod_network::node::NodeNetwork;
use rustix::process::Signal;
use tokio::signal::unix::SignalKind;

use crate::daemon::{DnsFlag, LogFormat, listen, start_log, termination_signal};
use crate::privileged::PrivilegedFlag;
use crate::profile::ProfileName;
use crate::registry_flags::RegistryFlags;

/// Users select these log lines by their target, so it does not follow the name of the crate.
const LOG_TARGET: &str = "holdfast::commands::agent";

/// How many pods a simulated node takes unless told otherwise.
const SIMULATED_PODS_MAX: u32 = 1_000_000;
const UMASK: u32 = 0o022;
/// The exit status after a panic, as Rust itself has it.
const PANIC_CODE: i32 = 101;

/// The flags of an agent.
#[derive(Debug, Args)]
pub struct Agent {
    /// Name of the node; with --simulated, the prefix of the names of the nodes [default: sim].
    #[arg(long, required_unless_present = "simulated")]
    name: Option<String>,
    /// Directory for the ledger and the pods of the agent.
    #[arg(long, value_name = "DIR", required_unless_present = "simulated")]
    data_dir: Option<PathBuf>,
    /// Simulate this many nodes, for measurements. Their pods run nothing and are ready at once. Nothing is written to disk.
    #[arg(long, value_name = "COUNT", conflicts_with_all = ["data_dir", "storage_root", "images", "boot_id", "machine_id"])]
    simulated: Option<u32>,
    /// Id of the cluster. Servers of other clusters reject the agent. Without an id, the agent stays with the first
    /// cluster that registers it.
    #[arg(long, value_name = "ID")]
    cluster_id: Option<String>,
    /// File with the node's token, or with a join token. The agent exchanges a join token for a node token, which it
    /// stores in its data directory. The variables HOLDFAST_TOKEN_FILE and HOLDFAST_TOKEN (the token itself) do the
    /// same.
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Id of this boot of the machine [default: from the kernel].
    #[arg(long, value_name = "ID")]
    boot_id: Option<String>,
    /// Id of the machine [default: from /etc/machine-id].
    #[arg(long, value_name = "ID")]
    machine_id: Option<String>,
    /// Directory with the volumes, which all nodes share.
    #[arg(long, value_name = "DIR", required_unless_present = "simulated")]
    storage_root: Option<PathBuf>,
    /// Directory with ceph.conf and ceph.client.holdfast.keyring, for volumes on CephFS. Pods cannot see it.
    #[arg(long, value_name = "DIR", conflicts_with = "simulated")]
    ceph: Option<PathBuf>,
    /// Directory that pods in sandboxes cannot see, such as the data directory of a server on the same machine; can be
    /// repeated.
    #[arg(long = "hide", value_name = "DIR", conflicts_with = "simulated")]
    hidden: Vec<PathBuf>,
    /// Directory that pods without an image see, besides the machine's programs; can be repeated.
    #[arg(long = "show", value_name = "DIR", conflicts_with = "simulated")]
    shown: Vec<PathBuf>,
    /// Image catalogue [default: built in].
    #[arg(long, value_name = "FILE")]
    images: Option<PathBuf>,
    /// Run a stand-in for every image that is neither loaded nor built in.
    #[arg(long)]
    stand_in: bool,
    /// Run programs of this machine in place of images that are not loaded, whatever their tags say.
    /// HOLDFAST_HOST_PROGRAMS=true does the same.
    #[arg(long, conflicts_with = "pull")]
    host_programs: bool,
    /// Pull images from their registries; never run a host program in place of an image.
    #[arg(long, conflicts_with_all = ["stand_in", "simulated"])]
    pull: bool,
    #[command(flatten)]
    registries: RegistryFlags,
    /// Address of a server; can be repeated. The agent learns the others from it, and remembers them. With the id of the
    /// server, the agent prefers this address to the advertised one.
    #[arg(long = "server", value_name = "[ID=]HOST:PORT", value_parser = server)]
    servers: Vec<(Option<u64>, String)>,
    /// File with more ids and addresses of servers, one per line. The agent reads it again for each connection.
    #[arg(long, value_name = "FILE")]
    routes: Option<PathBuf>,
    /// How the agent runs containers.
    #[arg(long, value_enum, default_value_t)]
    runtime: Runtime,
    #[command(flatten)]
    privileged: PrivilegedFlag,
    /// Run only pods that a confined run allows, without the images and logins of the user. `experiment run` sets it.
    #[arg(long, hide = true, requires_all = ["pull", "network_dir"], conflicts_with = "allow_privileged")]
    confined: bool,
    /// Registry that the images of a confined run may name; can be repeated.
    #[arg(long, hide = true, value_name = "HOST[:PORT]", requires = "confined", value_parser = image_pull::parse_host)]
    allow_registry: Vec<String>,
    /// How closely the node follows Kubernetes. Give all servers and agents the same profile.
    #[arg(long, value_enum, default_value = "quick")]
    profile: ProfileName,
    /// Give new volumes a directory lost+found, as the disks of most clouds have.
    #[arg(long, conflicts_with = "simulated")]
    lost_and_found: bool,
    /// Label of the node; can be repeated.
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = label)]
    labels: Vec<(String, String)>,
    /// Taint of the node; can be repeated.
    #[arg(long = "taint", value_name = "KEY[=VALUE]:EFFECT", value_parser = taint)]
    taints: Vec<domain::spec::Taint>,
    /// Maximum number of pods on the node.
    #[arg(long, value_name = "COUNT")]
    pods_max: Option<u32>,
    /// Interval between two heartbeats. The leader of a large cluster may ask for a longer one.
    #[arg(long, value_name = "TIME", value_parser = duration::parse_ms)]
    heartbeat: Option<u64>,
    /// Time for the pods to stop when the node shuts down, which SIGPWR announces. SIGTERM stops only the agent: its pods
    /// keep running.
    #[arg(long, value_name = "TIME", value_parser = duration::parse_ms)]
    shutdown_grace_period: Option<u64>,
    /// Address of the DNS server of the node. `auto` chooses one in 127.53.0.0/16, with port 53 if that is permitted.
    /// Sandboxes use the server if its port is 53.
    #[arg(long, value_name = "auto|off|HOST:PORT", default_value = "auto")]
    dns: DnsFlag,
    /// Addresses for the pods, such as 10.1.2.0/24. All of them must be local in the network of the node [default: addresses
    /// of 127.64.0.0/10].
    #[arg(long, value_name = "RANGE")]
    pod_cidr: Option<domain::address::AddressRange>,
    /// Directory of the network daemon of a local cluster: each pod gets its own network. `up` sets it.
    #[arg(long, value_name = "DIR", requires = "pod_cidr", conflicts_with = "simulated")]
    network_dir: Option<PathBuf>,
    #[arg(skip)]
    network: Option<Arc<NodeNetwork>>,
    /// Serve the addresses of services: as the only agent of the machine (node), as one of several (shared), or not (off).
    #[arg(long, value_enum, default_value = "node")]
    service_proxy: ServiceProxy,
    /// Address for /metrics, /healthz and /readyz, which need no token [default: off].
    #[arg(long, value_name = "HOST:PORT", value_parser = host_and_port, conflicts_with = "simulated")]
    metrics: Option<String>,
    /// Format of the log lines.
    #[arg(long, value_enum, default_value = "text")]
    log_format: LogFormat,
    /// YAML file with options, by their long names. Variables such as HOLDFAST_AGENT_DATA_DIR override the file, and the
    /// command line overrides both.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

impl Agent {
    /// Joins the network of `--network-dir`. The process must have one thread.
    pub fn join_network(&mut self) -> Result<(), CliError> {
        if let Some((dir, pods)) = self.network_dir.as_ref().zip(self.pod_cidr) {
            let failed = |error| CliError::refused(format!("joining the network in {}: {error}", dir.display()));
            self.network = Some(Arc::new(NodeNetwork::join(dir, pods.first.into()).map_err(failed)?));
        }
        Ok(())
    }

    fn name(&self) -> &str {
        self.name.as_deref().unwrap_or("sim")
    }

    fn config(&self) -> agent::AgentConfig {
        let servers = self.servers.iter().filter_map(|(id, address)| Some(((*id)?, address.clone()))).collect();
        let given = |path: &Option<PathBuf>| path.clone().unwrap_or_default();
        let (data_dir, storage_root) = (given(&self.data_dir), given(&self.storage_root));
        let mut config = agent::AgentConfig::new(self.name(), data_dir, servers, storage_root);
        config.cluster = self.cluster_id.clone().unwrap_or_default();
        let unnumbered = self.servers.iter().filter(|(id, _)| id.is_none());
        config.unnumbered_servers = unnumbered.map(|(_, address)| address.clone()).collect();
        config.routes.clone_from(&self.routes);
        config.boot_id.clone_from(&self.boot_id);
        config.machine_id.clone_from(&self.machine_id);
        config.images.clone_from(&self.images);
        config.has_stand_in = self.stand_in;
        config.pull = self.pull.then(|| self.registries.options());
        config.confinement = self.confined.then(|| Confinement { registries: self.allow_registry.clone() });
        config.ceph.clone_from(&self.ceph);
        config.hidden.clone_from(&self.hidden);
        config.shown.clone_from(&self.shown);
        config.runtime = self.runtime.into();
        config.profile = self.profile.into();
        config.adds_lost_and_found = self.lost_and_found;
        config.labels = self.labels.iter().map(|(key, value)| (key.as_str().into(), value.as_str().into())).collect();
        let pods_max = if self.simulated.is_some() { SIMULATED_PODS_MAX } else { config.pods_max };
        config.taints.clone_from(&self.taints);
        config.pods_max = self.pods_max.unwrap_or(pods_max);
        config.heartbeat_ms = self.heartbeat.unwrap_or(config.heartbeat_ms);
        config.shutdown_grace_ms = self.shutdown_grace_period.unwrap_or(config.shutdown_grace_ms);
        config.dns = self.dns.listen(&config.data_dir);
        config.service_proxy = self.service_proxy.into();
        config.pod_range = self.pod_cidr;
        config.network.clone_from(&self.network);
        config
    }
}

impl Agent {
    /// The agent of a local cluster follows the cluster's description, because its launcher may be of a release without the flag.
    fn has_host_programs(&self, data_dir: &Path) -> anyhow::Result<bool> {
        if self.host_programs || self.pull {
            return Ok(self.host_programs);
        }
        let layout =
            agent::layout::cluster_dir(data_dir).filter(|dir| dir.is_absolute()).map(Layout::open).transpose()?;
        Ok(match layout.as_ref().map(ClusterFile::read).transpose()?.flatten() {
            Some(file) => file.has_host_programs,
            None => boolean_variable(HOST_PROGRAMS_VARIABLE)? == Some(true),
        })
    }

    /// Adds the token that this process was given, or the file with that of the node.
    fn with_token(&self, mut config: agent::AgentConfig) -> Result<agent::AgentConfig, CliError> {
        let has_own = agent::has_token(&config);
        let given = match client::token() {
            Ok(given) => given,
            // An agent that has joined needs no other token, and the file with the former one may be gone.
            Err(error) if has_own => {
                tracing::debug!(target: LOG_TARGET, %error, "the agent goes on with the token that it has");
                None
            }
            Err(error) => return Err(error.into()),
        };
        let is_of_node = |text: &String| text.parse::<Token>().is_ok_and(|token| token.grant.role == Role::Node);
        if self.token_file.is_some() && given.as_ref().is_some_and(is_of_node) {
            // The agent reads this file for each connection, because the launcher may replace it.
            config.token_file.clone_from(&self.token_file);
        } else {
            config.given_token = given;
        }
        Ok(config)
    }
}

fn server(text: &str) -> Result<(Option<u64>, String), String> {
    if text.contains('=') {
        return api::routes::one_from_text(text).map(|(id, address)| (Some(id), address));
    }
    api::routes::check_address(text).map(|()| (None, text.to_owned()))
}

/// How containers are run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Runtime {
    /// In sandboxes if the machine allows them, otherwise as plain processes.
    Auto,
    /// In sandboxes. If the machine does not allow them, the agent does not start.
    Sandbox,
    /// As plain processes of the host.
    Process,
}

impl Runtime {
    /// The value of `--runtime`.
    pub fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// The flag for the command line of an agent.
    pub fn agent_argument(self) -> String {
        format!("--runtime={}", self.name())
    }
}

/// The runtime of an agent that is started without the flag.
impl Default for Runtime {
    fn default() -> Self {
        match agent::RuntimeChoice::default() {
            agent::RuntimeChoice::Auto => Self::Auto,
            agent::RuntimeChoice::Sandbox => Self::Sandbox,
            agent::RuntimeChoice::Process => Self::Process,
        }
    }
}

impl From<Runtime> for agent::RuntimeChoice {
    fn from(runtime: Runtime) -> Self {
        match runtime {
            Runtime::Auto => Self::Auto,
            Runtime::Sandbox => Self::Sandbox,
            Runtime::Process => Self::Process,
        }
    }
}

/// Whether an agent serves the addresses of services.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum ServiceProxy {
    Node,
    Shared,
    Off,
}

impl From<ServiceProxy> for agent::ServiceProxy {
    fn from(given: ServiceProxy) -> Self {
        match given {
            ServiceProxy::Node => Self::Node,
            ServiceProxy::Shared => Self::Shared,
            ServiceProxy::Off => Self::Off,
        }
    }
}

/// Runs an agent until a signal ends it, or its node is shut down.
pub fn run(args: &Agent) -> LocalBoxFuture<'_, Result<(), CliError>> {
    Box::pin(async move {
        if args.registries.are_given() && !args.pull {
            return Err(CliError::usage("--registry-mirror and --insecure-registry need --pull"));
        }
        start_log(args.log_format, args.config.as_deref());
        end_on_panic();
        // The files of pods have the modes of Kubernetes. Those of the agent's own are made private one by one.
        rustix::process::umask(rustix::fs::Mode::from_raw_mode(UMASK));
        tracing::info!(target: LOG_TARGET, name = args.name(), cluster = args.cluster_id, "agent begins");
        let mut shutdown = std::pin::pin!(termination_signal()?);
        crate::daemon::catch_ignored_signals()?;
        crate::daemon::follow_imposed_faults()?;
        let ran = match args.simulated {
            Some(count) => agent::run_simulated(args.config(), count, shutdown).await,
            None => {
                let mut config = args.with_token(args.config())?;
                config.allows_privileged = args.privileged.consent_of_agent()?;
                config.has_host_programs = args.has_host_programs(&config.data_dir)?;
                let _monitoring =
                    agent::Monitor::start(&mut config, args.metrics.as_deref()).await.map_err(anyhow::Error::new)?;
                let joined = tokio::select! {
                    joined = agent::join(config) => joined,
                    () = &mut shutdown => return Ok(()),
                };
                match joined {
                    Ok(config) => agent::run(config, shutdown, power_failure_signal()?).await,
                    Err(error) => Err(error),
                }
            }
        };
        ran.map_err(|error| CliError::from(anyhow::Error::new(error)))
    })
}

/// Ends the process when any thread panics: otherwise the pod that the thread worked on would never change again. Pods
/// run on without their agent, and the next agent adopts them.
pub(super) fn end_on_panic() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::exit(PANIC_CODE);
    }));
}

/// SIGPWR, which announces that the machine is going down.
fn power_failure_signal() -> Result<impl Future<Output = ()>, CliError> {
    let mut power = listen(SignalKind::from_raw(Signal::POWER.as_raw()))?;
    Ok(async move {
        power.recv().await;
    })
}

fn host_and_port(text: &str) -> Result<String, String> {
    let is_valid = text.rsplit_once(':').is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok());
    if is_valid { Ok(text.to_owned()) } else { Err("expected HOST:PORT".to_owned()) }
}

fn label(text: &str) -> Result<(String, String), String> {
    let parts = text.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned()));
    parts.ok_or_else(|| "expected KEY=VALUE".to_owned())
}

fn taint(text: &str) -> Result<domain::spec::Taint, String> {
    let known = ["NoSchedule", "PreferNoSchedule", "NoExecute"];
    let (pair, effect) = text.rsplit_once(':').unwrap_or((text, ""));
    let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
    if key.is_empty() || !known.contains(&effect) {
        return Err(format!("expected KEY[=VALUE]:EFFECT, with the effect {}", known.join(" or ")));
    }
    Ok(domain::spec::Taint { key: key.into(), value: value.into(), effect: effect.into() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn taints_are_written_as_kubectl_writes_them() {
        let parts = |text: &str| taint(text).map(|taint| [taint.key, taint.value, taint.effect].map(|n| n.to_string()));
        assert_eq!(parts("dedicated=db:NoSchedule").unwrap(), ["dedicated", "db", "NoSchedule"]);
        assert_eq!(parts("gpu:PreferNoSchedule").unwrap(), ["gpu", "", "PreferNoSchedule"]);
        for text in ["dedicated", "dedicated=db", "dedicated=db:Never", ":NoSchedule"] {
            assert!(taint(text).is_err(), "{text}");
        }
    }
}
