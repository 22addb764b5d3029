//! The profiles of a cluster. The cases of `tests/conformance/nodes` compare the profile `kubernetes` with real kubelets.

use std::process::Command;

use time_limit::CommandInTime as _;

use crate::harness::{Cluster, SMALL, Said};
use crate::needs;

const SUITE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/conformance/nodes");
const KUBERNETES: [&str; 3] = [SMALL[0], SMALL[1], "--profile=kubernetes"];

/// A set with a claim at `/data`. Its shell has no handler for SIGTERM.
fn set_with(security: &str) -> String {
    format!(
        "{{apiVersion: apps/v1, kind: StatefulSet, metadata: {{name: db}}, spec: {{selector: {{matchLabels: {{app: db}}}},
          template: {{metadata: {{labels: {{app: db}}}}, spec: {{terminationGracePeriodSeconds: 2, securityContext: {{{security}}},
            containers: [{{name: main, image: busybox, command: [sh, -c, 'sleep 100000; echo ended'],
                          volumeMounts: [{{name: data, mountPath: /data}}]}}]}}}},
          volumeClaimTemplates: [{{metadata: {{name: data}}, spec: {{accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 16Mi}}}}}}}}]}}}}"
    )
}

fn warns_of_group(cluster: &Cluster, security: &str) -> bool {
    cluster.file("db.yaml", &set_with(security));
    let said = cluster.run(&["apply", "--dry-run=server", "-f", "db.yaml"]);
    assert_eq!(said.code, Some(0), "{said:#?}");
    said.stderr.contains("fsGroup makes all files of a claim group-writable")
}

#[test]
fn the_quick_profile_warns_of_a_group_that_kubernetes_would_apply_at_each_mount() {
    let cluster = Cluster::up_with(&SMALL);
    assert!(warns_of_group(&cluster, "fsGroup: 999"));
    assert!(warns_of_group(&cluster, "fsGroup: 999, fsGroupChangePolicy: Always"));
    assert!(!warns_of_group(&cluster, "fsGroup: 999, fsGroupChangePolicy: OnRootMismatch"));
    assert!(!warns_of_group(&cluster, ""));
}

#[test]
fn a_cluster_keeps_its_profile_until_another_is_named() {
    let cluster = Cluster::up_with(&KUBERNETES);
    let up = |flags: &[&str]| {
        cluster.ok(&["down"]);
        cluster.ok(&[&["up", "--detach", "--data-dir", &cluster.data_dir()], flags].concat())
    };
    assert!(!warns_of_group(&cluster, "fsGroup: 999"));
    up(&[]);
    assert_eq!(cluster.description()["profile"], "kubernetes");
    assert!(!warns_of_group(&cluster, "fsGroup: 999"));
    up(&["--profile=quick"]);
    cluster.wait("the rules have changed", || warns_of_group(&cluster, "fsGroup: 999"));
}

#[test]
fn no_rollout_is_done_on_a_silent_node() {
    let cluster = Cluster::up_with(&KUBERNETES);
    let set = crate::sets::idle("web", 1, "");
    let deployment =
        "{apiVersion: apps/v1, kind: Deployment, metadata: {name: front}, spec: {selector: {matchLabels: {app: front}},
        template: {metadata: {labels: {app: front}}, spec: {containers: [{name: main, image: pause}]}}}}";
    cluster.file("both.yaml", &format!("{set}---\n{deployment}"));
    cluster.ok(&["apply", "--wait", "-f", "both.yaml"]);
    cluster.ok(&["fault", "partition", "n1"]);
    cluster.wait("the node is silent", || cluster.ok(&["events", "--type=NodeSilent"]).contains("node/n1"));
    assert_eq!(cluster.status()["nodesReady"].as_u64().unwrap_or(0), 0);
    assert_eq!(cluster.status()["podsReady"].as_u64().unwrap_or(0), 0);
    for target in ["statefulset/web", "deployment/front"] {
        let said = cluster.run(&["rollout", "status", target, "--timeout=200ms"]);
        assert!(matches!(said.code, Some(1 | 3)), "{said:#?}");
    }
}

#[test]
fn a_new_volume_gets_lost_and_found_only_with_the_flag() {
    for (flag, is_there) in [("--lost-and-found", true), ("--lost-and-found=false", false)] {
        let cluster = Cluster::up_with(&[&KUBERNETES[..], &[flag]].concat());
        cluster.apply(&cluster.file("db.yaml", &set_with("")));
        cluster.wait_ready(&["db-0"]);
        assert_eq!(cluster.volume_of("data-db-0").unwrap().join("lost+found").is_dir(), is_there);
    }
}

#[test]
#[ignore = "needs user namespaces"]
fn an_event_names_an_ignored_signal_in_every_profile() {
    for (flags, effect) in
        [(&SMALL[..], "and was killed at once; Kubernetes waits 2s"), (&KUBERNETES, "so each stop takes 2s")]
    {
        let cluster = Cluster::up_with(flags);
        cluster.apply(&cluster.file("db.yaml", &set_with("")));
        cluster.wait_ready(&["db-0"]);
        cluster.ok(&["delete", "pod", "db-0", "--wait"]);
        let events = cluster.ok(&["events", "--for", "pod/db-0"]);
        assert!(events.contains(&format!("pod db-0 ignored SIGTERM, {effect}")), "{events}");
    }
}

/// Runs the cases that `selection` chooses, in a cluster of their own.
fn assert_pods_notice_the_same(selection: &[&str]) {
    needs::root();
    ["python3", "kubectl", "umoci", "busybox"].into_iter().for_each(needs::program);
    let place = Cluster::prepared(&[]);
    let mut command = Command::new("./with-holdfast");
    command.args(["python3", "-B", "run.py", "check", "--known=known.txt"]).args(selection).current_dir(SUITE);
    command.env("HOLDFAST", env!("CARGO_BIN_EXE_holdfast")).env("TMPDIR", place.working_dir());
    let said = Said::from(command.output_in_time().expect("the script starts"));
    assert_eq!(said.code, Some(0), "{}\n{}", said.stdout, said.stderr);
}

#[test]
#[ignore = "needs root, kubectl, umoci and busybox-static"]
fn pods_notice_the_same_as_in_kubernetes_except_for_the_known_differences() {
    assert_pods_notice_the_same(&["--quick"]);
}

#[test]
fn the_page_of_profiles_names_the_known_cases_and_no_others() {
    let known = include_str!("../conformance/nodes/known.txt").lines().filter(|line| !line.starts_with('#'));
    let known: std::collections::BTreeSet<&str> = known.filter_map(|line| line.split_whitespace().next()).collect();
    let (_, table) = include_str!("../../docs/reference/profiles.md").split_once("## Remaining differences").unwrap();
    let rows = table.lines().take_while(|line| !line.starts_with("## ")).filter_map(|row| row.strip_suffix('|'));
    let named = rows.filter_map(|row| row.rsplit('|').next()).flat_map(|cell| cell.split('`').skip(1).step_by(2));
    assert_eq!(named.collect::<std::collections::BTreeSet<_>>(), known);
}

mod long {
    #[test]
    #[ignore = "needs root, kubectl, umoci, busybox-static and /dev/fuse"]
    fn the_slow_cases_agree_with_kubernetes_too() {
        super::assert_pods_notice_the_same(&[]);
    }
}
