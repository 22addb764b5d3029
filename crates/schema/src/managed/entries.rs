//! Reads and writes `metadata.managedFields`.

use super::Manager;
use super::set::FieldSet;
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(super) const FIELD: &str = "managedFields";
/// How many entries of updates an object has. The oldest ones are joined.
const UPDATES_MAX: usize = 10;
/// The manager of the joined entries.
const ANCIENT: &str = "ancient-changes";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Operation {
    Apply,
    Update,
}

/// The identity of an entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Owner {
    pub(super) operation: Operation,
    name: String,
    /// Empty for an apply: its manager has one entry for all versions.
    api_version: String,
    subresource: String,
}

impl Owner {
    pub(super) fn new(operation: Operation, manager: &Manager<'_>) -> Self {
        let api_version = if operation == Operation::Apply { "" } else { manager.api_version }.to_owned();
        Self { operation, name: manager.name.to_owned(), api_version, subresource: manager.subresource.to_owned() }
    }

    /// Such as `"kubectl" with subresource "scale" using apps/v1`.
    pub(super) fn describe(&self) -> String {
        let mut text = format!("{:?}", self.name);
        if !self.subresource.is_empty() {
            text += &format!(" with subresource {:?}", self.subresource);
        }
        if self.operation == Operation::Update {
            text += &format!(" using {}", self.api_version);
        }
        text
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) api_version: String,
    /// Empty if its manager has never changed a value.
    pub(super) time: String,
    pub(super) fields: FieldSet,
}

pub(super) type Entries = BTreeMap<Owner, Entry>;

/// The entries of an object. It has none if one of them is malformed.
pub(super) fn read(object: &Value) -> Entries {
    let listed = object["metadata"][FIELD].as_array().into_iter().flatten();
    listed.map(read_entry).collect::<Option<_>>().unwrap_or_default()
}

fn read_entry(entry: &Value) -> Option<(Owner, Entry)> {
    let text = |name| entry[name].as_str().unwrap_or_default();
    let operation = match text("operation") {
        "Apply" => Operation::Apply,
        "Update" => Operation::Update,
        _ => return None,
    };
    let manager = Manager {
        name: text("manager"),
        api_version: text("apiVersion"),
        subresource: text("subresource"),
        time: text("time"),
    };
    if manager.api_version.is_empty() || text("fieldsType") != "FieldsV1" {
        return None;
    }
    let mut fields = entry.get("fieldsV1").map_or_else(|| Some(FieldSet::default()), FieldSet::parse)?;
    fields.is_member = false;
    let entry = Entry { api_version: manager.api_version.to_owned(), time: manager.time.to_owned(), fields };
    Some((Owner::new(operation, &manager), entry))
}

/// Replaces the entries of an object with those that own something: applies first, and then by time.
pub(super) fn write(object: &mut Value, entries: Entries) {
    let mut sorted: Vec<_> = entries.into_iter().filter(|(_, entry)| !entry.fields.is_empty()).collect();
    sorted.sort_by_cached_key(|(owner, entry)| (owner.operation, entry.time.clone()));
    let Some(object) = object.as_object_mut() else { return };
    if sorted.is_empty() {
        object.get_mut("metadata").and_then(Value::as_object_mut).map(|metadata| metadata.remove(FIELD));
    } else if let Value::Object(metadata) = object.entry("metadata").or_insert_with(|| json!({})) {
        metadata
            .insert(FIELD.to_owned(), sorted.into_iter().map(|(owner, entry)| write_entry(&owner, entry)).collect());
    }
}

fn write_entry(owner: &Owner, entry: Entry) -> Value {
    let operation = if owner.operation == Operation::Apply { "Apply" } else { "Update" };
    let texts = [
        ("manager", owner.name.as_str()),
        ("operation", operation),
        ("apiVersion", &entry.api_version),
        ("time", &entry.time),
        ("fieldsType", "FieldsV1"),
        ("subresource", &owner.subresource),
    ];
    let mut written: Value = texts.into_iter().filter(|(_, text)| !text.is_empty()).collect();
    written["fieldsV1"] = entry.fields.into_json();
    written
}

/// Joins the oldest updates of each API version until few enough are left.
pub(super) fn limit_updates(entries: &mut Entries) {
    entries.retain(|_, entry| !entry.fields.is_empty());
    let updates = entries.iter().filter(|(owner, _)| owner.operation == Operation::Update);
    let mut oldest: Vec<_> = updates.map(|(owner, entry)| (entry.time.clone(), owner.clone())).collect();
    oldest.sort();
    let mut excess = oldest.len().saturating_sub(UPDATES_MAX);
    let mut first_of_version = BTreeMap::new();
    for (time, owner) in oldest {
        if excess == 0 {
            break;
        }
        let ancient = Owner { name: ANCIENT.to_owned(), subresource: String::new(), ..owner.clone() };
        let first = first_of_version.entry(owner.api_version.clone()).or_insert_with(|| owner.clone());
        if *first == owner || owner == ancient {
            continue;
        }
        let mut joined = entries.remove(&ancient).or_else(|| entries.remove(first)).unwrap_or_default();
        joined.fields.add(entries.remove(&owner).unwrap_or_default().fields);
        entries.insert(ancient, Entry { time, ..joined });
        excess -= 1;
    }
}
