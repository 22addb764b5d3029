//! Writes an object of any kind.

use crate::convert;
use crate::manifest::Object;
use domain::config::ConfigKind;
use domain::names::NamedService;
use domain::record::{Record, Value};
use domain::{State, StoredKind};

/// An object as clients see it. `state` is the state that it was found in.
///
/// # Panics
/// For the kinds that have no message, and no row among the built-in kinds.
#[must_use]
pub fn record_to_wire(state: &State, record: &Record) -> Object {
    let key = &record.key;
    match &record.value {
        Value::Set(set) => convert::set_to_wire(state, key, set).into(),
        Value::Pod(pod) => convert::pod_to_wire(state, key, pod).into(),
        Value::Claim(claim) => convert::claim_to_wire(state, key, claim).into(),
        Value::Volume(volume) => convert::volume_to_wire(state, &key.name.shared().into(), volume).into(),
        Value::Class(class) => convert::class_to_wire(state, &key.name.shared().into(), class).into(),
        Value::Node(node) => convert::node_to_wire(state, &key.name.shared().into(), node).into(),
        Value::Service(service) => convert::service_to_wire(state, key, service).into(),
        Value::Endpoints { service, pods } => convert::endpoints_to_wire(
            state,
            key,
            service,
            &NamedService::of(pods, key, service).with_backends(state, key),
        )
        .into(),
        Value::Config(ConfigKind::ConfigMap, config) => convert::config_map_to_wire(state, key, config).into(),
        Value::Config(ConfigKind::Secret, config) => convert::secret_to_wire(state, key, config).into(),
        Value::Budget(budget) => convert::budget_to_wire(state, key, budget).into(),
        Value::Attachment { name, volume, node } => {
            convert::attachment_to_wire(state, name, volume, node, &volume.attachments[node]).into()
        }
        Value::Revision { owner, set, revision } => convert::revision_to_wire(state, owner, set, revision).into(),
        Value::Stored(StoredKind::Endpoints, written) => {
            convert::service::written_endpoints_to_wire(state, key, written).into()
        }
        Value::Namespace(_) | Value::Workload(..) | Value::Stored(..) => {
            unreachable!("invariant: these kinds have no messages")
        }
    }
}
