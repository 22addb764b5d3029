//! The runtime: starts containers under shims, as plain processes or in sandboxes, finds them again after a restart of
//! the agent, and stops them. It never starts two containers in one directory.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitOptions};
use thiserror::Error;
use tokio::io::AsyncReadExt as _;

use crate::cgroups::{self, Groups, Limits, Machine};
use crate::cleanup::{
    SWEEP_PAUSE, clear_up, is_sandbox_over, kill_everything_under, kill_first_process, remove_cgroups,
};
use crate::container_dir::{
    EXIT_FILE, ExitStatus, LOCK_FILE, RUN_FILE, RunFile, SHIM_FILE, SHIM_LOG_FILE, ShimFile, StdioOptions, log_path,
};
use crate::files;
use crate::ids::SubordinateIds;
use crate::lock_file::LockFile;
use crate::marks::{self, COMMAND_VARIABLE, CONTAINER_DIR_VARIABLE, NODE_MARK_VARIABLE, Strays};
use crate::privileges::Privileges;
use crate::processes::{self, Identity};
use crate::sandbox::{Sandbox, SandboxKind};
use crate::spawner::{Spawner, Spawning};

/// A shim that has not announced its container by then is given up.
const START_TIMEOUT: Duration = Duration::from_secs(20);
/// How often a tree that is being killed is looked at again.
const KILL_PAUSE: Duration = Duration::from_millis(50);
/// A shim that has not noticed by then that its container is dead is killed, too.
const SHIM_KILL_AFTER: Duration = Duration::from_secs(5);
/// A shim that was caught starting has announced its container by then, unless the file was lost.
const ADOPT_TIMEOUT: Duration = Duration::from_secs(3);
/// How often a shim that was caught starting is looked at again.
const ADOPT_PAUSE: Duration = Duration::from_millis(10);
/// How long the end of killed probes and hooks is awaited. One that waits for a disk that does not answer ends only when the disk
/// does, and the node must not be away until then.
const COMMANDS_END_WITHIN: Duration = Duration::from_secs(2);
const UMASK: u32 = 0o022;

/// The specification of a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunSpec {
    pub argv: Vec<String>,
    /// The whole environment; nothing is inherited.
    pub env: BTreeMap<String, String>,
    pub cwd: PathBuf,
    /// `None`: a plain process of the host.
    pub sandbox: Option<Sandbox>,
    pub stdio: StdioOptions,
    pub privileges: Privileges,
    /// Kept as far as the machine can.
    pub limits: Limits,
    /// Whether a PID 1 without a handler for its stop signal runs on until it is killed. Otherwise the shim kills it at once.
    pub waits_for_grace: bool,
    /// Variables for the commands of experiments, which the container itself does not get.
    pub withheld_env: BTreeMap<String, String>,
}

/// A container that has been started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Handle {
    pub dir: PathBuf,
    pub shim: Identity,
    /// Its first process.
    pub container: Identity,
}

impl Handle {
    /// Asks the container to end; the shim knows how. False when it has ended.
    pub fn ask_to_end(&self) -> io::Result<bool> {
        self.shim.signal(Signal::TERM)
    }
}

/// The result of [`ContainerRuntime::adopt`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Adoption {
    /// It still runs, and now belongs to this agent.
    Running(Handle),
    /// It has ended, or can no longer start.
    Ended(ExitStatus),
    /// It was never asked for.
    Absent,
}

/// Why a container could not be started, watched or stopped.
#[derive(Debug, Error)]
pub enum RuntimeError {
    #[error("attempt {} exists already", dir.display())]
    AttemptExists { dir: PathBuf },
    #[error("preparing {}", dir.display())]
    Prepare { dir: PathBuf, source: io::Error },
    #[error("starting the shim {}", exe.display())]
    Spawn { exe: PathBuf, source: io::Error },
    #[error("the shim in {} did not start the container: {said}", dir.display())]
    ShimFailed { dir: PathBuf, said: String },
    #[error("the shim in {} did not start the container: nothing happened for {} s", dir.display(), START_TIMEOUT.as_secs())]
    ShimTimedOut { dir: PathBuf },
    #[error("looking at the container in {}", dir.display())]
    Inspect { dir: PathBuf, source: io::Error },
}

/// A shim that has been started, and waits for the specification of its container.
#[derive(Debug)]
pub struct WaitingShim {
    dir: PathBuf,
    network: Option<Arc<File>>,
    process: Spawning,
}

impl WaitingShim {
    /// The directory of its container.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// There is nothing to run after all: it ends, and leaves its empty directory.
    pub fn dismiss(self) {
        tokio::spawn(async move {
            if let Ok(child) = self.process.child().await {
                dismiss(child);
            }
        });
    }
}

/// Runs containers under shims.
#[derive(Clone, Debug)]
pub struct ContainerRuntime {
    exe: PathBuf,
    spawner: Spawner,
    machine: Arc<Machine>,
    ids: Option<SubordinateIds>,
    /// The mark of all processes of its containers.
    mark: String,
}

impl ContainerRuntime {
    /// `exe` is the program that knows the [hidden verbs](crate::hidden_verb): in production, the agent's own.
    /// Containers that are given no network get that of the calling thread.
    ///
    /// From now on, no child inherits the files that this process has inherited: through `/proc/self/fd`, the command of a
    /// sandbox could name them.
    pub fn new(exe: PathBuf) -> io::Result<Self> {
        sys::process::close_files_on_exec()?;
        Self::for_commands(exe)
    }

    /// A runtime that is used only for commands in running containers. Other children of this process still inherit its files.
    pub fn for_commands(exe: PathBuf) -> io::Result<Self> {
        Ok(Self {
            exe,
            spawner: Spawner::new()?,
            machine: Arc::new(Machine::without("not asked for")),
            ids: SubordinateIds::of_self(),
            mark: String::new(),
        })
    }

    /// The same, for the node with this mark: see [`marks::node_mark`].
    #[must_use]
    pub fn with_mark(self, mark: String) -> Self {
        Self { mark, ..self }
    }

    /// The same, with control groups for its containers, as far as the machine has them.
    #[must_use]
    pub fn with_cgroups(self, machine: Machine) -> Self {
        Self { machine: Arc::new(machine), ..self }
    }

    /// Starts a container in a directory of its own, which is made, and returns once its process exists.
    pub async fn start(&self, dir: &Path, spec: &RunSpec) -> Result<Handle, RuntimeError> {
        let shim = self.prepare_shim(dir.to_owned(), None)?;
        self.start_under(shim, spec).await
    }

    /// Starts the shim of a container before its specification is known. The shim loads while the agent writes the
    /// specification, which saves time. `network` is a network namespace for the container.
    pub fn prepare_shim(&self, dir: PathBuf, network: Option<Arc<File>>) -> Result<WaitingShim, RuntimeError> {
        if dir.join(RUN_FILE).exists() {
            return Err(RuntimeError::AttemptExists { dir });
        }
        let preparing = |source| RuntimeError::Prepare { dir: dir.clone(), source };
        // Without the run file, the other files are left from an attempt that has lost some of its files.
        for stale in [SHIM_FILE, EXIT_FILE] {
            files::remove_file(&dir.join(stale)).map_err(preparing)?;
        }
        let process = self.spawn_shim(&dir, network.clone()).map_err(preparing)?;
        Ok(WaitingShim { dir, network, process })
    }

    /// [`Self::start`] with a shim that waits.
    pub async fn start_under(&self, shim: WaitingShim, spec: &RunSpec) -> Result<Handle, RuntimeError> {
        let WaitingShim { dir, network, process } = shim;
        let preparing = |source| RuntimeError::Prepare { dir: dir.clone(), source };
        if let Err(source) = self.write_run_file(&dir, spec, network.is_some()) {
            WaitingShim { dir: dir.clone(), network, process }.dismiss();
            return Err(preparing(source));
        }
        let mut child = match let_begin(self.spawned(process).await?) {
            Ok(child) => child,
            // It has ended while it waited, so it has started nothing.
            Err(_) => {
                let process = self.spawn_shim(&dir, network).map_err(preparing)?;
                let_begin(self.spawned(process).await?).map_err(preparing)?
            }
        };
        let announced = tokio::time::timeout(START_TIMEOUT, until_announced(&mut child, self.ids_for(spec))).await;
        let inspect = |source| RuntimeError::Inspect { dir: dir.clone(), source };
        if let Some(file) = ShimFile::read(&dir).map_err(inspect)? {
            return Ok(Handle { dir, shim: file.shim, container: file.container });
        }
        let said = match announced {
            Ok(Err(error)) if error.kind() != io::ErrorKind::UnexpectedEof => Some(error.to_string()),
            Ok(_) => Some(fs::read_to_string(dir.join(SHIM_LOG_FILE)).unwrap_or_default().trim().to_owned()),
            Err(_) => None,
        };
        kill_everything_under(&dir).await;
        reap(child.id().cast_signed());
        let of_container = dir.clone();
        let _ = tokio::task::spawn_blocking(move || remove_cgroups(&of_container)).await;
        Err(match said {
            Some(said) => RuntimeError::ShimFailed { dir, said },
            None => RuntimeError::ShimTimedOut { dir },
        })
    }

    /// Finds a container again by its directory, after a restart of the agent.
    ///
    /// When it was asked for but its shim has not started, it will not start any more.
    pub async fn adopt(&self, dir: &Path) -> Result<Adoption, RuntimeError> {
        let inspect = |source| RuntimeError::Inspect { dir: dir.to_owned(), source };
        if !dir.join(RUN_FILE).exists() {
            return Ok(Adoption::Absent);
        }
        let begun = tokio::time::Instant::now();
        let mut lost = None;
        loop {
            if let Some(status) = ExitStatus::read(dir).map_err(inspect)? {
                // The shim that wrote this status may have been killed before it removed the remains of the container.
                clear_up(dir).await;
                return Ok(Adoption::Ended(status));
            }
            if let Some(file) = ShimFile::read(dir).map_err(inspect)? {
                let is_this_boot = processes::boot_id().map_err(inspect)? == file.boot_id;
                if is_this_boot && file.shim.is_alive() {
                    let dir = dir.to_owned();
                    let (shim, container) = (file.shim, file.container);
                    return Ok(Adoption::Running(Handle { dir, shim, container }));
                }
            }
            if let Some(status) = write_off(dir, lost).map_err(inspect)? {
                kill_everything_under(dir).await;
                if let Some(file) = ShimFile::read(dir).map_err(inspect)?
                    && processes::boot_id().map_err(inspect)? == file.boot_id
                {
                    kill_first_process(file.container).await.map_err(inspect)?;
                }
                clear_up(dir).await;
                return Ok(Adoption::Ended(status));
            }
            // The lock is held, so the shim is about to write one of the two files. They appear as a whole: one that is there
            // and cannot be read was damaged later.
            let is_damaged = dir.join(SHIM_FILE).exists();
            let has_had_time = ADOPT_TIMEOUT <= begun.elapsed() || START_TIMEOUT <= age(&dir.join(RUN_FILE));
            let is_lost = (is_damaged || has_had_time) && ShimFile::read(dir).map_err(inspect)?.is_none();
            if lost.is_none() && is_lost {
                lost = Some("it was ended, because the file that names its processes was lost");
                tracing::warn!(dir = %dir.display(), "a container is ended, because the file that names its processes was lost");
                kill_everything_under(dir).await;
            } else if 2 * ADOPT_TIMEOUT <= begun.elapsed() {
                return Err(inspect(io::Error::new(
                    io::ErrorKind::TimedOut,
                    "a process that is not found holds its lock",
                )));
            }
            tokio::time::sleep(ADOPT_PAUSE).await;
        }
    }

    /// Waits until nothing of the container is left.
    pub async fn wait(&self, handle: &Handle) -> Result<ExitStatus, RuntimeError> {
        let inspect = |source| RuntimeError::Inspect { dir: handle.dir.clone(), source };
        handle.shim.ended().await.map_err(inspect)?;
        reap(handle.shim.pid);
        if !is_sandbox_over(&handle.dir) {
            // This ends the commands that were started in the container, and processes that outlived a killed shim.
            kill_everything_under(&handle.dir).await;
            kill_first_process(handle.container).await.map_err(inspect)?;
        }
        clear_up(&handle.dir).await;
        if let Some(status) = ExitStatus::read(&handle.dir).map_err(inspect)? {
            return Ok(status);
        }
        let status = ExitStatus::killed("the shim was killed");
        status.write(&handle.dir).map_err(inspect)?;
        Ok(status)
    }

    /// Asks the container to end, and kills it when it has not after `grace`. Returns when nothing of it is left.
    pub async fn stop(&self, handle: &Handle, grace: Duration) -> Result<ExitStatus, RuntimeError> {
        let inspect = |source| RuntimeError::Inspect { dir: handle.dir.clone(), source };
        handle.ask_to_end().map_err(inspect)?;
        match tokio::time::timeout(grace, self.wait(handle)).await {
            Ok(status) => status,
            Err(_) => self.kill(handle).await,
        }
    }

    /// Kills everything below the shim. Returns when nothing of the container is left.
    pub async fn kill(&self, handle: &Handle) -> Result<ExitStatus, RuntimeError> {
        let started = tokio::time::Instant::now();
        let groups = RunFile::read(&handle.dir).ok().flatten().map_or_else(Groups::default, |run| run.groups);
        let mut ended = std::pin::pin!(self.wait(handle));
        loop {
            if handle.shim.is_alive() {
                let (shim, groups) = (handle.shim.pid, groups.clone());
                let kill = move || {
                    groups.kill_all();
                    processes::kill_descendants(shim)
                };
                let _ = tokio::task::spawn_blocking(kill).await;
                // A paused shim would never write the exit status.
                let _ = handle.shim.signal(Signal::CONT);
            }
            if let Ok(status) = tokio::time::timeout(KILL_PAUSE, ended.as_mut()).await {
                return status;
            }
            if SHIM_KILL_AFTER < started.elapsed() {
                let _ = handle.shim.signal(Signal::KILL);
            }
        }
    }

    /// Ends every process that carries this runtime's mark, and removes its control groups, except for those of the
    /// containers `known`: the last parts of their directories, as many as distinguish them on the node. In these, it
    /// ends the probes and hooks of a former agent.
    pub async fn end_strays(&self, known: BTreeSet<PathBuf>) {
        let (known, mut groups, mut told) = (Arc::new(known), BTreeSet::new(), 0);
        let begun = tokio::time::Instant::now();
        loop {
            let (mark, known) = (self.mark.clone(), Arc::clone(&known));
            let machine = Arc::clone(&self.machine);
            let finding = tokio::task::spawn_blocking(move || {
                let Strays { forgotten, commands } = marks::strays(&mark, &known);
                // The control groups of a probe or hook are those of its container, which goes on.
                let groups: Vec<Groups> =
                    forgotten.iter().filter_map(|stray| Groups::of_process(stray.pid, &machine)).collect();
                processes::kill_with_descendants(&forgotten);
                processes::kill_with_descendants(&commands);
                (forgotten.len(), commands.len(), groups)
            });
            if let Ok((forgotten, commands, found)) = finding.await {
                groups.extend(found);
                if forgotten == 0 && (commands == 0 || COMMANDS_END_WITHIN <= begun.elapsed()) {
                    break;
                }
                let count = forgotten + commands;
                if count != told {
                    tracing::warn!(count, "ending processes of a former agent that this one cannot go on with");
                    told = count;
                }
            }
            tokio::time::sleep(SWEEP_PAUSE).await;
        }
        // A group that cannot be removed is empty, and costs almost nothing.
        let remove = move || groups.iter().for_each(|groups| drop(groups.remove()));
        let _ = tokio::task::spawn_blocking(remove).await;
    }

    fn spawn_shim(&self, dir: &Path, network: Option<Arc<File>>) -> io::Result<Spawning> {
        fs::create_dir_all(dir)?;
        let shim_log = File::create(dir.join(SHIM_LOG_FILE))?;
        let mut command = Command::new(&self.exe);
        command
            .args(["shim", "--dir"])
            .arg(dir)
            .arg("--wait")
            .env_clear()
            .env(CONTAINER_DIR_VARIABLE, dir)
            .env(NODE_MARK_VARIABLE, &self.mark)
            .current_dir(dir)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(shim_log);
        Ok(self.spawner.spawn(command, network))
    }

    fn write_run_file(&self, dir: &Path, spec: &RunSpec, has_own_network: bool) -> io::Result<()> {
        let group = cgroups::name_of_container(dir);
        let mark = (NODE_MARK_VARIABLE.to_owned(), self.mark.clone());
        // No container can pass for a probe.
        let own = spec.env.clone().into_iter().filter(|(name, _)| name != COMMAND_VARIABLE);
        let run = RunFile {
            argv: spec.argv.clone(),
            env: own.chain([mark]).collect(),
            cwd: spec.cwd.clone(),
            log: log_path(dir),
            umask: UMASK,
            sandbox: spec.sandbox.clone(),
            stdio: spec.stdio,
            privileges: spec.privileges.clone(),
            groups: self.machine.groups(&group),
            limits: spec.limits,
            waits_for_grace: spec.waits_for_grace,
            withheld_env: spec.withheld_env.clone(),
            has_own_network,
            has_subordinate_ids: self.ids_for(spec).is_some(),
        };
        files::write_json_of_boot(&dir.join(RUN_FILE), &run)?;
        // The names of the groups are recorded before they are created, so that the next agent finds them.
        self.machine.make(&group, &spec.limits)
    }

    /// The ids that sandboxes of this kind get besides that of the agent.
    pub fn subordinate_ids(&self, kind: Option<SandboxKind>) -> Option<SubordinateIds> {
        self.ids.filter(|_| kind.is_some_and(|kind| kind.has_user_namespace))
    }

    fn ids_for(&self, spec: &RunSpec) -> Option<SubordinateIds> {
        // A user namespace that is joined has its ids already.
        self.subordinate_ids(
            spec.sandbox.as_ref().filter(|sandbox| sandbox.memory_of.is_none()).map(|sandbox| sandbox.kind),
        )
    }

    /// The program that knows the hidden verbs.
    pub(crate) fn exe(&self) -> &Path {
        &self.exe
    }

    /// Starts a process from the thread that lives as long as the runtime.
    pub(crate) async fn spawn(&self, command: Command, network: Option<File>) -> Result<Child, RuntimeError> {
        self.spawned(self.spawner.spawn(command, network.map(Arc::new))).await
    }

    async fn spawned(&self, process: Spawning) -> Result<Child, RuntimeError> {
        process.child().await.map_err(|source| RuntimeError::Spawn { exe: self.exe.clone(), source })
    }
}

/// The time since a file was written.
fn age(path: &Path) -> Duration {
    let written = fs::metadata(path).and_then(|metadata| metadata.modified());
    written.ok().and_then(|written| written.elapsed().ok()).unwrap_or_default()
}

/// Waits for the shim to close its stdout, which says that it has started the container, or has ended. Maps its ids
/// when it asks for that.
async fn until_announced(shim: &mut Child, ids: Option<SubordinateIds>) -> io::Result<()> {
    let (Some(mut stdin), Some(stdout)) = (shim.stdin.take(), shim.stdout.take()) else {
        return Ok(());
    };
    let mut pipe = tokio::net::unix::pipe::Receiver::from_owned_fd(OwnedFd::from(stdout))?;
    if let Some(ids) = ids {
        pipe.read_u8().await?;
        ids.give_to(shim.id())?;
        stdin.write_all(b"\n")?;
    }
    pipe.read_to_end(&mut Vec::new()).await?;
    Ok(())
}

/// With the shim's lock in our hands, declares the container ended; `None` when a shim holds the lock.
///
/// `cause` says why, if it is known.
fn write_off(dir: &Path, cause: Option<&str>) -> io::Result<Option<ExitStatus>> {
    let lock = LockFile(File::options().create(true).append(true).open(dir.join(LOCK_FILE))?);
    match lock.0.try_lock() {
        Ok(()) => {}
        Err(fs::TryLockError::WouldBlock) => return Ok(None),
        Err(fs::TryLockError::Error(error)) => return Err(error),
    }
    if let Some(status) = ExitStatus::read(dir)? {
        return Ok(Some(status)); // the shim was faster
    }
    let found = if dir.join(SHIM_FILE).exists() { "the shim was killed" } else { "never started" };
    let status = ExitStatus::killed(cause.unwrap_or(found));
    status.write(dir)?;
    Ok(Some(status))
}

/// Lets a shim start the container from its specification. After an error, the shim will never start it.
fn let_begin(mut child: Child) -> io::Result<Child> {
    let told = child.stdin.as_mut().map_or(Ok(()), |stdin| stdin.write_all(b"\n"));
    match told {
        Ok(()) => Ok(child),
        Err(error) => {
            dismiss(child);
            Err(error)
        }
    }
}

/// Lets a shim end that waits for something to run.
fn dismiss(mut child: Child) {
    tokio::task::spawn_blocking(move || {
        drop(child.stdin.take());
        child.wait()
    });
}

/// Reaps a shim that this agent started. An adopted one has another parent, which reaps it.
fn reap(shim: i32) {
    if let Some(pid) = Pid::from_raw(shim) {
        let _ = rustix::process::waitpid(Some(pid), WaitOptions::NOHANG);
    }
}
