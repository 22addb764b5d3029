//! The reasons why a command stands for no fault.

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
