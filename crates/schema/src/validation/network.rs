//! The rules for network policies, ingresses and ingress classes.

use super::field::Field;
use super::selector;
use super::syntax::{
    CIDR, HOST, IP, LABEL, PATH_SEGMENT, PORT_NAME, PORTS, PROTOCOLS, SERVICE_NAME, SUBDOMAIN, check_port, network,
};

pub(crate) fn check_policy(spec: &Field<'_>) {
    selector::check(&spec.at("podSelector"));
    for (direction, peers) in [("ingress", "from"), ("egress", "to")] {
        for rule in spec.at(direction).items() {
            rule.at("ports").items().for_each(|port| check_policy_port(&port));
            rule.at(peers).items().for_each(|peer| check_peer(&peer));
        }
    }
    spec.at("policyTypes").items().for_each(|kind| kind.one_of(&["Ingress", "Egress"]));
}

fn check_policy_port(entry: &Field<'_>) {
    entry.at("protocol").one_of(PROTOCOLS);
    let port = entry.at("port");
    if port.is_set() {
        check_port(&port);
    }
    let end = entry.at("endPort");
    end.within(PORTS);
    if end.is_set() && (!port.value.is_number() || end.number() < port.number()) {
        end.invalid("needs a numeric port that is not greater");
    }
}

fn check_peer(peer: &Field<'_>) {
    selector::check(&peer.at("podSelector"));
    selector::check(&peer.at("namespaceSelector"));
    let has_selector = peer.has("podSelector") || peer.has("namespaceSelector");
    let block = peer.at("ipBlock");
    if !block.is_set() {
        if !has_selector {
            peer.missing("needs a selector or an ipBlock");
        }
        return;
    }
    if has_selector {
        peer.forbidden("an ipBlock cannot be combined with selectors");
    }
    block.at("cidr").require_as(CIDR);
    let Some(outer) = network(block.at("cidr").text()) else { return };
    for except in block.at("except").items() {
        if !network(except.text())
            .is_some_and(|inner| inner != outer && outer.contains(inner.start()) && outer.contains(inner.end()))
        {
            except.invalid("must be a smaller network within cidr");
        }
    }
}

pub(crate) fn check_ingress(spec: &Field<'_>) {
    if spec.has("defaultBackend") {
        check_backend(&spec.at("defaultBackend"));
    } else if !spec.has("rules") {
        spec.invalid("needs rules or a defaultBackend");
    }
    spec.at("ingressClassName").is(SUBDOMAIN);
    for tls in spec.at("tls").items() {
        tls.at("hosts").items().for_each(|host| host.is(HOST));
        tls.at("secretName").is(SUBDOMAIN);
    }
    for rule in spec.at("rules").items() {
        let host = rule.at("host");
        host.is(HOST);
        if (IP.accepts)(host.text()) {
            host.invalid("must be a DNS name, not an IP address");
        }
        if rule.has("http") {
            let paths = rule.at("http").at("paths");
            paths.require();
            paths.items().for_each(|path| check_path(&path));
        }
    }
}

fn check_path(entry: &Field<'_>) {
    let kind = entry.at("pathType");
    kind.require_one_of(&["Exact", "ImplementationSpecific", "Prefix"]);
    let path = entry.at("path");
    let is_literal = matches!(kind.text(), "Exact" | "Prefix");
    if (is_literal || (path.is_set() && kind.text() == "ImplementationSpecific")) && !path.text().starts_with('/') {
        path.invalid("must be an absolute path");
    }
    let has_dots = path.text().split('/').any(|part| part == "." || part == "..");
    if is_literal && (has_dots || ["//", "%2f", "%2F"].iter().any(|part| path.text().contains(part))) {
        path.invalid("must not contain \"//\", an escaped '/', or the segments \".\" and \"..\"");
    }
    check_backend(&entry.at("backend"));
}

fn check_backend(backend: &Field<'_>) {
    if backend.has("service") == backend.has("resource") {
        backend.invalid("needs either a service or a resource");
    } else if backend.has("resource") {
        check_reference(&backend.at("resource"));
    } else {
        let service = backend.at("service");
        service.at("name").require_as(SERVICE_NAME);
        let port = service.at("port");
        match (port.has("name"), port.has("number")) {
            (true, true) => backend.invalid("the port has both a name and a number"),
            (true, false) => port.at("name").is(PORT_NAME),
            (false, true) => port.at("number").within(PORTS),
            (false, false) => backend.missing("the port needs a name or a number"),
        }
    }
}

fn check_reference(reference: &Field<'_>) {
    reference.at("apiGroup").is(SUBDOMAIN);
    reference.at("kind").require_as(PATH_SEGMENT);
    reference.at("name").require_as(PATH_SEGMENT);
}

pub(crate) fn check_ingress_class(spec: &Field<'_>) {
    let controller = spec.at("controller");
    let parts = controller.text().split_once('/');
    if controller.require().is_some()
        && !parts.is_some_and(|(domain, path)| (SUBDOMAIN.accepts)(domain) && !path.is_empty())
    {
        controller.invalid("must be a domain and a path, as in example.com/controller");
    }
    let parameters = spec.at("parameters");
    if parameters.is_set() {
        check_reference(&parameters);
        parameters.at("scope").one_of(&["Cluster", "Namespace"]);
        match parameters.at("scope").text() {
            "Namespace" => parameters.at("namespace").require_as(LABEL),
            "Cluster" => parameters.at("namespace").forbid("is not allowed with the scope \"Cluster\""),
            _ => {}
        }
    }
}
