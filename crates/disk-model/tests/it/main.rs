//! The tests of the crate.

#![cfg(test)]

mod crash_states;
mod long;
mod patterns;
mod survival;
