//! The rules for services.

use super::field::Field;
use super::metadata::check_labels;
use super::syntax::{CIDR, IP, LABEL, PORTS, PROTOCOLS, QUALIFIED, SUBDOMAIN, check_port};
use std::collections::BTreeSet;

const TRAFFIC_POLICIES: &[&str] = &["Cluster", "Local"];
const ONLY_BALANCERS: &str = "is allowed only with the type \"LoadBalancer\"";

pub(crate) fn check(spec: &Field<'_>) {
    let kind = spec.at("type");
    kind.one_of(&["ClusterIP", "ExternalName", "LoadBalancer", "NodePort"]);
    if kind.text() == "ExternalName" {
        check_external_name(spec);
    } else {
        check_addresses(spec, kind.text());
    }
    check_ports(spec, kind.text());
    check_labels(&spec.at("selector"));
    spec.at("sessionAffinity").one_of(&["ClientIP", "None"]);
    spec.at("sessionAffinityConfig").at("clientIP").at("timeoutSeconds").within(1..=86_400);
    spec.at("externalIPs").items().for_each(|address| address.is(IP));
    spec.at("internalTrafficPolicy").one_of(TRAFFIC_POLICIES);
    spec.at("trafficDistribution").one_of(&["PreferClose", "PreferSameZone", "PreferSameNode"]);
    check_exposure(spec, kind.text());
}

fn check_external_name(spec: &Field<'_>) {
    for name in ["clusterIPs", "ipFamilies", "ipFamilyPolicy"] {
        spec.at(name).forbid("is not allowed with the type \"ExternalName\"");
    }
    let name = spec.at("externalName");
    if name.require().is_some() && !(SUBDOMAIN.accepts)(name.text().strip_suffix('.').unwrap_or(name.text())) {
        name.invalid(SUBDOMAIN.rule);
    }
}

fn check_addresses(spec: &Field<'_>, kind: &str) {
    let addresses = spec.at("clusterIPs");
    if addresses.is_set() && addresses.value[0] != spec.value["clusterIP"] {
        addresses.invalid("the first element must equal clusterIP");
    }
    for address in addresses.items() {
        if address.text() != "None" {
            address.is(IP);
        } else if addresses.count() > 1 {
            addresses.invalid("\"None\" must be the only element");
        } else if matches!(kind, "NodePort" | "LoadBalancer") {
            address.invalid("a headless service must have the type \"ClusterIP\"");
        }
    }
    spec.at("ipFamilies").items().for_each(|family| family.one_of(&["IPv4", "IPv6"]));
    spec.at("ipFamilies").unique();
    spec.at("ipFamilyPolicy").one_of(&["PreferDualStack", "RequireDualStack", "SingleStack"]);
}

fn check_ports(spec: &Field<'_>, kind: &str) {
    let ports = spec.at("ports");
    if kind != "ExternalName" && spec.value["clusterIP"] != "None" {
        ports.require();
    }
    ports.unique_by("name");
    let mut numbers = BTreeSet::new();
    let mut node_ports = BTreeSet::new();
    for port in ports.items() {
        if ports.count() > 1 {
            port.at("name").require();
        }
        port.at("name").is(LABEL);
        port.at("port").within_even_if_absent(PORTS);
        port.at("appProtocol").is(QUALIFIED);
        check_port(&port.at("targetPort"));
        let protocol = port.at("protocol");
        protocol.one_of(PROTOCOLS);
        if !numbers.insert((port.at("port").number(), protocol.text())) {
            port.with(&port.value["port"]).duplicate();
        }
        let node_port = port.at("nodePort");
        node_port.within(PORTS);
        if kind == "ClusterIP" {
            node_port.forbid("is not allowed with the type \"ClusterIP\"");
        }
        if node_port.is_set() && !node_ports.insert((node_port.number(), protocol.text())) {
            node_port.duplicate();
        }
    }
}

fn check_exposure(spec: &Field<'_>, kind: &str) {
    let policy = spec.at("externalTrafficPolicy");
    if matches!(kind, "NodePort" | "LoadBalancer") || (kind == "ClusterIP" && spec.has("externalIPs")) {
        policy.one_of(TRAFFIC_POLICIES);
    } else if policy.is_set() {
        policy.invalid("is allowed only in a service that is reachable from outside");
    }
    if spec.has("healthCheckNodePort") && (kind != "LoadBalancer" || policy.text() != "Local") {
        spec.at("healthCheckNodePort").invalid("needs the type \"LoadBalancer\" and the external policy \"Local\"");
    }
    let ranges = spec.renamed("loadBalancerSourceRanges", "LoadBalancerSourceRanges");
    ranges.items().filter(|range| !(CIDR.accepts)(range.text().trim())).for_each(|range| range.invalid(CIDR.rule));
    spec.at("loadBalancerClass").is(QUALIFIED);
    if kind != "LoadBalancer" {
        ranges.forbid(ONLY_BALANCERS);
        spec.at("allocateLoadBalancerNodePorts").forbid(ONLY_BALANCERS);
        spec.at("loadBalancerClass").forbid(ONLY_BALANCERS);
    }
}
