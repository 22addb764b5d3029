//! Summarizes the activity of operators: writes by service accounts, lease holders, and changes of custom resources.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::{Value, json};
use timeline::fields::{FieldChange, changed_fields};
use timeline::log::{Change, Transition};
use timeline::spans::{account_of, caller_in_words, object_name};
use timeline::{Key, ObjectKind, StoredKind, Timeline};

use super::relative;
use super::secrets::{HIDDEN, Secrets};

/// A series of at least this many writes that change only numbers or times in the same fields is shown as a single renewal.
const RENEWALS_MIN: usize = 5;
/// How many fields a sentence names.
const FIELDS_SHOWN: usize = 6;
const LEASE: ObjectKind = ObjectKind::Stored(StoredKind::Lease);

#[derive(Debug, Default)]
pub(crate) struct Activity {
    /// The writes. Of each series of renewals, only the first is listed.
    pub(crate) writes: Vec<Write>,
    /// For each Lease, its holders with their start times. The holder is empty while there is none.
    pub(crate) holders: BTreeMap<String, Vec<(u64, String)>>,
    /// For each custom object, short descriptions of its status with their start times.
    pub(crate) statuses: BTreeMap<String, Vec<(u64, String)>>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Write {
    pub(crate) at_ms: i64,
    /// The caller, such as `account/default/operator`. `None` for a decision of the control plane.
    pub(crate) caller: Option<String>,
    pub(crate) verb: Verb,
    pub(crate) object: String,
    pub(crate) fields: Vec<String>,
    /// The number of later renewals that were folded into this write.
    pub(crate) renewals: usize,
    /// Whether the write declared a pod or a node dead, which gets a sentence of its own.
    #[serde(skip)]
    pub(crate) is_exit: bool,
    #[serde(skip)]
    changes: Vec<FieldChange>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Verb {
    Create,
    Change,
    Delete,
    ForceDelete,
}

impl Write {
    pub(crate) fn account(&self) -> Option<&str> {
        account_of(self.caller.as_deref()?)
    }

    /// Describes the write, as in `the account operator changes statefulset/db: spec.replicas 3 → 5`.
    pub(crate) fn sentence(&self) -> String {
        let caller = self.caller.as_deref().map_or_else(|| "Holdfast".to_owned(), caller_in_words);
        let verb = match self.verb {
            Verb::Create => "creates",
            Verb::Change => "changes",
            Verb::Delete => "deletes",
            Verb::ForceDelete => "force-deletes",
        };
        let mut text = format!("{caller} {verb} {}", self.object);
        if !self.fields.is_empty() {
            text += &format!(": {}", self.fields[..self.fields.len().min(FIELDS_SHOWN)].join(", "));
        }
        if self.fields.len() > FIELDS_SHOWN {
            text += &format!(", and {} more fields", self.fields.len() - FIELDS_SHOWN);
        }
        if self.renewals > 0 {
            text += &format!(". It changes these fields {} more times", self.renewals);
        }
        text
    }
}

/// Returns whether a user's CRD defines this kind. Fault objects are left out, because their faults have lanes.
fn is_custom(kind: ObjectKind) -> bool {
    matches!(kind, ObjectKind::Stored(StoredKind::Custom(kind)) if kind.parts().1 != "holdfast.dev")
}

pub(crate) fn collect(timeline: &Timeline, secrets: &Secrets) -> Activity {
    let mut activity = Activity::default();
    let mut transitions = timeline.transitions(is_followed);
    for Transition { after, changes, .. } in transitions.by_ref().take(1) {
        for Change { kind, key, .. } in changes.iter().filter(|change| is_followed(change)) {
            activity.note_object(0, *kind, key, after.json(*kind, key).as_ref(), secrets);
        }
    }
    for Transition { at_ms, before, after, changes: all } in transitions {
        let mut seen = BTreeSet::new();
        let first_writes = all.iter().filter(|one| !one.is_bookkeeping && seen.insert((one.kind, &one.key)));
        for Change { kind, key, caller, .. } in first_writes.filter(|one| is_followed(one)).cloned() {
            let [old, new] = [&before, &after].map(|objects| objects.json(kind, &key));
            activity.note_object(at_ms, kind, &key, new.as_ref(), secrets);
            let is_forced = all.iter().any(|one| one.is_force_deletion && (one.kind, &one.key) == (kind, &key));
            let Some((verb, mut changes)) = difference(kind, is_forced, old.as_ref(), new.as_ref()) else { continue };
            if kind == LEASE && verb == Verb::Change {
                changes.retain(|change| change.path == "spec.holderIdentity");
                if changes.is_empty() {
                    continue;
                }
            }
            let is_config = matches!(kind, ObjectKind::Secret | ObjectKind::ConfigMap);
            let text = |change: &FieldChange| match is_config && !change.path.starts_with("metadata.") {
                true => format!("{} {HIDDEN}", change.path),
                false => change.map_values(|value| secrets.hide(value)).to_string(),
            };
            activity.writes.push(Write {
                at_ms: relative(timeline, at_ms),
                caller,
                verb,
                object: object_name(kind, &key),
                fields: changes.iter().map(text).collect(),
                renewals: 0,
                is_exit: all.iter().any(|one| one.is_assertion),
                changes: if kind == LEASE { Vec::new() } else { changes },
            });
        }
    }
    fold_renewals(&mut activity.writes);
    activity
}

/// Returns whether the report tracks this change: a service account's write (except to an Event), or any change to a Lease or custom resource.
fn is_followed(change: &Change) -> bool {
    let is_of_account = change.is_requested && change.caller.as_deref().and_then(account_of).is_some();
    is_of_account && change.kind != ObjectKind::Stored(StoredKind::Event)
        || change.kind == LEASE
        || is_custom(change.kind)
}

/// Returns the verb and the changed fields of a write, or `None` if it changed nothing.
fn difference(
    kind: ObjectKind,
    is_forced: bool,
    old: Option<&Value>,
    new: Option<&Value>,
) -> Option<(Verb, Vec<FieldChange>)> {
    let differs = |old: &Value, new: &Value, field: &str| old["metadata"][field] != new["metadata"][field];
    let verb = match (old, new) {
        _ if is_forced => Verb::ForceDelete,
        (None, None) => return None,
        (None, Some(_)) => Verb::Create,
        // The deletion was asked for earlier, perhaps by another caller.
        (Some(old), None)
            if old["metadata"]["deletionTimestamp"].is_string() && old["metadata"]["finalizers"][0].is_string() =>
        {
            let finalizers = json!({"metadata": {"finalizers": old["metadata"]["finalizers"]}});
            return Some((Verb::Change, changed_fields(&finalizers, &Value::Null)));
        }
        (Some(_), None) => Verb::Delete,
        (Some(old), Some(new)) if differs(old, new, "uid") || differs(old, new, "deletionTimestamp") => Verb::Delete,
        (Some(old), Some(new)) => {
            let mut changes = changed_fields(old, new);
            // For built-in kinds, status changes are only a side effect of the write, so drop them unless nothing else changed.
            if !is_custom(kind) && changes.iter().any(|change| !change.path.starts_with("status.")) {
                changes.retain(|change| !change.path.starts_with("status."));
            }
            // Put timestamps last, because they say less than other fields.
            changes.sort_by_key(|change| change.path.ends_with("Time"));
            return (!changes.is_empty()).then_some((Verb::Change, changes));
        }
    };
    Some((verb, Vec::new()))
}

impl Activity {
    fn note_object(&mut self, at_ms: u64, kind: ObjectKind, key: &Key, object: Option<&Value>, secrets: &Secrets) {
        let (lanes, text) = match object {
            _ if kind != LEASE && !is_custom(kind) => return,
            _ if kind == LEASE => {
                let holder = object.and_then(|lease| lease["spec"]["holderIdentity"].as_str());
                (&mut self.holders, holder.unwrap_or_default().to_owned())
            }
            object => (&mut self.statuses, object.map(|object| status_in_words(&object["status"])).unwrap_or_default()),
        };
        let text = secrets.hide(&text);
        let phases = lanes.entry(object_name(kind, key)).or_default();
        if phases.last().is_none_or(|(_, last)| *last != text) {
            phases.push((at_ms, text));
        }
    }
}

/// Summarizes a status by its `phase`, `state` or `status` field, or else by its true conditions, or else by its simple fields.
fn status_in_words(status: &Value) -> String {
    if let Some(state) = ["phase", "state", "status"].into_iter().find_map(|field| status[field].as_str()) {
        return state.to_owned();
    }
    if let Some(conditions) = status["conditions"].as_array().filter(|conditions| !conditions.is_empty()) {
        let word = |one: &Value| match (one["type"].as_str()?, one["status"] == "True") {
            (name, true) => Some(name.to_owned()),
            (name @ ("Ready" | "Available"), false) => Some(format!("not {name}")),
            (_, false) => None,
        };
        let words: Vec<String> = conditions.iter().filter_map(word).collect();
        return if words.is_empty() { "no condition is true".to_owned() } else { words.join(", ") };
    }
    let is_simple =
        |(name, value): &(&String, &Value)| !name.ends_with("Time") && !value.is_object() && !value.is_array();
    let fields = status.as_object().into_iter().flatten().filter(is_simple).take(FIELDS_SHOWN);
    let words: Vec<String> =
        fields.map(|(name, value)| format!("{name} {}", value.to_string().trim_matches('"'))).collect();
    match (words.is_empty(), status.as_object().is_none_or(serde_json::Map::is_empty)) {
        (false, _) => words.join(", "),
        (true, true) => "no status".to_owned(),
        (true, false) => "a status".to_owned(),
    }
}

/// Keeps only the first write of each series of renewals. Writes that repeat a value are not renewals, because timestamps and
/// counters never repeat.
fn fold_renewals(writes: &mut Vec<Write>) {
    let has_number = |change: &FieldChange| {
        change.after.as_ref().is_some_and(|value| value.contains(|one: char| one.is_ascii_digit()))
    };
    let mut series = BTreeMap::<_, Vec<usize>>::new();
    for (index, write) in writes.iter().enumerate() {
        if !write.changes.is_empty() && write.changes.iter().all(has_number) {
            let paths: Vec<&String> = write.changes.iter().map(|change| &change.path).collect();
            series.entry((&write.caller, &write.object, paths)).or_default().push(index);
        }
    }
    let are_all_new = |indexes: &Vec<usize>| {
        let mut seen = BTreeSet::new();
        let mut values = indexes.iter().map(|index| &writes[*index].changes);
        values.all(|changes| {
            changes.iter().any(FieldChange::is_long)
                || seen.insert(changes.iter().map(|one| &one.after).collect::<Vec<_>>())
        })
    };
    let series: Vec<Vec<usize>> =
        series.into_values().filter(|indexes| indexes.len() >= RENEWALS_MIN && are_all_new(indexes)).collect();
    let mut dropped = BTreeSet::new();
    for indexes in series {
        writes[indexes[0]].renewals = indexes.len() - 1;
        dropped.extend(indexes.into_iter().skip(1));
    }
    *writes = std::mem::take(writes)
        .into_iter()
        .enumerate()
        .filter(|(index, _)| !dropped.contains(index))
        .map(|(_, write)| write)
        .collect();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_counters_are_renewals_and_states_are_not() {
        for (values, kept) in [
            (vec!["10:01", "10:02", "10:03", "10:04", "10:05"], 1),
            (vec!["10:01", "10:02", "10:03"], 3),
            (vec!["2", "3", "2", "3", "2"], 5),
            (vec!["new", "ready", "error", "paused", "gone"], 5),
        ] {
            let write = |value: &&str| Write {
                at_ms: 0,
                caller: None,
                verb: Verb::Change,
                object: "store/a".into(),
                fields: Vec::new(),
                renewals: 0,
                is_exit: false,
                changes: changed_fields(&json!({}), &json!({"status": value})),
            };
            let mut writes: Vec<Write> = values.iter().map(write).collect();
            fold_renewals(&mut writes);
            assert_eq!((writes.len(), writes[0].renewals), (kept, values.len() - kept), "{values:?}");
        }
    }

    #[test]
    fn summarizes_status_briefly() {
        let conditions = json!([{"type": "Ready", "status": "False"}, {"type": "Paused", "status": "False"}, {"type": "Healing", "status": "True"}]);
        for (status, words) in [
            (json!({"state": "ready", "conditions": conditions}), "ready"),
            (json!({"conditions": conditions}), "not Ready, Healing"),
            (json!({"members": 3, "primary": "db-0", "lastTime": "10:01", "zones": []}), "members 3, primary db-0"),
            (Value::Null, "no status"),
        ] {
            assert_eq!(status_in_words(&status), words);
        }
    }
}
