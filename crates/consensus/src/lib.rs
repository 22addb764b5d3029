//! One Raft replica around raft-rs: takes opaque payloads, and returns ordered outputs. Sans-IO.
//!
//! [`Replica`] holds the protocol state, and the end of the log in memory. It uses no disk, no socket and no clock. Its
//! caller executes the [`Output`]s strictly in order, and finishes each `Persist` before the next output. Every
//! durability promise of the protocol depends on this one rule, so no other part of this crate has to wait.

mod buffer;
mod committed;
mod error;
mod incoming;
mod interface;
mod leaving;
mod members;
mod reads;
mod record;
mod recovery;
mod repetitions;
mod replica;
mod retention;
mod store;
mod succession;
pub mod testing;
mod wire;

pub use committed::{EntriesAfter, RecordStart, record_start};
pub use error::{ConsensusError, RecordError};
pub use interface::{Config, ELECTION_TICKS, HEARTBEAT_TICKS, Input, Output};
pub use members::{ChangeRefused, MemberChange, Members};
pub use recovery::{Recovered, Tail, WholeLog, first_record};
pub use repetitions::Repetitions;
pub use replica::Replica;
pub use retention::Retention;
pub use store::SnapshotMeta;
