//! A pod. A held one looks like a pod on a lost node of Kubernetes, because programs read that: it is not ready, and its phase and its
//! containers are as they were reported last. The reason and a condition say that it is held.
//!
//! k9s computes its own column STATUS, and shows `Init:…` for a pod that is held before its init containers are done.

use crate::json::{each, elements, put};
use crate::objects::{condition, to_json};
use crate::spelling;
use api::convert::{pod_to_wire, pod_without_spec_to_wire};
use api::time::format_ms;
use domain::api_access::{self, MOUNT_PATH, ROOT_CONFIG, ROOT_FILE, TOKEN_SECONDS};
use domain::id::{Key, NodeName};
use domain::images::{CREATING, PULLED, PULLING};
use domain::object::{Phase, Pod};
use domain::status::FormerCopy;
use domain::why::Exit;
use domain::{State, uid_text};
use schema::defaults;
use serde_json::{Value, json};
use std::borrow::Cow;

/// The reason of a held pod, and its condition.
pub(crate) const HELD: &str = "Held";
/// The condition of a pod beside which a former one of its name may run.
pub(crate) const FORMER_COPY: &str = "FormerCopyMayRun";

/// The node that a pod has, or had at its end.
pub(crate) fn node(pod: &Pod) -> Option<&NodeName> {
    pod.last_binding().map(|binding| &binding.node).or_else(|| pod.end.as_ref()?.node.as_ref())
}

/// Why a pod is held, and the three exits.
pub(crate) fn hold_message(key: &Key, node: &NodeName) -> String {
    let exits = [Exit::RestartNode(node.clone()), Exit::RemoveNode(node.clone()), Exit::ForceDelete(key.clone())];
    let [restart, remove, force] = exits.map(|exit| match exit.command() {
        Some(command) => format!("{} ({})", command.replacen("holdfast", "kubectl", 1), exit.meaning()),
        None => exit.meaning(),
    });
    format!(
        "node {node} is unreachable, and {} may still be running there and writing to its volumes. It stays until the node \
         returns, or one of three exits: (1) {restart}; (2) {remove}; (3) {force}",
        key.name
    )
}

/// A sentence about the former copies of pods.
pub(crate) fn former_message(copies: &[FormerCopy]) -> String {
    let sentence = |copy: &FormerCopy| {
        let at = format_ms(copy.at_ms - copy.at_ms % 1_000);
        format!(
            "a former copy of {} may still run on node {}: a user declared it dead at {at}",
            copy.pod.name, copy.node
        )
    };
    copies.iter().map(sentence).collect::<Vec<_>>().join("; ")
}

/// `bare` has no objects.
pub(crate) fn pod(bare: &State, key: &Key, pod: &Pod) -> Value {
    let mut object = to_json(&pod_to_wire(bare, key, &without_hold(pod)).into());
    complete_spec(&mut object, key, pod);
    object["status"]["qosClass"] = quality_of_service(&object["spec"]).into();
    complete_rest(&mut object, bare, key, pod);
    object
}

/// The same without the spec, and without the class of service that follows from it.
pub(crate) fn without_spec(bare: &State, key: &Key, pod: &Pod) -> Value {
    let mut object = to_json(&pod_without_spec_to_wire(bare, key, &without_hold(pod)).into());
    complete_rest(&mut object, bare, key, pod);
    object
}

fn without_hold(pod: &Pod) -> Cow<'_, Pod> {
    if pod.hold.is_some() { Cow::Owned(Pod { hold: None, ..pod.clone() }) } else { Cow::Borrowed(pod) }
}

/// [`crate::similar_pods`] must know each field of the pod that has an influence on the spec.
fn complete_spec(object: &mut Value, key: &Key, pod: &Pod) {
    let mut template = Value::from_iter([("spec", object["spec"].take())]);
    defaults::of_pod_spec(&mut template["spec"]);
    spelling::restore(&mut template, &pod.template.spelling);
    object["spec"] = template["spec"].take();
    if pod.api.has_token {
        add_token_volume(&mut object["spec"], api_access::volume_name(pod.meta.uid).as_str());
    }
    if !pod.is_bare() {
        object["spec"]["hostname"] = key.name.as_str().into();
        put(&mut object["spec"], "subdomain", json!(Some(pod.service_name.as_str()).filter(|name| !name.is_empty())));
    }
    defaults::fill(object);
}

fn complete_rest(object: &mut Value, bare: &State, key: &Key, pod: &Pod) {
    if let Some(deletion) = &pod.deletion {
        object["metadata"]["generation"] = pod.meta.generation.next().0.into();
        // A pod without a node has nothing to stop.
        let grace_ms = if pod.binding.is_some() { deletion.grace_ms } else { 0 };
        object["metadata"]["deletionTimestamp"] = format_ms(deletion.at_ms.saturating_add(grace_ms)).into();
        if grace_ms == 0 {
            object["metadata"]["deletionGracePeriodSeconds"] = 0.into();
        }
    }
    if !pod.is_bare() {
        object["metadata"]["generateName"] = format!("{}-", pod.set).into();
    }
    add_status(&mut object["status"], pod);
    add_conditions(&mut object["status"], key, pod);
    let uid = uid_text(&bare.cluster, pod.meta.uid);
    for list in ["containerStatuses", "initContainerStatuses"] {
        each(&mut object["status"], list).for_each(|container| identify(container, &uid));
    }
}

/// Adds the volume that the agent gives to the pod.
fn add_token_volume(spec: &mut Value, name: &str) {
    let append = |map: &mut Value, list: &str, last: Value| match &mut map[list] {
        Value::Array(known) => known.push(last),
        absent => *absent = vec![last].into(),
    };
    let volume = json!({"name": name, "projected": {"defaultMode": 0o644, "sources": [
        {"serviceAccountToken": {"expirationSeconds": TOKEN_SECONDS, "path": "token"}},
        {"configMap": {"name": ROOT_CONFIG, "items": [{"key": ROOT_FILE, "path": ROOT_FILE}]}},
        {"downwardAPI": {"items": [{"path": "namespace", "fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.namespace"}}]}},
    ]}});
    append(spec, "volumes", volume);
    for list in ["initContainers", "containers"] {
        for container in each(spec, list) {
            if elements(&container["volumeMounts"]).iter().all(|mount| mount["mountPath"] != MOUNT_PATH) {
                append(container, "volumeMounts", json!({"name": name, "mountPath": MOUNT_PATH, "readOnly": true}));
            }
        }
    }
}

fn add_status(status: &mut Value, pod: &Pod) {
    // Kubernetes has the reasons of containers in these alone.
    if !pod.status.containers.is_empty() && pod.status.phase != Phase::Failed {
        (status["reason"], status["message"]) = (Value::Null, Value::Null);
    }
    let Some(binding) = pod.last_binding() else { return };
    status["podIPs"] = json!([{"ip": status["podIP"]}]);
    let moved = pod.noted().host_address;
    if let Some(host) = [moved.as_str(), binding.host_address.as_str()].into_iter().find(|host| !host.is_empty()) {
        (status["hostIP"], status["hostIPs"]) = (host.into(), json!([{"ip": host}]));
    }
    if pod.status.containers.is_empty() && pod.status.phase == Phase::Pending {
        let reason = Some(pod.status.reason.as_str()).filter(|reason| !reason.is_empty()).unwrap_or(CREATING);
        let waiting = json!({"waiting": {"reason": reason, "message": status["message"]}});
        let mut containers = Vec::from_iter(&pod.template.containers);
        containers.sort_by_key(|one| one.name.as_str());
        status["containerStatuses"] = containers
            .iter()
            .map(|one| json!({"name": one.name.as_str(), "image": one.image.as_str(), "state": waiting}))
            .collect();
    }
    complete_containers(status);
}

/// Adds the fields that a kubelet reports for every container.
pub(crate) fn complete_containers(status: &mut Value) {
    for list in ["containerStatuses", "initContainerStatuses"] {
        each(status, list)
            .filter(|container| container["lastState"].is_null())
            .for_each(|container| container["lastState"] = json!({}));
        // A kubelet always gives a reason, also in the moment before a start.
        each(status, list)
            .filter_map(|container| container.pointer_mut("/state/waiting").filter(|waiting| waiting.is_object()))
            .filter(|waiting| matches!(waiting["reason"].as_str(), None | Some("" | PULLING | PULLED)))
            .for_each(|waiting| waiting["reason"] = CREATING.into());
    }
}

/// Gives each run of a container an id that it keeps after its end. stern shows no log without one.
fn identify(container: &mut Value, pod_uid: &str) {
    let (name, restarts) =
        (container["name"].as_str().unwrap_or_default(), container["restartCount"].as_u64().unwrap_or(0));
    let is_waiting = container["state"]["waiting"].is_object();
    let [latest, former] = [restarts, restarts.saturating_sub((!is_waiting).into())]
        .map(|run| Value::from(format!("holdfast://{pod_uid}-{name}-{run}")));
    let mut has_run = !is_waiting;
    for (place, id) in [("/state/terminated", &latest), ("/lastState/terminated", &former)] {
        if let Some(ended @ Value::Object(_)) = container.pointer_mut(place) {
            (ended["containerID"], has_run) = (id.clone(), true);
        }
    }
    container["containerID"] = if has_run { latest } else { Value::Null };
}

fn add_conditions(status: &mut Value, key: &Key, pod: &Pod) {
    let mut added = Vec::new();
    if let Some(binding) = pod.last_binding() {
        let is_done = |at: usize, is_sidecar: bool| {
            let reported = pod.status.init_containers.get(at);
            reported.is_some_and(|own| if is_sidecar { own.is_running } else { own.last_exit == Some(0) })
        };
        let is_initialized = pod.status.containers.iter().any(|own| own.is_running || own.last_exit.is_some())
            || pod.template.init_containers.iter().enumerate().all(|(at, container)| is_done(at, container.is_sidecar));
        let reason = if is_initialized { "" } else { "ContainersNotInitialized" };
        added.push(condition("Initialized", is_initialized, Some(binding.at_ms), reason, ""));
    }
    let former = former_message(&pod.noted().former);
    if let Some(copy) = pod.noted().former.first() {
        added.push(condition(FORMER_COPY, true, Some(copy.at_ms), "ForceDeleted", &former));
        // `kubectl describe` shows no messages of conditions.
        status["message"] = status["message"].as_str().map_or(former.clone(), |own| format!("{own}; {former}")).into();
    }
    match &pod.hold {
        Some(hold) => {
            let mut message = hold_message(key, &hold.node);
            if hold.is_discounted {
                message.push_str(". It has no claims, so another pod has started beside it");
            }
            added.push(condition(HELD, true, Some(hold.at_ms), "NodeUnreachable", &message));
            let whole = if former.is_empty() { message } else { format!("{message}; {former}") };
            (status["reason"], status["message"]) = (HELD.into(), whole.into());
            let since_ms = if pod.is_reported_ready() { hold.at_ms } else { pod.unready_since_ms() };
            let unready = condition(
                "Ready",
                false,
                Some(since_ms),
                "NodeUnreachable",
                &format!("node {} is unreachable", hold.node),
            );
            each(status, "conditions")
                .filter(|known| known["type"] == "Ready")
                .for_each(|ready| ready.clone_from(&unready));
        }
        None => added.push(condition(HELD, false, None, "", "")),
    }
    if let Some(conditions) = status["conditions"].as_array_mut() {
        conditions.extend(added);
    }
}

fn quality_of_service(spec: &Value) -> &'static str {
    let containers = ["containers", "initContainers"].into_iter().filter_map(|list| spec[list].as_array()).flatten();
    let amounts: Vec<_> = containers
        .flat_map(|one| {
            ["cpu", "memory"].map(|name| (&one["resources"]["requests"][name], &one["resources"]["limits"][name]))
        })
        .collect();
    if amounts.iter().all(|(request, limit)| request.is_null() && limit.is_null()) {
        "BestEffort"
    } else if amounts.iter().all(|(request, limit)| !limit.is_null() && (request.is_null() || request == limit)) {
        "Guaranteed"
    } else {
        "Burstable"
    }
}

#[cfg(test)]
mod tests {
    use domain::object::{Binding, CRASHING, ContainerStatus};

    use super::*;

    #[test]
    fn a_waiting_container_has_a_reason() {
        for (reason, expected) in [("", CREATING), (PULLING, CREATING), (CRASHING, CRASHING)] {
            let mut pod = Pod { binding: Some(Binding::default()), ..Pod::default() };
            pod.status.containers = vec![ContainerStatus { reason: reason.into(), ..ContainerStatus::default() }];
            let object = super::pod(&State::default(), &Key::new("default", "db-0"), &pod);
            assert_eq!(object["status"]["containerStatuses"][0]["state"]["waiting"]["reason"], expected);
        }
    }
}
