//! The integration tests of messages, manifests and conversions. They are one program, so that the crate is linked once.

mod convert;
mod kinds;
mod limits;
mod own_sets;
mod parsers;
mod published;
mod yaml;
