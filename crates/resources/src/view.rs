//! The forms in which a client may ask for objects: whole, as metadata, or as the rows of a table.

use crate::columns::{self, Row};
use crate::custom::Custom;
use crate::objects;
use crate::resource::{Item, Resource};
use domain::State;
use domain::id::{Name, Revision};
use serde_json::{Value, json};
use std::sync::Arc;

const META_VERSION: &str = "meta.k8s.io/v1";

/// The form of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Whole objects.
    Object,
    /// Their metadata.
    Metadata,
    /// A table for people.
    Table(RowObject),
}

/// What a row of a table has beside its cells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowObject {
    /// Nothing.
    None,
    /// The metadata of its object.
    Metadata,
    /// Its object.
    Whole,
}

/// Shows the objects of one resource in one form.
#[derive(Debug)]
pub struct View {
    resource: Arc<Resource>,
    form: Form,
    /// A state without objects.
    bare: State,
}

impl View {
    /// For the cluster with this name.
    #[must_use]
    pub fn new(resource: &Arc<Resource>, form: Form, cluster: &Name) -> Self {
        let mut bare = State::default();
        bare.cluster = cluster.clone();
        Self { resource: Arc::clone(resource), form, bare }
    }

    /// One object as an answer, or in an event of a watch. `version` replaces its own. Ages count up to `now_ms`.
    #[must_use]
    pub fn single(&self, item: &Item, version: Revision, now_ms: u64) -> Value {
        let mut object = objects::object(&self.resource, &self.bare, item);
        object["metadata"]["resourceVersion"] = version.to_string().into();
        match self.form {
            Form::Object => object,
            Form::Metadata => metadata_of(object),
            Form::Table(with) => {
                let mut table = self.list_head(json!({"resourceVersion": version.to_string()}));
                table["rows"] = json!([self.row(object, with, now_ms)]);
                table
            }
        }
    }

    /// An object that a dry run would create. It has no version.
    #[must_use]
    pub fn unstored(&self, item: &Item) -> Value {
        let mut object = objects::object(&self.resource, &self.bare, item);
        crate::json::take(&mut object["metadata"], "resourceVersion");
        object
    }

    /// The subresource `scale` of an object.
    #[must_use]
    pub fn scale(&self, item: &Item) -> Value {
        objects::scale(&self.resource, &objects::object(&self.resource, &self.bare, item))
    }

    /// An object that has only this metadata, for a bookmark.
    #[must_use]
    pub fn bookmark(&self, metadata: Value) -> Value {
        let row = &self.resource.row;
        match self.form {
            Form::Object => json!({"apiVersion": row.api_version, "kind": row.kind, "metadata": metadata}),
            Form::Metadata => metadata_of(json!({"metadata": metadata})),
            Form::Table(_) => {
                let rows = [json!({"cells": [], "object": metadata_of(json!({"metadata": metadata}))})];
                json!({"apiVersion": META_VERSION, "kind": "Table",
                    "metadata": {"resourceVersion": metadata["resourceVersion"]}, "rows": rows})
            }
        }
    }

    /// A list with this metadata, and without its [field of elements](Self::list_field).
    #[must_use]
    pub fn list_head(&self, metadata: Value) -> Value {
        let row = &self.resource.row;
        match self.form {
            Form::Object => {
                let own = self.resource.custom().map(|custom| custom.definition.names.list_kind.clone());
                let kind = own.unwrap_or_else(|| format!("{}List", row.kind));
                json!({"apiVersion": row.api_version, "kind": kind, "metadata": metadata})
            }
            Form::Metadata => {
                json!({"apiVersion": META_VERSION, "kind": "PartialObjectMetadataList", "metadata": metadata})
            }
            Form::Table(_) => {
                let columns = self.resource.custom().map_or_else(|| columns::definitions(&row.kind), Custom::columns);
                json!({"apiVersion": META_VERSION, "kind": "Table", "metadata": metadata, "columnDefinitions": columns})
            }
        }
    }

    /// The field of a list that has its elements.
    #[must_use]
    pub const fn list_field(&self) -> &'static str {
        if matches!(self.form, Form::Table(_)) { "rows" } else { "items" }
    }

    /// One element of a list.
    #[must_use]
    pub fn element(&self, item: &Item, now_ms: u64) -> Value {
        let mut object = objects::object(&self.resource, &self.bare, item);
        match self.form {
            Form::Object if self.resource.is_custom() => object,
            Form::Object => {
                // The list has both.
                object
                    .as_object_mut()
                    .into_iter()
                    .for_each(|fields| fields.retain(|name, _| name != "apiVersion" && name != "kind"));
                object
            }
            Form::Metadata => metadata_of(object),
            Form::Table(with) => self.row(object, with, now_ms),
        }
    }

    fn row(&self, object: Value, with: RowObject, now_ms: u64) -> Value {
        let cells = match self.resource.custom() {
            Some(custom) => custom.cells(&object, now_ms),
            None => columns::cells(&self.resource.row.kind, &Row { object: &object, now_ms }),
        };
        match with {
            RowObject::None => json!({"cells": cells}),
            RowObject::Metadata => json!({"cells": cells, "object": metadata_of(object)}),
            RowObject::Whole => json!({"cells": cells, "object": object}),
        }
    }
}

fn metadata_of(mut object: Value) -> Value {
    json!({"apiVersion": META_VERSION, "kind": "PartialObjectMetadata", "metadata": object["metadata"].take()})
}
