//! The tests of reading and judging histories.

#![expect(clippy::unwrap_used, reason = "a test may fail where it stands")]

mod all_orders;
mod files;
mod replicas;
mod store;
mod transactions;
mod verdicts;
