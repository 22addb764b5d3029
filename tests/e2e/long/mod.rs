//! The long tests that are topics of their own. `.ci/long` runs them.

mod applications;
mod ceph;
mod machines;
mod patches;
mod upgrades;
