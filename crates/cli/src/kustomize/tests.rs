use super::*;

const SET: &str = "apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers:
      - {name: db, image: 'redis:6', envFrom: [{configMapRef: {name: settings}}, {secretRef: {name: keys}}]}
      - {name: side, image: redis-exporter}
---
{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {clusterIP: None}}
";

fn built(overlay: &str) -> anyhow::Result<Vec<Value>> {
    let dir = tempfile::tempdir().unwrap();
    let base = "resources: [set.yaml]\nnamePrefix: a-\nconfigMapGenerator: [{name: settings, literals: [MODE=base, 'HTML=<b>']}]\n";
    for (name, text) in [("base/kustomization.yaml", base), ("base/set.yaml", SET), ("top/kustomization.yaml", overlay)]
    {
        let path = dir.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    Ok(manifest::parse_values("built", &build(&dir.path().join("top"))?).unwrap())
}

#[test]
fn an_overlay_changes_its_base_and_references_follow_the_names() {
    let objects = built(
        "resources: [../base]
namespace: shop
nameSuffix: -b
commonLabels: {stage: test}
images: [{name: redis, newTag: '7'}]
replicas: [{name: db, count: 3}]
configMapGenerator: [{name: settings, behavior: merge, literals: [MODE=top]}]
secretGenerator: [{name: keys, literals: ['KEY=\"0644\"']}]
patches:
- patch: '{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {template: {spec: {containers: [{name: db, args: [fast]}]}}}}'
- {target: {kind: Stateful.*, labelSelector: '!tier'}, patch: '[{op: add, path: /spec/minReadySeconds, value: 5}]'}
",
    )
    .unwrap();
    let [service, settings, keys, set] = &objects[..] else { panic!("{objects:#?}") };
    // The suffixes are those of `kubectl kustomize`.
    assert_eq!(
        [&settings["metadata"]["name"], &keys["metadata"]["name"]],
        ["a-settings-b-5f42ghdtfh", "keys-b-hmd59gkdfg"]
    );
    assert_eq!(
        (&settings["data"], &keys["data"]),
        (&json!({"MODE": "top", "HTML": "<b>"}), &json!({"KEY": "MDY0NA=="}))
    );
    assert_eq!(service["spec"]["selector"], json!({"stage": "test"}));
    assert_eq!(set["metadata"], json!({"name": "a-db-b", "namespace": "shop", "labels": {"stage": "test"}}));
    let sources = json!([{"configMapRef": {"name": settings["metadata"]["name"]}}, {"secretRef": {"name": keys["metadata"]["name"]}}]);
    let containers = json!([{"name": "db", "image": "redis:7", "args": ["fast"], "envFrom": sources}, {"name": "side", "image": "redis-exporter"}]);
    let labels = json!({"app": "db", "stage": "test"});
    let template = json!({"metadata": {"labels": labels}, "spec": {"containers": containers}});
    let spec = json!({"serviceName": "a-db-b", "replicas": 3, "minReadySeconds": 5, "selector": {"matchLabels": labels}, "template": template});
    assert_eq!(set["spec"], spec);
}

#[test]
fn a_reference_follows_the_object_of_its_own_base() {
    let dir = tempfile::tempdir().unwrap();
    for base in ["a", "b"] {
        std::fs::create_dir(dir.path().join(base)).unwrap();
        std::fs::write(dir.path().join(base).join("set.yaml"), SET).unwrap();
        let text = format!("{{resources: [set.yaml], namePrefix: {base}-}}");
        std::fs::write(dir.path().join(base).join("kustomization.yaml"), text).unwrap();
    }
    std::fs::write(dir.path().join("kustomization.yaml"), "resources: [a, b]").unwrap();
    let objects = manifest::parse_values("built", &build(dir.path()).unwrap()).unwrap();
    assert_eq!([&objects[2]["spec"]["serviceName"], &objects[3]["spec"]["serviceName"]], ["a-db", "b-db"]);

    let outsider = "{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: top}, spec: {serviceName: db}}";
    std::fs::write(dir.path().join("top.yaml"), outsider).unwrap();
    std::fs::write(dir.path().join("kustomization.yaml"), "resources: [a, b, top.yaml]").unwrap();
    let refused = build(dir.path()).unwrap_err().to_string();
    assert!(refused.contains("Service \"db\" may be \"a-db\" or \"b-db\""), "{refused}");
}

#[test]
fn a_configuration_names_more_fields_that_follow_a_name() {
    let dir = tempfile::tempdir().unwrap();
    let route = "---\n{apiVersion: a/v1, kind: Route, metadata: {name: r}, spec: {to: [{name: db}], from: {name: db}}}";
    for (name, text) in [
        ("kustomization.yaml", "{resources: [all.yaml], namePrefix: a-, configurations: [more.yaml]}"),
        ("more.yaml", "nameReference: [{kind: Service, fieldSpecs: [{kind: Route, path: spec/to/name}]}]"),
        ("all.yaml", &format!("{SET}{route}")),
    ] {
        std::fs::write(dir.path().join(name), text).unwrap();
    }
    let objects = manifest::parse_values("built", &build(dir.path()).unwrap()).unwrap();
    assert_eq!(objects[1]["spec"], json!({"to": [{"name": "a-db"}], "from": {"name": "db"}}));
}

/// Builds a kustomization beside the file `all.yaml`.
fn built_beside(objects: &str, kustomization: &str) -> Vec<Value> {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("all.yaml"), objects).unwrap();
    std::fs::write(dir.path().join("kustomization.yaml"), format!("resources: [all.yaml]\n{kustomization}")).unwrap();
    manifest::parse_values("built", &build(dir.path()).unwrap()).unwrap()
}

#[test]
fn a_patch_changes_only_the_objects_that_it_names() {
    let map =
        |metadata: &str| format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{{metadata}}}, immutable: true}}");
    let objects = ["name: db", "name: db, namespace: staging", "name: db-1"].map(map).join("\n---\n");
    let remove = "patch: '[{op: remove, path: /immutable}]'";
    for (patch, expected) in [
        (format!("patch: '{}'", map("name: db, namespace: staging").replace("true", "null")), [false, true, false]),
        (format!("patch: '{}'", map("name: db").replace("true", "null")), [true, false, false]),
        (format!("{remove}, target: {{namespace: staging}}"), [false, true, false]),
        (format!("{remove}, target: {{name: '(db|web)-.+'}}"), [false, false, true]),
    ] {
        let built = built_beside(&objects, &format!("patches: [{{{patch}}}]"));
        assert_eq!(built.iter().map(|one| one["immutable"].is_null()).collect::<Vec<_>>(), expected, "{patch}");
    }
}

#[test]
fn a_generated_secret_has_the_name_of_kustomize_and_nothing_of_the_one_that_it_replaces() {
    let old = "{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {password: changeme}}";
    let long = "x".repeat(52);
    let built = built_beside(
        old,
        &format!(
            "secretGenerator: [{{name: login, behavior: replace, literals: [password=a]}}, {{name: t, literals: [a={long}]}}]"
        ),
    );
    assert_eq!((&built[0]["stringData"], &built[0]["data"]), (&Value::Null, &json!({"password": "YQ=="})));
    assert_eq!(built[1]["metadata"]["name"], "t-dt47ktk9h6");
}

#[test]
fn mistakes_are_refused_with_their_file_and_their_cause() {
    for (overlay, expected) in [
        ("helmCharts: [{name: db}]", "unknown field `helmCharts`: if Kustomize has it, use `kustomize build DIR |"),
        ("resources: [../base, ../base]", "is there twice"),
        ("patches: [{target: {name: '('}, patch: '[]'}]", "invalid pattern"),
        ("resources: [.]", "in a circle"),
        ("resources: ['https://example.com/base']", "is remote"),
        ("resources: [../base/set.yaml]", "is not in or below"),
        ("secretGenerator: [{name: a, files: [/etc/passwd]}]", "is not in or below"),
        ("{resources: [../base], configMapGenerator: [{name: settings}]}", "exists already"),
        ("{resources: [../base], patches: [{patch: '{kind: Pod, metadata: {name: x}}'}]}", "there is no Pod \"x\""),
        (
            "{resources: [../base], patches: [{target: {}, patch: '[{op: remove, path: /metadata}]'}]}",
            "no `metadata.name`",
        ),
        ("components: [../base]", "it has the kind Kustomization: name its directory under `resources`"),
        ("kind: Kustomisation", "expected the kind Kustomization or Component"),
        ("patchesJson6902: [{target: {kind: Pod}, patch: '[]'}]", "must have a `target` with a `name`"),
        ("patches: [{target: {kind: Pod}, patch: \"{a: b}\\n---\\n{a: c}\"}]", "has several patches"),
        ("{resources: [../base], replicas: [{name: web, count: 1}]}", "there is no set"),
    ] {
        let error = format!("{:#}", built(overlay).unwrap_err());
        assert!(error.contains("kustomization.yaml: ") && error.contains(expected), "{overlay}: {error}");
    }
}

/// As with `kubectl kustomize`, which also renames the user and the cluster role, because it ignores the kind of a reference.
#[test]
fn bindings_and_autoscalers_follow_the_objects_that_they_name() {
    let dir = tempfile::tempdir().unwrap();
    let objects = "{apiVersion: v1, kind: ServiceAccount, metadata: {name: app}}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: view}}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: own}, roleRef: {kind: Role, name: view},
  subjects: [{kind: ServiceAccount, name: app}, {kind: User, name: app}, {kind: ServiceAccount, name: default}]}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: wide}, roleRef: {kind: ClusterRole, name: view},
  subjects: [{kind: ServiceAccount, name: app, namespace: other}]}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}}
---
{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: scaler}, spec: {scaleTargetRef: {kind: Deployment, name: web}}}
";
    std::fs::write(dir.path().join("all.yaml"), objects).unwrap();
    std::fs::write(dir.path().join("kustomization.yaml"), "{resources: [all.yaml], namePrefix: a-, namespace: shop}")
        .unwrap();
    let built = manifest::parse_values("built", &build(dir.path()).unwrap()).unwrap();
    let named = |name: &str| built.iter().find(|object| object["metadata"]["name"] == name).unwrap();
    let account = |name, namespace| json!({"kind": "ServiceAccount", "name": name, "namespace": namespace});
    let subjects = json!([account("a-app", "shop"), {"kind": "User", "name": "app"}, account("default", "shop")]);
    assert_eq!((&named("a-own")["roleRef"]["name"], &named("a-own")["subjects"]), (&json!("a-view"), &subjects));
    assert_eq!(named("a-wide")["roleRef"]["name"], "view");
    assert_eq!(named("a-wide")["subjects"][0], account("app", "other"));
    assert_eq!(named("a-scaler")["spec"]["scaleTargetRef"]["name"], "a-web");
}

/// The results are those of `kubectl kustomize`.
#[test]
fn only_a_json_patch_has_the_booleans_of_yaml_1_1() {
    let object =
        "{apiVersion: a.b/v1, kind: X, metadata: {name: a}, own: [no, True, 1_000, 0644], map: {a: 1, <<: {a: 2}}}";
    let patches = "patches:
- {target: {kind: X}, patch: '[{op: add, path: /json, value: no}]'}
- {patch: '{apiVersion: a.b/v1, kind: X, metadata: {name: a}, strategic: no}'}";
    let built = &built_beside(object, patches)[0];
    let found = json!([built["own"], built["map"], built["json"], built["strategic"]]);
    assert_eq!(found, json!([["no", true, 1000, 420], {"a": 1}, false, "no"]));
}

#[test]
fn a_build_stops_before_it_has_multiplied_its_input() {
    let dir = tempfile::tempdir().unwrap();
    let claims = "{}, ".repeat(5_000);
    let set = format!(
        "{{kind: X, metadata: {{name: a}}, spec: {{template: {{spec: {{}}}}, volumeClaimTemplates: [{claims}]}}}}"
    );
    std::fs::write(dir.path().join("set.yaml"), set).unwrap();
    let long = "x".repeat(1 << 20);
    std::fs::write(dir.path().join("long"), &long).unwrap();
    for (field, limit) in [
        (format!("commonLabels: {{a: {}}}", &long[..60_000]), "more than 256 MiB"),
        (format!("namePrefix: {}", &long[..600]), "more than 512 bytes"),
        (format!("images: [{{name: a, newName: {}}}]", &long[..600]), "more than 512 bytes"),
        ("secretGenerator: [{name: a, files: [a=long, b=long, c=long, d=long]}]".to_owned(), "more than 4 MiB"),
    ] {
        std::fs::write(dir.path().join("kustomization.yaml"), format!("resources: [set.yaml]\n{field}")).unwrap();
        let error = format!("{:#}", build(dir.path()).unwrap_err());
        assert!(error.contains(limit), "{error}");
    }
}
