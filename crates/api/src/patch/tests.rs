use super::*;
use serde_json::json;

#[track_caller]
fn assert_patched(kind: PatchKind, object: &Value, change: &Value, expected: &Value) {
    let mut patched = object.clone();
    patch(&mut patched, change, kind).unwrap();
    assert_eq!(&patched, expected, "{change}");
}

#[test]
fn finalizers_are_a_set_of_words_that_null_empties() {
    let object = json!({"metadata": {"finalizers": ["a.b/one"]}});
    let both = json!({"metadata": {"finalizers": ["a.b/two", "a.b/one"]}});
    let change = json!({"metadata": {"finalizers": ["a.b/two"]}});
    assert_patched(PatchKind::Strategic, &object, &change, &both);
    assert_patched(PatchKind::Merge, &object, &change, &change);
    let none = json!({"metadata": {"finalizers": null}});
    assert_patched(PatchKind::Strategic, &both, &none, &json!({"metadata": {}}));
}

#[test]
fn maps_are_merged_and_null_deletes() {
    let object = json!({"a": {"b": 1, "c": 2}, "l": [1, 2]});
    let change = json!({"a": {"b": null, "d": 3}, "l": [9]});
    for kind in [PatchKind::Merge, PatchKind::Strategic] {
        assert_patched(kind, &object, &change, &json!({"a": {"c": 2, "d": 3}, "l": [9]}));
    }
}

#[test]
fn lists_whose_elements_have_names_are_merged_by_them() {
    let object = json!({"containers": [{"name": "a", "image": "x", "ports": [{"containerPort": 80}]}, {"name": "b"}]});
    let table = [
        (
            json!({"containers": [{"name": "a", "image": "y"}]}),
            json!({"containers": [{"name": "a", "image": "y", "ports": [{"containerPort": 80}]}, {"name": "b"}]}),
        ),
        (
            json!({"containers": [{"name": "b", "$patch": "delete"}, {"name": "c"}]}),
            json!({"containers": [{"name": "c"}, {"name": "a", "image": "x", "ports": [{"containerPort": 80}]}]}),
        ),
        (json!({"containers": [{"name": "z"}, {"$patch": "replace"}]}), json!({"containers": [{"name": "z"}]})),
        (
            json!({"containers": [{"name": "a", "ports": [{"containerPort": 81}]}]}),
            json!({"containers": [
                {"name": "a", "image": "x", "ports": [{"containerPort": 81}, {"containerPort": 80}]}, {"name": "b"}]}),
        ),
    ];
    for (change, expected) in table {
        assert_patched(PatchKind::Strategic, &object, &change, &expected);
    }
    let change = json!({"containers": [{"name": "z"}]});
    assert_patched(PatchKind::Merge, &object, &change, &change);
}

#[test]
fn the_field_decides_whether_a_list_is_merged() {
    let object = json!({"spec": {"tolerations": [{"key": "a"}], "hostAliases": [{"ip": "1"}], "env": [{"name": "A"}]}});
    let change = json!({"spec": {"tolerations": [], "hostAliases": [{"ip": "2"}], "env": []}});
    let expected =
        json!({"spec": {"tolerations": [], "hostAliases": [{"ip": "2"}, {"ip": "1"}], "env": [{"name": "A"}]}});
    for kind in [PatchKind::Strategic, PatchKind::Kustomize] {
        assert_patched(kind, &object, &change, &expected);
        let refused = patch(&mut object.clone(), &json!({"spec": {"env": [{"value": "x"}]}}), kind);
        assert_eq!(refused, Err(PatchError::NoKey { list: "env".to_owned(), key: "name" }));
    }
    let custom = |name| json!({"apiVersion": "example.com/v1", "env": [{"name": name}]});
    assert_patched(PatchKind::Kustomize, &custom("A"), &custom("B"), &custom("B"));
}

#[test]
fn kustomize_tells_ports_apart_by_their_protocol_and_what_it_ignores_is_refused() {
    let ports = |ports: Value| json!({"spec": {"ports": ports}});
    let [tcp, udp] = ["TCP", "UDP"].map(|protocol| json!({"port": 53, "protocol": protocol}));
    let (object, change) = (ports(json!([tcp])), ports(json!([udp])));
    assert_patched(PatchKind::Kustomize, &object, &change, &ports(json!([udp, tcp])));
    assert_patched(PatchKind::Strategic, &object, &change, &change);
    for ignored in [json!({"port": 53, "name": "dns"}), json!({"port": 53, "protocol": "TCP", "$patch": "replace"})] {
        let refused = patch(&mut object.clone(), &ports(json!([ignored])), PatchKind::Kustomize);
        assert!(matches!(refused, Err(PatchError::Ignored { .. })), "{refused:?}");
    }
}

#[test]
fn an_apply_keeps_what_others_added_and_drops_what_is_not_written_any_more() {
    let last = json!({"labels": {"a": "1", "b": "1"}, "containers": [{"name": "x", "args": ["-v"]}, {"name": "old"}]});
    let new = json!({"labels": {"a": "2"}, "containers": [{"name": "x", "image": "i"}], "list": [3]});
    let live = json!({"labels": {"a": "1", "b": "1", "c": "1"}, "paused": true, "list": [1, 2],
        "containers": [{"name": "side"}, {"name": "x", "args": ["-v"], "env": [{"name": "E"}]}, {"name": "old"}]});
    let expected = json!({"labels": {"a": "2", "c": "1"}, "paused": true, "list": [3],
        "containers": [{"name": "x", "image": "i", "env": [{"name": "E"}]}, {"name": "side"}]});
    assert_eq!(three_way(&last, &new, &live), expected);
    let [last, new, live] = [json!(["a/old", "a/b"]), json!(["a/b", "a/new"]), json!(["a/old", "x/others", "a/b"])]
        .map(|words| json!({"finalizers": words}));
    assert_eq!(three_way(&last, &new, &live), json!({"finalizers": ["a/b", "a/new", "x/others"]}));
}

#[test]
fn an_apply_takes_the_keys_of_lists_from_the_table_of_types() {
    let policy = |names: &[&str]| {
        let conditions: Value = names.iter().map(|name| json!({"name": name})).collect();
        json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicy",
            "spec": {"matchConditions": conditions}})
    };
    assert_eq!(three_way(&policy(&["a"]), &policy(&["b"]), &policy(&["a", "added"])), policy(&["b", "added"]));
    let service = |protocols: &[&str]| {
        let ports: Value = protocols.iter().map(|protocol| json!({"port": 53, "protocol": protocol})).collect();
        json!({"apiVersion": "v1", "kind": "Service", "spec": {"ports": ports}})
    };
    let both = service(&["TCP", "UDP"]);
    assert_eq!(three_way(&service(&["TCP"]), &service(&["TCP"]), &both), both);
}

#[test]
fn an_apply_leaves_nothing_of_another_source_or_strategy() {
    let written =
        json!({"volumes": [{"name": "v", "configMap": {"name": "x"}}], "updateStrategy": {"type": "OnDelete"}});
    let live = json!({"volumes": [{"name": "v", "emptyDir": {}}, {"name": "w", "emptyDir": {}}],
        "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}}});
    let expected = json!({"volumes": [{"name": "v", "configMap": {"name": "x"}}, {"name": "w", "emptyDir": {}}],
        "updateStrategy": {"type": "OnDelete"}});
    assert_eq!(three_way(&written, &written, &live), expected);
    let change = json!({"updateStrategy": {"type": "OnDelete", "rollingUpdate": null}});
    let mut patched = live.clone();
    patch(&mut patched, &change, PatchKind::Strategic).unwrap();
    assert_eq!(patched["updateStrategy"], expected["updateStrategy"]);
    // What others set of the same strategy stays.
    let written = json!({"updateStrategy": {"type": "RollingUpdate"}});
    assert_eq!(three_way(&written, &written, &live)["updateStrategy"], live["updateStrategy"]);
}

#[test]
fn directives_are_carried_out_or_refused() {
    let object = json!({"finalizers": ["a.b/one", "a.b/two"], "env": [{"name": "A"}, {"name": "B"}, {"name": "C"}],
        "volumes": [{"name": "v", "emptyDir": {}}]});
    let change = json!({"$deleteFromPrimitiveList/finalizers": ["a.b/one"],
        "$setElementOrder/env": [{"name": "C"}, {"name": "A"}],
        "volumes": [{"$retainKeys": ["name", "configMap"], "name": "v", "configMap": {"name": "x"}}]});
    let expected = json!({"finalizers": ["a.b/two"], "env": [{"name": "B"}, {"name": "C"}, {"name": "A"}],
        "volumes": [{"name": "v", "configMap": {"name": "x"}}]});
    assert_patched(PatchKind::Strategic, &object, &change, &expected);
    let unknown = json!({"volumes": [{"name": "v", "$merge": true}]});
    let refused = patch(&mut object.clone(), &unknown, PatchKind::Strategic).unwrap_err();
    assert_eq!(refused, PatchError::UnknownDirective("$merge".to_owned()));
}

#[test]
fn a_directive_that_cannot_be_carried_out_as_it_stands_is_refused() {
    let object = json!({"tolerations": [{"key": "a"}], "env": [{"name": "A"}]});
    for (change, expected) in [
        (json!({"tolerations": [{"key": "b", "$patch": "delete"}]}), "`tolerations` is replaced as a whole"),
        (json!({"env": [{"name": "A", "$retainKeys": ["name"], "value": "x"}]}), "it lacks value"),
        (json!({"$retainKeys": "env"}), "expected a list"),
        (json!({"$setElementOrder/env": "x"}), "expected a list"),
        (json!({"$setElementOrder/env": [{"name": "A"}], "env": [{"name": "B"}]}), "it lacks \"B\""),
        (json!({"env": [{"name": "A", "$patch": "merge"}]}), "cannot say merge"),
        (json!({"$patch": "delete"}), "cannot delete its object"),
    ] {
        let refused = patch(&mut object.clone(), &change, PatchKind::Strategic).unwrap_err().to_string();
        assert!(refused.contains(expected), "{change}: {refused}");
    }
    let misspelt = json!([{"op": "replace", "path": "/env", "vaule": []}]);
    assert_eq!(patch(&mut object.clone(), &misspelt, PatchKind::Operations), Err(PatchError::NoValue { index: 0 }));
    assert_patched(PatchKind::Operations, &object, &json!([{"op": "test", "path": "/args", "value": null}]), &object);
}

#[test]
fn an_apply_tells_ports_apart_by_their_protocol() {
    let manifest = json!({"spec": {"ports": [{"port": 53}, {"port": 53, "protocol": "UDP"}]}});
    let ports =
        [("TCP", 30_000), ("UDP", 30_001)].map(|(kind, node)| json!({"port": 53, "protocol": kind, "nodePort": node}));
    let live = json!({"spec": {"ports": ports}});
    assert_eq!(three_way(&manifest, &manifest, &live), live);
}

#[test]
fn numbers_are_equal_in_any_form() {
    let test = |there: Value, value: Value| {
        let operations = json!([{"op": "test", "path": "/n", "value": value}]);
        patch(&mut json!({"n": there}), &operations, PatchKind::Operations).is_ok()
    };
    assert!(test(json!(0), json!(0.0)) && test(json!([{"a": 1.0}]), json!([{"a": 1}])));
    assert!(!test(json!(0), json!(0.5)) && !test(json!(0), json!("0")) && !test(json!([1]), json!([1, 2])));
    assert!(!test(json!(9_007_199_254_740_993_u64), json!(9_007_199_254_740_992_u64)));
}

/// Each operation copies the object into itself, which doubles it or makes it deeper.
#[test]
fn a_patch_that_makes_the_object_grow_without_end_is_refused() {
    let object = json!({"data": {"a": "b".repeat(100)}});
    let copies = |path: fn(usize) -> String| {
        let copy = |n| json!({"op": "copy", "from": "", "path": path(n)});
        patch(&mut object.clone(), &(0..60).map(copy).collect::<Value>(), PatchKind::Operations)
    };
    let doubled = copies(|n| format!("/data/a{n}"));
    assert!(matches!(doubled, Err(PatchError::AddsTooMuch { .. })), "{doubled:?}");
    assert_eq!(copies(|_| "/data/a".to_owned()), Err(PatchError::TooDeep { index: 31 }));
    let many = vec![json!({"op": "test", "path": "/data/a", "value": 1}); OPERATIONS_MAX + 1];
    let refused = patch(&mut object.clone(), &many.into(), PatchKind::Operations);
    assert_eq!(refused, Err(PatchError::TooManyOperations(OPERATIONS_MAX + 1)));
}

#[test]
fn an_element_may_be_named_again_but_not_without_end() {
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "spec": {"containers": [{"name": "a", "env": []}]}});
    let variables = |count: usize| {
        let container = |number| json!({"name": "a", "env": [{"name": format!("V{number}")}]});
        let changes = json!({"spec": {"containers": (0..count).map(container).collect::<Value>()}});
        let pod = patched(pod.clone(), &changes, PatchKind::Strategic)?;
        Ok(pod["spec"]["containers"][0]["env"].as_array().unwrap().len())
    };
    assert_eq!(variables(100), Ok(100));
    assert_eq!(
        variables(3_000),
        Err(PatchError::RepeatsTooMuch { list: "containers".to_owned(), excess: Excess::Values })
    );
}

#[test]
fn places_are_written_as_the_standard_says() {
    let object = json!({"l": [1, 2]});
    for path in ["/l/01", "/l/+1", "/l/3", "l/0", "/l/-1"] {
        let change = json!([{"op": "add", "path": path, "value": 9}]);
        let refused = patch(&mut object.clone(), &change, PatchKind::Operations);
        assert_eq!(refused, Err(PatchError::NoSuchPlace { index: 0, path: path.to_owned() }));
    }
    let whole = json!([{"op": "add", "path": "", "value": {"l": []}}]);
    assert_patched(PatchKind::Operations, &object, &whole, &json!({"l": []}));
    let without = json!([{"op": "replace", "value": 1}]);
    let refused = patch(&mut object.clone(), &without, PatchKind::Operations);
    assert_eq!(refused, Err(PatchError::NoPath { index: 0 }));
}

#[test]
fn operations_are_carried_out_together_or_not_at_all() {
    let object = json!({"spec": {"replicas": 3, "list": ["a", "b"]}});
    let change = json!([
        {"op": "test", "path": "/spec/replicas", "value": 3},
        {"op": "replace", "path": "/spec/replicas", "value": 5},
        {"op": "add", "path": "/spec/list/1", "value": "x"},
        {"op": "add", "path": "/spec/list/-", "value": "y"},
        {"op": "remove", "path": "/spec/list/0"},
        {"op": "copy", "from": "/spec/replicas", "path": "/spec/a~1b"},
        {"op": "move", "from": "/spec/replicas", "path": "/n"},
    ]);
    let expected = json!({"spec": {"list": ["x", "b", "y"], "a/b": 5}, "n": 5});
    assert_patched(PatchKind::Operations, &object, &change, &expected);
    let mut untouched = object.clone();
    let failing = json!([{"op": "remove", "path": "/spec/replicas"}, {"op": "remove", "path": "/nowhere"}]);
    let error = patch(&mut untouched, &failing, PatchKind::Operations).unwrap_err();
    assert_eq!(
        (error.to_string().as_str(), untouched),
        ("operation 1: path \"/nowhere\" not found in the object", object)
    );
}

#[test]
fn the_table_of_types_decides_for_the_fields_that_it_has() {
    let object = |kind, spec| json!({"apiVersion": "v1", "kind": kind, "spec": spec});
    for (kind, list, old, new, is_merged, is_merged_by_kustomize) in [
        ("Node", "podCIDRs", json!("a"), json!("b"), true, false),
        ("Namespace", "finalizers", json!("a"), json!("b"), false, true),
        ("Service", "ports", json!({"port": 1}), json!({"port": 2}), true, true),
        // The table lacks this field, and this kind.
        ("Node", "conditions", json!({"type": "a"}), json!({"type": "b"}), true, true),
        ("Other", "volumes", json!({"name": "a"}), json!({"name": "b"}), true, true),
    ] {
        for (dialect, is_merged) in [(PatchKind::Strategic, is_merged), (PatchKind::Kustomize, is_merged_by_kustomize)]
        {
            let expected = object(kind, if is_merged { json!({list: [new, old]}) } else { json!({list: [new]}) });
            assert_patched(dialect, &object(kind, json!({list: [old]})), &json!({"spec": {list: [new]}}), &expected);
        }
    }
}

#[test]
fn new_elements_come_first_unless_the_patch_places_them() {
    let named = |names: &str| names.chars().map(|name| json!({"name": name})).collect::<Value>();
    let pod = |names| json!({"apiVersion": "v1", "kind": "Pod", "spec": {"containers": named(names)}});
    for (spec, expected) in [
        (json!({"containers": named("c")}), "cab"),
        (json!({"containers": named("bc")}), "abc"),
        (json!({"containers": named("c"), "$setElementOrder/containers": named("bca")}), "bca"),
    ] {
        assert_patched(PatchKind::Strategic, &pod("ab"), &json!({"spec": spec}), &pod(expected));
    }
}
