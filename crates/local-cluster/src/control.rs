//! Requests to a running launcher and its answers, each a line of JSON over a socket in the data directory.
//! The launcher carries them out.

use std::fs::{self, Permissions};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _, chown};
use std::os::unix::net::UnixStream as BlockingStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use container_runtime::processes::Identity;
use faults::{Direction, Effect, Endpoint, Fault, FaultKind, Injection, ProcessName, Resolve};
use pod_network::directory::Forward;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use crate::kubeconfig::Credentials;
use crate::layout::{ClusterFile, Layout};
use crate::{Refused, access, shell_word};

/// A longer request closes the connection.
const REQUEST_BYTES_MAX: u64 = 64 * 1024;
/// Further connections wait until another one is closed.
const CONNECTIONS_MAX: usize = 64;
/// How long an answer may take: restarting a node waits for every process of its pods.
const ANSWER_MS_MAX: u64 = 20_000;
/// How long the last answers may take to be written when the launcher ends.
const FAREWELL_MS_MAX: u64 = 500;
/// The pause after a failure to accept a connection, which would repeat at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A request to the launcher. During an upgrade from 0.6.0, either side may be of that version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "ask", rename_all = "snake_case")]
pub enum Request {
    /// Asks for the state of every process.
    Status,
    /// Asks for the active faults.
    List,
    /// Asks how this machine reaches the ports of a pod.
    Forwards {
        /// The address of the pod.
        pod: Ipv4Addr,
    },
    /// Cuts links of the target. Without `from`, a node is cut from all servers, and a server from all servers and
    /// nodes.
    Partition {
        /// The process or pod whose links are meant.
        target: Endpoint,
        /// Only the links to these; empty means all.
        #[serde(default)]
        from: Vec<Endpoint>,
        /// The direction, seen from the target.
        #[serde(default)]
        direction: Direction,
        /// Heals by itself after this time.
        #[serde(default)]
        for_ms: Option<u64>,
    },
    /// Slows links of the target down. An earlier delay of the same links ends.
    Delay {
        /// The process or pod whose links are meant.
        target: Endpoint,
        /// Only the links to these; empty means all.
        #[serde(default)]
        from: Vec<Endpoint>,
        /// The direction, seen from the target.
        #[serde(default)]
        direction: Direction,
        /// How much later everything arrives.
        delay_ms: u64,
        /// By how much each delay may be shorter or longer.
        #[serde(default)]
        jitter_ms: u64,
        /// Heals by itself after this time.
        #[serde(default)]
        for_ms: Option<u64>,
    },
    /// Makes links of the target lose packets. An earlier loss of the same links ends.
    Loss {
        /// The process or pod whose links are meant.
        target: Endpoint,
        /// Only the links to these; empty means all.
        from: Vec<Endpoint>,
        /// The direction, seen from the target.
        direction: Direction,
        /// The share of lost packets, in thousandths.
        permille: u32,
        /// Heals by itself after this time.
        for_ms: Option<u64>,
    },
    /// Begins a fault of any kind.
    Begin {
        /// The fault.
        fault: FaultKind,
        /// It ends by itself after this time.
        for_ms: Option<u64>,
    },
    /// Kills containers, which restart at once.
    CrashWithoutBackoff {
        /// The pod.
        target: Endpoint,
        /// Only this container.
        container: Option<String>,
    },
    /// A power loss that keeps some unsynced sectors.
    TornPowerLoss {
        /// The nodes.
        targets: Vec<ProcessName>,
        /// They are started again after this time; without one, at once.
        for_ms: Option<u64>,
        /// It chooses the sectors.
        seed: u64,
    },
    /// Lets nodes lose power, all at the same moment.
    PowerLoss {
        /// The nodes.
        targets: Vec<ProcessName>,
        /// They are started again after this time; without one, at once.
        for_ms: Option<u64>,
    },
    /// Ends the faults that do not stop a process: those of the target, or all.
    Heal {
        /// The process, or all.
        #[serde(default)]
        target: Option<Endpoint>,
    },
    /// Ends a single fault: a partition, a delay or a pause.
    End {
        /// Its number in the list of faults.
        id: u64,
    },
    /// Kills the server or agent. Pods run on.
    Kill {
        /// The process.
        target: ProcessName,
    },
    /// Tells the agent of a node that its machine is shut down. The agent ends its pods, and then itself.
    Shutdown {
        /// The process.
        target: ProcessName,
    },
    /// Starts the server or agent, or restarts it.
    Restart {
        /// The process.
        target: ProcessName,
        /// Like a reboot of the node: every process of its pods is killed, then it gets a new boot id.
        #[serde(default)]
        new_boot: bool,
    },
    /// Pauses the server or agent.
    Pause {
        /// The process.
        target: ProcessName,
        /// Resumes by itself after this time.
        #[serde(default)]
        for_ms: Option<u64>,
    },
    /// Resumes a paused server or agent.
    Resume {
        /// The process.
        target: ProcessName,
    },
    /// Resumes a paused pod.
    ResumePod {
        /// The pod.
        target: Endpoint,
    },
    /// Ends the faults of a service account.
    HealAccount {
        /// `NAMESPACE/NAME`.
        account: String,
    },
    /// Ends all faults, except that killed processes are not restarted.
    Clear,
    /// Starts a new server, which asks the others to add it.
    AddServer,
    /// Starts the agent of a new node, which registers itself.
    AddNode,
    /// Stops a server that was removed from the control plane, and forgets it.
    RemoveServer {
        /// The process.
        target: ProcessName,
    },
    /// Writes the kubeconfig in the data directory.
    WriteKubeconfig {
        /// Its certificates and its token.
        credentials: Credentials,
    },
    /// Stops the cluster.
    Down {
        /// Removes its data as well.
        #[serde(default)]
        purge: bool,
    },
}

impl Request {
    /// The requests that a command stands for.
    pub fn of_injection(
        injection: &Injection,
        namespace: &str,
        resolve: &mut Resolve<'_>,
    ) -> Result<Vec<Self>, faults::Error> {
        let for_ms = injection.for_ms();
        let request = |effect| match effect {
            Effect::Begin(fault) => Self::begin(fault, for_ms),
            Effect::PowerLoss { nodes, torn_seed: None } => Self::PowerLoss { targets: nodes, for_ms },
            Effect::PowerLoss { nodes, torn_seed: Some(seed) } => Self::TornPowerLoss { targets: nodes, for_ms, seed },
            Effect::Heal(target) => Self::Heal { target },
            Effect::HealAccount(account) => Self::HealAccount { account },
            Effect::End(id) => Self::End { id },
            Effect::Resume(Endpoint::Process(target)) => Self::Resume { target },
            Effect::Resume(target) => Self::ResumePod { target },
            Effect::Clear => Self::Clear,
        };
        Ok(injection.effects(namespace, resolve)?.into_iter().map(request).collect())
    }

    /// The request that begins a fault.
    pub fn begin(fault: FaultKind, for_ms: Option<u64>) -> Self {
        match (fault, for_ms) {
            (FaultKind::Partition { target, from, direction }, _) => {
                Self::Partition { target, from, direction, for_ms }
            }
            (FaultKind::Delay { target, from, direction, delay_ms, jitter_ms }, _) => {
                Self::Delay { target, from, direction, delay_ms, jitter_ms, for_ms }
            }
            (FaultKind::Pause { target }, _) => Self::Pause { target, for_ms },
            (FaultKind::Kill { target }, None) => Self::Kill { target },
            (FaultKind::Shutdown { target }, None) => Self::Shutdown { target },
            (FaultKind::Restart { target, new_boot }, _) => Self::Restart { target, new_boot },
            (FaultKind::Crash { target, container, no_backoff: true }, _) => {
                Self::CrashWithoutBackoff { target, container }
            }
            // Its time is that without power, and not that of the wait.
            (fault @ FaultKind::PowerLossAfter { .. }, _) => Self::Begin { fault, for_ms: None },
            (fault, _) => Self::Begin { fault, for_ms },
        }
    }

    /// The fault that this request begins, and its duration.
    pub fn fault(&self) -> Option<(FaultKind, Option<u64>)> {
        Some(match self.clone() {
            Self::Partition { target, from, direction, for_ms } => {
                (FaultKind::Partition { target, from, direction }, for_ms)
            }
            Self::Delay { target, from, direction, delay_ms, jitter_ms, for_ms } => {
                (FaultKind::Delay { target, from, direction, delay_ms, jitter_ms }, for_ms)
            }
            Self::Loss { target, from, direction, permille, for_ms } => {
                (FaultKind::Loss { target, from, direction, permille }, for_ms)
            }
            Self::Begin { fault, for_ms } => (fault, for_ms),
            Self::CrashWithoutBackoff { target, container } => {
                (FaultKind::Crash { target, container, no_backoff: true }, None)
            }
            Self::Pause { target, for_ms } => (FaultKind::Pause { target }, for_ms),
            Self::Kill { target } => (FaultKind::Kill { target }, None),
            Self::Shutdown { target } => (FaultKind::Shutdown { target }, None),
            Self::Restart { target, new_boot } => (FaultKind::Restart { target, new_boot }, None),
            _ => return None,
        })
    }

    /// Whether this request begins one fault or several.
    pub(crate) fn begins_fault(&self) -> bool {
        self.fault().is_some() || matches!(self, Self::PowerLoss { .. } | Self::TornPowerLoss { .. })
    }

    /// All processes and pods of the fault that this request begins.
    pub fn endpoints(&self) -> Vec<Endpoint> {
        self.fault().map(|(kind, _)| kind.endpoints()).unwrap_or_default()
    }
}

/// A line that is sent to the launcher.
#[derive(Serialize, Deserialize)]
struct Signed {
    #[serde(flatten)]
    request: Request,
    /// Who asks, for the list of faults.
    #[serde(default)]
    by: String,
}

/// A response of the launcher.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "answer", rename_all = "snake_case")]
pub enum Response {
    /// The request was carried out.
    Done {
        /// The result, for people.
        message: String,
    },
    /// The answer to [`Request::Status`].
    Status(Box<Status>),
    /// The answer to [`Request::List`], oldest first.
    Faults {
        /// Every active fault.
        faults: Vec<Fault>,
    },
    /// The answer to [`Request::Forwards`].
    Forwards {
        /// `None`: the pod has no network of its own, and is reached directly.
        forwards: Option<Vec<Forward>>,
    },
    /// The answer to [`Request::AddServer`] and [`Request::AddNode`].
    Added {
        /// The new server or node.
        name: ProcessName,
        /// Its log file.
        log: PathBuf,
    },
    /// The request was refused.
    Refused {
        /// The reason.
        message: String,
        /// The next command to try.
        hint: Option<String>,
    },
}

/// The state of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The id of the cluster.
    pub cluster_id: String,
    /// The data directory.
    pub data_dir: PathBuf,
    /// The launcher.
    pub launcher: Identity,
    /// Whether it has become ready since its start.
    pub is_ready: bool,
    /// The servers that have lost their data, were not started, and are still members.
    #[serde(default)]
    pub lost_servers: Vec<ProcessName>,
    /// How many servers have to be added for those that were lost and removed.
    #[serde(default)]
    pub missing_servers: u64,
    /// A sentence about a part of the pods' networks that the machine does not allow.
    #[serde(default)]
    pub network_note: Option<String>,
    /// A sentence about the stable port, if the launcher had to take another one.
    #[serde(default)]
    pub port_note: Option<String>,
    /// Servers, then agents.
    pub processes: Vec<ProcessStatus>,
    /// Every active fault, oldest first.
    pub faults: Vec<Fault>,
}

impl Status {
    /// The processes that ended by themselves.
    pub fn ended(&self) -> impl Iterator<Item = &ProcessStatus> {
        self.processes.iter().filter(|process| process.state == ProcessState::Exited)
    }
}

/// The state of one process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessStatus {
    /// Its name.
    pub name: ProcessName,
    /// Its state.
    pub state: ProcessState,
    /// The process, if it runs.
    pub process: Option<Identity>,
    /// The exit status, if it has ended.
    pub exit_status: Option<String>,
    /// A server's own address, for clients.
    pub address: Option<SocketAddr>,
    /// The address of its metrics.
    #[serde(default)]
    pub metrics: Option<SocketAddr>,
    /// A node's boot id.
    pub boot_id: Option<String>,
    /// Its log file.
    pub log: PathBuf,
}

impl ProcessStatus {
    /// How the last process ended, for people.
    pub fn ending(&self) -> &str {
        self.exit_status.as_deref().unwrap_or("exit status unknown")
    }
}

/// The states of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProcessState {
    /// It runs.
    Running,
    /// A fault has paused it.
    Paused,
    /// A fault has ended it.
    Killed,
    /// It ended by itself.
    Exited,
}

/// A connection to a running launcher.
#[derive(Debug)]
pub struct Control {
    path: PathBuf,
    /// `None` after a request without a reply, because a late reply would be taken for that of the next request.
    stream: Option<BufReader<UnixStream>>,
    by: String,
}

impl Control {
    /// Connects to the launcher of a data directory.
    pub async fn connect(data_dir: &Path) -> anyhow::Result<Self> {
        let absent = || {
            Refused::new(format!("no cluster is running in {}", data_dir.display()))
                .hint(format!("holdfast up --data-dir {}", shell_word(data_dir)))
        };
        let layout = Layout::open(data_dir).map_err(|_| absent())?;
        let file = ClusterFile::read(&layout)?.ok_or_else(absent)?;
        if file.own_control_socket(&layout).is_none() && file.launcher.is_some_and(Identity::is_alive) {
            let renamed = Refused::new(format!("{} was renamed while its cluster ran", data_dir.display()));
            return Err(renamed.hint(format!("holdfast down --data-dir {}", shell_word(data_dir))).into());
        }
        Self::connect_to(&layout, &file).await.map_err(|error| match access::refusal_of_stranger(&layout) {
            Some(refused) if is_forbidden(&error) => refused.into(),
            _ => error.context(absent()),
        })
    }

    /// Whether a launcher of root runs in a data directory, and accepts requests of this user, who typed `sudo`.
    pub(crate) fn is_open_to_user(data_dir: &Path) -> bool {
        let open = || {
            let layout = Layout::open(data_dir).ok()?;
            access::refusal_of_stranger(&layout)?;
            let file = ClusterFile::read(&layout).ok()??;
            BlockingStream::connect(file.own_control_socket(&layout)?).ok()
        };
        open().is_some()
    }

    pub(crate) async fn connect_to(layout: &Layout, file: &ClusterFile) -> anyhow::Result<Self> {
        let path = file.own_control_socket(layout).context("the directory was moved since its cluster was started")?;
        Ok(Self { path: path.to_owned(), stream: Some(open_stream(path).await?), by: String::new() })
    }

    /// Names who asks for the faults of this connection [default: the number of the user].
    #[must_use]
    pub fn by(self, by: impl Into<String>) -> Self {
        Self { by: by.into(), ..self }
    }

    /// Sends a request, and returns the answer. A refusal is an error ([`Refused`]). A timeout closes the connection,
    /// and the next request opens a new one.
    pub async fn ask(&mut self, request: &Request) -> anyhow::Result<Response> {
        match self.ask_within(request, ANSWER_MS_MAX).await? {
            Response::Refused { message, hint } => Err(Refused { message, hint }.into()),
            answer => Ok(answer),
        }
    }

    /// The state of the cluster.
    pub async fn status(&mut self) -> anyhow::Result<Status> {
        match self.ask(&Request::Status).await? {
            Response::Status(status) => Ok(*status),
            other => anyhow::bail!("unexpected reply from the launcher to a status request: {other:?}"),
        }
    }

    pub(crate) async fn ask_within(&mut self, request: &Request, within_ms: u64) -> anyhow::Result<Response> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => open_stream(&self.path).await?,
        };
        let asking = async {
            let mut line = serde_json::to_vec(&Signed { request: request.clone(), by: self.by.clone() })?;
            line.push(b'\n');
            stream.write_all(&line).await?;
            let mut answer = String::new();
            stream.read_line(&mut answer).await?;
            anyhow::ensure!(!answer.is_empty(), "it closed the connection without a reply");
            Ok(serde_json::from_str(&answer)?)
        };
        let within = Duration::from_millis(within_ms);
        let answer = tokio::time::timeout(within, asking).await.unwrap_or_else(|_| {
            // This cancels a fault at once, even if a forked child still has the socket.
            rustix::net::shutdown(stream.get_ref(), rustix::net::Shutdown::Both)?;
            if request.begins_fault() {
                anyhow::bail!("it did not reply in time; the fault is cancelled unless it had begun already");
            }
            anyhow::bail!("it did not reply in time")
        });
        if answer.is_ok() {
            self.stream = Some(stream);
        }
        answer.context("sending a request to the launcher")
    }
}

async fn open_stream(path: &Path) -> anyhow::Result<BufReader<UnixStream>> {
    let stream = UnixStream::connect(path).await.with_context(|| format!("connecting to {}", path.display()))?;
    Ok(BufReader::new(stream))
}

/// Whether this user may not connect to a launcher.
fn is_forbidden(error: &anyhow::Error) -> bool {
    let cause = error.root_cause().downcast_ref::<io::Error>();
    cause.is_some_and(|cause| cause.kind() == io::ErrorKind::PermissionDenied)
}

/// A request, and the channel for its answer.
#[derive(Debug)]
pub(crate) struct Asked {
    pub(crate) request: Request,
    pub(crate) by: String,
    pub(crate) client: Client,
    pub(crate) answer: oneshot::Sender<Response>,
}

/// The sender of a request.
#[derive(Debug)]
pub(crate) enum Client {
    /// The process of the launcher, which waits without a timeout.
    InProcess,
    Socket(OwnedFd),
}

impl Client {
    /// Whether it has closed its connection. This asks the kernel, because the runtime may not have noticed it yet.
    pub(crate) fn has_left(&self) -> io::Result<bool> {
        let Self::Socket(socket) = self else { return Ok(false) };
        let mut sockets = [PollFd::new(socket, PollFlags::empty())];
        rustix::io::retry_on_intr(|| poll(&mut sockets, Some(&Timespec::default())))?;
        Ok(sockets[0].revents().contains(PollFlags::HUP))
    }
}

/// The socket that receives requests, until it is dropped or finished.
#[derive(Debug)]
pub(crate) struct ControlSocket {
    finish: oneshot::Sender<()>,
    task: tokio::task::JoinHandle<()>,
    path: PathBuf,
}

impl ControlSocket {
    /// Listens. The caller must hold the launcher's lock: then an existing socket belongs to a dead launcher, and is
    /// replaced. Root and the user of this process can connect, and the one who typed `sudo`.
    pub(crate) fn listen(layout: &Layout, path: &Path, asked: mpsc::Sender<Asked>) -> anyhow::Result<Self> {
        let bind = || -> io::Result<UnixListener> {
            if let Some(directory) = path.parent().filter(|&directory| directory != layout.root()) {
                make_own(directory)?;
            }
            match fs::remove_file(path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
            let listener = UnixListener::bind(path)?;
            fs::set_permissions(path, Permissions::from_mode(0o600))?;
            if let [_, typed_sudo] = access::trusted_users()[..] {
                chown(path, Some(typed_sudo), None)?;
            }
            Ok(listener)
        };
        let listener = bind().with_context(|| format!("listening on {}", path.display()))?;
        let (finish, finished) = oneshot::channel();
        Ok(Self { finish, task: tokio::spawn(serve(listener, asked, finished)), path: path.to_owned() })
    }

    /// Accepts no more requests, and gives the last answers a little time to be written.
    pub(crate) async fn finish(self) {
        let _ = fs::remove_file(&self.path);
        let _ = self.finish.send(());
        let _ = self.task.await;
    }
}

/// Makes the directory of a socket outside the data directory. Other users could have made it first, so its owner is
/// checked. They can pass, and the socket itself refuses them.
fn make_own(directory: &Path) -> io::Result<()> {
    match fs::DirBuilder::new().mode(0o711).create(directory) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    let metadata = fs::symlink_metadata(directory)?;
    if !metadata.is_dir() || metadata.uid() != rustix::process::geteuid().as_raw() {
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, "the directory belongs to another user"));
    }
    fs::set_permissions(directory, Permissions::from_mode(0o711))
}

async fn serve(listener: UnixListener, asked: mpsc::Sender<Asked>, mut finished: oneshot::Receiver<()>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            _ = &mut finished => break,
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok((stream, _)) => drop(connections.spawn(answer_all(stream, asked.clone()))),
                Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
            },
            Some(_) = connections.join_next() => {}
        }
    }
    drop(listener);
    let last_answers = async { while connections.join_next().await.is_some() {} };
    let _ = tokio::time::timeout(Duration::from_millis(FAREWELL_MS_MAX), last_answers).await;
}

async fn answer_all(stream: UnixStream, asked: mpsc::Sender<Asked>) -> io::Result<()> {
    let caller = stream.peer_cred()?.uid();
    if caller != 0 && !access::trusted_users().contains(&caller) {
        return Ok(());
    }
    let (from, mut to) = stream.into_split();
    let mut from = BufReader::new(from);
    loop {
        let mut line = String::new();
        if (&mut from).take(REQUEST_BYTES_MAX).read_line(&mut line).await? == 0 {
            return Ok(());
        }
        let answer = match serde_json::from_str(&line) {
            Ok(Signed { request, by }) => {
                let (answer, answered) = oneshot::channel();
                let by = if by.is_empty() { format!("user/{caller}") } else { by };
                let client = Client::Socket(to.as_ref().as_fd().try_clone_to_owned()?);
                if asked.send(Asked { request, by, client, answer }).await.is_err() {
                    return Ok(());
                }
                let Ok(answer) = answered.await else { return Ok(()) };
                answer
            }
            Err(error) => Response::Refused { message: format!("invalid request: {error}"), hint: None },
        };
        let mut line = serde_json::to_vec(&answer)?;
        line.push(b'\n');
        to.write_all(&line).await?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crash_without_backoff_has_a_request_of_its_own() {
        let crash = |no_backoff| FaultKind::Crash { target: Endpoint::of_pod("a/b"), container: None, no_backoff };
        for (no_backoff, ask) in [(false, "begin"), (true, "crash_without_backoff")] {
            let sent = serde_json::to_value(Request::begin(crash(no_backoff), None)).unwrap();
            assert_eq!(sent["ask"], ask);
            assert!(!sent.to_string().contains("no_backoff"), "{sent}");
            assert_eq!(serde_json::from_value::<Request>(sent).unwrap().fault(), Some((crash(no_backoff), None)));
        }
    }

    #[tokio::test]
    async fn the_launcher_sees_that_a_request_has_timed_out() {
        let (near, far) = UnixStream::pair().unwrap();
        let mut control = Control { path: PathBuf::new(), stream: Some(BufReader::new(near)), by: String::new() };
        let client = Client::Socket(far.into_std().unwrap().into());
        assert!(!client.has_left().unwrap());
        let error = control.ask_within(&Request::Kill { target: ProcessName::Node(1) }, 1).await.unwrap_err();
        assert!(format!("{error:#}").contains("the fault is cancelled"), "{error:#}");
        assert!(client.has_left().unwrap());
    }

    #[tokio::test]
    async fn a_request_after_a_timeout_gets_its_own_reply() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("socket");
        let listener = UnixListener::bind(&path).unwrap();
        let mut control = Control { path, stream: None, by: String::new() };
        control.ask_within(&Request::Status, 1).await.unwrap_err();

        let (sender, mut requests) = mpsc::channel::<Asked>(1);
        let (_finish, finished) = oneshot::channel();
        tokio::spawn(serve(listener, sender, finished));
        tokio::spawn(async move {
            while let Some(Asked { request, answer, .. }) = requests.recv().await {
                answer.send(Response::Done { message: format!("{request:?}") }).unwrap();
            }
        });
        assert_eq!(control.ask(&Request::List).await.unwrap(), Response::Done { message: "List".to_owned() });
    }
}
