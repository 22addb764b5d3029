//! Unusual texts in objects come back unchanged through every verb that reads or writes objects.

use crate::harness::{Cluster, SMALL};
use serde_json::{Value, json};

/// Control characters, which YAML does not take as they are, and words that some readers take for something else.
fn data() -> Value {
    json!({"odd": "a\u{7f}\u{85}\u{1b}[2J\r\n  b\t\n\n", "answer": "no", "mode": "0644", "long": "a word ".repeat(50)})
}

#[test]
fn every_text_is_applied_printed_patched_and_applied_again() {
    let cluster = Cluster::up_with(&SMALL);
    let has_data = |expected: &Value, after: &str| {
        assert_eq!(cluster.field("configmap", "texts", "/data").as_ref(), Some(expected), "after {after}");
    };
    let mut data = data();
    let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "texts"}, "data": data});
    cluster.apply(&cluster.file("texts.json", &object.to_string()));
    has_data(&data, "apply");
    for form in ["yaml", "json"] {
        let printed = cluster.ok(&["get", "configmaps", "-o", form]);
        cluster.apply(&cluster.file("printed", &printed));
        has_data(&data, form);
    }
    // A patch is read by the rules of manifests: without quotes, `no` would be a boolean, and 0600 an octal number.
    cluster.ok(&["patch", "configmap", "texts", "-p", "data: {other: 'no', mode: '0600'}"]);
    data["other"] = "no".into();
    data["mode"] = "0600".into();
    has_data(&data, "patch");
    cluster.ok(&["label", "configmap", "texts", "tier=front"]);
    has_data(&data, "label");

    let wrong = cluster.run(&["patch", "configmap", "texts", "-p", "data:\n  a: 1\n  a: 2\n"]);
    assert!(wrong.stderr.contains("--patch:3:3: duplicate field `a`"), "{}", wrong.stderr);
    for path in [
        &["wait", "configmap/texts", "--for=jsonpath={.data.mode"][..],
        &["get", "cm", "-o", "custom-columns=A:{.data"],
    ] {
        let wrong = cluster.run(path);
        assert_eq!((wrong.code, wrong.stderr.contains("closing brace")), (Some(2), true), "{}", wrong.stderr);
    }
}

#[test]
fn a_boolean_in_place_of_a_string_is_refused_with_its_place_in_any_kind() {
    let cluster = Cluster::up_with(&SMALL);
    for kind in ["StatefulSet", "Deployment"] {
        let manifest = format!(
            "apiVersion: apps/v1
kind: {kind}
metadata: {{name: web}}
spec:
  selector: {{matchLabels: {{app: web}}}}
  template:
    metadata: {{labels: {{app: web}}}}
    spec:
      containers:
      - name: main
        image: pause
        env:
        - name: DEBUG
          value: yes
"
        );
        cluster.file("web.yaml", &manifest);
        let error = cluster.refused(&["apply", "-f", "web.yaml"]);
        assert!(error.contains("web.yaml:14:") && error.contains("write it in quotes"), "{error}");
    }
}
