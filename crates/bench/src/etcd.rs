//! Starts a group of the machine's etcd, to measure them with the same clients and on the same disk. The messages
//! have only the fields that this needs.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use access::{Channel, Dialer};
use console::error::CliError;
use local_cluster::HeldPort;
use tokio::process::{Child, Command};
use tonic::Status;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Endpoint;

use super::client::{Client, Done, Mode};

const PROGRAM: &str = "etcd";
const READY_WITHIN: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(10);

/// `etcdserverpb.PutRequest`.
#[derive(Clone, PartialEq, prost::Message)]
struct PutRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// `etcdserverpb.RangeRequest`, of one key.
#[derive(Clone, PartialEq, prost::Message)]
struct RangeRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
}

/// `etcdserverpb.StatusResponse`: the answering member, and the leader.
#[derive(Clone, PartialEq, prost::Message)]
struct StatusResponse {
    #[prost(message, tag = "1")]
    header: Option<Header>,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

/// `etcdserverpb.ResponseHeader`.
#[derive(Clone, PartialEq, prost::Message)]
struct Header {
    #[prost(uint64, tag = "2")]
    member_id: u64,
}

/// An answer whose content does not matter.
#[derive(Clone, PartialEq, prost::Message)]
struct Anything {}

/// A running group. Ended when dropped.
#[derive(Debug)]
pub(super) struct Etcd {
    root: PathBuf,
    /// Each member's command and process, and its address for clients.
    commands: Vec<Command>,
    children: Vec<Child>,
    clients: Vec<String>,
    leader: String,
}

impl Drop for Etcd {
    fn drop(&mut self) {
        for child in &mut self.children {
            // A process that has ended already needs no signal.
            let _ = child.start_kill();
        }
        if let Err(error) = std::fs::remove_dir_all(&self.root) {
            console::print::note(format!("warning: cannot remove {}: {error}", self.root.display()));
        }
    }
}

impl Etcd {
    /// Starts a group if that is wanted. Warns if this machine has no etcd.
    pub(super) async fn start_if(is_wanted: bool, scratch: &Path, members: u64) -> Result<Option<Self>, CliError> {
        if !is_wanted {
            return Ok(None);
        }
        if Command::new(PROGRAM).arg("--version").stdout(Stdio::null()).status().await.is_err() {
            console::print::note("warning: etcd is not installed on this machine, so it is not measured");
            return Ok(None);
        }
        let root = scratch.join(format!("holdfast-etcd-{}", std::process::id()));
        let io = |error: std::io::Error| CliError::refused(format!("starting etcd in {}: {error}", root.display()));
        std::fs::create_dir_all(&root).map_err(io)?;
        let mut addresses = Vec::new();
        let mut held = Vec::new();
        for _ in 0..2 * members {
            let port = HeldPort::take(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).map_err(io)?;
            addresses.push(format!("http://{}", port.address()));
            held.push(port);
        }
        drop(held);
        let (clients, peers) = addresses.split_at(addresses.len() / 2);
        let group: Vec<String> = peers.iter().enumerate().map(|(n, peer)| format!("m{n}={peer}")).collect();
        let mut etcd =
            Self { root, commands: Vec::new(), children: Vec::new(), clients: clients.to_vec(), leader: String::new() };
        for (number, (client, peer)) in clients.iter().zip(peers).enumerate() {
            let mut command = Command::new(PROGRAM);
            command
                .args(["--name", &format!("m{number}"), "--log-level", "error", "--initial-cluster-state", "new"])
                .args(["--initial-cluster", &group.join(",")])
                .args(["--listen-client-urls", client, "--advertise-client-urls", client])
                .args(["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer])
                // Large values would exceed the usual 2 GiB within seconds.
                .args(["--quota-backend-bytes", "8589934592", "--data-dir"])
                .arg(etcd.root.join(format!("m{number}")))
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .kill_on_drop(true);
            etcd.children.push(spawn(&mut command)?);
            etcd.commands.push(command);
        }
        etcd.leader = find_leader(clients).await?;
        Ok(Some(etcd))
    }

    /// Kills the leader, waits until another one acknowledges a change, and starts the member again. Returns the wait.
    pub(super) async fn kill_leader(&mut self) -> Result<Duration, CliError> {
        let number = self.clients.iter().position(|address| *address == self.leader).unwrap_or_default();
        let began_at = Instant::now();
        self.children[number].kill().await.map_err(|error| CliError::refused(format!("killing etcd: {error}")))?;
        self.leader = find_leader(&self.clients).await?;
        let acknowledged = put(&connect(&self.leader).await?, "failover", String::new()).await;
        acknowledged.map_err(|status| CliError::refused(format!("etcd refused a change: {}", status.message())))?;
        let took = began_at.elapsed();
        self.children[number] = spawn(&mut self.commands[number])?;
        // A change through the restarted member shows that it is back.
        loop {
            if let Ok(channel) = connect(&self.clients[number]).await
                && put(&channel, "failover", String::new()).await.is_ok()
            {
                return Ok(took);
            }
            if READY_WITHIN < began_at.elapsed() {
                return Err(CliError::unreachable("a member of etcd has not come back after 30 s"));
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// New connections to the leader.
    pub(super) async fn connections(&self, count: usize) -> Result<Vec<Channel>, CliError> {
        let mut channels = Vec::with_capacity(count);
        for _ in 0..count {
            channels.push(connect(&self.leader).await?);
        }
        Ok(channels)
    }
}

fn spawn(command: &mut Command) -> Result<Child, CliError> {
    command.spawn().map_err(|error| CliError::refused(format!("starting etcd: {error}")))
}

/// Changes one key.
pub(super) async fn put(channel: &Channel, key: &str, value: String) -> Result<(), Status> {
    let request = PutRequest { key: key.into(), value: value.into_bytes() };
    ask::<_, Anything>(channel, "/etcdserverpb.KV/Put", request).await.map(drop)
}

async fn connect(address: &str) -> Result<Channel, CliError> {
    let failed = |error| CliError::unreachable(format!("connecting to etcd at {address}: {error}"));
    let endpoint = Endpoint::from_shared(address.to_owned()).map_err(failed)?;
    Dialer::default().to(endpoint).connect().await.map_err(failed)
}

async fn find_leader(clients: &[String]) -> Result<String, CliError> {
    let deadline = Instant::now() + READY_WITHIN;
    while Instant::now() < deadline {
        for address in clients {
            let Ok(channel) = connect(address).await else { continue };
            let status = ask::<_, StatusResponse>(&channel, "/etcdserverpb.Maintenance/Status", Anything {}).await;
            let leads = |status: StatusResponse| {
                status.leader != 0 && status.header.is_some_and(|header| header.member_id == status.leader)
            };
            if status.is_ok_and(leads) {
                return Ok(address.clone());
            }
        }
        tokio::time::sleep(POLL).await;
    }
    Err(CliError::unreachable("etcd has no leader after 30 s"))
}

async fn ask<Q, R>(channel: &Channel, path: &'static str, request: Q) -> Result<R, Status>
where
    Q: prost::Message + Default + 'static,
    R: prost::Message + Default + 'static,
{
    let mut client = Grpc::new(channel.clone());
    client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
    let codec = tonic_prost::ProstCodec::<Q, R>::default();
    let reply = client.unary(tonic::Request::new(request), PathAndQuery::from_static(path), codec).await?;
    Ok(reply.into_inner())
}

/// Sends requests to etcd until the time is over, as [`Client::run`] does for Holdfast.
pub(super) async fn run(mut client: Client, mode: Mode, channel: Channel) -> Done {
    let mut done = Done::default();
    let outcome = async {
        loop {
            let (key, value) = (client.object(), client.next_payload());
            let began_at = Instant::now();
            let is_write = mode != Mode::Read || client.sent == 1;
            if is_write {
                put(&channel, &key, value).await?;
            } else {
                ask::<_, Anything>(&channel, "/etcdserverpb.KV/Range", RangeRequest { key: key.into_bytes() }).await?;
            }
            if !client.note(&mut done, began_at) {
                return Ok::<(), Status>(());
            }
        }
    };
    let outcome = outcome.await;
    done.refused = outcome.err().map(|status| status.message().to_owned());
    done
}
