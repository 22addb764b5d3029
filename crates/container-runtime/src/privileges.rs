//! The privileges of a container's processes, and how a process takes them on.

use std::io;

use rustix::fs::FileType;
use rustix::io::Errno;
use rustix::process::{Gid, Uid};
use rustix::thread::{CapabilitySet, CapabilitySets};
use serde::{Deserialize, Serialize};

/// Before the [`Privileges`] that a hidden verb is to take on.
pub(crate) const PRIVILEGES_FLAG: &str = "--privileges";

/// The user and groups of a process, and the privileges that it drops. The default changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Privileges {
    pub user: Option<u32>,
    pub group: Option<u32>,
    /// The supplementary groups.
    pub groups: Option<Vec<u32>>,
    /// Capabilities that no program has from here on, by their bits.
    pub dropped_capabilities: u64,
    pub has_no_new: bool,
    /// Whether it loses the system calls that the default profile of a container runtime refuses.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_default_seccomp: bool,
}

impl Privileges {
    /// The arguments by which a hidden verb takes them on.
    pub(crate) fn arguments(&self) -> Vec<String> {
        if *self == Self::default() {
            return Vec::new();
        }
        let text = serde_json::to_string(self).expect("invariant: numbers and flags have a JSON form");
        vec![PRIVILEGES_FLAG.to_owned(), text]
    }

    /// Makes the calling process, which has one thread, be so, and all that it starts.
    pub(crate) fn take_on(&self) -> io::Result<()> {
        // The kernel forgets it with the user.
        let tie = rustix::process::parent_process_death_signal()?;
        if self.has_default_seccomp {
            // This needs the capabilities that end with the change of the user.
            sys::seccomp::refuse_like_runtime()?;
        }
        drop_capabilities(CapabilitySet::from_bits_retain(self.dropped_capabilities))?;
        if let Some(groups) = &self.groups {
            let groups: Vec<_> = groups.iter().map(|group| Gid::from_raw(*group)).collect();
            rustix::thread::set_thread_groups(&groups)?;
        }
        if let Some(group) = self.group {
            rustix::thread::set_thread_gid(Gid::from_raw(group))?;
        }
        if let Some(user) = self.user {
            give_streams(Uid::from_raw(user));
            rustix::thread::set_thread_uid(Uid::from_raw(user))?;
        }
        if self.has_no_new {
            rustix::thread::set_no_new_privs(true)?;
        }
        Ok(rustix::process::set_parent_process_death_signal(tie)?)
    }
}

/// Calls `start`, whose child processes keep these capabilities.
///
/// An agent in the user namespace of its cluster has capabilities there, which a program keeps only if they are ambient. Each thread has
/// its own, so a new one starts the child, and no other process of the agent gets them.
pub fn passing_on<T: Send>(wanted: CapabilitySet, start: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    let start = || {
        let sets = rustix::thread::capabilities(None)?;
        if sets.effective.contains(wanted) && !rustix::process::geteuid().is_root() {
            rustix::thread::set_capabilities(None, CapabilitySets { inheritable: wanted, ..sets })?;
            wanted.iter().try_for_each(|one| rustix::thread::configure_capability_in_ambient_set(one, true))?;
        }
        start()
    };
    std::thread::scope(|scope| scope.spawn(start).join()).map_err(|_| io::Error::other("its thread has panicked"))?
}

/// Takes capabilities from all programs that are started from here on.
pub(crate) fn drop_capabilities(dropped: CapabilitySet) -> io::Result<()> {
    for bit in 0..u64::BITS {
        let capability = CapabilitySet::from_bits_retain(1 << bit);
        if !dropped.contains(capability) {
            continue;
        }
        match rustix::thread::remove_capability_from_bounding_set(capability) {
            // The kernel has no more of them.
            Err(Errno::INVAL) => break,
            removed => removed?,
        }
    }
    Ok(())
}

/// Gives up the capabilities that a program would not get from this process.
pub(crate) fn keep_bounding_set() -> io::Result<()> {
    let mut sets = rustix::thread::capabilities(None)?;
    let all = (0..u64::BITS).map(|bit| CapabilitySet::from_bits_retain(1 << bit));
    let bounding: CapabilitySet =
        all.filter(|one| rustix::thread::capability_is_in_bounding_set(*one) == Ok(true)).collect();
    sets.effective &= bounding;
    sets.permitted &= bounding;
    Ok(rustix::thread::set_capabilities(None, sets)?)
}

/// Programs open `/dev/stdout` anew, which only the owner of a pipe or a terminal may.
fn give_streams(user: Uid) {
    for stream in [rustix::stdio::stdin(), rustix::stdio::stdout(), rustix::stdio::stderr()] {
        let is_pipe =
            rustix::fs::fstat(stream).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::Fifo);
        if is_pipe || rustix::termios::isatty(stream) {
            // An error is ignored: a process that only writes to its open streams does not need to own them.
            let _ = rustix::fs::fchown(stream, Some(user), None);
        }
    }
}
