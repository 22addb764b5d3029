//! Mounts and unmounts the volumes of CSI drivers. Every step may be repeated, and an attempt always begins with the first one.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use container_runtime::mounts::{device_mounted_at, unmount_below};
use domain::id::Uid;
use tokio::task::{AbortHandle, JoinSet};
use tonic::Code;

use super::messages::{Capabilities, Capability, Stats, UNIT_BYTES, VolumeAtPath};
use super::socket::{ASK_WITHIN, CHANGE_WITHIN, Socket};
use super::turns::{Turn, Turns, Work};
use super::uses::{Use, Uses, storage_name};
use super::{CsiError, Drivers, Publication, blocking, on_machine};
use crate::layout;
use crate::volume::{VolumeStats, give_to_group};

const SWEEP_PAUSE: Duration = Duration::from_secs(1);
/// The number of directories at the end of a target path that belong to its pod.
const TARGET_DEPTH: usize = 5;
/// The number of directories at the end of a staging path that belong to its volume.
const STAGING_DEPTH: usize = 2;

/// The volumes of CSI drivers on one node.
#[derive(Debug)]
pub(crate) struct CsiVolumes {
    data_dir: PathBuf,
    pub(crate) drivers: Arc<Drivers>,
    uses: Uses,
    turns: Turns,
}

/// A driver, during the turn of one volume.
struct Caller<'a> {
    turn: &'a Turn<'a>,
    socket: Socket,
    capabilities: Capabilities,
}

impl Caller<'_> {
    async fn change(&self, method: &'static str, request: impl prost::Message + 'static) -> Result<(), CsiError> {
        self.turn.call(&self.socket, method, request, CHANGE_WITHIN).await
    }

    /// A driver that has deleted the volume meanwhile will never unmount it, so the agent goes on to do that.
    async fn undo(&self, method: &'static str, record: &Use, path: String) -> Result<(), CsiError> {
        match self.change(method, VolumeAtPath { volume_id: record.handle.clone(), path }).await {
            Err(error) if error.has_code(Code::NotFound) => Ok(()),
            result => result,
        }
    }
}

impl CsiVolumes {
    pub(crate) fn open(data_dir: &Path) -> io::Result<Self> {
        let drivers = Arc::new(Drivers::load(data_dir.to_owned())?);
        Ok(Self { data_dir: data_dir.to_owned(), drivers, uses: Uses::new(data_dir), turns: Turns::default() })
    }

    /// The place of a published volume on the machine.
    pub(crate) fn content(&self, wanted: &Publication) -> PathBuf {
        on_machine(&self.data_dir, &wanted.record.target)
    }

    /// Whether containers can start on a volume.
    pub(crate) fn is_published(&self, wanted: &Publication) -> Result<bool, CsiError> {
        let users = self.users(&wanted.record.storage())?;
        Ok(users.iter().any(|user| user.pod == wanted.record.pod && user.is_ready)
            && self.is_mounted(&wanted.record)?)
    }

    /// Stages and publishes a volume, and enlarges it if it is to grow. Returns its size, or 0 if it cannot grow now.
    pub(crate) async fn mount(&self, wanted: &Publication) -> Result<u64, CsiError> {
        let turn = self.turns.take(&wanted.record, Work::Mount).await?;
        let result = async {
            if !self.is_published(wanted)? {
                self.publish(&turn, wanted).await?;
            }
            if !wanted.volume.is_growing || wanted.grows() && self.expand(&turn, wanted).await? {
                return Ok(wanted.volume.capacity_bytes);
            }
            Ok(0)
        };
        let result = result.await;
        turn.finish(result)
    }

    async fn publish(&self, turn: &Turn<'_>, wanted: &Publication) -> Result<(), CsiError> {
        let record = &wanted.record;
        // Another node may have written to the volume since it was staged for these pods.
        for former in self.users(&record.storage())?.iter().filter(|user| self.is_abandoned(Uid(user.pod))) {
            self.unpublish(turn, former).await?;
        }
        let driver = self.caller(turn, record).await?;
        self.check_wanted(record)?;
        let is_staged = self.is_in_use(record)?;
        self.save(record.clone()).await?;
        let content = self.content(wanted);
        if driver.capabilities.has(Capability::Stage) && !is_staged {
            create_dir(on_machine(&self.data_dir, &record.staging())).await?;
            driver.change("NodeStageVolume", wanted.stage(&driver.capabilities)?).await?;
        }
        self.check_wanted(record)?;
        create_dir(content.parent().expect("invariant: a target is below a directory").to_owned()).await?;
        driver.change("NodePublishVolume", wanted.publish(&driver.capabilities)?).await?;
        // The pod would write into an empty directory, and lose that data.
        if !self.is_mounted(record)? {
            return Err(CsiError::NotMounted(record.target.clone()));
        }
        self.check_wanted(record)?;
        if let Some(group) = wanted.group_of_files(&driver.capabilities) {
            blocking("giving the files to fsGroup", move || give_to_group(&content, group)).await?;
        }
        self.save(Use { is_ready: true, ..record.clone() }).await
    }

    /// Returns whether the volume has its new size.
    async fn expand(&self, turn: &Turn<'_>, wanted: &Publication) -> Result<bool, CsiError> {
        let driver = self.caller(turn, &wanted.record).await?;
        if !driver.capabilities.has(Capability::Expand) {
            return Ok(true);
        }
        self.check_wanted(&wanted.record)?;
        match driver.change("NodeExpandVolume", wanted.expand(&driver.capabilities)?).await {
            // The specification forbids to repeat the call after these.
            Err(CsiError::Final(error) | CsiError::Failed { code: Code::FailedPrecondition, message: error, .. }) => {
                tracing::warn!(volume = %wanted.volume.volume, %error, "the volume keeps its size until it is mounted again");
                Ok(false)
            }
            result => result.map(|()| true),
        }
    }

    /// Whether a driver may have mounted a volume for a pod.
    pub(crate) fn is_used_by(&self, pod: Uid) -> bool {
        !self.uses.select(|_, user| user == pod).is_ok_and(|records| records.is_empty())
    }

    /// Unpublishes the volumes of a pod without processes, and unstages those that no other pod uses. The error is a sentence.
    pub(crate) async fn unmount_all(&self, pod: Uid) -> Result<(), String> {
        let records = self.uses.select(|_, user| user == pod);
        let records = records.map_err(|error| format!("reading the records of its volumes: {error}"))?;
        let results = futures_util::future::join_all(records.iter().map(|record| self.unmount(record))).await;
        for (record, result) in records.iter().zip(results) {
            result.map_err(|error| sentence(record, &error))?;
        }
        Ok(())
    }

    async fn unmount(&self, record: &Use) -> Result<(), CsiError> {
        let turn = self.turns.take(record, Work::Unmount).await?;
        let mut result = self.unpublish(&turn, record).await;
        if result.is_err() && self.is_abandoned(Uid(record.pod)) {
            // Another node may have the volume by now. The record stays, so the driver is called when it works again.
            result = self.unmount_without_driver(record).await.and(result);
        }
        turn.finish(result)
    }

    async fn unpublish(&self, turn: &Turn<'_>, record: &Use) -> Result<(), CsiError> {
        let users = self.users(&record.storage())?;
        if users.iter().all(|user| user.pod != record.pod) {
            return Ok(());
        }
        let driver = self.caller(turn, record).await?;
        driver.undo("NodeUnpublishVolume", record, record.target.clone()).await?;
        self.clear(&record.target, TARGET_DEPTH).await?;
        if users.len() == 1 && driver.capabilities.has(Capability::Stage) {
            driver.undo("NodeUnstageVolume", record, record.staging()).await?;
            self.clear(&record.staging(), STAGING_DEPTH).await?;
        }
        self.uses.remove(record).map_err(CsiError::io("deleting the record of the volume"))
    }

    async fn unmount_without_driver(&self, record: &Use) -> Result<(), CsiError> {
        self.clear(&record.target, 0).await?;
        if self.users(&record.storage())?.iter().all(|user| self.is_abandoned(Uid(user.pod))) {
            self.clear(&record.staging(), 0).await?;
        }
        Ok(())
    }

    /// Unmounts the volumes of killed pods, which do not wait for a driver. Never returns.
    pub(crate) async fn sweep(self: Arc<Self>) {
        let mut tasks = JoinSet::new();
        let mut running: BTreeMap<String, AbortHandle> = BTreeMap::new();
        loop {
            while tasks.try_join_next().is_some() {}
            running.retain(|_, task| !task.is_finished());
            match self.uses.select(|_, pod| self.is_abandoned(pod)) {
                Ok(records) => {
                    for record in records {
                        let target = record.target.clone();
                        running
                            .entry(target)
                            .or_insert_with(|| tasks.spawn(Arc::clone(&self).unmount_until_done(record)));
                    }
                }
                Err(error) => tracing::warn!(%error, "reading the records of the volumes of CSI drivers"),
            }
            tokio::time::sleep(SWEEP_PAUSE).await;
        }
    }

    async fn unmount_until_done(self: Arc<Self>, record: Use) {
        let mut logged = String::new();
        while self.is_abandoned(Uid(record.pod))
            && let Err(error) = self.unmount(&record).await
        {
            let reason = sentence(&record, &error);
            if logged != reason {
                tracing::warn!(reason, "unmounting a volume of a former pod");
                logged = reason;
            }
            tokio::time::sleep(SWEEP_PAUSE).await;
        }
    }

    pub(crate) async fn stats(&self, driver: &str, handle: &str) -> Result<VolumeStats, CsiError> {
        let mut users = self.users(&storage_name(driver, handle))?.into_iter();
        let record =
            users.find(|user| user.is_ready && !self.is_abandoned(Uid(user.pod))).ok_or(CsiError::NotPublished)?;
        let socket = self.drivers.socket(driver)?;
        let capabilities: Capabilities = socket.call("NodeGetCapabilities", (), ASK_WITHIN).await?;
        if !capabilities.has(Capability::Stats) {
            return Err(CsiError::NoStats);
        }
        let request = VolumeAtPath { volume_id: record.handle, path: record.target };
        let stats: Stats = socket.call("NodeGetVolumeStats", request, ASK_WITHIN).await?;
        let usage = stats.usage.iter().find(|usage| usage.unit == UNIT_BYTES).ok_or(CsiError::NoStats)?;
        let [capacity_bytes, used_bytes, available_bytes] =
            [usage.total, usage.used, usage.available].map(|bytes| bytes.try_into().unwrap_or(0));
        Ok(VolumeStats { capacity_bytes, used_bytes, available_bytes })
    }

    /// A sentence about a mount that has failed.
    pub(crate) fn describe_failure(wanted: &Publication, error: &CsiError) -> String {
        sentence(&wanted.record, error)
    }

    /// A sentence about a mount that takes long.
    pub(crate) fn describe_mount(&self, wanted: &Publication) -> String {
        self.describe_call(&wanted.record)
            .unwrap_or_else(|| format!("volume {} is being prepared", wanted.volume.volume))
    }

    /// A sentence about the end of a pod that takes long.
    pub(crate) fn describe_unmount(&self, pod: Uid) -> String {
        // The attempt itself reports an unreadable record.
        let records = self.uses.select(|_, user| user == pod).unwrap_or_default();
        let call = records.iter().find_map(|record| self.describe_call(record));
        call.unwrap_or_else(|| "its volumes are being unmounted".to_owned())
    }

    fn describe_call(&self, record: &Use) -> Option<String> {
        let method = self.turns.calling(record)?;
        Some(sentence(record, &format_args!("it has not responded to {method} yet")))
    }

    async fn caller<'a>(&self, turn: &'a Turn<'a>, record: &Use) -> Result<Caller<'a>, CsiError> {
        let socket = self.drivers.socket(&record.driver)?;
        let capabilities = turn.call(&socket, "NodeGetCapabilities", (), ASK_WITHIN).await?;
        Ok(Caller { turn, socket, capabilities })
    }

    fn users(&self, storage: &str) -> Result<Vec<Use>, CsiError> {
        self.uses.select(|other, _| other == storage).map_err(CsiError::io("reading the records of the volume"))
    }

    async fn save(&self, record: Use) -> Result<(), CsiError> {
        let uses = self.uses.clone();
        blocking("recording the use of the volume", move || uses.write(&record)).await
    }

    /// Stops the attempt of a killed pod before its next step. Another node may have the volume by now.
    fn check_wanted(&self, record: &Use) -> Result<(), CsiError> {
        if self.is_abandoned(Uid(record.pod)) { Err(CsiError::Abandoned) } else { Ok(()) }
    }

    /// Whether a pod has left the node.
    fn is_abandoned(&self, pod: Uid) -> bool {
        matches!(layout::pod_dir(&self.data_dir, pod).try_exists(), Ok(false))
    }

    /// Whether another pod has the volume mounted, which shows that it is staged.
    fn is_in_use(&self, record: &Use) -> Result<bool, CsiError> {
        for user in self.users(&record.storage())? {
            if user.pod != record.pod && user.is_ready && self.is_mounted(&user)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn is_mounted(&self, record: &Use) -> Result<bool, CsiError> {
        let device = device_mounted_at(&on_machine(&self.data_dir, &record.target));
        Ok(device.map_err(CsiError::io("reading the mounts"))?.is_some())
    }

    /// Unmounts all that a driver has left at a host path, and removes up to `depth` empty directories. It deletes no file.
    async fn clear(&self, host_path: &str, depth: usize) -> Result<(), CsiError> {
        let path = on_machine(&self.data_dir, host_path);
        blocking("unmounting the volume", move || {
            unmount_below(&path)?;
            for dir in path.ancestors().take(depth) {
                match fs::remove_dir(dir).map_err(|error| (error.kind(), error)) {
                    Ok(()) | Err((io::ErrorKind::NotFound, _)) => {}
                    Err((io::ErrorKind::DirectoryNotEmpty | io::ErrorKind::NotADirectory, _)) => break,
                    Err((_, error)) => return Err(error),
                }
            }
            Ok(())
        })
        .await
    }
}

/// The driver has to repair a dead mount at the path, so that is no error.
async fn create_dir(path: PathBuf) -> Result<(), CsiError> {
    let create = move || match fs::create_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        result => result,
    };
    blocking("creating the mount point", create).await
}

fn sentence(record: &Use, problem: &dyn std::fmt::Display) -> String {
    format!("driver {} of volume {}: {problem}", record.driver, record.volume)
}
