//! One writer for a volume, with the kinds whose pods have no lasting names; and how two writers are shown after a forced exit.

use serde_json::{Value, json};

use crate::harness::{Cluster, SHORT_LEASE};
use crate::other_kinds::{ok, run, shows};

/// The claim `data` with this mode, and the Deployment `db`, whose pod appends its name to the file `log` there.
pub(crate) fn database(mode: &str, strategy: &str) -> String {
    format!(
        "apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{name: data}}
spec: {{accessModes: [{mode}], resources: {{requests: {{storage: 1Mi}}}}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{name: db}}
spec:
  strategy: {{type: {strategy}}}
  selector: {{matchLabels: {{app: db}}}}
  template:
    metadata: {{labels: {{app: db}}}}
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [{{name: data, persistentVolumeClaim: {{claimName: data}}}}]
      containers:
      - name: main
        image: busybox
        env: [{{name: ME, valueFrom: {{fieldRef: {{fieldPath: metadata.name}}}}}}]
        command: [sh, -c, 'while :; do echo $ME >> $HOLDFAST_MOUNT_DATA/log; sleep 0.1; done']
        volumeMounts: [{{name: data, mountPath: /data}}]
"
    )
}

pub(crate) fn pod_names(cluster: &Cluster) -> Vec<String> {
    let name = |pod: Value| pod["metadata"]["name"].as_str().expect("a pod has a name").to_owned();
    cluster.list("pods").into_iter().map(name).collect()
}

/// A cluster of two nodes in which the pod of a [`database`] with `Recreate` writes, and the name of that pod.
pub(crate) fn writing(mode: &str) -> (Cluster, String) {
    let cluster = Cluster::up_with(&[&SHORT_LEASE[..], &["--servers=1", "--nodes=2"]].concat());
    cluster.apply(&cluster.file("db.yaml", &database(mode, "Recreate")));
    ok(&cluster, "rollout status deploy/db");
    let pod = pod_names(&cluster).remove(0);
    cluster.wait_written("data", &pod);
    (cluster, pod)
}

/// Waits until a pod other than `former` writes, and returns its name.
pub(crate) fn successor(cluster: &Cluster, former: &str) -> String {
    let other = || cluster.written("data").into_iter().find(|name| name != former);
    cluster.wait("another pod writes", || other().is_some());
    other().expect("it has written")
}

#[test]
fn a_pod_that_is_deleted_just_before_its_hold_stays_the_only_writer() {
    let (cluster, pod) = writing("ReadWriteMany");
    ok(&cluster, &format!("fault partition {}", cluster.node_of(&pod)));
    ok(&cluster, &format!("delete pod {pod}"));
    ok(&cluster, &format!("wait --for=condition=Held pod/{pod}"));
    assert_eq!(pod_names(&cluster), [pod.as_str()]);

    ok(&cluster, "fault heal");
    let next = successor(&cluster, &pod);
    let mut writers = cluster.written("data");
    writers.dedup();
    assert_eq!(writers, [pod, next]);
}

#[test]
fn a_held_pod_keeps_its_place_with_other_labels_and_without_its_replica_set() {
    let (cluster, pod) = writing("ReadWriteMany");
    let node = cluster.node_of(&pod);
    ok(&cluster, &format!("fault partition {node}"));
    ok(&cluster, &format!("wait --for=condition=Held pod/{pod}"));
    ok(&cluster, &format!("label pod {pod} app=aside --overwrite"));
    let set = ok(&cluster, "get rs -o name");
    ok(&cluster, &format!("label {} app=aside --overwrite", set.trim()));
    assert_eq!(pod_names(&cluster), [pod.as_str()]);
    ok(&cluster, &format!("delete {}", set.trim()));
    assert_eq!(pod_names(&cluster), [pod.as_str()]);
    shows(&cluster, "why deploy/db", &format!("pod {pod} is held"));

    ok(&cluster, &format!("fault restart {node} --new-boot"));
    ok(&cluster, "fault heal");
    successor(&cluster, &pod);
}

#[test]
fn a_rolling_update_that_gives_a_claim_for_one_node_two_writers_gets_a_warning() {
    let cluster = Cluster::up_with(&crate::harness::SMALL);
    let warning = "an old and a new pod write to the ReadWriteOnce claim data";
    for (strategy, warns) in [("Recreate", false), ("RollingUpdate", true)] {
        cluster.file("db.yaml", &database("ReadWriteOnce", strategy));
        let said = run(&cluster, "apply -f db.yaml");
        assert!(said.code == Some(0) && said.stderr.contains(warning) == warns, "{said:#?}");
    }
    let said = run(&cluster, "rollout restart deploy/db");
    assert!(said.code == Some(0) && said.stderr.contains(warning), "{said:#?}");
}

#[test]
fn the_successor_of_a_force_deleted_pod_shows_it_under_another_name() {
    let (cluster, pod) = writing("ReadWriteOnce");
    let node = cluster.node_of(&pod);
    ok(&cluster, &format!("fault partition {node}"));
    ok(&cluster, &format!("wait --for=condition=Held pod/{pod}"));
    ok(&cluster, &format!("delete pod {pod} --force"));
    let next = successor(&cluster, &pod);

    let former = || cluster.field("pod", &next, "/status/formerPods/0/name");
    assert_eq!(former(), Some(json!(pod)));
    shows(&cluster, &format!("why pod/{next}"), &format!("pod {pod}, may still run on node {node}"));
    shows(&cluster, "why deploy/db", "both copies may write to volume");
    assert_eq!(run(&cluster, "status --check --fail-on-two-copies").code, Some(6));

    ok(&cluster, "fault heal");
    cluster.wait("the former copy has ended", || former().is_none());
    assert_eq!(run(&cluster, "status --check --fail-on-two-copies").code, Some(0));
}
