//! The tests of the crate.

#![cfg(test)]

mod crash_states;
mod patterns;
mod survival;
