//! The account and the classes that a pod names. Kubernetes refuses a new pod unless they exist.

use super::Refusal;
use crate::DEFAULT_ACCOUNT;
use crate::id::{Key, Name};
use crate::object_kind::{ObjectKind, StoredKind};
use crate::spec::Template;
use crate::state::State;

/// The classes that every Kubernetes has.
const SYSTEM_PRIORITIES: [&str; 2] = ["system-cluster-critical", "system-node-critical"];

/// The first one that is missing.
#[must_use]
pub fn missing_reference(state: &State, namespace: &Name, template: &Template) -> Option<Refusal> {
    let lacks = |kind, key: &Key| !key.name.as_str().is_empty() && !state.stored.contains_key(&(kind, key.clone()));
    let account = Key::new(namespace.as_str(), template.account());
    if template.account() != DEFAULT_ACCOUNT && lacks(StoredKind::ServiceAccount, &account) {
        return Some(Refusal::MissingAccount(account));
    }
    let priority = Some(template.priority_class()).filter(|name| !SYSTEM_PRIORITIES.contains(name));
    [(StoredKind::PriorityClass, priority.unwrap_or_default()), (StoredKind::RuntimeClass, template.runtime_class())]
        .into_iter()
        .find(|(kind, name)| lacks(*kind, &Key::cluster_wide(*name)))
        .map(|(kind, name)| Refusal::MissingClass { kind: ObjectKind::Stored(kind).as_str(), name: name.into() })
}
