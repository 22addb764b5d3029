//! YAML as a tree in which every value has its position.

use schema::size::Position;
use serde::{Serialize, Serializer};
use serde_json::Number;
use serde_saphyr::Location;

use super::allowance::Size;
use crate::text::quoted;

/// A place in a file; lines and columns count from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// The line.
    pub line: u64,
    /// The column, in characters.
    pub column: u64,
}

impl From<Location> for Place {
    fn from(location: Location) -> Self {
        Self { line: location.line(), column: location.column() }
    }
}

/// A value and its place.
#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(super) value: Value,
    pub(super) place: Place,
}

/// A value.
#[derive(Clone, Debug)]
pub(super) enum Value {
    Null,
    Bool(bool),
    Integer(i128),
    Float(f64),
    Text(String),
    List(Vec<Node>),
    /// In the order of the file, duplicates included. Each key is a string.
    Map(Vec<(Node, Node)>),
}

impl Node {
    /// Reads one document of YAML.
    #[cfg(test)]
    pub(super) fn parse(text: &str) -> Result<Self, super::yaml::YamlError> {
        super::yaml::read(text, super::Dialect::Kubectl, &mut super::Allowance::default())
    }

    /// The same value, without places.
    pub(super) fn of_json(value: &serde_json::Value) -> Self {
        let value = match value {
            serde_json::Value::Null => Value::Null,
            serde_json::Value::Bool(flag) => Value::Bool(*flag),
            serde_json::Value::Number(number) => match number.as_i128() {
                Some(number) => Value::Integer(number),
                None => Value::Float(number.as_f64().unwrap_or_default()),
            },
            serde_json::Value::String(text) => Value::Text(text.clone()),
            serde_json::Value::Array(items) => Value::List(items.iter().map(Self::of_json).collect()),
            serde_json::Value::Object(fields) => {
                let key = |name: &String| Self { value: Value::Text(name.clone()), place: Place::default() };
                Value::Map(fields.iter().map(|(name, value)| (key(name), Self::of_json(value))).collect())
            }
        };
        Self { value, place: Place::default() }
    }

    /// Its size with all its parts, if it stands at this position.
    pub(super) fn size(&self, position: Position) -> Size {
        match &self.value {
            Value::Null => Size::null(position),
            Value::Bool(_) | Value::Integer(_) | Value::Float(_) => Size::VALUE,
            Value::Text(text) => Size::VALUE + Size::text(text),
            Value::List(items) => Size::VALUE + items.iter().map(|item| item.size(Position::Element)).sum(),
            Value::Map(entries) => {
                let parts = entries.iter().map(|(key, value)| Size::text(key.name()) + value.size(Position::Field));
                Size::values(position.map_values(entries.is_empty())) + parts.sum()
            }
        }
    }

    /// How deeply lists and maps are nested in it; 0 for a scalar.
    pub(super) fn levels(&self) -> usize {
        match &self.value {
            Value::List(items) => 1 + items.iter().map(Self::levels).max().unwrap_or(0),
            Value::Map(entries) => 1 + entries.iter().map(|(_, value)| value.levels()).max().unwrap_or(0),
            Value::Null | Value::Bool(_) | Value::Integer(_) | Value::Float(_) | Value::Text(_) => 0,
        }
    }

    /// The text of a key.
    fn name(&self) -> &str {
        if let Value::Text(text) = &self.value { text } else { "" }
    }

    /// The text of a key, as a copy.
    pub(super) fn as_key(&self) -> String {
        self.name().to_owned()
    }

    /// The entry of a map: the key's node and the value's.
    pub(super) fn entry(&self, key: &str) -> Option<(&Self, &Self)> {
        let Value::Map(entries) = &self.value else { return None };
        entries.iter().find(|(name, _)| name.name() == key).map(|(name, value)| (name, value))
    }

    /// The same map, with this entry if it has none of that name.
    pub(super) fn or_text(mut self, key: &str, value: &str) -> Self {
        let (is_missing, place) = (self.entry(key).is_none(), self.place);
        if let (true, Value::Map(entries)) = (is_missing, &mut self.value) {
            entries.push([key, value].map(|text| Self { value: Value::Text(text.to_owned()), place }).into());
        }
        self
    }

    /// Whether it holds nothing.
    pub(super) const fn is_null(&self) -> bool {
        matches!(self.value, Value::Null)
    }

    /// Whether it is nothing, or a text, a list or a map without content.
    pub(super) fn is_empty(&self) -> bool {
        match &self.value {
            Value::Null => true,
            Value::Text(text) => text.is_empty(),
            Value::List(items) => items.is_empty(),
            Value::Map(entries) => entries.is_empty(),
            Value::Bool(_) | Value::Integer(_) | Value::Float(_) => false,
        }
    }

    /// The value of an entry, if it is a text.
    pub(super) fn text(&self, key: &str) -> Option<&str> {
        let Value::Text(text) = &self.entry(key)?.1.value else { return None };
        Some(text)
    }

    /// Whether it is a list or a map.
    pub(super) const fn has_parts(&self) -> bool {
        matches!(self.value, Value::List(_) | Value::Map(_))
    }

    /// The type of the value, for messages that must not show it.
    pub(super) const fn type_name(&self) -> &'static str {
        match &self.value {
            Value::Null => "nothing",
            Value::Bool(_) => "a boolean",
            Value::Integer(_) | Value::Float(_) => "a number",
            Value::Text(_) => "a string",
            Value::List(_) => "a list",
            Value::Map(_) => "a map",
        }
    }

    /// The value with its type, for messages.
    pub(super) fn describe(&self) -> String {
        match &self.value {
            Value::Bool(flag) => format!("the boolean {flag}"),
            Value::Integer(number) => format!("the number {number}"),
            Value::Float(number) => format!("the number {number}"),
            Value::Text(text) => format!("the string {}", quoted(text)),
            Value::Null | Value::List(_) | Value::Map(_) => self.type_name().to_owned(),
        }
    }
}

/// A number as kubectl sends it: `1e3` and `1.0` are integers. `None` if JSON has no such number.
pub(super) fn json_number(number: f64) -> Option<Number> {
    if number.fract() == 0.0 && number.abs() < i64::MAX as f64 {
        Some((number as i64).into())
    } else {
        Number::from_f64(number)
    }
}

/// Writes duplicate fields, too.
impl Serialize for Node {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.value {
            Value::Null => serializer.serialize_unit(),
            Value::Bool(flag) => serializer.serialize_bool(*flag),
            Value::Integer(number) => serializer.serialize_i128(*number),
            Value::Float(number) => json_number(*number).serialize(serializer),
            Value::Text(text) => serializer.serialize_str(text),
            Value::List(items) => serializer.collect_seq(items),
            Value::Map(entries) => serializer.collect_map(entries.iter().map(|(key, value)| (key.name(), value))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at<'a>(node: &'a Node, path: &[&str]) -> &'a Node {
        path.iter().fold(node, |node, key| node.entry(key).unwrap().1)
    }

    #[test]
    fn every_value_knows_its_place() {
        let node = Node::parse("a:\n  b: 1\n  c:\n  - x\n  - {w: z}\n").unwrap();
        let (key, value) = node.entry("a").unwrap();
        assert_eq!((key.place, value.place), (Place { line: 1, column: 1 }, Place { line: 2, column: 3 }));
        assert_eq!(at(&node, &["a", "b"]).place, Place { line: 2, column: 6 });
        let Value::List(items) = &at(&node, &["a", "c"]).value else { panic!("a list") };
        assert_eq!(items[1].entry("w").unwrap().1.place, Place { line: 5, column: 9 });
    }

    #[test]
    fn an_alias_bomb_is_refused() {
        let mut text = "a: &a [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
        for (name, before) in
            ["b", "c", "d", "e", "f", "g", "h", "i"].into_iter().zip(["a", "b", "c", "d", "e", "f", "g", "h"])
        {
            text.push_str(&format!("{name}: &{name} [{}]\n", vec![format!("*{before}"); 10].join(", ")));
        }
        assert!(Node::parse(&text).is_err());
        // Few values, but each of them is long.
        let long = format!("a: &a {}\nb: [{}]\n", "x".repeat(1_000_000), vec!["*a"; 50].join(", "));
        assert!(Node::parse(&long).is_err());
    }

    #[test]
    fn many_small_aliases_and_comments_are_read() {
        let often = format!("a: &a {{x: y}}\nb: [{}]\n{}", vec!["*a"; 500].join(", "), "# a comment\n".repeat(100));
        assert!(Node::parse(&often).is_ok());
    }
}
