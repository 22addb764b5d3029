//! The metadata that objects of every kind have.

use crate::custom::DEFINITION;
use crate::json::{elements, from_blob, put, text};
use api::convert::reference_to_wire;
use api::time::format_ms;
use api::v1;
use domain::extra::Owner;
use domain::id::{Key, Name};
use domain::object::Meta;
use domain::record::{Record, Store, Value as Typed};
use domain::spec::{Labels, SetSpec};
use domain::uid_text;
use serde_json::{Value, json};

/// The finalizer that Kubernetes shows on each claim or volume, and on a definition that is being deleted.
/// Here it is not stored, and cannot be removed: a claim always waits for
/// its pods, a volume for its claim, and a definition for its objects.
pub(crate) const fn protection(store: Store) -> Option<&'static str> {
    match store {
        Store::Claims => Some("kubernetes.io/pvc-protection"),
        Store::Volumes => Some("kubernetes.io/pv-protection"),
        Store::Stored(DEFINITION) => Some("customresourcecleanup.apiextensions.k8s.io"),
        _ => None,
    }
}

/// A map of texts; null if it is empty.
pub(crate) fn texts(map: &Labels) -> Value {
    if map.is_empty() { Value::Null } else { map.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect() }
}

/// The metadata of an object of a kind that has no message of gRPC.
pub(crate) fn plain(cluster: &Name, key: &Key, meta: &Meta) -> Value {
    let extra = meta.extra();
    let mut metadata = json!({"name": key.name.as_str(), "namespace": Some(key.namespace.as_str()).filter(|name| !name.is_empty()),
        "uid": uid_text(cluster, meta.uid), "generation": meta.generation.0, "creationTimestamp": format_ms(meta.created_at_ms),
        "annotations": texts(&meta.annotations), "deletionTimestamp": extra.deleting_at_ms.map(format_ms)});
    put(&mut metadata, "finalizers", extra.finalizers.iter().map(Name::as_str).collect());
    metadata
}

fn reference(cluster: &Name, owner: &Owner) -> Value {
    let wire = reference_to_wire(cluster, owner);
    json!({"apiVersion": wire.api_version, "kind": wire.kind, "name": wire.name, "uid": wire.uid, "controller": owner.is_controller,
        "blockOwnerDeletion": owner.blocks_deletion})
}

/// Adds what the messages of gRPC lack.
pub(crate) fn complete(object: &mut Value, cluster: &Name, record: &Record) {
    let (extra, metadata) = (record.meta().extra(), &mut object["metadata"]);
    let has_set = matches!(&record.value, Typed::Pod(pod) if pod.owner.is_some());
    let set = elements(&metadata["ownerReferences"]).first().filter(|_| has_set).cloned();
    put(
        metadata,
        "ownerReferences",
        set.into_iter().chain(extra.owners.iter().map(|owner| reference(cluster, owner))).collect(),
    );
    if !extra.details.generate_name.as_str().is_empty() {
        metadata["generateName"] = extra.details.generate_name.as_str().into();
    }
    if metadata["deletionTimestamp"].is_string() && metadata["deletionGracePeriodSeconds"].is_null() {
        metadata["deletionGracePeriodSeconds"] = 0.into();
    }
    protect(metadata, record.store());
    if !extra.details.conditions.is_empty() {
        let all = [elements(&object["status"]["conditions"]), elements(&from_blob(&extra.details.conditions))].concat();
        object["status"]["conditions"] = all.into();
    }
}

/// Makes the protecting finalizer of an object its last one.
pub(crate) fn protect(metadata: &mut Value, store: Store) {
    let is_due = store != Store::Stored(DEFINITION) || metadata["deletionTimestamp"].is_string();
    if let Some(own) = protection(store).filter(|_| is_due) {
        let others = elements(&metadata["finalizers"]).iter().filter(|name| *name != own).cloned();
        metadata["finalizers"] = others.chain([own.into()]).collect();
    }
}

/// The labels in the JSON of an object.
pub(crate) fn labels_of(object: &Value) -> Labels {
    let labels = object["metadata"]["labels"].as_object().into_iter().flatten();
    labels.map(|(name, value)| (name.as_str().into(), text(value).into())).collect()
}

/// Whether a label selector, as JSON, selects these labels. An empty one selects all.
pub(crate) fn selects(selector: &Value, labels: &Labels) -> bool {
    let label = |name: &str| labels.get(&name.into()).map(Name::as_str);
    let holds = |term: &Value| {
        let own = label(text(&term["key"]));
        let is_listed = elements(&term["values"]).iter().any(|value| value.as_str() == own);
        match text(&term["operator"]) {
            "In" => is_listed,
            "NotIn" => !is_listed,
            operator => own.is_some() == (operator == "Exists"),
        }
    };
    let mut wanted = selector["matchLabels"].as_object().into_iter().flatten();
    wanted.all(|(name, value)| label(name) == Some(text(value)))
        && elements(&selector["matchExpressions"]).iter().all(holds)
}

/// A reference to an owner as a message.
pub(crate) fn wire_reference(owner: &Value) -> v1::OwnerReference {
    v1::OwnerReference {
        api_version: text(&owner["apiVersion"]).to_owned(),
        kind: text(&owner["kind"]).to_owned(),
        name: text(&owner["name"]).to_owned(),
        uid: text(&owner["uid"]).to_owned(),
        controller: owner["controller"] == true,
        block_owner_deletion: owner["blockOwnerDeletion"] == true,
    }
}

/// Gives references the `false` that they were written with. A message does not tell it from an absent field.
pub(crate) fn spell_owners(owners: &mut [Owner], written: &[Value]) {
    for (owner, written) in owners.iter_mut().zip(written) {
        owner.is_controller = written["controller"].as_bool();
        owner.blocks_deletion = written["blockOwnerDeletion"].as_bool();
    }
}

/// The same for the claim templates of a set, whose claims get these references.
pub(crate) fn spell_claim_owners(spec: &mut SetSpec, written: &Value) {
    for (claim, written) in spec.claim_templates.iter_mut().zip(elements(&written["volumeClaimTemplates"])) {
        spell_owners(&mut claim.metadata.owners, elements(&written["metadata"]["ownerReferences"]));
    }
}
