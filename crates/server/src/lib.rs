//! The control-plane shell: sockets, the real disk, timers; drives control-core.
//!
//! This crate owns the resources of a server process. It turns bytes into inputs of the core, and the outputs of the
//! core into bytes. All decisions are made by the core, in order, on one thread.

mod access;
mod address_lists;
mod addresses;
mod admission;
mod agents;
pub mod backup;
mod beginning;
mod config;
mod connections;
mod core;
mod data_dir;
mod engine;
mod envelope;
mod error;
mod forward;
mod founding;
mod gathering;
mod grpc;
mod http;
mod identity;
mod intake;
mod joining;
mod library_errors;
mod long_work;
mod membership;
mod metrics;
mod monitor;
mod names;
mod own_tokens;
mod pace;
mod peers;
mod queues;
mod registry;
mod saved_history;
mod serve;
mod snapshots;
mod stopped;
mod tickets;
mod transport;
mod tunnels;
pub mod view;

pub use config::{AccessConfig, ServerConfig};
pub use error::{EXIT_DISK, ServerError};
pub use grpc::rollout_of;
pub use identity::has_number;
pub use serve::serve;
pub use stopped::{DataFound, StoppedServer, create_server};
