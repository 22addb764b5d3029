//! Checks a value against its schema.

use crate::custom::pattern::Pattern;
use crate::custom::schema::{Count, JsonType, ListType, Rules, Schema};
use crate::validation::field::Field;
use crate::validation::metadata;
use crate::validation::syntax::KIND;
use serde_json::Value;
use std::collections::HashMap;

/// How much work the checks of one write may take, in steps of a pattern. Branches multiply the size of a schema by that of a
/// value, and so do patterns. So many steps take about half a second.
const WORK_MAX: usize = 40_000_000;
/// The work for one value and one schema, without its text.
const VISIT: usize = 50;
/// The work for each byte that is parsed or hashed.
const PARSED_BYTE: usize = 16;
/// How many characters of a pattern a message quotes.
const PATTERN_SHOWN_MAX: usize = 200;

pub(super) struct Checker {
    /// `None` once the limit is exceeded.
    work_left: Option<usize>,
}

impl Checker {
    pub(super) fn new() -> Self {
        Self { work_left: Some(WORK_MAX) }
    }

    /// Checks a value with all its parts, except for those that equal their counterpart in `former`.
    pub(super) fn check_all(&mut self, field: &Field<'_>, schema: &Schema, former: Option<&Value>) {
        self.check(field, schema, former);
        self.report_exhaustion(field);
    }

    /// Counts the work of making so many values for a field. Returns whether work is left.
    pub(super) fn spend_on_values(&mut self, field: &Field<'_>, values: usize) -> bool {
        self.spend(values * VISIT);
        self.report_exhaustion(field);
        self.work_left.is_some()
    }

    fn report_exhaustion(&self, field: &Field<'_>) {
        if self.work_left.is_none() {
            field.forbidden(&format!(
                "checking this value against its schema takes too much work: over {WORK_MAX} steps"
            ));
        }
    }

    /// `None` if the search exceeds the limit.
    fn matches(&mut self, pattern: &Pattern, text: &str) -> Option<bool> {
        let mut left = self.work_left.take()?.checked_sub(VISIT)?;
        let is_match = pattern.is_match(text, &mut left)?;
        self.work_left = Some(left);
        Some(is_match)
    }

    fn spend(&mut self, work: usize) -> bool {
        self.work_left = self.work_left.and_then(|left| left.checked_sub(work));
        self.work_left.is_some()
    }

    fn check(&mut self, field: &Field<'_>, schema: &Schema, former: Option<&Value>) {
        if field.report.is_settled() || !self.spend(VISIT + field.text().len()) || former == Some(field.value) {
            return;
        }
        check_type(field, schema);
        if schema.is_resource && field.value.is_object() && !field.is_root() {
            check_embedded(field);
        }
        if let Some(rules) = &schema.rules {
            self.check_enum(field, rules);
            self.check_rules(field, rules);
        }
        for (name, _) in field.entries() {
            if !self.spend(VISIT + name.len()) {
                return;
            }
            if let Some(inner) = schema.field(name) {
                self.check(&field.at(name), inner, former.and_then(|former| former.get(name)));
            }
        }
        if let Some(items) = &schema.items {
            self.check_items(field, schema, items, former);
        }
    }

    /// Only the elements of a list with keys have counterparts.
    fn check_items(&mut self, list: &Field<'_>, schema: &Schema, items: &Schema, former: Option<&Value>) {
        let former = former.and_then(Value::as_array).filter(|_| matches!(schema.list_type, ListType::Map(_)));
        let by_key: HashMap<_, _> = former.into_iter().flatten().map(|item| (schema.key_of(item), item)).collect();
        for item in list.items() {
            if !self.spend(VISIT) {
                return;
            }
            let former = former.and_then(|_| by_key.get(&schema.key_of(item.value))).copied();
            self.check(&item, items, former);
        }
    }

    fn check_enum(&mut self, field: &Field<'_>, rules: &Rules) {
        if rules.allowed.is_empty() || !self.spend(PARSED_BYTE * field.value.to_string().len()) {
            return;
        }
        if !rules.allowed.contains(field.value) && self.spend(VISIT + 8 * rules.allowed_shown.len()) {
            field.unsupported(&rules.allowed_shown.iter().map(String::as_str).collect::<Vec<_>>());
        }
    }

    fn check_rules(&mut self, field: &Field<'_>, rules: &Rules) {
        match field.value {
            Value::Null => return,
            Value::Bool(_) => {}
            Value::Number(number) => check_number(field, number.as_f64().unwrap_or_default(), rules),
            Value::String(text) => self.check_text(field, text, rules),
            Value::Array(items) => check_count(field, items.len(), rules.items),
            Value::Object(fields) => {
                check_count(field, fields.len(), rules.properties);
                for name in &rules.required {
                    if !self.spend(VISIT + name.len()) {
                        return;
                    }
                    if !fields.contains_key(name) {
                        field.at(name).missing("");
                    }
                }
                if let Some(name) = fields.keys().next().filter(|_| rules.forbids_additional) {
                    field.with(&name.as_str().into()).invalid("the schema allows no fields");
                }
            }
        }
        self.check_branches(field, rules);
    }

    /// As in Kubernetes, the pattern is not tried on a text of a wrong length.
    fn check_text(&mut self, field: &Field<'_>, text: &str, rules: &Rules) {
        if let Some(format) = rules.format
            && self.spend(PARSED_BYTE * text.len())
            && !(format.accepts)(text)
        {
            field.wrong_type(format.name);
        }
        let length = text.chars().count();
        if length > rules.length.most {
            field.too_long(&format!("must have at most {} characters", rules.length.most));
        } else if length < rules.length.least {
            field.invalid(&format!("must have at least {} characters", rules.length.least));
        } else if let Some(pattern) = &rules.pattern
            && self.matches(pattern, text) == Some(false)
        {
            field.invalid(&format!("must match '{:.PATTERN_SHOWN_MAX$}'", pattern.source));
        }
    }

    fn check_branches(&mut self, field: &Field<'_>, rules: &Rules) {
        if self.work_left.is_none() {
            return;
        }
        rules.all_of.iter().for_each(|branch| self.check(field, branch, None));
        let mut passes = |branch: &Schema| field.report.passes(|| self.check(field, branch, None));
        if rules.not.as_ref().is_some_and(&mut passes) {
            field.invalid("must not match the schema of `not`");
        }
        let lacks_any = !rules.any_of.is_empty() && !rules.any_of.iter().any(&mut passes);
        let matches = rules.one_of.iter().filter(|branch| passes(branch)).take(2).count();
        if lacks_any {
            field.invalid("must match at least one schema of `anyOf`");
        }
        if !rules.one_of.is_empty() && matches != 1 {
            field.invalid("must match exactly one schema of `oneOf`");
        }
        // The faults of the first branch show how to mend the value.
        for (has_failed, branches) in [(lacks_any, &rules.any_of), (matches == 0, &rules.one_of)] {
            if let Some(first) = branches.first().filter(|_| has_failed) {
                self.check(field, first, None);
            }
        }
    }
}

fn check_type(field: &Field<'_>, schema: &Schema) {
    if field.value.is_null() && schema.is_nullable {
        return;
    }
    if schema.is_int_or_string {
        if !field.value.is_string() && !JsonType::Integer.accepts(field.value) {
            field.wrong_type("integer or string");
        }
    } else if let Some(kind) = schema.kind.filter(|kind| !kind.accepts(field.value)) {
        field.wrong_type(kind.name());
    }
}

fn check_number(field: &Field<'_>, number: f64, rules: &Rules) {
    if let Some(bound) = rules.minimum.filter(|min| number < min.limit || min.is_exclusive && number == min.limit) {
        let relation = if bound.is_exclusive { "greater than" } else { "at least" };
        field.invalid(&format!("must be {relation} {}", bound.limit));
    }
    if let Some(bound) = rules.maximum.filter(|max| number > max.limit || max.is_exclusive && number == max.limit) {
        let relation = if bound.is_exclusive { "less than" } else { "at most" };
        field.invalid(&format!("must be {relation} {}", bound.limit));
    }
    if let Some(factor) = rules.multiple_of {
        // The tolerance lets 0.3 be a multiple of 0.1.
        let quotient = number / factor;
        let is_multiple = factor > 0.0 && (quotient - quotient.round()).abs() <= quotient.abs() * 4.0 * f64::EPSILON;
        if !is_multiple {
            field.invalid(&format!("must be a multiple of {factor}"));
        }
    }
}

fn check_count(field: &Field<'_>, count: usize, bounds: Count) {
    if count > bounds.most {
        field.too_many(bounds.most);
    }
    if count < bounds.least {
        field.invalid(&format!("must have at least {} items", bounds.least));
    }
}

pub(super) fn check_embedded(resource: &Field<'_>) {
    let api_version = resource.at("apiVersion");
    let kind = resource.at("kind");
    [&api_version, &kind].into_iter().filter(|field| !field.is_set()).for_each(|field| field.missing(""));
    if api_version.value == "" || api_version.text().matches('/').count() > 1 {
        api_version.invalid("must be VERSION or GROUP/VERSION");
    }
    kind.is(KIND);
    metadata::check(&resource.at("metadata"), metadata::EMBEDDED);
}
