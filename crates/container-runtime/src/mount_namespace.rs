//! The processes of a container that has no PID namespace of its own, found by their mount namespace.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt as _;

use crate::processes::{self, Identity};

/// A namespace. It is kept open, so that no other one gets its number.
#[derive(Debug)]
pub(crate) struct MountNamespace {
    _file: File,
    number: u64,
}

impl MountNamespace {
    /// That of a process; `None` if it has ended, or has none but that of this process.
    pub(crate) fn of_sandbox(pid: i32) -> Option<Self> {
        let file = File::open(format!("/proc/{pid}/ns/mnt")).ok()?;
        let number = file.metadata().ok()?.ino();
        (number != fs::metadata("/proc/self/ns/mnt").ok()?.ino()).then_some(Self { _file: file, number })
    }

    /// Returns how many processes there were.
    pub(crate) fn kill_members(&self) -> usize {
        let is_member = |process: &Identity| {
            fs::metadata(format!("/proc/{}/ns/mnt", process.pid)).is_ok_and(|found| found.ino() == self.number)
        };
        processes::kill_each(&processes::processes().map(|stat| stat.process).filter(is_member).collect::<Vec<_>>())
    }
}
