//! `check --context`, against Holdfast's own Kubernetes API. tests/conformance/nodes/kill_checks.py tries its faults in a real one.

use std::process::{Command, Stdio};

use serde_json::json;
use time_limit::ChildInTime as _;

use super::check::{FILES, RECIPE, rows};
use super::*;
use crate::own_sets::make_image;

const CHECK: &str = "check files.yaml --context holdfast --recipe recipe.yaml";

fn cluster_with_files() -> Cluster {
    let cluster = Cluster::up_with(&["--servers", "1", "--nodes", "1"]);
    cluster.file("files.yaml", FILES);
    cluster.file("recipe.yaml", RECIPE);
    cluster
}

fn command(cluster: &Cluster, line: &str) -> Command {
    let mut command = command_alone(cluster, line);
    let path = format!("{}/bin:{}", cluster.working_dir().display(), std::env::var("PATH").expect("it is set"));
    command.env("KUBECONFIG", cluster.path("kubeconfig")).env("PATH", path);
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
    run(&cluster, &format!("{CHECK} --events crash-primary,delete-pod,rolling-restart --allow-drain"), 0);
    assert_eq!(
        rows(&result(&cluster, "files-check-1")),
        ["crash-primary notTried []", "delete-pod passed []", "rolling-restart passed []"]
    );
    assert!(read(&cluster, "holdfast-runs/files-check-1/delete-pod/report.html").contains("holdfast --allow-drain"));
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
    let theirs = cluster.file("theirs.yaml", &FILES.replace("files", "theirs"));
    let before = all_objects(&cluster);
    let mut check = command(&cluster, &format!("{CHECK} -n team --events delete-pod --times 1000"));
    let mut check = check.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("the binary starts");
    let has_pod = || ok(&cluster, "get pods -n team -o name").contains("files-0");
    cluster.wait("the release is installed", has_pod);
    ok(&cluster, "create secret generic meanwhile --from-literal=a=b -n team");
    ok(&cluster, &format!("apply --wait -n team -f {}", theirs.display()));
    let uids =
        || ok(&cluster, "get sts/theirs pod/theirs-0 pvc/data-theirs-0 secret/meanwhile -n team -o jsonpath={..uid}");
    let their_uids = uids();
    let beside = run(&cluster, "check --context holdfast --clean-up", 0);
    check.kill().and_then(|()| check.wait_in_time()).expect("it can be killed");
    assert!(
        beside.stdout.contains("still runs") && ok(&cluster, "get sts -n team -o name").contains("files"),
        "{beside:#?}"
    );
    let said = run(&cluster, "check --context holdfast --clean-up -n team", 0);
    assert!(uids() == their_uids && said.stderr.contains("StatefulSet theirs"), "{said:#?}");
    ok(&cluster, "delete sts/theirs pvc/data-theirs-0 secret/meanwhile -n team");
    cluster.wait("the volumes are gone", || all_objects(&cluster) == before);
}

#[test]
#[ignore = "needs user namespaces and python3"]
fn recipe_runs_in_an_image_without_a_shell_unless_it_needs_a_password() {
    let cluster = cluster_with_files();
    let layer = json!({"programs": ["/bin/sleep", "/bin/touch", "/bin/ls"]});
    make_image(&cluster, "bare.tar", &json!({"name": "bare", "config": {"Env": ["PATH=/bin"]}, "layers": [layer]}));
    ok(&cluster, "image load bare.tar");
    let (start, end) = (FILES.find("image: ").unwrap(), FILES.find("        env: ").unwrap());
    cluster.file("files.yaml", &FILES.replace(&FILES[start..end], "image: bare\n        command: [sleep, inf]\n"));
    let recipe = "port: 7000\nadd: [touch, '/data/$(VALUE)']\nread: [ls, /data]\nenv: {A: b}\n";
    cluster.file("recipe.yaml", recipe);
    run(&cluster, &format!("{CHECK} --events delete-pod"), 0);
    assert_eq!(rows(&result(&cluster, "files-check-1")), ["delete-pod passed []"]);

    let said = run(&cluster, &format!("{CHECK} --events delete-pod --password sesame --timeout 5s"), 2);
    assert!(said.stderr.contains("has no sh, which --context needs"), "{said:#?}");
}

mod long {
    use super::*;
    use crate::experiments::check_operators::place_with_cache;

    const FLAGS: &str = "--context holdfast --helper-image relay --events scale";

    fn cluster_with_operator_chart() -> Cluster {
        let cluster = Cluster::up_with(&["--servers", "1", "--nodes", "2"]);
        let place = place_with_cache("");
        let line = format!("cp -a {}/* {}", place.working_dir().display(), cluster.working_dir().display());
        crate::needs::success_of(&line, "its charts");
        let links = json!({"/bin/sh": "/busybox", "/bin/nc": "/busybox", "/bin/sleep": "/busybox", "/busybox": "/usr/bin/busybox"});
        let layer = json!({"programs": ["/usr/bin/busybox"], "links": links});
        make_image(
            &cluster,
            "relay.tar",
            &json!({"name": "relay", "config": {"Env": ["PATH=/bin"]}, "layers": [layer]}),
        );
        ok(&cluster, "image load relay.tar");
        cluster
    }

    #[test]
    #[ignore = "needs helm-4, busybox, python3, redis-server and user namespaces"]
    fn operator_of_the_release_is_found_by_its_rights() {
        let cluster = cluster_with_operator_chart();
        let before = all_objects(&cluster);
        let said = run(&cluster, &format!("check operator cache.yaml {FLAGS} --allow-cluster-objects"), 0);
        assert!(said.stderr.contains("operator: deployment/manager"), "{said:#?}");
        assert_eq!(rows(&result(&cluster, "cache-check-1")), ["scale passed []"]);
        cluster.wait("the volumes are gone", || all_objects(&cluster) == before);
    }

    #[test]
    #[ignore = "needs helm-4, busybox, python3, redis-server and user namespaces"]
    fn object_of_an_installed_operator_is_scaled_and_removed_from_a_borrowed_namespace() {
        let cluster = cluster_with_operator_chart();
        let (dir, kubeconfig) = (cluster.working_dir().display(), cluster.path("kubeconfig"));
        let install = "install system operator -n system --create-namespace --wait";
        crate::needs::success_of(
            &format!("cd {dir} && bin/helm --kubeconfig {} {install}", kubeconfig.display()),
            "Helm",
        );
        ok(&cluster, "create namespace team");
        let before = all_objects(&cluster);
        run(&cluster, &format!("check cache.yaml {FLAGS} -n team"), 0);
        assert_eq!(rows(&result(&cluster, "cache-check-1")), ["scale passed []"]);
        assert!(read(&cluster, "holdfast-runs/cache-check-1/scale.yaml").contains("scale cache.example.org/shop"));
        cluster.wait("the volumes are gone", || all_objects(&cluster) == before);
    }
}
