//! The group of version 2 below which an agent makes those of its containers. It is the agent's own group, or a new one from
//! systemd if that manages the own one.
//!
//! ```text
//! home                       has no processes, because only such a group can give controllers to its children
//! ├── holdfast.processes     all that were in the group, such as the agent and its shims
//! └── holdfast-main-0-…      a container
//! ```

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;

use rustix::io::Errno;

use super::systemd::{self, Place};
use super::{CONTROLLERS, PROCESSES, write};
use crate::refusal::Refusal;

/// It must not begin as the groups of containers do.
const LEAF: &str = "holdfast.processes";
/// Memory comes first: no process can enter a group that passes it on. The other two would make a group with processes the root of
/// a tree of threads, which no container can enter.
const WANTED: [&str; 3] = ["memory", "cpu", "pids"];
/// How often the processes are moved, while they start new ones.
const ROUNDS_MAX: usize = 100;

/// The scope beside the service of this process, and the child that keeps it in being as long as this process lives.
static BESIDE: OnceLock<(PathBuf, Child)> = OnceLock::new();

/// Finds or gets the group, and switches on the controllers that it has. `root` is the mount point of the hierarchy.
pub(super) fn prepare(root: &Path) -> Result<PathBuf, Refusal> {
    let home = match present(root) {
        Some(home) => home,
        None => {
            let (pid, own) = (std::process::id(), group_of("self", root)?);
            match systemd::place(&own, is_top(&own))? {
                Place::OwnGroup => {}
                Place::Scope => systemd::start_scope(pid, None, || group_of("self", root).is_ok_and(|now| now != own))?,
                Place::ScopeBeside(service) => {
                    let scope = start_scope_beside(&service, &own, root)?;
                    BESIDE.get_or_init(|| scope);
                }
            }
            // Another agent in the same group may have moved this one.
            present(root).map_or_else(|| group_of("self", root), Ok)?
        }
    };
    enable_controllers(&home)
        .map_err(|error| Refusal::of(format!("no group can be used in {}: {error}", home.display())))?;
    Ok(home)
}

fn start_scope_beside(service: &str, own: &Path, root: &Path) -> Result<(PathBuf, Child), Refusal> {
    // It ends with its input, and so with this process.
    let keeper = Command::new("cat").stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    let mut keeper = keeper.map_err(|error| Refusal::of(format!("starting cat for a scope: {error}")))?;
    let pid = keeper.id();
    let group = || group_of(&pid.to_string(), root);
    match systemd::start_scope(pid, Some(service), || group().is_ok_and(|now| now != own)).and_then(|()| group()) {
        Ok(scope) => Ok((scope, keeper)),
        Err(refusal) => {
            // This closes its input. The refusal matters more than a failure to wait.
            let _ = keeper.wait();
            Err(refusal)
        }
    }
}

/// The group that [`prepare`] has chosen for this process or its parent.
pub(super) fn present(root: &Path) -> Option<PathBuf> {
    if let Some((scope, _)) = BESIDE.get() {
        return Some(scope.clone());
    }
    let own = group_of("self", root).ok().filter(|own| own.ends_with(LEAF))?;
    own.parent().map(Path::to_owned)
}

/// The group of version 2 in the text of `/proc/PID/cgroup`, if it is below `root`.
pub(super) fn group_in(listed: &str, root: &Path) -> Option<PathBuf> {
    let path = listed.lines().find_map(|line| line.strip_prefix("0::/"))?;
    // The kernel writes steps up for a group outside of the namespace of this process.
    (!Path::new(path).starts_with("..")).then(|| root.join(path))
}

/// `process` is a number, or `self`.
fn group_of(process: &str, root: &Path) -> Result<PathBuf, Refusal> {
    let path = format!("/proc/{process}/cgroup");
    let listed = fs::read_to_string(&path).map_err(|error| Refusal::of(format!("reading {path}: {error}")))?;
    let own = group_in(&listed, root).filter(|own| own.is_dir());
    own.ok_or_else(|| Refusal::lasting(format!("the group of this process is not below {}", root.display())))
}

/// Whether a group is the top of the machine's hierarchy, and not only of a container's.
fn is_top(group: &Path) -> bool {
    !group.join("cgroup.type").exists()
}

fn enable_controllers(home: &Path) -> io::Result<()> {
    let available = fs::read_to_string(home.join(CONTROLLERS))?;
    let wanted = WANTED.into_iter().filter(|name| available.split_ascii_whitespace().any(|has| has == *name));
    let enable = |name| write(&home.join("cgroup.subtree_control"), &format!("+{name}"));
    for _ in 0..ROUNDS_MAX {
        // Only the top may have both processes and controllers.
        let is_empty = is_top(home) || move_processes(home)? == 0;
        // Other errors concern one controller, and its own test reports them.
        if is_empty
            && !wanted.clone().any(|name| enable(name).is_err_and(|error| error.kind() == io::ErrorKind::ResourceBusy))
        {
            return Ok(());
        }
    }
    Err(Errno::BUSY.into())
}

/// Moves the processes of a group into its leaf. Returns how many there were.
fn move_processes(home: &Path) -> io::Result<usize> {
    let leaf = home.join(LEAF);
    fs::create_dir_all(&leaf)?;
    let listed = fs::read_to_string(home.join(PROCESSES))?;
    for process in listed.lines() {
        match write(&leaf.join(PROCESSES), process) {
            Err(error) if Errno::from_io_error(&error) == Some(Errno::SRCH) => {}
            moved => moved?,
        }
    }
    Ok(listed.lines().count())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_own_group_is_that_of_the_line_for_version_two() {
        for (listed, expected) in [
            ("0::/user.slice/session-1.scope\n", Some("/cg/user.slice/session-1.scope")),
            ("4:memory:/a\n0::/\n", Some("/cg")),
            ("0::/../other\n", None),
            ("4:memory:/a\n", None),
        ] {
            assert_eq!(group_in(listed, Path::new("/cg")).as_deref(), expected.map(Path::new), "{listed}");
        }
    }
}
