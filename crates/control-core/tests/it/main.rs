//! The integration tests of the core of a server. They are one program, so that the crate is linked once.

mod group;
mod scale;
