//! The connections that a server accepts. Each takes an open file of the process, and the journal needs files, too: so
//! the number of connections is limited. When all are taken, the server closes those that it has not answered yet, or
//! that have been silent for longest. A connection over HTTP/2 is not silent while it is served, because it answers the
//! pings of the server.

use crate::cluster::peers::KEEP_ALIVE;
use crate::net::address_lists::AddressLists;
use crate::net::handover::Handover;
use crate::net::intake::Intake;
use crate::net::transport::{Certificates, Encryption, Transport};
use ::access::liveness::Watched;
use ::access::same_machine;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, mpsc, oneshot};

/// More connections would need too much memory.
const CONNECTIONS_MAX: usize = 32_768;
/// The open files that a server keeps back: for its journal, its snapshots and its DNS server.
const OWN_FILES: usize = 384;
/// A connection that was silent for so long may be closed for another one.
const SILENCE: Duration = KEEP_ALIVE.interval.saturating_mul(5);
/// When all connections are taken, this part of them is closed at once, because the search looks at each.
const CLOSED_PART: usize = 16;
/// How long a new connection waits for the end of one that is being closed.
const PATIENCE: Duration = Duration::from_secs(1);
/// The pause after a failed accept, which would fail again at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// How often the log says that connections are refused.
const WARNING_PAUSE: Duration = Duration::from_secs(60);
/// How many accepted connections may wait for their tasks.
pub(crate) const ACCEPTED_MAX: usize = 64;

/// How a server divides the files that it may have open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OpenFiles {
    /// For connections that it accepts.
    pub(crate) connections: usize,
    /// For the connections to other servers that its tunnels need.
    pub(crate) tunnels: usize,
}

impl OpenFiles {
    /// The division of the limit of this process, with at most so many tunnels.
    pub(crate) fn of_process(tunnels_max: usize) -> Self {
        let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
        let limit = limit.map_or(usize::MAX, |limit| usize::try_from(limit).unwrap_or(usize::MAX));
        Self::of(limit, tunnels_max)
    }

    fn of(limit: usize, tunnels_max: usize) -> Self {
        let tunnels = tunnels_max.min(limit / 8);
        let connections = limit - tunnels - OWN_FILES.min(limit / 4);
        Self { connections: connections.min(CONNECTIONS_MAX), tunnels }
    }
}

/// Where a connection comes from.
#[derive(Clone, Debug, Default)]
pub(crate) struct Origin {
    /// The address of the other end.
    pub(crate) address: Option<IpAddr>,
    /// The user of this machine whose program has opened it, if the kernel vouches for that.
    pub(crate) user: Option<u32>,
    /// Whether it is encrypted.
    pub(crate) encryption: Encryption,
    pub(crate) hang_up: Arc<HangUp>,
    pub(crate) handover: Handover,
    /// Whether it has carried a request of the Kubernetes API. [`Watched`] treats such clients differently.
    pub(crate) is_of_kubernetes: Arc<AtomicBool>,
    /// The size of the responses of gRPC that wait for it.
    pub(crate) unsent_bytes: Arc<AtomicUsize>,
}

/// The ways in which a route can end the connection of its request.
#[derive(Debug, Default)]
pub(crate) struct HangUp {
    /// After the present requests.
    pub(crate) gently: Notify,
    /// With all that waits to be sent.
    pub(crate) at_once: Notify,
}

impl Origin {
    /// Whether it comes from this machine. Nobody else can read it then.
    pub(crate) fn is_loopback(&self) -> bool {
        self.address.is_some_and(|address| address.to_canonical().is_loopback())
    }
}

/// The open connections of a server: a shared handle.
#[derive(Clone, Debug)]
pub(crate) struct Connections {
    max: usize,
    /// Whether the kernel is asked for the users of callers on this machine.
    asks_for_users: bool,
    certificates: Certificates,
    began_at: Instant,
    open: Arc<Mutex<Open>>,
    /// Notified when a connection has ended.
    ended: Arc<Notify>,
}

#[derive(Debug, Default)]
struct Open {
    by_number: BTreeMap<u64, Entry>,
    last_number: u64,
}

#[derive(Debug)]
struct Entry {
    activity: Arc<Activity>,
    /// `None` once the connection was asked to end.
    close: Option<oneshot::Sender<()>>,
}

/// The signs of life of a connection.
#[derive(Debug, Default)]
struct Activity {
    /// When the client last sent something, in milliseconds since the start.
    received_at_ms: AtomicU64,
    /// Whether the server has answered: then the client has sent a whole request, or begun with HTTP/2.
    is_answered: AtomicBool,
}

impl Connections {
    pub(crate) fn new(max: usize, asks_for_users: bool, certificates: Certificates) -> Self {
        let (open, ended) = (Arc::default(), Arc::default());
        Self { max, asks_for_users, certificates, began_at: Instant::now(), open, ended }
    }

    /// Accepts connections until the receiver is dropped.
    pub(crate) async fn accept(self, listener: TcpListener, accepted: mpsc::Sender<Connection>) {
        let mut warned_at: Option<Instant> = None;
        loop {
            let (stream, address) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(%error, "a connection could not be accepted");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            if !self.make_room().await {
                if warned_at.is_none_or(|at| WARNING_PAUSE < at.elapsed()) {
                    warned_at = Some(Instant::now());
                    tracing::warn!(
                        open = self.max,
                        "connections are refused: all that this server can have are in use"
                    );
                }
                continue;
            }
            // The server must not wait for more data before it sends. If this fails, it only costs time.
            let _ = stream.set_nodelay(true);
            let origin = self.origin_of(&stream, address);
            if accepted.send(self.add(stream, origin)).await.is_err() {
                return;
            }
        }
    }

    /// Waits until another connection may be opened. Returns false if all are in use.
    async fn make_room(&self) -> bool {
        let ended = self.ended.notified();
        {
            let mut open = self.lock();
            if open.by_number.len() < self.max {
                return true;
            }
            if !open.close_silent(self.now_ms(), self.max.div_ceil(CLOSED_PART)) {
                return false;
            }
        }
        tokio::time::timeout(PATIENCE, ended).await.is_ok()
    }

    /// Must be called before anything is read from the connection: see [`same_machine::user_at`].
    fn origin_of(&self, stream: &TcpStream, address: SocketAddr) -> Origin {
        let user = if self.asks_for_users { same_machine::user_at(stream) } else { Ok(None) };
        let user = user.unwrap_or_else(|error| {
            tracing::debug!(%error, %address, "the kernel does not say whose connection this is");
            None
        });
        Origin { address: Some(address.ip()), user, ..Origin::default() }
    }

    fn add(&self, stream: TcpStream, origin: Origin) -> Connection {
        let (close, closing) = oneshot::channel();
        let activity = Arc::new(Activity { received_at_ms: self.now_ms().into(), is_answered: false.into() });
        let mut open = self.lock();
        open.last_number += 1;
        let number = open.last_number;
        open.by_number.insert(number, Entry { activity: Arc::clone(&activity), close: Some(close) });
        drop(open);
        let stream = Transport::new(stream, self.certificates.clone(), origin.handover.clone());
        let origin = Origin { encryption: stream.encryption(), ..origin };
        Connection {
            stream: Watched::of_server(stream, KEEP_ALIVE, Arc::clone(&origin.is_of_kubernetes)),
            origin,
            lists: AddressLists::default(),
            intake: Intake::default(),
            closing,
            activity,
            number,
            connections: self.clone(),
        }
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.began_at.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    fn lock(&self) -> MutexGuard<'_, Open> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Open {
    /// Begins to close up to `count` connections: first those that were never answered, then those that were silent for
    /// longest. Returns whether any is being closed.
    fn close_silent(&mut self, now_ms: u64, count: usize) -> bool {
        let silence_ms = u64::try_from(SILENCE.as_millis()).unwrap_or(u64::MAX);
        let mut is_any = false;
        let mut silent = Vec::new();
        for (&number, entry) in &self.by_number {
            if entry.close.is_none() {
                is_any = true;
                continue;
            }
            let is_answered = entry.activity.is_answered.load(Ordering::Relaxed);
            let received_at_ms = entry.activity.received_at_ms.load(Ordering::Relaxed);
            if !is_answered || received_at_ms + silence_ms < now_ms {
                silent.push((is_answered, received_at_ms, number));
            }
        }
        if is_any {
            return true;
        }
        silent.sort_unstable();
        for (_, _, number) in silent.iter().take(count) {
            // The receiver is dropped only after the entry.
            let _ = self.by_number.get_mut(number).and_then(|entry| entry.close.take()).map(|close| close.send(()));
        }
        !silent.is_empty()
    }
}

/// An accepted connection.
#[derive(Debug)]
pub(crate) struct Connection {
    stream: Watched<Transport>,
    origin: Origin,
    lists: AddressLists,
    intake: Intake,
    closing: oneshot::Receiver<()>,
    activity: Arc<Activity>,
    number: u64,
    connections: Connections,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.connections.lock().by_number.remove(&self.number);
        // The file is closed right after this. The reserve covers it until then.
        self.connections.ended.notify_waiters();
    }
}

impl Connection {
    pub(super) fn origin(&self) -> Origin {
        self.origin.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        ready!(self.intake.poll_ready(context));
        let before = into.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(context, into);
        if read.is_ready() {
            self.intake.count(&into.filled()[before..]);
            self.lists.mend(&mut into.filled_mut()[before..]);
            self.activity.received_at_ms.store(self.connections.now_ms(), Ordering::Relaxed);
            return read;
        }
        match Pin::new(&mut self.closing).poll(context) {
            Poll::Ready(_) => Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into())),
            Poll::Pending => Poll::Pending,
        }
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.activity.is_answered.store(true, Ordering::Relaxed);
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may fail where it stands")]
mod tests {
    use super::*;
    use ::access::Authority;
    use std::net::Ipv4Addr;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    const BOUND: Duration = Duration::from_secs(60);

    /// Answers each connection with the bytes that it sends.
    async fn echo(max: usize) -> SocketAddr {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        let (accepted, mut connections) = mpsc::channel(ACCEPTED_MAX);
        let authority = Authority::generate().unwrap();
        let certificates = Certificates::new(Vec::new(), move || vec![authority.clone()]);
        tokio::spawn(Connections::new(max, true, certificates).accept(listener, accepted));
        tokio::spawn(async move {
            while let Some(connection) = connections.recv().await {
                let (mut from, mut to) = tokio::io::split(connection);
                tokio::spawn(async move { tokio::io::copy(&mut from, &mut to).await });
            }
        });
        address
    }

    async fn is_answered(client: &mut TcpStream) -> bool {
        let mut answer = [0];
        let asked = async {
            client.write_all(b"x").await?;
            client.read_exact(&mut answer).await
        };
        tokio::time::timeout(BOUND, asked).await.unwrap().is_ok()
    }

    #[tokio::test]
    async fn silent_connections_make_room_and_those_in_use_stay() {
        const MAX: usize = 4;
        let address = echo(MAX).await;
        let mut first = TcpStream::connect(address).await.unwrap();
        assert!(is_answered(&mut first).await);
        let mut silent = Vec::new();
        for number in 0..10 * MAX {
            let mut client = TcpStream::connect(address).await.unwrap();
            // Half of them begin with TLS, and break off.
            client.write_all(&[0x16, 3, 1][..number % 2 * 3]).await.unwrap();
            silent.push(client);
        }
        let mut others = Vec::new();
        for _ in 1..MAX {
            let mut other = TcpStream::connect(address).await.unwrap();
            assert!(is_answered(&mut other).await);
            others.push(other);
        }
        // Now all of them have spoken just before.
        let mut refused = TcpStream::connect(address).await.unwrap();
        assert!(!is_answered(&mut refused).await);
        for client in others.iter_mut().chain([&mut first]) {
            assert!(is_answered(client).await);
        }
        others.pop();
        let again = async { while !is_answered(&mut TcpStream::connect(address).await.unwrap()).await {} };
        tokio::time::timeout(BOUND, again).await.expect("there is room again");
    }

    #[test]
    fn files_are_kept_back_for_the_journal() {
        for (limit, connections, tunnels) in
            [(300, 188, 37), (1_024, 640, 128), (4_096, 3_200, 512), (1 << 20, CONNECTIONS_MAX, 1_024)]
        {
            assert_eq!(OpenFiles::of(limit, 1_024), OpenFiles { connections, tunnels }, "{limit}");
        }
    }
}
