//! Starts a cluster, with its launcher in this process or in one of its own, and reports what happens in it.
//! The caller supplies the check whether the servers are ready.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use std::{fmt, fs};

use agent::volume::CephDriver;
use anyhow::Context as _;
use container_runtime::processes;
use faults::{Fault, ProcessName};
use futures_util::future::BoxFuture;
use journal::DirLock;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::access::{self, Access};
use crate::control::{Asked, Client, Control, ControlSocket, Request, Response, Status};
use crate::held_port::HeldPort;
use crate::launcher::{Launcher, Parts};
use crate::layout::{ANY_PORT, ClusterFile, Layout};
use crate::network_choice::{self, NetworkChoice};
use crate::node_options::{HOST_PROGRAMS_VARIABLE, NodeOptions, boolean_variable};
use crate::{Refused, data_loss, neighbours, netns, new_cluster, process, recovery, shell_word, stop};

/// How many servers a new cluster has.
pub const SERVERS_DEFAULT: u64 = 3;
/// How many agents a new cluster has.
pub const AGENTS_DEFAULT: u64 = 3;
/// More servers only make a group slower.
pub const SERVERS_MAX: usize = 9;
/// Each agent needs a process, and a proxy to every server.
pub const AGENTS_MAX: u64 = 200;
/// How many bytes of their past the servers keep together, unless the options say otherwise.
pub const HISTORY_BYTES_DEFAULT: u64 = 1 << 30;
/// How many open files a launcher needs for itself and for requests.
const OPEN_FILES_BASE: u64 = 64;
/// How many open files it needs for each link: a listener, and both sides of some connections.
const OPEN_FILES_OF_LINK: u64 = 5;
/// How many unread notices are kept; further ones are dropped.
const NOTICES_MAX: usize = 1_024;
/// How many requests are buffered; further ones wait.
const ASKED_MAX: usize = 16;
const READY_POLL_MS: u64 = 15;
/// How much of the launcher's log is shown when it fails to start.
const LOG_LINES_SHOWN: usize = 20;
/// How much of the end of a log is searched for the error that has ended its process.
const LAST_ERROR_BYTES_MAX: u64 = 16 << 10;

/// The options of a cluster.
#[derive(Clone, Debug, Default)]
pub struct UpOptions {
    /// The data directory; it is made if it does not exist.
    pub data_dir: PathBuf,
    /// How many servers. By default as many as before, or [`SERVERS_DEFAULT`].
    pub servers: Option<u64>,
    /// How many agents. By default as many as before, or [`AGENTS_DEFAULT`]. An existing cluster can get more.
    pub agents: Option<u64>,
    /// The image catalogue for the agents. By default the one from before, or none.
    pub images: Option<PathBuf>,
    /// The directory with the configuration and the key of a Ceph cluster. By default the one from before, or none.
    pub ceph: Option<PathBuf>,
    /// The network of the nodes. By default the one from before, or [`NetworkChoice::Auto`].
    pub network: Option<NetworkChoice>,
    /// The images, the addresses and the zones of the nodes.
    pub nodes: NodeOptions,
    /// The `holdfast` program that the processes run. By default the program that calls this.
    pub executable: Option<PathBuf>,
    /// Further arguments for every server.
    pub server_arguments: Vec<OsString>,
    /// Further arguments for every agent.
    pub agent_arguments: Vec<OsString>,
    /// Whether privileged containers may change the machine. The cluster does not remember it.
    pub allows_privileged: bool,
    /// Begin a new cluster in a directory that is a copy, or whose servers have all lost their data.
    pub new_cluster: bool,
    /// The user asserts that a copied directory replaces its original, so it may take the volumes on Ceph.
    pub moved: bool,
    /// How many bytes of their past the servers keep together [default: [`HISTORY_BYTES_DEFAULT`]].
    pub history_bytes: Option<u64>,
}

/// Something that happened in a running cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// A server or agent ended by itself; it is not started again.
    Exited {
        /// Its name.
        name: ProcessName,
        /// Its exit status.
        status: String,
        /// Its log file, which may have the reason.
        log: PathBuf,
    },
    /// A fault began.
    FaultBegan {
        /// The fault.
        fault: Fault,
    },
    /// A fault ended: it was healed, or its time was over.
    FaultEnded {
        /// The fault.
        fault: Fault,
    },
    /// A server or agent that had ended, or was ended by a fault, was started again.
    Restarted {
        /// Its name.
        name: ProcessName,
    },
    /// The cluster is about to be stopped.
    Stopping,
    /// The launcher could not do something.
    Failed {
        /// The failed action and the reason.
        message: String,
    },
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exited { name, status, log } => {
                write!(f, "{name} exited unexpectedly ({status}); its log is {}", log.display())
            }
            Self::FaultBegan { fault } => write!(f, "{}", fault.kind),
            Self::FaultEnded { fault } => f.write_str(&fault.kind.to_string().replacen(" is ", " is no longer ", 1)),
            Self::Restarted { name } => write!(f, "{name} is started again"),
            Self::Stopping => f.write_str("stopping the cluster"),
            Self::Failed { message } => f.write_str(message),
        }
    }
}

/// A cluster that this process launched.
#[derive(Debug)]
pub struct Running {
    file: ClusterFile,
    layout: Layout,
    asked: mpsc::Sender<Asked>,
    notices: mpsc::Receiver<Notice>,
    is_ready: watch::Sender<bool>,
    /// How many servers may end while the others remain a majority.
    spare_servers: usize,
    signals: Signals,
    task: JoinHandle<()>,
}

/// The signals that ask this process to end.
#[derive(Debug)]
struct Signals {
    interrupt: Signal,
    terminate: Signal,
    hangup: Signal,
}

impl Signals {
    fn new() -> anyhow::Result<Self> {
        let listen = |kind| signal(kind).context("listening for signals");
        Ok(Self {
            interrupt: listen(SignalKind::interrupt())?,
            terminate: listen(SignalKind::terminate())?,
            hangup: listen(SignalKind::hangup())?,
        })
    }

    async fn next(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
            _ = self.hangup.recv() => {}
        }
    }
}

impl Running {
    /// The description of the cluster, with the addresses of its servers.
    pub fn cluster(&self) -> &ClusterFile {
        &self.file
    }

    /// The paths in its data directory.
    pub fn layout(&self) -> &Layout {
        &self.layout
    }

    /// Waits until the probe returns true, and reports the cluster as ready from then on.
    ///
    /// It is an error if an agent ends meanwhile, if too many servers end for a majority, or if this process gets a
    /// signal. After an error the cluster still runs, and the caller must call [`Running::down`].
    pub async fn wait_ready(&mut self, mut probe: impl AsyncFnMut() -> bool, within_ms: u64) -> anyhow::Result<()> {
        let deadline = Instant::now() + Duration::from_millis(within_ms);
        let poll = Duration::from_millis(READY_POLL_MS);
        let mut ended_servers = BTreeSet::new();
        loop {
            let probing = async {
                let is_ready = probe().await;
                if !is_ready {
                    tokio::time::sleep(poll).await;
                }
                is_ready
            };
            tokio::select! {
                notice = self.notices.recv() => match notice {
                    None => return Err(Refused::new("the cluster was stopped before it was ready").into()),
                    // A minority of the servers may end, for example because of damaged data.
                    Some(Notice::Exited { name: name @ ProcessName::Server(_), .. })
                        if ended_servers.contains(&name) || ended_servers.len() < self.spare_servers =>
                    {
                        ended_servers.insert(name);
                    }
                    Some(Notice::Exited { name, status, log }) => {
                        return Err(Refused::new(format!("{name} exited before the cluster was ready ({status}){}", last_error(&log)))
                            .hint(format!("tail {}", log.display()))
                            .into());
                    }
                    Some(
                        Notice::FaultBegan { .. }
                        | Notice::FaultEnded { .. }
                        | Notice::Restarted { .. }
                        | Notice::Stopping
                        | Notice::Failed { .. },
                    ) => {}
                },
                is_ready = probing => if is_ready {
                    self.is_ready.send_replace(true);
                    return Ok(());
                },
                () = self.signals.next() => return Err(Refused::new("interrupted").into()),
                () = tokio::time::sleep_until(deadline) => {
                    let first = self.file.servers.keys().next().copied().unwrap_or(1);
                    return Err(Refused::new(format!("the cluster is not ready after {within_ms} ms"))
                        .hint(format!("tail {}", self.layout.log(ProcessName::Server(first)).display()))
                        .into());
                }
            }
        }
    }

    /// The next notice; `None` after the cluster was stopped.
    pub async fn next_notice(&mut self) -> Option<Notice> {
        self.notices.recv().await
    }

    /// Sends a request to the launcher, as [`Control::ask`] does from another process.
    pub async fn ask(&self, request: Request) -> anyhow::Result<Response> {
        let (answer, answered) = oneshot::channel();
        let gone = "the cluster is already stopped";
        self.asked
            .send(Asked { request, by: String::new(), client: Client::InProcess, answer })
            .await
            .map_err(|_| Refused::new(gone))?;
        match answered.await.map_err(|_| Refused::new(gone))? {
            Response::Refused { message, hint } => Err(Refused { message, hint }.into()),
            answer => Ok(answer),
        }
    }

    /// Reports notices until the cluster is stopped, by `down` or by a signal to this process.
    pub async fn supervise(mut self, mut report: impl FnMut(&Notice)) -> anyhow::Result<()> {
        loop {
            tokio::select! {
                notice = self.notices.recv() => match notice {
                    Some(notice) => report(&notice),
                    None => return self.task.await.context("the launcher failed"),
                },
                () = self.signals.next() => {
                    report(&Notice::Stopping);
                    return self.down(false).await;
                }
            }
        }
    }

    /// Ends the launcher as SIGKILL would: it writes nothing, and every process runs on.
    #[cfg(test)]
    pub(crate) async fn abort(self) {
        self.task.abort();
        let _ = self.task.await;
    }

    /// Stops the cluster and, with `purge`, removes its data.
    pub async fn down(self, purge: bool) -> anyhow::Result<()> {
        self.ask(Request::Down { purge }).await?;
        self.task.await.context("the launcher failed")
    }
}

/// Receives a line for each step of a start.
type Progress<'a> = Box<dyn FnMut(&str) + Send + 'a>;

/// Starts the cluster of a data directory, with the launcher in this process.
///
/// Returns when every process is started; see [`Running::wait_ready`]. The Tokio runtime of the caller must run as long
/// as the cluster.
pub async fn up(options: UpOptions, mut progress: impl FnMut(&str) + Send) -> anyhow::Result<Running> {
    if options.moved {
        let (layout, _lock) = open(&options)?;
        mark_subvolumes(&layout, &options, &mut progress).await?;
    }
    launch(options, progress).await
}

/// The part of [`up()`] that the launcher of [`up_detached`] runs. The marks on the subvolumes of a moved copy come before it, because
/// the time for a start is limited, and theirs grows with the number of volumes.
pub async fn launch(options: UpOptions, progress: impl FnMut(&str) + Send) -> anyhow::Result<Running> {
    launch_boxed(options, Box::new(progress)).await
}

fn launch_boxed(options: UpOptions, mut progress: Progress<'_>) -> BoxFuture<'_, anyhow::Result<Running>> {
    Box::pin(async move {
        // From here on, a signal does not end this process at once, so no half-started cluster is left behind.
        let signals = Signals::new()?;
        let (layout, lock) = open(&options)?;
        if let Some(file) = copy_to_take_over(&layout, &options)? {
            take_over(&layout, file).await?;
        }
        let lost_servers = check_data(&layout, &options, &mut progress).await?;
        netns::announce(&layout, &options, &mut progress)?;
        let mut held_ports = BTreeMap::new();
        let mut file = prepare(&layout, &options, &mut held_ports, &mut progress).await?;
        let access = open_access(&layout, &file).await?;
        let executable = match &options.executable {
            Some(executable) => executable.clone(),
            None => std::env::current_exe().context("finding the path of this program")?,
        };
        let pod_networks = network_choice::choose(&layout, &mut file, &options, &executable).await?;
        let (notice_sender, notices) = mpsc::channel(NOTICES_MAX);
        let (is_ready, is_ready_seen) = watch::channel(false);
        let spare_servers = ((file.servers.len() - 1) / 2).saturating_sub(lost_servers.len());
        let mut launcher = Launcher::new(Parts {
            layout: layout.clone(),
            _lock: lock,
            file,
            access,
            executable,
            server_arguments: options.server_arguments,
            history_bytes: options.history_bytes.unwrap_or(HISTORY_BYTES_DEFAULT),
            agent_arguments: options.agent_arguments,
            allows_privileged: options.allows_privileged,
            lost_servers,
            held_ports,
            pod_networks,
            notices: notice_sender,
            is_ready: is_ready_seen,
        })
        .await
        // If this fails too, the first error matters more.
        .inspect_err(|_| drop(stop::end_network_daemon(&layout)))?;
        let (asked, to_answer) = mpsc::channel(ASKED_MAX);
        let control = ControlSocket::listen(launcher.layout(), &launcher.file().control_socket, asked.clone())?;
        for name in launcher.startable() {
            progress(&format!("starting {name}"));
            if let Err(error) = launcher.start(name) {
                launcher.abandon().await;
                control.finish().await;
                return Err(error.context(format!("starting {name}")));
            }
        }
        let file = launcher.file().clone();
        let task = tokio::spawn(launcher.run(to_answer, control));
        Ok(Running { file, layout, asked, notices, is_ready, spare_servers, signals, task })
    })
}

/// Reads or makes the authority of a cluster whose servers do not run.
async fn open_access(layout: &Layout, file: &ClusterFile) -> anyhow::Result<Access> {
    let (layout, file) = (layout.clone(), file.clone());
    tokio::task::spawn_blocking(move || Access::open(&layout, &file)).await?
}

/// Starts the cluster with a launcher in a process of its own, which outlives this one, and waits until it is ready.
pub async fn up_detached(
    options: UpOptions,
    progress: impl FnMut(&str) + Send,
    within_ms: u64,
) -> anyhow::Result<Status> {
    up_detached_boxed(options, Box::new(progress), within_ms).await
}

fn up_detached_boxed(
    options: UpOptions,
    mut progress: Progress<'_>,
    within_ms: u64,
) -> BoxFuture<'_, anyhow::Result<Status>> {
    Box::pin(async move {
        let data_dir = &options.data_dir;
        let (layout, lock) = open(&options)?;
        // Errors are reported here rather than in the launcher's log.
        match copy_to_take_over(&layout, &options)? {
            // A lost server is no news, because the launcher replaces all.
            Some(_) => check_data(&layout, &options, &mut |_| {}).await?,
            None => check_data(&layout, &options, &mut progress).await?,
        };
        netns::announce(&layout, &options, &mut progress)?;
        mark_subvolumes(&layout, &options, &mut progress).await?;
        drop(lock);
        let executable = match &options.executable {
            Some(executable) => executable.clone(),
            None => std::env::current_exe().context("finding the path of this program")?,
        };
        let log = layout.launcher_log();
        let said_before = fs::metadata(&log).map_or(0, |metadata| metadata.len());
        progress("starting the launcher");
        let arguments = process::launcher_arguments(&layout, &options);
        let (mut child, launcher) = process::spawn(&executable, &arguments, &log, Stdio::null(), false)?;
        progress("waiting for the servers and the nodes");
        let deadline = Instant::now() + Duration::from_millis(within_ms);
        loop {
            if let Some(status) = child.try_wait().context("waiting for the launcher")? {
                // Another launcher may have been faster. It writes to the same log.
                layout.try_lock()?.ok_or_else(|| runs_already(data_dir))?;
                if status.code().is_none() {
                    // A signal has left it no time to stop its processes.
                    stop_starting(&layout, child).await?;
                }
                return Err(Refused::new(format!("the launcher exited ({status}){}", last_lines(&log, said_before)))
                    .hint(format!("tail {}", log.display()))
                    .into());
            }
            if let Some(status) = ready_status(data_dir).await.filter(|status| status.launcher == launcher) {
                return Ok(status);
            }
            if deadline <= Instant::now() {
                progress("stopping the cluster");
                stop_starting(&layout, child).await?;
                let text = format!("the cluster was not ready after {within_ms} ms, and is stopped");
                return Err(Refused::new(text).hint(format!("its logs are in {}", layout.logs().display())).into());
            }
            tokio::time::sleep(Duration::from_millis(READY_POLL_MS)).await;
        }
    })
}

/// Ends a launcher that has not become ready, and everything that it has started.
async fn stop_starting(layout: &Layout, mut launcher: tokio::process::Child) -> anyhow::Result<()> {
    // It may hang, or be in the middle of stopping the cluster itself.
    if launcher.id().is_some() {
        launcher.kill().await.context("ending the launcher")?;
    }
    if layout.cluster_file().exists() {
        stop::down(layout.root(), false).await.map(drop)
    } else {
        stop::end_network_daemon(layout)
    }
}

/// Opens the data directory, which is made if it does not exist, and takes the lock of its launcher.
fn open(options: &UpOptions) -> anyhow::Result<(Layout, DirLock)> {
    let data_dir = &options.data_dir;
    boolean_variable(HOST_PROGRAMS_VARIABLE)?;
    check_directory(data_dir, options.new_cluster)?;
    if options.moved && !data_dir.join(api::cluster_file::NAME).exists() {
        return Err(Refused::new(format!("no cluster found in {}: --moved is for a copy", data_dir.display())).into());
    }
    let layout = Layout::create(data_dir).with_context(|| format!("creating {}", data_dir.display()))?;
    let lock = layout.try_lock()?.ok_or_else(|| runs_already(data_dir))?;
    Ok((layout, lock))
}

/// Begins a new cluster if that is wanted, and returns the servers that have lost their data. Refuses to start a cluster
/// whose servers have lost too much.
async fn check_data(
    layout: &Layout,
    options: &UpOptions,
    progress: &mut impl FnMut(&str),
) -> anyhow::Result<BTreeSet<u64>> {
    if options.new_cluster {
        new_cluster::begin(layout, progress).await?;
    } else if let Some(file) = ClusterFile::read(layout)? {
        if !options.moved {
            new_cluster::refuse_copy_on_ceph(layout, &file)?;
        }
        new_cluster::refuse_original_of_running(layout, &file)?;
        refuse_outdated_processes(layout, &file)?;
    }
    data_loss::find_lost_servers(layout, progress).await
}

/// Refuses to take over a cluster in which a server or an agent of a version before 0.6.0 still runs.
fn refuse_outdated_processes(layout: &Layout, file: &ClusterFile) -> anyhow::Result<()> {
    if file.host_boot_id != processes::boot_id()? {
        return Ok(());
    }
    for (name, &process) in &file.processes {
        if let Some(version) = process::outdated_version(process) {
            let text = format!(
                "{name} still runs version {version}, and only a cluster of 0.6.0 or later can be upgraded while it runs"
            );
            let hint = format!(
                "stop all with the old program (holdfast down --data-dir {}), replace the program, and start again",
                shell_word(layout.root())
            );
            return Err(Refused::new(text).hint(hint).into());
        }
    }
    Ok(())
}

/// The description of a copy that is to take the volumes on Ceph.
fn copy_to_take_over(layout: &Layout, options: &UpOptions) -> anyhow::Result<Option<ClusterFile>> {
    let file = if options.moved { ClusterFile::read(layout)? } else { None };
    Ok(file.filter(|file| file.ceph.is_some() && file.copied_from(layout).is_some()))
}

/// Makes such a copy the owner of its subvolumes.
async fn mark_subvolumes(layout: &Layout, options: &UpOptions, progress: &mut impl FnMut(&str)) -> anyhow::Result<()> {
    let Some(file) = copy_to_take_over(layout, options)? else { return Ok(()) };
    let Some(ceph) = options.ceph.clone().or_else(|| file.ceph.clone()) else { return Ok(()) };
    progress("taking over the subvolumes in Ceph");
    let layout = layout.clone();
    if let Some(warning) =
        tokio::task::spawn_blocking(move || crate::subvolume_owner::mark(&layout, &file, &ceph)).await??
    {
        progress(&warning);
    }
    Ok(())
}

/// Gives such a copy new servers. It stays a copy until its launcher writes the description, so after an earlier failure
/// `down --purge` still spares the volumes.
async fn take_over(layout: &Layout, mut file: ClusterFile) -> anyhow::Result<()> {
    let layout = layout.clone();
    tokio::task::spawn_blocking(move || recovery::take_over(&layout, &mut file)).await?
}

/// Whether a launcher runs the cluster of a data directory, which must not belong to another user. A cluster that root has
/// started with `sudo` counts as one of the user who typed that.
pub fn is_running(data_dir: &Path) -> anyhow::Result<bool> {
    if Control::is_open_to_user(data_dir) {
        return Ok(true);
    }
    check_directory(data_dir, false)?;
    match Layout::open(data_dir) {
        Ok(layout) if layout.cluster_file().exists() => Ok(layout.try_lock()?.is_none()),
        // There is no cluster, or its first start has only begun.
        Ok(_) | Err(_) => Ok(false),
    }
}

/// Waits until the running cluster of a data directory is ready: another process may only just have started it.
pub async fn status_when_ready(data_dir: &Path, within_ms: u64) -> anyhow::Result<Status> {
    let deadline = Instant::now() + Duration::from_millis(within_ms);
    loop {
        if let Some(status) = ready_status(data_dir).await {
            return Ok(status);
        }
        if !is_running(data_dir)? {
            let text = format!("the cluster in {} was stopped before it was ready", data_dir.display());
            return Err(Refused::new(text).hint("repeat the command: it starts the cluster again").into());
        }
        if deadline <= Instant::now() {
            let text =
                format!("the cluster is not ready after {within_ms} ms; the command that has started it still waits");
            return Err(Refused::new(text).hint(format!("holdfast down --data-dir {}", shell_word(data_dir))).into());
        }
        tokio::time::sleep(Duration::from_millis(READY_POLL_MS)).await;
    }
}

/// The state of a cluster that is ready. `None` also if its launcher has not opened its socket yet.
async fn ready_status(data_dir: &Path) -> Option<Status> {
    let mut control = Control::connect(data_dir).await.ok()?;
    control.status().await.ok().filter(|status| status.is_ready)
}

/// Describes the cluster to start: a new one, or the existing one, after ending the servers and agents that its last
/// launcher may have left. Their ports are held before they end, where that is possible.
async fn prepare(
    layout: &Layout,
    options: &UpOptions,
    held_ports: &mut BTreeMap<u64, HeldPort>,
    progress: &mut impl FnMut(&str),
) -> anyhow::Result<ClusterFile> {
    let existing = ClusterFile::read(layout)?;
    let is_new = existing.is_none();
    let mut file = match existing {
        Some(file) => file,
        None => ClusterFile::new(layout)?,
    };
    choose_size(layout, &mut file, options, is_new)?;
    check_open_files(&file)?;
    if is_new {
        let root = layout.root().to_owned();
        if tokio::task::spawn_blocking(move || stop::end_orphans(&root)).await?? {
            progress("stopped the processes of an old cluster whose data directory was removed");
        }
    }
    if let Some(ceph) = &options.ceph {
        file.ceph = Some(fs::canonicalize(ceph).with_context(|| format!("reading {}", ceph.display()))?);
    }
    if let Some(ceph) = &file.ceph {
        CephDriver::check_machine(ceph).map_err(|reason| Refused::new(format!("--ceph cannot be used: {reason}")))?;
    }
    if let Some(images) = &options.images {
        let found = fs::canonicalize(images).with_context(|| format!("reading {}", images.display()))?;
        file.images = Some(found);
    }
    if !is_new {
        progress("stopping the servers and agents that an earlier launcher left");
        let with_port = file.servers.iter().filter(|(_, address)| address.port() != 0);
        held_ports.extend(with_port.filter_map(|(&id, &address)| Some((id, HeldPort::beside(address).ok()?))));
        let layout = layout.clone();
        // Pods may run on under the same boot id. Their new agents will adopt them.
        file = tokio::task::spawn_blocking(move || stop::end_servers_and_agents(&layout, &mut file).map(|()| file))
            .await??;
        let host_boot_id = processes::boot_id()?;
        if file.host_boot_id != host_boot_id {
            // The host was rebooted, so no process of any node is left.
            file.reboot_nodes()?;
            file.host_boot_id = host_boot_id;
        }
    }
    file.move_to(layout)?;
    Ok(file)
}

/// Refuses to mix the files of a new cluster with those of the user: `down --purge` could not tell them apart.
fn check_free(layout: &Layout) -> anyhow::Result<()> {
    if neighbours::is_half_removed(layout) {
        let text = format!(
            "{} has files that the pods of a removed cluster have made as other users",
            layout.root().display()
        );
        return Err(Refused::new(text)
            .hint(format!("holdfast down --purge --data-dir {}", shell_word(layout.root())))
            .into());
    }
    if let Some(owner) = layout.other_owner() {
        let root = shell_word(layout.root());
        return Err(Refused::new(format!("{root} has the data of {owner}, and is not the directory of a local cluster"))
            .hint(format!(
                "choose another --data-dir. A backup that is restored here runs with `holdfast server --listen HOST:PORT --data-dir {root}`; \
                 for a local cluster, restore it into the directory of a stopped one"
            ))
            .into());
    }
    layout.claimed_entries().iter().try_for_each(|path| neighbours::check_vacant(path))?;
    for directory in layout.shared_directories() {
        // A directory that does not exist is free.
        let Ok(mut entries) = fs::read_dir(&directory) else { continue };
        // These may be left by a start that failed early.
        let logs = [layout.launcher_log(), layout.network_log()];
        if let Some(entry) = entries.find_map(|entry| entry.ok().filter(|entry| !logs.contains(&entry.path()))) {
            let path = entry.path();
            return Err(Refused::new(format!("{} does not belong to a cluster", path.display()))
                .hint(format!("choose another --data-dir: a new cluster needs {} for itself", directory.display()))
                .into());
        }
    }
    Ok(())
}

/// Refuses a cluster of another user, whose pods would leave files that its owner could not remove, and a copy of another
/// directory. With `new_cluster`, a copy is accepted, and a directory without a cluster is refused.
pub(crate) fn check_directory(data_dir: &Path, new_cluster: bool) -> anyhow::Result<()> {
    // A directory that cannot be read is reported when it is used.
    let Ok(layout) = Layout::open(data_dir) else {
        return if new_cluster { Err(new_cluster::refusal_of_none(data_dir).into()) } else { Ok(()) };
    };
    let own = rustix::process::geteuid().as_raw();
    let owner = fs::metadata(layout.cluster_file()).ok().map(|metadata| metadata.uid());
    if let Some(owner) = owner.filter(|owner| *owner != own) {
        let text = access::belongs_to(data_dir, owner);
        let takeover = format!("chown -R {own} {}", shell_word(data_dir));
        return Err(Refused::new(text)
            .hint(format!("run this as user {owner}, or take the cluster over: {takeover}"))
            .into());
    }
    if new_cluster {
        let found = ClusterFile::read_with_original(&layout)?;
        return found.map(drop).ok_or_else(|| new_cluster::refusal_of_none(data_dir).into());
    }
    match ClusterFile::read(&layout)? {
        Some(_) => Ok(()),
        None => check_free(&layout),
    }
}

/// Refuses a cluster that needs more open files than this process may have. Its launcher would hang, because it could
/// not accept requests.
pub(crate) fn check_open_files(file: &ClusterFile) -> Result<(), Refused> {
    let wanted = OPEN_FILES_BASE + OPEN_FILES_OF_LINK * (file.names().len() * file.servers.len()) as u64;
    match rustix::process::getrlimit(rustix::process::Resource::Nofile).current {
        Some(allowed) if allowed < wanted => {
            let text = format!("a cluster of this size needs {wanted} open files, and the limit is {allowed}");
            Err(Refused::new(text).hint(format!("raise the limit: ulimit -n {wanted}")))
        }
        _ => Ok(()),
    }
}

fn choose_size(layout: &Layout, file: &mut ClusterFile, options: &UpOptions, is_new: bool) -> anyhow::Result<()> {
    let (old_servers, old_agents) = (file.server_count(), file.nodes.len() as u64);
    let servers = options.servers.unwrap_or(if is_new { SERVERS_DEFAULT } else { old_servers });
    let agents = options.agents.unwrap_or(if is_new { AGENTS_DEFAULT } else { old_agents });
    if !(1..=SERVERS_MAX as u64).contains(&servers) || AGENTS_MAX < agents {
        return Err(Refused::new(format!(
            "expected 1 to {SERVERS_MAX} servers and at most {AGENTS_MAX} nodes, not {servers} and {agents}"
        ))
        .into());
    }
    if !is_new && (servers != old_servers || agents < old_agents) {
        let data_dir = options.data_dir.display();
        return Err(Refused::new(format!(
            "the cluster in {data_dir} has {old_servers} servers and {old_agents} agents: `up` can only add agents"
        ))
        .hint("to add a server, start the cluster, then: holdfast member add")
        .into());
    }
    if is_new {
        file.servers.extend((1..=servers).map(|id| (id, ANY_PORT)));
    }
    let present: BTreeSet<ProcessName> = file.nodes.keys().copied().collect();
    for name in (1..=agents).map(ProcessName::Node).filter(|name| !present.contains(name)) {
        neighbours::check_vacant(&layout.process_dir(name))?;
        file.add_node(name)?;
    }
    Ok(())
}

fn runs_already(data_dir: &Path) -> Refused {
    let text = format!("a cluster is already running in {}", data_dir.display());
    let data_dir = shell_word(data_dir);
    Refused::new(text)
        .hint(format!("holdfast status --cluster {data_dir}; to stop it: holdfast down --data-dir {data_dir}"))
}

/// The error with which a process has ended its log, after a colon; empty if the log ends otherwise.
fn last_error(log: &Path) -> String {
    let end = last_lines(log, fs::metadata(log).map_or(0, |found| found.len().saturating_sub(LAST_ERROR_BYTES_MAX)));
    let error = end.lines().next_back().and_then(|line| line.trim().strip_prefix("error: "));
    error.map(|error| format!(": {error}")).unwrap_or_default()
}

/// The last lines of a log after its first `offset` bytes, each after a line break.
#[must_use]
pub fn last_lines(log: &Path, offset: u64) -> String {
    let bytes = fs::read(log).unwrap_or_default();
    let new = bytes.get(usize::try_from(offset).unwrap_or(usize::MAX)..).unwrap_or_default();
    let text = String::from_utf8_lossy(new);
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..].iter().map(|line| format!("\n  {line}")).collect()
}
