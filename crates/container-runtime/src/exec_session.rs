//! A command in a container whose streams are connected to a client. [`crate::exec`] explains how the command enters
//! the container.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Pid, WaitOptions, waitpid};
use tokio::net::unix::pipe;
use tokio::runtime::Handle;

use crate::environment;
use crate::exec::{ExecContext, kill_group};
use crate::exec_init;
use crate::network;
use crate::processes::Identity;
use crate::runtime::{ContainerRuntime, RuntimeError};
use crate::streams::{Sink, Source};
use crate::terminal::{self, Terminal};

/// Shells tell a deadly signal as this plus its number.
const SIGNAL_BASE: i32 = 128;
/// The pause between attempts to reap a command. A blocking wait would last as long as a hung volume or a debugger holds the process.
const REAP_PAUSE: Duration = Duration::from_millis(20);

/// Changes to the variables that a command inherits from its container. `None` removes a variable.
pub type EnvChanges = BTreeMap<String, Option<String>>;

/// A command and its streams.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExecSpec {
    pub argv: Vec<String>,
    /// Whether the client may type for it.
    pub has_stdin: bool,
    /// Whether all its streams are a terminal.
    pub has_terminal: bool,
    /// Columns and rows of the terminal, if they are known.
    pub terminal_size: Option<(u32, u32)>,
}

/// The agent's ends of a command's streams.
#[derive(Debug)]
pub struct ExecStreams {
    /// `None`: it reads nothing.
    pub stdin: Option<Sink>,
    pub stdout: Source,
    /// `None`: a terminal has only one output.
    pub stderr: Option<Source>,
    /// The terminal that the others lead to, if they do.
    pub terminal: Option<Arc<Terminal>>,
}

/// A command that has been started; killed with everything that it started when dropped.
#[derive(Debug)]
pub struct ExecProcess {
    child: Child,
    /// Reaps the process after it was killed.
    reaper: Handle,
    /// Whether the processes that it has started run on after its regular end.
    spares_background: bool,
}

impl ExecProcess {
    /// Starts the process in a task of its own, so that it is also killed if the caller stops waiting for the start.
    async fn spawn(runtime: &ContainerRuntime, command: Command, network: Option<File>) -> Result<Self, RuntimeError> {
        let spawner = runtime.clone();
        let spawning = tokio::spawn(async move {
            let child = spawner.spawn(command, network).await?;
            Ok(Self { child, reaper: Handle::current(), spares_background: false })
        });
        spawning.await.map_err(|error| RuntimeError::Spawn { exe: runtime.exe().to_owned(), source: error.into() })?
    }

    /// Waits until the command has ended, kills its remaining processes unless they are spared, and returns its exit code in the form of
    /// shells.
    pub async fn wait(&mut self) -> io::Result<i32> {
        if let Some(process) = Identity::of(self.child.id().cast_signed()) {
            process.ended().await?;
        }
        if !self.spares_background {
            // This comes before the process is reaped, because afterwards another process may get its id.
            kill_group(self.child.id());
        }
        let status = loop {
            match self.child.try_wait()? {
                Some(status) => break status,
                None => tokio::time::sleep(REAP_PAUSE).await,
            }
        };
        Ok(status.code().or_else(|| Some(SIGNAL_BASE + status.signal()?)).unwrap_or(SIGNAL_BASE))
    }
}

impl Drop for ExecProcess {
    fn drop(&mut self) {
        if let Ok(None) = self.child.try_wait() {
            kill_group(self.child.id());
            // It may not have become the leader of its group yet.
            let _ = self.child.kill();
            let pid = Pid::from_child(&self.child);
            self.reaper.spawn(async move {
                while let Ok(None) = waitpid(Some(pid), WaitOptions::NOHANG) {
                    tokio::time::sleep(REAP_PAUSE).await;
                }
            });
        }
    }
}

/// Starts a command in the container that was started in `dir`, and whose first process is `container`.
pub async fn start(
    runtime: &ContainerRuntime,
    dir: &Path,
    container: Identity,
    spec: &ExecSpec,
) -> Result<(ExecProcess, ExecStreams), RuntimeError> {
    start_through(runtime, &[], dir, container, spec, &EnvChanges::new()).await
}

/// The same for an experiment, which cannot enter the container's network as its agent does. `verb` is a hidden verb with its arguments,
/// which enters that network and becomes the command that follows it.
pub async fn start_through(
    runtime: &ContainerRuntime,
    verb: &[OsString],
    dir: &Path,
    container: Identity,
    spec: &ExecSpec,
    env: &EnvChanges,
) -> Result<(ExecProcess, ExecStreams), RuntimeError> {
    let inspect = |source| RuntimeError::Inspect { dir: dir.to_owned(), source };
    let mut context = ExecContext::of(dir, runtime.exe()).map_err(inspect)?;
    let is_of_experiment = !verb.is_empty();
    if is_of_experiment {
        context.env.append(&mut context.withheld_env);
    }
    for (name, value) in env {
        match value {
            Some(value) => context.env.insert(name.clone(), value.clone()),
            None => context.env.remove(name),
        };
    }
    if spec.has_terminal {
        context.env.entry("TERM".to_owned()).or_insert_with(|| "xterm".to_owned());
    }
    let Some((program, args)) = spec.argv.split_first() else {
        return Err(inspect(io::Error::new(io::ErrorKind::InvalidInput, "there is no command")));
    };
    let inner = context.command(program, args, spec.has_terminal);
    // In a sandbox, the command takes the terminal there.
    let takes_terminal = spec.has_terminal && !context.has_sandbox();
    let mut command = Command::new(runtime.exe());
    if is_of_experiment {
        command.args(verb).arg(runtime.exe());
    }
    command.args(exec_init::arguments(container.pid, takes_terminal)).arg(inner.get_program()).args(inner.get_args());
    command.env_clear().envs(environment::packed(&context.env)).current_dir(&context.cwd);
    let mut terminal = None;
    if spec.has_terminal {
        let (own, other) = terminal_of(container).map_err(inspect)?;
        if let Some((columns, rows)) = spec.terminal_size {
            own.resize(columns, rows).map_err(inspect)?;
        }
        command.stdin(other.try_clone().map_err(inspect)?).stdout(other.try_clone().map_err(inspect)?).stderr(other);
        terminal = Some(Arc::new(own));
    } else {
        let stdin = if spec.has_stdin { Stdio::piped() } else { Stdio::null() };
        command.stdin(stdin).stdout(Stdio::piped()).stderr(Stdio::piped());
    }
    let network = if is_of_experiment { None } else { network::of_container(dir).map_err(inspect)? };
    let mut process = ExecProcess::spawn(runtime, command, network).await?;
    process.spares_background = context.spares_background && !is_of_experiment;
    let streams = streams(&mut process.child, terminal, spec.has_stdin).map_err(inspect)?;
    Ok((process, streams))
}

/// Starts a hidden verb of this program in the network of the container of `dir`, and otherwise outside of it. `entrance` is the
/// verb of [`start_through`].
pub async fn start_verb(
    runtime: &ContainerRuntime,
    entrance: &[OsString],
    dir: &Path,
    verb: &str,
) -> Result<(ExecProcess, ExecStreams), RuntimeError> {
    let mut command = Command::new(runtime.exe());
    command.args(entrance).arg(runtime.exe()).arg(verb).env_clear().process_group(0);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut process = ExecProcess::spawn(runtime, command, None).await?;
    let streams = streams(&mut process.child, None, true)
        .map_err(|source| RuntimeError::Inspect { dir: dir.to_owned(), source })?;
    Ok((process, streams))
}

/// A terminal where the container sees it, if it has a place of its own for terminals.
fn terminal_of(container: Identity) -> io::Result<(Terminal, File)> {
    Terminal::open(Path::new(&format!("/proc/{}/root/dev/pts/ptmx", container.pid)))
        .or_else(|_| Terminal::open(Path::new(terminal::MULTIPLEXER)))
}

fn streams(child: &mut Child, terminal: Option<Arc<Terminal>>, has_stdin: bool) -> io::Result<ExecStreams> {
    if let Some(terminal) = terminal {
        let stdin = has_stdin.then(|| Sink::Terminal(Arc::clone(&terminal)));
        let stdout = Source::Terminal(Arc::clone(&terminal));
        return Ok(ExecStreams { stdin, stdout, stderr: None, terminal: Some(terminal) });
    }
    let source = |fd: OwnedFd| pipe::Receiver::from_owned_fd(fd).map(Source::Pipe);
    let missing = || io::Error::other("the command has no output");
    let stdin = child.stdin.take().map(|stdin| pipe::Sender::from_owned_fd(stdin.into())).transpose()?;
    let stdout = source(child.stdout.take().ok_or_else(missing)?.into())?;
    let stderr = child.stderr.take().map(|stderr| source(stderr.into())).transpose()?;
    Ok(ExecStreams { stdin: stdin.map(Sink::Pipe), stdout, stderr, terminal: None })
}
