//! The structural schema of a custom resource.

use super::format::Format;
use super::pattern::{Pattern, Patterns};
use super::{elements, text, texts};
use crate::scalar::{int64, respell_numbers};
use serde_json::Value;
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

/// The schema of one value.
#[derive(Debug, Default)]
pub(crate) struct Schema {
    pub(crate) kind: Option<JsonType>,
    pub(crate) is_nullable: bool,
    pub(crate) is_int_or_string: bool,
    pub(crate) preserves_unknown: bool,
    /// Whether it is the root or an embedded resource, and so has `apiVersion`, `kind` and `metadata`.
    pub(crate) is_resource: bool,
    pub(crate) is_atomic_map: bool,
    pub(crate) list_type: ListType,
    pub(crate) properties: BTreeMap<String, Self>,
    /// The schema of the fields that `properties` lacks.
    pub(crate) additional: Option<Box<Self>>,
    pub(crate) items: Option<Box<Self>>,
    pub(crate) default: Option<Value>,
    /// The names of the properties that have a default.
    pub(super) defaulted: Vec<String>,
    /// Most schemas have no rules.
    pub(crate) rules: Option<Box<Rules>>,
}

/// The keywords that only restrict values.
#[derive(Debug)]
pub(crate) struct Rules {
    pub(crate) allowed: HashSet<Value>,
    /// The first of the allowed values, for messages.
    pub(crate) allowed_shown: Vec<String>,
    pub(crate) format: Option<Format>,
    /// The type in CEL that the format gives to a text.
    pub(crate) text_type: Option<&'static str>,
    pub(crate) pattern: Option<Arc<Pattern>>,
    pub(crate) minimum: Option<Bound>,
    pub(crate) maximum: Option<Bound>,
    pub(crate) multiple_of: Option<f64>,
    pub(crate) length: Count,
    pub(crate) items: Count,
    pub(crate) properties: Count,
    pub(crate) required: Vec<String>,
    pub(crate) forbids_additional: bool,
    pub(crate) all_of: Vec<Schema>,
    pub(crate) any_of: Vec<Schema>,
    pub(crate) one_of: Vec<Schema>,
    pub(crate) not: Option<Schema>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Bound {
    pub(crate) limit: f64,
    pub(crate) is_exclusive: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Count {
    pub(crate) least: usize,
    pub(crate) most: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JsonType {
    Array,
    Boolean,
    Integer,
    Number,
    Object,
    String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum ListType {
    #[default]
    Atomic,
    Set,
    /// These fields identify an element.
    Map(Arc<[String]>),
}

/// How many allowed values a message lists, and how many characters of each.
const SHOWN_MAX: usize = 64;
/// The keywords of [`Rules`].
const RULES: [&str; 18] = [
    "enum",
    "format",
    "pattern",
    "minimum",
    "maximum",
    "multipleOf",
    "minLength",
    "maxLength",
    "minItems",
    "maxItems",
    "minProperties",
    "maxProperties",
    "required",
    "additionalProperties",
    "allOf",
    "anyOf",
    "oneOf",
    "not",
];

impl JsonType {
    pub(crate) const ALL: [Self; 6] =
        [Self::Array, Self::Boolean, Self::Integer, Self::Number, Self::Object, Self::String];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Array => "array",
            Self::Boolean => "boolean",
            Self::Integer => "integer",
            Self::Number => "number",
            Self::Object => "object",
            Self::String => "string",
        }
    }

    pub(crate) fn accepts(self, value: &Value) -> bool {
        match self {
            Self::Array => value.is_array(),
            Self::Boolean => value.is_boolean(),
            Self::Integer => int64(value).is_some(),
            Self::Number => value.is_number(),
            Self::Object => value.is_object(),
            Self::String => value.is_string(),
        }
    }
}

impl Schema {
    /// Parses `openAPIV3Schema`. The error describes a pattern that does not compile.
    pub(crate) fn parse_root(source: &Value, patterns: &mut Patterns) -> Result<Self, String> {
        Ok(Self { is_resource: true, ..Self::parse(source, patterns)? })
    }

    fn parse(source: &Value, patterns: &mut Patterns) -> Result<Self, String> {
        let mut properties = BTreeMap::new();
        for (name, property) in source["properties"].as_object().into_iter().flatten() {
            properties.insert(name.clone(), Self::parse(property, patterns)?);
        }
        let mut inner = |keyword| source.get(keyword).map(|inner| Self::parse(inner, patterns).map(Box::new));
        let additional = inner("additionalProperties").transpose()?;
        let items = inner("items").transpose()?;
        let has_rules = RULES.iter().any(|keyword| source.get(keyword).is_some());
        let defaulted = properties.iter().filter(|(_, property)| property.default.is_some());
        Ok(Self {
            kind: JsonType::ALL.into_iter().find(|kind| source["type"] == kind.name()),
            // `additionalProperties: true` allows any value.
            is_nullable: source["nullable"] == true || source.is_boolean(),
            is_int_or_string: source["x-kubernetes-int-or-string"] == true,
            preserves_unknown: source["x-kubernetes-preserve-unknown-fields"] == true,
            is_resource: source["x-kubernetes-embedded-resource"] == true,
            is_atomic_map: source["x-kubernetes-map-type"] == "atomic",
            list_type: match text(&source["x-kubernetes-list-type"]) {
                "set" => ListType::Set,
                "map" => ListType::Map(texts(&source["x-kubernetes-list-map-keys"]).into()),
                _ => ListType::Atomic,
            },
            defaulted: defaulted.map(|(name, _)| name.clone()).collect(),
            properties,
            additional,
            items,
            default: source.get("default").cloned(),
            rules: has_rules.then(|| Rules::parse(source, patterns)).transpose()?,
        })
    }

    /// The schema of a property, or of an entry of a map.
    pub(crate) fn field(&self, name: &str) -> Option<&Self> {
        self.properties.get(name).or(self.additional.as_deref())
    }

    /// Whether this is a field that every resource has.
    pub(crate) fn is_resource_field(&self, name: &str) -> bool {
        self.is_resource && matches!(name, "apiVersion" | "kind" | "metadata")
    }

    /// The key of an element, if this is a list with keys. A missing field counts as its default.
    pub(crate) fn key_of(&self, element: &Value) -> Option<BTreeMap<&str, Value>> {
        let ListType::Map(names) = &self.list_type else { return None };
        let default = |name: &str| self.items.as_ref()?.properties.get(name)?.default.as_ref();
        let parts = names.iter().filter_map(|name| {
            let mut part = element.get(name).or_else(|| default(name))?.clone();
            respell_numbers(&mut part);
            Some((name.as_str(), part))
        });
        Some(parts.collect())
    }
}

impl Rules {
    fn parse(source: &Value, patterns: &mut Patterns) -> Result<Box<Self>, String> {
        let pattern = source["pattern"].as_str().map(|pattern| patterns.compile(pattern)).transpose()?;
        let not = source.get("not").map(|not| Schema::parse(not, patterns)).transpose()?;
        let mut branches = |keyword: &str| -> Result<Vec<Schema>, String> {
            elements(&source[keyword]).map(|branch| Schema::parse(branch, patterns)).collect()
        };
        let bound = |limit: &str, exclusive: &str| {
            source[limit].as_f64().map(|limit| Bound { limit, is_exclusive: source[exclusive] == true })
        };
        let size = |keyword: &str| source[keyword].as_i64().map(|size| usize::try_from(size).unwrap_or(0));
        let count = |least, most| Count { least: size(least).unwrap_or(0), most: size(most).unwrap_or(usize::MAX) };
        let shown = |value: &Value| {
            value.as_str().map_or_else(|| value.to_string(), str::to_owned).chars().take(SHOWN_MAX).collect()
        };
        Ok(Box::new(Self {
            allowed: elements(&source["enum"]).cloned().collect(),
            allowed_shown: elements(&source["enum"]).take(SHOWN_MAX).map(shown).collect(),
            format: Format::find(text(&source["format"])),
            text_type: crate::cel::Type::name_for_format(&source["format"]),
            pattern,
            minimum: bound("minimum", "exclusiveMinimum"),
            maximum: bound("maximum", "exclusiveMaximum"),
            multiple_of: source["multipleOf"].as_f64(),
            length: count("minLength", "maxLength"),
            items: count("minItems", "maxItems"),
            properties: count("minProperties", "maxProperties"),
            required: texts(&source["required"]),
            forbids_additional: source["additionalProperties"] == false,
            all_of: branches("allOf")?,
            any_of: branches("anyOf")?,
            one_of: branches("oneOf")?,
            not,
        }))
    }
}
