//! Removes the fields of a custom resource that its schema lacks.

use super::schema::Schema;
use crate::normalize::{Mismatch, Path, normalize_struct};
use crate::scalar::respell_numbers;
use crate::table::{Message, OBJECT_META};
use serde_json::{Map, Value};
use std::sync::LazyLock;

/// Stands in where a schema has no `items`.
static EMPTY: LazyLock<Schema> = LazyLock::new(Schema::default);

impl Schema {
    /// Prunes a whole object, and adds the paths of its unknown fields to `unknown`.
    pub(crate) fn prune_object(&self, object: &mut Value, unknown: &mut Vec<String>) -> Result<(), Mismatch> {
        if !object.is_object() {
            return Err(Path::Top.expected("an object"));
        }
        self.prune(object, false, &Path::Top, unknown)
    }

    /// `in_preserving_list` says that the value is an element of a list that preserves unknown fields.
    pub(crate) fn prune(
        &self,
        value: &mut Value,
        in_preserving_list: bool,
        path: &Path<'_>,
        unknown: &mut Vec<String>,
    ) -> Result<(), Mismatch> {
        let preserves = in_preserving_list || self.preserves_unknown;
        match value {
            Value::Object(fields) => self.prune_fields(fields, preserves, path, unknown)?,
            Value::Array(items) => {
                let schema = self.items.as_deref().unwrap_or(&EMPTY);
                for (index, item) in items.iter_mut().enumerate() {
                    schema.prune(item, preserves, &Path::Index(path, index), unknown)?;
                }
            }
            scalar => respell_numbers(scalar),
        }
        Ok(())
    }

    fn prune_fields(
        &self,
        fields: &mut Map<String, Value>,
        preserves: bool,
        path: &Path<'_>,
        unknown: &mut Vec<String>,
    ) -> Result<(), Mismatch> {
        let mut removed = Vec::new();
        for (name, value) in fields.iter_mut() {
            let path = Path::Field(path, name);
            match self.field(name) {
                _ if self.is_resource_field(name) => match name.as_str() {
                    _ if value.is_null() => removed.push(name.clone()),
                    "metadata" => normalize_struct(value, Message::named(OBJECT_META), &path, unknown)?,
                    _ if value.is_string() => {}
                    _ => return Err(path.expected("a string")),
                },
                // A null with a default stays until the default replaces it.
                Some(schema) if value.is_null() && !schema.is_nullable && schema.default.is_none() => {
                    removed.push(name.clone());
                }
                Some(schema) => schema.prune(value, false, &path, unknown)?,
                None if preserves => respell_numbers(value),
                None => {
                    path.report_unknown(unknown);
                    removed.push(name.clone());
                }
            }
        }
        for name in removed {
            fields.remove(&name);
        }
        Ok(())
    }
}
