//! The strict rules for network policies, ingresses and ingress classes.

use super::{check_length, is_creation};
use crate::validation::field::Field;
use crate::validation::syntax::{LEGACY_IP, SUBDOMAIN};

const CONTROLLER_BYTES_MAX: usize = 250;

pub(crate) fn check_policy(policy: &Field<'_>) {
    let types = policy.at("spec").at("policyTypes");
    if types.count() > 2 {
        types.invalid("must have at most 2 items");
    }
}

pub(crate) fn check_ingress(ingress: &Field<'_>) {
    let annotation = ingress.at("metadata").without_path().at("annotations").at("kubernetes.io/ingress.class");
    let class = ingress.at("spec").at("ingressClassName");
    if is_creation(ingress) && annotation.is_set() && class.is_set() && annotation.value != class.value {
        annotation.invalid("must equal ingressClassName");
    }
    for entry in ingress.at("status").at("loadBalancer").at("ingress").items() {
        entry.at("ip").is(LEGACY_IP);
        let host = entry.at("hostname");
        host.is(SUBDOMAIN);
        if (LEGACY_IP.accepts)(host.text()) {
            host.invalid("must be a DNS name, not an IP address");
        }
    }
}

pub(crate) fn check_ingress_class(class: &Field<'_>) {
    let controller = class.at("spec").at("controller");
    check_length(&controller, CONTROLLER_BYTES_MAX);
    if !controller.text().bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/-._~%!$&'()*+,;=:".contains(&byte)) {
        controller.invalid("must have only the characters of a path in a URL");
    }
}
