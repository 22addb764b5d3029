//! Changes of single values on the command line: `KEY=VALUE`, or `KEY-` to remove one.

use console::error::CliError;

/// The form of a change, for error messages.
pub(crate) const FORM: &str = "KEY=VALUE or KEY-";

/// Splits words into those that name objects, and the changes after them. `form` is the form of these changes.
pub fn split_target<'a>(words: &'a [String], form: &str) -> Result<(&'a [String], &'a [String]), CliError> {
    let is_change = |word: &String| word.contains('=') || word.ends_with('-');
    match words.iter().position(is_change) {
        Some(split) => Ok(words.split_at(split)),
        None => Err(CliError::usage(format!("nothing to change: expected {form}"))),
    }
}

/// Parses `KEY=VALUE` or `KEY-`. Without a value, the key is removed.
pub(crate) fn parse(text: &str) -> Result<(&str, Option<&str>), CliError> {
    match (text.split_once('='), text.strip_suffix('-')) {
        (Some((key, value)), _) if !key.is_empty() => Ok((key, Some(value))),
        (None, Some(key)) if !key.is_empty() => Ok((key, None)),
        _ => Err(CliError::usage(format!("invalid change {text:?}: expected {FORM}"))),
    }
}
