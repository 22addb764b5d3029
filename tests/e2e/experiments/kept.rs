//! Every run is kept with its logs, a failed one also with its volumes, and none leaves its cluster behind.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};
use time_limit::ChildInTime as _;

use super::histories::{STORE, run};
use super::*;
use crate::harness::{PATIENCE, eventually};

/// Starts a run of `long.yaml`, and returns once a condition holds.
fn start_until(place: &Cluster, scenario: &str, condition: impl FnMut() -> bool) -> std::process::Child {
    place.file("long.yaml", scenario);
    let mut command = command_alone(place, "experiment run long.yaml");
    let run = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("the binary starts");
    assert!(eventually(PATIENCE, condition));
    run
}

/// Whether a run has a cluster whose launcher was started.
fn has_cluster(place: &Cluster) -> bool {
    names_in(place).iter().any(|name| place.working_dir().join(name).join("logs/launcher.log").exists())
}

#[test]
fn a_run_whose_setup_fails_keeps_its_logs_and_its_volumes() {
    let (place, said) = run(
        "setup: [{do: exec store-0 -- sh -c 'mkdir $HOLDFAST_MOUNT_DATA/wal; echo 7 > $HOLDFAST_MOUNT_DATA/wal/1; false'}]\nsteps: [{do: get pods}]",
    );
    assert!(said.code == Some(1) && said.stderr.contains("store-0 says 42"), "{said:#?}");
    let result = result(&place, "mine-1");
    assert_eq!([&result["verdict"], &result["conclusion"]], ["none", "notStarted"]);
    assert!(
        read(&place, &format!("holdfast-runs/mine-1/{}", result["logs"][0]["file"].as_str().unwrap()))
            .contains("says 42")
    );
    assert!(read(&place, "results.xml").contains(r#"<error type="notStarted""#));
    assert_eq!(read(&place, "holdfast-runs/mine-1/volumes/default/data-store-0/wal/1"), "7\n");
    assert!(read(&place, "holdfast-runs/mine-1/volumes/claims.yaml").contains("16Mi"));
    let volumes = place.working_dir().join("holdfast-runs/mine-1/volumes");
    assert_eq!(volumes.metadata().unwrap().permissions().mode() & 0o077, 0);
    let judged = alone(&place, "experiment judge --run mine");
    assert!(judged.code == Some(1) && judged.stderr.contains("setup[0]"), "{judged:#?}");
    assert!(alone(&place, "experiment list").stdout.contains("notStarted"));
}

#[test]
fn a_pod_that_never_becomes_ready_leaves_the_log_of_each_container_and_why_it_ended() {
    let place = Cluster::prepared(&[]);
    let crashing = "echo >> $HOLDFAST_MOUNT_DATA/starts; n=$(wc -l < $HOLDFAST_MOUNT_DATA/starts); echo start $n; [ $n -gt 2 ] || exit 7; touch $HOLDFAST_MOUNT_DATA/ill";
    let store = STORE.replace("echo $POD_NAME says $((6 * 7))", crashing).replace("test ! -e", "false && test ! -e");
    place.file("mine.yaml", &format!("{store}ready: 15s\nsteps: [{{do: get pods}}]"));
    let said = alone(&place, "experiment run mine.yaml --keep-volumes=never");
    assert!(said.code == Some(1) && said.stderr.contains("waited 15s"), "{said:#?}");
    let result = result(&place, "mine-1");
    for (index, log) in result["logs"].as_array().unwrap().iter().enumerate() {
        let text = read(&place, &format!("holdfast-runs/mine-1/{}", log["file"].as_str().unwrap()));
        assert!(text.ends_with(&format!("start {}\n", index + 1)), "{text}");
    }
    assert!(result["logs"][1].is_object() && result["endings"].to_string().contains("exit code 7"), "{result}");
    assert!(!place.working_dir().join("holdfast-runs/mine-1/volumes").exists());
}

#[test]
#[ignore = "needs root and loop devices"]
fn a_volume_with_a_file_system_of_its_own_is_kept_as_plain_files() {
    let place = Cluster::prepared(&[]);
    let store = STORE.replace("{accessModes", "{storageClassName: loop, accessModes");
    place.file(
        "mine.yaml",
        &format!("{store}steps: [{{do: exec store-1 -- sh -c 'echo 7 > $HOLDFAST_MOUNT_DATA/page'}}]"),
    );
    let said = alone(&place, "experiment run mine.yaml --keep-volumes=always");
    assert_eq!(said.code, Some(0), "{said:#?}");
    assert_eq!(read(&place, "holdfast-runs/mine-1/volumes/default/data-store-1/page"), "7\n");
    assert_eq!(names_in(&place), ["holdfast-runs", "mine.yaml"]);
}

#[test]
fn a_run_that_is_killed_leaves_no_cluster_and_no_earlier_results() {
    let place = Cluster::prepared(&[]);
    place.file("long.yaml", "{cluster: {servers: 1, nodes: 1}, steps: [{do: fault partition n1 --for 1h}]}");
    place.file("results.xml", "of an earlier run");
    let mut command = command_alone(&place, "experiment run long.yaml --junit results.xml");
    let mut run = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    std::io::Read::read_exact(run.stdout.as_mut().unwrap(), &mut [0; 17]).unwrap();
    run.kill().unwrap();
    run.wait_in_time().unwrap();
    assert!(eventually(PATIENCE, || names_in(&place) == ["long.yaml", "results.xml"]), "{:?}", names_in(&place));
    assert!(read(&place, "results.xml").contains("holdfast was killed"));
}

#[test]
fn a_run_that_is_killed_while_its_cluster_starts_leaves_nothing() {
    let place = Cluster::prepared(&[]);
    let mut run = start_until(&place, "{cluster: {}, steps: [{at: 1h, do: get pods}]}", || has_cluster(&place));
    run.kill().unwrap();
    run.wait_in_time().unwrap();
    let has_process = || {
        let lines =
            std::fs::read_dir("/proc").unwrap().flatten().flat_map(|dir| std::fs::read(dir.path().join("cmdline")));
        lines.into_iter().any(|line| String::from_utf8_lossy(&line).contains(place.working_dir().to_str().unwrap()))
    };
    assert!(eventually(PATIENCE, || names_in(&place) == ["long.yaml"] && !has_process()), "{:?}", names_in(&place));
}

#[test]
fn a_run_that_is_interrupted_while_its_cluster_starts_is_kept() {
    let place = Cluster::prepared(&[]);
    let mut run = start_until(&place, "{cluster: {}, steps: [{at: 1h, do: get pods}]}", || has_cluster(&place));
    kill_process(Pid::from_child(&run), Signal::INT).unwrap();
    assert_eq!(run.wait_in_time().unwrap().code(), Some(1));
    assert!(result(&place, "long-1")["failure"].as_str().unwrap().contains("interrupted"));
    assert_eq!(names_in(&place), ["holdfast-runs", "long.yaml"]);
}

#[test]
fn a_signal_ends_the_program_of_a_load_with_its_children() {
    for signal in [Signal::TERM, Signal::KILL] {
        let place = Cluster::prepared(&[]);
        let load = "{name: slow, run: \"sh -c 'sleep 1000 & echo $! > new; mv new child; wait'\", timeout: 1h}";
        let scenario =
            format!("{{cluster: {{servers: 1, nodes: 1}}, load: [{load}], steps: [{{at: 1h, do: get pods}}]}}");
        let mut run = start_until(&place, &scenario, || place.working_dir().join("child").exists());
        kill_process(Pid::from_child(&run), signal).unwrap();
        let code = run.wait_in_time().unwrap().code();
        let line = format!("/proc/{}/cmdline", read(&place, "child").trim());
        assert!(eventually(PATIENCE, || std::fs::read(&line).unwrap_or_default().is_empty()));
        assert!(eventually(PATIENCE, || !has_cluster(&place)));
        if signal == Signal::TERM {
            // The load begins a moment before the steps.
            let result = result(&place, "long-1");
            assert_eq!(code, Some(exit_code_of_run(&result)));
            assert!(result["failure"].as_str().unwrap().contains("interrupted"));
        } else {
            assert_eq!(code, None);
        }
    }
}

#[test]
fn the_results_of_a_scenario_that_cannot_be_read_quote_no_secret() {
    let place = Cluster::prepared(&[]);
    for (mistake, quoted) in [
        (
            "apply: [{apiVersion: v1, kind: Secret, metadata: {name: a}, stringData: swordfish}], steps: [{do: get pods}]",
            "must be a map, not a string",
        ),
        ("steps: [{do: create secret generic a --from-literal=a=b --swordfish}]", "swordfish"),
    ] {
        place.file("mine.yaml", &format!("{{cluster: {{}}, {mistake}}}"));
        let said = alone(&place, "experiment run mine.yaml --junit results.xml");
        assert!(said.code == Some(1) && said.stderr.contains(quoted), "{said:#?}");
        let results = read(&place, "results.xml");
        assert!(results.contains(r#"<error type="notStarted""#) && !results.contains("swordfish"), "{results}");
    }
}
