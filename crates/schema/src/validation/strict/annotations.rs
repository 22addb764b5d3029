//! The strict rules for the annotations of a pod that Kubernetes interprets.

use super::container;
use super::security::PATH_BYTES_MAX;
use crate::Message;
use crate::validation::field::Field;
use crate::validation::metadata::ANNOTATION_BYTES_MAX;
use crate::validation::pod::check_tolerations;
use crate::validation::syntax::{RELATIVE_PATH, Syntax};
use serde_json::Value;
use std::collections::BTreeSet;

const MIRROR: &str = "kubernetes.io/config.mirror";
const POD_SECCOMP: &str = "seccomp.security.alpha.kubernetes.io/pod";
const SECCOMP_PREFIX: &str = "container.seccomp.security.alpha.kubernetes.io/";
const APP_ARMOR_PREFIX: &str = "container.apparmor.security.beta.kubernetes.io/";

const COST: Syntax = Syntax {
    accepts: |text| text == "0" || (!text.starts_with(['+', '0']) && text.parse::<i32>().is_ok()),
    rule: "must be an integer of 32 bits, without '+' or leading zeros",
};
const PROFILE_RULE: &str = "must be runtime/default, unconfined or localhost/PROFILE";
const SECCOMP: Syntax = Syntax {
    accepts: |text| {
        matches!(text, "runtime/default" | "docker/default" | "unconfined")
            || text.strip_prefix("localhost/").is_some_and(RELATIVE_PATH.accepts)
    },
    rule: PROFILE_RULE,
};
const APP_ARMOR: Syntax = Syntax {
    accepts: |text| matches!(text, "" | "runtime/default" | "unconfined") || text.starts_with("localhost/"),
    rule: PROFILE_RULE,
};

pub(super) fn check(annotations: &Field<'_>, spec: &Field<'_>) {
    if !annotations.is_set() {
        return;
    }
    if annotations.has(MIRROR) && !spec.has("nodeName") {
        annotations.key(MIRROR).invalid("a mirror pod needs a nodeName");
    }
    annotations.key("controller.kubernetes.io/pod-deletion-cost").is(COST);
    check_list(
        annotations,
        "scheduler.alpha.kubernetes.io/tolerations",
        "io.k8s.api.core.v1.Toleration",
        check_tolerations,
    );
    let names: BTreeSet<_> = container::all(spec).map(|container| container.at("name").text()).collect();
    for (key, _) in annotations.entries() {
        if key == POD_SECCOMP || key.starts_with(SECCOMP_PREFIX) {
            annotations.at(key).is(SECCOMP);
        } else if let Some(name) = key.strip_prefix(APP_ARMOR_PREFIX) {
            annotations.key(key).is(APP_ARMOR);
            if !names.contains(name) {
                annotations.key(key).with(&name.into()).invalid("the pod has no such container");
            }
        }
    }
}

/// Compares the annotations for seccomp and AppArmor with the fields that have replaced them.
pub(super) fn check_profiles(annotations: &Field<'_>, spec: &Field<'_>, is_template: bool) {
    if !annotations.is_set() {
        return;
    }
    check_inherited_profiles(annotations, spec, is_template);
    check_agreement(&spec.at("securityContext").at("seccompProfile"), &annotations.value[POD_SECCOMP]);
    for container in container::all(spec) {
        for (profile, prefix) in [("seccompProfile", SECCOMP_PREFIX), ("appArmorProfile", APP_ARMOR_PREFIX)] {
            let key = format!("{prefix}{}", container.at("name").text());
            check_agreement(&container.at("securityContext").at(profile), &annotations.value[key]);
        }
    }
}

/// The annotation of a container must agree with the AppArmor profile that it inherits from the pod. Outside of templates, an
/// annotation that names a valid profile overrides the inherited one.
fn check_inherited_profiles(annotations: &Field<'_>, spec: &Field<'_>, is_template: bool) {
    let Some(inherited) = spec.at("securityContext").get("appArmorProfile") else { return };
    for container in container::all(spec) {
        let profile = container.at("securityContext").at("appArmorProfile");
        // A longer name is refused, and would be hashed once for each container.
        if !profile.is_set() && inherited.at("localhostProfile").text().len() <= PATH_BYTES_MAX {
            let key = format!("{APP_ARMOR_PREFIX}{}", container.at("name").text());
            let annotation = &annotations.value[key];
            if is_template || !annotation.as_str().is_some_and(names_profile) {
                check_agreement(&profile.with(inherited.value), annotation);
            }
        }
    }
}

fn names_profile(annotation: &str) -> bool {
    match annotation.strip_prefix("localhost/") {
        Some(name) => name.trim() == name && (1..=PATH_BYTES_MAX).contains(&name.len()),
        None => matches!(annotation, "runtime/default" | "unconfined"),
    }
}

/// Checks an annotation that has a list of the type `element` as JSON.
pub(super) fn check_list(annotations: &Field<'_>, key: &str, element: &str, check: fn(&Field<'_>)) {
    let annotation = annotations.at(key);
    // A longer text is refused for its size.
    if annotation.text().is_empty() || annotation.text().len() > ANNOTATION_BYTES_MAX {
        return;
    }
    if let Ok(mut list) = serde_json::from_str::<Option<Vec<Value>>>(annotation.text())
        && list.iter_mut().flatten().all(|item| crate::normalize(item, Message::named(element)).is_ok())
    {
        check(&annotation.with(&list.into()));
    } else {
        annotations.with(&key.into()).invalid("the value must be a list of objects in JSON");
    }
}

/// A profile that is given both as a field and as an annotation must be the same.
fn check_agreement(profile: &Field<'_>, annotation: &Value) {
    let Some(annotation) = annotation.as_str() else { return };
    let (name, agrees) = match (profile.at("type").text(), annotation.strip_prefix("localhost/")) {
        ("Unconfined", _) => ("type", annotation == "unconfined"),
        ("RuntimeDefault", _) => ("type", matches!(annotation, "runtime/default" | "docker/default")),
        ("Localhost", None) => ("type", false),
        ("Localhost", Some(file)) => ("localhostProfile", profile.value["localhostProfile"] == file),
        _ => return,
    };
    if !agrees {
        profile.at(name).forbidden("differs from the profile in the annotations");
    }
}

pub(super) fn check_update(annotations: &Field<'_>, former: &Value) {
    let former = annotations.with(former);
    let keys: BTreeSet<_> = annotations.entries().chain(former.entries()).map(|(key, _)| key).collect();
    for key in keys.into_iter().filter(|key| *key == MIRROR || key.starts_with(APP_ARMOR_PREFIX)) {
        if annotations.value[key] != former.value[key] {
            annotations.key(key).forbidden("this annotation cannot be added, changed or removed");
        }
    }
}
