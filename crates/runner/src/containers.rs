//! The containers of a cluster, and commands in them.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use async_trait::async_trait;
use db_clients::Settings;
use scenario::words::{Words, expand};
use timeline::spans::is_of_user;

/// A command fails if its output exceeds this size.
pub(crate) const OUTPUT_BYTES_MAX: usize = 16 << 20;
/// How many of the last bytes of a command's standard error are kept.
const ERRORS_BYTES_MAX: usize = 500;
const PAUSED_LOOK_EVERY: Duration = Duration::from_millis(10);

/// Environment variables to set for a command, on top of the container's own. A value of `None` unsets the variable.
pub type EnvChanges = BTreeMap<String, Option<String>>;

/// One run of a container.
#[derive(Clone, Debug)]
pub struct Container {
    /// Unique among all runs of all containers.
    pub id: String,
    /// `NAMESPACE/NAME`.
    pub pod: String,
    /// The uid of its pod.
    pub uid: u64,
    pub name: String,
    pub node: String,
    pub since_ms: u64,
    /// The address of its pod.
    pub address: Option<String>,
    pub runtime: Arc<dyn ContainerRuntime>,
}

/// Access to one run of a container. All methods work during any fault.
#[async_trait]
pub trait ContainerRuntime: Debug + Send + Sync {
    fn is_alive(&self) -> bool;

    fn is_paused(&self) -> bool;

    /// Whether the container has exited and its log is complete.
    fn is_over(&self) -> bool;

    /// Whether the node is stopping the container to restart it, for example after a failed liveness probe.
    fn is_restarting(&self) -> anyhow::Result<bool>;

    fn logs(&self) -> io::Result<LogReader>;

    /// Starts a command in the container. An error guarantees that the command did not run.
    async fn exec(&self, argv: Vec<String>, env: &EnvChanges, has_stdin: bool) -> anyhow::Result<Command>;

    /// Starts a ready-made client that connects as if it ran inside the container. It speaks the line protocol of long-running clients.
    async fn connect(&self, settings: &Settings) -> anyhow::Result<Command>;

    /// The executable that the container's first process runs now, if that can be seen.
    fn program(&self) -> Option<String> {
        None
    }

    /// Resets the restart back-off, so that the next exit counts as the first.
    fn reset_back_off(&self) -> anyhow::Result<()> {
        Ok(())
    }
}

/// A function that returns the log lines written since its previous call.
pub type LogReader = Box<dyn FnMut() -> io::Result<LogBatch> + Send>;

#[derive(Debug, Default)]
pub struct LogBatch {
    /// How many lines before these were lost, if any were.
    pub gap: Option<u64>,
    /// Each line with its timestamp in RFC 3339.
    pub lines: Vec<(String, Vec<u8>)>,
}

/// A running command. It is killed when this is dropped.
#[derive(Debug)]
pub struct Command {
    pub process: Box<dyn CommandProcess>,
    pub stdin: Option<Box<dyn InputStream>>,
    pub stdout: Box<dyn OutputStream>,
    pub stderr: Option<Box<dyn OutputStream>>,
}

#[async_trait]
pub trait CommandProcess: Debug + Send + Sync {
    /// Waits for the process to exit, and returns its exit code.
    async fn wait(&mut self) -> io::Result<i32>;
}

#[async_trait]
pub trait InputStream: Debug + Send + Sync {
    async fn write_all(&mut self, bytes: &[u8]) -> io::Result<()>;
}

#[async_trait]
pub trait OutputStream: Debug + Send + Sync {
    /// Returns 0 at the end of the stream. It is safe to cancel this call.
    async fn read(&self, buffer: &mut [u8]) -> io::Result<usize>;
}

/// The exit code and the output of a command.
#[derive(Debug)]
pub(crate) struct Output {
    pub(crate) code: i32,
    pub(crate) printed: String,
    pub(crate) errors: String,
}

impl Container {
    pub fn is_alive(&self) -> bool {
        self.runtime.is_alive()
    }

    pub(crate) async fn wait_while_paused(&self) {
        while self.runtime.is_paused() {
            tokio::time::sleep(PAUSED_LOOK_EVERY).await;
        }
    }

    /// Waits while the container is paused, and fails if no command can run in it.
    async fn check_usable(&self) -> anyhow::Result<()> {
        // Holdfast's own processes in a pod can see the host's files, so commands must not run in their containers.
        anyhow::ensure!(is_of_user(&self.name), "the pod has no such container");
        // A new process is paused only after a short delay, during which it could do work for the paused pod.
        self.wait_while_paused().await;
        anyhow::ensure!(self.is_alive() && !self.runtime.is_over(), "the container has ended");
        Ok(())
    }

    /// Starts a command. An error guarantees that the command did not run.
    ///
    /// `variables` are passed in the environment, because every user of the machine can read a command line. An argument list and
    /// the values of `env` may refer to these variables and to the pod's address, as in `$(POD_IP)`.
    pub(crate) async fn start(
        &self,
        command: &Words,
        variables: &[(&str, String)],
        env: &EnvChanges,
        has_stdin: bool,
    ) -> anyhow::Result<Command> {
        self.check_usable().await?;
        let mut named = variables.to_vec();
        named.extend(self.address.clone().map(|address| ("POD_IP", address)));
        let mut env = env.clone();
        for value in env.values_mut().flatten() {
            *value = expand(value, &named);
        }
        env.extend(variables.iter().map(|(name, value)| ((*name).to_owned(), Some(value.clone()))));
        self.runtime.exec(command.argv(&named), &env, has_stdin).await
    }

    pub(crate) async fn connect(&self, settings: &Settings) -> anyhow::Result<Command> {
        self.check_usable().await?;
        self.runtime.connect(settings).await
    }

    /// Runs a command to its end.
    pub(crate) async fn run(
        &self,
        command: &Words,
        variables: &[(&str, String)],
        limit: Duration,
    ) -> anyhow::Result<Output> {
        self.run_with_env(command, variables, &EnvChanges::new(), limit).await
    }

    /// Runs a command to its end, with changes to the container's variables.
    pub(crate) async fn run_with_env(
        &self,
        command: &Words,
        variables: &[(&str, String)],
        env: &EnvChanges,
        limit: Duration,
    ) -> anyhow::Result<Output> {
        let running = async { Ok(self.start(command, variables, env, false).await?.output().await?) };
        tokio::time::timeout(limit, running).await.context("the command does not end")?
    }
}

impl Command {
    /// Waits until the command has exited and its output streams are closed, and returns the output.
    pub(crate) async fn output(mut self) -> io::Result<Output> {
        let (mut printed, mut errors) = (Vec::new(), Vec::new());
        let printing = async {
            while read_more(&*self.stdout, &mut printed).await? {}
            Ok(())
        };
        let (code, (), ()) =
            tokio::try_join!(self.process.wait(), printing, read_errors(self.stderr.as_deref(), &mut errors))?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
        Ok(Output { code, printed: text(&printed), errors: text(&errors) })
    }
}

/// Appends the next chunk of `source` to `bytes`. Returns false at the end of the stream.
pub(crate) async fn read_more(source: &dyn OutputStream, bytes: &mut Vec<u8>) -> io::Result<bool> {
    let mut buffer = vec![0; 8 * 1024];
    let count = source.read(&mut buffer).await?;
    bytes.extend(&buffer[..count]);
    if OUTPUT_BYTES_MAX < bytes.len() {
        return Err(io::Error::other(format!("the output has more than {} MiB", OUTPUT_BYTES_MAX >> 20)));
    }
    Ok(count != 0)
}

/// Reads a stream to its end, and keeps its last bytes.
pub(crate) async fn read_errors(source: Option<&(dyn OutputStream + 'static)>, last: &mut Vec<u8>) -> io::Result<()> {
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
    /// The exit code, followed by the command's error output.
    pub(crate) fn reason(&self) -> String {
        let said = if self.errors.is_empty() { &self.printed } else { &self.errors };
        let said = consistency::shorten(said, ERRORS_BYTES_MAX + 1);
        if said.is_empty() { format!("exit code {}", self.code) } else { format!("exit code {}: {said}", self.code) }
    }
}
