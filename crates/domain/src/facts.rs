//! The parts of stored objects that decisions depend on. The server that takes a write reads them from the JSON.

use crate::custom_kind::CustomKind;
use crate::id::Name;
use crate::object::TemplateRevision;
use crate::spec::Port;
use std::sync::Arc;

/// The facts of one object. Most kinds have none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Facts {
    /// The kind that a definition adds.
    pub defines: Option<CustomKind>,
    /// Whether an account says `automountServiceAccountToken: false`.
    pub has_no_token: bool,
    /// When a posted event is removed; 0 for all other objects.
    pub expires_at_ms: u64,
    /// The addresses of written Endpoints, or of an EndpointSlice.
    pub backends: Option<Arc<Backends>>,
    /// The content of a ControllerRevision that a set has orphaned. It is from that set, and not from the JSON.
    pub revision: Option<Arc<TemplateRevision>>,
}

/// Addresses that a program has written for a service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Backends {
    /// The service, in the same namespace. It need not exist.
    pub service: Name,
    /// An address may be there several times, with other ports.
    pub all: Vec<Backend>,
}

/// An address behind a service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Backend {
    /// As a number.
    pub address: u32,
    /// Its name below that of the service, or empty.
    pub hostname: Name,
    /// Whether it gets connections.
    pub is_ready: bool,
    /// Its ports, by the names that they have in the service.
    pub ports: Vec<Port>,
}
