//! Whole agents, volume drivers, and the workloads that the program brings along.

#![allow(clippy::unwrap_used, reason = "a fixture that fails is a test that fails")]

mod node;
mod volumes;
mod workloads;
