//! More users than one in the sandboxes of an agent that is not root.
//!
//! Such an agent may run in a user namespace that has the subordinate ids of its user. Root of a sandbox is then that user, and
//! the ids from 1 on are the subordinate ones. A shim cannot map them, because it has no capabilities: the agent does it.

use std::fmt;
use std::fs;
use std::io;

use rustix::process::{getegid, geteuid};
use rustix::thread::CapabilitySet;

/// The subordinate ids of the agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SubordinateIds {
    users: Map,
    groups: Map,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Map {
    own: u32,
    first: u32,
    count: u32,
}

impl Map {
    fn outside(self, id: u32) -> Option<u32> {
        (id <= self.count).then(|| id.checked_sub(1).map_or(self.own, |offset| self.first + offset))
    }
}

impl fmt::Display for SubordinateIds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { users, groups } = self;
        write!(f, "{} users from {}, {} groups from {}", users.count, users.first, groups.count, groups.first)
    }
}

impl SubordinateIds {
    /// Those that this process can give away.
    pub fn of_self() -> Option<Self> {
        let has = rustix::thread::capabilities(None).ok()?.effective;
        if geteuid().is_root() || !has.contains(CapabilitySet::SETUID | CapabilitySet::SETGID) {
            return None;
        }
        let read = |name: &str, own: u32| {
            fs::read_to_string(format!("/proc/self/{name}")).ok()?.lines().find_map(|line| {
                let mut numbers = line.split_whitespace().map(|number| number.parse::<u32>().ok());
                let (first, count) = (numbers.next()??, numbers.nth(1)??);
                (first != 0 && first != own).then_some(Map { own, first, count })
            })
        };
        Some(Self { users: read("uid_map", geteuid().as_raw())?, groups: read("gid_map", getegid().as_raw())? })
    }

    /// The highest number that a user and a group can have in a sandbox.
    pub fn highest(self) -> u32 {
        self.users.count.min(self.groups.count)
    }

    /// The number that a user of a sandbox has for the agent.
    pub fn user_outside(self, user: u32) -> Option<u32> {
        self.users.outside(user)
    }

    /// The number that a group of a sandbox has for the agent.
    pub fn group_outside(self, group: u32) -> Option<u32> {
        self.groups.outside(group)
    }

    /// Maps the ids of the user namespace that a shim has just made.
    pub(crate) fn give_to(self, shim: u32) -> io::Result<()> {
        for (name, Map { own, first, count }) in [("uid_map", self.users), ("gid_map", self.groups)] {
            fs::write(format!("/proc/{shim}/{name}"), format!("0 {own} 1\n1 {first} {count}\n"))?;
        }
        Ok(())
    }
}
