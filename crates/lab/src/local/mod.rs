//! The back end for a cluster of Holdfast on this machine. `cluster.rs` implements the runner's `Cluster`.
//!
//! `one_run.rs` starts a cluster for a scenario, and keeps the run. `rounds.rs` repeats that, and `stage.rs` opens a cluster for episodes.

mod account_kubeconfig;
pub mod beside;
mod client_pods;
mod cluster;
mod commands;
mod containers;
pub mod copy_volume;
pub mod database;
pub(crate) mod disks;
pub mod enter;
mod explanation;
mod helm_values;
pub(crate) mod inputs;
mod kept_volumes;
mod kustomization;
mod log_excerpts;
pub(crate) mod lone_server;
pub(crate) mod needs;
mod one_run;
mod operator_command;
pub(crate) mod own_cluster;
mod plain_load;
mod preparation;
mod process_group;
mod recording;
mod requirements;
pub(crate) mod rounds;
mod secret_watch;
mod site;
pub(crate) mod stage;
pub mod supervisor;
mod tools;
