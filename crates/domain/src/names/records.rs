//! The DNS records that follow from the services and their pods.

use super::{Endpoint, NamedService, Names};
use crate::id::{Key, Name};
use crate::spec::ServicePort;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::ops::Range;

/// The domain below which everything of a cluster has its name.
pub const CLUSTER_DOMAIN: &str = "cluster.local";

/// More SRV records are not given for the pods of a service: they would not fit into a message.
const TARGETS_MAX: usize = 250;

/// A kind of record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wanted {
    /// Addresses.
    Address,
    /// The hosts that serve a port.
    Service,
    /// Any other kind; no name has one.
    Other,
}

/// The result of a lookup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    /// These addresses.
    Addresses(Vec<u32>),
    /// These hosts, each with a port and its address.
    Services(Vec<Target>),
    /// There is such a name, and no record of the kind.
    NoRecord,
    /// There is no such name now.
    NoName,
}

/// A host that serves a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// Its whole name.
    pub host: String,
    /// Its address, as a number.
    pub address: u32,
    /// The port.
    pub port: u32,
}

impl Names {
    /// Looks up a name below [`CLUSTER_DOMAIN`]. `name` is in lower case, without the domain and the last dot.
    #[must_use]
    pub fn find(&self, name: &str, wanted: Wanted) -> Found {
        let labels: Vec<&str> = name.rsplit('.').filter(|label| !label.is_empty()).collect();
        match labels.as_slice() {
            [] | ["svc"] | ["pod"] | ["pod", _] => Found::NoRecord,
            // As with the default of CoreDNS, the pod need not exist.
            ["pod", _, host] => record(wanted, Wanted::Address, Found::Addresses(dashed(host).into_iter().collect())),
            ["svc", namespace] => match self.services_of(&Name::new(namespace)).next() {
                Some(_) => Found::NoRecord,
                None => Found::NoName,
            },
            ["svc", namespace, service, rest @ ..] => {
                let key = Key::new(namespace, service);
                self.service(&key).map_or(Found::NoName, |found| self.find_below(&key, found, rest, wanted))
            }
            _ => Found::NoName,
        }
    }

    /// The full name of the pod or service that has an address.
    #[must_use]
    pub fn name_of(&self, address: u32) -> Option<String> {
        if let Some((service, pod)) = self.addresses.get(&address) {
            return Some(if pod.as_str().is_empty() { service_host(service) } else { pod_host(service, pod) });
        }
        let (key, pod) = self.pods.get_key_value(self.by_address.get(&address)?)?;
        let name_below = |service: &Key| {
            let endpoint = self.endpoint(service, &key.name).filter(|endpoint| endpoint.is_named)?;
            Some(own_host(service, &key.name, &endpoint))
        };
        let own = Key { namespace: key.namespace.clone(), name: pod.service_name.clone() };
        let headless = self.services_of(&key.namespace).filter(|(_, service)| service.address == 0);
        [&own].into_iter().chain(headless.map(|(service, _)| service)).find_map(name_below)
    }

    /// Looks up a name below that of a service. `rest` has its labels from right to left.
    fn find_below(&self, key: &Key, service: &NamedService, rest: &[&str], wanted: Wanted) -> Found {
        let all_ports = || 0..service.ports.len();
        match rest {
            [] if service.address != 0 => {
                host_records(wanted, vec![service.address], || self.targets(key, service, all_ports()))
            }
            [] => {
                let addresses = self.named(key).map(|(_, endpoint)| endpoint.address).collect();
                host_records(wanted, addresses, || self.targets(key, service, all_ports()))
            }
            [protocol @ ("_tcp" | "_udp")] => {
                let is_spoken = |port: &ServicePort| is_protocol(port, protocol) && !port.name.as_str().is_empty();
                let is_empty = service.address == 0 && self.named(key).next().is_none();
                if is_empty || !service.ports.iter().any(is_spoken) { Found::NoName } else { Found::NoRecord }
            }
            [protocol @ ("_tcp" | "_udp"), name] => {
                let named = |port: &ServicePort| {
                    is_protocol(port, protocol) && name.strip_prefix('_') == Some(port.name.as_str())
                };
                match service.ports.iter().position(|port| !port.name.as_str().is_empty() && named(port)) {
                    Some(at) => {
                        record(wanted, Wanted::Service, Found::Services(self.targets(key, service, at..at + 1)))
                    }
                    None => Found::NoName,
                }
            }
            [host] => self.host_of(key, host).map_or(Found::NoName, |endpoint| {
                let targets = || pod_targets(key, &Name::new(host), &endpoint, all_ports());
                host_records(wanted, vec![endpoint.address], targets)
            }),
            _ => Found::NoName,
        }
    }

    /// The pod with this label below a service.
    fn host_of(&self, key: &Key, host: &str) -> Option<Endpoint> {
        let name = Name::new(host);
        if let Some(member) =
            self.endpoint(key, &name).filter(|endpoint| endpoint.is_member && *endpoint.host(&name) == name)
        {
            return member.is_named.then_some(member);
        }
        let Some(address) = dashed(host) else {
            return self
                .named(key)
                .map(|(_, endpoint)| endpoint)
                .find(|endpoint| endpoint.is_member && endpoint.hostname == name);
        };
        let is_meant = |endpoint: &Endpoint| endpoint.address == address && endpoint.is_named && !endpoint.is_member;
        match self.by_address.get(&address) {
            Some(pod) => self.endpoint(key, &pod.name).filter(is_meant),
            None => self.service(key)?.pods.values().find(|endpoint| is_meant(endpoint)).cloned(),
        }
    }

    /// The hosts that serve some of the ports of a service, which are given by their indexes.
    fn targets(&self, key: &Key, service: &NamedService, ports: Range<usize>) -> Vec<Target> {
        if service.address != 0 {
            let numbers: BTreeSet<u32> = service.ports[ports].iter().map(|port| port.port).collect();
            let target = |port| Target { host: service_host(key), address: service.address, port };
            return numbers.into_iter().map(target).collect();
        }
        let targets = self.named(key).flat_map(|(pod, endpoint)| pod_targets(key, pod, &endpoint, ports.clone()));
        targets.take(TARGETS_MAX).collect()
    }
}

/// A target for each number that a pod has behind these ports of a service.
fn pod_targets(service: &Key, pod: &Name, endpoint: &Endpoint, ports: Range<usize>) -> Vec<Target> {
    let numbers: BTreeSet<u32> = ports.filter_map(|index| endpoint.ports.get(index).copied()).collect();
    let target = |port| Target { host: own_host(service, pod, endpoint), address: endpoint.address, port };
    numbers.into_iter().filter(|port| *port != 0).map(target).collect()
}

/// The records of a service or a pod. As with CoreDNS, its own name has an SRV record for each port.
fn host_records(wanted: Wanted, addresses: Vec<u32>, targets: impl FnOnce() -> Vec<Target>) -> Found {
    if wanted == Wanted::Service && !addresses.is_empty() {
        return Some(targets()).filter(|targets| !targets.is_empty()).map_or(Found::NoRecord, Found::Services);
    }
    record(wanted, Wanted::Address, Found::Addresses(addresses))
}

/// The address in a label such as `127-64-0-1`.
fn dashed(label: &str) -> Option<u32> {
    label.replace('-', ".").parse().ok().map(Ipv4Addr::to_bits)
}

/// A record of one kind, where there is anything to be said.
fn record(wanted: Wanted, kind: Wanted, found: Found) -> Found {
    match found {
        Found::Addresses(all) if all.is_empty() => Found::NoName,
        Found::Services(all) if all.is_empty() => Found::NoName,
        _ if wanted != kind => Found::NoRecord,
        found => found,
    }
}

fn is_protocol(port: &ServicePort, label: &str) -> bool {
    label.strip_prefix('_').is_some_and(|name| name.eq_ignore_ascii_case(port.protocol.as_str()))
}

/// The whole name of a pod below a service. It begins with the pod's address if its own names are below another service.
fn own_host(service: &Key, pod: &Name, endpoint: &Endpoint) -> String {
    if endpoint.is_member {
        return pod_host(service, endpoint.host(pod));
    }
    pod_host(service, &Ipv4Addr::from(endpoint.address).to_string().replace('.', "-").into())
}

/// The whole name of a service.
#[must_use]
pub fn service_host(service: &Key) -> String {
    format!("{}.{}.svc.{CLUSTER_DOMAIN}", service.name, service.namespace)
}

/// The whole name of a pod below its service.
#[must_use]
pub fn pod_host(service: &Key, pod: &Name) -> String {
    format!("{pod}.{}", service_host(service))
}
