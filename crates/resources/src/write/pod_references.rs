//! The account and the classes that a pod names. Kubernetes refuses a new pod unless they exist.

use domain::id::{Key, Name};
use domain::spec::Template;
use domain::{DEFAULT_ACCOUNT, ObjectKind, State, StoredKind};

/// The classes that every Kubernetes has.
const SYSTEM_PRIORITIES: [&str; 2] = ["system-cluster-critical", "system-node-critical"];

/// A sentence about the first one that is missing. `field` returns a text of the pod's spec, or an empty one.
pub(super) fn missing<'a>(
    state: &State,
    namespace: &Name,
    account: &str,
    field: impl Fn(&str) -> &'a str,
) -> Option<String> {
    let lacks = |kind, key: &Key| !key.name.as_str().is_empty() && state.meta(ObjectKind::Stored(kind), key).is_none();
    let key = Key { namespace: namespace.clone(), name: Name::new(account) };
    if account != DEFAULT_ACCOUNT && lacks(StoredKind::ServiceAccount, &key) {
        return Some(format!("error looking up service account {key}: serviceaccount {account:?} not found"));
    }
    let priority = field("priorityClassName");
    if lacks(StoredKind::PriorityClass, &Key::cluster_wide(priority)) && !SYSTEM_PRIORITIES.contains(&priority) {
        return Some(format!("there is no PriorityClass {priority:?}"));
    }
    let runtime = field("runtimeClassName");
    lacks(StoredKind::RuntimeClass, &Key::cluster_wide(runtime))
        .then(|| format!("there is no RuntimeClass {runtime:?}"))
}

/// A sentence about an account or a class that a pod from gRPC names, if that does not exist.
#[must_use]
pub fn missing_for_template(state: &State, namespace: &Name, template: &Template) -> Option<String> {
    let kept = |field: &str| template.kept.get(&Name::new(field)).map_or("", |json| json.as_str().trim_matches('"'));
    missing(state, namespace, template.account(), kept)
}
