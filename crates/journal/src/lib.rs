//! Durable bytes: a checksummed append-only [`Journal`], whole-state snapshots, histories and small ledgers, over a
//! [`Disk`].
//!
//! This crate has the file formats, and the rules for the data that is valid after a crash. The content of records is
//! opaque to it.
//!
//! ```
//! use journal::{Journal, Options, testing::MemDisk};
//!
//! let disk = MemDisk::new();
//! let (mut journal, _) = Journal::open(disk.clone(), Options::default())?;
//! journal.append(b"first")?;
//! journal.sync()?;
//!
//! disk.crash(7);
//! let (_, recovered) = Journal::open(disk, Options::default())?;
//! assert_eq!(recovered.records[0].1, b"first");
//! # Ok::<(), journal::JournalError>(())
//! ```

mod dir_disk;
mod dir_lock;
mod disk;
mod disk_fault;
mod error;
mod history;
mod kept;
mod ledger;
mod log;
mod numbered;
mod reading;
mod record;
mod segment;
mod snapshot;
pub mod testing;
mod whole_file;

pub use dir_disk::DirDisk;
pub use dir_lock::{DirLock, DirLockError, LOCK_FILE};
pub use disk::{Disk, DiskError};
pub use disk_fault::{DiskFault, set_disk_fault};
pub use error::JournalError;
pub use history::{HistoryStore, Span};
pub use kept::{KEPT_DIR, records_before};
pub use ledger::Ledger;
pub use log::{Journal, Options, Recovered, TornTail};
pub use reading::{ReadOnlyDir, records_in, segments};
pub use record::{RECORD_BYTES_MAX, Seq};
pub use snapshot::{SNAPSHOTS_KEPT, Snapshot, SnapshotId, SnapshotStore};
pub use whole_file::{BodyWriter, Damage, FileError};
