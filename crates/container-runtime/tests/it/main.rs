//! Real containers of every kind.

#![allow(clippy::unwrap_used, reason = "a fixture that fails is a test that fails")]

mod cgroups;
mod fixture;
mod runtime;
mod sandbox;
