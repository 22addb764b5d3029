//! The record of the requests of accounts, their faults, and the expectations about operators.

use super::results::{marks, mentions, result_of};
use super::*;
use crate::kubernetes::Kubectl;

/// The changes in the record, each as its verb and object.
fn changes(cluster: &Cluster) -> Vec<String> {
    ok(cluster, "experiment requests store-operator --changes -o name").lines().map(str::to_owned).collect()
}

fn requests(cluster: &Cluster) -> Vec<Value> {
    serde_json::from_str(&ok(cluster, "experiment requests store-operator -o json")).expect("it is a list")
}

fn set_backup(cluster: &Cluster, is_wanted: bool) {
    ok(cluster, &format!(r#"patch stores/orders --type=merge -p {{"spec":{{"backup":{is_wanted}}}}}"#));
}

fn wait_for_backup(cluster: &Cluster, exists: bool) {
    cluster.wait("the operator follows its view", || cluster.get("configmap", "orders-backup").is_some() == exists);
}

fn wait_until_observed(cluster: &Cluster, generation: u32) {
    ok(cluster, &format!("wait --for=jsonpath={{.status.observedGeneration}}={generation} stores/orders --timeout=2m"));
}

fn apply_fault(cluster: &Cluster, name: &str, spec: &str) {
    let head = format!("apiVersion: holdfast.dev/v1\nkind: Fault\nmetadata: {{name: {name}}}");
    cluster.apply(&cluster.file("fault.yaml", &format!("{head}\nspec: {{target: account/store-operator, {spec}}}")));
    ok(cluster, &format!("wait --for=condition=Imposed fault/{name} --timeout=1m"));
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn an_operator_catches_up_when_a_fault_of_its_account_ends() {
    let cluster = Cluster::up_with(&crate::harness::SMALL_WITHOUT_HOLDS);
    ok(&cluster, "experiment run buggy-operator --with mended=all --with replicas=2");
    let mut has_backup = cluster.get("configmap", "orders-backup").is_some();
    for (fault, end) in [
        ("lag account/store-operator stores", "clear"),
        ("isolate account/store-operator", "heal account/store-operator"),
        ("down account/store-operator", "clear"),
    ] {
        ok(&cluster, &format!("fault {fault}"));
        has_backup = !has_backup;
        set_backup(&cluster, has_backup);
        ok(&cluster, &format!("fault {end}"));
        assert_eq!(active_faults(&cluster), [""; 0], "{fault}");
        wait_for_backup(&cluster, has_backup);
    }
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn each_fault_of_an_account_works_as_an_object_and_stands_in_the_record() {
    let cluster = Cluster::up_with(&["--servers=3", "--nodes=1"]);
    ok(&cluster, "experiment run buggy-operator --with mended=lag");
    wait_until_observed(&cluster, 3);
    let record = requests(&cluster);
    let created = record.iter().find(|one| one["verb"] == "create" && one["name"] == "orders-key").unwrap();
    assert!(created["code"] == 201 && created["revision"].as_u64() > record[0]["revision"].as_u64(), "{created}");
    assert!(record.iter().any(|one| one["verb"] == "get" && one["code"] == 404 && one["isChange"] == false));

    apply_fault(&cluster, "lag", "action: lag, value: store");
    set_backup(&cluster, false);
    let without_backup = cluster.revision();
    set_backup(&cluster, true);
    ok(&cluster, "delete fault lag");
    wait_until_observed(&cluster, 5);
    assert!(!changes(&cluster).iter().any(|change| change.starts_with("delete")));
    assert!(requests(&cluster).iter().any(|one| one["code"] == 410 && one["fault"].is_u64()));

    apply_fault(&cluster, "stale", &format!("action: stale, value: stores, at: '{without_backup}'"));
    wait_for_backup(&cluster, false);
    assert_eq!(cluster.field("store", "orders", "/spec/backup"), Some(true.into()));
    ok(&cluster, "fault heal account/store-operator");
    wait_for_backup(&cluster, true);

    apply_fault(&cluster, "crash", "action: crash, after: delete cm, nth: 2");
    for is_wanted in [false, true, false] {
        assert_eq!(active_faults(&cluster).len(), 1);
        set_backup(&cluster, is_wanted);
        wait_for_backup(&cluster, is_wanted);
    }
    wait_until_observed(&cluster, 8);
    ok(&cluster, "wait --for=jsonpath={.status.phase}=Ended fault/crash --timeout=1m");
    let record = requests(&cluster);
    let hit = record.iter().rposition(|one| one["fault"].is_u64()).unwrap();
    // With a response, it would have written its status next.
    assert_eq!([&record[hit]["verb"], &record[hit + 1]["verb"]], ["delete", "list"]);
}

#[test]
fn a_fault_of_an_account_that_could_hit_nothing_is_refused() {
    let cluster = Cluster::up_with(&crate::harness::SMALL);
    let remote = cluster.address("s1");
    apply_idle_web(&cluster, 1, "standard");
    for (line, reason) in [
        ("lag account/nobody pods", "no service account default/nobody"),
        ("lag account/default stores", "has no kind \"stores\""),
        ("lag pod/a pods", "expected an account"),
        ("crash account/default", "needs --after"),
        ("stale account/default pods --at 99999", "past is known"),
        ("crash account/default --after patch\tcm/a/status", "configmaps have no subresource \"status\""),
        ("crash account/default --after patch\tpods/a/status -c wrong", "have no container \"wrong\""),
        ("fail account/default 409 --request create\tcm", "cannot fail with 409"),
        ("fail account/default lost --request get\tcm", "cannot fail with lost"),
        ("fail account/default 500 --request list\tcm/a", "without a name"),
        ("down account/default", "no running pod"),
        ("isolate account/default", "holds a Lease"),
        ("heal account/default", "has no fault"),
        (&format!("lag account/default pods --cluster {remote}"), "local cluster"),
    ] {
        let said = cluster.run(&format!("fault {line}").split(' ').collect::<Vec<_>>());
        assert!(said.code != Some(0) && said.stderr.contains(reason), "{line}: {said:#?}");
    }
    assert!(active_faults(&cluster).is_empty());
}

#[test]
#[ignore = "needs kubectl"]
fn a_stale_view_that_the_server_has_dropped_is_refused() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=1", "--server-argument=--snapshot-entries=5"]);
    let kubectl = Kubectl::newest(&cluster);
    kubectl.ok("create rolebinding reader --clusterrole=view --serviceaccount=default:default");
    let token = kubectl.ok("create token default");
    let list = format!("get --raw /api/v1/namespaces/default/configmaps?resourceVersion=0 --token={token}");
    let stale = format!("fault stale account/default configmaps --at {}", cluster.revision());
    ok(&cluster, &stale);
    for number in 0..20 {
        ok(&cluster, &format!("create configmap later-{number}"));
    }
    assert!(!kubectl.ok(&list).contains("later-0"));

    ok(&cluster, "fault restart s1");
    cluster.wait("the server is back", || cluster.get("configmap", "later-19").is_some());
    kubectl.fails(&list, "which this server no longer has");
    ok(&cluster, "fault heal account/default");
    assert!(kubectl.ok(&list).contains("later-0"));
    assert!(cluster.refused(&stale.split(' ').collect::<Vec<_>>()).contains("the servers no longer have"));
}

#[test]
#[ignore = "needs kubectl"]
fn a_request_fails_once_and_only_as_it_could_on_kubernetes() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=1"]);
    let kubectl = Kubectl::newest(&cluster);
    kubectl.ok("create rolebinding writer --clusterrole=edit --serviceaccount=default:default");
    let token = format!("--token={}", kubectl.ok("create token default").trim());
    let fail = |response, request| cluster.ok(&["fault", "fail", "account/default", response, "--request", request]);

    fail("500", "create cm/a");
    kubectl.ok(&format!("{token} create configmap a --dry-run=server"));
    kubectl.fails(&format!("{token} create configmap a"), "a fault has failed");
    assert!(cluster.get("configmap", "a").is_none());
    fail("lost", "create cm");
    kubectl.fails(&format!("{token} create configmap a"), "withheld the response");
    assert!(cluster.get("configmap", "a").is_some());
    fail("500", "get cm/a");
    kubectl.fails(&format!("{token} get configmap a"), "InternalError");

    // Only a write that names a version can have a conflict, and the object then really has another one.
    fail("409", "patch cm/a");
    kubectl.ok(&format!("{token} label configmap a first=1"));
    let version = || kubectl.ok("get configmap a -o jsonpath={.metadata.resourceVersion}");
    let before = version();
    kubectl.fails(
        &format!("{token} label configmap a second=2 --resource-version={before}"),
        "please apply your changes to the latest version",
    );
    assert_ne!(version(), before);
    assert!(!kubectl.ok("get configmap a -o json --show-managed-fields").contains("conflict"));

    // kubectl follows Retry-After.
    fail("429", "delete cm");
    let said = kubectl.run(&format!("{token} delete configmap a -v=8"), &[]);
    assert!(said.code == Some(0) && said.stderr.contains("Content-Type: text/plain"), "{said:#?}");
    let record: Vec<Value> = serde_json::from_str(&ok(&cluster, "experiment requests default -o json")).unwrap();
    let codes: Vec<&Value> = record.iter().filter(|one| one["fault"].is_u64()).map(|one| &one["code"]).collect();
    assert_eq!(codes, [500, 504, 500, 409, 429]);
    cluster.wait("each fault ends with its request", || active_faults(&cluster).is_empty());
}

#[test]
#[ignore = "needs kubectl"]
fn a_command_is_killed_by_faults_and_restarted_and_leaves_no_child() {
    let place = Cluster::prepared(&[]);
    crate::needs::program("kubectl");
    place.file(
        "operator.sh",
        "
export KUBECACHEDIR=cache
(setsid sleep 600 & echo $! >>children)
echo starting
until kubectl get configmap order; do sleep 0.2; done
kubectl create configmap first && touch answered
sleep 600
",
    );
    let scenario = "
cluster: {servers: 1, nodes: 1}
operator: {account: mine, command: sh operator.sh, quiet: 0s}
setup:
- {do: kubectl create serviceaccount mine}
- {do: 'kubectl create rolebinding mine --clusterrole=edit --serviceaccount=default:mine'}
steps:
- {do: fault down account/mine}
- {do: create configmap order}
- {do: fault crash account/mine --after 'create cm/first'}
- {do: fault heal 1}
- {do: wait --for=create configmap/first --timeout=2m}
- {after: 1s, do: get pods}
rest: 0s
";
    place.file("mine.yaml", scenario);
    let said = alone(&place, "experiment run mine.yaml");
    assert!(said.code == Some(0) && !place.working_dir().join("answered").exists(), "{said:#?}");
    assert!(said.stderr.contains("sh operator.sh"), "the command is announced: {said:#?}");
    let children = read(&place, "children");
    assert_eq!(children.lines().count(), 3);
    assert!(children.lines().all(|pid| !std::path::Path::new("/proc").join(pid).exists()));
    assert_eq!(read(&place, "holdfast-runs/mine-1/data/pods/001-mine-command.txt").matches("starting").count(), 3);
    assert!(result(&place, "mine-1")["aroundFaults"][1]["log"].to_string().contains("the command has ended"));
}

#[test]
#[ignore = "needs kubectl"]
fn a_fault_object_without_a_hit_is_undecided() {
    crate::needs::program("kubectl");
    let place = Cluster::prepared(&[]);
    let spec = "{action: fail, target: account/default, value: '500', request: delete secrets/never}";
    place.file(
        "fault.yaml",
        &format!("{{apiVersion: holdfast.dev/v1, kind: Fault, metadata: {{name: a}}, spec: {spec}}}"),
    );
    let scenario = "
cluster: {servers: 1, nodes: 1}
operator: {account: default, command: 'kubectl --cache-dir=cache get configmaps; sleep 600', quiet: 0s}
steps: [{do: apply -f fault.yaml}, {do: wait --for=condition=Imposed fault/a}]
rest: 0s
";
    place.file("mine.yaml", scenario);
    let said = alone(&place, "experiment run mine.yaml");
    let result = result_of(&place, &said);
    assert!(result["conclusion"] == "undecided" && mentions(&result["expectations"], &["Fault object"]), "{said:#?}");
}

#[test]
fn a_terminated_supervisor_ends_its_command() {
    let place = Cluster::prepared(&[]);
    let scenario = "
cluster: {servers: 1, nodes: 1}
operator: {account: default, command: 'echo $$ > pid; kill $PPID; exec sleep 600'}
ready: 10s
steps: [{do: get pods}]
";
    place.file("mine.yaml", scenario);
    let said = alone(&place, "experiment run mine.yaml");
    let pid = read(&place, "pid").trim().parse().unwrap();
    assert!(said.code == Some(1) && !crate::procs::is_running(pid), "{said:#?}");
}

#[test]
fn a_command_that_cannot_start_ends_the_run_with_its_log() {
    let place = Cluster::prepared(&[]);
    for (operator, reasons) in [
        ("account: default, command: 'echo $((6 * 7)) errors; exit 7'", ["exit status: 7", "42 errors"]),
        ("account: nobody, command: [sleep, '600']", ["no service account default/nobody", "in `apply` or `setup`"]),
        ("account: default, command: []", ["operator: command", "expected a line"]),
    ] {
        place.file(
            "mine.yaml",
            &format!("cluster: {{servers: 1, nodes: 1}}\noperator: {{{operator}}}\nsteps: [{{do: get pods}}]\n"),
        );
        let said = alone(&place, "experiment run mine.yaml");
        assert!(said.code != Some(0) && reasons.iter().all(|reason| said.stderr.contains(reason)), "{said:#?}");
    }
}

#[test]
fn a_definition_that_does_not_fit_into_an_annotation_is_applied_and_changed() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=1"]);
    for (bytes, flags) in [(10, ""), (1 << 20, ""), (1 << 19, " --server-side"), (20, "")] {
        let schema = serde_json::json!({"openAPIV3Schema": {"type": "object", "description": "a".repeat(bytes)}});
        let definition = serde_json::json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "stores.example.com"},
            "spec": {"group": "example.com", "scope": "Namespaced", "names": {"kind": "Store", "plural": "stores"},
                "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}]},
        });
        ok(&cluster, &format!("apply -f {}{flags}", cluster.file("crd.json", &definition.to_string()).display()));
        assert!(cluster.field("crd", "stores.example.com", "/spec/versions/0/schema") == Some(schema), "{bytes}");
    }
}

#[test]
fn a_step_and_an_expectation_wait_for_a_creation() {
    let place = Cluster::prepared(&[]);
    // The second pod is created only when the first one is ready.
    place.file("web.yaml", &crate::sets::idle("web", 3, ""));
    let scenario = "
cluster: {servers: 1, nodes: 1}
steps:
- {do: apply -f web.yaml}
- {do: wait --for=create pod/web-1 --timeout 2m}
- {do: wait --for=create pods -l statefulset.kubernetes.io/pod-name=web-2 --timeout 2m}
- {do: wait --for=create pod/web-3 --timeout 0s, mayFail: true}
expect:
- {ever: wait --for=create pod/web-2}
- {never: wait --for=create pod/web-2}
rest: 0s
";
    place.file("mine.yaml", scenario);
    let said = alone(&place, "experiment run mine.yaml");
    assert!(marks(&result_of(&place, &said)).starts_with("✓✗"), "{said:#?}");
    assert!(said.stderr.contains("timed out: pod/web-3"), "{said:#?}");
}

#[test]
fn the_end_of_an_object_is_judged_and_a_fault_without_a_hit_is_undecided() {
    let place = Cluster::prepared(&[]);
    let scenario = "
cluster: {servers: 1, nodes: 1}
operator: {account: default, quiet: 0s}
steps:
- {do: fault lag account/default configmaps}
- {do: create configmap a --from-literal=size=1}
- {do: delete configmap a}
- {do: create configmap a --from-literal=size=2}
expect:
- {object: cm/a, count: 1, maxCreations: 2, fields: {data.size: 2, data.other: null}}
- {object: configmap/default/a, maxCreations: 1}
- {object: 'cm/a*', count: 0}
- {object: cm/a, fields: {data.size: 1}}
- {object: cm/b, fields: {data.size: null}}
- {object: cm/b, maxCreations: 1}
- {object: store/a, count: 0}
rest: 0s
";
    place.file("mine.yaml", scenario);
    let said = alone(&place, "experiment run mine.yaml");
    let result = result_of(&place, &said);
    assert_eq!(marks(&result), "✓✗✗✗✗?????", "{said:#?}");
    for parts in [["created 2 times", "deleted once"], ["sent", "no request"], ["no watch", "configmaps"]] {
        assert!(mentions(&result["expectations"], &parts), "{parts:?}: {said:#?}");
    }
}

#[test]
fn the_search_of_an_account_refuses_what_it_cannot_use() {
    let place = Cluster::prepared(&[]);
    for (steps, flags, reason) in [
        ("[]", "", "expected `steps`"),
        ("[{do: fault kill n1}]", "", "without faults"),
        ("[{do: get pods}]\noperator: {account: b}", "", "its account is default/b"),
        ("[{do: get pods}]", "--kinds pause", "expected fail, crash, down, lag, stale or isolate"),
        ("[{do: get pods}]", "--shard 5/4", "expected PART/PARTS"),
        ("[{do: get pods}]", "--accept crash:all", "unknown failure"),
        ("[{do: get pods}]", "--faults 2", "cannot be used with"),
        ("[{do: get pods}]", "", "default/a has sent no request"),
    ] {
        place.file("mine.yaml", &format!("cluster: {{servers: 1, nodes: 1}}\nsteps: {steps}\n"));
        let said = alone(&place, &format!("experiment search mine.yaml --account a {flags}"));
        assert!(said.code == Some(2) && said.stderr.contains(reason), "{reason}: {said:#?}");
    }
}
