//! The record of the requests of accounts, their faults, and the expectations about operators.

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
fn each_fault_of_an_account_works_as_an_object_and_stands_in_the_record() {
    let cluster = Cluster::up_with(&["--servers=3", "--agents=1"]);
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
        ("lag account/nobody pods", "there is no service account default/nobody"),
        ("lag account/default stores", "has no kind \"stores\""),
        ("lag pod/a pods", "expected an account"),
        ("crash account/default", "needs --after"),
        ("stale account/default pods --at 99999", "the past is known from"),
        ("crash account/default --after patch\tcm/a/status", "configmaps have no subresource \"status\""),
        ("crash account/default --after patch\tpods/a/status -c wrong", "have no container \"wrong\""),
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
    let cluster = Cluster::up_with(&["--servers=1", "--agents=1", "--server-argument=--snapshot-entries=5"]);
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
    assert!(super::operators::marks(&said).starts_with("✓✗"), "{said:#?}");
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
    assert_eq!(super::operators::marks(&said), "✓✗✗✗✗?????", "{said:#?}");
    for part in ["was created 2 times and deleted once", "has sent no request", "no watch of configmaps was held back"]
    {
        assert!(said.stdout.contains(part), "{part}: {said:#?}");
    }
}

#[test]
fn the_search_of_an_account_refuses_what_it_cannot_use() {
    let place = Cluster::prepared(&[]);
    for (steps, flags, reason) in [
        ("[]", "", "expected `steps`"),
        ("[{do: fault kill n1}]", "", "without faults"),
        ("[{do: get pods}]\noperator: {account: b}", "", "its account is default/b"),
        ("[{do: get pods}]", "--kinds pause", "expected crash, stale or lag"),
        ("[{do: get pods}]", "--faults 2", "cannot be used with"),
        ("[{do: get pods}]", "", "the account default/a has sent no request"),
    ] {
        place.file("mine.yaml", &format!("cluster: {{servers: 1, nodes: 1}}\nsteps: {steps}\n"));
        let said = alone(&place, &format!("experiment search mine.yaml --account a {flags}"));
        assert!(said.code == Some(2) && said.stderr.contains(reason), "{reason}: {said:#?}");
    }
}
