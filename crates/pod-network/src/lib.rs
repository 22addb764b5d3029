//! A network for every pod of a local cluster, without root. `docs/internals/networks.md` has the picture and the reasons.
//!
//! * For an agent: [`node`] makes the networks of its pods, [`listeners`] finds their ports, [`redirects`] lets the kernel
//!   lead the addresses of services to them, and [`policies`] lets it filter their connections.
//! * [`daemon`] is the process that connects the nodes with each other and with the machine, and imposes [`faults`].
//! * [`directory`] has the files by which the launcher, the agents and the daemon work together.
//! * [`hits`] records whether a fault has met any traffic.
//! * Tools for all of them: [`addresses`], [`namespace`], [`netlink`], [`relay`], [`users`], `wiring`.

pub mod addresses;
pub mod daemon;
pub mod directory;
pub mod faults;
pub mod hits;
pub mod listeners;
pub mod namespace;
pub mod netlink;
pub mod node;
pub mod policies;
pub mod redirects;
mod refusal;
pub mod relay;
pub mod users;
mod wiring;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a table that stays valid if a thread panics.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
