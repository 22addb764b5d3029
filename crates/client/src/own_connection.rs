//! A connection to a server for one call alone, which is closed at once when the caller gives up.
//!
//! On a shared connection, a call with unread data stays open, because its end waits behind that data. The data also
//! takes the room on the connection that other calls need.

use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};

use access::Channel;
use access::dial::Connector;
use tokio::task::JoinSet;

/// Keeps the connection open until it is dropped.
#[derive(Debug)]
#[must_use = "the connection is closed when this is dropped"]
pub struct OwnConnection {
    tasks: Tasks,
}

/// Everything that the connection consists of.
#[derive(Clone, Debug, Default)]
struct Tasks(Arc<Mutex<JoinSet<()>>>);

impl hyper::rt::Executor<Pin<Box<dyn Future<Output = ()> + Send>>> for Tasks {
    fn execute(&self, task: Pin<Box<dyn Future<Output = ()> + Send>>) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).spawn(task);
    }
}

impl OwnConnection {
    /// A channel that connects with its first call.
    pub(crate) fn open(connector: &Connector) -> (Channel, Self) {
        let tasks = Tasks::default();
        let channel = connector.clone().with(|endpoint| endpoint.executor(tasks.clone())).connect_lazy();
        (channel, Self { tasks })
    }
}

impl Drop for OwnConnection {
    fn drop(&mut self) {
        self.tasks.0.lock().unwrap_or_else(PoisonError::into_inner).abort_all();
    }
}
