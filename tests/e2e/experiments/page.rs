//! The routes of the live page.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use serde_json::json;

use super::*;
use crate::harness::{Follower, SHORT_LEASE, SMALL};

/// A running `holdfast experiment page`.
struct Page {
    socket: String,
    /// With its slash.
    key: String,
    _process: Follower,
}

impl Page {
    fn start(cluster: &Cluster, arguments: &[&str]) -> Self {
        let process = Follower::start(cluster, arguments);
        let address = process.next_line("http://127.0.0.1:");
        let (socket, key) = address["http://".len()..].split_once('/').expect("the address has a key");
        Self { socket: socket.to_owned(), key: key.to_owned(), _process: process }
    }

    /// The status and the content of an answer.
    fn ask(&self, method: &str, host: &str, path: &str, body: &str) -> (String, String) {
        let mut stream = TcpStream::connect(&self.socket).expect("the page listens");
        let request =
            format!("{method} /{path} HTTP/1.1\r\nHost: {host}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        stream.write_all(request.as_bytes()).expect("the connection takes it");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("the answer ends");
        let (head, content) = answer.split_once("\r\n\r\n").expect("the answer has a head");
        (head[9..12].to_owned(), content.to_owned())
    }

    /// The status of the answer to an exit.
    fn exit(&self, exit: &Value) -> String {
        self.ask("POST", &self.socket, &format!("{}exit", self.key), &exit.to_string()).0
    }

    fn former_copies(&self) -> Value {
        self.newest_frame()["formerCopies"].take()
    }

    fn newest_frame(&self) -> Value {
        let (_, text) = self.ask("GET", &self.socket, &format!("{}frame", self.key), "");
        serde_json::from_str::<Value>(&text).expect("it is JSON")["frame"].take()
    }
}

#[test]
fn the_page_offers_only_faults_that_the_cluster_accepts() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=2", "--network=host"]);
    cluster.apply(&cluster.file("files.yaml", super::check::FILES));
    cluster.wait_ready(&["files-0"]);
    let page = Page::start(&cluster, &["experiment", "page"]);
    let used = cluster.node_of("files-0");
    let empty = if used == "n1" { "n2" } else { "n1" };
    cluster.wait("only the empty node can lose power", || page.newest_frame()["canLosePower"] == json!([empty]));
    let frame = page.newest_frame();
    assert_eq!(frame["hasPodNetworks"], false);
    assert_eq!(frame["pods"][0]["isRunning"], true);
    cluster.refused(&["fault", "partition", "pod/files-0"]);
    cluster.refused(&["fault", "power-loss", &used]);
    ok(&cluster, &format!("fault power-loss {empty}"));
}

#[test]
fn two_copies_are_shown_by_the_page_by_why_and_by_status() {
    let cluster = Cluster::up_with(&[&SHORT_LEASE[..], &["--servers=1", "--nodes=3"]].concat());
    apply_ledger(&cluster);
    let page = Page::start(&cluster, &["experiment", "page"]);
    let (node, uid) = (cluster.node_of("ledger-1"), cluster.uid("ledger-1"));
    let check = || cluster.run(&["status", "--check", "--fail-on-two-copies"]).code;
    assert_eq!(check(), Some(0));
    ok(&cluster, &format!("fault partition {node}"));
    cluster.wait("the pod is held", || check() == Some(5));

    let force_delete = json!({"exit": "forceDelete", "namespace": "default", "name": "ledger-1", "uid": uid});
    assert_eq!(page.exit(&force_delete), "200");
    cluster.wait("the successor is ready", || cluster.is_replaced("ledger-1", &uid));
    assert_eq!(page.exit(&force_delete), "400", "a second click spares the successor");
    let copy = |cause| json!([{"namespace": "default", "name": "ledger-1", "node": node, "cause": cause}]);
    cluster.wait("the page shows the former copy", || page.former_copies() == copy("forceDeleted"));
    let problems = cluster.run(&["why"]).stdout;
    let is_listed = |line: &str| line.contains("holdfast why pod/ledger-1") && line.contains("may run twice");
    assert!(problems.lines().any(is_listed), "{problems}");
    assert_eq!(check(), Some(6));
    assert_eq!(cluster.run(&["status", "--check"]).code, Some(0));

    assert_eq!(page.exit(&json!({"exit": "removeNode", "name": node})), "200");
    cluster.wait("the page shows the copy on the removed node", || page.former_copies() == copy("nodeRemoved"));
    let past = Page::start(&cluster, &["experiment", "page", "--run", &cluster.data_dir()]);
    assert_eq!(past.former_copies(), copy("nodeRemoved"));
    assert_eq!(past.exit(&force_delete), "400");
    ok(&cluster, "fault heal");
    cluster.wait("the former copy has ended", || page.former_copies() == json!([]));
}

#[test]
fn the_page_names_the_successor_of_a_former_copy_that_has_another_name() {
    let (cluster, pod) = crate::writers::writing("ReadWriteOnce");
    let page = Page::start(&cluster, &["experiment", "page"]);
    let node = cluster.node_of(&pod);
    ok(&cluster, &format!("fault partition {node}"));
    ok(&cluster, &format!("wait --for=condition=Held pod/{pod}"));
    ok(&cluster, &format!("delete pod {pod} --force"));
    let next = crate::writers::successor(&cluster, &pod);
    let copy =
        |cause| json!([{"namespace": "default", "name": pod, "node": node, "cause": cause, "successors": [next]}]);
    cluster.wait("the page shows the successor", || page.former_copies() == copy("forceDeleted"));

    ok(&cluster, &format!("delete node {node}"));
    cluster.wait("the page shows it without the node", || page.former_copies() == copy("nodeRemoved"));
    let past = Page::start(&cluster, &["experiment", "page", "--run", &cluster.data_dir()]);
    assert_eq!(past.former_copies(), copy("nodeRemoved"));
}

#[test]
fn the_page_shows_that_its_cluster_is_gone_and_spares_the_next_one() {
    let cluster = Cluster::up_with(&SMALL);
    let page = Page::start(&cluster, &["experiment", "page"]);
    let wait_for = |word: &str| {
        cluster.wait(word, || page.newest_frame()["absence"].as_str().is_some_and(|text| text.contains(word)));
        assert_eq!(page.newest_frame()["nodes"], json!([]));
    };
    let inject = |line: &str| page.ask("POST", &page.socket, &format!("{}fault", page.key), line);
    ok(&cluster, "down");
    wait_for("started again");
    cluster.up_again();
    cluster.wait("the page continues", || page.newest_frame()["nodes"][0][0] == "n1");
    assert_eq!(inject("fault kill s1").0, "200");
    assert_eq!(inject("fault restart s1").0, "200", "a cluster without servers has not stopped");

    ok(&cluster, "down --purge");
    wait_for("removed");
    cluster.up_again();
    let (status, reason) = inject("fault partition n1");
    assert!(status == "400" && reason.contains("replaced"), "{reason}");
    assert_eq!(page.exit(&json!({"exit": "removeNode", "name": "n1"})), "400");
    wait_for("replaced");
    assert_eq!(ok(&cluster, "fault list"), "");
    ok(&cluster, "get node n1");
}

#[test]
fn the_page_shows_what_an_event_has_changed_and_hides_passwords() {
    let cluster = Cluster::up_with(&crate::harness::SMALL);
    ok(&cluster, "create configmap db --from-literal=mode=slow");
    ok(&cluster, "create secret generic db --from-literal=word=QZXQZX");
    ok(&cluster, r#"patch configmap db -p {"data":{"mode":"fast","password":"sesame","x":"QZXQZX"}}"#);
    let events = cluster.events();
    let patched = events.iter().rfind(|event| event.what().0 == "ConfigApplied").expect("it was patched").revision;
    for source in ["--cluster", "--run"] {
        let page = Page::start(&cluster, &["experiment", "page", source, &cluster.data_dir()]);
        let (_, text) = page.ask("GET", &page.socket, &format!("{}difference?{patched}", page.key), "");
        assert_eq!(
            text, "data.mode: slow → fast\ndata.password: none → ‹hidden›\ndata.x: none → ‹hidden›\n",
            "{source}"
        );
    }
}

#[test]
fn the_page_takes_no_request_without_its_key_or_for_another_host() {
    let cluster = Cluster::up_with(&SMALL);
    let page = Page::start(&cluster, &["experiment", "page"]);
    let (socket, key) = (page.socket.as_str(), page.key.as_str());
    let post = |host: &str, key: &str, line: &str| page.ask("POST", host, &format!("{key}fault"), line).0;
    let other_key = format!("{}/", "0".repeat(key.len() - 1));
    for (host, key) in
        [(socket, ""), (socket, "/"), (socket, &other_key), ("example.org:80", key), ("example.org", key)]
    {
        for path in ["fault", "exit"] {
            assert_eq!(page.ask("POST", host, &format!("{key}{path}"), "").0, "403", "{host} {key}{path}");
        }
    }
    assert_eq!(post(socket, key, "experiment run two-writers"), "400");
    assert_eq!(page.exit(&json!({"exit": "removeNode"})), "400");
    assert_eq!(ok(&cluster, "fault list"), "");
    assert_eq!(post(socket, key, "fault delay any node 1ms"), "200");
    assert!(ok(&cluster, "fault list").contains("the page"));
}

#[test]
fn the_page_takes_a_host_without_a_port_as_browsers_send_it_for_port_80() {
    let cluster = Cluster::up_with(&SMALL);
    let page = Page::start(&cluster, &["experiment", "page"]);
    for host in ["127.0.0.1", "localhost"] {
        assert_eq!(page.ask("GET", host, &page.key, "").0, "200", "{host}");
    }
}
