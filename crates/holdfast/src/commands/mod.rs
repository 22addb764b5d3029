//! The verbs that describe the whole command line: completion and manual pages.

pub(crate) mod complete;
pub(crate) mod completion;
pub(crate) mod man;
