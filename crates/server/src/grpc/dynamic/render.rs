//! Turns objects into the messages of replies.

use crate::registry::Registry;
use api::v1;
use domain::id::Revision;
use monitoring::clock::wall_ms;
use resources::{Form, Item, Resource, RowObject, View};
use serde_json::{Value, json};
use std::sync::Arc;

/// Renders the objects of one resource, with their cells if a table is asked for.
#[derive(Debug)]
pub(super) struct Renderer {
    view: View,
    with_table: bool,
}

impl Renderer {
    pub(super) fn new(registry: &Registry, resource: &Arc<Resource>, with_table: bool) -> Self {
        let form = if with_table { Form::Table(RowObject::Whole) } else { Form::Object };
        Self { view: View::new(resource, form, &registry.cluster()), with_table }
    }

    /// Empty without a table.
    pub(super) fn columns(&self) -> Vec<v1::TableColumn> {
        let column = |column: &Value| v1::TableColumn { name: text(&column["name"]), wide: column["priority"] != 0 };
        elements(&self.view.list_head(json!({}))["columnDefinitions"]).map(column).collect()
    }

    /// `version` replaces that of the object.
    pub(super) fn object(&self, item: &Item, version: Revision) -> v1::JsonObject {
        let shown = self.view.single(item, version, wall_ms());
        if !self.with_table {
            return v1::JsonObject { json: shown.to_string(), cells: Vec::new() };
        }
        let row = &shown["rows"][0];
        v1::JsonObject { json: row["object"].to_string(), cells: elements(&row["cells"]).map(text).collect() }
    }
}

fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}
