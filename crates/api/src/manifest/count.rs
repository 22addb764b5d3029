//! Counts the values of JSON without building them.

use std::fmt;

use schema::size::MAP_VALUES;
use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};

use super::allowance::Size;

/// Reads any value, and keeps only its size. Every map counts in full.
impl<'de> Deserialize<'de> for Size {
    fn deserialize<D: Deserializer<'de>>(parser: D) -> Result<Self, D::Error> {
        parser.deserialize_any(Counter)
    }
}

struct Counter;

macro_rules! one_value {
    ($($method:ident($($type:ty)?)),*) => {$(
        fn $method<E: Error>(self $(, _: $type)?) -> Result<Size, E> {
            Ok(Size::VALUE)
        }
    )*};
}

impl<'de> Visitor<'de> for Counter {
    type Value = Size;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    one_value!(visit_unit(), visit_bool(bool), visit_i64(i64), visit_u64(u64), visit_f64(f64));

    fn visit_str<E: Error>(self, text: &str) -> Result<Size, E> {
        Ok(Size::VALUE + Size::text(text))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Size, A::Error> {
        let mut size = Size::VALUE;
        while let Some(item) = list.next_element()? {
            size = size + item;
        }
        Ok(size)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Size, A::Error> {
        let mut size = Size::values(MAP_VALUES);
        while let Some((name, value)) = map.next_entry::<Size, Size>()? {
            size = size + name.beyond(Size::VALUE) + value;
        }
        Ok(size)
    }
}
