//! Environment variables that identify the processes of containers, even if they have another parent by now. The first
//! process of a container gets them from its shim, and all its children inherit them.
//!
//! A process that has wiped its environment is not found so; as long as its shim lives, it is among the shim's descendants,
//! and later in the container's control groups.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::processes::{Identity, Stat, descendants_of_all, kill_each, pids, processes};

/// Names the directory of the container, which is that of its shim.
pub const CONTAINER_DIR_VARIABLE: &str = "HOLDFAST_CONTAINER_DIR";

/// Names the node, wherever its directory is by now: see [`node_mark`].
pub const NODE_MARK_VARIABLE: &str = "HOLDFAST_NODE_MARK";

/// Set for probes and hooks. An agent that is killed leaves them behind, and the next one ends them and begins anew.
pub(crate) const COMMAND_VARIABLE: &str = "HOLDFAST_COMMAND";

/// Names the data directory of the node. The agent sets it, and pods may read it.
pub const NODE_DIR_VARIABLE: &str = "HOLDFAST_NODE_DIR";

/// The mark in the processes of a node's containers. It differs from that of every other node of any cluster.
pub fn node_mark(cluster: &str, node: &str) -> String {
    format!("{cluster}/{node}")
}

/// Sends SIGKILL once to every process of any container whose directory is `dir` or below it, shims included;
/// returns how many there were. Call until it is 0.
pub fn kill_under(dir: &Path) -> usize {
    let own = rustix::process::getpid().as_raw_nonzero().get();
    let found: Vec<Identity> =
        pids().filter(|&pid| pid != own && belongs_under(pid, dir)).filter_map(Identity::of).collect();
    kill_each(&found)
}

/// All processes of some containers, with those of probes, hooks and `exec`, and without the shims. `shims` has the shim of each
/// container by its directory. The cost is that of reading all of `/proc`, whatever the number of containers.
pub fn processes_of(shims: &BTreeMap<&Path, Identity>) -> Vec<Identity> {
    if shims.is_empty() {
        return Vec::new();
    }
    let is_marked = |&pid: &i32| {
        let environ = environ(pid);
        let shim = variable(&environ, CONTAINER_DIR_VARIABLE).and_then(|dir| shims.get(Path::new(dir)));
        shim.is_some_and(|shim| shim.pid != pid)
    };
    let mut found: Vec<Identity> = pids().filter(is_marked).filter_map(Identity::of).collect();
    let roots = found.iter().chain(shims.values().filter(|shim| shim.is_alive())).map(|root| root.pid).collect();
    found.extend(descendants_of_all(roots));
    found
}

/// The processes of a node that its next agent cannot go on with.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Strays {
    /// Those of containers of which nothing is recorded.
    pub(crate) forgotten: Vec<Identity>,
    /// The unfinished probes and hooks of the former agent, in containers that go on.
    pub(crate) commands: Vec<Identity>,
}

/// Finds them among the processes that carry the node's mark. The directories of the recorded containers end with one of
/// `known`.
pub(crate) fn strays(mark: &str, known: &BTreeSet<PathBuf>) -> Strays {
    let own = rustix::process::getpid().as_raw_nonzero().get();
    let mut strays = Strays::default();
    for stat in processes().filter(Stat::is_alive).filter(|stat| stat.process.pid != own) {
        let environ = environ(stat.process.pid);
        if variable(&environ, NODE_MARK_VARIABLE).is_none_or(|found| found != mark) {
            continue;
        }
        let dir = variable(&environ, CONTAINER_DIR_VARIABLE).map(Path::new);
        if !dir.is_some_and(|dir| known.iter().any(|known| dir.ends_with(known))) {
            strays.forgotten.push(stat.process);
        } else if stat.leads_only_a_group() && variable(&environ, COMMAND_VARIABLE).is_some() {
            // A daemon that a hook has started has the variable, too, but leads a session of its own.
            strays.commands.push(stat.process);
        }
    }
    strays
}

fn belongs_under(pid: i32, dir: &Path) -> bool {
    variable(&environ(pid), CONTAINER_DIR_VARIABLE).is_some_and(|value| Path::new(value).starts_with(dir))
}

/// The environment of a process, as it was started; empty when it cannot be read.
pub fn environ(pid: i32) -> Vec<u8> {
    fs::read(format!("/proc/{pid}/environ")).unwrap_or_default()
}

/// The value of a variable in such an environment.
pub fn variable<'a>(environ: &'a [u8], name: &str) -> Option<&'a OsStr> {
    let mut entries = environ.split(|&byte| byte == 0);
    entries.find_map(|entry| entry.strip_prefix(name.as_bytes())?.strip_prefix(b"=")).map(OsStr::from_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::processes::kill_with_descendants;
    use time_limit::ChildInTime as _;

    #[test]
    fn what_a_node_has_forgotten_is_killed_wherever_its_directory_is_now() {
        let start = |mark: &str, dir: &str| {
            let mut sleep = std::process::Command::new("sleep");
            sleep.arg("60").env(NODE_MARK_VARIABLE, mark).env(CONTAINER_DIR_VARIABLE, dir).spawn().unwrap()
        };
        let mark = node_mark(&format!("test-{}", std::process::id()), "n1");
        let other = node_mark(&format!("test-{}", std::process::id()), "n11");
        let mut known = start(&mark, "/before/pods/15/containers/main/0");
        let mut forgotten = start(&mark, "/before/pods/15/containers/main/1");
        let mut stranger = start(&other, "/before/pods/15/containers/main/1");
        let all = [&known, &forgotten, &stranger].map(|child| i32::try_from(child.id()).unwrap());
        let deadline = std::time::Instant::now() + std::time::Duration::from_secs(60);
        // Until a child has executed its program, it has the environment of this test.
        while all.iter().any(|&pid| variable(&environ(pid), NODE_MARK_VARIABLE).is_none())
            && std::time::Instant::now() < deadline
        {
            std::thread::yield_now();
        }
        let kept = BTreeSet::from(["15/containers/main/0".into()]);
        let found = strays(&mark, &kept);
        assert_eq!(found.forgotten, [Identity::of_child(forgotten.id()).unwrap()]);
        assert_eq!(found.commands, []);
        kill_with_descendants(&found.forgotten);
        forgotten.wait_in_time().unwrap();
        assert_eq!(strays(&mark, &kept), Strays::default());
        assert!([&mut known, &mut stranger].into_iter().all(|child| child.try_wait().unwrap().is_none()));
        for mut child in [known, stranger] {
            child.kill().unwrap();
            child.wait_in_time().unwrap();
        }
    }
}
