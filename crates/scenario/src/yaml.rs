//! YAML values that keep their original quoting. The type of a scalar such as `0644` or `no` depends on its field, so it must be
//! written back exactly as it was typed.

use std::collections::BTreeMap;

use serde_json::Value;
use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle, Tag};

use crate::Error;

const MERGE_KEY: &str = "<<";

pub type Fields = BTreeMap<String, Yaml>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Yaml {
    /// A scalar that is written without quotes, such as a number, a boolean or null.
    Bare(String),
    Text(String),
    List(Vec<Yaml>),
    Map(Fields),
}

impl Yaml {
    /// Parses a scenario, or a part of one. Alias expansion is not limited here, so call this only on text that the scenario
    /// parser has accepted.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let mut anchors = BTreeMap::<usize, Self>::new();
        // The lists and maps that have begun, each with its anchor and its values so far.
        let mut open: Vec<(usize, Vec<Self>)> = Vec::new();
        for event in Parser::new_from_str(text) {
            let (anchor, value) = match event.map_err(|error| error.to_string())?.0 {
                Event::Scalar { value, style, anchor_id, tag, .. } => {
                    (anchor_id, Self::scalar(&value, style, tag.as_deref()))
                }
                Event::Alias { anchor_id: anchor, .. } => {
                    (0, anchors.get(&anchor).ok_or("an alias is inside of its own anchor")?.clone())
                }
                Event::SequenceStart { anchor_id: anchor, .. } | Event::MappingStart { anchor_id: anchor, .. } => {
                    open.push((anchor, Vec::new()));
                    continue;
                }
                end @ (Event::SequenceEnd { .. } | Event::MappingEnd { .. }) => {
                    let (anchor, values) = open.pop().expect("invariant: each end has a beginning");
                    (
                        anchor,
                        if matches!(end, Event::SequenceEnd { .. }) { Self::List(values) } else { Self::map(values)? },
                    )
                }
                _ => continue,
            };
            if anchor != 0 {
                anchors.insert(anchor, value.clone());
            }
            let Some((_, values)) = open.last_mut() else { return Ok(value) };
            values.push(value);
        }
        Err("expected a value".into())
    }

    fn scalar(text: &str, style: ScalarStyle, tag: Option<&Tag>) -> Self {
        let is_plain = matches!(style, ScalarStyle::Plain { .. });
        let is_word = text.chars().all(|char| char.is_ascii_alphanumeric() || "+-._~<".contains(char));
        match tag {
            Some(tag) if !tag.is_yaml_core_schema_tag("str") => {
                Self::Bare(format!("{} {}", tag.original(), Value::from(text)))
            }
            None if is_plain && text.is_empty() => Value::Null.into(),
            None if is_plain && is_word && (text == MERGE_KEY || !is_read_as_text(text)) => Self::Bare(text.to_owned()),
            _ => Self::Text(text.to_owned()),
        }
    }

    /// Builds a map from alternating keys and values.
    fn map(values: Vec<Self>) -> Result<Self, Error> {
        let mut fields = Fields::new();
        let mut merged = Vec::new();
        let mut values = values.into_iter();
        while let Some((key, value)) = values.next().zip(values.next()) {
            let name = key.as_str().ok_or("expected the name of a field")?;
            if key == Self::Bare(MERGE_KEY.to_owned()) {
                merged.extend(if let Self::List(maps) = value { maps } else { vec![value] });
            } else if fields.insert(name.to_owned(), value).is_some() {
                return Err(format!("duplicate field {name:?}").into());
            }
        }
        for (name, value) in merged.into_iter().flat_map(Self::into_fields) {
            fields.entry(name).or_insert(value);
        }
        Ok(Self::Map(fields))
    }

    /// Returns the text of a scalar.
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Self::Bare(text) | Self::Text(text) => Some(text),
            Self::List(_) | Self::Map(_) => None,
        }
    }

    pub fn is_null(&self) -> bool {
        matches!(self, Self::Bare(text) if text == "~" || text.eq_ignore_ascii_case("null"))
    }

    /// Returns whether this is a map in which `field` is not null.
    pub fn has(&self, field: &str) -> bool {
        matches!(self, Self::Map(fields) if fields.get(field).is_some_and(|value| !value.is_null()))
    }

    /// Returns the items of a list. Empty for any other value.
    pub fn items(&self) -> &[Self] {
        if let Self::List(items) = self { items } else { &[] }
    }

    /// Returns the fields of a map. Empty for any other value.
    pub fn into_fields(self) -> Fields {
        if let Self::Map(fields) = self { fields } else { Fields::new() }
    }

    /// Applies the differences between `old` and `new`, and keeps the spelling of everything else.
    pub fn update(&mut self, old: &Value, new: &Value) {
        match (self, new) {
            _ if old == new => {}
            (Self::List(items), Value::Array(new)) if items.len() == new.len() => {
                items.iter_mut().enumerate().for_each(|(index, item)| item.update(&old[index], &new[index]));
            }
            (Self::Map(fields), Value::Object(new))
                if fields.len() == new.len() && fields.keys().all(|name| new.contains_key(name)) =>
            {
                fields.iter_mut().for_each(|(name, field)| field.update(&old[name], &new[name]));
            }
            (other, _) => *other = new.clone().into(),
        }
    }
}

impl From<String> for Yaml {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}

impl From<Value> for Yaml {
    fn from(value: Value) -> Self {
        match value {
            Value::String(text) => Self::Text(text),
            Value::Array(items) => Self::List(items.into_iter().map(Self::from).collect()),
            Value::Object(fields) => Self::Map(fields.into_iter().map(|(name, field)| (name, field.into())).collect()),
            Value::Null | Value::Bool(_) | Value::Number(_) => Self::Bare(value.to_string()),
        }
    }
}

/// Returns whether YAML reads this text without quotes as the same text.
pub(crate) fn is_plain(text: &str) -> bool {
    text.chars().all(|char| char.is_ascii_alphanumeric() || " -_/=.<>%+".contains(char))
        && text.starts_with(|char: char| char.is_ascii_alphanumeric())
        && is_read_as_text(text)
}

fn is_read_as_text(text: &str) -> bool {
    let list = format!("[{text}]");
    let is_same = |read: Value| read[0] == text;
    serde_saphyr::from_str(&list).is_ok_and(is_same)
        && api::manifest::settings::parse_as_kubectl(&list).is_ok_and(is_same)
}

/// Returns the comments in a part of a file, each on a line of its own.
pub(crate) fn comment_lines(text: &str, indent: &str) -> String {
    let line = |(event, _)| {
        if let Event::Comment { value: comment, .. } = event { Some(format!("{indent}#{comment}\n")) } else { None }
    };
    // Parsing may stop early, at an alias whose anchor is outside of `text`.
    Parser::new_from_str(text).map_while(Result::ok).filter_map(line).collect()
}
