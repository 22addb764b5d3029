//! The names of kinds and fields that Kubernetes has and the messages of Holdfast do not.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use prost_reflect::MessageDescriptor;
use schema::Message;

use super::KINDS;
use crate::kinds::{self, ENDPOINT_SLICE, ENDPOINTS};
use crate::mask::descriptor;
use crate::text::quoted;

/// Kinds of Kubernetes that no cluster serves, but that manifests often have.
const UNSERVED: [&str; 3] = ["CSIStorageCapacity", "PodSecurityPolicy", "VolumeAttributesClass"];
/// The only short name among them.
const UNSERVED_SHORT_NAME: &str = "vac";

type FieldsByMessage = BTreeMap<String, BTreeSet<&'static str>>;

/// The fields of Kubernetes that each message of `objects.proto` lacks. A message may stand for several types, as `Condition` does.
pub(super) static FIELDS_ELSEWHERE: LazyLock<FieldsByMessage> = LazyLock::new(|| {
    let mut missing = FieldsByMessage::new();
    for kind in KINDS {
        let of_kubernetes = Message::find(kind.api_version, kind.kind).expect("invariant: the table has every kind");
        note_missing_fields(&descriptor(*kind), of_kubernetes, &mut missing);
    }
    missing
});

/// Compares a message with its type in Kubernetes, and so on with the messages in it.
fn note_missing_fields(own: &MessageDescriptor, of_kubernetes: &Message, missing: &mut FieldsByMessage) {
    for name in of_kubernetes.field_names() {
        // Protobuf spells `podIP` as `podIp`.
        match own.fields().find(|field| field.json_name().eq_ignore_ascii_case(name)) {
            Some(field) => {
                if let (Some(inner), Some(child)) = (field.kind().as_message(), of_kubernetes.child(name)) {
                    note_missing_fields(inner, child, missing);
                }
            }
            None => {
                missing.entry(own.name().to_owned()).or_default().insert(name);
            }
        }
    }
}

/// Whether Kubernetes has a field that the message lacks.
pub(super) fn has_field_elsewhere(message: &str, field: &str) -> bool {
    FIELDS_ELSEWHERE.get(message).is_some_and(|fields| fields.contains(field))
}

/// The kinds of Kubernetes that only the service `Objects` can write, and those that no cluster serves.
fn kinds_elsewhere() -> impl Iterator<Item = &'static str> {
    let served = kinds::untyped().chain([&ENDPOINTS, &ENDPOINT_SLICE]);
    served.map(|row| &*row.kind).chain(UNSERVED)
}

/// Whether a kind of Kubernetes has no message, by its name or as people type it: Deployment, deployments.apps, deploy.
#[must_use]
pub fn is_kind_elsewhere(kind: &str) -> bool {
    let typed = kind.split('.').next().unwrap_or_default().to_lowercase();
    let is_plural = |known: &str| {
        let stems =
            [typed.strip_suffix("ies").map(|stem| format!("{stem}y")), typed.strip_suffix("es").map(str::to_owned)];
        typed.strip_suffix('s') == Some(known) || stems.into_iter().flatten().any(|stem| stem == known)
    };
    typed == UNSERVED_SHORT_NAME
        || kinds::untyped().any(|row| row.short_names.iter().any(|short| *short == typed))
        || kinds_elsewhere().map(str::to_lowercase).any(|known| typed == known || is_plural(&known))
}

/// Whether an object is of a kind without a message, and not of a misspelt one with a message.
pub(super) fn is_foreign(api_version: &str, kind: &str) -> bool {
    let group = |api_version| str::split_once(api_version, '/').map_or("", |(group, _)| group);
    let is_own = |known: &super::Kind| known.kind == kind;
    let is_own_group = KINDS.iter().any(|known| group(known.api_version) == group(api_version));
    (group(api_version).contains('.') && !is_own_group)
        || (kinds_elsewhere().any(|known| known == kind) && !KINDS.iter().any(is_own))
}

/// Whether a version of an API is a former one of the kind, which no cluster takes any more.
pub(super) fn is_former_version(api_version: &str, kind: super::Kind) -> bool {
    kind.api_version.contains('/') && matches!(api_version.strip_prefix(kind.api_version), Some("beta1" | "beta2"))
}

/// The kinds with a message, and the others of Kubernetes.
pub(super) fn all_kinds() -> impl Iterator<Item = &'static str> {
    KINDS.iter().map(|known| known.kind).chain(kinds_elsewhere())
}

/// The error message for a kind that neither Holdfast nor Kubernetes has.
pub(super) fn explain_kind(kind: &str) -> String {
    let shown = quoted(kind);
    match closest(kind, all_kinds()) {
        Some(meant) => format!("kind {shown}: did you mean {meant:?}?"),
        None => {
            let all: Vec<_> = KINDS.iter().map(|known| known.kind).collect();
            format!(
                "kind {shown} is unknown: the kinds are {}, and those that `holdfast get --help` adds",
                all.join(", ")
            )
        }
    }
}

/// No field or kind is longer, even misspelt.
const NAME_LEN_MAX: usize = 100;

/// The one of `candidates` that was probably meant.
pub(super) fn closest<'a>(given: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    if NAME_LEN_MAX < given.len() {
        return None;
    }
    let folded = given.to_lowercase().replace(['_', '-'], "");
    let len = folded.chars().count();
    candidates
        .map(|candidate| (strsim::osa_distance(&folded, &candidate.to_lowercase()), candidate))
        .filter(|(distance, candidate)| distance * 3 <= candidate.len().max(len))
        .min()
        .map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misspellings_find_their_word() {
        let fields = ["name", "image", "replicas", "volumeClaimTemplates", "serviceName", "env"];
        let table = [
            ("naem", Some("name")),
            ("Name", Some("name")),
            ("replica", Some("replicas")),
            ("volume_claim_templates", Some("volumeClaimTemplates")),
            ("volumeClaimTemplate", Some("volumeClaimTemplates")),
            ("colour", None),
            ("x", None),
        ];
        for (given, meant) in table {
            assert_eq!(closest(given, fields.into_iter()), meant, "{given}");
        }
    }

    #[test]
    fn kinds_are_explained() {
        let table = [
            ("statefulset", "kind \"statefulset\": did you mean \"StatefulSet\"?"),
            ("Deploymnt", "kind \"Deploymnt\": did you mean \"Deployment\"?"),
            ("StatfulSet", "kind \"StatfulSet\": did you mean \"StatefulSet\"?"),
        ];
        for (kind, message) in table {
            assert_eq!(explain_kind(kind), message);
        }
        for typed in ["Deployment", "deployments", "deploy", "NetworkPolicies", "ingresses", "jobs.batch", "ns"] {
            assert!(is_kind_elsewhere(typed), "{typed}");
        }
        assert!(!is_kind_elsewhere("pods") && !is_kind_elsewhere("statefulsets"));
        assert!(explain_kind("Banana").contains("is unknown: the kinds are StatefulSet, "));
    }
}
