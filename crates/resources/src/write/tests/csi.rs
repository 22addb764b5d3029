//! The writes of the sidecars of a CSI driver.

use super::operators::command_of;
use super::*;

fn patch(cluster: &mut Cluster, object: &Value, part: Part, patch: Value) {
    cluster.submit(command_of(cluster, object, part, Content::Patch(api::patch::PatchKind::Merge, patch)));
}

fn with_class() -> Cluster {
    let mut cluster = Cluster::new();
    let class = json!({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "disk"},
        "provisioner": "disk.example.com", "allowVolumeExpansion": true});
    cluster.put(&class).unwrap();
    cluster
}

fn claim() -> Value {
    json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "one-data"},
        "spec": {"storageClassName": "disk", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}},
            "dataSource": {"kind": "PersistentVolumeClaim", "name": "source"}}})
}

#[test]
fn the_status_of_a_claim_follows_the_resizer_through_each_growth() {
    let mut cluster = with_class();
    let claim = claim();
    cluster.put(&claim).unwrap();
    let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "pv"},
        "spec": {"storageClassName": "disk", "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"},
            "claimRef": {"namespace": "default", "name": "one-data", "uid": cluster.get(&claim)["metadata"]["uid"]},
            "csi": {"driver": "disk.example.com", "volumeHandle": "a/b#c", "volumeAttributes": {"pool": "a"}}}});
    cluster.put(&volume).unwrap();
    let progress = |cluster: &Cluster| {
        let status = &cluster.get(&claim)["status"];
        json!([
            status["capacity"]["storage"],
            status["allocatedResourceStatuses"]["storage"],
            status["conditions"][0]["type"]
        ])
    };
    for (old, new) in [("1Gi", "2Gi"), ("2Gi", "3Gi")] {
        let size = json!({"storage": new});
        patch(&mut cluster, &claim, Part::Object, json!({"spec": {"resources": {"requests": size}}}));
        assert_eq!(progress(&cluster), json!([old, null, null]));
        let status = json!({"allocatedResources": size, "allocatedResourceStatuses": {"storage": "ControllerResizeInProgress"},
            "conditions": [{"type": "Resizing", "status": "True"}]});
        patch(&mut cluster, &claim, Part::Status, json!({"status": status}));
        assert_eq!(progress(&cluster), json!([old, "ControllerResizeInProgress", "Resizing"]));
        patch(&mut cluster, &volume, Part::Object, json!({"spec": {"capacity": size}}));
        assert_eq!(progress(&cluster), json!([old, "NodeResizePending", "FileSystemResizePending"]));
        patch(&mut cluster, &claim, Part::Status, json!({"status": {"capacity": size}}));
        assert_eq!(progress(&cluster), json!([new, null, null]));
    }
}

#[test]
fn the_claim_of_an_ephemeral_volume_gets_its_data_source() {
    let mut cluster = with_class();
    let claim = claim();
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "one"},
        "spec": {"containers": [{"name": "main", "image": "a"}],
            "volumes": [{"name": "data", "ephemeral": {"volumeClaimTemplate": {"spec": claim["spec"]}}}]}});
    cluster.put(&pod).unwrap();
    assert_eq!(cluster.get(&claim)["spec"]["dataSource"], claim["spec"]["dataSource"]);
}

#[test]
fn a_late_volume_of_a_provisioner_is_released_and_an_export_is_not() {
    let create: fn(Value) -> Content = |object| Content::Create(object, 0);
    let apply: fn(Value) -> Content = |object| Content::Apply { object, force: false };
    for (manager, content, has_uid, policy, phase, next_claim) in [
        ("csi-provisioner", create, false, "Delete", "Released", "Pending"),
        ("restore", create, true, "Delete", "Available", "Bound"),
        ("restore", apply, false, "Delete", "Available", "Bound"),
        ("kubectl-create", create, false, "Delete", "Available", "Bound"),
        ("kubectl-create", create, true, "Retain", "Available", "Pending"),
    ] {
        let mut cluster = with_class();
        cluster.put(&claim()).unwrap();
        let uid = cluster.get(&claim())["metadata"]["uid"].clone();
        cluster.submit(Command::DeleteClaim { claim: Key::new("default", "one-data") });
        let mut volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "pv"},
            "spec": {"storageClassName": "disk", "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"},
                "persistentVolumeReclaimPolicy": policy, "claimRef": {"namespace": "default", "name": "one-data", "uid": uid},
                "csi": {"driver": "disk.example.com", "volumeHandle": "a"}}});
        if has_uid {
            volume["metadata"]["uid"] = uid;
        }
        cluster.write_as(Some(manager), &volume, content(volume.clone())).unwrap();
        assert_eq!(cluster.get(&volume)["status"]["phase"], phase, "{manager}, {policy}");
        cluster.put(&claim()).unwrap();
        assert_eq!(cluster.get(&claim())["status"]["phase"], next_claim, "{manager}, {policy}");
    }
}
