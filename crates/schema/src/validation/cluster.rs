//! The rules for namespaces, nodes, leases, and the classes of priority and runtime.

use super::field::Field;
use super::metadata::{check_finalizer_domain, check_labels};
use super::pod::{EFFECTS, check_tolerations};
use super::syntax::{CIDR, LABEL, LABEL_VALUE, QUALIFIED};
use std::collections::BTreeSet;

const USER_PRIORITY_MAX: i64 = 1_000_000_000;
const SYSTEM_PRIORITIES: [(&str, i64); 2] =
    [("system-cluster-critical", 2_000_000_000), ("system-node-critical", 2_000_001_000)];

pub(crate) fn check_namespace(spec: &Field<'_>) {
    let finalizers = spec.at("finalizers");
    for finalizer in finalizers.elements().map(|finalizer| finalizers.with(finalizer)) {
        finalizer.is(QUALIFIED);
        check_finalizer_domain(&finalizer);
    }
}

pub(crate) fn check_node(node: &Field<'_>) {
    let spec = node.at("spec");
    spec.at("podCIDRs").items().for_each(|network| network.is(CIDR));
    // Kubernetes reports taints under `metadata`.
    check_taints(&node.renamed("spec", "metadata").at("taints"));
}

pub(super) fn check_taints(taints: &Field<'_>) {
    let mut seen = BTreeSet::new();
    for taint in taints.items() {
        taint.at("key").is_even_if_absent(QUALIFIED);
        taint.at("value").is(LABEL_VALUE);
        taint.at("effect").require_one_of(EFFECTS);
        if !seen.insert((taint.at("key").text(), taint.at("effect").text())) {
            taint.duplicate();
        }
    }
}

pub(crate) fn check_lease(spec: &Field<'_>) {
    spec.at("leaseDurationSeconds").at_least(1);
    spec.at("leaseTransitions").at_least(0);
}

pub(crate) fn check_priority_class(class: &Field<'_>) {
    let name = class.at("metadata").at("name");
    let value = class.at("value");
    if name.text().starts_with("system-") {
        if !SYSTEM_PRIORITIES.contains(&(name.text(), value.number())) {
            name.forbidden("the prefix \"system-\" is reserved for the built-in classes");
        }
    } else if value.number() > USER_PRIORITY_MAX {
        value.forbidden(&format!("must be at most {USER_PRIORITY_MAX}"));
    }
    class.at("preemptionPolicy").one_of(&["PreemptLowerPriority", "Never"]);
}

pub(crate) fn check_runtime_class(class: &Field<'_>) {
    class.at("handler").is_even_if_absent(LABEL);
    check_labels(&class.at("scheduling").at("nodeSelector"));
    check_tolerations(&class.at("scheduling").at("tolerations"));
}
