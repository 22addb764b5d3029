//! The strict rules for affinities and spread constraints.

use crate::validation::field::Field;
use crate::validation::selector;
use crate::validation::syntax::{LABEL, LABEL_VALUE, QUALIFIED, SUBDOMAIN};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
const WEIGHTS: RangeInclusive<i64> = 1..=100;

/// `labels` are those of a pod that is being created. Kubernetes adds the ones in `matchLabelKeys` to the selector.
pub(super) fn check(spec: &Field<'_>, labels: &Value) {
    let affinity = spec.at("affinity");
    if let Some(nodes) = affinity.at("nodeAffinity").get(REQUIRED) {
        selector::check_nodes(&nodes);
        check_nodes(&nodes);
    }
    for preferred in affinity.at("nodeAffinity").at(PREFERRED).items() {
        preferred.at("weight").within_even_if_absent(WEIGHTS);
        let term = preferred.at("preference");
        // A preference may have values that no label can have.
        for expression in term.at("matchExpressions").items() {
            expression.at("key").is_even_if_absent(QUALIFIED);
            if !selector::is_comparison(&expression) {
                selector::check_operator(&expression);
            } else if expression.at("values").count() != 1 {
                expression.at("values").missing("the operators Gt and Lt need exactly one value");
            }
        }
        check_node_fields(&term);
    }
    for pods in ["podAffinity", "podAntiAffinity"].into_iter().filter_map(|name| affinity.get(name)) {
        for term in pods.at(REQUIRED).items() {
            check_pod_term(&term);
        }
        for preferred in pods.at(PREFERRED).items() {
            preferred.at("weight").within_even_if_absent(WEIGHTS);
            check_pod_term(&preferred.at("podAffinityTerm"));
        }
    }
    for constraint in spec.at("topologySpreadConstraints").items() {
        check_spread(&constraint, labels);
    }
}

/// Checks the parts of a node selector that [`selector::check_nodes`] leaves out.
pub(super) fn check_nodes(nodes: &Field<'_>) {
    for term in nodes.at("nodeSelectorTerms").items() {
        for expression in term.at("matchExpressions").items().filter(selector::is_comparison) {
            expression.at("key").is_even_if_absent(QUALIFIED);
            for value in expression.at("values").items() {
                value.is(LABEL_VALUE);
            }
        }
        check_node_fields(&term);
    }
}

fn check_node_fields(term: &Field<'_>) {
    for expression in term.at("matchFields").items() {
        let values = expression.at("values");
        if !matches!(expression.at("operator").text(), "In" | "NotIn") {
            expression.at("operator").invalid("must be \"In\" or \"NotIn\"");
        } else if values.count() != 1 {
            values.missing("a field is compared with exactly one value");
        }
        if expression.value["key"] != "metadata.name" {
            expression.at("key").invalid("must be \"metadata.name\"");
            continue;
        }
        for value in values.items() {
            value.is(SUBDOMAIN);
        }
    }
}

fn check_pod_term(term: &Field<'_>) {
    selector::check(&term.at("labelSelector"));
    selector::check(&term.at("namespaceSelector"));
    for namespace in term.renamed("namespaces", "namespace").items_without_index() {
        namespace.is(LABEL);
    }
    term.at("topologyKey").require_as(QUALIFIED);
    check_label_keys(term, &Value::Null);
    let mismatches: BTreeSet<_> = term.at("mismatchLabelKeys").items().map(|key| key.text()).collect();
    for key in term.at("matchLabelKeys").items().filter(|key| mismatches.contains(key.text())) {
        key.invalid("is also in mismatchLabelKeys");
    }
}

fn check_spread(constraint: &Field<'_>, labels: &Value) {
    if constraint.has("minDomains") && constraint.value["whenUnsatisfiable"] != "DoNotSchedule" {
        constraint.at("minDomains").invalid("is allowed only with \"DoNotSchedule\"");
    }
    for policy in ["nodeAffinityPolicy", "nodeTaintsPolicy"] {
        constraint.at(policy).one_of(&["Honor", "Ignore"]);
    }
    check_label_keys(constraint, labels);
}

/// Checks the keys that extend the selector of a spread constraint or of a term of affinity.
fn check_label_keys(constraint: &Field<'_>, labels: &Value) {
    for keys in ["matchLabelKeys", "mismatchLabelKeys"].map(|name| constraint.at(name)) {
        if !constraint.has("labelSelector") {
            keys.forbid("needs a labelSelector");
            continue;
        }
        for key in keys.items() {
            key.is(QUALIFIED);
        }
    }
    let Some(selector) = constraint.get("labelSelector") else { return };
    let keys = constraint.at("matchLabelKeys");
    let mut uses: BTreeMap<_, usize> = selector.at("matchLabels").entries().map(|(key, _)| (key, 1)).collect();
    let added = keys.items().map(|key| key.text()).filter(|key| labels[key].is_string());
    for key in selector.at("matchExpressions").items().map(|expression| expression.at("key").text()).chain(added) {
        *uses.entry(key).or_default() += 1;
    }
    // Kubernetes' paths leave out `matchLabelKeys` here.
    for key in constraint.with(keys.value).items() {
        if uses.get(key.text()).is_some_and(|count| *count > 1) {
            key.invalid("is both in matchLabelKeys and in labelSelector");
        }
    }
}
