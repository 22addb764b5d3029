//! The way from the tasks that call drivers to the ledger, which has the calls that may still mount a volume.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use agent_core::{CsiEvent, Input};
use domain::csi::MountCalls;
use tokio::sync::{mpsc, oneshot};

use super::CsiError;

type Waiting = BTreeMap<u64, oneshot::Sender<Vec<MountCalls>>>;

/// Sends events to the core, and hands its responses to the tasks. Each task has one request at a time.
#[derive(Debug)]
pub(crate) struct CallLog {
    inputs: mpsc::Sender<Input>,
    next_request: AtomicU64,
    waiting: Mutex<Waiting>,
}

impl CallLog {
    pub(super) fn new(inputs: mpsc::Sender<Input>) -> Self {
        Self { inputs, next_request: AtomicU64::new(0), waiting: Mutex::default() }
    }

    /// Waits until the events are durable, and returns the open calls of the volume.
    pub(super) async fn record(&self, storage: &str, events: Vec<CsiEvent>) -> Result<Vec<MountCalls>, CsiError> {
        let request = self.next_request.fetch_add(1, Ordering::Relaxed);
        let (sender, receiver) = oneshot::channel();
        self.waiting().insert(request, sender);
        let input = Input::RecordCsiCalls { request, storage: storage.into(), events };
        self.inputs.send(input).await.map_err(|_| CsiError::AgentStopping)?;
        receiver.await.map_err(|_| CsiError::AgentStopping)
    }

    /// Executes [`Output::CsiCallsRecorded`](agent_core::Output::CsiCallsRecorded).
    pub(crate) fn respond(&self, request: u64, open: Vec<MountCalls>) {
        if let Some(sender) = self.waiting().remove(&request) {
            // The task has ended if the agent is stopping.
            let _ = sender.send(open);
        }
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
