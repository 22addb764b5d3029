//! Three servers under a cap on their memory, and the cost of each request to them.

use crate::harness::{Cluster, SERVERS, Turn, Turns};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use serde_json::Value;
use std::fs;
use std::io::ErrorKind;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;

/// No server may have more memory than this, and one ends if it asks for so much more than it had at its start.
const CAP_KIB: u64 = 1 << 20;
const GROWTH_KIB_MAX: u64 = 100 << 10;
/// The promised two seconds, in the unit of `/proc`. Without optimisation, the libraries for YAML and for patterns need up to eight
/// on a busy machine.
const TICKS_MAX: u64 = if cfg!(debug_assertions) { 2_000 } else { 200 };
/// The size of a gRPC message is checked on a thread that also serves the other servers. Without optimisation, and on a busy machine,
/// that can outlast the usual election timeout.
const RAFT_TICK: &str =
    if cfg!(debug_assertions) { "--server-argument=--tick=800ms" } else { "--server-argument=--tick=200ms" };
/// How long that much processor time may take, for a server that shares the processors with the other tests.
const PATIENCE: Duration = Duration::from_secs(300);

/// Each of these tests keeps a processor busy. With more of them, a server runs out of time for a write that it has forwarded.
static BUSY_SERVERS: Turns = Turns::new(1);

/// The method, the path and the media type of a request.
pub(super) type Route<'a> = (&'a str, &'a str, &'a str);

pub(super) struct Servers {
    cluster: Cluster,
    runtime: Runtime,
    token: String,
    authority: Vec<u8>,
    term: Value,
    /// The servers take turns.
    requests: usize,
    ticks_max: u64,
    /// A line for each request that has cost too much, or has got the wrong response.
    faults: Vec<String>,
    _turn: Turn,
}

impl Servers {
    pub(super) fn start() -> Self {
        Self::start_with(&[])
    }

    pub(super) fn start_with(flags: &[&str]) -> Self {
        let turn = BUSY_SERVERS.take();
        let cluster = Cluster::up_with(&[&["--nodes=1", RAFT_TICK], flags].concat());
        let text = fs::read_to_string(cluster.path("kubeconfig")).expect("up has written it");
        let config = api::manifest::parse_value("kubeconfig", &text).expect("a kubeconfig is YAML");
        let field = |pointer| config.pointer(pointer).and_then(Value::as_str).expect("the kubeconfig has it");
        let authority = BASE64_STANDARD.decode(field("/clusters/0/cluster/certificate-authority-data"));
        for server in SERVERS {
            // This limit counts addresses, and the allocator has reserved many that it does not use.
            let pid = process(&cluster, server);
            let cap = Some((memory_kib(pid, "VmData:") + CAP_KIB) << 10);
            prlimit(Some(pid), Resource::Data, Rlimit { current: cap, maximum: cap }).expect("the server is ours");
        }
        Self {
            runtime: tokio::runtime::Builder::new_current_thread().enable_all().build().expect("it starts"),
            token: field("/users/0/user/token").to_owned(),
            authority: authority.expect("it is base64"),
            term: cluster.status()["term"].take(),
            requests: 0,
            ticks_max: TICKS_MAX,
            faults: Vec::new(),
            cluster,
            _turn: turn,
        }
    }

    /// Expects a refusal that names a limit.
    pub(super) fn refuses(&mut self, name: &str, route: Route<'_>, body: &[u8], limit: &str) {
        let response = self.send(name, route, body);
        self.expect(name, &response, response.starts_with("HTTP/1.1 4") && response.contains(limit));
    }

    pub(super) fn takes(&mut self, name: &str, route: Route<'_>, body: &[u8]) {
        // The limit on processor time is for refusals. This request is also stored, replicated and rendered.
        self.ticks_max = u64::MAX;
        let response = self.send(name, route, body);
        self.ticks_max = TICKS_MAX;
        self.expect(name, &response, response.starts_with("HTTP/1.1 2"));
    }

    pub(super) fn expect(&mut self, name: &str, response: &str, is_right: bool) {
        if !is_right {
            self.faults.push(format!("{name}: {response:.700}"));
        }
    }

    fn send(&mut self, name: &str, (method, path, media_type): Route<'_>, body: &[u8]) -> String {
        let head = format!(
            "{method} {path} HTTP/1.1\r\nhost: test\r\nconnection: close\r\nauthorization: Bearer {}\r\n\
             content-type: {media_type}\r\ncontent-length: {}\r\n\r\n",
            self.token,
            body.len()
        );
        let authority = self.authority.clone();
        self.measure(name, async |address| {
            let stream = TcpStream::connect(address).await.expect("the server listens");
            let (host, _) = address.rsplit_once(':').expect("an address has a port");
            let mut stream = access::bundle::connect(stream, host, &authority).await.expect("it has TLS");
            stream.write_all(&[head.as_bytes(), body].concat()).await.expect("the server reads");
            stream.flush().await.expect("the server reads");
            let mut response = Vec::new();
            if let Err(error) = stream.read_to_end(&mut response).await {
                assert_eq!(error.kind(), ErrorKind::UnexpectedEof, "{name}");
            }
            String::from_utf8_lossy(&response).into_owned()
        })
    }

    /// Makes a request to the address of the next server, and checks its cost there.
    pub(super) fn measure<T>(&mut self, name: &str, request: impl AsyncFnOnce(&str) -> T) -> T {
        let server = SERVERS[self.requests % SERVERS.len()];
        self.requests += 1;
        let pid = process(&self.cluster, server);
        let address = self.cluster.address(server);
        // This sets the peak of the resident memory to its present size.
        fs::write(proc_file(pid, "clear_refs"), "5").expect("the server is ours");
        let peak_before = memory_kib(pid, "VmHWM:");
        let ticks_before = ticks(pid);
        let response = self.runtime.block_on(async { tokio::time::timeout(PATIENCE, request(&address)).await });
        let peak = memory_kib(pid, "VmHWM:");
        assert!(peak <= CAP_KIB, "{name}: the server has had {peak} KiB");
        let growth_kib = peak.saturating_sub(peak_before);
        let ticks = ticks(pid) - ticks_before;
        let cost = format!("{} MiB and {} ms of processor time", growth_kib >> 10, 10 * ticks);
        self.expect(name, &cost, growth_kib <= GROWTH_KIB_MAX && ticks <= self.ticks_max);
        response.unwrap_or_else(|_| panic!("{name}: no response"))
    }

    /// Makes any number of requests, and checks that no server has exceeded its cap.
    pub(super) fn flood(&self, requests: impl AsyncFnOnce(&Cluster)) {
        let flooding = async { tokio::time::timeout(PATIENCE, requests(&self.cluster)).await };
        self.runtime.block_on(flooding).expect("every request has a response");
        for server in SERVERS {
            let peak = memory_kib(process(&self.cluster, server), "VmHWM:");
            assert!(peak <= CAP_KIB, "{server} has had {peak} KiB");
        }
    }

    /// Fails for each fault so far, and unless the same leader still leads all servers.
    pub(super) fn finish(self) {
        assert!(self.faults.is_empty(), "{}", self.faults.join("\n"));
        self.cluster.wait_same_digest();
        assert!(self.term.is_u64());
        assert_eq!(self.cluster.status()["term"], self.term);
    }
}

fn process(cluster: &Cluster, server: &str) -> Pid {
    let pid = cluster.description()["processes"][server]["pid"].as_i64().and_then(|pid| pid.try_into().ok());
    pid.and_then(Pid::from_raw).expect("the server runs")
}

fn proc_file(pid: Pid, name: &str) -> String {
    format!("/proc/{}/{name}", pid.as_raw_nonzero())
}

/// A line of the status of a process.
fn memory_kib(pid: Pid, name: &str) -> u64 {
    let status = fs::read_to_string(proc_file(pid, "status")).expect("the server runs");
    let size = status.lines().find_map(|line| line.strip_prefix(name)?.strip_suffix("kB"));
    size.and_then(|size| size.trim().parse().ok()).expect("the server runs")
}

/// The processor time of a process, in the program and in the kernel.
fn ticks(pid: Pid) -> u64 {
    let stat = fs::read_to_string(proc_file(pid, "stat")).expect("the server runs");
    let (_, fields) = stat.rsplit_once(") ").expect("the name of the program is in brackets");
    fields.split(' ').skip(11).take(2).map(|ticks| ticks.parse::<u64>().expect("it is a number")).sum()
}
