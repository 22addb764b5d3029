//! The rules for sets and for lists with keys: in a schema, and in a value.

use crate::custom::schema::{ListType, Schema};
use crate::validation::field::Field;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::HashSet;

const LIST_TYPE: &str = "x-kubernetes-list-type";
const KEYS: &str = "x-kubernetes-list-map-keys";
const MAP_TYPE: &str = "x-kubernetes-map-type";
/// How many fields a key may have. Every element is searched for all of them.
const KEYS_MAX: usize = 32;

/// Reports the elements in a value that repeat an earlier one, or its key.
pub(super) fn check_unique(field: &Field<'_>, schema: &Schema) {
    for (name, _) in field.entries() {
        if let Some(property) = schema.properties.get(name) {
            check_unique(&field.at(name), property);
        } else if let Some(entry) = &schema.additional {
            check_unique(&field.key(name), entry);
        }
    }
    let Some(items) = &schema.items else { return };
    let mut seen = HashSet::new();
    for item in field.items() {
        if schema.list_type != ListType::Atomic {
            let identity =
                schema.key_of(item.value).map_or(Cow::Borrowed(item.value), |key| Cow::Owned(Value::from_iter(key)));
            if let Some(earlier) = seen.replace(identity) {
                item.with(&earlier).duplicate();
            }
        }
        check_unique(&item, items);
    }
}

/// Checks the list type and the map type of one schema.
pub(super) fn check_declaration(schema: &Field<'_>) {
    if schema.has(MAP_TYPE) {
        expect(&schema.at("type"), "object", MAP_TYPE);
        schema.at(MAP_TYPE).one_of(&["atomic", "granular"]);
    }
    if schema.has(KEYS) {
        expect(&schema.at(LIST_TYPE), "map", KEYS);
    }
    if !schema.has(LIST_TYPE) {
        return;
    }
    expect(&schema.at("type"), "array", LIST_TYPE);
    let list_type = schema.at(LIST_TYPE);
    list_type.one_of(&["atomic", "set", "map"]);
    let items = schema.at("items");
    if list_type.value != "atomic" && items.value["nullable"] == true {
        items.at("nullable").forbidden("the elements of a set or of a list with keys cannot be null");
    }
    match (list_type.text(), items.at("type").text()) {
        ("set", "array") if items.has(LIST_TYPE) && items.value[LIST_TYPE] != "atomic" => {
            items.at(LIST_TYPE).invalid("must be atomic in a set");
        }
        ("set", "object") if items.value[MAP_TYPE] != "atomic" => items.at(MAP_TYPE).invalid("must be atomic in a set"),
        ("map", _) => check_keys(&schema.at(KEYS), &items),
        _ => {}
    }
}

/// Requires the value that another keyword needs.
pub(super) fn expect(field: &Field<'_>, wanted: &str, keyword: &str) {
    let detail = format!("must be {wanted} because of {keyword}");
    match field.text() {
        "" => field.missing(&detail),
        given if given != wanted => field.invalid(&detail),
        _ => {}
    }
}

fn check_keys(keys: &Field<'_>, items: &Field<'_>) {
    keys.require();
    if keys.count() > KEYS_MAX {
        return keys.too_many(KEYS_MAX);
    }
    if items.require().is_none() {
        return;
    }
    if items.value["type"] != "object" {
        return items.at("type").invalid("must be object in a list with keys");
    }
    let mut seen = HashSet::new();
    for name in keys.elements().filter_map(Value::as_str) {
        let property = items.at("properties").key(name);
        if !seen.insert(name) || !property.is_set() {
            keys.invalid("must name different properties of the elements");
            continue;
        }
        if matches!(property.at("type").text(), "array" | "object") {
            property.at("type").invalid("a key must be a scalar");
        }
        if !property.has("default") && !items.at("required").elements().any(|required| required == name) {
            property.at("default").missing("a key must be required or have a default");
        }
        if property.value["nullable"] == true {
            property.at("nullable").forbidden("a key cannot be null");
        }
    }
}
