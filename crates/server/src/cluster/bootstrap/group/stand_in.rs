//! Answers for the core while there is none, because the server still waits for the other founders: as a core without
//! data and without a leader.

use crate::ServerError;
use crate::engine::core::{CoreMessage, CoreResponse};
use domain::State;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Answers until the server is stopped.
pub(super) async fn answer(messages: &mut mpsc::Receiver<CoreMessage>) -> Result<(), ServerError> {
    const NO_LEADER: CoreResponse = CoreResponse::NotLeader { leader: None };
    while let Some(message) = messages.recv().await {
        // A caller that has gone needs no answer.
        match message {
            CoreMessage::Read { stale: true, reply } => {
                drop(reply.send(CoreResponse::State(Arc::new(State::default()))))
            }
            CoreMessage::Read { stale: false, reply }
            | CoreMessage::Call { reply, .. }
            | CoreMessage::Transfer { reply, .. } => drop(reply.send(NO_LEADER)),
            CoreMessage::Calls { requests, reply } => {
                drop(reply.send(requests.iter().map(|_| NO_LEADER).collect()));
            }
            // Peers send everything important again, and an agent without a session connects again.
            CoreMessage::Input(_) | CoreMessage::AgentOpened { .. } => {}
            CoreMessage::Failed(error) => return Err(error),
            CoreMessage::Stop => return Ok(()),
        }
    }
    Ok(())
}
