//! The strict rules for nodes, and for the classes of priority and runtime.

use super::{annotations, pod, resources, service};
use crate::validation::cluster::check_taints;
use crate::validation::field::Field;
use crate::validation::update::forbid_changes;
use serde_json::Value;
use std::collections::BTreeSet;

pub(crate) fn check_node(node: &Field<'_>) {
    service::check_one_per_family(&node.at("spec").at("podCIDRs"));
    let all = node.at("metadata").at("annotations");
    annotations::check_list(&all, "scheduler.alpha.kubernetes.io/taints", "io.k8s.api.core.v1.Taint", check_taints);
}

pub(crate) fn check_node_update(node: &Field<'_>, former: &Value) {
    forbid_changes(&node.at("spec"), &former["spec"], &["externalID"]);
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
