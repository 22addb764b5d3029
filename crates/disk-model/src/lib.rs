//! Decides which writes and directory changes survive a power loss. The rules follow ext4 with `data=ordered`, and
//! docs/reference/disks.md lists them.
//!
//! Every operation takes effect at once, and a [`Disk`] remembers how to undo those that are not durable yet. This crate does no
//! I/O itself: it reaches the bytes of a file through [`Content`].
//!
//! [`crash_states`] replays a [`Recording`] on the same model, and lists the states that a power loss could have left.

mod crash;
mod disk;
mod file;
mod loss;
mod operation;
mod recording;

pub use self::crash::{CrashState, CrashStates, Explanation, StateEntry, UnknownFile, crash_states};
pub use self::disk::{COMMIT_AFTER, Disk, FileId, PowerLoss, Rollback, WRITEBACK_AFTER, WriteMode};
pub use self::file::{Content, LostData, PAGE_BYTES, SECTOR_BYTES};
pub use self::loss::{Loss, LostFile};
pub use self::operation::{Operation, Pattern, PatternError, Verb};
pub use self::recording::{Attributes, Change, Name, NodeKind, Recording, Step};
