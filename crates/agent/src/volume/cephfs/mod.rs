//! The `cephfs` driver: a volume is a subvolume of a CephFS, with a quota. Ceph refuses a writer that was left behind, because
//! the next holder puts its [client](domain::storage_client) on the blocklist.
//!
//! It is no [`super::VolumeDriver`]: those fence by a number that the storage keeps, and this one by the clients in the log.
//!
//! A node that loses a volume by an exit before its first mount may still create the subvolume after the volume was
//! deleted. That subvolume is left behind.
//!
//! After a network partition, the agent also evicts a client that it mounted while it was cut off, and that the log
//! never recorded.
//!
//! Ceph cannot extend an entry of its blocklist. If a former client has one that expires within a year, the pod waits
//! with `FencePending` until it has expired or was removed.
//!
//! A missing `subPath` does not change a volume that the pod only reads. `up --moved` marks the subvolumes of a copy
//! with the metadata key `holdfast.dev/owner`.

mod ceph;
mod mount;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use container_runtime::files;
use container_runtime::processes::Identity;
use domain::driver::DRIVER_CEPHFS;
use domain::id::Name;
use domain::storage_client::{FormerClient, MountReport};

pub use self::ceph::CephError;
use self::ceph::{CONFIG_FILE, Ceph, KEYRING_FILE};
use self::mount::{Closed, Mount};
use super::node_volumes::staging_of;
use super::{Use, VolumeError, VolumeHandle, VolumeStats, programs};
use crate::layout;

/// What a node says of the driver if it was given no Ceph.
pub const NO_CEPH: &str = "off: the agent has no --ceph";

/// The volumes in one Ceph cluster.
#[derive(Debug)]
pub struct CephDriver {
    ceph: Ceph,
    /// The mounts that are being measured. That lasts for as long as Ceph is away.
    measured: Mutex<BTreeSet<PathBuf>>,
}

impl CephDriver {
    /// The driver for the cluster whose configuration and key are in `dir`.
    pub fn new(dir: &Path) -> Self {
        Self { ceph: Ceph::new(dir), measured: Mutex::default() }
    }

    /// A driver for the same Ceph whose calls are processes of a node. A call that waits for Ceph then ends with that node.
    pub(super) fn for_node(&self, node_dir: &Path) -> Self {
        Self { ceph: self.ceph.for_node(node_dir), measured: Mutex::default() }
    }

    /// Why this machine cannot mount such volumes, if it cannot. Ceph is not asked.
    pub fn check_machine(dir: &Path) -> Result<(), String> {
        if !rustix::process::geteuid().is_root() {
            return Err("it needs root".to_owned());
        }
        if let Some(program) = ["ceph", mount::PROGRAM].into_iter().find(|name| programs::find(name).is_none()) {
            return Err(format!("{program} is not installed; Debian has it in ceph-common and ceph-fuse"));
        }
        let needed = [dir.join(CONFIG_FILE), dir.join(KEYRING_FILE), "/dev/fuse".into()];
        let failed = |path: &Path, error| format!("{}: {error}", path.display());
        needed.iter().try_for_each(|path| File::open(path).map(drop).map_err(|error| failed(path, error)))?;
        // Only the directory is hidden from pods.
        let real = |path: &Path| path.canonicalize().map_err(|error| failed(path, error));
        let keyring = real(&dir.join(KEYRING_FILE))?;
        if !keyring.starts_with(real(dir)?) {
            return Err(format!(
                "pods could read {}: copy it into {} in place of the link",
                keyring.display(),
                dir.display()
            ));
        }
        Ok(())
    }

    /// Refuses a Ceph whose central settings would let an evicted client write again. Those of single daemons are checked at each mount:
    /// their last reports may be out of date.
    pub fn check_settings(&self) -> Result<(), CephError> {
        self.ceph.check_settings()
    }

    /// Fences the former clients of a volume, makes it if `stored_fence` is 0, gives it its size, and mounts it unless it has a live mount.
    /// Returns the path of its content.
    pub(super) fn attach(
        &self,
        wanted: &Use,
        stored_fence: u64,
        staging: &Path,
        node_dir: &Path,
    ) -> Result<(PathBuf, MountReport), VolumeError> {
        let id = wanted.handle.id.as_str();
        let failed = |doing| move |source| VolumeError::Ceph { handle: id.to_owned(), doing, source };
        let live = self.keep_live_mount(staging, &wanted.former_clients).map_err(VolumeError::io(id, "unmounting"))?;
        if live.is_none() {
            self.ceph.check_settings().map_err(failed("mounting"))?;
        }
        let (ended, former): (Vec<_>, Vec<_>) = wanted.former_clients.iter().partition(|one| one.is_to_be_unblocked());
        let fenced =
            self.ceph.block(&former).map_err(|source| VolumeError::NotFenced { handle: id.to_owned(), source })?;
        let subvolume = self.ceph.locate(&wanted.handle).map_err(failed("finding"))?;
        let found = match self.ceph.find(&subvolume).map_err(failed("finding"))? {
            Some(found) => found,
            None if stored_fence == 0 => {
                self.ceph.create(&subvolume).map_err(|source| VolumeError::NotMade { handle: id.to_owned(), source })?
            }
            None => return Err(VolumeError::NotInCeph { volume: wanted.volume.clone(), stored_fence }),
        };
        self.ceph
            .grow(&subvolume, &found, wanted.capacity_bytes, stored_fence == 0)
            .map_err(failed("setting the size of"))?;
        let (mount, address) = match live {
            Some(live) => live,
            None => {
                // This comes last, because the calls above wait for a metadata server that is away.
                self.ceph.check_daemons().map_err(failed("mounting"))?;
                Mount::open(&self.ceph, (&subvolume.file_system, &found.path), staging, node_dir)
                    .map_err(VolumeError::io(id, "mounting"))?
                    .map_err(failed("mounting"))?
            }
        };
        ended
            .iter()
            .try_for_each(|one| self.ceph.unblock(one.address.as_str()))
            .map_err(failed("unblocking a client of"))?;
        let unblocked = ended.into_iter().map(|one| one.address.clone()).collect();
        Ok((
            mount.path(),
            MountReport { volume: wanted.volume.as_str().into(), client: address.into(), fenced, unblocked },
        ))
    }

    /// Aborts the mounts of a volume that are dead or given up. Returns the one that is left, with its address.
    fn keep_live_mount(&self, staging: &Path, former: &[FormerClient]) -> io::Result<Option<(Mount, String)>> {
        let is_former = |address: &str| former.iter().any(|one| one.address.as_str() == address);
        let mut live = None;
        for mount in Mount::all(staging) {
            match mount.live_address()? {
                // The caller fences it.
                Some(address) if is_former(&address) => mount.abort(None)?,
                Some(address) if live.is_none() => live = Some((mount, address)),
                Some(_) | None => mount.abort(Some(&self.ceph))?,
            }
        }
        Ok(live)
    }

    /// Has the clients of a volume on the blocklist for years.
    pub(super) fn fence(&self, volume: &str, addresses: &[Name]) -> Result<(), VolumeError> {
        let former = |address: &Name| FormerClient { address: address.clone(), ..FormerClient::default() };
        let clients: Vec<FormerClient> = addresses.iter().map(former).collect();
        let blocked = self.ceph.block(&clients.iter().collect::<Vec<_>>());
        blocked.map(drop).map_err(|source| VolumeError::NotFenced { handle: volume.to_owned(), source })
    }

    /// Writes the name of its new owner into the metadata of a subvolume. A missing one is made first if it `is_new`, so that it has
    /// the mark when a pod needs it.
    pub fn take_over(&self, handle: &VolumeHandle, is_new: bool, owner: &str) -> Result<(), VolumeError> {
        let mark = || {
            let subvolume = self.ceph.locate(handle)?;
            match self.ceph.find(&subvolume)? {
                Some(_) => {}
                None if is_new => drop(self.ceph.create(&subvolume)?),
                None => return Ok(()),
            }
            self.ceph.set_owner(&subvolume, owner)
        };
        mark().map_err(|source| VolumeError::Ceph { handle: handle.id.clone(), doing: "taking over", source })
    }

    /// The owner that has [taken](Self::take_over) a subvolume last, if any has.
    pub fn owner(&self, handle: &VolumeHandle) -> Result<Option<String>, VolumeError> {
        let owner = self.ceph.locate(handle).and_then(|subvolume| self.ceph.owner(&subvolume));
        owner.map_err(|source| VolumeError::Ceph { handle: handle.id.clone(), doing: "reading the owner of", source })
    }

    /// The file system in which a subvolume belongs, and whether it is there. For a class that names none, that is the current default.
    pub fn look_for(&self, handle: &VolumeHandle) -> Result<(String, bool), VolumeError> {
        let failed = |source| VolumeError::Ceph { handle: handle.id.clone(), doing: "looking for", source };
        let subvolume = self.ceph.locate(handle).map_err(failed)?;
        let is_there = self.ceph.describe(&subvolume).map_err(failed)?.is_some();
        Ok((subvolume.file_system, is_there))
    }

    /// Deletes a subvolume with its content.
    pub fn delete(&self, handle: &VolumeHandle) -> Result<(), VolumeError> {
        let deleted = self.ceph.locate(handle).and_then(|subvolume| self.ceph.delete(&subvolume));
        deleted.map_err(|source| VolumeError::Ceph { handle: handle.id.clone(), doing: "deleting", source })
    }

    pub(super) fn stats(&self, id: &str, staging: &Path) -> Result<VolumeStats, VolumeError> {
        let is_live = |mount: &Mount| mount.live_address().is_ok_and(|address| address.is_some());
        let path = Mount::all(staging).into_iter().find(is_live).map(|mount| mount.path());
        let path = path.ok_or_else(|| VolumeError::NotAttached { handle: id.to_owned() })?;
        let measured = || self.measured.lock().unwrap_or_else(PoisonError::into_inner);
        if !measured().insert(path.clone()) {
            return Err(VolumeError::Ceph { handle: id.to_owned(), doing: "measuring", source: CephError::Silent });
        }
        let found = rustix::fs::statvfs(&path);
        measured().remove(&path);
        let found = found.map_err(|errno| VolumeError::io(id, "measuring")(errno.into()))?;
        Ok(VolumeStats {
            capacity_bytes: found.f_blocks * found.f_frsize,
            used_bytes: found.f_blocks.saturating_sub(found.f_bfree) * found.f_frsize,
            available_bytes: found.f_bavail * found.f_frsize,
        })
    }
}

/// The address of the live client whose content is at this path. A dead one is disconnected, so that its pods can be killed.
pub(super) fn client_at(content: &Path) -> io::Result<Option<String>> {
    let Some(mount) = Mount::at(content) else { return Ok(None) };
    let address = mount.live_address()?;
    if address.is_none() {
        mount.disconnect_if_dead()?;
    }
    Ok(address)
}

/// Unmounts a volume. Returns the address of its client if that has written all its data.
pub(super) fn unmount(id: &str, staging: &Path, driver: Option<&CephDriver>) -> Result<Option<String>, VolumeError> {
    let mut closed = None;
    for mount in Mount::all(staging) {
        match mount.close(driver.map(|driver| &driver.ceph)).map_err(VolumeError::io(id, "unmounting"))? {
            Closed::InOrder(address) => closed = Some(address),
            Closed::Dead => {}
            Closed::NotYet => {
                return Err(VolumeError::Ceph {
                    handle: id.to_owned(),
                    doing: "writing the last data of",
                    source: CephError::Silent,
                });
            }
        }
    }
    files::remove_empty_dirs(staging).map_err(VolumeError::io(id, "unmounting"))?;
    Ok(closed)
}

/// Ends the mounts of a volume at once, with the data that they have not written. With a driver, their sessions in Ceph end, too.
pub(super) fn abort(staging: &Path, driver: Option<&CephDriver>) -> io::Result<()> {
    Mount::all(staging).iter().try_for_each(|mount| mount.abort(driver.map(|driver| &driver.ceph)))
}

/// The staging directories of the volumes of the node with this data directory.
fn stagings(node_dir: &Path) -> Vec<PathBuf> {
    let root = staging_of(&fs::canonicalize(node_dir).unwrap_or_else(|_| node_dir.to_owned())).join(DRIVER_CEPHFS);
    layout::names(&root).into_iter().map(|name| root.join(name)).collect()
}

/// Whether the node with this data directory has such volumes mounted.
pub fn has_ceph_mounts(node_dir: &Path) -> bool {
    stagings(node_dir).iter().any(|staging| !Mount::all(staging).is_empty())
}

/// Whether a process serves the mount of a volume.
pub fn is_ceph_client(process: Identity) -> bool {
    mount::mount_point_of(process).is_some()
}

/// Lets the mounts of a node write their data, for as long as Ceph takes it. No pod of the node may run.
pub fn close_ceph_mounts(node_dir: &Path) -> Result<(), VolumeError> {
    let close = |staging: &PathBuf| {
        unmount(&staging.file_name().unwrap_or_default().to_string_lossy(), staging, None).map(drop)
    };
    stagings(node_dir).iter().try_for_each(close)
}

/// Ends all mounts of a node at once.
pub fn abort_ceph_mounts(node_dir: &Path) -> io::Result<()> {
    stagings(node_dir).iter().try_for_each(|staging| abort(staging, None))
}
