//! The group of version 2 below which an agent makes those of its containers. It is the agent's own group, or a new one from
//! systemd if that manages the own one.
//!
//! ```text
//! home                       has no processes, because only such a group can give controllers to its children
//! ├── holdfast.processes     the agent, its shims, and whatever else was in the group
//! └── holdfast-main-0-…      a container
//! ```

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use rustix::io::Errno;

use super::{CONTROLLERS, PROCESSES, systemd, write};
use crate::refusal::Refusal;

/// It must not begin as the groups of containers do.
const LEAF: &str = "holdfast.processes";
/// Memory comes first: no process can enter a group that passes it on. The other two would make a group with processes the root of
/// a tree of threads, which no container can enter.
const WANTED: [&str; 3] = ["memory", "cpu", "pids"];
/// How often the processes are moved, while they start new ones.
const ROUNDS_MAX: usize = 100;

/// Finds or gets the group, and switches on the controllers that it has. `root` is the mount point of the hierarchy.
pub(super) fn prepare(root: &Path) -> Result<PathBuf, Refusal> {
    let home = match present(root) {
        Some(home) => home,
        None => {
            let own = own_group(root)?;
            if systemd::manages(&own, is_top(&own))? {
                systemd::enter_scope(|| own_group(root).is_ok_and(|now| now != own))?;
            }
            // Another agent in the same group may have moved this one.
            present(root).map_or_else(|| own_group(root), Ok)?
        }
    };
    enable_controllers(&home)
        .map_err(|error| Refusal::of(format!("no group can be used in {}: {error}", home.display())))?;
    Ok(home)
}

/// The group that [`prepare`] has chosen for this process or its parent.
pub(super) fn present(root: &Path) -> Option<PathBuf> {
    let own = own_group(root).ok().filter(|own| own.ends_with(LEAF))?;
    own.parent().map(Path::to_owned)
}

/// The group of version 2 in the text of `/proc/PID/cgroup`, if it is below `root`.
pub(super) fn group_in(listed: &str, root: &Path) -> Option<PathBuf> {
    let path = listed.lines().find_map(|line| line.strip_prefix("0::/"))?;
    // The kernel writes steps up for a group outside of the namespace of this process.
    (!Path::new(path).starts_with("..")).then(|| root.join(path))
}

fn own_group(root: &Path) -> Result<PathBuf, Refusal> {
    let listed = fs::read_to_string("/proc/self/cgroup");
    let listed = listed.map_err(|error| Refusal::of(format!("reading /proc/self/cgroup: {error}")))?;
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
