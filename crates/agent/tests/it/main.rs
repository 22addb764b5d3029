//! Whole agents, volume drivers, and the workloads that the program brings along.

#![allow(clippy::unwrap_used, reason = "a fixture that fails is a test that fails")]

#[path = "../../../../tests/free_port.rs"]
mod free_port;
mod node;
mod volumes;
mod workloads;
