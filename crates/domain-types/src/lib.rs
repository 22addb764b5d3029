//! The names, kinds and roles that the state machine shares with its clients. They have their own crate, so that a client does
//! not compile the state machine. `domain` re-exports them.

pub mod address;
pub mod custom_kind;
pub mod id;
pub mod object_kind;
pub mod quantity;
pub mod role;
pub mod store;
