//! The parts of metrics, health and logs that servers and agents share. Knows nothing about pods or Raft.

pub mod clock;
pub mod disk;
mod listen;
mod page;
mod problems;
mod process;
mod pulse;

use std::time::Duration;

pub use listen::{is_served, listen};
pub use page::{Format, Kind, Page};
pub use problems::{Line, Problems};
pub use pulse::Pulse;

/// A process whose main loop is blocked for this long is not healthy.
pub const STALL_MAX: Duration = Duration::from_secs(30);
/// How often a process looks for problems to log.
pub const REVIEW_INTERVAL: Duration = Duration::from_secs(1);
