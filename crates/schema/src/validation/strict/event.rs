//! The strict rules for Events. Kubernetes reports most fields of `events.k8s.io` under their names in the core group.

use crate::validation::field::Field;
use crate::validation::metadata::check_finalizer_domain;
use crate::validation::syntax::{NAME_PREFIX, SUBDOMAIN};
use crate::validation::update::IMMUTABLE;
use serde_json::Value;

const WORD_BYTES_MAX: usize = 128;
/// The fields that only the core group can set, each with its name there.
const DEPRECATED: [(&str, &str); 4] = [
    ("deprecatedCount", "count"),
    ("deprecatedFirstTimestamp", "firstTimestamp"),
    ("deprecatedLastTimestamp", "lastTimestamp"),
    ("deprecatedSource", "source"),
];
const RENAMED: [(&str, &str); 2] = [("note", "message"), ("regarding", "involvedObject")];
const FIXED: [&str; 7] =
    ["action", "eventTime", "reason", "related", "reportingController", "reportingInstance", "type"];

pub(crate) fn check(event: &Field<'_>) {
    let is_core = event.value["apiVersion"] == "v1";
    if event.has("eventTime") {
        for name in ["reportingInstance", "action", "reason"] {
            event.at(name).at_most_bytes(WORD_BYTES_MAX);
        }
        let object = event.renamed(if is_core { "involvedObject" } else { "regarding" }, "involvedObject");
        if !object.has("namespace") && !matches!(event.at("metadata").at("namespace").text(), "default" | "kube-system")
        {
            object
                .at("namespace")
                .invalid("an event about an object without a namespace must be in default or kube-system");
        }
    }
    if is_core {
        return;
    }
    let metadata = event.at("metadata");
    metadata.at("name").is(SUBDOMAIN);
    metadata.at("generateName").is(NAME_PREFIX);
    for finalizer in metadata.at("finalizers").items() {
        check_finalizer_domain(&finalizer);
    }
    if let Some(series) = event.get("series") {
        series.at("count").within_even_if_absent(2..=i32::MAX.into());
        series.at("lastObservedTime").require();
    }
    for (name, shown) in DEPRECATED.into_iter().filter(|(name, _)| !is_empty(&event.value[name])) {
        event.renamed(name, shown).invalid("can be set only in the core group");
    }
}

pub(crate) fn check_update(event: &Field<'_>, former: &Value) {
    if event.value["apiVersion"] == "v1" {
        return;
    }
    for (name, shown) in FIXED.map(|name| (name, name)).into_iter().chain(RENAMED).chain(DEPRECATED) {
        let field = event.renamed(name, shown);
        if *field.value != former[name] && !(is_empty(field.value) && is_empty(&former[name])) {
            field.invalid(IMMUTABLE);
        }
    }
}

/// Clients in Go send an empty struct for one that is not set.
fn is_empty(value: &Value) -> bool {
    value.is_null() || value.as_object().is_some_and(serde_json::Map::is_empty)
}
