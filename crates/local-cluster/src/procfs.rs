//! The processes of this host as `/proc` shows them, and how to kill a whole family of them. A process is identified by
//! its pid and its start time, because pids are reused.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use container_runtime::processes::{Identity, Stat, processes};
use rustix::process::Signal;

use crate::Refused;

/// How long processes may take to end after SIGKILL. One that waits for a busy disk ends when the disk answers; one
/// that waits for a dead disk may never end.
pub(crate) const KILL_MS_MAX: u64 = 20_000;
/// How long the pause of a process is waited for. One that waits for a mount whose program is paused, too, never gets there.
pub(crate) const PAUSE_MS_MAX: u64 = 2_000;
const POLL_MS: u64 = 5;

/// All processes of this host that this user can see.
#[derive(Debug)]
pub(crate) struct Table {
    stats: BTreeMap<i32, Stat>,
}

impl Table {
    pub(crate) fn read() -> Self {
        Self { stats: processes().filter(Stat::is_alive).map(|stat| (stat.process.pid, stat)).collect() }
    }

    pub(crate) fn processes(&self) -> impl Iterator<Item = Identity> {
        self.stats.values().map(|stat| stat.process)
    }

    /// The processes that `fits` selects and all their descendants, but never this process.
    fn families(&self, fits: impl Fn(Identity) -> bool) -> BTreeSet<Identity> {
        let own = rustix::process::getpid().as_raw_nonzero().get();
        let mut children: BTreeMap<i32, Vec<Identity>> = BTreeMap::new();
        for stat in self.stats.values() {
            children.entry(stat.parent).or_default().push(stat.process);
        }
        let mut found = BTreeSet::new();
        let mut open: Vec<Identity> = self.processes().filter(|&process| fits(process)).collect();
        while let Some(process) = open.pop() {
            if process.pid != own && found.insert(process) {
                open.extend(children.get(&process.pid).into_iter().flatten());
            }
        }
        found
    }

    fn is_running(&self, process: Identity) -> bool {
        self.stats.get(&process.pid).is_some_and(|stat| stat.process == process && !stat.is_paused())
    }
}

/// The command line of a process; empty if it cannot be read.
pub(crate) fn arguments(process: Identity) -> Vec<OsString> {
    let bytes = fs::read(format!("/proc/{}/cmdline", process.pid)).unwrap_or_default();
    let text = bytes.strip_suffix(&[0]).unwrap_or(&bytes);
    text.split(|&byte| byte == 0).map(|part| OsString::from_vec(part.to_vec())).collect()
}

/// The files that a process has open; none if that cannot be read.
pub(crate) fn open_files(process: Identity) -> impl Iterator<Item = PathBuf> {
    let open = fs::read_dir(format!("/proc/{}/fd", process.pid)).into_iter().flatten().flatten();
    open.filter_map(|entry| fs::read_link(entry.path()).ok())
}

/// The removed files that a process has open; none if that cannot be read.
pub(crate) fn removed_files(process: Identity) -> Vec<PathBuf> {
    let removed = |link: PathBuf| {
        link.as_os_str().as_bytes().strip_suffix(b" (deleted)").map(OsStr::from_bytes).map(PathBuf::from)
    };
    open_files(process).filter_map(removed).collect()
}

/// Kills the processes that `fits` selects and all their descendants. Returns whether there were any. After an error,
/// some may still run.
///
/// All are paused before the first is killed: a running parent could start more processes, and the children of a dead
/// parent can no longer be attributed to it.
pub(crate) fn kill_families(fits: impl Fn(Identity) -> bool) -> anyhow::Result<bool> {
    kill_families_within(KILL_MS_MAX, fits)
}

/// The same with another limit for the time.
pub(crate) fn kill_families_within(within_ms: u64, fits: impl Fn(Identity) -> bool) -> anyhow::Result<bool> {
    let deadline = Instant::now() + Duration::from_millis(within_ms);
    let mut is_any = false;
    loop {
        let frozen = pause_families(&fits, PAUSE_MS_MAX)?;
        if frozen.is_empty() {
            return Ok(is_any);
        }
        is_any = true;
        for &process in &frozen {
            process.signal(Signal::KILL).with_context(|| format!("killing process {}", process.pid))?;
        }
        wait_until_gone(frozen, deadline)?;
    }
}

/// Pauses the processes that `fits` selects and all their descendants, and returns them.
pub(crate) fn pause_families(fits: impl Fn(Identity) -> bool, within_ms: u64) -> anyhow::Result<BTreeSet<Identity>> {
    let deadline = Instant::now() + Duration::from_millis(within_ms);
    let mut frozen = BTreeSet::new();
    loop {
        let table = Table::read();
        let found = table.families(&fits);
        let mut is_settled = !found.iter().any(|&process| table.is_running(process));
        for process in found {
            if frozen.insert(process) {
                is_settled = false;
                process.signal(Signal::STOP).with_context(|| format!("stopping process {}", process.pid))?;
            }
        }
        // A process that waits for a disk is not paused in time, but cannot start others either.
        if is_settled || deadline <= Instant::now() {
            return Ok(frozen);
        }
        std::thread::sleep(Duration::from_millis(POLL_MS));
    }
}

/// Waits until none of the processes is left.
pub(crate) fn wait_until_gone(processes: impl IntoIterator<Item = Identity>, deadline: Instant) -> anyhow::Result<()> {
    let mut left: Vec<Identity> = processes.into_iter().collect();
    loop {
        left.retain(|process| process.is_alive());
        if left.is_empty() {
            return Ok(());
        }
        if deadline <= Instant::now() {
            let pids: Vec<String> = left.iter().map(|process| process.pid.to_string()).collect();
            return Err(Refused::new(format!("processes {} do not end", pids.join(", ")))
                .hint(format!("ps -o pid,stat,wchan,args -p {}", pids.join(",")))
                .into());
        }
        std::thread::sleep(Duration::from_millis(POLL_MS));
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Child, Command, Stdio};

    use super::*;

    fn shell(script: &str) -> (Child, Identity) {
        let child = Command::new("sh").args(["-c", script]).stdin(Stdio::null()).spawn().unwrap();
        let process = Identity::of_child(child.id()).unwrap();
        (child, process)
    }

    #[test]
    fn a_family_is_killed_whole() {
        let (mut child, process) = shell("setsid sleep 60 & env -i sh -c 'sleep 60 & wait' & wait");
        let deadline = Instant::now() + Duration::from_secs(60);
        let family = loop {
            let family = Table::read().families(|found| found == process);
            if family.len() == 4 {
                break family;
            }
            assert!(Instant::now() < deadline, "the family never was complete: {family:?}");
            std::thread::yield_now();
        };
        kill_families(|found| found == process).unwrap();
        assert!(!family.iter().any(|process| process.is_alive()));
        child.wait().unwrap();
    }
}
