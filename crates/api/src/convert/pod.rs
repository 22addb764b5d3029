//! Writes pods. A held pod has the reason of its hold, the evidence, and the exits.

use super::check::seconds_to_wire;
use super::meta::{condition, meta_to_wire, owner_to_wire};
use super::template_out::{claim_volume, spec_to_wire};
use super::why::exit_to_wire;
use crate::time::format_ms;
use crate::v1;
use domain::id::VolumeName;
use domain::id::{Key, Uid};
use domain::object::Volume;
use domain::object::{ContainerStatus, Hold, LeftBehind, Phase, Pod};
use domain::storage_client::OldWriter;
use domain::{ObjectKind, State};
use std::net::Ipv4Addr;
use std::sync::Arc;

/// Shells and agents tell a deadly signal as this plus its number.
const SIGNAL_BASE: i32 = 128;

/// A pod's address as people write it; empty while it has none.
#[must_use]
pub fn address_text(address: u32) -> String {
    if address == 0 { String::new() } else { Ipv4Addr::from_bits(address).to_string() }
}

/// Writes a pod.
#[must_use]
pub fn pod_to_wire(state: &State, key: &Key, pod: &Pod) -> v1::Pod {
    let mut spec = spec_to_wire(&pod.template);
    let named = pod.claims.iter().filter(|used| !pod.template.is_ephemeral(used));
    let claims: Vec<_> = named.map(|c| claim_volume(c.volume.as_str(), c.claim.name.as_str())).collect();
    // The claims of the pod replace those in its template.
    spec.volumes.retain(|volume| volume.persistent_volume_claim.is_none());
    spec.volumes.splice(0..0, claims);
    let last_node = || pod.end.as_ref().and_then(|end| end.node.as_ref());
    let node = pod.last_binding().map(|binding| &binding.node).or_else(last_node);
    spec.node_name = node.unwrap_or(&pod.template.node_name).to_string();
    v1::Pod { spec: Some(spec), ..pod_without_spec_to_wire(state, key, pod) }
}

/// Writes the metadata and the status of a pod.
#[must_use]
pub fn pod_without_spec_to_wire(state: &State, key: &Key, pod: &Pod) -> v1::Pod {
    let mut metadata = meta_to_wire(state, key, &pod.meta);
    metadata.owner_references.splice(0..0, pod.owner.map(|uid| owner_to_wire(state, pod.set.as_str(), uid)));
    metadata.finalizers = pod.finalizers.iter().map(ToString::to_string).collect();
    if let Some(deletion) = &pod.deletion {
        metadata.deletion_timestamp = format_ms(deletion.at_ms);
        metadata.deletion_grace_period_seconds = Some(seconds_to_wire(deletion.grace_ms));
    }
    v1::Pod {
        api_version: "v1".to_owned(),
        kind: "Pod".to_owned(),
        metadata: Some(metadata),
        spec: None,
        status: Some(status_to_wire(state, key, pod)),
    }
}

fn status_to_wire(state: &State, key: &Key, pod: &Pod) -> v1::PodStatus {
    let phase = if pod.hold.is_some() { "Unknown" } else { pod.status.phase.as_str() };
    let (reason, message) = match &pod.hold {
        Some(hold) => ("Held".to_owned(), hold_message(key, hold)),
        None => (pod.status.reason.to_string(), pod.status.message.to_string()),
    };
    let node = pod.binding.as_ref().and_then(|binding| state.nodes.get(&binding.node));
    let container = |status: &ContainerStatus| container_to_wire(pod, status);
    // A kubelet sorts these, and leaves the init containers in their order.
    let mut container_statuses: Vec<_> = pod.status.containers.iter().map(container).collect();
    container_statuses.sort_by(|one, other| one.name.cmp(&other.name));
    v1::PodStatus {
        phase: phase.to_owned(),
        conditions: conditions(key, pod),
        reason,
        message,
        pod_ip: pod.last_binding().map(|binding| address_text(binding.address)).unwrap_or_default(),
        host_ip: node.and_then(|node| node.info.get(&"address".into())).map(ToString::to_string).unwrap_or_default(),
        start_time: time_unless_zero(pod.status.started_at_ms),
        container_statuses,
        init_container_statuses: pod.status.init_containers.iter().map(container).collect(),
        incarnation: pod.incarnation.0,
        hold: pod.hold.as_ref().map(|hold| hold_to_wire(state, key, hold)),
        former_pods: state
            .former_copies(key)
            .map(|(pod, uid, left)| former_pod_to_wire(state, pod, uid, left))
            .collect(),
    }
}

/// Writes a former pod that may still run.
pub(super) fn former_pod_to_wire(state: &State, key: &Key, uid: Uid, left: &LeftBehind) -> v1::FormerPod {
    v1::FormerPod {
        namespace: key.namespace.to_string(),
        name: key.name.to_string(),
        uid: domain::uid_text(&state.cluster, uid),
        node: left.node.to_string(),
        since: format_ms(left.at_ms),
    }
}

fn conditions(key: &Key, pod: &Pod) -> Vec<v1::Condition> {
    let scheduled = match (pod.last_binding(), &pod.unplaced) {
        (Some(binding), _) => condition("PodScheduled", "True", binding.at_ms, "", ""),
        (None, Some(unplaced)) => {
            let message = unplaced.to_string();
            condition("PodScheduled", "False", pod.meta.created_at_ms, "Unschedulable", &message)
        }
        (None, None) => condition("PodScheduled", "False", pod.meta.created_at_ms, "", ""),
    };
    let ready = |kind: &str| match &pod.hold {
        Some(hold) => {
            let message = format!("node {} is unreachable", hold.node);
            let since_ms = if pod.is_reported_ready() { hold.at_ms } else { pod.unready_since_ms() };
            condition(kind, "False", since_ms, "NodeUnreachable", &message)
        }
        None if pod.has_ready_containers() && !pod.template.readiness_gates.is_empty() => gated_condition(kind, pod),
        None if pod.is_ready() => condition(kind, "True", pod.ready_at_ms, "", ""),
        None => {
            let reason = match pod.status.reason.as_str() {
                "" => "ContainersNotReady",
                reason => reason,
            };
            condition(kind, "False", pod.unready_since_ms(), reason, pod.status.message.as_str())
        }
    };
    let mut conditions = vec![scheduled, ready("ContainersReady"), ready("Ready")];
    if let Some(hold) = &pod.hold {
        conditions.push(condition("Held", "True", hold.at_ms, "NodeUnreachable", &hold_message(key, hold)));
    }
    conditions
}

/// The condition `ContainersReady` or `Ready` of a pod that has readiness gates and ready containers.
fn gated_condition(kind: &str, pod: &Pod) -> v1::Condition {
    match pod.closed_gate() {
        // The time at which the containers alone became ready is not recorded.
        _ if kind != "Ready" => condition(kind, "True", pod.status.started_at_ms.max(pod.meta.created_at_ms), "", ""),
        None => condition(kind, "True", pod.ready_at_ms, "", ""),
        Some(gate) => {
            let message = format!("the condition of the readiness gate {gate} is not True");
            condition(kind, "False", pod.unready_since_ms(), "ReadinessGatesNotReady", &message)
        }
    }
}

fn hold_message(key: &Key, hold: &Hold) -> String {
    let node = &hold.node;
    format!(
        "node {node} is unreachable, and the pod may still be running there; `holdfast why pod/{}` shows how to end this",
        key.name
    )
}

fn hold_to_wire(state: &State, key: &Key, hold: &Hold) -> v1::Hold {
    let explanation = domain::explain(state, ObjectKind::Pod, key).unwrap_or_default();
    let volume = |(name, volume): (&VolumeName, &Arc<Volume>)| {
        let (driver, OldWriter { is_refused, words }) = (&volume.spec.driver, state.old_writer(volume, &hold.node));
        let message = format!("driver {driver} of volume {name} {words}");
        v1::HeldVolume { name: name.to_string(), driver: driver.to_string(), refuses_old_writer: is_refused, message }
    };
    v1::Hold {
        volumes: state.pods.get(key).into_iter().flat_map(|pod| state.volumes_of(pod)).map(volume).collect(),
        since_revision: hold.since.0,
        since: format_ms(hold.at_ms),
        node: hold.node.to_string(),
        evidence: explanation.evidence,
        exits: explanation.exits.iter().map(exit_to_wire).collect(),
    }
}

fn container_to_wire(pod: &Pod, status: &ContainerStatus) -> v1::ContainerStatus {
    let image = pod.template.every_container().find(|container| container.name == status.name);
    let ended = status.last_exit.map(|code| ended(code, status));
    let mut init_containers = pod.template.init_containers.iter();
    // An init container that has run to its end does not come back.
    let is_init = init_containers.any(|container| container.name == status.name && !container.is_sidecar);
    let is_final = [domain::object::COMPLETED, domain::object::FAILED].contains(&status.reason.as_str());
    let is_done = is_final || (status.last_exit == Some(0) && is_init);
    let is_over = match pod.status.phase {
        Phase::Succeeded | Phase::Failed => true,
        Phase::Pending | Phase::Running => is_done,
    };
    // Only the first start of a pod is recorded; a wrong time would be worse than none.
    let started_at_ms = if status.restart_count == 0 { pod.status.started_at_ms } else { 0 };
    let state = match (status.is_running, &ended) {
        (true, _) => v1::ContainerState {
            running: Some(v1::ContainerStateRunning { started_at: time_unless_zero(started_at_ms) }),
            ..v1::ContainerState::default()
        },
        (false, Some(ended)) if is_over => ended.clone(),
        (false, _) => v1::ContainerState {
            waiting: Some(v1::ContainerStateWaiting {
                reason: status.reason.to_string(),
                message: waiting_message(pod, status),
            }),
            ..v1::ContainerState::default()
        },
    };
    v1::ContainerStatus {
        name: status.name.to_string(),
        state: Some(state),
        last_state: ended.filter(|_| !is_over),
        ready: status.is_ready && pod.hold.is_none(),
        restart_count: i32::try_from(status.restart_count).unwrap_or(i32::MAX),
        image: image.map(|container| container.image.to_string()).unwrap_or_default(),
        image_id: status.runs.to_string(),
        container_id: if status.pid == 0 { String::new() } else { format!("process://{}", status.pid) },
        started: Some(status.is_running && !status.is_starting),
    }
}

/// Agents report one sentence for each pod: that of its first container with a failure, or of the pod itself.
fn waiting_message(pod: &Pod, status: &ContainerStatus) -> String {
    let mut containers = pod.status.init_containers.iter().chain(&pod.status.containers);
    let first = containers.find(|other| other.reason == pod.status.reason && !other.is_running);
    let is_about_it = first.is_some_and(|first| first.name == status.name);
    match (status.reason.as_str(), status.last_exit) {
        _ if is_about_it && !pod.status.message.as_str().is_empty() => pod.status.message.to_string(),
        (domain::object::CRASHING, Some(code)) => format!("container {} ended with exit code {code}", status.name),
        ("", _) => pod.status.message.to_string(),
        (reason, _) if reason == domain::object::INITIALIZING => {
            "the init containers before it are not done".to_owned()
        }
        (reason, _) => format!("container {} cannot start: {reason}", status.name),
    }
}

fn ended(exit_code: i32, status: &ContainerStatus) -> v1::ContainerState {
    let signal = exit_code.saturating_sub(SIGNAL_BASE);
    let reason = match exit_code {
        _ if status.was_out_of_memory => "OOMKilled",
        0 => "Completed",
        _ => "Error",
    };
    v1::ContainerState {
        terminated: Some(v1::ContainerStateTerminated {
            exit_code,
            signal: signal.max(0),
            reason: reason.to_owned(),
            message: status.exit_message.to_string(),
            ..v1::ContainerStateTerminated::default()
        }),
        ..v1::ContainerState::default()
    }
}

fn time_unless_zero(at_ms: u64) -> String {
    if at_ms == 0 { String::new() } else { format_ms(at_ms) }
}
