//! Names in a running cluster: in sandboxes, over DNS at every node and server, and at the addresses of services.

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{IpAddr, SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

use hickory_proto::op::{Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::{Name, RData, RecordType};
use serde_json::Value;

use crate::harness::{Cluster, LONG_LEASE, SHORT_LEASE};
use crate::needs::{self, PYTHON};
use crate::sandbox::sandboxes_with;

/// Three pods that are ready unless a file in their volume says otherwise, and the services by which they are known:
/// `db` gives them names, `db-all` names those that are not ready, too, and `db-ip` has an address. Each pod answers
/// on its port by HTTP, with its name at `/name`.
const DB: &str = r#"apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  clusterIP: None
  selector: {app: db}
  ports: [{name: hello, port: 7070, targetPort: greeting}]
---
apiVersion: v1
kind: Service
metadata: {name: db-all}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: db}
  ports: [{name: hello, port: 7070, targetPort: greeting}]
---
apiVersion: v1
kind: Service
metadata: {name: db-ip}
spec:
  selector: {app: db}
  ports: [{name: hello, port: 7070, targetPort: greeting}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      initContainers:
      - name: name
        image: busybox
        command: [sh, -c, 'echo $POD_NAME > $HOLDFAST_MOUNT_DATA/name']
        volumeMounts: [{name: data, mountPath: /data}]
      containers:
      - name: main
        image: holdfast/httpd
        args: [--root, $(HOLDFAST_MOUNT_DATA), --port, "9090"]
        ports: [{name: greeting, containerPort: 9090}]
        readinessProbe:
          exec: {command: [sh, -c, "! test -e $HOLDFAST_MOUNT_DATA/away"]}
          periodSeconds: 1
          timeoutSeconds: 600
          failureThreshold: 1
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 16Mi}}
"#;

const PODS: [&str; 3] = ["db-0", "db-1", "db-2"];

fn with_db(cluster: &Cluster) {
    cluster.apply(&cluster.file("db.yaml", DB));
    cluster.wait_ready(&PODS);
}

fn address_of(cluster: &Cluster, pod: &str) -> IpAddr {
    let ip = cluster.field("pod", pod, "/status/podIP").expect("the pod has an address");
    ip.as_str().and_then(|ip| ip.parse().ok()).expect("an address is one")
}

fn addresses_of(cluster: &Cluster, pods: &[&str]) -> BTreeSet<IpAddr> {
    pods.iter().map(|pod| address_of(cluster, pod)).collect()
}

/// Where a node answers names.
fn dns_of(cluster: &Cluster, node: &str) -> SocketAddr {
    let said = cluster.field("node", node, "/status/nodeInfo/features/dns").expect("nodes say whether they answer");
    let address = said.as_str().and_then(|said| said.strip_prefix("on: ")).expect("names are answered");
    address.split(';').next().and_then(|address| address.parse().ok()).expect("an address is one")
}

/// Where a server answers names.
fn dns_of_server(cluster: &Cluster, server: &str) -> SocketAddr {
    let log = cluster.log(server);
    let said = log.lines().rev().find_map(|line| line.split_once("answering names address=")).expect("it says where");
    said.1.trim().parse().expect("an address is one")
}

/// What a server answers, or nothing if it stays silent.
fn ask(server: SocketAddr, name: &str, kind: RecordType) -> Option<Message> {
    let mut question = Message::new(77, MessageType::Query, OpCode::Query);
    question.add_query(Query::query(Name::from_ascii(name).expect("a name is one"), kind));
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a socket can be made");
    socket.set_read_timeout(Some(Duration::from_secs(20))).expect("a socket has a timeout");
    socket.send_to(&question.to_vec().expect("a question is bytes"), server).ok()?;
    let mut answer = [0; 4_096];
    let length = socket.recv(&mut answer).ok()?;
    Message::from_vec(&answer[..length]).ok()
}

/// The addresses behind a name; nothing if there is no such name.
fn lookup(server: SocketAddr, name: &str) -> BTreeSet<IpAddr> {
    let Some(answer) = ask(server, &format!("{name}.svc.cluster.local."), RecordType::A) else {
        return BTreeSet::new();
    };
    let address = |data: &RData| match data {
        RData::A(address) => Some(IpAddr::from(address.0)),
        _ => None,
    };
    answer.answers.iter().filter_map(|record| address(&record.data)).collect()
}

/// Makes a pod say that it is not ready, or that it is again.
fn set_away(cluster: &Cluster, pod: &str, is_away: bool) {
    let file = cluster.volume_of(&format!("data-{pod}")).expect("the pod has a volume").join("away");
    if is_away { fs::write(file, "") } else { fs::remove_file(file) }.expect("the volume can be written");
}

/// What a command beside db-0 says, in one line.
fn in_pod(cluster: &Cluster, command: &str) -> String {
    let said = cluster.run(&["exec", "db-0", "--", "sh", "-c", command]);
    said.stdout.trim().to_owned()
}

#[test]
#[ignore = "needs python3, and root or user namespaces"]
fn pods_in_sandboxes_find_each_other_by_name() {
    needs::python();
    let cluster = sandboxes_with(&[LONG_LEASE]);
    with_db(&cluster);
    let address = address_of(&cluster, "db-1").to_string();
    for name in ["db-1.db", "db-1.db.default", "db-1.db.default.svc.cluster.local"] {
        cluster.wait(&format!("{name} is found"), || {
            in_pod(&cluster, &format!("getent hosts {name}")).starts_with(&format!("{address} "))
        });
        let python = format!("{PYTHON} -c 'import socket; print(socket.gethostbyname(\"{name}\"))'");
        assert_eq!(in_pod(&cluster, &python), address, "{name}");
    }
    let all = "getent ahostsv4 db | cut -d' ' -f1 | sort -u | wc -l";
    cluster.wait("all pods are found", || in_pod(&cluster, all) == "3");

    // One that is not ready is not found, but by the service that names all; in place, so that it is seen there.
    set_away(&cluster, "db-1", true);
    cluster.wait("db-1 is not found", || in_pod(&cluster, "getent hosts db-1.db; grep -c db-1.db /etc/hosts") == "0");
    assert_eq!(in_pod(&cluster, all), "2");
    assert_eq!(in_pod(&cluster, "getent ahostsv4 db-all | cut -d' ' -f1 | sort -u | wc -l"), "3");
    set_away(&cluster, "db-1", false);
    cluster.wait("db-1 is found again", || in_pod(&cluster, "getent hosts db-1.db").starts_with(&address));

    // A replaced pod has its name, and another address.
    cluster.ok(&["delete", "pod", "db-1", "--wait"]);
    cluster.wait("the new db-1 is found", || {
        let found = in_pod(&cluster, "getent hosts db-1.db");
        cluster.is_ready("db-1") && found.starts_with(&format!("{} ", address_of(&cluster, "db-1")))
    });
    assert_ne!(address_of(&cluster, "db-1").to_string(), address);
}

#[test]
#[ignore = "needs root"]
fn pods_in_sandboxes_ask_their_node_at_the_port_of_resolvers() {
    needs::root();
    let cluster = sandboxes_with(&[LONG_LEASE]);
    with_db(&cluster);
    assert_eq!(dns_of(&cluster, &cluster.node_of("db-0")).port(), 53, "this test needs port 53");
    let resolv_conf = in_pod(&cluster, "cat /etc/resolv.conf");
    assert!(
        resolv_conf.starts_with("nameserver 127.53.") && resolv_conf.contains("\nsearch default.svc"),
        "{resolv_conf}"
    );
    let line = format!("{} ", address_of(&cluster, "db-1"));
    cluster.wait("the node answers", || in_pod(&cluster, "getent -s dns hosts db-1.db").starts_with(&line));
}

#[test]
fn every_node_and_server_answers_names_and_a_cut_nodes_pods_leave() {
    let cluster = Cluster::up_with(&SHORT_LEASE);
    with_db(&cluster);
    let nodes = ["n1", "n2", "n3"].map(|node| (node, dns_of(&cluster, node)));
    let servers = ["s1", "s2", "s3"].map(|server| (server, dns_of_server(&cluster, server)));
    let all = addresses_of(&cluster, &PODS);
    let last = addresses_of(&cluster, &["db-2"]);
    // A short hold takes a pod out of the records for a moment.
    for (who, dns) in nodes.into_iter().chain(servers) {
        cluster.wait(&format!("{who} answers"), || lookup(dns, "db.default") == all);
        cluster.wait(&format!("{who} names db-2"), || lookup(dns, "db-2.db.default") == last);
        cluster.wait(&format!("{who} names the ports of all pods"), || {
            let services = ask(dns, "_hello._tcp.db.default.svc.cluster.local.", RecordType::SRV).expect("it answers");
            let mut targets: Vec<String> = services.answers.iter().map(|record| record.data.to_string()).collect();
            targets.sort();
            let target = |pod: &str| format!("0 100 9090 {pod}.db.default.svc.cluster.local.");
            targets == PODS.map(target)
        });
        let none = ask(dns, "db-7.db.default.svc.cluster.local.", RecordType::A).expect("it answers");
        assert_eq!(none.metadata.response_code, ResponseCode::NXDomain, "{who}");
    }
    let back = address_of(&cluster, "db-0").to_string().split('.').rev().collect::<Vec<_>>().join(".");
    cluster.wait("the address of db-0 leads to its name", || {
        let name = ask(nodes[0].1, &format!("{back}.in-addr.arpa."), RecordType::PTR).expect("it answers");
        name.answers.first().is_some_and(|record| record.data.to_string() == "db-0.db.default.svc.cluster.local.")
    });

    let cut = cluster.node_of("db-1");
    cluster.ok(&["fault", "partition", &cut]);
    let rest: Vec<&str> = PODS.into_iter().filter(|pod| cluster.node_of(pod) != cut).collect();
    let rest = addresses_of(&cluster, &rest);
    for (who, dns) in nodes.into_iter().filter(|(node, _)| *node != cut).chain(servers) {
        cluster.wait(&format!("{who} leaves out what is held"), || lookup(dns, "db.default") == rest);
    }
    // The node that is cut off goes on with what it knew.
    let (_, cut_dns) = nodes.into_iter().find(|(node, _)| *node == cut).expect("it is one of them");
    assert_eq!(lookup(cut_dns, "db.default"), all);
    let shown = cluster.ok(&["describe", "service", "db"]);
    assert!(shown.contains(&format!("{}:9090", address_of(&cluster, "db-1"))), "{shown}");
    cluster.ok(&["fault", "heal"]);
    cluster.wait("it is back", || lookup(nodes[0].1, "db.default") == all);
}

fn connect(address: SocketAddr) -> Option<TcpStream> {
    let stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(5))).ok()?;
    Some(stream)
}

/// The name of the pod that answers at an address.
fn pod_at(address: SocketAddr) -> Option<String> {
    let mut stream = connect(address)?;
    stream.write_all(b"GET /name HTTP/1.0\r\n\r\n").ok()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).ok()?;
    Some(response.split_once("\r\n\r\n")?.1.trim().to_owned())
}

#[test]
fn a_service_with_an_address_spreads_connections_over_its_ready_pods() {
    let cluster = Cluster::up_with(&SHORT_LEASE);
    with_db(&cluster);
    let ip = cluster.field("service", "db-ip", "/spec/clusterIP").expect("the service has an address");
    let ip: IpAddr = ip.as_str().and_then(|ip| ip.parse().ok()).expect("an address is one");
    assert!(cluster.ok(&["get", "svc", "db-ip"]).contains(&format!("ClusterIP   {ip}")));
    let dns = dns_of(&cluster, "n1");
    cluster.wait("n1 names the service", || lookup(dns, "db-ip.default") == BTreeSet::from([ip]));
    let address = SocketAddr::new(ip, 7070);
    let who = || pod_at(address);
    let heard = || (0..6).filter_map(|_| who()).collect::<BTreeSet<String>>();
    let pods = |pods: &[&str]| pods.iter().map(|pod| (*pod).to_owned()).collect::<BTreeSet<String>>();
    cluster.wait("all pods take their turn", || heard() == pods(&PODS));

    set_away(&cluster, "db-0", true);
    cluster.wait("one that is not ready takes none", || heard() == pods(&["db-1", "db-2"]));
    // A connection ends with its pod.
    set_away(&cluster, "db-2", true);
    cluster.wait("one pod is left", || heard() == pods(&["db-1"]));
    let mut line = connect(address).expect("the service listens");
    assert_eq!(who().as_deref(), Some("db-1"), "connections are accepted in their order");
    cluster.ok(&["delete", "pod", "db-1", "--wait"]);
    cluster.wait("the connection ends", || matches!(line.read(&mut [0]), Ok(0)));

    // Whichever agent serves the address: another one takes over.
    set_away(&cluster, "db-0", false);
    set_away(&cluster, "db-2", false);
    for node in ["n1", "n2"] {
        cluster.ok(&["fault", "kill", node]);
        cluster.wait("another agent serves the address", || who().is_some());
        cluster.ok(&["fault", "restart", node]);
    }
    cluster.ok(&["delete", "service", "db-ip"]);
    cluster.wait("nobody listens any more", || TcpStream::connect(address).is_err());
    assert!(cluster.get("endpoints", "db-ip").is_none_or(|gone| gone == Value::Null));
}
