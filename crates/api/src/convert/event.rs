//! How events are shown: one sentence each, and their fields.

use super::check::time_limit;
use super::meta::spoken;
use super::pod::address_text;
use crate::quantity::format_bytes;
use crate::v1;
use codec::Variants as _;
use domain::event::{Batch, Event, RemovalCause, USER, Witness};
use domain::id::{Name, RequestId, Revision, Uid};
use domain::job::{Step, Verdict};
use domain::object::PodStatus;
use domain::{revisions_of, uid_text};
use std::collections::BTreeMap;

/// The value of `by` for a removal that a user answers for.
const ASSERTION: &str = "assertion";

/// Converts the selected events of a batch; `is_wanted` gets the caller of each, too. `subjects` are the UIDs of the objects that its events are about.
#[must_use]
pub fn events_to_wire(
    cluster: &Name,
    batch: &Batch,
    subjects: &[Option<Uid>],
    is_wanted: impl Fn(Revision, &Event, &str) -> bool,
) -> Vec<v1::Event> {
    let to_wire = |(index, (revision, event))| {
        let actor = batch.decided_by(index);
        let mut shown = v1::Event {
            at_ms: batch.at_ms,
            actor: actor.to_owned(),
            caller: batch.called_by(index).to_owned(),
            request_id: batch.request.as_ref().map_or("", RequestId::name).to_owned(),
            uid: subjects.get(index).copied().flatten().map(|uid| uid_text(cluster, uid)).unwrap_or_default(),
            ..event_to_wire(revision, event)
        };
        // Below event level 6, only the actor shows that no agent has reported a restart.
        if actor == USER && names_agent_as_witness(event) {
            shown.message.push_str("; a user confirmed the restart");
            shown.details.insert("by".to_owned(), ASSERTION.to_owned());
        }
        shown
    };
    let wanted = revisions_of(batch)
        .enumerate()
        .filter(|(index, (revision, event))| is_wanted(*revision, event, batch.called_by(*index)));
    wanted.map(to_wire).collect()
}

const fn names_agent_as_witness(event: &Event) -> bool {
    matches!(
        event,
        Event::PodRemoved { cause: RemovalCause::NodeRestarted { witness: Witness::Agent, .. }, .. }
            | Event::PodEnded { cause: RemovalCause::NodeRestarted { witness: Witness::Agent, .. }, .. }
            | Event::AttachmentReleased { cause: RemovalCause::NodeRestarted { witness: Witness::Agent, .. }, .. }
    )
}

/// Converts an event, without its time, its actor and the identity of its object.
fn event_to_wire(revision: Revision, event: &Event) -> v1::Event {
    let (kind, key) = event.object();
    v1::Event {
        revision: revision.0,
        r#type: event.variant_name().to_owned(),
        kind: kind.as_str().to_owned(),
        namespace: key.namespace.to_string(),
        name: key.name.to_string(),
        message: sentence(event),
        details: details(event),
        ..v1::Event::default()
    }
}

/// An event in one sentence.
#[must_use]
#[allow(clippy::too_many_lines, reason = "a table")]
pub fn sentence(event: &Event) -> String {
    let (kind, key) = event.object();
    let name = spoken(&key);
    match event {
        Event::ClusterFormed { .. } => format!("cluster {name} began"),
        Event::EventLevelRaised { .. }
        | Event::ServersFounded { .. }
        | Event::ServerAdded { .. }
        | Event::ServerPromoted { .. }
        | Event::ServerAddressed { .. }
        | Event::ServerNamed { .. }
        | Event::ClusterIdentified { .. }
        | Event::RulesChanged { .. }
        | Event::ServerRemoved { .. } => server_sentence(&name, event),
        Event::AuthorityAdded { .. }
        | Event::AuthorityRemoved { .. }
        | Event::TokenCreated { .. }
        | Event::TokenRevoked { .. }
        | Event::TokenUsed { .. }
        | Event::TokenForgotten { .. }
        | Event::TokensRequired => access_sentence(&name, event),
        Event::SetCreated { .. }
        | Event::SetUpdated { .. }
        | Event::SetScaled { .. }
        | Event::SetRemoved { .. }
        | Event::RevisionTargeted { .. }
        | Event::RolloutCompleted { .. }
        | Event::RevisionOrphaned { .. }
        | Event::RevisionAdopted { .. }
        | Event::RevisionForgotten { .. } => set_sentence(&name, event),

        Event::PodCreated { .. }
        | Event::BarePodCreated { .. }
        | Event::OwnedPodCreated { .. }
        | Event::JobPodCreated { .. }
        | Event::DaemonPodCreated { .. }
        | Event::PodDismissed { .. }
        | Event::PodReleased { .. }
        | Event::PodDiscounted { .. }
        | Event::PodPlaceKept { .. }
        | Event::PodPlaceTaken { .. }
        | Event::PodNoticed { .. }
        | Event::PodBound { .. }
        | Event::PodUnplaced { .. }
        | Event::PodReported { .. }
        | Event::PodBecameAvailable { .. }
        | Event::PodBecameUnavailable { .. }
        | Event::PodDeletionRequested { .. }
        | Event::PodRemoved { .. }
        | Event::PodHeld { .. }
        | Event::PodResumed { .. }
        | Event::PodOrphaned { .. }
        | Event::PodAdopted { .. }
        | Event::PodMarked { .. }
        | Event::PodFinalizersChanged { .. }
        | Event::PodTolerationsChanged { .. }
        | Event::PodGatesChanged { .. }
        | Event::PodEnded { .. } => pod_sentence(&name, event),

        Event::ClaimCreated { .. }
        | Event::ClaimUpdated { .. }
        | Event::ClaimBound { .. }
        | Event::ClaimDeletionRequested { .. }
        | Event::ClaimRemoved { .. }
        | Event::ClaimLost { .. }
        | Event::ClaimFinalizersChanged { .. }
        | Event::VolumeCreated { .. }
        | Event::VolumeUpdated { .. }
        | Event::VolumeGrowthBegan { .. }
        | Event::VolumeGrown { .. }
        | Event::VolumeStorageKept { .. }
        | Event::VolumeReleased { .. }
        | Event::VolumeDeletionRequested { .. }
        | Event::VolumeRemoved { .. }
        | Event::AttachmentRequested { .. }
        | Event::VolumeAttached { .. }
        | Event::AttachmentReleased { .. }
        | Event::ClientMounted { .. }
        | Event::ClientFenced { .. }
        | Event::ClientGivenUp { .. }
        | Event::ClientEnded { .. }
        | Event::ClientRemoved { .. }
        | Event::ClassApplied { .. }
        | Event::ClassRemoved { .. } => storage_sentence(&name, event),

        Event::RollCallBegan { .. } => {
            "the cluster continues from older data: no pod is started before the nodes have said which pods run"
                .to_owned()
        }
        Event::NodeAnswered { .. } => format!("node {name} has said which pods it runs"),
        Event::RollCallEnded { is_asserted: false } => "the roll call is complete: pods are started again".to_owned(),
        Event::RollCallEnded { is_asserted: true } => {
            "a user ended the roll call, and asserts that no unknown pod runs".to_owned()
        }

        Event::WorkloadApplied { .. }
        | Event::WorkloadAnnotated { .. }
        | Event::ReplicaSetScaled { .. }
        | Event::RunAdvanced { .. }
        | Event::WorkloadRemoved { .. }
        | Event::StoredApplied { .. }
        | Event::StoredRemoved { .. }
        | Event::OwnersChanged { .. }
        | Event::FinalizersChanged { .. }
        | Event::DeletionRequested { .. }
        | Event::DetailsChanged { .. }
        | Event::NamespaceApplied { .. }
        | Event::NamespaceRemoved { .. }
        | Event::BuiltInApplied { .. }
        | Event::AccountCreated { .. } => object_sentence(&format!("{} {name}", kind.word()), event),

        Event::NamespaceCreated { .. } => format!("namespace {name} was created"),
        Event::StatusNoted { status, .. } => format!("the status of {} {name} has changed", status.kind()),
        Event::ServiceApplied { .. } => format!("service {name} was made or changed"),
        Event::ServiceRemoved { .. } => format!("service {name} is gone"),
        Event::BudgetApplied { .. } => format!("disruption budget {name} was made or changed"),
        Event::BudgetRemoved { .. } => format!("disruption budget {name} is gone"),
        // The message does not show the content, because it may be secret.
        Event::ConfigApplied { kind, .. } => format!("{} {name} was made or changed", kind.word()),
        Event::ConfigRemoved { kind, .. } => format!("{} {name} is gone", kind.word()),

        Event::NodeRegistered { .. }
        | Event::NodeUpdated { .. }
        | Event::NodeUnreachable { .. }
        | Event::NodeReturned { .. }
        | Event::LeftoversEnded { .. }
        | Event::NodeCordoned { .. }
        | Event::NodeUncordoned { .. }
        | Event::NodeShutdownBegan { .. }
        | Event::NodeShutdownEnded { .. }
        | Event::NodeStalled { .. }
        | Event::NodeStallEnded { .. }
        | Event::NodeSilent { .. }
        | Event::NodeSilenceEnded { .. }
        | Event::NodeMarked { .. }
        | Event::NodeTainted { .. }
        | Event::NodeRemoved { .. } => node_sentence(&name, event),
    }
}

fn set_sentence(name: &str, event: &Event) -> String {
    match event {
        Event::SetCreated { spec, .. } => format!("set {name} was created with {} replicas", spec.replicas),
        Event::SetUpdated { .. } => format!("set {name} was changed"),
        Event::SetScaled { replicas, .. } => format!("set {name} was scaled to {replicas} replicas"),
        Event::SetRemoved { .. } => format!("set {name} was deleted"),
        Event::RevisionTargeted { revision, number, .. } => {
            format!("set {name} began the rollout of revision {revision}, number {number}")
        }
        Event::RolloutCompleted { revision, .. } => format!("every pod of set {name} is at revision {revision}"),
        Event::RevisionForgotten { revision, .. } => {
            format!("the unused revision {revision} of set {name} was removed")
        }
        Event::RevisionOrphaned { revision, .. } => format!("revision {revision} lost its set {name} and stays"),
        Event::RevisionAdopted { revision, number, .. } => {
            format!("set {name} adopted revision {revision}, number {number}")
        }
        _ => unreachable!("sentence sends only events of sets here"),
    }
}

fn pod_sentence(name: &str, event: &Event) -> String {
    match event {
        Event::BarePodCreated { .. } => format!("pod {name} was created without a set"),
        Event::OwnedPodCreated { owner, .. } => format!("pod {name} was created by replicaset {owner}"),
        Event::JobPodCreated { job, .. } => format!("pod {name} was created by job {job}"),
        Event::DaemonPodCreated { owner, node, .. } => {
            format!("pod {name} was created by daemonset {owner} for node {node}")
        }
        Event::PodDismissed { .. } => {
            format!("the job of pod {name} needs it no more, and will not count it as failed")
        }
        Event::PodReleased { .. } => format!("pod {name} has finished, and its node keeps only its logs"),
        Event::PodDiscounted { .. } => {
            format!("pod {name} stays held, and has no claims: its replicaset starts another pod beside it")
        }
        Event::PodPlaceKept { .. } => {
            format!("pod {name} ends with the boot of its node, and keeps its place for a successor")
        }
        Event::PodPlaceTaken { .. } => format!("pod {name} takes the place of a pod that a reboot has ended"),
        Event::PodNoticed { notice, .. } => notice.sentence(format_args!("pod {name}")),
        Event::PodCreated { revision, .. } => format!("pod {name} was created at revision {revision}"),
        Event::PodBound { node, address, .. } => {
            format!("pod {name} was assigned to node {node} with the address {}", address_text(*address))
        }
        Event::PodUnplaced { why, .. } => format!("pod {name} cannot be scheduled: {why}"),
        Event::PodReported { status, .. } => report_sentence(name, status),
        Event::PodBecameAvailable { .. } => format!("pod {name} has been ready long enough to count as available"),
        Event::PodBecameUnavailable { .. } => {
            format!("pod {name} does not count as available any more: its set now requires a longer ready time")
        }
        Event::PodDeletionRequested { grace_ms, is_forced, .. } => {
            let by_force = if *is_forced { " by force" } else { "" };
            format!("pod {name} must stop{by_force} {}", time_limit(*grace_ms))
        }
        Event::PodRemoved { cause, .. } => format!("pod {name} was removed: {}", cause_sentence(cause)),
        Event::PodHeld { node, .. } => {
            format!("pod {name} is held: node {node} is unreachable, and the pod is not replaced until its hold ends")
        }
        Event::PodResumed { .. } => format!("pod {name} is not held any more: its node is back with the same boot"),
        Event::PodOrphaned { .. } => format!("pod {name} lost its set and keeps running"),
        Event::PodAdopted { revision, .. } => format!("pod {name} was adopted by its set at revision {revision}"),
        Event::PodGatesChanged { open, .. } if open.is_empty() => {
            format!("the readiness gates of pod {name} are closed")
        }
        Event::PodGatesChanged { open, .. } => {
            format!("these readiness gates of pod {name} are open: {}", gates_text(open))
        }
        Event::PodTolerationsChanged { .. } => format!("the tolerations of pod {name} were changed"),
        Event::PodMarked { .. } => format!("the labels or annotations of pod {name} were changed"),
        Event::PodFinalizersChanged { finalizers, .. } => {
            format!("the finalizers of pod {name} were changed to: {}", finalizers_text(finalizers))
        }
        Event::PodEnded { cause, .. } => {
            format!("pod {name} has ended, but its finalizers keep the object: {}", cause_sentence(cause))
        }
        _ => unreachable!("sentence sends only events of pods here"),
    }
}

fn storage_sentence(name: &str, event: &Event) -> String {
    match event {
        Event::ClaimCreated { .. } => format!("claim {name} was created"),
        Event::ClaimUpdated { .. } => format!("claim {name} was changed"),
        Event::ClaimBound { volume, .. } => format!("claim {name} is bound to volume {volume}"),
        Event::ClaimDeletionRequested { .. } => format!("claim {name} will be deleted when no pod uses it"),
        Event::ClaimRemoved { .. } => format!("claim {name} was deleted"),
        Event::ClaimFinalizersChanged { finalizers, .. } => {
            format!("the finalizers of claim {name} were changed to: {}", finalizers_text(finalizers))
        }
        Event::ClaimLost { .. } => format!("claim {name} lost its volume"),

        Event::VolumeCreated { .. } => format!("volume {name} was created"),
        Event::VolumeUpdated { .. } => format!("volume {name} was changed"),
        Event::VolumeGrowthBegan { from_bytes, .. } => {
            format!("the file system of volume {name} starts to grow from {}", format_bytes(*from_bytes))
        }
        Event::VolumeStorageKept { .. } => format!("volume {name} keeps its storage for the next claim"),
        Event::VolumeGrown { .. } => format!("the file system of volume {name} has grown"),
        Event::VolumeReleased { .. } => format!("volume {name} is released: its claim was deleted"),
        Event::VolumeDeletionRequested { .. } => format!("the storage of volume {name} will be removed"),
        Event::VolumeRemoved { .. } => format!("volume {name} was deleted"),
        Event::AttachmentRequested { node, fence, .. } => {
            format!("volume {name} will be attached to node {node} under fence {fence}")
        }
        Event::VolumeAttached { node, fence, .. } => {
            format!("volume {name} is attached to node {node} under fence {fence}")
        }
        Event::AttachmentReleased { node, cause, .. } => {
            format!("volume {name} was detached from node {node}: {}", cause_sentence(cause))
        }
        Event::ClientMounted { node, address, .. } => format!("volume {name} has the client {address} on node {node}"),
        Event::ClientFenced { address, until, .. } => {
            format!("volume {name} refuses its client {address} until {until}")
        }
        Event::ClientGivenUp { address, .. } => format!("the client {address} of volume {name} is to be fenced"),
        Event::ClientEnded { address, .. } => format!("the client {address} of volume {name} has ended with its boot"),
        Event::ClientRemoved { address, .. } => {
            format!("the client {address} of volume {name} needs no record any more")
        }
        Event::ClassApplied { .. } => format!("class {name} was created or changed"),
        Event::ClassRemoved { .. } => format!("class {name} was deleted"),
        _ => unreachable!("sentence sends only events of storage here"),
    }
}

fn node_sentence(name: &str, event: &Event) -> String {
    match event {
        Event::NodeRegistered { incarnation, registration, .. } => {
            format!("node {name} registered with boot id {} as incarnation {incarnation}", registration.boot_id)
        }
        Event::NodeUpdated { .. } => format!("node {name} reported changed properties"),
        Event::NodeUnreachable { .. } => {
            format!("node {name} is unreachable: its agent sent no heartbeat for the lease and the grace time")
        }
        Event::NodeReturned { leftovers, .. } if leftovers.is_empty() => {
            format!("node {name} is back with the same boot")
        }
        Event::NodeReturned { leftovers, .. } => {
            format!("node {name} is back with the same boot, and must first stop {} old pods", leftovers.len())
        }
        Event::LeftoversEnded { ended, .. } => format!("node {name} stopped {} old pods", ended.len()),
        Event::NodeCordoned { .. } => format!("node {name} is cordoned: it gets no new pods"),
        Event::NodeUncordoned { .. } => format!("node {name} accepts new pods again"),
        Event::NodeShutdownBegan { grace_ms, .. } => {
            format!("node {name} is shutting down: its pods stop within {} s", grace_ms / 1000)
        }
        Event::NodeShutdownEnded { .. } => format!("node {name} is not shutting down any more"),
        Event::NodeStalled { .. } => {
            format!(
                "the agent of node {name} is stalled: it only keeps its lease, so the status of its pods may be outdated"
            )
        }
        Event::NodeStallEnded { .. } => format!("the agent of node {name} works again"),
        Event::NodeSilent { .. } => {
            format!(
                "node {name} is silent: its lease is over, so it gets no new pods, although it still shows as Ready"
            )
        }
        Event::NodeSilenceEnded { .. } => format!("node {name} sends heartbeats again"),
        Event::NodeMarked { .. } => format!("the labels or annotations of node {name} were changed"),
        Event::NodeTainted { .. } => format!("the taints of node {name} were changed"),
        Event::NodeRemoved { .. } => format!("node {name} was removed by a user"),
        _ => unreachable!("sentence sends only events of nodes here"),
    }
}

fn step_sentence(object: &str, step: &Step) -> String {
    match step {
        Step::Started => format!("{object} was started"),
        Step::Suspended => format!("{object} was suspended"),
        Step::PodSucceeded { pod, .. } => format!("{object} counts pod {pod} as succeeded"),
        Step::PodFailed { pod, .. } => format!("{object} counts pod {pod} as failed"),
        Step::BackOffEnded => format!("{object} has paused long enough after a failure"),
        Step::Decided { verdict } => format!("{object} makes no more pods: {}", verdict.meaning()),
        Step::Finished { verdict: Verdict::CompletionsReached } => format!("{object} is complete"),
        Step::Finished { verdict } => format!("{object} has failed: {}", verdict.meaning()),
        Step::Scheduled { at_ms } => format!("{object} made its job for {}", crate::time::format_ms(*at_ms)),
        Step::Skipped { at_ms } => {
            format!(
                "{object} makes no job for {}: it is too late, the name is taken, or the objects have reached their quota",
                crate::time::format_ms(*at_ms)
            )
        }
        Step::JobCompleted => format!("a job of {object} is complete"),
    }
}

/// `object` has the kind and the name.
fn object_sentence(object: &str, event: &Event) -> String {
    match event {
        Event::WorkloadApplied { .. }
        | Event::StoredApplied { .. }
        | Event::NamespaceApplied { .. }
        | Event::BuiltInApplied { .. } => {
            format!("{object} was made or changed")
        }
        Event::AccountCreated { .. } => format!("{object} was created"),
        Event::RunAdvanced { step, .. } => step_sentence(object, step),
        Event::WorkloadAnnotated { .. } => format!("the annotations of {object} were changed"),
        Event::ReplicaSetScaled { replicas, .. } => format!("{object} was scaled to {replicas} replicas"),
        Event::WorkloadRemoved { .. } | Event::StoredRemoved { .. } | Event::NamespaceRemoved { .. } => {
            format!("{object} is gone")
        }
        Event::OwnersChanged { owners, .. } => {
            let names: Vec<Name> = owners.iter().map(|owner| format!("{} {}", owner.kind, owner.name).into()).collect();
            format!("the owners of {object} were changed to: {}", finalizers_text(&names))
        }
        Event::FinalizersChanged { finalizers, .. } => {
            format!("the finalizers of {object} were changed to: {}", finalizers_text(finalizers))
        }
        Event::DeletionRequested { .. } => format!("{object} will be deleted when nothing keeps it"),
        Event::DetailsChanged { .. } => {
            format!("the managed fields, added conditions or spelling of {object} were changed")
        }
        _ => unreachable!("sentence sends only events of any kind of object here"),
    }
}

fn finalizers_text(finalizers: &[Name]) -> String {
    match finalizers {
        [] => "none".to_owned(),
        [..] => finalizers.iter().map(Name::as_str).collect::<Vec<_>>().join(", "),
    }
}

fn cause_sentence(cause: &RemovalCause) -> String {
    match cause {
        RemovalCause::Stopped => "the agent reported its end".to_owned(),
        RemovalCause::NeverPlaced => "it never had a node".to_owned(),
        RemovalCause::ForceDeleted => "a user force-deleted it, and asserts that its processes are dead".to_owned(),
        RemovalCause::NodeRemoved => "a user removed its node, and asserts that the machine is gone".to_owned(),
        RemovalCause::NodeRestarted { old, new, witness: Witness::Agent } => {
            format!("its node restarted, boot id {new} after {old} proves that the old processes are dead")
        }
        RemovalCause::NodeRestarted { old, witness: Witness::Launcher, .. } => {
            format!("its node restarted or lost power: the launcher has ended every process of boot {old}")
        }
        RemovalCause::NodeRestarted { old, witness: Witness::Person, .. } => {
            format!(
                "a user asserts that its node restarted or is powered off, and that the processes of boot {old} are dead"
            )
        }
    }
}

/// The fields of an event that are no objects themselves.
#[allow(clippy::too_many_lines, reason = "a table")]
fn details(event: &Event) -> BTreeMap<String, String> {
    let pairs: Vec<(&'static str, String)> = match event {
        Event::OwnedPodCreated { owner, .. } => vec![("replicaSet", owner.to_string())],
        Event::JobPodCreated { job, .. } => vec![("job", job.to_string())],
        Event::DaemonPodCreated { owner, node, .. } => {
            vec![("daemonSet", owner.to_string()), ("node", node.to_string())]
        }
        Event::RunAdvanced { step, .. } => {
            let mut details = vec![("step", codec::Variants::variant_name(step).to_owned())];
            if let Step::Decided { verdict } | Step::Finished { verdict } = step {
                details.push(("verdict", verdict.as_str().to_owned()));
            }
            details
        }
        Event::ReplicaSetScaled { replicas, deployment, .. } => {
            vec![("replicas", replicas.to_string()), ("deployment", deployment.to_string())]
        }
        Event::WorkloadApplied { .. }
        | Event::WorkloadAnnotated { .. }
        | Event::WorkloadRemoved { .. }
        | Event::StoredApplied { .. }
        | Event::StoredRemoved { .. }
        | Event::OwnersChanged { .. }
        | Event::FinalizersChanged { .. }
        | Event::DeletionRequested { .. }
        | Event::DetailsChanged { .. }
        | Event::NamespaceApplied { .. }
        | Event::NamespaceRemoved { .. }
        | Event::AccountCreated { .. }
        | Event::BuiltInApplied { .. }
        | Event::PodDismissed { .. }
        | Event::PodReleased { .. }
        | Event::PodDiscounted { .. }
        | Event::PodPlaceKept { .. }
        | Event::PodPlaceTaken { .. }
        | Event::NodeTainted { .. } => Vec::new(),
        Event::PodNoticed { notice, .. } => vec![("reason", notice.reason().to_owned())],
        Event::SetCreated { .. }
        | Event::SetUpdated { .. }
        | Event::SetScaled { .. }
        | Event::RevisionTargeted { .. }
        | Event::RolloutCompleted { .. }
        | Event::RevisionOrphaned { .. }
        | Event::RevisionAdopted { .. }
        | Event::RevisionForgotten { .. } => set_details(event),
        Event::PodCreated { .. }
        | Event::BarePodCreated { .. }
        | Event::PodBound { .. }
        | Event::PodUnplaced { .. }
        | Event::PodReported { .. }
        | Event::PodBecameAvailable { .. }
        | Event::PodBecameUnavailable { .. }
        | Event::PodDeletionRequested { .. }
        | Event::PodRemoved { .. }
        | Event::PodHeld { .. }
        | Event::PodResumed { .. }
        | Event::PodOrphaned { .. }
        | Event::PodAdopted { .. }
        | Event::PodMarked { .. }
        | Event::PodFinalizersChanged { .. }
        | Event::PodTolerationsChanged { .. }
        | Event::PodGatesChanged { .. }
        | Event::PodEnded { .. } => pod_details(event),
        Event::RollCallEnded { is_asserted } => {
            vec![("by", if *is_asserted { ASSERTION } else { "evidence" }.to_owned())]
        }
        Event::ClaimBound { .. }
        | Event::AttachmentRequested { .. }
        | Event::VolumeAttached { .. }
        | Event::ClientMounted { .. }
        | Event::ClientFenced { .. }
        | Event::ClientGivenUp { .. }
        | Event::ClientEnded { .. }
        | Event::ClientRemoved { .. }
        | Event::AttachmentReleased { .. } => volume_details(event),
        Event::NodeRegistered { .. }
        | Event::NodeUnreachable { .. }
        | Event::NodeShutdownBegan { .. }
        | Event::NodeReturned { .. }
        | Event::LeftoversEnded { .. } => node_details(event),
        Event::EventLevelRaised { .. }
        | Event::ServersFounded { .. }
        | Event::ServerAdded { .. }
        | Event::ServerPromoted { .. }
        | Event::ServerAddressed { .. }
        | Event::ServerNamed { .. }
        | Event::ClusterIdentified { .. }
        | Event::RulesChanged { .. }
        | Event::ServerRemoved { .. } => server_details(event),
        Event::AuthorityAdded { .. } | Event::AuthorityRemoved { .. } | Event::TokenCreated { .. } => {
            access_details(event)
        }
        Event::ClusterFormed { .. }
        | Event::SetRemoved { .. }
        | Event::ClaimCreated { .. }
        | Event::ClaimUpdated { .. }
        | Event::ClaimDeletionRequested { .. }
        | Event::ClaimRemoved { .. }
        | Event::ClaimLost { .. }
        | Event::ClaimFinalizersChanged { .. }
        | Event::VolumeCreated { .. }
        | Event::VolumeUpdated { .. }
        | Event::VolumeGrowthBegan { .. }
        | Event::VolumeGrown { .. }
        | Event::VolumeStorageKept { .. }
        | Event::VolumeReleased { .. }
        | Event::VolumeDeletionRequested { .. }
        | Event::VolumeRemoved { .. }
        | Event::ClassApplied { .. }
        | Event::ClassRemoved { .. }
        | Event::ServiceApplied { .. }
        | Event::ServiceRemoved { .. }
        | Event::BudgetApplied { .. }
        | Event::BudgetRemoved { .. }
        | Event::ConfigApplied { .. }
        | Event::ConfigRemoved { .. }
        | Event::NamespaceCreated { .. }
        | Event::StatusNoted { .. }
        | Event::RollCallBegan { .. }
        | Event::NodeAnswered { .. }
        | Event::NodeMarked { .. }
        | Event::NodeUpdated { .. }
        | Event::NodeCordoned { .. }
        | Event::NodeUncordoned { .. }
        | Event::NodeShutdownEnded { .. }
        | Event::NodeStalled { .. }
        | Event::NodeStallEnded { .. }
        | Event::NodeSilent { .. }
        | Event::NodeSilenceEnded { .. }
        | Event::NodeRemoved { .. }
        | Event::TokenRevoked { .. }
        | Event::TokenUsed { .. }
        | Event::TokenForgotten { .. }
        | Event::TokensRequired => Vec::new(),
    };
    pairs.into_iter().filter(|(_, value)| !value.is_empty()).map(|(key, value)| (key.to_owned(), value)).collect()
}

fn volume_details(event: &Event) -> Vec<(&'static str, String)> {
    match event {
        Event::ClaimBound { volume, .. } => vec![("volume", volume.to_string())],
        Event::AttachmentRequested { node, fence, .. } | Event::VolumeAttached { node, fence, .. } => {
            vec![("node", node.to_string()), ("fence", fence.to_string())]
        }
        Event::AttachmentReleased { node, fence, cause, .. } => {
            [cause_details(cause), vec![("node", node.to_string()), ("fence", fence.to_string())]].concat()
        }
        Event::ClientMounted { node, address, .. } => {
            vec![("node", node.to_string()), ("address", address.to_string())]
        }
        Event::ClientFenced { address, until, .. } => {
            vec![("address", address.to_string()), ("until", until.to_string())]
        }
        Event::ClientGivenUp { address, .. }
        | Event::ClientEnded { address, .. }
        | Event::ClientRemoved { address, .. } => {
            vec![("address", address.to_string())]
        }
        _ => unreachable!("details sends only events of volumes here"),
    }
}

fn node_details(event: &Event) -> Vec<(&'static str, String)> {
    match event {
        Event::NodeRegistered { incarnation, registration, .. } => vec![
            ("incarnation", incarnation.to_string()),
            ("bootId", registration.boot_id.to_string()),
            ("machineId", registration.machine_id.to_string()),
        ],
        Event::NodeUnreachable { heard_at_ms, .. } => vec![("heardAtMs", heard_at_ms.to_string())],
        Event::NodeShutdownBegan { grace_ms, .. } => vec![("graceMs", grace_ms.to_string())],
        Event::NodeReturned { leftovers, .. } => vec![("leftovers", leftovers.len().to_string())],
        Event::LeftoversEnded { ended, .. } => vec![("ended", ended.len().to_string())],
        _ => unreachable!("details sends only events of nodes here"),
    }
}

fn set_details(event: &Event) -> Vec<(&'static str, String)> {
    match event {
        Event::SetCreated { spec, .. } | Event::SetUpdated { spec, .. } => {
            vec![("replicas", spec.replicas.to_string())]
        }
        Event::SetScaled { replicas, .. } => vec![("replicas", replicas.to_string())],
        Event::RevisionTargeted { revision, number, .. } | Event::RevisionAdopted { revision, number, .. } => {
            vec![("revision", revision.to_string()), ("number", number.to_string())]
        }
        Event::RolloutCompleted { revision, .. }
        | Event::RevisionForgotten { revision, .. }
        | Event::RevisionOrphaned { revision, .. } => {
            vec![("revision", revision.to_string())]
        }
        _ => unreachable!("details sends only events of sets here"),
    }
}

fn report_sentence(name: &str, status: &PodStatus) -> String {
    let ready = if status.is_ready { "ready" } else { "not ready" };
    let reason = match status.reason.as_str() {
        "" => String::new(),
        reason => format!(" ({reason})"),
    };
    let message = match status.message.as_str() {
        "" => String::new(),
        message => format!(": {message}"),
    };
    format!("pod {name} is {} and {ready}{reason}{message}", status.phase.as_str())
}

fn server_sentence(name: &str, event: &Event) -> String {
    match event {
        Event::EventLevelRaised { level, version } => {
            format!("every server knows the events of level {}, which need version {version} or newer", level.0)
        }
        Event::ServersFounded { servers } => {
            let names: Vec<String> = servers.iter().map(|server| server.name()).collect();
            format!("the control plane began with {}", names.join(", "))
        }
        Event::ServerAdded { address, .. } => format!("server {name} at {address} begins to learn"),
        Event::ServerPromoted { .. } => format!("server {name} has caught up and votes"),
        Event::ServerAddressed { address, .. } => format!("server {name} is at {address}"),
        Event::ServerNamed { name: given, .. } => format!("server {name} has the name {given}"),
        Event::ClusterIdentified { identity } => format!("the cluster has the identity {identity}"),
        Event::RulesChanged { rules } => format!("the cluster follows the profile {}", rules.profile_name()),
        Event::ServerRemoved { .. } => format!("server {name} does not belong to the control plane any more"),
        _ => unreachable!("sentence sends only events of servers here"),
    }
}

fn server_details(event: &Event) -> Vec<(&'static str, String)> {
    match event {
        Event::EventLevelRaised { level, version } => {
            vec![("level", level.0.to_string()), ("version", version.to_string())]
        }
        Event::ServerNamed { name, .. } => vec![("name", name.to_string())],
        Event::ClusterIdentified { identity } => vec![("identity", identity.to_string())],
        Event::RulesChanged { rules } => vec![("profile", rules.profile_name().to_owned())],
        Event::ServerAdded { address, .. } | Event::ServerAddressed { address, .. } => {
            vec![("address", address.to_string())]
        }
        _ => Vec::new(),
    }
}

/// Neither the sentence nor the details show the key of an authority.
fn access_sentence(name: &str, event: &Event) -> String {
    match event {
        Event::AuthorityAdded { fingerprint, .. } => {
            format!("authority {fingerprint} was added, and signs new tokens from now on")
        }
        Event::AuthorityRemoved { fingerprint } => {
            format!("authority {fingerprint} was removed: its tokens are refused")
        }
        Event::TokenCreated { role, .. } => format!("token {name} was created with the role {}", role.word()),
        Event::TokenRevoked { .. } => format!("token {name} was revoked"),
        Event::TokenUsed { .. } => format!("token {name} was used, and cannot be used again"),
        Event::TokenForgotten { .. } => {
            format!("the record of token {name} was removed: nobody can use the token any more")
        }
        Event::TokensRequired => "every server refuses callers without a token from now on".to_owned(),
        _ => unreachable!("sentence sends only events of tokens and authorities here"),
    }
}

fn access_details(event: &Event) -> Vec<(&'static str, String)> {
    match event {
        Event::AuthorityAdded { fingerprint, .. } | Event::AuthorityRemoved { fingerprint } => {
            vec![("authority", fingerprint.to_string())]
        }
        Event::TokenCreated { role, expires_at_ms, .. } => {
            let expiry = if *expires_at_ms == 0 { String::new() } else { expires_at_ms.to_string() };
            vec![("role", role.word().to_owned()), ("expiresAtMs", expiry)]
        }
        _ => unreachable!("details sends only events of tokens and authorities here"),
    }
}

fn gates_text(gates: &[Name]) -> String {
    gates.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

fn pod_details(event: &Event) -> Vec<(&'static str, String)> {
    match event {
        Event::PodCreated { set, ordinal, revision, .. } => {
            vec![("set", set.name.to_string()), ("ordinal", ordinal.to_string()), ("revision", revision.to_string())]
        }
        Event::PodBound { node, address, .. } => {
            vec![("node", node.to_string()), ("address", address_text(*address))]
        }
        Event::PodUnplaced { why, .. } => vec![("why", why.to_string())],
        Event::PodReported { status, .. } => vec![
            ("phase", status.phase.as_str().to_owned()),
            ("ready", status.is_ready.to_string()),
            ("reason", status.reason.to_string()),
        ],
        Event::PodDeletionRequested { grace_ms, is_forced, .. } => {
            vec![("graceMs", grace_ms.to_string()), ("forced", is_forced.to_string())]
        }
        Event::PodRemoved { cause, .. } | Event::PodEnded { cause, .. } => cause_details(cause),
        Event::PodFinalizersChanged { finalizers, .. } => vec![("finalizers", finalizers_text(finalizers))],
        Event::PodHeld { node, heard_at_ms, .. } => {
            vec![("node", node.to_string()), ("heardAtMs", heard_at_ms.to_string())]
        }
        Event::PodGatesChanged { open, .. } => vec![("open", gates_text(open))],
        Event::PodAdopted { revision, .. } => vec![("revision", revision.to_string())],
        Event::BarePodCreated { .. }
        | Event::PodBecameAvailable { .. }
        | Event::PodBecameUnavailable { .. }
        | Event::PodMarked { .. }
        | Event::PodResumed { .. }
        | Event::PodTolerationsChanged { .. }
        | Event::PodOrphaned { .. } => Vec::new(),
        _ => unreachable!("details sends only events of pods here"),
    }
}

/// The evidence for a removal, or the person's assertion.
fn cause_details(cause: &RemovalCause) -> Vec<(&'static str, String)> {
    let behind = if cause.is_assertion() { ASSERTION } else { "evidence" };
    let mut pairs = vec![("cause", cause.variant_name().to_owned()), ("by", behind.to_owned())];
    if let RemovalCause::NodeRestarted { old, new, .. } = cause {
        pairs.extend([("oldBootId", old.to_string()), ("newBootId", new.to_string())]);
    }
    pairs
}
