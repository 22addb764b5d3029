//! Privileged pods: the consent that they need, their rights, and the life of their mounts.

use std::fs;

use time_limit::CommandInTime as _;

use crate::harness::{Cluster, SMALL, Said};
use crate::needs;
use crate::other_kinds::ok;
use crate::sandbox::sandboxes_with;
use crate::sets::set;

const DRIVER: &str = "      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: busybox
        command: [sh, -c, 'echo start >> /data/starts; until [ -e /tmp/end ]; do sleep 0.1; done']
        securityContext: {privileged: true, capabilities: {drop: [ALL]}}
        volumeMounts:
        - {name: kubelet, mountPath: /kubelet, mountPropagation: Bidirectional}
        - {name: pods, mountPath: /kubelet/pods, mountPropagation: Bidirectional}
        - {name: data, mountPath: /data}
        - {name: dev, mountPath: /host-dev}
      volumes:
      - {name: kubelet, hostPath: {path: /var/lib/kubelet, type: Directory}}
      - {name: pods, hostPath: {path: /var/lib/kubelet/pods, type: Directory}}
      - {name: data, hostPath: {path: /data, type: DirectoryOrCreate}}
      - {name: dev, hostPath: {path: /dev}}
";
const READER: &str = "      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: busybox
        command: [sleep, '100000']
        volumeMounts: [{name: pods, mountPath: /pods, mountPropagation: HostToContainer}]
      volumes: [{name: pods, hostPath: {path: /var/lib/kubelet/pods}}]
";
const MOUNT: &str = "mkdir -p /kubelet/pods/x && mount --bind /data /kubelet/pods/x";

fn succeeds(cluster: &Cluster, pod: &str, script: &str) -> bool {
    cluster.run(&["exec", pod, "--", "sh", "-c", script]).code == Some(0)
}

/// The number of mounts at and below the host paths of the node, with stacked ones.
fn mount_count(cluster: &Cluster) -> usize {
    let tree = cluster.path("n1/host-paths").display().to_string();
    let all = fs::read_to_string("/proc/self/mountinfo").expect("the kernel lists mounts");
    all.lines().filter(|line| line.contains(&tree)).count()
}

#[test]
#[ignore = "needs root"]
fn the_mounts_of_a_privileged_pod_reach_its_node_and_last_until_the_next_boot() {
    needs::root();
    let cluster = sandboxes_with(&["--servers=1", "--nodes=1", "--allow-privileged"]);
    assert!(cluster.path("n1/host-paths/var/lib/kubelet/plugins_registry").is_dir());
    cluster.apply(&cluster.file("driver.yaml", &set("driver", 1, DRIVER)));
    cluster.apply(&cluster.file("reader.yaml", &set("reader", 1, READER)));
    cluster.wait_ready(&["driver-0", "reader-0"]);
    let in_driver = |script: &str| cluster.ok(&["exec", "driver-0", "--", "sh", "-c", script]);
    let wait_for_start = |count: u32| {
        let script = format!("[ $(wc -l < /data/starts) = {count} ]");
        cluster.wait("the driver has started", || succeeds(&cluster, "driver-0", &script));
    };
    wait_for_start(1);
    let own_status = fs::read_to_string("/proc/self/status").unwrap();
    assert!(own_status.contains(in_driver("grep CapBnd /proc/1/status").trim()));
    in_driver("test -c /dev/loop-control && test -c /host-dev/loop-control && grep ' /sys sysfs rw' /proc/mounts");
    assert!(succeeds(&cluster, "reader-0", "test ! -e /dev/loop-control && ! mount -t tmpfs none /mnt"));

    in_driver(MOUNT);
    let target = cluster.path("n1/host-paths/var/lib/kubelet/pods/x");
    assert!(target.join("starts").exists());
    assert!(succeeds(&cluster, "reader-0", "test -e /pods/x/starts"));

    ok(&cluster, "fault kill n1");
    ok(&cluster, "fault restart n1");
    wait_for_start(1);
    // The command may end with its container.
    succeeds(&cluster, "driver-0", "touch /tmp/end");
    wait_for_start(2);
    assert_eq!(mount_count(&cluster), 2);
    in_driver("umount /kubelet/pods/x");
    assert_eq!(mount_count(&cluster), 1);
    assert!(succeeds(&cluster, "reader-0", "test ! -e /pods/x/starts"));

    in_driver(MOUNT);
    ok(&cluster, "fault restart n1 --new-boot");
    wait_for_start(3);
    assert_eq!(mount_count(&cluster), 1);

    let outside = cluster.working_dir().join("outside");
    fs::create_dir(&outside).unwrap();
    fs::write(outside.join("file"), "").unwrap();
    rustix::mount::mount_bind(&outside, &target).unwrap();
    ok(&cluster, "down --purge");
    assert_eq!(mount_count(&cluster), 0);
    assert!(outside.join("file").exists() && !cluster.path("n1").exists());
}

#[test]
fn a_driver_waits_for_a_node_with_the_option() {
    let cluster = Cluster::up_with(&SMALL);
    cluster.apply(&cluster.file("driver.yaml", &set("driver", 1, DRIVER)));
    cluster.wait("the reason names the option", || {
        cluster.run(&["why", "pod/driver-0"]).stdout.contains("without --allow-privileged")
    });
    assert_eq!(mount_count(&cluster), 0);
}

#[test]
fn the_option_needs_root() {
    let said = Cluster::prepared(&["--allow-privileged"]).of_ordinary_user().try_up();
    assert!(said.code == Some(1) && said.stderr.contains("it needs root"), "{said:#?}");
}

#[test]
fn neither_a_scenario_nor_an_argument_for_agents_gives_the_consent() {
    let cluster = Cluster::prepared(&["--servers=1", "--nodes=1", "--agent-argument=--allow-privileged"]);
    cluster.file("scenario.yaml", "{cluster: {allow-privileged: true}, steps: [{at: 0s, do: get pods}]}");
    let mut run = cluster.command(&["experiment", "run", "scenario.yaml"]);
    let said = Said::from(run.env_remove("HOLDFAST_CLUSTER").output_in_time().unwrap());
    assert!(said.code != Some(0) && said.stderr.contains("with --allow-privileged"), "{said:#?}");

    assert_ne!(cluster.try_up().code, Some(0));
    assert!(cluster.log("n1").contains("HOLDFAST_ALLOW_PRIVILEGED is false"));
}
