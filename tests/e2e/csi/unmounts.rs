//! A real disk moves between reachable nodes. It is a violation to detach or stage it while another node has it mounted.

use std::fs::{self, File};
use std::path::PathBuf;

use rustix::mount::UnmountFlags;
use serde_json::json;

use super::disk::Disk;
use super::mock::{Fault, Mock, mounts};
use super::{apply, claim, wait_shown};
use crate::harness::{Cluster, LONG_LEASE};
use crate::other_kinds::ok;

const UNPUBLISH: &str = "NodeUnpublishVolume";

#[test]
#[ignore = "needs root, loop devices, python3-grpcio and python3-protobuf"]
fn a_force_delete_unmounts_the_disk_without_the_driver_before_it_moves() {
    let (mock, disk) = up();
    let cluster = &mock.cluster;
    start(cluster, "first", "n1");
    mock.inject(UNPUBLISH, Fault::HangBefore);
    ok(cluster, "delete pod first --wait=false");
    wait_shown(cluster, "why pod/first", "has not responded to NodeUnpublishVolume");
    force_delete(cluster, "first");
    start(cluster, "second", "n2");
    assert_eq!(disk.mounts(), ["n2 rw"]);
    mock.end_hang(UNPUBLISH);
    cluster.wait("the driver has caught up", || mock.count("n1 NodeUnstageVolume done") > 0);

    // The disk stays for the other pod of the node. That one finishes by itself.
    start(cluster, "third", "n2");
    mock.inject(UNPUBLISH, Fault::Fail);
    force_delete(cluster, "second");
    cluster.wait("the second pod is gone", || cluster.list("pods").len() == 1);
    assert_eq!(mock.mount_count("n2"), 2);
    cluster.run(&["exec", "third", "--", "touch", "/tmp/end"]);
    wait_shown(cluster, "why pod/third", "until that node reports the unmount");
    ok(cluster, "delete pod third --wait=false");
    wait_shown(cluster, "why pod/third", "the array is offline");
    force_delete(cluster, "third");
    start(cluster, "fourth", "n1");
    mock.end_failure(UNPUBLISH);
    wait_shown(cluster, "exec fourth -- cat /data/log", "first second third fourth");
    end(&mock, &disk);
}

#[test]
#[ignore = "needs root, loop devices, python3-grpcio and python3-protobuf"]
fn a_disk_stays_on_its_node_while_anything_may_have_it_mounted() {
    let (mock, disk) = up();
    let cluster = &mock.cluster;
    start(cluster, "first", "n1");
    let backup = cluster.path("n1/host-paths/backup");
    fs::create_dir(&backup).unwrap();
    rustix::mount::mount_bind(mount_point(cluster, "n1"), &backup).unwrap();
    let open_file = File::open(backup.join("log")).unwrap();
    ok(cluster, "delete pod first --wait=false");
    create(cluster, "second", "n2");
    wait_shown(cluster, "why pod/first", &format!("still in use by the mount at {}", backup.display()));
    wait_shown(cluster, "why pod/second", "end the mounts and processes that still use the disk");

    // No list of mounts has the disk any more, and the next agent has never seen it.
    force_delete(cluster, "first");
    ok(cluster, "fault kill n1");
    rustix::mount::unmount(&backup, UnmountFlags::DETACH).unwrap();
    ok(cluster, "fault restart n1");
    wait_shown(cluster, "why pod/first", &format!("process {}", std::process::id()));
    assert_eq!(disk.mounts(), ["n1 rw"]);

    // A call that hangs may mount the disk at any time, also after the end of the agent that made it.
    mock.inject("NodeStageVolume", Fault::HangBefore);
    drop(open_file);
    mock.wait_for_hang("NodeStageVolume");
    ok(cluster, "fault kill n2");
    force_delete(cluster, "second");
    ok(cluster, "fault restart n2");
    create(cluster, "third", "n1");
    wait_shown(cluster, "why pod/second", "a call that may still mount the volume");
    mock.end_hang("NodeStageVolume");
    wait_shown(cluster, "exec third -- cat /data/log", "first third");
    end(&mock, &disk);
}

#[test]
#[ignore = "needs root, loop devices, python3-grpcio and python3-protobuf"]
fn a_call_of_a_former_agent_keeps_the_disk_on_its_node_although_the_driver_lets_others_overtake() {
    let (mock, disk) = up();
    let cluster = &mock.cluster;
    mock.never_abort();
    let lose_call = |pod: &str, node: &str| {
        mock.inject("NodeStageVolume", Fault::HangBefore);
        create(cluster, pod, node);
        mock.wait_for_hang("NodeStageVolume");
        ok(cluster, &format!("delete pod {pod} --wait=false"));
        wait_shown(cluster, &format!("why pod/{pod}"), "has not responded to NodeStageVolume");
        ok(cluster, &format!("fault restart {node}"));
        wait_shown(cluster, &format!("why pod/{pod}"), "a call that may still mount the volume");
    };

    // The mount of the call shows its end.
    lose_call("first", "n1");
    create(cluster, "second", "n2");
    wait_shown(cluster, "why pod/second", "delete the pod of driver");
    mock.end_hang("NodeStageVolume");
    wait_shown(cluster, "exec second -- cat /data/log", "second");
    assert_eq!(mock.count("n1 NodeStageVolume done"), 1);
    assert_eq!(disk.mounts(), ["n2 rw"]);
    ok(cluster, "delete pod second");

    // A call that hangs for ever ends with its driver.
    lose_call("third", "n1");
    ok(cluster, "delete pods -n kube-system -l app=driver --grace-period=1");
    start(cluster, "fourth", "n2");
    assert_eq!(disk.mounts(), ["n2 rw"]);
    end(&mock, &disk);
}

#[test]
#[ignore = "needs root, loop devices, python3-grpcio and python3-protobuf"]
fn the_node_of_a_reader_does_not_stage_for_writing() {
    let (mock, disk) = up();
    let cluster = &mock.cluster;
    start(cluster, "first", "n1");
    create(cluster, "reader", "n2");
    wait_shown(cluster, "why pod/reader", "attached to another node");
    ok(cluster, "delete pod first");
    wait_shown(cluster, "exec reader -- cat /data/log", "first");
    create(cluster, "second", "n2");
    wait_shown(cluster, "why pod/second", "a writer waits until the pods that read it have ended");
    assert_eq!(disk.mounts(), ["n2 ro"]);
    ok(cluster, "delete pod reader");
    wait_shown(cluster, "exec second -- cat /data/log", "first second");
    end(&mock, &disk);
}

fn up() -> (Mock, Disk) {
    let (mock, disk) = Mock::up_with_disk(&[LONG_LEASE]);
    let manifest = claim("data", "storageClassName: csi-fs-sc");
    apply(&mock.cluster, &manifest.replace("ReadWriteOncePod", "ReadWriteOnce, ReadOnlyMany"));
    (mock, disk)
}

/// Creates a pod that appends its name to a file of the disk, unless that is "reader".
fn create(cluster: &Cluster, name: &str, node: &str) {
    let script = format!("echo {name} >> /data/log; until [ -e /tmp/end ]; do sleep 0.2; done");
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {
        "nodeSelector": {"kubernetes.io/hostname": node}, "restartPolicy": "Never", "terminationGracePeriodSeconds": 1,
        "containers": [{"name": "main", "image": "busybox", "command": ["sh", "-c", script],
            "volumeMounts": [{"name": "data", "mountPath": "/data", "readOnly": name == "reader"}]}],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}});
    apply(cluster, &pod.to_string());
}

#[track_caller]
fn start(cluster: &Cluster, name: &str, node: &str) {
    create(cluster, name, node);
    wait_shown(cluster, &format!("exec {name} -- cat /data/log"), name);
}

#[track_caller]
fn force_delete(cluster: &Cluster, name: &str) {
    ok(cluster, &format!("delete pod {name} --force --grace-period=0 --wait=false"));
}

fn mount_point(cluster: &Cluster, node: &str) -> PathBuf {
    let lines = mounts(&cluster.path(&format!("{node}/host-paths/var/lib/kubelet")));
    lines[0].split(' ').nth(4).expect("a line has a mount point").into()
}

#[track_caller]
fn end(mock: &Mock, disk: &Disk) {
    ok(&mock.cluster, "delete pods --all --wait=false");
    mock.wait_for_no_pods();
    disk.assert_intact();
}
