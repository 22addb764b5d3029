//! The rules for admission policies, their bindings, and webhooks. Expressions are not compiled.

use super::field::Field;
use super::selector;
use super::syntax::{KIND, PORTS, QUALIFIED, SUBDOMAIN};

pub(crate) fn check_policy(spec: &Field<'_>) {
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

pub(crate) fn check_binding(spec: &Field<'_>) {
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

pub(crate) fn check_webhooks(hooks: &Field<'_>) {
    hooks.unique_by("name");
    for hook in hooks.items() {
        let name = hook.at("name");
        name.require_as(SUBDOMAIN);
        if name.is_set() && name.text().split('.').count() < 3 {
            name.invalid("must be a domain with at least three parts");
        }
        hook.at("failurePolicy").one_of(&["Fail", "Ignore"]);
        hook.at("reinvocationPolicy").one_of(&["IfNeeded", "Never"]);
        hook.at("sideEffects").require_one_of(&["None", "NoneOnDryRun"]);
        hook.at("timeoutSeconds").within(1..=30);
        let versions = hook.at("admissionReviewVersions");
        if versions.require().is_some() && !versions.elements().any(|version| version == "v1" || version == "v1beta1") {
            versions.invalid("must have v1 or v1beta1");
        }
        check_client(&hook.at("clientConfig"));
        check_match(&hook);
    }
}

fn check_client(client: &Field<'_>) {
    let (url, service) = (client.at("url"), client.at("service"));
    if url.is_set() == service.is_set() {
        return client.missing("needs either url or service");
    }
    if url.is_set() {
        let rest = url.text().strip_prefix("https://").filter(|rest| !rest.contains(['?', '#']));
        if rest.and_then(|rest| rest.split('/').next()).is_none_or(|host| host.is_empty() || host.contains('@')) {
            url.invalid("must be https://HOST/PATH, without a user, a query or a fragment");
        }
        return;
    }
    service.at("name").require();
    service.at("namespace").require();
    service.at("port").within(PORTS);
    if !service.at("path").text().is_empty() && !service.at("path").text().starts_with('/') {
        service.at("path").invalid("must begin with '/'");
    }
}

fn check_match(resources: &Field<'_>) {
    resources.at("matchPolicy").one_of(&["Equivalent", "Exact"]);
    selector::check(&resources.at("namespaceSelector"));
    selector::check(&resources.at("objectSelector"));
    for rule in
        ["resourceRules", "excludeResourceRules", "rules"].into_iter().flat_map(|list| resources.at(list).items())
    {
        for name in ["operations", "apiGroups", "apiVersions", "resources"] {
            rule.at(name).require();
        }
        for operation in rule.at("operations").items() {
            operation.one_of(&["*", "CONNECT", "CREATE", "DELETE", "UPDATE"]);
        }
        rule.at("scope").one_of(&["*", "Cluster", "Namespaced"]);
    }
}
