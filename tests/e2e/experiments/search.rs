//! The search for faults, shrinking, and picks that are resolved again.

use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};
use time_limit::ChildInTime as _;

use super::outcomes::{Verdict, assert_verdict};
use super::results::{failures, history, junit_cases, list, mentions, result_of};
use super::*;
use crate::harness::{PATIENCE, eventually};

pub(super) const STORE: &str = include_str!("search.yaml");
/// Only its crash refutes its expectation.
const PADDED: &str = "
cluster: {servers: 1, nodes: 1}
sets: {web: 1}
steps:
- {do: fault delay n1 1ms}
- {do: fault crash pod/web-0}
- {do: fault heal n1}
expect: [{never: 'wait --for=jsonpath={.status.containerStatuses[0].restartCount}=1 pod/web-0'}]
rest: 5s
";

pub(super) fn place_with(scenario: &str) -> Cluster {
    let place = Cluster::prepared(&[]);
    place.file("mine.yaml", scenario);
    place
}

/// The names of the kept runs, in order.
pub(super) fn kept_runs(place: &Cluster) -> Vec<String> {
    let entries = std::fs::read_dir(place.working_dir().join("holdfast-runs")).expect("it is there").flatten();
    let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    let mut names: Vec<_> = names.filter(|name| name != ".gitignore").collect();
    names.sort();
    names
}

/// The faults and the conclusion of each episode in `a.xml`, such as `crash store-0: passed`.
fn episodes(place: &Cluster) -> Vec<String> {
    let episode = |(name, conclusion): (&str, &str)| {
        Some(format!("{}: {conclusion}", name.strip_prefix("run ")?.split_once(": ")?.1))
    };
    junit_cases(&read(place, "a.xml")).into_iter().filter_map(episode).collect()
}

/// Checks that one line of the output has all of these parts.
#[track_caller]
fn assert_has_line(said: &Said, parts: &[&str]) {
    assert!(said.stdout.lines().any(|line| parts.iter().all(|part| line.contains(part))), "{parts:?}: {said:#?}");
}

/// A store that is empty after each start.
pub(super) const FORGETFUL: &str = "
cluster: {servers: 1, nodes: 1}
apply: [files.yaml]
load: [{name: writes, in: pods -l app=files, recipe: recipe.yaml, password: {secret: login, key: word}, every: 200ms, settle: 2s}]
rest: 1s
";
pub(super) const LOGIN: &str =
    "{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {word: open sesame}}";

#[test]
fn a_search_writes_junit_and_goes_on_after_an_accepted_failure() {
    let place = place_with(FORGETFUL);
    place.file("files.yaml", &format!("{}---\n{LOGIN}", super::check::FILES.replace("touch values", ": > values")));
    place.file("recipe.yaml", super::check::RECIPE);
    let search =
        "experiment search mine.yaml --kinds crash --faults 1 --for 1s --shrink-for 0s --repeats 0 --junit a.xml";
    let said = alone(&place, &format!("{search} --accept crash:lost"));
    assert!(said.code == Some(2) && said.stderr.contains("expected lost-writes, wrong-data"), "{said:#?}");

    let said = alone(&place, search);
    assert!(said.code == Some(1) && said.stderr.contains("--accept crash:lost-writes"), "{said:#?}");
    assert!(read(&place, "a.xml").contains("again: holdfast experiment run mine-found.yaml"));

    let said = alone(&place, &format!("{search} --accept crash:lost-writes"));
    assert!(said.code == Some(0) && said.stdout.contains("nothing new found"), "{said:#?}");
}

#[test]
fn a_run_says_that_its_pods_have_no_sandboxes() {
    let place = place_with("{cluster: {servers: 1, nodes: 1, runtime: process}, steps: [], rest: 0s}");
    let said = alone(&place, "experiment run mine.yaml");
    assert!(said.code == Some(0) && said.stderr.contains("pods run without sandboxes"), "{said:#?}");
}

#[test]
fn a_search_hides_secrets_in_the_output_of_a_failed_step() {
    let place = place_with(
        "
cluster: {servers: 1, nodes: 1}
apply: [{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {word: swordfish}}]
steps: [{do: [get, secret, login, -o, 'jsonpath=word: {.data.word}'], prints: 0644}]",
    );
    let said = alone(&place, "experiment search mine.yaml --account operator");
    assert!(said.code == Some(3) && said.stdout.contains("0644"), "{said:#?}");
    assert!(said.stderr.contains("word: ") && !said.stderr.contains("c3dvcmRmaXNo"), "{said:#?}");
}

/// The verbs of the faults in a file, by the alphabet.
pub(super) fn faults_in(place: &Cluster, file: &str) -> Vec<String> {
    let text = read(place, file);
    let mut verbs: Vec<_> =
        text.split("fault ").skip(1).filter_map(|rest| rest.split(' ').next()).map(str::to_owned).collect();
    verbs.sort();
    verbs
}

#[test]
#[ignore = "needs user namespaces and flock"]
fn a_search_without_a_finding_says_what_it_has_covered_and_keeps_nothing() {
    let place = place_with(STORE);
    let said = alone(
        &place,
        "experiment search mine.yaml --with repair=true --for 1s --faults 1 --longest 2s --limit crash=0,reset=0,partition=0,delete=0 --seed 1 --junit a.xml",
    );
    assert_eq!(said.code, Some(0), "{said:#?}");
    assert!(matches!(&episodes(&place)[..], [only] if only.ends_with(": passed")), "{said:#?}");
    for parts in [
        ["left out: power-loss, slow-volume (", "claim"],
        ["left out: bridge, ring (", "too few"],
        ["1 judged", "0 undecided"],
        ["FIRST", "OTHER PODS"],
        ["not covered: split, delay, rollout, drain, restart (", "not tried"],
    ] {
        assert_has_line(&said, &parts);
    }
    assert!(said.stdout.split("OTHER PODS").nth(1).unwrap().contains('1'), "{said:#?}");
    assert_eq!((names_in(&place).len(), kept_runs(&place).len()), (3, 0));
}

#[test]
#[ignore = "needs user namespaces and flock"]
fn operations_that_would_lose_a_pod_or_replace_none_are_left_out() {
    let bare = "- {apiVersion: v1, kind: Pod, metadata: {name: tool, labels: {app: tool}}, \
                spec: {containers: [{name: main, image: busybox, command: [sleep, '100000']}]}}";
    let store = STORE.replace("replicas: 2", "replicas: 2\n    updateStrategy: {type: OnDelete}");
    let place = place_with(&store.replace("pick:", &format!("{bare}\npick:")));
    let said = alone(&place, "experiment search mine.yaml --with repair=true --for 1s --longest 1s");
    assert_has_line(&said, &["left out: drain, restart (", "bare pod"]);
    assert_has_line(&said, &["left out: rollout (", "OnDelete"]);
    assert_has_line(&said, &["left out: torn, fail-sync, damage, scale, volume-loss (", "--kinds"]);
}

#[test]
#[ignore = "needs user namespaces and flock"]
fn a_search_spares_the_files_of_other_pods_and_names_the_actions_that_it_has_not_tried() {
    let actions = "actions: [{name: tidy, do: exec store-0 -- true}, {name: wipe, do: exec store-0 -- false}]";
    let place = place_with(&STORE.replace("# No steps.", actions));
    let said = alone(
        &place,
        "experiment search mine.yaml -l statefulset.kubernetes.io/pod-name=store-0 --for 1s \
         --limit partition=0,crash=0,delete=0,pause=0,rollout=0 --junit a.xml",
    );
    assert!(episodes(&place).contains(&"action tidy: passed".to_owned()), "{said:#?}");
    assert_has_line(&said, &["left out: drain, restart (", "--kinds", "without claims"]);
    assert_has_line(&said, &["not covered: action wipe (", "not tried"]);
}

#[test]
#[ignore = "needs user namespaces and flock"]
fn an_action_and_a_refused_eviction_pass_and_an_interrupt_leaves_nothing() {
    let budget = "- {apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: store}, \
                  spec: {minAvailable: 2, selector: {matchLabels: {app: store}}}}";
    // The log of an episode has only the changes of that episode.
    let rest = "- {name: changes, every: 200ms}
expect: [{always: changes, is: acknowledged-kept}, {during: faults, that: holds = 0}]
actions: [{name: tidy, do: exec store-0 -- true}]";
    let place = place_with(&STORE.replace("pick:", &format!("{budget}\npick:")).replace("# No steps.", rest));
    let output = File::create(place.working_dir().join("output")).unwrap();
    let mut command = command_alone(&place, "experiment search mine.yaml --kinds action,drain --faults 1");
    let mut search = command.stdout(output.try_clone().unwrap()).stderr(output).spawn().unwrap();
    eventually(PATIENCE * 3, || read(&place, "output").contains("drain n1.") || search.try_wait().unwrap().is_some());
    if search.try_wait().unwrap().is_none() {
        kill_process(Pid::from_child(&search), Signal::INT).unwrap();
    }
    let code = search.wait_in_time().unwrap().code();
    let output = read(&place, "output");
    assert!(output.contains("action tidy. Passed") && output.contains("drain n1. Passed"), "{output}");
    assert!(output.contains("(it has no such period)"), "{output}");
    assert!(output.contains("(no run had such a period)"), "{output}");
    assert!(code == Some(3) && output.contains("interrupted"), "{code:?}: {output}");
    assert_eq!((names_in(&place).len(), kept_runs(&place).len()), (3, 0));
}

#[test]
#[ignore = "needs user namespaces and flock"]
fn a_search_is_undecided_if_its_runs_are() {
    // After a crash, the store takes writes, but cannot be read any more.
    let broken = STORE
        .replace("touch numbers", "[ -e $POD_NAME.lock ] && touch frozen; touch numbers")
        .replace("read: cat", "read: test ! -e /data/frozen && cat")
        .replace("replicas: 2", "replicas: 1");
    is_undecided(&broken, "most of its runs");
}

#[test]
#[ignore = "needs user namespaces and flock"]
fn a_search_is_undecided_if_its_load_cannot_write() {
    is_undecided(&(STORE.replace("add: echo", "add: false") + "ready: 25s"), "must pass first");
}

#[test]
#[ignore = "needs user namespaces and flock"]
fn a_search_is_undecided_if_a_pod_never_answers() {
    let half = STORE
        .replace("add: ", "add: test $POD_NAME = store-0 && ")
        .replace("read: ", "read: test $POD_NAME = store-0 && ");
    is_undecided(&(half + "ready: 25s"), "no response came from store-1");
}

#[track_caller]
fn is_undecided(scenario: &str, reason: &str) {
    let place = place_with(scenario);
    let said = alone(&place, "experiment search mine.yaml --for 1s --kinds crash --faults 1");
    assert!(said.code == Some(3) && said.stderr.contains(reason), "{said:#?}");
    assert_eq!(kept_runs(&place), ["mine-found-1"]);
}

#[test]
#[ignore = "needs user namespaces and flock"]
fn a_search_finds_data_that_goes_with_its_pod() {
    let store = STORE.replace("hostPath: {path: /store, type: DirectoryOrCreate}", "emptyDir: {}");
    let place = place_with(&store.replace("replicas: 2", "replicas: 1").replace("settle: 6s", "settle: 2s"));
    let said = alone(&place, "experiment search mine.yaml --repeats 0 --junit a.xml");
    assert_verdict(&place, &said, Verdict::Lost);
    assert!(episodes(&place).contains(&"crash store-0: passed".to_owned()), "{said:#?}");
    assert!(said.stdout.contains("(confirming") && !said.stdout.contains("(repeating"), "{said:#?}");
    assert!(read(&place, "mine-found.yaml").contains("steps:\n- {at: 2s, do: delete pod store-0}\nrepeat: {failed: "));
}

#[test]
#[ignore = "needs user namespaces and flock"]
fn a_search_finds_a_program_that_ends_some_seconds_after_each_restart() {
    let store = STORE.replace("touch numbers", "[ -e $POD_NAME.lock ] && { sleep 4; exit 7; }; touch numbers");
    let place = place_with(&(store.replace("replicas: 2", "replicas: 1").replace("rest: 1s", "ready: 25s")));
    let said = alone(&place, "experiment search mine.yaml --kinds crash --for 1s --repeats 0");
    let result = result_of(&place, &said);
    assert_eq!(failures(&result), ["no-recovery"], "{said:#?}");
    assert!(list(&result["expectations"]).iter().any(|one| mentions(&one["details"], &["code 7"])), "{said:#?}");
}

#[test]
fn a_failed_setup_is_shown_with_its_output_and_the_file_of_the_user() {
    let place = place_with(&format!("{STORE}\nsetup: [{{do: get storageclasses, prints: nothing}}]\n"));
    let said = alone(&place, "experiment search mine.yaml");
    assert!(said.code == Some(3) && said.stderr.contains("dir.holdfast.dev"), "{said:#?}");
    assert!(said.stdout.contains("mine.yaml: line"), "{said:#?}");
}

#[test]
fn an_interrupted_shrinking_keeps_its_best_result_and_nothing_else() {
    let place = place_with(PADDED);
    let saved = place.file("mine-found.yaml", "");
    let mut command = command_alone(&place, "experiment run mine.yaml --shrink --jobs 2 --save mine-found.yaml");
    let mut run = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let is_short = || faults_in(&place, "mine-found.yaml") == ["crash"];
    let has_shrunk = eventually(PATIENCE * 3, is_short);
    kill_process(Pid::from_child(&run), Signal::INT).unwrap();
    assert_eq!((run.wait_in_time().unwrap().code(), has_shrunk), (Some(1), true));
    assert_eq!(names_in(&place), ["holdfast-runs", "mine-found.yaml", "mine.yaml"]);
    assert_eq!(kept_runs(&place), ["mine-found-1"]);
    assert_eq!(saved.metadata().unwrap().mode() & 0o777, 0o600);
    assert_eq!(result(&place, "mine-found-1")["steps"][0]["command"], "fault crash pod/web-0");
    assert!(!read(&place, "mine-found.yaml").contains(" of 6"), "it has run to its end");
}

#[test]
fn a_scenario_that_passes_or_fails_without_its_steps_is_not_shrunk() {
    for (holds, code, words) in [(0, 0, "nothing to shrink"), (1, 1, "without any step")] {
        let steps = "steps: [{do: fault delay n1 1ms}]";
        let place = place_with(&format!(
            "cluster: {{servers: 1, nodes: 1}}\n{steps}\nexpect: [{{end: holds = {holds}}}]\nrest: 0s"
        ));
        let said = alone(&place, "experiment run mine.yaml --shrink");
        assert!(said.code == Some(code) && format!("{}{}", said.stdout, said.stderr).contains(words), "{said:#?}");
        assert_eq!(said.stdout.contains("fault delay"), code == 1, "{said:#?}");
    }
}

#[test]
fn a_search_that_cannot_work_is_refused_before_it_starts() {
    let with_file = STORE.replace("apply:\n", "apply:\n- web.yaml\n");
    for (scenario, flags, reason) in [
        (PADDED, "", "`model`"),
        (&STORE.replace("cluster:", "#"), "", "expected `cluster`"),
        (STORE, "--save mine.yaml", "scenario itself"),
        (&with_file, "--save web.yaml", "is not a scenario"),
        (STORE, "--save absent/a.yaml", "cannot be written"),
        (&with_file, "--save other/a.yaml", "beside the scenario"),
        (&STORE.replace("$VALUE", "$(VALUE)"), "", "add: a shell would run $(VALUE)"),
        (STORE, "--with absent=1", "no such parameter"),
        (STORE, "--limit crash", "such as power-loss=1"),
    ] {
        let place = place_with(scenario);
        place.file("web.yaml", &alone(&place, "example web").stdout);
        std::fs::create_dir(place.working_dir().join("other")).unwrap();
        let said = alone(&place, &format!("experiment search mine.yaml {flags}"));
        assert!(said.code == Some(2) && said.stderr.contains(reason), "{said:#?}");
        assert_eq!(names_in(&place), ["mine.yaml", "other", "web.yaml"]);
    }
}

#[test]
fn a_step_can_resolve_a_pick_again_for_itself_and_the_later_steps() {
    let place = place_with(
        "
cluster: {servers: 1, nodes: 1}
sets: {web: 2}
setup: [{do: label pod web-0 role=primary}]
pick: {primary: {pod: {selector: role=primary}}}
steps:
- {do: label pod web-1 role=primary}
- {do: 'label pod {primary} role-'}
- {pick: primary, do: 'fault pause pod/{primary}'}
- {do: 'fault resume pod/{primary}'}
- {do: 'fault crash any pod with app=web and !role'}
rest: 0s
",
    );
    let said = alone(&place, "experiment run mine.yaml");
    assert!(
        said.code == Some(0) && said.stdout.contains("pod/web-1 is resumed\nthe containers of pod/web-0"),
        "{said:#?}"
    );
    let steps = &result(&place, "mine-1")["steps"];
    let commands = [2, 3, 4].map(|index| steps[index]["command"].as_str().unwrap());
    assert_eq!(commands, ["label pod web-0 role-", "fault pause pod/web-1", "fault resume pod/web-1"]);
}

#[test]
#[ignore = "needs user namespaces, flock and bash"]
fn a_fault_of_a_port_that_no_packet_has_leaves_a_history_undecided() {
    // The only packet leaves the pod, so it meets one of two rounds.
    let inbound = "- {do: fault partition pod/store-0 --port 7000 --one-way in}";
    for (port, second_fault, idle_port) in
        [("7000 --every 1s --times 2", "", None), ("7001", "", Some(7001)), ("7000", inbound, Some(7000))]
    {
        let steps = format!(
            "steps:
- {{do: fault partition pod/store-0 --port {port}}}
{second_fault}
- {{do: exec store-0 -- bash -c 'echo > /dev/udp/$HOST_IP/7000'}}"
        );
        let host_ip =
            "image: busybox\n          env: [{name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}]";
        let place = place_with(&STORE.replace("# No steps.", &steps).replace("image: busybox", host_ip));
        let said = alone(&place, "experiment run mine.yaml");
        let Some(idle_port) = idle_port else {
            assert_verdict(&place, &said, Verdict::Kept);
            continue;
        };
        let result = result_of(&place, &said);
        let fault = list(&result["evidence"][0]["faults"]).last().unwrap();
        assert!(fault["effect"] == "noPacket" && fault["port"] == idle_port, "{fault}");
        let verdict = history(&result, result["evidence"][0]["load"].as_str().unwrap());
        assert!(said.code == Some(3) && mentions(&verdict["sentence"], &[&format!("port {idle_port}")]), "{said:#?}");
    }
}
