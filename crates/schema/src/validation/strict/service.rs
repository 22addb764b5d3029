//! The strict rules for services and their endpoints.

use crate::validation::field::Field;
use crate::validation::syntax::{CIDR, LABEL, LABEL_VALUE, PORTS, QUALIFIED, SUBDOMAIN};
use std::net::{IpAddr, Ipv6Addr};

const HINTS_MAX: usize = 8;

pub(crate) fn check(service: &Field<'_>) {
    let spec = service.at("spec");
    check_annotations(&service.at("metadata").at("annotations"), &spec);
    for address in spec.at("externalIPs").items() {
        if address.text().parse().is_ok_and(is_local) {
            address.invalid("must not be unspecified, a loopback address or link-local");
        }
    }
    for list in ["clusterIPs", "ipFamilies"] {
        if spec.at(list).count() == 2 && spec.value["ipFamilyPolicy"] == "SingleStack" {
            spec.at("ipFamilyPolicy").invalid(&format!("must allow two families, because {list} has two"));
        }
    }
    check_one_per_family(&spec.at("clusterIPs"));
    for (address, family) in spec.at("clusterIPs").items().zip(spec.at("ipFamilies").elements()) {
        if family == "IPv6" && address.text().parse::<IpAddr>().is_ok_and(|ip| ip.is_ipv4()) {
            address.invalid("must be of the family in ipFamilies");
        }
    }
    spec.at("healthCheckNodePort").within(PORTS);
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
    for port in ports.items() {
        port.at("appProtocol").is(QUALIFIED);
    }
    for name in ports.items().map(|port| port.at("name")).filter(|name| name.text().is_empty()).skip(1) {
        name.duplicate();
    }
}

/// Pods may have loopback addresses, but only those of IPv4.
fn check_address(address: &Field<'_>) {
    if address.text().parse::<Ipv6Addr>().is_ok_and(|ip| ip.is_loopback() || ip.is_unicast_link_local()) {
        address.invalid("must not be a loopback address or link-local");
    }
}
