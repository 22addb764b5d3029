//! Edits of JSON maps that never panic: on a value that is not a map they do nothing. A null field counts as absent.

use serde_json::{Map, Value};

pub(crate) trait Edit {
    fn has(&self, name: &str) -> bool;
    fn set(&mut self, name: &str, value: impl Into<Value>);
    fn unset(&mut self, name: &str) -> Option<Value>;
    /// Sets a field if it is absent.
    fn or(&mut self, name: &str, default: impl Into<Value>);
    /// Sets a field to an empty map if it is absent.
    fn ensure(&mut self, name: &str);
    /// Returns a field, which is an empty map if it was absent.
    fn child(&mut self, name: &str) -> Option<&mut Value>;
    /// Returns the elements of a list that may be absent.
    fn each(&mut self, name: &str) -> std::slice::IterMut<'_, Value>;
    /// Copies the entries of the map `from` that the map `to` lacks.
    fn complete(&mut self, to: &str, from: &str);
    /// Derives a list from the field that repeats its first element, or the reverse.
    fn mirror_first(&mut self, first: &str, list: &str);
}

impl Edit for Value {
    fn has(&self, name: &str) -> bool {
        !self[name].is_null()
    }

    fn set(&mut self, name: &str, value: impl Into<Value>) {
        if let Value::Object(fields) = self {
            fields.insert(name.to_owned(), value.into());
        }
    }

    fn unset(&mut self, name: &str) -> Option<Value> {
        self.as_object_mut()?.remove(name)
    }

    fn or(&mut self, name: &str, default: impl Into<Value>) {
        if !self.has(name) {
            self.set(name, default);
        }
    }

    fn ensure(&mut self, name: &str) {
        self.or(name, Map::new());
    }

    fn child(&mut self, name: &str) -> Option<&mut Value> {
        self.ensure(name);
        self.get_mut(name)
    }

    fn each(&mut self, name: &str) -> std::slice::IterMut<'_, Value> {
        self.get_mut(name).and_then(Value::as_array_mut).map(|list| list.iter_mut()).unwrap_or_default()
    }

    fn complete(&mut self, to: &str, from: &str) {
        let entries = self[from].as_object().into_iter().flatten();
        let missing: Vec<_> =
            entries.filter(|(key, _)| !self[to].has(key)).map(|(key, value)| (key.clone(), value.clone())).collect();
        for (key, value) in missing {
            self.child(to).then(|map| map.set(&key, value));
        }
    }

    fn mirror_first(&mut self, first: &str, list: &str) {
        if self.has(first) && !self.has(list) {
            self.set(list, [self[first].clone()]);
        } else if !self.has(first) && !self[list][0].is_null() {
            self.set(first, self[list][0].clone());
        }
    }
}

pub(crate) trait EditOption {
    /// Edits the value if it is present.
    fn then(self, edit: impl FnOnce(&mut Value));
}

impl EditOption for Option<&mut Value> {
    fn then(self, edit: impl FnOnce(&mut Value)) {
        if let Some(value) = self {
            edit(value);
        }
    }
}
