//! The parts of a custom resource that a write can change, with and without the subresource `status`.

use super::definition::Version;
use serde_json::Value;

impl Version {
    /// Whether a write raises `metadata.generation`: it changes more than the metadata and the subresource `status`.
    #[must_use]
    pub fn is_new_generation(&self, object: &Value, former: &Value) -> bool {
        let counts = |name: &&String| *name != "metadata" && !(self.has_status && *name == "status");
        let names = [object, former].into_iter().filter_map(Value::as_object).flat_map(|fields| fields.keys());
        names.filter(counts).any(|name| object.get(name) != former.get(name))
    }
}

/// Undoes all changes in a write of the subresource `status`, except for those of `status` and `metadata.managedFields`.
pub fn keep_all_but_status(object: &mut Value, former: &Value) {
    let written = std::mem::replace(object, former.clone());
    copy_field(&written, object, "status");
    if let Some(metadata) = object.get_mut("metadata") {
        copy_field(&written["metadata"], metadata, "managedFields");
    }
}

fn copy_field(from: &Value, to: &mut Value, name: &str) {
    let Some(fields) = to.as_object_mut() else { return };
    match from.get(name) {
        Some(value) => fields.insert(name.to_owned(), value.clone()),
        None => fields.remove(name),
    };
}
