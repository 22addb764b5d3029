//! A rollout is not done while a surplus pod is left.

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
