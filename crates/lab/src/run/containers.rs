//! The containers of a local cluster, and commands in them. Neither needs a server or an agent, so no fault is in the way.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Context as _;
use container_runtime::container_dir::{RunFile, ShimFile};
use container_runtime::exec_session::{self, EnvChanges, ExecProcess, ExecSpec, ExecStreams};
use container_runtime::runtime::ContainerRuntime;
use container_runtime::streams::Source;
use fault_hooks::{FACTS, Observation};
use local_cluster::{ClusterFile, Layout};
use tokio::task::block_in_place;
use trace::logs::newest_state;
use trace::objects::Renderer;
use trace::spans::is_of_user;

use super::enter;
use super::objects::Objects;
use crate::scenario::words::{Words, expand};

/// A command that prints more has failed.
pub(super) const OUTPUT_BYTES_MAX: usize = 16 << 20;
/// Of the errors that a command prints, so many of the last bytes are kept.
const ERRORS_BYTES_MAX: usize = 500;
const PAUSED_LOOK_EVERY: Duration = Duration::from_millis(10);

/// Finds the containers that the agents have started.
#[derive(Debug)]
pub(super) struct Containers {
    /// The profile of their cluster.
    pub(super) profile: domain::profile::Profile,
    /// The data directory of their cluster.
    pub(super) dir: PathBuf,
    records: PathBuf,
    boot_id: String,
    way_in: Arc<WayIn>,
    known: Mutex<Known>,
    pub(super) renderer: Renderer,
}

#[derive(Debug, Default)]
struct Known {
    /// The lengths of the records when they were last read.
    lengths: Vec<u64>,
    /// The directories that have been looked at, each with the time of its start.
    seen: BTreeSet<(PathBuf, u64)>,
    all: Vec<Container>,
}

#[derive(Debug)]
struct WayIn {
    runtime: ContainerRuntime,
    /// Empty if pods have no networks of their own.
    network: PathBuf,
}

/// One run of a container.
#[derive(Clone, Debug)]
pub(super) struct Container {
    /// `NAMESPACE/NAME`.
    pub(super) pod: String,
    pub(super) uid: u64,
    pub(super) name: String,
    pub(super) node: String,
    pub(super) since_ms: u64,
    pub(super) dir: PathBuf,
    /// The address of its pod.
    pub(super) address: Option<String>,
    processes: ShimFile,
    way_in: Arc<WayIn>,
}

/// A command in a container. It is killed when this is dropped.
#[derive(Debug)]
pub(super) struct Running(Option<ExecProcess>);

/// What a command has left.
#[derive(Debug)]
pub(super) struct Output {
    pub(super) code: i32,
    pub(super) printed: String,
    pub(super) errors: String,
}

impl Containers {
    pub(super) fn of(dir: &Path) -> anyhow::Result<Self> {
        let layout = Layout::open(dir)?;
        let file = ClusterFile::read(&layout)?;
        let profile = file.as_ref().map(|file| file.profile).unwrap_or_default();
        let has_networks = file.is_some_and(|file| file.pod_networks.is_some());
        let network = if has_networks { layout.network() } else { PathBuf::new() };
        let way_in = WayIn { runtime: ContainerRuntime::for_commands(std::env::current_exe()?)?, network };
        let boot_id = container_runtime::processes::boot_id()?;
        Ok(Self {
            profile,
            dir: dir.to_owned(),
            records: layout.records(),
            boot_id,
            way_in: Arc::new(way_in),
            known: Mutex::default(),
            renderer: Renderer::default(),
        })
    }

    /// All whose files were there at one of these calls, in the order in which they were found.
    pub(super) fn all(&self) -> anyhow::Result<Vec<Container>> {
        let reading = |path: &Path| format!("reading {}", path.display());
        let Known { lengths, seen, all } = &mut *self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let present = fault_hooks::lengths(&self.records, FACTS).with_context(|| reading(&self.records))?;
        if *lengths == present {
            return Ok(all.clone());
        }
        for observation in fault_hooks::read_all(&self.records, FACTS).with_context(|| reading(&self.records))? {
            if let Observation::Started { at_ms, node, pod, uid, container, dir } = observation
                && seen.insert((dir.clone(), at_ms))
                && let Some(processes) = ShimFile::read_of_boot(&dir, &self.boot_id).with_context(|| reading(&dir))?
            {
                let way_in = Arc::clone(&self.way_in);
                let address = RunFile::read(&dir)
                    .with_context(|| reading(&dir))?
                    .and_then(|run| run.variable("POD_IP").map(str::to_owned));
                all.push(Container {
                    pod,
                    uid,
                    name: container,
                    node,
                    since_ms: at_ms,
                    dir,
                    address,
                    processes,
                    way_in,
                });
            }
        }
        *lengths = present;
        Ok(all.clone())
    }

    pub(super) fn have_networks(&self) -> bool {
        !self.way_in.network.as_os_str().is_empty()
    }

    /// The objects of their cluster, from the logs of its servers.
    pub(super) fn objects(&self) -> anyhow::Result<Objects> {
        Ok(Objects::of_state(&*block_in_place(|| newest_state(&self.dir))?, &self.renderer))
    }
}

impl Container {
    pub(super) fn is_alive(&self) -> bool {
        self.processes.container.is_alive()
    }

    /// The file that its first process runs now. `None` if it has ended, or is hidden from this user.
    pub(super) fn program(&self) -> Option<String> {
        let path = std::fs::read_link(format!("/proc/{}/exe", self.processes.container.pid)).ok()?;
        let is_started = std::env::current_exe().is_ok_and(|own| own != path);
        (is_started && self.is_alive()).then(|| path.display().to_string())
    }

    /// Lets its exit count as the first one of its container.
    pub(super) fn reset_back_off(&self) -> anyhow::Result<()> {
        agent::layout::reset_back_off(&self.dir)
            .with_context(|| format!("resetting the back-off in {}", self.dir.display()))
    }

    /// Whether its agent is stopping it for a restart, as after a failed liveness probe.
    pub(super) fn is_restarting(&self) -> anyhow::Result<bool> {
        Ok(self.is_alive()
            && agent::is_restarting(&self.dir).with_context(|| format!("reading {}", self.dir.display()))?)
    }

    /// Whether its log is complete.
    pub(super) fn is_over(&self) -> bool {
        !self.processes.shim.is_alive()
    }

    pub(super) fn is_paused(&self) -> bool {
        self.processes.container.is_paused()
    }

    pub(super) async fn wait_while_paused(&self) {
        while self.is_paused() {
            tokio::time::sleep(PAUSED_LOOK_EVERY).await;
        }
    }

    /// Waits while the container is paused. Returns the hidden verb that enters its network, with its arguments.
    async fn entrance(&self) -> anyhow::Result<[OsString; 3]> {
        // It has the files of the machine, also in a pod with images.
        anyhow::ensure!(is_of_user(&self.name), "the pod has no such container");
        // A fault stops a new process only after a while, and it would do the work of a paused pod until then.
        self.wait_while_paused().await;
        anyhow::ensure!(self.is_alive() && !self.is_over(), "the container has ended");
        let network = format!("/proc/{}/ns/net", self.processes.shim.pid);
        Ok([enter::VERB.into(), self.way_in.network.clone().into(), network.into()])
    }

    /// Waits while the container is paused. After an error, the command has certainly not run.
    ///
    /// The variables go into the environment, because every user of the machine can read a command line. A list of arguments and
    /// the values of `env` may name them, and the address of the pod, as in `$(POD_IP)`.
    pub(super) async fn start(
        &self,
        command: &Words,
        variables: &[(&str, String)],
        env: &EnvChanges,
        has_stdin: bool,
    ) -> anyhow::Result<(Running, ExecStreams)> {
        let verb = self.entrance().await?;
        let mut named = variables.to_vec();
        named.extend(self.address.clone().map(|address| ("POD_IP", address)));
        let mut env = env.clone();
        for value in env.values_mut().flatten() {
            *value = expand(value, &named);
        }
        env.extend(variables.iter().map(|(name, value)| ((*name).to_owned(), Some(value.clone()))));
        let spec = ExecSpec { argv: command.argv(&named), has_stdin, has_terminal: false, terminal_size: None };
        let started =
            exec_session::start_through(&self.way_in.runtime, &verb, &self.dir, self.processes.container, &spec, &env)
                .await;
        Ok(started.map(|(process, streams)| (Running(Some(process)), streams))?)
    }

    /// Starts a hidden verb of this program that shares only the network with the container.
    pub(super) async fn start_in_network(&self, verb: &str) -> anyhow::Result<(Running, ExecStreams)> {
        let entrance = self.entrance().await?;
        let (process, streams) = exec_session::start_verb(&self.way_in.runtime, &entrance, &self.dir, verb).await?;
        Ok((Running(Some(process)), streams))
    }

    /// Runs a command to its end.
    pub(super) async fn run(
        &self,
        command: &Words,
        variables: &[(&str, String)],
        limit: Duration,
    ) -> anyhow::Result<Output> {
        self.run_with_env(command, variables, &EnvChanges::new(), limit).await
    }

    /// Runs a command to its end, with changes to the container's variables.
    pub(super) async fn run_with_env(
        &self,
        command: &Words,
        variables: &[(&str, String)],
        env: &EnvChanges,
        limit: Duration,
    ) -> anyhow::Result<Output> {
        let running = async {
            let (process, streams) = self.start(command, variables, env, false).await?;
            Ok(process.output(streams).await?)
        };
        tokio::time::timeout(limit, running).await.context("the command does not end")?
    }
}

impl Running {
    pub(super) async fn wait(&mut self) -> io::Result<i32> {
        self.0.as_mut().expect("invariant: only `drop` takes it").wait().await
    }

    /// Waits for its end, and for that of its output.
    pub(super) async fn output(mut self, streams: ExecStreams) -> io::Result<Output> {
        let (mut printed, mut errors) = (Vec::new(), Vec::new());
        let printing = async {
            while read_more(&streams.stdout, &mut printed).await? {}
            Ok(())
        };
        let (code, (), ()) =
            tokio::try_join!(self.wait(), printing, read_errors(streams.stderr.as_ref(), &mut errors))?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
        Ok(Output { code, printed: text(&printed), errors: text(&errors) })
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // Its end is waited for, and a process that waits for a disk ends only when the disk answers.
        let process = self.0.take();
        tokio::task::spawn_blocking(move || drop(process));
    }
}

/// Appends what arrives next. Returns false at the end of the stream.
pub(super) async fn read_more(source: &Source, bytes: &mut Vec<u8>) -> io::Result<bool> {
    let mut buffer = vec![0; 8 * 1024];
    let count = source.read(&mut buffer).await?;
    bytes.extend(&buffer[..count]);
    if OUTPUT_BYTES_MAX < bytes.len() {
        return Err(io::Error::other(format!("the output has more than {} MiB", OUTPUT_BYTES_MAX >> 20)));
    }
    Ok(count != 0)
}

/// Reads a stream to its end, and keeps its last bytes.
pub(super) async fn read_errors(source: Option<&Source>, last: &mut Vec<u8>) -> io::Result<()> {
    while let Some(source) = source
        && read_more(source, last).await?
    {
        if let Some(surplus @ 1..) = last.len().checked_sub(ERRORS_BYTES_MAX) {
            last.splice(..surplus, consistency::CUT.to_string().into_bytes());
        }
    }
    Ok(())
}

impl Output {
    /// The exit code, with the command's own words.
    pub(super) fn reason(&self) -> String {
        let said = if self.errors.is_empty() { &self.printed } else { &self.errors };
        let said = consistency::shorten(said, ERRORS_BYTES_MAX + 1);
        if said.is_empty() { format!("exit code {}", self.code) } else { format!("exit code {}: {said}", self.code) }
    }
}
