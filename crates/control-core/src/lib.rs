//! The control logic of a server: replica, committed state, draft, node leases and agent sessions. Sans-IO.
//!
//! [`Control`] takes inputs together with the time of their arrival, and returns outputs that the shell executes in
//! order. It never reads a clock, never waits, and touches neither disk nor network. Every durability promise depends
//! on one rule: the shell finishes an [`Output::Persist`] before it starts the next output.

mod callers;
pub mod changes;
mod congestion;
mod control;
mod footprint;
pub mod founding;
mod heartbeats;
mod io;
mod leader;
mod lease;
mod level;
mod log_end;
mod log_time;
mod no_ops;
mod quota;
mod read;
mod session;
pub mod testing;
pub mod watch;

pub use callers::{AgentCaller, SenderRefused, check_sender};
pub use control::{Control, Status};
pub use heartbeats::{FallbackHeartbeat, HeartbeatAges, SharedHeartbeats};
pub use io::{CallError, Config, Input, Output, RecoverError, Recovered, Reply, SnapshotBytes, TICK_MS};
pub use leader::{CALLS_MAX, IN_FLIGHT_MAX};
pub use level::known_to_all;
pub use log_end::LogEnd;
pub use read::READS_MAX;
pub use session::SESSIONS_MAX;
