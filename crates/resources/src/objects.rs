//! The JSON of an object of each kind. Its spec is that of its typed fields, with the defaults of Kubernetes and its own spelling. Its
//! status is the one that its record has noted.

use crate::custom::DEFINITION;
use crate::json::{body, from_blob, put, take};
use crate::resource::{Item, Resource};
use crate::{endpoints, filter, git_version, metadata, pod, posted, spelling, workload};
use api::convert::{access_to_wire, record_to_wire, template_to_wire};
use api::manifest::Object;
use api::quantity::format_bytes;
use api::time::format_ms;
use domain::config::Blob;
use domain::id::Name;
use domain::names::NamedService;
use domain::object::{Budget, Claim, Namespace, Node, Set, Volume, VolumePhase};
use domain::record::{Record, Store, Value as Typed};
use domain::spec::Template;
use domain::{BudgetState, ObjectKind, State};
use schema::{Message, defaults};
use serde_json::{Value, json};

/// An object. `bare` has the name of the cluster and no objects, so nothing but the item can have an influence.
pub(crate) fn object(resource: &Resource, bare: &State, item: &Item) -> Value {
    let mut object = without_managers(resource, bare, item);
    add_managers(&mut object, item);
    object
}

pub(crate) fn add_managers(object: &mut Value, item: &Item) {
    if let Some(managers) = managers(item) {
        put(&mut object["metadata"], "managedFields", from_blob(managers));
    }
}

/// The JSON of `metadata.managedFields`, if the object has any.
pub(crate) fn managers(item: &Item) -> Option<&Blob> {
    let Item::Record(record) = item else { return None };
    let is_derived =
        matches!(record.value, Typed::Endpoints { .. } | Typed::Attachment { .. } | Typed::Revision { .. });
    Some(&record.meta().extra().details.managed).filter(|managers| !managers.is_empty() && !is_derived)
}

/// An object without its [`managers`].
pub(crate) fn without_managers(resource: &Resource, bare: &State, item: &Item) -> Value {
    let object = match item {
        Item::Record(record) => of_record(resource, bare, record),
        Item::Notice(notice) => notice.to_json(resource.row.group().is_empty()),
    };
    finish(object, resource, item)
}

/// Adds the kind, the version and the labels, and removes all that the type of the object lacks.
pub(crate) fn finish(mut object: Value, resource: &Resource, item: &Item) -> Value {
    (object["apiVersion"], object["kind"]) = (json!(resource.row.api_version), json!(resource.row.kind));
    let metadata = &mut object["metadata"];
    if let Some(Typed::Endpoints { service, .. }) = item.value() {
        let written = from_blob(&service.meta.extra().details.endpoints);
        for (field, value) in written[&*resource.row.kind].as_object().into_iter().flatten() {
            metadata[field] = value.clone();
        }
    }
    metadata["resourceVersion"] = item.version().to_string().into();
    metadata["labels"] = metadata::texts(&filter::labels(resource, item));
    if !resource.has_generation() {
        metadata["generation"] = Value::Null;
    }
    resource.object_type().conform(&mut object);
    resource.custom().into_iter().for_each(|custom| custom.show(&mut object));
    object
}

/// An object as its typed fields give it, with defaults, and without its pod template.
pub(crate) fn meant(resource: &Resource, bare: &State, record: &Record) -> Value {
    let metadata = || metadata::plain(&bare.cluster, &record.key, record.meta());
    let mut object = match &record.value {
        Typed::Namespace(_) => json!({"metadata": metadata()}),
        Typed::Workload(kind, record) => json!({"metadata": metadata(), "spec": workload::spec(*kind, &record.spec)}),
        Typed::Stored(_, stored) => {
            let mut object = from_blob(&stored.body);
            object["metadata"] = metadata();
            // An orphaned revision has no JSON until a client writes it.
            if let Some(revision) = stored.facts.revision.as_ref().filter(|_| stored.body.is_empty()) {
                object["data"] = revision_data(&revision.template);
                object["revision"] = revision.number.into();
            }
            if !stored.status.is_empty() {
                object["status"] = from_blob(&stored.status);
            }
            if resource.derived == Some(Store::Log) {
                posted::convert(&mut object, resource.row.group().is_empty());
            }
            object
        }
        _ => to_json(&record_to_wire(bare, record)),
    };
    (object["apiVersion"], object["kind"]) = (json!(resource.row.api_version), json!(resource.row.kind));
    if !resource.is_custom() {
        defaults::fill(&mut object);
    }
    forget_template(&mut object, &record.value);
    object
}

/// Where an object has the map with its pod template.
pub(crate) fn template_place(kind: ObjectKind) -> &'static str {
    if kind == ObjectKind::CronJob { "/spec/jobTemplate/spec" } else { "/spec" }
}

/// Removes the pod template from the JSON of a value that has one.
pub(crate) fn forget_template(object: &mut Value, value: &Typed) {
    let kind = match value {
        Typed::Set(_) => ObjectKind::StatefulSet,
        Typed::Workload(kind, _) => kind.kind(),
        _ => return,
    };
    object.pointer_mut(template_place(kind)).into_iter().for_each(|spec| drop(take(spec, "template")));
}

/// A pod template as its typed fields give it, with defaults.
pub(crate) fn meant_template(template: &Template) -> Value {
    let mut shown =
        serde_json::to_value(template_to_wire(template)).expect("invariant: every message can be written as JSON");
    defaults::of_pod_spec(&mut shown["spec"]);
    shown
}

/// The spelling of a written object without its pod template. `record` has its typed fields.
pub(crate) fn spelling_of(resource: &Resource, bare: &State, record: &Record, object: &Value) -> Blob {
    let mut written = body(object);
    forget_template(&mut written, &record.value);
    spelling::of(body(&meant(resource, bare, record)), written)
}

/// The spelling of a written pod template. `of_set` is the present template, if it is that of a set: it would keep its spelling
/// in place of an empty one.
pub(crate) fn spelling_of_template(template: &Template, written: Value, of_set: Option<&Template>) -> Blob {
    let spelling = spelling::of(meant_template(template), written);
    if spelling.is_empty() && of_set.is_some_and(|known| !known.spelling.is_empty()) {
        spelling::plain()
    } else {
        spelling
    }
}

/// A pod template as it was written.
pub(crate) fn template(template: &Template) -> Value {
    let mut shown = meant_template(template);
    spelling::restore(&mut shown, &template.spelling);
    shown
}

fn of_record(resource: &Resource, bare: &State, record: &Record) -> Value {
    let key = &record.key;
    let mut object = match &record.value {
        Typed::Pod(record) => pod::pod(bare, key, record),
        Typed::Endpoints { service, pods } if resource.row.kind == "EndpointSlice" => {
            return endpoints::slice(bare, key, service, &NamedService::of(pods, key, service));
        }
        Typed::Endpoints { .. } | Typed::Attachment { .. } | Typed::Revision { .. } => return derived(bare, record),
        _ => meant(resource, bare, record),
    };
    spelling::restore(&mut object, &record.meta().extra().details.spelling);
    match &record.value {
        Typed::Set(set) => complete_set(&mut object, set),
        Typed::Workload(kind, record) => workload::complete(&mut object, &bare.cluster, key, *kind, record),
        Typed::Claim(claim) => complete_claim(&mut object, claim),
        Typed::Volume(volume) => complete_volume(&mut object, volume),
        Typed::Node(node) => complete_node(&mut object, node),
        Typed::Budget(budget) => complete_budget(&mut object, budget),
        Typed::Namespace(namespace) => complete_namespace(&mut object, namespace),
        Typed::Stored(DEFINITION, stored) if stored.meta.is_deleting() => {
            let since = format_ms(stored.meta.extra().deleting_at_ms.unwrap_or_default());
            object["status"] = schema::custom::status(&object, [], &since);
        }
        Typed::Service(_) if object["status"]["loadBalancer"].is_null() => object["status"]["loadBalancer"] = json!({}),
        _ => {}
    }
    metadata::complete(&mut object, &bare.cluster, record);
    object
}

/// An object that is a part of another record.
fn derived(bare: &State, record: &Record) -> Value {
    let mut object = to_json(&record_to_wire(bare, record));
    match &record.value {
        Typed::Endpoints { .. } => drop(take(&mut object["metadata"], "annotations")),
        Typed::Attachment { .. } => {
            object["status"]["attachmentMetadata"] = json!({"fence": record.identity().to_string()})
        }
        Typed::Revision { revision, .. } => object["data"] = revision_data(&revision.template),
        _ => {}
    }
    object
}

/// The `data` of a set's revision. `kubectl rollout undo` sends it back as a patch.
fn revision_data(of: &Template) -> Value {
    let mut shown = template(of);
    schema::conform(&mut shown, Message::find("v1", "PodTemplateSpec").expect("invariant: sets have this type"));
    shown["$patch"] = "replace".into();
    json!({"spec": {"template": shown}})
}

fn complete_namespace(object: &mut Value, namespace: &Namespace) {
    object["spec"] = json!({"finalizers": ["kubernetes"]});
    object["status"] = json!({"phase": if namespace.meta.is_deleting() { "Terminating" } else { "Active" }});
    let (remains, since_ms) = (namespace.noted(), namespace.meta.extra().deleting_at_ms);
    let mut conditions = Vec::new();
    if !remains.kinds.is_empty() {
        let kinds = remains.kinds.iter().map(|kind| kind.as_str()).collect::<Vec<_>>().join(", ");
        let message = format!("it still has objects of these kinds: {kinds}");
        conditions.push(condition("NamespaceContentRemaining", true, since_ms, "SomeResourcesRemain", &message));
    }
    if !remains.finalizers.is_empty() {
        let finalizers = remains.finalizers.iter().map(Name::as_str).collect::<Vec<_>>().join(", ");
        let message = format!("its objects still have these finalizers: {finalizers}");
        conditions.push(condition("NamespaceFinalizersRemaining", true, since_ms, "SomeFinalizersRemain", &message));
    }
    if !remains.held.is_empty() {
        let pods = remains.held.iter().map(Name::as_str).collect::<Vec<_>>().join(", ");
        let message = format!("held pods keep it until their nodes return, or you take an exit: {pods}");
        conditions.push(condition(pod::HELD, true, None, "NodeUnreachable", &message));
    }
    put(&mut object["status"], "conditions", conditions.into());
}

pub(crate) fn to_json(object: &Object) -> Value {
    serde_json::to_value(object).expect("invariant: every message can be written as JSON")
}

/// A condition. Empty texts are left out.
pub(crate) fn condition(kind: &str, is_true: bool, since_ms: Option<u64>, reason: &str, message: &str) -> Value {
    let [reason, message] = [reason, message].map(|text| Some(text).filter(|text| !text.is_empty()));
    json!({"type": kind, "status": if is_true { "True" } else { "False" }, "lastTransitionTime": since_ms.map(format_ms),
        "reason": reason, "message": message})
}

fn complete_set(object: &mut Value, set: &Set) {
    object["spec"]["template"] = template(&set.spec.template);
    let (counts, status) = (set.noted(), &mut object["status"]);
    for (name, count) in [
        ("replicas", counts.replicas),
        ("readyReplicas", counts.ready),
        ("availableReplicas", counts.available),
        ("currentReplicas", counts.current),
        ("updatedReplicas", counts.updated),
    ] {
        status[name] = count.into();
    }
    // The planner of the set may have been postponed. Until it has run, the revisions are those of the former template.
    let is_planned = set.template(&set.update_revision).is_some_and(|planned| planned.means_same(&set.spec.template));
    status["observedGeneration"] =
        set.meta.generation.0.saturating_sub(u64::from(!is_planned && !set.spec.is_paused)).into();
    if 0 < counts.held {
        let message = format!("{} of its pods are held, and not replaced until their holds end", counts.held);
        status["conditions"] = json!([condition(pod::HELD, true, None, "NodeUnreachable", &message)]);
    }
}

fn complete_claim(object: &mut Value, claim: &Claim) {
    let (noted, status) = (claim.noted(), &mut object["status"]);
    if claim.volume.is_none() || claim.is_lost {
        return;
    }
    status["accessModes"] = access_to_wire(noted.access.unwrap_or(claim.spec.access)).into();
    status["capacity"] = json!({"storage": format_bytes(noted.size_bytes.unwrap_or(claim.spec.request_bytes))});
    if !noted.refusal.as_str().is_empty() {
        status["phase"] = "Pending".into();
        status["conditions"] = json!([condition("Bound", false, None, "Pending", noted.refusal.as_str())]);
    } else if let Some(growth) = noted.growth {
        let kind = if noted.is_growing { "Resizing" } else { "FileSystemResizePending" };
        status["conditions"] = json!([condition(kind, true, Some(growth.at_ms), "", "")]);
    }
    crate::resize::complete(status, claim);
}

fn complete_volume(object: &mut Value, volume: &Volume) {
    let refusal = volume.noted();
    if volume.phase == VolumePhase::Bound && refusal != Name::default() {
        object["status"] = json!({"phase": "Pending", "message": refusal.as_str()});
    }
}

fn complete_node(object: &mut Value, node: &Node) {
    let status = &mut object["status"];
    status["nodeInfo"]["kubeletVersion"] =
        git_version(status["nodeInfo"]["agentVersion"].as_str().unwrap_or_default()).into();
    let former = node.noted();
    if let (Some(first), Some(conditions)) = (former.first(), status["conditions"].as_array_mut()) {
        conditions.push(condition(
            pod::FORMER_COPY,
            true,
            Some(first.at_ms),
            "ForceDeleted",
            &pod::former_message(&former),
        ));
    }
}

fn complete_budget(object: &mut Value, budget: &Budget) {
    let BudgetState { expected, healthy, desired, allowed } = budget.noted();
    object["status"] = json!({"expectedPods": expected, "currentHealthy": healthy, "desiredHealthy": desired,
        "disruptionsAllowed": allowed, "observedGeneration": budget.meta.generation.0});
    let reason = if 0 < allowed { "SufficientPods" } else { "InsufficientPods" };
    object["status"]["conditions"] =
        json!([condition("DisruptionAllowed", 0 < allowed, Some(budget.meta.created_at_ms), reason, "")]);
}

/// The subresource `scale` of an object.
pub(crate) fn scale(resource: &Resource, set: &Value) -> Value {
    if let Some(paths) = resource.custom().and_then(|custom| custom.version().scale.as_ref()) {
        return paths.read(set);
    }
    let metadata: Value = ["name", "namespace", "uid", "resourceVersion", "creationTimestamp"]
        .into_iter()
        .map(|name| (name, set["metadata"][name].clone()))
        .collect();
    json!({"apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": metadata, "spec": {"replicas": set["spec"]["replicas"]},
        "status": {"replicas": set["status"]["replicas"].as_u64().unwrap_or(0), "selector": crate::columns::selector(&set["spec"]["selector"])}})
}
