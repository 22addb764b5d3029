//! Says in which queue a message for the core waits, and how much of a step it takes.

use crate::engine::core::CoreMessage;
use control_core::Input;
use domain::Command;
use domain::agent::FromAgent;

/// The queues before the core. The messages of each keep their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Queue {
    /// Messages that keep the Raft group and the leases of nodes alive. They all go into the next step.
    Urgent,
    /// Sessions, registrations and reports.
    Agents,
    /// Calls and reads.
    Clients,
}

pub(crate) fn queue_of(message: &CoreMessage) -> Queue {
    match message {
        CoreMessage::Input(
            Input::Tick
            | Input::PeerMessages { .. }
            | Input::PeerHeartbeats(_)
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

/// The number of pods that a message concerns, for the messages whose duration depends on it.
pub(crate) fn pods_of(message: &CoreMessage) -> usize {
    match message {
        CoreMessage::Input(Input::AgentFrame { frame: FromAgent::Report { pods, .. }, .. }) => pods.len(),
        CoreMessage::Input(Input::AgentFrame { frame: FromAgent::Register { running, .. }, .. }) => running.len(),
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
