//! Answers for the core while there is none, because the server still waits for the other founders: as a core without
//! data and without a leader.

use crate::ServerError;
use crate::engine::core::{CoreMessage, CoreResponse};
use crate::engine::queues::Inbox;
use control_core::Input;
use domain::State;
use std::sync::Arc;

/// Answers until the server is stopped. The newest messages of a peer are kept in `early`: a founder that began a moment sooner
/// asks for votes at once, and would ask again only after several ticks.
pub(super) async fn answer(messages: &mut Inbox, early: &mut Option<Input>) -> Result<(), ServerError> {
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
            CoreMessage::Input(input @ Input::PeerMessages { .. }) => *early = Some(input),
            // Peers send everything important again, and an agent without a session connects again.
            CoreMessage::Input(_) | CoreMessage::AgentOpened { .. } => {}
            CoreMessage::Failed(error) => return Err(error),
            CoreMessage::Stop => return Ok(()),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::queues::{self, Queue};

    #[tokio::test]
    async fn the_newest_messages_of_a_peer_are_kept_for_the_core() {
        let (sender, mut messages) = queues::open();
        let of_peer =
            |from| Input::PeerMessages { from, event_level: domain::EventLevel::NEWEST, messages: Vec::new() };
        for input in [of_peer(1), of_peer(2), Input::Tick] {
            assert!(sender.of(Queue::Urgent).try_send(CoreMessage::Input(input)).is_ok());
        }
        drop(sender);
        let mut early = None;
        assert!(answer(&mut messages, &mut early).await.is_ok());
        assert!(matches!(early, Some(Input::PeerMessages { from: 2, .. })));
    }
}
