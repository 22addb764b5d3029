//! Sweeps and policies, in the simulator and on real clusters.

use super::*;

/// The runs of the first sweep of a scenario.
pub(super) fn runs_of(place: &Cluster, name: &str) -> Vec<Value> {
    let results: Value =
        serde_json::from_str(&read(place, &format!("holdfast-runs/{name}-sweep-1/results.json"))).expect("it is JSON");
    results["runs"].as_array().expect("it has runs").clone()
}

#[track_caller]
fn sweep(place: &Cluster, line: &str, code: i32) -> Said {
    let said: Said = command_alone(place, line).output_in_time().expect("the binary starts").into();
    assert_eq!(said.code, Some(code), "{said:#?}");
    said
}

#[test]
fn simulated_outage_follows_the_lease_and_the_delay_for_each_exit() {
    let place = Cluster::prepared(&[]);
    let axes = "--sweep lease=2s,5s --sweep delay=0s,4s --sweep exit=force-delete,power-off,delete-node";
    let said = sweep(&place, &format!("experiment simulate time-to-replace {axes} --seeds 2"), 0);
    assert_eq!(said.stdout.lines().filter(|line| line.ends_with("passed")).count(), 12, "{said:#?}");
    let runs = runs_of(&place, "time-to-replace");
    assert_eq!(runs.len(), 24);
    for run in &runs {
        let ms = |name| 1_000 * run["parameters"][name].as_str().unwrap().trim_end_matches('s').parse::<u64>().unwrap();
        let (waited_ms, measures) = (ms("lease") + ms("delay"), &run["measures"]);
        assert!((waited_ms - 500..waited_ms + 2_500).contains(&measures["outageMs"].as_u64().unwrap()), "{run}");
        assert_eq!(measures["twoCopiesMs"] == 0, run["parameters"]["exit"] == "power-off", "{run}");
        assert!(measures["lostWrites"].is_null(), "{run}");
    }
    assert_eq!(read(&place, "holdfast-runs/time-to-replace-sweep-1/results.csv").lines().count(), 25);
}

#[test]
fn resume_runs_only_the_missing_runs_of_the_same_sweep() {
    let place = Cluster::prepared(&[]);
    let (line, dir) =
        ("experiment simulate time-to-replace --sweep cut=0s,5s,6s", "holdfast-runs/time-to-replace-sweep-1");
    sweep(&place, line, 0);
    let whole = runs_of(&place, "time-to-replace");
    assert!(whole[0]["measures"]["holdMs"].is_null(), "zero means no fault");
    let mut results: Value = serde_json::from_str(&read(&place, &format!("{dir}/results.json"))).unwrap();
    results["runs"].as_array_mut().unwrap().remove(1);
    place.file(&format!("{dir}/results.json"), &results.to_string());
    assert!(sweep(&place, &format!("{line},7s --resume {dir}"), 2).stderr.contains("other values"));
    assert!(sweep(&place, &format!("{line} --resume {dir}"), 0).stderr.starts_with("1 run, "));
    assert_eq!(runs_of(&place, "time-to-replace"), whole);
}

#[test]
fn rule_of_another_scheduler_runs_only_in_the_simulator() {
    let place = Cluster::prepared(&[]);
    let line = "time-to-replace --with cut=1m --sweep exit=refuse,swarm";
    assert!(sweep(&place, &format!("experiment run {line}"), 1).stderr.contains("only in the simulator"));
    assert_eq!(names_in(&place), Vec::<String>::new(), "no run has begun");
    sweep(&place, &format!("experiment simulate {line}"), 0);
    let runs = runs_of(&place, "time-to-replace");
    assert!(runs[0]["measures"]["twoCopiesMs"] == 0 && runs[1]["measures"]["twoCopiesMs"].as_u64() > Some(20_000));
}

#[test]
fn own_controller_ends_the_hold_in_a_real_sweep() {
    let place = Cluster::prepared(&[]);
    let holdfast = crate::harness::PRESENT;
    place.file(
        "fence.sh",
        &format!(
            "{holdfast} wait --for=condition=Held pod/db-0 --timeout=10m
            {holdfast} fault restart node of pod/db-0 --new-boot && touch fenced
            exec sleep 600"
        ),
    );
    let scenario = "
cluster: {servers: 1, nodes: 2}
policy: '{policy}'
with: {policy: refuse}
sweep: {policy: [run sh fence.sh, delete-node after 100ms]}
sets: {db: 1}
steady: [rollout status sts/db]
steps:
- do: fault partition n1
- do: wait --for=jsonpath={.spec.nodeName}=n2 pod/db-0 --timeout=2m
- do: rollout status sts/db
rest: 1s";
    place.file("own.yaml", scenario);
    sweep(&place, "experiment run own.yaml", 0);
    let runs = runs_of(&place, "own");
    assert!(place.working_dir().join("fenced").exists());
    assert!(runs[0]["measures"]["twoCopiesMs"] == 0 && runs[1]["measures"]["twoCopiesMs"] != 0, "{runs:#?}");
    for run in runs {
        let report = run["report"].as_str().unwrap();
        assert!(read(&place, "holdfast-runs/own-sweep-1/report.html").contains(report));
        let page = read(&place, &format!("holdfast-runs/own-sweep-1/{report}"));
        assert!(page.contains("class='verdict good'") && page.contains("href='../../../report.html'"));
        assert_eq!(report.matches('/').count(), 3);
    }
}

#[test]
fn aborted_run_has_no_numbers() {
    let place = Cluster::prepared(&[]);
    place.file("gone.yaml", "cluster: {servers: 1, nodes: 1}\nwith: {a: 1}\npolicy: run sh -c 'exit {a}'\nsteps: [{do: 'fault partition n1 --for 10m'}]");
    sweep(&place, "experiment run gone.yaml --sweep a=7", 3);
    let runs = runs_of(&place, "gone");
    assert!(runs[0]["measures"].is_null() && runs[0]["note"].as_str().unwrap().contains("code 7"), "{runs:#?}");
}

#[test]
fn added_node_gets_pods_and_outlasts_a_restart_of_the_cluster() {
    let cluster = Cluster::up_with(&["--servers", "1", "--nodes", "1"]);
    assert_eq!(ok(&cluster, "node add"), "node/n2 added\n");
    let scenario = cluster.file("policy.yaml", "policy: force-delete\nsteps: [{do: get pods}]");
    let refusal = cluster.refused(&["experiment", "run", scenario.to_str().unwrap()]);
    assert!(refusal.contains("policy"), "a policy would act on the pods of others: {refusal}");
    ok(&cluster, "cordon n1");
    apply_idle_web(&cluster, 1, "standard");
    ok(&cluster, "down");
    cluster.ok(&["up", "--detach"]);
    cluster.wait_ready(&["web-0"]);
    assert_eq!(ok(&cluster, "get pod web-0 -o jsonpath={.spec.nodeName}").trim(), "n2");
}
