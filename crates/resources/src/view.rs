//! The forms in which a client may ask for objects: whole, as metadata, or as the rows of a table.

use crate::columns::{self, Row};
use crate::custom::Custom;
use crate::json::{take, to_text};
use crate::resource::{Item, Resource};
use crate::{objects, similar_pods};
use domain::State;
use domain::config::Blob;
use domain::id::{Name, Revision};
use domain::record::Store;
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
    /// The last pod of a list, and its JSON, which may have lost its kind and its metadata.
    last: Option<(Item, Value)>,
}

impl View {
    /// For the cluster with this name.
    #[must_use]
    pub fn new(resource: &Arc<Resource>, form: Form, cluster: &Name) -> Self {
        let mut bare = State::default();
        bare.cluster = cluster.clone();
        Self { resource: Arc::clone(resource), form, bare, last: None }
    }

    /// One object as an answer, or in an event of a watch. `version` replaces its own. Ages count up to `now_ms`.
    #[must_use]
    pub fn single(&self, item: &Item, version: Revision, now_ms: u64) -> Value {
        let mut object = objects::object(&self.resource, &self.bare, item);
        object["metadata"]["resourceVersion"] = version.to_string().into();
        match self.form {
            Form::Object => object,
            Form::Metadata => take_metadata(&mut object),
            Form::Table(with) => {
                let mut table = self.list_head(json!({"resourceVersion": version.to_string()}));
                table["rows"] = json!([self.row(&mut object, with, now_ms)]);
                table
            }
        }
    }

    /// An object that a dry run would create. It has no version.
    #[must_use]
    pub fn unstored(&self, item: &Item) -> Value {
        let mut object = objects::object(&self.resource, &self.bare, item);
        take(&mut object["metadata"], "resourceVersion");
        object
    }

    /// The subresource `scale` of an object.
    #[must_use]
    pub fn scale(&self, item: &Item, now_ms: u64) -> Value {
        let mut scale = objects::scale(&self.resource, &objects::object(&self.resource, &self.bare, item));
        let Form::Table(with) = self.form else { return scale };
        let metadata = json!({"resourceVersion": item.version().to_string()});
        let cells = columns::cells("Scale", &Row { object: &scale, now_ms });
        json!({"apiVersion": META_VERSION, "kind": "Table", "metadata": metadata,
            "columnDefinitions": columns::definitions("Scale"), "rows": [row_of(cells, &mut scale, with)]})
    }

    /// An object that has only this metadata, for a bookmark.
    #[must_use]
    pub fn bookmark(&self, metadata: Value) -> Value {
        let row = &self.resource.row;
        match self.form {
            Form::Object => json!({"apiVersion": row.api_version, "kind": row.kind, "metadata": metadata}),
            Form::Metadata => take_metadata(&mut json!({"metadata": metadata})),
            Form::Table(_) => {
                let rows = [json!({"cells": [], "object": take_metadata(&mut json!({"metadata": metadata}))})];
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

    /// One element of a list, as JSON.
    #[must_use]
    pub fn element(&mut self, item: &Item, now_ms: u64) -> String {
        let (resource, bare) = (&self.resource, &self.bare);
        let similar =
            self.last.take().and_then(|(last, shown)| similar_pods::render(resource, bare, item, &last, shown));
        let mut object = similar.unwrap_or_else(|| objects::without_managers(resource, bare, item));
        let text = match self.form {
            Form::Object => {
                if !resource.is_custom() {
                    // The list has both.
                    take(&mut object, "apiVersion");
                    take(&mut object, "kind");
                }
                match objects::managers(item) {
                    Some(managers) => text_with_managers(&mut object, managers),
                    None => to_text(&object),
                }
            }
            Form::Metadata => {
                objects::add_managers(&mut object, item);
                to_text(&take_metadata(&mut object))
            }
            Form::Table(with) => {
                objects::add_managers(&mut object, item);
                to_text(&self.row(&mut object, with, now_ms))
            }
        };
        if resource.row.store == Store::Pods {
            self.last = Some((item.clone(), object));
        }
        // `kubectl rollout undo` compares the bytes of a revision's data with its own JSON of the present template.
        if resource.derived == Some(Store::Revisions) { escaped_like_go(&text) } else { text }
    }

    fn row(&self, object: &mut Value, with: RowObject, now_ms: u64) -> Value {
        let cells = match self.resource.custom() {
            Some(custom) => custom.cells(object, now_ms),
            None => columns::cells(&self.resource.row.kind, &Row { object, now_ms }),
        };
        row_of(cells, object, with)
    }
}

fn row_of(cells: Vec<Value>, object: &mut Value, with: RowObject) -> Value {
    match with {
        RowObject::None => json!({"cells": cells}),
        RowObject::Metadata => json!({"cells": cells, "object": take_metadata(object)}),
        RowObject::Whole => json!({"cells": cells, "object": object}),
    }
}

/// Escapes the further characters that Go's encoder escapes. JSON has them only within strings.
fn escaped_like_go(json: &str) -> String {
    let escape = |text: String, sign: char| text.replace(sign, &format!("\\u{:04x}", u32::from(sign)));
    ['&', '<', '>', '\u{2028}', '\u{2029}'].into_iter().fold(json.to_owned(), escape)
}

fn take_metadata(object: &mut Value) -> Value {
    json!({"apiVersion": META_VERSION, "kind": "PartialObjectMetadata", "metadata": object["metadata"].take()})
}

/// The JSON of an object with these managers. They are stored as JSON, and have about as many maps as the rest, so they are not parsed.
fn text_with_managers(object: &mut Value, managers: &Blob) -> String {
    let managers = str::from_utf8(&managers.0).expect("invariant: only JSON is stored here");
    let metadata = text_with_field(&take(object, "metadata"), "managedFields", managers);
    text_with_field(object, "metadata", &metadata)
}

/// The JSON of a map with one more field, whose value is JSON already.
fn text_with_field(map: &Value, name: &'static str, json: &str) -> String {
    let text = to_text(map);
    let rest = text.strip_prefix('{').expect("invariant: it is a map");
    ["{\"", name, "\":", json, if rest == "}" { "" } else { "," }, rest].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_managers_become_a_field_of_the_metadata() {
        let managers = json!([{"manager": "a \"}", "fieldsV1": {"f:data": {}}}]);
        for mut object in [json!({"metadata": {}}), json!({"data": {"metadata": "{"}, "metadata": {"name": "a"}})] {
            let text = text_with_managers(&mut object.clone(), &crate::json::to_blob(&managers));
            object["metadata"]["managedFields"] = managers.clone();
            assert_eq!(serde_json::from_str::<Value>(&text).ok(), Some(object));
        }
    }
}
