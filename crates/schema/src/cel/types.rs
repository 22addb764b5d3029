//! The types of expressions, and the types that schemas give to values.

use super::containers::unescape;
use serde_json::{Value, json};
use std::fmt;
use std::sync::{Arc, LazyLock};

/// The part of the metadata that every resource shows to rules.
static METADATA: LazyLock<Value> =
    LazyLock::new(|| json!({"type": "object", "properties": {"name": *TEXT, "generateName": *TEXT}}));
static TEXT: LazyLock<Value> = LazyLock::new(|| json!({"type": "string"}));

#[derive(Clone, Debug)]
pub(crate) enum Type<'a> {
    /// Known only when the expression runs.
    Dynamic,
    /// Not determined, as that of the elements of `[]`.
    Open,
    /// A type without parts, such as `int`. In a signature, `A` and `B` stand for any type.
    Simple(&'static str),
    List(Arc<Self>),
    Optional(Arc<Self>),
    Map(Arc<Self>, Arc<Self>),
    /// Each place in a schema is a type of its own.
    Object {
        schema: &'a Value,
        is_resource: bool,
    },
}

impl<'a> Type<'a> {
    pub(crate) const BOOL: Self = Self::Simple("bool");
    pub(crate) const STRING: Self = Self::Simple("string");
    pub(super) const INT: Self = Self::Simple("int");

    /// The type of the values of a schema. Rules cannot read a value that has none.
    pub(crate) fn of(schema: &'a Value) -> Option<Self> {
        if schema["x-kubernetes-int-or-string"] == true {
            return Some(Self::Dynamic);
        }
        let entries = &schema["additionalProperties"];
        Some(match schema["type"].as_str()? {
            "boolean" => Self::BOOL,
            "integer" => Self::INT,
            "number" => Self::Simple("double"),
            "string" => Self::name_for_format(&schema["format"]).map_or(Self::STRING, Self::Simple),
            "array" => Self::List(Self::of(&schema["items"])?.into()),
            _ if entries.is_object() => Self::map(Self::STRING, Self::of(entries)?),
            _ => Self::Object { schema, is_resource: schema["x-kubernetes-embedded-resource"] == true },
        })
    }

    /// The name of the type of a text with this format, unless it stays a string.
    pub(crate) fn name_for_format(format: &Value) -> Option<&'static str> {
        match format.as_str()? {
            "byte" => Some("bytes"),
            "duration" => Some("duration"),
            "date" | "date-time" => Some("timestamp"),
            _ => None,
        }
    }

    /// The type of a map. A key has no parts, so no expression can double the size of a type.
    pub(super) fn map(key: Self, value: Self) -> Self {
        let key = if key.depth() == 0 { key } else { Self::Dynamic };
        Self::Map(key.into(), value.into())
    }

    pub(crate) fn optional(self) -> Self {
        Self::Optional(self.into())
    }

    pub(super) fn depth(&self) -> usize {
        match self {
            Self::List(inner) | Self::Optional(inner) | Self::Map(_, inner) => 1 + inner.depth(),
            _ => 0,
        }
    }

    /// The type of `value.name`.
    pub(super) fn field(&self, name: &str) -> Option<Self> {
        match self {
            Self::Dynamic | Self::Open => Some(self.clone()),
            Self::Simple(_) | Self::List(_) => None,
            Self::Optional(inner) => inner.field(name).map(Self::optional),
            Self::Map(_, value) => Some(value.as_ref().clone()),
            Self::Object { schema, is_resource } => Self::of(property(schema, *is_resource, &unescape(name))),
        }
    }

    /// The type that covers both, if one can stand where the other does.
    pub(super) fn join(&self, other: &Self) -> Option<Self> {
        match (self, other) {
            (Self::Open, known) | (known, Self::Open) => Some(known.clone()),
            (Self::Dynamic, _) | (_, Self::Dynamic) => Some(Self::Dynamic),
            (Self::Simple("null"), known) | (known, Self::Simple("null")) => known.is_nullable().then(|| known.clone()),
            (Self::Simple(one), Self::Simple(other)) if one == other => Some(self.clone()),
            (Self::List(one), Self::List(other)) => Some(Self::List(one.join(other)?.into())),
            (Self::Optional(one), Self::Optional(other)) => one.join(other).map(Self::optional),
            (Self::Map(key, value), Self::Map(other_key, other_value)) => {
                Some(Self::map(key.join(other_key)?, value.join(other_value)?))
            }
            (Self::Object { schema: one, .. }, Self::Object { schema: other, .. }) => {
                std::ptr::eq(*one, *other).then(|| self.clone())
            }
            _ => None,
        }
    }

    fn is_nullable(&self) -> bool {
        !matches!(
            self,
            Self::List(_)
                | Self::Map(..)
                | Self::Simple("bool" | "int" | "uint" | "double" | "string" | "bytes" | "type")
        )
    }
}

/// The schema of a field as rules see it, or null.
pub(super) fn property<'a>(schema: &'a Value, is_resource: bool, name: &str) -> &'a Value {
    match name {
        "apiVersion" | "kind" if is_resource && !declares_identity(schema) => &TEXT,
        "metadata" if is_resource && !declares_identity(schema) => &METADATA,
        _ => &schema["properties"][name],
    }
}

/// Whether the schema of a resource declares its kind and its names. Only then does its own schema of the metadata count.
fn declares_identity(schema: &Value) -> bool {
    let paths = ["/apiVersion", "/kind", "/metadata/properties/name", "/metadata/properties/generateName"];
    paths.into_iter().all(|path| schema["properties"].pointer(path).is_some())
}

impl fmt::Display for Type<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Dynamic | Self::Open => formatter.write_str("dyn"),
            Self::Simple(name) => formatter.write_str(name),
            Self::List(inner) => write!(formatter, "list({inner})"),
            Self::Optional(inner) => write!(formatter, "optional({inner})"),
            Self::Map(key, value) => write!(formatter, "map({key}, {value})"),
            Self::Object { .. } => formatter.write_str("object"),
        }
    }
}
