//! The port of a server, below the services: connections, TLS and the rules for HTTP.
//!
//! A connection ends when no byte arrives for a time:
//!
//! | side | pings after | disconnects after |
//! |---|---|---|
//! | a server | 2 s | 4 s, or up to 14 s after a large response |
//! | a server, for a Kubernetes client | 2 s | 47 s |
//! | an agent | 2 s | 5 s |
//! | the command line and the Rust client | 5 s | 10 s |

mod address_lists;
pub(crate) mod connections;
pub(crate) mod handover;
pub(crate) mod http;
mod intake;
pub(crate) mod protocols;
pub(crate) mod room;
pub(crate) mod transport;
