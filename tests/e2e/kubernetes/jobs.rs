//! Jobs, cron jobs and daemon sets, with kubectl.

use super::driver::Kubectl;
use crate::harness::{Cluster, LONG_LEASE, SHORT_LEASE, SMALL};

/// Two pods that append to one file in turn.
const SHARDS: &str = include_str!("manifests/shards.yaml");
const DAEMONS: &str = include_str!("manifests/daemons.yaml");

#[test]
#[ignore = "needs kubectl"]
fn finished_pods_release_their_volume_keep_their_logs_and_are_not_held() {
    let cluster = Cluster::up_with(&[&SHORT_LEASE[..], &SMALL].concat());
    let kubectl = Kubectl::newest(&cluster);
    kubectl.apply(SHARDS);
    kubectl.wait("wait --for=condition=Complete job/shards");
    kubectl.shows("get jobs", &["shards Complete 2/2"]);
    kubectl.shows("describe job shards", &["0 Active (0 Ready) / 2 Succeeded / 0 Failed", "Completed Indexes: 0,1"]);
    cluster.wait("the volume is released", || kubectl.ok("get volumeattachments -o name").is_empty());
    let last = "logs -l job-name=shards,batch.kubernetes.io/job-completion-index=1";
    cluster.wait("the last pod has its log", || kubectl.run(last, &[]).stdout == "0\n1\n");
    cluster.wait("all pods have their logs", || {
        let said = cluster.run(&["logs", "job/shards", "--all-pods"]);
        said.code == Some(0) && said.stdout == "0\n0\n1\n"
    });
    kubectl.shows("get pods -o wide", &["Completed", "n1"]);

    cluster.ok(&["fault", "kill", "n1"]);
    cluster.ok(&["fault", "restart", "n1"]);
    cluster.wait("the next agent has the log", || kubectl.run(last, &[]).stdout == "0\n1\n");
    assert!(cluster.ok(&["describe", "job", "shards"]).contains("2 succeeded"));
    assert!(cluster.ok(&["why", "job/shards"]).contains("is complete"));

    cluster.ok(&["fault", "partition", "n1"]);
    cluster.wait("the node is unreachable", || kubectl.ok("get nodes").contains("NotReady"));
    assert!(!kubectl.ok("get pods").contains("Held"));
    kubectl.ok("delete job shards --cascade=foreground");
    assert_eq!(kubectl.ok("get pods -o name"), "");
}

#[test]
#[ignore = "needs kubectl"]
fn a_job_fails_and_the_stand_in_of_a_cron_job_completes() {
    let cluster = Cluster::up_with(&[&SMALL[..], &["--stand-in"]].concat());
    let kubectl = Kubectl::newest(&cluster);
    kubectl.ok("create job broken --image=busybox -- false");
    kubectl.ok(r#"patch job broken -p {"spec":{"backoffLimit":0}}"#);
    kubectl.wait("wait --for=condition=Failed job/broken");
    kubectl.shows("get events --field-selector involvedObject.kind=Job", &["BackoffLimitExceeded"]);

    kubectl.ok("create cronjob backup --image=example.com/backup:1 --schedule=@yearly");
    kubectl.ok("create job now --from=cronjob/backup");
    kubectl.wait("wait --for=condition=Complete job/now");
    kubectl.shows("get cronjobs", &["backup @yearly <none> False 0 <none>"]);
    kubectl.shows("describe cronjob backup", &["Concurrency Policy: Allow"]);
    kubectl.ok("delete cronjob backup");
    cluster.wait("its job is gone", || kubectl.each("jobs", "metadata.name") == ["broken"]);
}

#[test]
#[ignore = "needs kubectl"]
fn a_daemon_set_is_rolled_out_and_outlasts_a_drain() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=2", LONG_LEASE]);
    let kubectl = Kubectl::newest(&cluster);
    kubectl.apply(DAEMONS);
    kubectl.wait("rollout status ds/logs");
    kubectl.shows("get ds", &["logs 2 2 2 2 2"]);
    kubectl.ok("drain n1 --ignore-daemonsets");
    cluster.ok(&["drain", "n2"]);
    kubectl.ok("set image ds/logs main=pause:2");
    kubectl.wait("rollout status ds/logs");
    assert_eq!(kubectl.each("pods", "spec.containers[0].image"), ["pause:2"; 2]);
    cluster.ok(&["rollout", "restart", "ds/logs"]);
    assert!(cluster.ok(&["rollout", "status", "ds/logs", "--timeout=60s"]).contains("successfully rolled out"));
    kubectl.shows("describe ds logs", &["2 Running / 0 Waiting"]);
    assert!(cluster.ok(&["describe", "ds", "logs"]).contains("2 desired"));
}
