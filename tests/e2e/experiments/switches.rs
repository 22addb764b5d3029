//! Whole runs of the store in `switches.py`: no broken store passes without a word, and the honest and the slow one are never wrong.

use std::fs::File;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use time_limit::ChildInTime as _;

use super::*;
use crate::harness::{PATIENCE, eventually};
use crate::needs;

// Parameters of the scenario. By default, each pod of the store has a client of its own server.
const IN_ANOTHER_POD: &str = "--with app=client --with host=store-0.store.default.svc.cluster.local.";
const BEHIND_A_SERVICE: &str = "--with app=client --with host=primary.default.svc.cluster.local.";
const REGISTER: &str = "--with model=register";
/// For runs that would wait in vain.
const SHORT_SETTLE: &str = "--with settle=4s";
/// A crash loop is a finding after half of this time. The first start must fit into it, too.
const SHORT_READY: &str = "--with ready=24s";

// Lines of the scenario, from `steps` on.
const AWAIT_WRITES: &str = "- {do: 'exec store-0 -- {program} wait write', retry: 60s}";
const AWAIT_REPLICA_READS: &str = "- {do: 'exec store-1 -- {program} wait read', retry: 60s}";
const RECOVERS: &str = "expect: [{end: recovers}]";

/// It becomes ready after the load has had its first answers.
const LATE_POD: &str = "
apiVersion: v1
kind: Pod
metadata: {name: late}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - name: main
    image: busybox
    command: [sleep, '100000']
    readinessProbe: {exec: {command: [test, '!', -e, /tmp/broken]}, initialDelaySeconds: 12, periodSeconds: 1, timeoutSeconds: 10}
";

fn program(source: &str) -> String {
    let data = json!({"switches.py": source});
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "program"}, "data": data}).to_string()
}

fn place_with_store(rest: &str) -> Cluster {
    needs::python();
    let place = Cluster::prepared(&[]);
    place.file("program.json", &program(include_str!("switches.py")));
    place.file("late.yaml", LATE_POD);
    place.file("mine.yaml", &[include_str!("switches.yaml"), rest].concat());
    place
}

/// A finished run. Its methods assert.
struct Run {
    place: Cluster,
    said: Said,
    result: Value,
}

#[track_caller]
fn run(switches: &str, parameters: &[&str], lines: &[&str]) -> Run {
    let place = place_with_store(&format!("steps:\n{}\n", lines.join("\n")));
    let said =
        alone(&place, &format!("experiment run mine.yaml --with 'switches={switches}' {}", parameters.join(" ")));
    // A failed step would make any run undecided.
    assert!(said.stdout.contains(" w: ") && !said.stdout.contains("the run was aborted"), "{said:#?}");
    let result = result(&place, "mine-1");
    Run { place, said, result }
}

impl Run {
    #[track_caller]
    fn concludes(&self, conclusion: &str) {
        assert_eq!(self.result["conclusion"], conclusion, "{:#?}", self.said);
        assert_eq!(self.said.code, Some(exit_code_of_run(&self.result)), "{:#?}", self.said);
    }

    /// One line of the output has all of these parts.
    #[track_caller]
    fn prints(&self, parts: &[&str]) {
        let has_parts = |line: &str| parts.iter().all(|part| line.contains(part));
        assert!(self.said.stdout.lines().any(has_parts), "{parts:?}: {:#?}", self.said);
    }

    #[track_caller]
    fn passes_with_full_evidence(&self) {
        self.concludes("passed");
        assert!(!self.said.stdout.contains("not covered:"), "{:#?}", self.said);
        assert!(!self.said.stderr.contains("exited unexpectedly"), "{:#?}", self.said);
        for pod in ["store-0", "store-1"] {
            for field in ["hasAnswered", "isBack", "isRead"] {
                self.has_pod(pod, field, true);
            }
        }
    }

    #[track_caller]
    fn has_pod(&self, name: &str, field: &str, expected: bool) {
        let pods = self.result["evidence"][0]["pods"].as_array().expect("the result has it");
        let is_match =
            |pod: &Value| pod["pod"].as_str().expect("the result has it").ends_with(name) && pod[field] == expected;
        assert!(pods.iter().any(is_match), "{field} of {name}: {pods:#?} {:#?}", self.said);
    }

    #[track_caller]
    fn has_fault(&self, verb: &str, effect: &str) {
        let faults = self.result["evidence"][0]["faults"].as_array().expect("the result has it");
        let is_match = |fault: &Value| fault["verb"] == verb && fault["effect"] == effect;
        assert!(faults.iter().any(is_match), "{verb}, {effect}: {faults:#?} {:#?}", self.said);
    }
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn an_honest_register_passes_a_partition_and_a_crash() {
    let lines =
        ["- do: fault partition pod/store-1", AWAIT_WRITES, "- do: fault heal", "- do: fault crash pod/store-0"];
    let run = run("honest", &[REGISTER], &lines);
    run.passes_with_full_evidence();
    run.has_fault("partition", "hitPacket");
    run.has_fault("crash", "endedProcess");
    assert!(read(&run.place, "holdfast-runs/mine-1/report.html").contains("<h2>Evidence</h2>"));
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_rollout_counts_as_a_fault() {
    let run = run("honest", &[], &["- do: rollout restart sts/store", "- do: rollout status sts/store --timeout=2m"]);
    run.passes_with_full_evidence();
    run.has_fault("rollout", "endedProcess");
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_replica_that_no_client_reaches_is_not_covered() {
    let run = run("honest", &[BEHIND_A_SERVICE], &["- do: fault pause pod/store-0 --for 2s"]);
    run.concludes("passed");
    run.prints(&["not covered:", "store-1"]);
    run.has_fault("pause", "ranProcess");
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_partition_of_an_idle_link_is_not_covered() {
    let run = run("honest", &[], &["- do: fault partition pod/store-0 --from 'pods with app=client'", AWAIT_WRITES]);
    run.concludes("passed");
    run.prints(&["not covered: the partition of line", "has hit no packet"]);
    run.has_fault("partition", "noPacket");
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_container_that_ends_once_by_itself_gets_a_note() {
    let lines = [
        // The container may end before the command does.
        "- {do: exec store-1 -- touch /data/quit, mayFail: true}",
        "- do: wait --for=jsonpath={.status.containerStatuses[0].restartCount}=1 pod/store-1 --timeout=60s",
        RECOVERS,
    ];
    let run = run("honest", &[], &lines);
    run.concludes("passed");
    let is_note = |line: &str| line.contains("store-1") && line.contains("exited unexpectedly");
    assert!(run.said.stderr.lines().any(is_note), "{:#?}", run.said);
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_store_that_starts_slower_than_settle_recovers_from_a_drain() {
    let lines = ["- do: drain {node} --timeout=60s", "pick: {node: node of pod/store-0}", RECOVERS];
    let run = run("starts-slowly", &[REGISTER, SHORT_SETTLE], &lines);
    run.passes_with_full_evidence();
    run.prints(&["✓ the program recovers"]);
    run.has_fault("drain", "endedProcess");
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_set_that_is_forgotten_with_its_pod_is_wrong() {
    let run = run("forgets", &[BEHIND_A_SERVICE, SHORT_SETTLE], &["- do: delete pod store-0", RECOVERS]);
    run.concludes("wrong");
    run.prints(&["✗ w: ", "lost"]);
    run.has_fault("delete", "endedProcess");
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn clients_in_another_pod_find_a_register_that_a_crash_has_emptied() {
    let run = run("forgets", &[IN_ANOTHER_POD, REGISTER], &[AWAIT_WRITES, "- do: fault crash pod/store-0"]);
    run.concludes("wrong");
    run.prints(&["✗ w: not linearizable"]);
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_replica_that_never_starts_again_refutes_recovers() {
    let run = run("never-starts-again", &[SHORT_READY, SHORT_SETTLE], &["- do: fault crash pod/store-1", RECOVERS]);
    run.concludes("wrong");
    run.prints(&["✗ it does not recover: store-1 keeps exiting"]);
    run.prints(&["exited with code 7"]);
    run.prints(&["the log is corrupt"]);
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_replica_that_never_starts_again_is_not_covered_without_recovers() {
    let run = run("never-starts-again", &[SHORT_SETTLE], &["- do: fault crash pod/store-1", AWAIT_WRITES]);
    run.concludes("passed");
    run.prints(&["not covered:", "store-1"]);
    run.has_pod("store-1", "hasAnswered", true);
    run.has_pod("store-1", "isBack", false);
    run.has_pod("store-1", "isRead", false);
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_store_that_stops_working_within_the_rest_refutes_recovers() {
    let lines = ["- do: fault crash pod/store-0", RECOVERS];
    let run = run("works-briefly", &[SHORT_READY, SHORT_SETTLE, "--with rest=10s"], &lines);
    run.concludes("wrong");
    run.prints(&["✗ it does not recover: the clients in store-0 get no response"]);
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_slow_load_recovers_after_a_rest_that_is_longer_than_ready() {
    let lines = ["- do: fault pause pod/store-0 --for 1s", RECOVERS];
    let run =
        run("honest", &[BEHIND_A_SERVICE, SHORT_READY, "--with settle=23s --with rest=25s --with every=8s"], &lines);
    run.prints(&["✓ the program recovers"]);
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_new_pod_whose_clients_never_get_an_answer_is_not_back() {
    let lines = ["- do: delete service primary", "- do: delete pods -l app=client", RECOVERS];
    let run = run("honest", &[BEHIND_A_SERVICE, SHORT_READY, SHORT_SETTLE], &lines);
    run.prints(&["✗ it does not recover: the clients in client-", "get no response"]);
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_store_is_not_accused_if_its_clients_are_gone() {
    let lines = ["- do: scale deployment client --replicas=0", "- do: fault crash pod/store-0", RECOVERS];
    let run = run("honest", &[IN_ANOTHER_POD, SHORT_READY, SHORT_SETTLE, "--with rest=3s"], &lines);
    run.concludes("undecided");
    run.prints(&["✓ the program recovers"]);
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_crash_of_a_pod_that_only_runs_commands_is_not_covered() {
    let place = place_with_store("steps: [{do: fault crash pods with app=client}]");
    let nameless = include_str!("switches.py").replace("response[\"server\"]", "_");
    place.file("program.json", &program(&nameless));
    let said = alone(&place, &format!("experiment run mine.yaml {IN_ANOTHER_POD}"));
    assert!(said.stdout.contains("not covered: no fault touched a pod with the data"), "{said:#?}");
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_pod_whose_first_probe_comes_late_has_to_recover_too() {
    let lines = [
        "- do: exec late -- touch /tmp/broken",
        "- do: wait --for=condition=Ready=false pod/late --timeout=60s",
        "setup: [{do: apply -f late.yaml}]",
        RECOVERS,
    ];
    let run = run("honest", &[SHORT_READY], &lines);
    run.prints(&["✗ it does not recover: late is not ready"]);
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn values_that_only_an_unread_primary_has_are_not_lost() {
    let lines = ["- do: fault partition pod/store-1", AWAIT_WRITES, "- do: fault crash pod/store-0"];
    let run = run("never-starts-again", &[SHORT_SETTLE], &lines);
    run.concludes("undecided");
    run.prints(&["? w: undecided"]);
    run.has_pod("store-0", "isRead", false);
    run.has_pod("store-1", "isRead", true);
}

#[test]
#[ignore = "needs python3, user namespaces, and a kernel with CONFIG_INET_DIAG_DESTROY"]
fn a_replica_that_stays_behind_is_undecided() {
    let run = run("stays-behind", &[SHORT_SETTLE], &["- do: fault reset pod/store-1", AWAIT_WRITES]);
    run.concludes("undecided");
    run.prints(&["? w: undecided: the last reads disagree"]);
    run.has_fault("reset", "brokeConnection");
}

#[test]
#[ignore = "needs python3, user namespaces, and a kernel with CONFIG_INET_DIAG_DESTROY"]
fn a_replica_that_keeps_a_hole_is_wrong() {
    let run =
        run("keeps-a-hole", &[SHORT_SETTLE], &["- do: fault reset pod/store-1", AWAIT_WRITES, AWAIT_REPLICA_READS]);
    run.concludes("wrong");
    run.prints(&["✗ w: "]);
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn stale_reads_in_a_partition_are_wrong() {
    let lines = ["- do: fault partition pod/store-1", AWAIT_WRITES, AWAIT_REPLICA_READS];
    let run = run("reads-stale", &[REGISTER], &lines);
    run.concludes("wrong");
    run.prints(&["✗ w: not linearizable"]);
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_search_finds_a_store_that_never_starts_again() {
    let place = place_with_store("");
    place.file("found.yaml", "");
    let output = File::create(place.working_dir().join("output")).unwrap();
    let line = format!(
        "experiment search mine.yaml --with switches=never-starts-again {SHORT_READY} {SHORT_SETTLE} \
         --kinds crash --faults 1 --for 1s --seed 1 --save found.yaml"
    );
    let mut search = command_alone(&place, &line).stdout(output.try_clone().unwrap()).stderr(output).spawn().unwrap();
    let is_saved = || read(&place, "found.yaml").contains("fault crash");
    let is_in_time = eventually(PATIENCE * 5, || is_saved() || search.try_wait().unwrap().is_some());
    // The signal spares the shrinking and the repeats.
    if search.try_wait().unwrap().is_none() {
        kill_process(Pid::from_child(&search), Signal::INT).unwrap();
    }
    let code = search.wait_in_time().unwrap().code();
    let output = read(&place, "output");
    assert!(is_in_time && code == Some(1) && output.contains("✗ it does not recover"), "{code:?}: {output}");
    assert!(read(&place, "found.yaml").contains("recovers"), "{output}");
}
