//! Custom resources and their definitions.
//!
//! A `CustomResourceDefinition` is a built-in kind. [`Definition`] is its parsed form, and each [`Version`] of that is an
//! [`ObjectType`](crate::ObjectType). The rules of validation for both are in [`validation`](crate::validation).

mod automaton;
mod column;
mod defaults;
mod definition;
pub(crate) mod format;
mod openapi;
pub(crate) mod pattern;
mod prune;
mod scale;
pub(crate) mod schema;
mod status;
#[cfg(test)]
pub(crate) mod tests;
mod warnings;
mod write;

pub use column::{Column, SelectableField};
pub use defaults::fill_definition;
pub use definition::{Definition, Names, Version, compare_versions};
pub use scale::Scale;
pub use status::status;
pub(crate) use status::{APPROVAL, Approval, is_established};
pub use warnings::warnings;
pub use write::keep_all_but_status;

use serde_json::Value;

/// The kind of a definition.
pub const KIND: &str = "CustomResourceDefinition";

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn texts(list: &Value) -> Vec<String> {
    elements(list).map(|item| text(item).to_owned()).collect()
}

/// The value at a path such as `.spec.replicas`, or null.
pub(crate) fn value_at<'a>(object: &'a Value, path: &str) -> &'a Value {
    path.split('.').skip(1).try_fold(object, |value, name| value.get(name)).unwrap_or(&Value::Null)
}
