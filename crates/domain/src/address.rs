//! Addresses of pods and of services. 127.64.0.0/10 binds on every host without configuration; services have the upper
//! quarter of it to themselves. A node that has a range of its own says so, and its pods get their addresses from there.
//! If a node has private addresses, those of services begin with 10 instead.

use std::sync::Arc;

use crate::event::{Event, Registration};
use crate::id::{Key, NodeName, Uid};
use crate::object::{Node, Service};
use crate::state::State;

pub use domain_types::address::{AddressRange, BadRange, PODS};

/// 127.112.0.0 to 127.127.255.255. When all are taken, services that want one are refused.
pub const SERVICES: AddressRange = AddressRange { first: 0x7f70_0000, count: 0x0010_0000 };

/// 10.112.0.0 to 10.127.255.255, which takes the place of [`SERVICES`] if a node has private addresses.
pub const PRIVATE_SERVICES: AddressRange = AddressRange { first: 0x0a70_0000, ..SERVICES };
/// The entry in the information of such a node.
pub const PRIVATE_FEATURE: &str = "feature/private-addresses";

impl State {
    /// Where services get their addresses from.
    pub(crate) fn service_range(&self) -> AddressRange {
        if self.nodes.values().any(|node| node.has_feature(PRIVATE_FEATURE)) { PRIVATE_SERVICES } else { SERVICES }
    }

    /// The events that move the services to the range that a registration leads to. Each keeps its place within the range.
    pub(crate) fn service_moves(&self, name: &NodeName, registration: &Registration) -> Vec<Event> {
        let is_private = registration.info.contains_key(&PRIVATE_FEATURE.into());
        let was_private = self.nodes.get(name).is_some_and(|node| node.has_feature(PRIVATE_FEATURE));
        let (from, to) = match (is_private, was_private) {
            (true, _) => (SERVICES, PRIVATE_SERVICES),
            // The last of these nodes takes the services back.
            (false, true)
                if !self.nodes.iter().any(|(other, node)| other != name && node.has_feature(PRIVATE_FEATURE)) =>
            {
                (PRIVATE_SERVICES, SERVICES)
            }
            (false, _) => return Vec::new(),
        };
        let moved = |(key, service): (&Key, &Arc<Service>)| {
            let offset = service.address.checked_sub(from.first).filter(|offset| *offset < from.count)?;
            Some(service.readdressed(key, to.first + offset))
        };
        self.services.iter().filter_map(moved).collect()
    }
}

impl Service {
    /// The event that gives it another address.
    pub(crate) fn readdressed(&self, key: &Key, address: u32) -> Event {
        let (labels, annotations) = (self.meta.labels.clone(), self.meta.annotations.clone());
        Event::ServiceApplied { service: key.clone(), labels, annotations, spec: self.spec.clone(), address }
    }
}

/// Where the pods of a node get their addresses from.
pub(crate) fn range_of(node: &Node) -> AddressRange {
    node.pod_range.unwrap_or(PODS)
}

/// Finds a free address. Clusters on one machine share the ranges, so each begins its search at a place that follows
/// from its random name.
pub(crate) fn free(state: &State, range: AddressRange, uid: Uid) -> Option<u32> {
    let seed = state
        .cluster
        .as_str()
        .bytes()
        .fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    let start = u64::from(seed).wrapping_add(uid.0);
    (0..u64::from(range.count))
        .map(|step| {
            let offset = (start + step) % u64::from(range.count);
            range.first.wrapping_add(u32::try_from(offset).expect("an offset below the count fits"))
        })
        .find(|address| range.has(*address) && !state.is_address_taken(*address))
}
