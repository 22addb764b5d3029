//! Copies a process that has one thread.

use std::io;

/// The process in which [`fork`] has returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Forked {
    /// The caller, with the process id of its child.
    Parent(u32),
    /// The copy.
    Child,
}

/// Copies the calling process, as `fork(2)` does. Both share their open files, so call it before there is an event loop.
///
/// # Errors
/// If the process has several threads, and the errors of `fork(2)`.
pub fn fork() -> io::Result<Forked> {
    if !is_single_threaded() {
        return Err(io::Error::other("cannot fork: /proc does not show that this process has only one thread"));
    }
    // SAFETY: there is no other thread that could hold a lock or be in the middle of a change, so the child may call any function.
    match u32::try_from(unsafe { libc::fork() }) {
        Ok(0) => Ok(Forked::Child),
        Ok(child) => Ok(Forked::Parent(child)),
        Err(_) => Err(io::Error::last_os_error()),
    }
}

/// The directory of a process's threads has two links, and one more for each thread.
pub(crate) fn is_single_threaded() -> bool {
    rustix::fs::stat(c"/proc/self/task").is_ok_and(|tasks| tasks.st_nlink == 3)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_with_several_threads_is_not_forked() {
        assert!(std::thread::spawn(fork).join().unwrap().is_err());
    }
}
