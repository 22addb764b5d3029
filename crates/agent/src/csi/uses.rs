//! The records of the volumes that drivers may have mounted. A record is durable before the first call, and is deleted after the last
//! one, so the next agent can undo the work of one that was killed at any point.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use container_runtime::files;
use domain::agent::{AssignedPod, AssignedVolume};
use domain::csi::KUBELET_DIR;
use domain::id::Uid;
use serde::{Deserialize, Serialize};

use super::disks::Disk;
use super::socket::SocketId;
use crate::layout;

/// A pod's use of a volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Use {
    pub(super) pod: u64,
    pub(super) volume: String,
    pub(super) driver: String,
    pub(super) handle: String,
    /// The host path at which it is published.
    pub(super) target: String,
    /// Whether the driver has published it, and its files belong to the pod's `fsGroup`.
    pub(super) is_ready: bool,
    /// Whether the node has the volume in a mode that only reads.
    #[serde(default)]
    pub(super) only_reads: bool,
    /// Whether several nodes may write to the volume.
    #[serde(default)]
    pub(super) has_many_writers: bool,
    /// The socket of a driver that may be executing a call which mounts the volume. Only earlier releases write it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) mounting: Option<SocketId>,
}

impl Use {
    pub(super) fn of(pod: &AssignedPod, volume: &AssignedVolume) -> Self {
        let access = volume.csi.as_ref().map(|csi| csi.access).unwrap_or_default();
        Self {
            pod: pod.uid.0,
            volume: volume.volume.to_string(),
            driver: volume.driver.to_string(),
            handle: volume.handle.to_string(),
            target: format!("{KUBELET_DIR}/pods/{}/volumes/kubernetes.io~csi/{}/mount", pod.uid_text, volume.volume),
            is_ready: false,
            only_reads: access.is_read_only(),
            has_many_writers: access.read_write_many,
            mounting: None,
        }
    }

    /// The host path at which it is staged for all pods. A handle may have any characters.
    pub(super) fn staging(&self) -> String {
        format!("{KUBELET_DIR}/plugins/kubernetes.io/csi/{}/{}/globalmount", self.driver, sha256(&self.handle))
    }

    /// A name for its storage.
    pub(super) fn storage(&self) -> String {
        storage_name(&self.driver, &self.handle)
    }
}

pub(super) fn storage_name(driver: &str, handle: &str) -> String {
    sha256(&format!("{driver}/{handle}"))
}

fn sha256(text: &str) -> String {
    data_encoding::HEXLOWER.encode(ring::digest::digest(&ring::digest::SHA256, text.as_bytes()).as_ref())
}

/// The directory of the records. The name of each is `STORAGE-POD`. The file `STORAGE.disks` has the disks that were seen at its paths.
#[derive(Clone, Debug)]
pub(super) struct Uses(PathBuf);

impl Uses {
    pub(super) fn new(data_dir: &Path) -> Self {
        Self(layout::csi_uses_dir(data_dir))
    }

    /// The records whose storage and pod are wanted.
    pub(super) fn select(&self, is_wanted: impl Fn(&str, Uid) -> bool) -> io::Result<Vec<Use>> {
        let entries = match fs::read_dir(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let mut found = Vec::new();
        for entry in entries {
            let name = entry?.file_name();
            if let Some((storage, pod)) = name.to_str().and_then(|name| name.split_once('-'))
                && pod.parse().is_ok_and(|pod| is_wanted(storage, Uid(pod)))
            {
                found.extend(files::read_json::<Use>(&self.0.join(name))?);
            }
        }
        Ok(found)
    }

    pub(super) fn write(&self, record: &Use) -> io::Result<()> {
        fs::create_dir_all(&self.0)?;
        files::sync_parent(&self.0)?;
        files::write_json(&self.path(record), record)
    }

    pub(super) fn remove(&self, record: &Use) -> io::Result<()> {
        files::remove_file(&self.path(record))
    }

    pub(super) fn disks(&self, record: &Use) -> io::Result<BTreeSet<Disk>> {
        Ok(files::read_json(&self.disks_path(record))?.unwrap_or_default())
    }

    pub(super) fn add_disks(&self, record: &Use, found: Vec<Disk>) -> io::Result<()> {
        let mut disks = self.disks(record)?;
        if found.iter().all(|disk| disks.contains(disk)) {
            return Ok(());
        }
        disks.extend(found);
        files::write_json(&self.disks_path(record), &disks)
    }

    pub(super) fn remove_disks(&self, record: &Use) -> io::Result<()> {
        files::remove_file(&self.disks_path(record))
    }

    fn disks_path(&self, record: &Use) -> PathBuf {
        self.0.join(format!("{}.disks", record.storage()))
    }

    fn path(&self, record: &Use) -> PathBuf {
        self.0.join(format!("{}-{}", record.storage(), record.pod))
    }
}
