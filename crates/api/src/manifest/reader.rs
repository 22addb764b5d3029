//! Reads an object from a tree and notes everything that is wrong on the way, instead of stopping at the first mistake.
//!
//! It writes the messages about unknown fields and wrong types. The conversions check the values.

use std::cell::RefCell;
use std::collections::BTreeSet;

use serde::de::value::{Error, StringDeserializer};
use serde::de::{DeserializeSeed, Deserializer, Error as _, IntoDeserializer, MapAccess, SeqAccess, Visitor};
use serde::forward_to_deserialize_any;

use super::default::is_harmless;
use super::known::{closest, has_field_elsewhere};
use super::node::{Node, Place, Value};
use super::treatments::{Treatment, treatment};
use super::value::to_json;
use super::{ERRORS_MAX, NAME_BYTES_MAX};
use crate::text::shown;

/// The refusal of an object that has a `generateName` and no name.
pub(super) const ONLY_A_PREFIX: &str =
    "`generateName` is not supported here: give the object a name, or use kubectl create";

/// Something wrong at a place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Finding {
    pub(super) place: Place,
    pub(super) path: String,
    pub(super) message: String,
    pub(super) hint: Option<String>,
}

impl Finding {
    /// One that concerns no particular field.
    pub(super) const fn at(place: Place, message: String) -> Self {
        Self { place, path: String::new(), message, hint: None }
    }
}

/// A field that is stored as JSON.
#[derive(Debug)]
pub(super) struct Kept {
    /// From the top of the object.
    pub(super) path: String,
    pub(super) json: String,
    pub(super) place: Place,
    /// `None` if it has an effect.
    pub(super) warning: Option<String>,
}

/// The errors found so far.
#[derive(Debug, Default)]
pub(super) struct Notes {
    pub(super) findings: RefCell<Vec<Finding>>,
    /// Where every field stands.
    pub(super) places: RefCell<Vec<(String, Place)>>,
    pub(super) kept: RefCell<Vec<Kept>>,
    /// The parts of that path for the value that is being read.
    trail: RefCell<Vec<String>>,
}

impl Notes {
    /// A value that does not come from a text has no place.
    fn note_place(&self, path: &str, place: Place) {
        if place != Place::default() {
            self.places.borrow_mut().push((path.to_owned(), place));
        }
    }

    /// Reads a part of a list or of a map.
    fn within<T>(&self, part: String, read: impl FnOnce() -> T) -> T {
        self.trail.borrow_mut().push(part);
        let value = read();
        self.trail.borrow_mut().pop();
        value
    }
}

/// Reads one value.
pub(super) struct Reader<'a> {
    node: &'a Node,
    path: String,
    notes: &'a Notes,
}

impl<'a> Reader<'a> {
    pub(super) const fn new(node: &'a Node, path: String, notes: &'a Notes) -> Self {
        Self { node, path, notes }
    }

    fn note(&self, place: Place, path: String, message: String, hint: Option<String>) {
        let mut findings = self.notes.findings.borrow_mut();
        if findings.len() < ERRORS_MAX {
            findings.push(Finding { place, path, message, hint });
        }
    }

    fn note_wrong_type(&self, wanted: &str) {
        // The value may be that of a Secret.
        let is_data = self.path.split(['.', '[']).any(|field| ["data", "stringData"].contains(&field));
        let found = if is_data { self.node.type_name().to_owned() } else { self.node.describe() };
        let message = format!("{} must be {wanted}, not {found}", field_of(&self.path));
        let hint = match (&self.node.value, wanted) {
            (Value::Integer(_) | Value::Float(_), "a string") => Some("write it in quotes".to_owned()),
            (Value::Bool(_), "a string") => Some(super::QUOTING_HINT.to_owned()),
            (Value::Text(text), "a number") if text.parse::<i64>().is_ok() => {
                Some(format!("write it without quotes: {text}"))
            }
            _ => None,
        };
        self.note(self.node.place, self.path.clone(), message, hint);
    }

    fn keep(&self, entry: &Entry<'_>, reason: Option<&str>) {
        let json = to_json(entry.value, &mut self.notes.findings.borrow_mut()).to_string();
        let path = self.notes.within(entry.name.clone(), || self.notes.trail.borrow().join("/"));
        let warning = reason.map(|reason| format!("`{}` is kept, and has no effect: {reason}", entry.name));
        self.notes.kept.borrow_mut().push(Kept { path, json, place: entry.key.place, warning });
    }

    fn note_unknown_field(&self, entry: &Entry<'_>, message: &str, fields: &[&'static str]) {
        let Entry { key, name, path, value } = entry;
        let text = if has_field_elsewhere(message, name) {
            match treatment(message, name, value) {
                Some(Treatment::Keep(reason) | Treatment::MayStop(reason)) => return self.keep(entry, Some(reason)),
                Some(Treatment::Follow) => return self.keep(entry, None),
                Some(Treatment::Refuse(reason)) => format!("`{name}` is not supported here: {reason}"),
                Some(Treatment::Acts | Treatment::Within) | None => {
                    format!("`{name}` is known to Kubernetes, not supported here")
                }
            }
        } else if name.contains(super::mend::is_blank_of_web_pages) {
            super::syntax::NO_BREAK_SPACE.to_owned()
        } else {
            match closest(name, fields.iter().copied()) {
                Some(meant) => format!("unknown field `{}`, did you mean `{meant}`?", shown(name)),
                None => format!("unknown field `{}`", shown(name)),
            }
        };
        self.note(key.place, path.clone(), text, None);
    }

    /// An integer within bounds, or 0 with a note.
    fn integer(&self, min: i128, max: i128) -> i128 {
        let number = match self.node.value {
            Value::Integer(number) => number,
            // Templates print a large number with an exponent.
            Value::Float(number) if number.fract() == 0.0 => number as i128,
            Value::Float(_) => {
                self.note_wrong_type("a whole number");
                return 0;
            }
            _ => {
                self.note_wrong_type("a number");
                return 0;
            }
        };
        if (min..=max).contains(&number) {
            return number;
        }
        let message = format!("{} must be between {min} and {max}, not {number}", field_of(&self.path));
        self.note(self.node.place, self.path.clone(), message, None);
        0
    }

    /// The entries of a map; with a note if it is none.
    fn entries(&self) -> &'a [(Node, Node)] {
        match &self.node.value {
            Value::Map(entries) => entries,
            Value::Null => &[],
            _ => {
                self.note_wrong_type("a map");
                &[]
            }
        }
    }

    /// The entries whose key is not a repetition, each with its name and path.
    fn distinct_entries(&self) -> Vec<Entry<'a>> {
        let mut seen = BTreeSet::new();
        let mut distinct = Vec::new();
        for (key, value) in self.entries() {
            let name = key.as_key();
            let path = child_path(&self.path, &name);
            if seen.insert(name.clone()) {
                // The position of a value with several parts is that of its key, because its first part is only one of
                // them.
                let place = if value.has_parts() { key.place } else { value.place };
                self.notes.note_place(&path, place);
                distinct.push(Entry { key, name, path, value });
            } else {
                self.note(key.place, path, format!("duplicate field `{}`", shown(&name)), None);
            }
        }
        distinct
    }
}

struct Entry<'a> {
    key: &'a Node,
    name: String,
    path: String,
    value: &'a Node,
}

/// `spec.replicas`, or `metadata.labels["app.kubernetes.io/name"]` where the name has dots of its own.
pub(super) fn child_path(path: &str, name: &str) -> String {
    match (path.is_empty(), name.contains(['.', '/'])) {
        (_, true) => format!("{path}[{name:?}]"),
        (true, false) => name.to_owned(),
        (false, false) => format!("{path}.{name}"),
    }
}

/// The last part of a path, for messages.
fn field_of(path: &str) -> String {
    let key = path.strip_suffix("\"]").and_then(|path| path.rsplit_once("[\"")).map(|(_, key)| key);
    match key.or_else(|| path.rsplit('.').next()) {
        Some("") | None => "the document".to_owned(),
        Some(field) => format!("`{}`", shown(field)),
    }
}

macro_rules! integers {
    ($($method:ident $type:ty, $visit:ident;)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            let number = self.integer(<$type>::MIN.into(), <$type>::MAX.into());
            visitor.$visit(<$type>::try_from(number).map_err(Error::custom)?)
        }
    )*};
}

impl<'de> Deserializer<'de> for Reader<'_> {
    type Error = Error;

    integers! {
        deserialize_i32 i32, visit_i32;
        deserialize_i64 i64, visit_i64;
        deserialize_u32 u32, visit_u32;
        deserialize_u64 u64, visit_u64;
    }

    /// A number or a string: the only fields that take several types.
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match &self.node.value {
            Value::Text(text) => visitor.visit_str(text),
            Value::Float(number) => visitor.visit_f64(*number),
            Value::Integer(number) => match i64::try_from(*number) {
                Ok(number) => visitor.visit_i64(number),
                Err(_) => visitor.visit_str(&number.to_string()),
            },
            Value::Null | Value::Bool(_) | Value::List(_) | Value::Map(_) => {
                self.note_wrong_type("a string or a number");
                visitor.visit_str("")
            }
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if let Value::Bool(flag) = self.node.value {
            return visitor.visit_bool(flag);
        }
        self.note_wrong_type("true or false");
        visitor.visit_bool(false)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match &self.node.value {
            Value::Text(text) => visitor.visit_str(text),
            Value::Null => visitor.visit_str(""),
            _ => {
                self.note_wrong_type("a string");
                visitor.visit_str("")
            }
        }
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_str(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.node.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let items: &[Node] = match &self.node.value {
            Value::List(items) => items,
            Value::Null => &[],
            _ => {
                self.note_wrong_type("a list");
                &[]
            }
        };
        visitor.visit_seq(Items { items: items.iter().enumerate(), path: self.path, notes: self.notes })
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let entries = self.distinct_entries();
        visitor.visit_map(Entries { entries: entries.into_iter(), value: None, notes: self.notes })
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let mut entries = self.distinct_entries();
        // Only the Kubernetes API generates names. A pod template needs no name.
        let lacks_name = name == "ObjectMeta"
            && !self.path.ends_with("template.metadata")
            && self.node.text("name").is_none_or(str::is_empty);
        if let Some(prefix) =
            entries.iter().find(|entry| lacks_name && entry.name == "generateName" && !entry.value.is_empty())
        {
            self.note(prefix.key.place, prefix.path.clone(), ONLY_A_PREFIX.to_owned(), None);
        }
        // As in Kubernetes, the name of an account overrides its deprecated alias.
        let account = self.node.text("serviceAccountName").filter(|account| name == "PodSpec" && !account.is_empty());
        if account.is_some() && account != self.node.text("serviceAccount") {
            entries.retain(|entry| entry.name != "serviceAccount");
        }
        entries.retain(|entry| {
            let is_known = fields.contains(&entry.name.as_str());
            if !is_known && !is_harmless(name, &entry.name, entry.value) {
                self.note_unknown_field(entry, name, fields);
            }
            // As in Kubernetes, a field without a value is an absent field.
            is_known && !entry.value.is_null()
        });
        visitor.visit_map(Entries { entries: entries.into_iter(), value: None, notes: self.notes })
    }

    forward_to_deserialize_any! {
        i8 i16 i128 u8 u16 u128 f32 f64 char bytes byte_buf unit unit_struct newtype_struct tuple tuple_struct enum
        identifier ignored_any
    }
}

struct Items<'a> {
    items: std::iter::Enumerate<std::slice::Iter<'a, Node>>,
    path: String,
    notes: &'a Notes,
}

impl<'de> SeqAccess<'de> for Items<'_> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Error> {
        // The object is refused anyway, and each further element would take the memory of a message.
        if self.notes.findings.borrow().len() >= ERRORS_MAX {
            return Ok(None);
        }
        let Some((index, node)) = self.items.next() else { return Ok(None) };
        let path = format!("{}[{index}]", self.path);
        self.notes.note_place(&path, node.place);
        let name = node.text("name").filter(|name| (1..=NAME_BYTES_MAX).contains(&name.len()));
        let part = name.map_or_else(|| index.to_string(), str::to_owned);
        self.notes.within(part, || seed.deserialize(Reader::new(node, path, self.notes)).map(Some))
    }
}

struct Entries<'a> {
    entries: std::vec::IntoIter<Entry<'a>>,
    value: Option<(String, String, &'a Node)>,
    notes: &'a Notes,
}

impl<'de> MapAccess<'de> for Entries<'_> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Error> {
        let Some(entry) = self.entries.next() else { return Ok(None) };
        self.value = Some((entry.name.clone(), entry.path, entry.value));
        let key: StringDeserializer<Error> = entry.name.into_deserializer();
        seed.deserialize(key).map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Error> {
        let (name, path, node) =
            self.value.take().ok_or_else(|| Error::custom("a value was asked for before its key"))?;
        self.notes.within(name, || seed.deserialize(Reader::new(node, path, self.notes)))
    }
}
