//! A driver that fails, hangs or is gone.

use super::mock::{Fault, Mock};
use super::{Writer, apply, wait_shown};
use crate::other_kinds::ok;
use crate::sets::idle;

#[test]
#[ignore = "needs root, python3-grpcio and python3-protobuf"]
fn a_pod_waits_with_the_message_of_its_driver_and_delays_no_other() {
    let mock = Mock::up(1, &[]);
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
