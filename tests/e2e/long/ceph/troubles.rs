//! A Ceph that is away, full or set up wrongly, and mounts that die.

#![expect(clippy::unwrap_used, reason = "a test may fail where it stands")]

use std::io::Read as _;

use rustix::process::{PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};
use time_limit::CommandInTime as _;

use super::*;
use crate::harness::Follower;

fn restarts(cluster: &Cluster, pod: &str) -> u64 {
    cluster.field("pod", pod, "/status/containerStatuses/0/restartCount").and_then(|count| count.as_u64()).unwrap_or(0)
}

fn wait_why(cluster: &Cluster, pod: &str, words: &str) {
    cluster.wait(words, || cluster.run(&["why", pod]).stdout.contains(words));
}

#[test]
#[ignore = "needs root, FUSE and Ceph"]
fn a_mount_outlives_its_agent_and_a_dead_one_is_replaced() {
    let ceph = Ceph::start();
    let cluster = ceph.cluster(&["--nodes=1"]);
    apply(&cluster, &idle_set("web", "csi-fs-sc"));
    cluster.wait_ready(&["web-0"]);
    shell_ok(&cluster, "web-0", "echo kept > /data/file && sync /data/file");
    let (first, process) = (clients(&cluster, "n1"), cluster.process_of("web-0"));
    ok(&cluster, "fault restart n1");
    cluster.wait("the agent is back", || shell(&cluster, "web-0", "cat /data/file").stdout == "kept\n");
    assert_eq!((clients(&cluster, "n1"), cluster.process_of("web-0")), (first, process));

    let crash = || send(clients(&cluster, "n1")[0], Signal::KILL);
    let evict = || drop(ceph.ok("tell mds.a client evict auth_name=holdfast"));
    let crash_without_agent = || {
        ok(&cluster, "fault kill n1");
        crash();
        ok(&cluster, "fault restart n1");
    };
    for (count, kill) in (1..).zip::<[&dyn Fn(); 3]>([&crash, &evict, &crash_without_agent]) {
        let before = restarts(&cluster, "web-0");
        kill();
        cluster.wait("the container is started again", || {
            before < restarts(&cluster, "web-0") && cluster.is_ready("web-0")
        });
        assert_eq!(
            shell_ok(&cluster, "web-0", "cat /data/file; echo more > /data/other && sync /data/other"),
            "kept\n"
        );
        assert_eq!((ceph.ok("osd blocklist ls").lines().count() as u64, clients(&cluster, "n1").len()), (count, 1));
    }

    // The successor of a client whose entry expires soon has to wait.
    let address = ceph.ok("tell mds.a client ls auth_name=holdfast");
    let address = serde_json::from_str::<Value>(&address).unwrap()[0]["inst"]
        .as_str()
        .unwrap()
        .split(' ')
        .nth(1)
        .unwrap()
        .to_owned();
    let address = address.trim_start_matches("v1:");
    ceph.ok(&format!("osd blocklist add {address} 3600"));
    wait_why(&cluster, "web-0", &format!("run: ceph osd blocklist rm {address}"));
    ceph.ok(&format!("osd blocklist rm {address}"));
    cluster.wait_ready(&["web-0"]);

    assert_wrong_settings_are_refused(&ceph, &cluster);
}

/// The pod names the command for each wrong setting, and starts when all are mended.
fn assert_wrong_settings_are_refused(ceph: &Ceph, cluster: &Cluster) {
    ceph.ok("config set mon mon_osd_blocklist_default_expire 3600");
    let mend = "ceph config set mon mon_osd_blocklist_default_expire 315360000";
    ok(cluster, "delete pod web-0");
    wait_why(cluster, "web-0", mend);
    ok(cluster, "fault restart n1");
    cluster.wait("the node says so", || ok(cluster, "describe node n1").contains("off: Ceph forgets"));
    ceph.ok("config set mds/host:a mds_session_blocklist_on_evict false");
    ceph.ok(mend.trim_start_matches("ceph "));
    wait_why(cluster, "web-0", "run: ceph config rm mds/host:a mds_session_blocklist_on_evict");
    ceph.ok("config set mon.a mon_osd_blocklist_default_expire 3600");
    ceph.ok("config rm mds/host:a mds_session_blocklist_on_evict");
    wait_why(cluster, "web-0", "run: ceph config rm mon.a mon_osd_blocklist_default_expire");
    // These override the central settings, as a daemon's own file does.
    let own = [
        ("mon.a", "mon_osd_blocklist_default_expire", "3600", "315360000"),
        ("mds.a", "mds_session_blocklist_on_timeout", "false", "true"),
    ];
    for (daemon, name, wrong, _) in own {
        ceph.ok(&format!("tell {daemon} config set {name} {wrong}"));
        cluster.wait("the daemon has reported it", || {
            ceph.ok(&format!("config show {daemon}"))
                .lines()
                .any(|line| line.contains(name) && line.contains("override"))
        });
    }
    ceph.ok("config rm mon.a mon_osd_blocklist_default_expire");
    // The daemon may have ended since its report, so the node gets its driver back.
    ok(cluster, "fault restart n1");
    cluster.wait("the driver is on", || !ok(cluster, "describe node n1").contains("off: Ceph"));
    for (daemon, name, _, right) in own {
        let mend = format!("tell {daemon} config set {name} {right}");
        wait_why(cluster, "web-0", &format!("run: ceph {mend}"));
        ceph.ok(&mend);
    }
    cluster.wait_ready(&["web-0"]);
}

#[test]
#[ignore = "needs root, FUSE and Ceph"]
fn a_mount_waits_for_the_settings_of_a_daemon_as_long_as_it_runs() {
    let ceph = Ceph::start();
    let cluster = ceph.cluster(&["--nodes=1"]);
    let keyring = ceph.dir.path().join("standby.keyring");
    let rights = ["mon", "allow profile mds", "mgr", "allow profile mds", "osd", "allow *", "mds", "allow *", "-o"];
    let made =
        ceph.program("ceph").args(["auth", "get-or-create", "mds.b"]).args(rights).arg(&keyring).status_in_time();
    assert!(made.unwrap().success());
    let mut standby = ceph.program("ceph-mds");
    standby.args(["-f", "--id", "b", "--keyring"]).arg(&keyring);
    let standby = Follower::of(standby);
    cluster.wait("the standby runs", || ceph.ok("mds stat").contains("standby"));
    // The monitor must not give it up, and the new manager hears nothing of it.
    ceph.ok("config set global mds_beacon_grace 3600");
    send(standby.id(), Signal::STOP);
    ceph.ok("mgr fail a");
    apply(&cluster, &idle_set("web", "csi-fs-sc"));
    wait_why(&cluster, "web-0", "mds.b has not reported its settings");
    drop(standby);
    ceph.ok("mds fail b");
    cluster.wait_ready(&["web-0"]);
}

#[test]
#[ignore = "needs root, FUSE and Ceph"]
fn a_metadata_server_that_comes_back_is_checked_before_it_serves_a_mount() {
    let ceph = Ceph::start();
    let cluster = ceph.cluster(&["--nodes=1"]);
    // Otherwise a new monitor calls no server laggy for a minute.
    ceph.ok("config set global mds_beacon_mon_down_grace 1");
    ceph.ok("tell mds.a config set mds_session_blocklist_on_evict false");
    cluster.wait("it has reported that", || ceph.ok("config show mds.a").contains("mds_session_blocklist_on_evict"));
    send(ceph.process("mds"), Signal::STOP);
    cluster.wait("the monitor has noticed", || ceph.ok("mds stat").contains("laggy"));
    apply(&cluster, &idle_set("web", "csi-fs-sc"));
    let asks =
        |pid: &i32| fs::read_to_string(format!("/proc/{pid}/cmdline")).is_ok_and(|line| line.contains("subvolume"));
    cluster.wait("the agent waits for the server", || procs::of_directory(ceph.dir.path()).iter().any(asks));
    send(ceph.process("mds"), Signal::CONT);
    wait_why(&cluster, "web-0", "mds.a has a setting of its own");
    assert_eq!(clients(&cluster, "n1"), [0; 0]);
}

#[test]
#[ignore = "needs root, FUSE and Ceph"]
fn a_subvolume_of_which_only_snapshots_are_left_is_missing_storage() {
    let ceph = Ceph::start();
    let cluster = ceph.cluster(&["--nodes=1"]);
    apply(&cluster, &idle_set("web", "csi-fs-sc"));
    cluster.wait_ready(&["web-0"]);
    let volume = volume_name(&cluster, "data-web-0");
    ok(&cluster, "scale sts web --replicas=0");
    cluster.wait("it is unmounted", || cluster.get("pod", "web-0").is_none() && clients(&cluster, "n1").is_empty());
    ceph.ok(&format!("fs subvolume snapshot create fs {volume} last"));
    ceph.ok(&format!("fs subvolume rm fs {volume} --retain-snapshots"));
    ok(&cluster, "scale sts web --replicas=1");
    wait_why(&cluster, "web-0", "accept-loss");
    // The purge of the cluster would be refused.
    ceph.ok(&format!("fs subvolume snapshot rm fs {volume} last"));
}

/// Does what a child of the client can do: it holds the connection to the kernel, while a call of the pod has been received and is
/// not answered. Returns the client, the connection and the caller.
fn leave_a_call_unanswered(cluster: &Cluster) -> (i32, fs::File, Follower) {
    const LOOKUP_AND_GETATTR: [u8; 2] = [1, 3];
    let client = clients(cluster, "n1")[0];
    let entries = |dir: &str| fs::read_dir(format!("/proc/{client}/{dir}")).unwrap().map(|entry| entry.unwrap().path());
    let device = entries("fd").find(|fd| fs::read_link(fd).is_ok_and(|file| file == Path::new("/dev/fuse"))).unwrap();
    let number = device.file_name().unwrap().to_str().unwrap().parse().unwrap();
    let process = pidfd_open(Pid::from_raw(client).unwrap(), PidfdFlags::empty()).unwrap();
    let mut connection = fs::File::from(pidfd_getfd(process, number, PidfdGetfdFlags::empty()).unwrap());
    send(client, Signal::STOP);
    let is_stopped =
        |thread: PathBuf| fs::read_to_string(thread.join("status")).is_ok_and(|text| text.contains("(stopped)"));
    cluster.wait("the client has stopped", || entries("task").all(is_stopped));
    let caller = Follower::start(cluster, &["exec", "web-0", "--", "cat", "/data/missing"]);
    let mut request = vec![0; 2 << 20];
    while !LOOKUP_AND_GETATTR.contains(&request[4]) {
        assert!(connection.read(&mut request).unwrap() > 4);
    }
    (client, connection, caller)
}

#[test]
#[ignore = "needs root, FUSE and Ceph"]
fn a_connection_that_outlives_its_client_blocks_neither_a_pod_nor_a_reboot() {
    let ceph = Ceph::start();
    let cluster = ceph.cluster(&["--nodes=1"]);
    apply(&cluster, &idle_set("web", "csi-fs-sc"));
    cluster.wait_ready(&["web-0"]);
    let (client, _connection, _caller) = leave_a_call_unanswered(&cluster);
    send(client, Signal::KILL);
    cluster.wait("the container is started again", || restarts(&cluster, "web-0") > 0 && cluster.is_ready("web-0"));

    let uid = cluster.uid("web-0");
    let _held = leave_a_call_unanswered(&cluster);
    ok(&cluster, "fault restart n1 --new-boot");
    cluster.wait("the pod is back", || cluster.is_replaced("web-0", &uid));
}

/// A pod on this node that writes to a claim all the time.
fn busy_pod(name: &str, node: &str, claim: &str) -> String {
    format!(
        "---
apiVersion: v1
kind: Pod
metadata: {{name: {name}}}
spec:
  nodeSelector: {{kubernetes.io/hostname: {node}}}
  terminationGracePeriodSeconds: 1
  containers:
  - name: main
    image: busybox
    command: [sh, -c, 'while :; do dd if=/dev/zero of=/data/{name} bs=4k count=1 conv=fsync status=none; sleep 0.05; done']
    volumeMounts: [{{name: data, mountPath: /data}}]
  volumes: [{{name: data, persistentVolumeClaim: {{claimName: {claim}}}}}]
"
    )
}

#[test]
#[ignore = "needs root, FUSE and Ceph"]
fn writers_that_wait_for_ceph_block_neither_their_node_nor_down() {
    let ceph = Ceph::start();
    let cluster = ceph.cluster(&["--nodes=2"]);
    let claim = |name: &str, more: &str| {
        format!(
            "---\n{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: {name}}}, spec: {{{more}\
             storageClassName: csi-fs-sc, accessModes: [ReadWriteMany], resources: {{requests: {{storage: 16Mi}}}}}}}}\n"
        )
    };
    let mistyped = "---\n{apiVersion: v1, kind: PersistentVolume, metadata: {name: typo}, spec: {storageClassName: csi-fs-sc, \
                    claimRef: {name: typo, namespace: default}, capacity: {storage: 16Mi}, accessModes: [ReadWriteMany], \
                    csi: {driver: cephfs.holdfast.dev, volumeHandle: typo}}}\n";
    let pods = [("a", "n1", "shared"), ("b", "n1", "shared"), ("c", "n2", "shared"), ("d", "n2", "typo")];
    let pods = pods.map(|(name, node, claim)| busy_pod(name, node, claim)).concat();
    apply(&cluster, &[mistyped, &claim("shared", ""), &claim("typo", "volumeName: typo, "), &pods].concat());
    cluster.wait_ready(&["a", "b", "c"]);
    wait_why(&cluster, "d", "Ceph does not have volume typo");
    ceph.ok("fs subvolume create fs typo");
    cluster.wait_ready(&["d"]);
    assert!(ceph.ok("fs subvolume info fs typo").contains(r#""bytes_quota": "infinite""#));
    ok(&cluster, "delete pod d --wait");

    ceph.signal(Signal::STOP);
    ok(&cluster, "fault partition n1");
    ok(&cluster, "wait pod/a pod/b --for=condition=Held --timeout=60s");
    ok(&cluster, "delete pod a b --force");
    ok(&cluster, "fault heal");
    cluster.wait("their mount has ended", || clients(&cluster, "n1").is_empty());
    let place = "      nodeSelector: {kubernetes.io/hostname: n1}\n      containers:";
    apply(&cluster, &idle_set("plain", "standard").replace("      containers:", place));
    cluster.wait_ready(&["plain-0"]);

    ok(&cluster, "delete pod c --wait=false");
    wait_why(&cluster, "c", "it may be waiting for Ceph");
    assert_eq!(ok(&cluster, "down"), "the cluster is stopped; its data is kept\n");
    assert_nothing_left(Path::new(&cluster.data_dir()));
}

#[test]
#[ignore = "needs root, FUSE and Ceph"]
fn a_container_that_starts_on_a_mount_without_answers_blocks_no_other_pod() {
    let ceph = Ceph::start();
    let cluster = ceph.cluster(&["--nodes=1"]);
    apply(&cluster, &idle_set("web", "csi-fs-sc"));
    cluster.wait_ready(&["web-0"]);
    // A client answers from its cache for a minute after Ceph has gone. A stopped one is silent at once.
    let (client, before) = (clients(&cluster, "n1")[0], restarts(&cluster, "web-0"));
    let process = cluster.process_of("web-0");
    send(client, Signal::STOP);
    send(process, Signal::KILL);
    wait_why(&cluster, "web-0", "does not answer");
    apply(&cluster, &idle_set("plain", "standard"));
    cluster.wait_ready(&["plain-0"]);
    send(client, Signal::CONT);
    cluster
        .wait("the container is started again", || before < restarts(&cluster, "web-0") && cluster.is_ready("web-0"));
}

#[test]
#[ignore = "needs root, FUSE and Ceph"]
fn pods_wait_while_ceph_is_away_or_full_and_the_agent_goes_on() {
    let ceph = Ceph::start();
    let cluster = ceph.cluster(&["--nodes=1"]);
    apply(&cluster, &format!("{}---\n{}", idle_set("web", "csi-fs-sc"), idle_set("old", "csi-fs-sc")));
    cluster.wait_ready(&["web-0", "old-0"]);
    let uid = cluster.uid("web-0");
    ok(&cluster, "delete sts old");
    cluster.wait("the pod is gone", || cluster.get("pod", "old-0").is_none());
    shell_ok(&cluster, "web-0", "echo cached > /data/file");

    ceph.signal(Signal::STOP);
    ok(&cluster, "delete pod web-0 --wait=false");
    ok(&cluster, "delete pvc data-old-0");
    apply(&cluster, &format!("{}---\n{}", idle_set("new", "csi-fs-sc"), idle_set("plain", "standard")));
    cluster.wait_ready(&["plain-0"]);
    wait_why(&cluster, "new-0", "Ceph does not answer");
    wait_why(&cluster, "web-0", "writing the last data");
    ok(&cluster, "fault restart n1");
    let plain = cluster.uid("plain-0");
    ok(&cluster, "delete pod plain-0");
    cluster.wait("the agent does its other work", || cluster.is_replaced("plain-0", &plain));
    assert_eq!(cluster.list("pv").len(), 4, "no volume counts as deleted");

    ceph.signal(Signal::CONT);
    ok(&cluster, "rollout status sts/new --timeout=180s");
    cluster.wait("the pod is back", || cluster.is_replaced("web-0", &uid));
    assert_eq!(shell_ok(&cluster, "web-0", "cat /data/file"), "cached\n");
    let mut wanted = ["data-web-0", "data-new-0"].map(|claim| volume_name(&cluster, claim));
    wanted.sort();
    cluster.wait("each subvolume is there once", || ceph.subvolumes("") == wanted);

    ceph.ok("osd pool set-quota data max_bytes 1");
    cluster.wait("a write fails", || {
        shell(&cluster, "web-0", "dd if=/dev/zero of=/data/big bs=4k count=1 conv=fsync")
            .stderr
            .contains("No space left")
    });
    apply(&cluster, &idle_set("late", "csi-fs-sc"));
    wait_why(&cluster, "late-0", "cannot be made");
    ceph.ok("osd pool set-quota data max_bytes 0");
    ok(&cluster, "rollout status sts/late --timeout=180s");
    assert_eq!((ceph.subvolumes("").len(), restarts(&cluster, "web-0")), (3, 0));
}

#[test]
#[ignore = "needs root, FUSE and Ceph"]
fn the_small_ceph_ends_with_the_error_of_a_manager_that_cannot_load_its_module() {
    let ceph = Ceph::prepared();
    let dir = tempfile::tempdir().unwrap();
    let modules = dir.path().join("modules");
    assert!(Command::new("cp").args(["-rL", "/usr/share/ceph/mgr"]).arg(&modules).status_in_time().unwrap().success());
    fs::write(modules.join("volumes/__init__.py"), "raise ImportError('a library is missing')").unwrap();
    let mut up = ceph.script("up");
    up.env("PORT", free_port().to_string()).env("CEPH_ARGS", format!("--mgr_module_path={}", modules.display()));
    let said = Said::from(up.output_in_time().unwrap());
    assert!(said.code == Some(1) && said.stderr.contains("ImportError: a library is missing"), "{said:#?}");
    assert_eq!(procs::of_directory(ceph.dir.path()), [0; 0]);
}
