//! Runs the loads with a model.
//!
//! `clients.rs` keeps clients in the right containers, `recorder.rs` chooses and records their operations, and `adapter.rs` executes
//! one. `final_reads.rs` decides when the data has come to rest. `client_pods.rs` makes pods for a load that names an image.
//! `database.rs` sets up ready-made clients, `servers.rs` asks them for the primary, and `transactions.rs` draws transactions.
//! `application.rs` has the client at the entrance, and `stops.rs` closes the connections to a pod that is slow to stop.
//! `probe.rs` reads the password and the recipe of a load, and asks single servers for their roles.

mod adapter;
pub(super) mod application;
mod client_pods;
mod clients;
pub mod database;
mod durability;
mod final_reads;
pub(super) mod probe;
mod recorder;
mod refusals;
mod servers;
mod stops;
mod transactions;
pub(super) mod writes;

pub(super) use self::client_pods::remove as remove_client_pods;
pub(super) use self::clients::{ModelClients, Pace};
pub(crate) use self::recorder::Additions;
