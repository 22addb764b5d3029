//! The limit on the values and the text that are read. A few bytes of YAML can stand for hundreds in memory, so values are counted
//! before they are built.

use schema::size::{MAP_VALUES, Position, TEXT_BYTES_MAX, VALUES_MAX};
use serde_json::Value;

/// An amount of values and of text. Values are counted as in [`schema::size`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// The number of values.
    pub values: usize,
    /// The bytes of all strings and names of fields.
    pub text_bytes: usize,
}

impl Size {
    /// One value without text.
    pub(super) const VALUE: Self = Self::values(1);

    /// So many values without text.
    #[must_use]
    pub const fn values(values: usize) -> Self {
        Self { values, text_bytes: 0 }
    }

    /// The text of a string or of a name.
    #[must_use]
    pub const fn text(text: &str) -> Self {
        Self { values: 0, text_bytes: text.len() }
    }

    /// A null in a list counts as a map, because it can stand for a whole message.
    pub(super) fn null(position: Position) -> Self {
        Self::values(position.map_values(true))
    }

    /// A value with all its parts.
    #[must_use]
    pub fn of_json(value: &Value) -> Self {
        Self { values: schema::size::count(value), text_bytes: text_bytes(value) }
    }

    /// How much larger it is than `other`.
    #[must_use]
    pub const fn beyond(self, other: Self) -> Self {
        Self {
            values: self.values.saturating_sub(other.values),
            text_bytes: self.text_bytes.saturating_sub(other.text_bytes),
        }
    }
}

fn text_bytes(value: &Value) -> usize {
    match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(text_bytes).sum(),
        Value::Object(fields) => fields.iter().map(|(name, value)| name.len() + text_bytes(value)).sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
    }
}

impl std::ops::Add for Size {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { values: self.values + other.values, text_bytes: self.text_bytes + other.text_bytes }
    }
}

impl std::iter::Sum for Size {
    fn sum<I: Iterator<Item = Self>>(sizes: I) -> Self {
        sizes.fold(Self::default(), |sum, size| sum + size)
    }
}

/// The limit that is exceeded. Its text continues a sentence such as "the manifests have".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TooLarge {
    /// The most values.
    #[error("more than {0} values, where a map counts as {MAP_VALUES}")]
    Values(usize),
    /// The most bytes of text.
    #[error("more than {} MiB of text", .0 >> 20)]
    Text(usize),
}

/// Counts sizes up to a limit. The default is the limit for all manifests of a command, with their aliases expanded.
#[derive(Clone, Copy, Debug)]
pub struct Allowance {
    max: Size,
    used: Size,
}

impl Default for Allowance {
    fn default() -> Self {
        Self::new(2_000_000, 256 << 20)
    }
}

impl Allowance {
    /// For one object, or the body of a request.
    pub const BODY: Self = Self::new(VALUES_MAX, TEXT_BYTES_MAX);
    /// For the copies that the anchors of a document make, and again for those of its aliases.
    pub(super) const COPIES: Self = Self::new(200_000, 16 << 20);

    const fn new(values: usize, text_bytes: usize) -> Self {
        Self { max: Size { values, text_bytes }, used: Size::values(0) }
    }

    /// The sum of the sizes that were taken.
    #[must_use]
    pub const fn used(&self) -> Size {
        self.used
    }

    /// Adds a size to the sum.
    ///
    /// # Errors
    /// If the sum exceeds the limit. So it does at all later calls.
    pub fn take(&mut self, size: Size) -> Result<(), TooLarge> {
        self.used = self.used + size;
        self.check()
    }

    /// # Errors
    /// If the sum exceeds the limit.
    pub const fn check(&self) -> Result<(), TooLarge> {
        if self.used.values > self.max.values {
            Err(TooLarge::Values(self.max.values))
        } else if self.used.text_bytes > self.max.text_bytes {
            Err(TooLarge::Text(self.max.text_bytes))
        } else {
            Ok(())
        }
    }
}
