//! Passes connections and datagrams on by sockets of this process, where the kernel cannot do it: from and to the machine, and in
//! networks that pods share.

use std::io;
use std::net::{self, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use socket2::SockRef;
use tokio::io::Interest;
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;

use crate::listeners::Protocol;
use crate::namespace::Worker;

/// How many TCP connections are forwarded in each direction. Further ones wait.
pub(crate) const CONNECTIONS_MAX: usize = 8_192;
/// How many pairs of UDP addresses are served in each direction. A new pair takes the place of the oldest one.
const FLOWS_MAX: usize = 1_024;
/// How many datagrams of a pair may wait. Further ones are lost.
const DATAGRAMS_MAX: usize = 64;
/// A pair of UDP addresses is forgotten after this time without a datagram.
const FLOW_IDLE: Duration = Duration::from_secs(60);
/// The pause after an error of a socket that stays in use, usually for lack of descriptors.
pub(crate) const ERROR_PAUSE: Duration = Duration::from_millis(100);
const BUFFER_BYTES: usize = 32 << 10;
const DATAGRAM_BYTES_MAX: usize = u16::MAX as usize;
/// The pause before another attempt to bind a port that another program has.
const BIND_PAUSE: Duration = Duration::from_millis(500);
const BACKLOG: u32 = 1_024;

/// Serves ports, which share its limits. It never gives up on a target: delay, silence and resets reach the caller.
#[derive(Debug)]
pub struct Relay {
    /// The namespace from which targets are called, if it is not that of the ports.
    worker: Option<Worker>,
    connections: Arc<Semaphore>,
    flows: Mutex<Flows>,
}

/// A port of a relay. It is closed when this is dropped; its TCP connections go on.
#[derive(Debug)]
pub struct OpenPort {
    pub(crate) address: SocketAddr,
    targets: watch::Sender<Vec<SocketAddr>>,
    /// Why it is not open yet.
    pub(crate) failure: watch::Receiver<Option<String>>,
    _task: JoinSet<()>,
}

impl OpenPort {
    /// Replaces the targets of new connections. A sender of datagrams gets another target if its own is not among these.
    pub fn set_targets(&self, targets: Vec<SocketAddr>) {
        self.targets.send_if_modified(|present| std::mem::replace(present, targets) != *present);
    }
}

enum Bound {
    Tcp(TcpListener),
    Udp(UdpSocket),
}

/// The targets of a port, which get new callers in turn.
struct Targets {
    all: watch::Receiver<Vec<SocketAddr>>,
    turn: usize,
}

impl Targets {
    fn next(&mut self) -> Option<SocketAddr> {
        let all = self.all.borrow();
        self.turn = self.turn.wrapping_add(1);
        Some(all[self.turn.checked_rem(all.len())?])
    }
}

impl Relay {
    /// Without `worker`, the targets are in the network of the ports, and connections to them are [`outbound`] ones.
    pub fn new(worker: Option<Worker>) -> Arc<Self> {
        Arc::new(Self { worker, connections: Arc::new(Semaphore::new(CONNECTIONS_MAX)), flows: Mutex::default() })
    }

    /// Opens a port. The first attempt is made before this returns, and further ones follow while it is taken.
    pub fn open(self: &Arc<Self>, protocol: Protocol, address: SocketAddr, targets: Vec<SocketAddr>) -> OpenPort {
        let relay = Arc::clone(self);
        let describe = move |bound: &io::Result<Bound>| {
            bound.as_ref().err().map(|error| format!("listening on {address}: {error}"))
        };
        let mut bound = bind(protocol, address);
        if let Some(error) = bound.as_ref().err().filter(|error| error.kind() != io::ErrorKind::AddrInUse) {
            tracing::warn!(%address, %error, "opening a port");
        }
        let (report, failure) = watch::channel(describe(&bound));
        let (targets, all) = watch::channel(targets);
        let mut task = JoinSet::new();
        task.spawn(async move {
            let targets = Targets { all, turn: 0 };
            loop {
                match bound {
                    Ok(Bound::Tcp(listener)) => return relay.serve_streams(listener, targets).await,
                    Ok(Bound::Udp(socket)) => return relay.serve_datagrams(Arc::new(socket), address, targets).await,
                    Err(_) => tokio::time::sleep(BIND_PAUSE).await,
                }
                bound = bind(protocol, address);
                report.send_replace(describe(&bound));
            }
        });
        OpenPort { address, targets, failure, _task: task }
    }

    async fn serve_streams(self: Arc<Self>, listener: TcpListener, mut targets: Targets) {
        loop {
            let (client, _) = accept(&listener).await;
            let permit = Arc::clone(&self.connections).acquire_owned().await;
            let (relay, target) = (Arc::clone(&self), targets.next());
            tokio::spawn(async move {
                match relay.connect(target).await {
                    Ok(server) => streams(client, server).await,
                    Err(_) => reset(client),
                }
                drop(permit);
            });
        }
    }

    async fn connect(&self, target: Option<SocketAddr>) -> io::Result<TcpStream> {
        let target = target.ok_or(io::ErrorKind::ConnectionRefused)?;
        match &self.worker {
            Some(worker) => worker.run(async { TcpSocket::new_v4() }).await?.connect(target).await,
            None => outbound::connect_to_pod(target).await,
        }
    }

    async fn serve_datagrams(self: Arc<Self>, socket: Arc<UdpSocket>, address: SocketAddr, mut targets: Targets) {
        let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
        // The tasks have the socket, so they must end with this one.
        let mut tasks = JoinSet::new();
        loop {
            let Ok((length, client)) = socket.recv_from(&mut buffer).await else { continue };
            let Some(queue) = crate::lock(&self.flows).pass([client, address], &buffer[..length]) else { continue };
            let Some(target) = targets.next() else { continue };
            let (relay, socket, mut all) = (Arc::clone(&self), Arc::clone(&socket), targets.all.clone());
            // After an error, datagrams are lost, and the next one begins a new task.
            while tasks.try_join_next().is_some() {}
            tasks.spawn(async move {
                let inside = relay.near_targets(UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))).await?;
                inside.connect(target).await?;
                tokio::select! {
                    biased;
                    _ = all.wait_for(|all| !all.contains(&target)) => Ok(()),
                    ended = datagrams(inside, queue, |data| drop(socket.try_send_to(data, client))) => ended,
                }
            });
        }
    }

    async fn near_targets<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) -> T {
        match &self.worker {
            Some(worker) => worker.run(work).await,
            None => work.await,
        }
    }
}

fn bind(protocol: Protocol, address: SocketAddr) -> io::Result<Bound> {
    match protocol {
        Protocol::Tcp => {
            let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
            socket.set_reuseaddr(true)?;
            socket.bind(address)?;
            socket.listen(BACKLOG).map(Bound::Tcp)
        }
        Protocol::Udp => {
            let socket = net::UdpSocket::bind(address)?;
            socket.set_nonblocking(true)?;
            UdpSocket::from_std(socket).map(Bound::Udp)
        }
    }
}

/// The next connection.
pub(crate) async fn accept(listener: &TcpListener) -> (TcpStream, SocketAddr) {
    loop {
        match listener.accept().await {
            Ok(accepted) => return accepted,
            Err(error) => tracing::warn!(%error, "accepting a connection"),
        }
        tokio::time::sleep(ERROR_PAUSE).await;
    }
}

/// Copies in both directions until both have ended. If one connection breaks, so does the other.
pub(crate) async fn streams(mut one: TcpStream, mut other: TcpStream) {
    let copied = async {
        one.set_nodelay(true)?;
        other.set_nodelay(true)?;
        // Notices a peer that has vanished.
        [&one, &other].into_iter().try_for_each(|stream| SockRef::from(stream).set_keepalive(true))?;
        tokio::io::copy_bidirectional_with_sizes(&mut one, &mut other, BUFFER_BYTES, BUFFER_BYTES).await
    };
    if copied.await.is_err() {
        reset(one);
        reset(other);
    }
}

/// Ends a connection so that its peer sees an error.
pub(crate) fn reset(stream: TcpStream) {
    // If this fails, the connection ends in order.
    let _ = SockRef::from(&stream).set_linger(Some(Duration::ZERO));
}

/// The pairs of UDP addresses that have a task, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Flows(Vec<([SocketAddr; 2], mpsc::Sender<Vec<u8>>)>);

impl Flows {
    /// Passes a datagram to the task of its pair. If there is none, returns the queue for a new one.
    pub(crate) fn pass(&mut self, ends: [SocketAddr; 2], data: &[u8]) -> Option<mpsc::Receiver<Vec<u8>>> {
        let known = self.0.iter().rfind(|(known, queue)| *known == ends && !queue.is_closed());
        let (queue, new) = match known {
            Some((_, queue)) => (queue.clone(), None),
            None => {
                self.0.retain(|(_, queue)| !queue.is_closed());
                if FLOWS_MAX <= self.0.len() {
                    self.0.remove(0);
                }
                let (queue, new) = mpsc::channel(DATAGRAMS_MAX);
                self.0.push((ends, queue.clone()));
                (queue, Some(new))
            }
        };
        // A full queue loses the datagram, as a full socket does.
        let _ = queue.try_send(data.to_vec());
        new
    }
}

/// Sends the datagrams of a queue by a connected socket, and passes on the answers, until the pair is idle or forgotten.
pub(crate) async fn datagrams(
    socket: UdpSocket,
    mut queue: mpsc::Receiver<Vec<u8>>,
    answer: impl Fn(&[u8]),
) -> io::Result<()> {
    let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
    loop {
        tokio::select! {
            data = queue.recv() => match data {
                Some(data) => drop(socket.send(&data).await?),
                None => return Ok(()),
            },
            length = socket.recv(&mut buffer) => answer(&buffer[..length?]),
            _ = socket.ready(Interest::ERROR) => return socket.take_error()?.map_or(Ok(()), Err),
            () = tokio::time::sleep(FLOW_IDLE) => return Ok(()),
        }
    }
}
