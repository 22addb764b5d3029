//! Services and pods as far as names depend on them, and the rule by which a pod is behind a service.

use super::in_namespace;
use crate::api_access::{ENDPOINT_PORT, SERVICE};
use crate::id::{Key, Name, NodeName, Uid};
use crate::object::{Deletion, Phase, Pod, Service};
use crate::spec::{Labels, ServicePort, TargetPort};
use imbl::OrdMap;
use std::sync::Arc;

/// A pod behind a service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Endpoint {
    /// Which pod of its name.
    pub uid: Uid,
    /// Its address, as a number.
    pub address: u32,
    /// Where it runs.
    pub node: NodeName,
    /// Whether names lead to it: it is ready and is not to go, or the service names all of its pods.
    pub is_named: bool,
    /// Whether it is to go, was ready until then, and still runs.
    pub is_draining: bool,
    /// Whether it has the network of its node.
    pub has_node_network: bool,
    /// Whether it has a name of its own below the service's: the service is the one that its set names.
    pub is_member: bool,
    /// That name, if it is not the name of the pod.
    pub hostname: Name,
    /// Its port behind each of the service's, in their order; 0 where it has none of that name.
    pub ports: Vec<u32>,
}

impl Endpoint {
    /// The first label of a member's name.
    #[must_use]
    pub fn host<'a>(&'a self, pod: &'a Name) -> &'a Name {
        if self.hostname.as_str().is_empty() { pod } else { &self.hostname }
    }
}

/// The data of a service that DNS answers depend on. Its pods are those of its selector, and those of its list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamedService {
    /// Its own address, as a number; 0 for a headless one.
    pub address: u32,
    /// Its ports.
    pub ports: Vec<ServicePort>,
    /// The pods behind it that have an address, named or not, by their names.
    pub pods: OrdMap<Name, Endpoint>,
    /// The labels of its pods.
    pub selector: Labels,
    /// Whether the selected pods are named even if they are not ready.
    pub publish_not_ready: bool,
    /// Whether a client stays with one pod.
    pub has_client_affinity: bool,
}

/// The data of a pod that its endpoints depend on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamedPod {
    /// Which pod of its name.
    pub uid: Uid,
    /// Its address, as a number.
    pub address: u32,
    /// Where it runs.
    pub node: NodeName,
    /// Whether it is ready and is not to go.
    pub is_ready: bool,
    /// Whether it is to go, was ready until then, and still runs.
    pub is_draining: bool,
    /// Whether it has the network of its node.
    pub has_node_network: bool,
    /// The service that its set names, or its own subdomain.
    pub service_name: Name,
    /// Its own host name, or empty.
    pub hostname: Name,
    /// Its labels, as far as services ask for them.
    pub labels: Labels,
    /// The numbers of its ports by their names and protocols, as far as services ask for them. Sorted.
    pub ports: Vec<((Name, Name), u32)>,
}

/// Something that a service looks for in pods.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Feature {
    Label(Name, Name),
    PortName(Name),
}

impl NamedPod {
    /// A pod with the features that are asked for; `None` if it cannot be reached, or has no such label.
    pub(crate) fn of(pod: &Pod, is_asked: impl Fn(Feature) -> bool) -> Option<Self> {
        let binding = pod.binding.as_ref().filter(|_| !matches!(pod.status.phase, Phase::Failed | Phase::Succeeded))?;
        let labels = pod.meta.labels.iter().map(|(label, value)| (label.clone(), value.clone()));
        let labels: Labels =
            labels.filter(|(label, value)| is_asked(Feature::Label(label.clone(), value.clone()))).collect();
        if labels.is_empty() {
            return None;
        }
        let sidecars = pod.template.init_containers.iter().filter(|container| container.is_sidecar);
        let all_ports = pod.template.containers.iter().chain(sidecars).flat_map(|container| &container.ports);
        let asked_ports = all_ports.filter(|own| is_asked(Feature::PortName(own.name.clone())));
        let mut ports: Vec<_> = asked_ports.map(|own| ((own.name.clone(), own.protocol.clone()), own.port)).collect();
        // Of two with one name, the first counts.
        ports.sort_by(|(one, _), (other, _)| one.cmp(other));
        ports.dedup_by(|(one, _), (other, _)| one == other);
        Some(Self {
            uid: pod.meta.uid,
            address: binding.address,
            node: binding.node.clone(),
            is_ready: pod.is_ready() && pod.deletion.is_none(),
            is_draining: is_draining(pod),
            has_node_network: pod.template.has_node_network,
            service_name: pod.subdomain(),
            hostname: pod.hostname().map(Name::new).unwrap_or_default(),
            labels,
            ports,
        })
    }

    /// Its port behind a port of a service, or 0.
    fn target_of(&self, port: &ServicePort) -> u32 {
        match &port.target {
            None => port.port,
            Some(TargetPort::Number(number)) => *number,
            Some(TargetPort::Named(name)) => {
                let found =
                    self.ports.binary_search_by_key(&(name, &port.protocol), |((name, protocol), _)| (name, protocol));
                found.map_or(0, |at| self.ports[at].1)
            }
        }
    }
}

/// Whether the selector of a service matches the labels of a pod. An empty one selects no pods.
#[must_use]
pub fn selects(selector: &Labels, labels: &Labels) -> bool {
    !selector.is_empty() && selector.iter().all(|(label, value)| labels.get(label) == Some(value))
}

fn is_draining(pod: &Pod) -> bool {
    // An agent calls a pod not ready as soon as it begins to stop it.
    let was_ready = |deletion: &Deletion| pod.is_reported_ready() || pod.ready_at_ms >= deletion.at_ms.max(1);
    let is_running = pod.hold.is_none() && pod.status.containers.iter().all(|container| container.is_running);
    pod.deletion.as_deref().is_some_and(was_ready) && is_running
}

impl NamedService {
    /// A service with the list of the pods among these that are behind it. The service `kubernetes` lists its own address,
    /// at which each agent leads to the servers.
    #[must_use]
    pub fn of(pods: &OrdMap<Key, Arc<Pod>>, key: &Key, service: &Service) -> Self {
        if service.is_api() {
            let ports = vec![ENDPOINT_PORT.into(); service.spec.ports.len()];
            let api = Endpoint { address: service.address, is_named: true, ports, ..Endpoint::default() };
            return Self::selecting(service).listing([(&Name::from(SERVICE), api)].into_iter());
        }
        let service = Self::selecting(service);
        let selected = in_namespace(pods, &key.namespace).filter(|(_, pod)| service.selects(&pod.meta.labels));
        let endpoint = |pod| service.endpoint(key, &NamedPod::of(pod, |_| true)?);
        service.listing(selected.filter_map(|(pod_key, pod)| Some((&pod_key.name, endpoint(pod)?))))
    }

    /// A service with its selector.
    pub(crate) fn selecting(service: &Service) -> Self {
        Self {
            address: service.address,
            ports: service.spec.ports.clone(),
            pods: OrdMap::new(),
            selector: service.spec.selector.clone(),
            publish_not_ready: service.spec.publish_not_ready,
            has_client_affinity: service.spec.has_client_affinity(),
        }
    }

    /// The same service with a list instead of its selector.
    fn listing<'a>(&self, pods: impl Iterator<Item = (&'a Name, Endpoint)>) -> Self {
        let pods = pods.map(|(name, endpoint)| (name.clone(), endpoint)).collect();
        Self { address: self.address, ports: self.ports.clone(), pods, ..Self::default() }
    }

    pub(super) fn selects(&self, labels: &Labels) -> bool {
        selects(&self.selector, labels)
    }

    /// A pod as one of this service's, if the selector selects it.
    pub(crate) fn endpoint(&self, key: &Key, pod: &NamedPod) -> Option<Endpoint> {
        self.selects(&pod.labels).then(|| Endpoint {
            uid: pod.uid,
            address: pod.address,
            node: pod.node.clone(),
            is_named: self.publish_not_ready || pod.is_ready,
            is_draining: pod.is_draining,
            has_node_network: pod.has_node_network,
            is_member: pod.service_name == key.name,
            hostname: pod.hostname.clone(),
            ports: self.ports.iter().map(|port| pod.target_of(port)).collect(),
        })
    }

    pub(super) fn features(&self) -> impl Iterator<Item = Feature> {
        let labels = self.selector.iter().map(|(label, value)| Feature::Label(label.clone(), value.clone()));
        labels.chain(self.ports.iter().filter_map(|port| match &port.target {
            Some(TargetPort::Named(name)) => Some(Feature::PortName(name.clone())),
            Some(TargetPort::Number(_)) | None => None,
        }))
    }

    /// Its own address with an empty name, and those of the named members in its list.
    pub(super) fn addresses(&self) -> impl Iterator<Item = (u32, Name)> {
        let members = self.pods.iter().filter(|(_, endpoint)| endpoint.is_named && endpoint.is_member);
        let own = (self.address != 0).then(|| (self.address, Name::default()));
        own.into_iter().chain(members.map(|(pod, endpoint)| (endpoint.address, endpoint.host(pod).clone())))
    }
}
