//! The long tests of CSI drivers, which `.ci/long` runs.

mod kills;
mod troubles;
