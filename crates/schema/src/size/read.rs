//! Reads JSON, and stops at the first value beyond a limit.

use super::{Budget, DEPTH_MAX, Excess, Position};
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::map::Entry;
use serde_json::{Map, Value};
use std::fmt;

/// How many characters of a name a path shows.
const SHOWN_MAX: usize = 100;
/// How many fields that are named twice are reported.
const DUPLICATES_MAX: usize = 10;

/// Why a text cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    #[error("has {0}")]
    Excess(#[from] Excess),
    /// The parser's message, with the place.
    #[error("is not JSON: {0}")]
    Syntax(String),
}

/// Parses JSON within the limits.
///
/// # Errors
/// The first limit that it exceeds, or its first mistake. The text of the error continues a sentence such as "the body".
pub fn parse_json(bytes: &[u8]) -> Result<Value, ReadError> {
    Budget::default().read_json(bytes, 0)
}

impl Budget {
    /// The paths of the first fields that were read twice. The last value of each has counted.
    #[must_use]
    pub fn into_duplicates(self) -> Vec<String> {
        self.duplicates.iter().map(|path| path.strip_prefix('.').unwrap_or(path).to_owned()).collect()
    }

    /// Parses JSON that stands within `depth` lists and maps.
    ///
    /// # Errors
    /// Those of [`parse_json`].
    pub fn read_json(&mut self, bytes: &[u8], depth: usize) -> Result<Value, ReadError> {
        let mut parser = serde_json::Deserializer::from_slice(bytes);
        let seed = Seed { budget: self, depth, position: Position::Element };
        let value = seed.deserialize(&mut parser).and_then(|value| parser.end().map(|()| value));
        value.map_err(|error| self.excess.map_or_else(|| ReadError::Syntax(error.to_string()), ReadError::Excess))
    }
}

/// Reads one value.
struct Seed<'a> {
    budget: &'a mut Budget,
    /// How many lists and maps surround it.
    depth: usize,
    position: Position,
}

impl Seed<'_> {
    fn part(&mut self, position: Position) -> Seed<'_> {
        Seed { budget: self.budget, depth: self.depth + 1, position }
    }

    fn add<E: Error>(&mut self, values: usize, text_bytes: usize) -> Result<(), E> {
        self.budget.add(values, text_bytes).map_err(E::custom)
    }

    fn scalar<E: Error>(mut self, value: impl Into<Value>) -> Result<Value, E> {
        self.add(1, 0).map(|()| value.into())
    }

    /// Counts the beginning of a list or a map.
    fn enter<E: Error>(&mut self, values: usize) -> Result<(), E> {
        if self.depth >= DEPTH_MAX {
            self.budget.excess = Some(Excess::Depth);
        }
        self.add(values, 0)
    }
}

impl<'de> DeserializeSeed<'de> for Seed<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Value, D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Seed<'_> {
    type Value = Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a value")
    }

    fn visit_unit<E: Error>(self) -> Result<Value, E> {
        self.scalar(())
    }

    fn visit_bool<E: Error>(self, flag: bool) -> Result<Value, E> {
        self.scalar(flag)
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<Value, E> {
        self.scalar(number)
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Value, E> {
        self.scalar(number)
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<Value, E> {
        self.scalar(number)
    }

    fn visit_str<E: Error>(mut self, text: &str) -> Result<Value, E> {
        self.add(1, text.len()).map(|()| text.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<Value, A::Error> {
        self.enter(1)?;
        let mut items = Vec::new();
        loop {
            let known = self.budget.duplicates.len();
            let Some(item) = list.next_element_seed(self.part(Position::Element))? else { break };
            for path in &mut self.budget.duplicates[known..] {
                path.insert_str(0, &format!("[{}]", items.len()));
            }
            items.push(item);
        }
        Ok(items.into())
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Value, A::Error> {
        let while_empty = self.position.map_values(true);
        self.enter(while_empty)?;
        let mut fields = Map::new();
        while let Some(name) = map.next_key::<String>()? {
            let is_first = fields.is_empty();
            self.add(if is_first { self.position.map_values(false) - while_empty } else { 0 }, name.len())?;
            let known = self.budget.duplicates.len();
            let field = fields.entry(name);
            if matches!(field, Entry::Occupied(_)) && known < DUPLICATES_MAX {
                self.budget.duplicates.push(String::new());
            }
            let value = map.next_value_seed(self.part(Position::Field))?;
            for path in &mut self.budget.duplicates[known..] {
                path.insert_str(0, &format!(".{:.SHOWN_MAX$}", field.key()));
            }
            *field.or_insert(Value::Null) = value;
        }
        Ok(fields.into())
    }
}
