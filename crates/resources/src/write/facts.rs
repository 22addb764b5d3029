//! Reads the parts of a stored object that decisions depend on.

use super::definition;
use crate::endpoints::SERVICE_LABEL;
use crate::json::{elements, text};
use domain::StoredKind;
use domain::facts::{Backend, Backends, Facts};
use domain::id::Key;
use domain::spec::Port;
use schema::validation::Cause;
use serde_json::Value;
use std::net::Ipv4Addr;
use std::sync::Arc;

/// The facts of a valid object.
pub(super) fn of(kind: StoredKind, key: &Key, object: &Value) -> Result<Facts, Vec<Cause>> {
    let mut facts = Facts::default();
    let backends = |service: &str, all: Vec<Backend>| {
        (!service.is_empty() && !all.is_empty()).then(|| Arc::new(Backends { service: service.into(), all }))
    };
    match kind {
        StoredKind::CustomResourceDefinition => facts.defines = Some(definition::kind(key, object)?),
        StoredKind::ServiceAccount => facts.has_no_token = object["automountServiceAccountToken"] == false,
        StoredKind::Endpoints => {
            facts.backends =
                backends(key.name.as_str(), elements(&object["subsets"]).iter().flat_map(of_subset).collect());
        }
        StoredKind::EndpointSlice => {
            let of_endpoint =
                |one: &Value| backend(&one["addresses"][0], one, one["conditions"]["ready"] != false, object);
            let all = elements(&object["endpoints"]).iter().filter_map(of_endpoint).collect();
            facts.backends = backends(text(&object["metadata"]["labels"][SERVICE_LABEL]), all);
        }
        _ => {}
    }
    Ok(facts)
}

fn of_subset(subset: &Value) -> impl Iterator<Item = Backend> {
    [("addresses", true), ("notReadyAddresses", false)].into_iter().flat_map(move |(list, is_ready)| {
        elements(&subset[list]).iter().filter_map(move |one| backend(&one["ip"], one, is_ready, subset))
    })
}

/// `None` unless the address is one of IPv4. `group` has the ports.
fn backend(address: &Value, endpoint: &Value, is_ready: bool, group: &Value) -> Option<Backend> {
    let port = |port: &Value| {
        let (name, protocol) = (text(&port["name"]).into(), text(&port["protocol"]).into());
        Some(Port { name, protocol, port: u16::try_from(port["port"].as_u64()?).ok()?.into(), ..Port::default() })
    };
    Some(Backend {
        address: text(address).parse::<Ipv4Addr>().ok()?.into(),
        hostname: text(&endpoint["hostname"]).into(),
        is_ready,
        ports: elements(&group["ports"]).iter().filter_map(port).collect(),
    })
}
