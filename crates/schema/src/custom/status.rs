//! The status of a definition: its accepted names, its conditions and its stored versions.

use super::definition::Names;
use super::{elements, text, texts};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The annotation that a definition in a group of the Kubernetes project needs.
pub(crate) const APPROVAL: &str = "api-approved.kubernetes.io";
/// The names that must be unique in a group, with the reason for a conflict.
const UNIQUE_NAMES: [(&str, &str); 5] = [
    ("plural", "PluralConflict"),
    ("singular", "SingularConflict"),
    ("shortNames", "ShortNamesConflict"),
    ("kind", "KindConflict"),
    ("listKind", "ListKindConflict"),
];

/// The meaning of the annotation [`APPROVAL`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Approval {
    Approved,
    Bypassed,
    Missing,
    Malformed,
}

impl Approval {
    /// `None` if the group needs no approval.
    pub(crate) fn of(definition: &Value) -> Option<Self> {
        let group = format!(".{}", text(&definition["spec"]["group"]));
        let is_protected = group.ends_with(".k8s.io") || group.ends_with(".kubernetes.io");
        is_protected.then(|| match text(&definition["metadata"]["annotations"][APPROVAL]) {
            "" => Self::Missing,
            note if note.starts_with("unapproved") => Self::Bypassed,
            url if url.split_once("://").is_some_and(|(scheme, rest)| !scheme.is_empty() && !rest.is_empty()) => {
                Self::Approved
            }
            _ => Self::Malformed,
        })
    }
}

pub(crate) fn is_established(definition: &Value) -> bool {
    let mut conditions = elements(&definition["status"]["conditions"]);
    conditions.any(|condition| condition["type"] == "Established" && condition["status"] == "True")
}

/// The next status of a definition that has its defaults, and its present status if it has one. `others` are the accepted names of
/// the other definitions of its group. `time` is in RFC 3339, and goes only into conditions that change.
#[must_use]
pub fn status<'a>(definition: &Value, others: impl IntoIterator<Item = &'a Names>, time: &str) -> Value {
    let present = &definition["status"];
    let (accepted, conflict) = accept_names(&definition["spec"]["names"], &present["acceptedNames"], others);
    let mut conditions: Vec<Value> = elements(&present["conditions"]).cloned().collect();
    let mut set =
        |kind, holds, reason, message: &str| set_condition(&mut conditions, kind, holds, reason, message, time);
    match &conflict {
        None => set("NamesAccepted", true, "NoConflicts", "no other definition uses these names"),
        Some((reason, name)) => set("NamesAccepted", false, reason, &format!("another definition uses {name:?}")),
    }
    if conflict.is_none() || is_established(definition) {
        set("Established", true, "InitialNamesAccepted", "the resource is served");
    } else {
        set("Established", false, "NotAccepted", "the resource is not served until all its names are accepted");
    }
    let policy = "KubernetesAPIApprovalPolicyConformant";
    match Approval::of(definition) {
        Some(Approval::Approved) => set(policy, true, "ApprovedAnnotation", "the annotation names an approval"),
        Some(Approval::Bypassed) => set(policy, false, "UnapprovedAnnotation", "the annotation names no approval"),
        Some(Approval::Missing | Approval::Malformed) | None => {}
    }
    if definition["metadata"]["deletionTimestamp"].is_string() {
        set("Terminating", true, "InstanceDeletionInProgress", "its objects are being deleted");
    }
    let mut stored = texts(&present["storedVersions"]);
    let storage = elements(&definition["spec"]["versions"]).find(|version| version["storage"] == true);
    let storage = storage.map(|version| text(&version["name"]).to_owned());
    stored.extend(storage.filter(|name| !stored.contains(name)));
    json!({"acceptedNames": accepted, "conditions": conditions, "storedVersions": stored})
}

/// The names after each requested one that is free has replaced the accepted one, and the last conflict with its name.
fn accept_names<'a>(
    requested: &Value,
    accepted: &Value,
    others: impl IntoIterator<Item = &'a Names>,
) -> (Value, Option<(&'static str, String)>) {
    let mut resources = BTreeSet::new();
    let mut kinds = BTreeSet::new();
    for names in others {
        resources.extend([&names.plural, &names.singular].into_iter().chain(&names.short_names).map(String::as_str));
        kinds.extend([names.kind.as_str(), names.list_kind.as_str()]);
    }
    let mut names = requested.as_object().cloned().unwrap_or_default();
    let mut conflict = None;
    for (field, reason) in UNIQUE_NAMES {
        let used = if matches!(field, "kind" | "listKind") { &kinds } else { &resources };
        let mut wanted = requested[field].as_str().into_iter().chain(elements(&requested[field]).map(text));
        if let Some(name) = wanted.find(|name| used.contains(name)).filter(|_| requested[field] != accepted[field]) {
            conflict = Some((reason, name.to_owned()));
            names.remove(field);
            names.extend(accepted.get(field).map(|former| (field.to_owned(), former.clone())));
        }
    }
    for required in ["plural", "kind"] {
        names.entry(required).or_insert_with(|| "".into());
    }
    (names.into(), conflict)
}

fn set_condition(conditions: &mut Vec<Value>, kind: &str, holds: bool, reason: &str, message: &str, time: &str) {
    let status = if holds { "True" } else { "False" };
    let mut new =
        json!({"type": kind, "status": status, "reason": reason, "message": message, "lastTransitionTime": time});
    let Some(old) = conditions.iter_mut().find(|old| old["type"] == kind) else { return conditions.push(new) };
    if let Some(since) = old.get("lastTransitionTime").filter(|_| old["status"] == status) {
        new["lastTransitionTime"] = since.clone();
    }
    *old = new;
}
