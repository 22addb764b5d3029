//! Decodes objects as a client of Kubernetes does: unknown fields are skipped, and a field with the value null counts as absent.

use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{DeserializeOwned, Deserializer, IntoDeserializer, Visitor};
use serde_json::{Error, Value};

/// Decodes an object, even if its type rejects unknown fields in a manifest.
pub fn decode<T: DeserializeOwned>(object: &Value) -> Result<T, Error> {
    T::deserialize(Lenient(object))
}

pub(crate) struct Lenient<'a>(pub(crate) &'a Value);

impl<'de> Lenient<'de> {
    fn visit<V: Visitor<'de>>(self, is_known: impl Fn(&str) -> bool, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Object(fields) => {
                let known = fields.iter().filter(|(name, value)| !value.is_null() && is_known(name));
                let known: Vec<_> = known.map(|(name, value)| (name.as_str(), Self(value))).collect();
                visitor.visit_map(MapDeserializer::new(known.into_iter()))
            }
            Value::Array(items) => visitor.visit_seq(SeqDeserializer::new(items.iter().map(Self))),
            scalar => scalar.deserialize_any(visitor),
        }
    }
}

impl<'de> IntoDeserializer<'de, Error> for Lenient<'de> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de> Deserializer<'de> for Lenient<'de> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.visit(|_| true, visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.visit(|name| fields.contains(&name), visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.0.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.0.deserialize_enum(name, variants, visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit unit_struct newtype_struct seq tuple
        tuple_struct map identifier ignored_any
    }
}
