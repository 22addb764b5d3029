//! The addresses that programs have written for a service, as Endpoints or as EndpointSlices.

use super::{Endpoint, NamedService};
use crate::facts::Backend;
use crate::id::{Key, Name};
use crate::object_kind::StoredKind;
use crate::spec::ServicePort;
use crate::state::State;
use std::net::Ipv4Addr;

impl NamedService {
    /// The same service with the written addresses in its list.
    #[must_use]
    pub fn with_backends(mut self, state: &State, key: &Key) -> Self {
        let from_first = state.index.backends.range((key.clone(), StoredKind::EndpointSlice, Name::default())..);
        let own = from_first.take_while(|((service, ..), _)| service == key);
        own.flat_map(|(_, backends)| &backends.all).for_each(|backend| self.add_backend(backend));
        self
    }

    fn add_backend(&mut self, backend: &Backend) {
        let has_hostname = !backend.hostname.as_str().is_empty();
        let is_free = |name| self.pods.get(name).is_none_or(|other: &Endpoint| other.address == backend.address);
        let name = match has_hostname && is_free(&backend.hostname) {
            true => backend.hostname.clone(),
            false => Ipv4Addr::from(backend.address).to_string().replace('.', "-").into(),
        };
        let endpoint = self.pods.entry(name).or_insert_with(|| Endpoint {
            address: backend.address,
            is_member: has_hostname,
            hostname: backend.hostname.clone(),
            ports: vec![0; self.ports.len()],
            ..Endpoint::default()
        });
        endpoint.is_named |= backend.is_ready;
        for (number, ServicePort { name, protocol, .. }) in endpoint.ports.iter_mut().zip(&self.ports) {
            if let Some(own) = backend.ports.iter().find(|own| (&own.name, &own.protocol) == (name, protocol)) {
                *number = own.port;
            }
        }
    }
}
