//! The callers of a server, and their rights. Servers, agents and clients use it.
//!
//! On the machine of a local cluster, the kernel says which user has opened a connection ([`same_machine`]). All other
//! callers send a token ([`token`]) over TLS ([`authority`], [`dial`]). [`rights`] is the one table of calls and callers.
//! If the kernel does not say it, the owner sends a token, too ([`owner_token`]).
//! [`liveness`] ends the connections between them that have fallen silent.

pub mod account_token;
pub mod authority;
pub mod bundle;
pub mod caller;
pub mod coalescing;
pub mod dial;
pub mod frames;
pub mod liveness;
pub mod owner_token;
pub mod private_file;
pub mod rights;
pub mod same_machine;
pub mod text_file;
pub mod token;

pub use authority::{Authority, Fingerprint};
pub use caller::Caller;
pub use dial::{Channel, Credentials, Dialer};
pub use domain_types::role::Role;
pub use rights::Right;
pub use ring::digest;
pub use token::{Grant, Token};
