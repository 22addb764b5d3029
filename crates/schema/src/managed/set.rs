//! Sets of paths, and their form `FieldsV1`.

use crate::size::parse_json;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// A tree of paths. A step is `f:name` for a field, `k:{"name":"a"}` for an element with this key, or `v:"a"` for a scalar of a
/// set. No child is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct FieldSet {
    /// Whether the path that ends here is in the set.
    pub(super) is_member: bool,
    children: BTreeMap<String, Self>,
}

impl FieldSet {
    /// The set of the path that ends here.
    pub(super) fn member() -> Self {
        Self { is_member: true, children: BTreeMap::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.is_member && self.children.is_empty()
    }

    pub(super) fn child(&self, step: &str) -> Option<&Self> {
        self.children.get(step)
    }

    pub(super) fn take(&mut self, step: &str) -> Self {
        self.children.remove(step).unwrap_or_default()
    }

    /// Replaces the paths that begin with a step.
    pub(super) fn put(&mut self, step: &str, child: Self) {
        if !child.is_empty() {
            self.children.insert(step.to_owned(), child);
        }
    }

    pub(super) fn retain(&mut self, keeps: impl Fn(&str) -> bool) {
        self.children.retain(|step, _| keeps(step));
    }

    pub(super) fn add(&mut self, other: Self) {
        self.is_member |= other.is_member;
        if self.children.is_empty() {
            self.children = other.children;
            return;
        }
        for (step, child) in other.children {
            self.children.entry(step).or_default().add(child);
        }
    }

    /// Removes the members of `other`, and returns those that were here. The time depends on the size of `self` alone.
    pub(super) fn remove(&mut self, other: &Self) -> Self {
        let mut removed = Self { is_member: self.is_member && other.is_member, children: BTreeMap::new() };
        self.is_member &= !other.is_member;
        self.children.retain(|step, child| {
            if let Some(other) = other.child(step) {
                removed.put(step, child.remove(other));
            }
            !child.is_empty()
        });
        removed
    }

    /// Calls `visit` with each path, such as `.spec.containers[name="a"].image`. `path` leads to this set.
    pub(super) fn visit_paths(&self, path: &mut String, visit: &mut impl FnMut(&str)) {
        if self.is_member {
            visit(path);
        }
        let length = path.len();
        for (step, child) in &self.children {
            path.push_str(&describe_step(step));
            child.visit_paths(path, visit);
            path.truncate(length);
        }
    }

    /// Reads `FieldsV1`.
    pub(super) fn parse(value: &Value) -> Option<Self> {
        let mut set = Self::default();
        for (step, inner) in value.as_object()? {
            if step == "." {
                set.is_member = true;
                continue;
            }
            let mut child = Self::parse(inner)?;
            child.is_member |= child.children.is_empty();
            match step.split_at_checked(2)? {
                ("f:" | "i:", _) => set.put(step, child),
                ("k:", key) => {
                    set.put(&format!("k:{}", parse_json(key.as_bytes()).ok().filter(Value::is_object)?), child)
                }
                ("v:", scalar) => set.put(&value_step(&parse_json(scalar.as_bytes()).ok()?), child),
                _ => return None,
            }
        }
        Some(set)
    }

    /// Writes `FieldsV1`.
    pub(super) fn into_json(self) -> Value {
        let mut steps: Map<_, _> = self.children.into_iter().map(|(step, child)| (step, child.into_json())).collect();
        if self.is_member && !steps.is_empty() {
            steps.insert(".".to_owned(), Map::new().into());
        }
        steps.into()
    }
}

pub(super) fn field_step(name: &str) -> String {
    format!("f:{name}")
}

pub(super) fn key_step(key: &BTreeMap<&str, Value>) -> String {
    format!("k:{}", key.iter().map(|(name, value)| (*name, value.clone())).collect::<Value>())
}

pub(super) fn value_step(scalar: &Value) -> String {
    format!("v:{scalar}")
}

/// A step as messages show it.
pub(super) fn describe_step(step: &str) -> String {
    match step.split_at_checked(2).unwrap_or_default() {
        ("f:", name) => format!(".{name}"),
        ("v:", scalar) => format!("[={scalar}]"),
        ("k:", key) => {
            let key: Map<String, Value> = serde_json::from_str(key).unwrap_or_default();
            format!("[{}]", key.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(","))
        }
        (_, index) => format!("[{index}]"),
    }
}
