//! Definitions, and objects whose schema multiplies the work for them.

use super::generate::{APPLY, JSON, MERGE, chain, list, map};
use super::{Servers, TEXT, VALUES};
use serde_json::{Value, json};

const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const WORK: &str = "over 40000000 steps";

fn definition(plural: &str, spec: Value) -> Value {
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}});
    json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{plural}.example.com")},
        "spec": {"group": "example.com", "scope": "Cluster", "names": {"plural": plural, "kind": plural.to_uppercase()},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}]}})
}

#[test]
fn definitions_of_800_kb_are_taken_and_can_be_changed() {
    let mut servers = Servers::start();
    let described = |n: usize| json!({"type": "string", "description": "word ".repeat(24), "pattern": format!("^(0|([0-9]+)[smh]){{1,{}}}$", 1 + n % 20)});
    let bare = |_| json!({"type": "string"});
    let object = |properties: Value| json!({"type": "object", "properties": properties});
    for (plural, spec) in [
        ("described", object(map(440, |_| object(map(10, described))))),
        // The largest published definitions have no descriptions, and as many values as this.
        ("bare", object(map(150, |_| object(map(160, bare))))),
    ] {
        let mut definition = definition(plural, spec);
        let missing = 800_000_usize.saturating_sub(definition.to_string().len());
        let path = format!("{DEFINITIONS}/{plural}.example.com?fieldManager=test");
        for (turn, prefix) in ["", "---\n# YAML\nmetadata: "].into_iter().enumerate() {
            definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["description"] =
                "x".repeat(missing + turn + 1).into();
            let body = if prefix.is_empty() {
                definition.to_string()
            } else {
                let field = |name: &str| format!("\n{name}: {}", definition[name]);
                format!("{prefix}{}{}", definition["metadata"], ["apiVersion", "kind", "spec"].map(field).concat())
            };
            servers.takes(&format!("{plural}, apply {turn}"), ("PATCH", &path, APPLY), body.as_bytes());
        }
        servers.takes(
            &format!("{plural}, a label"),
            ("PATCH", &path, MERGE),
            br#"{"metadata": {"labels": {"a": "b"}}}"#,
        );
        let objects = format!("/apis/example.com/v1/{plural}");
        let body = json!({"apiVersion": "example.com/v1", "kind": plural.to_uppercase(), "metadata": {"name": "a"},
            "spec": {"k0": {"k0": "1s"}}});
        servers.takes(&format!("{plural}, an object"), ("POST", &objects, JSON), body.to_string().as_bytes());
    }
    servers.finish();
}

#[test]
fn objects_whose_schema_multiplies_the_work_are_refused_with_their_limit() {
    let mut servers = Servers::start();
    let any = json!({"x-kubernetes-preserve-unknown-fields": true});
    let nested: Value = serde_json::from_str(&chain(80)).expect("it is JSON");
    let of = |items: Value| json!({"type": "array", "items": items});
    let with_default = json!({"type": "object", "properties": {"a": {"x-kubernetes-preserve-unknown-fields": true, "default": nested}}});
    let keyed = json!({"type": "array", "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["a", "b"],
        "items": {"type": "object", "required": ["b"],
            "properties": {"a": {"type": "string", "default": "x".repeat(500_000)}, "b": {"type": "integer"}}}});
    let branches = json!({"type": "integer", "anyOf": list(5_000, |n| json!({"enum": [n]}))});
    let failing = json!({"type": "array", "items": any, "allOf": list(100, |_| json!({"minItems": 1_000_000}))});
    let closed = json!({"type": "object", "additionalProperties": {"type": "object"}});
    for (plural, schema, spec, limit) in [
        ("patterns", json!({"type": "string", "pattern": "(a{1,50}){1,50}b"}), "a".repeat(400_000).into(), WORK),
        ("branches", of(branches), list(50_000, |_| 4_999.into()), WORK),
        ("faults", failing, list(350, |_| nested.clone()), "at least 1000000 items"),
        ("defaults", of(with_default), list(30_000, |_| json!({})), VALUES),
        ("keys", keyed, list(10_000, |n| json!({"b": n})), TEXT),
        ("managers", any.clone(), map(380, |_| nested.clone()), VALUES),
        ("unknown", closed, json!({"x".repeat(1_400_000): map(200, |_| 0.into())}), "unknown field"),
    ] {
        let body = definition(plural, schema).to_string();
        servers.takes(&format!("the definition of {plural}"), ("POST", DEFINITIONS, JSON), body.as_bytes());
        let object = json!({"apiVersion": "example.com/v1", "kind": plural.to_uppercase(), "metadata": {"name": "a"}, "spec": spec});
        let path = format!("/apis/example.com/v1/{plural}/a?fieldManager=test");
        servers.refuses(plural, ("PATCH", &path, APPLY), object.to_string().as_bytes(), limit);
    }
    let large = definition("large", json!({"type": "string", "pattern": "((a{1000}){1000}){1000}"}));
    servers.refuses("a large pattern", ("POST", DEFINITIONS, JSON), large.to_string().as_bytes(), "33554432 bytes");
    let folding = map(400, |n| json!({"type": "string", "pattern": format!(r"(?i)[\x00-\x{{10FFFF}}]{n}")}));
    let folding = definition("folding", json!({"type": "object", "properties": folding})).to_string();
    servers.refuses("patterns that ignore case", ("POST", DEFINITIONS, JSON), folding.as_bytes(), "33554432 bytes");
    let mut columns = definition("columns", any);
    let path = format!(".spec[{}0]", "0,".repeat(700_000));
    columns["spec"]["versions"][0]["additionalPrinterColumns"] =
        json!([{"name": "A", "type": "string", "jsonPath": path}]);
    servers.refuses("a long column", ("POST", DEFINITIONS, JSON), columns.to_string().as_bytes(), "131072 bytes");
    servers.finish();
}
