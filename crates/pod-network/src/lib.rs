//! A network for every pod of a local cluster, without root. `docs/internals/networks.md` has the picture and the reasons.
//!
//! * For an agent: [`node`] makes the networks of its pods, and [`listeners`] finds their ports.
//! * [`daemon`] is the process that connects the nodes with each other and with the machine, and imposes [`faults`].
//! * [`directory`] has the files by which the launcher, the agents and the daemon work together.
//! * Tools for all of them: [`addresses`], [`namespace`], [`netlink`], [`users`], `wiring`.

pub mod addresses;
pub mod daemon;
pub mod directory;
pub mod faults;
pub mod listeners;
pub mod namespace;
pub mod netlink;
pub mod node;
mod refusal;
pub mod users;
mod wiring;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a table that stays valid if a thread panics.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
