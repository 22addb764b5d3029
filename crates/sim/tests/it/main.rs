//! The integration tests of the simulator. They are one program, so that the crate is linked once.

mod changes;
mod directories;
mod hunt;
mod mutants;
mod restart;
mod seeds;
mod watched;
