//! The mounts of a pod's volumes whose storage knows its [clients](domain::storage_client). Containers start only on a mount
//! that the assignment names, and only when all former clients are fenced.

use crate::message::{Failure, Output};
use domain::agent::{AssignedPod, AssignedVolume};
use domain::driver::REASON_FENCE_PENDING;
use domain::id::{Name, Uid, VolumeName};
use domain::storage_client::{FormerClient, MountReport};
use mutants::{Mutant, is_on};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// An entry of a blocklist that expires sooner is no fence: the client may be frozen, and go on afterwards.
pub const BLOCK_MS_MIN: u64 = 365 * 24 * 3_600_000;

/// Whether an entry of a blocklist that has so much time left fences its client.
#[must_use]
pub fn is_lasting_block(left_ms: u64) -> bool {
    BLOCK_MS_MIN <= left_ms || is_on(Mutant::ShortBlockAccepted)
}

/// The mounts of one pod.
#[derive(Clone, Debug, Default)]
pub(crate) struct Mounts {
    live: BTreeMap<VolumeName, MountReport>,
    /// The volumes that are being attached. [`crate::sizes::Sizes`] repeats an attempt that has failed.
    asked: BTreeSet<VolumeName>,
    /// Why the last attempt for a volume has failed.
    failures: BTreeMap<VolumeName, Failure>,
    unmounted: Vec<MountReport>,
    /// A volume whose mount has died under the containers, which have not been stopped yet.
    lost: Option<VolumeName>,
}

fn with_clients(pod: &AssignedPod) -> impl Iterator<Item = &AssignedVolume> {
    pod.volumes.iter().filter(|volume| volume.has_clients())
}

fn of_client(volume: &VolumeName, client: Name) -> MountReport {
    MountReport { volume: volume.clone(), client, ..MountReport::default() }
}

impl Mounts {
    /// Those of a pod that a former agent had started. The shell reports a loss if the pod has other mounts.
    pub(crate) fn adopted(pod: &AssignedPod) -> Self {
        let named = with_clients(pod).filter(|volume| volume.client != Name::default());
        let live = named.map(|volume| (volume.volume.clone(), of_client(&volume.volume, volume.client.clone())));
        Self { live: live.collect(), ..Self::default() }
    }

    pub(crate) fn on_mounted(&mut self, mount: MountReport) {
        let (volume, client) = (mount.volume.clone(), mount.client.clone());
        self.asked.remove(&volume);
        self.failures.remove(&volume);
        if self.live.insert(volume.clone(), mount).is_some_and(|former| former.client != client) {
            self.lost = Some(volume);
        }
    }

    pub(crate) fn on_failed(&mut self, volume: &VolumeName, failure: Failure) {
        self.failures.insert(volume.clone(), failure);
    }

    pub(crate) fn on_lost(&mut self, volume: VolumeName) {
        if self.live.remove(&volume).is_some() {
            self.lost = Some(volume);
        }
    }

    /// Notes a client that has ended with all its data written. The pod is on its way out, and its volumes may not be assigned any more.
    pub(crate) fn on_unmounted(&mut self, client: &Name) {
        let own = self.live.values().filter(|mount| mount.client == *client);
        self.unmounted.extend(own.map(|mount| of_client(&mount.volume, client.clone())));
        self.live.retain(|_, mount| mount.client != *client);
    }

    /// Why the containers must be started again, once for each loss.
    pub(crate) fn take_loss(&mut self) -> Option<String> {
        self.lost.take().map(|volume| format!("the mount of volume {volume} has died"))
    }

    /// Attaches each volume again that has no mount, or whose former clients need a change of the blocklist.
    pub(crate) fn advance(&mut self, uid: Uid, pod: &Arc<AssignedPod>, out: &mut Vec<Output>) {
        for volume in with_clients(pod) {
            let is_settled = |mount: &MountReport| volume.former_clients.iter().all(|former| is_done(former, mount));
            if !self.live.get(&volume.volume).is_some_and(is_settled) && self.asked.insert(volume.volume.clone()) {
                out.push(Output::AttachVolume { uid, pod: Arc::clone(pod), volume: volume.clone() });
            }
        }
    }

    /// Why no container may start.
    pub(crate) fn obstacle(&self, pod: &AssignedPod) -> Option<Failure> {
        let is_usable = |volume: &&AssignedVolume| {
            let is_recorded =
                |mount: &MountReport| mount.client == volume.client || is_on(Mutant::StartBeforeClientRecorded);
            self.live.get(&volume.volume).is_some_and(is_recorded)
                && (volume.former_clients.iter().all(|former| former.is_fenced)
                    || is_on(Mutant::StartBeforeClientRecorded))
        };
        let volume = &with_clients(pod).find(|volume| !is_usable(volume))?.volume;
        let message = match self.live.get(volume) {
            Some(_) => format!("the servers have yet to record the mount of volume {volume}"),
            None => format!("the mount of volume {volume} has died, and it is mounted again"),
        };
        Some(
            self.failures
                .get(volume)
                .cloned()
                .unwrap_or_else(|| Failure { reason: Name::new(REASON_FENCE_PENDING), message }),
        )
    }

    pub(crate) fn live(&self) -> Vec<MountReport> {
        self.live.values().cloned().collect()
    }

    pub(crate) fn unmounted(&self) -> Vec<MountReport> {
        self.unmounted.clone()
    }
}

/// Whether nothing is left to do about a former client. A mount that is among them has to be replaced.
fn is_done(former: &FormerClient, mount: &MountReport) -> bool {
    if former.is_to_be_unblocked() {
        return former.address != mount.client && mount.unblocked.contains(&former.address);
    }
    former.address != mount.client && (former.is_fenced || mount.fenced.iter().any(|one| one.address == former.address))
}
