//! The laboratory: experiments with faults, on local clusters and in the simulator.
//!
//! * `experiment.rs` lists the verbs, and `commands/` has `list`, `page`, `judge`, `share` and `compare`.
//! * `scenario/` reads scenarios, and runs them on a local cluster. Their steps are mostly verbs of the crate `cli`.
//! * `search/` draws the steps of scenarios, and shrinks those that fail.
//! * `sim/` is the front end of the simulator, which runs the same files.
//! * `report/` writes the report of a run.

mod commands;
pub mod experiment;
#[cfg(test)]
mod golden;
mod report;
pub mod scenario;
mod search;
pub mod sim;
