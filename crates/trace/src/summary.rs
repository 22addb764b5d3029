//! The objects of a state in a few words each, and the difference between two states. Neither has values of config maps or
//! secrets.

use std::collections::{BTreeMap, BTreeSet};

use api::convert::{node_to_wire, pod_to_wire};
use api::status_column;
use domain::config::ConfigKind;
use domain::id::Key;
use domain::workload::{Workload, WorkloadKind};
use domain::{DEFAULT_ACCOUNT, Maps, ObjectKind, State, StoredKind};
use timeline::fields::{Compared, changed_fields};
use timeline::spans::{object_name, short};

use crate::objects::Renderer;

/// The fields of an object, each with its value.
type Fields = Vec<(&'static str, String)>;

/// An object at one moment.
struct Summary {
    /// The revision of its last change.
    revision: u64,
    fields: Fields,
    /// The kind and key of an object that is stored as JSON. All of its fields are compared.
    stored: Option<(ObjectKind, Key)>,
}

/// Every object that one of the states has.
pub fn compare(before: &State, after: &State) -> Vec<Compared> {
    let states = [before, after];
    let [before, after] = states.map(summarise);
    let text = |Summary { fields, .. }: &Summary| {
        let shown = fields.iter().filter(|(_, value)| !value.is_empty());
        shown.map(|(name, value)| format!("{name} {value}").trim_start().to_owned()).collect::<Vec<_>>().join(", ")
    };
    let renderer = Renderer::default();
    let compared = |object: &String| {
        let (old, new) = (before.get(object), after.get(object));
        let mut changes = Vec::new();
        if let (Some(old), Some(new)) = (old, new) {
            let or_none = |value: &String| if value.is_empty() { "none".to_owned() } else { value.clone() };
            let differing = old.fields.iter().zip(&new.fields).filter(|(old, new)| old != new);
            let change = |((name, old), (_, new)): (&(&str, String), &(&str, String))| {
                format!("{name} {} → {}", or_none(old), or_none(new)).trim_start().to_owned()
            };
            changes.extend(differing.map(change));
            if old.revision != new.revision
                && let Some((kind, key)) = &new.stored
                && let [Some(old), Some(new)] = states.map(|state| renderer.object(state, *kind, key))
            {
                changes.extend(changed_fields(&old, &new).iter().map(ToString::to_string));
            }
            if changes.is_empty() && old.revision != new.revision {
                changes.push(format!("changed last at revision {}", new.revision));
            }
        }
        Compared { object: object.clone(), before: old.map(text), after: new.map(text), changes }
    };
    before.keys().chain(after.keys()).collect::<BTreeSet<_>>().into_iter().map(compared).collect()
}

/// Whether every cluster has this object, or programs write it every few seconds.
fn is_routine(kind: StoredKind, key: &Key) -> bool {
    match kind {
        StoredKind::ServiceAccount => key.name.as_str() == DEFAULT_ACCOUNT,
        StoredKind::CustomResourceDefinition => key.name.as_str() == faults::FAULT_RESOURCE,
        kind => matches!(kind, StoredKind::Event | StoredKind::Lease),
    }
}

/// Each object, by `KIND/NAME`.
fn summarise(state: &State) -> BTreeMap<String, Summary> {
    let mut all = BTreeMap::new();
    let mut add = |kind: &str, name: &str, meta: &domain::object::Meta, fields: Fields| {
        all.insert(format!("{kind}/{name}"), Summary { revision: meta.modified.0, fields, stored: None });
    };
    let name = |key: &Key| short(&key.to_string()).to_owned();
    // A new kind does not compile until it is summarised here, or left out.
    let Maps {
        nodes,
        sets,
        workloads,
        stored,
        pods,
        claims,
        volumes,
        configs,
        services,
        budgets,
        classes,
        namespaces: _,
    } = state.maps();
    let or_empty = |value: Option<&dyn ToString>| value.map(ToString::to_string).unwrap_or_default();
    for (key, node) in nodes {
        let status = status_column::node_status(&node_to_wire(state, key, node));
        add("node", key.as_str(), &node.meta, vec![("", status), ("incarnation", node.incarnation.to_string())]);
    }
    for (key, set) in sets {
        let fields = vec![("replicas", set.spec.replicas.to_string()), ("revision", set.update_revision.to_string())];
        add("sts", &name(key), &set.meta, fields);
    }
    for (kind, workloads) in workloads.iter() {
        for (key, Workload { meta, spec, run }) in workloads.iter().map(|(key, workload)| (key, &**workload)) {
            let replicas = || vec![("replicas", spec.replicas.to_string())];
            let (word, fields) = match kind {
                WorkloadKind::Deployment => ("deploy", replicas()),
                WorkloadKind::ReplicaSet => ("rs", replicas()),
                WorkloadKind::DaemonSet => ("ds", Vec::new()),
                WorkloadKind::CronJob => ("cronjob", Vec::new()),
                WorkloadKind::Job => {
                    ("job", vec![("succeeded", run.succeeded.to_string()), ("failed", run.failed.to_string())])
                }
            };
            add(word, &name(key), meta, fields);
        }
    }
    for (key, pod) in pods {
        let restarts: u32 = pod.status.containers.iter().map(|container| container.restart_count).sum();
        let fields = vec![
            ("", status_column::pod_status(&pod_to_wire(state, key, pod))),
            ("node", or_empty(pod.last_binding().map(|binding| &binding.node as _))),
            ("incarnation", pod.incarnation.to_string()),
            ("restarts", restarts.to_string()),
        ];
        add("pod", &name(key), &pod.meta, fields);
    }
    for (key, claim) in claims {
        add(
            "pvc",
            &name(key),
            &claim.meta,
            vec![("volume", or_empty(claim.volume.as_ref().map(|volume| volume as _)))],
        );
    }
    for (key, volume) in volumes {
        let places =
            volume.attachments.iter().map(|(node, attachment)| format!("{node} under fence {}", attachment.fence));
        let fields =
            vec![("", format!("{:?}", volume.phase)), ("attached to", places.collect::<Vec<_>>().join(" and "))];
        add("pv", key.as_str(), &volume.meta, fields);
    }
    for ((kind, key), config) in configs.iter().filter(|((kind, key), _)| !state.is_built_in(kind.kind(), key)) {
        let kind = if *kind == ConfigKind::Secret { "secret" } else { "cm" };
        let keys = config.spec.data.len() + config.spec.binary_data.len();
        add(kind, &name(key), &config.meta, vec![("keys", keys.to_string())]);
    }
    services
        .iter()
        .filter(|(key, _)| !state.is_built_in(ObjectKind::Service, key))
        .for_each(|(key, service)| add("svc", &name(key), &service.meta, Vec::new()));
    budgets.iter().for_each(|(key, budget)| add("pdb", &name(key), &budget.meta, Vec::new()));
    classes.iter().for_each(|(key, class)| add("sc", key.as_str(), &class.meta, Vec::new()));
    for ((kind, key), stored) in stored.iter().filter(|((kind, key), _)| !is_routine(*kind, key)) {
        let kind = ObjectKind::Stored(*kind);
        let summary =
            Summary { revision: stored.meta.modified.0, fields: Vec::new(), stored: Some((kind, key.clone())) };
        all.insert(object_name(kind, key), summary);
    }
    all
}
