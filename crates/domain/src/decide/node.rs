//! Decides the commands of users and agents about nodes. This includes the start of a hold, and two of its exits.
//!
//! A node is identified by its name, the id of its agent's data directory, its boot id and its incarnation. A new boot
//! ends the pods of the previous boot if the agent's ledger, which keeps the last 64 boots, lists that boot, and the
//! agent of that boot has disconnected.

use super::{Decision, agent_texts, csi, detachments, not_found, pod, removal, removal_of_all, storage_clients};
use crate::command::{PodReport, Rejection};
use crate::driver::REASON_NOT_CLEANED;
use crate::event::{Event, Registration, RemovalCause, Witness};
use crate::id::{BootId, Incarnation, Key, MachineId, Name, NodeName, Uid, VolumeName};
use crate::notice::NOTICES_MAX;
use crate::object::{Node, Phase, Pod, PodStatus, Silence, Volume};
use crate::spec::{Labels, Taint};
use crate::state::State;
use mutants::{Mutant, is_on};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) fn cordon(state: &State, name: &NodeName, wanted: bool) -> Decision {
    let node = state.nodes.get(name).ok_or_else(|| not_found("node", name))?;
    if node.is_cordoned == wanted {
        return Ok(Vec::new());
    }
    let node = name.clone();
    Ok(vec![if wanted { Event::NodeCordoned { node } } else { Event::NodeUncordoned { node } }])
}

/// Sets the labels and annotations of a user. Labels that the agent already sets to the same value are not stored.
pub(super) fn mark(state: &State, name: &NodeName, labels: &Labels, annotations: &Labels) -> Decision {
    let node = state.nodes.get(name).ok_or_else(|| not_found("node", name))?;
    let is_given =
        |label: &Name, value: &Name| !node.own_labels.contains_key(label) && node.meta.labels.get(label) == Some(value);
    let own: Labels = labels.iter().filter(|(l, v)| !is_given(l, v)).map(|(l, v)| (l.clone(), v.clone())).collect();
    if node.own_labels == own && node.meta.annotations == *annotations {
        return Ok(Vec::new());
    }
    Ok(vec![Event::NodeMarked { node: name.clone(), labels: own, annotations: annotations.clone() }])
}

/// Sets the taints of a user. The pods that a new one drives out are deleted, and never by force: a held pod stays.
pub(super) fn taint(state: &State, name: &NodeName, taints: &[Taint]) -> Decision {
    let node = state.nodes.get(name).ok_or_else(|| not_found("node", name))?;
    if node.own_taints == taints {
        return Ok(Vec::new());
    }
    let mut events = vec![Event::NodeTainted { node: name.clone(), taints: taints.to_vec() }];
    let drives_out =
        |pod: &Pod| taints.iter().any(|taint| taint.effect.as_str() == "NoExecute" && !pod.template.tolerates(taint));
    for (key, _) in state.pods_on(name).filter(|(_, pod)| pod.deletion.is_none() && drives_out(pod)) {
        events.extend(pod::delete(state, key, None, false, None)?);
    }
    Ok(events)
}

/// An exit: a user asserts that the node is gone. Refused while the node sends heartbeats and has pods.
pub(super) fn remove(state: &State, name: &NodeName) -> Decision {
    let node = state.nodes.get(name).ok_or_else(|| not_found("node", name))?;
    if node.unreachable.is_none() && 0 < node.pod_count && !is_on(Mutant::LiveNodeRemoved) {
        return Err(Rejection::NodeIsAlive { node: name.clone(), pod_count: node.pod_count });
    }
    let mut events = remove_all_pods(state, name, &RemovalCause::NodeRemoved);
    if is_on(Mutant::UnblockedWithoutEvidence) {
        let info = Labels::from([(crate::driver::KERNEL_BOOT.into(), "none".into())]);
        events.extend(storage_clients::end_boot(state, name, &info));
    }
    events.push(Event::NodeRemoved { node: name.clone() });
    events.extend(csi::forget_node(state, name)?);
    Ok(events)
}

fn remove_all_pods(state: &State, name: &NodeName, cause: &RemovalCause) -> Vec<Event> {
    let pods: Vec<_> = state.pods_kept_by(name).map(|(key, pod)| (key, &**pod)).collect();
    let mut events = removal_of_all(state, &pods, cause);
    let volume_of = |event: &Event| match event {
        Event::AttachmentReleased { volume, .. } => Some(volume.clone()),
        _ => None,
    };
    let released: BTreeSet<VolumeName> = events.iter().filter_map(volume_of).collect();
    for (volume, record) in state.volumes.iter().filter(|(volume, _)| !released.contains(*volume)) {
        let Some(attachment) = record.attachments.get(name) else { continue };
        events.push(Event::AttachmentReleased {
            volume: volume.clone(),
            node: name.clone(),
            fence: attachment.fence,
            cause: cause.clone(),
        });
    }
    events
}

/// Handles an agent that starts a session. If the boot is the same, its pods continue. A new boot is the third exit: it
/// proves that all processes of the old boot have ended.
pub(super) fn register(state: &State, name: &NodeName, registration: &Registration, running: &[Uid]) -> Decision {
    let mut events = accept(state, name, registration, running)?;
    events.extend(state.service_moves(name, registration));
    events.extend(csi::describe_node(state, name, &registration.csi_drivers));
    Ok(events)
}

fn accept(state: &State, name: &NodeName, registration: &Registration, running: &[Uid]) -> Decision {
    let Some(node) = state.nodes.get(name) else {
        return Ok(vec![registered(state, name, registration, running.to_vec())]);
    };
    if is_other_machine(name, &node.machine_id, &registration.machine_id) {
        return Err(Rejection::NameBelongsToOtherMachine {
            node: name.clone(),
            offered: registration.machine_id.to_string(),
            actual: node.machine_id.to_string(),
        });
    }
    if is_other_directory(&node.directory_id, &registration.directory_id) && !is_on(Mutant::SecondAgentAccepted) {
        return Err(Rejection::NameIsInUse { node: name.clone(), boot: node.boot_id.clone() });
    }
    if node.boot_id == registration.boot_id && !is_on(Mutant::OldBootAsRestart) {
        return Ok(resumed(state, name, node, registration, running));
    }
    // A boot that names the recorded boot as its predecessor was started after it, because a machine has one boot at a
    // time. A delayed message from a boot that has ended meanwhile names an earlier one, and proves nothing.
    let is_unchecked = is_on(Mutant::FormerBootUnchecked) || is_on(Mutant::OldBootAsRestart);
    if node.boot_id != registration.former_boot && !is_unchecked {
        return Err(Rejection::FollowsOtherBoot {
            node: name.clone(),
            offered: registration.boot_id.clone(),
            actual: node.boot_id.clone(),
        });
    }
    let cause = RemovalCause::NodeRestarted {
        old: node.boot_id.clone(),
        new: registration.boot_id.clone(),
        witness: Witness::Agent,
    };
    let mut events = state.keep_places(name);
    events.extend(remove_all_pods(state, name, &cause));
    events.extend(storage_clients::end_boot(state, name, &registration.info));
    events.push(registered(state, name, registration, running.to_vec()));
    Ok(events)
}

/// Whether two machine ids are those of different machines. Machines without an id are known by the name of their node,
/// and images that have not run yet have an empty id or `uninitialized`: these say nothing. Equal ids do not prove
/// anything either, because machines are copied together with their ids.
fn is_other_machine(node: &NodeName, known: &MachineId, offered: &MachineId) -> bool {
    let is_id = |id: &MachineId| !["", "uninitialized", node.as_str()].contains(&id.as_str());
    known != offered && is_id(known) && is_id(offered)
}

/// Whether two agents have different data directories. Both may then be alive and have pods, even if one of them is not
/// heard, and even on one machine. A stored node may lack the id.
fn is_other_directory(known: &Name, offered: &Name) -> bool {
    known != offered && !known.as_str().is_empty() && !offered.as_str().is_empty()
}

/// The third exit for a node that cannot report its new boot, because it is cut off or powered off. Without proof, the caller
/// answers for it that every process of the former boot is dead, and its pods become former copies.
///
/// The caller names the boot that ended. A message that arrives late therefore says nothing about a later boot. The node
/// must be unreachable: otherwise the replacements could be bound to the boot that has ended.
pub(super) fn confirm_restart(
    state: &State,
    name: &NodeName,
    ended: &BootId,
    new: &BootId,
    is_proven: bool,
) -> Decision {
    let node = state.nodes.get(name).ok_or_else(|| not_found("node", name))?;
    if node.boot_id == *new {
        // The agent has reported its new boot itself.
        return Ok(Vec::new());
    }
    if node.boot_id != *ended {
        return Err(Rejection::OtherBootEnded {
            node: name.clone(),
            ended: ended.clone(),
            actual: node.boot_id.clone(),
        });
    }
    if node.unreachable.is_none() {
        return Err(Rejection::NodeIsReachable { node: name.clone(), boot: ended.clone() });
    }
    let witness = match is_proven {
        _ if state.event_level < Witness::LEVEL => Witness::Agent,
        true => Witness::Launcher,
        false => Witness::Person,
    };
    let cause = RemovalCause::NodeRestarted { old: ended.clone(), new: new.clone(), witness };
    let mut events = state.keep_places(name);
    events.extend(remove_all_pods(state, name, &cause));
    let former: Vec<Uid> = state.left_behind_on(name).map(|(_, uid, _)| uid).collect();
    if !former.is_empty() && !cause.is_assertion() {
        events.push(Event::LeftoversEnded { node: name.clone(), ended: former });
    }
    Ok(events)
}

fn registered(state: &State, name: &NodeName, registration: &Registration, leftovers: Vec<Uid>) -> Event {
    let last = state.node_incarnations.get(name).copied().unwrap_or_default();
    let incarnation = last.max(Incarnation(state.lost_below())).next();
    let registration = Registration { leftovers, ..registration.clone() };
    Event::NodeRegistered { node: name.clone(), incarnation, registration }
}

fn resumed(state: &State, name: &NodeName, node: &Node, registration: &Registration, running: &[Uid]) -> Vec<Event> {
    let own: BTreeSet<Uid> = state.pods_kept_by(name).map(|(_, pod)| pod.meta.uid).collect();
    let leftovers: Vec<Uid> = running.iter().copied().filter(|uid| !own.contains(uid)).collect();
    let mut events = Vec::new();
    let is_left_behind_over = state.left_behind_on(name).any(|(_, uid, _)| !leftovers.contains(&uid));
    if node.unreachable.is_some() || node.leftovers != leftovers || is_left_behind_over {
        events.push(Event::NodeReturned { node: name.clone(), leftovers });
    }
    for (key, pod) in state.pods_on(name).filter(|(_, pod)| pod.hold.is_some()) {
        if is_on(Mutant::ResumedPodReplaced) {
            events.extend(removal(state, key, pod, &RemovalCause::Stopped));
            continue;
        }
        events.push(Event::PodResumed { pod: key.clone(), uid: pod.meta.uid });
    }
    let is_same = node.capacity == registration.capacity
        && node.pods_max == registration.pods_max
        && node.given_labels().eq(&registration.labels)
        && node.taints == registration.taints
        && node.info == registration.info
        && node.csi_drivers == registration.csi_drivers
        && node.pod_range == registration.pod_range
        && node.directory_id == registration.directory_id;
    if !is_same {
        events.push(Event::NodeUpdated { node: name.clone(), registration: registration.clone() });
    }
    events
}

/// Starts a hold: the node becomes unreachable, and its pods are held. Nothing is deleted, moved or detached.
pub(super) fn note_silence(state: &State, name: &NodeName, incarnation: Incarnation, heard_at_ms: u64) -> Vec<Event> {
    let Some(node) = state.nodes.get(name) else { return Vec::new() };
    if node.incarnation != incarnation || node.unreachable.is_some() {
        return Vec::new();
    }
    let mut events = vec![Event::NodeUnreachable { node: name.clone(), heard_at_ms }];
    for (key, pod) in state.pods_on(name) {
        events.push(Event::PodHeld { pod: key.clone(), uid: pod.meta.uid, node: name.clone(), heard_at_ms });
    }
    if is_on(Mutant::RescheduleOnSilence) {
        events.extend(remove_all_pods(state, name, &RemovalCause::NodeRemoved));
    } else if is_on(Mutant::DetachOnTime) {
        let ends = remove_all_pods(state, name, &RemovalCause::NodeRemoved).into_iter();
        events.extend(ends.filter(|end| matches!(end, Event::AttachmentReleased { .. })));
    } else if is_on(Mutant::CsiDetachOnTime) {
        let all = state.volumes.values().flat_map(|volume| state.csi_attachments(volume));
        let here = all.filter(|attachment| attachment.node == *name && !attachment.is_deleting);
        events.extend(here.map(|one| Event::DeletionRequested { kind: crate::csi::ATTACHMENT, object: one.key }));
    }
    events
}

/// Records the beginning or the end of a stall. It is no evidence about any process, so the pods of the node stay as they are.
pub(super) fn note_stall(state: &State, name: &NodeName, incarnation: Incarnation, is_stalled: bool) -> Vec<Event> {
    let Some(node) = state.nodes.get(name) else { return Vec::new() };
    let is_outdated = node.incarnation != incarnation || node.unreachable.is_some();
    if is_outdated || node.stall.is_some() == is_stalled {
        return Vec::new();
    }
    let node = name.clone();
    vec![if is_stalled { Event::NodeStalled { node } } else { Event::NodeStallEnded { node } }]
}

/// Records the beginning or the end of a [silence](crate::silence).
pub(super) fn note_lapse(state: &State, name: &NodeName, incarnation: Incarnation, is_silent: bool) -> Vec<Event> {
    let Some(node) = state.nodes.get(name) else { return Vec::new() };
    let is_outdated = node.incarnation != incarnation || node.unreachable.is_some();
    if is_outdated || node.silence.is_some() == is_silent || state.event_level < Silence::LEVEL {
        return Vec::new();
    }
    let node = name.clone();
    vec![if is_silent { Event::NodeSilent { node } } else { Event::NodeSilenceEnded { node } }]
}

/// Handles the orderly shutdown of a node. Its pods are deleted as if by a user, so the reports of
/// the agent release them, and no pod is held when the heartbeats stop. Disruption budgets are not checked, because the
/// machine shuts down in any case.
pub(super) fn note_shutdown(
    state: &State,
    name: &NodeName,
    incarnation: Incarnation,
    grace_ms: Option<u64>,
) -> Decision {
    let Some(node) = state.nodes.get(name).filter(|node| node.incarnation == incarnation) else {
        return Ok(Vec::new());
    };
    let node_name = name.clone();
    match (grace_ms, &node.shutdown) {
        (Some(grace_ms), None) => {
            let mut events = vec![Event::NodeShutdownBegan { node: node_name, grace_ms }];
            for (key, pod) in state.pods_kept_by(name) {
                events.extend(pod::delete(state, key, Some(pod.template.grace_ms.min(grace_ms)), false, None)?);
            }
            Ok(events)
        }
        (None, Some(_)) => Ok(vec![Event::NodeShutdownEnded { node: node_name }]),
        (Some(_), Some(_)) | (None, None) => Ok(Vec::new()),
    }
}

pub(super) fn report(
    state: &State,
    name: &NodeName,
    incarnation: Incarnation,
    reports: &[PodReport],
    ended: &[Uid],
    removed_volumes: &[VolumeName],
) -> Decision {
    let node = state.nodes.get(name).ok_or_else(|| not_found("node", name))?;
    if node.incarnation != incarnation && !is_on(Mutant::SupersededReport) {
        return Err(Rejection::IncarnationSuperseded {
            node: name.clone(),
            offered: incarnation,
            actual: node.incarnation,
        });
    }
    let (mut events, mut gone, mut released, mut grown) = (Vec::new(), Vec::new(), Vec::new(), BTreeSet::new());
    let mut own = Vec::new();
    let mut succeeded = Vec::new();
    // If there is more than one report about a pod, the last one is the newest.
    let newest: BTreeMap<Uid, usize> = reports.iter().enumerate().map(|(index, report)| (report.uid, index)).collect();
    for (_, report) in reports.iter().enumerate().filter(|(index, report)| newest[&report.uid] == *index) {
        // A report about a pod that is no longer bound to this node is outdated: the assignment makes the agent end
        // that pod.
        let is_own = |pod: &Pod| {
            pod.meta.uid == report.uid
                && pod.binding.as_ref().is_some_and(|b| b.node == *name && b.incarnation == incarnation)
        };
        let is_bound_here = state.pods.get(&report.pod).is_some_and(|pod| is_own(pod));
        own.extend((is_bound_here || is_on(Mutant::LateMountRecorded)).then_some(report));
        if let Some(pod) = state.pods.get(&report.pod)
            && (is_own(pod) || is_on(Mutant::SupersededReport))
        {
            events.extend(new_notices(pod, report));
            // As in Kubernetes, a pod that the shutdown of its node has stopped fails whatever its exit code is.
            let has_succeeded = report.status.phase == Phase::Succeeded && node.shutdown.is_none();
            if report.is_gone && has_succeeded && state.awaits_result(&report.pod, pod) {
                let status = agent_texts::shortened(&report.status, &pod.template).into_owned();
                events.extend(state.count_in_job(&report.pod, pod, true));
                events.push(Event::PodReported { pod: report.pod.clone(), uid: report.uid, status: status.clone() });
                succeeded.push((&report.pod, Pod { status, ..Pod::clone(pod) }));
            } else if report.is_gone {
                gone.push((&report.pod, &**pod));
            } else if report.is_released {
                released.extend(pod.has_finished().then_some((&report.pod, &**pod)));
            } else {
                report_pod(state, name, pod, report, &mut grown, &mut events);
            }
        }
    }
    events.extend(storage_clients::report(state, name, &own));
    gone.extend(succeeded.iter().map(|(key, pod)| (*key, pod)));
    events.extend(removal_of_all(state, &gone, &RemovalCause::Stopped));
    events.extend(release(state, &events, &released));
    // The end of a pod may be reported just after a user has force-deleted it.
    let former: BTreeSet<Uid> = state.left_behind_on(name).map(|(_, uid, _)| uid).collect();
    let leftovers: BTreeSet<Uid> = node.leftovers.iter().copied().collect();
    let gone_late =
        reports.iter().filter(|report| report.is_gone && former.contains(&report.uid)).map(|report| report.uid);
    let is_known = |uid: &Uid| leftovers.contains(uid) || former.contains(uid);
    let ended: BTreeSet<Uid> = ended.iter().copied().filter(is_known).chain(gone_late).collect();
    if !ended.is_empty() {
        events.push(Event::LeftoversEnded { node: name.clone(), ended: ended.into_iter().collect() });
    }
    for volume in removed_volumes.iter().collect::<BTreeSet<_>>() {
        if state.volumes.get(volume).is_some_and(|v| v.awaits_node()) {
            events.push(Event::VolumeRemoved { volume: volume.clone() });
        }
    }
    Ok(events)
}

/// Each report repeats the notices of the earlier ones.
fn new_notices(pod: &Pod, report: &PodReport) -> impl Iterator<Item = Event> {
    let new = report.notices.iter().filter(|notice| notice.is_within_limit() && !pod.notices.contains(notice));
    new.take(NOTICES_MAX.saturating_sub(pod.notices.len())).map(|notice| Event::PodNoticed {
        pod: report.pod.clone(),
        uid: report.uid,
        notice: notice.clone(),
    })
}

/// Takes pods that have finished from their node, with their volumes. `earlier` may have removed other users of these.
fn release(state: &State, earlier: &[Event], pods: &[(&Key, &Pod)]) -> Vec<Event> {
    if pods.is_empty() {
        return Vec::new();
    }
    let mut after = state.clone();
    earlier.iter().for_each(|event| after.apply(event));
    let releases = pods.iter().map(|(key, pod)| Event::PodReleased { pod: (*key).clone(), uid: pod.meta.uid });
    releases.chain(detachments(&after, pods, &RemovalCause::Stopped)).collect()
}

fn report_pod<'a>(
    state: &State,
    node: &NodeName,
    pod: &Pod,
    report: &'a PodReport,
    grown: &mut BTreeSet<&'a VolumeName>,
    events: &mut Vec<Event>,
) {
    if report.has_volumes {
        for (name, volume) in state.volumes_of(pod) {
            if let Some(attachment) = volume.attachments.get(node).filter(|a| !a.is_attached) {
                events.push(Event::VolumeAttached {
                    volume: name.clone(),
                    node: node.clone(),
                    fence: attachment.fence,
                });
            }
        }
    }
    for size in &report.grown {
        // A report about a smaller size may arrive late.
        let is_grown = |volume: &&Arc<Volume>| {
            volume.growth.is_some()
                && volume.spec.capacity_bytes <= size.size_bytes
                && volume.attachments.contains_key(node)
        };
        if state.volumes.get(&size.volume).filter(is_grown).is_some() && grown.insert(&size.volume) {
            events.push(Event::VolumeGrown { volume: size.volume.clone() });
        }
    }
    let status = agent_texts::shortened(&report.status, &pod.template);
    if pod.status != *status && !pod.has_finished() {
        if matches!(status.phase, Phase::Succeeded | Phase::Failed) {
            events.extend(state.count_in_job(&report.pod, pod, status.phase == Phase::Succeeded));
        }
        events.push(Event::PodReported { pod: report.pod.clone(), uid: report.uid, status: status.into_owned() });
    } else if status.reason.as_str() == REASON_NOT_CLEANED && pod.deletion.is_some() && state.has_csi_volumes(pod) {
        // The result of a finished pod is final, but `why` needs the cause that delays its deletion.
        let status = PodStatus { reason: status.reason.clone(), message: status.message.clone(), ..pod.status.clone() };
        if status != pod.status {
            events.push(Event::PodReported { pod: report.pod.clone(), uid: report.uid, status });
        }
    }
}
