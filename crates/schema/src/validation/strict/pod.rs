//! The strict rules for pods and pod templates as a whole.

use super::{annotations, container, devices, is_creation, placement, resources, security, volume, windows};
use crate::validation::field::Field;
use crate::validation::syntax::{LEGACY_IP, QUALIFIED, SUBDOMAIN, Syntax};
use serde_json::Value;
use std::collections::BTreeSet;

const SEARCHES_MAX: usize = 32;
const SEARCH_LINE_BYTES_MAX: usize = 2_048;
const SEARCH_DOMAIN: Syntax = Syntax {
    accepts: |text| {
        let name = text.strip_suffix('.').unwrap_or(text);
        let is_part = |part: &str| (SUBDOMAIN.accepts)(&part.strip_prefix('_').unwrap_or(part).replace('_', "-"));
        text == "." || (name.len() <= 253 && name.split('.').all(is_part))
    },
    rule: "must be a lowercase DNS name, which may have '_' and a final '.'",
};

pub(crate) fn check(pod: &Field<'_>) {
    let spec = pod.at("spec");
    let annotations = pod.at("metadata").at("annotations");
    annotations::check(&annotations, &spec);
    if is_creation(pod) {
        annotations::check_profiles(&annotations, &spec, false);
    }
    // Kubernetes reads a negative grace period of a pod as one second.
    let grace_seconds = spec.at("terminationGracePeriodSeconds").number();
    check_spec(&spec, if grace_seconds < 0 { 1 } else { grace_seconds });
    placement::check(&spec, if is_creation(pod) { &pod.value["metadata"]["labels"] } else { &Value::Null });
    for volume in spec.at("volumes").items() {
        volume::check(&volume);
    }
    devices::check_blocks(&spec, &[]);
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
    annotations::check_profiles(&annotations, &spec, true);
    check_spec(&spec, spec.at("terminationGracePeriodSeconds").number());
    placement::check(&spec, &Value::Null);
    devices::check_blocks(&spec, claims);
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
    resources::check_pod(spec);
    devices::check_claims(spec);
    check_searches(&spec.at("dnsConfig").at("searches"));
    let mut gates = BTreeSet::new();
    for name in spec.at("schedulingGates").items().map(|gate| gate.with(&gate.value["name"])) {
        name.is_even_if_absent(QUALIFIED);
        if !gates.insert(name.text()) {
            name.duplicate();
        }
    }
    for alias in spec.at("hostAliases").items() {
        alias.at("ip").is_even_if_absent(LEGACY_IP);
        for name in alias.at("hostnames").items() {
            name.is(SUBDOMAIN);
        }
    }
}

fn check_searches(searches: &Field<'_>) {
    let names: Vec<_> = searches.items().map(|name| name.text()).collect();
    if names.len() > SEARCHES_MAX || names.join(" ").len() > SEARCH_LINE_BYTES_MAX {
        searches.invalid(&format!("must have at most {SEARCHES_MAX} names and {SEARCH_LINE_BYTES_MAX} bytes"));
    }
    for name in searches.items() {
        name.is(SEARCH_DOMAIN);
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
