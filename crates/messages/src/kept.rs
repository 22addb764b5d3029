//! Fields of Kubernetes that have no effect here. Messages carry them in `kept_fields`, and YAML and JSON in their own places.
//!
//! A path is relative to its message, with `/` between its parts. An element of a list is called by its name, or else by its index:
//! `containers/db/securityContext/seccompProfile`.

use std::collections::BTreeMap;

use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

use crate::v1;

/// The derived code of these messages is in functions of their own, which leave `kept_fields` out.
macro_rules! with_kept_fields {
    ($($message:ident $($flags:ident)?),*) => {$(
        impl Serialize for v1::$message {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                if self.kept_fields.is_empty() $(&& self.$flags.is_empty())? {
                    return Self::serialize(self, serializer);
                }
                let mut value = Self::serialize(self, serde_json::value::Serializer).map_err(S::Error::custom)?;
                put_back(&mut value, &self.kept_fields).map_err(S::Error::custom)?;
                $(self.$flags.iter().for_each(|flag| value[flag] = false.into());)?
                value.serialize(serializer)
            }
        }

        impl<'de> Deserialize<'de> for v1::$message {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                Self::deserialize(deserializer)
            }
        }
    )*};
}

with_kept_fields!(PodSpec disabled_flags, PersistentVolumeClaimSpec, PersistentVolumeSpec, StorageClass, ServiceSpec);

/// A field is left out if its element of a list is gone.
fn put_back(message: &mut Value, kept: &BTreeMap<String, String>) -> serde_json::Result<()> {
    for (path, json) in kept {
        let mut parts = path.split('/');
        let field = parts.next_back().unwrap_or_default();
        if let Some(Value::Object(parent)) = parts.try_fold(&mut *message, child) {
            parent.entry(field).or_insert(serde_json::from_str(json)?);
        }
    }
    Ok(())
}

fn child<'a>(parent: &'a mut Value, part: &str) -> Option<&'a mut Value> {
    match parent {
        Value::Object(fields) => Some(fields.entry(part).or_insert_with(|| Map::new().into())),
        Value::Array(items) => {
            let index = items.iter().position(|item| item["name"] == part).or_else(|| part.parse().ok())?;
            items.get_mut(index)
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}
