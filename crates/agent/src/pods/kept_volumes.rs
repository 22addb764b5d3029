//! Carries the `emptyDir` volumes of pods across a reboot, for the successors that take [their places](domain::places).

use std::fs;
use std::io;
use std::path::Path;

use agent_core::Ledger;
use container_runtime::files;
use domain::id::Uid;
use domain::spec::LocalSource;

use super::local_volume;
use crate::{layout, privacy};

/// Moves the volumes out of the pods of a former boot, before these are removed. Volumes in memory are lost, as in Kubernetes.
/// Those of earlier boots, which no pod has taken, are deleted. This may be repeated.
pub(crate) fn put_aside(data_dir: &Path, former: &Ledger) -> io::Result<()> {
    let all = layout::kept_volumes_dir(data_dir);
    privacy::create_dir_all(&all)?;
    for entry in fs::read_dir(&all)? {
        let entry = entry?;
        if !former.pods.keys().any(|uid| entry.file_name() == *uid.to_string()) {
            files::remove_tree(&entry.path())?;
        }
    }
    for (uid, pod) in &former.pods {
        for volume in &pod.template.local_volumes {
            let own = local_volume::dir(&layout::pod_dir(data_dir, *uid), volume.name.as_str());
            if matches!(volume.source, LocalSource::EmptyDir { in_memory: false, .. }) {
                move_if_there(&own, &all.join(uid.to_string()).join(volume.name.as_str()))?;
            }
        }
    }
    Ok(())
}

/// Gives a pod the volume of its predecessor at `dir`, if the node has kept one.
pub(super) fn hand_over(data_dir: &Path, predecessor: Uid, volume: &str, dir: &Path) -> io::Result<()> {
    move_if_there(&layout::kept_volumes_dir(data_dir).join(predecessor.to_string()).join(volume), dir)
}

fn move_if_there(from: &Path, to: &Path) -> io::Result<()> {
    if !from.try_exists()? {
        return Ok(());
    }
    fs::create_dir_all(to.parent().expect("invariant: a volume is below a directory"))?;
    fs::rename(from, to)
}
