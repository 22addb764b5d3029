//! For each object in a run: how often it was created, and its final field values.

use std::collections::{BTreeMap, BTreeSet};

use scenario::object_claim::text_of;
use serde_json::Value;
use timeline::fields::fields_of;
use timeline::log::{Change, Transition};
use timeline::spans::{object_name, short};
use timeline::{Key, ObjectKind, Snapshot, Timeline};

/// The value that is shown for each key and annotation of a Secret, and for [`DELETION`].
const PRESENT: &str = "present";
pub const DELETION: &str = "metadata.deletionTimestamp";

/// Field values as strings, keyed by field path.
pub type Fields = BTreeMap<String, String>;

/// The objects that a run has had, and their state at its end.
#[derive(Debug)]
pub struct EndState {
    last: Snapshot,
    /// The objects, keyed by `KIND/NAME`, or by `KIND/NAMESPACE/NAME` outside the default namespace.
    pub objects: BTreeMap<String, Object>,
}

/// The objects that have had the same name during a run.
#[derive(Debug)]
pub struct Object {
    pub kind: ObjectKind,
    /// How many objects with this name were created, including one that existed at the start.
    pub creations: usize,
    pub first_created_ms: u64,
    pub exists: bool,
    key: Key,
    uid: u64,
    /// The snapshot after the object's last change.
    snapshot: Snapshot,
}

impl Object {
    /// Returns whether this is a deleted pod whose containers are still stopping.
    pub fn is_stopping(&self) -> bool {
        self.exists && self.kind == ObjectKind::Pod && self.snapshot.is_pod_stopping(&self.key)
    }

    /// Returns the object's last version, even if it has been deleted.
    pub fn json(&self) -> Value {
        self.snapshot.json(self.kind, &self.key).unwrap_or_default()
    }
}

impl EndState {
    pub fn from_timeline(timeline: &Timeline) -> Self {
        Self::until(timeline, u64::MAX)
    }

    /// Returns the end state as it would be if the run had ended at this time.
    pub fn until(timeline: &Timeline, until_ms: u64) -> Self {
        let mut end = Self { last: timeline.objects_at(0), objects: BTreeMap::new() };
        for Transition { at_ms, after, changes, .. } in
            timeline.transitions(|_| true).take_while(|one| one.at_ms <= until_ms)
        {
            end.last = after;
            for change in changes {
                end.note(change, at_ms);
            }
        }
        end
    }

    fn note(&mut self, Change { kind, key, .. }: Change, at_ms: u64) {
        let name = object_name(kind, &key);
        let known = self.objects.get_mut(&name);
        let Some(uid) = self.last.uid(kind, &key).filter(|_| !self.last.is_derived(kind, &key)) else {
            if let Some(known) = known {
                known.exists = false;
            }
            return;
        };
        let (creations, first_created_ms) =
            known.map_or((1, at_ms), |known| (known.creations + usize::from(known.uid != uid), known.first_created_ms));
        let snapshot = self.last.clone();
        self.objects.insert(name, Object { kind, creations, first_created_ms, exists: true, key, uid, snapshot });
    }

    /// Returns the objects that match `KIND/NAME`, where a final `*` matches any text. `None` if the kind does not exist.
    pub fn find(&self, pattern: &str) -> Option<Vec<&Object>> {
        let (word, name) = pattern.split_once('/')?;
        // The kind's CRD may have been deleted by now.
        let seen = self.objects.values().map(|object| object.kind).find(|kind| kind.word() == word);
        let kind = seen.or_else(|| self.last.kind_named(word))?;
        let wanted = format!("{}/{}", kind.word(), short(name));
        let fits = |name: &str| wanted.strip_suffix('*').map_or(name == wanted, |prefix| name.starts_with(prefix));
        Some(self.objects.iter().filter(|(name, _)| fits(name)).map(|(_, object)| object).collect())
    }
}

/// Returns an object's fields in the form that scenarios use: shortened, and without the values of a Secret.
pub fn fields(mut object: Value) -> Fields {
    // Some operators append to their conditions. The last of each type is the present one.
    if let Some(conditions) = object.pointer_mut("/status/conditions").and_then(Value::as_array_mut) {
        let mut types = BTreeSet::new();
        conditions.reverse();
        conditions.retain(|condition| types.insert(condition["type"].to_string()));
    }
    let field = |(path, value): (String, &Value)| {
        // Some tools copy an object into its annotations.
        let is_secret = object["kind"] == "Secret"
            && ["data.", "metadata.annotations."].iter().any(|start| path.starts_with(start));
        let text = if is_secret || path == DELETION { PRESENT.to_owned() } else { text_of(value) };
        (path, text)
    };
    fields_of(&object).into_iter().map(field).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn fields_have_no_secret_no_long_value_and_only_the_last_condition_of_a_type() {
        let ready = |status| json!({"type": "Ready", "status": status});
        let found = fields(json!({
            "kind": "Secret",
            "data": {"password": "c2VjcmV0"},
            "metadata": {"annotations": {"copy": "c2VjcmV0"}},
            "long": {"a": "a".repeat(300), "b": "b".repeat(300)},
            "status": {"conditions": [ready("False"), ready("True")]},
        }));
        assert_eq!([&found["data.password"], &found["status.conditions[Ready].status"]], ["present", "True"]);
        assert_eq!(found["metadata.annotations.copy"], "present");
        assert!(found["long.a"].starts_with("(300 bytes") && found["long.a"] != found["long.b"], "{found:?}");
    }
}
