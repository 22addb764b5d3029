//! Turns objects into the messages of replies.

use crate::registry::{Context, Registry, When};
use api::{ApiError, v1};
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
    /// Ages count up to this time; `None` for the present.
    past_ms: Option<u64>,
}

impl Renderer {
    pub(super) fn new(registry: &Registry, resource: &Arc<Resource>, with_table: bool) -> Self {
        let form = if with_table { Form::Table(RowObject::Whole) } else { Form::Object };
        Self { view: View::new(resource, form, &registry.cluster()), with_table, past_ms: None }
    }

    /// The same for the objects of a moment.
    pub(super) async fn at(mut self, registry: &Registry, context: &Context, when: When) -> Result<Self, ApiError> {
        if self.with_table && when.past.is_some() {
            self.past_ms = Some(registry.state(when, context.deadline).await?.at_ms);
        }
        Ok(self)
    }

    /// Empty without a table.
    pub(super) fn columns(&self) -> Vec<v1::TableColumn> {
        let column = |column: &Value| v1::TableColumn { name: text(&column["name"]), wide: column["priority"] != 0 };
        elements(&self.view.list_head(json!({}))["columnDefinitions"]).map(column).collect()
    }

    /// `version` replaces that of the object.
    pub(super) fn object(&self, item: &Item, version: Revision) -> v1::JsonObject {
        let shown = self.view.single(item, version, self.past_ms.unwrap_or_else(wall_ms));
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
