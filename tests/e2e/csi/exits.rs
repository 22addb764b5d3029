//! The hold and its three exits. CSI has no fence, so nothing else prevents a second writer.

use serde_json::{Value, json};

use super::mock::{Fault, Mock};
use super::{Writer, wait_shown};
use crate::harness::Cluster;
use crate::kubernetes::Kubectl;
use crate::other_kinds::{ok, run};
use crate::procs;

const DETACH: &str = "ControllerUnpublishVolume";
pub(super) const NO_FENCE: &str = "not known to refuse its old writer";
/// A short lease that outlasts the start of the drivers on a busy machine.
const LEASE: [&str; 4] = [
    "--server-argument=--heartbeat=250ms",
    "--server-argument=--lease=3s",
    "--server-argument=--grace=250ms",
    "--agent-argument=--heartbeat=250ms",
];

#[test]
#[ignore = "needs root, kubectl, python3-grpcio and python3-protobuf"]
fn only_an_exit_detaches_a_held_volume_and_the_successor_waits_for_the_attacher() {
    let mock = Mock::up(3, &LEASE);
    let cluster = &mock.cluster;
    // The sidecars run on n1, so the writer moves between the other nodes.
    wait_shown(cluster, "get pods -n kube-system -l app=sidecars", "Running");
    ok(cluster, "cordon n1");
    let mut writer = Writer::create(cluster, "web");
    writer.wait_for_next();
    assert_users_cannot_attach_or_detach(cluster);

    let force = |line: &str| {
        let said = run(cluster, line);
        assert!(said.code == Some(0) && said.stderr.contains(NO_FENCE), "{line}: {said:#?}");
    };
    hold_and_exit(&mock, &mut writer, |_| force("delete pod web-0 --force --grace-period=0"));
    hold_and_exit(&mock, &mut writer, |node| force(&format!("delete node {node}")));
    hold_and_exit(&mock, &mut writer, |node| {
        cluster.ok(&["fault", "restart", node, "--new-boot"]);
        mock.connect(node);
    });
}

/// Partitions the node of the writer, takes an exit for that node, and heals the partition.
fn hold_and_exit(mock: &Mock, writer: &mut Writer<'_>, exit: impl FnOnce(&str)) {
    let cluster = &mock.cluster;
    let node = cluster.node_of("web-0");
    let pid = cluster.process_of("web-0");
    let attachment = only_attachment(cluster);
    assert_eq!(attachment["spec"]["nodeName"], node);
    let unstage_count = || mock.count(&format!("{node} NodeUnstageVolume done"));
    let unstaged_before = unstage_count();

    cluster.ok(&["fault", "partition", &node]);
    ok(cluster, "wait pod/web-0 --for=condition=Held --timeout=60s");
    wait_shown(cluster, "why pod/web-0", NO_FENCE);
    assert_eq!(only_attachment(cluster), attachment);
    assert!(procs::is_running(pid));
    assert_eq!(mock.mount_count(&node), 2);

    mock.during_exit(&node, || {
        mock.inject(DETACH, Fault::Fail);
        exit(&node);
        wait_shown(cluster, "why pod/web-0", "has not detached volume");
        wait_shown(cluster, "why pod/web-0", "the array is offline");
        assert_eq!(only_attachment(cluster)["metadata"]["name"], attachment["metadata"]["name"]);
        assert_eq!(mock.mount_count(&cluster.node_of("web-0")), 0);
        mock.end_failure(DETACH);
        writer.wait_for_next();
    });
    assert_ne!(cluster.node_of("web-0"), node);

    ok(cluster, "fault heal");
    cluster.wait("the old node has unstaged the volume", || unstage_count() > unstaged_before);
    assert!(!procs::is_running(pid));
    assert_eq!(mock.mount_count(&node), 0);
}

fn assert_users_cannot_attach_or_detach(cluster: &Cluster) {
    let kubectl = Kubectl::newest(cluster);
    let attachment = only_attachment(cluster);
    let name = attachment["metadata"]["name"].as_str().expect("an object has a name");
    kubectl.fails(&format!("delete volumeattachment {name} --wait=false"), "MethodNotAllowed");
    let mut second = json!({"apiVersion": "storage.k8s.io/v1", "kind": "VolumeAttachment", "metadata": {"name": "second"},
        "spec": attachment["spec"]});
    second["spec"]["nodeName"] = json!("n1");
    cluster.file("second.json", &second.to_string());
    kubectl.fails("create --validate=false -f second.json", "MethodNotAllowed");
    for line in ["apply -f second.json".to_owned(), format!("delete volumeattachment {name}")] {
        assert_ne!(run(cluster, &line).code, Some(0), "{line}");
    }
    assert_eq!(only_attachment(cluster), attachment);
}

/// The VolumeAttachment as the attacher sees it.
#[track_caller]
fn only_attachment(cluster: &Cluster) -> Value {
    let text = Kubectl::newest(cluster).ok("get --raw /apis/storage.k8s.io/v1/volumeattachments");
    let list: Value = serde_json::from_str(&text).expect("the response is JSON");
    assert_eq!(list["items"].as_array().map(Vec::len), Some(1), "{list:#}");
    list["items"][0].clone()
}
