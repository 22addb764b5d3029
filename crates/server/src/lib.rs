//! The control-plane shell: sockets, the real disk, timers; drives control-core.
//!
//! This crate owns the resources of a server process. It turns bytes into inputs of the core, and the outputs of the
//! core into bytes. All decisions are made by the core, in order, on one thread.

mod access;
mod agents;
mod cluster;
mod config;
mod engine;
mod error;
mod grpc;
mod kube;
mod migration;
mod monitor;
mod net;
mod registry;
mod serve;
mod storage;
pub mod view;

pub use cluster::bootstrap::member_id::has_number;
pub use config::{AccessConfig, ServerConfig};
pub use error::{EXIT_DISK, ServerError};
pub use registry::LocalImages;
pub use serve::serve;
pub use storage::backup;
