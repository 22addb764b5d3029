//! The commands for experiments with faults, on local clusters and in the simulator.
//!
//! * `check/` writes the scenarios for a chart, and sums them up in a table.
//! * `search/` draws the steps of scenarios, and shrinks those that fail.
//! * `local/` is the back end of the runner for a local cluster.
//! * `sim/` runs a scenario in the simulator.
//! * `sweep/` runs a scenario with many values of its parameters.
//!
//! `experiment.rs` lists the commands, and `commands/` has the smaller ones.

mod accepted;
mod check;
mod commands;
pub mod experiment;
#[cfg(test)]
mod golden;
mod kubernetes;
pub mod local;
mod pool;
mod run_process;
mod save;
mod search;
pub mod sim;
mod sweep;

// Reports hide the parts of secrets beside this mark, whichever crate has shortened the text.
const _: () = assert!(console::print::CUT == consistency::CUT);
