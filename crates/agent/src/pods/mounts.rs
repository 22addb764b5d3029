//! Watches the mounts that one pod was given of volumes whose storage knows its clients.

use std::collections::BTreeMap;
use std::time::Duration;

use agent_core::{Failure, Input};
use domain::agent::{AssignedPod, AssignedVolume};
use domain::driver::{DriverInfo, REASON_FENCE_PENDING};
use domain::id::{Name, Uid, VolumeName};

use super::run_spec::failure;
use super::{blocking, group_of_volumes};
use crate::node_context::NodeContext;
use crate::volume::{self, VolumeError};

/// A dead mount is noticed within this time.
pub(super) const CHECK_PAUSE: Duration = Duration::from_secs(1);

/// The mounts that the core believes to be alive.
#[derive(Debug, Default)]
pub(super) struct Mounts(BTreeMap<VolumeName, Given>);

#[derive(Debug)]
struct Given {
    /// The name that the pod's mounts use.
    name: Name,
    client: Name,
    /// Whether the content was given to the pod's `fsGroup`.
    is_prepared: bool,
}

pub(super) fn has_clients(volume: &AssignedVolume) -> bool {
    DriverInfo::of(&volume.driver).has_clients
}

impl Mounts {
    /// Those that the ledger names for a pod of a former agent.
    pub(super) fn adopted(pod: &AssignedPod, has_started: bool) -> Self {
        let named = pod.volumes.iter().filter(|volume| volume.client != Name::default() && !pod.is_finished);
        let given = |volume: &AssignedVolume| Given {
            name: volume.name.clone(),
            client: volume.client.clone(),
            is_prepared: has_started,
        };
        Self(named.map(|volume| (volume.volume.clone(), given(volume))).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn note(&mut self, volume: &AssignedVolume, client: Name) {
        let is_prepared = self.0.get(&volume.volume).is_some_and(|given| given.is_prepared);
        self.0.insert(volume.volume.clone(), Given { name: volume.name.clone(), client, is_prepared });
    }

    /// Tells the core of each mount that has died, once.
    pub(super) async fn check(&mut self, context: &NodeContext, uid: Uid) {
        let mut lost = Vec::new();
        for (volume, given) in &self.0 {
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
            self.0.remove(&volume);
            context.send_input(Input::MountLost { uid, volume }).await;
        }
    }

    /// Refuses the start of a container unless each mount is alive, and is the one that the assignment names. Only then may the
    /// agent itself change the volume, for `fsGroup`.
    pub(super) async fn prepare(&mut self, context: &NodeContext, pod: &AssignedPod) -> Result<(), Failure> {
        self.check(context, pod.uid).await;
        for volume in pod.volumes.iter().filter(|volume| has_clients(volume)) {
            let Some(given) = self.0.get_mut(&volume.volume).filter(|given| given.client == volume.client) else {
                return Err(failure(REASON_FENCE_PENDING, format!("the mount of volume {} has died", volume.volume)));
            };
            if let Some(group) = group_of_volumes(context, pod).filter(|_| !given.is_prepared) {
                let (volumes, uid, volume) = (context.volumes.clone(), pod.uid, volume.clone());
                blocking(move || {
                    let content = volumes.published(uid, volume.name.as_str(), volume.handle.as_str())?;
                    let given = volume::give_to_group(&content, group);
                    given.map_err(VolumeError::io(volume.handle.as_str(), "giving fsGroup the content of"))
                })
                .await?;
            }
            given.is_prepared = true;
        }
        Ok(())
    }
}
