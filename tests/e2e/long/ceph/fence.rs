//! Whatever the old holder of a volume does, and whichever exit follows, no old byte comes after a new one.

#![expect(clippy::unwrap_used, reason = "a test may fail where it stands")]

use super::*;
use time_limit::CommandInTime as _;

const WAYS: [&str; 5] = ["buffered", "synced", "direct", "mapped", "log"];

/// The state of the old holder. Its agent is paused in each, so that it ends nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Old {
    /// It still reaches Ceph.
    Alive,
    /// Its client stands still.
    Frozen,
    /// Its client runs, and reaches Ceph no more.
    CutOff,
    /// It is cut off, and its writers are killed with their data in the cache.
    Killed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Exit {
    ForceDelete,
    RemoveNode,
    Restart,
}

fn writers() -> String {
    let container = "containers:
      - name: main
        image: python
        command: [/usr/bin/python3, /writer/writer.py]
        readinessProbe: {exec: {command: [test, -s, /tmp/found]}, periodSeconds: 1, timeoutSeconds: 20}
        volumeMounts: [{name: data, mountPath: /data}, {name: notes, mountPath: /notes}, {name: writer, mountPath: /writer}]
      volumes: [{name: notes, hostPath: {path: /notes}}, {name: writer, configMap: {name: writer}}]
  volumeClaimTemplates:";
    let set = idle_set("db", "csi-fs-sc").replace("GracePeriodSeconds: 1", "GracePeriodSeconds: 0");
    let (before, after) =
        (set.split_once("containers:").unwrap().0, set.split_once("volumeClaimTemplates:").unwrap().1);
    format!("{before}{container}{after}")
}

/// Whether a client has learnt that it is blocked. Then it has reached Ceph with all that it had to send.
fn knows_its_block(client: i32) -> bool {
    let asked =
        Command::new("ceph").args(["daemon", &format!("/proc/{client}/cwd/admin.sock"), "status"]).output_in_time();
    Said::from(asked.expect("ceph starts")).stdout.contains("\"blocklisted\": true")
}

/// Drops the packets of a client's connections to Ceph while it exists. Mounts use the machine's network, which no fault cuts.
struct Cut {
    table: String,
}

impl Cut {
    fn new(client: i32) -> Self {
        let sockets = Said::from(Command::new("ss").arg("-Htnp").output_in_time().unwrap()).stdout;
        let mut pairs = Vec::new();
        for line in sockets.lines().filter(|line| line.contains(&format!("pid={client},"))) {
            let port = |column| line.split_whitespace().nth(column).unwrap().rsplit_once(':').unwrap().1;
            pairs.extend([format!("{} . {}", port(3), port(4)), format!("{} . {}", port(4), port(3))]);
        }
        let table = format!("holdfast-test-{client}");
        let rule = format!("iif lo tcp sport . tcp dport {{ {} }} drop", pairs.join(", "));
        let script = format!("table ip {table} {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}");
        let said = Said::from(Command::new("nft").arg(script).output_in_time().unwrap());
        assert_eq!(said.code, Some(0), "{said:#?}");
        Self { table }
    }
}

impl Drop for Cut {
    fn drop(&mut self) {
        // A table that remains lets the trial fail, because its client never comes back.
        let _ = Command::new("nft").args(["delete", "table", "ip", &self.table]).status_in_time();
    }
}

fn trial(cluster: &Cluster, old: Old, exit: Exit) {
    let (uid, node) = (cluster.uid("db-0"), cluster.node_of("db-0"));
    let (notes, client) = (cluster.path(&node).join("host-paths/notes"), clients(cluster, &node)[0]);
    let acknowledged = |way: &str| fs::read_to_string(notes.join(format!("{way}-{uid}"))).unwrap_or_default();
    fs::write(notes.join(format!("go-{uid}")), "").unwrap();
    cluster.wait("the old holder writes in each way", || WAYS.iter().all(|way| acknowledged(way).lines().count() > 3));
    let process = cluster.process_of("db-0");

    ok(cluster, &format!("fault pause {node}"));
    if old == Old::Frozen {
        send(client, Signal::STOP);
    }
    let cut = matches!(old, Old::CutOff | Old::Killed).then(|| Cut::new(client));
    if old == Old::Killed {
        send(process, Signal::KILL);
    }
    ok(cluster, "wait pod/db-0 --for=condition=Held --timeout=60s");
    ok(
        cluster,
        &match exit {
            Exit::ForceDelete => "delete pod db-0 --force".to_owned(),
            Exit::RemoveNode => format!("delete node {node}"),
            Exit::Restart => format!("fault restart {node} --new-boot"),
        },
    );
    cluster.wait("the successor has written", || cluster.is_replaced("db-0", &uid));
    let (successor, found) = (cluster.uid("db-0"), shell_ok(cluster, "db-0", "cat /tmp/found"));

    if cut.is_some() && exit != Exit::Restart {
        assert!(!knows_its_block(client), "{old:?} {exit:?}: the old client was not cut off");
    }
    drop(cut);
    if exit != Exit::Restart {
        send(client, Signal::CONT);
        cluster.wait("the old client has come back to Ceph", || knows_its_block(client));
        ok(cluster, &format!("fault resume {node}"));
    }
    cluster.wait("the old client has ended", || !procs::is_running(client));
    ok(cluster, "wait --for=condition=Ready nodes --all --timeout=60s");
    let found: Value = serde_json::from_str(&found).unwrap();
    let records: Vec<&str> = found["log"].as_str().unwrap().lines().collect();
    for number in acknowledged("log").lines() {
        assert!(
            records.contains(&format!("{uid} {number}").as_str()),
            "{old:?} {exit:?}: synced record {number} is lost"
        );
    }

    // The next pod reads through a new mount.
    ok(cluster, "delete pod db-0");
    cluster.wait("the next pod has read", || cluster.is_replaced("db-0", &successor));
    let found: Value = serde_json::from_str(&shell_ok(cluster, "db-0", "cat /tmp/found")).unwrap();
    for way in WAYS {
        let last = if way == "log" { format!("{successor} 0") } else { successor.clone() };
        assert_eq!(found[way], last, "{old:?} {exit:?}: the {way} writer {uid} came after its successor");
    }
}

/// Each round has twelve trials. `HOLDFAST_FENCE_ROUNDS` asks for more than one.
#[test]
#[ignore = "needs root, FUSE, Ceph, nft, ss and python3"]
fn no_old_byte_comes_after_a_new_one_and_no_synced_record_is_lost() {
    needs::file("/usr/bin/python3");
    needs::program("nft");
    needs::program("ss");
    let ceph = Ceph::start();
    // A client would replace a silent connection to the monitor, and so get around a cut.
    ceph.ok("config set client mon_client_ping_timeout 0");
    let cluster = ceph.cluster(&["--nodes=2", "--network=pods"]);
    cluster.file("writer.py", include_str!("writer.py"));
    ok(&cluster, "create configmap writer --from-file=writer.py");
    apply(&cluster, &writers());
    cluster.wait_ready(&["db-0"]);
    for _ in 0..std::env::var("HOLDFAST_FENCE_ROUNDS").map_or(1, |count| count.parse().unwrap()) {
        for old in [Old::CutOff, Old::Killed, Old::Alive, Old::Frozen] {
            for exit in [Exit::ForceDelete, Exit::RemoveNode, Exit::Restart] {
                trial(&cluster, old, exit);
            }
        }
    }
    ok(&cluster, "down");
    assert!(cluster.run(&["down", "--purge"]).stderr.contains(" is deleted"), "Ceph is reached without the cluster");
}
