//! The port of a server, below the services: connections, TLS and the rules for HTTP.

mod address_lists;
pub(crate) mod connections;
pub(crate) mod handover;
pub(crate) mod http;
mod intake;
pub(crate) mod protocols;
pub(crate) mod transport;
