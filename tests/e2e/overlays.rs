//! For tests that copy or remove the directories of running containers.

use std::process::Command;
use time_limit::CommandInTime as _;

use crate::harness::Cluster;

/// Lets the owner of a cluster enter the work directories of its overlays, which the kernel makes with the mode 0. There are
/// none where pods run without sandboxes.
pub(crate) fn open_work_directories(cluster: &Cluster) {
    let script = r#"for dir in "$0"/*/pods/*/containers/*/*/layers/*/work/work; do
        [ ! -d "$dir" ] || chmod -R u+rwX "$dir" || exit
    done"#;
    assert!(
        Command::new("sh").args(["-c", script, &cluster.data_dir()]).status_in_time().expect("sh starts").success()
    );
}
