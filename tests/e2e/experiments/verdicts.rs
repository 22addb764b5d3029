//! No run passes without something at stake, and a slow store has lost nothing.

use super::histories::{FIRST_POD, STORE, run};
use super::outcomes::{Verdict, assert_verdict};
use super::results::{history, list, mentions, result_of};
use super::*;

/// A load on the file `values` of the first pod, with more fields.
fn load(fields: &str) -> String {
    format!("load: [{{name: w, model: set, {FIRST_POD}, {fields}}}]\n")
}

const HONEST: &str = "add: 'echo $VALUE >> $HOLDFAST_MOUNT_DATA/values', read: cat $HOLDFAST_MOUNT_DATA/values";

#[test]
fn a_fault_that_cannot_cut_pods_is_refused_before_anything_is_applied() {
    let place = Cluster::prepared(&[]);
    let store = STORE.replace("nodes: 2}", "nodes: 2, network: host}");
    for (rest, reason) in [
        (load(HONEST) + "steps: [{do: fault partition node of pod/store-0 --for 1s}]", "their traffic"),
        ("steps: [{do: fault partition pod/store-0 --for 1s}]".to_owned(), "pod cannot work"),
    ] {
        place.file("mine.yaml", &format!("{store}{rest}"));
        let said = alone(&place, "experiment run mine.yaml --junit results.xml");
        assert!(
            said.code == Some(1) && said.stderr.contains(reason) && !said.stderr.contains("store-0 is"),
            "{said:#?}"
        );
        assert!(read(&place, "results.xml").contains(r#"<error type="notStarted""#));
        assert_eq!(names_in(&place), ["mine.yaml", "results.xml"]);
    }
}

#[test]
#[ignore = "needs user namespaces"]
fn the_partition_of_a_node_touches_its_pods() {
    let place = Cluster::prepared(&[]);
    let store = STORE.replace("nodes: 2}", "nodes: 2, network: pods}");
    place.file(
        "mine.yaml",
        &format!("{store}{}steps: [{{do: fault partition node of pod/store-0 --for 1s}}]", load(HONEST)),
    );
    let said = alone(&place, "experiment run mine.yaml");
    assert!(said.code == Some(0) && !format!("{said:?}").contains("did not affect pod traffic"), "{said:#?}");
    assert_eq!(result(&place, "mine-1")["faults"][0]["pods"][0], "store-0");
}

#[test]
fn a_run_without_a_write_from_its_first_fault_on_is_undecided_and_a_harmless_fault_is_named() {
    let (place, said) = run(&format!(
        r#"
load:
- {{name: w, model: set, {FIRST_POD}, {HONEST}}}
- name: stuck
  model: set
  {FIRST_POD}
  settle: 1s
  add: cd $HOLDFAST_MOUNT_DATA; test ! -e stuck && echo $VALUE >> before
  read: cat $HOLDFAST_MOUNT_DATA/before
steps:
- {{do: "exec store-0 -- sh -c 'cd $HOLDFAST_MOUNT_DATA; grep -q 2 before && touch stuck'", retry: 60s}}
- {{do: fault reset n1}}
"#
    ));
    let result = result_of(&place, &said);
    let [working, stuck] = ["w", "stuck"].map(|load| history(&result, load));
    assert_eq!([&working["conclusion"], &stuck["conclusion"]], ["right", "undecided"], "{said:#?}");
    assert!(mentions(&stuck["sentence"], &["no write", "first fault on"]), "{stuck}");
    assert_eq!(result["evidence"][0]["faults"][0]["effect"], "noPod");
    assert!(mentions(&working["evidence"], &["not covered:", "no pod"]), "{working}");
    let writes = |load: &str, when: &str| result["faults"][0]["acknowledged"][load][when]["writes"].as_u64().unwrap();
    assert!(writes("stuck", "before") > 0 && writes("w", "after") > 0, "{}", result["faults"]);
    assert_eq!(result["conclusion"], "undecided");
}

#[test]
fn a_store_that_shows_its_values_late_has_lost_none() {
    let late = "add: 'echo $(($(date +%s) + 4)) $VALUE >> $HOLDFAST_MOUNT_DATA/values', \
        read: 'while read -r due value; do [ $due -gt ${now:=$(date +%s)} ] || echo $value; done < $HOLDFAST_MOUNT_DATA/values'";
    let (place, said) =
        run(&(load(late) + "steps: [{do: exec store-0 -- sh -c 'grep 2$ $HOLDFAST_MOUNT_DATA/values', retry: 60s}]"));
    assert_verdict(&place, &said, Verdict::Kept);
    let result = result(&place, "mine-1");
    assert!(list(&result["evidence"][0]["faults"]).is_empty(), "{said:#?}");
    assert!(mentions(&history(&result, "w")["evidence"], &["not covered: no fault"]), "{said:#?}");
}

#[test]
fn a_server_that_the_client_cannot_judge_ends_the_run_before_its_steps() {
    let response = r#"{\"type\":\"fail\",\"error\":\"sharded\",\"unsupported\":true}"#;
    let (place, said) = run(&(load(&format!("run: \"sed -u 's/.*/{response}/'\"")) + "steps: [{do: get pods}]"));
    assert!(said.code == Some(1) && said.stderr.contains("client: sharded"), "{said:#?}");
    assert_eq!(result(&place, "mine-1")["conclusion"], "notStarted");
}

#[test]
fn a_new_container_reads_a_register_before_a_write_can_hide_its_loss() {
    // The register is in a file whose name has the number of the container's start.
    let store = STORE.replace("echo $POD_NAME says", "echo >> $HOLDFAST_MOUNT_DATA/starts; echo $POD_NAME says");
    let file = "cd $HOLDFAST_MOUNT_DATA; file=key-$KEY-$(wc -l < starts)";
    let place = Cluster::prepared(&[]);
    place.file(
        "mine.yaml",
        &format!(
            r#"{store}
load: [{{name: keys, model: register, {FIRST_POD}, keys: 3, write: '{file}; echo $VALUE > $file', read: '{file}; [ ! -e $file ] || cat $file'}}]
steps:
- {{do: "exec store-0 -- sh -c 'cd $HOLDFAST_MOUNT_DATA; ls key-1-1 key-2-1 key-3-1'", retry: 60s}}
- {{do: fault crash pod/store-0}}
- {{do: "exec store-0 -- sh -c 'ls $HOLDFAST_MOUNT_DATA/key-*-2'", retry: 60s}}
"#
        ),
    );
    let said = alone(&place, "experiment run mine.yaml");
    let history = read(&place, "holdfast-runs/mine-1/data/history-keys.jsonl");
    let entries: Vec<Value> = history.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let last = &entries.iter().rfind(|entry| entry["final"] != true && entry["type"] == "invoke").unwrap()["process"];
    let first: Vec<_> =
        entries.iter().filter(|entry| entry["process"] == *last && entry["type"] == "ok").take(3).collect();
    assert!(first.len() == 3 && first.iter().all(|entry| entry["f"] == "read"), "{first:?} {said:#?}");
    assert_verdict(&place, &said, Verdict::NotLinearizable);
    let endings = result(&place, "mine-1")["endings"].take();
    assert!(mentions(&endings[0]["reason"], &["a fault", "pod/store-0", "killed"]), "{endings}");
}

#[test]
fn a_run_waits_for_the_last_pod_of_a_rollout() {
    let place = Cluster::prepared(&[]);
    let store = STORE.replace("replicas: 2", "replicas: 2\n    minReadySeconds: 4");
    place.file(
        "mine.yaml",
        &format!("{store}{}steps: [{{do: rollout restart sts/store}}]\nexpect: [{{end: recovers}}]", load(HONEST)),
    );
    let said = alone(&place, "experiment run mine.yaml");
    assert_eq!(said.code, Some(0), "{said:#?}");
    assert_eq!(result(&place, "mine-1")["evidence"][0]["faults"][0]["pods"], serde_json::json!(["store-0", "store-1"]));
}
