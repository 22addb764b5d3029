//! The status of daemon sets.

use super::{Noted, Status};
use crate::daemon_set::{Fit, has_revision};
use crate::id::{Generation, Key};
use crate::state::State;
use crate::workload::Workload;

/// The numbers of the nodes of a daemon set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DaemonSetStatus {
    /// The generation that it is about.
    pub generation: Generation,
    /// The nodes that should have a pod.
    pub desired: u32,
    /// Those that have one.
    pub current: u32,
    /// Those whose pod is ready.
    pub ready: u32,
    /// Those whose pod has been so long enough.
    pub available: u32,
    /// Those whose pod has the present template.
    pub updated: u32,
    /// The other nodes that have a pod.
    pub misscheduled: u32,
    /// The nodes whose pod is held.
    pub held: u32,
}

impl DaemonSetStatus {
    pub(super) fn of(state: &State, key: &Key, set: &Workload) -> Self {
        let (mut status, revision) =
            (Self { generation: set.meta.generation, ..Self::default() }, set.revision_label());
        for slot in state.slots(key, set) {
            status.held += u32::from(slot.pods.iter().any(|(_, pod)| pod.hold.is_some()));
            if slot.fit != Fit::Wanted {
                status.misscheduled += u32::from(!slot.pods.is_empty());
                continue;
            }
            let daemon = slot.daemon().map(|(_, pod)| pod);
            status.desired += 1;
            status.current += u32::from(!slot.pods.is_empty());
            status.ready += u32::from(daemon.is_some_and(|pod| pod.is_ready()));
            status.available += u32::from(slot.is_available());
            status.updated += u32::from(daemon.is_some_and(|pod| has_revision(pod, set, &revision)));
        }
        status
    }
}

impl Workload {
    /// The status of a daemon set, as it was noted last.
    #[must_use]
    pub fn noted_of_daemon_set(&self) -> DaemonSetStatus {
        match self.meta.noted.as_deref() {
            Some(Noted { status: Status::DaemonSet(status), .. }) => *status,
            _ => DaemonSetStatus::default(),
        }
    }
}
