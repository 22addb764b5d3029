//! A file for each verb, with its flags and the function that executes it.

pub(crate) mod complete;
pub(crate) mod completion;
pub(crate) mod man;
