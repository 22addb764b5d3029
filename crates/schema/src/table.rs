//! Reads the table of types.

use std::collections::BTreeMap;
use std::sync::LazyLock;

static MESSAGES: LazyLock<BTreeMap<&str, Message>> = LazyLock::new(|| read(include_str!("kubernetes.txt")));

/// A type with fields.
#[derive(Debug)]
pub struct Message {
    /// Such as `io.k8s.api.core.v1.Pod`.
    pub(crate) name: &'static str,
    pub(crate) fields: Vec<Field>,
}

#[derive(Debug)]
pub(crate) struct Field {
    /// Its name in JSON.
    pub(crate) name: &'static str,
    /// Its number in protobuf, unless it is a part of another field there.
    pub(crate) number: Option<u32>,
    pub(crate) shape: Shape,
    /// The type of the value, or of each element.
    pub(crate) kind: Type,
    pub(crate) is_required: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    One,
    List,
    /// The keys are texts.
    Map,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Type {
    Text,
    Bytes,
    Flag,
    Int32,
    Int64,
    /// In whole seconds.
    Time,
    MicroTime,
    Quantity,
    IntOrText,
    /// Any JSON.
    Any,
    Message(&'static str),
}

impl Message {
    /// The type of a kind, or another type of a group, such as `PodTemplateSpec` of `v1`.
    #[must_use]
    pub fn find(api_version: &str, name: &str) -> Option<&'static Self> {
        // Every group has these options.
        if name == "DeleteOptions" {
            return MESSAGES.get("io.k8s.apimachinery.pkg.apis.meta.v1.DeleteOptions");
        }
        let (group, version) = api_version.split_once('/').unwrap_or(("core", api_version));
        let package = if group == "rbac.authorization.k8s.io" { "rbac" } else { group.trim_end_matches(".k8s.io") };
        MESSAGES.get(format!("io.k8s.api.{package}.{version}.{name}").as_str())
    }

    /// The type that a field refers to.
    pub(crate) fn named(name: &str) -> &'static Self {
        &MESSAGES[name]
    }
}

fn read(table: &'static str) -> BTreeMap<&'static str, Message> {
    let mut messages: Vec<Message> = Vec::new();
    for line in table.lines().filter(|line| !line.starts_with('#')) {
        match (&line.split(' ').collect::<Vec<_>>()[..], messages.last_mut()) {
            (&[name], _) => messages.push(Message { name, fields: Vec::new() }),
            (&["", name, number, kind, ref marks @ ..], Some(message)) => {
                let shapes = [("[]", Shape::List), ("{}", Shape::Map)].into_iter();
                let (shape, kind) = { shapes }
                    .find_map(|(sign, shape)| Some((shape, kind.strip_prefix(sign)?)))
                    .unwrap_or((Shape::One, kind));
                let (number, kind, is_required) = (number.parse().ok(), read_type(kind), marks == ["!"]);
                message.fields.push(Field { name, number, shape, kind, is_required });
            }
            _ => unreachable!("invariant: the table has no line such as {line:?}"),
        }
    }
    messages.into_iter().map(|message| (message.name, message)).collect()
}

fn read_type(word: &'static str) -> Type {
    match word {
        "string" => Type::Text,
        "bytes" => Type::Bytes,
        "bool" => Type::Flag,
        "int32" => Type::Int32,
        "int64" => Type::Int64,
        "time" => Type::Time,
        "microtime" => Type::MicroTime,
        "quantity" => Type::Quantity,
        "int-or-string" => Type::IntOrText,
        "any" => Type::Any,
        name => Type::Message(name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_has_every_type_that_it_names() {
        for field in MESSAGES.values().flat_map(|message| &message.fields) {
            assert!(!matches!(field.kind, Type::Message(name) if !MESSAGES.contains_key(name)), "{field:?}");
        }
        assert_eq!(
            Message::find("storage.k8s.io/v1", "StorageClass").unwrap().name,
            "io.k8s.api.storage.v1.StorageClass"
        );
    }
}
