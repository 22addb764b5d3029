//! Reads the table of types.

use std::collections::BTreeMap;
use std::sync::LazyLock;

static MESSAGES: LazyLock<BTreeMap<&str, Message>> = LazyLock::new(|| read(include_str!("kubernetes.txt")));

/// The only type that contains itself.
pub(crate) const JSON_SCHEMA: &str = "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaProps";
pub(crate) const OBJECT_META: &str = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta";

/// A type with fields.
#[derive(Debug)]
pub struct Message {
    /// Such as `io.k8s.api.core.v1.Pod`.
    pub(crate) name: &'static str,
    pub(crate) fields: Vec<Field>,
    /// Whether server-side apply treats it as one value.
    pub(crate) is_atomic: bool,
}

#[derive(Debug)]
pub(crate) struct Field {
    /// Its name in JSON.
    pub(crate) name: &'static str,
    /// Its number in protobuf, after those of the messages around it that JSON inlines. Empty if protobuf lacks it.
    pub(crate) numbers: Vec<u32>,
    pub(crate) shape: Shape,
    /// The type of the value, or of each element.
    pub(crate) kind: Type,
    pub(crate) is_required: bool,
    /// Whether a zero differs from no value.
    pub(crate) is_pointer: bool,
    /// Whether Go encodes it even if it is zero.
    pub(crate) is_always_encoded: bool,
    pub(crate) ownership: Ownership,
    /// Its value in the key of a list's element, if it is missing.
    pub(crate) key_default: Option<&'static str>,
    pub(crate) patch_strategy: PatchStrategy,
    /// Whether clients send `$retainKeys` for it.
    pub(crate) retains_keys: bool,
}

/// The parts of a field that server-side apply gives to different managers.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Ownership {
    /// None: it is one value.
    Atomic,
    /// The entries of a map, or the fields of a type that is not atomic itself.
    Granular,
    /// The scalars of a list.
    Set,
    /// The elements of a list, which these fields identify.
    Keyed(Vec<&'static str>),
}

/// How a strategic merge patch treats a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PatchStrategy {
    /// The list of the patch replaces it.
    Replace,
    /// It is a set of scalars.
    Set,
    /// Elements with the same value in this field are merged.
    MergeBy(&'static str),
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
    Float,
    /// Any JSON, where null is a value too.
    Json,
    /// A struct without fields.
    Empty,
    /// A JSON schema, or a value of another form.
    SchemaOr(Alternative),
    Message(&'static str),
}

/// The form that a keyword of a JSON schema can have in place of a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Alternative {
    Schemas,
    Flag,
    Texts,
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
        if group == "apiextensions.k8s.io" {
            let name = format!("io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.{version}.{name}");
            return MESSAGES.get(name.as_str());
        }
        let package = if group == "rbac.authorization.k8s.io" { "rbac" } else { group.trim_end_matches(".k8s.io") };
        MESSAGES.get(format!("io.k8s.api.{package}.{version}.{name}").as_str())
    }

    /// The type of a field or of its elements, if the field exists and that type has fields.
    #[must_use]
    pub fn child(&self, field: &str) -> Option<&'static Self> {
        self.field(field)?.message()
    }

    /// How a strategic merge patch treats a field, if it exists.
    #[must_use]
    pub fn patch_strategy(&self, field: &str) -> Option<PatchStrategy> {
        self.field(field).map(|field| field.patch_strategy)
    }

    /// Its name without its package, such as `PodSpec`.
    #[must_use]
    pub fn short_name(&self) -> &'static str {
        self.name.rsplit('.').next().unwrap_or_default()
    }

    /// The names of its fields.
    pub fn field_names(&self) -> impl Iterator<Item = &'static str> {
        self.fields.iter().map(|field| field.name)
    }

    pub(crate) fn field(&self, name: &str) -> Option<&Field> {
        self.fields.iter().find(|field| field.name == name)
    }

    /// The type that a field refers to.
    pub(crate) fn named(name: &str) -> &'static Self {
        &MESSAGES[name]
    }
}

impl Field {
    /// The type of the value or of each element, if that has fields.
    pub(crate) fn message(&self) -> Option<&'static Message> {
        if let Type::Message(name) = self.kind { Some(Message::named(name)) } else { None }
    }
}

fn read(table: &'static str) -> BTreeMap<&'static str, Message> {
    let mut messages: Vec<Message> = Vec::new();
    for line in table.lines().filter(|line| !line.starts_with('#')) {
        match (&line.split(' ').collect::<Vec<_>>()[..], messages.last_mut()) {
            (&["", name, numbers, kind, ref marks @ ..], Some(message)) => {
                message.fields.push(read_field(name, numbers, kind, marks));
            }
            (&[name], _) => messages.push(Message { name, fields: Vec::new(), is_atomic: false }),
            (&[name, "atomic"], _) => messages.push(Message { name, fields: Vec::new(), is_atomic: true }),
            _ => unreachable!("invariant: the table has no line such as {line:?}"),
        }
    }
    messages.into_iter().map(|message| (message.name, message)).collect()
}

fn read_field(name: &'static str, numbers: &str, kind: &'static str, marks: &[&'static str]) -> Field {
    let (shape, kind) = [("[]", Shape::List), ("{}", Shape::Map)]
        .into_iter()
        .find_map(|(sign, shape)| Some((shape, kind.strip_prefix(sign)?)))
        .unwrap_or((Shape::One, kind));
    let has = |mark| marks.contains(&mark);
    let value = |prefix| marks.iter().find_map(|mark| mark.strip_prefix(prefix));
    let ownership = match value("keys=") {
        Some(keys) => Ownership::Keyed(keys.split(',').collect()),
        None if has("set") => Ownership::Set,
        None if has("atomic") || shape == Shape::List => Ownership::Atomic,
        None => Ownership::Granular,
    };
    let patch_strategy = match value("merge=") {
        Some(key) => PatchStrategy::MergeBy(key),
        None if has("merge") => PatchStrategy::Set,
        None => PatchStrategy::Replace,
    };
    Field {
        name,
        numbers: numbers.split('.').filter_map(|number| number.parse().ok()).collect(),
        shape,
        kind: read_type(kind),
        is_required: has("!"),
        is_pointer: has("pointer"),
        is_always_encoded: has("always"),
        ownership,
        key_default: value("default="),
        patch_strategy,
        retains_keys: has("retain"),
    }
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
        "double" => Type::Float,
        "json" => Type::Json,
        "empty" => Type::Empty,
        "schema-or-list" => Type::SchemaOr(Alternative::Schemas),
        "schema-or-bool" => Type::SchemaOr(Alternative::Flag),
        "schema-or-strings" => Type::SchemaOr(Alternative::Texts),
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

    #[test]
    fn kinds_are_found_by_their_api_version() {
        for (api_version, kind) in [
            ("rbac.authorization.k8s.io/v1", "Role"),
            ("autoscaling/v2", "HorizontalPodAutoscaler"),
            ("admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicyBinding"),
            ("v1", "DeleteOptions"),
            ("apps/v1", "DeleteOptions"),
        ] {
            assert!(Message::find(api_version, kind).is_some(), "{api_version} {kind}");
        }
    }

    #[test]
    fn the_keys_of_lists_are_fields_of_their_elements() {
        for field in MESSAGES.values().flat_map(|message| &message.fields) {
            if let Ownership::Keyed(keys) = &field.ownership {
                assert!(keys.iter().all(|key| field.message().unwrap().field(key).is_some()), "{field:?}");
            }
        }
    }

    /// The depth of other values is bounded by their type.
    #[test]
    fn only_a_json_schema_contains_itself() {
        fn is_within(message: &Message, levels: usize) -> bool {
            let mut inner = message.fields.iter().filter_map(Field::message).filter(|inner| inner.name != JSON_SCHEMA);
            levels > 0 && inner.all(|inner| is_within(inner, levels - 1))
        }
        assert!(MESSAGES.values().all(|message| is_within(message, 16)));
    }
}
