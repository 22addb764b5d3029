//! Whole runs of the store in `switches.py`: no broken store passes without a word, and the honest and the slow one are never wrong.

use std::fs::File;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use time_limit::ChildInTime as _;

use super::results::{failures, history, is_not_linearizable, list, mark, mentions, result_of};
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
    let result = result_of(&place, &said);
    // A failed step would make any run undecided.
    assert!(result["failure"].is_null() && result["conclusion"] != "notStarted", "{said:#?}");
    Run { place, said, result }
}

impl Run {
    #[track_caller]
    fn concludes(&self, conclusion: &str) {
        assert_eq!(self.result["conclusion"], conclusion, "{:#?}", self.said);
    }

    /// The verdict on the history has this conclusion. Returns it.
    #[track_caller]
    fn history_is(&self, conclusion: &str) -> &Value {
        let history = history(&self.result, "w");
        assert_eq!(history["conclusion"], conclusion, "{:#?}", self.said);
        history
    }

    #[track_caller]
    fn is_not_linearizable(&self) {
        self.concludes("wrong");
        assert!(is_not_linearizable(self.history_is("wrong")), "{:#?}", self.said);
    }

    /// The history is right, but has a gap with this part.
    #[track_caller]
    fn does_not_cover(&self, part: &str) {
        assert!(mentions(&self.history_is("right")["evidence"], &["not covered:", part]), "{part}: {:#?}", self.said);
    }

    /// The finding of [`RECOVERS`].
    #[track_caller]
    fn recovery(&self) -> &Value {
        let mut findings = list(&self.result["expectations"]).iter();
        findings.find(|finding| mentions(&finding["place"], &["expect[0]"])).expect("the scenario expects it")
    }

    #[track_caller]
    fn recovers(&self) {
        assert_eq!(mark(self.recovery()), '✓', "{:#?}", self.said);
    }

    /// The reason has all of these parts.
    #[track_caller]
    fn does_not_recover(&self, parts: &[&str]) {
        assert!(failures(&self.result).contains(&"no-recovery"), "{:#?}", self.said);
        assert!(mentions(&self.recovery()["seen"], parts), "{parts:?}: {:#?}", self.said);
    }

    #[track_caller]
    fn passes_with_full_evidence(&self) {
        self.concludes("passed");
        self.history_is("right");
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
    run.does_not_cover("store-1");
    run.has_fault("pause", "ranProcess");
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_partition_of_an_idle_link_is_not_covered() {
    let run = run("honest", &[], &["- do: fault partition pod/store-0 --from 'pods with app=client'", AWAIT_WRITES]);
    run.concludes("passed");
    run.does_not_cover("no packet");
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
    run.recovers();
    run.has_fault("drain", "endedProcess");
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_set_that_is_forgotten_with_its_pod_is_wrong() {
    let run = run("forgets", &[BEHIND_A_SERVICE, SHORT_SETTLE], &["- do: delete pod store-0", RECOVERS]);
    run.concludes("wrong");
    run.history_is("wrong");
    assert_eq!(failures(&run.result), ["lost-writes"], "{:#?}", run.said);
    run.has_fault("delete", "endedProcess");
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn clients_in_another_pod_find_a_register_that_a_crash_has_emptied() {
    let run = run("forgets", &[IN_ANOTHER_POD, REGISTER], &[AWAIT_WRITES, "- do: fault crash pod/store-0"]);
    run.is_not_linearizable();
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_replica_that_never_starts_again_refutes_recovers() {
    let run = run("never-starts-again", &[SHORT_READY, SHORT_SETTLE], &["- do: fault crash pod/store-1", RECOVERS]);
    run.concludes("wrong");
    run.does_not_recover(&["store-1 keeps exiting"]);
    for part in ["code 7", "the log is corrupt"] {
        assert!(mentions(&run.recovery()["details"], &[part]), "{part}: {:#?}", run.said);
    }
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_replica_that_never_starts_again_is_not_covered_without_recovers() {
    let run = run("never-starts-again", &[SHORT_SETTLE], &["- do: fault crash pod/store-1", AWAIT_WRITES]);
    run.concludes("passed");
    run.does_not_cover("store-1");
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
    run.does_not_recover(&["in store-0", "no response"]);
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_slow_load_recovers_after_a_rest_that_is_longer_than_ready() {
    let lines = ["- do: fault pause pod/store-0 --for 1s", RECOVERS];
    let run =
        run("honest", &[BEHIND_A_SERVICE, SHORT_READY, "--with settle=23s --with rest=25s --with every=8s"], &lines);
    run.recovers();
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_new_pod_whose_clients_never_get_an_answer_is_not_back() {
    let lines = ["- do: delete service primary", "- do: delete pods -l app=client", RECOVERS];
    let run = run("honest", &[BEHIND_A_SERVICE, SHORT_READY, SHORT_SETTLE], &lines);
    run.does_not_recover(&["in client-", "no response"]);
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_store_is_not_accused_if_its_clients_are_gone() {
    let lines = ["- do: scale deployment client --replicas=0", "- do: fault crash pod/store-0", RECOVERS];
    let run = run("honest", &[IN_ANOTHER_POD, SHORT_READY, SHORT_SETTLE, "--with rest=3s"], &lines);
    run.concludes("undecided");
    run.recovers();
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_crash_of_a_pod_that_only_runs_commands_is_not_covered() {
    let place = place_with_store("steps: [{do: fault crash pods with app=client}]");
    let nameless = include_str!("switches.py").replace("response[\"server\"]", "_");
    place.file("program.json", &program(&nameless));
    let said = alone(&place, &format!("experiment run mine.yaml {IN_ANOTHER_POD}"));
    let run = Run { result: result_of(&place, &said), place, said };
    run.has_fault("crash", "endedProcess");
    run.does_not_cover("no fault touched");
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
    run.does_not_recover(&["late is not ready"]);
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn values_that_only_an_unread_primary_has_are_not_lost() {
    let lines = ["- do: fault partition pod/store-1", AWAIT_WRITES, "- do: fault crash pod/store-0"];
    let run = run("never-starts-again", &[SHORT_SETTLE], &lines);
    run.concludes("undecided");
    run.history_is("undecided");
    run.has_pod("store-0", "isRead", false);
    run.has_pod("store-1", "isRead", true);
}

#[test]
#[ignore = "needs python3, user namespaces, and a kernel with CONFIG_INET_DIAG_DESTROY"]
fn a_replica_that_stays_behind_is_undecided() {
    let run = run("stays-behind", &[SHORT_SETTLE], &["- do: fault reset pod/store-1", AWAIT_WRITES]);
    run.concludes("undecided");
    assert!(mentions(&run.history_is("undecided")["sentence"], &["disagree"]), "{:#?}", run.said);
    run.has_fault("reset", "brokeConnection");
}

#[test]
#[ignore = "needs python3, user namespaces, and a kernel with CONFIG_INET_DIAG_DESTROY"]
fn a_replica_that_keeps_a_hole_is_wrong() {
    let run =
        run("keeps-a-hole", &[SHORT_SETTLE], &["- do: fault reset pod/store-1", AWAIT_WRITES, AWAIT_REPLICA_READS]);
    run.concludes("wrong");
    run.history_is("wrong");
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn stale_reads_in_a_partition_are_wrong() {
    let lines = ["- do: fault partition pod/store-1", AWAIT_WRITES, AWAIT_REPLICA_READS];
    let run = run("reads-stale", &[REGISTER], &lines);
    run.is_not_linearizable();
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
    assert!(is_in_time && code == Some(1), "{code:?}: {output}");
    let said = Said { code, stdout: output.clone(), stderr: output.clone() };
    assert!(failures(&result_of(&place, &said)).contains(&"no-recovery"), "{output}");
    assert!(read(&place, "found.yaml").contains("recovers"), "{output}");
}
