//! The public interface: protobuf messages, manifests in the form of Kubernetes, and conversions between them and the
//! domain.
//!
//! It never decides whether an object may change: the domain does.

/// The public messages and, with the feature `grpc`, their services: `proto/holdfast/v1`.
#[allow(
    missing_docs,
    clippy::all,
    clippy::pedantic,
    clippy::allow_attributes_without_reason,
    unreachable_pub,
    reason = "generated code"
)]
pub mod v1 {
    include!(concat!(env!("OUT_DIR"), "/holdfast.v1.rs"));
}

/// The messages between servers and agents: `proto/holdfast/internal/v1`.
#[allow(
    missing_docs,
    clippy::all,
    clippy::pedantic,
    clippy::allow_attributes_without_reason,
    unreachable_pub,
    reason = "generated code"
)]
pub mod internal {
    include!(concat!(env!("OUT_DIR"), "/holdfast.internal.v1.rs"));
}

#[cfg(feature = "grpc")]
pub mod cluster;
pub mod cluster_file;
pub mod convert;
pub mod error;
mod kept;
pub mod kinds;
pub mod manifest;
pub mod mask;
pub mod name;
pub mod patch;
pub mod quantity;
pub mod reason;
#[cfg(feature = "grpc")]
mod request_size;
pub mod rollout;
pub mod routes;
pub mod schedule;
pub mod selector;
mod text;
pub mod time;
pub mod watched;
mod wire;

pub use error::ApiError;

/// The encoded descriptors of everything in `proto/`, for server reflection.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));
