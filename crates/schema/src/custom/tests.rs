//! The files in `answers` have one case on each line, with the answers that kube-apiserver 1.34.3 gave.

use super::pattern::Patterns;
use super::*;
use crate::json_path::JsonPath;
use crate::managed::{self, ApplyError, Manager};
use crate::validation::Cause;
use crate::{Message, ObjectType, arbitrary, normalize};
use proptest::collection::btree_map;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use regex_automata::nfa::thompson::pikevm::PikeVM;
use serde_json::{Map, json};
use std::collections::BTreeSet;

const TIME: &str = "2024-05-01T12:00:00Z";

pub(crate) fn cases(lines: &str) -> impl Iterator<Item = Value> {
    lines.lines().map(|line| serde_json::from_str(line).unwrap())
}

fn overlay(mut base: Value, changes: &Value) -> Value {
    for (name, change) in changes.as_object().into_iter().flatten() {
        let is_merged = base[name].is_object() && change.is_object();
        base[name] = if is_merged { overlay(base[name].take(), change) } else { change.clone() };
    }
    base
}

pub(crate) fn definition_type() -> &'static Message {
    Message::find("apiextensions.k8s.io/v1", KIND).unwrap()
}

/// A case has the `schema` of the spec or that of the `root`, and changes to the `version`, to `others` and to the `definition`.
pub(crate) fn manifest(case: &Value) -> Value {
    let spec = case.get("schema").cloned().unwrap_or_else(|| json!({"type": "object"}));
    let root = case.get("root").cloned().unwrap_or_else(|| json!({"type": "object", "properties": {"spec": spec}}));
    let version = json!({"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": root}});
    let mut versions = vec![overlay(version, &case["version"])];
    for other in elements(&case["others"]) {
        versions.push(overlay(versions[0].clone(), other));
    }
    let definition = json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": KIND, "metadata": {"name": "widgets.example.com"},
        "spec": {"group": "example.com", "scope": "Cluster", "names": {"plural": "widgets", "kind": "Widget"}, "versions": versions}});
    overlay(definition, &case["definition"])
}

pub(crate) fn stored(mut definition: Value) -> Value {
    normalize(&mut definition, definition_type()).unwrap();
    fill_definition(&mut definition);
    definition["status"] = status(&definition, [], TIME);
    definition
}

pub(crate) fn parsed(case: &Value) -> Definition {
    let definition = stored(manifest(case));
    assert_eq!(Definition::validate(&definition, None), []);
    Definition::parse(&definition).unwrap()
}

pub(crate) fn widget(fields: &Value) -> Value {
    overlay(json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "a"}}), fields)
}

pub(crate) fn named(causes: &[Cause]) -> BTreeSet<String> {
    causes.iter().map(|cause| format!("{} {}", cause.reason.trim_start_matches("FieldValue"), cause.field)).collect()
}

/// Further causes are allowed in a refusal. Causes that the real server gives without a field are not compared.
fn agrees(causes: &[Cause], expected: &Value) -> bool {
    let found = named(causes);
    found.is_empty() == texts(expected).is_empty()
        && texts(expected).iter().all(|cause| found.contains(cause) || cause.ends_with(" <nil>"))
}

pub(crate) fn assert_none(differences: &[String]) {
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn definitions_have_the_causes_of_kubernetes() {
    let mut differences = Vec::new();
    for case in cases(include_str!("answers/definitions.jsonl")) {
        let first = stored(manifest(&case));
        let causes = match case.get("update") {
            Some(update) => Definition::validate(&stored(overlay(first.clone(), update)), Some(&first)),
            None => Definition::validate(&first, None),
        };
        if !agrees(&causes, &case["causes"]) {
            differences.push(format!("{case}\n  {:?}", named(&causes)));
        }
    }
    assert_none(&differences);
}

#[test]
fn objects_are_pruned_defaulted_and_refused_as_in_kubernetes() {
    let mut differences = Vec::new();
    for case in cases(include_str!("answers/objects.jsonl")) {
        let definition = parsed(&case);
        let of = ObjectType::from(definition.storage_version());
        let former = case.get("former").map(widget);
        for write in elements(&case["writes"]) {
            let mut object = overlay(former.clone().unwrap_or_else(|| widget(&Value::Null)), &write["object"]);
            let unknown = normalize(&mut object, of);
            assert_eq!(unknown.is_err(), write["is_malformed"] == true, "{write}");
            let Ok(mut unknown) = unknown else { continue };
            unknown.sort();
            of.fill_defaults(&mut object).unwrap();
            let causes = of.validate(&object, former.as_ref());
            let is_stored_alike = write.get("spec").is_none_or(|spec| *spec == object["spec"]);
            // Each element of these lists is a case of its own.
            let is_exact = case["schema"]["type"] != "array" || named(&causes).into_iter().eq(texts(&write["causes"]));
            if !(agrees(&causes, &write["causes"])
                && is_exact
                && is_stored_alike
                && unknown == texts(&write["unknown"]))
            {
                differences.push(format!(
                    "{} {write}\n  {} {unknown:?} {:?}",
                    case["schema"],
                    object["spec"],
                    named(&causes)
                ));
            }
        }
    }
    assert_none(&differences);
}

/// The manager `put` sends merge patches, and the others apply.
fn write_as(name: &str, live: Option<&Value>, given: &Value, of: ObjectType<'_>) -> Result<Value, ApplyError> {
    let manager = Manager { name, api_version: "example.com/v1", subresource: "", time: TIME };
    let mut object = if name == "put" {
        overlay(live.cloned().unwrap_or_default(), &widget(given))
    } else {
        managed::apply(live, &widget(given), of, &manager, false)?
    };
    of.fill_defaults(&mut object).unwrap();
    if name == "put" {
        managed::update(live, &mut object, of, &manager).unwrap();
    }
    Ok(object)
}

#[test]
fn fields_have_the_owners_that_they_have_in_kubernetes() {
    let mut differences = Vec::new();
    for case in cases(include_str!("answers/managers.jsonl")) {
        let definition = parsed(&case);
        let mut live = None;
        for write in elements(&case["writes"]) {
            let mut found = json!({"manager": write["manager"], "object": write["object"]});
            match write_as(
                text(&write["manager"]),
                live.as_ref(),
                &write["object"],
                definition.storage_version().into(),
            ) {
                Ok(object) => {
                    let entries = elements(&object["metadata"]["managedFields"]);
                    found["owners"] =
                        entries.map(|entry| (text(&entry["manager"]), entry["fieldsV1"].clone())).collect();
                    found["spec"] = object["spec"].clone();
                    live = Some(object);
                }
                Err(ApplyError::Conflicts(all)) => found["conflicts"] = all.into_iter().map(|one| one.field).collect(),
                Err(error) => panic!("{write}: {error}"),
            }
            if found != *write {
                differences.push(format!("{write}\n{found}\n"));
            }
        }
    }
    assert_none(&differences);
}

#[test]
fn columns_have_the_cells_of_kubernetes() {
    for case in cases(include_str!("answers/columns.jsonl")) {
        let definition = parsed(&case);
        let columns = definition.storage_version().columns.iter();
        let cells: Value = columns.map(|column| column.cell(&case["object"], |ms| ms.to_string())).collect();
        assert_eq!(cells, case["cells"]);
    }
    let definition = parsed(&json!({}));
    let object = json!({"metadata": {"creationTimestamp": "1970-01-01T00:00:02Z"}});
    assert_eq!(definition.storage_version().columns[0].cell(&object, |ms| ms.to_string()), "2000");
}

#[test]
fn a_definition_in_protobuf_equals_its_json() {
    use base64::Engine;
    for case in cases(include_str!("answers/protobuf.jsonl")) {
        let body = base64::engine::general_purpose::STANDARD.decode(text(&case["protobuf"])).unwrap();
        assert_eq!(crate::protobuf::decode(&body).unwrap()["spec"], case["spec"]);
    }
}

#[test]
fn conversion_webhooks_are_refused() {
    let definition = stored(manifest(&json!({"definition": {"spec": {"conversion": {"strategy": "Webhook"}}}})));
    let [cause] = &Definition::validate(&definition, None)[..] else { panic!() };
    assert!(cause.field == "spec.conversion.strategy" && cause.message.contains("Webhook"));
    assert!(warnings(&definition).is_empty());
}

#[test]
fn versions_are_ordered_by_priority() {
    let names = ["v10", "v2", "v1", "v11beta2", "v3beta2", "v3beta1", "v12alpha1", "foo1", "foo10"];
    let others = names.iter().rev().filter(|name| **name != "v1").map(|name| json!({"name": name, "storage": false}));
    let mut case = json!({"others": others.collect::<Value>()});
    case["others"][3]["deprecated"] = true.into();
    let definition = parsed(&case);
    assert!(definition.versions.iter().map(|version| &version.name).eq(names));
    assert_eq!(definition.storage_version().name, "v1");
    let old = definition.version("v3beta1").unwrap();
    assert_eq!(
        old.deprecation.as_deref(),
        Some("example.com/v3beta1 Widget is deprecated; use example.com/v10 Widget")
    );
    let mut object = widget(&json!({"spec": {"unknown": 1}}));
    old.convert(&mut object).unwrap();
    assert_eq!(object, widget(&json!({"apiVersion": "example.com/v3beta1", "spec": {}})));
}

#[test]
fn a_definition_is_established_once_its_names_are_free() {
    let mut definition = stored(manifest(&json!({})));
    assert_eq!(status(&definition, [], "2025-01-01T00:00:00Z"), definition["status"]);
    let other = Names { kind: "Widget".to_owned(), ..Names::default() };
    definition["status"] = Value::Null;
    definition["status"] = status(&definition, [&other], TIME);
    assert_eq!(definition["status"]["conditions"][0]["reason"], "KindConflict");
    assert_eq!(definition["status"]["acceptedNames"]["kind"], "");
    assert!(!Definition::parse(&definition).unwrap().is_established);
    definition["status"] = status(&definition, [], TIME);
    assert!(Definition::parse(&definition).unwrap().is_established);
}

#[test]
fn scales_and_selectors_follow_their_paths() {
    let scale =
        json!({"specReplicasPath": ".spec.a.b", "statusReplicasPath": ".status.b", "labelSelectorPath": ".status.c"});
    let definition = parsed(&json!({"schema": {"type": "object", "properties": {"on": {"type": "boolean"}}},
        "version": {"subresources": {"scale": scale}, "selectableFields": [{"jsonPath": ".spec.on"}]}}));
    let version = definition.storage_version();
    let scale = version.scale.as_ref().unwrap();
    let mut object = widget(&json!({"status": {"b": 1, "c": "a=b"}}));
    assert_eq!(scale.replicas(&object), None);
    scale.write(&mut object, 3).unwrap();
    let expected = json!({"apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": {"name": "a"},
        "spec": {"replicas": 3}, "status": {"replicas": 1, "selector": "a=b"}});
    assert_eq!(scale.read(&object), expected);
    assert!(scale.write(&mut json!({"spec": []}), 3).is_err());
    let field = &version.selectable_fields[0];
    assert_eq!(field.name(), "spec.on");
    assert_eq!([field.value(&object), field.value(&json!({"spec": {"on": true}}))], ["", "true"]);
}

#[test]
fn the_subresource_status_is_written_and_owned_apart() {
    let root = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let definition = parsed(&json!({"root": root, "version": {"subresources": {"status": {}}}}));
    let version = definition.storage_version();
    let former = widget(&json!({"spec": 1, "status": 1}));
    let written = widget(&json!({"metadata": {"labels": {"a": "b"}}, "spec": 2, "status": 2}));

    assert!(version.is_new_generation(&written, &former));

    let manager = Manager { name: "one", api_version: "example.com/v1", subresource: "status", time: TIME };
    let mut object = managed::apply(Some(&former), &written, version, &manager, true).unwrap();
    keep_all_but_status(&mut object, &former);
    assert_eq!(object["metadata"]["managedFields"][0]["fieldsV1"], json!({"f:status": {}}));
    assert!(object["spec"] == 1 && object["status"] == 2 && object["metadata"]["labels"].is_null());
    assert!(!version.is_new_generation(&object, &former));
}

#[test]
fn the_openapi_schema_has_its_kind_and_its_metadata() {
    let mut schemas = Map::new();
    let name = parsed(&json!({})).storage_version().add_openapi_schema(&mut schemas);
    assert_eq!(name, "com.example.v1.Widget");
    assert_eq!(schemas[&name]["x-kubernetes-group-version-kind"][0]["group"], "example.com");
    let metadata = text(&schemas[&name]["properties"]["metadata"]["allOf"][0]["$ref"]);
    assert!(schemas.contains_key(metadata.rsplit('/').next().unwrap()));
}

#[test]
fn a_hundred_levels_fit_a_small_stack() {
    let deep = || {
        let pattern = format!("{}a{}", "(".repeat(30), ")*".repeat(30));
        let mut schema = json!({"type": "string", "pattern": pattern});
        let mut spec = json!("a");
        for _ in 0..92 {
            schema = json!({"type": "object", "additionalProperties": schema, "minProperties": 1});
            spec = json!({"a": spec});
        }
        for schema in [schema, json!({"x-kubernetes-preserve-unknown-fields": true})] {
            let definition = parsed(&json!({"schema": schema}));
            let of = ObjectType::from(definition.storage_version());
            let first = write_as("one", None, &json!({"spec": spec}), of).unwrap();
            assert_eq!(of.validate(&first, None), []);
            write_as("two", Some(&first), &json!({"spec": spec}), of).unwrap();
            definition.storage_version().add_openapi_schema(&mut Map::new());
        }
    };
    std::thread::Builder::new().stack_size(2 << 20).spawn(deep).unwrap().join().unwrap();
}

#[test]
fn defaults_and_checks_that_multiply_are_refused() {
    let items = json!({"type": "object", "properties": {"a": {"type": "string", "default": "a".repeat(100_000)}}});
    let definition = parsed(&json!({"schema": {"type": "array", "items": items}}));
    let mut object = widget(&json!({"spec": vec![json!({}); 100]}));
    assert!(ObjectType::from(definition.storage_version()).fill_defaults(&mut object).is_err());
    assert_eq!(object["spec"][0], json!({}));

    let definition = parsed(&json!({"schema": {"type": "string", "pattern": "(a{1,100}){1,100}b"}}));
    let causes = definition.storage_version().validate(&widget(&json!({"spec": "a".repeat(1 << 20)})), None);
    assert!(causes[0].message.contains("too much work"));
}

#[test]
fn long_texts_pass_the_patterns_of_published_definitions() {
    let base64 = "^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$";
    for pattern in [base64, r"^[\s\S]*$", r"^[\p{L}\p{Z}\p{N}_.:/=+\-@]*$", "^.{1,1000}"] {
        let definition = parsed(&json!({"schema": {"type": "string", "pattern": pattern}}));
        let causes = definition.storage_version().validate(&widget(&json!({"spec": "a".repeat(1 << 20)})), None);
        assert_eq!(causes, [], "{pattern}");
    }
}

#[test]
fn repetitions_of_a_unicode_class_take_little_memory() {
    let mut patterns = Patterns::of_written();
    for sign in "_.,;:!?#".chars() {
        let pattern = patterns.compile(&format!(r"^[\p{{L}}\p{{N}} {sign}]{{1,1000}}$")).unwrap();
        for (text, expected) in [("é".repeat(1000), true), ("é".repeat(1001), false), ("€".to_owned(), false)] {
            assert_eq!(pattern.is_match(&text, &mut 100_000), Some(expected));
        }
    }
    assert!(patterns.compile("((a{1000}){1000}){1000}").is_err());
}

#[test]
fn a_stored_definition_keeps_patterns_that_a_new_one_may_not_have() {
    let property = |number| (format!("p{number}"), json!({"type": "string", "pattern": format!("^{number}$")}));
    let properties: Value = (0..9_000).map(property).collect();
    let definition = stored(manifest(&json!({"schema": {"type": "object", "properties": properties}})));
    assert!(Definition::validate(&definition, None)[0].message.contains("33554432 bytes"));
    assert_eq!(Definition::validate(&definition, Some(&definition)), []);
    assert!(Definition::parse(&definition).is_ok());
}

/// A schema of any keywords, which is seldom structural.
fn any_schema() -> impl Strategy<Value = Value> {
    let keywords = json!([{"type": "object"}, {"type": "array"}, {"type": "string"}, {"nullable": true}, {"default": {}},
        {"x-kubernetes-preserve-unknown-fields": true}, {"x-kubernetes-embedded-resource": true}, {"required": ["x"]},
        {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"]}, {"x-kubernetes-list-type": "set"},
        {"additionalProperties": true}, {"enum": [null, 1.0]}, {"multipleOf": 0}, {"maxLength": -1}]);
    let leaf = select(elements(&keywords).cloned().collect::<Vec<_>>());
    leaf.prop_recursive(4, 24, 3, |inner| {
        let names = select(vec!["spec", "name", "metadata", "x"]);
        prop_oneof![
            (inner.clone(), inner.clone()).prop_map(|(one, other)| overlay(one, &other)),
            btree_map(names, inner.clone(), 0..3).prop_map(|all| json!({"type": "object", "properties": all})),
            (select(vec!["items", "additionalProperties", "not"]), inner).prop_map(|(name, one)| json!({name: one})),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::with_cases(1000) })]

    #[test]
    fn any_object_is_settled_after_one_pass(schema in any_schema(), spec in arbitrary::json()) {
        let definition = stored(manifest(&json!({"schema": schema})));
        let is_valid = Definition::validate(&definition, None).is_empty();
        let definition = Definition::parse(&definition).unwrap();
        let of = ObjectType::from(definition.storage_version());
        let mut object = widget(&json!({"spec": spec}));
        if normalize(&mut object, of).is_ok() {
            of.fill_defaults(&mut object).unwrap();
            let once = object.clone();
            if of.validate(&object, None).is_empty() && is_valid {
                prop_assert_eq!(normalize(&mut object, of), Ok(Vec::new()));
                of.fill_defaults(&mut object).unwrap();
                prop_assert_eq!(&object, &once);
                let applied = write_as("one", None, &once, of).unwrap();
                prop_assert_eq!(write_as("one", Some(&applied), &once, of), Ok(applied));
            }
        }
    }

    #[test]
    fn any_path_is_refused_or_selects(path in r#"(\.|\.\.|x|spec|\*|\[|\]|\[\?\(@|\)\]|==|<|-1|:|,|'|"|\\|é){0,9}"#, value in arbitrary::json()) {
        JsonPath::parse(&path).map(|path| path.first(&value).cloned());
    }

    #[test]
    fn any_pattern_is_refused_or_matches(source in r"(\\|\[|\]|\^|-|\{|\}|1|,|:|Q|E|p|d|x|é|\(|\)|\*){0,9}") {
        Patterns::of_written().compile(&source).map(|pattern| pattern.is_match("é1", &mut 1_000_000)).ok();
    }

    #[test]
    fn a_search_agrees_with_that_of_the_library(
        source in r"(a|b|é|\.|\[\^a\]|\(a\|bb\)|\(|\)|\||\*|\+|\?|\^|\$|a\{2,3\}){0,8}",
        text in "[abé\n]{0,6}",
    ) {
        if let Ok(library) = PikeVM::new(&source) {
            let pattern = Patterns::of_written().compile(&source).unwrap();
            let expected = library.find(&mut library.create_cache(), &text).map(|found| found.range());
            prop_assert_eq!(pattern.is_match(&text, &mut 1_000_000), Some(expected.is_some()));
            prop_assert_eq!(pattern.find(&text, 0, &mut 1_000_000), Some(expected));
        }
    }

    #[test]
    fn a_quoted_text_matches_itself(text in "[ -DF-~é]{0,12}") {
        let pattern = Patterns::of_written().compile(&format!(r"^\Q{text}\E$")).unwrap();
        prop_assert_eq!(pattern.is_match(&text, &mut 1_000), Some(true));
    }
}
