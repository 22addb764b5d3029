//! The files of a server: its data directory, snapshots, history and backups.

pub mod backup;
pub(crate) mod data_dir;
pub(crate) mod saved_history;
pub(crate) mod snapshots;
