//! Pulls images from registries, by the OCI distribution specification.
//!
//! | module | job |
//! |---|---|
//! | `pull` | from a [`Reference`] to an image in the store: tries the mirrors and the registry, each with its [`Logins`] |
//! | `resolve` | finds the manifest and the configuration for this machine |
//! | `download` | the directory of one pull, and its blobs, which can be resumed |
//! | `endpoint` | the requests to one registry: tokens, and pauses after 429 |
//! | `http` | one request: redirects, proxies, TLS with the `authorities` |

mod authorities;
mod challenge;
mod digest;
mod download;
mod endpoint;
mod error;
mod http;
mod logins;
mod pull;
mod reference;
mod resolve;
mod settings;

pub use authorities::Authorities;
pub use error::PullError;
pub use logins::Logins;
pub use pull::{Progress, Pulled, Puller};
pub use reference::{Reference, parse_host};
pub use settings::{ALLOWED_VARIABLE, Mirror, Settings};
