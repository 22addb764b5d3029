//! The limit on the values of a body, which is the same for JSON, YAML and protobuf.
//!
//! A few bytes of a body can stand for hundreds in memory, and a write has up to four copies of its object. So values are counted
//! while they are read, and again after each step that multiplies them.

mod read;
#[cfg(test)]
mod tests;

pub use read::{ReadError, parse_json};
use serde_json::Value;

/// The most values of a body or an object. So many take about 22 MB. Published definitions of 800 KB without descriptions have up to 146,000.
pub const VALUES_MAX: usize = 160_000;
/// How many values a map counts as, besides its content. It has room for eleven fields as soon as it has one.
pub const MAP_VALUES: usize = 5;
/// The most bytes of all strings and names of fields. Only aliases, copies and defaults can make more than a body has.
pub const TEXT_BYTES_MAX: usize = 4 << 20;
/// The most levels of lists and maps.
pub const DEPTH_MAX: usize = 100;

/// The limit that a value exceeds. Its text continues a sentence such as "the body has".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Excess {
    #[error("more than {VALUES_MAX} values, where a map counts as {MAP_VALUES}")]
    Values,
    #[error("more than {TEXT_BYTES_MAX} bytes of text")]
    Text,
    #[error("more than {DEPTH_MAX} levels")]
    Depth,
}

/// Where a value stands. An empty map counts as one value if it is that of a field, as in `managedFields`. In a list it counts in
/// full, because defaults fill the elements of lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position {
    Field,
    /// An element of a list, or the whole value.
    Element,
}

impl Position {
    /// How many values a map counts as here, besides its content.
    #[must_use]
    pub fn map_values(self, is_empty: bool) -> usize {
        if is_empty && self == Self::Field { 1 } else { MAP_VALUES }
    }
}

/// Counts values and text up to their limits.
#[derive(Clone, Debug, Default)]
pub struct Budget {
    values: usize,
    text_bytes: usize,
    excess: Option<Excess>,
    /// The first fields that a text has named twice, such as `.spec.ports[0].name`.
    duplicates: Vec<String>,
}

impl Budget {
    /// The values that have been counted.
    #[must_use]
    pub fn values(&self) -> usize {
        self.values
    }

    /// The limit that has been exceeded, if any.
    #[must_use]
    pub fn excess(&self) -> Option<Excess> {
        self.excess
    }

    /// Counts values and bytes of text.
    ///
    /// # Errors
    /// If the sum of either exceeds its limit.
    pub fn add(&mut self, values: usize, text_bytes: usize) -> Result<(), Excess> {
        self.values += values;
        self.text_bytes += text_bytes;
        if self.values > VALUES_MAX {
            self.excess = Some(Excess::Values);
        } else if self.text_bytes > TEXT_BYTES_MAX {
            self.excess = Some(Excess::Text);
        }
        self.excess.map_or(Ok(()), Err)
    }

    /// Counts a value with all its parts.
    ///
    /// # Errors
    /// As soon as a limit is exceeded.
    pub fn add_value(&mut self, value: &Value, position: Position) -> Result<(), Excess> {
        match value {
            Value::Array(items) => {
                self.add(1, 0)?;
                items.iter().try_for_each(|item| self.add_value(item, Position::Element))
            }
            Value::Object(fields) => {
                self.add(position.map_values(fields.is_empty()), 0)?;
                fields.iter().try_for_each(|(name, value)| self.add_field(name, value))
            }
            Value::String(text) => self.add(1, text.len()),
            Value::Null | Value::Bool(_) | Value::Number(_) => self.add(1, 0),
        }
    }

    pub(crate) fn add_field(&mut self, name: &str, value: &Value) -> Result<(), Excess> {
        self.add(0, name.len())?;
        self.add_value(value, Position::Field)
    }
}

/// Checks the values and the text of a value that is in memory already.
///
/// # Errors
/// The limit that it exceeds.
pub fn check(value: &Value) -> Result<(), Excess> {
    Budget::default().add_value(value, Position::Element)
}

/// The number of values in a value, without a limit.
#[must_use]
pub fn count(value: &Value) -> usize {
    count_at(value, Position::Element)
}

fn count_at(value: &Value, position: Position) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(count).sum::<usize>(),
        Value::Object(fields) => {
            let content: usize = fields.values().map(|value| count_at(value, Position::Field)).sum();
            position.map_values(fields.is_empty()) + content
        }
        _ => 1,
    }
}
