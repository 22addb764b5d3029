//! Finds messages that a reliable connection need not carry.
//!
//! A leader announces each commit with an empty append, and its follower acknowledges the same entries again. The leader ignores
//! that, but would have to wake up for it.

use bytes::Bytes;
use raft::eraftpb::{Message, MessageType};

use crate::wire;

/// No acknowledgement is larger, so larger messages are not decoded.
const ACKNOWLEDGEMENT_BYTES_MAX: usize = 64;

/// Follows the messages of one connection, which delivers them in order or breaks.
#[derive(Debug, Default)]
pub struct Repetitions {
    /// The term and the index of the last message, if that acknowledged entries.
    last: Option<(u64, u64)>,
}

impl Repetitions {
    /// Whether the next message acknowledges the same entries as the one before it.
    pub fn is_needless(&mut self, message: &Bytes) -> bool {
        let before = std::mem::replace(&mut self.last, acknowledged(message));
        before.is_some() && before == self.last
    }
}

fn acknowledged(message: &Bytes) -> Option<(u64, u64)> {
    if ACKNOWLEDGEMENT_BYTES_MAX < message.len() {
        return None;
    }
    let message: Message = wire::decode(message, wire::MESSAGE)?;
    let is_acknowledgement = message.get_msg_type() == MessageType::MsgAppendResponse && !message.reject;
    is_acknowledgement.then_some((message.term, message.index))
}

#[cfg(test)]
mod tests {
    use super::*;
    use MessageType::{MsgAppend, MsgAppendResponse, MsgHeartbeatResponse};
    use protobuf::Message as _;

    #[test]
    fn only_an_acknowledgement_that_follows_its_equal_is_needless() {
        // The type, the term, the index, whether it rejects, and whether it is needless.
        let table = [
            (MsgAppendResponse, 1, 7, false, false),
            (MsgAppendResponse, 1, 7, false, true),
            (MsgAppendResponse, 1, 8, false, false),
            (MsgAppendResponse, 2, 8, false, false),
            (MsgHeartbeatResponse, 2, 0, false, false),
            (MsgHeartbeatResponse, 2, 0, false, false),
            (MsgAppendResponse, 2, 8, false, false),
            (MsgAppendResponse, 2, 8, true, false),
            (MsgAppendResponse, 2, 8, true, false),
            (MsgAppend, 3, 8, false, false),
            (MsgAppend, 3, 8, false, false),
            (MsgAppendResponse, u64::MAX, u64::MAX, false, false),
            (MsgAppendResponse, u64::MAX, u64::MAX, false, true),
        ];
        let mut repetitions = Repetitions::default();
        for (row, (msg_type, term, index, reject, expected)) in (0..).zip(table) {
            let (from, to, commit) = (u64::MAX, u64::MAX, u64::MAX - row);
            let message = Message { msg_type, term, index, reject, from, to, commit, ..Message::default() };
            assert_eq!(repetitions.is_needless(&message.write_to_bytes().unwrap().into()), expected, "row {row}");
        }
    }
}
