//! A file for each verb, with its flags and the function that executes it.

pub(crate) mod compare;
pub(crate) mod judge;
pub(crate) mod list;
pub(crate) mod page;
pub(crate) mod random;
pub(crate) mod run;
pub(crate) mod share;
