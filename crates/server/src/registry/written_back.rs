//! Reading an object and writing it back changes nothing, whichever of its fields are given, missing or zero.

use super::fixture::{self, context};
use super::*;
use access::Role;
use api::manifest::{self, Object};
use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::RngSeed;
use prost_reflect::{DescriptorPool, MessageDescriptor};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The fields that only the server sets.
const OF_THE_SERVER: [&str; 8] = [
    "status",
    "uid",
    "generation",
    "resourceversion",
    "creationtimestamp",
    "ownerreferences",
    "deletiontimestamp",
    "deletiongraceperiodseconds",
];

/// Objects that have every field between them, as they are written.
fn samples() -> Vec<Value> {
    manifest::parse_values("every_field.yaml", include_str!("every_field.yaml")).unwrap()
}

/// A name of a field, whether it is spelled as in a manifest or as in a .proto file.
fn plain(name: &str) -> String {
    name.replace('_', "").to_lowercase()
}

/// Notes the fields of a message and of those below it, and which of them a value has.
fn note_fields(message: &MessageDescriptor, value: &Value, all: &mut BTreeSet<String>, given: &mut BTreeSet<String>) {
    for field in message.fields().filter(|field| !OF_THE_SERVER.contains(&plain(field.name()).as_str())) {
        // Kept fields stand beside the others.
        if !["kept_fields", "disabled_flags"].contains(&field.name()) {
            all.insert(field.full_name().to_owned());
        }
        let found = value.as_object().unwrap().iter().find(|(name, _)| plain(name) == plain(field.name()));
        let Some((_, found)) = found else { continue };
        given.insert(field.full_name().to_owned());
        if let Some(inner) = field.kind().as_message().filter(|_| !field.is_map()) {
            let items = found.as_array().map_or(std::slice::from_ref(found), Vec::as_slice);
            for item in items {
                note_fields(inner, item, all, given);
            }
        }
    }
}

#[test]
fn the_samples_have_every_field_of_every_kind_that_can_be_applied() {
    let pool = DescriptorPool::decode(api::FILE_DESCRIPTOR_SET).unwrap();
    let (mut all, mut given, samples) = (BTreeSet::new(), BTreeSet::new(), samples());
    for kind in Kinds::built_in().iter().filter(|row| row.supports(Verb::Apply)) {
        let message = pool.get_message_by_name(&format!("holdfast.v1.{}", kind.kind)).unwrap();
        let of_kind = samples.iter().filter(|sample| sample["kind"] == *kind.kind);
        of_kind.chain([&json!({})]).for_each(|sample| note_fields(&message, sample, &mut all, &mut given));
    }
    assert_eq!(all.difference(&given).collect::<Vec<_>>(), [""; 0], "every_field.yaml lacks these");
}

/// The JSON pointers to all parts of a value.
fn parts(value: &Value, at: &str) -> Vec<String> {
    let inner: Vec<(String, &Value)> = match value {
        Value::Object(map) => map.iter().map(|(name, inner)| (name.replace('/', "~1"), inner)).collect(),
        Value::Array(items) => items.iter().enumerate().map(|(index, inner)| (index.to_string(), inner)).collect(),
        _ => Vec::new(),
    };
    let with_parts = |(name, inner)| {
        let at = format!("{at}/{name}");
        [parts(inner, &at), vec![at]].concat()
    };
    inner.into_iter().flat_map(with_parts).collect()
}

/// Replaces a part with one of the values that are most often taken for a missing one, or with another spelling.
fn edit(part: &mut Value, choice: Index) {
    let values = match part {
        Value::Bool(_) => json!([true, false]),
        Value::Number(_) => json!([0, 1, 7]),
        Value::String(_) => json!(["", "0", "1", "0%", "1500m", "1e3", "0.5Gi", "1000001", "true", "a: b\n"]),
        Value::Array(items) => {
            json!([[], items.iter().rev().collect::<Vec<_>>(), items.iter().skip(1).collect::<Vec<_>>()])
        }
        Value::Object(_) | Value::Null => json!([{}]),
    };
    let values = values.as_array().unwrap();
    // In a manifest, null is a missing field.
    *part = values.get(choice.index(values.len() * 3 / 2 + 1)).cloned().unwrap_or_default();
}

fn accepted(sample: &Value) -> Option<Object> {
    manifest::parse_json(sample).ok().filter(|object| api::convert::findings(object).is_empty())
}

async fn write(registry: &Registry, object: Object, mask: &[String]) -> Result<Committed, ApiError> {
    let change = Change::apply(object, ApplyOptions { mask, has_finalizers: false }, WriteOptions::default())?;
    Ok(registry.execute(&context(Role::Admin), change).await?.committed)
}

/// Applies an object, and writes it back in both ways: whole, as text; and by a change of one field. Returns the refusal of the
/// object itself.
async fn check(object: Object) -> Result<(), ApiError> {
    let (registry, kind) = (fixture::registry(), object.resource());
    let key = key_of(object.namespace(), object.name())?;
    write(&registry, object, &[]).await?;
    let Found { state, record } =
        registry.get(&context(Role::Admin), kind, &key, super::When::default()).await.unwrap();
    let stored = api::convert::record_to_wire(&state, &record);
    let text = manifest::to_yaml(&stored).unwrap();
    let read = manifest::parse("stored.yaml", &text).unwrap_or_else(|errors| panic!("{errors:?}\n{text}")).remove(0);
    for (object, mask) in [(read.object, Vec::new()), (stored, vec!["metadata.labels".to_owned()])] {
        let written = write(&registry, object, &mask).await.unwrap_or_else(|error| panic!("{error}\n{text}"));
        assert!(!written.changed, "with the mask {mask:?}, this has changed:\n{text}");
    }
    Ok(())
}

#[tokio::test]
async fn the_samples_are_written_back_without_a_change() {
    for sample in samples() {
        check(manifest::parse_json(&sample).unwrap()).await.unwrap();
    }
}

#[tokio::test]
async fn a_stored_object_that_breaks_a_rule_stays_editable_and_gets_no_further_fault() {
    let service = |ports: Value, team: &str| {
        let metadata = json!({"name": "db", "labels": {"team": team}});
        let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {"ports": ports}});
        manifest::parse_json(&service).unwrap()
    };
    // Of several ports, each needs a name.
    let faulty = json!([{"port": 1}, {"name": "b", "port": 2}]);
    let registry = fixture::registry();
    let refusal = write(&registry, service(faulty.clone(), "red"), &[]).await.unwrap_err();
    assert!(refusal.to_string().contains("spec.ports[0].name"), "{refusal}");

    let stored = service(faulty.clone(), "red");
    let command = api::convert::command_from_wire(&stored).unwrap().unwrap();
    let unchecked = Change::patch(stored.resource(), key_of("", "db").unwrap(), command, WriteOptions::default());
    registry.execute(&context(Role::Admin), unchecked.unwrap()).await.unwrap();
    let worse = json!([{"port": 1}, {"name": "b", "port": 2}, {"name": "c", "port": 2}]);
    for (team, mask) in [("blue", Vec::new()), ("green", vec!["metadata.labels".to_owned(), "spec.ports".to_owned()])] {
        assert!(write(&registry, service(faulty.clone(), team), &mask).await.unwrap().changed);
        let refusal = write(&registry, service(worse.clone(), team), &mask).await.unwrap_err();
        assert!(refusal.to_string().contains("spec.ports[2]"), "{refusal}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_accepted_object_is_written_back_without_a_change(
        sample in proptest::sample::select(samples()),
        edits in proptest::collection::vec(any::<(Index, Index)>(), 1..24),
    ) {
        let mut sample = sample;
        for (place, choice) in edits {
            let mut edited = sample.clone();
            edit(edited.pointer_mut(place.get::<String>(&parts(&sample, ""))).unwrap(), choice);
            if accepted(&edited).is_some() {
                sample = edited;
            }
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        prop_assume!(runtime.block_on(check(accepted(&sample).unwrap())).is_ok());
    }
}
