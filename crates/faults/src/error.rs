//! The reasons why a command stands for no fault.

use console::error::CliError;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The arguments are invalid in any cluster.
    #[error("{0}")]
    Usage(String),
    /// A text is no name and no selector.
    #[error("invalid name {text:?}: expected {expected}")]
    InvalidName { text: String, expected: &'static str },
    /// A selector finds too little in this cluster.
    #[error("{selector}: {reason}")]
    NoMatch { selector: String, reason: String },
    /// The targets are too few for the fault to cut a link.
    #[error("{0}")]
    NothingToCut(&'static str),
}

impl From<Error> for CliError {
    fn from(error: Error) -> Self {
        let message = error.to_string();
        match error {
            Error::Usage(_) => Self::usage(message),
            Error::InvalidName { .. } => Self::usage(message).inspect_with("holdfast status"),
            Error::NoMatch { .. } => Self::refused(message).inspect_with("holdfast status"),
            Error::NothingToCut(_) => Self::refused(message),
        }
    }
}
