//! Why a pod is as it is.

use super::{Exit, Explanation, Reason, claim, csi, listed, outdated, roll_call, seconds, volume, workload};
use crate::draft::display_name;
use crate::driver::REASON_NOT_CLEANED;
use crate::id::{Key, NodeName};
use crate::images::{CREATING, PULLED, PULLING};
use crate::object::{CRASHING, ContainerStatus, Hold, Pod, PodEnd};
use crate::object_kind::ObjectKind;
use crate::plan::placement::CLOSED_BY_OTHERS;
use crate::plan::stateful_set::is_over;
use crate::state::State;
use std::collections::BTreeSet;

/// An explanation names no more pods than this for their anti-affinity.
const AVOIDERS_NAMED_MAX: usize = 8;

pub(super) fn explain(state: &State, key: &Key, pod: &Pod) -> Explanation {
    outdated::with_node_of_pod(state, key, pod, explain_record(state, key, pod))
}

/// Explains a pod as its agent has last reported it.
fn explain_record(state: &State, key: &Key, pod: &Pod) -> Explanation {
    let name = display_name(key);
    if let Some(hold) = &pod.hold {
        return explain_hold(state, key, pod, hold);
    }
    if let Some(end) = &pod.end {
        return explain_end(&name, key, pod, end);
    }
    if let Some(deletion) = &pod.deletion {
        let node = pod.binding.as_ref().map(|b| b.node.clone()).unwrap_or_default();
        let is_going = state.nodes.get(&node).is_some_and(|record| record.shutdown.is_some());
        let because = if is_going { ", which is being shut down," } else { "" };
        let time = match deletion.grace_ms {
            u64::MAX => "unlimited time".to_owned(),
            grace_ms => format!("up to {}", seconds(grace_ms)),
        };
        let sentence = if pod.status.reason.as_str() == REASON_NOT_CLEANED {
            // The agent reports this once all processes of the pod have ended.
            format!("pod {name} has ended, and node {node} cannot remove the rest of it yet: {}", pod.status.message)
        } else {
            format!("pod {name} is stopping: node {node}{because} has {time} to end it")
        };
        let stopping = Explanation {
            reason: Reason::Stopping,
            sentence,
            blocking: Some((ObjectKind::Node, Key::cluster_wide(node.as_str()))),
            since_ms: Some(deletion.at_ms),
            ..Explanation::default()
        };
        return if state.awaits_unmount(pod) {
            csi::explain_unmount(state, key, pod, &node, stopping)
        } else {
            stopping
        };
    }
    let Some(binding) = pod.last_binding() else {
        return roll_call::explain_pod(state, key).unwrap_or_else(|| explain_unplaced(state, key, pod));
    };
    let node = &binding.node;
    let logs = read_logs(key, pod);
    if is_over(pod) {
        let future = if pod.is_bare() { "stays until it is deleted" } else { "will be replaced in its turn" };
        return Explanation {
            reason: Reason::Ended,
            sentence: format!("pod {name} has ended on node {node}, and {future}: {}", words_of(pod)),
            blocking: Some((ObjectKind::Pod, key.clone())),
            since_ms: Some(pod.unready_since_ms()),
            exits: vec![logs.unwrap_or(Exit::ReadLogs(key.clone(), None)), Exit::DeletePod(key.clone())],
            evidence: csi::awaited_unmounts(state, pod),
        };
    }
    if pod.is_ready() {
        return explain_ready(state, key, pod);
    }
    let claims: BTreeSet<&Key> = pod.claims.iter().map(|used| &used.claim).collect();
    let unbound = claims.into_iter().filter(|key| state.claims.get(*key).is_some_and(|claim| claim.volume.is_none()));
    Explanation {
        reason: Reason::NotReady,
        sentence: format!("pod {name} is not Ready on node {node}: {}", words_of(pod)),
        blocking: Some((ObjectKind::Pod, key.clone())),
        since_ms: Some(pod.unready_since_ms()),
        evidence: unbound.filter_map(|key| claim::explain(state, key)).map(|why| why.sentence).collect(),
        exits: logs.into_iter().collect(),
    }
}

fn explain_end(name: &str, key: &Key, pod: &Pod, end: &PodEnd) -> Explanation {
    Explanation {
        reason: Reason::PodFinalizing,
        sentence: format!(
            "pod {name} has ended, and is not replaced before its finalizers are removed: {}",
            listed(&pod.finalizers)
        ),
        blocking: Some((ObjectKind::Pod, key.clone())),
        since_ms: Some(end.at_ms),
        exits: vec![Exit::RemoveFinalizers("pod", key.clone())],
        ..Explanation::default()
    }
}

fn explain_unplaced(state: &State, key: &Key, pod: &Pod) -> Explanation {
    let name = display_name(key);
    let sentence = match &pod.unplaced {
        Some(unplaced) => format!("pod {name} is Pending: {unplaced}"),
        None => format!("pod {name} is Pending: no address is free for it"),
    };
    let since_ms = Some(pod.meta.created_at_ms);
    // A claim that gets no volume is the cause, and its own explanation names the missing class, driver or volume.
    let (mut evidence, mut blocking, mut exits) = (Vec::new(), None, Vec::new());
    for key in pod.claims.iter().map(|pod_claim| &pod_claim.claim) {
        let is_unbound = state.claims.get(key).is_some_and(|claim| claim.volume.is_none() || claim.is_lost);
        if let Some(why) = claim::explain(state, key).filter(|why| is_unbound && why.reason != Reason::WaitsForConsumer)
        {
            evidence.push(why.sentence);
            blocking.get_or_insert_with(|| (ObjectKind::PersistentVolumeClaim, key.clone()));
        }
    }
    for holder in volume::holders(state, pod) {
        evidence.push(holder.evidence);
        exits.extend(holder.exits);
        blocking.get_or_insert((ObjectKind::Pod, holder.pod));
    }
    if pod.unplaced.as_ref().is_some_and(|why| why.reasons.contains_key(&CLOSED_BY_OTHERS.into())) {
        let index = &state.index.anti_affinity;
        let rules = index.against(key, pod).into_iter();
        let owners = rules.flat_map(|rule| index.owners(rule).map(move |owner| (rule, owner)));
        for (rule, (node, other)) in owners.take(AVOIDERS_NAMED_MAX) {
            let zone = if rule.is_per_node() {
                String::new()
            } else {
                format!(" and all nodes with the same {}", rule.topology)
            };
            evidence.push(format!("the anti-affinity of pod {} keeps it from node {node}{zone}", display_name(other)));
            blocking.get_or_insert_with(|| (ObjectKind::Pod, other.clone()));
        }
    }
    Explanation { reason: Reason::NoNodeFits, sentence, blocking, since_ms, evidence, exits }
}

fn explain_ready(state: &State, key: &Key, pod: &Pod) -> Explanation {
    let name = display_name(key);
    let (reason, sentence) = if pod.is_available {
        (Reason::AsWanted, format!("pod {name} is Ready; nothing is in its way"))
    } else {
        let time = seconds(state.min_ready_ms(key, pod));
        (
            Reason::NotAvailableYet,
            format!("pod {name} is Ready, and counts as available once it has been so for {time}"),
        )
    };
    Explanation { reason, sentence, since_ms: Some(pod.ready_at_ms), ..Explanation::default() }
}

/// Reads the log that may explain the state of the pod: that of the first container that has run and is not ready, or else
/// of the first that has run. `None` if no container has run.
fn read_logs(key: &Key, pod: &Pod) -> Option<Exit> {
    let containers = || pod.status.init_containers.iter().chain(&pod.status.containers);
    let has_run = |container: &&ContainerStatus| container.is_running || container.last_exit.is_some();
    let container = containers().filter(has_run).find(|container| !container.is_ready);
    let container = container.or_else(|| containers().find(has_run))?;
    // Without a name, `logs` reads the first container.
    let is_first = pod.template.containers.first().is_some_and(|first| first.name == container.name);
    Some(Exit::ReadLogs(key.clone(), (!is_first).then(|| container.name.clone())))
}

/// Whether a pod is ready and available, and is to stay so.
pub(super) fn is_as_wanted(pod: &Pod) -> bool {
    let has_succeeded = pod.is_bare() && pod.status.phase == crate::object::Phase::Succeeded && pod.hold.is_none();
    (has_succeeded || pod.is_ready() && pod.is_available) && pod.deletion.is_none() && pod.end.is_none()
}

/// Why most nodes refuse a pod, without the names of its claims.
pub(super) fn placement_obstacle(pod: &Pod) -> String {
    let reasons = pod.unplaced.iter().flat_map(|unplaced| &unplaced.reasons);
    let Some((reason, _)) = reasons.max_by_key(|(_, count)| **count) else { return "no address is free".to_owned() };
    // Names are in quotes: every second part is one.
    let parts = reason.as_str().split('"').step_by(2).map(str::trim);
    parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join(" ")
}

/// Why a pod is not ready, in a few words without details that differ between pods.
pub(super) fn readiness_obstacle(pod: &Pod) -> String {
    if pod.has_ready_containers()
        && let Some(gate) = pod.closed_gate()
    {
        return format!("not ready: readiness gate {gate} is closed");
    }
    let status = &pod.status;
    let mut containers = status.init_containers.iter().chain(&status.containers);
    let crashing = containers.find(|container| container.reason.as_str() == CRASHING);
    match (crashing, status.reason.as_str(), status.message.as_str()) {
        (Some(container), ..) if container.was_out_of_memory => {
            format!("crashing: container {} uses too much memory", container.name)
        }
        (Some(ContainerStatus { name, last_exit: Some(code), .. }), ..) => {
            format!("crashing: container {name} ends with exit code {code}")
        }
        (_, PULLING | CREATING | PULLED, _) => "pulling an image".to_owned(),
        (_, "", "") => "starting".to_owned(),
        (_, "", message) => {
            format!("not ready: {}", message.split_once(": ").map_or(message, |(cause, _)| cause))
        }
        (_, reason, _) => format!("not ready: {reason}"),
    }
}

/// The reason and the message from the agent, or the readiness gate that keeps a pod from being ready.
fn words_of(pod: &Pod) -> String {
    if pod.has_ready_containers()
        && let Some(gate) = pod.closed_gate()
    {
        return format!("its readiness gate {gate} is closed until a controller sets that condition to True");
    }
    match (pod.status.reason.as_str(), pod.status.message.as_str()) {
        ("", "") => "its containers are not ready yet".to_owned(),
        ("", message) => message.to_owned(),
        (reason, "") => reason.to_owned(),
        (reason, message) => format!("{reason}: {message}"),
    }
}

fn explain_hold(state: &State, key: &Key, pod: &Pod, hold: &Hold) -> Explanation {
    let (name, node) = (display_name(key), &hold.node);
    let boot = state.nodes.get(node).map(|n| n.boot_id.to_string()).unwrap_or_default();
    let mut evidence = vec![
        format!(
            "the leader had heard nothing of node {node} for {} when it declared the node unreachable",
            seconds(hold.at_ms.saturating_sub(hold.heard_at_ms))
        ),
        format!("revision {} recorded the hold; there is no evidence that boot {boot} has ended", hold.since),
    ];
    if state.awaits(node) {
        // No leader has measured a silence.
        evidence[0] = roll_call::silence(node);
    }
    for (volume, record) in state.volumes_of(pod) {
        if let Some(attachment) = record.attachments.get(node) {
            evidence.push(format!(
                "volume {volume} is attached to {node} under fence {}; driver {} {}",
                attachment.fence,
                record.spec.driver,
                state.old_writer(record, node).words
            ));
        }
    }
    if pod.deletion.is_some() {
        evidence.push("its deletion is recorded, and waits for a report of the node or for an exit".to_owned());
    }
    let rest = workload::stand_in(state, key, pod)
        .map_or_else(|| " and writing to its volume".to_owned(), |more| format!("; {more}"));
    Explanation {
        reason: Reason::Held,
        sentence: format!(
            "pod {name} is held: node {node} is unreachable, and {name} may still be running there{rest}"
        ),
        blocking: Some((ObjectKind::Node, Key::cluster_wide(node.as_str()))),
        since_ms: Some(hold.at_ms),
        evidence,
        exits: exits(key, node),
    }
}

/// The ways to end a hold: two kinds of evidence, and then two assertions.
#[must_use]
pub fn exits(pod: &Key, node: &NodeName) -> Vec<Exit> {
    vec![
        Exit::Heal(node.clone()),
        Exit::RestartNode(node.clone()),
        Exit::RemoveNode(node.clone()),
        Exit::ForceDelete(pod.clone()),
    ]
}
