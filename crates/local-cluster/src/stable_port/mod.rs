//! The stable port: one address for Kubernetes clients, which know only one server and do not fail over.
//!
//! It forwards each connection to one server, without reading it, and never moves a connection: no byte is sent twice. Any user
//! can connect, so its connections to the servers are [`outbound`] ones, which give no rights.

mod choice;
mod probe;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::pin::pin;
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use self::choice::Servers;

/// The ports that are drawn from. They are below the node ports of services, and below the ports that the kernel gives to
/// connections, one of which could take the port while the cluster is stopped.
const PORTS: Range<u16> = 16_384..19_900;
/// Beyond this, further connections wait in the listener's backlog. Each needs two open files.
const CONNECTIONS_MAX: usize = 256;
/// The pause after a failed accept, which happens when the process is out of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// How long a new connection waits for a ready follower when only the leader is known to be ready.
const FOLLOWER_WAIT: Duration = Duration::from_millis(100);
/// How long connecting to a server may take. The backlog of a paused server can be full.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a client may keep its place after the server has closed. It may still read the rest, which an earlier close could drop.
const LINGER_MAX: Duration = Duration::from_secs(30);

/// A proxy to the servers that runs until it is dropped.
#[derive(Debug)]
pub(crate) struct StablePort {
    address: SocketAddr,
    servers: watch::Sender<Servers>,
    /// Whether any connection is open. Servers are probed only then.
    is_used: watch::Receiver<bool>,
    probes: JoinSet<()>,
    _listener: JoinSet<()>,
}

impl StablePort {
    /// Listens on the former port if that is free, else on another one.
    pub(crate) async fn listen(former: Option<SocketAddr>) -> io::Result<Self> {
        let listener = bind(former).await?;
        let address = listener.local_addr()?;
        let (servers, servers_seen) = watch::channel(Servers::default());
        let (set_used, is_used) = watch::channel(false);
        let mut task = JoinSet::new();
        task.spawn(serve(listener, servers_seen, set_used));
        Ok(Self { address, servers, is_used, probes: JoinSet::new(), _listener: task })
    }

    pub(crate) const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Replaces the list of servers. Connections to those that are left out are closed.
    pub(crate) fn set_servers(&mut self, addresses: &BTreeMap<u64, SocketAddr>) {
        self.servers.send_modify(|servers| servers.replace(addresses));
        // Dropping the former set aborts its tasks.
        self.probes = JoinSet::new();
        for (&id, &address) in addresses {
            self.probes.spawn(probe::keep_probing(id, address, self.servers.clone(), self.is_used.clone()));
        }
    }
}

/// Binds the former port, or else the first free one from a random start. tokio sets `SO_REUSEADDR`, so the connections of an
/// earlier launcher do not block the port.
async fn bind(former: Option<SocketAddr>) -> io::Result<TcpListener> {
    let start = getrandom::u32().map_err(io::Error::other)? as usize % PORTS.len();
    let drawn = PORTS.cycle().skip(start).take(PORTS.len());
    for port in former.map(|address| address.port()).into_iter().chain(drawn) {
        match TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
            bound => return bound,
        }
    }
    Err(io::Error::new(
        io::ErrorKind::AddrInUse,
        format!("all ports from {} to {} are in use", PORTS.start, PORTS.end - 1),
    ))
}

async fn serve(listener: TcpListener, servers: watch::Receiver<Servers>, is_used: watch::Sender<bool>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok((client, _)) => {
                    connections.spawn(forward(client, servers.clone()));
                }
                Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
            },
            // The client learns of an error through its closed connection.
            Some(_) = connections.join_next() => {}
        }
        is_used.send_replace(!connections.is_empty());
    }
}

/// Forwards one connection until either side closes it, or until the client is better off with another server.
async fn forward(mut client: TcpStream, mut servers: watch::Receiver<Servers>) -> io::Result<()> {
    let candidates = candidates(&mut servers).await.map_err(io::Error::other)?;
    let (id, mut server) = connect_to_first(candidates).await.ok_or(io::ErrorKind::ConnectionRefused)?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    tokio::select! {
        copied = copy(&mut client, &mut server) => copied,
        // Each probe changes the channel, so the time is compared anew.
        left = servers.wait_for(|servers| servers.should_leave(id, Instant::now())) => {
            left.map(drop).map_err(io::Error::other)
        }
    }
}

/// Copies in both directions, until both have ended or the server's has ended [`LINGER_MAX`] ago.
async fn copy(client: &mut TcpStream, server: &mut TcpStream) -> io::Result<()> {
    async fn pass_on(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>) -> io::Result<()> {
        tokio::io::copy(&mut from, &mut to).await?;
        to.shutdown().await
    }
    let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
    let (mut requests, mut answers) = (pin!(pass_on(from_client, to_server)), pin!(pass_on(from_server, to_client)));
    tokio::select! {
        ended = &mut requests => match ended {
            Ok(()) => answers.await,
            Err(error) => Err(error),
        },
        ended = &mut answers => match ended {
            Ok(()) => timeout(LINGER_MAX, requests).await?,
            Err(error) => Err(error),
        },
    }
}

/// The servers, best first, as soon as the probes have found a good one or have all ended.
async fn candidates(servers: &mut watch::Receiver<Servers>) -> Result<Vec<(u64, SocketAddr)>, watch::error::RecvError> {
    servers.wait_for(|servers| servers.has_ready() || servers.are_all_probed()).await?;
    let follower = servers.wait_for(|servers| servers.has_ready_follower() || servers.are_all_probed());
    if let Ok(found) = timeout(FOLLOWER_WAIT, follower).await {
        found?;
    }
    Ok(servers.borrow().ranked())
}

/// Connects to the first server that accepts. A server may have ended since its last probe.
async fn connect_to_first(candidates: Vec<(u64, SocketAddr)>) -> Option<(u64, TcpStream)> {
    for (id, address) in candidates {
        if let Ok(Ok(stream)) = timeout(CONNECT_TIMEOUT, outbound::connect(address)).await {
            return Some((id, stream));
        }
    }
    None
}
