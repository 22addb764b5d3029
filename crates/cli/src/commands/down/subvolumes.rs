//! Removes the subvolumes of a local cluster from its Ceph, before the data directory that names them is removed.

use std::path::Path;

use agent::volume::{CephDriver, CephError, VolumeError, VolumeHandle};
use container_runtime::errors::with_causes;
use domain::driver::DRIVER_CEPHFS;
use domain::spec::Reclaim;
use local_cluster::{ClusterFile, Layout};

use crate::error::CliError;
use crate::output::print;

/// Ceph waits a minute for a client that was killed, before it deletes that client's files. That takes several tries.
const TRIES_MAX: u32 = 6;
const DATA_LOST: &str = "too many servers have lost their data";

/// Deletes those that the cluster has provisioned with the policy `Delete`, and lists the others. The cluster must be stopped.
/// Its bridge is made again, because Ceph may listen there.
///
/// All are only listed if this directory is a copy, whose original may have moved, or if its state may lack a later policy.
pub(super) fn remove(layout: &Layout, file: &ClusterFile, ceph: &Path) -> Result<(), CliError> {
    let (state, is_whole) = local_cluster::last_state(layout, file);
    if !is_whole {
        print::note(format!(
            "warning: {DATA_LOST}, so all subvolumes stay in Ceph; see: ceph fs subvolume ls FILE_SYSTEM [GROUP]"
        ));
    }
    let as_copy = |other: &Path| format!("this is a copy of the cluster that was last started in {}", other.display());
    let doubt = file.copied_from(layout).map(as_copy).or_else(|| (!is_whole).then(|| DATA_LOST.to_owned()));
    let (driver, obstacle) = (CephDriver::new(ceph), doubt.or_else(|| CephDriver::check_machine(ceph).err()));
    if obstacle.is_none() {
        local_cluster::restore_bridge(file).map_err(|error| {
            CliError::refused(format!("the cluster is stopped, and its data is kept: making its bridge: {error}"))
        })?;
    }
    let mut errors = Vec::new();
    for volume in state.volumes.values().filter(|volume| volume.spec.driver.as_str() == DRIVER_CEPHFS) {
        let spec = &volume.spec;
        let kept = match &obstacle {
            _ if !state.has_provisioned(&spec.handle) => "this cluster has not made it",
            _ if spec.reclaim == Reclaim::Retain => "its reclaim policy is Retain",
            Some(obstacle) => obstacle,
            None => match delete(&driver, &VolumeHandle::of(&spec.handle, &spec.parameters)) {
                Ok(()) => {
                    print::note(format!("subvolume {} is deleted", spec.handle));
                    continue;
                }
                Err(error @ VolumeError::Ceph { source: CephError::Silent, .. }) => {
                    return Err(refusal(&[error], ceph));
                }
                Err(error) => {
                    errors.push(error);
                    continue;
                }
            },
        };
        let place: String = spec.parameters.iter().map(|(key, value)| format!(" ({key} {value})")).collect();
        print::note(format!("subvolume {}{place} stays in Ceph: {kept}", spec.handle));
    }
    if errors.is_empty() { Ok(()) } else { Err(refusal(&errors, ceph)) }
}

fn refusal(errors: &[VolumeError], ceph: &Path) -> CliError {
    let causes: Vec<String> = errors.iter().map(|error| with_causes(error)).collect();
    CliError::refused(format!("the cluster is stopped, and its data is kept: {}", causes.join("; ")))
        .hint(format!("mend that and try again; to leave the subvolumes in Ceph, move {} away", ceph.display()))
}

fn delete(driver: &CephDriver, handle: &VolumeHandle) -> Result<(), VolumeError> {
    for _ in 1..TRIES_MAX {
        match driver.delete(handle) {
            Err(VolumeError::Ceph { source: CephError::Silent, .. })
                if !matches!(driver.check_settings(), Err(CephError::Silent)) =>
            {
                print::note(format!("waiting for Ceph to delete subvolume {}", handle.id));
            }
            done => return done,
        }
    }
    driver.delete(handle)
}
