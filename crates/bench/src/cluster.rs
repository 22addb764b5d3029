//! The measured cluster: either a running one, or a new one without proxies, which is deleted at the end.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, Instant};

use access::{Authority, Dialer, Grant, Role, private_file};
use anyhow::Context as _;
use api::v1;
use client::{Channel, Client, ClusterAddress, objects};
use console::error::CliError;
use control_core::testing::TestCluster;
use domain::id::Name;
use faults::ProcessName;
use journal::{DirDisk, SnapshotStore};
use local_cluster::{ClusterFile, HeldPort, Layout, process};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::process::Child;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tonic::transport::Endpoint;

use super::machine::{Usage, wait_until_idle};
use super::report::{Cell, Rows};
use super::{Common, kube};

/// How long the processes may take to become ready.
const READY_WITHIN: Duration = Duration::from_secs(60);
/// How long a server may take to recover from its disk, which is measured.
const RESTARTED_WITHIN: Duration = Duration::from_secs(300);
const POLL: Duration = Duration::from_millis(20);
const ANSWER_MS_MAX: u64 = 2_000;
const SERVERS: u64 = 3;
/// The process of all simulated agents.
pub(super) const AGENTS: &str = "agents";

/// A cluster under measurement.
#[derive(Debug)]
pub(super) struct Cluster {
    /// Its name.
    pub(super) id: String,
    client: Client,
    /// Servers by name, the leader as it was at the start.
    addresses: BTreeMap<String, String>,
    leader: String,
    watched: BTreeMap<String, Watched>,
    own: Option<Own>,
}

/// A process whose use of resources is shown.
#[derive(Debug)]
struct Watched {
    pid: u32,
    at_start: Usage,
}

/// The processes and files of a new cluster, which end with the measurement.
#[derive(Debug)]
struct Own {
    root: PathBuf,
    authority: Authority,
    /// Each with its log.
    children: Vec<(Child, PathBuf)>,
    /// The command of each server, by its name.
    servers: BTreeMap<String, Start>,
    /// A server that lacks the generated state, and does not run yet.
    late: Option<String>,
}

/// A command that can start a process several times.
#[derive(Clone, Debug)]
struct Start {
    executable: PathBuf,
    arguments: Vec<OsString>,
    log: PathBuf,
}

impl Start {
    /// The address at which a server listens.
    fn address(&self) -> String {
        let value = self.arguments.iter().skip_while(|argument| *argument != "--listen").nth(1);
        value.map(|address| address.to_string_lossy().into_owned()).unwrap_or_default()
    }
}

impl Own {
    /// Starts a process, and returns its id.
    fn spawn(&mut self, start: &Start) -> Result<u32, CliError> {
        let (child, started) = process::spawn(&start.executable, &start.arguments, &start.log, Stdio::null(), false)?;
        self.children.push((child, start.log.clone()));
        Ok(started.pid.unsigned_abs())
    }

    /// Fails if a process has ended.
    fn check_running(&mut self) -> Result<(), CliError> {
        for child in &mut self.children {
            if let Some(end) = end_of(child)? {
                return Err(CliError::refused(format!("a process exited before the cluster was ready {end}")));
            }
        }
        Ok(())
    }

    /// The token of an administrator of this cluster.
    fn token(&self) -> String {
        let grant =
            Grant { role: Role::Admin, name: domain::access::ADMINISTRATOR.to_owned(), number: 0, expires_at_s: 0 };
        grant.sign(&self.authority.fingerprint(), self.authority.token_key())
    }
}

/// The exit status and the end of the log of a process that has ended. The log is removed with the cluster.
fn end_of((child, log): &mut (Child, PathBuf)) -> Result<Option<String>, CliError> {
    let status = child.try_wait().context("waiting for a process")?;
    Ok(status.map(|status| format!("({status}){}", local_cluster::last_lines(log, 0))))
}

impl Drop for Own {
    fn drop(&mut self) {
        for (child, _) in &mut self.children {
            // A process that has ended already needs no signal.
            let _ = child.start_kill();
        }
        if let Err(error) = std::fs::remove_dir_all(&self.root) {
            console::print::note(format!("warning: cannot remove {}: {error}", self.root.display()));
        }
    }
}

impl Cluster {
    /// Connects to the given cluster, or starts a new one with this number of simulated agents.
    pub(super) async fn get(common: &Common, given: Option<&str>, agents: u32) -> Result<Self, CliError> {
        match given {
            Some(_) => {
                common.warn_of_server_arguments();
                Self::join(given).await
            }
            None => Self::start(common, SERVERS, agents).await,
        }
    }

    async fn join(given: Option<&str>) -> Result<Self, CliError> {
        let address = ClusterAddress::parse(given);
        let mut pids = BTreeMap::new();
        if let ClusterAddress::Directory(dir) = &address
            && let Ok(layout) = Layout::open(dir)
            && let Some(file) = ClusterFile::read(&layout)?
        {
            pids =
                file.processes.iter().map(|(name, process)| (name.to_string(), process.pid.unsigned_abs())).collect();
        }
        Self::ready(Client::new(&address), pids, None, 0).await
    }

    /// Starts a new cluster with these numbers of servers and simulated agents.
    pub(super) async fn start(common: &Common, servers: u64, agents: u32) -> Result<Self, CliError> {
        let root = common.scratch.join(format!("holdfast-bench-{}", std::process::id()));
        let authority = Authority::generate();
        let authority = authority.map_err(|error| CliError::refused(format!("making an authority: {error}")))?;
        let mut own = Own { root: root.clone(), authority, children: Vec::new(), servers: BTreeMap::new(), late: None };
        let io =
            |error: std::io::Error| CliError::refused(format!("cannot start a cluster in {}: {error}", root.display()));
        let layout = Layout::create(&root).map_err(io)?;
        let path = root.join(access::authority::FILE);
        private_file::save(&path, own.authority.to_pem()).map_err(io)?;
        let mut file = ClusterFile::new(&layout)?;
        let mut held = Vec::new();
        for id in 1..=servers {
            let port = HeldPort::take(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).map_err(io)?;
            file.servers.insert(id, port.address());
            held.push(port);
        }
        let executable = std::env::current_exe().map_err(io)?;
        let mut pids = BTreeMap::new();
        for (&id, &address) in &file.servers {
            let name = ProcessName::Server(id);
            process::write_routes(&layout, name, &file.servers).map_err(io)?;
            let mut arguments = process::server_arguments(&layout, &file, id, address, &file.servers);
            if agents == 0 {
                // The nodes of a generated state stay reachable without heartbeats.
                arguments.extend(["--lease".into(), "24h".into()]);
            }
            // The servers stay open to everybody, and have certificates for callers with TLS.
            arguments.extend(["--authority".into(), path.clone().into()]);
            arguments.extend(common.server_arguments.iter().cloned());
            let start = Start { executable: executable.clone(), arguments, log: layout.log(name) };
            pids.insert(name.to_string(), own.spawn(&start)?);
            own.servers.insert(name.to_string(), start);
        }
        if 0 < agents {
            let mut arguments = vec!["agent".into(), "--simulated".into(), agents.to_string().into()];
            for (id, address) in &file.servers {
                arguments.extend(["--server".into(), format!("{id}={address}").into()]);
            }
            pids.insert(AGENTS.to_owned(), own.spawn(&Start { executable, arguments, log: root.join("agents.log") })?);
        }
        let client = Client::of_servers(file.servers.values().map(ToString::to_string).collect())?;
        Self::ready(client, pids, Some(own), agents).await
    }

    async fn ready(
        client: Client,
        pids: BTreeMap<String, u32>,
        mut own: Option<Own>,
        agents: u32,
    ) -> Result<Self, CliError> {
        let deadline = Instant::now() + READY_WITHIN;
        // Each server announces its address soon after the group has started.
        let late = own.as_ref().and_then(|own| own.late.clone());
        let is_late = |member: &v1::Member| late.as_ref() == Some(&member.name);
        let is_reached = |status: &v1::StatusReply| {
            status.members.iter().all(|member| !member.address.is_empty() || is_late(member))
        };
        let status = loop {
            own.as_mut().map_or(Ok(()), Own::check_running)?;
            match objects::status(&client, false, ANSWER_MS_MAX).await {
                Ok(status) if !status.leader.is_empty() && agents <= status.nodes_ready && is_reached(&status) => {
                    break status;
                }
                Err(error) if deadline <= Instant::now() => return Err(error.into()),
                Ok(status) if deadline <= Instant::now() => {
                    let ready = status.nodes_ready;
                    return Err(CliError::refused(format!(
                        "timed out: {ready} of {agents} agents are connected after 60 s"
                    )));
                }
                Ok(_) | Err(_) => tokio::time::sleep(POLL).await,
            }
        };
        let addresses = status.members.into_iter().map(|member| (member.name, member.address)).collect();
        let watch = |(name, pid)| (name, Watched { pid, at_start: Usage::of(pid) });
        let watched = pids.into_iter().map(watch).collect();
        Ok(Self { id: status.cluster, client, addresses, leader: status.leader, watched, own })
    }

    pub(super) const fn client(&self) -> &Client {
        &self.client
    }

    /// Opens new connections, to the leader only or to all servers in turn.
    pub(super) async fn connections(&self, count: usize, to_all: bool) -> Result<Vec<Channel>, CliError> {
        let mut channels = Vec::with_capacity(count);
        for address in self.targets(to_all).into_iter().cycle().take(count) {
            let failed = |error| CliError::unreachable(format!("connecting to {address}: {error}"));
            channels.push(self.client.connect(address).await.map_err(failed)?);
        }
        Ok(channels)
    }

    /// The same over TLS, which calls of one machine use only if they are asked to.
    pub(super) async fn tls_connections(&self, count: usize, to_all: bool) -> Result<Vec<Channel>, CliError> {
        let own = self.own.as_ref().ok_or_else(|| CliError::refused("TLS is measured only without --cluster"))?;
        let dialer =
            Dialer::new(Some(&own.token())).map_err(|error| CliError::refused(format!("making a token: {error}")))?;
        let mut channels = Vec::with_capacity(count);
        for address in self.targets(to_all).into_iter().cycle().take(count) {
            let failed = |error| CliError::unreachable(format!("connecting to {address}: {error}"));
            let endpoint = Endpoint::from_shared(format!("https://{address}")).map_err(failed)?;
            channels.push(dialer.to(endpoint).connect().await.map_err(failed)?);
        }
        Ok(channels)
    }

    /// The Kubernetes API of the leader of a new cluster, for an administrator.
    pub(super) fn kubernetes(&self) -> Result<Arc<kube::Endpoint>, CliError> {
        let (own, address) = self.own.as_ref().zip(self.addresses.get(&self.leader)).ok_or_else(not_own)?;
        let mut config = ::kube::Config::new(format!("https://{address}").parse().context("invalid address")?);
        let authority = CertificateDer::from_pem_slice(own.authority.certificate_pem().as_bytes());
        config.root_cert = Some(vec![authority.context("invalid certificate")?.to_vec()]);
        config.tls_server_name = Some(access::authority::SERVER_NAME.to_owned());
        config.auth_info.token = Some(own.token().into());
        Ok(kube::Endpoint::new(config)?)
    }

    /// The process id and the data directory of the leader of a new cluster.
    pub(super) fn leader_process(&self) -> Result<(u32, PathBuf), CliError> {
        let (own, watched) = self.own.as_ref().zip(self.watched.get(&self.leader)).ok_or_else(not_own)?;
        Ok((watched.pid, own.root.join(&self.leader)))
    }

    /// The addresses of the leader, or of all servers.
    fn targets(&self, to_all: bool) -> Vec<&String> {
        if to_all { self.addresses.values().collect() } else { self.addresses.get(&self.leader).into_iter().collect() }
    }

    /// The resources that the leader has used so far; zero if its process is not known.
    pub(super) fn leader_usage(&self) -> Usage {
        self.watched.get(&self.leader).map(|watched| Usage::of(watched.pid)).unwrap_or_default()
    }

    /// The current memory of each server, in MiB.
    pub(super) fn servers_resident_mib(&self) -> Vec<f64> {
        let servers = self.watched.iter().filter(|(name, _)| *name != AGENTS);
        servers.map(|(_, watched)| Usage::of(watched.pid).resident_mib).collect()
    }

    /// How many leases have expired since the servers started, by their metrics.
    pub(super) async fn expired_leases(&self) -> Result<u64, CliError> {
        let mut count = 0;
        for address in self.addresses.values() {
            let page = async {
                let (mut stream, mut page) = (TcpStream::connect(address).await?, String::new());
                stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await?;
                stream.read_to_string(&mut page).await.map(|_| page)
            };
            let page = page
                .await
                .map_err(|error| CliError::unreachable(format!("reading the metrics of {address}: {error}")))?;
            let found =
                page.lines().find_map(|line| line.strip_prefix("holdfast_expired_leases_total ")?.parse::<u64>().ok());
            count += found.ok_or_else(|| CliError::refused(format!("{address} does not count expired leases")))?;
        }
        Ok(count)
    }

    /// Waits until the servers are idle: a new leader first checks all objects.
    pub(super) async fn wait_until_quiet(&self) {
        wait_until_idle(|| self.servers_cpu(), Duration::from_millis(60)).await;
    }

    /// The number of servers.
    pub(super) fn servers(&self) -> usize {
        self.addresses.len()
    }

    /// All snapshot files of a new cluster, including those that are being written.
    pub(super) fn snapshots(&self) -> BTreeSet<PathBuf> {
        let dirs = self.own.iter().flat_map(|own| own.servers.keys().map(|name| own.root.join(name).join("snapshots")));
        let files = dirs.filter_map(|dir| std::fs::read_dir(dir).ok()).flatten().flatten().map(|file| file.path());
        files
            .filter(|path| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("snapshot-")))
            .collect()
    }

    /// Kills a follower, and starts it again. Returns the time until it answers with all acknowledged changes.
    pub(super) async fn restart_follower(&mut self) -> Result<Duration, CliError> {
        let follower = self.addresses.keys().find(|name| **name != self.leader).cloned().unwrap_or_default();
        let pid = self.watched.get(&follower).map_or(0, |watched| watched.pid);
        for (child, _) in self.own()?.children.iter_mut().filter(|(child, _)| child.id() == Some(pid)) {
            // Waited for: the next one needs its directory.
            let _ = child.kill().await;
        }
        self.start_server(follower).await
    }

    /// Starts the server that [`Self::restored`] has left out. Returns the time until it answers with the leader's snapshot.
    pub(super) async fn start_late_server(&mut self) -> Result<Duration, CliError> {
        let late = self.own()?.late.take().ok_or_else(|| CliError::refused("all servers run already"))?;
        self.start_server(late).await
    }

    /// Starts one real agent, on whose node no pod is placed. Returns the id of its process.
    pub(super) fn start_idle_agent(&mut self) -> Result<u32, CliError> {
        let servers: Vec<String> = self.addresses.values().cloned().collect();
        let own = self.own()?;
        let flags = ["agent", "--name", "real", "--runtime", "process", "--taint", "bench:NoSchedule", "--data-dir"];
        let mut arguments: Vec<OsString> = flags.map(Into::into).into();
        arguments.extend([own.root.join("real").into(), "--storage-root".into(), own.root.join("storage").into()]);
        arguments.extend(servers.into_iter().flat_map(|address| ["--server".into(), address.into()]));
        let executable =
            std::env::current_exe().map_err(|error| CliError::refused(format!("starting an agent: {error}")))?;
        own.spawn(&Start { executable, arguments, log: own.root.join("real.log") })
    }

    /// Waits until the cluster has an identity. Servers refuse each other if their directories have different ones.
    async fn identity(&self) -> Result<String, CliError> {
        let began_at = Instant::now();
        while began_at.elapsed() < READY_WITHIN {
            match objects::status(&self.client, false, ANSWER_MS_MAX).await?.identity {
                identity if identity.is_empty() => tokio::time::sleep(POLL).await,
                identity => return Ok(identity),
            }
        }
        Err(CliError::refused("timed out: the cluster has no identity after 60 s"))
    }

    fn own(&mut self) -> Result<&mut Own, CliError> {
        self.own.as_mut().ok_or_else(not_own)
    }

    async fn start_server(&mut self, follower: String) -> Result<Duration, CliError> {
        let own = self.own()?;
        let start = own.servers.get(&follower).cloned();
        let start =
            start.ok_or_else(|| CliError::refused(format!("{follower} was not started by this measurement")))?;
        let began_at = Instant::now();
        let pid = own.spawn(&start)?;
        self.watched.insert(follower.clone(), Watched { pid, at_start: Usage::of(pid) });
        let client = Client::of_servers(vec![start.address()])?;
        loop {
            let status = objects::status(&client, false, ANSWER_MS_MAX).await;
            if status.is_ok_and(|status| status.answered_by == follower) {
                return Ok(began_at.elapsed());
            }
            if let Some(end) = self.own()?.children.last_mut().map_or(Ok(None), end_of)? {
                return Err(CliError::unreachable(format!("{follower} exited after its restart {end}")));
            }
            if RESTARTED_WITHIN < began_at.elapsed() {
                return Err(CliError::unreachable(format!("{follower} does not answer after its restart")));
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Stops all servers, and starts them again with a generated state of so many pods, as if each had received it as a
    /// snapshot. One may be left out. Returns the time that they took.
    pub(super) async fn restored(mut self, pods: u32, has_late_server: bool) -> Result<(Self, Duration), CliError> {
        // A position in the log that is higher than all existing entries.
        const INDEX: u64 = 1 << 32;
        const TERM: u64 = 1 << 16;
        let (id, identity) = (self.id.clone(), self.identity().await?);
        let making = tokio::task::spawn_blocking(move || {
            [pods, 0].map(|pods| {
                let mut state = TestCluster::in_cluster(&id, pods).follower;
                state.identity = Name::new(&identity);
                codec::encode(&state)
            })
        });
        let [state, empty] =
            making.await.map_err(|error| CliError::refused(format!("generating the state: {error}")))?;
        let mut own = self.own.take().ok_or_else(not_own)?;
        for (mut child, _) in own.children.drain(..) {
            // Waited for: the next one needs its directory.
            let _ = child.kill().await;
        }
        let mut servers = own.servers.clone();
        own.late = has_late_server.then(|| servers.pop_last()).flatten().map(|(name, _)| name);
        for name in own.servers.keys() {
            let (index, state) = if servers.contains_key(name) { (INDEX, &state) } else { (INDEX / 2, &empty) };
            let failed =
                |error: &dyn std::fmt::Display| CliError::refused(format!("cannot write the state of {name}: {error}"));
            let disk = DirDisk::open(own.root.join(name).join("snapshots")).map_err(|error| failed(&error))?;
            let mut snapshots = SnapshotStore::open(disk).map_err(|error| failed(&error))?;
            snapshots.save(index, TERM, state).map_err(|error| failed(&error))?;
        }
        let began_at = Instant::now();
        let mut pids = BTreeMap::new();
        for (name, start) in &servers {
            pids.insert(name.clone(), own.spawn(start)?);
        }
        let client = Client::of_servers(servers.values().map(Start::address).collect())?;
        Ok((Self::ready(client, pids, Some(own), 0).await?, began_at.elapsed()))
    }

    /// The processor time of all watched processes so far, without the agents.
    pub(super) fn servers_cpu(&self) -> Duration {
        self.watched.iter().filter(|(name, _)| *name != AGENTS).map(|(_, watched)| Usage::of(watched.pid).cpu).sum()
    }

    /// The resources that each process has used since `began_at`.
    pub(super) fn costs(&self, began_at: Instant) -> Rows {
        let mut rows = Rows::new("processes", &["PROCESS", "RESIDENT MIB", "PEAK MIB", "CPU S", "CPU %"]);
        let elapsed = began_at.elapsed().as_secs_f64();
        for (name, watched) in &self.watched {
            let now = Usage::of(watched.pid);
            let cpu = now.cpu.saturating_sub(watched.at_start.cpu).as_secs_f64();
            let role = if *name == self.leader { format!("{name} (leader)") } else { name.clone() };
            rows.push(vec![
                Cell::word(role),
                Cell::Number(now.resident_mib, 1),
                Cell::Number(now.peak_mib, 1),
                Cell::Number(cpu, 2),
                Cell::Number(cpu / elapsed * 100.0, 0),
            ]);
        }
        rows
    }

    /// Ends the processes of a new cluster, and deletes its files.
    pub(super) async fn end(mut self) {
        let Some(own) = &mut self.own else { return };
        for (child, _) in &mut own.children {
            // The end of the process is awaited, because its files are deleted next.
            let _ = child.kill().await;
        }
    }
}

fn not_own() -> CliError {
    CliError::refused("expected a cluster that this measurement started")
}
