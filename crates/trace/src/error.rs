//! The reasons why a part of the past cannot be read.

use console::error::CliError;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// There is no such run or cluster.
    #[error("{message}")]
    NotFound { message: String, hint: String },
    /// A file is unreadable, damaged, or of another format.
    #[error(transparent)]
    Unreadable(#[from] anyhow::Error),
    /// A moment lies outside of the trace. Each end has a revision and a time.
    #[error("the past is known from revision {} ({}) to revision {} ({})", first.0, first.1, last.0, last.1)]
    Outside { first: (u64, String), last: (u64, String) },
    #[error("the range ends before it begins")]
    ReversedRange,
}

impl From<Error> for CliError {
    fn from(error: Error) -> Self {
        match error {
            Error::NotFound { message, hint } => Self::refused(message).hint(hint),
            Error::Unreadable(error) => error.into(),
            Error::Outside { .. } => Self::refused(error.to_string()),
            Error::ReversedRange => Self::usage(error.to_string()),
        }
    }
}
