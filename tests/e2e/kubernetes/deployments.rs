//! The rollouts of a deployment, with kubectl.

use super::driver::Kubectl;
use crate::harness::{Cluster, SMALL_WITHOUT_HOLDS, what_happened};

const STEPS: [&str; 3] = ["OwnedPodCreated", "PodBecameAvailable", "PodRemoved"];

/// Runs a command and waits for the rollout that it causes. Returns the steps of the pods.
#[track_caller]
fn roll(kubectl: Kubectl<'_>, line: &str) -> Vec<String> {
    let cluster = kubectl.cluster;
    let from = cluster.revision();
    kubectl.ok(line);
    kubectl.wait("rollout status deploy/web");
    cluster.wait("the old pods are gone", || cluster.list("pods").len() == 2);
    let events = cluster.events_since(from);
    let steps = what_happened(&events, &[&STEPS[..], &["PodDeletionRequested"]].concat());
    steps.into_iter().map(|(step, _)| step.to_owned()).collect()
}

fn images(kubectl: Kubectl<'_>) -> Vec<String> {
    kubectl.each("pods", "spec.containers[0].image")
}

#[test]
#[ignore = "needs kubectl"]
fn a_deployment_is_updated_rolled_back_restarted_and_recreated() {
    let [created, available, removed] = STEPS;
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    let kubectl = Kubectl::newest(&cluster);
    roll(kubectl, "create deployment web --image=pause:1 --replicas=2");
    kubectl.ok("annotate deploy web kubernetes.io/change-cause=first");
    kubectl.shows("get all", &["deployment.apps/web 2/2 2 2", "replicaset.apps/web-"]);

    // With two replicas, the defaults allow one more pod and none fewer.
    let mut steps = roll(kubectl, "set image deploy/web pause=pause:2");
    steps.retain(|step| step == available || step == "PodDeletionRequested");
    assert_eq!(steps, [available, "PodDeletionRequested", available, "PodDeletionRequested"]);
    assert_eq!(images(kubectl), ["pause:2"; 2]);
    kubectl.ok("annotate deploy web kubernetes.io/change-cause=second --overwrite");
    kubectl.shows("rollout history deploy/web", &["1 first 2 second"]);
    kubectl.shows("rollout history deploy/web --revision=1", &["Image: pause:1"]);

    roll(kubectl, "rollout undo deploy/web");
    assert_eq!(images(kubectl), ["pause:1"; 2]);
    kubectl.shows("rollout history deploy/web", &["2 second 3 first"]);
    assert_eq!(kubectl.each("rs", "metadata.name").len(), 2, "the first replica set is used again");

    let before = kubectl.each("pods", "metadata.name");
    roll(kubectl, "rollout restart deploy/web");
    assert!(kubectl.each("pods", "metadata.name").iter().all(|name| !before.contains(name)));

    kubectl.ok(r#"patch deploy web -p {"spec":{"strategy":{"$retainKeys":["type"],"type":"Recreate"}}}"#);
    let mut steps = roll(kubectl, "set image deploy/web pause=pause:3");
    steps.retain(|step| step == created || step == removed);
    assert_eq!(steps, [removed, removed, created, created]);

    kubectl.ok("scale deploy web --replicas=1");
    kubectl.wait("rollout status deploy/web");
    kubectl.shows("describe deploy web", &["1 desired | 1 updated | 1 total", "StrategyType: Recreate"]);
    kubectl.ok("delete deploy web");
    cluster.wait("its replica sets and pods are gone", || kubectl.ok("get rs,pods -o name").is_empty());
}
