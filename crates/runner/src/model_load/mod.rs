//! Runs the loads with a model.
//!
//! `clients.rs` keeps clients in the right containers, `recorder.rs` chooses and records their operations, and `adapter.rs` executes
//! one. `final_reads.rs` decides when the data has come to rest.
//! `servers.rs` asks ready-made clients for the primary, and `transactions.rs` draws transactions.
//! `application.rs` has the client at the entrance, and `stops.rs` closes the connections to a pod that is slow to stop.
//! `probe.rs` reads the password and the recipe of a load, and asks single servers for their roles.

mod adapter;
pub(crate) mod application;
mod clients;
mod durability;
mod final_reads;
pub mod probe;
mod recorder;
mod refusals;
mod servers;
mod stops;
mod transactions;
pub mod writes;

pub(crate) use self::clients::{ModelClients, Pace};
pub use self::recorder::Additions;
