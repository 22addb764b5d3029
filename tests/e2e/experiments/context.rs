//! `check --context`, against Holdfast's own Kubernetes API. tests/conformance/nodes/kill_checks.py tries its faults in a real one.

use std::process::{Command, Stdio};

use time_limit::ChildInTime as _;

use super::check::{FILES, RECIPE, rows};
use super::*;

const CHECK: &str = "check files.yaml --context holdfast --recipe recipe.yaml";

fn cluster_with_files() -> Cluster {
    let cluster = Cluster::up_with(&["--servers", "1", "--nodes", "1"]);
    cluster.file("files.yaml", FILES);
    cluster.file("recipe.yaml", RECIPE);
    cluster
}

fn command(cluster: &Cluster, line: &str) -> Command {
    let mut command = command_alone(cluster, line);
    command.env("KUBECONFIG", cluster.path("kubeconfig"));
    command
}

#[track_caller]
fn run(cluster: &Cluster, line: &str, code: i32) -> Said {
    let said: Said = command(cluster, line).output_in_time().expect("the binary starts").into();
    assert_eq!(said.code, Some(code), "{said:#?}");
    said
}

fn all_objects(cluster: &Cluster) -> String {
    ok(cluster, "get namespaces,statefulsets,pods,pvc,pv,configmaps,secrets,clusterroles -A -o name")
}

#[test]
fn events_of_the_api_pass_and_leave_nothing() {
    let cluster = cluster_with_files();
    let before = all_objects(&cluster);
    run(&cluster, &format!("{CHECK} --events crash-primary,delete-pod,rolling-restart"), 0);
    assert_eq!(
        rows(&result(&cluster, "files-check-1")),
        ["crash-primary notTried []", "delete-pod passed []", "rolling-restart passed []"]
    );
    run(&cluster, "experiment judge --run holdfast-runs/files-check-1/delete-pod", 0);
    run(&cluster, "experiment run holdfast-runs/files-check-1/delete-pod.yaml --context holdfast", 0);
    cluster.wait("the volumes are gone", || all_objects(&cluster) == before);
}

#[test]
fn release_that_could_harm_others_is_refused_and_changes_nothing() {
    let cluster = cluster_with_files();
    let role = |name| {
        format!(
            "{FILES}---\n{{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {{name: {name}}}}}"
        )
    };
    cluster.apply(&cluster.file("theirs.yaml", &role("theirs").replace(FILES, "")));
    let before = all_objects(&cluster);
    for (manifest, flags, reason) in [
        (FILES.to_owned(), "-n default", "is not empty"),
        (role("new"), "", "--allow-cluster-objects"),
        (role("theirs"), "--allow-cluster-objects", "exists already: ClusterRole theirs"),
        (
            FILES.replace("{name: files}", "{name: files, namespace: default}"),
            "--allow-cluster-objects",
            "is not empty",
        ),
        (FILES.replace("terminationGracePeriodSeconds: 1", "hostPID: true"), "", "--allow-privileged"),
    ] {
        cluster.file("files.yaml", &manifest);
        let said = run(&cluster, &format!("{CHECK} {flags}"), 3);
        assert!(said.stderr.contains(reason), "{reason}: {said:#?}");
        assert_eq!(all_objects(&cluster), before);
    }
    run(&cluster, &format!("{CHECK} --nodes 5"), 2);
    run(&cluster, "check files.yaml --allow-drain", 2);
}

#[test]
fn clean_up_removes_only_what_a_killed_check_has_created() {
    let cluster = cluster_with_files();
    ok(&cluster, "create namespace team");
    ok(&cluster, "create secret generic earlier --from-literal=a=b -n team");
    let before = all_objects(&cluster);
    let mut check = command(&cluster, &format!("{CHECK} -n team --events delete-pod --times 1000"));
    let mut check = check.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("the binary starts");
    let has_pod = || ok(&cluster, "get pods -n team -o name").contains("files-0");
    cluster.wait("the release is installed", has_pod);
    let beside = run(&cluster, "check --context holdfast --clean-up", 0);
    check.kill().and_then(|()| check.wait_in_time()).expect("it can be killed");
    assert!(beside.stdout.contains("still runs") && all_objects(&cluster).contains("statefulset"), "{beside:#?}");
    run(&cluster, "check --context holdfast --clean-up -n team", 0);
    cluster.wait("the volumes are gone", || all_objects(&cluster) == before);
}
