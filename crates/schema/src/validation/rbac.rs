//! The rules for roles and their bindings.

use super::field::Field;
use super::selector;
use super::syntax::{PATH_SEGMENT, SUBDOMAIN};

const GROUP: &str = "rbac.authorization.k8s.io";

pub(crate) fn check_role(role: &Field<'_>, is_namespaced: bool) {
    for rule in role.at("rules").items() {
        rule.at("verbs").require();
        let urls = rule.at("nonResourceURLs");
        if !urls.is_set() {
            rule.at("apiGroups").require();
            rule.at("resources").require();
        } else if is_namespaced {
            urls.invalid("is allowed only in a ClusterRole");
        } else if ["apiGroups", "resources", "resourceNames"].iter().any(|name| rule.has(name)) {
            urls.invalid("a rule cannot name both resources and URLs");
        }
    }
    if role.has("aggregationRule") {
        let selectors = role.at("aggregationRule").at("clusterRoleSelectors");
        selectors.require();
        selectors.items().for_each(|one| selector::check(&one));
    }
}

pub(crate) fn check_binding(binding: &Field<'_>, is_namespaced: bool) {
    let role = binding.at("roleRef");
    role.at("apiGroup").one_of(&[GROUP]);
    let kinds: &[&str] = if is_namespaced { &["Role", "ClusterRole"] } else { &["ClusterRole"] };
    if !kinds.contains(&role.at("kind").text()) {
        role.at("kind").unsupported(kinds);
    }
    role.at("name").require_as(PATH_SEGMENT);
    for subject in binding.at("subjects").items() {
        subject.at("name").require();
        match subject.at("kind").text() {
            "ServiceAccount" => {
                subject.at("name").is(SUBDOMAIN);
                subject.at("apiGroup").one_of(&[""]);
                if !is_namespaced {
                    subject.at("namespace").require();
                }
            }
            "User" | "Group" => subject.at("apiGroup").one_of(&[GROUP]),
            _ => subject.at("kind").unsupported(&["ServiceAccount", "User", "Group"]),
        }
    }
}
