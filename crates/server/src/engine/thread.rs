//! The core's thread. Its runtime runs the engine and the Raft connections in both directions. So a message of another server
//! wakes no second thread, and never waits behind the connections of clients and agents.
//!
//! As a task on the threads of the connections, the core would commit a tenth more changes, but elections would wait
//! behind thousands of agents. Sending the commit index to followers later would halve the messages, but commit a tenth
//! fewer changes with many clients.

use crate::ServerError;
use std::sync::Arc;
use std::thread::JoinHandle;
use tokio::runtime::{Builder, Handle};
use tokio::sync::{Notify, oneshot};

/// The running thread.
#[derive(Debug)]
pub(crate) struct CoreThread {
    runtime: Handle,
    stop: Arc<Notify>,
    thread: Option<JoinHandle<()>>,
}

impl CoreThread {
    pub(crate) async fn start() -> Result<Self, ServerError> {
        let ((report, reported), stop) = (oneshot::channel(), Arc::new(Notify::new()));
        let stopped = Arc::clone(&stop);
        let run = move || match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => {
                if report.send(Ok(runtime.handle().clone())).is_ok() {
                    runtime.block_on(stopped.notified());
                }
                // A look-up of a name may still run.
                runtime.shutdown_background();
            }
            Err(error) => drop(report.send(Err(ServerError::System(error)))),
        };
        let thread = std::thread::Builder::new().name("core".to_owned()).spawn(run).map_err(ServerError::System)?;
        let runtime = reported.await.map_err(|_| ServerError::CoreStopped)??;
        Ok(Self { runtime, stop, thread: Some(thread) })
    }

    pub(crate) const fn runtime(&self) -> &Handle {
        &self.runtime
    }
}

impl Drop for CoreThread {
    /// Ends all its tasks, and waits for that: accepted connections use timers of the runtime that ends next.
    fn drop(&mut self) {
        self.stop.notify_one();
        // The thread itself has reported a panic.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}
