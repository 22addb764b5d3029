//! The rules for definitions and for custom resources.

mod cel;
mod cel_budget;
mod cel_rules;
mod cel_values;
mod definition;
mod formats;
mod keywords;
mod lists;
pub(super) mod strict;
mod structure;
mod values;

use crate::custom::{Definition, KIND, Scale, Version, value_at};
use crate::validation::field::{Field, Report};
use crate::validation::{Cause, metadata, update};
use serde_json::Value;
use values::Checker;

impl Definition {
    /// Returns the faults of a `CustomResourceDefinition` that has its defaults and its status, at most 100. `former` is the one
    /// that an update replaces.
    #[must_use]
    pub fn validate(definition: &Value, former: Option<&Value>) -> Vec<Cause> {
        let report = Report::default();
        let root = Field::root(definition, &report);
        check_metadata(&root, former, KIND);
        definition::check(&root, former);
        report.into_causes()
    }
}

impl Version {
    /// A value that an update leaves unchanged is not checked again, so an object stays editable under a stricter schema.
    pub(crate) fn validate(&self, object: &Value, former: Option<&Value>) -> Vec<Cause> {
        let report = Report::default();
        let root = Field::root(object, &report);
        check_metadata(&root, former, metadata::CUSTOM);
        Checker::new().check_all(&root, &self.schema, former);
        if former.is_none_or(|former| report.passes(|| lists::check_unique(&root.with(former), &self.schema))) {
            lists::check_unique(&root, &self.schema);
        }
        if let Some(scale) = &self.scale {
            check_scale(&root, scale);
        }
        report.into_causes()
    }
}

fn check_metadata(object: &Field<'_>, former: Option<&Value>, kind: &str) {
    metadata::check(&object.at("metadata"), kind);
    if let Some(former) = former {
        update::check_metadata(object, former);
    }
}

fn check_scale<'a>(object: &Field<'a>, scale: &'a Scale) {
    let at = |path: &'a str| object.at(path).with(value_at(object.value, path));
    for replicas in [at(&scale.spec_replicas), at(&scale.status_replicas)] {
        if replicas.is_set() && !replicas.value.is_i64() {
            replicas.invalid("must be an integer");
        }
        replicas.within(0..=i32::MAX.into());
    }
    if let Some(selector) = scale.selector.as_deref().map(at).filter(|one| one.is_set() && !one.value.is_string()) {
        selector.invalid("must be a string");
    }
}
