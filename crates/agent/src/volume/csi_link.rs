//! The volumes of CSI drivers, for programs beside the agent: the launcher of a local cluster, and the runner of scenarios.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;

use container_runtime::mounts::device_mounted_at;
use domain::id::Uid;

use crate::layout;

const RESPONSE_WITHIN: Duration = Duration::from_secs(3);

/// The link from the directory of a pod to the mount point of a CSI driver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CsiLink {
    /// The name of the volume in the pod.
    pub name: String,
    /// The mount point on the machine.
    pub path: PathBuf,
}

impl CsiLink {
    /// The links of a pod of the node with this data directory, in order. It enters no mount.
    pub fn of_pod(node_dir: &Path, pod: Uid) -> Vec<Self> {
        // The agent makes links with its canonical path. A node without a directory has none.
        let Ok(node_dir) = fs::canonicalize(node_dir) else { return Vec::new() };
        let tree = layout::host_paths_dir(&node_dir);
        let dir = layout::volume_link(&layout::pod_dir(&node_dir, pod), "");
        let mut names = layout::names(&dir);
        names.sort_unstable();
        let read = |name: String| {
            let path = fs::read_link(dir.join(&name)).ok()?;
            path.starts_with(&tree).then_some(Self { name, path })
        };
        names.into_iter().filter_map(read).collect()
    }

    /// Whether the volume is mounted. The link and its empty mount point may outlive the mount.
    pub fn is_mounted(&self) -> io::Result<bool> {
        Ok(device_mounted_at(&self.path)?.is_some())
    }

    /// Refuses a volume that is not mounted, or whose files would block the caller. A paused pod may serve its file system.
    pub fn check_usable(&self) -> io::Result<()> {
        if !self.is_mounted()? {
            return Err(io::Error::other("its CSI driver has not mounted it"));
        }
        let path = self.path.clone();
        let (sender, receiver) = mpsc::channel();
        // The call cannot be cancelled, so the thread is not joined.
        std::thread::Builder::new().spawn(move || sender.send(rustix::fs::statvfs(path.as_path()).map(drop)))?;
        match receiver.recv_timeout(RESPONSE_WITHIN) {
            Ok(result) => result.map_err(io::Error::from),
            Err(_) => Err(io::Error::other("the file system of its CSI driver does not respond")),
        }
    }
}

#[cfg(test)]
mod tests {
    use container_runtime::files;

    use super::*;

    #[test]
    fn only_links_to_host_paths_are_found_and_an_empty_mount_point_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let node = fs::canonicalize(dir.path()).unwrap();
        let pod = layout::pod_dir(&node, Uid(1));
        let path = layout::host_paths_dir(&node).join("mount");
        fs::create_dir_all(&path).unwrap();
        files::link(&path, &layout::volume_link(&pod, "data")).unwrap();
        files::link(&node.join("storage"), &layout::volume_link(&pod, "built-in")).unwrap();
        let links = CsiLink::of_pod(dir.path(), Uid(1));
        assert_eq!(links, [CsiLink { name: "data".to_owned(), path }]);
        assert!(links[0].check_usable().is_err());
        assert!(CsiLink::of_pod(dir.path(), Uid(2)).is_empty());
    }
}
