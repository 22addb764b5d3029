//! Scenarios on a real cluster: each step is a command line, and what happened is judged in the end.

use crate::harness::{Cluster, SHORT_LEASE};
use crate::sets::writers;

#[test]
fn a_scenario_is_run_step_by_step_and_judged() {
    let cluster = Cluster::up_with(&SHORT_LEASE);
    cluster.apply(&cluster.file("web.yaml", &writers(2)));
    cluster.wait_ready(&["web-0", "web-1"]);
    cluster.ok(&["fault", "delay", "s2", "1ms"]);
    cluster.ok(&["fault", "delay", "s3", "1ms"]);
    let text = "
steps:
- {at: 0s, do: fault kill s1}
- {at: 100ms, do: scale statefulset web --replicas=3}
- {at: 200ms, do: \"exec web-0 -- sh -c 'echo hello to all'\", retry: 60s}
- {at: 200ms, do: scale statefulset nothing --replicas=3, mayFail: true}
- {at: 300ms, do: fault partition n1 --for 3s}
rest: 1s
";
    let scenario = cluster.file("scenario.yaml", text).display().to_string();
    let said = cluster.run(&["experiment", "run", &scenario]);
    assert_eq!(said.code, Some(0), "{said:#?}");
    assert!(said.stdout.contains("found no violation"), "{said:#?}");
    assert!(said.stdout.contains("everything since the cluster began"), "{said:#?}");
    assert!(said.stdout.lines().any(|line| line == "hello to all"), "quotes are heeded: {said:#?}");
    assert!(said.stderr.contains("fault 1 was there before, and is left alone: s2 is delayed by 1 ms"), "{said:#?}");
    let result = std::fs::read(cluster.working_dir().join("holdfast-runs/scenario-1/result.json")).unwrap();
    let result: serde_json::Value = serde_json::from_slice(&result).unwrap();
    let last = result["faults"].as_array().unwrap().iter().find(|one| one["fault"] == "n1 is partitioned").unwrap();
    let lasted_ms = last["untilMs"].as_i64().unwrap() - last["sinceMs"].as_i64().unwrap();
    assert!(lasted_ms >= 3_000, "the last fault lasts as long as it should: {last}");
    let faults = cluster.ok(&["fault", "list"]);
    assert_eq!(faults.lines().count(), 3, "only the faults from before are left: {faults}");
    assert!(cluster.ok(&["fault", "heal", "1"]).contains("s2 is delayed by 1 ms"));
    assert!(cluster.ok(&["fault", "list"]).contains("s3 is delayed"), "the other fault goes on");
    cluster.wait_ready(&["web-0", "web-1", "web-2"]);
}

#[test]
fn a_scenario_that_cannot_go_on_says_why() {
    let cluster = Cluster::up_with(&SHORT_LEASE);
    cluster.apply(&cluster.file("web.yaml", &writers(1)));
    cluster.wait_ready(&["web-0"]);
    let node = cluster.node_of("web-0");
    let run = |steps: &str| {
        let file = cluster.file("scenario.yaml", &format!("rest: 0s\nsteps:\n{steps}"));
        cluster.run(&["experiment", "run", &file.display().to_string()])
    };
    for (step, reason) in [
        ("scale statefulset nothing --replicas=3", "there is no statefulset \"nothing\""),
        ("delete pod web-1", "there is no pod \"web-1\": statefulset \"web\" has no pod with this number by then"),
        ("fault kill s9", "there is no server \"s9\": the servers are s1, s2, s3"),
    ] {
        let said = run(&format!("- {{at: 0s, do: fault kill s1}}\n- {{at: 0s, do: {step}}}"));
        assert_eq!(said.code, Some(1), "{said:#?}");
        assert!(
            said.stderr.contains("scenario.yaml: line 4: steps[1]: do: ") && said.stderr.contains(reason),
            "{said:#?}"
        );
    }
    assert_eq!(cluster.ok(&["fault", "list"]), "", "nothing has begun");

    let steps = format!(
        "- {{at: 0s, do: fault partition {node}}}
- {{at: 0s, do: wait --for=condition=Held pod/web-0}}
- {{at: 0s, do: wait --for=condition=Ready pod -l app=web --timeout=1s}}
- {{at: 0s, do: fault kill s1}}"
    );
    let said = run(&steps);
    assert_eq!(said.code, Some(3), "{said:#?}");
    assert!(said.stdout.contains("ways to end it:"), "the state is explained before it is mended: {said:#?}");
    let reason = format!("pod web-0 is held: node {node} is unreachable");
    assert!(said.stderr.lines().last().is_some_and(|line| line.contains(&reason)), "{said:#?}");
    assert_eq!(cluster.ok(&["fault", "list"]), "", "the faults of the scenario are ended");
}
