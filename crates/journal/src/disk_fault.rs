//! Faults of all real disks of this process, for experiments.

use std::io;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use rustix::io::Errno;

static PRESENT: Mutex<Option<DiskFault>> = Mutex::new(None);

/// A fault of every [`DirDisk`](crate::DirDisk).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskFault {
    /// Writes fail with ENOSPC.
    Full,
    /// Writes and syncs fail with EIO.
    Failing,
    /// Syncs take longer by this time.
    Slow(Duration),
}

/// Begins a fault, or ends it.
pub fn set_disk_fault(fault: Option<DiskFault>) {
    *PRESENT.lock().unwrap_or_else(PoisonError::into_inner) = fault;
}

fn present() -> Option<DiskFault> {
    *PRESENT.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) fn before_write() -> io::Result<()> {
    match present() {
        Some(DiskFault::Full) => Err(Errno::NOSPC.into()),
        Some(DiskFault::Failing) => Err(Errno::IO.into()),
        Some(DiskFault::Slow(_)) | None => Ok(()),
    }
}

pub(crate) fn before_sync() -> io::Result<()> {
    match present() {
        Some(DiskFault::Failing) => return Err(Errno::IO.into()),
        Some(DiskFault::Slow(time)) => std::thread::sleep(time),
        Some(DiskFault::Full) | None => {}
    }
    Ok(())
}
