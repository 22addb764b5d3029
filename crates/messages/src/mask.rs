//! Update masks: the paths of the fields that a change is about. With them, a client that is older than the server changes an
//! object without removing the fields that it does not know.
//!
//! A path has the names of fields with dots between them. It may continue into a map with a key, and into a list with the name of
//! an element: `` metadata.labels.`app.kubernetes.io/name` ``, `spec.template.spec.containers.main.image`.

use crate::kinds;
use crate::object::{Kind, Object};
use crate::text::quoted;
use prost::Message as _;
use prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, MapKey, MessageDescriptor, ReflectMessage as _, Value,
};
use std::collections::BTreeSet;
use std::sync::LazyLock;

/// How many paths a mask may have.
pub const PATHS_MAX: usize = 1_024;
/// How many elements the paths of a mask may search for their names, in the given and the known object together.
const SEARCHED_MAX: usize = 500_000;
/// If more than this differs within a field, [`paths_between`] names the field itself.
const PATHS_OF_FIELD_MAX: usize = 200;

pub(crate) static MESSAGES: LazyLock<DescriptorPool> = LazyLock::new(|| {
    DescriptorPool::decode(crate::FILE_DESCRIPTOR_SET).expect("invariant: the build has made the descriptors")
});

/// The paths of a mask, checked against the fields of a kind.
#[derive(Clone, Debug, PartialEq)]
pub struct Mask(Vec<Vec<Step>>);

/// One field of a path.
#[derive(Clone, Debug, PartialEq)]
struct Step {
    field: FieldDescriptor,
    /// The key in a map, or the name of an element of a list.
    member: Option<String>,
}

impl Mask {
    /// Reads the paths for objects like this one.
    ///
    /// # Errors
    /// A sentence about the first path that names no field.
    pub fn new(object: &Object, paths: &[String]) -> Result<Self, String> {
        if PATHS_MAX < paths.len() {
            return Err(format!("may have {PATHS_MAX} paths, and has {}", paths.len()));
        }
        let read =
            |path: &String| steps(descriptor(object.kind()), path).map_err(|why| format!("{}: {why}", quoted(path)));
        let mut distinct = Vec::new();
        for path in paths {
            let path = read(path)?;
            // A repetition changes nothing, and would copy its value again.
            if !distinct.contains(&path) {
                distinct.push(path);
            }
        }
        Ok(Self(distinct))
    }

    /// The known object with the fields of the mask as `given` has them. A field that `given` lacks is removed.
    ///
    /// # Errors
    /// A sentence, if a path names an element of a list that is not there, or is there twice.
    pub fn merge(&self, known: &Object, given: &Object) -> Result<Object, String> {
        let (mut merged, given) = (dynamic(known), dynamic(given));
        let mut search = Search::default();
        for path in &self.0 {
            search.copy(path, Some(&given), &mut merged)?;
        }
        Ok(known.decode_another(&merged.encode_to_vec()).expect("invariant: both have the same descriptor"))
    }

    /// The paths, and the values that `given` has there, as bytes: equal for equal changes.
    #[must_use]
    pub fn content(&self, given: &Object) -> Vec<u8> {
        let given = dynamic(given);
        let mut bytes = Vec::new();
        let mut search = Search::default();
        for path in &self.0 {
            for Step { field, member } in path {
                bytes.extend(field.number().to_le_bytes());
                bytes.extend(member.iter().flat_map(|member| member.bytes()).chain([0]));
            }
            if let Some(value) = search.value_at(path, &given) {
                write_canonically(value, &mut bytes);
            }
            bytes.push(0);
        }
        bytes
    }
}

/// The paths of the fields in which two objects of one kind differ: the mask that makes `after` of `before`.
#[must_use]
pub fn paths_between(before: &Object, after: &Object) -> Vec<String> {
    differences(&dynamic(before), &dynamic(after))
}

/// The message of a kind.
#[must_use]
pub fn descriptor(kind: Kind) -> MessageDescriptor {
    let name = if kind.kind == kinds::EVENT.kind { "ObjectEvent" } else { kind.kind };
    MESSAGES.get_message_by_name(&format!("holdfast.v1.{name}")).expect("invariant: each kind has a message")
}

fn dynamic(object: &Object) -> DynamicMessage {
    DynamicMessage::decode(descriptor(object.kind()), &object.encoded()[..])
        .expect("invariant: both have the same descriptor")
}

fn steps(mut message: MessageDescriptor, mut path: &str) -> Result<Vec<Step>, String> {
    let mut steps = Vec::new();
    loop {
        let (name, mut rest) = split(path)?;
        let field = message.get_field_by_name(name).or_else(|| message.get_field_by_json_name(name));
        let field = field.ok_or_else(|| format!("{} has no field {}", message.name(), quoted(name)))?;
        let inner = field.kind().as_message().cloned();
        let member = match rest {
            // The values of maps have no fields, so a key needs no quotes.
            Some(key) if field.is_map() => {
                rest = None;
                Some(key.strip_prefix('`').and_then(|key| key.strip_suffix('`')).unwrap_or(key))
            }
            Some(_) if field.is_list() && !inner.as_ref().is_some_and(has_names) => {
                return Err(format!("the elements of {name} have no names, so only the whole list can be named"));
            }
            Some(more) if field.is_list() => {
                let (member, more) = split(more)?;
                rest = more;
                Some(member)
            }
            _ => None,
        };
        steps.push(Step { field, member: member.map(str::to_owned) });
        let Some(rest) = rest else { return Ok(steps) };
        (message, path) = (inner.ok_or_else(|| format!("{name} has no fields"))?, rest);
    }
}

/// The first part of a path, without its backticks, and the rest.
fn split(path: &str) -> Result<(&str, Option<&str>), String> {
    let Some(inside) = path.strip_prefix('`') else {
        return Ok(path.split_once('.').map_or((path, None), |(first, rest)| (first, Some(rest))));
    };
    match inside.split_once('`') {
        Some((first, "")) => Ok((first, None)),
        Some((first, rest)) if rest.starts_with('.') => Ok((first, Some(&rest[1..]))),
        _ => Err("backticks must enclose a whole part".to_owned()),
    }
}

fn has_names(message: &MessageDescriptor) -> bool {
    ["name", "metadata"].iter().any(|name| message.get_field_by_name(name).is_some())
}

/// The name of an element of a list; empty if it has none.
fn name_of(element: &Value) -> String {
    let Some(message) = element.as_message() else { return String::new() };
    match message.get_field_by_name("name") {
        Some(name) => name.as_str().unwrap_or_default().to_owned(),
        None => message.get_field_by_name("metadata").map(|metadata| name_of(&metadata)).unwrap_or_default(),
    }
}

/// Follows the paths of one mask, and counts the elements of the lists that it searches.
#[derive(Default)]
struct Search {
    elements: usize,
}

impl Search {
    fn position(&mut self, list: &[Value], field: &FieldDescriptor, name: &str) -> Result<Option<usize>, String> {
        self.elements += list.len();
        if self.elements > SEARCHED_MAX {
            return Err(format!("may search {SEARCHED_MAX} elements of lists: name all of {}", field.name()));
        }
        let mut found = list.iter().enumerate().filter(|(_, element)| name_of(element) == name);
        match (found.next(), found.next()) {
            (first, None) => Ok(first.map(|(index, _)| index)),
            _ => Err(format!("{} has {} twice, so only the whole list can be named", field.name(), quoted(name))),
        }
    }

    /// The value that one step leads to.
    fn member_of<'a>(&mut self, message: &'a DynamicMessage, step: &Step) -> Result<Option<&'a Value>, String> {
        let Step { field, member } = step;
        let Some((_, value)) = message.fields().find(|(own, _)| own.number() == field.number()) else {
            return Ok(None);
        };
        Ok(match (value, member) {
            (Value::Map(map), Some(key)) => map.get(&MapKey::String(key.clone())),
            (Value::List(list), Some(name)) => self.position(list, field, name)?.map(|index| &list[index]),
            (value, _) => Some(value),
        })
    }

    fn value_at<'a>(&mut self, path: &[Step], message: &'a DynamicMessage) -> Option<&'a Value> {
        let (step, rest) = path.split_first()?;
        let value = self.member_of(message, step).ok()??;
        if rest.is_empty() { Some(value) } else { self.value_at(rest, value.as_message()?) }
    }

    /// Makes a field of `to` as it is in `from`.
    fn copy(&mut self, path: &[Step], from: Option<&DynamicMessage>, to: &mut DynamicMessage) -> Result<(), String> {
        let Some((step @ Step { field, member }, rest)) = path.split_first() else { return Ok(()) };
        let given = from.map(|from| self.member_of(from, step)).transpose()?.flatten();
        if given.is_none() && !to.has_field(field) {
            return Ok(());
        }
        let below = |search: &mut Self, to: &mut Value| match to.as_message_mut() {
            Some(to) => search.copy(rest, given.and_then(Value::as_message), to),
            None => Ok(()),
        };
        match (to.get_field_mut(field), member) {
            (Value::Map(map), Some(key)) => {
                let key = MapKey::String(key.clone());
                match given {
                    Some(value) => map.insert(key, value.clone()),
                    None => map.remove(&key),
                };
            }
            (Value::List(list), Some(name)) => match (self.position(list, field, name)?, rest.is_empty(), given) {
                (Some(index), false, _) => below(self, &mut list[index])?,
                (None, false, _) => return Err(format!("{} has no element {}", field.name(), quoted(name))),
                (Some(index), true, Some(element)) => list[index] = element.clone(),
                (Some(index), true, None) => drop(list.remove(index)),
                (None, true, element) => list.extend(element.cloned()),
            },
            (value, _) if !rest.is_empty() => below(self, value)?,
            (value, _) => match given {
                Some(given) => *value = given.clone(),
                None => to.clear_field(field),
            },
        }
        Ok(())
    }
}

/// The library writes maps in any order.
fn write_canonically(value: &Value, bytes: &mut Vec<u8>) {
    match value {
        Value::Message(message) => message.fields().for_each(|(field, value)| {
            bytes.extend(field.number().to_le_bytes());
            write_canonically(value, bytes);
        }),
        Value::List(list) => list.iter().for_each(|element| write_canonically(element, bytes)),
        Value::Map(map) => map.keys().collect::<BTreeSet<_>>().into_iter().for_each(|key| {
            write_canonically(&key.clone().into(), bytes);
            write_canonically(&map[key], bytes);
        }),
        Value::String(text) => bytes.extend(text.as_bytes()),
        Value::Bytes(content) => bytes.extend_from_slice(content),
        Value::Bool(flag) => bytes.push((*flag).into()),
        Value::I32(number) | Value::EnumNumber(number) => bytes.extend(number.to_le_bytes()),
        Value::I64(number) => bytes.extend(number.to_le_bytes()),
        Value::U32(number) => bytes.extend(number.to_le_bytes()),
        Value::U64(number) => bytes.extend(number.to_le_bytes()),
        Value::F32(number) => bytes.extend(number.to_le_bytes()),
        Value::F64(number) => bytes.extend(number.to_le_bytes()),
    }
    bytes.push(0xff);
}

fn differences(before: &DynamicMessage, after: &DynamicMessage) -> Vec<String> {
    let mut paths = Vec::new();
    for field in before.descriptor().fields() {
        let (old, new) = (before.get_field(&field), after.get_field(&field));
        let is_added_or_removed = field.supports_presence() && before.has_field(&field) != after.has_field(&field);
        let within = match (&*old, &*new) {
            _ if is_added_or_removed => None,
            _ if old == new => continue,
            (Value::Message(old), Value::Message(new)) => Some(differences(old, new)),
            (Value::List(old), Value::List(new)) => differences_by_name(old, new),
            (Value::Map(old), Value::Map(new)) => {
                let keys = old.keys().chain(new.keys()).filter(|key| old.get(key) != new.get(key));
                let keys: BTreeSet<_> = keys.filter_map(MapKey::as_str).collect();
                Some(keys.into_iter().map(|key| format!("`{key}`")).collect())
            }
            _ => None,
        };
        match within.filter(|within| within.len() <= PATHS_OF_FIELD_MAX) {
            Some(within) => paths.extend(within.iter().map(|path| format!("{}.{path}", field.name()))),
            None => paths.push(field.name().to_owned()),
        }
    }
    paths
}

/// `None` if names do not tell the elements apart, or if a mask cannot make the new order.
fn differences_by_name(old: &[Value], new: &[Value]) -> Option<Vec<String>> {
    let [old_names, new_names] = [old, new].map(|list| list.iter().map(name_of).collect::<Vec<_>>());
    let [in_old, in_new] = [&old_names, &new_names].map(|names| names.iter().collect::<BTreeSet<_>>());
    let is_usable = |name: &&String| !name.is_empty() && !name.contains('`');
    if in_old.len() < old.len() || in_new.len() < new.len() || !in_old.iter().chain(&in_new).all(is_usable) {
        return None;
    }
    let (staying, removed): (Vec<_>, Vec<_>) = old_names.iter().zip(old).partition(|(name, _)| in_new.contains(name));
    let mut paths = Vec::new();
    for ((name, old), (new_name, new)) in staying.iter().zip(new_names.iter().zip(new)) {
        if *name != new_name {
            return None;
        }
        paths.extend(differences(old.as_message()?, new.as_message()?).iter().map(|path| format!("`{name}`.{path}")));
    }
    let added_or_removed = removed.iter().map(|(name, _)| *name).chain(&new_names[staying.len()..]);
    paths.extend(added_or_removed.map(|name| format!("`{name}`")));
    Some(paths)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1;
    use proptest::prelude::*;
    use serde_json::json;

    fn pod(value: serde_json::Value) -> Object {
        serde_json::from_value::<v1::Pod>(value).unwrap().into()
    }

    #[test]
    fn a_mask_neither_repeats_values_nor_searches_without_end() {
        let env: serde_json::Value = (0..1_000).map(|number| json!({"name": format!("V{number}")})).collect();
        let large = pod(json!({"spec": {"containers": [{"name": "a", "env": env}]}}));
        let mask = |paths: Vec<String>| Mask::new(&large, &paths).unwrap();
        assert_eq!(mask(vec!["spec".to_owned(); PATHS_MAX]), mask(vec!["spec".to_owned()]));
        let variables = |count| mask((0..count).map(|number| format!("spec.containers.a.env.V{number}")).collect());
        assert_eq!(variables(PATHS_OF_FIELD_MAX).merge(&large, &large), Ok(large.clone()));
        assert!(variables(1_000).merge(&large, &large).unwrap_err().contains("may search 500000 elements"));
    }

    fn merged(known: &Object, given: &Object, paths: &[&str]) -> Result<Object, String> {
        let paths: Vec<_> = paths.iter().map(ToString::to_string).collect();
        Mask::new(known, &paths)?.merge(known, given)
    }

    #[test]
    fn only_the_named_fields_are_taken() {
        let of = |labels, containers| pod(json!({"metadata": {"labels": labels}, "spec": {"containers": containers}}));
        let (labels, a, b) = (
            json!({"x": "1", "y.z/w": "2"}),
            json!({"name": "a", "image": "a:1", "args": ["-v"]}),
            json!({"name": "b"}),
        );
        let known = of(&labels, json!([a, b]));
        let new_labels = json!({"x": "3"});
        let given = of(&new_labels, json!([{"name": "c"}, {"name": "a", "image": "a:2"}]));
        for (path, labels, containers) in [
            ("metadata.labels", &new_labels, json!([a, b])),
            ("metadata.labels.x", &json!({"x": "3", "y.z/w": "2"}), json!([a, b])),
            ("metadata.labels.y.z/w", &json!({"x": "1"}), json!([a, b])),
            ("metadata.labels.`y.z/w`", &json!({"x": "1"}), json!([a, b])),
            ("spec.containers.a.image", &labels, json!([{"name": "a", "image": "a:2", "args": ["-v"]}, b])),
            ("spec.containers.`a`", &labels, json!([{"name": "a", "image": "a:2"}, b])),
            ("spec.containers.b", &labels, json!([a])),
            ("spec.containers.c", &labels, json!([a, b, {"name": "c"}])),
            ("spec.containers.a.liveness_probe.period_seconds", &labels, json!([a, b])),
            ("spec.securityContext.runAsUser", &labels, json!([a, b])),
        ] {
            assert_eq!(merged(&known, &given, &[path]).unwrap(), of(labels, containers), "{path}");
        }
    }

    #[test]
    fn a_path_that_leads_nowhere_is_refused() {
        let known = pod(json!({"spec": {"containers": [{"name": "a"}, {"name": "twice"}, {"name": "twice"}]}}));
        for (path, why) in [
            ("", "Pod has no field \"\""),
            ("spec.paused", "PodSpec has no field \"paused\""),
            ("metadata.name.first", "name has no fields"),
            ("spec.containers.a.args.0", "the elements of args have no names"),
            ("spec.containers.`a", "backticks must enclose"),
            ("spec.containers.b.image", "containers has no element \"b\""),
            ("spec.containers.twice", "has \"twice\" twice"),
        ] {
            let found = merged(&known, &known, &[path]).unwrap_err();
            assert!(found.contains(why), "{path}: {found}");
        }
    }

    #[test]
    fn the_paths_between_two_objects_are_as_narrow_as_possible() {
        let with = |image| pod(json!({"spec": {"containers": [{"name": "a"}, {"name": "b", "image": image}]}}));
        assert_eq!(paths_between(&with("1"), &with("2")), ["spec.containers.`b`.image"]);
        assert_eq!(paths_between(&with("1"), &with("1")), [""; 0]);
    }

    fn pods() -> impl Strategy<Value = Object> {
        let labels = proptest::collection::btree_map("[ab.`]{0,2}", "[xy]?", 0..3);
        let container = ("[ab.`]?", "[xy]?", proptest::option::of(0..2)).prop_map(|(name, image, period)| {
            json!({"name": name, "image": image, "livenessProbe": period.map(|period| json!({"periodSeconds": period}))})
        });
        (labels, proptest::collection::vec(container, 0..4), proptest::option::of(0..2)).prop_map(|(labels, containers, grace)| {
            pod(json!({"metadata": {"labels": labels}, "spec": {"containers": containers, "terminationGracePeriodSeconds": grace}}))
        })
    }

    proptest! {
        #[test]
        fn the_mask_between_two_objects_makes_one_of_the_other(before in pods(), after in pods()) {
            let mask = Mask::new(&before, &paths_between(&before, &after)).unwrap();
            prop_assert_eq!(&mask.merge(&before, &after).unwrap(), &after);
            prop_assert_eq!(mask.content(&after), mask.content(&after.clone()));
            prop_assert_eq!(mask.content(&before) == mask.content(&after), before == after);
        }

        #[test]
        fn no_path_panics(path in "(spec|metadata|containers|labels|image|livenessProbe|a|é|`|\\.){0,9}", known in pods(), given in pods()) {
            if let Ok(merged) = merged(&known, &given, &[&path]) {
                prop_assert_eq!(merged.kind(), known.kind());
            }
        }
    }
}
