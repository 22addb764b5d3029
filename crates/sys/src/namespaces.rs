//! Creates Linux namespaces.

use rustix::io::{self, Errno};
use rustix::thread::{UnshareFlags, unshare_unsafe};

/// The flags that create a namespace.
const NAMESPACES: UnshareFlags = UnshareFlags::NEWCGROUP
    .union(UnshareFlags::NEWIPC)
    .union(UnshareFlags::NEWNET)
    .union(UnshareFlags::NEWNS)
    .union(UnshareFlags::NEWPID)
    .union(UnshareFlags::NEWTIME)
    .union(UnshareFlags::NEWUSER)
    .union(UnshareFlags::NEWUTS);

/// Moves the calling thread into new namespaces, as `unshare(2)` does. New PID and time namespaces apply only to its
/// future children.
///
/// # Errors
/// `EINVAL` if a flag does not name a namespace, and the errors of `unshare(2)`.
pub fn unshare(namespaces: UnshareFlags) -> io::Result<()> {
    if !NAMESPACES.contains(namespaces) {
        return Err(Errno::INVAL);
    }
    // SAFETY: the call is unsafe only with `FILES`, after which a descriptor of one thread may be closed, or another file,
    // in another thread. That flag was rejected above, and no flag for a namespace implies it.
    unsafe { unshare_unsafe(namespaces) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_that_name_no_namespace_are_rejected() {
        for flags in [UnshareFlags::FILES, UnshareFlags::FILES | UnshareFlags::NEWUTS, UnshareFlags::FS] {
            assert_eq!(unshare(flags), Err(Errno::INVAL), "{flags:?}");
        }
        assert_eq!(unshare(UnshareFlags::empty()), Ok(()));
    }
}
