//! The rules for Endpoints and EndpointSlices.

use super::field::Field;
use super::syntax::{LABEL, PORTS, PROTOCOLS, SUBDOMAIN};
use std::net::IpAddr;

const ENDPOINTS_MAX: usize = 1_000;
const ADDRESSES_MAX: usize = 100;
/// The most pairs of an address and a port in one object. Each address is stored with all its ports.
const PAIRS_MAX: usize = 100_000;

fn check_pairs(field: &Field<'_>, pairs: usize) {
    if pairs > PAIRS_MAX {
        field.too_long(&format!("must have at most {PAIRS_MAX} pairs of an address and a port"));
    }
}

pub(crate) fn check_subsets(subsets: &Field<'_>) {
    let pairs =
        |of: Field<'_>| (of.at("addresses").count() + of.at("notReadyAddresses").count()) * of.at("ports").count();
    check_pairs(subsets, subsets.items().map(pairs).sum());
    for subset in subsets.items() {
        if !subset.has("addresses") && !subset.has("notReadyAddresses") {
            subset.missing("needs addresses or notReadyAddresses");
        }
        for address in subset.at("addresses").items().chain(subset.at("notReadyAddresses").items()) {
            check_address(&address.at("ip"), None);
            check_place(&address);
        }
        let ports = subset.at("ports");
        for port in ports.items() {
            if 1 < ports.count() {
                port.at("name").require();
            }
            port.at("port").within_even_if_absent(PORTS);
            check_port(&port);
        }
    }
}

pub(crate) fn check_slice(slice: &Field<'_>) {
    let (family, endpoints) = (slice.at("addressType"), slice.at("endpoints"));
    family.require_one_of(&["FQDN", "IPv4", "IPv6"]);
    if ENDPOINTS_MAX < endpoints.count() {
        return endpoints.too_many(ENDPOINTS_MAX);
    }
    check_pairs(&endpoints, endpoints.count() * slice.at("ports").count());
    for endpoint in endpoints.items() {
        let addresses = endpoint.at("addresses");
        match addresses.count() {
            0 => addresses.missing("needs an address"),
            1..=ADDRESSES_MAX if family.text() == "FQDN" => addresses.items().for_each(|name| check_domain(&name)),
            1..=ADDRESSES_MAX => addresses.items().for_each(|one| check_address(&one, Some(family.text() == "IPv4"))),
            _ => addresses.too_many(ADDRESSES_MAX),
        }
        check_place(&endpoint);
    }
    slice.at("ports").unique_by("name");
    for port in slice.at("ports").items() {
        // Kubernetes takes any number as the port.
        check_port(&port);
    }
}

/// Kubernetes also refuses loopback addresses. Here, pods may have them.
fn check_address(address: &Field<'_>, is_v4: Option<bool>) {
    match address.text().parse::<IpAddr>() {
        Ok(ip) if is_v4.is_some_and(|is_v4| is_v4 != ip.is_ipv4()) => address.invalid("must be of the addressType"),
        Ok(ip) if ip.is_unspecified() || ip.is_multicast() => address.invalid("must be the address of one host"),
        Ok(IpAddr::V4(ip)) if ip.is_link_local() => address.invalid("must not be link-local"),
        Ok(_) => {}
        Err(_) => address.invalid("must be an IP address"),
    }
}

fn check_domain(name: &Field<'_>) {
    match name.text().strip_suffix('.') {
        Some(stem) => name.key_is(stem, SUBDOMAIN),
        None => name.is(SUBDOMAIN),
    }
}

fn check_place(endpoint: &Field<'_>) {
    endpoint.at("hostname").is(LABEL);
    endpoint.at("nodeName").is(SUBDOMAIN);
}

fn check_port(port: &Field<'_>) {
    if !port.at("name").text().is_empty() {
        port.at("name").is(LABEL);
    }
    port.at("protocol").one_of(PROTOCOLS);
}
