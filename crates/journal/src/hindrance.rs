//! Faults of all real disks of this process, for experiments.

use std::io;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use rustix::io::Errno;

static PRESENT: Mutex<Option<Hindrance>> = Mutex::new(None);

/// A fault of every [`DirDisk`](crate::DirDisk).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hindrance {
    /// Writes fail with ENOSPC.
    Full,
    /// Writes and syncs fail with EIO.
    Failing,
    /// Syncs take longer by this time.
    Slow(Duration),
}

/// Begins a fault, or ends it.
pub fn hinder_disks(hindrance: Option<Hindrance>) {
    *PRESENT.lock().unwrap_or_else(PoisonError::into_inner) = hindrance;
}

fn present() -> Option<Hindrance> {
    *PRESENT.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) fn before_write() -> io::Result<()> {
    match present() {
        Some(Hindrance::Full) => Err(Errno::NOSPC.into()),
        Some(Hindrance::Failing) => Err(Errno::IO.into()),
        Some(Hindrance::Slow(_)) | None => Ok(()),
    }
}

pub(crate) fn before_sync() -> io::Result<()> {
    match present() {
        Some(Hindrance::Failing) => return Err(Errno::IO.into()),
        Some(Hindrance::Slow(time)) => std::thread::sleep(time),
        Some(Hindrance::Full) | None => {}
    }
    Ok(())
}
