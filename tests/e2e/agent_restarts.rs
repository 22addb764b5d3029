//! Agents that are killed and start again while their pods are watched and replaced: each goes on where the last one was.

use crate::harness::{Cluster, SMALL};
use crate::nodes::{goes_on, life};
use crate::procs;
use crate::sets::{set, writers};

/// The startup probe and the hook succeed only once. The liveness probe never does, and begins much later.
const WATCHED: &str = "      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: busybox
        command: [sh, -c, 'cd $HOLDFAST_MOUNT_SCRATCH; until [ -e hooked ]; do sleep 0.05; done; touch started; exec sleep 1000']
        lifecycle: {postStart: {exec: {command: [sh, -c, 'mkdir $HOLDFAST_MOUNT_SCRATCH/hooked']}}}
        startupProbe: {exec: {command: [sh, -c, 'rm $HOLDFAST_MOUNT_SCRATCH/started']}, periodSeconds: 1, timeoutSeconds: 20, failureThreshold: 30}
        readinessProbe: {exec: {command: [sh, -c, 'echo >>$HOLDFAST_MOUNT_SCRATCH/checks']}, periodSeconds: 1, timeoutSeconds: 20}
        livenessProbe: {exec: {command: ['false']}, initialDelaySeconds: 1000, periodSeconds: 1, timeoutSeconds: 20, failureThreshold: 1}
        volumeMounts: [{name: scratch, mountPath: /scratch}]
      volumes:
      - {name: scratch, emptyDir: {}}
";

fn restart_agent(cluster: &Cluster, node: &str) {
    cluster.ok(&["fault", "kill", node]);
    cluster.ok(&["fault", "restart", node]);
}

#[test]
fn what_a_container_has_been_through_is_not_repeated_after_a_restart_of_its_agent() {
    let cluster = Cluster::up_with(&SMALL);
    cluster.apply(&cluster.file("watched.yaml", &set("watched", 1, WATCHED)));
    cluster.wait_ready(&["watched-0"]);
    let before = life(&cluster, "watched-0");
    let checks =
        || cluster.run(&["exec", "watched-0", "--", "sh", "-c", "wc -l <$HOLDFAST_MOUNT_SCRATCH/checks"]).stdout;
    let checks = || checks().trim().parse::<u32>().unwrap_or_default();
    for _ in 0..2 {
        let known = checks();
        restart_agent(&cluster, "n1");
        // One check may have been running when the agent was killed.
        cluster.wait("the next agent checks the readiness", || known + 1 < checks());
        goes_on(&cluster, "watched-0", &before);
    }
    assert_eq!(cluster.field("pod", "watched-0", "/status/containerStatuses/0/restartCount"), Some(0.into()));
}

#[test]
fn agents_that_restart_during_a_rolling_update_lose_nothing_and_leave_nothing() {
    const PODS: [&str; 3] = ["web-0", "web-1", "web-2"];
    let cluster = Cluster::up();
    cluster.apply(&cluster.file("web.yaml", &writers(3)));
    cluster.wait_ready(&PODS);
    let former = PODS.map(|pod| cluster.uid(pod));
    for (pod, uid) in PODS.iter().zip(&former) {
        cluster.wait_written(&format!("data-{pod}"), uid);
    }
    let count = || procs::of_directory(&cluster.path("")).len();
    let processes = count();
    cluster.ok(&["rollout", "restart", "sts/web"]);
    for node in ["n1", "n2", "n3", "n1", "n2", "n3"] {
        restart_agent(&cluster, node);
    }
    cluster.ok(&["rollout", "status", "sts/web", "--timeout=60s"]);
    for (pod, former) in PODS.iter().zip(&former) {
        assert_ne!(cluster.uid(pod), *former, "{pod} has the new revision");
        // The rollout may end before the last restarts, and the pod of an agent that is slow to start is held meanwhile.
        cluster.wait_ready(&[pod]);
        let claim = format!("data-{pod}");
        cluster.wait_written(&claim, &cluster.uid(pod));
        assert!(cluster.written(&claim).contains(former), "{pod} has the data of its predecessor");
    }
    cluster.wait("only the processes of the new pods are left", || count() == processes);
}
