//! The requested sizes of a pod's volumes, so that volumes can grow while the pod runs. Volumes never shrink.

use crate::message::Output;
use crate::pod::ATTACH_RETRY_MS;
use domain::agent::{AssignedPod, AssignedVolume};
use domain::command::VolumeSize;
use domain::id::{Uid, VolumeName};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The last requested size of each volume.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sizes(BTreeMap<VolumeName, Size>);

#[derive(Clone, Copy, Debug)]
struct Size {
    asked_bytes: u64,
    /// The known size; 0 if no result has arrived yet.
    has_bytes: u64,
    /// Set after a failure.
    retry_at_ms: Option<u64>,
}

impl Sizes {
    /// The sizes after all volumes of a pod had their [`first_request`].
    pub(crate) fn of(pod: &AssignedPod) -> Self {
        Self(pod.volumes.iter().map(|volume| asked(&first_request(volume))).collect())
    }

    /// The same for a pod that a former agent had started. It is not known whether the volumes that had to grow have
    /// done so.
    pub(crate) fn adopted(pod: &AssignedPod) -> Self {
        let mut sizes = Self::of(pod);
        for volume in pod.volumes.iter().filter(|volume| volume.is_growing) {
            if let Some(size) = sizes.0.get_mut(&volume.volume) {
                size.asked_bytes = 0;
            }
        }
        sizes
    }

    /// Handles a result, which may belong to an earlier request than the last one.
    pub(crate) fn on_attached(&mut self, volume: &VolumeName, size_bytes: u64) {
        if let Some(size) = self.0.get_mut(volume) {
            size.has_bytes = size.has_bytes.max(size_bytes);
        }
    }

    /// The growing volumes that have reached their assigned size.
    pub(crate) fn grown(&self, pod: &AssignedPod) -> Vec<VolumeSize> {
        let growing = pod.volumes.iter().filter(|volume| volume.is_growing);
        let sizes = growing.filter_map(|volume| Some((volume, self.0.get(&volume.volume)?.has_bytes)));
        sizes
            .filter(|(volume, size_bytes)| volume.capacity_bytes <= *size_bytes)
            .map(|(volume, size_bytes)| VolumeSize { volume: volume.volume.clone(), size_bytes })
            .collect()
    }

    /// Handles a failure: the volume keeps its old size.
    pub(crate) fn on_failed(&mut self, now_ms: u64, volume: &VolumeName) {
        if let Some(size) = self.0.get_mut(volume) {
            size.retry_at_ms = Some(now_ms + ATTACH_RETRY_MS);
        }
    }

    /// Attaches each volume again that should be larger, which only changes its size.
    pub(crate) fn advance(&mut self, now_ms: u64, uid: Uid, pod: &Arc<AssignedPod>, out: &mut Vec<Output>) {
        for volume in &pod.volumes {
            let is_due = self.0.get(&volume.volume).is_some_and(|size| {
                size.asked_bytes < volume.capacity_bytes || size.retry_at_ms.is_some_and(|at_ms| at_ms <= now_ms)
            });
            if is_due {
                let has_bytes = self.0.get(&volume.volume).map_or(0, |size| size.has_bytes);
                let (name, size) = asked(volume);
                self.0.insert(name, Size { has_bytes, ..size });
                out.push(Output::AttachVolume { uid, pod: Arc::clone(pod), volume: volume.clone() });
            }
        }
    }

    /// When [`Self::advance`] has something to do, unless another event comes first.
    pub(crate) fn next_at_ms(&self) -> Option<u64> {
        self.0.values().filter_map(|size| size.retry_at_ms).min()
    }
}

/// A volume as it is requested before its pod starts. A CSI driver enlarges it afterwards, so that a growth which fails does not lock
/// the data away.
pub(crate) fn first_request(volume: &AssignedVolume) -> AssignedVolume {
    if volume.is_growing && volume.csi.is_some() {
        return AssignedVolume { is_growing: false, capacity_bytes: 0, ..volume.clone() };
    }
    volume.clone()
}

fn asked(volume: &AssignedVolume) -> (VolumeName, Size) {
    (volume.volume.clone(), Size { asked_bytes: volume.capacity_bytes, has_bytes: 0, retry_at_ms: None })
}
