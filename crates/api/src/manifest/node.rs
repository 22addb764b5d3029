//! YAML as a tree in which every value has its position.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_saphyr::budget::BudgetBreach;
use serde_saphyr::options::DuplicateKeyPolicy;
use serde_saphyr::{Location, Options, Spanned};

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
    /// In the order of the file, duplicates included.
    Map(Vec<(Node, Node)>),
}

impl Node {
    /// Reads one document.
    pub(super) fn parse(text: &str) -> Result<Self, serde_saphyr::Error> {
        with_enough_stack(|depth_max| serde_saphyr::from_str_with_options(text, options(text.len(), depth_max)))
    }

    /// Reads the text of this document again as kubectl does, if that can give other values: in YAML 1.1, `no` without quotes is a
    /// boolean, and `1_000` is a number.
    pub(super) fn parse_as_kubectl(&self, text: &str) -> Option<Self> {
        if !self.may_differ_for_kubectl() {
            return None;
        }
        let parsed = with_enough_stack(|depth_max| {
            let mut options = options(text.len(), depth_max);
            options.strict_booleans = false;
            options.underscored_numbers_as_strings = false;
            serde_saphyr::from_str_with_options(text, options)
        });
        // This fails for JSON, which has no text without quotes, and for a text that had to be mended, which kubectl refuses.
        parsed.ok()
    }

    fn may_differ_for_kubectl(&self) -> bool {
        match &self.value {
            Value::Text(text) => {
                ["y", "yes", "on", "n", "no", "off"].iter().any(|word| text.eq_ignore_ascii_case(word))
                    || (text.contains('_') && text.starts_with(|first| matches!(first, '0'..='9' | '+' | '-')))
            }
            Value::List(items) => items.iter().any(Self::may_differ_for_kubectl),
            Value::Map(entries) => entries.iter().any(|(_, value)| value.may_differ_for_kubectl()),
            Value::Null | Value::Bool(_) | Value::Integer(_) | Value::Float(_) => false,
        }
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

    /// The key of an entry, as text; empty if it can be none.
    pub(super) fn as_key(&self) -> String {
        match &self.value {
            Value::Text(text) => text.clone(),
            Value::Integer(number) => number.to_string(),
            Value::Bool(flag) => flag.to_string(),
            Value::Float(number) => number.to_string(),
            Value::Null | Value::List(_) | Value::Map(_) => String::new(),
        }
    }

    /// Why it cannot be the key of an entry, if it cannot.
    pub(super) fn refuse_as_key(&self) -> Option<String> {
        let is_refused = self.is_null() || self.has_parts();
        is_refused.then(|| format!("the name of a field must be a string, not {}", self.describe()))
    }

    /// The entry of a map: the key's node and the value's.
    pub(super) fn entry(&self, key: &str) -> Option<(&Self, &Self)> {
        let Value::Map(entries) = &self.value else { return None };
        entries.iter().find(|(name, _)| name.as_key() == key).map(|(name, value)| (name, value))
    }

    /// An element of the list `items` of a map.
    pub(super) fn item(&self, index: usize) -> Option<&Self> {
        let Value::List(items) = &self.entry("items")?.1.value else { return None };
        items.get(index)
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

    /// The type of the value, for messages.
    pub(super) fn describe(&self) -> String {
        match &self.value {
            Value::Null => "nothing".to_owned(),
            Value::Bool(flag) => format!("the boolean {flag}"),
            Value::Integer(number) => format!("the number {number}"),
            Value::Float(number) => format!("the number {number}"),
            Value::Text(text) => format!("the string {}", quoted(text)),
            Value::List(_) => "a list".to_owned(),
            Value::Map(_) => "a map".to_owned(),
        }
    }
}

/// How deeply values can be nested. The definitions of custom resources of operators have up to 40 levels.
pub(super) const DEPTH_MAX: usize = schema::size::DEPTH_MAX;
/// A level takes up to 32 KiB of the stack. So many fit into that of any thread; a deeper document gets a thread of its own.
const DEPTH_USUAL: usize = 32;
const DEEP_STACK_BYTES: usize = 8 << 20;
/// How many values can come from aliases.
const ALIASED_VALUES_MAX: usize = 50_000;
/// How much text can come from aliases.
const ALIASED_BYTES_MAX: usize = 16 << 20;

/// Calls a parser with the most levels that it may read.
pub(super) fn with_enough_stack<T: Send>(
    parse: impl Fn(usize) -> Result<T, serde_saphyr::Error> + Sync,
) -> Result<T, serde_saphyr::Error> {
    match parse(DEPTH_USUAL) {
        Err(error) if is_too_deep(&error) => std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().stack_size(DEEP_STACK_BYTES);
            let parsing = thread.spawn_scoped(scope, || parse(DEPTH_MAX)).map_err(Error::custom);
            parsing.and_then(|parsing| parsing.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
        }),
        parsed => parsed,
    }
}

/// An error without the aliases through which it has occurred.
pub(super) fn cause(error: &serde_saphyr::Error) -> &serde_saphyr::Error {
    match error.without_snippet() {
        serde_saphyr::Error::AliasError { error, .. } => cause(error),
        error => error,
    }
}

pub(super) fn is_too_deep(error: &serde_saphyr::Error) -> bool {
    matches!(cause(error), serde_saphyr::Error::Budget { breach: BudgetBreach::Depth { .. }, .. })
}

/// `yes` and `no` are words, `0644` is octal, and a doubled key is for the reader to see.
pub(super) fn dialect() -> Options {
    serde_saphyr::options! {
        strict_booleans: true,
        legacy_octal_numbers: true,
        underscored_numbers_as_strings: true,
        duplicate_keys: DuplicateKeyPolicy::PassThrough,
        emit_comments: false,
        with_snippet: false,
    }
}

/// Written values need no limit, because the text has one. Aliases do, because each can repeat much text.
fn options(text_len: usize, depth_max: usize) -> Options {
    let mut options = dialect();
    options.alias_limits = serde_saphyr::alias_limits! { max_total_replayed_events: ALIASED_VALUES_MAX };
    options.budget = serde_saphyr::budget! {
        max_depth: depth_max,
        max_nodes: usize::MAX,
        max_events: usize::MAX,
        max_merge_keys: usize::MAX,
        // An escape such as \L is shorter than the character that it stands for.
        max_total_scalar_bytes: 2 * text_len + ALIASED_BYTES_MAX,
        enforce_alias_anchor_ratio: false,
    };
    options
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let spanned = Spanned::<Value>::deserialize(deserializer)?;
        Ok(Self { value: spanned.value, place: spanned.referenced.into() })
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ValueVisitor::<Node>::new())
    }
}

/// Reads a value whose parts are read as `T`.
pub(super) struct ValueVisitor<T>(PhantomData<T>);

impl<T> ValueVisitor<T> {
    pub(super) const fn new() -> Self {
        Self(PhantomData)
    }
}

impl<'de, T: Deserialize<'de> + Into<Node>> Visitor<'de> for ValueVisitor<T> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E: Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_none<E: Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        Value::deserialize(deserializer)
    }

    fn visit_bool<E: Error>(self, flag: bool) -> Result<Value, E> {
        Ok(Value::Bool(flag))
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<Value, E> {
        Ok(Value::Integer(number.into()))
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Value, E> {
        Ok(Value::Integer(number.into()))
    }

    fn visit_i128<E: Error>(self, number: i128) -> Result<Value, E> {
        Ok(Value::Integer(number))
    }

    fn visit_u128<E: Error>(self, number: u128) -> Result<Value, E> {
        Ok(i128::try_from(number).map_or_else(|_| Value::Text(number.to_string()), Value::Integer))
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<Value, E> {
        Ok(Value::Float(number))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Value, E> {
        Ok(Value::Text(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Value, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = seq.next_element::<T>()? {
            items.push(item.into());
        }
        Ok(Value::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Value, A::Error> {
        let mut entries = Vec::new();
        while let Some((key, value)) = map.next_entry::<T, T>()? {
            entries.push((key.into(), value.into()));
        }
        Ok(Value::Map(entries))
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
        let node = Node::parse("a:\n  b: 1\n  c:\n  - x\n  - {y: z}\n").unwrap();
        let (key, value) = node.entry("a").unwrap();
        assert_eq!((key.place, value.place), (Place { line: 1, column: 1 }, Place { line: 2, column: 3 }));
        assert_eq!(at(&node, &["a", "b"]).place, Place { line: 2, column: 6 });
        let Value::List(items) = &at(&node, &["a", "c"]).value else { panic!("a list") };
        assert_eq!(items[1].entry("y").unwrap().1.place, Place { line: 5, column: 9 });
    }

    #[test]
    fn scalars_are_what_kubernetes_reads() {
        let table = [
            ("yes", "the string \"yes\""),
            ("true", "the boolean true"),
            ("0644", "the number 420"),
            ("5", "the number 5"),
            ("-5", "the number -5"),
            ("1.5", "the number 1.5"),
            ("\"5\"", "the string \"5\""),
            ("1_000", "the string \"1_000\""),
            ("1Gi", "the string \"1Gi\""),
            ("~", "nothing"),
            ("", "nothing"),
            ("2024-05-01T12:00:00Z", "the string \"2024-05-01T12:00:00Z\""),
        ];
        for (text, described) in table {
            let node = Node::parse(&format!("a: {text}\n")).unwrap();
            assert_eq!(at(&node, &["a"]).describe(), described, "{text}");
        }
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

    /// The library's own limits are below the needs of users.
    #[test]
    fn only_aliases_make_a_document_too_large() {
        let often = format!("a: &a {{x: y}}\nb: [{}]\n{}", vec!["*a"; 500].join(", "), "# a comment\n".repeat(100));
        assert!(Node::parse(&often).is_ok());
        let budget = options(1 << 30, DEPTH_MAX).budget.unwrap();
        assert!(1 << 30 < budget.max_nodes.min(budget.max_events).min(budget.max_total_scalar_bytes));
    }
}
