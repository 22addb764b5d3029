//! Removes the subvolumes of a local cluster from its Ceph, before the data directory that names them is removed.

use std::path::Path;

use agent::volume::{CephDriver, CephError, VolumeError, VolumeHandle};
use console::error::CliError;
use console::print;
use container_runtime::errors::with_causes;
use domain::driver::DRIVER_CEPHFS;
use domain::object::VolumePhase;
use domain::spec::Reclaim;
use local_cluster::{ClusterFile, Layout};

/// Ceph waits a minute for a client that was killed, before it deletes that client's files. That takes several tries.
const TRIES_MAX: u32 = 6;
const DATA_LOST: &str = "too many servers have lost their data";

/// Deletes those that the cluster has provisioned, and that a claim has or had under the policy `Delete`, unless a moved copy has taken
/// them over. Lists the others. The cluster must be stopped.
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
    let owner = local_cluster::subvolume_owner(layout)?;
    let (mut errors, mut may_ask) = (Vec::new(), obstacle.is_none());
    for volume in state.volumes.values().filter(|volume| volume.spec.driver.as_str() == DRIVER_CEPHFS) {
        let spec = &volume.spec;
        let handle = VolumeHandle::of(&spec.handle, &spec.parameters);
        let reason_to_keep = match &obstacle {
            _ if !state.has_provisioned(&spec.handle) => Some("this cluster has not made it"),
            _ if spec.reclaim == Reclaim::Retain => Some("its reclaim policy is Retain"),
            _ if volume.phase == VolumePhase::Available => Some("no claim has it"),
            obstacle => obstacle.as_deref(),
        };
        let place: String = spec.parameters.iter().map(|(key, value)| format!(" ({key} {value})")).collect();
        let result = match reason_to_keep {
            // A Ceph that is away keeps only a cluster that has something to delete.
            Some(reason) => match may_ask.then(|| driver.look_for(&handle)) {
                Some(Ok((_, true))) => format!("stays in Ceph: {reason}"),
                Some(Ok((file_system, false))) => not_in(&file_system),
                unknown => {
                    may_ask &= !unknown.is_some_and(|asked| asked.as_ref().is_err_and(is_silence));
                    format!("stays in Ceph, if it is there: {reason}")
                }
            },
            None => match delete(&driver, &handle, &owner) {
                Ok(result) => result,
                Err(error) if is_silence(&error) => return Err(refusal(&[error], ceph)),
                Err(error) => {
                    errors.push(error);
                    continue;
                }
            },
        };
        print::note(format!("subvolume {}{place} {result}", spec.handle));
    }
    if errors.is_empty() { Ok(()) } else { Err(refusal(&errors, ceph)) }
}

fn not_in(file_system: &str) -> String {
    format!("is not in the file system {file_system}")
}

const fn is_silence(error: &VolumeError) -> bool {
    matches!(error, VolumeError::Ceph { source: CephError::Silent, .. })
}

fn refusal(errors: &[VolumeError], ceph: &Path) -> CliError {
    let causes: Vec<String> = errors.iter().map(|error| with_causes(error)).collect();
    CliError::refused(format!("the cluster is stopped, and its data is kept: {}", causes.join("; ")))
        .hint(format!("mend that and try again; to leave the subvolumes in Ceph, move {} away", ceph.display()))
}

/// Deletes a subvolume, unless another directory than `owner` has taken it over. Returns the words for the result.
fn delete(driver: &CephDriver, handle: &VolumeHandle, owner: &str) -> Result<String, VolumeError> {
    let result = match patiently(driver, handle, || driver.look_for(handle)) {
        Ok((_, true)) => "is deleted".to_owned(),
        Ok((file_system, false)) => not_in(&file_system),
        Err(error) if is_silence(&error) => return Err(error),
        // Ceph may refuse to describe a subvolume that was made only in part, and still deletes it.
        Err(_) => "is gone".to_owned(),
    };
    if patiently(driver, handle, || driver.owner(handle))?.is_some_and(|other| other != owner) {
        return Ok("stays in Ceph: a moved copy has taken it over".to_owned());
    }
    patiently(driver, handle, || driver.delete(handle)).map(|()| result)
}

/// Repeats a step of a deletion that gets no answer, as long as Ceph answers otherwise.
fn patiently<T>(
    driver: &CephDriver,
    handle: &VolumeHandle,
    attempt: impl Fn() -> Result<T, VolumeError>,
) -> Result<T, VolumeError> {
    for _ in 1..TRIES_MAX {
        match attempt() {
            Err(error) if is_silence(&error) && !matches!(driver.check_settings(), Err(CephError::Silent)) => {
                print::note(format!("waiting for Ceph to delete subvolume {}", handle.id));
            }
            done => return done,
        }
    }
    attempt()
}
