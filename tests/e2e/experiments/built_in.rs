//! The built-in scenarios, each on a real cluster of its own. `sim/player.rs` runs them in the simulator.

use super::*;

#[track_caller]
fn passes(line: &str) -> Cluster {
    let place = Cluster::prepared(&[]);
    let said = alone(&place, &format!("experiment run {line}"));
    assert_eq!(said.code, Some(0), "{said:#?}");
    let left: Vec<_> =
        std::fs::read_dir(place.working_dir()).into_iter().flatten().flatten().map(|entry| entry.file_name()).collect();
    assert_eq!(left, ["holdfast-runs"], "the cluster is removed");
    place
}

macro_rules! passing {
    ($($name:ident),* $(,)?) => {
        $(#[test]
        fn $name() {
            passes(&stringify!($name).replace('_', "-"));
        })*

        #[test]
        fn every_scenario_has_a_test() {
            let listed = crate::harness::without_cluster(&["experiment", "scenarios"]).stdout;
            let names = listed.lines().skip(1).filter_map(|line| line.split(' ').next());
            let others: Vec<_> = names.filter(|name| ![$(stringify!($name)),*].contains(&name.replace('-', "_").as_str())).collect();
            let tests = [include_str!("long/programs.rs"), include_str!("long/findings.rs"), include_str!("operators.rs"), include_str!("long/databases.rs")].concat();
            let has_test = |name: &&str| ['"', ' '].iter().any(|end| tests.contains(&format!("has_verdict(\"{name}{end}")));
            assert_eq!(others.into_iter().filter(|name| !has_test(name)).collect::<Vec<_>>(), ["two-writers", "careless-force", "cost-of-refusing"]);
        }
    };
}

passing![
    hold_until_heal,
    hold_until_restart,
    hold_until_node_removed,
    hold_until_forced,
    long_partition,
    deaf_servers,
    dead_agent,
    paused_agent,
    delete_while_cut,
    scale_across_partition,
    rollout_across_partition,
    drain_held_node,
    flapping_node,
    leader_in_minority,
    leader_killed,
    all_servers_killed,
    full_disk_under_leader,
    slow_disks,
    clock_an_hour_ahead,
    broken_connections,
    crashing_container,
    node_shutdown,
    time_to_replace,
];

#[test]
fn two_writers_leaves_a_report_and_a_past_that_can_be_asked() {
    let place = passes("two-writers --with patience=2s --with twice=1s");
    let page = read(&place, "holdfast-runs/two-writers-1/report.html");
    for text in [
        "class='verdict good'",
        "Holdfast holds tickets-0",
        "second copy of tickets-0",
        "tickets-0 runs twice",
        "changes, client 1",
        "Swarm",
        "in place of busybox",
    ] {
        assert!(page.contains(text), "{text}");
    }
    assert!(!page.contains("<script") && !page.contains(" src="), "it needs nothing from elsewhere");
    let result = result(&place, "two-writers-1");
    assert!(
        result["again"]
            .as_str()
            .unwrap()
            .starts_with("holdfast experiment run two-writers --with patience=2s --with twice=1s")
    );
    assert_eq!(result["holds"][0]["exit"], "a person force-deleted it");
    let held = format!("+{}ms", result["holds"][0]["sinceMs"].as_u64().unwrap() + 1_000);
    let ask = |line: &str| {
        let said = alone(&place, &format!("--run two-writers-1 {line}"));
        format!("{:?} {}{}", said.code, said.stdout, said.stderr)
    };
    let rules = "- {name: Hasty, lostAfter: 1s, replace: true, source: this test}";
    place.file("rules.yaml", rules);
    for (line, expected) in [
        (format!("get pods --at {held}"), "Held"),
        (format!("why tickets-0 --at {held}"), "Some(0) pod tickets-0 is held"),
        (format!("why --at {held}"), "Some(1) problems"),
        (format!("describe pod tickets-0 --at {held}"), "PodHeld"),
        ("describe pvc".to_owned(), "Some(0) Name:"),
        (format!("experiment changes {held}.."), "incarnation 1 → 2"),
        ("events --type PodRem* --not configmaps".to_owned(), "force-deleted"),
        ("experiment judge".to_owned(), "Some(0) ✓"),
        ("get pods --at +1h".to_owned(), "Some(1) error: the past is known"),
        ("scale sts/tickets --replicas=2".to_owned(), "Some(2) error: the past can only be read"),
        ("down".to_owned(), "Some(2) error: the past can only be read"),
    ] {
        let said = ask(&line);
        assert!(said.contains(expected), "{line}: {said}");
    }
    assert!(!ask(&format!("events --between ..{held} --type Pod*")).contains("PodRemoved"));
    let compared =
        alone(&place, "experiment compare --run holdfast-runs/two-writers-1 --rules rules.yaml -o json").stdout;
    let decisions = serde_json::from_str::<Value>(&compared).unwrap()[0]["decisions"].take();
    let twice = |rule: &str| {
        decisions.as_array().unwrap().iter().find(|one| one["rule"] == rule).unwrap()["twoAtOnceMs"].as_u64().unwrap()
    };
    assert!(
        twice("Kubernetes, StatefulSet") == 0 && 1_000 <= twice("Holdfast, as it happened") && 4_000 <= twice("Hasty"),
        "{compared}"
    );
}

#[test]
fn the_scenario_with_a_bug_fails_at_the_same_expectation_as_in_the_simulator() {
    let place = Cluster::prepared(&[]);
    for (number, line) in
        [(1, "experiment run careless-force"), (2, "experiment simulate careless-force --out holdfast-runs")]
    {
        assert_eq!(alone(&place, line).code, Some(1), "{line}");
        let result = result(&place, &format!("careless-force-{number}"));
        let missed = result["expectations"].as_array().unwrap().iter().filter(|one| one["isMet"] == false);
        let places: Vec<_> = missed.map(|one| one["place"].as_str().unwrap()).collect();
        assert!(matches!(places[..], [only] if only.ends_with("expect[1]")), "{line}: {places:?}");
        let judged = alone(&place, &format!("experiment judge --run holdfast-runs/careless-force-{number}"));
        assert!(judged.code == Some(1) && judged.stderr.contains("expect[1]"), "{judged:#?}");
    }
}
