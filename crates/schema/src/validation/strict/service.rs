//! The strict rules for services and their endpoints.

use super::is_creation;
use super::network::check_prefix_length;
use crate::validation::field::Field;
use crate::validation::syntax::{CIDR, LABEL, LABEL_VALUE, PORTS, QUALIFIED, SUBDOMAIN};
use serde_json::Value;
use std::net::{IpAddr, Ipv6Addr};

const HINTS_MAX: usize = 8;
const SLICE_PORTS_MAX: usize = 20_000;
const ONLY_IPV4: &str = "the services of this cluster have only IPv4 addresses";

pub(crate) fn check(service: &Field<'_>) {
    let spec = service.at("spec");
    check_annotations(&service.at("metadata").at("annotations"), &spec);
    for address in spec.at("externalIPs").items() {
        if address.text().parse().is_ok_and(is_local) {
            address.invalid("must not be unspecified, a loopback address or link-local");
        }
    }
    spec.at("healthCheckNodePort").within(PORTS);
    for range in spec.renamed("loadBalancerSourceRanges", "LoadBalancerSourceRanges").items() {
        check_prefix_length(&range);
    }
    if !spec.report.passes(|| check_families(&spec)) {
        check_families(&spec);
    } else if is_creation(service) || spec.value["ipFamilyPolicy"] != "PreferDualStack" {
        check_single_stack(&spec);
    }
}

pub(crate) fn check_update(spec: &Field<'_>, former: &Value) {
    let policy = spec.at("ipFamilyPolicy");
    let families = spec.at("ipFamilies");
    // As in Kubernetes, a service that only prefers two families may keep those that it has.
    if policy.text() == "PreferDualStack"
        && (*policy.value != former["ipFamilyPolicy"] || *families.value != former["ipFamilies"])
    {
        check_single_stack(spec);
    }
    if is_unmanaged(spec)
        && policy.text() != "SingleStack"
        && families.count() == 1
        && former["ipFamilies"][1].is_string()
    {
        policy.invalid("must be \"SingleStack\" to release the second family");
    }
}

/// Whether a service is headless and has no selector, so that it needs no addresses of the cluster.
fn is_unmanaged(spec: &Field<'_>) -> bool {
    spec.value["clusterIP"] == "None" && !spec.has("selector")
}

/// Checks that the addresses, their families and the policy agree.
fn check_families(spec: &Field<'_>) {
    for list in ["clusterIPs", "ipFamilies"] {
        if spec.at(list).count() == 2 && spec.value["ipFamilyPolicy"] == "SingleStack" {
            spec.at("ipFamilyPolicy").invalid(&format!("must allow two families, because {list} has two"));
        }
    }
    check_one_per_family(&spec.at("clusterIPs"));
    for (index, address) in spec.at("clusterIPs").items().enumerate() {
        let is_v6 = spec.value["ipFamilies"][index] == "IPv6";
        if address.text().parse::<IpAddr>().is_ok_and(|ip| ip.to_canonical().is_ipv6() != is_v6) {
            address.invalid("must be of the family in ipFamilies");
        }
    }
}

/// Refuses IPv6, as a Kubernetes cluster with only IPv4 does.
fn check_single_stack(spec: &Field<'_>) {
    if spec.value["type"] == "ExternalName" || is_unmanaged(spec) {
        return;
    }
    if spec.value["ipFamilyPolicy"] == "RequireDualStack" {
        spec.at("ipFamilyPolicy").invalid(ONLY_IPV4);
    }
    for family in spec.at("ipFamilies").items().filter(|family| family.text() == "IPv6") {
        family.invalid(ONLY_IPV4);
    }
}

fn check_annotations(annotations: &Field<'_>, spec: &Field<'_>) {
    let mode = annotations.key("service.kubernetes.io/topology-mode");
    let hints = annotations.key("service.kubernetes.io/topology-aware-hints");
    if mode.is_set() && hints.is_set() && mode.value != hints.value {
        mode.invalid("must equal the annotation topology-aware-hints");
    }
    let ranges = annotations.key("service.beta.kubernetes.io/load-balancer-source-ranges");
    if spec.has("loadBalancerSourceRanges") {
        return;
    }
    if spec.value["type"] != "LoadBalancer" {
        ranges.forbid("is allowed only with the type \"LoadBalancer\"");
    }
    check_prefix_length(&ranges);
    if !ranges.text().trim().is_empty() && !ranges.text().split(',').all(|range| (CIDR.accepts)(range.trim())) {
        ranges.invalid("must be networks in CIDR notation, joined by ','");
    }
}

/// Checks a list of addresses or networks.
pub(super) fn check_one_per_family(list: &Field<'_>) {
    let v6 = list.items().filter(|item| item.text().contains(':')).count();
    if v6 > 1 || list.count() - v6 > 1 {
        list.invalid("must have at most one element of each IP family");
    }
}

/// Whether an address has no meaning beyond one host or link.
fn is_local(address: IpAddr) -> bool {
    match address.to_canonical() {
        ip if ip.is_unspecified() || ip.is_loopback() => true,
        IpAddr::V4(ip) => ip.is_link_local() || ip.octets().starts_with(&[224, 0, 0]),
        IpAddr::V6(ip) => ip.is_unicast_link_local() || ip.segments()[0] & 0xff0f == 0xff02,
    }
}

pub(crate) fn check_endpoints(endpoints: &Field<'_>) {
    for subset in endpoints.at("subsets").items() {
        for address in subset.at("addresses").items().chain(subset.at("notReadyAddresses").items()) {
            check_address(&address.at("ip"));
        }
        for port in subset.at("ports").items() {
            port.at("appProtocol").is(QUALIFIED);
        }
    }
}

pub(crate) fn check_slice(slice: &Field<'_>) {
    for endpoint in slice.at("endpoints").items() {
        for address in endpoint.at("addresses").items() {
            check_address(&address);
            if let Ok(ip) = address.text().parse::<Ipv6Addr>()
                && (ip.to_ipv4_mapped().is_some() || ip.to_string() != address.text())
            {
                address.invalid("must be an IPv6 address in the form of RFC 5952, and not a mapped one of IPv4");
            }
            let name = address.text().strip_suffix('.').unwrap_or(address.text());
            if slice.value["addressType"] == "FQDN" && !(name.contains('.') && name.split('.').all(LABEL.accepts)) {
                address.invalid("must be a domain of at least two RFC 1123 labels");
            }
        }
        for (list, syntax) in [("forZones", LABEL_VALUE), ("forNodes", SUBDOMAIN)] {
            let hints = endpoint.at("hints").at(list);
            if hints.count() > HINTS_MAX {
                hints.too_many(HINTS_MAX);
                continue;
            }
            hints.unique_by("name");
            for hint in hints.items() {
                hint.at("name").is_even_if_absent(syntax);
            }
        }
    }
    let ports = slice.at("ports");
    if ports.count() > SLICE_PORTS_MAX {
        return ports.without_value().too_many(SLICE_PORTS_MAX);
    }
    for port in ports.items() {
        port.at("appProtocol").is(QUALIFIED);
    }
    for name in ports.items().map(|port| port.at("name")).filter(|name| name.text().is_empty()).skip(1) {
        name.duplicate();
    }
}

/// Pods may have loopback addresses, but only those of IPv4.
fn check_address(address: &Field<'_>) {
    if address
        .text()
        .parse::<Ipv6Addr>()
        .is_ok_and(|ip| !ip.is_unspecified() && !ip.is_multicast() && is_local(ip.into()))
    {
        address.invalid("must not be unspecified, a loopback address or link-local");
    }
}
