//! `kill -9` of the agent or the driver at each call of the node service, before and after its effect.

use rustix::process::{Pid, Signal, kill_process};

use crate::csi::mock::{Fault, Mock};
use crate::csi::{Writer, request_size, wait_for_size, wait_shown};
use crate::other_kinds::ok;
use crate::procs;

#[test]
#[ignore = "needs root, python3-grpcio and python3-protobuf"]
fn a_killed_agent_loses_no_data_and_leaves_no_mount() {
    let mock = Mock::up(1, &[]);
    let cluster = &mock.cluster;
    kill_at_each_call(&mock, || {
        ok(cluster, "fault kill n1");
        ok(cluster, "fault restart n1");
    });

    // The next agent must undo a mount for a pod that it never starts.
    mock.inject("NodePublishVolume", Fault::HangAfter);
    ok(cluster, "scale statefulset web --replicas=1");
    mock.wait_for_hang("NodePublishVolume");
    ok(cluster, "fault kill n1");
    ok(cluster, "scale statefulset web --replicas=0");
    ok(cluster, "fault restart n1");
    wait_shown(cluster, "why pod/web-0", "an operation is pending");
    mock.end_hang("NodePublishVolume");
    mock.wait_for_no_pods();
    mock.delete_claims();
}

#[test]
#[ignore = "needs root, python3-grpcio and python3-protobuf"]
fn a_killed_driver_loses_no_data_and_leaves_no_mount() {
    let mock = Mock::up(1, &[]);
    kill_at_each_call(&mock, || kill_driver(&mock));
    mock.delete_claims();
}

/// Leaves the set `web` without pods.
fn kill_at_each_call(mock: &Mock, kill: impl Fn()) {
    let cluster = &mock.cluster;
    let scale = |replicas: u32| drop(ok(cluster, &format!("scale statefulset web --replicas={replicas}")));
    let mut writer = Writer::create(cluster, "web");
    writer.wait_for_next();
    for (fault, mebibytes) in [(Fault::HangBefore, 32), (Fault::HangAfter, 48)] {
        let kill_during = |methods: &[&str], cause: &dyn Fn()| {
            for method in methods {
                mock.inject(method, fault);
            }
            cause();
            for method in methods {
                mock.wait_for_hang(method);
                kill();
                mock.end_hang(method);
            }
        };
        let size = format!("{mebibytes}Mi");
        kill_during(&["NodeExpandVolume"], &|| request_size(cluster, "data-web-0", &size));
        wait_for_size(cluster, "data-web-0", &size);
        wait_shown(cluster, "exec web-0 -- df -h --output=size /data", &format!("{mebibytes}M"));

        kill_during(&["NodeUnpublishVolume", "NodeUnstageVolume"], &|| scale(0));
        mock.wait_for_no_pods();

        kill_during(&["NodeStageVolume", "NodePublishVolume"], &|| scale(1));
        writer.wait_for_next();
        assert_eq!(mock.mount_count("n1"), 2, "{fault:?}");
    }
    scale(0);
    mock.wait_for_no_pods();
}

fn kill_driver(mock: &Mock) {
    let cluster = &mock.cluster;
    let mut pod = serde_json::Value::Null;
    let mut pid = 0;
    cluster.wait("the status has the running process of the driver", || {
        pod = mock.driver_pod();
        let id = pod["status"]["containerStatuses"][0]["containerID"].as_str().unwrap_or_default();
        pid = id.trim_start_matches("process://").parse::<i32>().unwrap_or(0);
        procs::is_running(pid)
    });
    kill_process(Pid::from_raw(pid).expect("no process has the id 0"), Signal::KILL).expect("the driver runs");
    cluster.wait("the driver is dead", || !procs::is_running(pid));
    // The back-off doubles with each restart, and a new pod has none.
    if pod["status"]["containerStatuses"][0]["restartCount"] == 3 {
        ok(cluster, "delete pods -n kube-system -l app=driver");
    }
}
