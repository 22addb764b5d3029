//! The public interface: manifests in the form of Kubernetes, and conversions between protobuf messages and the domain. It
//! re-exports the messages from the crate `messages`.
//!
//! It never decides whether an object may change: the domain does.

pub mod convert;
pub mod error;
mod kept;
pub mod manifest;
pub mod name;
pub mod patch;
pub mod quantity;
pub mod rollout;
pub mod routes;
pub mod schedule;
pub mod selector;
pub mod status_column;
pub mod watched;

use messages::text;

pub use error::ApiError;
#[cfg(feature = "grpc")]
pub use messages::cluster;
pub use messages::{FILE_DESCRIPTOR_SET, cluster_file, internal, kinds, limits, mask, reason, time, v1};

/// The text in place of a secret.
pub const HIDDEN: &str = "‹hidden›";
