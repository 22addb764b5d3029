//! The defaults of definitions and of custom resources.

use super::schema::Schema;
use super::text;
use crate::normalize::Mismatch;
use crate::size::{Budget, Excess, MAP_VALUES, Position};
use serde_json::{Value, json};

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
    /// Fills in the defaults of absent fields, and of nulls that the schema does not allow: all of them, or none if they are too large
    /// together. A list repeats the defaults of its elements.
    pub(crate) fn fill_defaults(&self, object: &mut Value) -> Result<(), Mismatch> {
        let mut added = Budget::default();
        self.count_defaults(object, &mut added).map_err(|excess| Mismatch {
            path: String::new(),
            message: format!("the defaults of the object have {excess}"),
        })?;
        if added.values() > 0 {
            self.fill(object);
        }
        Ok(())
    }

    /// Counts the values that [`Self::fill`] would add.
    fn count_defaults(&self, value: &Value, added: &mut Budget) -> Result<(), Excess> {
        match (value, &self.items) {
            (Value::Null, _) if !self.is_nullable => self.count_own_default(added),
            (Value::Object(fields), _) => {
                if fields.is_empty() && !self.defaulted.is_empty() {
                    added.add(MAP_VALUES - 1, 0)?;
                }
                for name in self.defaulted.iter().filter(|name| !fields.contains_key(*name)) {
                    added.add(0, name.len())?;
                    self.properties[name].count_own_default(added)?;
                }
                fields
                    .iter()
                    .try_for_each(|(name, value)| self.field(name).map_or(Ok(()), |of| of.count_defaults(value, added)))
            }
            (Value::Array(items), Some(schema)) => items.iter().try_for_each(|item| schema.count_defaults(item, added)),
            _ => Ok(()),
        }
    }

    fn count_own_default(&self, added: &mut Budget) -> Result<(), Excess> {
        let Some(default) = &self.default else { return Ok(()) };
        added.add_value(default, Position::Field)?;
        if default.is_null() { Ok(()) } else { self.count_defaults(default, added) }
    }

    fn fill(&self, value: &mut Value) {
        if let Some(default) = &self.default
            && value.is_null()
            && !self.is_nullable
        {
            value.clone_from(default);
        }
        match (value, &self.items) {
            (Value::Object(fields), _) => {
                for name in &self.defaulted {
                    if !fields.contains_key(name) {
                        fields.insert(name.clone(), self.properties[name].default.clone().unwrap_or_default());
                    }
                }
                for (name, value) in fields {
                    if let Some(schema) = self.field(name) {
                        schema.fill(value);
                    }
                }
            }
            (Value::Array(items), Some(schema)) => items.iter_mut().for_each(|item| schema.fill(item)),
            _ => {}
        }
    }
}
