//! Volumes of CSI drivers. A strict mock driver and mock sidecars run as pods; `backend.py` describes their storage and their faults.

mod disk;
mod exits;
mod long;
mod mock;
mod refusals;
mod unmounts;
mod walk;

use crate::harness::{Cluster, PATIENCE, eventually};
use crate::other_kinds::{ok, run};
use crate::sets::set;

const DRIVER: &str = "mock.csi.example.com";
const CLASS: &str = include_str!("class.yaml");

const WRITER: &str = "      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: busybox
        command: [sh, -c, 'echo $POD_UID >> /data/log; exec sleep 100000']
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {storageClassName: csi-fs-sc, accessModes: [ReadWriteOncePod], resources: {requests: {storage: 16Mi}}}
";

/// A set of one pod, which appends its uid to a file in its volume.
struct Writer<'a> {
    cluster: &'a Cluster,
    pod: String,
    /// The pods that have written so far.
    uids: Vec<String>,
}

impl<'a> Writer<'a> {
    #[track_caller]
    fn create(cluster: &'a Cluster, name: &str) -> Self {
        apply(cluster, &set(name, 1, WRITER));
        Self { cluster, pod: format!("{name}-0"), uids: Vec::new() }
    }

    /// Waits until a new pod is ready, and has the data of all earlier ones.
    #[track_caller]
    fn wait_for_next(&mut self) {
        let Self { cluster, pod, uids } = self;
        let former = uids.last().cloned().unwrap_or_default();
        cluster.wait(&format!("a new {pod} is ready"), || cluster.is_replaced(pod, &former));
        uids.push(cluster.uid(pod));
        wait_shown(cluster, &format!("exec {pod} -- uniq /data/log"), &uids.join(" "));
    }
}

#[track_caller]
fn apply(cluster: &Cluster, manifest: &str) {
    cluster.apply(&cluster.file("applied.yaml", manifest));
}

/// Replaces the built-in class `csi-fs-sc` by one of the mock driver, with more fields.
#[track_caller]
fn replace_class(cluster: &Cluster, more: &str) {
    ok(cluster, "delete storageclass csi-fs-sc");
    apply(cluster, &format!("{CLASS}{more}"));
}

/// A claim with more fields in its spec.
fn claim(name: &str, more: &str) -> String {
    format!(
        "apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{name: {name}}}
spec: {{accessModes: [ReadWriteOncePod], resources: {{requests: {{storage: 16Mi}}}}, {more}}}
"
    )
}

/// The pod `guest`, with a volume from this source.
fn guest(source: &str) -> String {
    format!(
        "apiVersion: v1
kind: Pod
metadata: {{name: guest}}
spec:
  containers: [{{name: main, image: busybox, command: [sleep, '100000'], volumeMounts: [{{name: data, mountPath: /data}}]}}]
  volumes: [{{name: data, {source}}}]
"
    )
}

#[track_caller]
fn request_size(cluster: &Cluster, claim: &str, size: &str) {
    let patch = serde_json::json!({"spec": {"resources": {"requests": {"storage": size}}}});
    cluster.ok(&["patch", "pvc", claim, "-p", &patch.to_string()]);
}

#[track_caller]
fn wait_for_size(cluster: &Cluster, claim: &str, size: &str) {
    cluster.wait(&format!("{claim} has {size}"), || {
        let status = cluster.field("pvc", claim, "/status").unwrap_or_default();
        status["capacity"]["storage"] == size && status["conditions"][0].is_null()
    });
}

/// Waits until the output of a command has this part. Any white space counts as one blank.
#[track_caller]
fn wait_shown(cluster: &Cluster, line: &str, part: &str) {
    let is_shown = || run(cluster, line).stdout.split_whitespace().collect::<Vec<_>>().join(" ").contains(part);
    assert!(eventually(PATIENCE, is_shown), "{line}: {part:?} is not in {:#?}", run(cluster, line));
}
