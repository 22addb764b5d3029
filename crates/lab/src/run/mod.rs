//! Runs a scenario on a local cluster. `rounds.rs` repeats it, `one_run.rs` has the phases of a run, and `steps.rs` executes its steps.
//! `stage.rs` runs many episodes in one cluster.

mod account_kubeconfig;
pub mod beside;
pub(crate) mod container_logs;
mod containers;
pub mod copy_volume;
pub(crate) mod disks;
mod ending;
pub mod enter;
mod events;
mod explanation;
mod helm_values;
pub(crate) mod inputs;
mod installation;
pub(crate) mod installed;
mod kept_volumes;
mod kustomization;
mod load;
mod log_excerpts;
mod log_news;
mod log_text;
pub(crate) mod lone_server;
mod model_load;
pub(crate) mod needs;
pub(crate) mod objects;
mod observations;
mod one_run;
pub(crate) mod operator;
mod operator_command;
pub(crate) mod own_cluster;
mod picking;
mod preparation;
mod process_group;
mod recovery;
mod requirements;
mod roles;
mod rollouts;
pub(crate) mod rounds;
mod secret_watch;
pub(crate) mod settling;
pub(crate) mod stage;
mod steps;
pub mod supervisor;
pub(crate) mod tools;
mod waiting;

pub use model_load::database;
