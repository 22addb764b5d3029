//! The long tests of pod networks, which `.ci/long` runs.

mod private;
