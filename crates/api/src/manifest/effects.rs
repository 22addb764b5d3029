//! Finds the parts of a stored object that have no effect in its cluster, by the table in `treatments.rs`.

use domain::admission::{is_counted, missing_reference};
use domain::affinity::node_label;
use domain::feature::Feature;
use domain::id::Key;
use domain::record::{StoreExt as _, Value as Typed, store_of};
use domain::workload::WorkloadKind;
use domain::{ObjectKind, State, StoredKind};
use schema::Message;
use serde_json::Value;

use super::default::is_harmless;
use super::node::Node;
use super::treatments::{Treatment, WHOLE, proto_name, row, treatment};

/// The fields that every kind has.
pub(super) const COMMON: [&str; 4] = ["apiVersion", "kind", "metadata", "status"];

/// A kind or a field that has no effect.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WithoutEffect {
    /// The name of the field; empty for the whole object.
    pub field: String,
    /// The reason.
    pub why: String,
    /// Whether it can stop a pod or its traffic in Kubernetes.
    pub can_stop: bool,
}

impl WithoutEffect {
    fn new(field: &str, why: &str, can_stop: bool) -> Self {
        Self { field: field.to_owned(), why: why.to_owned(), can_stop }
    }

    fn of(field: &str, treatment: Treatment) -> Option<Self> {
        match treatment {
            Treatment::Keep(why) => Some(Self::new(field, why, false)),
            Treatment::MayStop(why) => Some(Self::new(field, why, true)),
            Treatment::Acts | Treatment::Within | Treatment::Follow | Treatment::Refuse(_) => None,
        }
    }
}

/// The feature of a node whose kernel has refused the rules of network policies. Other nodes do not report it.
pub const POLICIES_FEATURE: &str = "feature/network-policies";
const QUICK: &str = "only the profile kubernetes enforces it";
/// The usual nodes of the large clouds have less ephemeral storage.
const EPHEMERAL_BYTES_USUAL: u64 = 100 << 30;
/// The labels that the nodes of each cloud have.
const CLOUD_TOPOLOGIES: [&str; 2] = ["topology.kubernetes.io/zone", "topology.kubernetes.io/region"];

/// Why no object of a kind has an effect in this cluster, if that is so.
#[must_use]
pub fn kind_without_effect(state: &State, kind: ObjectKind) -> Option<WithoutEffect> {
    match kind {
        ObjectKind::Stored(StoredKind::LimitRange | StoredKind::ResourceQuota) if !state.rules.admits_pods => {
            Some(WithoutEffect::new("", QUICK, true))
        }
        ObjectKind::Stored(StoredKind::NetworkPolicy) if !state.nodes.values().all(|node| node.has_pod_networks()) => {
            Some(WithoutEffect::new("", "pods have no networks of their own here", true))
        }
        ObjectKind::Stored(StoredKind::NetworkPolicy) => state.nodes.iter().find_map(|(name, node)| {
            let Feature::Off(reason) = Feature::parse(node.info.get(&POLICIES_FEATURE.into())?.as_str()) else {
                return None;
            };
            Some(WithoutEffect::new("", &format!("on node {name}, {reason}"), true))
        }),
        ObjectKind::Stored(StoredKind::Custom(_)) => None,
        _ => WithoutEffect::of("", row(kind.as_str(), WHOLE)?),
    }
}

/// The parts of an object that have no effect. `object` is its form in the Kubernetes API.
#[must_use]
pub fn without_effect(state: &State, kind: ObjectKind, key: &Key, object: &Value) -> Vec<WithoutEffect> {
    if kind == ObjectKind::Stored(StoredKind::HorizontalPodAutoscaler) && scales_at_once(state, key, &object["spec"]) {
        return vec![WithoutEffect::new(
            "",
            "Kubernetes would change the replicas at once, to be within its bounds",
            true,
        )];
    }
    if let Some(whole) = kind_without_effect(state, kind) {
        return vec![whole];
    }
    let mut found = Vec::new();
    let message = Message::find(object["apiVersion"].as_str().unwrap_or_default(), kind.as_str());
    if let Some(message) = message.filter(|_| row(kind.as_str(), WHOLE).is_none()) {
        search(state, message, object, &mut found);
    }
    match kind {
        ObjectKind::Stored(StoredKind::ResourceQuota) => {
            let keys = object["spec"]["hard"].as_object().into_iter().flatten().map(|(key, _)| key);
            found.extend(
                keys.filter(|key| !is_counted(key))
                    .map(|key| WithoutEffect::new(key, "only pods and claims are counted", true)),
            );
        }
        ObjectKind::Stored(StoredKind::MutatingWebhookConfiguration | StoredKind::ValidatingWebhookConfiguration) => {
            let mut rules = items(&object["webhooks"]).flat_map(|hook| items(&hook["rules"]));
            let is_any = |list: &Value, word: &str| items(list).any(|one| one == word || one == "*" || one == "*/*");
            let has_pods = rules.any(|rule| {
                is_any(&rule["apiGroups"], "")
                    && is_any(&rule["resources"], "pods")
                    && is_any(&rule["operations"], "CREATE")
            });
            found.extend(has_pods.then(|| WithoutEffect::new("rules", "no webhook sees the pods of a workload", true)));
        }
        ObjectKind::Stored(StoredKind::NetworkPolicy) => {
            let rules = items(&object["spec"]["egress"]);
            let mut blocks =
                rules.flat_map(|rule| items(&rule["to"])).filter_map(|peer| peer["ipBlock"]["cidr"].as_str());
            let why = "the API and the pods have other addresses in each cluster";
            found.extend(blocks.any(|cidr| !cidr.ends_with("/0")).then(|| WithoutEffect::new("ipBlock", why, true)));
        }
        ObjectKind::Secret
            if object["type"] == "kubernetes.io/service-account-token" && object["data"]["token"].is_null() =>
        {
            found.push(WithoutEffect::new("type", "the Secret gets no token", false));
        }
        _ => found.extend(skipped_admission(state, kind, key)),
    }
    found.sort();
    found.dedup();
    found
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Whether the workload of an autoscaler has too few or too many replicas. It leaves one without replicas alone.
fn scales_at_once(state: &State, autoscaler: &Key, spec: &Value) -> bool {
    let target = &spec["scaleTargetRef"];
    let key = Key::new(autoscaler.namespace.as_str(), target["name"].as_str().unwrap_or_default());
    let replicas = match target["kind"].as_str() {
        Some("StatefulSet") => state.sets.get(&key).map(|set| set.spec.replicas),
        Some("Deployment") => state.workloads[WorkloadKind::Deployment].get(&key).map(|one| one.spec.replicas),
        _ => None,
    };
    let bounds = spec["minReplicas"].as_u64().unwrap_or(1)..=spec["maxReplicas"].as_u64().unwrap_or(u64::MAX);
    replicas.is_some_and(|replicas| replicas != 0 && !bounds.contains(&replicas.into()))
}

/// Whether a `hostPath` must exist, and is none that every node has.
fn needs_path_of_node(host_path: &Value) -> bool {
    let top = host_path["path"].as_str().and_then(|path| path.split('/').nth(1)).unwrap_or_default();
    host_path["type"].as_str().is_some_and(|kind| !kind.is_empty() && !kind.ends_with("OrCreate"))
        && !["", "dev", "etc", "proc", "sys"].contains(&top)
}

/// A limit without a request is the request, too.
fn ephemeral_request(resources: &Value) -> Option<WithoutEffect> {
    let request = ["requests", "limits"].into_iter().find_map(|part| resources[part]["ephemeral-storage"].as_str())?;
    let can_stop = crate::quantity::parse_bytes(request).is_ok_and(|bytes| bytes > EPHEMERAL_BYTES_USUAL);
    let why = if can_stop { "few nodes of Kubernetes have so much" } else { "it reserves nothing on a node" };
    Some(WithoutEffect::new("requests.ephemeral-storage", why, can_stop))
}

/// The rules for placement whose `topologyKey` no node has. Kubernetes finds no node for a pod that requires such a key.
fn missing_topologies(state: &State, pod: &Value) -> Vec<WithoutEffect> {
    let spreads = items(&pod["topologySpreadConstraints"])
        .map(|rule| ("topologySpreadConstraints", rule, rule["whenUnsatisfiable"] == "DoNotSchedule"));
    let required = |field| items(&pod["affinity"][field]["requiredDuringSchedulingIgnoredDuringExecution"]);
    let attracting = required("podAffinity").map(|rule| ("podAffinity", rule, true));
    let repelling = required("podAntiAffinity").map(|rule| ("podAntiAffinity", rule, false));
    let missing = |(field, rule, needs_label): (&str, &Value, bool)| {
        let key = rule["topologyKey"].as_str()?;
        let is_there =
            state.nodes.iter().any(|(name, node)| node_label(name, &node.meta.labels, &key.into()).is_some());
        let can_stop = needs_label && !CLOUD_TOPOLOGIES.contains(&key);
        (!is_there).then(|| WithoutEffect::new(field, &format!("no node has the label {key}"), can_stop))
    };
    spreads.chain(attracting).chain(repelling).filter_map(missing).collect()
}

fn search(state: &State, message: &'static Message, object: &Value, found: &mut Vec<WithoutEffect>) {
    let name = proto_name(message.short_name());
    if name == "PodSpec" && object["hostNetwork"] == true && object["dnsPolicy"] == "ClusterFirst" {
        let why = "with hostNetwork, Kubernetes resolves the names of the cluster only for ClusterFirstWithHostNet";
        found.push(WithoutEffect::new("dnsPolicy", why, true));
    }
    if name == "PodSpec" {
        found.extend(missing_topologies(state, object));
    }
    if name == "Container" {
        found.extend(ephemeral_request(&object["resources"]));
    }
    if object["securityContext"]["seccompProfile"]["type"] == "RuntimeDefault" && !state.rules.admits_pods {
        found.push(WithoutEffect::new("seccompProfile", QUICK, false));
    }
    if name == "Volume" && needs_path_of_node(&object["hostPath"]) {
        found.push(WithoutEffect::new("hostPath.type", "a kubelet waits until its node has that path", true));
    }
    if name == "PersistentVolumeClaimSpec" && object["accessModes"] == serde_json::json!(["ReadOnlyMany"]) {
        found.push(WithoutEffect::new("accessModes", "a volume with only ReadOnlyMany can be written here", true));
    }
    if name == "PersistentVolumeClaimSpec" && items(&object["accessModes"]).any(|mode| mode == "ReadWriteMany") {
        found.push(WithoutEffect::new("accessModes", "the classes of disks in Kubernetes lack ReadWriteMany", false));
    }
    for (field, value) in
        object.as_object().into_iter().flatten().filter(|(field, _)| !COMMON.contains(&field.as_str()))
    {
        if let (Some(Treatment::Within), Some(child)) = (row(name, field), message.child(field)) {
            let parts = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
            parts.iter().for_each(|part| search(state, child, part, found));
            continue;
        }
        let node = Node::of_json(value);
        if !is_harmless(name, field, &node) && !node.is_empty() && *value != false || field == "hostUsers" {
            found.extend(treatment(name, field, &node).and_then(|treatment| WithoutEffect::of(field, treatment)));
        }
    }
}

/// The reason for which the profile `kubernetes` would not create the pods of an object.
fn skipped_admission(state: &State, kind: ObjectKind, key: &Key) -> Option<WithoutEffect> {
    let record = store_of(kind).filter(|_| !state.rules.admits_pods)?.find(state, key)?;
    let template = match &record.value {
        Typed::Set(set) => &set.spec.template,
        Typed::Workload(_, workload) => &workload.spec.template,
        Typed::Pod(pod) => &pod.template,
        _ => return None,
    };
    let refusal = missing_reference(state, &key.namespace, template)
        .or_else(|| state.pod_security_refusal(&key.namespace, template))?;
    Some(WithoutEffect::new("admission", &format!("{refusal}; {QUICK}"), true))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_policy_has_no_effect_while_a_kernel_refuses_its_rules() {
        for (text, expected) in [("on", None), ("off: no memory", Some("on node n1, no memory"))] {
            let info = [("feature/network", domain::network_policy::OWN_NETWORKS), (POLICIES_FEATURE, text)];
            let info = info.into_iter().map(|(key, text)| (key.into(), text.into())).collect();
            let mut state = State::default();
            state.nodes.insert("n1".into(), domain::object::Node { info, ..Default::default() }.into());
            let found = kind_without_effect(&state, ObjectKind::Stored(StoredKind::NetworkPolicy));
            assert_eq!(found, expected.map(|why| WithoutEffect::new("", why, true)));
        }
    }

    #[test]
    fn only_fields_that_ask_for_something_are_listed() {
        let spread =
            |key, action| json!({"topologySpreadConstraints": [{"topologyKey": key, "whenUnsatisfiable": action}]});
        for (spec, expected) in [
            (json!({"dnsPolicy": "ClusterFirst", "schedulerName": "default-scheduler", "hostPID": false}), vec![]),
            (json!({"securityContext": {"seLinuxOptions": {}, "seccompProfile": {"type": "Unconfined"}}}), vec![]),
            (
                json!({"securityContext": {"seccompProfile": {"type": "RuntimeDefault"}}}),
                vec![("seccompProfile", false)],
            ),
            (
                json!({"containers": [{"resources": {"limits": {"ephemeral-storage": "500Ti"}}}]}),
                vec![("requests.ephemeral-storage", true)],
            ),
            (json!({"hostNetwork": true, "dnsPolicy": "ClusterFirstWithHostNet", "hostUsers": true}), vec![]),
            (json!({"hostNetwork": true, "dnsPolicy": "ClusterFirst"}), vec![("dnsPolicy", true)]),
            (json!({"dnsPolicy": "Default", "hostPID": true}), vec![("dnsPolicy", true), ("hostPID", false)]),
            (json!({"volumes": [{"hostPath": {"path": "/sys", "type": "Directory"}}]}), vec![]),
            (json!({"volumes": [{"hostPath": {"path": "/mnt/db", "type": "DirectoryOrCreate"}}]}), vec![]),
            (
                json!({"volumes": [{"hostPath": {"path": "/mnt/db", "type": "Directory"}}]}),
                vec![("hostPath.type", true)],
            ),
            (
                json!({"containers": [{"resources": {"requests": {"ephemeral-storage": "1Gi"}}}]}),
                vec![("requests.ephemeral-storage", false)],
            ),
            (spread("topology.kubernetes.io/zone", "DoNotSchedule"), vec![("topologySpreadConstraints", false)]),
            (spread("rack", "ScheduleAnyway"), vec![("topologySpreadConstraints", false)]),
            (spread("rack", "DoNotSchedule"), vec![("topologySpreadConstraints", true)]),
            (
                json!({"affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "rack"}]}}}),
                vec![("podAffinity", true)],
            ),
            (
                json!({"volumes": [{"ephemeral": {"volumeClaimTemplate": {"spec": {"accessModes": ["ReadWriteMany"]}}}}]}),
                vec![("accessModes", false)],
            ),
            (json!({"hostUsers": false, "os": {"name": "linux"}}), vec![("hostUsers", true), ("os", false)]),
            (
                json!({"containers": [{"securityContext": {"seccompProfile": {"type": "Localhost"}}}]}),
                vec![("seccompProfile", true)],
            ),
        ] {
            let set = json!({"apiVersion": "apps/v1", "spec": {"template": {"spec": spec}}});
            let found = without_effect(&State::default(), ObjectKind::StatefulSet, &Key::default(), &set);
            assert_eq!(
                found.iter().map(|one| (one.field.as_str(), one.can_stop)).collect::<Vec<_>>(),
                expected,
                "{set}"
            );
        }
    }
}
