//! The long tests of experiments, which `.ci/long` runs.

mod application;
mod check;
mod check_operators;
mod databases;
mod findings;
mod logins;
mod operator_search;
mod page;
mod programs;
mod releases;
mod remedies;
mod search;
mod secrecy;
