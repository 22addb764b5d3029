//! The pods behind a service as an EndpointSlice. A service has one slice, with its own name.

use crate::objects::to_json;
use api::convert::{address_text, service_to_wire};
use domain::id::{Key, Name, Uid};
use domain::names::{Endpoint, NamedService};
use domain::object::{Meta, Service};
use domain::{ObjectKind, State, StoredKind, uid_text};
use serde_json::{Value, json};

/// The label by which a slice names its service.
pub(crate) const SERVICE_LABEL: &str = "kubernetes.io/service-name";

/// The warnings for the written Endpoints and the written slice that a service replaces if it gets a selector.
#[must_use]
pub fn replaced_by_selector(state: &State, service: &Key) -> Vec<String> {
    let kinds = [StoredKind::Endpoints, StoredKind::EndpointSlice].map(ObjectKind::Stored);
    let written = kinds.into_iter().filter(|kind| state.meta(*kind, service).is_some());
    let name = &service.name;
    written
        .map(|kind| format!("the written {kind} {name} is removed with its annotations: the selector finds the pods"))
        .collect()
}

/// `bare` has no objects.
pub(crate) fn slice(bare: &State, key: &Key, service: &Service, named: &NamedService) -> Value {
    let plain = Service { meta: Meta { extra: None, ..service.meta.clone() }, ..service.clone() };
    let mut metadata = to_json(&service_to_wire(bare, key, &plain).into())["metadata"].take();
    let owner = json!({"apiVersion": "v1", "kind": "Service", "name": key.name.as_str(), "uid": metadata["uid"], "controller": true});
    (metadata["ownerReferences"], metadata["annotations"]) = (json!([owner]), Value::Null);
    metadata["uid"] = uid_text(&format!("{}/slices", bare.cluster).into(), Uid(service.meta.uid.0)).into();
    let ports = named.ports.iter().enumerate().map(|(at, port)| {
        let mut numbers = named.pods.values().map(|endpoint| endpoint.ports[at]);
        // A port has no number while the pods disagree about the one behind its name.
        let number = numbers.next().filter(|first| *first != 0 && numbers.all(|other| other == *first));
        json!({"name": port.name.as_str(), "protocol": port.protocol.as_str(), "port": number})
    });
    let endpoint = |(pod, endpoint): (&Name, &Endpoint)| {
        let conditions = json!({"ready": endpoint.is_named, "serving": endpoint.is_named || endpoint.is_draining,
            "terminating": endpoint.is_draining});
        let addresses = [address_text(endpoint.address)];
        // The address of the API has no pod.
        if endpoint.uid.0 == 0 {
            return json!({"addresses": addresses, "conditions": conditions});
        }
        let target = json!({"kind": "Pod", "namespace": key.namespace.as_str(), "name": pod.as_str(),
            "uid": uid_text(&bare.cluster, endpoint.uid)});
        json!({"addresses": addresses, "conditions": conditions, "nodeName": endpoint.node.as_str(),
            "hostname": endpoint.is_member.then_some(endpoint.host(pod).as_str()), "targetRef": target})
    };
    json!({"metadata": metadata, "addressType": "IPv4", "endpoints": named.pods.iter().map(endpoint).collect::<Value>(),
        "ports": ports.collect::<Value>()})
}
