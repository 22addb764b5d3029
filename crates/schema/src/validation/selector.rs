//! The rules for selectors of labels and of nodes.

use super::field::Field;
use super::metadata::check_labels;
use super::syntax::{LABEL_VALUE, QUALIFIED};
use serde_json::Value;
use std::collections::BTreeSet;

pub(super) fn check(selector: &Field<'_>) {
    check_labels(&selector.at("matchLabels"));
    for expression in selector.at("matchExpressions").items() {
        check_expression(&expression);
    }
}

fn check_expression(expression: &Field<'_>) {
    expression.at("key").is_even_if_absent(QUALIFIED);
    expression.at("values").items().for_each(|value| value.is(LABEL_VALUE));
    check_operator(expression);
}

/// Whether an expression compares numbers, which only a selector of nodes can.
pub(super) fn is_comparison(expression: &Field<'_>) -> bool {
    matches!(expression.at("operator").text(), "Gt" | "Lt")
}

pub(super) fn check_operator(expression: &Field<'_>) {
    let values = expression.at("values");
    match expression.at("operator").text() {
        "In" | "NotIn" if !values.is_set() => values.missing("the operators In and NotIn need values"),
        "In" | "NotIn" => {}
        "Exists" | "DoesNotExist" => values.forbid("the operators Exists and DoesNotExist take no values"),
        _ => expression.at("operator").invalid("is not a selector operator"),
    }
}

pub(super) fn check_nodes(selector: &Field<'_>) {
    let terms = selector.at("nodeSelectorTerms");
    terms.require();
    for expression in terms.items().flat_map(|term| term.at("matchExpressions").items()) {
        if !is_comparison(&expression) {
            check_expression(&expression);
        } else if expression.at("values").count() != 1 {
            expression.at("values").missing("the operators Gt and Lt need exactly one value");
        }
    }
}

/// Whether a selector selects these labels. `None` if one of its expressions is malformed.
pub(super) fn matches(selector: &Field<'_>, labels: &Value) -> Option<bool> {
    let mut is_match = true;
    for (key, value) in selector.at("matchLabels").entries() {
        if !(QUALIFIED.accepts)(key) || !(LABEL_VALUE.accepts)(value.as_str()?) {
            return None;
        }
        is_match &= labels[key] == *value;
    }
    for expression in selector.at("matchExpressions").items() {
        let label = labels[expression.value["key"].as_str().filter(|key| (QUALIFIED.accepts)(key))?].as_str();
        let values: BTreeSet<_> = expression.at("values").elements().filter_map(Value::as_str).collect();
        if !values.iter().all(|value| (LABEL_VALUE.accepts)(value)) {
            return None;
        }
        let is_listed = label.is_some_and(|label| values.contains(label));
        is_match &= match (expression.at("operator").text(), values.is_empty()) {
            ("In", false) => is_listed,
            ("NotIn", false) => !is_listed,
            ("Exists", true) => label.is_some(),
            ("DoesNotExist", true) => label.is_none(),
            _ => return None,
        };
    }
    Some(is_match)
}
