//! Executes the steps and the loads of a scenario. All access to the cluster goes through the [`Cluster`] trait.
//!
//! A [`Session`] holds the state that a run needs from its setup on. A [`Stage`] adds the loads, and then executes either all steps
//! of the scenario, or many short episodes. Each run or episode is recorded as a timeline.

pub mod client_pods;
mod cluster;
pub mod container_logs;
pub mod containers;
mod ending;
mod events;
pub mod installation;
pub mod installed;
mod load;
mod log_news;
pub mod log_text;
pub mod model_load;
pub mod objects;
pub mod observations;
pub mod operator;
mod picking;
mod policy;
mod recovery;
mod roles;
mod rollouts;
mod session;
pub mod settling;
mod stage;
mod steps;

pub use self::cluster::{Ability, ClientPods, Cluster, FaultRequest, Member, PlainClient};
pub use self::session::{RunOptions, RunState, Session};
pub use self::stage::Stage;

/// Milliseconds since 1970, measured on the monotonic clock of tokio, so that tests can pause time.
pub fn now_ms() -> u64 {
    fault_hooks::true_ms_at(tokio::time::Instant::now().into_std())
}

/// Prints a note from within a stage, which drops all other output.
pub async fn progress(text: impl AsRef<str>) {
    console::print::recording(async { console::print::note(text) }, 0, true).await;
}
