//! The integration tests of a replica. They are one program, so that the crate is linked once.

mod crash;
mod replica;
