//! The strict rules for webhooks, admission policies and their bindings. Expressions are not compiled.

use super::check_standard_conditions;
use crate::validation::field::Field;
use crate::validation::selector;
use crate::validation::syntax::{PATH_SEGMENT, SERVICE_NAME, SUBDOMAIN, Syntax};
use std::collections::BTreeSet;

const CONDITIONS_MAX: usize = 64;
const AUDIT_ANNOTATIONS_MAX: usize = 20;
const AUDIT_EXPRESSION_BYTES_MAX: usize = 5 << 10;
const RESERVED_WORDS: &str = "as break const continue else false for function if import in let loop namespace null \
                              package return true var void while";
const BLANK: &str = "must not be blank";
const SERVICE_PATH: Syntax = Syntax {
    accepts: |text| text.strip_prefix('/').is_none_or(|rest| rest.split_terminator('/').all(SUBDOMAIN.accepts)),
    rule: "each segment must be an RFC 1123 subdomain",
};
const API_VERSION: Syntax = Syntax {
    accepts: |text| {
        let (group, version) = text.split_once('/').unwrap_or(("", text));
        (group.is_empty() || (SUBDOMAIN.accepts)(group)) && (SERVICE_NAME.accepts)(version)
    },
    rule: "must be VERSION or GROUP/VERSION",
};
const IDENTIFIER: Syntax = Syntax {
    accepts: |text| {
        !text.starts_with(|first: char| first.is_ascii_digit())
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
            && !RESERVED_WORDS.split(' ').any(|word| word == text)
    },
    rule: "must be letters, digits and '_', with no digit first, and not a reserved word of CEL",
};
const MESSAGE: Syntax = Syntax {
    accepts: |text| !text.trim().is_empty() && !text.trim().contains(['\n', '\r']),
    rule: "must be one line that is not blank",
};

pub(crate) fn check_webhooks(configuration: &Field<'_>) {
    for hook in configuration.at("webhooks").items() {
        let mut seen = BTreeSet::new();
        for version in hook.at("admissionReviewVersions").items() {
            version.is(SERVICE_NAME);
            if !seen.insert(version.text()) {
                version.invalid("must be unique");
            }
        }
        let url = hook.at("clientConfig").at("url");
        if !is_url(url.text()) {
            url.missing("must be a URL with a valid host, port and escapes");
        }
        hook.at("clientConfig").at("service").at("path").is(SERVICE_PATH);
        check_rules(&hook);
    }
}

fn is_url(text: &str) -> bool {
    let authority = text.split('/').nth(2).unwrap_or_default();
    let port = authority.rsplit_once(':').map_or("", |(_, port)| port);
    let is_escape = |rest: &str| rest.bytes().take_while(u8::is_ascii_hexdigit).count() >= 2;
    (port.ends_with(']') || port.bytes().all(|byte| byte.is_ascii_digit()))
        && !authority.contains([' ', '\\', '^', '`', '{', '|', '}'])
        && !text.bytes().any(|byte| byte.is_ascii_control())
        && text.split('%').skip(1).all(is_escape)
}

fn check_rules(parent: &Field<'_>) {
    for rule in ["rules", "resourceRules", "excludeResourceRules"].into_iter().flat_map(|list| parent.at(list).items())
    {
        for list in ["operations", "apiGroups", "apiVersions"].map(|name| rule.at(name)) {
            if list.count() > 1 && list.elements().any(|element| element == "*") {
                list.invalid("\"*\" must be the only element");
            }
        }
        for version in rule.at("apiVersions").items() {
            version.require();
        }
        rule.at("resourceNames").unique();
        for name in rule.at("resourceNames").items() {
            name.is(PATH_SEGMENT);
        }
        check_resources(&rule.at("resources"));
    }
}

/// As in Kubernetes, a wildcard conflicts only with the elements after it, unless it is `*/*`.
fn check_resources(resources: &Field<'_>) {
    let mut seen = BTreeSet::new();
    let mut last_whole = "*";
    for item in resources.items().filter(|item| item.require().is_some()) {
        let Some((resource, part)) = item.text().split_once('/') else {
            last_whole = item.text();
            continue;
        };
        if seen.contains(&(resource, "*")) || seen.contains(&("*", part)) {
            item.invalid("an earlier wildcard covers it");
        }
        seen.insert((resource, part));
    }
    let has = |wildcard: &str| resources.elements().any(|element| element == wildcard);
    if (has("*/*") && resources.count() > 1) || (has("*") && last_whole != "*") {
        resources.invalid("a wildcard covers other elements");
    }
}

pub(crate) fn check_policy(policy: &Field<'_>) {
    let spec = policy.at("spec");
    spec.at("paramKind").at("apiVersion").is(API_VERSION);
    check_rules(&spec.at("matchConstraints"));
    for validation in spec.at("validations").items() {
        validation.at("message").is(MESSAGE);
        if is_blank(&validation.at("messageExpression")) {
            validation.at("messageExpression").invalid(BLANK);
        }
        validation.at("reason").one_of(&["Forbidden", "Invalid", "RequestEntityTooLarge"]);
    }
    for variable in spec.at("variables").items() {
        variable.at("name").is(IDENTIFIER);
    }
    if spec.at("matchConditions").count() > CONDITIONS_MAX {
        spec.at("matchConditions").without_value().too_many(CONDITIONS_MAX);
    }
    for entry in ["validations", "matchConditions", "variables"].into_iter().flat_map(|list| spec.at(list).items()) {
        forbid_blank(&entry.at("expression"));
    }
    check_audit_annotations(&spec.at("auditAnnotations"));
    check_standard_conditions(policy);
    for warning in policy.at("status").at("typeChecking").at("expressionWarnings").items() {
        warning.at("fieldRef").require();
        forbid_blank(&warning.at("fieldRef"));
        warning.at("warning").require();
    }
}

fn check_audit_annotations(annotations: &Field<'_>) {
    if annotations.count() > AUDIT_ANNOTATIONS_MAX {
        annotations.without_value().invalid(&format!("must have at most {AUDIT_ANNOTATIONS_MAX} items"));
    }
    annotations.unique_by("key");
    for annotation in annotations.items() {
        let key = annotation.at("key");
        if key.text().contains('/') {
            key.invalid("must not have a domain: the name of the policy is its domain");
        }
        let expression = annotation.at("valueExpression");
        forbid_blank(&expression);
        if expression.text().trim().len() > AUDIT_EXPRESSION_BYTES_MAX {
            expression.missing(&format!("must have at most {AUDIT_EXPRESSION_BYTES_MAX} bytes"));
        }
    }
}

/// Whether a text is not empty, but has only white space.
fn is_blank(text: &Field<'_>) -> bool {
    !text.text().is_empty() && text.text().trim().is_empty()
}

fn forbid_blank(text: &Field<'_>) {
    if is_blank(text) {
        text.missing(BLANK);
    }
}

pub(crate) fn check_binding(binding: &Field<'_>) {
    let spec = binding.at("spec");
    spec.at("paramRef").at("name").is(PATH_SEGMENT);
    selector::check(&spec.at("paramRef").at("selector"));
    check_rules(&spec.at("matchResources"));
}
