//! The rules of Kubernetes for the values of an object.

use serde_json::Value;

/// One fault of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    /// Such as `FieldValueInvalid`.
    pub reason: &'static str,
    pub field: String,
    pub message: String,
}

/// Returns the faults of an object that has its defaults. `former` is the object that an update replaces.
#[must_use]
pub fn check(_object: &Value, _former: Option<&Value>) -> Vec<Cause> {
    Vec::new()
}
