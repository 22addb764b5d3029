//! Looking at and ending processes through /proc: identities that survive pid reuse, and descendants.
//! Never starts a process, and never signals one whose start time it has not checked.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use serde::{Deserialize, Serialize};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// The unit of times in `/proc`, which is the same on every architecture that Rust's standard library supports.
const TICK_MS: u64 = 10;

/// A process, told apart from a later one with the same pid by when it started (clock ticks since boot).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Identity {
    pub pid: i32,
    pub start_time: u64,
}

/// A process as the kernel shows it in `/proc/PID/stat`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stat {
    pub process: Identity,
    pub parent: i32,
    group: i32,
    session: i32,
    state: char,
    threads: u32,
}

impl Stat {
    fn read(pid: i32) -> Option<Self> {
        let mut stat = Self::parse(pid, &fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)?;
        if stat.state == 'Z' && stat.is_alive() {
            stat.state = Self::state_of_other_thread(pid).unwrap_or(stat.state);
        }
        Some(stat)
    }

    /// Only a thread that has outlived the main thread shows whether the process is paused.
    fn state_of_other_thread(pid: i32) -> Option<char> {
        let threads = fs::read_dir(format!("/proc/{pid}/task")).ok()?.flatten();
        let stats =
            threads.filter_map(|thread| Self::parse(pid, &fs::read_to_string(thread.path().join("stat")).ok()?));
        stats.map(|stat| stat.state).find(|state| *state != 'Z')
    }

    /// The command name (field 2) may contain spaces and parentheses, so counting starts after the last one.
    fn parse(pid: i32, text: &str) -> Option<Self> {
        let mut fields = text.get(text.rfind(')')? + 1..)?.split_ascii_whitespace();
        let state = fields.next()?.chars().next()?;
        let parent = fields.next()?.parse().ok()?;
        let (group, session) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
        let threads = fields.nth(13)?.parse().ok()?;
        let start_time = fields.nth(1)?.parse().ok()?;
        Some(Self { process: Identity { pid, start_time }, parent, group, session, state, threads })
    }

    /// Whether it runs or is paused. One that only waits to be reaped has ended.
    ///
    /// The kernel shows a zombie as soon as the main thread has ended, although other threads still hold the files and locks.
    pub const fn is_alive(&self) -> bool {
        1 < self.threads || !matches!(self.state, 'Z' | 'X' | 'x')
    }

    pub const fn is_paused(&self) -> bool {
        matches!(self.state, 'T' | 't')
    }

    /// Whether it leads its process group in a session that another process has begun.
    pub(crate) const fn leads_only_a_group(&self) -> bool {
        self.group == self.process.pid && self.session != self.process.pid
    }
}

/// Every process that we may see, those that wait to be reaped included.
pub fn processes() -> impl Iterator<Item = Stat> {
    // One may end between the listing and the reading.
    pids().filter_map(Stat::read)
}

impl Identity {
    /// The identity of the living process `pid`, if there is one.
    pub fn of(pid: i32) -> Option<Self> {
        Stat::read(pid).filter(Stat::is_alive).map(|stat| stat.process)
    }

    /// The identity of a child that was not reaped yet, so that the pid is its own even if it has ended.
    pub fn of_child(pid: u32) -> Option<Self> {
        Stat::read(i32::try_from(pid).ok()?).map(|stat| stat.process)
    }

    /// The identity of the calling process.
    pub fn of_self() -> Option<Self> {
        Self::of(rustix::process::getpid().as_raw_nonzero().get())
    }

    /// How long ago the process started. No change of the wall clock affects it.
    pub fn age(self) -> Duration {
        let now = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
        let now = Duration::new(now.tv_sec.cast_unsigned(), u32::try_from(now.tv_nsec).unwrap_or_default());
        now.saturating_sub(Duration::from_millis(self.start_time.saturating_mul(TICK_MS)))
    }

    /// Whether this very process still runs (a zombie does not).
    pub fn is_alive(self) -> bool {
        Self::of(self.pid) == Some(self)
    }

    /// Whether a signal has stopped it.
    pub fn is_paused(self) -> bool {
        Stat::read(self.pid).is_some_and(|stat| stat.process == self && stat.state == 'T')
    }

    /// A pidfd of this very process; `None` when it has ended.
    pub fn open(self) -> io::Result<Option<OwnedFd>> {
        let Some(pid) = Pid::from_raw(self.pid) else {
            return Ok(None);
        };
        match pidfd_open(pid, PidfdFlags::empty()) {
            // Checked after opening: from here on the pidfd pins the process that was checked.
            Ok(fd) => Ok(self.is_alive().then_some(fd)),
            Err(rustix::io::Errno::SRCH) => Ok(None),
            Err(errno) => Err(errno.into()),
        }
    }

    /// Signals this very process; `false` when it has ended.
    pub fn signal(self, signal: Signal) -> io::Result<bool> {
        let Some(fd) = self.open()? else {
            return Ok(false);
        };
        match pidfd_send_signal(&fd, signal) {
            Ok(()) => Ok(true),
            Err(rustix::io::Errno::SRCH) => Ok(false),
            Err(errno) => Err(errno.into()),
        }
    }

    /// Waits until this very process has ended.
    #[expect(
        deprecated,
        reason = "the replacement is unsafe because some owners can swap their descriptor; an OwnedFd cannot"
    )]
    pub(crate) async fn ended(self) -> io::Result<()> {
        let Some(pidfd) = self.open()? else {
            return Ok(());
        };
        // A pidfd becomes readable when its process ends.
        let pidfd = AsyncFd::with_interest(pidfd, Interest::READABLE)?;
        pidfd.readable().await.map(|mut guard| guard.retain_ready())
    }
}

/// Which start of the machine this is.
pub fn boot_id() -> io::Result<String> {
    Ok(fs::read_to_string("/proc/sys/kernel/random/boot_id")?.trim().to_owned())
}

/// The reaction of a process to a signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disposition {
    /// The default of the kernel.
    Default,
    /// Nothing now, because it blocks the signal: it waits for it in another way, or is busy for a moment.
    Blocked,
    /// The process has chosen to handle the signal, to wait for it, or to ignore it.
    Own,
}

/// The reaction of a process to a signal. For a process that has ended, it is `Own`.
pub fn disposition(pid: i32, signal: Signal) -> Disposition {
    let was_waiting = may_wait_for_signals(pid);
    let Ok(status) = fs::read_to_string(format!("/proc/{pid}/status")) else {
        return Disposition::Own;
    };
    let is_in = |field: &str| has_signal(&status, field, signal).unwrap_or(true);
    match (is_in("SigCgt") || is_in("SigIgn"), is_in("SigBlk")) {
        (true, _) => Disposition::Own,
        (false, true) => Disposition::Blocked,
        (false, false) if was_waiting || may_wait_for_signals(pid) => Disposition::Own,
        // It has been woken, but has not run yet.
        (false, false) if is_in("ShdPnd") => Disposition::Blocked,
        (false, false) => Disposition::Default,
    }
}

/// During `sigwait`, which is where tini spends its time, the status file shows the awaited signals as not blocked.
fn may_wait_for_signals(pid: i32) -> bool {
    let number = format!("{} ", sys::signals::WAIT_CALL);
    match fs::read_to_string(format!("/proc/{pid}/syscall")) {
        Ok(call) => call.starts_with(&number),
        // A machine that forbids tracing still names the kernel function.
        Err(_) => {
            fs::read_to_string(format!("/proc/{pid}/wchan")).ok().is_none_or(|name| name.contains("sigtimedwait"))
        }
    }
}

/// The signals that this process ignores, without those for real time.
pub fn ignored_signals() -> io::Result<Vec<Signal>> {
    let status = fs::read_to_string("/proc/self/status")?;
    let signals = (1..32).filter_map(Signal::from_named_raw);
    Ok(signals.filter(|signal| has_signal(&status, "SigIgn", *signal) == Some(true)).collect())
}

/// Whether a mask in the status file of a process has a signal; `None` if there is no such mask.
fn has_signal(status: &str, field: &str, signal: Signal) -> Option<bool> {
    let mask = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(":"))?;
    Some(u64::from_str_radix(mask.trim(), 16).ok()? & (1 << (signal.as_raw() - 1)) != 0)
}

/// The living descendants of `root`, itself not included; processes with sessions of their own are among them.
pub fn descendants(root: i32) -> Vec<Identity> {
    descendants_of_all(vec![root])
}

/// The same for several roots.
pub(crate) fn descendants_of_all(roots: Vec<i32>) -> Vec<Identity> {
    let mut children: BTreeMap<i32, Vec<Stat>> = BTreeMap::new();
    for stat in processes() {
        children.entry(stat.parent).or_default().push(stat);
    }
    let mut found = Vec::new();
    let mut seen: BTreeSet<i32> = roots.iter().copied().collect();
    let mut todo = roots;
    while let Some(parent) = todo.pop() {
        for stat in children.get(&parent).into_iter().flatten() {
            if !seen.insert(stat.process.pid) {
                continue;
            }
            // A zombie's threads may be gone while its children are not yet reparented.
            todo.push(stat.process.pid);
            if stat.is_alive() {
                found.push(stat.process);
            }
        }
    }
    found
}

/// Sends SIGKILL once to every living descendant of `root`; returns how many there were.
pub(crate) fn kill_descendants(root: i32) -> usize {
    kill_each(&descendants(root))
}

/// Sends SIGKILL once to these and to all that descends from them.
pub(crate) fn kill_with_descendants(processes: &[Identity]) {
    for process in processes {
        kill_descendants(process.pid);
    }
    kill_each(processes);
}

pub(crate) fn kill_each(victims: &[Identity]) -> usize {
    for victim in victims {
        // Weather: it may have ended, or changed its user. The caller looks again.
        let _ = victim.signal(Signal::KILL);
    }
    victims.len()
}

/// The numbers of all processes.
pub(crate) fn pids() -> impl Iterator<Item = i32> {
    fs::read_dir("/proc").into_iter().flatten().filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use time_limit::ChildInTime as _;

    #[test]
    fn a_hostile_command_name_does_not_shift_the_fields() {
        let line = "12 (a) R 1 (b) S 7 12 12 0 -1 4194304 1 0 0 0 1 2 3 4 20 0 1 0 4242 9 9 9";
        let stat = Stat::parse(12, line).unwrap();
        assert_eq!((stat.process, stat.parent), (Identity { pid: 12, start_time: 4242 }, 7));
        assert!(!stat.leads_only_a_group());
        assert!(stat.is_alive() && !stat.is_paused());
    }

    #[test]
    fn a_process_is_alive_until_its_last_thread_has_ended() {
        for (state, threads, is_alive) in [('S', 1, true), ('Z', 2, true), ('Z', 1, false), ('X', 0, false)] {
            let line = format!("12 (a) {state} 7 12 12 0 -1 4194304 1 0 0 0 1 2 3 4 20 0 {threads} 0 4242 9 9 9");
            assert_eq!(Stat::parse(12, &line).unwrap().is_alive(), is_alive, "{line}");
        }
    }

    #[test]
    fn another_start_time_is_another_process() {
        let own = Identity::of_self().unwrap();
        assert!(own.is_alive());
        let former = Identity { start_time: own.start_time - 1, ..own };
        assert!(!former.is_alive());
        assert!(!former.signal(Signal::KILL).unwrap());
    }

    #[test]
    fn the_age_of_a_process_is_that_of_its_start() {
        let begun = std::time::Instant::now();
        let mut child = std::process::Command::new("sleep").arg("60").spawn().unwrap();
        let age = Identity::of_child(child.id()).unwrap().age();
        assert!(age <= begun.elapsed() + Duration::from_millis(2 * TICK_MS), "{age:?}");
        let first = Identity::of(1).map_or(age, Identity::age);
        assert!(age <= first, "{first:?}");
        child.kill().unwrap();
        child.wait_in_time().unwrap();
    }
}
