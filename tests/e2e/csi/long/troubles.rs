//! A driver that fails, hangs or is gone.

use serde_json::json;

use crate::csi::exits::NO_FENCE;
use crate::csi::mock::{Fault, Mock};
use crate::csi::{DRIVER, Writer, apply, wait_shown};
use crate::harness::LONG_LEASE;
use crate::kubernetes::Kubectl;
use crate::other_kinds::{ok, run};
use crate::sets::idle;

#[test]
#[ignore = "needs root, python3-grpcio and python3-protobuf"]
fn a_pod_waits_with_the_message_of_its_driver_and_delays_no_other() {
    let mock = Mock::up(1, &[LONG_LEASE]);
    let cluster = &mock.cluster;
    let wait_for_status = |part: &str| wait_shown(cluster, "get pod web-0 -o json", part);
    for method in ["CreateVolume", "ControllerPublishVolume", "NodeStageVolume"] {
        mock.inject(method, Fault::Fail);
    }
    mock.inject("NodePublishVolume", Fault::HangBefore);
    let mut writer = Writer::create(cluster, "web");
    wait_shown(cluster, "why pod/web-0", "has not created its volume yet");
    mock.end_failure("CreateVolume");
    wait_for_status("has not attached volume");
    wait_for_status("the array is offline");
    wait_for_status("FailedAttachVolume");
    mock.end_failure("ControllerPublishVolume");
    wait_for_status("NodeStageVolume has failed with Internal: the array is offline");
    mock.end_failure("NodeStageVolume");
    mock.wait_for_hang("NodePublishVolume");
    Writer::create(cluster, "other").wait_for_next();
    wait_for_status("has not responded to NodePublishVolume");
    mock.end_hang("NodePublishVolume");
    writer.wait_for_next();

    ok(cluster, "delete daemonset driver -n kube-system");
    cluster.wait("the driver is gone", || mock.driver_pod().is_null());
    cluster.wait("the node has no driver", || cluster.field("csinode", "n1", "/spec/drivers/0").is_none());
    ok(cluster, "delete pod web-0 --wait=false");
    wait_shown(cluster, "why pod/web-0", "does not listen at");
    apply(cluster, &idle("plain", 1, ""));
    cluster.wait_ready(&["plain-0", "other-0"]);

    mock.inject("NodeUnstageVolume", Fault::HangBefore);
    mock.install();
    wait_shown(cluster, "why pod/web-0", "has not responded to NodeUnstageVolume");
    assert_eq!(mock.count("ControllerUnpublishVolume"), 0);
    mock.end_hang("NodeUnstageVolume");
    writer.wait_for_next();
}

#[test]
#[ignore = "needs root, python3-grpcio and python3-protobuf"]
fn a_rejected_call_is_repeated_only_with_other_arguments_or_for_a_new_driver() {
    let mock = Mock::up(1, &[LONG_LEASE]);
    let cluster = &mock.cluster;
    let rejections = || mock.count("NodePublishVolume rejects");
    let set_password = |password: &str| {
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "publish", "namespace": "kube-system"},
            "stringData": {"password": password}});
        apply(cluster, &secret.to_string());
    };
    set_password("wrong");
    mock.inject("NodePublishVolume", Fault::Reject);
    let mut writer = Writer::create(cluster, "web");
    wait_shown(cluster, "why pod/web-0", "unknown option; the call is repeated when");
    cluster.wait("the third attempt has begun", || mock.count("NodeStageVolume done") >= 3);
    assert_eq!(rejections(), 1);
    set_password("publish");
    cluster.wait("the driver has received the new secret", || rejections() == 2);
    mock.end_failure("NodePublishVolume");
    ok(cluster, "delete pod -n kube-system -l app=driver");
    writer.wait_for_next();
}

#[test]
#[ignore = "needs root, kubectl, python3-grpcio and python3-protobuf"]
fn the_force_that_ends_the_wait_for_a_driver_comes_last_and_with_a_warning() {
    let mock = Mock::up(1, &[LONG_LEASE]);
    let cluster = &mock.cluster;
    for mut writer in ["web", "other"].map(|name| Writer::create(cluster, name)) {
        writer.wait_for_next();
    }
    ok(cluster, "delete daemonset driver -n kube-system");
    cluster.wait("the driver is gone", || mock.driver_pod().is_null());
    for pod in ["web-0", "other-0"] {
        ok(cluster, &format!("delete pod {pod} --wait=false"));
        wait_shown(cluster, &format!("why pod/{pod}"), &format!("start or repair driver {DRIVER} on node n1"));
    }
    mock.during_exit("n1", || {
        let kubectl = Kubectl::newest(cluster);
        // If the pod is replaced before its watch begins, kubectl would wait for the end of the successor.
        for said in
            [run(cluster, "delete pod web-0 --force"), kubectl.run("delete pod other-0", &["--force", "--wait=false"])]
        {
            assert!(said.code == Some(0) && said.stderr.contains(NO_FENCE), "{said:#?}");
        }
        cluster.wait("both volumes are detached", || mock.count("ControllerUnpublishVolume done") >= 2);
        assert_eq!(mock.mount_count("n1"), 0);
    });
}
