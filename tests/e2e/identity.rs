//! Every call of a server, made by every kind of caller, and the rule for callers on the same machine.

use crate::harness::{PATIENCE, PRESENT, Said, Turn, eventually};
use crate::needs;
use crate::users::{STRANGER, as_stranger};
use access::rights::{self, Right, needed_for, rights_of};
use access::{Authority, Grant, Role};
use api::internal::agents_client::AgentsClient;
use api::internal::peer_client::PeerClient;
use api::internal::{AgentFrame, RaftBatch};
use api::v1::history_client::HistoryClient;
use api::v1::{ApplyConfigMapRequest, ConfigMap, ObjectMeta, WatchRequest};
use domain::agent::{FromAgent, ToAgent};
use domain::event::Registration;
use prost::Message as _;
use prost_types::{FileDescriptorSet, MethodDescriptorProto};
use rustix::net::{AddressFamily, SocketFlags, SocketType, sockopt};
use rustix::process::{Pid, Signal};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use time_limit::{ChildInTime as _, CommandInTime as _};
use tokio_stream::StreamExt as _;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};

/// The address from which programs call that are no trusted users.
const ELSEWHERE: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));
const OWN: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
/// One call for each right.
const SAMPLES: [&str; 6] = [
    "/grpc.health.v1.Health/Check",
    "/holdfast.v1.Pods/List",
    "/holdfast.v1.Pods/Delete",
    "/holdfast.internal.v1.Agents/Names",
    "/holdfast.internal.v1.Peer/Founding",
    "/holdfast.internal.v1.Joining/JoinNode",
];

/// A closed server that trusts the user who runs the test.
#[derive(Debug)]
struct Server {
    process: Child,
    address: SocketAddr,
    dir: tempfile::TempDir,
    /// Keeps the port for this server: nobody listens here.
    _port: OwnedFd,
    _turn: Turn,
}

impl Server {
    fn start(listen: IpAddr) -> Self {
        let turn = Turn::take();
        let dir = tempfile::Builder::new().prefix("holdfast-test-").tempdir().expect("a temporary directory");
        let family = if listen.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
        let port = rustix::net::socket_with(family, SocketType::STREAM, SocketFlags::CLOEXEC, None).expect("a socket");
        sockopt::set_socket_reuseport(&port, true).expect("a port may be shared");
        rustix::net::bind(&port, &SocketAddr::new(listen, 0)).expect("a free port");
        let bound = rustix::net::getsockname(&port).expect("a socket has an address");
        let bound = SocketAddr::try_from(bound).expect("an address with a port");
        let address = SocketAddr::new(OWN, bound.port());
        let own = rustix::process::geteuid().as_raw().to_string();
        let process = Command::new(PRESENT)
            .args(["server", "--name=s1", "--id=1", "--cluster-id=identity", "--dns=off", "--require-tokens"])
            .args(["--listen", &bound.to_string(), "--advertise", &address.to_string(), "--trust-user", &own])
            .arg("--data-dir")
            .arg(dir.path().join("s1"))
            .arg("--authority")
            .arg(dir.path().join("authority.pem"))
            .stdin(Stdio::null())
            .stderr(std::fs::File::create(dir.path().join("log")).expect("a log"))
            .spawn()
            .expect("the binary starts");
        let server = Self { process, address, dir, _port: port, _turn: turn };
        assert!(eventually(PATIENCE, || server.is_ready()), "{}", server.log());
        server
    }

    /// Monitoring is open to everybody.
    fn is_ready(&self) -> bool {
        let ask = || -> std::io::Result<String> {
            let mut stream = TcpStream::connect(self.address)?;
            stream.write_all(b"GET /readyz HTTP/1.1\r\nhost: s1\r\nconnection: close\r\n\r\n")?;
            let mut answer = String::new();
            stream.read_to_string(&mut answer)?;
            Ok(answer)
        };
        ask().is_ok_and(|answer| answer.starts_with("HTTP/1.1 200"))
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("log")).expect("the log is there")
    }

    fn authority(&self) -> PathBuf {
        self.dir.path().join("authority.pem")
    }

    /// A token that the authority of this server has signed.
    fn token(&self, role: Role, name: &str, expires_at_s: u64) -> String {
        sign(&Authority::load_or_create(&self.authority()).expect("the authority is there"), role, name, expires_at_s)
    }

    /// A token that counts. The state must list it, unless it is that of a server or an agent.
    fn valid_token(&self, role: Role, name: &str) -> String {
        let flag = match role {
            Role::Node | Role::Server => return self.token(role, name, 0),
            Role::Admin | Role::View => format!("--role={}", role.word()),
            Role::JoinNode | Role::JoinServer => format!("--{}", role.word().replace('-', "=")),
        };
        let made = self.run(&[], &["token", "create", name, &flag]);
        assert_eq!(made.code, Some(0), "{made:#?}");
        made.stdout.trim().to_owned()
    }

    /// Runs the binary for this server, by way of other programs.
    fn run(&self, wrapper: &[&str], arguments: &[&str]) -> Said {
        let mut line = wrapper.iter().copied().chain([PRESENT]).chain(arguments.iter().copied());
        let mut command = Command::new(line.next().expect("a program"));
        command.args(line).env("HOLDFAST_CLUSTER", self.address.to_string()).stdin(Stdio::null());
        command.output_in_time().expect("the program starts").into()
    }

    fn signal(&self, signal: Signal) {
        let process = Pid::from_child(&self.process);
        rustix::process::kill_process(process, signal).expect("the server runs");
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait_in_time();
    }
}

fn sign(authority: &Authority, role: Role, name: &str, expires_at_s: u64) -> String {
    let grant = Grant { role, name: name.to_owned(), number: 0, expires_at_s };
    grant.sign(&authority.fingerprint(), authority.token_key())
}

/// The paths of all calls that servers describe, and whether they have streams.
fn described() -> BTreeMap<String, bool> {
    let sets = [
        api::FILE_DESCRIPTOR_SET,
        tonic_health::pb::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET,
    ];
    let files = sets.into_iter().flat_map(|set| FileDescriptorSet::decode(set).expect("descriptors").file);
    let paths = files.flat_map(|file| {
        let package = file.package().to_owned();
        file.service.into_iter().flat_map(move |service| {
            let prefix = format!("/{package}.{}", service.name());
            let path_of = move |method: MethodDescriptorProto| {
                (format!("{prefix}/{}", method.name()), method.client_streaming() || method.server_streaming())
            };
            service.method.into_iter().map(path_of)
        })
    });
    paths.collect()
}

/// Makes a call with an empty message. The reason, if the caller is refused before the service sees the call.
async fn refusal(channel: Channel, path: &str, token: Option<&str>) -> Option<String> {
    let mut request = Request::new(tokio_stream::once(()));
    if let Some(token) = token {
        request.metadata_mut().insert("authorization", format!("Bearer {token}").parse().expect("visible characters"));
    }
    let mut client = tonic::client::Grpc::new(channel);
    client.ready().await.expect("the server is there");
    let codec = tonic_prost::ProstCodec::<(), ()>::default();
    let call = client.streaming(request, PathAndQuery::try_from(path).expect("a path"), codec);
    let answer = tokio::time::timeout(PATIENCE, call).await;
    let refused = answer.unwrap_or_else(|_| panic!("{path} is neither refused nor served")).err()?;
    assert!(std::error::Error::source(&refused).is_none(), "{path}: the connection broke: {refused:?}");
    // Services look into the message: into the name of a node or a server, and for one of two kinds of join tokens.
    let is_of_service = refused.message().starts_with("this call needs a join token")
        || [api::reason::OTHER_NAME, "Removed"].contains(&api::reason::of(&refused));
    reason(&refused).filter(|_| !is_of_service)
}

fn reason(status: &Status) -> Option<String> {
    let is_refusal = [Code::Unauthenticated, Code::PermissionDenied].contains(&status.code());
    is_refusal.then(|| api::reason::of(status).to_owned())
}

async fn connect(from: IpAddr, to: SocketAddr) -> Channel {
    let endpoint = Endpoint::from_shared(format!("http://{to}")).expect("an address").local_address(Some(from));
    endpoint.connect().await.expect("the server is there")
}

/// Revokes a token whose holder follows the events.
async fn assert_stream_ends_with_token(server: &Server) {
    let made = server.run(&[], &["token", "create", "eve"]);
    assert_eq!(made.code, Some(0), "{made:#?}");
    let mut request = Request::new(WatchRequest::default());
    let authorization = format!("Bearer {}", made.stdout.trim()).parse().expect("visible characters");
    request.metadata_mut().insert("authorization", authorization);
    let mut client = HistoryClient::new(connect(ELSEWHERE, server.address).await);
    let mut events = client.watch(request).await.expect("a viewer may watch").into_inner();
    assert_eq!(server.run(&[], &["token", "revoke", "eve"]).code, Some(0));
    let read_to_end = async {
        loop {
            match events.message().await {
                Ok(Some(_)) => {}
                end => return end,
            }
        }
    };
    let end = tokio::time::timeout(PATIENCE, read_to_end).await.expect("the stream ends");
    assert_eq!(reason(&end.expect_err("not regularly")).as_deref(), Some(api::reason::REVOKED));
}

#[tokio::test]
async fn each_call_is_served_to_those_with_the_right_to_it_alone() {
    let described = described();
    let (table, calls): (BTreeSet<String>, _) =
        (rights::all().map(|(path, _)| path).collect(), described.keys().cloned().collect());
    let differences: Vec<&String> = table.symmetric_difference(&calls).collect();
    assert!(differences.is_empty(), "access::rights has the calls of all services: {differences:?}");
    // The rule for callers who may look, in other words than the table has.
    for (path, has_streams) in &described {
        assert!(rights::is_stream(path) == *has_streams || needed_for(path) == Some(Right::Anybody), "{path}");
        let method = path.rsplit('/').next().expect("a method");
        let is_look =
            ["Diff", "Find", "Get", "List", "Status", "Watch", "Why", "RolloutStatus", "RolloutHistory", "Logs"]
                .iter()
                .any(|start| method.starts_with(start));
        let is_public = path.starts_with("/holdfast.v1.") && !path.contains("Tokens/");
        let may_look = is_public && is_look && !method.contains("Secret");
        assert_eq!(needed_for(path) == Some(Right::View), may_look, "{path}");
    }

    let server = Server::start(OWN);
    assert_stream_ends_with_token(&server).await;
    let foreign = Authority::generate().expect("an authority");
    let damaged = server.token(Role::Admin, "anna", 0).replace(".anna.", ".bob.");
    let holder = |role, name| (ELSEWHERE, Some(server.valid_token(role, name)), rights_of(role), api::reason::ROLE);
    let refused = |token, reason| (ELSEWHERE, token, &[][..], reason);
    let all = &[Right::View, Right::Admin, Right::Node, Right::Server, Right::Join][..];
    let every: Vec<&str> = described.keys().map(String::as_str).chain(["/holdfast.v1.Pods/Unheard"]).collect();
    let (every, some) = (&every[..], &SAMPLES[..]);
    let callers = [
        ("nobody", every, refused(None, api::reason::NO_TOKEN)),
        (
            "another cluster's",
            some,
            refused(Some(sign(&foreign, Role::Admin, "anna", 0)), api::reason::OTHER_AUTHORITY),
        ),
        ("expired", some, refused(Some(server.token(Role::Admin, "anna", 1)), api::reason::EXPIRED)),
        ("not listed", some, refused(Some(server.token(Role::Admin, "max", 0)), api::reason::REVOKED)),
        ("damaged", some, refused(Some(damaged), api::reason::BAD_TOKEN)),
        ("no token", some, refused(Some("secret".to_owned()), api::reason::BAD_TOKEN)),
        ("viewer", every, holder(Role::View, "grafana")),
        ("agent", every, holder(Role::Node, "n7")),
        ("new server", every, holder(Role::JoinServer, "new")),
        ("new agent", every, holder(Role::JoinNode, "n8")),
        ("server", every, holder(Role::Server, "s1")),
        ("administrator", every, holder(Role::Admin, "anna")),
        (
            "a view token on the owner's machine",
            some,
            (OWN, Some(server.valid_token(Role::View, "x")), rights_of(Role::View), api::reason::ROLE),
        ),
        ("owner", every, (OWN, None, all, "")),
        ("owner with another cluster's", some, (OWN, Some(sign(&foreign, Role::View, "x", 0)), all, "")),
    ];
    for (caller, paths, (from, token, rights, expected)) in callers {
        let channel = connect(from, server.address).await;
        for path in paths {
            let needed = needed_for(path).unwrap_or(Right::Anybody);
            let expected = (needed != Right::Anybody && !rights.contains(&needed)).then_some(expected);
            let found = refusal(channel.clone(), path, token.as_deref()).await;
            assert_eq!(found.as_deref(), expected, "{caller}: {path}");
        }
    }
}

#[tokio::test]
async fn agents_and_servers_speak_for_themselves_alone() {
    fn with_token<T>(server: &Server, role: Role, name: &str, message: T) -> Request<T> {
        let mut request = Request::new(message);
        let token = format!("Bearer {}", server.token(role, name, 0)).parse().expect("visible characters");
        request.metadata_mut().insert("authorization", token);
        request
    }
    let server = Server::start(OWN);
    let channel = connect(ELSEWHERE, server.address).await;

    let register = async |node: &str| {
        let (registration, running) = (Registration::default(), Vec::new());
        let frame = FromAgent::Register { node: node.into(), registration, running, takes_changes: true };
        let frame = AgentFrame { payload: codec::encode(&frame).into() };
        // An agent keeps its stream open.
        let frames = tokio_stream::once(frame).chain(tokio_stream::pending());
        let call = with_token(&server, Role::Node, "n7", frames);
        let mut answers = AgentsClient::new(channel.clone()).connect(call).await.expect("n7 may connect").into_inner();
        let answer = answers.message().await.expect("a whole answer").expect("an answer");
        codec::decode::<ToAgent>(&answer.payload).expect("a message to an agent")
    };
    let refused = register("n8").await;
    assert!(matches!(&refused, ToAgent::Refused { reason } if reason.contains("n8")), "{refused:?}");
    let accepted = register("n7").await;
    assert!(matches!(accepted, ToAgent::Registered { .. }), "{accepted:?}");

    let saved = || std::fs::read_to_string(server.dir.path().join("s1/identity"));
    assert!(eventually(PATIENCE, || saved().is_ok()), "the cluster gets an identity");
    let own = saved().expect("it was there");
    let send = async |from, identity: &str, message: Vec<u8>| {
        let event_level = domain::EventLevel::NEWEST.0;
        let batch = RaftBatch { messages: vec![message.into()], from, event_level, ..Default::default() };
        let call = with_token(&server, Role::Server, "s2", tokio_stream::once(batch));
        let call = api::cluster::Detail::Identity.add(identity.trim(), call);
        PeerClient::new(channel.clone()).raft(call).await.err().and_then(|status| reason(&status))
    };
    for foreign in ["", "another"] {
        assert_eq!(send(2, foreign, Vec::new()).await.as_deref(), Some("OtherCluster"), "{foreign:?}");
    }
    assert_eq!(send(3, &own, Vec::new()).await.as_deref(), Some(api::reason::OTHER_NAME));
    // The decoder of these messages would call itself for each group within a group.
    let nested_groups = [0x8b, 0x01].repeat(1 << 20);
    assert_eq!(send(2, &own, nested_groups).await, None);
    assert!(matches!(register("n7").await, ToAgent::Registered { .. }), "the server is still there");
}

/// The refusal of a caller without a token.
fn refusal_of(from: IpAddr, to: SocketAddr) -> Option<String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async { refusal(connect(from, to).await, "/holdfast.v1.Configs/ListSecrets", None).await })
}

/// A whole call that makes an object, as bytes. The caller can hang up before the server reads it.
fn call_that_makes(name: &str) -> Vec<u8> {
    let metadata = Some(ObjectMeta { name: name.to_owned(), ..ObjectMeta::default() });
    let object = Some(ConfigMap { metadata, ..ConfigMap::default() });
    let message = ApplyConfigMapRequest { object, ..ApplyConfigMapRequest::default() }.encode_to_vec();
    let length = u32::try_from(message.len()).expect("a small message").to_be_bytes();
    let body = [&[0][..], &length, &message].concat();
    let headers = [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", "/holdfast.v1.Configs/ApplyConfigMap"),
        (":authority", "s1"),
        ("content-type", "application/grpc"),
        ("te", "trailers"),
    ];
    let text = |text: &str| [&[u8::try_from(text.len()).expect("a short text")][..], text.as_bytes()].concat();
    let headers: Vec<u8> =
        headers.iter().flat_map(|(name, value)| [vec![0], text(name), text(value)].concat()).collect();
    let frame = |kind: u8, flags: u8, stream: u8, content: &[u8]| {
        let length = u32::try_from(content.len()).expect("a small frame").to_be_bytes();
        [&length[1..], &[kind, flags, 0, 0, 0, stream], content].concat()
    };
    let (settings, headers, data) = (frame(4, 0, 0, &[]), frame(1, 4, 1, &headers), frame(0, 1, 1, &body));
    [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(), settings, headers, data].concat()
}

#[test]
fn on_the_same_machine_the_owner_needs_no_token() {
    let server = Server::start(OWN);
    assert_eq!(refusal_of(OWN, server.address), None, "the owner");
    assert_eq!(refusal_of(ELSEWHERE, server.address).as_deref(), Some(api::reason::NO_TOKEN), "a proxy");
    assert_eq!(server.run(&[], &["get", "nodes"]).code, Some(0));
}

/// The kernel gives the number of this user to every user that it cannot name.
fn cluster_that_cannot_tell_who_calls() -> crate::harness::Cluster {
    needs::root();
    let cluster = crate::harness::Cluster::prepared(&crate::harness::SMALL).of_ordinary_user();
    let cluster = cluster.of_user(access::same_machine::OVERFLOW_USER);
    cluster.up_again();
    cluster
}

#[test]
#[ignore = "needs root"]
fn a_server_that_cannot_tell_who_calls_demands_the_token_that_its_owner_sends() {
    let cluster = cluster_that_cannot_tell_who_calls();
    let address = cluster.address("s1").parse().expect("it is an address");
    assert_eq!(refusal_of(OWN, address).as_deref(), Some(api::reason::NO_TOKEN));
    let file = cluster.path("owner-token");
    let mode = std::os::unix::fs::MetadataExt::mode(&std::fs::metadata(&file).expect("it is written"));
    assert_eq!(mode & 0o777, 0o600);
    for line in
        ["get nodes", "fault delay leader 1ms --for 1s", "token rotate", "token rotate --finish --force", "get nodes"]
    {
        cluster.ok(&line.split(' ').collect::<Vec<_>>());
    }
    cluster.ok(&["down", "--purge"]);
    assert!(!file.exists());
}

#[test]
#[ignore = "needs root and IPv6"]
fn a_server_on_all_addresses_knows_its_owner_over_ipv4_and_ipv6() {
    needs::root();
    std::net::TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).expect("this test needs the address ::1");
    let server = Server::start(Ipv6Addr::UNSPECIFIED.into());
    let ipv6 = SocketAddr::new(Ipv6Addr::LOCALHOST.into(), server.address.port());
    for (from, to) in [(OWN, server.address), (ipv6.ip(), ipv6)] {
        assert_eq!(refusal_of(from, to), None, "the owner from {from}");
        let refused = as_stranger(|| refusal_of(from, to));
        assert_eq!(refused.as_deref(), Some(api::reason::NOT_OWNER), "another user from {from}");
    }
    assert_eq!(refusal_of(ELSEWHERE, server.address).as_deref(), Some(api::reason::NO_TOKEN), "a proxy");
}

#[test]
#[ignore = "needs root and user namespaces"]
fn on_the_same_machine_other_users_cannot_pass_for_the_owner() {
    needs::root();
    let server = Server::start(OWN);
    let refused = as_stranger(|| refusal_of(OWN, server.address));
    assert_eq!(refused.as_deref(), Some(api::reason::NOT_OWNER));
    let user = STRANGER.to_string();
    let other = ["setpriv", "--reuid", &user, "--regid", &user, "--clear-groups"];
    let as_root_in_a_namespace = [&other[..], &["unshare", "--user", "--map-root-user"]].concat();
    for wrapper in [&other[..], &as_root_in_a_namespace] {
        let said = server.run(wrapper, &["get", "nodes"]);
        assert!(!said.stderr.contains("unshare failed"), "this test needs user namespaces: {}", said.stderr);
        assert_eq!(said.code, Some(1), "{wrapper:?}: {said:#?}");
        let sentence = format!("this cluster is user 0's, and this program is user {STRANGER}'s");
        assert!(said.stderr.contains(&sentence) && said.stderr.contains("holdfast token create"), "{said:#?}");
    }

    // The kernel names root for a connection whose caller has hung up, and the call can still be read.
    let call = |name: &str| {
        let mut stream = TcpStream::connect(server.address).expect("the server listens");
        stream.write_all(&call_that_makes(name)).expect("the kernel takes a small call");
        stream
    };
    let is_there = |name: &str| server.run(&[], &["get", "configmap", name]).code == Some(0);
    let waiting = call("stays");
    assert!(eventually(PATIENCE, || is_there("stays")), "the owner's call is carried out");
    drop(waiting);
    server.signal(Signal::STOP);
    as_stranger(|| drop(call("hung-up")));
    let last = call("last");
    server.signal(Signal::CONT);
    assert!(eventually(PATIENCE, || is_there("last")), "the server goes on");
    assert!(!is_there("hung-up"), "a call of another user was carried out");
    drop(last);
}
