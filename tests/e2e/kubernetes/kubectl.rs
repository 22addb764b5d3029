//! The oldest and the newest kubectl. The oldest forwards ports over SPDY, and the newest over WebSocket.

use super::apply_shop;
use super::driver::{Kubectl, NEWEST, OLDEST};
use crate::console::Console;
use crate::harness::{Cluster, Follower, LONG_LEASE, PATIENCE, SMALL_WITHOUT_HOLDS};
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

/// Waits for a line of a table that has this word.
#[track_caller]
fn expect_row(follower: &Follower, name: &str, word: &str) {
    while !follower.next_line(name).split_whitespace().any(|own| own == word) {}
}

#[test]
#[ignore = "needs kubectl-1.30"]
fn the_oldest_kubectl_reads_and_streams() {
    reads_and_streams(OLDEST);
}

#[test]
#[ignore = "needs kubectl"]
fn the_newest_kubectl_reads_and_streams() {
    reads_and_streams(NEWEST);
}

fn reads_and_streams(program: &'static str) {
    let cluster = Cluster::up_with(&[LONG_LEASE]);
    apply_shop(&cluster);
    let kubectl = Kubectl::new(&cluster, program);
    reads(kubectl);
    runs_commands(kubectl);
    forwards(kubectl);

    // The same for the pod whose node is not cut off, after the death of the leader, and with commands over SPDY.
    cluster.ok(&["fault", "partition", &cluster.node_of("shop-1")]);
    cluster.ok(&["fault", "kill", cluster.leader().0]);
    cluster.wait("commands run again", || kubectl.run("exec shop-0 -c clock -- true", &[]).code == Some(0));
    runs_commands(Kubectl { has_websockets: false, ..kubectl });
    forwards(kubectl);
    kubectl.shows("logs shop-0 -c clock --limit-bytes=13", &["tick 1 tick 2"]);
    kubectl.fails("logs shop-0 -c clock --previous", "Error from server (BadRequest)");
    kubectl.follow("logs -f shop-0 -c clock").expect("tick 20");
}

fn reads(kubectl: Kubectl<'_>) {
    let cluster = kubectl.cluster;
    let all = [
        "pod/shop-0 3/3 Running 0",
        "service/shop ClusterIP",
        "statefulset.apps/shop 2/2",
        "data-shop-1 Bound",
        "64Mi RWOP",
    ];
    kubectl.shows("get all,pvc,pv -o wide", &all);
    kubectl.shows(
        "get pods --chunk-size=1 -l app=shop --field-selector status.phase=Running -o name",
        &["pod/shop-0 pod/shop-1"],
    );
    kubectl.shows("get pod shop-0 -o jsonpath={.metadata.uid}", &[&cluster.uid("shop-0")]);
    let resources = kubectl.ok("api-resources --verbs=list -o name").split_whitespace().collect::<Vec<_>>().join(",");
    kubectl.shows(&format!("get {resources} --all-namespaces -o wide"), &["node/n1 Ready", "namespace/default Active"]);
    kubectl.shows("describe pod shop-0", &["Controlled By: StatefulSet/shop", "Normal Scheduled"]);
    kubectl.shows(
        "describe sts,svc,pvc,pv,sc,nodes,ns,pdb,cm,secret,ep,endpointslices",
        &["2 Running", "Non-terminated Pods"],
    );
    kubectl.shows("events --for pod/shop-1", &["Started Pod/shop-1"]);
    kubectl.shows("rollout history sts/shop", &["REVISION CHANGE-CAUSE 1"]);
    kubectl.shows("explain sts.spec", &["replicas <integer>"]);
    kubectl.shows("auth can-i list pods", &["yes"]);
    kubectl.shows("auth whoami", &["token/local-kubeconfig"]);
    kubectl.shows("version", &["+holdfast"]);
    kubectl.fails("get pod shop-7", "(NotFound): pods \"shop-7\" not found");
    kubectl.shows("delete pod shop-0 --dry-run=server", &["deleted", "(server dry run)"]);
    kubectl.shows("label cm shop seen=yes", &["configmap/shop labeled"]);
    kubectl.fails("debug shop-0 --image=busybox", "does not serve pods/ephemeralcontainers");
    kubectl.fails("get pods --as anna", "User \"anna\" cannot list resource \"pods\"");
}

fn runs_commands(kubectl: Kubectl<'_>) {
    let (cluster, exec) = (kubectl.cluster, "exec shop-0 -c clock --");
    let said = kubectl.run(exec, &["sh", "-c", "echo out; echo err >&2; exit 3"]);
    assert!(said.code == Some(3) && said.stdout == "out\n" && said.stderr.starts_with("err\n"), "{said:#?}");

    let script =
        "until [ \"$(stty size)\" = '30 100' ]; do sleep 0.1; done; echo sized; read word; echo got $word; exit 4";
    let mut console = Console::of(kubectl.command("exec -it shop-0 -c clock --", &["sh", "-c", script]), [30, 100]);
    console.expect("sized");
    console.press("hello\r");
    console.expect("got hello");
    assert_eq!(console.end(), Some(4));

    let mut attach = kubectl.command("attach -i shop-0 -c echo", &[]);
    let (typed, mut keys) = std::io::pipe().expect("there are pipes");
    attach.stdin(typed);
    let attached = Follower::of(attach);
    keys.write_all(b"word\n").expect("the pipe takes it");
    attached.expect("got word");

    let large: Vec<u8> = (0..1_000_000_u32).flat_map(u32::to_le_bytes).collect();
    fs::write(cluster.working_dir().join("sent"), &large).expect("the file can be written");
    let copy = format!("copy-{}", kubectl.has_websockets);
    kubectl.ok(&format!("cp sent shop-0:{copy} -c clock"));
    // Over SPDY, kubectl takes a broken connection for a success.
    assert_eq!(kubectl.ok(&format!("{exec} stat -c %s {copy}")), format!("{}\n", large.len()), "{copy} in the pod");
    kubectl.ok(&format!("cp shop-0:{copy} {copy} -c clock"));
    let returned = fs::read(cluster.working_dir().join(&copy)).expect("the copy is there");
    let first_difference = returned.iter().zip(&large).position(|(returned, sent)| returned != sent);
    assert_eq!((returned.len(), first_difference), (large.len(), None), "{copy} on the machine");
}

/// Starts a port-forward, and returns its address.
fn forward(kubectl: Kubectl<'_>, target: &str) -> (Follower, String) {
    let follower = kubectl.follow(&format!("port-forward --address=127.0.0.1 {target}"));
    let address = follower.next_line("Forwarding from ").split(' ').nth(2).expect("an address").to_owned();
    (follower, address)
}

fn ask(address: &str, path: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).expect("kubectl listens");
    stream.set_read_timeout(Some(PATIENCE)).expect("a timeout can be set");
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).expect("the connection takes it");
    stream
}

fn forwards(kubectl: Kubectl<'_>) {
    let (_forwarding, address) = forward(kubectl, "shop-0 :8080");
    // A connection that breaks off ends no other one. The oldest kubectl would block on the rest of its data, and tell no server.
    if kubectl.program == NEWEST {
        ask(&address, "/copy-true").read_exact(&mut [0; 100]).expect("the answer begins");
    }
    for mut stream in [(); 3].map(|()| ask(&address, "/door")) {
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("the answer ends");
        assert!(answer.ends_with("open\n"), "{answer}");
    }
    let (refused, address) = forward(kubectl, "shop-0 :8081");
    let _stream = ask(&address, "/");
    // Old versions go on after an error, and new ones end.
    if kubectl.program == NEWEST {
        let said = refused.end(kubectl.cluster);
        assert!(said.stderr.contains("the pod does not answer"), "{said:#?}");
    }
}

#[test]
#[ignore = "needs kubectl-1.30"]
fn the_oldest_kubectl_sees_a_partition_and_outlasts_the_leader() {
    sees_a_partition(OLDEST);
}

#[test]
#[ignore = "needs kubectl"]
fn the_newest_kubectl_sees_a_partition_and_outlasts_the_leader() {
    sees_a_partition(NEWEST);
}

fn sees_a_partition(program: &'static str) {
    let cluster = Cluster::up();
    apply_shop(&cluster);
    let (kubectl, node) = (Kubectl::new(&cluster, program), cluster.node_of("shop-1"));
    // The stable port may lead to the leader for a moment.
    let (leader, followers) = cluster.leader();
    let watch = kubectl.follow(&format!("get pods -w --context holdfast-{}", followers[0]));
    watch.next_line("shop-1");
    let (waiting, log) = (
        kubectl.follow("wait --for=condition=Held pod/shop-1 --timeout=5m"),
        kubectl.follow("logs -f shop-1 -c clock"),
    );
    let timed = kubectl.follow("logs -f shop-1 -c clock --timestamps");
    log.next_line("tick");
    timed.next_line("20");

    cluster.ok(&["fault", "partition", &node]);
    expect_row(&watch, "shop-1", "Held");
    assert_eq!(waiting.end(&cluster).code, Some(0));
    let cut = log.end(&cluster);
    assert!(cut.code == Some(1) && cut.stdout.contains(&format!("the connection to node {node} broke")), "{cut:#?}");
    let cut = timed.end(&cluster);
    assert!(cut.code == Some(1) && cut.stdout.lines().all(|line| line.contains("Z tick ")), "{cut:#?}");
    let exits = [&format!("kubectl delete node {node}")[..], "--force", "restart"];
    kubectl.shows(
        "describe pod shop-1",
        &[&["Reason: Held", "Held True", "Ready False", "Warning Held"], &exits[..]].concat(),
    );
    kubectl.shows("events --types=Warning", &["Held Pod/shop-1", &format!("NodeNotReady Node/{node}")]);
    for line in
        ["logs shop-1 -c clock", "exec shop-1 -c clock -- true", "attach shop-1 -c clock", "port-forward shop-1 :8080"]
    {
        kubectl.fails(line, &format!("node {node} cannot be reached"));
    }

    let rollout = kubectl.follow("rollout status sts/shop");
    rollout.next_line("Waiting for");
    cluster.ok(&["fault", "kill", leader]);
    cluster.wait("another server leads", || kubectl.run("get nodes", &[]).code == Some(0));
    let uid = cluster.uid("shop-1");
    cluster.ok(&["delete", "pod", "shop-1", "--force", "--grace-period=0"]);
    cluster.wait("the pod is replaced", || cluster.is_replaced("shop-1", &uid));
    expect_row(&watch, "shop-1", "Running");
    assert_eq!(rollout.end(&cluster).code, Some(0));
    kubectl.shows("describe pod shop-1", &["FormerCopyMayRun True", &format!("may still run on node {node}")]);
    cluster.wait("commands run again", || kubectl.run("exec shop-1 -c clock -- cat door", &[]).stdout == "open\n");
}

#[test]
#[ignore = "needs kubectl"]
fn streams_end_with_their_token() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    apply_shop(&cluster);
    let kubectl = Kubectl::newest(&cluster);
    let token = format!("--token={}", cluster.ok(&["token", "create", "anna", "--role=admin"]).trim());
    let lines = ["get pods -w", "logs -f shop-0 -c clock", "attach shop-0 -c clock", "port-forward shop-0 :8080"];
    let followers = lines.map(|line| kubectl.follow(&format!("{token} {line}")));
    followers.iter().for_each(|follower| drop(follower.next_line("")));
    cluster.ok(&["token", "revoke", "anna"]);
    let [watch, log, ..] = followers.map(|follower| follower.end(&cluster));
    assert!([&watch, &log].iter().all(|said| said.stdout.contains("was revoked")), "{watch:#?} {log:#?}");
    kubectl.fails(&format!("{token} get pods"), "was revoked");
}
