//! Copies a process that has one thread, and prepares it for another program.

use std::{fs, io};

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

/// Makes `execve(2)` close all open files but the standard streams, including those that this process has inherited.
///
/// # Errors
/// If `/proc` does not list the open files, and the errors of `fcntl(2)`.
pub fn close_files_on_exec() -> io::Result<()> {
    for entry in fs::read_dir("/proc/self/fd")? {
        let number: libc::c_int = entry?.file_name().to_string_lossy().parse().map_err(io::Error::other)?;
        // SAFETY: the call takes no pointer, and the descriptor stays open for its owner.
        if libc::STDERR_FILENO < number && unsafe { libc::fcntl(number, libc::F_SETFD, libc::FD_CLOEXEC) } == -1 {
            let error = io::Error::last_os_error();
            // Another thread may have closed the file meanwhile.
            if error.raw_os_error() != Some(libc::EBADF) {
                return Err(error);
            }
        }
    }
    Ok(())
}

/// The directory of a process's threads has two links, and one more for each thread.
fn is_single_threaded() -> bool {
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
