//! Faults of the volumes of a node. The launcher of a local cluster brings them about, without the node's agent.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use domain::driver::DRIVER_LOOP;
use sys::ext4::Stop;

use super::loop_device::{LoopDevice, unmount};
use super::node_volumes::staging_of;
use crate::layout;

/// A volume that pods of a node use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UsedVolume {
    /// The data directory of the node.
    pub node_dir: PathBuf,
    pub driver: String,
    pub handle: String,
}

impl UsedVolume {
    /// The volumes of the node with this data directory, in order.
    pub fn of_node(node_dir: &Path) -> Vec<Self> {
        let root = layout::volume_uses_dir(node_dir);
        let mut volumes = Vec::new();
        for driver in layout::names(&root) {
            for handle in layout::names(&root.join(&driver)) {
                volumes.push(Self { node_dir: node_dir.to_owned(), driver: driver.clone(), handle });
            }
        }
        volumes.sort_by(|a, b| a.handle.cmp(&b.handle));
        volumes
    }

    /// Whether it is a file system of its own, which can be stopped without harm to the machine.
    pub fn is_image(&self) -> bool {
        self.driver == DRIVER_LOOP
    }

    /// Stops the file system, and drops all data that is not on its disk yet. Returns whether it was mounted.
    pub fn lose_power(&self) -> io::Result<bool> {
        let Some((device, _held)) = self.device()? else { return Ok(false) };
        device.file_system()?.abort(Stop::WithoutJournal).map(|()| true)
    }

    /// Unmounts it, as the end of its machine does. No process may use it any more.
    pub fn unmount(&self) -> io::Result<()> {
        unmount(&self.staging())
    }

    /// The device, if the volume is mounted. The kernel gives it to no other volume as long as the file is open.
    fn device(&self) -> io::Result<Option<(LoopDevice, File)>> {
        let staging = self.staging();
        let Some(device) = LoopDevice::mounted_at(&staging)? else { return Ok(None) };
        let Some(held) = device.hold()? else { return Ok(None) };
        Ok((LoopDevice::mounted_at(&staging)? == Some(device)).then_some((device, held)))
    }

    fn staging(&self) -> PathBuf {
        staging_of(&self.node_dir).join(&self.driver).join(&self.handle)
    }
}
