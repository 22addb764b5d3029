//! Posted Events. Both forms of the kind are stored in that of the core group.

use crate::json::{put, take, text};
use serde_json::Value;

/// The fields that have one name in the core group, and another in `events.k8s.io`.
const RENAMED: [(&str, &str); 7] = [
    ("involvedObject", "regarding"),
    ("message", "note"),
    ("reportingComponent", "reportingController"),
    ("source", "deprecatedSource"),
    ("firstTimestamp", "deprecatedFirstTimestamp"),
    ("lastTimestamp", "deprecatedLastTimestamp"),
    ("count", "deprecatedCount"),
];

/// Gives an Event of either form the fields of one.
pub(crate) fn convert(event: &mut Value, to_core: bool) {
    for (core, newer) in RENAMED {
        let (from, to) = if to_core { (newer, core) } else { (core, newer) };
        let value = take(event, from);
        if !value.is_null() {
            put(event, to, value);
        }
    }
}

/// A field of a stored Event, by the name that a selector of either form has for it.
pub(crate) fn field<'a>(event: &'a Value, name: &str) -> &'a str {
    match (name, name.split_once('.')) {
        (_, Some((_, of_object))) => text(&event["involvedObject"][of_object]),
        ("source", _) => event["source"]["component"].as_str().unwrap_or(text(&event["reportingComponent"])),
        ("reportingController", _) => text(&event["reportingComponent"]),
        _ => text(&event[name]),
    }
}
