//! A wait for applied objects ends only when they are done.

use crate::harness::{Cluster, SMALL_WITHOUT_HOLDS};

/// A workload whose pods stay after their deletion, because they have a finalizer.
fn manifest(kind: &str, spec: &str, pod: &str) -> String {
    format!(
        "apiVersion: apps/v1
kind: {kind}
metadata: {{name: web}}
spec:
  {spec}
  selector: {{matchLabels: {{app: {kind}}}}}
  template:
    metadata: {{labels: {{app: {kind}}}, finalizers: [example.com/keep]}}
    spec:
      {pod}
      containers: [{{name: main, image: pause}}]
"
    )
}

#[test]
fn up_waits_for_a_daemon_set() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    cluster.file("daemons.yaml", &manifest("DaemonSet", "minReadySeconds: 2", ""));
    cluster.ok(&["up", "--data-dir", &cluster.data_dir(), "-f", "daemons.yaml"]);
    assert_eq!(cluster.field("daemonset", "web", "/status/numberAvailable"), Some(1.into()));
}

#[test]
fn a_wait_ends_for_a_rollout_that_only_a_user_continues() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    for (kind, spec) in [("DaemonSet", "updateStrategy: {type: OnDelete}"), ("Deployment", "paused: true")] {
        for pod in ["", "terminationGracePeriodSeconds: 1"] {
            cluster.file("one.yaml", &manifest(kind, spec, pod));
            cluster.ok(&["apply", "--wait", "-f", "one.yaml"]);
        }
    }
    assert_eq!(cluster.list("pods").len(), 1);
}

#[test]
fn a_rollout_waits_for_its_surplus_pods() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    for (kind, before, after, pod) in [
        ("StatefulSet", "replicas: 1", "replicas: 0", ""),
        ("Deployment", "replicas: 1", "replicas: 0", ""),
        ("DaemonSet", "", "", "nodeSelector: {disk: none}"),
    ] {
        let target = format!("{}/web", kind.to_lowercase());
        cluster.file("before.yaml", &manifest(kind, before, ""));
        cluster.ok(&["apply", "--wait", "-f", "before.yaml"]);
        let name = cluster.list("pods")[0]["metadata"]["name"].as_str().expect("a pod has a name").to_owned();

        cluster.file("after.yaml", &manifest(kind, after, pod));
        let said = cluster.run(&["apply", "--wait", "--timeout=200ms", "-f", "after.yaml"]);
        assert_eq!(said.code, Some(1), "{said:#?}");
        let said = cluster.run(&["rollout", "status", &target, "--timeout=200ms"]);
        assert!(said.code == Some(1) && said.stdout.contains(&format!("until pod {name} is gone")), "{said:#?}");

        cluster.ok(&["patch", "pod", &name, "-p", r#"{"metadata":{"finalizers":null}}"#]);
        cluster.ok(&["rollout", "status", &target, "--timeout=60s"]);
        assert!(cluster.list("pods").is_empty());
    }
}

#[test]
fn a_wait_has_the_result_of_jobs_and_bare_pods() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    let pod = |script: &str, more: &str| {
        format!(
            "{{restartPolicy: Never, containers: [{{name: main, image: busybox, command: [sh, -c, '{script}'], {more}}}]}}"
        )
    };
    let job = |name: &str, script: &str, spec: &str| {
        let spec = format!("{{backoffLimit: 0, {spec} template: {{spec: {}}}}}", pod(script, ""));
        format!("{{apiVersion: batch/v1, kind: Job, metadata: {{name: {name}}}, spec: {spec}}}")
    };
    let bare = |name: &str, script: &str, more: &str| {
        format!("{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}}, spec: {}}}", pod(script, more))
    };
    let unready = "readinessProbe: {exec: {command: ['false']}}";
    for (manifest, timeout, code, words) in [
        (job("good", "exit 0", ""), "60s", 0, ""),
        (job("bad", "exit 1", ""), "60s", 1, "job/bad has failed"),
        (job("long", "exec sleep 1000", ""), "200ms", 1, "job/long is not done after"),
        (job("brief", "exit 0", "ttlSecondsAfterFinished: 0,"), "60s", 0, ""),
        (job("gone", "exit 1", "ttlSecondsAfterFinished: 0,"), "60s", 1, "job/gone has failed"),
        (job("later", "exit 1", "suspend: true,"), "60s", 0, "job/later is suspended"),
        (bare("once", "exit 0", unready), "60s", 0, ""),
        (bare("broken", "exit 1", unready), "60s", 1, "pod/broken has failed"),
        (bare("late", "sleep 3; exit 1", ""), "60s", 1, "pod/late has failed"),
        (bare("server", "exec sleep 1000", &unready.replace("false", "true")), "10m", 0, ""),
        (job("slow", "exec sleep 1000", "") + "\n---\n" + &job("next", "exit 1", ""), "10m", 1, "job/next has failed"),
    ] {
        cluster.file("one.yaml", &manifest);
        let said = cluster.run(&["apply", "--wait", "--timeout", timeout, "-f", "one.yaml"]);
        assert!(said.code == Some(code) && said.stderr.contains(words), "{manifest}: {said:#?}");
    }

    cluster.file("one.yaml", &bare("client", "exec sleep 1000", ""));
    cluster.ok(&["apply", "-f", "one.yaml"]);
    cluster.ok(&["wait", "pod/client", "--for=condition=Ready", "--timeout=60s"]);
    let said = cluster.run(&["apply", "--wait", "--timeout", "200ms", "-f", "one.yaml"]);
    assert!(said.code == Some(0) && said.stderr.contains("pod/client still runs after"), "{said:#?}");

    let script = "[ -e $HOLDFAST_MOUNT_MARK/again ] && exec sleep 1000; touch $HOLDFAST_MOUNT_MARK/again; exit 1";
    let retrying = bare("retrying", script, "volumeMounts: [{name: mark, mountPath: /mark}]");
    cluster.file("one.yaml", &retrying.replace("Never,", "OnFailure, volumes: [{name: mark, emptyDir: {}}],"));
    cluster.ok(&["apply", "-f", "one.yaml"]);
    cluster.ok(&[
        "wait",
        "pod/retrying",
        "--for=jsonpath={.status.containerStatuses[0].restartCount}=1",
        "--timeout=60s",
    ]);
    cluster.ok(&["wait", "pod/retrying", "--for=condition=Ready", "--timeout=60s"]);
    let said = cluster.run(&["apply", "--wait", "--timeout", "200ms", "-f", "one.yaml"]);
    assert!(said.code == Some(1) && said.stderr.contains("pod/retrying is not done after"), "{said:#?}");

    cluster.file("one.yaml", &job("worse", "exit 1", ""));
    let said = cluster.run(&["up", "--data-dir", &cluster.data_dir(), "-f", "one.yaml"]);
    assert!(said.code == Some(1) && said.stderr.contains("job/worse has failed"), "{said:#?}");
    let said = cluster.run(&["down", "--data-dir", &cluster.data_dir()]);
    assert!(said.stderr.contains("will not start again: client, retrying, server\n"), "{said:#?}");
}
