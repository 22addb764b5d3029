//! The long tests of the Kubernetes API, which `.ci/long` runs.

mod conformance;
mod contention;
mod helm;
mod informers;
mod operators;
mod terraform;
