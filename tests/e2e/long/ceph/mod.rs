//! Volumes on a real Ceph, which each test starts with the example script.

mod copies;
mod fence;
mod ownership;
mod troubles;

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;
use time_limit::CommandInTime as _;

use crate::free_port::free_port;
use crate::harness::{Cluster, SHORT_LEASE, Said, Turn, Turns};
use crate::transcripts::repository;
use crate::volumes::assert_nothing_left;
use crate::{needs, procs};

/// The directory of a Ceph. Its daemons end when this is dropped, so it must outlive its clusters.
struct Ceph {
    /// Not below `/tmp`, which pods do not see anyway.
    dir: TempDir,
    _turn: Turn,
}

/// Each call of `ceph` starts Python, so more Cephs side by side would only make each of them slower.
static CEPHS: Turns = Turns::new(1);
/// A mount takes more than ten such calls, one after the other.
const PATIENCE: Duration = Duration::from_secs(240);

impl Ceph {
    /// A directory that agents accept, without a Ceph.
    fn prepared() -> Self {
        needs::root();
        ["ceph-mon", "ceph-fuse"].into_iter().for_each(needs::program);
        let dir = tempfile::tempdir_in("/opt").expect("root can write there");
        for name in ["ceph.conf", "ceph.client.holdfast.keyring"] {
            fs::write(dir.path().join(name), "").expect("the directory is new");
        }
        Self { dir, _turn: CEPHS.take() }
    }

    fn start() -> Self {
        let ceph = Self::prepared();
        ceph.listen();
        ceph
    }

    fn listen(&self) {
        let port = free_port();
        let said = Said::from(self.script("up").env("PORT", port.to_string()).output_in_time().expect("bash starts"));
        assert_eq!(said.code, Some(0), "{said:#?}");
        let keyring = fs::metadata(self.dir.path().join("ceph.client.holdfast.keyring")).expect("the script writes it");
        assert_eq!(keyring.mode() & 0o777, 0o600);
    }

    fn script(&self, verb: &str) -> Command {
        let mut command = Command::new(repository().join("cluster-config/ceph/small-ceph.sh"));
        command.arg(verb).arg(self.dir.path());
        command
    }

    fn cluster(&self, flags: &[&str]) -> Cluster {
        Cluster::up_with(&[&["--servers=1", "--ceph", &self.dir.path().display().to_string()], flags].concat())
            .with_patience(PATIENCE)
    }

    fn program(&self, name: &str) -> Command {
        let mut command = Command::new(name);
        command.env("CEPH_CONF", self.dir.path().join("ceph.conf"));
        command
    }

    /// Runs `ceph` as the administrator.
    #[track_caller]
    fn ok(&self, line: &str) -> String {
        let said = Said::from(self.program("ceph").args(line.split(' ')).output_in_time().expect("ceph starts"));
        assert_eq!(said.code, Some(0), "{line}: {said:#?}");
        said.stdout
    }

    fn subvolumes(&self, group: &str) -> Vec<String> {
        let list: Vec<Value> =
            serde_json::from_str(&self.ok(format!("fs subvolume ls fs {group}").trim())).expect("it is JSON");
        let mut names: Vec<_> =
            list.iter().map(|one| one["name"].as_str().expect("it has a name").to_owned()).collect();
        names.sort();
        names
    }

    /// Sends a signal to all its daemons.
    fn signal(&self, signal: Signal) {
        for daemon in ["mon", "osd", "mds", "mgr"] {
            send(self.process(daemon), signal);
        }
    }

    fn process(&self, daemon: &str) -> i32 {
        let pid = fs::read_to_string(self.dir.path().join(format!("small-ceph/{daemon}.pid"))).expect("it runs");
        pid.trim().parse().expect("it is a number")
    }
}

impl Drop for Ceph {
    fn drop(&mut self) {
        // A start that fails removes the directory.
        if !self.dir.path().exists() {
            return;
        }
        let said = self.script("down").output_in_time().map(Said::from);
        assert!(std::thread::panicking() || said.as_ref().is_ok_and(|said| said.code == Some(0)), "{said:#?}");
    }
}

fn send(pid: i32, signal: Signal) {
    kill_process(Pid::from_raw(pid).expect("it is a process"), signal).expect("the process exists");
}

/// The processes `ceph-fuse` of a node.
fn clients(cluster: &Cluster, node: &str) -> Vec<i32> {
    let is_client = |pid: &i32| fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name == "ceph-fuse\n");
    procs::of_directory(&cluster.path(node)).into_iter().filter(is_client).collect()
}

#[track_caller]
fn ok(cluster: &Cluster, line: &str) -> String {
    cluster.ok(&line.split(' ').collect::<Vec<_>>())
}

fn shell(cluster: &Cluster, pod: &str, line: &str) -> Said {
    cluster.run(&["exec", pod, "--", "sh", "-c", line])
}

#[track_caller]
fn shell_ok(cluster: &Cluster, pod: &str, line: &str) -> String {
    let said = shell(cluster, pod, line);
    assert_eq!(said.code, Some(0), "{line}: {said:#?}");
    said.stdout
}

/// A set whose pods do nothing, and have a volume of this class at `/data`.
fn idle_set(name: &str, class: &str) -> String {
    format!(
        "apiVersion: apps/v1
kind: StatefulSet
metadata: {{name: {name}}}
spec:
  serviceName: {name}
  selector: {{matchLabels: {{app: {name}}}}}
  template:
    metadata: {{labels: {{app: {name}}}}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{{name: main, image: busybox, command: [sleep, '100000'], volumeMounts: [{{name: data, mountPath: /data}}]}}]
  volumeClaimTemplates:
  - metadata: {{name: data}}
    spec: {{storageClassName: {class}, accessModes: [ReadWriteOncePod], resources: {{requests: {{storage: 16Mi}}}}}}
"
    )
}

fn apply(cluster: &Cluster, text: &str) {
    cluster.apply(&cluster.file("manifest.yaml", text));
}

fn volume_name(cluster: &Cluster, claim: &str) -> String {
    cluster
        .field("pvc", claim, "/spec/volumeName")
        .and_then(|name| Some(name.as_str()?.to_owned()))
        .expect("it is bound")
}

/// Two pods of another user, on two nodes, with one volume that is kept.
const SHARED: &str = "
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: kept}, provisioner: cephfs.holdfast.dev, reclaimPolicy: Retain,
 parameters: {fsName: fs, subvolumeGroup: kept}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: shared},
 spec: {storageClassName: kept, accessModes: [ReadWriteMany], resources: {requests: {storage: 16Mi}}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: both}
spec:
  serviceName: both
  replicas: 2
  selector: {matchLabels: {app: both}}
  template:
    metadata: {labels: {app: both}}
    spec:
      terminationGracePeriodSeconds: 1
      securityContext: {runAsUser: 1000, fsGroup: 2000}
      containers: [{name: main, image: busybox, command: [sleep, '100000'], volumeMounts: [{name: data, mountPath: /data}]}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: shared}}]
";

/// A pod of another group that only reads: the shared volume by its own choice, and another one by the mode of its claim.
const READER: &str = "
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: to-read},
 spec: {storageClassName: csi-fs-sc, accessModes: [ReadOnlyMany], resources: {requests: {storage: 16Mi}}}}
---
apiVersion: v1
kind: Pod
metadata: {name: reader}
spec:
  terminationGracePeriodSeconds: 1
  securityContext: {fsGroup: 3000}
  containers:
  - name: main
    image: busybox
    command: [sleep, '100000']
    volumeMounts: [{name: data, mountPath: /data}, {name: other, mountPath: /other}]
  volumes:
  - {name: data, persistentVolumeClaim: {claimName: shared, readOnly: true}}
  - {name: other, persistentVolumeClaim: {claimName: to-read}}
";

#[test]
#[ignore = "needs root, FUSE and Ceph"]
fn volumes_have_their_size_follow_their_pods_and_end_by_their_policy() {
    let ceph = Ceph::start();
    let cluster = ceph.cluster(&["--nodes=2"]);
    apply(&cluster, &format!("{}---\n{}---{SHARED}", idle_set("web", "csi-fs-sc"), idle_set("gone", "csi-fs-sc")));
    cluster.wait_ready(&["web-0", "gone-0", "both-0", "both-1"]);
    let size = || shell_ok(&cluster, "web-0", "df --output=size -m /data | tail -n 1").trim().to_owned();
    assert_eq!(size(), "16");
    let fill = "dd if=/dev/zero of=/data/big bs=1M count=24 conv=fsync";
    cluster.wait("the volume is full", || shell(&cluster, "web-0", fill).stderr.contains("quota exceeded"));
    ok(&cluster, r#"patch pvc data-web-0 -p {"spec":{"resources":{"requests":{"storage":"64Mi"}}}}"#);
    cluster.wait("the volume has grown", || {
        size() == "64" && cluster.field("pvc", "data-web-0", "/status/capacity/storage") == Some("64Mi".into())
    });
    shell_ok(&cluster, "web-0", fill);

    assert_ne!(cluster.node_of("both-0"), cluster.node_of("both-1"));
    shell_ok(&cluster, "both-0", "echo one > /data/file");
    assert_eq!(shell_ok(&cluster, "both-1", "cat /data/file; stat -c %u:%g /data/file"), "one\n1000:2000\n");
    assert_readers_change_nothing(&cluster);

    let key = ceph.ok("auth print-key client.holdfast");
    assert_eq!(shell(&cluster, "web-0", &format!("ls -A {}", ceph.dir.path().display())).stdout, "");
    assert!(![cluster.log("n1"), cluster.log("n2"), ok(&cluster, "events")].concat().contains(key.trim()));

    // Nothing is synced here: an orderly end writes it.
    let (uid, node) = (cluster.uid("web-0"), cluster.node_of("web-0"));
    shell_ok(&cluster, "web-0", "echo moved > /data/file");
    ok(&cluster, &format!("cordon {node}"));
    ok(&cluster, "delete pod web-0");
    cluster.wait("the pod is back", || cluster.is_replaced("web-0", &uid));
    ok(&cluster, &format!("uncordon {node}"));
    assert_eq!(shell_ok(&cluster, "web-0", "cat /data/file; echo stopped > /data/file"), "moved\n");
    assert_eq!(ceph.ok("osd blocklist ls"), "", "a client that has ended in order is not blocked");

    let (web, shared) = (volume_name(&cluster, "data-web-0"), volume_name(&cluster, "shared"));
    ok(&cluster, "delete sts gone");
    ok(&cluster, "delete pvc data-gone-0");
    cluster.wait("its subvolume is gone", || ceph.subvolumes("") == [web.as_str()]);
    let uid = cluster.uid("web-0");
    ok(&cluster, "down");
    assert_nothing_left(Path::new(&cluster.data_dir()));
    let [copy, stray] = [(); 2].map(|()| copy_of(&cluster));
    // No copy can find an original that has moved.
    let aside = format!("{}.aside", cluster.data_dir());
    fs::rename(cluster.data_dir(), &aside).unwrap();
    let refused = stray.try_up();
    assert!(refused.code == Some(1) && refused.stderr.contains("would take the volumes on Ceph"), "{refused:#?}");
    let purged = stray.run(&["down", "--purge"]);
    assert!(purged.code == Some(0) && purged.stderr.contains("this is a copy"), "{purged:#?}");
    drop(stray);
    copy.ok(&["up", "--detach", "--new-cluster", "--data-dir", &copy.data_dir()]);
    // It comes back as from another file system.
    assert!(Command::new("cp").args(["-a", &aside, &cluster.data_dir()]).status_in_time().unwrap().success());
    ok(&cluster, "up --detach --moved");
    cluster.wait("the pod is back", || cluster.is_replaced("web-0", &uid));
    assert_eq!(shell_ok(&cluster, "web-0", "cat /data/file"), "stopped\n");

    assert_eq!(copy.field("pvc", "data-web-0", "/status/phase"), Some("Lost".into()));
    copy.wait("its pod waits", || ok(&copy, "why web-0").contains("is Lost"));
    ok(&copy, "delete sts web");
    ok(&copy, "delete pvc data-web-0");
    ok(&copy, "down --purge");
    shell_ok(&cluster, "web-0", "echo still > /data/file && sync /data/file");
    assert_eq!(cluster.field("pod", "web-0", "/status/containerStatuses/0/restartCount").unwrap_or(0.into()), 0);

    let dir = PathBuf::from(cluster.data_dir());
    cluster.wait("everything is killed", || procs::kill_all_of(&dir));
    let purged = cluster.run(&["down", "--purge"]);
    assert!(purged.code == Some(0) && purged.stderr.contains(&format!("subvolume {shared} ")), "{purged:#?}");
    assert_nothing_left(&dir);
    assert_eq!((ceph.subvolumes(""), ceph.subvolumes("kept")), (vec![], vec![shared]));
}

fn assert_readers_change_nothing(cluster: &Cluster) {
    apply(cluster, READER);
    cluster.wait_ready(&["reader"]);
    assert_eq!(shell_ok(cluster, "reader", "cat /data/file; stat -c %g /data/file"), "one\n2000\n");
    assert!(shell(cluster, "reader", "touch /other/new").stderr.contains("Read-only file system"));
    let forced = cluster.run(&["delete", "pod", "reader", "--force", "--wait"]);
    assert_eq!(forced.stderr.matches("will refuse").count(), 2, "{forced:#?}");
    apply(cluster, &READER.replace("mountPath: /data", "mountPath: /data, subPath: missing"));
    cluster.wait("the reader lacks its part", || ok(cluster, "why reader").contains("No such file"));
    assert_eq!(shell_ok(cluster, "both-0", "ls /data"), "file\n");
    ok(cluster, "delete pod reader");
    ok(cluster, "delete pvc to-read");
}

fn copy_of(cluster: &Cluster) -> Cluster {
    let copy = Cluster::prepared(&[]);
    assert!(
        Command::new("cp")
            .args(["-a", &cluster.data_dir(), &copy.data_dir()])
            .status_in_time()
            .expect("cp starts")
            .success()
    );
    copy
}

#[test]
#[ignore = "needs root, FUSE and Ceph"]
fn no_ticket_is_sold_twice_after_a_force_delete() {
    let ceph = Ceph::start();
    let cluster = ceph.cluster(&[&SHORT_LEASE[..], &["--nodes=2"]].concat());
    apply(&cluster, &ok(&cluster, "example tickets").replace(": standard", ": csi-fs-sc"));
    cluster.wait_ready(&["tickets-0"]);
    let sold = || cluster.run(&["exec", "tickets-0", "-c", "seller", "--", "cat", "/data/sold"]).stdout;
    let (uid, old) = (cluster.uid("tickets-0"), cluster.node_of("tickets-0"));
    cluster.wait("tickets are sold", || sold().lines().count() > 3);

    ok(&cluster, &format!("fault partition {old}"));
    ok(&cluster, "wait pod/tickets-0 --for=condition=Held --timeout=60s");
    assert_eq!(cluster.field("pod", "tickets-0", "/status/hold/volumes/0/refusesOldWriter"), Some(true.into()));
    let forced = cluster.run(&["delete", "pod", "tickets-0", "--force"]);
    assert!(forced.stderr.contains(&format!("will refuse {old}")), "{forced:#?}");
    cluster.wait("the successor is ready", || cluster.is_replaced("tickets-0", &uid));
    assert!(ok(&cluster, "why tickets-0").contains("Ceph blocks its client"));
    let new = cluster.node_of("tickets-0");
    cluster.wait("the successor sells", || sold().matches(&format!("by {new}")).count() > 12);
    // The old node mounts again, and no server hears of that client.
    let sessions = || ceph.ok("tell mds.a client ls auth_name=holdfast").matches("\"inst\"").count();
    cluster.wait("the old node has another client", || sessions() == 2);
    ok(&cluster, "fault heal");
    cluster.wait("the old seller and its client have ended", || clients(&cluster, &old).is_empty());
    let healed = Instant::now();
    cluster.wait("only the successor has a session", || sessions() == 1);
    assert!(healed.elapsed() < Duration::from_secs(45), "Ceph itself gives a dead client up after a minute");

    let sold = sold();
    let numbers: Vec<u32> = sold.lines().map(|line| line.split(' ').nth(1).unwrap().parse().unwrap()).collect();
    assert!(numbers.iter().copied().eq(1..=numbers.len() as u32), "{sold}");
    assert!(!sold.split_once(&format!("by {new}")).unwrap().1.contains(&format!("by {old}")), "{sold}");
}

#[test]
#[ignore = "needs root, FUSE, Ceph, PostgreSQL, and Python with holdfast-client"]
fn postgresql_follows_its_volume_through_the_example_operator() {
    needs::success_of("python3 -c 'import holdfast_client'", "the Python package holdfast-client");
    let ceph = Ceph::start();
    let cluster = ceph.cluster(&["--nodes=3"]);
    let manifest = ok(&cluster, "example postgresql")
        .replace("replicas: 3", "replicas: 1")
        .replace("      accessModes:", "      storageClassName: csi-fs-sc\n      accessModes:");
    apply(&cluster, &manifest);
    ok(&cluster, "rollout status sts/postgresql --timeout=600s");
    let (uid, node) = (cluster.uid("postgresql-0"), cluster.node_of("postgresql-0"));
    // These are held on the same node: one does not ask for a fail-over, and the volume of the other refuses nobody.
    for (name, class) in [("quiet", "csi-fs-sc"), ("plain", "standard")] {
        let place = format!("      nodeSelector: {{kubernetes.io/hostname: {node}}}\n      containers:");
        apply(&cluster, &idle_set(name, class).replace("      containers:", &place));
    }
    cluster.wait_ready(&["quiet-0", "plain-0"]);
    let others = || ["quiet-0", "plain-0"].map(|pod| cluster.uid(pod));
    let before = others();
    ok(&cluster, "annotate sts plain example.holdfast.dev/fail-over-seconds=0");
    ok(&cluster, "annotate sts postgresql example.holdfast.dev/fail-over-seconds=3");
    let sql = |query: &str| shell(&cluster, "postgresql-0", &format!("psql -h $POD_IP -U postgres -Atc '{query}'"));
    assert_eq!(sql("create table rows (n int)").code, Some(0));
    (1..=20).for_each(|number| assert_eq!(sql(&format!("insert into rows values ({number})")).code, Some(0)));

    let mut operator = Command::new("python3");
    operator.arg(repository().join("cluster-config/ceph/fail_over.py")).env("HOLDFAST_CLUSTER", cluster.data_dir());
    let operator = crate::harness::Follower::of(operator);
    ok(&cluster, &format!("fault partition {node}"));
    operator.expect(&format!("force-deleted postgresql-0 on {node}"));
    ok(&cluster, "rollout status sts/postgresql --timeout=600s");
    assert!(cluster.is_replaced("postgresql-0", &uid));
    assert_eq!(sql("select count(*) from rows").stdout, "20\n");
    assert_eq!(others(), before);
}
