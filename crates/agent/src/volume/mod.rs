//! Volumes: the interface of drivers, and [`NodeVolumes`], which calls them in the right order. A driver refuses each
//! fence that is lower than the highest that it has seen. The control plane decides which node has a volume.
//!
//! The calls are those of CSI, the container storage interface. The controller's calls concern the storage itself:
//! create, delete, publish to a node, expand. The node's calls concern one node: stage the volume once, publish it to
//! each pod, and undo both. Here a node makes both kinds of calls, because the fence allows it to.

mod cephfs;
mod csi_link;
mod dir;
mod ext4;
mod faults;
mod fuse;
mod loop_device;
mod loop_image;
pub(crate) mod memory;
mod node_volumes;
mod ownership;
mod programs;
mod root_mark;
mod shelf;
mod users;

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use api::quantity::format_bytes;
use container_runtime::files;
use domain::driver::{ACCEPT_LOSS, not_made};
use domain::id::Name;
use domain::spec::Labels;
use thiserror::Error;

pub use cephfs::{
    CephDriver, CephError, NO_CEPH, abort_ceph_mounts, close_ceph_mounts, has_ceph_mounts, is_ceph_client,
};
pub use csi_link::CsiLink;
pub use dir::DirDriver;
pub(crate) use dir::usage_bytes;
pub use faults::UsedVolume;
pub use fuse::{FUSE_FEATURE, FuseDriver};
pub use loop_image::LoopDriver;
pub use node_volumes::{Attached, NodeVolumes, Use, release_volumes};
pub(crate) use node_volumes::{RUN_ROOT, Support, drivers};
pub(crate) use ownership::{ChangedMode, GroupPolicy, LOST_AND_FOUND, give_to_group};
pub(crate) use shelf::FENCE_FILE;
pub(crate) use users::users_of;

/// The error of a volume that cannot be used.
#[derive(Debug, Error)]
pub enum VolumeError {
    #[error("volume {handle} has been attached under fence {highest_seen}; fence {offered} is stale")]
    StaleFence { handle: String, offered: u64, highest_seen: u64 },
    #[error("{}", missing(volume, root, *found, *stored_fence))]
    Missing { volume: String, root: PathBuf, found: Option<u64>, stored_fence: u64 },
    #[error(
        "{} is not the storage that this node had before: mount that one. If it was replaced on purpose, delete {} on the node",
        root.display(), note.display()
    )]
    OtherStorage { root: PathBuf, note: PathBuf },
    #[error("{handle:?} is not a volume handle")]
    BadHandle { handle: String },
    #[error("volume {handle} is not attached")]
    NotAttached { handle: String },
    #[error("{} is in the way", target.display())]
    TargetOccupied { target: PathBuf },
    #[error("this node has no volume driver {driver}; it has {known}")]
    NoDriver { driver: String, known: String },
    #[error("{}", too_small(handle, *bytes, *bytes_min))]
    TooSmall { handle: String, bytes: u64, bytes_min: u64 },
    #[error("{}", no_room(handle, *bytes))]
    NoRoom { handle: String, bytes: u64 },
    #[error("volume {handle} cannot grow: its disk has no room for {}", format_bytes(*bytes))]
    NoRoomToGrow { handle: String, bytes: u64 },
    #[error("the file system of volume {handle} is damaged; look at it with e2fsck: {said}")]
    Damaged { handle: String, said: String },
    #[error("volume {handle} is still mounted from {device}, and cannot be taken away from its holder: {said}")]
    CannotRevoke { handle: String, device: String, said: String },
    #[error("volume {handle} is still in use by {by}; it is tried again")]
    InUse { handle: String, by: String },
    #[error("{doing} volume {handle}: {program} failed: {said}")]
    ProgramFailed { handle: String, doing: &'static str, program: &'static str, said: String },
    #[error(
        "volume {handle} grows when its pods are started again: the kernel does not let it grow while it is mounted ({said})"
    )]
    GrowsLater { handle: String, said: String },
    #[error("{doing} volume {handle}")]
    Ceph { handle: String, doing: &'static str, source: CephError },
    #[error("the former clients of volume {handle} cannot be fenced")]
    NotFenced { handle: String, source: CephError },
    #[error("{}", not_made(handle, &source.to_string()))]
    NotMade { handle: String, source: CephError },
    #[error("{}", lacks(&format!("Ceph does not have volume {volume}"), volume, "check --ceph, and the handle and the class of the volume", *stored_fence))]
    NotInCeph { volume: String, stored_fence: u64 },
    #[error("removing {}", dir.display())]
    RemovePod { dir: PathBuf, source: io::Error },
    #[error("{doing} volume {handle}")]
    Io { handle: String, doing: &'static str, source: io::Error },
}

fn missing(volume: &str, root: &Path, found: Option<u64>, stored_fence: u64) -> String {
    let lack = if found.is_some() { "has only an older copy of" } else { "does not have" };
    lacks(
        &format!("{} {lack} volume {volume}, which was in use before", root.display()),
        volume,
        "mount the storage that has it",
        stored_fence,
    )
}

fn lacks(fact: &str, volume: &str, remedy: &str, stored_fence: u64) -> String {
    format!(
        "{fact}: {remedy}. To go on without its data, delete the pod after: holdfast annotate pv {volume} \
         {ACCEPT_LOSS}={stored_fence} --overwrite"
    )
}

fn too_small(handle: &str, bytes: u64, bytes_min: u64) -> String {
    let (bytes, bytes_min) = (format_bytes(bytes), format_bytes(bytes_min));
    not_made(handle, &format!("its file system needs at least {bytes_min}, and not {bytes}"))
}

/// Does not say how much room there is: that changes all the time, and each change would be reported.
fn no_room(handle: &str, bytes: u64) -> String {
    not_made(handle, &format!("its disk has no room for {}", format_bytes(bytes)))
}

impl VolumeError {
    /// Makes an error, for `map_err`, from the handle of the volume and the action that failed.
    pub(crate) fn io(handle: &str, doing: &'static str) -> impl FnOnce(io::Error) -> Self {
        let handle = handle.to_owned();
        move |source| Self::Io { handle, doing, source }
    }
}

/// The size of a volume.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VolumeStats {
    /// Its whole size.
    pub capacity_bytes: u64,
    pub used_bytes: u64,
    /// The free space.
    pub available_bytes: u64,
}

/// A volume as its driver knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumeHandle {
    /// The driver's name for the volume; `volume_id` in CSI.
    pub id: String,
    /// Settings that only the driver interprets. As in CSI, the calls that detach a volume must work without them.
    pub parameters: BTreeMap<String, String>,
}

impl VolumeHandle {
    /// A handle without parameters.
    pub fn new(id: impl Into<String>) -> Self {
        Self { id: id.into(), parameters: BTreeMap::new() }
    }

    /// The handle and the parameters of a volume in the cluster.
    pub fn of(id: &Name, parameters: &Labels) -> Self {
        let parameters = parameters.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
        Self { id: id.to_string(), parameters }
    }
}

/// A driver, which provides volumes.
///
/// Every call may be repeated with the same arguments, also by another agent, and whether or not it succeeded before.
/// At most one call for a volume is in progress on a node.
pub trait VolumeDriver: fmt::Debug + Send + Sync {
    /// The name of the driver in classes and volumes.
    fn name(&self) -> &str;

    /// Controller: the highest fence that the storage has seen, or `None` if it does not exist. Changes nothing.
    fn stored_fence(&self, handle: &VolumeHandle) -> Result<Option<u64>, VolumeError>;

    /// Controller: creates empty storage, unless it exists.
    fn create(&self, handle: &VolumeHandle, capacity_bytes: u64) -> Result<(), VolumeError>;

    /// Controller: deletes the storage and its content.
    fn delete(&self, handle: &VolumeHandle) -> Result<(), VolumeError>;

    /// Controller: gives the volume to the holder of `fence`, and refuses all lower fences from now on.
    ///
    /// The highest fence is durable before this returns. The same fence again is a repeat, a lower one is refused.
    fn controller_publish(&self, handle: &VolumeHandle, fence: u64) -> Result<(), VolumeError>;

    /// Controller: the holder of `fence` releases the volume. The fence remains the highest seen.
    fn controller_unpublish(&self, handle: &VolumeHandle, fence: u64) -> Result<(), VolumeError> {
        // By default there is nothing to do, because only fences decide about the access, and they are never taken
        // back.
        let _ = (handle, fence);
        Ok(())
    }

    /// Controller: lets the storage grow. Never makes it smaller.
    fn controller_expand(&self, handle: &VolumeHandle, capacity_bytes: u64) -> Result<(), VolumeError>;

    /// Node: makes the volume ready for the pods of this node. `staging` is a path for the driver's use.
    fn node_stage(&self, handle: &VolumeHandle, fence: u64, staging: &Path) -> Result<(), VolumeError>;

    /// Node: undoes [`Self::node_stage`]. When this returns, all data has been written to the storage, and nothing of
    /// the volume is left on the node.
    fn node_unstage(&self, handle: &VolumeHandle, staging: &Path) -> Result<(), VolumeError>;

    /// Node: makes `target`, a path of one pod, lead to the content of a staged volume.
    fn node_publish(&self, handle: &VolumeHandle, staging: &Path, target: &Path) -> Result<(), VolumeError>;

    /// Node: undoes [`Self::node_publish`].
    fn node_unpublish(&self, handle: &VolumeHandle, target: &Path) -> Result<(), VolumeError> {
        unlink(target).map_err(VolumeError::io(&handle.id, "unpublishing"))
    }

    /// Node: enlarges the file system of a staged volume after [`Self::controller_expand`], while it is in use. If that
    /// is not possible, the error is [`VolumeError::GrowsLater`], and the file system grows when it is staged the next
    /// time.
    fn node_expand(&self, handle: &VolumeHandle, staging: &Path) -> Result<(), VolumeError>;

    /// Node: measures a staged volume. `capacity_bytes` is the requested size.
    fn node_stats(
        &self,
        handle: &VolumeHandle,
        staging: &Path,
        capacity_bytes: u64,
    ) -> Result<VolumeStats, VolumeError>;
}

/// Makes `target` a link to `content`. It replaces an existing link, but no file or directory.
pub(crate) fn link(handle: &str, content: &Path, target: &Path) -> Result<(), VolumeError> {
    files::link(content, target).map_err(|source| match source.kind() {
        io::ErrorKind::AlreadyExists => VolumeError::TargetOccupied { target: target.to_owned() },
        _ => VolumeError::Io { handle: handle.to_owned(), doing: "publishing", source },
    })
}

/// Every user may write to a new volume, as in kind and k3s, unless the profile of its first node says otherwise.
pub(crate) const NEW_VOLUME_MODE: u32 = 0o777;

/// Makes the directory for the content of a new volume. One that exists keeps its mode, which its program may insist on.
fn make_content_dir(dir: &Path) -> io::Result<()> {
    if dir.try_exists()? {
        return Ok(());
    }
    let aside = dir.with_extension("aside");
    fs::create_dir_all(&aside)?;
    fs::set_permissions(&aside, fs::Permissions::from_mode(NEW_VOLUME_MODE))?;
    fs::rename(aside, dir)
}

/// Removes a link, and nothing else.
fn unlink(target: &Path) -> io::Result<()> {
    match target.symlink_metadata() {
        Ok(metadata) if metadata.is_symlink() => fs::remove_file(target),
        Ok(_) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}
