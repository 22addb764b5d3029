//! The laboratory: experiments with faults, on local clusters and in the simulator.
//!
//! Each of these folders imports only later ones. The one exception is `scenario/command.rs`.
//!
//! * `check/` writes the scenarios for a chart, and sums them up in a table.
//! * `search/` draws the steps of scenarios, and shrinks those that fail.
//! * `run/` runs a scenario on a local cluster. Its steps are mostly verbs of the crate `cli`.
//! * `report/` writes the report of a run.
//! * `verdict/` judges the trace of a run.
//! * `scenario/` reads and writes scenarios.
//!
//! Above them, `experiment.rs` lists the verbs, `commands/` has their flags, and `sim/` runs scenarios in the simulator.

mod accepted;
mod check;
mod commands;
pub mod experiment;
#[cfg(test)]
mod golden;
#[cfg(test)]
mod layers;
mod rate;
mod report;
pub mod run;
mod save;
pub mod scenario;
mod search;
pub mod sim;
mod verdict;

// Reports hide the parts of secrets beside this mark, whichever crate has shortened the text.
const _: () = assert!(console::print::CUT == consistency::CUT);
