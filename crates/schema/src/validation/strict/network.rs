//! The strict rules for network policies, ingresses and ingress classes.

use super::{check_length, is_creation};
use crate::validation::field::Field;
use crate::validation::syntax::{CIDR, IP, LEGACY_IP, SUBDOMAIN};

const CONTROLLER_BYTES_MAX: usize = 250;
/// The longest host of an ingress, with its wildcard.
const HOST_BYTES_MAX: usize = 253;

pub(crate) fn check_policy(policy: &Field<'_>) {
    let types = policy.at("spec").at("policyTypes");
    if types.count() > 2 {
        types.invalid("must have at most 2 items");
    }
    for (direction, peers) in [("ingress", "from"), ("egress", "to")] {
        for peer in policy.at("spec").at(direction).items().flat_map(|rule| rule.at(peers).items()) {
            let network = peer.at("ipBlock").at("cidr");
            check_prefix_length(&network);
            let is_v4 = network.text().contains('.');
            for except in peer.at("ipBlock").at("except").items() {
                check_prefix_length(&except);
                if !is_v4 && !except.text().contains(':') {
                    except.invalid("must be of the IP family of cidr");
                }
            }
        }
    }
}

/// [`CIDR`] takes a sign before the length of the prefix, and Kubernetes does not.
pub(super) fn check_prefix_length(network: &Field<'_>) {
    if network.text().contains("/+") {
        network.invalid(CIDR.rule);
    }
}

pub(crate) fn check_ingress(ingress: &Field<'_>) {
    let annotation = ingress.at("metadata").without_path().at("annotations").at("kubernetes.io/ingress.class");
    let class = ingress.at("spec").at("ingressClassName");
    if is_creation(ingress) && annotation.is_set() && class.is_set() && annotation.value != class.value {
        annotation.invalid("must equal ingressClassName");
    }
    for host in ingress.at("spec").at("rules").items().map(|rule| rule.at("host")) {
        host.at_most_bytes(HOST_BYTES_MAX);
        if (LEGACY_IP.accepts)(host.text()) && !(IP.accepts)(host.text()) {
            host.invalid("must be a DNS name, not an IP address");
        }
    }
    for host in ingress.at("spec").at("tls").items().flat_map(|tls| tls.at("hosts").items()) {
        host.at_most_bytes(HOST_BYTES_MAX);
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
