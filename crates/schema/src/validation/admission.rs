//! The rules for validating admission policies and their bindings. Expressions are not compiled.

use super::field::Field;
use super::selector;
use super::syntax::{KIND, QUALIFIED, SUBDOMAIN};

pub(super) fn check_policy(spec: &Field<'_>) {
    spec.at("failurePolicy").one_of(&["Fail", "Ignore"]);
    if spec.has("paramKind") {
        spec.at("paramKind").at("apiVersion").require();
        spec.at("paramKind").at("kind").require_as(KIND);
    }
    if let Some(constraints) = spec.at("matchConstraints").require() {
        constraints.at("resourceRules").require();
        check_match(constraints);
    }
    if !spec.has("validations") && !spec.has("auditAnnotations") {
        for name in ["validations", "auditAnnotations"] {
            spec.at(name).missing("a policy needs validations or auditAnnotations");
        }
    }
    for entry in ["validations", "matchConditions", "variables"].into_iter().flat_map(|list| spec.at(list).items()) {
        entry.at("expression").require();
    }
    spec.at("matchConditions").items().for_each(|condition| condition.at("name").require_as(QUALIFIED));
    spec.at("matchConditions").unique_by("name");
    for variable in spec.at("variables").items() {
        variable.at("name").require();
    }
    for annotation in spec.at("auditAnnotations").items() {
        annotation.at("key").is_even_if_absent(QUALIFIED);
        annotation.at("valueExpression").require();
    }
}

pub(super) fn check_binding(spec: &Field<'_>) {
    spec.at("policyName").require_as(SUBDOMAIN);
    let actions = spec.at("validationActions");
    actions.require();
    actions.unique();
    actions.items().for_each(|action| action.one_of(&["Audit", "Deny", "Warn"]));
    if ["Deny", "Warn"].iter().all(|name| actions.elements().any(|action| action == name)) {
        actions.invalid("\"Deny\" and \"Warn\" exclude each other");
    }
    if spec.has("paramRef") {
        let reference = spec.at("paramRef");
        reference.exactly_one(["selector", "name"], "of name and selector");
        reference.at("parameterNotFoundAction").require_one_of(&["Allow", "Deny"]);
    }
    check_match(&spec.at("matchResources"));
}

fn check_match(resources: &Field<'_>) {
    resources.at("matchPolicy").one_of(&["Equivalent", "Exact"]);
    selector::check(&resources.at("namespaceSelector"));
    selector::check(&resources.at("objectSelector"));
    for rule in resources.at("resourceRules").items().chain(resources.at("excludeResourceRules").items()) {
        for name in ["operations", "apiGroups", "apiVersions", "resources"] {
            rule.at(name).require();
        }
        for operation in rule.at("operations").items() {
            operation.one_of(&["*", "CONNECT", "CREATE", "DELETE", "UPDATE"]);
        }
        rule.at("scope").one_of(&["*", "Cluster", "Namespaced"]);
    }
}
