//! The managers of a write of the subresource `scale`. Kubernetes records them on the `Scale`, which has only the owners of the
//! replicas, and in which 0 is an absent field.

use super::entries::{self, Entries, Entry, Operation, Owner};
use super::set::{FieldSet, field_step};
use super::{ApplyError, BEFORE_FIRST_APPLY, Manager, refuse_contested};
use crate::custom::value_at;
use crate::object_type::ObjectType;
use serde_json::Value;

/// A change of the replicas of an object.
#[derive(Debug)]
pub struct Scaling {
    field: FieldSet,
    entries: Entries,
    before: i64,
    after: i64,
}

impl Scaling {
    /// The change between two whole objects.
    #[must_use]
    pub fn new(live: &Value, scaled: &Value, of: ObjectType<'_>) -> Self {
        let custom = if let ObjectType::Custom(version) = of { version.scale.as_ref() } else { None };
        let path = custom.map_or(".spec.replicas", |scale| &scale.spec_replicas);
        let mut field = FieldSet::member();
        for name in path.rsplit('.').filter(|name| !name.is_empty()) {
            let inner = std::mem::take(&mut field);
            field.put(&field_step(name), inner);
        }
        let [before, after] = [live, scaled].map(|object| value_at(object, path).as_i64().unwrap_or(0));
        Self { field, entries: entries::read(live), before, after }
    }

    /// Records it as an update. Replicas without an owner get none.
    pub fn update(mut self, scaled: &mut Value, manager: &Manager<'_>) {
        if self.is_owned() && self.before != self.after {
            self.disown();
            if self.after != 0 {
                self.give_to(Operation::Update, manager);
            }
        }
        self.write(scaled);
    }

    /// Records it as an apply.
    ///
    /// # Errors
    /// If it changes the replicas of another manager without `force`.
    pub fn apply(mut self, scaled: &mut Value, manager: &Manager<'_>, force: bool) -> Result<(), ApplyError> {
        if !self.is_owned() && self.before != 0 {
            self.give_to(Operation::Update, &Manager { name: BEFORE_FIRST_APPLY, ..*manager });
        }
        self.entries.remove(&Owner::new(Operation::Apply, manager));
        if self.before == 0 || self.before != self.after {
            if !force {
                refuse_contested(&self.entries, &self.field)?;
            }
            self.disown();
        }
        self.give_to(Operation::Apply, manager);
        self.write(scaled);
        Ok(())
    }

    /// As in Kubernetes, an update of the whole object loses the replicas to any scale, also to one that changes nothing.
    fn write(mut self, scaled: &mut Value) {
        for (owner, entry) in &mut self.entries {
            if owner.operation == Operation::Update && entry.fields != self.field {
                entry.fields.remove(&self.field);
            }
        }
        entries::write(scaled, self.entries);
    }

    fn is_owned(&self) -> bool {
        self.entries.values().any(|entry| !self.field.clone().remove(&entry.fields).is_empty())
    }

    fn disown(&mut self) {
        for entry in self.entries.values_mut() {
            entry.fields.remove(&self.field);
        }
    }

    fn give_to(&mut self, operation: Operation, manager: &Manager<'_>) {
        let entry = Entry {
            api_version: manager.api_version.to_owned(),
            time: manager.time.to_owned(),
            fields: self.field.clone(),
        };
        self.entries.insert(Owner::new(operation, manager), entry);
    }
}
