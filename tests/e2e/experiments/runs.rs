//! Scenario files with loads, parameters and a steady state; random ones; and those that the simulator writes.

use super::results::{marks, mentions, result_of};
use super::*;
use crate::console::Console;
use crate::harness::{PATIENCE, SHORT_LEASE, SMALL, eventually};
use crate::needs::{self, PYTHON};
use crate::pod_networks::of_user;
use time_limit::ChildInTime as _;

fn findings(result: &Value) -> Vec<bool> {
    result["expectations"].as_array().expect("a list").iter().map(|one| one["isMet"] == true).collect()
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn programs_on_the_two_sides_of_a_cut_see_different_things() {
    needs::python();
    let cluster = of_user(&["--servers=1", "--nodes=2"]);
    cluster.apply(&cluster.file("web.yaml", &ok(&cluster, "example web")));
    cluster.wait_ready(&["web-0", "web-1", "web-2"]);
    let address = ok(&cluster, "get pod web-0 -o jsonpath={.status.podIP}");
    let connect = format!("{PYTHON} -Sc \"import socket; socket.create_connection(('{address}', 80))\"");
    let program = cluster.command(&[]).get_program().display().to_string();
    let text = format!(
        "servers: 1
nodes: 2
pick: {{near: node of pod/web-0, far: node of pod/web-1}}
load:
- {{name: near, at: '{{near}}', every: 500ms, timeout: 6s, run: {connect:?}}}
- {{name: far, at: '{{far}}', every: 500ms, timeout: 6s, run: {connect:?}}}
- {{name: reader, at: '{{far}}', every: 500ms, timeout: 6s, run: {program} get nodes}}
steps:
- {{at: 2s, do: 'fault partition {{far}}'}}
# Times count from the beginning of a step, and this one begins when the cut is in force.
- {{name: cut, do: get nodes}}
- {{after: 14s, do: 'fault heal {{far}}'}}
expect:
- {{after: cut, during: 500ms..7500ms, that: near done > 0}}
- {{after: cut, during: 500ms..7500ms, that: far done = 0}}
- {{after: cut, during: 500ms..7500ms, that: reader done = 0}}
- {{after: cut, during: 0s..7500ms, that: far failed > 0}}
- {{end: far done > 0}}
- {{end: reader done > 0}}
rest: 4s"
    );
    cluster.file("sides.yaml", &text);
    ok(&cluster, "experiment run sides.yaml");
    assert!(ok(&cluster, "token list").to_lowercase().contains("revoked"));
}

#[test]
fn a_report_has_no_values_of_secrets_and_no_markup_of_users() {
    let cluster = Cluster::up_with(&SMALL);
    ok(&cluster, "create secret generic old --from-literal=key=former-value");
    let text = r#"
about: Run `<script>alert(1)</script>`
servers: 1
nodes: 1
with: {word: none}
apply: [{apiVersion: v1, kind: ConfigMap, metadata: {name: map}, data: {key: inline-value}}]
load: [{name: changes}]
steps:
- {do: "create secret generic new --from-literal=key={word}"}
- {do: [patch, cm/map, -p, '{"data": {"key": "patched-value"}}']}
- {do: [get, cm, former-value], mayFail: true}
rest: 0s
"#;
    cluster.file("secret.yaml", text);
    ok(&cluster, "experiment run secret.yaml --with word=given-value");
    for file in ["report.html", "result.json"] {
        let text = read(&cluster, &format!("holdfast-runs/secret-1/{file}"));
        assert!(text.contains("secret/new") && !text.contains("-value"), "{text}");
    }
    assert!(read(&cluster, "holdfast-runs/secret-1/report.html").contains("<code>&lt;script&gt;alert(1)"));
    assert!(!ok(&cluster, "get configmaps").contains("load-"), "the load is removed");
}

#[test]
fn a_cluster_that_is_not_steady_gives_no_verdict_and_gets_no_fault() {
    let cluster = Cluster::up_with(&SMALL);
    let text = "{servers: 1, nodes: 1, steady: [wait --for=condition=Ready=False node/n1 --timeout=200ms], steps: [{do: fault kill n1}]}";
    cluster.file("unsteady.yaml", text);
    let said = cluster.run(&["experiment", "run", "unsteady.yaml", "--times=2"]);
    assert!(said.code == Some(1) && said.stderr.contains("2 of 2 runs"), "{said:#?}");
    for result in ["unsteady-1", "unsteady-2"].map(|run| result(&cluster, run)) {
        assert_eq!((&result["verdict"], result["steps"].as_array().map(Vec::len)), (&"none".into(), Some(0)));
    }
}

#[test]
fn an_interrupted_run_is_kept_and_removes_its_cluster() {
    let place = Cluster::prepared(&[]);
    place.file("long.yaml", "{cluster: {servers: 1, nodes: 1}, steps: [{do: fault partition n1 --for 1h}]}");
    let mut command = command_alone(&place, "experiment run long.yaml");
    let mut run = command.stdout(std::process::Stdio::piped()).stderr(std::process::Stdio::null()).spawn().unwrap();
    std::io::Read::read_exact(run.stdout.as_mut().unwrap(), &mut [0; 17]).unwrap();
    rustix::process::kill_process(rustix::process::Pid::from_child(&run), rustix::process::Signal::INT).unwrap();
    assert_eq!(run.wait_in_time().unwrap().code(), Some(3));
    assert_eq!(names_in(&place), ["holdfast-runs", "long.yaml"]);
    assert_eq!(result(&place, "long-1")["conclusion"], "undecided");
}

#[test]
fn random_faults_are_saved_as_a_file_that_the_simulator_replays() {
    let cluster = Cluster::up_with(&SHORT_LEASE);
    apply_ledger(&cluster);
    ok(&cluster, "experiment random --seed 7 --for 5s --at-most 2 --save found.yaml");
    assert_eq!(read(&cluster, "found.yaml"), ok(&cluster, "experiment random --seed 7 --for 5s --at-most 2 --dry-run"));
    ok(&cluster, "experiment simulate found.yaml --out holdfast-runs");
    let [real, simulated] = ["found-1", "found-2"].map(|run| result(&cluster, run));
    let commands = |result: &Value| {
        result["steps"].as_array().unwrap().iter().map(|step| step["command"].clone()).collect::<Vec<_>>()
    };
    assert!(!commands(&real).is_empty());
    assert_eq!((commands(&real), findings(&real)), (commands(&simulated), findings(&simulated)));
}

#[test]
fn a_failure_that_the_simulator_has_shrunk_is_one_on_a_real_cluster() {
    let place = Cluster::prepared(&[]);
    let text = "
cluster: {servers: 1, nodes: 2}
sets: {web: 1}
steps:
- {do: fault delay s1 2ms}
- {do: fault partition node of pod/web-0 --for 4s}
- {do: cordon n2}
expect: [{end: holds = 0}]
rest: 0s";
    place.file("long.yaml", text);
    assert_eq!(alone(&place, "experiment simulate long.yaml --shrink --save short.yaml").code, Some(1));
    assert_eq!(read(&place, "short.yaml").matches("do:").count(), 1);
    assert_eq!(alone(&place, "experiment run short.yaml").code, Some(1));
    assert_eq!(findings(&result(&place, "short-1")), [false]);
}

#[test]
fn save_overwrites_only_a_file_that_holdfast_has_saved() {
    let place = Cluster::prepared(&[]);
    let text = "cluster: {servers: 1, nodes: 1}\nsets: {web: 1}\nsteps: [{do: cordon n1}]\nexpect: [{end: holds = 1}]\nrest: 0s";
    place.file("mine.yaml", text);
    let saving = ["experiment simulate mine.yaml --shrink", "experiment random --dry-run", "sim --seed 1"];
    for line in saving.into_iter().chain(["experiment run mine.yaml --shrink"]) {
        place.file("notes.yaml", "steps: []");
        let said = alone(&place, &format!("{line} --save notes.yaml"));
        assert!(said.code == Some(2) && said.stderr.contains("notes.yaml exists"), "{line}: {said:#?}");
        assert_eq!(read(&place, "notes.yaml"), "steps: []");
    }
    let mut before = String::new();
    for line in saving.into_iter().cycle().take(4) {
        let said = alone(&place, &format!("{line} --save saved.yaml"));
        let saved = read(&place, "saved.yaml");
        assert_ne!(saved, before, "{line}: {said:#?}");
        before = saved;
    }
}

#[test]
fn a_scenario_skips_files_without_objects_unless_it_has_no_others() {
    let place = Cluster::prepared(&[]);
    place.file("empty.yaml", "# kind: Ingress\n");
    place.file("web.yaml", &alone(&place, "example web").stdout);
    for (files, code) in [("empty.yaml, web.yaml", 0), ("empty.yaml", 1)] {
        place.file(
            "mine.yaml",
            &format!("cluster: {{servers: 1, nodes: 1}}\napply: [{files}]\nsteps: [{{do: cordon n1}}]"),
        );
        let said = alone(&place, "experiment simulate mine.yaml --seed 1");
        assert_eq!(said.code, Some(code), "{said:#?}");
        assert_eq!(said.stderr.contains("no objects found in empty.yaml"), code == 1, "{said:#?}");
    }
}

#[test]
fn a_history_may_be_in_utf16() {
    let place = Cluster::prepared(&[]);
    let entries = [("add", "1"), ("read", "[]")].map(|(function, value)| {
        ["invoke", "ok"]
            .map(|kind| format!(r#"{{"process": 0, "type": "{kind}", "f": "{function}", "value": {value}}}"#))
    });
    let text = entries.concat().join("\r\n");
    let in_utf16 = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let [plain, marked] = [text.into_bytes(), in_utf16].map(|bytes| {
        std::fs::write(place.working_dir().join("history.jsonl"), bytes).unwrap();
        alone(&place, "experiment judge --history history.jsonl --model set")
    });
    assert!(marked.code == Some(1) && marked.stdout == plain.stdout, "{marked:#?}");
}

#[test]
fn the_example_of_the_reference_passes_in_the_simulator() {
    let text = crate::transcripts::read("docs/reference/scenarios.md");
    let example = text.split("```yaml\n").nth(1).and_then(|rest| rest.split("```").next());
    let place = Cluster::prepared(&[]);
    place.file("example.yaml", example.expect("it has an example"));
    let said = alone(&place, "experiment simulate example.yaml --seeds 1");
    assert_eq!(said.code, Some(0), "{said:#?}");
}

#[test]
fn verdicts_are_folded_between_words_on_a_terminal() {
    let place = Cluster::prepared(&[]);
    let about = "No pod is held. ".repeat(8);
    let text = format!(
        "cluster: {{servers: 1, nodes: 1}}
steps: [{{do: get nodes}}]
expect: [{{about: {about}, end: holds = 0}}]"
    );
    place.file("long.yaml", &text);
    for line in ["simulate long.yaml", "simulate long.yaml --seeds 2", "judge --run long"] {
        let words: Vec<&str> = ["experiment"].into_iter().chain(line.split(' ')).collect();
        let (code, seen) = Console::start(&place, &words, [24, 80]).said();
        assert!(code == Some(0) && fits(&seen, 80), "{seen}");
    }
}

#[test]
fn the_progress_of_the_simulator_stays_on_one_line_of_a_terminal() {
    let place = Cluster::prepared(&[]);
    let console = Console::start(&place, &["sim", "--minutes", "10", "--jobs", "1"], [24, 60]);
    let progress = || console.text().split(NEW_STATUS_LINE).nth(2).is_some();
    assert!(eventually(PATIENCE, progress), "{}", console.text());
    assert!(fits(&console.text(), 60), "{}", console.text());
}

/// Clears the last line of a terminal, and goes back to its beginning.
const NEW_STATUS_LINE: &str = "\r\x1b[K";

fn fits(seen: &str, columns: usize) -> bool {
    seen.split(NEW_STATUS_LINE).flat_map(str::lines).all(|line| line.chars().count() <= columns)
}

#[test]
fn a_run_whose_step_fails_exits_with_3_in_each_command() {
    let place = Cluster::prepared(&[]);
    let steps = "[{do: wait --for=condition=Ready=False node/n1 --timeout=200ms}]";
    place.file("late.yaml", &format!("{{cluster: {{servers: 1, nodes: 1}}, steps: {steps}, rest: 0s}}"));
    for line in
        ["run late.yaml --times 2", "judge --run late", "simulate late.yaml --seed 1", "simulate late.yaml --seeds 2"]
    {
        let said = alone(&place, &format!("experiment {line}"));
        assert_eq!(said.code, Some(3), "{line}: {said:#?}");
    }
}

#[test]
fn no_hint_leads_to_the_cluster_that_a_run_has_removed() {
    let place = Cluster::prepared(&[]);
    place.file("typo.yaml", "{cluster: {servers: 1, nodes: 1}, steps: [{do: fault kill n7}]}");
    let said = alone(&place, "experiment run typo.yaml");
    assert!(said.code == Some(1) && said.stderr.contains("n7") && !said.stderr.contains("hint:"), "{said:#?}");
}

#[test]
fn a_fault_that_the_launcher_refuses_leaves_no_hint_and_no_verdict_on_the_end() {
    let place = Cluster::prepared(&[]);
    let scenario = "{cluster: {servers: 1, nodes: 1}, steps: [{do: fault resume n1}], expect: [{end: holds = 1}]}";
    place.file("early.yaml", scenario);
    let said = alone(&place, "experiment run early.yaml");
    assert!(said.stderr.contains("n1 is not paused") && !said.stderr.contains("hint:"), "{said:#?}");
    let result = result_of(&place, &said);
    assert!(result["conclusion"] == "undecided" && marks(&result) == "?", "{said:#?}");
    assert!(mentions(&result["expectations"][0]["seen"], &["aborted"]), "{said:#?}");
}

/// A shell passes `<(command)` as such a file.
#[test]
fn programs_of_a_scenario_inherit_its_open_files() {
    use std::os::fd::AsRawFd as _;
    let place = Cluster::prepared(&[]);
    // A duplicate is inherited by children.
    let inherited = rustix::io::dup(std::fs::File::open(place.file("given", "content")).unwrap()).unwrap();
    let scenario = format!(
        "cluster: {{servers: 1, nodes: 1}}
load: [{{name: reader, run: sh -c 'cat /dev/fd/{} >> seen'}}]
steps: [{{at: 2s, do: get nodes}}]
rest: 0s",
        inherited.as_raw_fd()
    );
    let said = alone(&place, &format!("experiment run {}", place.file("inherits.yaml", &scenario).display()));
    assert_eq!(said.code, Some(0), "{said:#?}");
    assert!(read(&place, "seen").starts_with("content"));
}
