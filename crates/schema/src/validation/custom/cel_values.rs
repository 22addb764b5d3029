//! Checks a value against the CEL rules of its schema.

use crate::cel::{Breach, Operands, Rule, RuleTree, convert, convert_root, cost};
use crate::custom::schema::{JsonType, ListType, Schema};
use crate::validation::field::Field;
use serde_json::Value;
use std::collections::HashMap;

/// The past of a value.
#[derive(Clone, Copy)]
struct Past<'a> {
    /// Its counterpart in the former object.
    value: Option<&'a Value>,
    /// Whether the update leaves it as it is. Then only transition rules apply.
    is_unchanged: bool,
}

/// Checks a value with all its parts.
pub(super) fn check_all(field: &Field<'_>, schema: &Schema, tree: &RuleTree, former: Option<&Value>) {
    check(field, schema, tree, Past { value: former, is_unchanged: false });
    if cost::is_exhausted() {
        field.invalid_secret(&format!("cost limit exceeded: the CEL rules take over {} steps", cost::WRITE_MAX));
    }
}

/// Checks the defaults in a schema, as new values and as unchanged ones. `schema` is the parsed form of `source`.
pub(super) fn check_defaults(source: &Field<'_>, schema: &Schema, tree: &RuleTree) {
    let default = source.at("default");
    if default.is_set() {
        check_all(&default, schema, tree, None);
        check_all(&default, schema, tree, Some(default.value));
    }
    for (name, inner) in &tree.properties {
        if let Some(property) = schema.properties.get(name) {
            check_defaults(&source.at("properties").key(name), property, inner);
        }
    }
    if let (Some(items), Some(inner)) = (&schema.items, &tree.members) {
        check_defaults(&source.at("items"), items, inner);
    }
}

fn check(field: &Field<'_>, schema: &Schema, tree: &RuleTree, past: Past<'_>) {
    if !field.is_set() || field.report.is_settled() || cost::spend(1 + tree.rules.len()).is_err() {
        return;
    }
    let former = past.value.filter(|former| !former.is_null());
    let is_unchanged = past.is_unchanged || former == Some(field.value);
    check_rules(field, schema, &tree.rules, Past { value: former, is_unchanged });
    for (name, _) in field.entries() {
        let past = Past { value: former.and_then(|former| former.get(name)), is_unchanged };
        if let (Some(property), Some(inner)) = (schema.properties.get(name), tree.properties.get(name)) {
            check(&field.at(name), property, inner, past);
        } else if let (Some(entry), Some(inner)) = (&schema.additional, &tree.members) {
            check(&field.key(name), entry, inner, past);
        }
    }
    if let (Some(items), Some(inner)) = (&schema.items, &tree.members) {
        let by_key: HashMap<_, _> = match (&schema.list_type, former) {
            (ListType::Map(_), Some(Value::Array(former))) => {
                former.iter().map(|item| (schema.key_of(item), item)).collect()
            }
            _ => HashMap::new(),
        };
        for item in field.items() {
            check(&item, items, inner, Past { value: by_key.get(&schema.key_of(item.value)).copied(), is_unchanged });
        }
    }
}

fn check_rules(field: &Field<'_>, schema: &Schema, rules: &[Rule], past: Past<'_>) {
    let applies = |rule: &Rule| {
        if rule.is_transition { past.value.is_some() || rule.is_old_optional } else { !past.is_unchanged }
    };
    if !rules.iter().any(applies) {
        return;
    }
    let operand = |value| if field.is_root() { convert_root(value, schema) } else { convert(value, Some(schema)) };
    // A conversion fails only at the limit of the write, which `check_all` reports.
    let (Ok(new), Ok(old)) = (operand(field.value), past.value.map(operand).transpose()) else { return };
    let operands = Operands { new, old };
    for rule in rules.iter().filter(|rule| applies(rule)) {
        if let Some(breach) = rule.check(&operands) {
            report(field, schema, rule, breach);
        }
        if cost::is_exhausted() || field.report.is_settled() {
            return;
        }
    }
}

fn report(field: &Field<'_>, schema: &Schema, rule: &Rule, breach: Breach) {
    // Kubernetes shows the type in place of the value.
    let shown = Value::from(schema.kind.map_or("", JsonType::name));
    let message = match breach {
        Breach::Error(message) => return field.with(&shown).invalid(&message),
        Breach::False(message) => message,
    };
    let target = rule.field_path.as_ref().map_or_else(|| field.clone(), |path| field.at(path)).with(&shown);
    match rule.reason.as_str() {
        "FieldValueDuplicate" => target.duplicate(),
        "FieldValueForbidden" => target.forbidden(&message),
        "FieldValueRequired" => target.missing(&message),
        _ => target.invalid(&message),
    }
}
