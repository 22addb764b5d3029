//! Warnings about the effects of a write that differ from those in Kubernetes.

use super::Deletion;
use crate::json::elements;
use crate::objects::template_place;
use crate::pod::hold_message;
use domain::extra::Propagation;
use domain::id::{Key, NodeName, VolumeName};
use domain::object::{Binding, Pod, Volume};
use domain::record::{Record, Value as Typed};
use domain::workload::WorkloadKind;
use domain::{Command, ObjectKind, State, StoredKind};
use serde_json::Value;
use std::sync::Arc;

/// The most pods that the warnings of one deletion name. The others are counted.
const PODS_MAX: usize = 1_000;

/// The warning for a new object of a kind without an effect.
pub(super) fn of_new(state: &State, kind: ObjectKind) -> Option<String> {
    let why = api::manifest::kind_without_effect(state, kind)?.why;
    Some(format!("this {kind} is stored, and has no effect: {why}"))
}

/// The warnings for the parts of an object that have no effect.
pub(super) fn of_content(kind: ObjectKind, object: &Value) -> Vec<String> {
    match kind {
        ObjectKind::Stored(StoredKind::CustomResourceDefinition) => schema::custom::warnings(object),
        ObjectKind::Stored(StoredKind::MutatingWebhookConfiguration | StoredKind::ValidatingWebhookConfiguration) => {
            elements(&object["webhooks"]).iter().flat_map(crate::webhooks::warnings).collect()
        }
        ObjectKind::Secret
            if object["type"] == "kubernetes.io/service-account-token" && object["data"]["token"].is_null() =>
        {
            vec!["this Secret gets no token: use a TokenRequest, such as `kubectl create token`".to_owned()]
        }
        ObjectKind::Stored(StoredKind::EndpointSlice) if object["addressType"] != "IPv4" => {
            vec!["this EndpointSlice is stored, and has no effect: services lead only to addresses of IPv4".to_owned()]
        }
        ObjectKind::Stored(StoredKind::CSIDriver) => unserved_settings(&object["spec"]),
        ObjectKind::Stored(StoredKind::ResourceQuota) => {
            let keys = object["spec"]["hard"].as_object().into_iter().flatten().map(|(key, _)| key);
            let uncounted = keys.filter(|key| !domain::admission::is_counted(key));
            uncounted.map(|key| format!("spec.hard[{key}] has no effect: only pods and claims are counted")).collect()
        }
        ObjectKind::Pod => repeated_variables(object),
        ObjectKind::CronJob
        | ObjectKind::DaemonSet
        | ObjectKind::Deployment
        | ObjectKind::Job
        | ObjectKind::ReplicaSet
        | ObjectKind::StatefulSet => {
            object.pointer(template_place(kind)).map(|spec| repeated_variables(&spec["template"])).unwrap_or_default()
        }
        _ => Vec::new(),
    }
}

/// The warnings for the settings of a CSIDriver that have no effect.
fn unserved_settings(spec: &Value) -> Vec<String> {
    let settings = [
        ("storageCapacity", "placement does not track the capacity of storage"),
        ("tokenRequests", "the driver receives no tokens of pods"),
        ("requiresRepublish", "a volume is published once for each pod"),
    ];
    let asked = settings.into_iter().filter(|(field, _)| spec[field] == true || !elements(&spec[field]).is_empty());
    asked.map(|(field, why)| format!("spec.{field} has no effect: {why}")).collect()
}

/// The warnings for a deployment whose rolling update gives a claim two writers. Its new pod starts on the node that has the volume.
pub(super) fn of_rollout(state: &State, key: &Key, commands: &[Command]) -> Vec<String> {
    let spec = commands.iter().find_map(|command| match command {
        Command::ApplyWorkload { kind: WorkloadKind::Deployment, spec, .. } => Some(spec),
        _ => None,
    });
    let claims = spec.into_iter().flat_map(|spec| state.claims_shared_by_rollout(key, spec));
    let warning = |claim: Key| {
        format!(
            "during a rolling update, an old and a new pod write to the ReadWriteOnce claim {} at the same time, on one node, and \
             Kubernetes stalls if they get different nodes: use the strategy Recreate, or mount the claim read-only",
            claim.name
        )
    };
    claims.map(warning).collect()
}

/// Patches merge the variables of a container by name, so the removal of one entry removes both.
fn repeated_variables(pod: &Value) -> Vec<String> {
    let containers = ["initContainers", "containers"].into_iter().flat_map(|list| elements(&pod["spec"][list]));
    let warn = |container: &Value| {
        let mut seen = std::collections::BTreeSet::new();
        let repeated = elements(&container["env"]).iter().find(|variable| !seen.insert(variable["name"].as_str()))?;
        Some(format!(
            "container {} sets the variable {} twice: the last entry counts, and a later apply may drop both",
            container["name"], repeated["name"]
        ))
    };
    containers.filter_map(warn).collect()
}

/// The warnings about the volumes of a pod in an exit, or about a deletion that will wait. The first warning of an exit is about the
/// assertion itself, and any others are about storage.
pub(super) fn of_deletion(state: &State, record: &Record, how: &Deletion) -> Vec<String> {
    let key = &record.key;
    let held: Vec<(&Key, &Arc<Pod>)> = match &record.value {
        Typed::Pod(pod) if how.force => return forced(state, key, pod),
        Typed::Node(_) => {
            let name = NodeName::from(key.name.shared());
            let pods: Vec<_> = state.pods_on(&name).collect();
            let all = format!(
                "you assert that node {name} is gone: its {} pods are removed, and may still run there",
                pods.len()
            );
            let mut writers: Vec<_> = pods.iter().filter(|(_, pod)| !pod.claims.is_empty()).collect();
            // A response has room for only some warnings, so the dangerous pods come first.
            writers.sort_by_cached_key(|(_, pod)| {
                state.volumes_of(pod).all(|(_, volume)| state.old_writer(volume, &name).is_refused)
            });
            let rest = (writers.len() > PODS_MAX)
                .then(|| format!("{} more pods with volumes are left out", writers.len() - PODS_MAX));
            let storage =
                writers.iter().take(PODS_MAX).map(|(key, pod)| format!("pod {}: {}", key.name, storage(state, pod)));
            let unknown = state.unknown_clients(&name);
            if pods.is_empty() && unknown.is_none() {
                return Vec::new();
            }
            return [all].into_iter().chain(unknown).chain(storage).chain(rest).collect();
        }
        Typed::Pod(pod) => vec![(key, pod)],
        Typed::Namespace(_) => state.held().filter(|(pod, _)| pod.namespace == key.name).collect(),
        Typed::Claim(_) => state.users(key).collect(),
        Typed::Set(_) if how.propagation != Propagation::Orphan => state.members(key).collect(),
        _ => Vec::new(),
    };
    let waits = |(key, pod): (&Key, &Arc<Pod>)| {
        Some(format!(
            "the deletion will wait, because pod {} is held: {}",
            key.name,
            hold_message(key, &pod.hold.as_ref()?.node)
        ))
    };
    held.into_iter().filter_map(waits).take(1).collect()
}

/// The warnings after the confirmation of a restart: none if that was proven, because no former copy is left then.
#[must_use]
pub fn restart_warnings(state: &State, node: &NodeName) -> Vec<String> {
    let count = state.former_pods_on(node).count();
    if count == 0 {
        return Vec::new();
    }
    let assertion = format!(
        "you assert that every process of the former boot of node {node} is dead. If one of its {count} pods still runs, two copies \
         may write to the same volume"
    );
    let written =
        state.former_pods_on(node).flat_map(|(key, _, left)| left.volumes.iter().map(move |one| (key, &one.name)));
    let mut volumes: Vec<_> = written
        .filter_map(|(key, name)| {
            let (is_refused, words) = fencing(state, name, state.volumes.get(name)?, node);
            Some((is_refused, format!("pod {}: {words}", key.name)))
        })
        .collect();
    volumes.sort_by_key(|(is_refused, _)| *is_refused);
    let rest = (volumes.len() > PODS_MAX).then(|| format!("{} more volumes are left out", volumes.len() - PODS_MAX));
    [assertion].into_iter().chain(volumes.into_iter().take(PODS_MAX).map(|(_, words)| words)).chain(rest).collect()
}

/// Whether a volume refuses a former writer on a node, and a sentence about that.
fn fencing(state: &State, name: &VolumeName, volume: &Volume, node: &NodeName) -> (bool, String) {
    let old_writer = state.old_writer(volume, node);
    (old_writer.is_refused, format!("driver {} of volume {name} {}", volume.spec.driver, old_writer.words))
}

fn forced(state: &State, key: &Key, pod: &Pod) -> Vec<String> {
    let Some(Binding { node, .. }) = &pod.binding else { return Vec::new() };
    let name = &key.name;
    let storage = storage(state, pod);
    if pod.hold.is_some() || state.is_on_silent_node(pod) {
        return vec![format!("you assert that pod {name} is dead, and it may still run on node {node}: {storage}")];
    }
    let awaited = if state.awaits_unmount(pod) { "has unmounted its volumes" } else { "reports its end" };
    let stays = format!("pod {name} stays until node {node} {awaited}, or becomes unreachable");
    let later = (!pod.claims.is_empty()).then(|| format!("if {node} becomes unreachable: {storage}"));
    [stays].into_iter().chain(later).collect()
}

/// Whether the volumes of a pod keep it out once it is given up. Those that do not come first, because a long warning is cut.
fn storage(state: &State, pod: &Pod) -> String {
    let sentence = |(name, volume): (_, &Arc<Volume>)| Some(fencing(state, name, volume, &pod.binding.as_ref()?.node));
    let mut volumes: Vec<_> = state.volumes_of(pod).filter_map(sentence).collect();
    volumes.sort_by_key(|(is_refused, _)| *is_refused);
    let volumes: Vec<String> = volumes.into_iter().map(|(_, sentence)| sentence).collect();
    if volumes.is_empty() { "it has no volume that it could write to".to_owned() } else { volumes.join("; ") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_variable_that_is_set_twice_gets_a_warning() {
        for (names, count) in [(["A", "B", "C"], 0), (["A", "B", "A"], 1)] {
            let pod =
                json!({"spec": {"containers": [{"name": "main", "env": names.map(|name| json!({"name": name}))}]}});
            assert_eq!(of_content(ObjectKind::Pod, &pod).len(), count);
            assert_eq!(of_content(ObjectKind::Deployment, &json!({"spec": {"template": pod}})).len(), count);
        }
    }
}
