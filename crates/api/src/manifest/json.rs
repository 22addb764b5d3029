//! JSON with the place of each value. YAML takes most JSON, but not a text with the character DEL, for example.

use std::fmt;
use std::iter::Peekable;
use std::str::Chars;

use schema::size::Position;
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};

use super::allowance::{Allowance, Size};
use super::node::{Node, Place, Value};

/// Reads one or several values, as `get --watch -o json` prints them. Returns nothing if the text is not JSON, or exceeds the
/// allowance.
pub(super) fn read(text: &str, allowance: &mut Allowance) -> Option<Vec<Node>> {
    if !text.trim_start().starts_with(['{', '[']) {
        return None;
    }
    let mut nodes = Vec::new();
    // The stream only finds the end of each value, because it takes no seed.
    let mut stream = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
    let mut start = 0;
    while let Some(value) = stream.next() {
        value.ok()?;
        let mut parser = serde_json::Deserializer::from_str(&text[start..]);
        nodes.push(Seed { allowance, position: Position::Element }.deserialize(&mut parser).ok()?);
        start = stream.byte_offset();
    }
    let mut places = Places { chars: text.chars().peekable(), next: Place { line: 1, column: 1 } };
    nodes.iter_mut().for_each(|node| places.assign(node));
    Some(nodes)
}

/// Reads one value, whose place is not known yet.
struct Seed<'a> {
    allowance: &'a mut Allowance,
    position: Position,
}

impl Seed<'_> {
    fn part(&mut self, position: Position) -> Seed<'_> {
        Seed { allowance: self.allowance, position }
    }

    fn take<E: Error>(&mut self, size: Size) -> Result<(), E> {
        self.allowance.take(size).map_err(E::custom)
    }

    fn scalar<E: Error>(mut self, value: Value) -> Result<Node, E> {
        let node = unplaced(value);
        self.take(node.size(self.position)).map(|()| node)
    }
}

fn unplaced(value: Value) -> Node {
    Node { value, place: Place::default() }
}

impl<'de> DeserializeSeed<'de> for Seed<'_> {
    type Value = Node;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Node, D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Seed<'_> {
    type Value = Node;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E: Error>(self) -> Result<Node, E> {
        self.scalar(Value::Null)
    }

    fn visit_bool<E: Error>(self, flag: bool) -> Result<Node, E> {
        self.scalar(Value::Bool(flag))
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<Node, E> {
        self.scalar(Value::Integer(number.into()))
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Node, E> {
        self.scalar(Value::Integer(number.into()))
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<Node, E> {
        self.scalar(Value::Float(number))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Node, E> {
        self.scalar(Value::Text(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<Node, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = list.next_element_seed(self.part(Position::Element))? {
            items.push(item);
        }
        items.shrink_to_fit();
        self.take(Size::VALUE).map(|()| unplaced(Value::List(items)))
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Node, A::Error> {
        let mut entries = Vec::new();
        while let Some(name) = map.next_key::<String>()? {
            self.take::<A::Error>(Size::text(&name))?;
            entries.push((unplaced(Value::Text(name)), map.next_value_seed(self.part(Position::Field))?));
        }
        entries.shrink_to_fit();
        let size = Size::values(self.position.map_values(entries.is_empty()));
        self.take(size).map(|()| unplaced(Value::Map(entries)))
    }
}

/// Finds where each value of a JSON text begins.
struct Places<'a> {
    chars: Peekable<Chars<'a>>,
    next: Place,
}

impl Places<'_> {
    fn assign(&mut self, node: &mut Node) {
        node.place = self.next_value();
        match &mut node.value {
            Value::List(items) => items.iter_mut().for_each(|item| self.assign(item)),
            Value::Map(entries) => entries.iter_mut().for_each(|(key, value)| {
                self.assign(key);
                self.assign(value);
            }),
            Value::Null | Value::Bool(_) | Value::Integer(_) | Value::Float(_) | Value::Text(_) => {}
        }
    }

    /// Goes to the next value, and past it if it is not a list or a map.
    fn next_value(&mut self) -> Place {
        loop {
            let place = self.next;
            match self.advance() {
                Some(char) if is_between_values(char) => {}
                Some('"') => {
                    while let Some(char) = self.advance().filter(|char| *char != '"') {
                        if char == '\\' {
                            self.advance();
                        }
                    }
                    return place;
                }
                Some('{' | '[') | None => return place,
                Some(_) => {
                    while self.chars.peek().is_some_and(|char| !is_between_values(*char)) {
                        self.advance();
                    }
                    return place;
                }
            }
        }
    }

    fn advance(&mut self) -> Option<char> {
        let char = self.chars.next()?;
        self.next = match char {
            '\n' => Place { line: self.next.line + 1, column: 1 },
            _ => Place { column: self.next.column + 1, ..self.next },
        };
        Some(char)
    }
}

const fn is_between_values(char: char) -> bool {
    matches!(char, ' ' | '\n' | '\r' | '\t' | ',' | ':' | ']' | '}')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Option<Vec<Node>> {
        super::read(text, &mut Allowance::default())
    }

    /// The places of all values, in the order of the text.
    fn places(node: &Node) -> Vec<(u64, u64)> {
        let inner = match &node.value {
            Value::List(items) => items.iter().flat_map(places).collect(),
            Value::Map(entries) => {
                entries.iter().flat_map(|(key, value)| [places(key), places(value)].concat()).collect()
            }
            _ => Vec::new(),
        };
        [vec![(node.place.line, node.place.column)], inner].concat()
    }

    #[test]
    fn values_have_the_same_places_as_in_yaml() {
        let text = "{\"a\\\"}\": [1, -2.5, {\"é\": null}],\n  \"b\": {},\"c\":\"x,\\\\\", \"d\": [[true]] }";
        let [json] = &read(text).unwrap()[..] else { panic!("one value") };
        assert_eq!(places(json), places(&Node::parse(text).unwrap()));
        assert_eq!(places(json)[..4], [(1, 1), (1, 2), (1, 10), (1, 11)]);
    }

    #[test]
    fn several_values_follow_each_other() {
        let nodes = read("  {\"a\": 1}\n{\"b\": 2}{}").unwrap();
        assert_eq!(nodes.iter().map(|node| places(node)[0]).collect::<Vec<_>>(), [(1, 3), (2, 1), (2, 9)]);
        assert!(read("{\"a\": 1} b: 2").is_none() && read("{a: 1}").is_none() && read("a: 1").is_none());
    }
}
