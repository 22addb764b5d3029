//! Pods that belong to no set.

use super::*;
use crate::harness::{SHORT_LEASE, SMALL_WITHOUT_HOLDS};

fn phase(cluster: &Cluster, pod: &str) -> String {
    ok(cluster, &format!("get pod {pod} -o jsonpath={{.status.phase}},{{.status.containerStatuses[0].restartCount}}"))
        .trim()
        .to_owned()
}

#[test]
fn containers_start_again_as_the_restart_policy_says_also_under_a_new_agent() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    let pod = |name: &str, policy: &str, script: &str, more: &str| {
        let container = format!(
            "{{name: main, image: busybox, command: [sh, -c, '{script}'], volumeMounts: [{{name: own, mountPath: /own}}]}}"
        );
        let spec = format!("{{restartPolicy: {policy}, volumes: [{{name: own}}], containers: [{container}], {more}}}");
        format!("---\n{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}}, spec: {spec}}}\n")
    };
    let second_time = "cd $HOLDFAST_MOUNT_OWN; test -e tried || { touch tried; exit 1; }";
    let pods = [
        pod("good", "Never", "true", "initContainers: [{name: side, image: pause, restartPolicy: Always}]"),
        pod("bad", "Never", "exit 3", ""),
        pod("late", "OnFailure", second_time, ""),
        pod("early", "Never", "true", "initContainers: [{name: first, image: busybox, command: ['false']}]"),
    ];
    apply(&cluster, &pods.concat());
    let phases = || ["good", "bad", "late", "early"].map(|pod| phase(&cluster, pod));
    let expected = ["Succeeded,0", "Failed,0", "Succeeded,1", "Failed,0"];
    cluster.wait("all have ended", || phases() == expected);
    assert!(apply(&cluster, &pods.concat()).lines().all(|line| line.ends_with("unchanged")));
    ok(&cluster, "fault restart n1");

    let said = cluster.run(&[
        "run",
        "once",
        "--image=busybox",
        "--restart=Never",
        "--attach",
        "--rm",
        "--",
        "sh",
        "-c",
        "echo hi; exit 7",
    ]);
    assert_eq!((said.code, said.stdout.as_str()), (Some(7), "hi\n"), "{said:#?}");
    assert_eq!(phases(), expected);
    assert!(
        ok(&cluster, "get pod good").contains("Completed")
            && ok(&cluster, "why pod/bad").contains("until it is deleted")
    );
    cluster.file("changed.yaml", &pod("bad", "Never", "exit 4", ""));
    assert!(cluster.refused(&["apply", "-f", "changed.yaml"]).contains("may not be changed"));
}

#[test]
fn a_bare_pod_is_held_and_never_made_anew() {
    let cluster = Cluster::up_with(&[&SHORT_LEASE[..], &["--servers=1"]].concat());
    assert_eq!(ok(&cluster, "run one --image=pause"), "pod/one created\n");
    cluster.wait_ready(&["one"]);
    assert!(cluster.refused(&["run", "one", "--image=pause"]).contains("already exists"));
    let node = cluster.node_of("one");
    ok(&cluster, &format!("fault partition {node}"));
    ok(&cluster, "wait pod/one --for=condition=Held --timeout=60s");
    ok(&cluster, &format!("fault restart {node} --new-boot"));
    cluster.wait("it is gone", || cluster.list("pods").is_empty());
}
