//! The orphaned revisions of a set, with kubectl.

use super::driver::Kubectl;
use crate::harness::{Cluster, SMALL_WITHOUT_HOLDS};
use crate::sets::idle;

#[test]
#[ignore = "needs kubectl"]
fn an_orphaned_revision_stays_the_same_object_and_can_be_changed_adopted_and_deleted() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    let kubectl = Kubectl::newest(&cluster);
    let manifest = idle("web", 0, "").replace("100000", "a && b > c");
    kubectl.apply(&manifest);
    let identities = || ["metadata.uid", "revision", "data"].map(|field| kubectl.each("controllerrevisions", field));
    let before = identities();
    let watch = kubectl.follow("get controllerrevisions --watch --output-watch-events --no-headers");
    watch.next_line("ADDED");

    kubectl.ok("delete sts web --cascade=orphan");
    assert!(watch.next_line("").starts_with("MODIFIED"));
    assert_eq!(identities(), before);
    kubectl.ok("annotate controllerrevisions --all kubernetes.io/change-cause=first");
    assert_eq!(identities(), before);

    kubectl.apply(&manifest.replace("busybox", "pause"));
    kubectl.shows("rollout history sts/web", &["1 first 2 <none>"]);
    kubectl.ok("rollout undo sts/web");
    kubectl.shows("rollout history sts/web", &["2 <none> 3 first"]);
    kubectl.shows("rollout undo sts/web --to-revision=3", &["skipped rollback"]);

    kubectl.ok("delete sts web --cascade=orphan");
    kubectl.ok("delete controllerrevisions -l app=web");
    assert_eq!(kubectl.ok("get controllerrevisions -o name"), "");
}
