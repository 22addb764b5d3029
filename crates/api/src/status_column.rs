//! The status of a pod or a node in one word, as tables and reports show it.

use crate::v1;

/// The status of a condition, such as "True".
#[must_use]
pub fn condition<'a>(conditions: &'a [v1::Condition], name: &str) -> Option<&'a v1::Condition> {
    conditions.iter().find(|condition| condition.r#type.eq_ignore_ascii_case(name))
}

/// Whether a condition is true.
#[must_use]
pub fn is_true(conditions: &[v1::Condition], name: &str) -> bool {
    condition(conditions, name).is_some_and(|condition| condition.status == "True")
}

/// Whether a pod is held: its node is unreachable, so the pod may still run and is not replaced.
#[must_use]
pub fn is_held(pod: &v1::Pod) -> bool {
    pod.status.as_ref().is_some_and(|status| status.hold.is_some() || is_true(&status.conditions, "Held"))
}

/// The pod's status in one word.
#[must_use]
pub fn pod_status(pod: &v1::Pod) -> String {
    let status = pod.status.clone().unwrap_or_default();
    if is_held(pod) {
        return "Held".to_owned();
    }
    if pod.metadata.as_ref().is_some_and(|metadata| !metadata.deletion_timestamp.is_empty()) {
        return "Terminating".to_owned();
    }
    if let Some(initializing) = init_status(pod) {
        return initializing;
    }
    let states = status.container_statuses.iter().filter_map(|container| container.state.as_ref());
    let reason = states.rev().find_map(|state| match (&state.waiting, &state.terminated) {
        (Some(waiting), _) if !waiting.reason.is_empty() => Some(waiting.reason.clone()),
        (_, Some(terminated)) if !terminated.reason.is_empty() => Some(terminated.reason.clone()),
        _ => None,
    });
    reason.or_else(|| (!status.reason.is_empty()).then(|| status.reason.clone())).unwrap_or(status.phase)
}

/// The progress of the init containers in kubectl's form; `None` once they have ended.
fn init_status(pod: &v1::Pod) -> Option<String> {
    let statuses = &pod.status.as_ref()?.init_container_statuses;
    // The next container starts when one has succeeded, or when a sidecar has started.
    let is_over = |status: &v1::ContainerStatus| {
        let ended = status.state.as_ref().and_then(|state| state.terminated.as_ref());
        ended.map_or(status.started == Some(true) && is_sidecar(pod, &status.name), |ended| ended.exit_code == 0)
    };
    let is_begun = pod.status.as_ref().is_some_and(|status| status.phase != "Pending");
    let done = statuses.iter().position(|status| !is_over(status)).filter(|_| !is_begun)?;
    let waiting = statuses[done].state.as_ref().and_then(|state| state.waiting.as_ref());
    Some(match waiting {
        Some(waiting) if !waiting.reason.is_empty() && waiting.reason != "PodInitializing" => {
            format!("Init:{}", waiting.reason)
        }
        _ => format!("Init:{done}/{}", statuses.len()),
    })
}

/// Whether an init container is a sidecar, which runs on beside the main containers.
#[must_use]
pub fn is_sidecar(pod: &v1::Pod, name: &str) -> bool {
    let mut containers = pod.spec.iter().flat_map(|spec| &spec.init_containers);
    containers.any(|container| container.name == name && container.restart_policy == "Always")
}

/// The node's status, as `get nodes` shows it.
#[must_use]
pub fn node_status(node: &v1::Node) -> String {
    let has = |condition: &str| node.status.as_ref().is_some_and(|status| is_true(&status.conditions, condition));
    node_status_from(has, node.spec.as_ref().is_some_and(|spec| spec.unschedulable))
}

/// The status of a node in any form. `has` says whether a condition of the node is true.
pub fn node_status_from(has: impl Fn(&str) -> bool, is_cordoned: bool) -> String {
    let mut words = vec![if has("Ready") { "Ready" } else { "NotReady" }];
    if has(domain::object::Stall::CONDITION) {
        words.push(domain::object::Stall::CONDITION);
    }
    if is_cordoned {
        words.push("SchedulingDisabled");
    }
    words.join(",")
}
