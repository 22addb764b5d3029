//! kubectl and `holdfast` write the same objects, with the same results.

use super::driver::{Kubectl, assert_has};
use super::{SHOP, apply_shop};
use crate::harness::{Cluster, SMALL_WITHOUT_HOLDS, what_happened};
use crate::other_kinds::WRITTEN_ENDPOINTS;
use crate::sandbox::sandboxes_with;
use serde_json::{Value, json};

const OWNED: &str = include_str!("manifests/owned.yaml");
const PINNED: &str = include_str!("manifests/pinned.yaml");
const AS_WRITTEN: &str = include_str!("manifests/as-written.yaml");
const NAMED_POD: &str = include_str!("manifests/named-pod.yaml");
const RESPELLED: &str = include_str!("manifests/respelled.yaml");
const GUARDED: &str = include_str!("manifests/guarded.yaml");

#[test]
#[ignore = "needs kubectl, and root or user namespaces"]
fn owners_node_names_spellings_host_names_and_finalizers_are_kept() {
    let cluster = sandboxes_with(&["--servers=1"]);
    let kubectl = Kubectl::newest(&cluster);
    cluster.file("all.yaml", &[OWNED, PINNED, AS_WRITTEN, NAMED_POD, GUARDED].join("---\n"));
    // Each program writes to the namespace of its name.
    kubectl.ok("create namespace kubectl");
    kubectl.ok("apply -n kubectl -f all.yaml");
    cluster.ok(&["apply", "-n", "holdfast", "-f", "all.yaml"]);
    // gRPC carries the meaning of a set. Its spelling comes with the first write of kubectl.
    cluster.file("set.yaml", AS_WRITTEN);
    kubectl.ok("replace -n holdfast -f set.yaml");

    for namespace in ["kubectl", "holdfast"] {
        let get = |object: &str| kubectl.get(&format!("-n {namespace} {object}"));
        assert_eq!(get("cm/owned")["metadata"]["ownerReferences"], parsed(OWNED)["metadata"]["ownerReferences"]);

        kubectl.wait(&format!("wait -n {namespace} --for=condition=Ready pod/pinned pod/member-a"));
        assert_eq!(get("pod/pinned")["spec"]["nodeName"], "n3");

        let spec = &get("sts/db")["spec"];
        assert_includes(spec, &parsed(AS_WRITTEN)["spec"], &format!("{namespace}: spec"));
        assert_eq!(spec["template"]["spec"]["containers"][0]["resources"]["requests"], json!({"cpu": "0"}));
        assert_eq!(kubectl.each(&format!("-n {namespace} controllerrevisions"), "revision"), ["1"]);

        let address = format!("{} ", get("pod/member-a")["status"]["podIP"].as_str().unwrap());
        let lookup =
            format!("exec -n {namespace} member-a -- getent hosts member-a.peers.{namespace}.svc.cluster.local");
        cluster.wait("the pod's name is found", || kubectl.run(&lookup, &[]).stdout.starts_with(&address));
    }

    kubectl.ok("delete -n kubectl secret guarded --wait=false");
    cluster.ok(&["delete", "-n", "holdfast", "secret", "guarded", "--wait=false"]);
    for secret in ["-n kubectl secret/guarded", "-n holdfast secret/guarded"] {
        assert!(kubectl.get(secret)["metadata"]["deletionTimestamp"].is_string(), "{secret}");
        kubectl.ok(&format!(r#"patch {secret} --type=merge -p {{"metadata":{{"finalizers":null}}}}"#));
        kubectl.fails(&format!("get {secret}"), "NotFound");
    }
}

#[test]
#[ignore = "needs kubectl"]
fn an_export_changes_only_the_fields_that_were_edited() {
    let objects = [
        "sts/db",
        "sts/shop",
        "svc/shop",
        "pv/respelled",
        "pvc/respelled",
        "pdb/respelled",
        "pod/respelled",
        "ep/outside",
    ];
    for creation in ["create", "apply --server-side"] {
        let cluster = Cluster::up_with(&["--servers=1", "--nodes=0"]);
        let kubectl = Kubectl::newest(&cluster);
        cluster.file("all.yaml", &[AS_WRITTEN, SHOP, RESPELLED, WRITTEN_ENDPOINTS].join("---\n"));
        kubectl.ok(&format!("{creation} -f all.yaml"));
        let export = |object| parsed(&cluster.ok(&["get", object, "-o", "yaml"]));
        for object in objects {
            let content = || kubectl.get(object)[if object.starts_with("ep/") { "subsets" } else { "spec" }].take();
            let before = content();
            for verb in ["apply --server-side", "apply --server-side --force-conflicts", "replace"] {
                cluster.file("export.json", &export(object).to_string());
                kubectl.ok(&format!("{verb} -f export.json"));
                assert_eq!(content(), before, "{object}: {creation}, then {verb}");
            }
        }
        let [mut edited, mut expected] = [export("sts/shop"), kubectl.get("sts/shop")];
        edited["spec"]["replicas"] = 7.into();
        expected["spec"]["replicas"] = 7.into();
        cluster.file("export.json", &edited.to_string());
        kubectl.fails("apply --server-side --field-manager=other -f export.json", ".spec.replicas");
        kubectl.ok("apply --server-side --force-conflicts -f export.json");
        assert_eq!(kubectl.get("sts/shop")["spec"], expected["spec"]);
    }
}

fn parsed(manifest: &str) -> Value {
    api::manifest::parse_value("manifest", manifest).expect("the manifest is YAML")
}

/// Fails unless everything that was written is shown, with lists in their order. Maps may have further fields.
#[track_caller]
fn assert_includes(shown: &Value, written: &Value, path: &str) {
    match (shown, written) {
        (Value::Object(_), Value::Object(fields)) => {
            for (name, field) in fields {
                assert_includes(&shown[name], field, &format!("{path}.{name}"));
            }
        }
        (Value::Array(shown), Value::Array(written)) if shown.len() == written.len() => {
            for (index, (shown, written)) in shown.iter().zip(written).enumerate() {
                assert_includes(shown, written, &format!("{path}[{index}]"));
            }
        }
        _ => assert_eq!(shown, written, "{path}"),
    }
}

#[test]
#[ignore = "needs kubectl"]
fn a_set_that_is_applied_by_one_program_after_the_other_keeps_its_pods() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    apply_shop(&cluster);
    let (kubectl, from) = (Kubectl::newest(&cluster), cluster.revision());
    let pods = kubectl.each("pods", "metadata.uid");

    kubectl.ok("apply -f shop.yaml");
    let version = || kubectl.get("sts/shop")["metadata"]["resourceVersion"].take();
    let before = version();
    kubectl.ok("apply -f shop.yaml");
    assert_eq!(version(), before, "a write that changes nothing makes no revision");
    kubectl.ok("diff -f shop.yaml");
    // As in Kubernetes: claim templates are one value, and the stored ones have defaults.
    kubectl.fails("apply --server-side -f shop.yaml", ".spec.volumeClaimTemplates");
    kubectl.ok("apply --server-side --force-conflicts -f shop.yaml");
    kubectl.ok("annotate sts shop by=kubectl");
    cluster.ok(&["label", "sts", "shop", "by=holdfast"]);
    assert_has(&cluster.ok(&["apply", "-f", "shop.yaml"]), &["statefulset.apps/shop"]);
    // Another spelling of the same pod.
    kubectl.apply(&SHOP.replace("image: busybox", "image: busybox\n        imagePullPolicy: Always"));
    // A `List`, which kubectl checks against another version of OpenAPI.
    kubectl.apply(&kubectl.ok("get sts,svc,cm -o yaml"));
    cluster.file("shown.yaml", &kubectl.ok("get sts shop -o yaml"));
    kubectl.ok("replace -f shown.yaml");
    cluster.ok(&["apply", "-f", "shown.yaml"]);

    let metadata = kubectl.get("sts/shop")["metadata"].take();
    assert_eq!([&metadata["annotations"]["by"], &metadata["labels"]["by"]], ["kubectl", "holdfast"]);
    assert_eq!(kubectl.each("controllerrevisions", "revision"), ["1"]);
    assert_eq!(what_happened(&cluster.events_since(from), &["PodDeletionRequested"]), []);
    assert_eq!(kubectl.each("pods", "metadata.uid"), pods);
}
