//! The changes that a kustomization makes to every object: names, labels and images.

use anyhow::{Context as _, ensure};
use api::manifest::Size;
use regex_lite::Regex;
use serde_json::{Map, Value, json};

use super::file::{Image, Labels, Pairs};
use super::resource::{CLUSTER_WIDE, NAME_BYTES_MAX, Place, Resource};

/// The fields that name another object: the field around it, the field itself, and the kind of the object.
const REFERENCES: [(&str, &str, &str); 22] = [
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
    ("spec", "priorityClassName", "PriorityClass"),
    ("spec", "storageClassName", "StorageClass"),
    ("spec", "volumeName", "PersistentVolume"),
    ("spec", "policyName", "ValidatingAdmissionPolicy"),
    ("tls", "secretName", "Secret"),
    ("roleRef", "name", "Role"),
    ("roleRef", "name", "ClusterRole"),
    ("scaleTargetRef", "name", "Deployment"),
    ("scaleTargetRef", "name", "ReplicaSet"),
    ("scaleTargetRef", "name", "StatefulSet"),
];

/// The fields around a name that state the kind of the object, too.
const TYPED_REFERENCES: [&str; 2] = ["roleRef", "scaleTargetRef"];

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

pub(super) fn set_namespace(resource: &mut Resource, namespace: &str) -> anyhow::Result<()> {
    ensure!(namespace.len() <= NAME_BYTES_MAX, "the namespace has more than {NAME_BYTES_MAX} bytes");
    if resource.kind().ends_with("RoleBinding") {
        move_default_account(&mut resource.object, namespace);
    }
    match resource.kind() {
        "Namespace" => resource.set("name", namespace),
        kind if CLUSTER_WIDE.contains(&kind) => Ok(()),
        _ => resource.set("namespace", namespace),
    }
}

/// Every namespace has an account `default`. A binding that names it means that of the new namespace.
fn move_default_account(binding: &mut Value, namespace: &str) {
    let subjects = binding.get_mut("subjects").and_then(Value::as_array_mut).into_iter().flatten();
    for subject in subjects.filter(|subject| subject["kind"] == "ServiceAccount" && subject["name"] == "default") {
        subject["namespace"] = json!(namespace);
    }
}

/// How much [`add_labels`] adds at most. One object can have thousands of places for labels.
pub(super) fn growth_by_labels(resource: &mut Resource, labels: &Labels) -> Size {
    let mut places = 1;
    if labels.include_selectors || labels.include_templates {
        // The template and the selector.
        places += 2 + resource.object["spec"]["volumeClaimTemplates"].as_array().map_or(0, Vec::len);
        each_map(&mut resource.object, "", &mut |field, _| places += usize::from(field == "labelSelector"));
    }
    std::iter::repeat_n(Size::of_json(&json!(labels.pairs)), places).sum()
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

/// The name of the wanted image is a regular expression, and may end in a tag.
pub(super) fn set_image(resources: &mut [Resource], wanted: &Image) -> anyhow::Result<()> {
    let pattern = format!(r"^{}(:[\w.{{}}-]*)?(@[\w.+-]+:[\w.{{}}-]*)?$", wanted.name);
    let pattern = Regex::new(&pattern).with_context(|| format!("images: invalid name {:?}", wanted.name))?;
    let [new_name, new_tag, digest] =
        [&wanted.new_name, &wanted.new_tag, &wanted.digest].map(|part| part.as_deref().filter(|part| !part.is_empty()));
    let parts = [(':', new_tag), ('@', digest)];
    let new_version: String = parts.iter().filter_map(|(mark, part)| Some(format!("{mark}{}", (*part)?))).collect();
    let new_bytes = new_name.unwrap_or_default().len() + new_version.len();
    ensure!(new_bytes <= NAME_BYTES_MAX, "images: a new name has more than {NAME_BYTES_MAX} bytes");
    for resource in resources.iter_mut().filter(|resource| resource.kind() != "CustomResourceDefinition") {
        each_map(&mut resource.object, "", &mut |field, container| {
            if let ("containers" | "initContainers", Some(Value::String(image))) = (field, container.get_mut("image"))
                && pattern.is_match(image)
            {
                // A colon before the first slash belongs to the port of a registry.
                let path = image.find('/').unwrap_or(0);
                let (name, version) =
                    image.split_at(image[path..].find([':', '@']).map_or(image.len(), |at| path + at));
                let version = if new_version.is_empty() { version } else { &new_version };
                *image = format!("{}{version}", new_name.unwrap_or(name));
            }
        });
    }
    Ok(())
}

/// Lets the subjects of bindings follow their accounts, which may have moved to another namespace, too.
fn follow_accounts(resources: &mut [Resource]) {
    let accounts = resources.iter().filter(|one| one.kind() == "ServiceAccount");
    let accounts: Vec<(Vec<Place>, Place)> =
        accounts.map(|one| (one.places().cloned().collect(), one.place.clone())).collect();
    let bindings = resources.iter_mut().filter(|one| one.kind().ends_with("RoleBinding"));
    let subjects = bindings.filter_map(|binding| binding.object.get_mut("subjects")?.as_array_mut()).flatten();
    for subject in subjects.filter(|subject| subject["kind"] == "ServiceAccount") {
        let is_named = |place: &Place| {
            subject["name"] == place.name
                && subject["namespace"].as_str().is_none_or(|namespace| namespace == place.namespace)
        };
        let mut named = accounts.iter().filter(|(places, _)| places.iter().any(is_named));
        if let (Some((places, present)), None) = (named.next(), named.next()) {
            subject["name"] = json!(present.name);
            if places.iter().any(|place| place.namespace != present.namespace) {
                subject["namespace"] = json!(present.namespace);
            }
        }
    }
}

/// Lets the fields that name an object by a former name follow it. Refuses a name that may mean several objects.
pub(super) fn follow_names(resources: &mut [Resource]) -> anyhow::Result<()> {
    follow_accounts(resources);
    let names = |one: &Resource| one.places().map(|place| place.name.clone()).collect::<Vec<_>>();
    let known =
        |one: &Resource| (one.kind().to_owned(), one.place.namespace.clone(), names(one), one.directories.clone());
    let known: Vec<_> = resources.iter().map(known).collect();
    for resource in resources {
        let (own, passed) = (resource.place.namespace.clone(), &resource.directories);
        let more = resource.references.iter().map(|[around, field, kind]| (&**around, &**field, &**kind));
        let references: Vec<_> = REFERENCES.into_iter().chain(more).collect();
        let mut unclear = None;
        each_map(&mut resource.object, "", &mut |around, map| {
            for (_, field, kind) in references.iter().filter(|(known, ..)| *known == around) {
                if TYPED_REFERENCES.contains(&around) && map.get("kind").is_none_or(|stated| stated != kind) {
                    continue;
                }
                let Some(Value::String(name)) = map.get_mut(*field) else { continue };
                let reached = known
                    .iter()
                    .filter(|(other, space, ..)| other == kind && (*space == own || CLUSTER_WIDE.contains(kind)));
                // Of the objects from the nearest kustomization, the one that had this name last.
                let ranked = reached.filter_map(|(.., names, directories)| {
                    let age = names.iter().rev().position(|one| one == name)?;
                    Some(((passed.iter().position(|number| directories.contains(number)), age), names.last()?))
                });
                let mut ranked: Vec<_> = ranked.collect();
                ranked.sort_unstable();
                match ranked[..] {
                    [(best, one), (next, other), ..] if best == next => {
                        unclear = Some(format!("{kind} {name:?} may be {one:?} or {other:?}"));
                    }
                    [(_, present), ..] => name.clone_from(present),
                    [] => {}
                }
            }
        });
        if let Some(unclear) = unclear {
            anyhow::bail!("{resource}: {unclear}: give them different names");
        }
    }
    Ok(())
}
