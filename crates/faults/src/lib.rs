//! Faults as values. This crate injects nothing, and prints nothing.
//!
//! An [`Injection`] is a command such as `fault pause leader --for 5s`, and a [`FaultLine`] reads and writes its words. A
//! [`ClusterView`] resolves its [`Selector`]s, which gives the [`Effect`]s for a launcher: mostly the beginning of a [`FaultKind`].

mod accounts;
pub mod arguments;
mod disk_events;
mod effects;
mod error;
pub mod injection;
mod kind;
mod line;
mod names;
mod process_name;
mod selectors;
mod shapes;
mod targets;

pub use self::accounts::parse_account;
pub use self::disk_events::{DiskEffect, DiskEvent};
pub use self::effects::{Effect, Resolve};
pub use self::error::Error;
pub use self::injection::Injection;
pub use self::kind::{
    Damage, Direction, Endpoint, FAULT_RESOURCE, Fault, FaultKind, PodLinks, VolumeFault, account_name,
};
pub use self::line::FaultLine;
pub use self::process_name::ProcessName;
pub use self::selectors::{ClusterView, Selector, Share, SomePods, Sort, join_words};
pub use self::targets::{Target, Targets};
