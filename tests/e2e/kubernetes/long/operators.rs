//! Unchanged programs that call the API from pods, while their nodes are cut off.

use crate::harness::{Cluster, SHORT_LEASE, Said, eventually};
use crate::kubernetes::driver::{Kubectl, assert_has};
use crate::needs;
use std::process::Command;
use std::time::Duration;
use time_limit::CommandInTime as _;

/// Patroni waits for its lease of 20 s, and PostgreSQL copies and rewinds its data.
const PATRONI_PATIENCE: Duration = Duration::from_secs(180);

fn up(agents: &str) -> Cluster {
    Cluster::up_with(&[&SHORT_LEASE[..], &["--servers=1", agents]].concat())
}

/// A manifest with the path of a program, which pods must see: they have a `/tmp` of their own.
fn with_program(manifest: &str, name: &str) -> String {
    needs::program(name);
    let path =
        Said::from(Command::new("sh").args(["-c", &format!("command -v {name}")]).output_in_time().expect("sh starts"))
            .stdout;
    assert!(!path.starts_with("/tmp/"), "this test needs {name} outside of /tmp, and has found {path}");
    manifest.replace("PROGRAM", path.trim())
}

#[test]
#[ignore = "needs kubectl, Patroni and PostgreSQL"]
fn patroni_fails_over_and_its_old_primary_returns_as_a_replica() {
    needs::program("patroni");
    let cluster = up("--nodes=2");
    let kubectl = Kubectl::newest(&cluster);
    let sql = |pod: &str, host: &str, query: &str| {
        let line = format!(
            "exec psql 'connect_timeout=3' --host={host} --username=postgres --no-align --tuples-only --command='{query}'"
        );
        cluster.run(&["exec", pod, "--", "sh", "-c", &line]).stdout
    };
    let wait = |what: &str, holds: &dyn Fn() -> bool| {
        let logs = || ["pg-0", "pg-1"].map(|pod| cluster.run(&["logs", pod, "--tail=400"]).stdout).join("\n");
        assert!(eventually(PATRONI_PATIENCE, holds), "{what}\n{}", logs());
    };
    kubectl.apply(include_str!("../manifests/patroni.yaml"));
    wait("both are ready", &|| cluster.is_ready("pg-0") && cluster.is_ready("pg-1"));
    let log = cluster.ok(&["logs", "pg-0"]);
    assert!(log.contains("Selected new K8s API server endpoint https://127.112.0.0:17443"), "{log}");
    wait("the primary takes a table", &|| {
        sql("pg-1", "pg-primary", "create table rows as select 1 as n").contains("SELECT 1")
    });
    wait("the replica has the row", &|| sql("pg-1", "$POD_IP", "select sum(n) from rows") == "1\n");

    kubectl.fault("cut", "action: partition, target: node of pod/pg-0");
    wait("the service leads to the new primary", &|| {
        sql("pg-1", "pg-primary", "insert into rows select 2 except select n from rows").contains("INSERT")
    });
    kubectl.shows("get pod pg-0", &["Held"]);

    kubectl.ok("delete fault cut");
    wait("the old primary follows", &|| {
        // After a rewind it answers only when it has the log up to a position that an idle primary may not have written out.
        sql("pg-1", "pg-primary", "insert into rows values (0)");
        sql("pg-0", "$POD_IP", "select sum(n), pg_is_in_recovery() from rows") == "3|t\n"
    });
    kubectl.wait("wait --for=jsonpath={.metadata.labels.role}=replica pod/pg-0");
}

#[test]
#[ignore = "needs kubectl and kube-controller-manager"]
fn two_controller_managers_hand_their_lease_over_across_a_partition() {
    let cluster = up("--nodes=2");
    let kubectl = Kubectl::newest(&cluster);
    kubectl.apply(&with_program(include_str!("../manifests/controller-manager.yaml"), "kube-controller-manager"));
    let holder =
        || kubectl.each("leases -n kube-system", "spec.holderIdentity").concat().split('_').next().unwrap().to_owned();
    kubectl.wait("wait --for=jsonpath={.status.readyReplicas}=1 rc/idle");
    kubectl.wait("rollout status deploy/manager");
    let first = holder();

    kubectl.fault("cut", &format!("action: partition, target: node of pod/{first}"));
    cluster.wait("the other copy has the lease", || holder() != first);
    kubectl.ok(r#"patch rc idle -p {"spec":{"replicas":2}}"#);
    kubectl.wait("wait --for=jsonpath={.status.replicas}=2 rc/idle");
    kubectl.shows("get events --field-selector=involvedObject.name=idle", &["SuccessfulCreate"]);

    kubectl.ok("delete fault cut");
    cluster.wait("the first copy has noticed its loss", || {
        cluster.run(&["logs", &first, "--previous"]).stdout.contains("leaderelection lost")
    });
    assert!(cluster.events().iter().all(|event| !event.what().1.contains("lease")));
}

#[test]
#[ignore = "needs kubectl and kopf"]
fn an_operator_keeps_its_set_through_each_of_the_three_exits() {
    let cluster = up("--nodes=3");
    let kubectl = Kubectl::newest(&cluster);
    cluster.file("stores.py", include_str!("../stores.py"));
    kubectl.ok("create configmap operator --from-file=stores.py");
    kubectl.apply(&with_program(include_str!("../manifests/stores.yaml"), "kopf"));
    kubectl.apply("{apiVersion: example.com/v1, kind: Store, metadata: {name: a}}");
    let wait_state = |state: &str| kubectl.wait(&format!("wait --for=jsonpath={{.status.state}}={state} store/a"));
    wait_state("Ready");
    let volume = kubectl.each("pvc", "spec.volumeName");

    let exits: [&dyn Fn(&str); 3] = [
        &|_| drop(kubectl.ok("delete pod a-0 --force --grace-period=0")),
        &|node| kubectl.fault("reboot", &format!("action: restart, target: {node}, newBoot: true")),
        &|node| drop(kubectl.ok(&format!("delete node {node}"))),
    ];
    for exit in exits {
        kubectl.wait("wait --for=condition=Ready nodes --all");
        let (node, uid) = (cluster.node_of("a-0"), cluster.uid("a-0"));
        kubectl.fault("cut", &format!("action: partition, target: {node}"));
        wait_state("Held");
        exit(&node);
        wait_state("Ready");
        assert_ne!(kubectl.get("store/a")["status"]["pod"], uid);
        assert_eq!(kubectl.each("pvc", "spec.volumeName"), volume);
        kubectl.ok("delete faults --all");
    }
    assert_has(&cluster.ok(&["describe", "store", "a"]), &["1Mi"]);
    cluster.ok(&["delete", "store", "a"]);
    cluster.wait("the set goes with its owner", || cluster.list("statefulsets").is_empty());
}
