//! The format of scenarios: files with the steps of an experiment, and with its expectations.

pub(crate) mod archive;
pub(crate) mod built_in;
pub mod command;
pub(crate) mod condition;
pub(crate) mod confinement;
pub(crate) mod database;
pub(crate) mod document;
pub(crate) mod entrance;
mod examples;
pub(crate) mod expectation;
mod file;
mod former_names;
mod load;
pub(crate) mod manifests;
pub(crate) mod model_load;
pub(crate) mod names;
pub(crate) mod object_claim;
pub(crate) mod objects;
pub(crate) mod operator;
pub(crate) mod own_options;
mod picks;
pub(crate) mod planned;
pub(crate) mod pod_pick;
pub(crate) mod pods;
pub(crate) mod recipe;
mod source;
pub(crate) mod step;
pub(crate) mod when;
pub(crate) mod words;
pub(crate) mod writing;
pub(crate) mod yaml;

pub(crate) use file::Scenario;
#[cfg(test)]
pub(crate) use file::tests::parse;
pub(crate) use load::{Load, WARM_UP_MS};
pub(crate) use names::Inventory;
pub(crate) use source::{Parameters, open_source, without_dots};
pub(crate) use step::{Place, Step};
