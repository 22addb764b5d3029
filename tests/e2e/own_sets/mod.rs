//! The manifests, images and programs that people bring.

mod bare_pods;
mod charts;
mod features;
mod images;
mod inside;
mod layers;
mod long;
mod pulling;
mod pulling_nodes;
pub(crate) mod registries;
mod verbs;

use std::process::Command;
use time_limit::CommandInTime as _;

use crate::harness::Cluster;
use crate::needs::{self, PYTHON};
use crate::pod_networks::as_user_and_root;
use crate::sets::set;

#[track_caller]
fn apply(cluster: &Cluster, text: &str) -> String {
    cluster.apply(&cluster.file("manifest.yaml", text))
}

/// Deletes a pod, and waits until the next one of its name is ready.
#[track_caller]
fn replace(cluster: &Cluster, pod: &str) {
    let uid = cluster.uid(pod);
    cluster.ok(&["delete", "pod", pod]);
    cluster.wait("the next pod is ready", || cluster.is_replaced(pod, &uid));
}

/// The output of a script in the first container of a pod.
#[track_caller]
fn sh(cluster: &Cluster, pod: &str, script: &str) -> String {
    cluster.ok(&["exec", pod, "--", "sh", "-c", script]).trim_end().to_owned()
}

#[track_caller]
fn ok(cluster: &Cluster, words: &str) -> String {
    cluster.ok(&words.split(' ').collect::<Vec<_>>())
}

/// Writes an image archive of files of this machine into the cluster's working directory; `make_image.py` explains the description.
#[track_caller]
pub(crate) fn make_image(cluster: &Cluster, file: &str, description: &serde_json::Value) {
    let mut python = Command::new(PYTHON);
    python
        .args(["-c", include_str!("make_image.py"), file, &description.to_string()])
        .current_dir(cluster.working_dir());
    let ended = python.output_in_time().expect("python starts");
    assert!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
}
