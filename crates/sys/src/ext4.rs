//! Stops an ext4 file system for all its users, by a call of the kernel that was made for this purpose.

use rustix::fd::AsFd;
use rustix::io;
use rustix::ioctl::{Opcode, Setter, ioctl, opcode};

/// `EXT4_IOC_SHUTDOWN`.
const SHUTDOWN: Opcode = opcode::read::<u32>(b'X', 125);

/// How a file system stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// Waits for the calls in progress, saves all data, and refuses everything from then on.
    Orderly,
    /// Refuses everything at once. Only data that was synced is saved.
    AtOnce,
    /// The same, but not even the journal is saved, as in a power loss.
    WithoutJournal,
}

/// Stops the file system of an open file or directory, until its last mount is gone. It may have stopped already.
///
/// # Errors
/// If the file system does not know the call, or the caller is not privileged.
pub fn shut_down(file: impl AsFd, stop: Stop) -> io::Result<()> {
    let flags: u32 = match stop {
        Stop::Orderly => 0,
        Stop::AtOnce => 1,
        Stop::WithoutJournal => 2,
    };
    // SAFETY: the kernel reads one `u32` from the given address during the call, and writes nothing. File systems that
    // do not know the number refuse it, and for all others it is the same call.
    unsafe { ioctl(file, Setter::<SHUTDOWN, u32>::new(flags)) }
}
