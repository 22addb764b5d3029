//! The reasons why a scenario or a recipe is rejected.

use std::fmt::Display;
use std::io;

use console::error::CliError;

use crate::action::reason;
use crate::recipe;

/// An error in a scenario or a recipe. Its text is one line, which includes the texts of its sources.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An error in a file, a line or a field, such as `line 7: steps[2]` or `when`.
    #[error("{place}: {source}")]
    At { place: String, source: Box<Self> },
    /// The words of a step or a condition are not a valid command line.
    #[error("{}", reason(.0))]
    CommandLine(#[from] clap::Error),
    /// A command would reject one of its arguments.
    #[error(transparent)]
    Argument(#[from] CliError),
    /// A fault is invalid, or its selector matches nothing.
    #[error(transparent)]
    Fault(#[from] faults::Error),
    #[error("{0}; the built-in recipes are {names}", names = recipe::BUILT_IN.map(|(name, _)| name).join(", "))]
    ReadRecipe(#[source] io::Error),
    /// The YAML or a value breaks a rule of the format. The text says what is expected.
    #[error("{0}")]
    Invalid(String),
}

impl From<String> for Error {
    fn from(rule: String) -> Self {
        Self::Invalid(rule)
    }
}

impl From<&str> for Error {
    fn from(rule: &str) -> Self {
        Self::Invalid(rule.to_owned())
    }
}

impl From<Error> for CliError {
    fn from(error: Error) -> Self {
        Self::refused(error.to_string())
    }
}

/// Adds a place to the error of a result.
pub trait At<T> {
    fn at(self, place: impl Display) -> Result<T, Error>;
}

impl<T, E: Into<Error>> At<T> for Result<T, E> {
    fn at(self, place: impl Display) -> Result<T, Error> {
        self.map_err(|error| Error::At { place: place.to_string(), source: Box::new(error.into()) })
    }
}
