//! Logs, metrics and health of servers and agents.

use crate::harness::{Cluster, PATIENCE, SHORT_LEASE, Said, without_cluster};
use crate::joining::Place;
use crate::needs;
use rustix::process::Signal;
use serde_json::{Value, json};
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::process::Command;
use time_limit::CommandInTime as _;

const ALERTS: &str = include_str!("../../cluster-config/alerts.yaml");
const REFERENCE: &str = include_str!("../../docs/reference/monitoring.md");

/// Its container fails once.
const SET: &str = "
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: zebra}
spec:
  selector: {matchLabels: {app: zebra}}
  template:
    metadata: {labels: {app: zebra}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: main
          image: busybox
          command: [sh, -c, 'mkdir $HOLDFAST_MOUNT_ONCE/ran || exec sleep 1000']
          volumeMounts: [{name: once, mountPath: /once}]
      volumes: [{name: once, emptyDir: {}}]
";

/// The head and the content of an answer.
fn get(address: &str, path: &str, accept: &str) -> (String, String) {
    let mut stream = TcpStream::connect(address).expect("it listens");
    stream.set_read_timeout(Some(PATIENCE)).expect("a timeout can be set");
    let request = format!("GET {path} HTTP/1.1\r\nhost: test\r\naccept: {accept}\r\nconnection: close\r\n\r\n");
    let mut text = String::new();
    stream.write_all(request.as_bytes()).and_then(|()| stream.read_to_string(&mut text)).expect("it answers");
    let (head, content) = text.split_once("\r\n\r\n").expect("an answer has a head");
    (head.to_owned(), content.to_owned())
}

fn is_ok(address: &str, path: &str) -> bool {
    get(address, path, "*/*").0.starts_with("HTTP/1.1 200")
}

/// The value of the first sample that begins in this way.
pub(crate) fn metric(address: &str, sample: &str) -> Option<f64> {
    let (_, text) = get(address, "/metrics", "*/*");
    text.lines().find(|line| line.starts_with(sample))?.rsplit(' ').next()?.parse().ok()
}

fn promtool(cluster: &Cluster, what: &str, text: &str) {
    let path = cluster.file(what, text);
    let mut command = Command::new("promtool");
    command.args(["check", what]).args((what == "rules").then_some(&path));
    command.stdin(std::fs::File::open(&path).expect("it was just written"));
    let said = Said::from(command.output_in_time().expect("promtool starts"));
    assert_eq!(said.code, Some(0), "{said:#?}\n{text}");
}

#[test]
#[ignore = "needs promtool"]
fn promtool_accepts_the_metrics_and_the_alerts() {
    needs::program("promtool");
    // Some metrics have samples only with other servers, with pods, or after a refusal.
    let cluster = Cluster::up_with(&["--servers=3", "--nodes=1"]);
    cluster.apply(&cluster.file("set.yaml", SET));
    cluster.refused(&["get", "pod", "zebra-9"]);
    let agent = cluster.description()["nodes"]["n1"]["metrics"].as_str().unwrap().to_owned();
    cluster.wait("a restart", || metric(&agent, "holdfast_agent_container_restarts_total") == Some(1.0));
    let server = cluster.address(cluster.leader().0);
    cluster.wait("clocks are compared", || metric(&server, "holdfast_member_clock").is_some());
    for address in [server, agent] {
        promtool(&cluster, "metrics", &checked_metrics(&address));
    }
    promtool(&cluster, "rules", ALERTS);
}

/// Checks both formats of one process, and returns the text format.
fn checked_metrics(address: &str) -> String {
    let (head, text) = get(address, "/metrics", "application/openmetrics-text");
    assert!(head.contains("application/openmetrics-text") && text.ends_with("# EOF\n"), "{head}\n{text}");
    let (head, text) = get(address, "/metrics", "text/plain;version=0.0.4");
    assert!(head.contains("text/plain; version=0.0.4") && !text.contains("zebra"), "{head}\n{text}");
    for family in text.split("# HELP ").skip(1) {
        let (name, mut lines) = (family.split(' ').next().unwrap_or_default(), family.lines().skip(1));
        let kind = lines.next().and_then(|line| line.strip_prefix(&format!("# TYPE {name} "))).expect(family);
        assert_eq!(kind == "counter", name.ends_with("_total"), "{family}");
        let has_number = |line: &str| line.rsplit(' ').next().is_some_and(|value| value.parse::<f64>().is_ok());
        assert!(lines.all(|line| line.starts_with(name) && has_number(line)), "{family}");
        assert!(REFERENCE.contains(name), "the reference lacks {name}");
    }
    text
}

#[test]
fn metrics_logs_and_checks_follow_a_cluster_through_its_faults() {
    let cluster = Cluster::prepared(&[]);
    let mut up = cluster.command(&["up", "--detach", "--servers=3", "--nodes=1", "--data-dir", &cluster.data_dir()]);
    // No process would start if it got these.
    up.args(SHORT_LEASE).env("HOLDFAST_SERVER_TICK", "never").env("HOLDFAST_AGENT_CONFIG", "missing");
    let said = Said::from(up.output_in_time().unwrap());
    assert_eq!(said.code, Some(0), "{said:#?}");
    let agent = cluster.description()["nodes"]["n1"]["metrics"].as_str().unwrap().to_owned();
    cluster.wait("the check passes and names the metrics of n1", || {
        let said = cluster.run(&["status", "--check", "-o", "wide"]);
        said.code == Some(0) && said.stdout.contains(&format!("n1: http://{agent}/metrics"))
    });
    let total = |sample| cluster.addresses().iter().filter_map(|address| metric(address, sample)).sum::<f64>();
    cluster.apply(&cluster.file("set.yaml", SET));
    cluster.refused(&["get", "pod", "zebra-9"]);
    assert!(1.0 <= total(r#"holdfast_requests_total{method="holdfast.v1.StatefulSets/Apply",code="OK"}"#));
    assert!(1.0 <= total(r#"holdfast_requests_total{method="holdfast.v1.Pods/Get",code="NotFound"}"#));
    cluster.wait("a restart", || metric(&agent, "holdfast_agent_container_restarts_total") == Some(1.0));
    let server = cluster.address(cluster.leader().0);
    cluster.wait("clocks are compared", || metric(&server, "holdfast_member_clock").is_some_and(|s| s.abs() < 1.0));
    let idle: Vec<_> = (0..40).map(|_| TcpStream::connect(&agent).unwrap()).collect();
    cluster.wait("both are ready", || is_ok(&server, "/readyz") && is_ok(&agent, "/readyz"));
    drop(idle);
    let all = checked_metrics(&server) + &checked_metrics(&agent);
    let words = [ALERTS, REFERENCE].into_iter().flat_map(|text| text.split(|c: char| !c.is_alphanumeric() && c != '_'));
    for name in words.filter(|word| word.starts_with("holdfast_") || word.starts_with("process_")) {
        assert!(all.contains(name), "there is no metric {name}");
    }

    let logs = || ["s1", "s2", "s3", "n1"].map(|name| cluster.log(name)).concat();
    let wait_for_line = |line: &str| cluster.wait(line, || logs().contains(line));
    cluster.ok(&["fault", "partition", "n1"]);
    ["is the new leader", "NodeUnreachable", "pod zebra-0 is held"].into_iter().for_each(wait_for_line);
    cluster.wait("the check finds the hold", || cluster.run(&["status", "--check", "-o", "json"]).code == Some(5));
    assert!(0.0 < total("holdfast_missed_heartbeats_total"));
    assert_eq!(metric(&server, "holdfast_former_pods"), Some(0.0));
    cluster.ok(&["delete", "pod", "zebra-0", "--force"]);
    cluster.wait("the former copy is counted", || metric(&server, "holdfast_former_pods") == Some(1.0));

    cluster.ok(&["fault", "kill", "s2"]);
    cluster.ok(&["fault", "kill", "s3"]);
    let server = cluster.address("s1");
    assert!(!is_ok(&server, "/readyz"), "it may still know a leader, but it has no majority");
    assert_eq!(cluster.run(&["status", "--check"]).code, Some(4));
    ["server s2 cannot be reached", "no leader is known", "no leader can be reached"]
        .into_iter()
        .for_each(wait_for_line);
    cluster.wait("s1 misses s2", || metric(&server, r#"holdfast_member_reachable{member="s2"}"#) == Some(0.0));
    assert!(is_ok(&server, "/healthz") && is_ok(&agent, "/healthz") && !is_ok(&agent, "/readyz"));
    cluster.ok(&["fault", "restart", "s2"]);
    wait_for_line(r#"a problem has ended problem="unreachable/s2""#);
}

/// The message of the last line of a log in which every line must be JSON.
fn last_message(log: &str) -> String {
    let lines: Vec<Value> = log.lines().map(|line| serde_json::from_str(line).expect(line)).collect();
    lines.last().and_then(|line| line["fields"]["message"].as_str()).expect(log).to_owned()
}

#[test]
fn a_founder_says_why_there_is_no_leader_and_that_it_has_stopped() {
    let (place, file) = (Place::at(Ipv4Addr::LOCALHOST), tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&file, "id: 1\ncluster-id: one\nbootstrap-names: [s1, s2, s3]\nlog-format: json\n").unwrap();
    let mut server = place.server("s1");
    server.start(&["--config", file.path().to_str().unwrap()], None);
    for line in ["no leader is known", "server s3 cannot be reached: its address is not known"] {
        server.wait(line, || server.said().contains(line));
    }
    server.signal(Signal::TERM);
    assert_eq!(last_message(&server.said()), "the server has stopped");
}

#[test]
fn a_log_in_json_ends_with_its_error_in_json() {
    let (taken, dir) = (TcpListener::bind("127.0.0.1:0").unwrap(), tempfile::tempdir().unwrap());
    let (address, dir) = (taken.local_addr().unwrap().to_string(), dir.path().to_str().unwrap());
    let table: [(&[&str], i32, &str); 5] = [
        (&["server", "--id=1", "--cluster-id=one", "--listen", &address], 1, "in use"),
        (&["agent", "--name=n1", "--storage-root", dir, "--metrics", &address], 1, "in use"),
        (&["server", "--wrong"], 2, "--wrong"),
        (&["agent"], 2, "--name"),
        (&["agent", "--config", dir], 2, "cannot read options"),
    ];
    for (arguments, code, reason) in table {
        let said = without_cluster(&[arguments, &["--data-dir", dir, "--dns=off", "--log-format=json"]].concat());
        assert!(said.code == Some(code) && last_message(&said.stderr).contains(reason), "{said:#?}");
    }
}

/// Checks with promtool how often the alert for two copies fires on the present metrics of all servers.
#[track_caller]
fn assert_alerts_for_two_copies(cluster: &Cluster, count: u32) {
    let mut series = Vec::new();
    for address in cluster.addresses() {
        let (_, text) = get(&address, "/metrics", "text/plain;version=0.0.4");
        let unlabelled = text.lines().filter(|line| !line.contains(['#', '{']));
        for (name, value) in unlabelled.filter_map(|line| line.split_once(' ')) {
            series.push(json!({"series": format!("{name}{{job='holdfast',instance='{address}'}}"), "values": value}));
        }
    }
    let query = json!({
        "expr": "count(ALERTS{alertname='HoldfastPodsMayRunTwice',alertstate='firing'}) or vector(0)",
        "eval_time": "1m",
        "exp_samples": [{"labels": "{}", "value": count}],
    });
    let tests = json!({
        "rule_files": [cluster.file("alerts.yaml", ALERTS)],
        "tests": [{"interval": "1m", "input_series": series, "promql_expr_test": [query]}],
    });
    let file = cluster.file("tests.json", &tests.to_string());
    let said = Said::from(
        Command::new("promtool").args(["test", "rules"]).arg(file).output_in_time().expect("promtool starts"),
    );
    assert_eq!(said.code, Some(0), "{said:#?}");
}

#[test]
#[ignore = "needs promtool"]
fn an_alert_fires_as_long_as_a_pod_may_run_twice() {
    needs::program("promtool");
    let cluster = Cluster::up_with(&SHORT_LEASE);
    let wait_for = |sample: &str, value: f64| {
        cluster.wait(sample, || cluster.addresses().iter().all(|address| metric(address, sample) == Some(value)));
    };
    cluster.apply(&cluster.file("set.yaml", SET));
    cluster.wait_ready(&["zebra-0"]);
    cluster.ok(&["fault", "partition", &cluster.node_of("zebra-0")]);
    wait_for("holdfast_held_pods", 1.0);
    assert_alerts_for_two_copies(&cluster, 0);
    cluster.ok(&["delete", "pod", "zebra-0", "--force"]);
    wait_for("holdfast_former_pods", 1.0);
    assert_alerts_for_two_copies(&cluster, 1);
    cluster.ok(&["fault", "heal"]);
    wait_for("holdfast_former_pods", 0.0);
    assert_alerts_for_two_copies(&cluster, 0);
}
