//! Commands, clients and logs in one run of a container, through the API server.

use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fmt, io};

use anyhow::Context as _;
use async_trait::async_trait;
use console::shell_word;
use db_clients::Settings;
use futures_util::future::BoxFuture;
use futures_util::{AsyncBufReadExt as _, FutureExt as _};
use kube::api::{AttachParams, AttachedProcess, LogParams};
use runner::containers::{
    Command, CommandProcess, ContainerRuntime, EnvChanges, InputStream, LogBatch, LogReader, OutputStream,
};
use scenario::recipe::PASSWORD_VARIABLE;
use timeline::Key;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::task::JoinSet;

use crate::attempts::Attempt;
use crate::lock;
use crate::observer::Observer;
use crate::requests::{Error, in_time};
use crate::tunnels::PodTunnels;

/// Reads the variables from standard input, and then becomes the command. The audit log has the command line, but not the input.
const WITH_VARIABLES: &str = r#"IFS= read -r line || exit 126; newline='
'; eval "$line"; exec "$@""#;
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const PIPE_BYTES: usize = 64 << 10;

#[derive(Clone, Debug)]
pub(crate) struct Runtime {
    pub(crate) observer: Arc<Observer>,
    /// The index of its attempt.
    pub(crate) index: usize,
}

/// One line of shell that makes the changes.
fn assignments(env: &EnvChanges, keeps_stdin: bool) -> String {
    let quoted =
        |text: &str| text.split('\n').map(|line| shell_word(line.as_ref())).collect::<Vec<_>>().join("\"$newline\"");
    let statement = |(name, value): (&String, &Option<String>)| match value {
        Some(value) => format!("export {}={}; ", quoted(name), quoted(value)),
        None => format!("unset {}; ", quoted(name)),
    };
    env.iter().map(statement).chain([if keeps_stdin { "\n" } else { "exec </dev/null\n" }.to_owned()]).collect()
}

impl Runtime {
    fn attempt<T>(&self, read: impl FnOnce(&mut Attempt) -> T) -> T {
        read(&mut lock(&self.observer.seen).attempts.0[self.index])
    }

    /// The key of its pod, and its own name.
    fn place(&self) -> (Key, String) {
        self.attempt(|Attempt { process, .. }| {
            let (namespace, name) = process.pod.split_once('/').unwrap_or_default();
            (Key::new(namespace, name), process.container.clone())
        })
    }

    /// How many attempts have followed this one, or `None` if its pod is gone.
    fn successors(&self) -> Option<u32> {
        let ((key, name), process) = (self.place(), self.attempt(|attempt| attempt.process.clone()));
        let pod = lock(&self.observer.seen).log.snapshot().pod(&key).filter(|pod| pod.uid == process.uid)?;
        let status = pod.container_statuses().find(|status| status.name == name)?;
        status.restart_count.unsigned_abs().checked_sub(process.attempt?)
    }

    /// Whether the container has `sh`. It is tried once for each image.
    async fn has_shell(&self) -> anyhow::Result<bool> {
        let (key, name) = self.place();
        let pod = self.observer.snapshot()?.pod(&key).context("the pod is gone")?;
        let image =
            pod.containers().find(|one| one.name == name).context("the pod has no such container")?.image.clone();
        if let Some(known) = lock(&self.observer.seen).shells.get(&image) {
            return Ok(*known);
        }
        let (pods, params) = (self.observer.api.pods(key.namespace.as_str()), AttachParams::default().container(name));
        let trial = in_time(pods.exec(key.name.as_str(), ["sh", "-c", ":"], &params)).await?;
        // For a missing program, some runtimes give an exit code, and others the error of runc or crun.
        let has_shell = match Process::of_exec(trial)?.wait().await {
            Ok(0) => true,
            Ok(126 | 127) => false,
            Err(error) if ["executable file", "not found"].iter().all(|part| error.to_string().contains(part)) => false,
            ended => anyhow::bail!("sh has ended with {}", ended?),
        };
        if lock(&self.observer.seen).shells.insert(image.clone(), has_shell).is_none() && !has_shell {
            runner::progress(format!("note: {image} has no sh, so commands get only the container's own variables"))
                .await;
        }
        Ok(has_shell)
    }

    /// Reads the log until the attempt has ended. The kubelet keeps only the logs of the last two attempts.
    async fn follow(&self, batch: &Mutex<LogBatch>) {
        let mut last = String::new();
        while let Some(successors @ 0..=1) = self.successors() {
            let was_alive = self.is_alive();
            let outcome = self.read_log(successors == 1, &mut last, batch).await;
            if !was_alive {
                let failure = outcome
                    .err()
                    .map(|error| (last.clone(), format!("(the rest cannot be read: {error})").into_bytes()));
                return lock(batch).lines.extend(failure);
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Adds the lines whose timestamps follow `last`.
    async fn read_log(&self, previous: bool, last: &mut String, batch: &Mutex<LogBatch>) -> anyhow::Result<()> {
        let ((key, container), known) = (self.place(), last.clone());
        let params = LogParams {
            container: Some(container),
            follow: !previous,
            previous,
            timestamps: true,
            since_time: known.parse().ok(),
            ..LogParams::default()
        };
        let mut log = Box::pin(
            in_time(self.observer.api.pods(key.namespace.as_str()).log_stream(key.name.as_str(), &params)).await?,
        );
        let mut line = Vec::new();
        while log.read_until(b'\n', &mut line).await? != 0 {
            let mut parts = line.strip_suffix(b"\n").unwrap_or(&line).splitn(2, |byte| *byte == b' ');
            let at = String::from_utf8_lossy(parts.next().unwrap_or_default()).into_owned();
            if at > known && api::time::parse_ms(&at).is_ok() {
                last.clone_from(&at);
                lock(batch).lines.push((at, parts.next().unwrap_or_default().to_vec()));
            }
            line.clear();
        }
        Ok(())
    }
}

#[async_trait]
impl ContainerRuntime for Runtime {
    fn is_alive(&self) -> bool {
        self.attempt(|attempt| attempt.process.until_ms.is_none())
    }

    fn is_paused(&self) -> bool {
        self.attempt(|attempt| attempt.is_paused && attempt.process.until_ms.is_none())
    }

    fn is_over(&self) -> bool {
        self.attempt(|attempt| attempt.process.until_ms.is_some() && !attempt.is_followed)
    }

    /// A pod's status does not show it.
    fn is_restarting(&self) -> anyhow::Result<bool> {
        Ok(false)
    }

    fn logs(&self) -> io::Result<LogReader> {
        let (runtime, batch) = (self.clone(), Arc::<Mutex<LogBatch>>::default());
        self.attempt(|attempt| attempt.is_followed = true);
        let shared = Arc::clone(&batch);
        self.observer.spawn(async move {
            runtime.follow(&shared).await;
            runtime.attempt(|attempt| attempt.is_followed = false);
        });
        Ok(Box::new(move || Ok(std::mem::take(&mut *lock(&batch)))))
    }

    async fn exec(&self, argv: Vec<String>, env: &EnvChanges, has_stdin: bool) -> anyhow::Result<Command> {
        let (key, container) = self.place();
        let none = EnvChanges::new();
        let env = if env.is_empty() || argv[0] == "sh" || Box::pin(self.has_shell()).await? {
            env
        } else {
            let has_password =
                env.get(PASSWORD_VARIABLE).is_some_and(|word| word.as_ref().is_some_and(|word| !word.is_empty()));
            anyhow::ensure!(!has_password, "the image has no sh, which --context needs to pass a password");
            &none
        };
        let shell = ["sh", "-c", WITH_VARIABLES, "sh"].into_iter().filter(|_| !env.is_empty()).map(str::to_owned);
        let params = AttachParams::default().container(container).stdin(has_stdin || !env.is_empty());
        let pods = self.observer.api.pods(key.namespace.as_str());
        let mut process = in_time(pods.exec(key.name.as_str(), shell.chain(argv).collect::<Vec<_>>(), &params)).await?;
        let mut stdin = process.stdin();
        if let Some(stdin) = stdin.as_mut().filter(|_| !env.is_empty()) {
            stdin.write_all(assignments(env, has_stdin).as_bytes()).await?;
        }
        Ok(Command {
            stdin: stdin.filter(|_| has_stdin).map(|stdin| Box::new(Input(stdin)) as _),
            stdout: output(process.stdout().context("no output")?),
            stderr: process.stderr().map(output),
            process: Box::new(Process::of_exec(process)?),
        })
    }

    async fn connect(&self, settings: &Settings) -> anyhow::Result<Command> {
        let tunnels = Arc::new(PodTunnels::new(Arc::clone(&self.observer), self.place().0));
        let settings =
            Settings { localhost: vec![Ipv4Addr::LOCALHOST.into()], tunnels: Some(tunnels), ..settings.clone() };
        let ((stdin, requests), (responses, stdout)) = (tokio::io::duplex(PIPE_BYTES), tokio::io::duplex(PIPE_BYTES));
        let mut client = JoinSet::new();
        client.spawn(async move { db_clients::serve_streams(&settings, requests, responses).await });
        let exit = async move { client.join_next().await.expect("invariant: it has one task")?.map(|()| 0) };
        let process = Box::new(Process(exit.boxed().into()));
        Ok(Command { process, stdin: Some(Box::new(Input(stdin))), stdout: output(stdout), stderr: None })
    }
}

/// The exit code of a command. Dropping it closes the command's connection.
struct Process(tokio::sync::Mutex<BoxFuture<'static, io::Result<i32>>>);

impl Process {
    fn of_exec(mut process: AttachedProcess) -> anyhow::Result<Self> {
        let status = process.take_status().context("no status")?;
        let exit = async move {
            let status = status.await.ok_or_else(|| io::Error::other(Error::Timeout))?;
            drop(process);
            let mut causes = status.details.into_iter().flat_map(|details| details.causes).flatten();
            let code = causes
                .find(|cause| cause.reason.as_deref() == Some("ExitCode"))
                .and_then(|cause| cause.message?.parse().ok());
            let code = code.or((status.status.as_deref() == Some("Success")).then_some(0));
            code.ok_or_else(|| io::Error::other(status.message.unwrap_or_default()))
        };
        Ok(Self(exit.boxed().into()))
    }
}

#[async_trait]
impl CommandProcess for Process {
    async fn wait(&mut self) -> io::Result<i32> {
        self.0.get_mut().await
    }
}

#[derive(Debug)]
struct Input<T>(T);

#[async_trait]
impl<T: AsyncWrite + fmt::Debug + Send + Sync + Unpin> InputStream for Input<T> {
    async fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all(bytes).await
    }
}

#[derive(Debug)]
struct Output<T>(tokio::sync::Mutex<T>);

fn output(stream: impl AsyncRead + fmt::Debug + Send + Unpin + 'static) -> Box<dyn OutputStream> {
    Box::new(Output(tokio::sync::Mutex::new(stream)))
}

#[async_trait]
impl<T: AsyncRead + fmt::Debug + Send + Unpin> OutputStream for Output<T> {
    async fn read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.lock().await.read(buffer).await
    }
}

impl fmt::Debug for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Process")
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn variables_reach_the_command_unchanged() {
        let value = "it's \"$HOME\" `x` \\ \n\nnext; line\n";
        let env = EnvChanges::from([("WORD".into(), Some(value.into())), ("HOME".into(), None)]);
        let arguments = ["-c", WITH_VARIABLES, "sh", "sh", "-c", r#"printf %s "$WORD${HOME-}""#];
        let mut child =
            Command::new("sh").args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(assignments(&env, false).as_bytes()).unwrap();
        assert_eq!(String::from_utf8(child.wait_with_output().unwrap().stdout).unwrap(), value);
    }
}
