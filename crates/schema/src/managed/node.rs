//! The structure of a value for server-side apply: its parts, and the steps that lead to them.

use super::set::{field_step, key_step, value_step};
use crate::conform::zero;
use crate::custom::schema::{JsonType, ListType, Schema};
use crate::object_type::ObjectType;
use crate::scalar::int64;
use crate::size::{Budget, Excess, MAP_VALUES};
use crate::table::{Field, Message, OBJECT_META, Ownership, Shape, Type};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// The type of a value.
#[derive(Clone, Copy, Debug)]
pub(super) enum Node<'a> {
    /// It has no parts.
    Leaf,
    Struct(&'a Message),
    Map(&'a Field),
    /// A set, or a list with keys.
    List(&'a Field),
    /// An object of a custom resource that is not atomic.
    CustomObject(&'a Schema),
    /// A set or a list with keys in a custom resource.
    CustomList(&'a Schema),
    /// No schema describes it. An object is a map, and any other value is a leaf.
    Deduced,
}

/// The values that one step leads to. There are several if a list has a key more than once.
pub(super) struct Part<'a, 'v> {
    pub(super) node: Node<'a>,
    pub(super) values: Vec<&'v Value>,
}

impl<'a> Node<'a> {
    pub(super) fn root(of: ObjectType<'a>) -> Self {
        match of {
            ObjectType::BuiltIn(message) => Self::Struct(message),
            ObjectType::Custom(version) => Self::CustomObject(&version.schema),
        }
    }

    fn custom(schema: &'a Schema) -> Self {
        match schema.kind {
            Some(JsonType::Object) if !schema.is_atomic_map => Self::CustomObject(schema),
            Some(JsonType::Array) if schema.list_type != ListType::Atomic => Self::CustomList(schema),
            None if !schema.is_int_or_string => Self::Deduced,
            _ => Self::Leaf,
        }
    }

    fn of(field: &'a Field) -> Self {
        match (&field.ownership, field.shape) {
            (Ownership::Atomic, _) => Self::Leaf,
            (_, Shape::One) => Self::element_of(field),
            (_, Shape::Map) => Self::Map(field),
            (_, Shape::List) => Self::List(field),
        }
    }

    fn element_of(field: &Field) -> Self {
        field.message().filter(|message| !message.is_atomic).map_or(Self::Leaf, Self::Struct)
    }

    /// The type of a field, of an entry of a map, or of any element of a list.
    pub(super) fn child(self, name: &str) -> Self {
        match self {
            Self::Leaf => Self::Leaf,
            Self::Struct(message) => message.field(name).map_or(Self::Leaf, Self::of),
            Self::Map(field) | Self::List(field) => Self::element_of(field),
            Self::CustomObject(schema) if schema.is_resource && name == "metadata" => {
                Self::Struct(Message::named(OBJECT_META))
            }
            Self::CustomObject(schema) => schema.field(name).map_or(Self::Deduced, Self::custom),
            Self::CustomList(schema) if schema.list_type == ListType::Set => Self::Leaf,
            Self::CustomList(schema) => schema.items.as_deref().map_or(Self::Deduced, Self::custom),
            Self::Deduced => Self::Deduced,
        }
    }

    /// Whether the fields of an object of this type are parts.
    pub(super) fn has_fields(self) -> bool {
        matches!(self, Self::Struct(_) | Self::Map(_) | Self::CustomObject(_) | Self::Deduced)
    }

    /// Whether the elements of a list of this type are parts.
    pub(super) fn has_elements(self) -> bool {
        matches!(self, Self::List(_) | Self::CustomList(_))
    }

    pub(super) fn is_leaf(self, value: &Value) -> bool {
        match self {
            Self::Leaf => true,
            Self::Deduced => !value.is_object(),
            Self::CustomObject(_) => !value.is_object() && !value.is_null(),
            Self::CustomList(_) => !value.is_array() && !value.is_null(),
            Self::Struct(_) | Self::Map(_) | Self::List(_) => false,
        }
    }

    /// Whether the type names this field. Other parts are entries of a map or elements of a list.
    pub(super) fn declares(self, name: &str) -> bool {
        match self {
            Self::Struct(_) => true,
            Self::CustomObject(schema) => schema.properties.contains_key(name) || schema.is_resource_field(name),
            _ => false,
        }
    }

    /// Whether a declared field is removed with all its parts once no manager owns any of them.
    pub(super) fn is_removed_whole(self, name: &str) -> bool {
        match (self, self.child(name)) {
            (_, Self::Leaf) => true,
            (Self::Struct(message), _) => message.field(name).is_some_and(|field| field.is_pointer),
            (_, child) => !matches!(child, Self::Struct(_)),
        }
    }

    /// The step to an element of a list.
    pub(super) fn element_step(self, element: &Value) -> String {
        match self {
            Self::List(field) => built_in_step(field, element),
            Self::CustomList(schema) => {
                schema.key_of(element).map_or_else(|| value_step(element), |key| key_step(&key))
            }
            _ => value_step(element),
        }
    }

    pub(super) fn parts<'v>(self, value: &'v Value) -> BTreeMap<String, Part<'a, 'v>> {
        let mut parts = BTreeMap::new();
        let mut add =
            |step, node, value| parts.entry(step).or_insert(Part { node, values: Vec::new() }).values.push(value);
        match value {
            Value::Object(fields) if self.has_fields() => {
                fields.iter().for_each(|(name, value)| add(field_step(name), self.child(name), value));
            }
            Value::Array(items) if self.has_elements() => {
                items.iter().for_each(|item| add(self.element_step(item), self.child(""), item));
            }
            _ => {}
        }
        parts
    }

    /// The parts of a value, with the fields that Go encodes although they are not set. Kubernetes compares objects in that form, so
    /// it decides whether a manager has added a struct, or only fields of it.
    pub(super) fn encoded_parts<'v>(self, value: &'v Value) -> BTreeMap<String, Part<'a, 'v>> {
        let mut parts = self.parts(value);
        if let (Self::Struct(message), Value::Object(fields)) = (self, value) {
            for field in &message.fields {
                if let Some(zero) = encoded_zero(field)
                    && !fields.contains_key(field.name)
                {
                    parts.insert(field_step(field.name), Part { node: Self::of(field), values: vec![zero] });
                }
            }
        }
        parts
    }

    /// Counts the `FieldsV1` of a manager that owns all of a value, without making them.
    pub(super) fn count_paths(self, value: &Value, budget: &mut Budget) -> Result<(), Excess> {
        match value {
            Value::Object(fields) if self.has_fields() && !fields.is_empty() => {
                budget.add(MAP_VALUES + 1, 0)?;
                for (name, value) in fields {
                    budget.add(0, name.len())?;
                    self.child(name).count_paths(value, budget)?;
                }
            }
            Value::Array(items) if self.has_elements() && !items.is_empty() => {
                budget.add(MAP_VALUES + 1, 0)?;
                for item in items {
                    budget.add(0, self.element_step(item).len())?;
                    self.child("").count_paths(item, budget)?;
                }
            }
            _ => budget.add(1, 0)?,
        }
        Ok(())
    }
}

fn built_in_step(list: &Field, element: &Value) -> String {
    let (Ownership::Keyed(keys), Some(message)) = (&list.ownership, list.message()) else { return value_step(element) };
    let value = |field: &Field| match &element[field.name] {
        Value::Null if field.is_always_encoded => Some(zero(field.shape, field.kind)),
        Value::Null if element.get(field.name).is_some() => Some(Value::Null),
        Value::Null => field.key_default.map(Value::from),
        given => Some(int64(given).map_or_else(|| given.clone(), Value::from)),
    };
    key_step(&keys.iter().filter_map(|key| Some((*key, value(message.field(key)?)?))).collect())
}

/// The value that Go encodes for a field that is not set, if it encodes one.
fn encoded_zero(field: &Field) -> Option<&'static Value> {
    static ZEROS: LazyLock<[Value; 6]> =
        LazyLock::new(|| [Value::Null, json!({}), json!(false), json!(0), json!("0"), json!("")]);
    let is_struct = field.shape == Shape::One
        && matches!(field.kind, Type::Message(_) | Type::Quantity | Type::IntOrText | Type::Time | Type::MicroTime);
    let is_encoded = field.is_always_encoded || is_struct && !field.is_pointer && field.name != "creationTimestamp";
    if !is_encoded {
        return None;
    }
    let is_nil = field.is_pointer || field.shape != Shape::One;
    let value = if is_nil { Value::Null } else { zero(field.shape, field.kind) };
    ZEROS.iter().find(|zero| **zero == value)
}
