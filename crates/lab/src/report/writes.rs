//! What operators have done, from the log: the writes of service accounts, the holders of leases, and the changes of custom objects.

use std::collections::{BTreeMap, BTreeSet};

use domain::event::RemovalCause;
use domain::id::Key;
use domain::{Batch, Event, ObjectKind, State, StoredKind};
use serde::Serialize;
use serde_json::{Value, json};
use trace::facts::Trace;
use trace::objects::{FieldChange, Renderer, changed_fields};
use trace::spans::{account_of, caller_in_words, object_name};

use super::relative;
use super::secrets::{HIDDEN, Secrets};
use crate::verdict::step_writes::requested_object;

/// So many writes that change only numbers or times in the same fields are renewals, and are told as one.
const RENEWALS_MIN: usize = 5;
/// How many fields a sentence names.
const FIELDS_SHOWN: usize = 6;
const LEASE: ObjectKind = ObjectKind::Stored(StoredKind::Lease);

#[derive(Debug, Default)]
pub(super) struct Activity {
    /// Without the renewals, of which only the first of each series stays.
    pub(super) writes: Vec<Write>,
    /// For each lease, its holder from each time on. It is empty while there is none.
    pub(super) holders: BTreeMap<String, Vec<(u64, String)>>,
    /// The same for the status of each custom object, in a few words.
    pub(super) statuses: BTreeMap<String, Vec<(u64, String)>>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Write {
    pub(super) at_ms: i64,
    /// As events name it, such as `account/default/operator`. `None` if Holdfast has decided it.
    pub(super) caller: Option<String>,
    pub(super) verb: Verb,
    pub(super) object: String,
    pub(super) fields: Vec<String>,
    /// How many renewals have followed.
    pub(super) renewals: usize,
    /// Whether it has ended a pod at once, which has a sentence of its own.
    #[serde(skip)]
    pub(super) is_exit: bool,
    #[serde(skip)]
    changes: Vec<FieldChange>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Verb {
    Create,
    Change,
    Delete,
    ForceDelete,
}

impl Write {
    pub(super) fn account(&self) -> Option<&str> {
        account_of(self.caller.as_deref()?)
    }

    /// Such as `the account operator changes statefulset/db: spec.replicas 3 → 5`.
    pub(super) fn sentence(&self) -> String {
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

/// Whether a definition of the user adds a kind. Fault objects have the lanes of their faults.
fn is_custom(kind: ObjectKind) -> bool {
    matches!(kind, ObjectKind::Stored(StoredKind::Custom(kind)) if kind.parts().1 != "holdfast.dev")
}

pub(super) fn of(trace: &Trace, secrets: &Secrets) -> Activity {
    let renderer = Renderer::default();
    let mut activity = Activity::default();
    let mut state = State::clone(&trace.log.start);
    for (kind, key) in trace.log.start.stored.keys().map(|(kind, key)| (ObjectKind::Stored(*kind), key)) {
        if kind == LEASE || is_custom(kind) {
            activity.note_object(0, kind, key, renderer.object(&state, kind, key).as_ref(), secrets);
        }
    }
    for (at_ms, batch) in trace.batches() {
        let before = state.clone();
        state.apply_batch(batch);
        for (kind, key, caller) in objects_of(batch) {
            let [old, new] = [&before, &state].map(|state| renderer.object(state, kind, &key));
            activity.note_object(at_ms, kind, &key, new.as_ref(), secrets);
            let Some((verb, mut changes)) = difference(batch, (kind, &key), old.as_ref(), new.as_ref()) else {
                continue;
            };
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
                at_ms: relative(trace, at_ms),
                caller,
                verb,
                object: object_name(kind, &key),
                fields: changes.iter().map(text).collect(),
                renewals: 0,
                is_exit: batch.events.iter().any(is_exit),
                changes: if kind == LEASE { Vec::new() } else { changes },
            });
        }
    }
    fold_renewals(&mut activity.writes);
    activity
}

const fn is_exit(event: &Event) -> bool {
    match event {
        Event::PodRemoved { cause, .. } | Event::PodEnded { cause, .. } => cause.leaves_former_copy(),
        _ => matches!(event, Event::NodeRemoved { .. }),
    }
}

/// The objects of a batch that the report follows, each with its caller: the one that an account has written, and all leases
/// and custom objects.
fn objects_of(batch: &Batch) -> Vec<(ObjectKind, Key, Option<String>)> {
    let asked = batch.events.len().saturating_sub(batch.planned as usize);
    let requested = requested_object(batch);
    let mut seen = BTreeSet::new();
    let mut objects = Vec::new();
    for (index, event) in batch.events.iter().enumerate().filter(|(_, event)| !event.is_note()) {
        let (kind, key) = event.object();
        let is_of_account =
            account_of(batch.called_by(index)).is_some() && kind != ObjectKind::Stored(StoredKind::Event);
        let is_requested = requested.as_ref().is_some_and(|named| (named.0, &named.1) == (kind, &key));
        if seen.insert((kind, key.clone())) && (is_requested && is_of_account || kind == LEASE || is_custom(kind)) {
            let is_asked =
                index < asked && (batch.actor.as_str() == domain::event::USER || !batch.caller.as_str().is_empty());
            objects.push((kind, key, is_asked.then(|| batch.caller.to_string())));
        }
    }
    objects
}

/// What a batch has done to an object, if anything.
fn difference(
    batch: &Batch,
    (kind, key): (ObjectKind, &Key),
    old: Option<&Value>,
    new: Option<&Value>,
) -> Option<(Verb, Vec<FieldChange>)> {
    let is_forced = |event: &Event| match event {
        Event::PodDeletionRequested { pod, is_forced, .. } => *is_forced && pod == key,
        Event::PodRemoved { pod, cause, .. } | Event::PodEnded { pod, cause, .. } => {
            *cause == RemovalCause::ForceDeleted && pod == key
        }
        _ => false,
    };
    let differs = |old: &Value, new: &Value, field: &str| old["metadata"][field] != new["metadata"][field];
    let verb = match (old, new) {
        _ if kind == ObjectKind::Pod && batch.events.iter().any(is_forced) => Verb::ForceDelete,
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
            // The status of a built-in kind follows from the write, unless only that was written.
            if !is_custom(kind) && changes.iter().any(|change| !change.path.starts_with("status.")) {
                changes.retain(|change| !change.path.starts_with("status."));
            }
            // Times say less than the fields beside them.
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

/// The field that names the state of an object, or else its conditions that are true, or else its simple fields.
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

/// Keeps the first of each series of renewals. A value that comes back is no time and no counter, so its writes are no renewals.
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
    fn the_removal_of_a_set_is_about_the_set_and_not_its_first_pod() {
        let (set, pod) = (Key::new("default", "db"), Key::new("default", "db-0"));
        let stop = Event::PodDeletionRequested { pod, uid: domain::id::Uid(1), grace_ms: 0, is_forced: false };
        let events = vec![stop, Event::SetRemoved { set: set.clone() }];
        let batch = Batch { events, caller: "account/default/operator".into(), ..Batch::default() };
        assert_eq!(objects_of(&batch), [(ObjectKind::StatefulSet, set, Some("account/default/operator".to_owned()))]);
    }

    #[test]
    fn a_status_is_told_in_a_few_words() {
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
