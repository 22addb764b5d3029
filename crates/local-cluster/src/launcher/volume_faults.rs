//! The faults of the volumes of a pod: finds the volumes, and refuses those that cannot have the fault.

use std::io;

use agent::layout::{attempt_dirs, pod_dir};
use agent::volume::{CsiLink, UsedVolume};
use anyhow::Context as _;
use container_runtime::container_dir::ShimFile;
use container_runtime::processes;
use faults::{Endpoint, VolumeFault};
use rustix::process::Signal;

use super::Launcher;
use super::pod_changes::FuseChange;
use super::pods::StartedPod;
use crate::Refused;

/// The hint for a volume that cannot have a fault.
pub(super) const USE_FUSE: &str = "give its claim `storageClassName: fuse`, or start the cluster with `holdfast up --storage-class fuse` \
    (in a scenario, `storage-class: fuse` in `cluster`)";

impl Launcher {
    /// Refuses a pod whose volumes cannot have this fault.
    pub(super) fn check_volumes(
        &self,
        target: &Endpoint,
        name: Option<&str>,
        fault: VolumeFault,
    ) -> anyhow::Result<()> {
        let pod = self.started(target)?;
        let names = volume_names(&pod, target, name)?;
        if let Some(CsiLink { name, .. }) = csi_link(&pod, &names) {
            let text = format!("volume {name} of {target} cannot have this fault, because it has a CSI driver");
            return Err(Refused::new(text).hint(USE_FUSE).into());
        }
        for (name, volume) in volumes_of(&pod, name)? {
            let is_mounted = match volume.as_fuse(&self.parts.layout.storage()) {
                Some(disk) => disk.nodes()?.is_some(),
                None if volume.is_image() && matches!(fault, VolumeFault::Full | VolumeFault::Failing) => {
                    volume.reserve()?.is_some()
                }
                None => {
                    let driver = volume.driver;
                    let text =
                        format!("volume {name} of {target} cannot have this fault, because its driver is {driver}");
                    return Err(Refused::new(text).hint(USE_FUSE).into());
                }
            };
            if !is_mounted {
                let refused = Refused::new(format!("volume {name} of {target} is not mounted"));
                return Err(refused.hint(crate::LIST_PODS).into());
            }
        }
        Ok(())
    }
}

/// The volumes that a pod has from built-in drivers, each with its name in the pod: all of them, or the one with this name.
pub(super) fn volumes_of(pod: &StartedPod, wanted: Option<&str>) -> anyhow::Result<Vec<(String, UsedVolume)>> {
    let mut found = Vec::new();
    for volume in UsedVolume::of_node(&pod.node_dir) {
        let name = volume.name_in(pod.uid).with_context(|| format!("reading the uses of volume {}", volume.handle))?;
        found.extend(name.filter(|name| wanted.is_none_or(|wanted| name == wanted)).map(|name| (name, volume)));
    }
    Ok(found)
}

/// The names of the volumes of a pod's claims, of any driver: all of them, or the wanted one. Refuses if there is none.
pub(super) fn volume_names(pod: &StartedPod, target: &Endpoint, wanted: Option<&str>) -> anyhow::Result<Vec<String>> {
    let mut all: Vec<String> = volumes_of(pod, None)?.into_iter().map(|(name, _)| name).collect();
    all.extend(CsiLink::of_pod(&pod.node_dir, pod.uid).into_iter().map(|link| link.name));
    let text = match wanted {
        _ if all.is_empty() => format!("{target} has no volume from a claim"),
        None => return Ok(all),
        Some(name) if all.iter().any(|own| own == name) => return Ok(vec![name.to_owned()]),
        Some(name) => format!("{target} has no volume {name:?} from a claim: it has {}", all.join(", ")),
    };
    Err(Refused::new(text).into())
}

/// The first of these volumes that has a CSI driver.
pub(super) fn csi_link(pod: &StartedPod, names: &[String]) -> Option<CsiLink> {
    CsiLink::of_pod(&pod.node_dir, pod.uid).into_iter().find(|link| names.contains(&link.name))
}

/// Ends the failure of a volume. A stopped file system never works again, so the containers that have it are killed.
pub(super) fn mend(volume: &UsedVolume) -> io::Result<()> {
    if volume.unmount_if_failed()? { kill_users(volume) } else { Ok(()) }
}

/// Ends a fault of a FUSE file system. A failure ends as that of an image does.
pub(super) fn lift(FuseChange { volume, disk, fault }: &FuseChange) -> io::Result<()> {
    if disk.lift(fault)? && *fault == disk_fs::Fault::Failing { kill_users(volume) } else { Ok(()) }
}

fn kill_users(volume: &UsedVolume) -> io::Result<()> {
    let boot_id = processes::boot_id()?;
    for dir in volume.pods().into_iter().flat_map(|pod| attempt_dirs(&pod_dir(&volume.node_dir, pod))) {
        if let Some(file) = ShimFile::read_of_boot(&dir, &boot_id)? {
            file.container.signal(Signal::KILL)?;
        }
    }
    Ok(())
}
