//! Watches the mounts that one pod was given of volumes whose storage knows its clients.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use agent_core::{Failure, Input};
use domain::agent::{AssignedPod, AssignedVolume};
use domain::driver::{REASON_FENCE_PENDING, REASON_NOT_CLEANED};
use domain::id::{Name, Uid, VolumeName};
use tokio::task::JoinHandle;

use super::blocking;
use super::claims::{group_of_volumes, group_policy, is_written};
use super::run_spec::failure;
use crate::node_context::NodeContext;
use crate::volume::{self, VolumeError};

/// A dead mount is noticed within this time.
pub(super) const CHECK_PAUSE: Duration = Duration::from_secs(1);
/// A killed process that is still there after this time waits for something.
const KILL_WITHIN: Duration = Duration::from_secs(5);
/// One start waits so long for a mount to answer, and for `fsGroup`. The pod's other actions wait meanwhile.
const PREPARE_WITHIN: Duration = Duration::from_secs(20);

/// The mounts that the core believes to be alive.
#[derive(Debug, Default)]
pub(super) struct Mounts {
    given: BTreeMap<VolumeName, Given>,
    /// When the container that was last asked to stop should have ended.
    stop_due_at: Option<Instant>,
}

#[derive(Debug)]
struct Given {
    /// The name that the pod's mounts use.
    name: Name,
    client: Name,
    /// Whether the content was given to the pod's `fsGroup`.
    is_prepared: bool,
    /// The work of that, or the look into the mount, if a start has not waited for its end.
    preparing: Option<JoinHandle<Result<(), Failure>>>,
}

impl Mounts {
    /// Those that the ledger names for a pod of a former agent.
    pub(super) fn adopted(pod: &AssignedPod, has_started: bool) -> Self {
        let named = pod.volumes.iter().filter(|volume| volume.client != Name::default() && !pod.is_finished);
        let given = |volume: &AssignedVolume| Given {
            name: volume.name.clone(),
            client: volume.client.clone(),
            is_prepared: has_started,
            preparing: None,
        };
        Self { given: named.map(|volume| (volume.volume.clone(), given(volume))).collect(), stop_due_at: None }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.given.is_empty()
    }

    pub(super) fn note(&mut self, volume: &AssignedVolume, client: Name) {
        let is_prepared = self.given.get(&volume.volume).is_some_and(|given| given.is_prepared);
        self.given
            .insert(volume.volume.clone(), Given { name: volume.name.clone(), client, is_prepared, preparing: None });
    }

    pub(super) fn note_stop(&mut self, grace: Duration) {
        self.stop_due_at = Instant::now().checked_add(grace.saturating_add(KILL_WITHIN));
    }

    /// The likely reason why a container is still there long after it was killed: no signal ends a wait for such a mount.
    pub(super) fn overdue(&self) -> Option<Failure> {
        self.stop_due_at.filter(|at| *at <= Instant::now())?;
        let volumes = self.given.keys().map(VolumeName::as_str).collect::<Vec<_>>().join(", ");
        Some(failure(
            REASON_NOT_CLEANED,
            format!("a killed process does not end; it may be waiting for Ceph, in volume {volumes}"),
        ))
    }

    /// Tells the core of each mount that has died, once.
    pub(super) async fn check(&mut self, context: &NodeContext, uid: Uid) {
        let mut lost = Vec::new();
        for (volume, given) in &self.given {
            let (volumes, name, handle) = (context.volumes.clone(), given.name.clone(), volume.to_string());
            let found = move || {
                volumes.client_of(uid, name.as_str()).map_err(VolumeError::io(&handle, "checking the mount of"))
            };
            match blocking(found).await {
                Ok(client) if client.as_deref() == Some(given.client.as_str()) => {}
                Ok(_) => lost.push(volume.clone()),
                Err(failure) => tracing::warn!(pod = %uid, reason = failure.message, "checking a mount"),
            }
        }
        for volume in lost {
            tracing::warn!(pod = %uid, %volume, "the mount of a volume has died");
            self.given.remove(&volume);
            context.send_input(Input::MountLost { uid, volume }).await;
        }
    }

    /// Refuses the start of a container unless each mount is alive and answers, and is the one that the assignment names. Only then may the
    /// agent itself change the volume, for `fsGroup`.
    pub(super) async fn prepare(&mut self, context: &NodeContext, pod: &AssignedPod) -> Result<(), Failure> {
        self.stop_due_at = None;
        self.check(context, pod.uid).await;
        for volume in pod.volumes.iter().filter(|volume| volume.has_clients()) {
            let Some(given) = self.given.get_mut(&volume.volume).filter(|given| given.client == volume.client) else {
                return Err(failure(REASON_FENCE_PENDING, format!("the mount of volume {} has died", volume.volume)));
            };
            let group = group_of_volumes(context, pod).filter(|_| !given.is_prepared && is_written(pod, volume));
            let policy = group_policy(context, pod, volume);
            let (volumes, uid, own) = (context.volumes.clone(), pod.uid, volume.clone());
            let prepare = move || {
                let content = volumes.published(uid, own.name.as_str(), own.handle.as_str())?;
                let (done, doing) = match group {
                    Some(group) => {
                        (volume::give_to_group(&content, group, policy).map(drop), "giving fsGroup the content of")
                    }
                    None => (std::fs::metadata(&content).map(drop), "looking into"),
                };
                done.map_err(VolumeError::io(own.handle.as_str(), doing))
            };
            let preparing = given.preparing.get_or_insert_with(|| tokio::spawn(blocking(prepare)));
            let slow = |_| {
                let message = match group {
                    Some(_) => format!("fsGroup is still being given the content of volume {}", volume.volume),
                    None => {
                        format!("the mount of volume {} does not answer; it may be waiting for Ceph", volume.volume)
                    }
                };
                failure("VolumeFailed", message)
            };
            let prepared = tokio::time::timeout(PREPARE_WITHIN, preparing).await.map_err(slow)?;
            given.preparing = None;
            prepared.map_err(|error| failure("VolumeFailed", error.to_string()))??;
            given.is_prepared = true;
        }
        Ok(())
    }
}
