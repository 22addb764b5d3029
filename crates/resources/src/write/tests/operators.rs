//! Writes that operators make, and that Kubernetes takes.

use super::*;
use domain::command::PodReport;
use domain::object::{Phase, PodStatus};

fn pod_with(field: &str, value: Value) -> Value {
    let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "one"},
        "spec": {"containers": [{"name": "main", "image": "a"}]}});
    pod["spec"][field] = value;
    pod
}

pub(super) fn command_of(cluster: &Cluster, object: &Value, part: Part, content: Content) -> Command {
    let (resource, key) = place(object);
    let write = Write {
        resource: Arc::clone(resource),
        key,
        part,
        content,
        manager: Some("test".to_owned()),
        unknown_fields: UnknownFields::Strict,
        expected: None,
    };
    write.plan(cluster.state(), 1).unwrap().command.unwrap()
}

fn condition_of(object: &Value, kind: &str) -> Value {
    elements(&object["status"]["conditions"]).iter().find(|one| one["type"] == kind).cloned().unwrap_or_default()
}

#[test]
fn a_revision_comes_back_with_its_data() {
    let revision = json!({"apiVersion": "apps/v1", "kind": "ControllerRevision", "metadata": {"name": "stores-1"},
        "revision": 1, "data": {"spec": {"size": 0, "zones": [], "class": null, "$patch": "replace"}}});
    let mut cluster = Cluster::new();
    assert_eq!(cluster.check(&revision), Ok(()));
    assert_eq!(cluster.get(&revision)["data"], revision["data"]);
}

#[test]
fn a_written_condition_opens_and_closes_its_gate() {
    let pod = pod_with("readinessGates", json!([{"conditionType": "a.test/b"}, {"conditionType": "Initialized"}]));
    let (_, key) = place(&pod);
    let mut cluster = Cluster::new();
    cluster.check(&pod).unwrap();
    let record = &cluster.state().pods[&key];
    let status = PodStatus { phase: Phase::Running, is_ready: true, ..PodStatus::default() };
    let reports = vec![PodReport { pod: key.clone(), uid: record.meta.uid, status, ..PodReport::default() }];
    let incarnation = record.binding.as_ref().unwrap().incarnation;
    cluster.submit(Command::Report {
        node: "n1".into(),
        incarnation,
        reports,
        ended: Vec::new(),
        removed_volumes: Vec::new(),
    });
    assert_eq!(condition_of(&cluster.get(&pod), "Ready")["reason"], "ReadinessGatesNotReady");
    for status in ["True", "False"] {
        let patch = json!({"status": {"conditions": [{"type": "a.test/b", "status": status}]}});
        cluster.submit(command_of(&cluster, &pod, Part::Status, Content::Patch(PatchKind::Strategic, patch)));
        cluster.write(&pod, Content::Patch(PatchKind::Merge, json!({"metadata": {"labels": {"a": status}}}))).unwrap();
        assert_eq!(condition_of(&cluster.get(&pod), "Ready")["status"], status);
        assert_eq!(condition_of(&cluster.get(&pod), "ContainersReady")["status"], "True");
    }
}

#[test]
fn a_set_releases_and_adopts_its_pod_by_an_expression_and_never_makes_a_second_one() {
    let mut set = manifest::parse_value("set", SET).unwrap();
    set["spec"]["selector"] = json!({"matchExpressions": [{"key": "app", "operator": "In", "values": ["db", "kv"]}]});
    let mut cluster = Cluster::new();
    cluster.check(&set).unwrap();
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "db-0"}});
    let uid = cluster.get(&pod)["metadata"]["uid"].take();
    for (app, is_member) in [("other", false), ("kv", true)] {
        cluster.write(&pod, Content::Patch(PatchKind::Merge, json!({"metadata": {"labels": {"app": app}}}))).unwrap();
        let metadata = cluster.get(&pod)["metadata"].take();
        assert_eq!((metadata["ownerReferences"].is_array(), &metadata["uid"]), (is_member, &uid));
    }
}

#[test]
fn an_added_toleration_places_a_pod_and_comes_back_as_it_was_written() {
    let mut cluster = Cluster::new();
    let taint = domain::spec::Taint { key: "b".into(), value: "c".into(), effect: "NoExecute".into() };
    cluster.submit(Command::TaintNode { node: "n1".into(), taints: vec![taint] });
    let pod = pod_with("tolerations", json!([{"key": "a"}]));
    cluster.check(&pod).unwrap();
    assert!(cluster.get(&pod)["spec"]["nodeName"].is_null());
    let patch = |tolerations: &Value| Content::Patch(PatchKind::Merge, json!({"spec": {"tolerations": tolerations}}));
    for seconds in [5, 7] {
        let tolerations =
            json!([{"key": "b", "value": "c", "effect": "NoExecute", "tolerationSeconds": seconds}, {"key": "a"}]);
        assert_eq!(cluster.write(&pod, patch(&tolerations)), Ok(true));
        let spec = cluster.get(&pod)["spec"].take();
        assert_eq!((&spec["tolerations"], text(&spec["nodeName"])), (&tolerations, "n1"));
    }
    assert!(cluster.write(&pod, patch(&json!([{"key": "a"}]))).unwrap_err().contains("spec.tolerations"));
}

#[test]
fn odd_values_that_kubernetes_takes_come_back_as_they_were_written() {
    let set = manifest::parse_value("set", SET).unwrap();
    let patches = [
        json!({"metadata": {"annotations": {"Example.com/team": "red"}}}),
        json!({"metadata": {"finalizers": ["a.test/b", "a.test/b"]}}),
        json!({"spec": {"ordinals": {"start": 5}, "updateStrategy": {"rollingUpdate": {"partition": 1}}}}),
        json!({"spec": {"revisionHistoryLimit": i32::MAX}}),
        json!({"spec": {"revisionHistoryLimit": -1}}),
        json!({"spec": {"template": {"spec": {"terminationGracePeriodSeconds": -1}}}}),
    ];
    for patch in patches {
        let set = api::patch::patched(set.clone(), &patch, PatchKind::Merge).unwrap();
        assert_eq!(Cluster::new().check(&set), Ok(()), "{patch}");
    }
    let items = json!([{"key": "a", "path": "file"}, {"key": "b", "path": "file"}]);
    let mut pod = pod_with("volumes", json!([{"name": "files", "configMap": {"name": "c", "items": items}}]));
    pod["metadata"]["name"] = "shop-1.2".into();
    pod["spec"]["containers"][0]["ports"] = json!([{"containerPort": 1}, {"containerPort": 1}]);
    assert_eq!(Cluster::new().check(&pod), Ok(()));
    for kind in ["DaemonSet", "Deployment", "ReplicaSet"] {
        let mut cluster = Cluster::new();
        assert_eq!(cluster.check(&workload_of(kind)), Ok(()));
        assert_eq!(cluster.state().pods.len(), 1, "{kind}");
    }
}

fn workload_of(kind: &str) -> Value {
    let template =
        json!({"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "main", "image": "a"}]}});
    json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": "shop-1.2"},
        "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": template}})
}

#[test]
fn a_load_balancer_that_declines_node_ports_has_only_those_that_it_names() {
    let ports = json!([{"name": "a", "port": 1}, {"name": "b", "port": 2, "nodePort": 30_002}]);
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "shop"},
        "spec": {"type": "LoadBalancer", "allocateLoadBalancerNodePorts": false, "ports": ports}});
    let mut cluster = Cluster::new();
    cluster.check(&service).unwrap();
    let ports = cluster.get(&service)["spec"]["ports"].take();
    assert_eq!([0, 1].map(|at| ports[at]["nodePort"].as_u64()), [None, Some(30_002)]);
}

#[test]
fn a_workload_has_an_event_for_each_pod_that_it_creates() {
    let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "work"},
        "spec": {"template": {"spec": pod_with("restartPolicy", "Never".into())["spec"]}}});
    for workload in [workload_of("ReplicaSet"), workload_of("DaemonSet"), job] {
        let mut cluster = Cluster::new();
        let command = command_of(&cluster, &workload, Part::Object, Content::Create(workload.clone(), 0));
        let request = Request::new("user", command);
        let Ok(Outcome::Committed(batch)) = cluster.0.submit(&request, 1) else { panic!("{workload}") };
        let applied = Arc::new(domain::AppliedBatch::new(batch, cluster.state(), 0));
        let notice = crate::Notice::of(&applied).find(|notice| notice.field("reason") == "SuccessfulCreate").unwrap();
        assert_eq!(workload["kind"], notice.field("kind"));
        assert_eq!(cluster.get(&workload)["metadata"]["uid"], notice.field("uid"));
    }
}

#[test]
fn an_ending_namespace_names_the_finalizers_of_its_objects() {
    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}});
    let metadata = json!({"name": "c", "namespace": "shop", "finalizers": ["a.test/b"]});
    let mut cluster = Cluster::new();
    cluster.put(&namespace).unwrap();
    cluster.put(&json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})).unwrap();
    cluster.write(&namespace, Content::Delete(Deletion::default())).unwrap();
    let condition = condition_of(&cluster.get(&namespace), "NamespaceFinalizersRemaining");
    assert!(text(&condition["message"]).ends_with("a.test/b"));
}

#[test]
fn derived_endpoints_have_the_labels_of_their_service_and_not_its_annotations() {
    let metadata = json!({"name": "db", "labels": {"a": "b"}, "annotations": {"c": "d"}});
    let spec = json!({"clusterIP": "None", "selector": {"a": "b"}});
    let mut cluster = Cluster::new();
    cluster.put(&json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec})).unwrap();
    let (_, endpoints) =
        crate::tests::objects_of(cluster.state(), Resource::find("v1", "endpoints").unwrap()).remove(0);
    assert_eq!(endpoints["metadata"]["labels"]["a"], "b");
    assert!(endpoints["metadata"]["annotations"].is_null());
}

#[test]
fn a_write_of_a_status_changes_finalizers_and_owners_but_not_the_owners_of_a_pod() {
    let owners = json!([{"apiVersion": "a.test/v1", "kind": "Shop", "name": "a", "uid": "1"}]);
    let patch = json!({"metadata": {"finalizers": ["a.test/b"], "ownerReferences": owners}});
    for (object, owners) in [(workload_of("Deployment"), owners), (pod_with("hostname", "a".into()), Value::Null)] {
        let mut cluster = Cluster::new();
        cluster.check(&object).unwrap();
        cluster.submit(command_of(&cluster, &object, Part::Status, Content::Patch(PatchKind::Merge, patch.clone())));
        let metadata = cluster.get(&object)["metadata"].take();
        assert_eq!((&metadata["finalizers"], &metadata["ownerReferences"]), (&json!(["a.test/b"]), &owners));
    }
}

#[test]
fn a_pod_needs_its_classes_and_no_update_begins_its_deletion() {
    let mut cluster = Cluster::new();
    for (field, kind) in [("priorityClassName", "PriorityClass"), ("runtimeClassName", "RuntimeClass")] {
        assert!(cluster.check(&pod_with(field, "absent".into())).unwrap_err().contains(&format!("no {kind}")));
    }
    let pod = pod_with("priorityClassName", "system-node-critical".into());
    cluster.check(&pod).unwrap();
    let patch = json!({"metadata": {"deletionTimestamp": "2030-01-01T00:00:00Z"}});
    assert!(cluster.write(&pod, Content::Patch(PatchKind::Merge, patch)).unwrap_err().contains("immutable"));
}

#[test]
fn an_apply_of_a_status_removes_the_finalizer_that_it_has_added() {
    let set = workload_of("ReplicaSet");
    let mut cluster = Cluster::new();
    cluster.check(&set).unwrap();
    for metadata in [json!({"name": "shop-1.2", "finalizers": ["a.test/b"]}), json!({"name": "shop-1.2"})] {
        let object = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": metadata});
        cluster.submit(command_of(&cluster, &set, Part::Status, Content::Apply { object, force: false }));
        assert_eq!(cluster.get(&set)["metadata"]["finalizers"], metadata["finalizers"]);
    }
}

#[test]
fn repeated_owners_are_dropped_and_so_are_repeated_finalizers_in_a_merge() {
    let owner = json!({"apiVersion": "a.test/v1", "kind": "Shop", "name": "a", "uid": "1"});
    let metadata = json!({"name": "a", "ownerReferences": [owner, owner], "finalizers": ["a.test/b", "a.test/b"]});
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata});
    let mut cluster = Cluster::new();
    cluster.write(&map, Content::Create(map.clone(), 0)).unwrap();
    cluster
        .write(&map, Content::Patch(PatchKind::ApiServer, json!({"metadata": {"finalizers": ["a.test/b"]}})))
        .unwrap();
    let metadata = cluster.get(&map)["metadata"].take();
    assert_eq!((&metadata["ownerReferences"], &metadata["finalizers"]), (&json!([owner]), &json!(["a.test/b"])));
}
