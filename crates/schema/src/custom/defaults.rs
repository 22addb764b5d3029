//! The defaults of definitions and of custom resources.

use super::schema::Schema;
use super::text;
use crate::normalize::Mismatch;
use crate::size::{Budget, MAP_VALUES, Position, TEXT_BYTES_MAX, VALUES_MAX};
use serde_json::{Value, json};

/// How many values the defaults may add to one object. A list repeats the defaults of its elements.
const ADDED_VALUES_MAX: usize = VALUES_MAX / 2;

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
        self.fill(object, &mut Budget::default()).ok_or_else(|| Mismatch {
            path: String::new(),
            message: format!(
                "the defaults of the object have more than {ADDED_VALUES_MAX} values or {TEXT_BYTES_MAX} bytes of text"
            ),
        })
    }

    fn fill(&self, value: &mut Value, added: &mut Budget) -> Option<()> {
        if value.is_null() && !self.is_nullable && self.default.is_some() {
            *value = self.copy_default(added)?;
        }
        match (value, &self.items) {
            (Value::Object(fields), _) => {
                for name in &self.defaulted {
                    if !fields.contains_key(name) {
                        added.add(if fields.is_empty() { MAP_VALUES - 1 } else { 0 }, name.len()).ok()?;
                        fields.insert(name.clone(), self.properties[name].copy_default(added)?);
                    }
                }
                fields
                    .iter_mut()
                    .try_for_each(|(name, value)| self.field(name).map_or(Some(()), |of| of.fill(value, added)))
            }
            (Value::Array(items), Some(schema)) => items.iter_mut().try_for_each(|item| schema.fill(item, added)),
            _ => Some(()),
        }
    }

    fn copy_default(&self, added: &mut Budget) -> Option<Value> {
        let default = self.default.as_ref()?;
        added.add_value(default, Position::Field).ok()?;
        (added.values() <= ADDED_VALUES_MAX).then(|| default.clone())
    }
}
