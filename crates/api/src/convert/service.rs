//! Services, both ways, and the pods behind them, one way.

use super::Desired;
use super::check::{At, FieldError, labels_to_wire};
use super::meta::{Marks, marks_from_wire, meta_to_wire};
use super::pod::address_text;
use super::set::number;
use crate::name::check_label;
use crate::v1;
use domain::State;
use domain::id::{Key, Name, uid_text};
use domain::names::{Endpoint, NamedService};
use domain::object::{Meta, Service, Stored};
use domain::spec::{Exposure, ServicePort, ServiceSpec, TargetPort};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

/// More ports than this are refused: every server and every node keeps the ports of each pod behind a service.
const PORTS_MAX: usize = 1_000;
const EXPOSURES: [(&str, Exposure); 3] =
    [("ClusterIP", Exposure::ClusterIp), ("NodePort", Exposure::NodePort), ("LoadBalancer", Exposure::LoadBalancer)];

/// Reads a service, and the address that it asks for.
///
/// # Errors
/// The first field that breaks a rule.
pub fn service_from_wire(wire: &v1::Service) -> Result<(Desired<ServiceSpec>, Option<u32>), FieldError> {
    let Marks { key, labels, annotations } = marks_from_wire(wire.metadata.as_ref(), check_label)?;
    let at = At::root("spec");
    let spec = at.required(wire.spec.as_ref())?;
    let exposure = at.to("type").word(&spec.r#type, &EXPOSURES)?;
    let address = match spec.cluster_ip.as_str() {
        "" | "None" => None,
        text => {
            let address = text.parse::<Ipv4Addr>().ok().filter(|address| !address.is_unspecified());
            Some(address.ok_or_else(|| at.to("clusterIP").refuse("must be \"None\" or an address"))?)
        }
    };
    at.to("ports").at_most(PORTS_MAX, spec.ports.len())?;
    let ports = spec.ports.iter().enumerate().map(|(index, port)| port_from_wire(port, at.item("ports", index)));
    let ports = ports.collect::<Result<_, _>>()?;
    let has_address = spec.cluster_ip != "None";
    let selector = at.to("selector").labels(&spec.selector)?;
    let (publish_not_ready, kept) = (spec.publish_not_ready_addresses, at.kept(&spec.kept_fields)?);
    let spec = ServiceSpec { selector, ports, publish_not_ready, has_address, exposure, kept };
    Ok((Desired { key, labels, annotations, spec }, address.map(u32::from)))
}

fn port_from_wire(wire: &v1::ServicePort, at: At<'_>) -> Result<ServicePort, FieldError> {
    let name = Name::new(&wire.name);
    let port = at.to("port").port(wire.port)?;
    let target = match wire.target_port.as_deref() {
        None | Some("") => None,
        Some(target) => Some(target_from_wire(target, at.to("targetPort"))?),
    };
    // A target port with the number of the port itself is the default.
    let target = target.filter(|target| *target != TargetPort::Number(port));
    let node_port = if wire.node_port == 0 { 0 } else { at.to("nodePort").port(wire.node_port)? };
    Ok(ServicePort { name, port, protocol: at.to("protocol").protocol(&wire.protocol)?, target, node_port })
}

fn target_from_wire(target: &str, at: At<'_>) -> Result<TargetPort, FieldError> {
    match target.parse::<i32>() {
        Ok(number) => at.port(number).map(TargetPort::Number),
        Err(_) => Ok(TargetPort::Named(target.into())),
    }
}

/// Writes a service.
#[must_use]
pub fn service_to_wire(state: &State, key: &Key, service: &Service) -> v1::Service {
    let port = |port: &ServicePort| v1::ServicePort {
        name: port.name.to_string(),
        protocol: port.protocol.to_string(),
        port: number(port.port),
        node_port: number(port.node_port),
        target_port: Some(match &port.target {
            None => port.port.to_string(),
            Some(TargetPort::Number(number)) => number.to_string(),
            Some(TargetPort::Named(name)) => name.to_string(),
        }),
    };
    let cluster_ip = if service.address == 0 { "None".to_owned() } else { address_text(service.address) };
    let balancer = || v1::LoadBalancerStatus { ingress: vec![v1::LoadBalancerIngress { ip: cluster_ip.clone() }] };
    let exposure = service.spec.exposure;
    v1::Service {
        status: (exposure == Exposure::LoadBalancer).then(|| v1::ServiceStatus { load_balancer: Some(balancer()) }),
        api_version: "v1".to_owned(),
        kind: "Service".to_owned(),
        metadata: Some(meta_to_wire(state, key, &service.meta)),
        spec: Some(v1::ServiceSpec {
            cluster_ip,
            ports: service.spec.ports.iter().map(port).collect(),
            selector: labels_to_wire(&service.spec.selector),
            publish_not_ready_addresses: service.spec.publish_not_ready,
            r#type: EXPOSURES.iter().filter(|(_, known)| *known == exposure).map(|(word, _)| *word).collect(),
            kept_fields: labels_to_wire(&service.spec.kept),
        }),
    }
}

/// Writes the pods behind a service.
#[must_use]
pub fn endpoints_to_wire(state: &State, key: &Key, service: &Service, named: &NamedService) -> v1::Endpoints {
    let mut by_ports: BTreeMap<&[u32], v1::EndpointSubset> = BTreeMap::new();
    for (pod, endpoint) in &named.pods {
        let subset = by_ports.entry(&endpoint.ports).or_insert_with(|| subset_of(&named.ports, endpoint));
        let address = endpoint_address(state, key, pod, endpoint);
        if endpoint.is_named { &mut subset.addresses } else { &mut subset.not_ready_addresses }.push(address);
    }
    v1::Endpoints {
        api_version: "v1".to_owned(),
        kind: "Endpoints".to_owned(),
        metadata: Some(meta_to_wire(state, key, &Meta { extra: None, ..service.meta.clone() })),
        subsets: by_ports.into_values().collect(),
    }
}

/// Writes the Endpoints that a user has written.
pub(super) fn written_endpoints_to_wire(state: &State, key: &Key, written: &Stored) -> v1::Endpoints {
    // Without subsets, as in a lock of a leader, no body is stored.
    let body = if written.body.is_empty() { b"{}" } else { &written.body.0[..] };
    v1::Endpoints {
        api_version: "v1".to_owned(),
        kind: "Endpoints".to_owned(),
        metadata: Some(meta_to_wire(state, key, &written.meta)),
        ..serde_json::from_slice(body).expect("invariant: the message has every field of the kind")
    }
}

fn subset_of(ports: &[ServicePort], endpoint: &Endpoint) -> v1::EndpointSubset {
    let named = ports.iter().zip(&endpoint.ports).filter(|(_, target)| **target != 0);
    let port = |(port, target): (&ServicePort, &u32)| v1::EndpointPort {
        name: port.name.to_string(),
        port: number(*target),
        protocol: port.protocol.to_string(),
        app_protocol: None,
    };
    v1::EndpointSubset { ports: named.map(port).collect(), ..v1::EndpointSubset::default() }
}

fn endpoint_address(state: &State, service: &Key, pod: &Name, endpoint: &Endpoint) -> v1::EndpointAddress {
    v1::EndpointAddress {
        ip: address_text(endpoint.address),
        hostname: if endpoint.is_member { endpoint.host(pod).to_string() } else { String::new() },
        node_name: endpoint.node.to_string(),
        // A written address has no pod.
        target_ref: (endpoint.uid.0 != 0).then(|| v1::ObjectReference {
            kind: "Pod".to_owned(),
            namespace: service.namespace.to_string(),
            name: pod.to_string(),
            uid: uid_text(&state.cluster, endpoint.uid),
            ..v1::ObjectReference::default()
        }),
    }
}
