//! The queues in which messages wait for the core, and how much of a step each message takes. A full queue delays no other.

use crate::engine::core::CoreMessage;
use control_core::Input;
use domain::Command;
use domain::agent::FromAgent;
use std::collections::VecDeque;
use tokio::sync::mpsc;

/// How many messages may wait in each queue; more make their senders wait.
const WAITING_MAX: usize = 16_384;

/// The queues before the core. The messages of each keep their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Queue {
    /// Messages that keep the Raft group and the leases of nodes alive. They go into a step first.
    Urgent,
    /// Sessions, registrations and reports.
    Agents,
    /// Calls and reads.
    Clients,
}

/// The sending ends of the queues.
#[derive(Debug)]
pub(crate) struct Senders([mpsc::Sender<CoreMessage>; 3]);

impl Senders {
    pub(crate) const fn of(&self, queue: Queue) -> &mpsc::Sender<CoreMessage> {
        &self.0[queue as usize]
    }
}

/// The receiving ends of the queues.
#[derive(Debug)]
pub(crate) struct Inbox {
    receivers: [mpsc::Receiver<CoreMessage>; 3],
    /// The messages that were put back.
    fronts: [VecDeque<CoreMessage>; 3],
}

/// Makes the queues.
pub(crate) fn open() -> (Senders, Inbox) {
    let [urgent, agents, clients] = std::array::from_fn(|_| mpsc::channel(WAITING_MAX));
    let inbox = Inbox { receivers: [urgent.1, agents.1, clients.1], fronts: Default::default() };
    (Senders([urgent.0, agents.0, clients.0]), inbox)
}

impl Inbox {
    /// Waits for the first message of any queue. `None` if the senders are gone.
    pub(crate) async fn recv(&mut self) -> Option<CoreMessage> {
        if let Some(message) = self.fronts.iter_mut().find_map(VecDeque::pop_front) {
            return Some(message);
        }
        let [urgent, agents, clients] = &mut self.receivers;
        tokio::select! {
            biased;
            Some(message) = urgent.recv() => Some(message),
            Some(message) = agents.recv() => Some(message),
            Some(message) = clients.recv() => Some(message),
            else => None,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.fronts.iter().all(VecDeque::is_empty) && self.receivers.iter().all(mpsc::Receiver::is_empty)
    }

    /// The first message of one queue, if any waits.
    pub(crate) fn try_recv(&mut self, queue: Queue) -> Option<CoreMessage> {
        self.fronts[queue as usize].pop_front().or_else(|| self.receivers[queue as usize].try_recv().ok())
    }

    /// Makes a message the first one of its queue.
    pub(crate) fn put_back(&mut self, message: CoreMessage) {
        self.fronts[queue_of(&message) as usize].push_front(message);
    }
}

pub(crate) fn queue_of(message: &CoreMessage) -> Queue {
    match message {
        CoreMessage::Input(
            Input::Tick
            | Input::ConnectionsStalled { .. }
            | Input::PeerMessages { .. }
            | Input::PeerHeartbeats(_)
            | Input::FallbackHeartbeats(_)
            | Input::PeerUnreachable { .. }
            | Input::PeerDisconnected { .. }
            | Input::SnapshotReceived { .. }
            | Input::SnapshotWritten { .. }
            | Input::SnapshotSent { .. }
            // A late heartbeat would make the leader mark a node as unreachable that is not.
            | Input::AgentFrame { frame: FromAgent::Heartbeat { .. }, .. },
        ) => Queue::Urgent,
        CoreMessage::Input(
            Input::AgentOpened { .. }
            | Input::AgentFrame { frame: FromAgent::Register { .. } | FromAgent::Report { .. }, .. }
            | Input::AgentClosed { .. },
        )
        | CoreMessage::AgentOpened { .. } => Queue::Agents,
        CoreMessage::Input(Input::Call { .. } | Input::Read { .. } | Input::TransferLeader { .. })
        | CoreMessage::Call { .. }
        | CoreMessage::Calls { .. }
        | CoreMessage::Read { .. }
        | CoreMessage::Transfer { .. }
        | CoreMessage::Failed(_)
        | CoreMessage::Stop => Queue::Clients,
    }
}

/// The number of pods that a message concerns, for the messages whose duration depends on it. A report or a registration
/// without pods is a change, too, and counts as one.
pub(crate) fn pods_of(message: &CoreMessage) -> usize {
    match message {
        CoreMessage::Input(Input::AgentFrame { frame: FromAgent::Report { pods, .. }, .. }) => pods.len().max(1),
        CoreMessage::Input(Input::AgentFrame { frame: FromAgent::Register { running, .. }, .. }) => {
            running.len().max(1)
        }
        CoreMessage::Input(Input::Call { request, .. }) => pods_compared(&request.command),
        CoreMessage::Call { request, .. } => pods_compared(&request.command),
        _ => 0,
    }
}

/// The number of pods that a call counts for, if its decision looks at all pods or all volumes.
pub(crate) fn pods_compared(command: &Command) -> usize {
    match command {
        Command::EvictPod { .. } | Command::ApplyVolume { .. } => 32,
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::core::{Core, Latest};
    use futures_util::FutureExt as _;

    #[test]
    fn a_heartbeat_passes_the_full_queues_of_agents_and_clients() {
        let (core, mut inbox) = Core::new(Latest::default(), Vec::new());
        let is_taken = |input| core.send(input).now_or_never() == Some(Ok(()));
        assert_eq!((0..).take_while(|&session| is_taken(Input::AgentClosed { session })).count(), WAITING_MAX);
        assert_eq!((0..).take_while(|&ticket| is_taken(Input::Read { ticket, stale: true })).count(), WAITING_MAX);
        let frame = FromAgent::Heartbeat { sent_at_ms: 1, shutdown_within_ms: None, looks_for_leader: true };
        assert!(is_taken(Input::AgentFrame { session: 1, frame }));
        assert!(matches!(inbox.try_recv(Queue::Urgent), Some(CoreMessage::Input(Input::AgentFrame { .. }))));

        let first = inbox.recv().now_or_never().flatten().expect("messages wait");
        inbox.put_back(first);
        for expected in 0..2 {
            let next = inbox.try_recv(Queue::Agents);
            assert!(matches!(next, Some(CoreMessage::Input(Input::AgentClosed { session })) if session == expected));
        }
    }
}
