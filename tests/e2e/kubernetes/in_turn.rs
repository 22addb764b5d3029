//! One object is changed by kubectl, by `holdfast` and over gRPC in turn, and loses nothing.

use client::dynamic::{self, ApiResource};
use client::{Client, ClusterAddress, v1};
use serde_json::{Value, json};

use super::Kubectl;
use crate::harness::{Cluster, SMALL, SMALL_WITHOUT_HOLDS};
use crate::other_kinds::deployment;
use crate::sets::idle;

/// A field that only the Kubernetes API shows, one that Holdfast keeps without effect, and a spelling of its own.
const PATCH: &str = r#"{"metadata":{"finalizers":["example.com/kubectl"]},"spec":{"template":{"spec":{"priorityClassName":"high","containers":[{"name":"idle","resources":{"limits":{"cpu":"1500m","memory":"1G"}}}]}}}}"#;

fn over_grpc(cluster: &Cluster, calls: impl AsyncFnOnce(Client)) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("it starts");
    runtime
        .block_on(async { Box::pin(calls(Client::new(&ClusterAddress::Directory(cluster.data_dir().into())))).await });
}

/// The fields of an object that its writers decide.
fn written(kubectl: Kubectl<'_>, kind: &str) -> Value {
    let object: Value = serde_json::from_str(&kubectl.ok(&format!("get {kind} web -o json"))).expect("it is JSON");
    let metadata = &object["metadata"];
    json!({"spec": object["spec"], "labels": metadata["labels"], "finalizers": metadata["finalizers"],
        "note": metadata["annotations"]["note"], "uid": metadata["uid"]})
}

#[test]
#[ignore = "needs kubectl"]
fn an_object_loses_nothing_between_kubectl_holdfast_and_grpc() {
    let cluster = Cluster::up_with(&SMALL);
    let kubectl = Kubectl::newest(&cluster);
    let set = idle("web", 0, "").replace("{name: web}", "{name: web, labels: {app: web}}");
    for (kind, manifest) in [("sts", set), ("deploy", deployment("web", 0))] {
        cluster.file("web.yaml", &manifest);
        kubectl.ok("apply -f web.yaml");
        kubectl.ok(&format!("patch {kind} web -p {PATCH}"));
        kubectl.ok(&format!("annotate {kind} web note=kubectl"));
        let mut expected = written(kubectl, kind);

        cluster.ok(&["label", kind, "web", "by=holdfast"]);
        expected["labels"]["by"] = "holdfast".into();
        cluster.apply(
            &cluster.file("web.yaml", &manifest.replace("  replicas: 0", "  replicas: 0\n  minReadySeconds: 3")),
        );
        expected["spec"]["minReadySeconds"] = 3.into();
        assert_eq!(written(kubectl, kind), expected, "{kind}");

        over_grpc(&cluster, async |client| {
            let resource = ApiResource::find(&client, kind).await.unwrap();
            let limit = |object: &mut Value| object["spec"]["revisionHistoryLimit"] = 4.into();
            dynamic::update(&client, &resource, "", "web", limit).await.unwrap();
            if kind == "sts" {
                // A whole message, from a program that does not know finalizers.
                let mut set: v1::StatefulSet = client.get("", "web").await.unwrap();
                set.metadata.get_or_insert_default().finalizers.clear();
                client.apply(set).await.unwrap();
            }
        });
        expected["spec"]["revisionHistoryLimit"] = 4.into();
        assert_eq!(written(kubectl, kind), expected, "{kind}");

        // kubectl removes the field that the manifest of `holdfast apply` had.
        cluster.file("web.yaml", &manifest);
        kubectl.ok("apply -f web.yaml");
        expected["spec"].as_object_mut().unwrap().remove("minReadySeconds");
        assert_eq!(written(kubectl, kind), expected, "{kind}");
    }
}

#[test]
#[ignore = "needs kubectl"]
fn the_export_of_each_program_is_applied_by_the_other() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    let kubectl = Kubectl::newest(&cluster);
    let spec = "{automountServiceAccountToken: false, serviceAccountName: app, terminationGracePeriodSeconds: 1, \
                containers: [{name: idle, image: busybox, imagePullPolicy: Never, command: [sleep, '100000']}]}";
    kubectl.ok("create serviceaccount app");
    kubectl.apply(&format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: web}}, spec: {spec}}}\n---\n\
         {{apiVersion: apps/v1, kind: StatefulSet, metadata: {{name: web}}, spec: {{selector: {{matchLabels: {{a: b}}}}, \
           template: {{metadata: {{labels: {{a: b}}}}, spec: {spec}}}}}}}"
    ));
    cluster.wait_ready(&["web", "web-0"]);
    let pods = || kubectl.each("pods", "metadata.uid");
    let before = pods();
    for (kind, place) in [("pod", "/spec"), ("sts", "/spec/template/spec")] {
        let spec = || written(kubectl, kind).pointer(place).cloned();
        let expected = spec();
        cluster.apply(&cluster.file("exported.yaml", &kubectl.ok(&format!("get {kind} web -o yaml"))));
        assert_eq!(spec(), expected, "{kind}");
        kubectl.apply(&cluster.ok(&["get", kind, "web", "-o", "yaml"]));
        assert_eq!(spec(), expected, "{kind}");
    }
    let patch = r#"{"spec":{"template":{"spec":{"containers":[{"name":"idle","imagePullPolicy":"Always"}]}}}}"#;
    cluster.ok(&["patch", "sts", "web", "-p", patch]);
    assert_eq!(kubectl.get("sts web")["spec"]["template"]["spec"]["containers"][0]["imagePullPolicy"], "Always");
    assert_eq!((kubectl.each("controllerrevisions", "revision").len(), pods()), (1, before));
}

#[test]
#[ignore = "needs kubectl"]
fn the_prefix_of_a_generated_name_stays_in_exports_and_over_grpc() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=0"]);
    let kubectl = Kubectl::newest(&cluster);
    let pod = "spec: {containers: [{name: a, image: busybox}]}";
    for (kind, rest) in [("ConfigMap", ""), ("Endpoints", ""), ("Service", "spec: {clusterIP: None}"), ("Pod", pod)] {
        cluster.file("new.yaml", &format!("apiVersion: v1\nkind: {kind}\nmetadata: {{generateName: made-}}\n{rest}"));
        let made = kubectl.ok("create --save-config -f new.yaml -o name");
        let object = made.trim();
        let prefix = || kubectl.get(object)["metadata"]["generateName"].clone();
        let export = cluster.ok(&["get", object, "-o", "yaml"]);
        assert!(export.contains("generateName: made-"), "{export}");
        cluster.apply(&cluster.file("exported.yaml", &export));
        cluster.ok(&["label", object, "by=holdfast"]);
        assert_eq!(prefix(), "made-", "{kind}");
        cluster.file("exported.yaml", &cluster.ok(&["get", object, "-o", "yaml"]));
        kubectl.ok("replace -f exported.yaml");
        assert_eq!(prefix(), "made-", "{kind}");
        if kind == "ConfigMap" {
            over_grpc(&cluster, async |client| {
                // A whole message, from a program that does not know the field.
                let mut map: v1::ConfigMap = client.get("", &object["configmap/".len()..]).await.unwrap();
                map.metadata.get_or_insert_default().generate_name.clear();
                client.apply(map).await.unwrap();
            });
            assert_eq!(prefix(), "made-");
        }
        cluster.ok(&["delete", object, "--wait"]);
        cluster.apply(&cluster.file("exported.yaml", &export));
        assert_eq!(prefix(), "made-", "{kind}");
    }

    // This prefix is no valid name of a pod here.
    let template = "{spec: {restartPolicy: Never, containers: [{name: a, image: busybox}]}}";
    kubectl.apply(&format!(
        "{{apiVersion: batch/v1, kind: Job, metadata: {{name: my.job}}, spec: {{template: {template}}}}}"
    ));
    let export = || cluster.ok(&["get", "pods", "-l", "job-name", "-o", "yaml"]);
    cluster.wait("the job has a pod", || export().contains("generateName: my.job-"));
    cluster.apply(&cluster.file("exported.yaml", &export()));
}
