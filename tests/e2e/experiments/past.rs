//! The past of a local cluster.

use super::*;
use time_limit::CommandInTime as _;

const OFTEN: [&str; 4] = [
    "--servers=1",
    "--nodes=1",
    "--server-argument=--snapshot-entries=10",
    "--server-argument=--segment-bytes-max=65536",
];

/// Makes more events than a server keeps for `events`. Returns a revision at which the first config map had its first value.
fn make_history(cluster: &Cluster) -> u64 {
    ok(cluster, "create configmap first --from-literal=key=old");
    let revision = cluster.revision();
    ok(cluster, "delete configmap first");
    let is_lost = || !ok(cluster, "events --for configmap/first").contains("ConfigApplied");
    while !is_lost() {
        ok(
            cluster,
            &format!("bench commit --seconds 1 --clients 4 --modes batch --bytes 8 --cluster {}", cluster.data_dir()),
        );
    }
    revision
}

#[test]
fn the_past_outlasts_snapshots_and_restarts_and_can_be_read_from_a_copy() {
    let cluster = Cluster::up_with(&OFTEN);
    let revision = make_history(&cluster);
    // A snapshot after which the saved events no longer have the beginning.
    let snapshots = || cluster.log("s1").matches("snapshot written").count();
    let (before, mut number) = (snapshots(), 0);
    cluster.wait("another snapshot is written", || {
        number += 1;
        ok(&cluster, &format!("create configmap later-{number}"));
        before + 1 < snapshots()
    });
    ok(&cluster, "down");
    let copy = std::process::Command::new("cp")
        .arg("-a")
        .arg(cluster.path(""))
        .arg(cluster.working_dir().join("copy"))
        .status_in_time();
    assert!(copy.unwrap().success());
    cluster.up_again();
    assert_eq!(
        ok(&cluster, &format!("--run copy get configmap first -o jsonpath={{.data.key}} --at {revision}")),
        "old"
    );
    ok(&cluster, "down");
    let again = cluster.run(&["up", "--detach", "--history=0"]);
    assert_eq!(again.code, Some(0), "{again:#?}");
    assert!(
        cluster
            .refused(&["get", "configmaps", "--at", &revision.to_string()])
            .contains("the past is known from revision")
    );
    ok(&cluster, "down --purge");
}

#[test]
fn without_a_cluster_the_past_is_that_of_the_last_run() {
    let place = Cluster::prepared(&[]);
    let refusal = |line: &str| {
        let said = alone(&place, line);
        assert!(said.code == Some(1) && said.stderr.contains("there is no cluster"), "{line}: {said:#?}");
        said.stderr
    };
    assert!(refusal("get nodes --at +0s").contains("--run DIR"));
    place.file("short.yaml", "{cluster: {servers: 1, nodes: 1}, steps: [{do: get nodes}], rest: 0s}");
    let said = alone(&place, "experiment run short.yaml");
    assert_eq!(said.code, Some(0), "{said:#?}");
    for line in [
        "get nodes --at +0s",
        "experiment changes +0s..",
        "events --between +0s..",
        "experiment judge",
        "experiment compare",
    ] {
        assert!(refusal(&format!("{line} --cluster .holdfast")).contains("--run short-1"), "{line}");
        let last = alone(&place, line);
        assert!(last.code == Some(0) && last.stderr.contains("the last kept run, short-1"), "{line}: {last:#?}");
        let said = alone(&place, &format!("{line} --run holdfast-runs/short-1"));
        assert_eq!(said.code, Some(0), "{line}: {said:#?}");
        assert_eq!(said.stdout, last.stdout, "{line}");
    }
    assert_eq!(alone(&place, "get nodes").code, Some(3), "a run never stands for the present");
    std::fs::create_dir_all(place.working_dir().join(".holdfast")).unwrap();
    let said = alone(&place, "get nodes --at +0s");
    assert!(said.code == Some(0) && said.stderr.contains("the last kept run, short-1"), "{said:#?}");
    std::fs::remove_dir(place.data_dir()).unwrap();
}

#[test]
fn the_past_has_a_secret_without_its_values() {
    let cluster = Cluster::up_with(&crate::harness::SMALL);
    let secret =
        "{apiVersion: v1, kind: Secret, metadata: {name: db, annotations: {copy: QZXQZX}}, stringData: {word: QZXQZX}}";
    cluster.apply(&cluster.file("db.yaml", secret));
    let at = cluster.revision();
    let run = format!("--run {}", cluster.data_dir());
    let mut lines = vec![format!("{run} get secret db -o yaml"), format!("{run} describe secrets")];
    let assert_hidden = |lines: &[String]| {
        for line in lines {
            let said = ok(&cluster, line);
            assert!(said.contains("db") && !said.contains("QZX") && !said.contains("UVpY"), "{line}: {said}");
        }
    };
    assert_hidden(&lines);
    ok(&cluster, "delete secret db");
    let verbs = ["get secret db -o yaml", "get secrets -A -o json", "describe secret db"];
    lines = verbs.map(|verb| format!("{verb} --at {at}")).into();
    lines.extend(["events -o json".to_owned(), format!("experiment changes {at}.. -o json")]);
    assert_hidden(&lines);
    assert!(ok(&cluster, &format!("describe secret db --at {at}")).contains("word: ‹hidden›"));
}

#[test]
fn many_seeds_of_a_scenario_end_with_a_verdict() {
    let place = Cluster::prepared(&[]);
    place.file("small.yaml", "{cluster: {servers: 1, nodes: 1}, steps: [{do: get nodes}]}");
    let said = alone(&place, "experiment simulate small.yaml --seeds 3");
    let lines: Vec<&str> = said.stdout.lines().collect();
    assert!(
        matches!(lines[..], [runs, verdict] if runs.starts_with("3 runs") && verdict.starts_with("every run passed")),
        "{said:#?}"
    );
}

#[test]
fn every_command_names_a_kept_run_in_the_same_way() {
    let place = Cluster::prepared(&[]);
    let ok = |line: &str| {
        let said = alone(&place, line);
        assert_eq!(said.code, Some(0), "{line}: {said:#?}");
        said.stdout
    };
    assert_eq!(ok("experiment list"), "");
    for (file, nodes) in [("small.yaml", 1), ("small.yaml", 2), ("large.yaml", 3)] {
        place.file(file, &format!("{{cluster: {{servers: 1, nodes: {nodes}}}, steps: [{{do: get nodes}}]}}"));
        ok(&format!("experiment simulate {file}"));
    }
    let list = ok("experiment list");
    let rows: Vec<Vec<&str>> = list.lines().skip(1).map(|row| row.split_whitespace().take(3).collect()).collect();
    assert_eq!(rows, ["small-1", "small-2", "large-1"].map(|name| [name, "passed", "simulated"]));

    for (run, nodes) in [("small-1", 1), ("holdfast-runs/small-1", 1), ("small", 2), ("last", 3)] {
        assert_eq!(ok(&format!("get nodes -o name --run {run}")).lines().count(), nodes, "{run}");
    }
    let of_experiment = ["experiment judge", "experiment compare", "experiment changes +0s.."];
    for line in ["describe node n1", "why node/n1", "events"].into_iter().chain(of_experiment) {
        ok(&format!("{line} --run small"));
        let said = alone(&place, &format!("{line} --run other"));
        assert!(said.code == Some(1) && said.stderr.contains("holdfast experiment list"), "{line}: {said:#?}");
    }
}
