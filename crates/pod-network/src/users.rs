//! The user namespace of a cluster, in which an ordinary user may make networks. All ids keep their numbers in it. Only a
//! process with one thread can enter it.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::process::{Child, Command, Stdio};

use container_runtime::refusal::Refusal;
use rustix::process::{getegid, geteuid};
use rustix::thread::{CapabilitySet, LinkNameSpaceType, UnshareFlags};

use crate::refusal::Step;

/// The user namespace of this process.
pub(crate) const OWN: &str = "/proc/self/ns/user";
/// The first subordinate id that `useradd` gives away, and how many a user gets.
const SUBORDINATE: (u64, u64) = (100_000, 65_536);
/// The exit code of a shell that does not find a program.
const NOT_FOUND: i32 = 127;

/// Whether this process can make networks without a user namespace.
pub(crate) fn is_privileged() -> bool {
    let needed = CapabilitySet::SYS_ADMIN | CapabilitySet::NET_ADMIN | CapabilitySet::NET_RAW;
    rustix::thread::capabilities(None).is_ok_and(|sets| sets.effective.contains(needed))
}

/// Joins a user namespace, unless this process is in it.
pub(crate) fn join(namespace: &File) -> io::Result<()> {
    if namespace.metadata()?.ino() != fs::metadata(OWN)?.ino() {
        rustix::thread::move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::User))?;
    }
    Ok(())
}

/// Enters a new user namespace with the user's own ids and the subordinate ones. If it has no subordinate ids, returns why.
pub fn create() -> io::Result<Option<String>> {
    let (user, group) = (geteuid().as_raw(), getegid().as_raw());
    let mapper = start_mapper(user, group);
    sys::namespaces::unshare(UnshareFlags::NEWUSER).map_err(|errno| Step::UserNamespace.failed(errno.into()))?;
    let lack = mapper.and_then(finish_mapper).err();
    if let Some(lack) = &lack {
        if Refusal::of(lack.clone()).is_passing {
            return Err(io::Error::other(format!("mapping subordinate ids: {lack}")));
        }
        map_own_ids(user, group).map_err(|error| Step::Ids.failed(error))?;
    }
    Ok(lack)
}

fn map_own_ids(user: u32, group: u32) -> io::Result<()> {
    // The mapper may have done the first half.
    if fs::read("/proc/self/uid_map")?.is_empty() {
        fs::write("/proc/self/uid_map", format!("{user} {user} 1"))?;
    }
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/gid_map", format!("{group} {group} 1"))
}

/// Starts a process that stays outside, and maps the ids once it reads a line.
fn start_mapper(user: u32, group: u32) -> Result<Child, String> {
    let found = Command::new("id").arg("-un").output().ok().filter(|found| found.status.success());
    let name = found.map_or_else(|| user.to_string(), |found| String::from_utf8_lossy(&found.stdout).trim().to_owned());
    let mut script = "read line".to_owned();
    for (kind, own) in [("uid", user), ("gid", group)] {
        let table = match fs::read_to_string(format!("/etc/sub{kind}")) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            read => read.map_err(|error| format!("reading /etc/sub{kind}: {error}"))?,
        };
        let (first, count) = range_of(&table, &name, user)?;
        script += &format!(" && new{kind}map {} {own} {own} 1 {first} {first} {count}", std::process::id());
    }
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", &script]).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    shell.spawn().map_err(|error| format!("starting /bin/sh: {error}"))
}

fn finish_mapper(mut mapper: Child) -> Result<(), String> {
    let begun = mapper.stdin.take().map_or(Ok(()), |mut input| input.write_all(b"\n"));
    let ended =
        begun.and_then(|()| mapper.wait_with_output()).map_err(|error| format!("running newuidmap: {error}"))?;
    match ended.status.code() {
        Some(0) => Ok(()),
        Some(NOT_FOUND) => Err("the package uidmap is not installed".to_owned()),
        _ => Err(String::from_utf8_lossy(&ended.stderr).trim().to_owned()),
    }
}

/// The first range of a user in a table such as `/etc/subuid`: its first id and its length.
fn range_of(table: &str, name: &str, user: u32) -> Result<(u64, u64), String> {
    let ranges = table.lines().filter_map(|line| {
        let (owner, range) = line.trim().split_once(':')?;
        let (first, count) = range.split_once(':')?;
        Some((owner, u64::from(first.parse::<u32>().ok()?), u64::from(count.parse::<u32>().ok()?)))
    });
    let own = ranges.clone().find(|(owner, ..)| *owner == name || owner.parse() == Ok(user));
    own.map(|(_, first, count)| (first, count)).ok_or_else(|| {
        let free = ranges.map(|(_, first, count)| first + count).fold(SUBORDINATE.0, u64::max);
        let range = format!("{free}-{}", free + SUBORDINATE.1 - 1);
        format!("user {name} has no subordinate ids (sudo usermod --add-subuids {range} --add-subgids {range} {name})")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_without_a_range_is_offered_a_free_one() {
        let table = "# ids\nanna:100000:65536\n1003:165536:65536\nbroken:1\n";
        assert_eq!(range_of(table, "anna", 1002), Ok((100_000, 65_536)));
        assert_eq!(range_of(table, "ben", 1003), Ok((165_536, 65_536)));
        assert!(range_of(table, "broken", 1004).unwrap_err().contains("--add-subuids 231072-296607"));
    }
}
