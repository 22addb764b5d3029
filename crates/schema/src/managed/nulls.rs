//! The nulls in an applied custom object. Other writes drop a null that the schema does not allow, but Kubernetes refuses an applied one.

use crate::normalize::Mismatch;
use crate::object_type::ObjectType;
use serde_json::Value;

/// Normalizes the result of an apply, and leaves such nulls for the validation to find.
pub(super) fn normalize(object: &mut Value, of: ObjectType<'_>) -> Result<(), Mismatch> {
    let nulls = if matches!(of, ObjectType::Custom(_)) { Nulls::of(object) } else { None };
    crate::normalize(object, of)?;
    if let Some(nulls) = nulls {
        nulls.restore(object);
    }
    Ok(())
}

/// The places of the nulls in a value.
enum Nulls {
    Here,
    InFields(Vec<(String, Self)>),
    InElements(Vec<(usize, Self)>),
}

impl Nulls {
    /// Metadata has the rules of built-in types.
    fn of(value: &Value) -> Option<Self> {
        match value {
            Value::Null => Some(Self::Here),
            Value::Object(fields) => {
                let own = fields.iter().filter(|(name, _)| *name != "metadata");
                let found: Vec<_> =
                    own.filter_map(|(name, value)| Self::of(value).map(|nulls| (name.clone(), nulls))).collect();
                (!found.is_empty()).then_some(Self::InFields(found))
            }
            Value::Array(items) => {
                let found: Vec<_> =
                    items.iter().enumerate().filter_map(|(at, item)| Some((at, Self::of(item)?))).collect();
                (!found.is_empty()).then_some(Self::InElements(found))
            }
            _ => None,
        }
    }

    fn restore(self, value: &mut Value) {
        match (self, value) {
            (Self::InFields(found), Value::Object(fields)) => {
                for (name, nulls) in found {
                    if let Some(field) = fields.get_mut(&name) {
                        nulls.restore(field);
                    } else if matches!(nulls, Self::Here) {
                        fields.insert(name, Value::Null);
                    }
                }
            }
            (Self::InElements(found), Value::Array(items)) => {
                for (at, nulls) in found {
                    nulls.restore(&mut items[at]);
                }
            }
            _ => {}
        }
    }
}
