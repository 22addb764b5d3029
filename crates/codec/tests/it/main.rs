//! The integration tests of the stored form. They are one program, so that the crate is linked once.

mod numbers;
mod stored_form;
