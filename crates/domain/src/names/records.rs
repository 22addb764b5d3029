//! The DNS records that follow from the services and their pods.

use super::{Endpoint, NamedService, Names};
use crate::id::{Key, Name};
use crate::spec::ServicePort;
use std::net::Ipv4Addr;

/// The domain below which everything of a cluster has its name.
pub const CLUSTER_DOMAIN: &str = "cluster.local";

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
            [] | ["svc"] => Found::NoRecord,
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
        let service = Key { namespace: key.namespace.clone(), name: pod.service_name.clone() };
        let endpoint = self.endpoint(&service, &key.name)?;
        (endpoint.is_named && endpoint.is_member).then(|| pod_host(&service, &key.name))
    }

    /// Looks up a name below that of a service. `rest` has its labels from right to left.
    fn find_below(&self, key: &Key, service: &NamedService, rest: &[&str], wanted: Wanted) -> Found {
        match rest {
            [] if service.address != 0 => record(wanted, Wanted::Address, Found::Addresses(vec![service.address])),
            [] => {
                let addresses = self.named(key).map(|(_, endpoint)| endpoint.address).collect();
                record(wanted, Wanted::Address, Found::Addresses(addresses))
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
                    Some(index) => record(wanted, Wanted::Service, Found::Services(self.targets(key, service, index))),
                    None => Found::NoName,
                }
            }
            // Pods of a service with an address of its own have no names below it, as in Kubernetes.
            [host] if service.address == 0 => {
                let addresses = self.host_of(key, host).map(|endpoint| endpoint.address).into_iter().collect();
                record(wanted, Wanted::Address, Found::Addresses(addresses))
            }
            _ => Found::NoName,
        }
    }

    /// The pod with this label below a service.
    fn host_of(&self, key: &Key, host: &str) -> Option<Endpoint> {
        if let Some(member) = self.endpoint(key, &host.into()).filter(|endpoint| endpoint.is_member) {
            return member.is_named.then_some(member);
        }
        let address = host.replace('-', ".").parse::<Ipv4Addr>().ok()?.to_bits();
        let is_meant = |endpoint: &Endpoint| endpoint.address == address && endpoint.is_named && !endpoint.is_member;
        match self.by_address.get(&address) {
            Some(pod) => self.endpoint(key, &pod.name).filter(is_meant),
            None => self.service(key)?.pods.values().find(|endpoint| is_meant(endpoint)).cloned(),
        }
    }

    fn targets(&self, key: &Key, service: &NamedService, index: usize) -> Vec<Target> {
        if service.address != 0 {
            return vec![Target { host: service_host(key), address: service.address, port: service.ports[index].port }];
        }
        let target = |(pod, endpoint): (&Name, Endpoint)| {
            let port = endpoint.ports.get(index).copied().filter(|port| *port != 0)?;
            let host = format!("{}.{}", own_label(pod, &endpoint), service_host(key));
            Some(Target { host, address: endpoint.address, port })
        };
        self.named(key).filter_map(target).collect()
    }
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

/// The label of a pod below a service: its name, or its address if its own names are below another service.
fn own_label(pod: &Name, endpoint: &Endpoint) -> String {
    if endpoint.is_member {
        return pod.to_string();
    }
    Ipv4Addr::from(endpoint.address).to_string().replace('.', "-")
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
