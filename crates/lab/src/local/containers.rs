//! The containers of a local cluster, and commands in them. Neither needs a server or an agent, so no fault is in the way.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::Context as _;
use async_trait::async_trait;
use container_runtime::container_dir::{RunFile, ShimFile, log_path};
use container_runtime::exec_session::{self, ExecProcess, ExecSpec, ExecStreams};
use container_runtime::logs::{LogFollower, LogQuery};
use container_runtime::streams::{Sink, Source};
use db_clients::Settings;
use fault_hooks::{FACTS, Observation};
use local_cluster::Layout;
use runner::containers::{
    Command, CommandProcess, Container, ContainerRuntime, EnvChanges, InputStream, LogBatch, LogReader, OutputStream,
};

use super::{database, enter};

/// Finds the containers that the agents have started.
#[derive(Debug)]
pub(super) struct Containers {
    records: PathBuf,
    boot_id: String,
    way_in: Arc<WayIn>,
    known: Mutex<Known>,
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
    runtime: container_runtime::runtime::ContainerRuntime,
    /// Empty if pods have no networks of their own.
    network: PathBuf,
}

/// The files and the processes of one run of a container.
#[derive(Debug)]
struct LocalContainer {
    dir: PathBuf,
    processes: ShimFile,
    way_in: Arc<WayIn>,
}

impl Containers {
    pub(super) fn new(layout: &Layout, has_networks: bool) -> anyhow::Result<Self> {
        let network = if has_networks { layout.network() } else { PathBuf::new() };
        let runtime = container_runtime::runtime::ContainerRuntime::for_commands(std::env::current_exe()?)?;
        let boot_id = container_runtime::processes::boot_id()?;
        Ok(Self {
            records: layout.records(),
            boot_id,
            way_in: Arc::new(WayIn { runtime, network }),
            known: Mutex::default(),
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
                let id = format!("{} at {at_ms}", dir.display());
                let runtime = Arc::new(LocalContainer { dir, processes, way_in });
                all.push(Container { id, pod, uid, name: container, node, since_ms: at_ms, address, runtime });
            }
        }
        *lengths = present;
        Ok(all.clone())
    }
}

impl LocalContainer {
    /// The hidden verb that enters its network, with its arguments.
    fn entrance(&self) -> [OsString; 3] {
        let network = format!("/proc/{}/ns/net", self.processes.shim.pid);
        [enter::VERB.into(), self.way_in.network.clone().into(), network.into()]
    }
}

#[async_trait]
impl ContainerRuntime for LocalContainer {
    fn is_alive(&self) -> bool {
        self.processes.container.is_alive()
    }

    fn is_paused(&self) -> bool {
        self.processes.container.is_paused()
    }

    fn is_over(&self) -> bool {
        !self.processes.shim.is_alive()
    }

    fn is_restarting(&self) -> anyhow::Result<bool> {
        Ok(self.is_alive()
            && agent::is_restarting(&self.dir).with_context(|| format!("reading {}", self.dir.display()))?)
    }

    fn logs(&self) -> io::Result<LogReader> {
        let mut follower = LogFollower::open(&log_path(&self.dir), LogQuery::default())?;
        Ok(Box::new(move || {
            let batch = follower.next_lines()?;
            let lines = batch.lines.into_iter().map(|line| (line.at.to_string(), line.text)).collect();
            Ok(LogBatch { gap: batch.gap.map(|gap| gap.lines), lines })
        }))
    }

    async fn exec(&self, argv: Vec<String>, env: &EnvChanges, has_stdin: bool) -> anyhow::Result<Command> {
        let spec = ExecSpec { argv, has_stdin, has_terminal: false, terminal_size: None };
        let verb = self.entrance();
        let starting =
            exec_session::start_through(&self.way_in.runtime, &verb, &self.dir, self.processes.container, &spec, env);
        Ok(command(starting.await?))
    }

    async fn connect(&self, settings: &Settings) -> anyhow::Result<Command> {
        let line = serde_json::to_string(&database::settings_in(&self.dir, settings)?)? + "\n";
        let verb = self.entrance();
        let mut client =
            command(exec_session::start_verb(&self.way_in.runtime, &verb, &self.dir, database::VERB).await?);
        client.stdin.as_mut().expect("invariant: it was started with one").write_all(line.as_bytes()).await?;
        Ok(client)
    }

    fn program(&self) -> Option<String> {
        let path = std::fs::read_link(format!("/proc/{}/exe", self.processes.container.pid)).ok()?;
        let is_started = std::env::current_exe().is_ok_and(|own| own != path);
        // One executable may have several names, as Redis has. The kernel remembers the first 15 bytes of the one that was used.
        let called = std::fs::read_to_string(format!("/proc/{}/comm", self.processes.container.pid)).ok()?;
        let root = PathBuf::from(format!("/proc/{}/root", self.processes.container.pid));
        let link = path.with_file_name(called.trim_end());
        let is_link = root.join(link.strip_prefix("/").ok()?).is_symlink();
        (is_started && self.is_alive()).then(|| if is_link { link } else { path }.display().to_string())
    }

    fn reset_back_off(&self) -> anyhow::Result<()> {
        agent::layout::reset_back_off(&self.dir)
            .with_context(|| format!("resetting the back-off in {}", self.dir.display()))
    }
}

fn command((process, streams): (ExecProcess, ExecStreams)) -> Command {
    Command {
        process: Box::new(Running(Some(process))),
        stdin: streams.stdin.map(|sink| Box::new(Pipe(sink)) as _),
        stdout: Box::new(Pipe(streams.stdout)),
        stderr: streams.stderr.map(|source| Box::new(Pipe(source)) as _),
    }
}

#[derive(Debug)]
struct Running(Option<ExecProcess>);

#[async_trait]
impl CommandProcess for Running {
    async fn wait(&mut self) -> io::Result<i32> {
        self.0.as_mut().expect("invariant: only `drop` takes it").wait().await
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // Its end is waited for, and a process that waits for a disk ends only when the disk answers.
        let process = self.0.take();
        tokio::task::spawn_blocking(move || drop(process));
    }
}

#[derive(Debug)]
struct Pipe<T>(T);

#[async_trait]
impl InputStream for Pipe<Sink> {
    async fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all(bytes).await
    }
}

#[async_trait]
impl OutputStream for Pipe<Source> {
    async fn read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).await
    }
}
