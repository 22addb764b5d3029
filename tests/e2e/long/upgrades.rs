//! From version 0.6.0 to this one, and both side by side: nothing is lost, and pods go on.
//! `tests/released.sh` builds that program.

use std::path::{Path, PathBuf};
use std::process::Command;
use time_limit::CommandInTime as _;

use crate::harness::{Cluster, PRESENT, SERVERS, SMALL, SMALL_WITHOUT_HOLDS};
use crate::kubernetes::Kubectl;
use crate::local::kill_launcher;
use crate::needs::released_program;
use crate::network::{CONVERSION, assert_moved_to_pod_network, bridge_of, has_link};
use crate::nodes::{goes_on, life};
use crate::other_kinds::deployment;
use crate::output;
use crate::procs;
use crate::sets::writers;

const PODS: [&str; 3] = ["web-0", "web-1", "web-2"];
const NODES: [&str; 3] = ["n1", "n2", "n3"];

const NEWEST_LEVEL: u64 = domain::EventLevel::NEWEST.0 as u64;

/// The program of the latest release.
fn latest_release() -> PathBuf {
    released_program("HOLDFAST_RELEASED")
}

/// Puts a program in the place of another one that may run, as package managers do.
#[track_caller]
fn install(program: &Path, place: &Path) {
    let beside = place.with_extension("new");
    let copied = Command::new("cp").args([program, &beside]).status_in_time().expect("there is cp");
    assert!(copied.success());
    std::fs::rename(&beside, place).expect("the program can be replaced");
}

#[test]
#[ignore = "needs HOLDFAST_RELEASED and root"]
fn a_crashed_cluster_of_the_latest_release_with_netns_starts_with_pods() {
    crate::needs::root();
    let mut cluster = Cluster::prepared(&SMALL);
    cluster.use_program(&latest_release());
    cluster.ok(&[&["up", "--detach", "--network=netns", "--data-dir", &cluster.data_dir()], &SMALL[..]].concat());
    cluster.apply(&cluster.file("web.yaml", &writers(1)));
    cluster.wait_ready(&["web-0"]);
    let (uid, process) = life(&cluster, "web-0");
    cluster.wait_written("data-web-0", &uid);
    let bridge = bridge_of(&cluster);
    let links = [format!("{bridge}n1"), bridge];
    assert!(links.iter().all(|link| has_link(link)));

    kill_launcher(&cluster);
    cluster.use_program(Path::new(PRESENT));
    let said = cluster.try_up();
    assert!(said.code == Some(0) && said.stderr.contains(CONVERSION), "{said:#?}");
    assert!(!procs::is_running(process) && !links.iter().any(|link| has_link(link)));
    assert_moved_to_pod_network(&cluster, &uid);
}

#[test]
#[ignore = "needs HOLDFAST_RELEASED"]
fn a_cluster_of_the_latest_release_is_stopped_and_started_by_this_program() {
    let mut cluster = Cluster::prepared(&[]);
    cluster.use_program(&latest_release());
    cluster.up_again();
    cluster.apply(&cluster.file("web.yaml", &writers(3)));
    cluster.wait_ready(&PODS);
    let before = PODS.map(|pod| cluster.uid(pod));
    before.iter().zip(PODS).for_each(|(uid, pod)| cluster.wait_written(&format!("data-{pod}"), uid));

    cluster.use_program(Path::new(PRESENT));
    cluster.apply(&cluster.file("front.yaml", &deployment("front", 1)));
    cluster.ok(&["rollout", "status", "deploy/front"]);
    cluster.ok(&["down"]);
    assert_eq!(procs::of_directory(Path::new(&cluster.data_dir())), [0; 0], "it ends what the other one started");
    cluster.up_again();
    for (pod, uid) in PODS.iter().zip(&before) {
        cluster.wait(&format!("{pod} is made anew"), || cluster.is_replaced(pod, uid));
        let claim = format!("data-{pod}");
        cluster.wait_written(&claim, &cluster.uid(pod));
        assert!(cluster.written(&claim).contains(uid), "the data of {pod} is there");
    }
    cluster.ok(&["scale", "sts", "web", "--replicas=4"]);
    cluster.wait_ready(&["web-3"]);
}

#[test]
#[ignore = "needs HOLDFAST_RELEASED and kubectl"]
fn a_running_cluster_of_the_latest_release_is_upgraded_under_its_pods() {
    let mut cluster = Cluster::prepared(&[]);
    let program = Path::new(&cluster.data_dir()).with_file_name("holdfast");
    install(&latest_release(), &program);
    cluster.use_program(&program);
    cluster.up_again();
    cluster.apply(&cluster.file("web.yaml", &writers(3)));
    cluster.wait_ready(&PODS);
    let before = PODS.map(|pod| life(&cluster, pod));

    // The launcher starts the program that is there now. Every step is followed by a change that all servers must take, in the
    // same way: the upgraded ones write only what the others know.
    install(Path::new(PRESENT), &program);
    for (count, process) in (1..).zip(SERVERS.into_iter().chain(NODES)) {
        if count == 3 {
            assert_eq!(event_level(&cluster, "s1"), 5, "the last server still runs the released program");
        }
        cluster.ok(&["fault", "restart", process]);
        cluster.ok(&["annotate", "sts/web", "--overwrite", &format!("restarted={count}")]);
        for server in SERVERS {
            cluster.wait(&format!("{server} follows"), || {
                cluster
                    .status_of(server)
                    .is_some_and(|seen| seen["answeredBy"] == server && seen["nodesConnected"] == 3)
            });
        }
        cluster.wait_same_digest();
    }
    cluster.wait("the event level is raised", || event_level(&cluster, "s1") == NEWEST_LEVEL);
    assert_eq!(cluster.field("sts", "web", "/metadata/annotations/restarted"), Some("6".into()));
    PODS.iter().zip(&before).for_each(|(pod, before)| goes_on(&cluster, pod, before));

    // So is the launcher itself. What the former agents started can be entered, and stopped.
    kill_launcher(&cluster);
    cluster.up_again();
    PODS.iter().zip(&before).for_each(|(pod, before)| goes_on(&cluster, pod, before));
    // The objects from before have their statuses and their namespace in the Kubernetes API.
    let kubectl = Kubectl::newest(&cluster);
    kubectl.ok("wait --for=jsonpath={.status.readyReplicas}=3 sts/web");
    assert_eq!(kubectl.ok("get pod web-1 -o jsonpath={.metadata.uid}"), before[1].0);
    kubectl.ok("describe namespace/default statefulset/web persistentvolumeclaim/data-web-1");
    assert_eq!(cluster.ok(&["exec", "web-1", "--", "sh", "-c", "echo $POD_UID"]).trim_end(), before[1].0);
    cluster.ok(&["delete", "pod", "web-1"]);
    cluster.wait("web-1 is made anew", || cluster.is_replaced("web-1", &before[1].0));
    assert!(!procs::is_running(before[1].1));
    assert!(cluster.written("data-web-1").contains(&before[1].0), "its data is there");
}

/// The event level of the cluster, as a server says it.
fn event_level(cluster: &Cluster, server: &str) -> u64 {
    let level = cluster.status_of(server).and_then(|status| status["eventLevel"].as_u64());
    level.unwrap_or_default()
}

#[test]
#[ignore = "needs HOLDFAST_RELEASED and kubectl"]
fn workloads_of_the_latest_release_keep_their_pods_in_an_upgrade() {
    const OBJECTS: [&str; 2] =
        [include_str!("../../levels/2/objects.yaml"), include_str!("../../released/02f4c64/objects.yaml")];
    let mut cluster = Cluster::prepared(&[&SMALL[..], &["--runtime=process"]].concat());
    let program = Path::new(&cluster.data_dir()).with_file_name("holdfast");
    install(&latest_release(), &program);
    cluster.use_program(&program);
    cluster.up_again();
    cluster.file("objects.yaml", &OBJECTS.join("---\n"));
    let kubectl = Kubectl::newest(&cluster);
    let apply_and_list_pods = || {
        kubectl.ok("apply --server-side -f objects.yaml");
        for workload in ["sts/store", "deploy/front", "deploy/till", "ds/guard"] {
            kubectl.ok(&format!("rollout status -n shop {workload} --timeout=60s"));
        }
        kubectl.ok("wait -n shop --for=condition=Complete job/once --timeout=60s");
        kubectl.ok("wait -n shop --for=condition=Failed job/broken --timeout=60s");
        let columns = "NAME:.metadata.name,UID:.metadata.uid,RESTARTS:.status.containerStatuses[*].restartCount";
        kubectl.ok(&format!("get pods -n shop -o custom-columns={columns}"))
    };
    let before = apply_and_list_pods();

    install(Path::new(PRESENT), &program);
    cluster.ok(&["fault", "restart", "s1"]);
    cluster.ok(&["fault", "restart", "n1"]);
    cluster.wait("the event level is raised", || event_level(&cluster, "s1") == NEWEST_LEVEL);
    let enter = ["exec", "-n", "shop", "deploy/till", "--", "true"];
    cluster.wait("the new agent runs commands", || cluster.run(&enter).code == Some(0));
    assert_eq!(apply_and_list_pods(), before);
}

#[test]
#[ignore = "needs HOLDFAST_RELEASED"]
fn tokens_and_bare_pods_of_the_latest_release_outlast_an_upgrade() {
    let mut cluster = Cluster::prepared(&SMALL);
    let program = Path::new(&cluster.data_dir()).with_file_name("holdfast");
    install(&latest_release(), &program);
    cluster.use_program(&program);
    cluster.up_again();
    cluster.ok(&[
        "run",
        "bare",
        "--image=busybox",
        "--command",
        "--",
        "sh",
        "-c",
        "trap exit TERM; sleep 100000 & wait",
    ]);
    cluster.wait_ready(&["bare"]);
    let before = life(&cluster, "bare");
    for name in ["kept", "revoked"] {
        cluster.file(name, &cluster.ok(&["token", "create", name]));
    }
    cluster.ok(&["token", "revoke", "revoked"]);

    install(Path::new(PRESENT), &program);
    cluster.ok(&["fault", "restart", "s1"]);
    cluster.ok(&["fault", "restart", "n1"]);
    cluster.wait("the new agent runs commands", || cluster.run(&["exec", "bare", "--", "true"]).code == Some(0));
    goes_on(&cluster, "bare", &before);
    let list = |token: &str| cluster.run(&["--cluster", &cluster.address("s1"), "--token-file", token, "get", "pods"]);
    assert_eq!(list("kept").code, Some(0));
    assert!(list("revoked").stderr.contains("was revoked"));
}

#[test]
#[ignore = "needs HOLDFAST_RELEASED, root and /dev/fuse"]
fn a_fuse_volume_of_the_latest_release_stays_mounted_in_an_upgrade() {
    let mut cluster = Cluster::prepared(&[&SMALL_WITHOUT_HOLDS[..], &["--storage-class=fuse"]].concat());
    let program = Path::new(&cluster.data_dir()).with_file_name("holdfast");
    install(&latest_release(), &program);
    cluster.use_program(&program);
    cluster.up_again();
    cluster.apply(&cluster.file("store.yaml", include_str!("../../released/fb7d8bb3/unsynced.yaml")));
    cluster.wait_ready(&["store-0"]);
    let shell = |line: &str| cluster.run(&["exec", "store-0", "--", "sh", "-c", line]);
    assert_eq!(shell("echo before > /data/log").code, Some(0));
    let before = life(&cluster, "store-0");

    // The daemon of the file system remains that of the release.
    install(Path::new(PRESENT), &program);
    kill_launcher(&cluster);
    cluster.up_again();
    cluster.wait("the new agent runs commands", || shell("true").code == Some(0));
    assert_eq!(life(&cluster, "store-0"), before);
    cluster.ok(&["fault", "volume", "pod/store-0", "full"]);
    assert!(shell("head -c 100000 /dev/zero > /data/large").stderr.contains("No space left"));
    cluster.ok(&["fault", "clear"]);
    assert_eq!(shell("echo after >> /data/log && sync /data/log && echo lost >> /data/log").code, Some(0));
    cluster.ok(&["fault", "power-loss", "n1"]);
    cluster.wait("the pod is back", || cluster.is_replaced("store-0", &before.0));
    assert_eq!(shell("cat /data/log").stdout, "before\nafter\n");
}

#[test]
#[ignore = "needs HOLDFAST_RELEASED"]
fn the_command_line_of_the_latest_release_works_with_a_cluster_of_this_program() {
    let mut cluster = Cluster::up();
    output::prepare(&cluster);
    cluster.use_program(&latest_release());
    output::is_as_scripts_expect(&cluster);
    cluster.ok(&["scale", "sts/web", "--replicas=2"]);
    cluster.wait_ready(&["web-1"]);
    assert_eq!(cluster.ok(&["exec", "web-1", "--", "sh", "-c", "echo $POD_NAME"]), "web-1\n");
    assert!(cluster.apply(&cluster.file("web.yaml", &writers(2).replace("web", "more"))).contains("more created"));
    cluster.wait_ready(&["more-1"]);
    cluster.ok(&["fault", "restart", "s3"]);
    cluster.ok(&["delete", "sts", "more"]);
    cluster.use_program(Path::new(PRESENT));
}
