//! The deadline of a pod, and the size limits of the pod and of the volumes that end with it. Their usage is measured regularly, and a pod
//! that exceeds a limit is ended, as in Kubernetes. This module neither measures nor ends anything itself.

use crate::message::{Failure, Output};
use domain::agent::AssignedPod;
use domain::id::{Name, Uid};
use domain::spec::LocalSource;
use std::collections::{BTreeMap, BTreeSet};

/// The time between the result of one measurement and the next measurement.
pub const MEASURE_EVERY_MS: u64 = 10_000;
/// The grace of a pod that exceeds a limit.
pub const EVICTION_GRACE_MS: u64 = 1_000;
/// The reason, in the word of Kubernetes, for the end of such a pod.
pub const REASON_EVICTED: &str = "Evicted";

/// The same for a pod whose `activeDeadlineSeconds` are over.
pub const REASON_DEADLINE: &str = "DeadlineExceeded";

/// In place of the name of a volume: the files and logs of all containers, and all volumes that end with the pod.
pub const WHOLE_POD: &str = "";

/// The limits of one pod.
#[derive(Clone, Debug, Default)]
pub(crate) struct Limits {
    /// The time of the next measurement of each volume; `None` while it is being measured.
    due: BTreeMap<Name, Option<u64>>,
    /// The volumes of an adopted pod that this agent has not measured yet.
    unmeasured: BTreeSet<Name>,
    excess: Option<Failure>,
    /// How long the pod had been on the node when this agent began.
    age_ms: u64,
    deadline_at_ms: Option<u64>,
}

impl Limits {
    /// The limits of a pod that a former agent had started, and may have ended because of one of them.
    pub(crate) fn adopted(pod: &AssignedPod, age_ms: u64) -> Self {
        let unmeasured = limited(pod).map(|(volume, _)| volume).collect();
        Self { unmeasured, age_ms, ..Self::default() }
    }

    /// Whether the pod may already have been ended because of a limit.
    pub(crate) fn is_settling(&self) -> bool {
        !self.unmeasured.is_empty()
    }

    pub(crate) fn advance(&mut self, now_ms: u64, uid: Uid, pod: &AssignedPod, out: &mut Vec<Output>) {
        for (volume, _) in limited(pod) {
            let due = self.due.entry(volume.clone()).or_insert(Some(now_ms));
            if due.is_some_and(|at_ms| at_ms <= now_ms) {
                *due = None;
                out.push(Output::MeasureVolume { uid, volume });
            }
        }
    }

    /// The time counts from the first call.
    pub(crate) fn check_deadline(&mut self, now_ms: u64, pod: &AssignedPod) {
        let deadline_ms = pod.template.deadline_ms;
        if deadline_ms == 0 || self.excess.is_some() {
            return;
        }
        let left_ms = deadline_ms.saturating_sub(self.age_ms);
        if *self.deadline_at_ms.get_or_insert(now_ms.saturating_add(left_ms)) <= now_ms {
            let message =
                format!("the pod was on its node for longer than its activeDeadlineSeconds, {}", deadline_ms / 1_000);
            self.excess = Some(Failure { reason: Name::new(REASON_DEADLINE), message });
            self.unmeasured.clear();
        }
    }

    pub(crate) const fn deadline_at_ms(&self) -> Option<u64> {
        self.deadline_at_ms
    }

    /// The time that the containers get to end after a limit was exceeded.
    pub(crate) fn grace_ms(&self, pod: &AssignedPod) -> u64 {
        let is_late = self.excess.as_ref().is_some_and(|excess| excess.reason.as_str() == REASON_DEADLINE);
        if is_late { pod.template.grace_ms } else { EVICTION_GRACE_MS }
    }

    /// Handles a measurement; `used_bytes` is `None` if it failed.
    pub(crate) fn on_measured(&mut self, now_ms: u64, pod: &AssignedPod, name: &Name, used_bytes: Option<u64>) {
        let Some((_, max_bytes)) = limited(pod).find(|(volume, _)| volume == name) else { return };
        self.due.insert(name.clone(), Some(now_ms + MEASURE_EVERY_MS));
        self.unmeasured.remove(name);
        if let Some(used_bytes) = used_bytes.filter(|used_bytes| max_bytes < *used_bytes)
            && self.excess.is_none()
        {
            let message = match name.as_str() {
                WHOLE_POD => {
                    format!("the pod stores {used_bytes} bytes, and its limit of ephemeral-storage is {max_bytes}")
                }
                _ => format!("emptyDir {name} holds {used_bytes} bytes, and its sizeLimit is {max_bytes}"),
            };
            self.excess = Some(Failure { reason: Name::new(REASON_EVICTED), message });
        }
    }

    /// Why the pod must end, if it exceeded a limit. This does not change when the volume gets smaller.
    pub(crate) const fn excess(&self) -> Option<&Failure> {
        self.excess.as_ref()
    }

    /// When [`Self::advance`] has something to do, unless another event comes first.
    pub(crate) fn next_at_ms(&self) -> Option<u64> {
        self.due.values().copied().flatten().min()
    }
}

/// The volumes with a limit, and their limits.
fn limited(pod: &AssignedPod) -> impl Iterator<Item = (Name, u64)> {
    let volumes = pod.template.local_volumes.iter().filter_map(|volume| {
        let LocalSource::EmptyDir { size_max_bytes, .. } = volume.source else { return None };
        (0 < size_max_bytes).then(|| (volume.name.clone(), size_max_bytes))
    });
    volumes.chain(pod.template.storage_limit_bytes().map(|max_bytes| (Name::new(WHOLE_POD), max_bytes)))
}
