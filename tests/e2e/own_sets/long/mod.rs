//! The long tests of users' own sets, which `.ci/long` runs.

mod databases;
