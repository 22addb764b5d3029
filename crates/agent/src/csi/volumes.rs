//! Mounts and unmounts the volumes of CSI drivers. Every step may be repeated, and an attempt always begins with the first one.
//!
//! The servers give a volume to another node once its last pod here has ended. So the unmount for that pod succeeds only when the kernel
//! has released the disk, with or without the driver.
//!
//! If a driver stages a whole disk that is always mounted, its pods therefore cannot end; it has to bind a directory of
//! the disk.
//!
//! A node that returns after an exit, or has pods that a restored backup lacks, unmounts their volumes without the
//! driver. If that fails for 5 s, it logs a warning and continues.
//!
//! The check of the disk skips volumes that are `ReadWriteMany` or staged for reading, network file systems,
//! directories of a larger file system, and volumes that a driver without staging has unpublished.

mod calls;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use agent_core::Input;
use container_runtime::mounts::{device_mounted_at, unmount_below};
use domain::id::Uid;
use futures_util::future::join_all;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tonic::Code;

use super::call_log::CallLog;
use super::disks::Disk;
use super::messages::{Capabilities, Capability, Stats, UNIT_BYTES, VolumeAtPath};
use super::socket::{ASK_WITHIN, CHANGE_WITHIN, DriverProcess, Socket};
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
    pub(crate) calls: CallLog,
    uses: Uses,
    turns: Turns,
    /// The pods that are still here, and whose volumes the agent unmounts itself.
    forced: Mutex<BTreeSet<Uid>>,
}

/// A driver, during the turn of one volume.
struct Caller<'a> {
    turn: &'a Turn<'a>,
    socket: Socket,
    process: DriverProcess,
    capabilities: Capabilities,
}

impl Caller<'_> {
    async fn change(&self, method: &'static str, request: impl prost::Message + 'static) -> Result<(), CsiError> {
        self.turn.call(&self.socket, method, request, CHANGE_WITHIN).await
    }
}

impl CsiVolumes {
    pub(crate) fn open(data_dir: &Path, inputs: mpsc::Sender<Input>) -> io::Result<Self> {
        let drivers = Arc::new(Drivers::load(data_dir.to_owned())?);
        Ok(Self {
            data_dir: data_dir.to_owned(),
            drivers,
            calls: CallLog::new(inputs),
            uses: Uses::new(data_dir),
            turns: Turns::default(),
            forced: Mutex::default(),
        })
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
        let wanted = &self.add_user(wanted).await?;
        let record = &wanted.record;
        let is_staged = self.is_in_use(record)?;
        let content = self.content(wanted);
        if driver.capabilities.has(Capability::Stage) && !is_staged {
            create_dir(on_machine(&self.data_dir, &record.staging())).await?;
            let request = wanted.stage(&driver.capabilities)?;
            self.call_mount(&driver, record, "NodeStageVolume", &record.staging(), request).await?;
        }
        self.check_wanted(record)?;
        create_dir(content.parent().expect("invariant: a target is below a directory").to_owned()).await?;
        let request = wanted.publish(&driver.capabilities)?;
        self.call_mount(&driver, record, "NodePublishVolume", &record.target, request).await?;
        // The pod would write into an empty directory, and lose that data.
        if !self.is_mounted(record)? {
            return Err(CsiError::NotMounted(record.target.clone()));
        }
        self.check_wanted(record)?;
        if let Some(group) = wanted.group_of_files(&driver.capabilities) {
            let policy = wanted.group_policy;
            blocking("giving the files to fsGroup", move || give_to_group(&content, group, policy)).await?;
        }
        self.save(Use { is_ready: true, ..record.clone() }).await
    }

    /// Records a use before its first call. Returns the publication in the mode in which the node has the volume.
    async fn add_user(&self, wanted: &Publication) -> Result<Publication, CsiError> {
        let _records = self.turns.lock_records(&wanted.record).await;
        self.check_wanted(&wanted.record)?;
        let users = self.users(&wanted.record.storage())?;
        let wanted = users.first().map_or_else(|| Ok(wanted.clone()), |other| wanted.beside(other))?;
        // A repeated attempt is not ready, whatever an earlier one has achieved.
        self.save(wanted.record.clone()).await?;
        Ok(wanted)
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
        let records = self.records_of(pod)?;
        first_failure(&records, join_all(records.iter().map(|record| self.unmount(record))).await)
    }

    /// Unmounts the volumes of a pod without processes, and calls no driver. The error is a sentence.
    pub(crate) async fn unmount_all_by_force(&self, pod: Uid) -> Result<(), String> {
        self.forced().insert(pod);
        let records = self.records_of(pod)?;
        first_failure(&records, join_all(records.iter().map(|record| self.unmount_without_driver(record))).await)
    }

    fn records_of(&self, pod: Uid) -> Result<Vec<Use>, String> {
        self.uses.select(|_, user| user == pod).map_err(|error| format!("reading the records of its volumes: {error}"))
    }

    async fn unmount(&self, record: &Use) -> Result<(), CsiError> {
        let turn = self.turns.take(record, Work::Unmount).await?;
        let mut result = self.unpublish(&turn, record).await;
        if result.is_err() && self.has_left(Uid(record.pod)) {
            // A late call may have mounted the volume again.
            result = self.unmount_without_driver(record).await.and(result);
        }
        turn.finish(result)
    }

    async fn unpublish(&self, turn: &Turn<'_>, record: &Use) -> Result<(), CsiError> {
        // Users come and go only during a turn.
        let users = self.users(&record.storage())?;
        if users.iter().all(|user| user.pod != record.pod) {
            return Ok(());
        }
        let driver = self.caller(turn, record).await?;
        self.unpublish_target(&driver, record).await?;
        let not_deleted = CsiError::io("deleting the record of the volume");
        {
            let _records = self.turns.lock_records(record).await;
            if !self.is_last(record, &users) {
                return self.uses.remove(record).map_err(not_deleted);
            }
        }
        for former in users.iter().filter(|user| user.pod != record.pod) {
            self.unpublish_target(&driver, former).await?;
        }
        if driver.capabilities.has(Capability::Stage) {
            self.call_unmount(&driver, record, "NodeUnstageVolume", &record.staging()).await?;
            self.clear(&record.staging(), STAGING_DEPTH).await?;
            // As in the kubelet, a driver without staging is believed: it may bind a local disk that is always mounted.
            self.check_disks_are_free(record, &users).await?;
        }
        let _records = self.turns.lock_records(record).await;
        let removed = self.uses.remove_disks(record);
        removed.and_then(|()| users.iter().try_for_each(|user| self.uses.remove(user))).map_err(not_deleted)
    }

    async fn unpublish_target(&self, driver: &Caller<'_>, record: &Use) -> Result<(), CsiError> {
        self.call_unmount(driver, record, "NodeUnpublishVolume", &record.target).await?;
        self.clear(&record.target, TARGET_DEPTH).await
    }

    /// Takes no turn, because a call that hangs has it. The records stay, so the driver is called when it works again.
    async fn unmount_without_driver(&self, record: &Use) -> Result<(), CsiError> {
        let records = self.turns.lock_records(record).await;
        let mut users = self.users(&record.storage())?;
        if users.iter().all(|user| user.pod != record.pod) {
            return Ok(());
        }
        let is_last = self.is_last(record, &users);
        users.retain(|user| is_last || user.pod == record.pod);
        let mut is_mounting = false;
        for user in &users {
            is_mounting |= self.force_unmount(user, &user.target).await?;
        }
        if !is_last {
            return Ok(());
        }
        is_mounting |= self.force_unmount(record, &record.staging()).await?;
        drop(records);
        if is_mounting {
            return Err(CsiError::StillMounting);
        }
        self.check_disks_are_free(record, &users).await
    }

    /// Whether no other pod will unmount the volume through its driver.
    fn is_last(&self, record: &Use, users: &[Use]) -> bool {
        users.iter().all(|user| user.pod == record.pod || self.is_abandoned(Uid(user.pod)))
    }

    /// Remembers the disks behind the mounts of a volume for one writer, which cannot be found after the unmount. The caller has locked
    /// the records.
    async fn record_disks(&self, record: &Use) -> Result<(), CsiError> {
        if record.only_reads || record.has_many_writers {
            return Ok(());
        }
        let paths = [&record.target, &record.staging()].map(|path| on_machine(&self.data_dir, path));
        let uses = self.uses.clone();
        let record = record.clone();
        let add = move || paths.iter().try_for_each(|path| uses.add_disks(&record, Disk::mounted_from(path)?));
        blocking("recording the disk of the volume", add).await
    }

    async fn check_disks_are_free(&self, record: &Use, users: &[Use]) -> Result<(), CsiError> {
        // No report waits for the result, and another node of this machine may have the same device by now.
        if users.iter().all(|user| self.has_left(Uid(user.pod))) {
            return Ok(());
        }
        for disk in self.uses.disks(record).map_err(CsiError::io("reading the record of the disk"))? {
            if let Some(user) = blocking("looking for other mounts of the disk", move || disk.user()).await? {
                return Err(CsiError::DiskInUse(user));
            }
        }
        Ok(())
    }

    /// Calls the drivers for the pods that have stopped waiting for them. Never returns.
    pub(crate) async fn sweep(self: Arc<Self>) {
        let mut tasks = JoinSet::new();
        let mut running: BTreeMap<String, AbortHandle> = BTreeMap::new();
        loop {
            while tasks.try_join_next().is_some() {}
            running.retain(|_, task| !task.is_finished());
            self.forced().retain(|pod| !self.has_left(*pod));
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
        let mut socket = self.drivers.socket(&record.driver)?;
        let process = socket.pin().await?;
        let capabilities = turn.call(&socket, "NodeGetCapabilities", (), ASK_WITHIN).await?;
        Ok(Caller { turn, socket, process, capabilities })
    }

    fn users(&self, storage: &str) -> Result<Vec<Use>, CsiError> {
        self.uses.select(|other, _| other == storage).map_err(CsiError::io("reading the records of the volume"))
    }

    async fn save(&self, record: Use) -> Result<(), CsiError> {
        let uses = self.uses.clone();
        blocking("recording the use of the volume", move || uses.write(&record)).await
    }

    /// Stops the attempt of an abandoned pod before its next step. Another node may have the volume by now.
    fn check_wanted(&self, record: &Use) -> Result<(), CsiError> {
        if self.is_abandoned(Uid(record.pod)) { Err(CsiError::Abandoned) } else { Ok(()) }
    }

    /// Whether a pod has stopped waiting for its drivers.
    fn is_abandoned(&self, pod: Uid) -> bool {
        let is_forced = self.forced().contains(&pod);
        is_forced || self.has_left(pod)
    }

    fn forced(&self) -> MutexGuard<'_, BTreeSet<Uid>> {
        self.forced.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a pod has left the node.
    fn has_left(&self, pod: Uid) -> bool {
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

fn first_failure(records: &[Use], results: Vec<Result<(), CsiError>>) -> Result<(), String> {
    records.iter().zip(results).try_for_each(|(record, result)| result.map_err(|error| sentence(record, &error)))
}

fn sentence(record: &Use, problem: &dyn std::fmt::Display) -> String {
    format!("driver {} of volume {}: {problem}", record.driver, record.volume)
}
