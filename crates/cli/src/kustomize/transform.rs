//! The changes that a kustomization makes to every object: names, labels and images.

use serde_json::{Map, Value, json};

use super::Resource;
use super::file::{Image, Labels, Pairs};

/// Kinds of Kubernetes without a namespace.
const CLUSTER_WIDE: [&str; 8] = [
    "Namespace",
    "PersistentVolume",
    "StorageClass",
    "ClusterRole",
    "ClusterRoleBinding",
    "CustomResourceDefinition",
    "PriorityClass",
    "Node",
];
/// The fields that name another object: the field around it, the field itself, and the kind of the object.
const REFERENCES: [(&str, &str, &str); 14] = [
    ("service", "name", "Service"),
    ("configMap", "name", "ConfigMap"),
    ("configMapRef", "name", "ConfigMap"),
    ("configMapKeyRef", "name", "ConfigMap"),
    ("secret", "secretName", "Secret"),
    ("secret", "name", "Secret"),
    ("secretRef", "name", "Secret"),
    ("secretKeyRef", "name", "Secret"),
    ("imagePullSecrets", "name", "Secret"),
    ("persistentVolumeClaim", "claimName", "PersistentVolumeClaim"),
    ("spec", "serviceName", "Service"),
    ("spec", "serviceAccountName", "ServiceAccount"),
    ("spec", "storageClassName", "StorageClass"),
    ("spec", "volumeName", "PersistentVolume"),
];

/// Calls `visit` for every map in a value, with the name of the field that has it or its list.
fn each_map(value: &mut Value, field: &str, visit: &mut dyn FnMut(&str, &mut Map<String, Value>)) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| each_map(item, field, visit)),
        Value::Object(fields) => {
            visit(field, fields);
            fields.iter_mut().for_each(|(field, value)| each_map(value, field, visit));
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Adds pairs to the map at a path, which is made if it is missing. A value of another type is left for the check of the manifest.
pub(super) fn add_pairs(value: &mut Value, path: &[&str], pairs: &Pairs) {
    if value.is_null() && !pairs.is_empty() {
        *value = json!({});
    }
    match (value, path) {
        _ if pairs.is_empty() => {}
        (Value::Object(fields), []) => fields.extend(pairs.iter().map(|(key, value)| (key.clone(), json!(value)))),
        (Value::Object(fields), [field, rest @ ..]) => {
            add_pairs(fields.entry(*field).or_insert(Value::Null), rest, pairs)
        }
        _ => {}
    }
}

pub(super) fn set_namespace(resource: &mut Resource, namespace: &str) {
    match resource.kind() {
        "Namespace" => resource.rename(namespace),
        kind if CLUSTER_WIDE.contains(&kind) => {}
        _ => resource.object["metadata"]["namespace"] = json!(namespace),
    }
}

pub(super) fn add_labels(resource: &mut Resource, labels: &Labels) {
    let (is_service, object, pairs) = (resource.kind() == "Service", &mut resource.object, &labels.pairs);
    let has_template = object.pointer("/spec/template/spec").is_some();
    add_pairs(object, &["metadata", "labels"], pairs);
    if has_template && (labels.include_selectors || labels.include_templates) {
        add_pairs(object, &["spec", "template", "metadata", "labels"], pairs);
        let claims = object.pointer_mut("/spec/volumeClaimTemplates").and_then(Value::as_array_mut);
        claims.into_iter().flatten().for_each(|claim| add_pairs(claim, &["metadata", "labels"], pairs));
    }
    if !labels.include_selectors {
        return;
    }
    if is_service {
        add_pairs(object, &["spec", "selector"], pairs);
    } else if has_template
        || (object["kind"] == "PodDisruptionBudget" && object.pointer("/spec/selector/matchLabels").is_some())
    {
        add_pairs(object, &["spec", "selector", "matchLabels"], pairs);
    }
    object.pointer_mut("/spec/template").into_iter().for_each(|template| {
        each_map(template, "", &mut |field, map| {
            map.get_mut("matchLabels")
                .filter(|_| field == "labelSelector")
                .into_iter()
                .for_each(|found| add_pairs(found, &[], pairs));
        });
    });
}

pub(super) fn add_annotations(object: &mut Value, pairs: &Pairs) {
    add_pairs(object, &["metadata", "annotations"], pairs);
    if object.pointer("/spec/template/spec").is_some() {
        add_pairs(object, &["spec", "template", "metadata", "annotations"], pairs);
    }
}

pub(super) fn set_image(object: &mut Value, wanted: &Image) {
    each_map(object, "", &mut |field, container| {
        let ("containers" | "initContainers", Some(Value::String(image))) = (field, container.get_mut("image")) else {
            return;
        };
        let Some(version) =
            image.strip_prefix(&wanted.name).filter(|rest| rest.is_empty() || rest.starts_with([':', '@']))
        else {
            return;
        };
        let parts = [(':', &wanted.new_tag), ('@', &wanted.digest)];
        let new: String = parts.iter().filter_map(|(mark, part)| Some(format!("{mark}{}", part.as_ref()?))).collect();
        *image = format!(
            "{}{}",
            wanted.new_name.as_ref().unwrap_or(&wanted.name),
            if new.is_empty() { version } else { &new }
        );
    });
}

/// Lets the fields that name an object by a former name follow it.
pub(super) fn follow_names(resources: &mut [Resource]) {
    let known: Vec<_> =
        resources.iter().map(|one| (one.kind().to_owned(), one.namespace().to_owned(), one.names.clone())).collect();
    for resource in resources {
        let own = resource.namespace().to_owned();
        let more = resource.references.iter().map(|[around, field, kind]| (&**around, &**field, &**kind));
        let references: Vec<_> = REFERENCES.into_iter().chain(more).collect();
        each_map(&mut resource.object, "", &mut |around, map| {
            for (_, field, kind) in references.iter().filter(|(known, ..)| *known == around) {
                let Some(Value::String(name)) = map.get_mut(*field) else { continue };
                let reached = known
                    .iter()
                    .filter(|(other, space, _)| other == kind && (*space == own || CLUSTER_WIDE.contains(kind)));
                // The object that had this name last.
                let aged = reached
                    .filter_map(|(.., names)| Some((names.iter().rev().position(|one| one == name)?, names.last()?)));
                if let Some((_, present)) = aged.min() {
                    name.clone_from(present);
                }
            }
        });
    }
}
