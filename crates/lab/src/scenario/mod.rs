//! Scenarios: files with the steps of an experiment and with what is expected of it, and their runs on a local cluster. `sim/`
//! runs the same files in the simulator, `cli::past` reads the files of a run, and `report/` shows it.

pub mod beside;
pub(crate) mod built_in;
pub(crate) mod checks;
pub mod command;
pub(crate) mod condition;
mod container_logs;
mod containers;
pub mod copy_volume;
pub(crate) mod end_state;
pub mod enter;
pub(crate) mod evaluation;
pub(crate) mod expectation;
mod explanation;
mod file;
pub(crate) mod inputs;
mod kept_volumes;
mod kustomization;
mod load;
pub(crate) mod manifests;
mod model_load;
mod names;
pub(crate) mod needs;
pub(crate) mod object_claim;
mod objects;
mod one_run;
pub(crate) mod operator;
mod own_cluster;
mod picks;
mod pod_pick;
mod pods;
mod preparation;
mod process_group;
pub(crate) mod random;
mod requirements;
mod roles;
pub(crate) mod run;
mod source;
pub(crate) mod stakes;
mod step;
pub(crate) mod step_writes;
mod steps;
mod tools;
pub(crate) mod writing;

pub(crate) use file::Scenario;
#[cfg(test)]
pub(crate) use file::tests::parse;
pub(crate) use load::{Load, WARM_UP_MS};
pub use model_load::database;
pub(crate) use names::Inventory;
pub(crate) use own_cluster::LEFT_BEHIND;
pub(crate) use source::{Parameters, open_source};
pub(crate) use step::{Place, Step};
