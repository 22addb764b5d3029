//! The strict rules for pods and pod templates as a whole.

use super::{annotations, container, is_creation, placement, resources, security, volume, windows};
use crate::validation::field::Field;
use crate::validation::syntax::{LEGACY_IP, QUALIFIED, SUBDOMAIN};
use serde_json::Value;
use std::collections::BTreeSet;

pub(crate) fn check(pod: &Field<'_>) {
    let spec = pod.at("spec");
    annotations::check(&pod.at("metadata").at("annotations"), &spec);
    // Kubernetes reads a negative grace period of a pod as one second.
    let grace_seconds = spec.at("terminationGracePeriodSeconds").number();
    check_spec(&spec, if grace_seconds < 0 { 1 } else { grace_seconds });
    placement::check(&spec, if is_creation(pod) { &pod.value["metadata"]["labels"] } else { &Value::Null });
    for volume in spec.at("volumes").items() {
        volume::check(&volume);
    }
    volume::check_generated_claims(&spec.at("volumes"), pod.at("metadata").at("name").text());
    for image in container::all(&spec).map(|container| container.at("image")) {
        if image.text().trim() != image.text() {
            image.invalid("must not begin or end with white space");
        }
    }
    for condition in pod.at("status").at("conditions").items() {
        condition.renamed("type", "Type").is(QUALIFIED);
        condition.at("observedGeneration").at_least(0);
    }
}

/// `claims` are the names of claim templates, which replace the volumes of the same names.
pub(crate) fn check_template(template: &Field<'_>, claims: &[&str]) {
    let spec = template.at("spec");
    // Kubernetes' paths leave out `metadata` here.
    let annotations = template.with(&template.value["metadata"]).at("annotations");
    annotations::check(&annotations, &spec);
    annotations::check_inherited_profiles(&annotations, &spec);
    check_spec(&spec, spec.at("terminationGracePeriodSeconds").number());
    placement::check(&spec, &Value::Null);
    let claims: BTreeSet<_> = claims.iter().copied().collect();
    for volume in spec.at("volumes").items().filter(|volume| !claims.contains(volume.at("name").text())) {
        volume::check(&volume);
    }
}

fn check_spec(spec: &Field<'_>, grace_seconds: i64) {
    container::check_all(spec, grace_seconds);
    security::check(spec);
    windows::check(spec);
    resources::check_overhead(&spec.at("overhead"));
    for alias in spec.at("hostAliases").items() {
        alias.at("ip").is_even_if_absent(LEGACY_IP);
        for name in alias.at("hostnames").items() {
            name.is(SUBDOMAIN);
        }
    }
}

pub(crate) fn check_update(pod: &Field<'_>, former: &Value) {
    annotations::check_update(&pod.at("metadata").at("annotations"), &former["metadata"]["annotations"]);
    let tolerations = pod.at("spec").at("tolerations");
    let present: BTreeSet<_> = tolerations.elements().map(toleration_key).collect();
    if tolerations.with(&former["spec"]["tolerations"]).elements().any(|one| !present.contains(&toleration_key(one))) {
        tolerations.forbidden("a toleration cannot be removed, and only its tolerationSeconds can change");
    }
}

/// The fields that identify a toleration.
pub(super) fn toleration_key(toleration: &Value) -> [Option<&str>; 4] {
    ["key", "operator", "value", "effect"].map(|name| toleration[name].as_str())
}
