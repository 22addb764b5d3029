//! The forms in which the command line prints objects.

pub mod columns;
pub(crate) mod filter;
pub(crate) mod jsonpath;
pub(crate) mod namespace;
pub(crate) mod template;

use clap::ValueEnum;

/// The forms that most verbs can print.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Output {
    Wide,
    Json,
    Yaml,
    Name,
}

/// Reads a number of bytes, as manifests write it: 512Mi, 1G.
pub(crate) fn parse_size(text: &str) -> Result<u64, String> {
    api::quantity::parse_bytes(text).map_err(|error| error.to_string())
}
