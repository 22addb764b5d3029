//! Removes the processes and control groups that containers of pods leave on a machine, even if another agent started
//! them. All functions may be repeated.

use std::io;
use std::path::{Path, PathBuf};

use container_runtime::cleanup::{is_sandbox_over, kill_everything_under, layers, remove_cgroups};

use crate::layout;

/// Kills all remaining processes of the containers that were ever started in a pod's directory.
pub(crate) async fn kill_pod(pod_dir: &Path) {
    if !layout::attempt_dirs(pod_dir).iter().all(|dir| is_sandbox_over(dir)) {
        kill_everything_under(pod_dir).await;
    }
}

/// Removes the control groups of all containers that were ever started in a pod's directory.
pub(crate) fn remove_cgroups_of_pod(pod_dir: &Path) -> io::Result<()> {
    layout::attempt_dirs(pod_dir).iter().try_for_each(|dir| remove_cgroups(dir))
}

/// Removes all control groups of a node, by its data directory: for the end of a cluster, when no process of it is left.
pub fn remove_cgroups_of_node(data_dir: &Path) -> io::Result<()> {
    layout::pods(data_dir).into_iter().try_for_each(|uid| remove_cgroups_of_pod(&layout::pod_dir(data_dir, uid)))
}

/// The directories of a node that nobody needs once its containers have ended: their layers, and the removed pods.
pub fn remains_of_node(data_dir: &Path) -> Vec<PathBuf> {
    let attempts =
        layout::pods(data_dir).into_iter().flat_map(|uid| layout::attempt_dirs(&layout::pod_dir(data_dir, uid)));
    attempts.flat_map(|dir| layers(&dir)).chain([layout::removed_pods_dir(data_dir)]).collect()
}
