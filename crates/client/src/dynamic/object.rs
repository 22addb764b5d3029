//! An object of any kind.

use std::sync::Arc;

use messages::v1;
use serde::de::DeserializeOwned;
use serde::{Serialize, Serializer};
use serde_json::Value;

use crate::error::Error;

/// An object in the JSON of the Kubernetes API. To change it, take [its JSON](Self::into_json), and make a new one `from` that.
#[derive(Clone, Debug, PartialEq)]
pub struct DynamicObject {
    json: Value,
    metadata: Box<v1::ObjectMeta>,
    columns: Arc<[v1::TableColumn]>,
    cells: Vec<String>,
}

impl DynamicObject {
    pub(super) fn from_wire(object: Option<v1::JsonObject>, columns: &Arc<[v1::TableColumn]>) -> Result<Self, Error> {
        let v1::JsonObject { json, cells } = object.ok_or(Error::NoObject)?;
        let json: Value = serde_json::from_str(&json).map_err(|error| Error::Json(error.to_string()))?;
        Ok(Self { columns: Arc::clone(columns), cells, ..json.into() })
    }

    /// The whole object.
    #[must_use]
    pub const fn json(&self) -> &Value {
        &self.json
    }

    /// The whole object.
    #[must_use]
    pub fn into_json(self) -> Value {
        self.json
    }

    /// Such as "apps/v1".
    #[must_use]
    pub fn api_version(&self) -> &str {
        self.json["apiVersion"].as_str().unwrap_or_default()
    }

    /// Such as "Deployment".
    #[must_use]
    pub fn kind(&self) -> &str {
        self.json["kind"].as_str().unwrap_or_default()
    }

    /// The metadata that the messages of the other kinds have, too.
    #[must_use]
    pub const fn metadata(&self) -> &v1::ObjectMeta {
        &self.metadata
    }

    /// Its name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.metadata.name
    }

    /// Its namespace; empty if it states none.
    #[must_use]
    pub fn namespace(&self) -> &str {
        &self.metadata.namespace
    }

    /// The revision of its last change, if it was read from a cluster.
    #[must_use]
    pub fn revision(&self) -> Option<u64> {
        self.metadata.resource_version.parse().ok()
    }

    /// Its row in the table of `kubectl get`, if that was asked for.
    pub fn cells(&self) -> impl Iterator<Item = (&v1::TableColumn, &str)> {
        self.columns.iter().zip(self.cells.iter().map(String::as_str))
    }

    /// The same object without `metadata.managedFields`, which kubectl does not print either.
    #[must_use]
    pub fn without_managed_fields(mut self) -> Self {
        if let Some(Value::Object(metadata)) = self.json.get_mut("metadata") {
            metadata.remove("managedFields");
        }
        self
    }
}

/// Nothing is checked. A field of the wrong type is empty in [`DynamicObject::metadata`], and a server refuses it.
impl From<Value> for DynamicObject {
    fn from(json: Value) -> Self {
        fn field<T: DeserializeOwned + Default>(metadata: &Value, name: &str) -> T {
            T::deserialize(&metadata[name]).unwrap_or_default()
        }
        let given = &json["metadata"];
        let metadata = Box::new(v1::ObjectMeta {
            name: field(given, "name"),
            namespace: field(given, "namespace"),
            uid: field(given, "uid"),
            generation: field(given, "generation"),
            resource_version: field(given, "resourceVersion"),
            creation_timestamp: field(given, "creationTimestamp"),
            labels: field(given, "labels"),
            annotations: field(given, "annotations"),
            owner_references: field(given, "ownerReferences"),
            deletion_timestamp: field(given, "deletionTimestamp"),
            deletion_grace_period_seconds: field(given, "deletionGracePeriodSeconds"),
            finalizers: field(given, "finalizers"),
            generate_name: field(given, "generateName"),
        });
        Self { json, metadata, columns: Arc::default(), cells: Vec::new() }
    }
}

impl Serialize for DynamicObject {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.json.serialize(serializer)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_metadata_is_read_beside_fields_that_its_message_lacks() {
        let metadata = json!({"name": "web", "generateName": "w", "resourceVersion": "7", "labels": {"a": "b"},
            "ownerReferences": [{"kind": "Deployment", "controller": true}], "managedFields": [{}]});
        let object = DynamicObject::from(json!({"kind": "ReplicaSet", "metadata": metadata}));
        assert_eq!((object.kind(), object.name(), object.revision()), ("ReplicaSet", "web", Some(7)));
        assert!(object.metadata().owner_references[0].controller && object.metadata().labels["a"] == "b");
        assert_eq!(object.without_managed_fields().json()["metadata"].get("managedFields"), None);
        assert_eq!(DynamicObject::from(json!([1])).name(), "");
    }
}
