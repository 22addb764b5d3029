//! The thread that starts processes, and lives as long as the agent. Some processes end with the thread that started
//! them, so that must not be a worker of tokio, which may end at any time.

use std::fs::File;
use std::io;
use std::process::{Child, Command};
use std::sync::{Arc, mpsc};

use tokio::sync::oneshot;

use crate::network;

/// Starts processes one after another.
#[derive(Clone, Debug)]
pub(crate) struct Spawner {
    requests: mpsc::Sender<Request>,
}

struct Request {
    command: Command,
    network: Option<Arc<File>>,
    reply: oneshot::Sender<io::Result<Child>>,
}

/// A process that is about to exist.
#[derive(Debug)]
pub(crate) struct Spawning {
    reply: oneshot::Receiver<io::Result<Child>>,
}

impl Spawner {
    pub(crate) fn new() -> io::Result<Self> {
        // The channel needs no limit, because each caller waits for its process before it requests another one.
        let (sender, requests) = mpsc::channel::<Request>();
        std::thread::Builder::new().name("spawner".to_owned()).spawn(move || {
            for mut request in requests {
                // The caller may have stopped waiting. Then the streams are closed, and the process ends.
                let _ = request.reply.send(network::within(request.network.as_deref(), || request.command.spawn()));
            }
        })?;
        Ok(Self { requests: sender })
    }

    /// Begins at once, and waits for nothing.
    pub(crate) fn spawn(&self, command: Command, network: Option<Arc<File>>) -> Spawning {
        let (sender, reply) = oneshot::channel();
        // Without the thread there is no reply either.
        let _ = self.requests.send(Request { command, network, reply: sender });
        Spawning { reply }
    }
}

impl Spawning {
    pub(crate) async fn child(self) -> io::Result<Child> {
        self.reply.await.map_err(|_| io::Error::other("the thread that starts processes is gone"))?
    }
}

impl std::fmt::Debug for Request {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Request").finish_non_exhaustive()
    }
}
