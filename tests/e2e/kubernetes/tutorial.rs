//! The commands of a tutorial on stateful sets, word for word, with the manifests of `tests/manifests`.
//!
//! The part on a node that is cut off is in `holds`.

use super::driver::{Kubectl, OLDEST, assert_has};
use crate::console::Console;
use crate::harness::{Cluster, LONG_LEASE, SMALL_WITHOUT_HOLDS, what_happened};
use crate::manifests::is_updated_one_at_a_time;
use crate::sandbox::sandboxes_with;
use crate::sets::brought;
use crate::volumes::assert_has_images;

const SET: &str = "sample-statefulset";
const FIRST: &str = "sample-statefulset-0";
const HTML: &str = "/usr/share/nginx/html";

const HEADLESS: &str = "apiVersion: v1
kind: Service
metadata: {name: sample-statefulset}
spec: {clusterIP: None, selector: {app: sample-app}, ports: [{port: 80}]}
";

fn pod(ordinal: u32) -> String {
    format!("{SET}-{ordinal}")
}

#[test]
#[ignore = "needs kubectl, root and loop devices"]
fn a_set_is_created_scaled_and_deleted_and_its_volumes_outlive_it() {
    let cluster = sandboxes_with(&["--servers=1", LONG_LEASE]);
    assert_has_images(&cluster);
    let kubectl = Kubectl::newest(&cluster);
    cluster.file("web.yaml", brought::WEB);
    pods_start_in_order_each_with_a_volume(kubectl);
    a_headless_service_names_each_pod(kubectl);
    a_file_survives_the_pod_and_its_process(kubectl);
    scaling_adds_the_lowest_and_removes_the_highest(kubectl);
    volumes_stay_until_their_claims_are_deleted(kubectl);
}

fn pods_start_in_order_each_with_a_volume(kubectl: Kubectl<'_>) {
    kubectl.shows("create -f web.yaml --save-config", &["statefulset.apps/sample-statefulset created"]);
    kubectl.wait(&format!("rollout status sts/{SET}"));
    let (events, names) = (kubectl.cluster.events(), [0, 1, 2].map(pod));
    let steps = ["PodCreated", "PodBecameAvailable"];
    let expected: Vec<_> = names.iter().flat_map(|name| steps.map(|step| (step, name.as_str()))).collect();
    assert_eq!(what_happened(&events, &steps), expected);

    kubectl.apply(HEADLESS);
    let listed = [
        "NAME READY STATUS RESTARTS AGE pod/sample-statefulset-0 1/1 Running 0",
        "service/sample-statefulset ClusterIP None",
        "statefulset.apps/sample-statefulset 3/3",
        "NAME STATUS VOLUME CAPACITY ACCESS MODES STORAGECLASS",
        "persistentvolumeclaim/www-sample-statefulset-2 Bound",
        "NAME CAPACITY ACCESS MODES RECLAIM POLICY STATUS CLAIM STORAGECLASS",
        "1Gi RWOP Delete Bound default/www-sample-statefulset-0 csi-fs-sc",
    ];
    kubectl.shows("get all,pvc,pv", &listed);
}

fn a_headless_service_names_each_pod(kubectl: Kubectl<'_>) {
    let address = kubectl.ok(&format!("get pod {} -o jsonpath={{.status.podIP}}", pod(1)));
    let lookup = format!("exec {FIRST} -- getent hosts {}.{SET}.default.svc.cluster.local", pod(1));
    kubectl.cluster.wait("the name is found", || kubectl.run(&lookup, &[]).stdout.starts_with(&format!("{address} ")));
}

/// The output of `exec -it` at a terminal.
#[track_caller]
fn typed(kubectl: Kubectl<'_>, command: &str) -> String {
    let (code, said) = Console::of(kubectl.command(&format!("exec -it {FIRST} -- {command}"), &[]), [24, 80]).said();
    assert_eq!(code, Some(0), "{command}: {said}");
    said
}

fn a_file_survives_the_pod_and_its_process(kubectl: Kubectl<'_>) {
    let cluster = kubectl.cluster;
    let sizes = typed(kubectl, "df -h");
    let size = sizes.lines().find(|line| line.ends_with(HTML)).and_then(|line| line.split_whitespace().nth(1));
    assert!(size.is_some_and(|size| size.starts_with('9') && size.ends_with('M')), "a little less than 1Gi: {sizes}");
    typed(kubectl, &format!("touch {HTML}/sample.html"));
    kubectl.ok(&format!("exec {} -- touch {HTML}/last.html", pod(2)));
    kubectl.fails(&format!("exec {} -- test -e {HTML}/sample.html", pod(1)), "exit code 1");

    let uid = cluster.uid(FIRST);
    // kubectl's own wait may take the successor for the pod, and never end (kubernetes/kubernetes#135562).
    kubectl.shows(&format!("delete pod {FIRST} --wait=false"), &["deleted"]);
    cluster.wait("the pod is made anew", || cluster.is_replaced(FIRST, &uid));
    assert_has(&typed(kubectl, &format!("ls {HTML}")), &["sample.html"]);

    // The command may end with the main process, before it can report success.
    kubectl.run(&format!("exec {FIRST} -- sh -c"), &["kill 1"]);
    kubectl.wait(&format!("wait pod/{FIRST} --for=jsonpath={{.status.containerStatuses[0].restartCount}}=1"));
    kubectl.wait(&format!("wait pod/{FIRST} --for=condition=Ready"));
    assert_has(&typed(kubectl, &format!("ls {HTML}")), &["sample.html"]);
}

fn scaling_adds_the_lowest_and_removes_the_highest(kubectl: Kubectl<'_>) {
    let from = kubectl.cluster.revision();
    assert_has(&kubectl.apply(&brought::WEB.replace("replicas: 3", "replicas: 4")), &["configured"]);
    kubectl.wait(&format!("rollout status sts/{SET}"));
    kubectl.shows(&format!("scale statefulset {SET} --replicas=2"), &["scaled"]);
    kubectl.wait(&format!("wait --for=delete pod/{}", pod(2)));
    let (events, third, fourth) = (kubectl.cluster.events_since(from), pod(2), pod(3));
    let expected = [
        ("PodCreated", fourth.as_str()),
        ("PodDeletionRequested", &fourth),
        ("PodRemoved", &fourth),
        ("PodDeletionRequested", &third),
        ("PodRemoved", &third),
    ];
    assert_eq!(what_happened(&events, &["PodCreated", "PodDeletionRequested", "PodRemoved"]), expected);
}

fn volumes_stay_until_their_claims_are_deleted(kubectl: Kubectl<'_>) {
    let cluster = kubectl.cluster;
    kubectl.ok("delete -f web.yaml");
    cluster.wait("the pods are gone", || cluster.list("pods").is_empty());
    assert_eq!(kubectl.each("pvc,pv", "status.phase"), ["Bound"; 8]);
    kubectl.ok("apply -f web.yaml");
    kubectl.wait(&format!("rollout status sts/{SET}"));
    kubectl.shows(&format!("exec {FIRST} -- ls {HTML}"), &["sample.html"]);
    kubectl.shows(&format!("exec {} -- ls {HTML}", pod(2)), &["last.html"]);

    kubectl.ok(&format!("delete statefulset {SET}"));
    kubectl.ok(&format!("delete pvc {}", [0, 1, 2, 3].map(|ordinal| format!("www-{}", pod(ordinal))).join(" ")));
    cluster.wait("the volumes follow their claims", || kubectl.ok("get pvc,pv -o name").is_empty());
    assert_eq!(cluster.stored_count(), 0);
}

#[test]
#[ignore = "needs kubectl-1.30"]
fn the_policies_of_a_set_decide_how_pods_start_and_are_updated() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    let kubectl = Kubectl::new(&cluster, OLDEST);
    the_broken_manifest_is_refused_whole(kubectl);
    parallel_pods_start_together_and_are_updated_one_at_a_time(kubectl);
    on_delete_updates_only_a_deleted_pod(kubectl);
    a_partition_updates_from_the_highest_down_to_itself(kubectl);
}

/// Returns the manifest after a user has corrected one mistake after the other.
fn corrected(mistakes: usize) -> String {
    let corrections = [("spec\n", "spec:\n"), ("naem", "name"), ("kind: statefulset", "kind: StatefulSet")];
    corrections[..mistakes].iter().fold(brought::PARALLEL.to_owned(), |text, (from, to)| text.replace(from, to))
}

fn the_broken_manifest_is_refused_whole(kubectl: Kubectl<'_>) {
    for (mistakes, error) in ["line 6", "containers[0].naem", "(statefulset)"].into_iter().enumerate() {
        kubectl.cluster.file("parallel.yaml", &corrected(mistakes));
        kubectl.fails("apply -f parallel.yaml", error);
    }
    assert_eq!(kubectl.ok("get sts,pods,controllerrevisions -o name"), "");
}

/// The tags of the images of all pods.
fn tags(kubectl: Kubectl<'_>) -> String {
    kubectl.each("pods", "spec.containers[0].image").join(" ").replace("nginx:", "")
}

fn parallel_pods_start_together_and_are_updated_one_at_a_time(kubectl: Kubectl<'_>) {
    let (cluster, set) = (kubectl.cluster, "sample-statefulset-parallel");
    let names = [2, 1, 0].map(|ordinal| format!("{set}-{ordinal}"));
    kubectl.apply(&corrected(3));
    kubectl.wait(&format!("wait sts/{set} --for=jsonpath={{.status.availableReplicas}}=3"));
    let events = cluster.events();
    let steps = what_happened(&events, &["PodCreated", "PodReported"]);
    assert!(steps[..3].iter().all(|(step, _)| *step == "PodCreated"), "{steps:?}");

    let from = cluster.revision();
    kubectl.ok(&format!("set image sts/{set} nginx-container=nginx:1.17"));
    kubectl.wait(&format!("rollout status sts/{set}"));
    is_updated_one_at_a_time(&cluster.events_since(from), &names);
    kubectl.shows(&format!("rollout history sts/{set} --revision=1"), &["nginx:1.16"]);
    kubectl.shows(&format!("rollout undo sts/{set}"), &["rolled back"]);
    kubectl.wait(&format!("rollout status sts/{set}"));
    assert_eq!(tags(kubectl), "1.16 1.16 1.16");
    kubectl.wait(&format!("delete sts {set} --cascade=foreground"));
}

fn on_delete_updates_only_a_deleted_pod(kubectl: Kubectl<'_>) {
    let (cluster, set) = (kubectl.cluster, "sample-statefulset-ondelete");
    kubectl.apply(brought::ONDELETE);
    kubectl.wait(&format!("wait sts/{set} --for=jsonpath={{.status.readyReplicas}}=3"));
    kubectl.apply(&brought::ONDELETE.replace("nginx:1.16", "nginx:1.17"));
    let second = format!("{set}-1");
    let uid = cluster.uid(&second);
    kubectl.ok(&format!("delete pod {second} --wait=false"));
    cluster.wait("the pod is made anew", || cluster.is_replaced(&second, &uid));
    assert_eq!(tags(kubectl), "1.16 1.17 1.16");

    cluster.file("options.yaml", &brought::ONDELETE.replace("OnDelete", "OnDelete\n    rollingUpdate: {partition: 1}"));
    kubectl.fails("apply -f options.yaml", "spec.updateStrategy.rollingUpdate");
    kubectl.wait(&format!("delete sts {set} --cascade=foreground"));
}

fn a_partition_updates_from_the_highest_down_to_itself(kubectl: Kubectl<'_>) {
    let (cluster, set) = (kubectl.cluster, "sample-statefulset-rollingupdate");
    kubectl.apply(brought::ROLLINGUPDATE);
    kubectl.wait(&format!("rollout status sts/{set}"));
    let newer = brought::ROLLINGUPDATE.replace("nginx:1.16", "nginx:1.17");
    for (partition, expected) in [(3, "1.16 1.16 1.16 1.17 1.17"), (1, "1.16 1.17 1.17 1.17 1.17")] {
        let from = cluster.revision();
        kubectl.apply(&newer.replace("partition: 3", &format!("partition: {partition}")));
        kubectl.wait(&format!("rollout status sts/{set}"));
        assert_eq!(tags(kubectl), expected);
        let names = [partition + 1, partition].map(|ordinal| format!("{set}-{ordinal}"));
        is_updated_one_at_a_time(&cluster.events_since(from), &names);
    }
}
