//! The integration tests of the core of an agent. They are one program, so that the crate is linked once.

mod changes;
mod conversation;
mod pod;
mod restart;
mod scale;
