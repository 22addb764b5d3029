//! Compares the end of a run with that of the runs without faults. Whatever differs among those is noise.
//!
//! Two runs often agree by chance, so these are never compared: times and private IP addresses in values of up to 200 bytes;
//! the values of Secrets; the `message` in a status; the order in a list of texts; of a condition, all but its `status`, and
//! that only if both runs have it; of a pod's spec, all but the images; of a built-in status, all but `phase`, `Ready`,
//! `readyReplicas` and `succeeded`; and the status of pods with the operator's account.
//!
//! Nor are Leases, Events, nodes, CSI nodes, volumes and their attachments, CRDs, controller revisions and endpoint slices.
//! After a lag or a downtime, an object may be absent if it was first made for a state which the operator has skipped. A pod
//! may still be stopping, and so may an object that was being deleted when a plain run ended.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use domain::api_access::VOLUME_PREFIX;
use domain::{ObjectKind, StoredKind};
use report::secrets::{Secrets, values_in_log};
use scenario::object_claim::ObjectClaim;
use serde_json::Value;
use timeline::Timeline;
use trace::step_writes::is_of_load;
use verdict::end_state::{self, DELETION, EndState, Fields};

/// These owners make objects with any names, and as many as it takes.
const WORKLOADS: [&str; 5] = ["CronJob", "DaemonSet", "Deployment", "Job", "ReplicaSet"];
/// The ends of paths whose values depend on the order of events. Two runs often agree on them by chance.
const CHANCE: [&str; 10] = [
    "generation",
    "resourceversion",
    "revision",
    "revision-hash",
    "uid",
    "nodeport",
    "nodename",
    "node",
    "volumename",
    "restartcount",
];
/// An annotation with one of these texts is a copy of a spec with a value that the cluster has assigned. kopf makes such copies.
const ASSIGNED: [&str; 5] = [VOLUME_PREFIX, "\"clusterIP\"", "\"nodeName\"", "\"nodePort\"", "\"volumeName\""];

/// The end of one run.
#[derive(Debug, Default)]
pub(super) struct Ending {
    objects: BTreeMap<String, Object>,
    /// All values that its Secrets have had.
    secrets: BTreeSet<Vec<u8>>,
}

#[derive(Clone, Debug, Default)]
struct Object {
    creations: usize,
    exists: bool,
    is_stopping: bool,
    is_generated: bool,
    /// It belongs to the cluster, or to a workload. It counts only for patterns.
    is_left_out: bool,
    fields: Fields,
}

impl Ending {
    /// `account` is that of the operator, whose own pods may not be ready yet after a fault.
    pub(super) fn of(trace: &Timeline, account: &str) -> Self {
        Self::until(trace, account, u64::MAX)
    }

    /// The end that a run would have had at this time.
    pub(super) fn until(trace: &Timeline, account: &str, until_ms: u64) -> Self {
        let end = EndState::until(trace, until_ms);
        let (namespace, account) = account.split_once('/').unwrap_or_default();
        let compared = end.objects.iter().filter(|(_, object)| is_compared(object.kind));
        let object = |(name, object): (&String, &end_state::Object)| {
            let json = object.json();
            let (metadata, spec) = (&json["metadata"], &json["spec"]);
            let owners = metadata["ownerReferences"].as_array().map(Vec::as_slice).unwrap_or_default();
            let is_owned_by = |kind: &str| owners.iter().any(|owner: &Value| owner["kind"] == kind);
            let is_pod_or_workload = object.kind == ObjectKind::Pod || WORKLOADS.contains(&object.kind.as_str());
            let is_left_out = is_pod_or_workload && WORKLOADS.into_iter().any(is_owned_by)
                || is_of_load(object.kind, metadata["name"].as_str().unwrap_or_default());
            let is_generated = metadata["generateName"].is_string() && !is_owned_by("StatefulSet");
            let is_operator = metadata["namespace"] == namespace
                && [spec, &spec["template"]["spec"]].iter().any(|pod| pod["serviceAccountName"] == account);
            let fields = compared_fields(object.kind, json, is_operator);
            (
                name.clone(),
                Object {
                    creations: object.creations,
                    exists: object.exists,
                    is_stopping: object.is_stopping(),
                    is_generated,
                    is_left_out,
                    fields,
                },
            )
        };
        let secrets = values_in_log(trace).into_iter().map(|value| value.bytes).collect();
        Self { objects: compared.map(object).collect(), secrets }
    }

    fn count(&self, prefix: &str) -> usize {
        self.objects.iter().filter(|(name, object)| name.starts_with(prefix) && object.exists).count()
    }

    fn creations(&self, prefix: &str) -> usize {
        self.objects.iter().filter(|(name, _)| name.starts_with(prefix)).map(|(_, object)| object.creations).sum()
    }
}

pub(super) fn is_compared(kind: ObjectKind) -> bool {
    use StoredKind::{ControllerRevision, CustomResourceDefinition, EndpointSlice, Event, Lease};
    !matches!(
        kind,
        ObjectKind::Node
            | ObjectKind::PersistentVolume
            | ObjectKind::Stored(StoredKind::CSINode | StoredKind::VolumeAttachment)
            | ObjectKind::Stored(ControllerRevision | CustomResourceDefinition | EndpointSlice | Event | Lease)
    )
}

fn compared_fields(kind: ObjectKind, mut json: Value, is_operator: bool) -> Fields {
    if let Some(Value::Object(annotations)) = json.pointer_mut("/metadata/annotations") {
        annotations
            .retain(|_, value| !value.as_str().is_some_and(|text| ASSIGNED.iter().any(|one| text.contains(one))));
    }
    let mut fields = end_state::fields(json);
    fields.retain(|path, _| is_field_compared(kind, path, is_operator));
    fields
}

fn is_field_compared(kind: ObjectKind, path: &str, is_operator: bool) -> bool {
    const STATUSES: [&str; 4] = ["phase", "conditions[Ready].status", "readyReplicas", "succeeded"];
    let lower = path.to_ascii_lowercase();
    match (kind, path.strip_prefix("status.")) {
        _ if CHANCE.iter().any(|end| lower.ends_with(end)) && !path.starts_with("data.") => false,
        (ObjectKind::Stored(StoredKind::Custom(_)), Some(_)) => {
            // A message is for people, and mostly quotes whatever has happened last.
            if is_condition(path) { path.ends_with("].status") } else { !lower.ends_with("message") }
        }
        (_, Some(field)) => STATUSES.contains(&field) && !is_operator,
        (ObjectKind::Pod, None) => path.starts_with("metadata.") || path.ends_with("].image"),
        (_, None) => true,
    }
}

fn is_condition(path: &str) -> bool {
    path.contains("conditions[")
}

fn is_time(value: &str) -> bool {
    api::time::parse_ms(value).is_ok()
}

/// Leaves out the addresses that a cluster may have assigned.
fn without_addresses(value: &str) -> String {
    let is_border = |one: char| !one.is_ascii_digit() && one != '.';
    let is_assigned = |address: Ipv4Addr| address.is_private() || address.is_loopback();
    let pieces = value.split_inclusive(is_border).map(|piece| {
        let word = piece.trim_end_matches(is_border);
        if word.parse().is_ok_and(is_assigned) { &piece[word.len()..] } else { piece }
    });
    pieces.collect()
}

/// The one value that all runs have.
fn agreed<T: PartialEq>(mut values: impl Iterator<Item = T>) -> Option<T> {
    values.next().filter(|first| values.all(|other| other == *first))
}

/// For each object that has ended otherwise, a claim that is true of all plain runs. The gravest come first.
pub(super) fn differences(plain: &[Ending], run: &Ending) -> Vec<ObjectClaim> {
    let prefixes = prefixes_of_changing_names(plain);
    let mut claims = Vec::new();
    let all = plain.iter().chain([run]).flat_map(|ending| &ending.objects);
    let names: BTreeSet<&String> = all.filter(|(_, object)| !object.is_left_out).map(|(name, _)| name).collect();
    let absent = Object::default();
    for name in names {
        let expected: Vec<&Object> = plain.iter().map(|ending| ending.objects.get(name).unwrap_or(&absent)).collect();
        let is_stable = expected.iter().all(|object| object.creations > 0 && !object.is_generated);
        if is_stable || !prefixes.iter().any(|prefix| name.starts_with(prefix)) {
            claims.push(difference(name, &expected, run.objects.get(name).unwrap_or(&absent)));
        }
    }
    for prefix in prefixes {
        let count =
            agreed(plain.iter().map(|ending| ending.count(&prefix))).filter(|count| *count != run.count(&prefix));
        // A claim that was replaced has lost its data. Other such objects, like jobs, may be created any number of times.
        let max_creations = agreed(plain.iter().map(|ending| ending.creations(&prefix)))
            .filter(|most| prefix.starts_with("persistentvolumeclaim/") && *most < run.creations(&prefix));
        claims.push(ObjectClaim { object: format!("{prefix}*"), count, max_creations, ..ObjectClaim::default() });
    }
    // A report hides only the Secrets of its own run, so no expectation may bring in those of another.
    let foreign =
        Secrets::new(plain.iter().flat_map(|ending| ending.secrets.difference(&run.secrets)).map(Vec::as_slice));
    for claim in &mut claims {
        claim.fields.retain(|_, value| value.as_ref().is_none_or(|value| foreign.hide(value) == *value));
    }
    claims.retain(|claim| !claim.is_empty());
    claims.sort_by_key(|claim| (claim.count.is_none() && !claim.counts_creations(), rank(&claim.object)));
    claims
}

/// Adds a claim if the run has created more pods with generated names than each plain run, and has removed them again.
pub(super) fn add_surplus_pods(plain: &[Ending], run: &Ending, claims: &mut Vec<ObjectClaim>) {
    for prefix in prefixes_of_changing_names(plain).into_iter().filter(|prefix| prefix.starts_with("pod/")) {
        let object = format!("{prefix}*");
        let max_creations = agreed(plain.iter().map(|ending| ending.creations(&prefix)));
        if max_creations.is_some_and(|most| run.creations(&prefix) > most)
            && claims.iter().all(|claim| claim.object != object)
        {
            claims.push(ObjectClaim { object, max_creations, ..ObjectClaim::default() });
        }
    }
}

/// Data matters most. Pods mostly follow from other objects.
fn rank(name: &str) -> u8 {
    match name.split('/').next() {
        Some("persistentvolumeclaim") => 0,
        Some("statefulset") => 1,
        Some("pod") => 3,
        _ => 2,
    }
}

/// The beginnings of the names that differ from run to run, one for each kind. Such objects are only counted.
fn prefixes_of_changing_names(plain: &[Ending]) -> Vec<String> {
    let mut by_kind = BTreeMap::<&str, &str>::new();
    for (name, object) in plain.iter().flat_map(|ending| &ending.objects).filter(|(_, object)| !object.is_left_out) {
        if object.is_generated || plain.iter().any(|ending| !ending.objects.contains_key(name)) {
            let prefix = by_kind.entry(name.split('/').next().unwrap_or_default()).or_insert(name);
            // Random parts may begin alike, so a prefix ends with a whole word.
            let ends = prefix.rmatch_indices(['-', '/']).map(|(at, _)| &prefix[..=at]);
            *prefix = ends.into_iter().find(|shorter| name.starts_with(shorter)).unwrap_or_default();
        }
    }
    by_kind.into_values().map(str::to_owned).collect()
}

fn difference(name: &str, expected: &[&Object], found: &Object) -> ObjectClaim {
    let mut claim = ObjectClaim { object: name.to_owned(), ..ObjectClaim::default() };
    let creations = agreed(expected.iter().map(|one| one.creations));
    claim.max_creations = creations.filter(|count| *count < found.creations);
    // That an object is missing says enough.
    let is_missing = !found.exists && expected.iter().all(|one| one.exists);
    claim.min_creations = creations.filter(|count| *count > found.creations && !is_missing);
    let is_going = |object: &Object| object.exists && object.fields.contains_key(DELETION);
    if expected.iter().any(|one| is_going(one)) || found.is_stopping {
        return claim;
    }
    match agreed(expected.iter().map(|one| one.exists)) {
        Some(exists) if exists != found.exists => claim.count = Some(exists.into()),
        Some(true) => claim.fields = other_fields(expected, &found.fields),
        _ => {}
    }
    claim
}

fn other_fields(expected: &[&Object], found: &Fields) -> BTreeMap<String, Option<String>> {
    let paths: BTreeSet<&String> = expected.iter().flat_map(|one| one.fields.keys()).chain(found.keys()).collect();
    // A map whose keys differ among the plain runs may have any keys.
    let section = |path: &str| path.split(['.', '[']).take(2).collect::<Vec<_>>().join(".");
    let is_optional = |path: &&&String| agreed(expected.iter().map(|one| one.fields.contains_key(**path))).is_none();
    let open: BTreeSet<String> = paths.iter().filter(is_optional).map(|path| section(path)).collect();
    let other = |path: &&String| {
        let (wanted, value) = (agreed(expected.iter().map(|one| one.fields.get(*path)))?, found.get(*path));
        let is_noise = match (wanted, value) {
            (Some(wanted), Some(value)) => {
                is_time(wanted) && is_time(value) || is_same(&without_addresses(wanted), &without_addresses(value))
            }
            // Which conditions an object has tells the way that it took, and not where it is.
            (None, Some(value)) => is_condition(path) || is_time(value) || open.contains(&section(path)),
            (Some(wanted), None) => is_condition(path) || is_time(wanted),
            (None, None) => true,
        };
        (!is_noise).then(|| ((*path).clone(), wanted.cloned()))
    };
    paths.iter().filter_map(other).collect()
}

/// Lists of texts, such as finalizers, may be in any order.
fn is_same(one: &str, other: &str) -> bool {
    let sorted = |text| {
        let mut items: Vec<String> = serde_json::from_str(text).ok()?;
        items.sort();
        Some(items)
    };
    one == other || sorted(one).is_some_and(|items| Some(items) == sorted(other))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Each object is its name, followed by `again`, `gone`, `stopping` or `PATH=VALUE`.
    fn ending(text: &str) -> Ending {
        let object = |line: &str| {
            let words: Vec<&str> = line.split(' ').collect();
            let fields = words.iter().filter_map(|word| word.split_once('='));
            let object = Object {
                creations: 1 + usize::from(words.contains(&"again")),
                exists: !words.contains(&"gone"),
                is_stopping: words.contains(&"stopping"),
                fields: fields.map(|(path, value)| (path.to_owned(), value.to_owned())).collect(),
                ..Object::default()
            };
            (words[0].to_owned(), object)
        };
        Ending { objects: text.split_terminator("; ").map(object).collect(), ..Ending::default() }
    }

    #[test]
    fn copies_of_assigned_values_are_not_compared() {
        let annotations = json!({
            "pod": json!({"spec": {"volumes": [{"name": "kube-api-access-00071"}]}}).to_string(),
            "service": json!({"spec": {"clusterIP": "127.112.0.9"}}).to_string(),
            "store": json!({"spec": {"size": 3}}).to_string(),
        });
        let fields = compared_fields(ObjectKind::Pod, json!({"metadata": {"annotations": annotations}}), false);
        assert_eq!(Vec::from_iter(fields.keys()), ["metadata.annotations.store"]);
    }

    #[test]
    fn a_surplus_pod_counts_even_if_it_was_removed() {
        let mut claims = Vec::new();
        add_surplus_pods(&["pod/a-x", "pod/a-y"].map(ending), &ending("pod/a-v gone; pod/a-w"), &mut claims);
        assert_eq!(json!(claims), json!([{"object": "pod/a-*", "maxCreations": 1}]));
    }

    #[test]
    fn no_claim_has_a_secret_that_its_run_does_not_know() {
        let plain = Ending { secrets: [b"swordfish".to_vec()].into(), ..ending("k/a url=me:swordfish size=1") };
        let found = differences(&[plain], &ending("k/a url=me:old size=2"));
        assert_eq!(json!(found), json!([{"object": "k/a", "fields": {"size": "1"}}]));
    }

    #[test]
    fn a_difference_is_what_the_plain_runs_agree_on() {
        let none = Value::Null;
        for (one, other, run, expected) in [
            ("k/a", "k/a", "", &json!({"object": "k/a", "count": 1})),
            ("k/a gone", "k/a gone", "k/a", &json!({"object": "k/a", "count": 0})),
            ("", "", "k/a gone", &json!({"object": "k/a", "maxCreations": 0})),
            ("k/a", "k/a", "k/a again", &json!({"object": "k/a", "maxCreations": 1})),
            (
                "k/a x=1 y=1",
                "k/a x=1 y=2",
                "k/a x=3 y=3 z=3",
                &json!({"object": "k/a", "fields": {"x": "1", "z": null}}),
            ),
            ("k/a-x1", "k/a-x2", "k/a-y3; k/a-y4", &json!({"object": "k/a-*", "count": 1})),
            ("k/a-x1", "k/a-x2", "k/a-y3", &none),
            (
                "persistentvolumeclaim/a-1",
                "persistentvolumeclaim/a-2",
                "persistentvolumeclaim/a-3 gone; persistentvolumeclaim/a-4",
                &json!({"object": "persistentvolumeclaim/a-*", "maxCreations": 1}),
            ),
            ("pod/a gone", "pod/a gone", "pod/a stopping metadata.deletionTimestamp=present", &none),
            (
                "pod/a gone",
                "pod/a gone",
                "pod/a metadata.deletionTimestamp=present",
                &json!({"object": "pod/a", "count": 0}),
            ),
            ("k/a again", "k/a again", "k/a", &json!({"object": "k/a", "minCreations": 2})),
            ("k/a gone", "k/a gone", "", &json!({"object": "k/a", "minCreations": 1})),
            ("k/a x=2.1.1.0", "k/a x=2.1.1.0", "k/a x=2.1.2.0", &json!({"object": "k/a", "fields": {"x": "2.1.1.0"}})),
            ("k/a", "k/a again", "k/a again", &none),
            ("k/a", "k/a gone", "k/a gone", &none),
            ("k/a x=10.0.0.1:80", "k/a x=10.0.0.1:80", "k/a x=10.0.0.2:80 t=2030-01-01T00:00:00Z", &none),
            ("k/a s.m.p=1", "k/a s.m.q=1", "k/a s.m.r=1 s.conditions[Late].status=True", &none),
            (r#"k/a x=["a","b"]"#, r#"k/a x=["a","b"]"#, r#"k/a x=["b","a"]"#, &none),
            ("k/a metadata.deletionTimestamp=present", "k/a metadata.deletionTimestamp=present", "k/a gone", &none),
        ] {
            let found = differences(&[ending(one), ending(other)], &ending(run));
            assert!(found.len() <= 1 && json!(found.first()) == *expected, "{one} | {other} | {run}: {found:?}");
        }
    }
}
