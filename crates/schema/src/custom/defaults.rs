//! The defaults of definitions and of custom resources.

use super::schema::Schema;
use super::text;
use crate::normalize::Mismatch;
use serde_json::{Value, json};

/// How many bytes of JSON the defaults may add to one object. A list repeats the defaults of its elements.
const ADDED_BYTES_MAX: usize = 3 << 20;

/// Fills in the defaults of a normalized `CustomResourceDefinition`. A second call changes nothing.
pub fn fill_definition(definition: &mut Value) {
    let Some(spec) = definition.get_mut("spec").and_then(Value::as_object_mut) else { return };
    spec.entry("conversion").or_insert_with(|| json!({"strategy": "None"}));
    let Some(names) = spec.get_mut("names").and_then(Value::as_object_mut) else { return };
    if let Some(kind) = names.get("kind").map(text).filter(|kind| !kind.is_empty()).map(str::to_owned) {
        names.entry("singular").or_insert_with(|| kind.to_lowercase().into());
        names.entry("listKind").or_insert_with(|| format!("{kind}List").into());
    }
}

impl Schema {
    /// Fills in the defaults of absent fields, and of nulls that the schema does not allow.
    pub(crate) fn fill_defaults(&self, object: &mut Value) -> Result<(), Mismatch> {
        let mut bytes_left = ADDED_BYTES_MAX;
        self.fill(object, &mut bytes_left).ok_or_else(|| Mismatch {
            path: String::new(),
            message: format!("the defaults of the object have more than {ADDED_BYTES_MAX} bytes"),
        })
    }

    fn fill(&self, value: &mut Value, bytes_left: &mut usize) -> Option<()> {
        if value.is_null() && !self.is_nullable && self.default.is_some() {
            *value = self.copy_default(bytes_left)?;
        }
        match (value, &self.items) {
            (Value::Object(fields), _) => {
                for name in &self.defaulted {
                    if !fields.contains_key(name) {
                        *bytes_left = bytes_left.checked_sub(name.len() + r#""":,"#.len())?;
                        fields.insert(name.clone(), self.properties[name].copy_default(bytes_left)?);
                    }
                }
                fields
                    .iter_mut()
                    .try_for_each(|(name, value)| self.field(name).map_or(Some(()), |of| of.fill(value, bytes_left)))
            }
            (Value::Array(items), Some(schema)) => items.iter_mut().try_for_each(|item| schema.fill(item, bytes_left)),
            _ => Some(()),
        }
    }

    fn copy_default(&self, bytes_left: &mut usize) -> Option<Value> {
        let default = self.default.as_ref()?;
        *bytes_left = bytes_left.checked_sub(default.to_string().len())?;
        Some(default.clone())
    }
}
