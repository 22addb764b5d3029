//! The strict rules for nodes, and for the classes of priority and runtime.

use super::{annotations, network, pod, resources, service};
use crate::Message;
use crate::validation::cluster::check_taints;
use crate::validation::field::Field;
use crate::validation::metadata::ANNOTATION_BYTES_MAX;
use crate::validation::syntax::CIDR;
use crate::validation::update::{IMMUTABLE, forbid_changes};
use serde_json::Value;
use std::collections::BTreeSet;

const AVOIDED_PODS: &str = "scheduler.alpha.kubernetes.io/preferAvoidPods";

pub(crate) fn check_node(node: &Field<'_>) {
    let networks = node.at("spec").at("podCIDRs");
    service::check_one_per_family(&networks);
    for one in networks.items() {
        network::check_prefix_length(&one);
    }
    // In Kubernetes, a `podCIDR` that differs from the list replaces it.
    let single = &node.value["spec"]["podCIDR"];
    if *single != networks.value[0] {
        networks.key("0").with(single).is(CIDR);
    }
    let all = node.at("metadata").at("annotations");
    annotations::check_list(&all, "scheduler.alpha.kubernetes.io/taints", "io.k8s.api.core.v1.Taint", check_taints);
    check_avoided_pods(&all);
}

fn check_avoided_pods(annotations: &Field<'_>) {
    let annotation = annotations.at(AVOIDED_PODS);
    // A longer text is refused for its size.
    if annotation.text().is_empty() || annotation.text().len() > ANNOTATION_BYTES_MAX {
        return;
    }
    let Some(owners) = avoided_owners(annotation.text()) else {
        return annotations.renamed(AVOIDED_PODS, "AvoidPods").invalid("must be JSON with a list preferAvoidPods");
    };
    // Kubernetes' paths have the names of Go here.
    for owner in annotation.with(&owners).items() {
        let signature = owner.at("PodSignature").with(owner.value);
        if signature.require().is_some() && owner.value["controller"] != true {
            signature.at("PodController").at("Controller").with(&false.into()).invalid("must be true");
        }
    }
}

/// The list of the owner references in the annotation [`AVOIDED_PODS`]. `None` if it is malformed.
fn avoided_owners(text: &str) -> Option<Value> {
    let field = |parent: &Value, name: &str| (parent.is_object() || parent.is_null()).then(|| parent[name].clone());
    let entries = field(&serde_json::from_str(text).ok()?, "preferAvoidPods")?;
    let mut owners = Vec::new();
    for entry in serde_json::from_value::<Option<Vec<Value>>>(entries).ok()?.unwrap_or_default() {
        let mut owner = field(&field(&entry, "podSignature")?, "podController")?;
        if !owner.is_null() {
            crate::normalize(&mut owner, Message::named("io.k8s.apimachinery.pkg.apis.meta.v1.OwnerReference")).ok()?;
        }
        owners.push(owner);
    }
    Some(owners.into())
}

pub(crate) fn check_node_update(node: &Field<'_>, former: &Value) {
    let spec = node.at("spec");
    let former = &former["spec"];
    forbid_changes(&spec, former, &["externalID"]);
    if former["podCIDR"].is_string()
        && spec.value["podCIDR"] != former["podCIDR"]
        && spec.value["podCIDR"] != spec.value["podCIDRs"][0]
    {
        spec.at("podCIDRs").forbidden(IMMUTABLE);
    }
}

pub(crate) fn check_priority_class(class: &Field<'_>) {
    let name = class.at("metadata").at("name");
    if name.text().starts_with("system-") && class.value["globalDefault"] == true {
        name.forbidden("a built-in class cannot be the default");
    }
}

pub(crate) fn check_runtime_class(class: &Field<'_>) {
    resources::check_overhead(&class.at("overhead").with(&class.value["overhead"]["podFixed"]));
    let mut seen = BTreeSet::new();
    for toleration in class.at("scheduling").at("tolerations").items() {
        if !seen.insert(pod::toleration_key(toleration.value)) {
            toleration.with(&toleration.value["key"]).duplicate();
        }
    }
}
