//! The definitions that clients and servers share: protobuf messages, gRPC stubs, the table of kinds, and the reasons of errors.
//!
//! Every user of `holdfast-client` compiles this crate, so code that needs `domain`, `codec` or `schema` belongs in `api`. The
//! client re-exports [`v1`], [`reason`] and [`object::Object`]: a public method of their types is part of its stable interface.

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
mod event;
mod kept;
pub mod kinds;
pub mod limits;
pub mod mask;
pub mod object;
pub mod reason;
#[cfg(feature = "grpc")]
mod request_size;
#[cfg(feature = "grpc")]
pub mod status;
pub mod text;
pub mod time;
mod wire;

/// The encoded descriptors of everything in `proto/`, for server reflection.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));
