//! The metadata of a set's templates, beside their labels and annotations.

use serde_json::{Value, json};

use crate::harness::Cluster;
use crate::other_kinds::{ok, run, shows};
use crate::sets::idle;

const OPERATOR: &str =
    "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: queues.a.test},
 spec: {group: a.test, scope: Namespaced, names: {plural: queues, kind: Queue},
        versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}}";

/// The set `web` with one pod, and with this metadata in its templates.
fn set_with(of_pods: &Value, of_claims: &Value) -> Value {
    let mut set = api::manifest::parse_value("manifest", &idle("web", 1, "")).expect("it is YAML");
    let request = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}});
    set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}, "spec": request}]);
    set["spec"]["template"]["spec"]["containers"][0]["volumeMounts"] = json!([{"name": "data", "mountPath": "/data"}]);
    for (place, more) in [("/spec/template/metadata", of_pods), ("/spec/volumeClaimTemplates/0/metadata", of_claims)] {
        let metadata = set.pointer_mut(place).and_then(Value::as_object_mut).expect("the template has metadata");
        metadata.extend(more.as_object().expect("it is a map").clone());
    }
    set
}

/// Writes an object as a client of the Kubernetes API does. Returns the warnings.
pub(crate) fn write_as_json(cluster: &Cluster, object: &Value) -> Vec<String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let _inside = runtime.enter();
    let client = client::Client::new(&client::ClusterAddress::parse(Some(&cluster.data_dir())));
    let (object, options) = (object.clone().into(), client::dynamic::WriteOptions::default());
    runtime.block_on(Box::pin(client::dynamic::apply(&client, &object, &options))).expect("it is written").warnings
}

#[test]
fn the_metadata_of_a_pod_template_comes_back_and_replaces_no_pod() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=0"]);
    let more = json!({"name": "a", "generateName": "b-", "namespace": "c", "ownerReferences": [{"name": "d"}]});
    let plain = set_with(&json!({}), &json!({}));
    cluster.file("plain.yaml", &plain.to_string());
    cluster.file("more.yaml", &set_with(&more, &json!({})).to_string());
    ok(&cluster, "apply -f plain.yaml");
    let (uid, revision) = (cluster.uid("web-0"), cluster.field("sts", "web", "/status/updateRevision"));
    for (file, expected) in [("more.yaml", &more), ("plain.yaml", &json!({}))] {
        shows(&cluster, &format!("apply -f {file}"), "configured");
        let shown = cluster.field("sts", "web", "/spec/template/metadata").unwrap();
        assert_eq!(shown, set_with(expected, &json!({}))["spec"]["template"]["metadata"]);
        assert_eq!((&cluster.uid("web-0"), &cluster.field("sts", "web", "/status/updateRevision")), (&uid, &revision));
    }
}

#[test]
fn claims_go_with_the_owner_of_their_template() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=0"]);
    cluster.apply(&cluster.file("operator.yaml", OPERATOR));
    cluster.apply(&cluster.file("queue.yaml", "{apiVersion: a.test/v1, kind: Queue, metadata: {name: q}}"));
    let uid = cluster.field("queue", "q", "/metadata/uid");
    let owners = json!([{"apiVersion": "a.test/v1", "kind": "Queue", "name": "q", "uid": uid, "controller": true}]);
    let mut set = set_with(&json!({}), &json!({"ownerReferences": owners}));
    set["metadata"]["namespace"] = "default".into();
    assert_eq!(write_as_json(&cluster, &set), [""; 0]);

    // A manifest that does not know of the owner leaves it.
    let mut plain = set_with(&json!({}), &json!({}));
    plain["spec"]["replicas"] = 2.into();
    cluster.file("plain.yaml", &plain.to_string());
    let said = run(&cluster, "apply -f plain.yaml");
    assert!(said.code == Some(0) && said.stderr.contains("keeps its owners"), "{said:#?}");
    for claim in ["data-web-0", "data-web-1"] {
        assert_eq!(cluster.field("pvc", claim, "/metadata/ownerReferences").as_ref(), Some(&owners), "{claim}");
    }

    ok(&cluster, "scale sts web --replicas=0");
    ok(&cluster, "delete queue q");
    cluster.wait("the claims are gone", || ok(&cluster, "get pvc -o name").is_empty());
    let said = run(&cluster, "apply -f plain.yaml");
    assert!(said.stderr.contains(r#"do not get the owner "q""#), "{said:#?}");
    assert_eq!(cluster.field("pvc", "data-web-1", "/metadata/name"), Some("data-web-1".into()));
    assert_eq!(cluster.field("pvc", "data-web-1", "/metadata/ownerReferences"), None);
    assert!(write_as_json(&cluster, &set).concat().contains(r#"do not get the owner "q""#));
}

#[test]
fn a_claim_template_may_get_owners_and_then_keeps_them() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=0"]);
    let [first, second] = ["first", "second"].map(|name| {
        ok(&cluster, &format!("create configmap {name}"));
        let uid = cluster.field("configmap", name, "/metadata/uid");
        let owners = json!([{"apiVersion": "v1", "kind": "ConfigMap", "name": name, "uid": uid}]);
        let mut set = set_with(&json!({}), &json!({"namespace": "default", "ownerReferences": owners}));
        set["metadata"]["namespace"] = "default".into();
        set
    });
    // An older server has stored the first manifest like this.
    cluster.apply(&cluster.file("plain.yaml", &set_with(&json!({}), &json!({})).to_string()));
    let warnings = write_as_json(&cluster, &first);
    assert!(warnings.concat().contains(r#"claim data-web-0 lacks the owner "first""#), "{warnings:?}");
    assert_eq!(run(&cluster, "label sts web a=b").stderr, "");
    cluster.file("second.yaml", &second.to_string());
    let said = run(&cluster, "apply -f second.yaml");
    assert!(said.code == Some(1) && said.stderr.contains("spec.volumeClaimTemplates"), "{said:#?}");
    ok(&cluster, "apply -f plain.yaml");
    let place = "/spec/volumeClaimTemplates/0/metadata";
    assert_eq!(cluster.field("sts", "web", place).as_ref(), first.pointer(place));
}
