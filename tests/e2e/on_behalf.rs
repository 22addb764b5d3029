//! The places that connect on behalf of somebody else, each led to a server of the test's own cluster. None lends the owner's rights.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::mpsc;
use std::thread;

use rustix::net::{AddressFamily, SocketFlags, SocketType};
use serde_json::json;
use time_limit::CommandInTime as _;

use crate::free_port::free_port;
use crate::harness::{Cluster, Follower, LONG_LEASE, PATIENCE, PRESENT, SMALL};
use crate::kubernetes::Kubectl;
use crate::pod_networks;

const WITHOUT_RIGHTS: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));
const REFUSAL: &str = "serves only callers with a token";

fn on_machine_network() -> Cluster {
    Cluster::up_with(&[&SMALL[..], &["--network=host", LONG_LEASE]].concat())
}

fn server(cluster: &Cluster) -> SocketAddr {
    cluster.address("s1").parse().expect("an address")
}

/// Passes each connection to an address on to the server, from the source that it came from. Returns these sources.
fn serve_at(cluster: &Cluster, address: SocketAddr) -> mpsc::Receiver<IpAddr> {
    let listener = TcpListener::bind(address).expect("the address is free");
    let server = server(cluster);
    let (sender, sources) = mpsc::channel();
    let pass_on = move |near: TcpStream, source: IpAddr| -> io::Result<()> {
        let far = rustix::net::socket_with(AddressFamily::INET, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
        rustix::net::bind(&far, &SocketAddr::new(source, 0))?;
        rustix::net::connect(&far, &server)?;
        let far = TcpStream::from(far);
        for (mut from, mut to) in [(near.try_clone()?, far.try_clone()?), (far, near)] {
            // Either end may reset its connection.
            thread::spawn(move || (io::copy(&mut from, &mut to), to.shutdown(Shutdown::Write)));
        }
        Ok(())
    };
    thread::spawn(move || {
        while let Ok((near, from)) = listener.accept()
            && sender.send(from.ip()).is_ok()
            && pass_on(near, from.ip()).is_ok()
        {}
    });
    sources
}

/// Applies the pod `web` with these containers, and returns its address.
fn apply_pod(cluster: &Cluster, containers: &serde_json::Value) -> IpAddr {
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web", "labels": {"app": "web"}},
        "spec": {"containers": containers}});
    cluster.apply(&cluster.file("pod.json", &pod.to_string()));
    let address = || cluster.field("pod", "web", "/status/podIP")?.as_str()?.parse().ok();
    cluster.wait("the pod has an address", || address().is_some());
    address().expect("the wait has found it")
}

/// Checks that an address leads to the server, and that the owner needs a token there.
#[track_caller]
fn assert_needs_token(cluster: &Cluster, token: &str, address: &str) {
    let arguments = ["--cluster", address, "get", "secrets"];
    let is_served = || {
        cluster.command(&arguments).env("HOLDFAST_TOKEN", token).output_in_time().expect("it starts").status.success()
    };
    cluster.wait(&format!("{address} leads to the server"), is_served);
    let said = cluster.run(&arguments);
    assert!(said.code == Some(1) && said.stderr.contains(REFUSAL), "{address}: {said:#?}");
}

fn token(cluster: &Cluster) -> String {
    cluster.ok(&["token", "create", "anna", "--role=admin"]).trim().to_owned()
}

/// A free port in the range of node ports. Tests that run at the same time begin their search at different ones.
pub(crate) fn free_node_port() -> u16 {
    let is_free = |port: &u16| TcpListener::bind((Ipv4Addr::UNSPECIFIED, *port)).is_ok();
    (31_000 + free_port() % 1_000..32_768).find(is_free).expect("a free node port")
}

/// Applies the service `way`, whose written Endpoints name the server. Returns the addresses of the service and of its node port.
fn apply_service_to_server(cluster: &Cluster) -> [String; 2] {
    // Other clusters of this machine have the same addresses, so the ports must be those of this test alone.
    let port = free_port();
    let node_port = free_node_port();
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "way"},
        "spec": {"type": "NodePort", "ports": [{"port": port, "nodePort": node_port}]}});
    let endpoints = json!({"apiVersion": "v1", "kind": "Endpoints", "metadata": {"name": "way"},
        "subsets": [{"addresses": [{"ip": "127.0.0.1"}], "ports": [{"port": server(cluster).port()}]}]});
    cluster.apply(&cluster.file("way.yaml", &format!("{service}\n---\n{endpoints}")));
    let address = cluster.field("service", "way", "/spec/clusterIP").expect("the service has an address");
    [format!("{}:{port}", address.as_str().expect("an address is text")), format!("127.0.0.1:{node_port}")]
}

#[test]
fn services_node_ports_links_and_the_stable_port_need_a_token() {
    let cluster = on_machine_network();
    let token = token(&cluster);
    let routes = std::fs::read_to_string(cluster.path("routes/n1")).unwrap();
    let link = routes.lines().find_map(|line| Some(line.split_once('=')?.1.to_owned())).unwrap();
    let lasting = cluster.description()["kubernetes"].as_str().unwrap().to_owned();
    for address in apply_service_to_server(&cluster).into_iter().chain([link, lasting]) {
        assert_needs_token(&cluster, &token, &address);
    }
}

#[test]
fn host_ports_and_forwarded_ports_need_a_token() {
    let cluster = on_machine_network();
    let [port, host_port] = [free_port(), free_port()];
    let ports = json!([{"containerPort": port, "hostPort": host_port}]);
    let pod = SocketAddr::new(apply_pod(&cluster, &json!([{"name": "main", "image": "pause", "ports": ports}])), port);
    cluster.wait_ready(&["web"]);
    // The servers of a local cluster listen only on 127.0.0.1. One that is started by hand may answer at the address of a pod.
    let user = format!("--trust-user={}", rustix::process::geteuid().as_raw());
    let listen = format!("--listen={pod}");
    let _server = Follower::start(&cluster, &["server", "--dns=off", "--data-dir=by-hand", &listen, &user]);
    let read_token = || std::fs::read_to_string(cluster.working_dir().join("by-hand/admin-token"));
    cluster.wait("the server has made its first token", || read_token().is_ok());
    let token = read_token().unwrap().trim().to_owned();

    assert_needs_token(&cluster, &token, &pod.to_string());
    assert_needs_token(&cluster, &token, &format!("127.0.0.1:{host_port}"));
    let forward = Follower::start(&cluster, &["port-forward", "--address=127.0.0.1", "web", &format!(":{port}")]);
    let line = forward.next_line("Forwarding from ");
    assert_needs_token(&cluster, &token, line.split(' ').nth(2).unwrap());
}

#[test]
fn probes_and_hooks_call_only_their_pod_whatever_host_they_name() {
    let cluster = on_machine_network();
    // The server has this port at 127.0.0.1, where a call would succeed without reaching the pod.
    let port = server(&cluster).port();
    let get = json!({"host": "127.0.0.1", "port": port, "path": "/healthz"});
    let containers = json!([
        {"name": "http", "image": "pause", "readinessProbe": {"httpGet": get, "periodSeconds": 1}},
        {"name": "tcp", "image": "pause", "readinessProbe": {"tcpSocket": {"host": "127.0.0.1", "port": port}, "periodSeconds": 1}},
        {"name": "grpc", "image": "pause", "readinessProbe": {"grpc": {"port": port}, "periodSeconds": 1}},
    ]);
    let sources = serve_at(&cluster, SocketAddr::new(apply_pod(&cluster, &containers), port));
    cluster.wait_ready(&["web"]);
    let seen: Vec<IpAddr> = sources.try_iter().collect();
    assert!(seen.len() >= 3 && seen.iter().all(|source| *source == Ipv4Addr::LOCALHOST), "{seen:?}");
    cluster.ok(&["delete", "pod", "web", "--wait"]);

    let port = free_port();
    let get = json!({"host": "127.0.0.1", "port": port, "path": "/healthz"});
    let containers = json!([{"name": "hook", "image": "pause", "lifecycle": {"preStop": {"httpGet": get}}}]);
    let sources = serve_at(&cluster, SocketAddr::new(apply_pod(&cluster, &containers), port));
    cluster.wait_ready(&["web"]);
    cluster.ok(&["delete", "pod", "web", "--wait"]);
    assert_eq!(sources.recv_timeout(PATIENCE), Ok(Ipv4Addr::LOCALHOST.into()));
}

#[test]
fn a_pod_sees_localhost_as_the_source_of_host_ports_and_forwarded_ports() {
    let cluster = on_machine_network();
    let [port, host_port] = [free_port(), free_port()];
    let ports = json!([{"containerPort": port, "hostPort": host_port}]);
    let pod = SocketAddr::new(apply_pod(&cluster, &json!([{"name": "main", "image": "pause", "ports": ports}])), port);
    cluster.wait_ready(&["web"]);
    let sources = serve_at(&cluster, pod);
    let forward = Follower::start(&cluster, &["port-forward", "--address=127.0.0.1", "web", &format!(":{port}")]);
    let line = forward.next_line("Forwarding from ");
    for address in [&format!("127.0.0.1:{host_port}"), line.split(' ').nth(2).unwrap()] {
        let _stream = TcpStream::connect(address).unwrap();
        assert_eq!(sources.recv_timeout(PATIENCE), Ok(Ipv4Addr::LOCALHOST.into()), "{address}");
    }
}

#[test]
#[ignore = "needs root or user namespaces"]
fn the_way_to_the_api_for_pods_in_the_network_of_the_machine_needs_a_token() {
    let cluster = crate::sandbox::sandboxes_with(&[&SMALL[..], &["--network=host"]].concat());
    let port = std::fs::read_to_string(cluster.path("n1/api-port.json")).unwrap();
    assert_needs_token(&cluster, &token(&cluster), &format!("127.0.0.1:{}", port.trim()));
}

#[test]
#[ignore = "needs user namespaces"]
fn a_pod_with_its_own_network_needs_a_token_on_every_way_to_a_server() {
    let show = format!("--show={}", Path::new(PRESENT).with_file_name("").display());
    let cluster = pod_networks::started(Cluster::prepared(&[SMALL[0], SMALL[1], &show]));
    let [_, node_port] = apply_service_to_server(&cluster);
    assert_needs_token(&cluster, &token(&cluster), &node_port);
    apply_pod(&cluster, &json!([{"name": "main", "image": "pause"}]));
    cluster.wait_ready(&["web"]);
    let on_machine =
        [server(&cluster).to_string(), node_port].map(|at| at.replace("127.0.0.1", "host.holdfast.internal"));
    for address in on_machine.iter().map(String::as_str).chain(["kubernetes.default.svc:443"]) {
        let said = cluster.run(&["exec", "web", "--", PRESENT, "--cluster", address, "get", "secrets"]);
        assert!(said.code == Some(1) && said.stderr.contains(REFUSAL), "{address}: {said:#?}");
    }
}

#[test]
#[ignore = "needs kubectl"]
fn a_webhook_whose_url_names_a_server_has_no_rights_there() {
    let cluster = on_machine_network();
    let kubectl = Kubectl::newest(&cluster);
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
    let sources = serve_at(&cluster, address);
    let config = std::fs::read_to_string(cluster.path("kubeconfig")).unwrap();
    let config = api::manifest::parse_value("kubeconfig", &config).unwrap();
    let client = json!({"url": format!("https://{address}/api/v1/secrets"),
        "caBundle": config["clusters"][0]["cluster"]["certificate-authority-data"]});
    let rules =
        json!([{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"]}]);
    let hook = json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": "hook"}, "webhooks": [{"name": "hook.example.com", "sideEffects": "None",
        "admissionReviewVersions": ["v1"], "clientConfig": client, "rules": rules}]});
    cluster.file("hook.json", &hook.to_string());
    kubectl.ok("create -f hook.json");
    kubectl.fails("create configmap seen", "401 Unauthorized");
    assert_eq!(sources.recv_timeout(PATIENCE), Ok(WITHOUT_RIGHTS));
}
