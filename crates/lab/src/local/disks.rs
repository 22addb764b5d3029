//! The faults of disks that this machine and the volumes of a cluster allow.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use api::manifest::Object;
use cli::commands::up::StorageClass;
use console::error::CliError;
use disk_fs::{Support, Volume};
use disk_model::Pattern;
use domain::State;
use domain::driver::{DRIVER_FUSE, DRIVER_LOOP};
use domain::object::Pod;
use runner::Cluster;
use timeline::{Key, ObjectKind, Snapshot};
use tokio::task::block_in_place;
use trace::logs::newest_state;

use super::cluster::LocalCluster;

/// The field of a scenario's `cluster` that chooses the default storage class.
pub(crate) const CLASS_FIELD: &str = "storage-class";
pub(crate) const FUSE_CLASS: &str = StorageClass::Fuse.name();

/// The kinds of file operations with their counts, by `NAMESPACE/NAME` of the pod.
pub(crate) type OperationCounts = BTreeMap<String, Vec<(Pattern, u64)>>;

/// The faults that all volumes of a cluster can have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum DiskFaults {
    #[default]
    None,
    PowerLoss,
    All,
}

impl DiskFaults {
    pub(crate) fn from_volumes(objects: &Snapshot) -> Self {
        let driver = |key: &Key| match objects.typed(ObjectKind::PersistentVolume, key)? {
            Object::PersistentVolume(volume) => Some(volume.spec?.csi?.driver),
            _ => None,
        };
        let keys = objects.keys(ObjectKind::PersistentVolume);
        let of_volumes = keys.iter().map(|key| match driver(key).unwrap_or_default().as_str() {
            DRIVER_FUSE => Self::All,
            DRIVER_LOOP => Self::PowerLoss,
            _ => Self::None,
        });
        of_volumes.min().unwrap_or_default()
    }
}

/// Tests whether a new cluster of this user could have the class `fuse`.
pub(crate) fn probe_fuse() -> io::Result<Support> {
    disk_fs::probe(Path::new("/proc/self/exe"))
}

/// Counts the operations in the volumes of the class `fuse` since the last such call.
fn count_operations(data_dir: &Path, state: &State) -> io::Result<OperationCounts> {
    let storage = local_cluster::Layout::open(data_dir)?.storage();
    let mut counts = OperationCounts::new();
    for (key, pod) in &state.pods {
        for volume in fuse_volumes(&storage, state, pod) {
            counts.entry(key.to_string()).or_default().extend(volume.take_kinds()?);
        }
    }
    Ok(counts)
}

pub(super) fn fuse_volumes(storage: &Path, state: &State, pod: &Pod) -> Vec<Volume> {
    let volumes = pod.claims.iter().filter_map(|one| state.volumes.get(state.claims.get(&one.claim)?.volume.as_ref()?));
    let of_fuse = volumes.filter(|volume| volume.spec.driver.as_str() == DRIVER_FUSE);
    of_fuse.map(|volume| Volume { dir: storage.join(volume.spec.handle.as_str()) }).collect()
}

/// The file operations since the last such call.
pub(crate) fn take_operation_counts(cluster: &dyn Cluster) -> Result<OperationCounts, CliError> {
    let dir = LocalCluster::dir_of(cluster)?;
    let state = block_in_place(|| newest_state(dir))?;
    block_in_place(|| count_operations(dir, &state))
        .map_err(|error| CliError::refused(format!("counting the operations in volumes: {error}")))
}
