//! Commands in a container that runs: probes, hooks, `exec` and copies. They end with the container.
//!
//! Such a command begins as a process of the agent. To get into the container, this program runs itself again under
//! [hidden verbs](crate::hidden_verb), one after another:
//!
//! | for | in a sandbox | beside a plain process of the host |
//! |---|---|---|
//! | `exec`, copies | `beside`, `container-exec`, `container-init`, the command | `beside`, `container-init`, the command |
//! | probes, hooks | `container-exec`, `container-init`, the command | `container-init`, the command |
//!
//! * `beside` ties the command's life to the agent's. Without a sandbox it takes the terminal, too.
//! * `container-exec` enters the container's control groups and namespaces. Only a child of it is in the PID namespace, so it
//!   stays and waits: to end the command, end this process.
//! * `container-init` takes on the container's privileges and its remaining properties, and becomes the command.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal};
use tokio::io::{AsyncRead, AsyncReadExt as _};

use crate::container_dir::RunFile;
use crate::environment;
use crate::marks::{COMMAND_VARIABLE, CONTAINER_DIR_VARIABLE};
use crate::network;

/// More of a failed command's output is not reported.
const OUTPUT_BYTES_MAX: u64 = 1024;

/// The properties that a command shares with its container, and the way in which it enters it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExecContext {
    pub env: BTreeMap<String, String>,
    /// See [`RunFile::withheld_env`].
    pub(crate) withheld_env: BTreeMap<String, String>,
    /// Whether the processes that a command leaves behind may run on: they end with the container's PID namespace.
    pub(crate) spares_background: bool,
    pub(crate) cwd: PathBuf,
    dir: PathBuf,
    join: Join,
}

/// How a command comes to be where its container is.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Join {
    /// The command is already in the right namespaces, but has more privileges than the container. This program, with
    /// these arguments, gives them up.
    TakingOn { exe: PathBuf, arguments: Vec<String> },
    /// This program joins the sandbox of the container.
    Sandbox { exe: PathBuf },
}

impl ExecContext {
    /// That of the container started in `dir`. `exe` is the agent's program: the one that has started the container may be
    /// of another release.
    pub fn of(dir: &Path, exe: &Path) -> io::Result<Self> {
        let run = RunFile::read(dir)?
            .ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "the container was never started"))?;
        let mut env = run.env;
        env.insert(CONTAINER_DIR_VARIABLE.to_owned(), dir.display().to_string());
        // In a sandbox, the command changes to its working directory after it has entered.
        let cwd = if run.sandbox.is_some() { dir.to_owned() } else { run.cwd };
        let spares_background = run.sandbox.as_ref().is_some_and(|sandbox| sandbox.processes_of.is_none());
        let join = match run.sandbox {
            Some(_) => Join::Sandbox { exe: exe.to_owned() },
            None => Join::TakingOn {
                exe: exe.to_owned(),
                arguments: [run.groups.arguments(), run.privileges.arguments()].concat(),
            },
        };
        Ok(Self { env, withheld_env: run.withheld_env, spares_background, cwd, dir: dir.to_owned(), join })
    }

    /// Runs a command to its end. The error is a sentence for users, with the beginning of the command's output.
    ///
    /// When this is given up, the command and all that it has started are killed.
    pub async fn run(&self, argv: &[String]) -> Result<(), String> {
        let Some((program, args)) = argv.split_first() else {
            return Err("the probe has no command".to_owned());
        };
        let mut command = tokio::process::Command::from(self.command(program, args, false));
        command
            .env(COMMAND_VARIABLE, "1")
            .process_group(0)
            .kill_on_drop(true)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let dir = self.dir.clone();
        // The start waits for the working directory, which may be on a hung volume.
        let spawning = tokio::task::spawn_blocking(move || {
            let child = network::within(network::of_container(&dir)?.as_ref(), || command.spawn())?;
            let group = KillGroup(child.id());
            io::Result::Ok((child, group))
        });
        let spawned = spawning.await.map_err(io::Error::other).flatten();
        let (mut child, mut group) = spawned.map_err(|error| format!("running {program}: {error}"))?;
        let (stdout, stderr) = (child.stdout.take(), child.stderr.take());
        let (out, err, status) = tokio::join!(read_some(stdout), read_some(stderr), child.wait());
        let status = status.map_err(|error| format!("waiting for {program}: {error}"))?;
        if self.spares_background {
            group.0 = None;
        }
        if status.success() {
            return Ok(());
        }
        let said = if err.is_empty() { out } else { err };
        let said = String::from_utf8_lossy(&said);
        let colon = if said.trim().is_empty() { "" } else { ": " };
        Err(format!("{program} ended with {status}{colon}{}", said.trim()))
    }

    /// Whether a command must first join a sandbox.
    pub(crate) const fn has_sandbox(&self) -> bool {
        matches!(self.join, Join::Sandbox { .. })
    }

    /// A command in the container; the streams are the caller's to choose.
    ///
    /// In a sandbox, the command is a child of the started process, and ends with it.
    pub(crate) fn command(&self, program: &str, args: &[String], has_terminal: bool) -> Command {
        let mut command = match &self.join {
            Join::TakingOn { exe, arguments } => {
                let mut command = Command::new(exe);
                command.args(["container-init", "--parent", "0"]).args(arguments).args(["--", program]);
                command
            }
            Join::Sandbox { exe } => {
                let mut command = Command::new(exe);
                command.args(["container-exec", "--dir"]).arg(&self.dir);
                command.args(has_terminal.then_some("--terminal")).args(["--", program]);
                command
            }
        };
        command.args(args).env_clear().envs(environment::packed(&self.env)).current_dir(&self.cwd);
        command
    }
}

/// Kills the command and all processes of its group when this is dropped.
struct KillGroup(Option<u32>);

impl Drop for KillGroup {
    fn drop(&mut self) {
        if let Some(leader) = self.0 {
            kill_group(leader);
        }
    }
}

/// Kills a process and all of its group.
pub(crate) fn kill_group(leader: u32) {
    if let Some(leader) = Pid::from_raw(leader.cast_signed()) {
        let _ = rustix::process::kill_process_group(leader, Signal::KILL);
    }
}

/// Keeps the beginning, and reads on so that the command is not stopped by a full pipe.
async fn read_some(pipe: Option<impl AsyncRead + Unpin>) -> Vec<u8> {
    let mut kept = Vec::new();
    if let Some(mut pipe) = pipe {
        // A broken pipe only shortens the message.
        let _ = (&mut pipe).take(OUTPUT_BYTES_MAX).read_to_end(&mut kept).await;
        let _ = tokio::io::copy(&mut pipe, &mut tokio::io::sink()).await;
    }
    kept
}
