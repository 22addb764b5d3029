//! The JSON of an object of each kind. Its metadata and its spec are those of the message of gRPC, with the defaults of Kubernetes. Its
//! status is the one that its record has noted.

use crate::resource::{Item, Resource};
use crate::{defaults, endpoints, filter, git_version, pod};
use api::convert::{access_to_wire, record_to_wire};
use api::manifest::Object;
use api::quantity::format_bytes;
use api::time::format_ms;
use domain::id::Name;
use domain::names::NamedService;
use domain::object::{Budget, Claim, Node, Set, Volume, VolumePhase};
use domain::record::{Record, Store, Value as Stored};
use domain::{BudgetState, State, uid_text};
use schema::Message;
use serde_json::{Value, json};

/// The kinds that count the changes of their specs in Kubernetes.
const WITH_GENERATION: [Store; 3] = [Store::Sets, Store::Pods, Store::Budgets];

/// An object. `bare` has the name of the cluster and no objects, so nothing but the item can have an influence.
pub(crate) fn object(resource: &Resource, bare: &State, item: &Item) -> Value {
    let mut object = match item {
        Item::Record(record) => of_record(resource, bare, record),
        Item::Notice(notice) => notice.to_json(resource.row.group().is_empty()),
    };
    (object["apiVersion"], object["kind"]) = (json!(resource.row.api_version), json!(resource.row.kind));
    let (metadata, labels) = (&mut object["metadata"], filter::labels(resource, item));
    metadata["resourceVersion"] = item.version().to_string().into();
    if !labels.is_empty() {
        metadata["labels"] = labels.iter().map(|(label, value)| (label.as_str(), value.as_str())).collect();
    }
    if !WITH_GENERATION.contains(&resource.row.store) {
        metadata["generation"] = Value::Null;
    }
    schema::conform(&mut object, resource.message);
    object
}

fn of_record(resource: &Resource, bare: &State, record: &Record) -> Value {
    let key = &record.key;
    let mut object = match &record.value {
        Stored::Pod(record) => return pod::pod(bare, key, record),
        Stored::Endpoints { service, pods } if resource.row.kind == "EndpointSlice" => {
            return endpoints::slice(bare, key, service, &NamedService::of(pods, key, service));
        }
        Stored::Namespace(namespace) => {
            let (uid, created) = (uid_text(&bare.cluster, namespace.meta.uid), format_ms(namespace.meta.created_at_ms));
            let metadata = json!({"name": key.name.as_str(), "uid": uid, "creationTimestamp": created});
            return json!({"metadata": metadata, "spec": {"finalizers": ["kubernetes"]}, "status": {"phase": "Active"}});
        }
        _ => to_json(&record_to_wire(bare, record)),
    };
    match &record.value {
        Stored::Set(set) => complete_set(&mut object, set),
        Stored::Claim(claim) => complete_claim(&mut object, claim),
        Stored::Volume(volume) => complete_volume(&mut object, volume),
        Stored::Node(node) => complete_node(&mut object, node),
        Stored::Budget(budget) => complete_budget(&mut object, budget),
        Stored::Service(_) => {
            defaults::of_service(&mut object["spec"]);
            defaults::fill(&mut object, json!({"status": {"loadBalancer": {}}}));
        }
        Stored::Attachment { .. } => {
            object["status"]["attachmentMetadata"] = json!({"fence": record.identity().to_string()});
        }
        Stored::Revision { .. } => {
            let template = &mut object["data"]["spec"]["template"];
            defaults::of_pod(&mut template["spec"]);
            schema::conform(template, Message::find("v1", "PodTemplateSpec").expect("invariant: sets have this type"));
            // `kubectl rollout undo` sends the data back as a patch.
            template["$patch"] = "replace".into();
        }
        Stored::Pod(_) | Stored::Class(_) | Stored::Endpoints { .. } | Stored::Config(..) | Stored::Namespace(_) => {}
    }
    object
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
    defaults::of_set(&mut object["spec"]);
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
    status["observedGeneration"] = (set.meta.generation.0 - u64::from(!is_planned && !set.spec.is_paused)).into();
    if 0 < counts.held {
        let message = format!("{} of its pods are held, and not replaced until their holds end", counts.held);
        status["conditions"] = json!([condition(pod::HELD, true, None, "NodeUnreachable", &message)]);
    }
}

fn complete_claim(object: &mut Value, claim: &Claim) {
    defaults::of_storage(&mut object["spec"]);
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
}

fn complete_volume(object: &mut Value, volume: &Volume) {
    defaults::of_storage(&mut object["spec"]);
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
}

/// The subresource `scale` of a set.
pub(crate) fn scale(set: &Value) -> Value {
    let metadata: Value = ["name", "namespace", "uid", "resourceVersion", "creationTimestamp"]
        .into_iter()
        .map(|name| (name, set["metadata"][name].clone()))
        .collect();
    json!({"apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": metadata, "spec": {"replicas": set["spec"]["replicas"]},
        "status": {"replicas": set["status"]["replicas"], "selector": crate::columns::pairs(&set["spec"]["selector"]["matchLabels"])}})
}
