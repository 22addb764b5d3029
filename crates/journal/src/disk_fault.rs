//! Faults of all real disks of this process, for experiments.

use std::io;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rustix::io::Errno;

static SWITCH: Switch = Switch::new();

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

/// Begins a fault, or ends it. The change also applies to syncs that are waiting.
pub fn set_disk_fault(fault: Option<DiskFault>) {
    SWITCH.set(fault);
}

pub(crate) fn before_write() -> io::Result<()> {
    match *SWITCH.lock() {
        Some(DiskFault::Full) => Err(Errno::NOSPC.into()),
        Some(DiskFault::Failing) => Err(Errno::IO.into()),
        Some(DiskFault::Slow(_)) | None => Ok(()),
    }
}

pub(crate) fn before_sync() -> io::Result<()> {
    SWITCH.delay_sync()
}

struct Switch {
    fault: Mutex<Option<DiskFault>>,
    changed: Condvar,
}

impl Switch {
    const fn new() -> Self {
        Self { fault: Mutex::new(None), changed: Condvar::new() }
    }

    fn lock(&self) -> MutexGuard<'_, Option<DiskFault>> {
        self.fault.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set(&self, fault: Option<DiskFault>) {
        *self.lock() = fault;
        self.changed.notify_all();
    }

    /// Waits until the sync has taken as long as the present fault demands.
    fn delay_sync(&self) -> io::Result<()> {
        let began = Instant::now();
        let mut fault = self.lock();
        loop {
            let left = match *fault {
                Some(DiskFault::Failing) => return Err(Errno::IO.into()),
                Some(DiskFault::Slow(delay)) => delay.saturating_sub(began.elapsed()),
                Some(DiskFault::Full) | None => Duration::ZERO,
            };
            if left.is_zero() {
                return Ok(());
            }
            fault = self.changed.wait_timeout(fault, left).unwrap_or_else(PoisonError::into_inner).0;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, mpsc};

    use super::*;

    #[test]
    fn a_waiting_sync_follows_the_present_fault() {
        let short = DiskFault::Slow(Duration::from_millis(1));
        for (next, succeeds) in
            [(None, true), (Some(short), true), (Some(DiskFault::Full), true), (Some(DiskFault::Failing), false)]
        {
            let switch = Arc::new(Switch::new());
            switch.set(Some(DiskFault::Slow(Duration::from_secs(3_600))));
            let (sender, results) = mpsc::channel();
            let of_thread = Arc::clone(&switch);
            std::thread::spawn(move || sender.send(of_thread.delay_sync().is_ok()));
            assert!(results.recv_timeout(Duration::from_millis(50)).is_err(), "the sync is not slow");
            switch.set(next);
            assert_eq!(results.recv_timeout(Duration::from_secs(60)), Ok(succeeds), "{next:?}");
        }
    }
}
