//! The fields of pods that published charts rely on.

use super::*;
use crate::harness::{SMALL, SMALL_WITHOUT_HOLDS};

#[test]
fn pods_spread_over_the_zones_of_up_and_a_fault_cuts_one_zone_off() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=3", "--zones=east,west"]);
    let spread = |key: &str| {
        format!(
            "      topologySpreadConstraints:
      - {{maxSkew: 1, topologyKey: {key}, whenUnsatisfiable: DoNotSchedule, labelSelector: {{matchLabels: {{app: db}}}}}}
      containers: [{{name: a, image: holdfast/pause}}]"
        )
    };
    let warnings = |text: &str| cluster.run(&["apply", "-f", cluster.file("set.yaml", text).to_str().unwrap()]).stderr;
    assert!(warnings(&set("other", 1, &spread("rack"))).contains("no node has the label rack"));
    assert_eq!(warnings(&set("db", 4, &spread("topology.kubernetes.io/zone"))), "");
    let pods = ["db-0", "db-1", "db-2", "db-3"];
    cluster.wait_ready(&["other-0"]);
    cluster.wait_ready(&pods);
    let is_west = pods.map(|pod| cluster.node_of(pod) == "n2");
    assert_eq!(is_west.iter().filter(|is| **is).count(), 2);

    ok(&cluster, "fault split zone/east");
    cluster.wait("the pods in the east are held", || pods.map(|pod| cluster.is_ready(pod)) == is_west);
    assert!(cluster.refused(&["fault", "kill", "zone/north"]).contains("zone/north"));
}

#[test]
fn a_pod_fails_at_its_deadline_and_its_ephemeral_volume_goes_with_it() {
    let cluster = Cluster::up_with(&SMALL);
    apply(
        &cluster,
        "{apiVersion: v1, kind: Pod, metadata: {name: one}, spec: {activeDeadlineSeconds: 2, terminationGracePeriodSeconds: 1,
          containers: [{name: a, image: holdfast/pause, volumeMounts: [{name: scratch, mountPath: /scratch}]}],
          volumes: [{name: scratch, ephemeral: {volumeClaimTemplate: {metadata: {labels: {for: one}},
            spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}}}]}}",
    );
    cluster.wait("the pod fails", || cluster.field("pod", "one", "/status/phase") == Some("Failed".into()));
    assert_eq!(cluster.field("pod", "one", "/status/reason"), Some("DeadlineExceeded".into()));
    assert_eq!(cluster.field("pvc", "one-scratch", "/metadata/labels/for"), Some("one".into()));
    ok(&cluster, "delete pod one");
    cluster.wait("its storage is gone", || cluster.list("pvc").is_empty() && cluster.list("pv").is_empty());

    let of_set = set("db", 1, "      activeDeadlineSeconds: 2\n      containers: [{name: a, image: holdfast/pause}]");
    let said = cluster.refused(&["apply", "-f", cluster.file("set.yaml", &of_set).to_str().unwrap()]);
    assert!(said.contains("activeDeadlineSeconds"), "{said}");
}

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn safe_sysctls_hold_for_their_pod_alone() {
    let with = |name: &str, sysctls: &str| {
        set(
            name,
            1,
            &format!(
                "      securityContext: {{sysctls: [{sysctls}]}}\n      containers: [{{name: a, image: holdfast/pause}}]"
            ),
        )
    };
    let read = "cat /proc/sys/net/ipv4/tcp_keepalive_time /proc/sys/kernel/shm_rmid_forced";
    as_user_and_root(&SMALL_WITHOUT_HOLDS, |cluster| {
        let sysctls = "{name: net.ipv4.tcp_keepalive_time, value: '45'}, {name: kernel.shm_rmid_forced, value: '1'}, \
                       {name: net/ipv4/ping_group_range, value: 0 2147483647}";
        apply(cluster, &format!("{}\n---\n{}", with("tuned", sysctls), with("plain", "")));
        cluster.wait_ready(&["tuned-0", "plain-0"]);
        assert_eq!(sh(cluster, "tuned-0", read), "45\n1");
        assert!(sh(cluster, "plain-0", read).lines().zip(["45", "1"]).all(|(found, tuned)| found != tuned));

        let unsafe_one = cluster.file("set.yaml", &with("bold", "{name: vm.swappiness, value: '1'}"));
        assert!(cluster.refused(&["apply", "-f", unsafe_one.to_str().unwrap()]).contains("sysctls[0].name"));
    });
}
