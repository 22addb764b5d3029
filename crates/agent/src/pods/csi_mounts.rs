//! The volumes of CSI drivers that one pod has. The calls run in tasks of their own, so a driver that hangs delays neither the probes of
//! the pod nor the end of its containers. No call is cancelled: the driver would go on with it beside the next one.
//!
//! A reader that joins a writer shares its mount, which stays writable until the node's last pod has ended.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use agent_core::{Failure, Input};
use container_runtime::files;
use domain::agent::AssignedPod;
use domain::driver::REASON_NOT_MOUNTED;
use domain::id::{Uid, VolumeName};
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared, join_all};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::clean_failures::CleanFailures;
use super::run_spec::failure;
use super::{CLEAN_PAUSE, PodAction};
use crate::csi::{CsiError, CsiVolumes, Publication};
use crate::layout;
use crate::node_context::NodeContext;

/// After this time, the status of a pod names the call that it waits for, and a killed pod waits no longer.
const PATIENCE: Duration = Duration::from_secs(5);
/// The time in which a driver that works can unmount in order, although the pod was force-deleted.
const DRIVER_HEAD_START: Duration = Duration::from_secs(2);

/// Announces later actions of a pod to an earlier one that waits for a CSI driver.
#[derive(Clone, Debug, Default)]
pub(super) struct Urgency {
    forced: CancellationToken,
    killed: CancellationToken,
}

impl Urgency {
    pub(super) fn note(&self, action: &PodAction) {
        if matches!(action, PodAction::Kill) {
            self.killed.cancel();
        }
        if matches!(action, PodAction::Kill | PodAction::ForceUnmount) {
            self.forced.cancel();
        }
    }
}

/// An attempt to mount a volume. Its result is the size, or a sentence.
type Attempt = Shared<BoxFuture<'static, Result<u64, String>>>;

/// The last attempt for each volume.
#[derive(Debug, Default)]
pub(super) struct CsiMounts(BTreeMap<VolumeName, Attempt>);

impl CsiMounts {
    /// Mounts or enlarges a volume. The future sends the core the result, or a failure if there is none yet.
    pub(super) fn attach(
        &mut self,
        context: &Arc<NodeContext>,
        wanted: Publication,
    ) -> impl Future<Output = ()> + use<> {
        let attempt = self.attempt(context, &wanted);
        let context = Arc::clone(context);
        async move {
            let result = match timeout(PATIENCE, attempt).await {
                Ok(Ok(size_bytes)) if size_bytes == 0 || size_bytes >= wanted.volume.capacity_bytes => Ok(size_bytes),
                Ok(Err(message)) => Err(failure(REASON_NOT_MOUNTED, message)),
                // An attempt may have begun before the volume got its present size.
                Ok(Ok(_)) | Err(_) => Err(failure(REASON_NOT_MOUNTED, context.csi.describe_mount(&wanted))),
            };
            context.send_input(Input::AttachDone { uid: wanted.pod.uid, volume: wanted.volume.volume, result }).await;
        }
    }

    /// Prepares the start of a container, and refuses it while a volume is not mounted. A lost mount is made again.
    pub(super) async fn check(&mut self, context: &NodeContext, pod: &Arc<AssignedPod>) -> Result<(), Failure> {
        for wanted in pod.volumes.iter().filter_map(|volume| Publication::new(pod, volume)) {
            // The attempt reports an error of this check.
            if !context.csi.is_published(&wanted).unwrap_or(false) {
                let result = timeout(PATIENCE, self.attempt(context, &wanted)).await;
                let result = result.unwrap_or_else(|_| Err(context.csi.describe_mount(&wanted)));
                result.map_err(|message| failure(REASON_NOT_MOUNTED, message))?;
                // The result may be that of an attempt from before the mount was lost.
                if !context.csi.is_published(&wanted).unwrap_or(false) {
                    return Err(failure(REASON_NOT_MOUNTED, context.csi.describe_mount(&wanted)));
                }
            }
            link(context, &wanted)?;
        }
        Ok(())
    }

    /// The attempt whose result has not been read yet, or else a new one.
    fn attempt(&mut self, context: &NodeContext, wanted: &Publication) -> Attempt {
        let name = wanted.volume.volume.clone();
        if let Some(unread) = self.0.get(&name).filter(|attempt| attempt.peek().is_none()) {
            return unread.clone();
        }
        let former_error = self.0.get(&name).and_then(|attempt| attempt.peek()?.clone().err());
        let csi = Arc::clone(&context.csi);
        let wanted = wanted.clone();
        // Otherwise any pod with a host path could listen in place of a former driver, and receive its secrets.
        let is_allowed = context.allows_privileged;
        let task = tokio::spawn(async move {
            let result = if is_allowed { csi.mount(&wanted).await } else { Err(CsiError::NotAllowed) };
            let result = result.map_err(|error| CsiVolumes::describe_failure(&wanted, &error));
            match &result {
                Ok(_) => tracing::info!(pod = %wanted.pod.pod, volume = %wanted.volume.volume, "attached"),
                Err(reason) if former_error.as_ref() == Some(reason) => {}
                Err(reason) => tracing::warn!(pod = %wanted.pod.pod, reason, "attaching"),
            }
            result
        });
        let attempt = task.map(|ended| ended.unwrap_or_else(|error| Err(error.to_string()))).boxed().shared();
        self.0.insert(name, attempt.clone());
        attempt
    }

    /// Unmounts the volumes of a pod without processes, however long that takes. After a force-delete or a kill, the agent does it
    /// itself, and leaves the calls of the driver to [`CsiVolumes::sweep`].
    pub(super) async fn unmount(&mut self, context: &NodeContext, uid: Uid, urgency: &Urgency) {
        let mut failures = CleanFailures::new(context, uid);
        let forced = async {
            sleep(DRIVER_HEAD_START).await;
            urgency.forced.cancelled().await;
        };
        let is_done = tokio::select! {
            biased;
            is_done = self.unmount_with_drivers(context, uid, urgency, &mut failures) => is_done,
            () = forced => false,
        };
        if is_done {
            return;
        }
        // No pod starts before a killed one is gone, and an exit has released its volumes already.
        let killed = async {
            urgency.killed.cancelled().await;
            sleep(PATIENCE).await;
        };
        tokio::select! {
            () = unmount_by_force(context, uid, &mut failures) => {}
            () = killed => tracing::warn!(pod = %uid, "a volume of a killed pod may still be mounted"),
        }
    }

    /// Returns `false` if it has given up, which it does at the first failure of a forced unmount.
    async fn unmount_with_drivers(
        &mut self,
        context: &NodeContext,
        uid: Uid,
        urgency: &Urgency,
        failures: &mut CleanFailures<'_>,
    ) -> bool {
        let mut mounting = std::mem::take(&mut self.0);
        while !mounting.is_empty() || context.csi.is_used_by(uid) {
            let csi = Arc::clone(&context.csi);
            let earlier = join_all(std::mem::take(&mut mounting).into_values());
            let work = async move {
                earlier.await;
                csi.unmount_all(uid).await
            };
            if try_unmount(work, || context.csi.describe_unmount(uid), failures).await {
                break;
            }
            if timeout(CLEAN_PAUSE, urgency.forced.cancelled()).await.is_ok() {
                return false;
            }
        }
        true
    }
}

async fn unmount_by_force(context: &NodeContext, uid: Uid, failures: &mut CleanFailures<'_>) {
    loop {
        let csi = Arc::clone(&context.csi);
        let work = async move { csi.unmount_all_by_force(uid).await };
        if try_unmount(work, || "the kernel has not finished unmounting its volumes".to_owned(), failures).await {
            return;
        }
        sleep(CLEAN_PAUSE).await;
    }
}

/// Runs an attempt in a task that outlives this future, and reports its delay or its failure. Returns whether it has succeeded.
async fn try_unmount(
    work: impl Future<Output = Result<(), String>> + Send + 'static,
    describe_delay: impl Fn() -> String,
    failures: &mut CleanFailures<'_>,
) -> bool {
    let mut task = tokio::spawn(work);
    let result = loop {
        match timeout(PATIENCE, &mut task).await {
            Ok(ended) => break ended.unwrap_or_else(|error| Err(error.to_string())),
            Err(_) => failures.report(describe_delay()).await,
        }
    };
    let Err(message) = result else { return true };
    failures.report(message).await;
    false
}

/// Makes a mounted volume known under the name that the mounts of the pod use.
fn link(context: &NodeContext, wanted: &Publication) -> Result<(), Failure> {
    let pod_dir = layout::pod_dir(&context.data_dir, wanted.pod.uid);
    let linked = files::link(&context.csi.content(wanted), &layout::volume_link(&pod_dir, wanted.volume.name.as_str()));
    linked.map_err(|error| failure(REASON_NOT_MOUNTED, format!("linking volume {}: {error}", wanted.volume.volume)))
}
