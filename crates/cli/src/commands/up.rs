//! `up`: starts a local cluster, with the manifests that it is given, or applies them to the one that runs already.

mod default_class;
pub mod helm;
mod live_report;
mod next_steps;
pub(super) mod node_flags;
mod pod_runtime;
mod replacement;

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use api::cluster_file;
use api::manifest::Object;
use clap::builder::{EnumValueParser, PossibleValue, TypedValueParser};
use clap::{Args, ValueEnum};
use client::objects::{self, ApplyOptions};
use client::{Client, ClusterAddress, Resource};
use console::error::CliError;
use console::{duration, print, terminal};
use domain::agent::HEARTBEAT_MS;
use domain::driver::{DRIVER_CEPHFS, DRIVER_DIR, DRIVER_LOOP};
use domain::feature::Feature;
use futures_util::future::BoxFuture;
use local_cluster::{ClusterFile, Layout, NetworkChoice, Request, Response, Running, Status, UpOptions, shell_word};

pub use self::default_class::StorageClass;
use crate::commands::agent::Runtime;
use crate::commands::apply::{Report, apply_all};
use crate::commands::completion::{self, LongJob};
use crate::commands::missing_images::MissingImages;
use crate::commands::readiness::Waiting;
use crate::commands::up::node_flags::NodeFlags;
use crate::commands::up::replacement::replace_lost_servers;
use crate::kubeconfig::local::{IfRevoked, LocalCluster, refresh_or_warn};
use crate::local::local_dir;
use crate::manifests::{Manifest, STORAGE_CLASSES, Sources, read_classes};
use crate::privileged::PrivilegedFlag;
use crate::served::Served;

/// The line of `storage-classes.yaml` that names the class for volumes of a CSI driver.
const CSI_CLASS: &str = "name: csi-fs-sc";
/// The feature of nodes that can mount disk images as volumes.
const IMAGES_FEATURE: &str = "volumes-loop";
/// The feature of nodes that can mount FUSE file systems as volumes.
const FUSE_FEATURE: &str = "volumes-fuse";
const PROFILE_FEATURE: &str = "profile-kubernetes";
/// The feature of nodes that can mount volumes on CephFS.
const CEPH_FEATURE: &str = "volumes-cephfs";
/// How long a cluster may take to start.
pub const READY_MS_MAX: u64 = 60_000;
/// How long the sets of `up -f` may take to become ready.
pub const SETS_READY_MS_MAX: u64 = 120_000;
/// How long one call to a starting cluster may take.
const PROBE_MS_MAX: u64 = 500;

#[derive(Debug, Args)]
pub struct Up {
    /// Number of servers [default: 3].
    #[arg(long, value_name = "COUNT")]
    servers: Option<u64>,
    /// Number of nodes [default: 3].
    #[arg(long = "nodes", value_name = "COUNT")]
    agents: Option<u64>,
    /// Directory for the cluster's data [default: the value of --cluster, or .holdfast].
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Image catalogue [default: built in].
    #[arg(long, value_name = "FILE")]
    images: Option<PathBuf>,
    /// Directory with the configuration and the key of a Ceph cluster, for volumes on CephFS [default: as at the last start].
    #[arg(long, value_name = "DIR")]
    ceph: Option<PathBuf>,
    /// Run a stand-in for every image that is neither loaded nor built in.
    #[arg(long)]
    stand_in: bool,
    #[command(flatten)]
    node_flags: NodeFlags,
    /// How the agents run containers [default: auto].
    #[arg(long, value_enum)]
    runtime: Option<Runtime>,
    #[command(flatten)]
    pub privileged: PrivilegedFlag,
    /// Network of the pods [default: as at the last start, or auto].
    #[arg(long, value_parser = NetworkParser)]
    network: Option<Network>,
    /// Default storage class [default: as at the last start, or standard].
    #[arg(long, value_name = "CLASS", value_enum)]
    pub storage_class: Option<StorageClass>,
    /// Time for which a node counts as reachable after a heartbeat; at least 2s [default: 2s].
    #[arg(long, value_name = "TIME", value_parser = parse_lease)]
    lease: Option<u64>,
    /// Time after the lease until a silent node is unreachable, and its pods are held [default: 500ms].
    #[arg(long, value_name = "TIME", value_parser = duration::parse_ms)]
    grace: Option<u64>,
    /// Disk space for the cluster's history, which `--at` reads; the servers share it [default: 1Gi].
    #[arg(long, value_name = "SIZE", value_parser = crate::output::parse_size)]
    history: Option<u64>,
    /// Pass another argument to every server; can be repeated.
    #[arg(long = "server-argument", value_name = "ARG", allow_hyphen_values = true)]
    server_arguments: Vec<OsString>,
    /// Pass another argument to every agent; can be repeated.
    #[arg(long = "agent-argument", value_name = "ARG", allow_hyphen_values = true)]
    agent_arguments: Vec<OsString>,
    /// Start a new cluster with the objects of a copied data directory, or an empty one after all servers have lost
    /// their data.
    #[arg(long)]
    new_cluster: bool,
    /// Let a copied data directory take the volumes on Ceph: you assert that its original will never run again. The original
    /// must be stopped, and gone from its former path.
    #[arg(long, conflicts_with = "new_cluster")]
    moved: bool,
    /// Return when the cluster is ready, and leave it running.
    #[arg(long)]
    detach: bool,
    /// Manifest or directory of manifests to apply when the cluster is ready; can be repeated.
    #[arg(short, long = "filename", value_name = "FILE", value_delimiter = ',')]
    files: Vec<PathBuf>,
}

fn parse_lease(text: &str) -> Result<u64, String> {
    let too_short = || format!("expected at least two heartbeat intervals, {}", duration::format_ms(2 * HEARTBEAT_MS));
    Some(duration::parse_ms(text)?).filter(|ms| *ms >= 2 * HEARTBEAT_MS).ok_or_else(too_short)
}

impl Up {
    /// The options of the cluster that it starts in this directory.
    pub fn options(&self, data_dir: &Path) -> UpOptions {
        let runtime = self.runtime.map(|runtime| runtime.agent_argument().into());
        let timers = [("lease", self.lease), ("grace", self.grace)].into_iter();
        let timers = timers.filter_map(|(flag, ms)| Some(format!("--{flag}={}ms", ms?).into()));
        UpOptions {
            data_dir: data_dir.to_owned(),
            servers: self.servers,
            agents: self.agents,
            images: self.images.clone(),
            ceph: self.ceph.clone(),
            network: self.network.map(Into::into),
            nodes: self.node_flags.options(),
            executable: None,
            server_arguments: timers.chain(self.server_arguments.iter().cloned()).collect(),
            agent_arguments: runtime
                .into_iter()
                .chain(self.stand_in.then(|| "--stand-in".into()))
                .chain(self.agent_arguments.iter().cloned())
                .collect(),
            // These flags may come from a scenario, so the caller decides.
            allows_privileged: false,
            new_cluster: self.new_cluster,
            moved: self.moved,
            history_bytes: self.history,
        }
    }

    /// The given flags that only the start of a cluster can follow.
    fn flags_of_start(&self) -> Vec<&'static str> {
        let flags = [
            ("--servers", self.servers.is_some()),
            ("--nodes", self.agents.is_some()),
            ("--images", self.images.is_some()),
            ("--ceph", self.ceph.is_some()),
            ("--stand-in", self.stand_in),
            ("--runtime", self.runtime.is_some()),
            ("--allow-privileged", self.privileged.allow_privileged),
            ("--network", self.network.is_some()),
            ("--storage-class", self.storage_class.is_some()),
            ("--lease", self.lease.is_some()),
            ("--grace", self.grace.is_some()),
            ("--history", self.history.is_some()),
            ("--server-argument", !self.server_arguments.is_empty()),
            ("--agent-argument", !self.agent_arguments.is_empty()),
            ("--new-cluster", self.new_cluster),
            ("--moved", self.moved),
        ];
        flags
            .into_iter()
            .chain(self.node_flags.given())
            .filter(|(_, is_given)| *is_given)
            .map(|(flag, _)| flag)
            .collect()
    }
}

/// The network of the nodes of a local cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Network {
    /// As `pods` if the machine allows it, otherwise as `host`.
    Auto,
    /// Each pod has its own localhost and all ports, and faults apply to its traffic. Needs no root.
    Pods,
    /// All nodes share the host's network. Pods have loopback addresses. If two programs listen on the same port of all
    /// addresses, the second fails.
    Host,
}

/// Parses a [`Network`], and names the replacement of `netns`.
#[derive(Clone, Copy, Debug)]
pub struct NetworkParser;

impl TypedValueParser for NetworkParser {
    type Value = Network;

    fn parse_ref(
        &self,
        command: &clap::Command,
        arg: Option<&clap::Arg>,
        value: &OsStr,
    ) -> Result<Network, clap::Error> {
        if value == "netns" {
            let message = "the network netns was removed: use --network=pods, which also partitions nodes";
            return Err(command.clone().error(clap::error::ErrorKind::InvalidValue, message));
        }
        EnumValueParser::new().parse_ref(command, arg, value)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        Some(Box::new(Network::value_variants().iter().filter_map(ValueEnum::to_possible_value)))
    }
}

impl From<Network> for NetworkChoice {
    fn from(network: Network) -> Self {
        match network {
            Network::Auto => Self::Auto,
            Network::Pods => Self::Pods,
            Network::Host => Self::Host,
        }
    }
}

/// Starts a cluster, and applies the given manifests when it is ready.
pub(crate) async fn run(args: &Up, address: &ClusterAddress, namespace: Option<&str>) -> Result<(), CliError> {
    let data_dir = data_dir(args.data_dir.as_ref(), address)?;
    // Errors in the manifests are reported before anything is started.
    let manifests = Sources::read_files(args.files.clone(), namespace)?;
    manifests.print_warnings();
    if manifests.objects.is_empty() && !args.files.is_empty() {
        return Err(crate::manifests::no_objects(&args.files));
    }
    let given = manifests.objects;
    // With --new-cluster, the directory may be a copy, which no other command accepts.
    if !args.files.is_empty() && !args.new_cluster && local_cluster::is_running(data_dir)? {
        return apply_to_running(args, data_dir, &given).await;
    }
    let options = UpOptions { allows_privileged: args.privileged.consent()?, ..args.options(data_dir) };
    if options.allows_privileged && args.runtime == Some(Runtime::Process) {
        return Err(CliError::refused("--allow-privileged cannot be used with --runtime=process: it needs sandboxes"));
    }
    if options.nodes.pulls == Some(false) && has_pulled(data_dir) {
        print::note(
            "warning: built-in images, or with --host-programs any programs of this machine, may now run in place of the images that were pulled, on the same volumes",
        );
    }
    if args.detach {
        let status = local_cluster::up_detached(options, print_progress, READY_MS_MAX).await?;
        warn_of_ended_processes(&status);
        replace_lost_servers(data_dir, &status).await;
        status.port_note.iter().for_each(print::note);
        let client = Client::new(&ClusterAddress::Directory(data_dir.to_owned()));
        let network_note = status.network_note.as_deref();
        set_up(args, &client, data_dir, &given, network_note).await.inspect_err(|_| print_still_running(data_dir))?;
        next_steps::print_down(data_dir);
        return Ok(());
    }
    let mut running = local_cluster::up(options, print_progress).await?;
    if let Err(error) = wait_until_ready(&mut running).await {
        print::note("stopping the cluster");
        running.down(false).await?;
        return Err(error);
    }
    let client = connect_to(&running)?;
    let controller = crate::fault_objects::control(data_dir);
    let setting_up = async {
        let mut network_note = None;
        if let Response::Status(status) = running.ask(Request::Status).await? {
            warn_of_ended_processes(&status);
            replace_lost_servers(data_dir, &status).await;
            status.port_note.iter().for_each(print::note);
            network_note = status.network_note;
        }
        set_up(args, &client, data_dir, &given, network_note.as_deref()).await
    };
    tokio::select! {
        done = setting_up => match done {
            Ok(()) => print::line("Ctrl-C stops the cluster and keeps its data."),
            // The cluster runs on, so that the user can find the reason.
            Err(error) => print::error(&error),
        },
        // The launcher gets the same signal, and ends the cluster.
        _ = terminal::wait_for_signal() => {}
    }
    live_report::supervise(running, controller).await?;
    // `down --purge` in another terminal removes it.
    let is_kept = data_dir.join(cluster_file::NAME).exists();
    print::note(format!("the cluster is stopped; its data is {}", if is_kept { "kept" } else { "removed" }));
    Ok(())
}

/// Whether the directory has a cluster that was last started with `--pull`. The start reports a description that cannot be read.
fn has_pulled(data_dir: &Path) -> bool {
    Layout::open(data_dir)
        .ok()
        .and_then(|layout| ClusterFile::read(&layout).ok()?)
        .is_some_and(|file| file.pull.is_some())
}

fn print_still_running(data_dir: &Path) {
    print::note(format!("the cluster keeps running; to stop it: holdfast down --data-dir {}", shell_word(data_dir)));
}

/// Applies manifests to the cluster that runs already. It belongs to the command that started it, so this one ends at once.
async fn apply_to_running(args: &Up, data_dir: &Path, given: &[Manifest]) -> Result<(), CliError> {
    let already = format!("a cluster is already running in {}", data_dir.display());
    let flags = args.flags_of_start();
    if !flags.is_empty() {
        let error = CliError::refused(format!("{already}: {} would need a restart", flags.join(", ")));
        let down = format!("holdfast down --data-dir {}", shell_word(data_dir));
        return Err(error.hint(format!("leave these flags out, or first stop the cluster: {down}")));
    }
    print::note(format!("{already}; applying the manifests to it"));
    let status = local_cluster::status_when_ready(data_dir, READY_MS_MAX).await?;
    warn_of_ended_processes(&status);
    let client = Client::new(&ClusterAddress::Directory(data_dir.to_owned()));
    let sets = apply_manifests(&client, data_dir, given).await?;
    let (_, nodes) = objects::list(&client, Resource::Node, "", "").await?;
    // The token is left as it is: the user may have revoked it.
    let kubeconfig = Layout::open(data_dir).map(|layout| layout.kubeconfig()).ok().filter(|path| path.exists());
    next_steps::print(&client, data_dir, &sets, &nodes, kubeconfig.as_deref()).await?;
    next_steps::print_down(data_dir);
    Ok(())
}

/// Prepares a cluster that has just started: describes how its pods run, creates the storage classes that are missing, writes
/// the kubeconfig, and applies the manifests.
async fn set_up(
    args: &Up,
    client: &Client,
    data_dir: &Path,
    given: &[Manifest],
    network_note: Option<&str>,
) -> Result<(), CliError> {
    let nodes = create_classes(client, args.storage_class).await?;
    describe_runtime(&nodes, network_note)
        .into_iter()
        .chain(fuse_warning(&nodes))
        .chain(helm::warning(data_dir))
        .for_each(print::note);
    let kubeconfig = refresh_or_warn(data_dir, IfRevoked::Replace).await;
    let sets = apply_manifests(client, data_dir, given).await?;
    next_steps::print(client, data_dir, &sets, &nodes, kubeconfig.as_deref()).await
}

/// Brings the kubeconfig of a local cluster up to date, and returns its path.
pub fn write_kubeconfig(data_dir: &Path) -> BoxFuture<'_, Result<PathBuf, CliError>> {
    Box::pin(async move {
        let cluster = LocalCluster::open(data_dir)?;
        Box::pin(cluster.refresh(IfRevoked::Refuse)).await?;
        Ok(cluster.layout.kubeconfig())
    })
}

/// Creates the built-in storage classes that are missing, and sets the default class if one is given. Returns the nodes.
pub fn create_classes(client: &Client, default: Option<StorageClass>) -> BoxFuture<'_, Result<Vec<Object>, CliError>> {
    Box::pin(async move {
        let (_, nodes) = objects::list(client, Resource::Node, "", "").await?;
        let mut missing = Vec::new();
        for class in read_classes(&storage_classes(&nodes)) {
            // A class that exists may have been changed, and stays as it is.
            if objects::find(client, Resource::Class, "", class.name()).await?.is_none() {
                missing.push(class);
            }
        }
        apply_all(client, &missing, &ApplyOptions::default(), Report::Nothing).await?;
        if let Some(class) = default {
            Box::pin(default_class::set(client, class, &nodes)).await?;
        }
        Ok(nodes)
    })
}

/// The data directory: that of the flag, or that of `--cluster`.
pub(super) fn data_dir<'a>(given: Option<&'a PathBuf>, address: &'a ClusterAddress) -> Result<&'a Path, CliError> {
    given.map_or_else(|| local_dir(address), |given| Ok(given))
}

/// Warns of processes that have ended: a cluster can be ready without one of its servers.
fn warn_of_ended_processes(status: &Status) {
    for process in status.ended() {
        let how = process.ending();
        print::note(format!(
            "warning: {} exited unexpectedly ({how}); its log is {}",
            process.name,
            process.log.display()
        ));
    }
}

pub(super) fn print_progress(text: &str) {
    print::note(text);
}

fn connect_to(running: &Running) -> Result<Client, CliError> {
    Ok(Client::of_owner(
        running.layout().root(),
        running.cluster().servers.values().map(ToString::to_string).collect(),
    )?)
}

pub(super) async fn wait_until_ready(running: &mut Running) -> Result<(), CliError> {
    let client = connect_to(running)?;
    let agents = running.cluster().nodes.len();
    print::note("waiting for the servers and the nodes");
    // The nodes of a restarted cluster count as ready before their agents have connected, and the state of their pods
    // is old.
    let is_ready = async || {
        let status = objects::status(&client, false, PROBE_MS_MAX).await;
        let is_ready =
            status.is_ok_and(|status| !status.leader.is_empty() && agents <= status.nodes_connected as usize);
        // The controller of these objects tries again, and reports a refusal.
        if is_ready && crate::fault_objects::define(&client).await.is_err() {
            print::note("the kind Fault is not defined yet");
        }
        is_ready
    };
    running.wait_ready(is_ready, READY_MS_MAX).await.map_err(CliError::from)
}

/// Applies the manifests, and waits until their sets, Deployments and DaemonSets are ready. Returns the namespaces and names of the sets.
async fn apply_manifests(
    client: &Client,
    data_dir: &Path,
    given: &[Manifest],
) -> Result<Vec<(String, String)>, CliError> {
    let sets = apply_all(client, given, &ApplyOptions::default(), Report::Changes).await?;
    let address = ClusterAddress::Directory(data_dir.to_owned());
    let missing_images = MissingImages::of_manifests(client, &address, given).await;
    if !sets.is_empty() {
        let (_, all) = objects::list(client, Resource::StatefulSet, "", "").await?;
        let is_given = |set: &Object| sets.iter().any(|(space, name)| space == set.namespace() && name == set.name());
        let older: Vec<&str> = all.iter().filter(|set| !is_given(set)).map(Object::name).collect();
        if !older.is_empty() {
            let older = print::some_names(older);
            print::note(format!("older sets keep running beside it: {older} (holdfast delete sts NAME ends one)"));
        }
    }
    Box::pin(crate::stuck_claims::warn(client, given)).await;
    let ready = async {
        let mut waiting = Waiting::new(client, &sets);
        for (namespace, name) in &sets {
            waiting.until_ready(namespace, name, SETS_READY_MS_MAX).await?;
            print::note(format!("statefulset/{name} is ready"));
        }
        crate::commands::apply::wait_for_rollouts(client, given, SETS_READY_MS_MAX).await?;
        // The warnings were printed when the objects were applied.
        let (served, _) = Served::find(client, given).await?.adapt(client).await?;
        completion::wait(client, &served.entries, SETS_READY_MS_MAX, LongJob::Warning).await
    };
    missing_images.guard(ready).await?;
    Ok(sets)
}

/// The built-in classes. The class for a CSI driver gets the best driver that every node has. A Ceph that was given and has the
/// wrong settings counts, so that claims wait for it, and get no weaker volumes.
fn storage_classes(nodes: &[Object]) -> String {
    let all_say = |feature: &str, is_good: fn(&str) -> bool| {
        let says = |node| features(node).and_then(|features| features.get(feature)).is_some_and(|said| is_good(said));
        !nodes.is_empty() && nodes.iter().all(says)
    };
    let driver = if all_say(CEPH_FEATURE, |said| said != agent::volume::NO_CEPH) {
        DRIVER_CEPHFS
    } else if all_say(IMAGES_FEATURE, |said| Feature::parse(said).is_on()) {
        DRIVER_LOOP
    } else {
        DRIVER_DIR
    };
    let (before, after) = STORAGE_CLASSES.split_once(CSI_CLASS).expect("invariant: the built-in classes name it");
    format!("{before}{CSI_CLASS}{}", after.replacen(DRIVER_DIR, driver, 1))
}

/// Describes how pods run. All nodes are on this machine, so one is enough to tell.
pub fn describe_runtime(nodes: &[Object], network_note: Option<&str>) -> Vec<String> {
    let unknown = BTreeMap::new();
    let describe =
        |node: &Object| pod_runtime::sentences(node.name(), features(node).unwrap_or(&unknown), network_note);
    let ceph = nodes.first().and_then(features).and_then(|features| features.get(CEPH_FEATURE));
    let trouble = ceph.filter(|said| !["on", agent::volume::NO_CEPH].contains(&said.as_str()));
    let warning = trouble.map(|said| format!("warning: volumes on CephFS are {said}"));
    nodes.first().map(describe).unwrap_or_default().into_iter().chain(warning).chain(describe_profile(nodes)).collect()
}

/// Names the profile `kubernetes`, and the parts of it that this machine lacks.
fn describe_profile(nodes: &[Object]) -> Option<String> {
    match Feature::parse(features(nodes.first()?)?.get(PROFILE_FEATURE)?) {
        Feature::On("") => Some("pods are treated as in Kubernetes".to_owned()),
        Feature::On(lack) => Some(format!("warning: the profile kubernetes is incomplete here: {lack}")),
        Feature::NotWanted | Feature::Off(_) | Feature::Described(_) => None,
    }
}

/// Warns if the class `fuse` misses syncs.
fn fuse_warning(nodes: &[Object]) -> Option<String> {
    match Feature::parse(features(nodes.first()?)?.get(FUSE_FEATURE)?) {
        Feature::On(lack) if !lack.is_empty() => Some(format!("warning: on the storage class fuse, {lack}")),
        _ => None,
    }
}

/// The features that a node has reported.
fn features(node: &Object) -> Option<&BTreeMap<String, String>> {
    let Object::Node(node) = node else { return None };
    Some(&node.status.as_ref()?.node_info.as_ref()?.features)
}
