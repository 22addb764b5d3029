//! The integration tests of the journal. They are one program, so that the crate is linked once.

mod crash;
mod files;
mod history;
mod recovery;
