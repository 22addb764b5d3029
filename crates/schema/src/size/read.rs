//! Reads JSON and YAML, and stops at the first value beyond a limit.

use super::{Budget, DEPTH_MAX, Excess, Position};
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::map::Entry;
use serde_json::{Map, Number, Value};
use serde_saphyr::options::{DuplicateKeyPolicy, MergeKeyPolicy};
use std::borrow::Cow;
use std::fmt;

/// The key of YAML whose maps are merged into the surrounding one.
const MERGE_KEY: &str = "<<";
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
        let seed = Seed { budget: self, depth, position: Position::Element, yaml: None };
        let value = seed.deserialize(&mut parser).and_then(|value| parser.end().map(|()| value));
        value.map_err(|error| self.excess.map_or_else(|| ReadError::Syntax(error.to_string()), ReadError::Excess))
    }

    /// Parses one document of YAML. Merges are made here, because the parser would buffer their values
    /// before they are counted.
    ///
    /// # Errors
    /// Those of the parser. [`Self::excess`] says whether a limit is the cause.
    pub fn read_yaml(&mut self, text: &str, mut options: serde_saphyr::Options) -> Result<Value, serde_saphyr::Error> {
        options.duplicate_keys = DuplicateKeyPolicy::PassThrough;
        options.merge_keys = MergeKeyPolicy::AsOrdinary;
        let seed = Seed { budget: self, depth: 0, position: Position::Element, yaml: Some(text) };
        serde_saphyr::with_deserializer_from_str_with_options(text, options, |parser| seed.deserialize(parser))
    }
}

/// Reads one value.
struct Seed<'a> {
    budget: &'a mut Budget,
    /// How many lists and maps surround it.
    depth: usize,
    position: Position,
    /// The whole text, if it is YAML.
    yaml: Option<&'a str>,
}

impl Seed<'_> {
    fn part(&mut self, position: Position) -> Seed<'_> {
        Seed { budget: self.budget, depth: self.depth + 1, position, yaml: self.yaml }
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

    /// The fields of a map take precedence over merged ones, and earlier maps over later ones. A merged field counts again, because
    /// nested merges move it once for each level.
    fn merge<E: Error>(&mut self, fields: &mut Map<String, Value>, merged: Value) -> Result<(), E> {
        let sources = match merged {
            Value::Null => Vec::new(),
            Value::Array(sources) => sources,
            source => vec![source],
        };
        for source in sources {
            let Value::Object(source) = source else { return Err(E::custom("`<<` needs a map, or a list of maps")) };
            self.add(source.len(), 0)?;
            for (name, value) in source {
                fields.entry(name).or_insert(value);
            }
        }
        Ok(())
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

    fn visit_none<E: Error>(self) -> Result<Value, E> {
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

    /// A number that has no place in JSON becomes a string, which is refused with its field.
    fn visit_i128<E: Error>(self, number: i128) -> Result<Value, E> {
        self.scalar(Number::from_i128(number).map_or_else(|| number.to_string().into(), Value::Number))
    }

    fn visit_u128<E: Error>(self, number: u128) -> Result<Value, E> {
        self.scalar(Number::from_u128(number).map_or_else(|| number.to_string().into(), Value::Number))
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
        let mut merges = Vec::new();
        while let Some(name) = map.next_key_seed(Name)? {
            let is_first = fields.is_empty() && merges.is_empty();
            self.add(if is_first { self.position.map_values(false) - while_empty } else { 0 }, name.len())?;
            if name == MERGE_KEY && self.yaml.is_some_and(|text| !is_quoted_in(text, &name)) {
                merges.push(map.next_value_seed(self.part(Position::Field))?);
                continue;
            }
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
        // As in Kubernetes, a later `<<` takes precedence.
        for merged in merges.into_iter().rev() {
            self.merge::<A::Error>(&mut fields, merged)?;
        }
        Ok(fields.into())
    }
}

/// Whether a name is a part of the text, and has a quote before it there. The parser does not pass on the style of a key.
fn is_quoted_in(text: &str, name: &str) -> bool {
    let before = name.as_ptr().addr().checked_sub(text.as_ptr().addr() + 1);
    matches!(before.and_then(|at| text.as_bytes().get(at)), Some(b'"' | b'\''))
}

/// Reads the name of a field. YAML allows numbers and booleans there.
struct Name;

impl<'de> DeserializeSeed<'de> for Name {
    type Value = Cow<'de, str>;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Self::Value, D::Error> {
        parser.deserialize_any(self)
    }
}

macro_rules! as_text {
    ($($method:ident $type:ty),*) => {$(
        fn $method<E: Error>(self, name: $type) -> Result<Self::Value, E> {
            Ok(name.to_string().into())
        }
    )*};
}

impl<'de> Visitor<'de> for Name {
    type Value = Cow<'de, str>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a string as the name of a field")
    }

    fn visit_borrowed_str<E: Error>(self, name: &'de str) -> Result<Self::Value, E> {
        Ok(name.into())
    }

    as_text!(visit_str &str, visit_bool bool, visit_i64 i64, visit_u64 u64, visit_i128 i128, visit_u128 u128, visit_f64 f64);
}
