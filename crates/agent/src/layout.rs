//! The paths below the data directory of an agent.

use std::fs;
use std::path::{Path, PathBuf};

use domain::id::Uid;

/// The directory of the local cluster that an agent belongs to, if its data directory is in one. The directories of all
/// servers and nodes are there.
pub fn cluster_dir(data_dir: &Path) -> Option<&Path> {
    data_dir.parent().filter(|dir| dir.join(api::cluster_file::NAME).exists())
}

/// The directory of the ledger.
pub fn ledger_dir(data_dir: &Path) -> PathBuf {
    data_dir.join("ledger")
}

/// The directory with one subdirectory for each pod.
pub fn pods_dir(data_dir: &Path) -> PathBuf {
    data_dir.join("pods")
}

/// The directory to which directories of ended pods are moved until they are deleted.
pub fn removed_pods_dir(data_dir: &Path) -> PathBuf {
    data_dir.join("removed-pods")
}

/// The directory in which the agent tests whether it can create sandboxes.
pub fn probe_dir(data_dir: &Path) -> PathBuf {
    data_dir.join("probe")
}

/// The file with the abilities that the node has had.
pub fn abilities_file(data_dir: &Path) -> PathBuf {
    data_dir.join("abilities.json")
}

/// The directory with a file for each loaded image that has run, below that of a local cluster or of another agent.
pub fn used_images_dir(top: &Path) -> PathBuf {
    top.join("used-images")
}

/// The directory in which the agent tests the volume drivers.
pub fn volume_probe_dir(data_dir: &Path) -> PathBuf {
    data_dir.join("volume-probe")
}

/// The directory in which the agent tests whether it can keep volumes in memory.
pub fn memory_probe_dir(data_dir: &Path) -> PathBuf {
    data_dir.join("memory-probe")
}

/// The content of all `hostPath` volumes. It exists once a pod has mounted one, or if the node allows privileged containers.
pub fn host_paths_dir(data_dir: &Path) -> PathBuf {
    data_dir.join(container_runtime::sandbox::SHARED_DIR_NAME)
}

/// The directory with the records of the volumes that pods use.
pub fn volume_uses_dir(data_dir: &Path) -> PathBuf {
    data_dir.join("volumes")
}

/// The file with the CSI drivers that have registered.
pub fn csi_drivers_file(data_dir: &Path) -> PathBuf {
    data_dir.join("csi-drivers.json")
}

/// The directory with the records of the volumes that CSI drivers may have mounted.
pub fn csi_uses_dir(data_dir: &Path) -> PathBuf {
    data_dir.join("csi-volumes")
}

/// The directory of a pod.
pub fn pod_dir(data_dir: &Path, uid: Uid) -> PathBuf {
    pods_dir(data_dir).join(uid.to_string())
}

/// The directory below which the mount paths of a pod are mirrored.
pub fn root_dir(pod_dir: &Path) -> PathBuf {
    pod_dir.join("root")
}

/// The link to the content of a volume of a pod, by the name that its mounts use.
pub fn volume_link(pod_dir: &Path, name: &str) -> PathBuf {
    pod_dir.join("volumes").join(name)
}

/// The directory with `/etc/hosts` and `/etc/resolv.conf` of a pod. It is deeper than the volumes, because `df` shows
/// the mount that is nearest to the root of its file system, and users run `df` to see their volumes.
pub fn names_dir(pod_dir: &Path) -> PathBuf {
    pod_dir.join("names").join("as-its-sandboxes-see-them")
}

/// The directory with the files that the image catalogue generates for a container.
pub fn run_dir(pod_dir: &Path, container: &str) -> PathBuf {
    pod_dir.join("run").join(container)
}

/// The pods that have a directory, in order.
pub fn pods(data_dir: &Path) -> Vec<Uid> {
    let mut uids: Vec<Uid> = names(&pods_dir(data_dir)).iter().filter_map(|name| name.parse().ok()).map(Uid).collect();
    uids.sort_unstable();
    uids
}

/// Has a directory for each container of a pod.
pub(crate) const CONTAINERS_DIR: &str = "containers";

/// The containers of a pod that have a directory, in order.
pub fn containers(pod_dir: &Path) -> Vec<String> {
    let mut containers = names(&pod_dir.join(CONTAINERS_DIR));
    containers.sort_unstable();
    containers
}

/// The directory of an attempt to run a container. The runtime identifies the attempt by this path.
pub fn attempt_dir(pod_dir: &Path, container: &str, attempt: u32) -> PathBuf {
    pod_dir.join(CONTAINERS_DIR).join(container).join(attempt.to_string())
}

/// The directories of all attempts of a pod that still exist.
pub fn attempt_dirs(pod_dir: &Path) -> Vec<PathBuf> {
    let of_container = |container: &String| {
        let attempts = attempts(pod_dir, container).into_iter();
        attempts.map(|attempt| attempt_dir(pod_dir, container, attempt)).collect::<Vec<_>>()
    };
    containers(pod_dir).iter().flat_map(of_container).collect()
}

/// The attempts of a container that still have a directory, oldest first.
pub fn attempts(pod_dir: &Path, container: &str) -> Vec<u32> {
    let dir = pod_dir.join(CONTAINERS_DIR).join(container);
    let mut attempts: Vec<u32> = names(&dir).iter().filter_map(|name| name.parse().ok()).collect();
    attempts.sort_unstable();
    attempts
}

/// The `emptyDir` volumes that a reboot has left, by the uid of their pod and their name.
pub(crate) fn kept_volumes_dir(data_dir: &Path) -> PathBuf {
    data_dir.join("kept-volumes")
}

/// The file with which an experiment lets the end of an attempt count as the first one of its container.
pub(crate) fn back_off_reset_file(attempt_dir: &Path) -> PathBuf {
    attempt_dir.join("back-off-reset")
}

/// Lets the end of an attempt count as the first one of its container. An attempt whose pod has been removed needs no reset.
pub fn reset_back_off(attempt_dir: &Path) -> std::io::Result<()> {
    match std::fs::write(back_off_reset_file(attempt_dir), "") {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        written => written,
    }
}

/// The file that the launcher creates before `fault crash --no-backoff` kills an attempt. Sandboxes hide its directory.
pub fn no_backoff_file(attempt_dir: &Path) -> PathBuf {
    attempt_dir.join("no-backoff")
}

/// The names in a directory, in no order; none if the directory does not exist.
pub(crate) fn names(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().into_string().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_finds_the_directory_of_its_local_cluster_and_no_other() {
        let dir = tempfile::tempdir().unwrap();
        let data_dir = dir.path().join("n1");
        assert_eq!(cluster_dir(&data_dir), None, "its parent may have anything");
        fs::write(dir.path().join(api::cluster_file::NAME), "{}").unwrap();
        assert_eq!(cluster_dir(&data_dir), Some(dir.path()));
    }
}
