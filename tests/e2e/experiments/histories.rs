//! Loads with a model, on programs that are a few lines of the shell, and histories from elsewhere.

use super::results::{
    assert_prints_findings, blamed, history, is_not_linearizable, list, marks, mentions, result_of, text,
};
use super::*;
use time_limit::CommandInTime as _;

/// A set with two pods and a volume each, which its steps and loads use as a database.
pub(super) const STORE: &str = "
cluster: {server-argument: '--lease=60s', servers: 1, nodes: 2}
apply:
- {apiVersion: v1, kind: ConfigMap, metadata: {name: words}, data: {of-verdicts: acknowledged}}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: store}
  spec:
    serviceName: store
    replicas: 2
    selector: {matchLabels: {app: store}}
    template:
      metadata: {labels: {app: store}}
      spec:
        terminationGracePeriodSeconds: 1
        containers:
        - name: main
          image: busybox
          command: [sh, -c, 'echo $POD_NAME says $((6 * 7)); exec sleep 1000']
          readinessProbe: {exec: {command: [sh, -c, 'test ! -e $HOLDFAST_MOUNT_DATA/ill']}, periodSeconds: 1, timeoutSeconds: 600, failureThreshold: 1}
          volumeMounts: [{name: data, mountPath: /data}]
    volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 16Mi}}}
rest: 0s
";
pub(super) const FIRST_POD: &str = "in: pods -l statefulset.kubernetes.io/pod-name=store-0";

pub(super) fn run(rest: &str) -> (Cluster, Said) {
    let place = Cluster::prepared(&[]);
    place.file("mine.yaml", &format!("{STORE}{rest}"));
    let said = alone(&place, "experiment run mine.yaml --junit results.xml");
    (place, said)
}

#[test]
fn each_load_gets_its_own_verdict() {
    let (place, said) = run(&format!(
        r#"
ready: 40s
load:
- name: honest
  model: set
  {FIRST_POD}
  add: cd $HOLDFAST_MOUNT_DATA; echo $VALUE >> honest
  read: cat $HOLDFAST_MOUNT_DATA/honest
- name: forgetful
  model: set
  settle: 1s
  {FIRST_POD}
  add: cd $HOLDFAST_MOUNT_DATA; [ $VALUE = 2 ] || echo $VALUE >> forgetful
  read: cat $HOLDFAST_MOUNT_DATA/forgetful
- {{name: broken, model: set, image: unknown, add: 'echo no table >&2; exit 1', read: 'true'}}
- name: destroyed
  model: set
  settle: 1s
  {FIRST_POD}
  add: cd $HOLDFAST_MOUNT_DATA; [ ! -e was-listed ] && echo $VALUE >> destroyed
  read: cd $HOLDFAST_MOUNT_DATA; [ ! -e was-listed ] && cat destroyed && touch was-listed
- name: stale
  model: register
  {FIRST_POD}
  keys: 1
  write: cd $HOLDFAST_MOUNT_DATA; echo $VALUE >> stale
  read: cd $HOLDFAST_MOUNT_DATA; touch stale; [ $(wc -l < stale) -lt 2 ] || touch was-read; head -n 1 stale
- name: lasting
  model: register
  {FIRST_POD}
  keys: 1
  operations: [read, write]
  run: |
    sh -c 'value=null; file=$HOLDFAST_MOUNT_DATA/lasting; [ ! -e $file ] || read value < $file
    while read -r line; do
      case $line in *write*) value=${{line##*:}}; value=${{value%?}}; echo $value > $file; esac
      [ $value != 2 ] || [ -e $file.late ] || {{ touch $file.late; echo "{{\"type\": \"info\"}}"; }}
      echo "{{\"type\": \"ok\", \"value\": $value}}"
    done'
steps:
- {{do: "exec store-0 -- sh -c 'cd $HOLDFAST_MOUNT_DATA; grep -qx 3 forgetful && ls was-read was-listed honest && grep -qE \"[4-9]|..\" lasting'", retry: 60s}}
"#
    ));
    assert_eq!(said.code, Some(1), "{said:#?}");
    let result = result_of(&place, &said);
    let loads = ["honest", "forgetful", "broken", "destroyed", "stale", "lasting"].map(|load| history(&result, load));
    assert_eq!(
        loads.map(|one| &one["conclusion"]),
        ["right", "wrong", "undecided", "undecided", "wrong", "right"],
        "{said:#?}"
    );
    let [_, forgetful, broken, destroyed, stale, _] = loads;
    assert_eq!(blamed(&place, &said, "forgetful"), [(2, "store-0".to_owned())]);
    assert_eq!(result["measures"]["lostWrites"], 1);
    assert!(mentions(&broken["sentence"], &["no write"]) && mentions(broken, &["code 1: no table"]), "{broken}");
    assert!(mentions(&destroyed["sentence"], &["not be read"]), "{destroyed}");
    assert!(is_not_linearizable(stale), "{stale}");
    assert!(said.stderr.contains("unknown is not loaded"), "{said:#?}");
    let page = read(&place, "holdfast-runs/mine-1/report.html");
    let headline = page.split("<p class='verdict bad'>").nth(1).unwrap();
    assert!(headline.starts_with(&format!("Failed: forgetful: {}", text(&forgetful["sentence"]))), "{headline}");
    for words in
        ["a stale read", "class=proof", "class='ok read'", "|| echo $VALUE &gt;&gt; forgetful", "says $((6 * 7))"]
    {
        assert!(page.contains(words), "{words}");
    }
    let junit = read(&place, "results.xml");
    assert!(junit.contains(r#"<testsuites tests="8" failures="2" errors="2" "#), "{junit}");
    assert!(read(&place, "holdfast-runs/mine-1/data/history-broken.jsonl").contains("client on n2"));
    let again = alone(&place, "experiment judge --run holdfast-runs/mine-1");
    assert_eq!(again.code, Some(1), "{again:#?}");
    assert_prints_findings(&again, &result);
}

#[test]
fn a_run_keeps_what_its_steps_and_pods_said_and_when_a_pod_was_not_ready() {
    let (place, said) = run(r#"
setup:
- do: exec store-1 -- sh -c 'touch $HOLDFAST_MOUNT_DATA/leads'
- {do: "exec {leader} -- sh -c 'ls $HOLDFAST_MOUNT_DATA'", prints: leads}
pick:
  host: node of pod/{leader}
  leader: {pod: {selector: app=store, where: test -e $HOLDFAST_MOUNT_DATA/leads}}
steps:
- {do: "exec {leader} -- sh -c 'touch $HOLDFAST_MOUNT_DATA/ill'"}
- {when: wait --for=condition=Ready=False pod/store-1, do: "exec {leader} -- sh -c 'rm $HOLDFAST_MOUNT_DATA/ill'"}
- {when: wait --for=condition=Ready pod/store-1, name: right, do: "exec store-0 -- expr 1000 + 234", prints: '1234'}
- {name: wrong, do: "exec store-0 -- expr 4000 + 321", prints: '1234', mayFail: true}
- {do: "get pod store-1 -o wide", prints: "{host}"}
- {do: "exec store-0 -- sleep 1000", retry: 100ms, mayFail: true}
expect: [{succeeds: right}, {succeeds: wrong}]
"#);
    assert!(said.code == Some(1) && said.stderr.contains("1 of 2"), "{said:#?}");
    let (page, result) = (read(&place, "holdfast-runs/mine-1/report.html"), result(&place, "mine-1"));
    for words in ["4321", "did not end within", "1 of 2 expectations", "store-1 is not ready"] {
        assert!(page.contains(words), "{words}");
    }
    assert_eq!(marks(&result), "✓✗");
    let logs = result["logs"].as_array().unwrap();
    assert_eq!(logs.len(), 2, "{logs:?}");
    for log in logs {
        let (pod, file) = (log["pod"].as_str().unwrap(), log["file"].as_str().unwrap());
        assert!(page.contains(file));
        assert!(read(&place, &format!("holdfast-runs/mine-1/{file}")).ends_with(&format!("{pod} says 42\n")));
    }
}

#[test]
#[ignore = "needs kubectl and helm-4"]
fn kubectl_and_helm_are_steps_on_a_cluster_with_options() {
    let place = Cluster::prepared(&[]);
    let path = std::env::var_os("PATH").unwrap();
    let helm = std::env::split_paths(&path).map(|dir| dir.join("helm-4")).find(|file| file.exists()).unwrap();
    std::os::unix::fs::symlink(helm, place.working_dir().join("helm")).unwrap();
    std::fs::create_dir_all(place.working_dir().join("chart/templates")).unwrap();
    place.file("chart/Chart.yaml", "{apiVersion: v2, name: chart, version: 1.0.0}");
    let pod = "kind: Pod\napiVersion: v1\nmetadata: {name: one}\nspec: {containers: [{name: main, image: unknown}]}";
    place.file("chart/templates/pod.yaml", pod);
    place.file(
        "mine.yaml",
        "cluster: {servers: 1, nodes: 1, stand-in: true}
setup: [{do: helm install mine ./chart --wait}]
steps: [{do: kubectl get pod one, prints: Running}]
rest: 0s",
    );
    let dirs = [place.working_dir().to_owned()].into_iter().chain(std::env::split_paths(&path));
    let mut command = place.command(&["experiment", "run", "mine.yaml"]);
    command.env_remove("HOLDFAST_CLUSTER").env("TMPDIR", place.working_dir()).env("HOME", place.working_dir());
    let said = Said::from(command.env("PATH", std::env::join_paths(dirs).unwrap()).output_in_time().unwrap());
    assert_eq!(said.code, Some(0), "{said:#?}");
    assert!(read(&place, "holdfast-runs/mine-1/report.html").contains("STATUS: deployed"));
}

#[test]
fn the_exit_code_of_judge_is_the_verdict() {
    let place = Cluster::prepared(&[]);
    let operation = |f: &str, value: u32| {
        ["invoke", "ok"]
            .map(|kind| format!(r#"{{"process": 1, "type": "{kind}", "f": "{f}", "value": {value}}}"#))
            .join("\n")
    };
    for (text, code, words) in [
        ([operation("write", 1), operation("read", 1)].join("\n"), 0, "✓"),
        ([operation("write", 1), operation("read", 2)].join("\n"), 1, "✗"),
        ([operation("write", 1), operation("add", 2)].join("\n"), 2, "line 3"),
        (operation("write", 1), 3, "undecided"),
    ] {
        place.file("history.jsonl", &text);
        let said = alone(&place, "experiment judge --history history.jsonl --model register");
        assert!(said.code == Some(code) && (said.stdout.clone() + &said.stderr).contains(words), "{said:#?}");
    }
}

#[test]
fn a_slow_client_writes_a_paused_pod_does_not_and_one_failed_final_read_loses_nothing() {
    let (place, said) = run(&format!(
        r#"
load:
- name: slow
  model: set
  {FIRST_POD}
  every: 1100ms
  add: echo $VALUE >> $HOLDFAST_MOUNT_DATA/slow
  read: cat $HOLDFAST_MOUNT_DATA/slow
- name: paused
  model: set
  in: pods -l statefulset.kubernetes.io/pod-name=store-1
  timeout: 500ms
  add: echo $VALUE >> $HOLDFAST_MOUNT_DATA/paused
  read: cat $HOLDFAST_MOUNT_DATA/paused
- name: lagging
  model: set
  in: pods -l app=store
  every: 1h
  settle: 3s
  add: test $POD_NAME = store-0 && echo $VALUE >> $HOLDFAST_MOUNT_DATA/lagging
  read: cd $HOLDFAST_MOUNT_DATA; test $POD_NAME = store-1 || {{ ! mkdir hiccup && cat lagging && touch was-read; }}; test -e was-read -o $POD_NAME = store-1
  failsWith: [1]
steps:
- {{at: 2s, do: fault pause pod/store-1}}
- {{name: frozen, do: get nodes}}
- {{after: 5s, do: fault resume pod/store-1}}
- {{do: "exec store-0 -- sh -c '[ $(wc -l < $HOLDFAST_MOUNT_DATA/slow) -ge 3 ]'", retry: 60s}}
expect:
- {{end: slow done >= 3}}
- {{after: frozen, during: 1s..4s, that: paused done = 0}}
"#
    ));
    let result = result_of(&place, &said);
    assert!(marks(&result).starts_with("✓✓"), "{said:#?}");
    let lagging = history(&result, "lagging");
    assert!(lagging["conclusion"] == "undecided" && mentions(&lagging["sentence"], &["disagree"]), "{said:#?}");
}

#[test]
fn a_run_whose_fault_was_refused_shows_no_success() {
    let (place, said) = run(&format!(
        "
load:
- name: writes
  model: set
  {FIRST_POD}
  add: echo $VALUE >> $HOLDFAST_MOUNT_DATA/writes
  read: cat $HOLDFAST_MOUNT_DATA/writes
steady: [rollout status sts/store]
steps: [{{at: 2s, do: fault resume n1}}]
expect: [{{never: two-at-once}}]
"
    ));
    let result = result_of(&place, &said);
    assert!(mentions(&result["failure"], &["n1 is not paused"]), "{said:#?}");
    let writes = history(&result, "writes");
    assert!(writes["conclusion"] == "undecided" && mentions(&writes["sentence"], &["aborted"]), "{said:#?}");
    for said in [said, alone(&place, "experiment judge --run mine")] {
        assert!(said.code == Some(3) && said.stderr.contains("n1 is not paused"), "{said:#?}");
        assert_prints_findings(&said, &result);
        assert!(!said.stdout.contains('✓') && !said.stdout.contains("no violation"), "{said:#?}");
    }
    let page = read(&place, "holdfast-runs/mine-1/report.html");
    assert!(page.contains(text(&writes["sentence"])) && !page.contains('✓'), "{page}");
    assert_eq!([&result["verdict"], &result["conclusion"]], ["failed", "undecided"]);
}

#[test]
fn files_of_jepsen_are_judged_at_a_level_and_from_a_first_value() {
    let place = Cluster::prepared(&[]);
    let file = |name, operations: &[(&str, &str)]| {
        let lines = operations.iter().flat_map(|(f, value)| {
            ["invoke", "ok"].map(|kind| format!("{{:type :{kind}, :process 0, :f :{f}, :value {value}}}\n"))
        });
        place.file(name, &lines.collect::<String>());
    };
    file(
        "skew.edn",
        &[
            ("txn", "[[:r 1 nil] [:append 2 1]]"),
            ("txn", "[[:r 2 nil] [:append 1 1]]"),
            ("txn", "[[:r 1 [1]] [:r 2 [1]]]"),
        ],
    );
    file("zero.edn", &[("read", "0"), ("write", "1"), ("read", "1")]);
    for (flags, code, words) in [
        ("skew.edn --model append --level snapshot-isolation", 0, "✓"),
        ("skew.edn --model append --level serializable", 1, "write skew"),
        ("skew.edn --model append", 2, "needs --level"),
        ("skew.edn --model bank", 2, "no model `bank`"),
        ("zero.edn --model register", 1, "not linearizable"),
        ("zero.edn --model register --initial 0", 0, "are linearizable"),
        ("zero.edn --model register --level serializable", 2, "needs --model append"),
    ] {
        let said = alone(&place, &format!("experiment judge --history {flags}"));
        assert!(
            said.code == Some(code) && (said.stdout.contains(words) || said.stderr.contains(words)),
            "{flags}: {said:#?}"
        );
    }
}

#[test]
fn a_store_that_forgets_every_append_keeps_no_level() {
    let (place, said) = run(&format!(
        r#"
load:
- name: lists
  model: append
  settle: 1s
  {FIRST_POD}
  run: |
    sh -c 'tee -a $HOLDFAST_MOUNT_DATA/asked | sed -u "s/null/[]/g; s/\"f\":\"txn\"/\"type\":\"ok\"/"'
steps: [{{do: "exec store-0 -- sh -c 'grep -c append $HOLDFAST_MOUNT_DATA/asked | grep ..'", retry: 60s}}]
expect: [{{always: lists, is: read-committed}}]
"#
    ));
    let result = result_of(&place, &said);
    let lists = history(&result, "lists");
    assert!(lists["conclusion"] == "wrong" && lists["strongestLevel"].is_null(), "{said:#?}");
    assert!(list(&lists["anomalies"]).contains(&"lost write".into()), "{lists}");
}
