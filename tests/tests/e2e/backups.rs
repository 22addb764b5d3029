//! Backups, and clusters that are restored from them.
