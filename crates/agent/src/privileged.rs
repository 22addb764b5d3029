//! Nodes that allow privileged containers. The tree of their host paths is a shared mount, so the agent sees the mounts that such
//! a container makes in it. These outlive the container and the agent, and end with the boot of the node.
//!
//! The agent rejects the option if something else is mounted at `host-paths`. The propagations `None` and
//! `HostToContainer` behave alike, so a change between them replaces no pod.
//!
//! A running container keeps its rights when its agent restarts without the option. A `hostPath` that is mounted at
//! `/dev` also replaces `/dev/shm`, and `terminationMessagePath` must then lie elsewhere.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use container_runtime::mounts;
use container_runtime::sandbox::SandboxKind;

use crate::config::AgentError;
use crate::layout;
use crate::node_context::NodeContext;

/// The variable that stands for `--allow-privileged` if it is `true`. If it is `false`, an agent refuses that option.
pub const VARIABLE: &str = "HOLDFAST_ALLOW_PRIVILEGED";
/// The host paths that drivers expect on every node, parents first.
const KUBELET_DIRS: [&str; 7] = [
    "",
    "var",
    "var/lib",
    "var/lib/kubelet",
    "var/lib/kubelet/pods",
    "var/lib/kubelet/plugins",
    "var/lib/kubelet/plugins_registry",
];
/// All containers may write, as into other host paths.
const DIR_MODE: u32 = 0o777;

/// Detaches the mounts that privileged containers have left on the node with this data directory, as a reboot does.
pub fn release_mounts(data_dir: &Path) -> io::Result<()> {
    mounts::end_sharing(&layout::host_paths_dir(data_dir))
}

/// Whether the node with this data directory has other host paths than those that its agent makes.
pub fn has_host_paths_of_pods(data_dir: &Path) -> bool {
    let tree = layout::host_paths_dir(data_dir);
    let own = KUBELET_DIRS.map(|dir| tree.join(dir));
    own.iter().filter_map(|dir| fs::read_dir(dir).ok()).flatten().flatten().any(|entry| !own.contains(&entry.path()))
}

/// The description of the feature, or the reason why this node cannot have it.
pub(crate) fn feature(context: &NodeContext) -> Result<String, AgentError> {
    if !context.allows_privileged {
        return Ok(domain::feature::NOT_WANTED.to_owned());
    }
    match refusal(rustix::process::geteuid().is_root(), context.sandbox) {
        Some(reason) => Err(AgentError::Privileged { reason }),
        None => Ok("on".to_owned()),
    }
}

/// Prepares the tree of host paths, before any container starts.
pub(crate) fn prepare(context: &NodeContext, is_new_boot: bool) -> Result<(), AgentError> {
    let tree = layout::host_paths_dir(&context.data_dir);
    let failed = |source| AgentError::Directory { path: tree.clone(), source };
    if is_new_boot {
        release_mounts(&context.data_dir).map_err(failed)?;
    }
    if context.allows_privileged {
        // Other users of the machine must not reach the sockets and volumes of drivers, and the tree itself is open to all.
        fs::set_permissions(&context.data_dir, Permissions::from_mode(0o700)).map_err(failed)?;
        make_kubelet_dirs(&tree).and_then(|()| mounts::share(&tree)).map_err(failed)?;
    }
    Ok(())
}

const fn refusal(is_root: bool, sandbox: Option<SandboxKind>) -> Option<&'static str> {
    match sandbox {
        _ if !is_root => Some("it needs root"),
        None => Some("it needs sandboxes, and this node runs plain processes"),
        Some(kind) if kind.has_user_namespace => Some("this machine allows sandboxes only in user namespaces"),
        Some(_) => None,
    }
}

fn make_kubelet_dirs(tree: &Path) -> io::Result<()> {
    for dir in KUBELET_DIRS.map(|dir| tree.join(dir)) {
        match dir.symlink_metadata() {
            Ok(found) if found.is_dir() => {}
            // A link that a pod has made must not lead the agent out of the tree.
            Ok(_) => return Err(io::Error::other(format!("{} is not a directory: remove it", dir.display()))),
            Err(_) => {
                fs::create_dir(&dir)?;
                fs::set_permissions(&dir, Permissions::from_mode(DIR_MODE))?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use container_runtime::sandbox::RootKind;

    use super::*;

    #[test]
    fn the_option_needs_root_and_sandboxes_without_user_namespaces() {
        let kind = |has_user_namespace| Some(SandboxKind { has_user_namespace, root: RootKind::Overlay });
        for (is_root, sandbox, expected) in
            [(false, kind(true), "root"), (true, None, "plain processes"), (true, kind(true), "user namespaces")]
        {
            assert!(refusal(is_root, sandbox).unwrap().ends_with(expected));
        }
        assert_eq!(refusal(true, kind(false)), None);
    }

    #[test]
    fn the_directories_of_the_kubelet_are_no_data_of_pods() {
        let dir = tempfile::tempdir().unwrap();
        let tree = layout::host_paths_dir(dir.path());
        for _ in 0..2 {
            assert!(!has_host_paths_of_pods(dir.path()));
            make_kubelet_dirs(&tree).unwrap();
        }
        fs::create_dir(tree.join("var/lib/db")).unwrap();
        assert!(has_host_paths_of_pods(dir.path()));
    }
}
