//! The measurements run, and count what they should; how fast is nobody's business here.

use crate::harness::{Cluster, Follower, PRESENT, SMALL, Turn, without_cluster};
use crate::sandbox::sandboxes_with;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::process::Command;

fn measured(arguments: &[&str]) -> Value {
    let _turn = Turn::take();
    measured_in_this_turn(arguments)
}

fn measured_in_this_turn(arguments: &[&str]) -> Value {
    let scratch = tempfile::tempdir().expect("a temporary directory");
    let scratch_dir = scratch.path().display().to_string();
    let said = without_cluster(&[&["bench"], arguments, &["--scratch", &scratch_dir, "-o", "json"]].concat());
    assert_eq!(said.code, Some(0), "{said:#?}");
    let left: Vec<_> = std::fs::read_dir(scratch.path()).expect("it is still there").collect();
    assert!(left.is_empty(), "the measurement leaves nothing behind: {left:?}");
    serde_json::from_str(&said.stdout).expect("JSON on standard output")
}

#[test]
fn pods_of_simulated_agents_become_ready() {
    let found = measured(&["schedule", "--pods", "30", "--sets", "2", "--agents", "3", "--calm", "1"]);
    assert!(found.to_string().contains("not optimised"), "{found}");
    assert_eq!(found.pointer("/calm/0/nodes_ready"), Some(&Value::from(3)), "{found}");
    assert_eq!(found.pointer("/schedule/0/pods"), Some(&Value::from(30)));
    assert_eq!(found["processes"].as_array().map(Vec::len), Some(4), "three servers and the agents: {found}");
    // Usually, a snapshot is due after 64 MiB.
    let found = measured(&["state", "--pods", "30", "--server-argument=--snapshot-bytes=1000000"]);
    assert_eq!(found.pointer("/state/0/pods"), Some(&Value::from(30)), "{found}");
}

#[test]
fn reads_of_the_past_are_measured() {
    let found = measured(&["past", "--pods", "10", "--events", "100"]);
    assert!(found.pointer("/past/0/watched_s").and_then(Value::as_f64).is_some_and(|rate| 0.0 < rate), "{found}");
}

#[test]
fn all_simulated_nodes_start_although_only_some_may_at_a_time() {
    let found = measured(&["schedule", "--pods", "1", "--agents", "70", "--calm", "1"]);
    assert_eq!(found.pointer("/calm/0/nodes_ready"), Some(&Value::from(70)), "{found}");
}

#[test]
fn large_work_long_lists_many_services_and_elections_are_measured() {
    let found = measured(&["large", "--set-pods", "300", "--snapshot-pods", "300", "--seconds", "1"]);
    assert_eq!(found["large"].as_array().map(Vec::len), Some(3), "{found}");
    let found = measured(&["large", "--cases", "scale-down,deletion", "--set-pods", "100", "--seconds", "1"]);
    assert_eq!(found.pointer("/large/1/beside"), Some(&Value::from("pods of a deleted set")), "{found}");
    // Two pages, and one header.
    let found = measured(&["list", "--pods", "1100"]);
    assert_eq!(found.pointer("/list/0/lines"), Some(&Value::from(1_101)), "{found}");
    let found = measured(&["names", "--pods", "5", "--services", "1", "--rounds", "2"]);
    assert!(found.pointer("/names/0/agent_peak_mib").and_then(Value::as_f64).is_some_and(|mib| 0.0 < mib), "{found}");
    let found = measured(&["election", "--rounds", "2", "--servers", "5", "--links", "10"]);
    assert_eq!(found.pointer("/election/1/leader"), Some(&Value::from("silent")), "{found}");
}

#[test]
fn changes_are_acknowledged_one_by_one_and_in_streams_and_reads_answered() {
    let found = measured(&["commit", "--clients", "2", "--seconds", "1", "--tls"]);
    for row in 0..4 {
        // A latency shows that an answer has come. The rate of a slow machine may be rounded to 0.
        for field in ["commit/{row}/p99_ms", "tls/{row}/tls_p99_ms"] {
            let latency =
                found.pointer(&format!("/{}", field.replace("{row}", &row.to_string()))).and_then(Value::as_f64);
            assert!(latency.is_some_and(|ms| ms > 0.0), "{found}");
        }
    }
}

#[test]
fn local_clusters_are_measured_with_their_pods_and_faults() {
    let found = measured(&["rollout", "--replicas", "2"]);
    assert_eq!(found.pointer("/rollout/1/pods"), Some(&Value::from(2)), "{found}");
    let found = measured(&["network", "--each", "20ms"]);
    assert!(found.pointer("/network/3/gbit_s").and_then(Value::as_f64).is_some_and(|rate| 0.0 < rate), "{found}");
    let found = measured(&["exit", "--rounds", "1"]);
    assert_eq!(found["exit"].as_array().map(Vec::len), Some(5), "{found}");
    // A stall of the machine causes a true election, so the calm may need several attempts.
    let failover = ["failover", "--link", "1", "--kills", "1", "--clients", "2", "--calm", "1", "--slow", "0"];
    let found = (0..5).map(|_| measured(&failover)).find(|found| found["calm"][0]["elections"] == 0);
    let found = found.expect("a calm second has no election");
    assert_eq!(found.pointer("/failover/0/kills"), Some(&Value::from(1)), "{found}");
    let of_slow = |column: &str| found["slow"][0][column].as_u64().unwrap();
    assert!(of_slow("term") < of_slow("next_term") && of_slow("disk_ms") <= of_slow("ms"), "{found}");
    let found = measured(&["up", "--rounds", "1", "--idle", "1"]);
    assert_eq!(found["idle"].as_array().map(Vec::len), Some(7), "{found}");
}

#[test]
#[ignore = "needs root or user namespaces"]
fn a_start_in_a_sandbox_is_measured_beside_a_plain_one() {
    // This fails with the reason if the machine allows no sandbox.
    drop(sandboxes_with(&SMALL));
    let found = measured(&["start", "--pods", "2"]);
    for (row, runtime) in ["process", "sandbox"].into_iter().enumerate() {
        assert_eq!(found.pointer(&format!("/start/{row}/runtime")), Some(&Value::from(runtime)), "{found}");
        assert_eq!(found.pointer(&format!("/start/{row}/pods")), Some(&Value::from(2)), "{found}");
    }
}

#[test]
fn watchers_hear_of_the_changes_to_their_objects() {
    let found = measured(&["watch", "--watchers", "20", "--objects", "10", "--rate", "50", "--seconds", "1"]);
    let delivered = found.pointer("/watch/0/delivered").and_then(Value::as_u64);
    assert!(delivered.is_some_and(|delivered| 0 < delivered), "{found}");
}

fn has_objects_of_a_measurement(cluster: &Cluster) -> bool {
    ["namespaces", "customresourcedefinitions"].iter().any(|kind| cluster.ok(&["get", kind]).contains("holdfast-bench"))
}

#[test]
fn a_new_cluster_is_not_measured_in_place_of_a_named_one() {
    let said = without_cluster(&["--cluster", "127.0.0.1:1", "bench", "kubernetes"]);
    assert!(said.code == Some(2) && said.stderr.contains("--kubeconfig"), "{said:#?}");
}

#[test]
fn two_clusters_are_compared_through_the_kubernetes_api() {
    let cluster = Cluster::up_with(&SMALL);
    let against = format!("--against={}", cluster.path("kubeconfig").display());
    let pids = format!("--against-pids={}", std::process::id());
    let sizes = "--rounds=1 --clients=2 --writes=4 --pods=5 --page=2 --watchers=5 --objects=2 --rate=3 --seconds=1";
    let arguments: Vec<&str> = ["kubernetes", &against, &pids].into_iter().chain(sizes.split(' ')).collect();
    let found = measured_in_this_turn(&arguments);
    let rows = found["kubernetes"].as_array().unwrap();
    assert_eq!(rows.len(), 12, "2 of memory, 4 of lists, 4 of writes, 2 of watches: {found}");
    assert!(rows.iter().all(|row| row["ratio"].as_f64().is_some_and(|ratio| ratio > 0.0)), "{found}");
    assert!(!has_objects_of_a_measurement(&cluster));
}

#[test]
fn an_interrupted_measurement_deletes_its_objects() {
    let cluster = Cluster::up_with(&SMALL);
    let kubeconfig = format!("--kubeconfig={}", cluster.path("kubeconfig").display());
    let endless = ["bench", "kubernetes", &kubeconfig, "--cases=patch", "--serial-writes=1", "--rounds=100000"];
    for signal in [Signal::INT, Signal::HUP] {
        // The tests may run under `nohup`.
        let mut command = Command::new("env");
        command.args(["--default-signal=HUP", PRESENT]).args(endless).env_remove("HOLDFAST_CLUSTER");
        let bench = Follower::of(command);
        cluster.wait("the definition", || cluster.ok(&["get", "customresourcedefinitions"]).contains("holdfast-bench"));
        kill_process(Pid::from_raw(bench.id()).unwrap(), signal).unwrap();
        let said = bench.end(&cluster);
        assert_eq!(said.code, Some(1), "{said:#?}");
        assert!(!has_objects_of_a_measurement(&cluster), "{said:#?}");
    }
}

#[test]
fn a_kubeconfig_with_a_proxy_is_refused() {
    let place = Cluster::prepared(&[]);
    let cluster = "{server: 'https://127.0.0.1:1', proxy-url: 'http://127.0.0.1:2'}";
    let text = format!(
        "current-context: c\ncontexts: [{{name: c, context: {{cluster: c}}}}]\nclusters: [{{name: c, cluster: {cluster}}}]"
    );
    let kubeconfig = format!("--kubeconfig={}", place.file("config.yaml", &text).display());
    let said = without_cluster(&["bench", "kubernetes", &kubeconfig]);
    assert!(said.code == Some(1) && said.stderr.contains("proxy-url"), "{said:#?}");
}

#[test]
fn a_measurement_that_cannot_work_ends_with_the_reason() {
    let table = [
        ("kubernetes --server-argument=--nonsense", 1, "unexpected argument '--nonsense'"),
        ("kubernetes --kubeconfig=missing --server-argument=--history=0", 1, "--server-argument has no effect"),
        ("kubernetes --kubeconfig=missing -n shop", 1, "--namespace has no effect"),
        ("failover --clients=0", 2, "--clients"),
        ("commit --clients=1,0", 2, "--clients"),
        ("watch --objects=0", 2, "--objects"),
        ("schedule --agents=0", 2, "--agents"),
        ("schedule --sets=0", 2, "--sets"),
        ("state --pods=0", 2, "--pods"),
    ];
    for (line, code, words) in table {
        let said = without_cluster(&["bench"].into_iter().chain(line.split(' ')).collect::<Vec<_>>());
        assert!(said.code == Some(code) && said.stderr.contains(words), "{line}: {said:#?}");
    }
}

#[test]
fn each_day_of_a_week_has_its_writes_and_its_peaks() {
    let found = measured(&["week", "--days=2", "--day-minutes=1", "--restarts=1", "--leases=2", "--job-history=1"]);
    // 60 statuses, 12 renewals and a Job. The second day also deletes a Job.
    for (day, writes) in [73, 74].into_iter().enumerate() {
        assert_eq!(found["week"][day]["writes"], writes, "{found}");
        for peak in ["memory_peak_mib", "disk_peak_mib", "restart_peak_ms"] {
            assert!(found["week"][day][peak].as_f64().is_some_and(|peak| peak > 0.0), "{found}");
        }
    }
}

#[test]
#[ignore = "needs docker-registry, skopeo and umoci"]
fn a_pull_is_measured_beside_skopeo_and_umoci() {
    let found = measured(&["pull", "--megabytes", "10", "--rounds", "1"]);
    for row in [0, 1] {
        assert!(found["pull"][row]["median_s"].as_f64() > Some(0.0), "{found}");
    }
}
