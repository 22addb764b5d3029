//! Events of Kubernetes, derived from the events of the log. They cost the log nothing, and last as long as a server keeps those.

use crate::pod::hold_message;
use api::convert::{DEFAULT_NAMESPACE, sentence};
use api::kinds::api_version_of;
use api::time::format_ms;
use domain::driver::REASON_VOLUME_PENDING;
use domain::id::{Key, Revision, Uid};
use domain::images::{CREATING, INVALID_NAME, PULL_BACK_OFF, PULL_FAILED, PULLED, PULLING};
use domain::job::{Step, Verdict};
use domain::object::{COMPLETED, CRASHING, INITIALIZING, PodStatus};
use domain::{AppliedBatch, Event, ObjectKind, revisions_of, uid_text};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

const NORMAL: &str = "Normal";
const WARNING: &str = "Warning";

/// An event of the log that Kubernetes would have an Event for.
#[derive(Clone, Debug)]
pub struct Notice {
    /// The name is that of the object with the revision.
    pub(crate) key: Key,
    pub(crate) revision: Revision,
    applied: Arc<AppliedBatch>,
    index: usize,
    /// The uid of the workload that creates a pod with this event.
    maker: Option<Uid>,
}

impl Notice {
    /// Those of a batch, in order.
    pub fn of(applied: &Arc<AppliedBatch>) -> impl Iterator<Item = Self> + '_ {
        let shown = revisions_of(&applied.batch).enumerate().filter(|(_, (_, event))| sort_of(event).is_some());
        let makers = makers_in(applied);
        shown.map(move |(index, (revision, event))| {
            let object = object_of(event).1;
            let namespace =
                if object.namespace.as_str().is_empty() { DEFAULT_NAMESPACE.into() } else { object.namespace };
            let key = Key { namespace, name: format!("{}.{:016x}", object.name, revision.0).into() };
            let maker = maker_of(event).and_then(|maker| *makers.get(&maker)?);
            Self { key, revision, applied: Arc::clone(applied), index, maker }
        })
    }

    /// The revision with which a name ends, if any. client-go ends the names of its Events with the time, whose first digit is not 0.
    #[must_use]
    pub fn revision_in(name: &str) -> Option<Revision> {
        let (_, number) = name.rsplit_once('.').filter(|(_, number)| number.len() == 16 && number.starts_with('0'))?;
        u64::from_str_radix(number, 16).ok().map(Revision)
    }

    /// The revision of its event.
    #[must_use]
    pub const fn revision(&self) -> Revision {
        self.revision
    }

    fn event(&self) -> &Event {
        &self.applied.batch.events[self.index]
    }

    /// The type and the reason.
    fn sort(&self) -> (&'static str, &str) {
        sort_of(self.event()).expect("invariant: only such events are notices")
    }

    /// The reporting component.
    fn source(&self) -> &str {
        match self.applied.batch.decided_by(self.index) {
            agent if agent.starts_with("agent/") => "agent",
            other => other,
        }
    }

    fn object_uid(&self) -> String {
        if let Event::ReplicaSetScaled { deployment_uid, .. } = self.event() {
            return uid_text(&self.applied.cluster, *deployment_uid);
        }
        if maker_of(self.event()).is_some() {
            return self.maker.map(|uid| uid_text(&self.applied.cluster, uid)).unwrap_or_default();
        }
        match self.event().object() {
            // As in Kubernetes; `kubectl describe node` asks for it.
            (ObjectKind::Node, node) => node.name.to_string(),
            _ => {
                let uid = self.applied.subjects.get(self.index).copied().flatten();
                uid.map(|uid| uid_text(&self.applied.cluster, uid)).unwrap_or_default()
            }
        }
    }

    /// A field that selectors know, in either version of the kind.
    pub(crate) fn field(&self, name: &str) -> String {
        let (kind, object) = object_of(self.event());
        match name.split_once('.').map_or(name, |(_, of_object)| of_object) {
            "kind" => kind.to_string(),
            "namespace" => object.namespace.to_string(),
            "name" => object.name.to_string(),
            "uid" => self.object_uid(),
            "apiVersion" => api_version_of(kind).unwrap_or_default().to_owned(),
            "type" => self.sort().0.to_owned(),
            "reason" => self.sort().1.to_owned(),
            "source" | "reportingComponent" | "reportingController" => self.source().to_owned(),
            _ => String::new(),
        }
    }

    /// The Event of the core group, or of `events.k8s.io`.
    pub(crate) fn to_json(&self, is_core: bool) -> Value {
        let (time, (sort, reason), source) = (format_ms(self.applied.batch.at_ms), self.sort(), self.source());
        let fields = ["apiVersion", "kind", "namespace", "name", "uid"].map(|name| (name, self.field(name)));
        let object: Value = fields.into_iter().filter(|(_, value)| !value.is_empty()).collect();
        let message = match self.event() {
            Event::PodHeld { pod, node, .. } => hold_message(pod, node),
            event => sentence(event),
        };
        let uid = uid_text(&format!("{}/events", self.applied.cluster).into(), Uid(self.revision.0));
        let metadata = json!({"namespace": self.key.namespace.as_str(), "name": self.key.name.as_str(), "uid": uid,
            "creationTimestamp": time});
        let mut event = json!({"metadata": metadata, "involvedObject": object, "type": sort, "reason": reason, "message": message,
            "source": {"component": source}, "reportingComponent": source, "firstTimestamp": time, "lastTimestamp": time, "count": 1});
        if !is_core {
            let at_ms = self.applied.batch.at_ms;
            event["eventTime"] =
                format_ms(at_ms - at_ms % 1_000).replace('Z', &format!(".{:03}000Z", at_ms % 1_000)).into();
        }
        crate::posted::convert(&mut event, is_core);
        event
    }
}

/// The object of an Event. People look for the steps of a rollout at its deployment, and for new pods at their workload.
fn object_of(event: &Event) -> (ObjectKind, Key) {
    match event {
        Event::ReplicaSetScaled { set, deployment, .. } => {
            (ObjectKind::Deployment, Key { name: deployment.clone(), ..set.clone() })
        }
        _ => maker_of(event).unwrap_or_else(|| event.object()),
    }
}

/// The workload that creates a pod with this event.
fn maker_of(event: &Event) -> Option<(ObjectKind, Key)> {
    let (kind, namespace, name) = match event {
        Event::PodCreated { set, .. } => (ObjectKind::StatefulSet, &set.namespace, &set.name),
        Event::OwnedPodCreated { pod, owner } => (ObjectKind::ReplicaSet, &pod.namespace, owner),
        Event::DaemonPodCreated { pod, owner, .. } => (ObjectKind::DaemonSet, &pod.namespace, owner),
        Event::JobPodCreated { pod, job, .. } => (ObjectKind::Job, &pod.namespace, job),
        _ => return None,
    };
    Some((kind, Key { namespace: namespace.clone(), name: name.clone() }))
}

/// The workloads that create pods in a batch. The batch has their uids, because it notes their new counts.
fn makers_in(applied: &AppliedBatch) -> BTreeMap<(ObjectKind, Key), Option<Uid>> {
    let events = &applied.batch.events;
    let mut makers: BTreeMap<_, _> = events.iter().filter_map(maker_of).map(|maker| (maker, None)).collect();
    if !makers.is_empty() {
        for (event, subject) in events.iter().zip(&applied.subjects) {
            if let Some(uid @ None) = makers.get_mut(&event.object()) {
                *uid = *subject;
            }
        }
    }
    makers
}

/// The type and the reason of an event, if it is shown.
fn sort_of(event: &Event) -> Option<(&'static str, &str)> {
    Some(match event {
        Event::PodCreated { .. }
        | Event::OwnedPodCreated { .. }
        | Event::DaemonPodCreated { .. }
        | Event::JobPodCreated { .. } => (NORMAL, "SuccessfulCreate"),
        Event::PodBound { .. } => (NORMAL, "Scheduled"),
        Event::PodUnplaced { .. } => (WARNING, "FailedScheduling"),
        Event::PodReported { status, .. } => sort_of_report(status)?,
        Event::PodDeletionRequested { .. } => (NORMAL, "Killing"),
        Event::PodHeld { .. } => (WARNING, "Held"),
        Event::PodResumed { .. } => (NORMAL, "Resumed"),
        Event::PodRemoved { cause, .. } | Event::PodEnded { cause, .. } if cause.is_assertion() => (WARNING, "GivenUp"),
        Event::PodRemoved { .. } | Event::PodEnded { .. } => (NORMAL, "Removed"),
        Event::PodDiscounted { .. } => (NORMAL, "StartedBeside"),
        Event::PodNoticed { notice, .. } => (WARNING, notice.reason()),
        Event::RunAdvanced { step, .. } => match step {
            Step::Suspended => (NORMAL, "Suspended"),
            Step::PodFailed { .. } => (WARNING, "PodFailed"),
            Step::Finished { verdict: Verdict::CompletionsReached } => (NORMAL, "Completed"),
            Step::Finished { verdict } => (WARNING, verdict.as_str()),
            Step::Scheduled { .. } => (NORMAL, "SuccessfulCreate"),
            Step::Skipped { .. } => (WARNING, "MissSchedule"),
            _ => return None,
        },
        Event::SetScaled { .. } => (NORMAL, "Scaled"),
        Event::ReplicaSetScaled { .. } => (NORMAL, "ScalingReplicaSet"),
        Event::RevisionTargeted { .. } => (NORMAL, "RolloutStarted"),
        Event::RolloutCompleted { .. } => (NORMAL, "RolloutCompleted"),
        Event::ClaimBound { .. } => (NORMAL, "Bound"),
        Event::ClaimLost { .. } => (WARNING, "ClaimLost"),
        Event::VolumeAttached { .. } => (NORMAL, "Attached"),
        Event::AttachmentReleased { .. } => (NORMAL, "Detached"),
        Event::ClientFenced { .. } => (NORMAL, "Fenced"),
        Event::VolumeGrown { .. } => (NORMAL, "FileSystemResizeSuccessful"),
        Event::NodeRegistered { .. } => (NORMAL, "RegisteredNode"),
        Event::NodeUnreachable { .. } => (WARNING, "NodeNotReady"),
        Event::NodeStalled { .. } => (WARNING, domain::object::Stall::CONDITION),
        Event::NodeReturned { .. } | Event::NodeStallEnded { .. } => (NORMAL, "NodeReady"),
        Event::NodeCordoned { .. } => (NORMAL, "NodeNotSchedulable"),
        Event::NodeUncordoned { .. } => (NORMAL, "NodeSchedulable"),
        Event::NodeShutdownBegan { .. } => (NORMAL, "Shutdown"),
        Event::NodeRemoved { .. } => (NORMAL, "RemovingNode"),
        _ => return None,
    })
}

fn sort_of_report(status: &PodStatus) -> Option<(&'static str, &str)> {
    match status.reason.as_str() {
        _ if status.is_crashing() => Some((WARNING, "BackOff")),
        _ if status.is_ready => Some((NORMAL, "Started")),
        "" if status.message.as_str().is_empty() => None,
        "" => Some((WARNING, "Unhealthy")),
        INITIALIZING | CREATING => None,
        reason @ (PULLING | PULLED | REASON_VOLUME_PENDING) => Some((NORMAL, reason)),
        PULL_FAILED => Some((WARNING, "Failed")),
        PULL_BACK_OFF => Some((NORMAL, "BackOff")),
        INVALID_NAME => Some((WARNING, "InspectFailed")),
        CRASHING => Some((WARNING, "BackOff")),
        COMPLETED => Some((NORMAL, COMPLETED)),
        reason => Some((WARNING, reason)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_for_a_volume_is_a_warning_only_after_an_error() {
        for (reason, sort) in [("WaitingForVolume", NORMAL), ("FailedAttachVolume", WARNING), ("FailedMount", WARNING)]
        {
            let status = PodStatus { reason: reason.into(), ..PodStatus::default() };
            assert_eq!(sort_of_report(&status), Some((sort, reason)));
        }
    }
}
