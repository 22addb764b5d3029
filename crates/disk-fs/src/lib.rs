//! A FUSE file system that knows which writes were synced.
//!
//! Each mounted volume has one process, its [daemon]. That passes every operation through to a plain directory, and keeps an undo
//! log, as `disk-model` decides. So the directory is always complete, even if the daemon is killed. Agents, sandboxes and the
//! launcher reach the daemon through a [`Volume`]. docs/internals/disks.md has the design.

mod client;
pub mod daemon;
mod directories;
mod files;
mod fuse;
mod inodes;
mod mount;
mod protocol;
mod recorder;
mod saved_state;
mod shared;
mod state;
mod syncs;
mod undo;

pub use self::client::{CONTENT_DIR, Recorded, Volume, catch_syncs, record_volumes};
pub use self::daemon::{Support, probe};
pub use self::protocol::Fault;
pub use self::recorder::RECORDING_BYTES_MAX;
pub use self::saved_state::{OWNERS_FILE, save_state};
