//! The containers of a fake cluster. They have no logs and run no commands, but a ready-made client reaches their database.

use std::io;
use std::time::Duration;

use anyhow::bail;
use async_trait::async_trait;
use db_clients::Settings;
use runner::containers::{
    Command, CommandProcess, ContainerRuntime, EnvChanges, InputStream, LogBatch, LogReader, OutputStream,
};
use timeline::spans::short;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, DuplexStream};
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use crate::FakeCluster;

/// The time from a request to its response.
const LATENCY: Duration = Duration::from_millis(1);
const PIPE_BYTES: usize = 1 << 16;

#[derive(Clone, Debug)]
pub(crate) struct Runtime {
    pub(crate) cluster: FakeCluster,
    /// The index of the container's process in `World::processes`.
    pub(crate) process: usize,
}

impl Runtime {
    fn pod(&self) -> String {
        short(&self.cluster.world().processes[self.process].pod).to_owned()
    }

    async fn serve(self, requests: DuplexStream, mut responses: DuplexStream) -> io::Result<()> {
        let (pod, mut requests) = (self.pod(), BufReader::new(requests).lines());
        while let Some(line) = requests.next_line().await? {
            tokio::time::sleep(LATENCY).await;
            let response = self.cluster.world().database.respond(&pod, &serde_json::from_str(&line)?);
            responses.write_all(format!("{response}\n").as_bytes()).await?;
        }
        Ok(())
    }
}

#[async_trait]
impl ContainerRuntime for Runtime {
    fn is_alive(&self) -> bool {
        self.cluster.world().processes[self.process].until_ms.is_none()
    }

    fn is_paused(&self) -> bool {
        let pod = self.pod();
        self.cluster.world().is_paused(&pod)
    }

    fn is_over(&self) -> bool {
        !self.is_alive()
    }

    fn is_restarting(&self) -> anyhow::Result<bool> {
        Ok(false)
    }

    fn logs(&self) -> io::Result<LogReader> {
        Ok(Box::new(|| Ok(LogBatch::default())))
    }

    async fn exec(&self, argv: Vec<String>, _: &EnvChanges, _: bool) -> anyhow::Result<Command> {
        bail!("a fake container cannot run {argv:?}")
    }

    async fn connect(&self, _: &Settings) -> anyhow::Result<Command> {
        let ((stdin, requests), (stdout, responses)) = (tokio::io::duplex(PIPE_BYTES), tokio::io::duplex(PIPE_BYTES));
        let mut task = JoinSet::new();
        task.spawn(self.clone().serve(requests, responses));
        Ok(Command {
            process: Box::new(Client(task)),
            stdin: Some(Box::new(Pipe(Mutex::new(stdin)))),
            stdout: Box::new(Pipe(Mutex::new(stdout))),
            stderr: None,
        })
    }
}

#[derive(Debug)]
struct Client(JoinSet<io::Result<()>>);

#[async_trait]
impl CommandProcess for Client {
    async fn wait(&mut self) -> io::Result<i32> {
        self.0.join_next().await.transpose()?.transpose()?;
        Ok(0)
    }
}

#[derive(Debug)]
struct Pipe(Mutex<DuplexStream>);

#[async_trait]
impl InputStream for Pipe {
    async fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.get_mut().write_all(bytes).await
    }
}

#[async_trait]
impl OutputStream for Pipe {
    async fn read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.lock().await.read(buffer).await
    }
}
