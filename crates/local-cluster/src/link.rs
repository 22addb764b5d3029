//! A link: the proxy through which one process connects to another. It can cut or delay each direction.
//! No byte is lost: a cut holds bytes back, and they arrive in order when it ends, as TCP would deliver them.
//!
//! A server gives all rights to programs of its user that connect from 127.0.0.1. Any user can connect to a link, and the
//! connection to the server is one of the launcher: so it is an [`outbound`] one, which gives no rights. Callers need a token.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
pub use pod_network::faults::Effect;
use pod_network::hits::HitRecorder;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, Interest};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;

use crate::held_port;

/// Beyond this, further connections of a link wait in the listener's backlog.
const CONNECTIONS_MAX: usize = 512;
/// How many pieces of one direction are buffered before the sender must wait.
const PIECES_MAX: usize = 64;
const PIECE_BYTES_MAX: usize = 16 * 1024;
/// The pause after a failed accept, which happens when the process is out of file descriptors.
const ACCEPT_PAUSE_MS: u64 = 50;
/// How often a connection that waits for the end of a cut is checked for being closed.
const HANG_UP_PAUSE: Duration = Duration::from_millis(500);

/// The effects on both directions of a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkEffects {
    /// From the process that connects to the one that listens.
    pub forward: Effect,
    /// From the process that listens to the one that connects.
    pub backward: Effect,
}

/// A proxy that runs until it is dropped.
#[derive(Debug)]
pub struct Link {
    address: SocketAddr,
    forward: watch::Sender<Effect>,
    backward: watch::Sender<Effect>,
    /// Forward and backward.
    recorders: [watch::Sender<Vec<HitRecorder>>; 2],
    resets: Arc<Notify>,
    task: JoinHandle<()>,
}

impl Link {
    /// Listens on a free port of localhost, and forwards connections to `upstream`.
    pub async fn listen(upstream: SocketAddr) -> io::Result<Self> {
        let listener = held_port::listen()?;
        let address = listener.local_addr()?;
        let (forward, forward_seen) = watch::channel(Effect::default());
        let (backward, backward_seen) = watch::channel(Effect::default());
        let recorders = [watch::Sender::new(Vec::new()), watch::Sender::new(Vec::new())];
        let hits = recorders.each_ref().map(|sender| Hits(Some(sender.subscribe())));
        let way = Way { upstream, forward: forward_seen, backward: backward_seen, hits };
        let resets = Arc::new(Notify::new());
        let task = tokio::spawn(serve(listener, way, Arc::clone(&resets)));
        Ok(Self { address, forward, backward, recorders, resets, task })
    }

    /// The address of the proxy.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Changes the effects, for connections that exist and for new ones.
    pub fn set(&self, effects: LinkEffects) {
        for (sender, effect) in [(&self.forward, effects.forward), (&self.backward, effects.backward)] {
            // After a change, the delays of waiting data are drawn again.
            sender.send_if_modified(|old| std::mem::replace(old, effect) != effect);
        }
    }

    /// Replaces the recorders of the faults of each direction. They see only the connections of pods to the Kubernetes API.
    pub(crate) fn set_recorders(&self, forward: Vec<HitRecorder>, backward: Vec<HitRecorder>) {
        for (sender, recorders) in self.recorders.iter().zip([forward, backward]) {
            sender.send_replace(recorders);
        }
    }

    /// Closes all connections. New ones are accepted at once.
    pub fn reset(&self) {
        self.resets.notify_one();
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The common part of all connections of a link.
#[derive(Clone)]
struct Way {
    upstream: SocketAddr,
    forward: watch::Receiver<Effect>,
    backward: watch::Receiver<Effect>,
    /// Forward and backward.
    hits: [Hits; 2],
}

/// The recorders of one direction of a connection; `None` unless a pod has opened it.
#[derive(Clone)]
struct Hits(Option<watch::Receiver<Vec<HitRecorder>>>);

impl Hits {
    fn on_packet(&self, is_dropped: bool) {
        let Some(recorders) = &self.0 else { return };
        for recorder in recorders.borrow().iter() {
            recorder.on_packet(is_dropped);
        }
    }
}

async fn serve(listener: TcpListener, way: Way, resets: Arc<Notify>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok((dialer, _)) => {
                    connections.spawn(carry(dialer, way.clone()));
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(ACCEPT_PAUSE_MS)).await,
            },
            Some(_) = connections.join_next() => {}
            () = resets.notified() => connections.abort_all(),
        }
    }
}

async fn carry(dialer: TcpStream, way: Way) {
    let Way { upstream, mut forward, mut backward, hits } = way;
    // The network daemon connects for pods from this address, which servers and agents do not use for their own calls.
    let is_of_pod = dialer.peer_addr().is_ok_and(|peer| peer.ip() == outbound::SOURCE);
    let [forward_hits, backward_hits] = if is_of_pod { hits } else { [Hits(None), Hits(None)] };
    // A direction that is cut reads nothing, so the handshake counts for both.
    forward_hits.on_packet(false);
    backward_hits.on_packet(false);
    // The connecting process has reached the proxy already. The upstream connection is opened only when the link is
    // open.
    tokio::select! {
        () = until_open(&mut forward) => {}
        // A process that gives up connects again. During a long cut, its closed connections would pile up.
        () = until_hung_up(&dialer) => return,
    }
    let Ok(listener) = outbound::connect(upstream).await else {
        until_open(&mut backward).await;
        return;
    };
    // The proxy must not wait for more data before it sends. If this fails, it only costs time.
    let _ = dialer.set_nodelay(true);
    let _ = listener.set_nodelay(true);
    let (from_dialer, to_dialer) = dialer.into_split();
    let (from_listener, to_listener) = listener.into_split();
    // If one direction breaks, both connections are closed. If one direction ends in order, the other one continues.
    let _ = tokio::try_join!(
        carry_direction(from_dialer, to_listener, forward.clone(), backward.clone(), &forward_hits),
        carry_direction(from_listener, to_dialer, backward, forward, &backward_hits),
    );
}

/// Waits until the other end has closed the connection. Data that it sent before stays unread.
async fn until_hung_up(stream: &TcpStream) {
    while stream.ready(Interest::READABLE).await.is_ok_and(|ready| !ready.is_read_closed()) {
        // The socket stays readable because of that data, so readiness alone does not mean that it was closed.
        tokio::time::sleep(HANG_UP_PAUSE).await;
    }
}

/// A piece of one direction.
enum Piece {
    Bytes(Bytes),
    /// The sender closed its direction.
    End,
    /// The sender is gone.
    Reset,
}

/// Why both directions of a connection end.
struct Broken;

async fn carry_direction(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut effect: watch::Receiver<Effect>,
    mut reverse: watch::Receiver<Effect>,
    hits: &Hits,
) -> Result<(), Broken> {
    let (pieces, mut arriving) = mpsc::channel(PIECES_MAX);
    let mut seen_by_reader = effect.clone();
    let read = async move {
        loop {
            until_open(&mut seen_by_reader).await;
            let mut buffer = vec![0; PIECE_BYTES_MAX];
            let piece = match from.read(&mut buffer).await {
                Ok(0) => Piece::End,
                Ok(length) => {
                    buffer.truncate(length);
                    Piece::Bytes(buffer.into())
                }
                Err(_) => Piece::Reset,
            };
            hits.on_packet(false);
            let is_last = !matches!(piece, Piece::Bytes(_));
            if pieces.send((Instant::now(), piece)).await.is_err() || is_last {
                return Ok(());
            }
        }
    };
    let write = async move {
        while let Some((sent_at, piece)) = arriving.recv().await {
            until_due(sent_at, &mut effect, hits).await;
            if let Piece::Bytes(bytes) = &piece {
                until_passed(bytes.len(), &mut effect).await;
            }
            until_open(&mut effect).await;
            let written = match piece {
                Piece::Bytes(bytes) => write_while_open(&mut to, bytes, &mut effect).await,
                Piece::End => to.shutdown().await,
                Piece::Reset => return Err(Broken),
            };
            if written.is_err() {
                // The receiver has closed the connection. The sender may notice only when the other direction is open.
                until_open(&mut reverse).await;
                return Err(Broken);
            }
        }
        Ok(())
    };
    tokio::try_join!(read, write).map(|((), ())| ())
}

/// Writes all bytes, and pauses while the direction is cut, which may begin while the receiver is slow.
async fn write_while_open(
    to: &mut OwnedWriteHalf,
    mut bytes: Bytes,
    effect: &mut watch::Receiver<Effect>,
) -> io::Result<()> {
    while !bytes.is_empty() {
        until_open(effect).await;
        tokio::select! {
            biased;
            () = until(effect, |effect| effect.is_cut) => {}
            written = to.write(&bytes) => drop(bytes.split_to(written?)),
        }
    }
    Ok(())
}

/// Waits until data that was sent at this time arrives. If the delay changes, the new one counts for this data, too.
async fn until_due(sent_at: Instant, effect: &mut watch::Receiver<Effect>, hits: &Hits) {
    loop {
        let current = *effect.borrow_and_update();
        let retransmissions = current.draw_retransmissions();
        if !retransmissions.is_zero() {
            hits.on_packet(true);
        }
        let due = sent_at + current.draw_delay() + retransmissions;
        // A timer takes at least a millisecond, even for data that is due already.
        if due <= Instant::now() {
            return;
        }
        tokio::select! {
            () = tokio::time::sleep_until(due) => return,
            changed = effect.changed() => if changed.is_err() {
                // The link was dropped, and with it the task that this runs in.
                std::future::pending::<()>().await;
            }
        }
    }
}

/// Waits as long as so many bytes take on a narrow link, or until it is wider.
async fn until_passed(len: usize, effect: &mut watch::Receiver<Effect>) {
    let now = *effect.borrow();
    if now.bytes_per_s.is_some() {
        // Either way, the wait is over.
        let _ = tokio::time::timeout(now.time_for(len), until(effect, |new| new.bytes_per_s != now.bytes_per_s)).await;
    }
}

async fn until_open(effect: &mut watch::Receiver<Effect>) {
    until(effect, |effect| !effect.is_cut).await;
}

async fn until(effect: &mut watch::Receiver<Effect>, condition: impl FnMut(&Effect) -> bool) {
    let is_gone = effect.wait_for(condition).await.is_err();
    if is_gone {
        // The link was dropped, and with it the task that this runs in.
        std::future::pending::<()>().await;
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    const BOUND: Duration = Duration::from_secs(60);
    const CUT: Effect = Effect { is_cut: true, ..OPEN };
    const OPEN: Effect = Effect { is_cut: false, delay_ms: 0, jitter_ms: 0, loss_permille: 0, bytes_per_s: None };

    /// A link with both of its ends in hand.
    struct Fixture {
        link: Link,
        listener: TcpListener,
    }

    impl Fixture {
        async fn new() -> Self {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
            let link = Link::listen(listener.local_addr().unwrap()).await.unwrap();
            Self { link, listener }
        }

        async fn dial(&self) -> TcpStream {
            TcpStream::connect(self.link.address()).await.unwrap()
        }

        async fn accept(&self) -> TcpStream {
            tokio::time::timeout(BOUND, self.listener.accept()).await.unwrap().unwrap().0
        }

        fn set(&self, forward: Effect, backward: Effect) {
            self.link.set(LinkEffects { forward, backward });
        }
    }

    async fn says(stream: &mut TcpStream, text: &str) {
        stream.write_all(text.as_bytes()).await.unwrap();
    }

    async fn hears(stream: &mut TcpStream, text: &str) {
        let mut heard = vec![0; text.len()];
        tokio::time::timeout(BOUND, stream.read_exact(&mut heard)).await.unwrap().unwrap();
        assert_eq!(String::from_utf8(heard).unwrap(), text);
    }

    async fn hears_nothing(stream: &mut TcpStream) {
        let mut byte = [0];
        let heard = tokio::time::timeout(Duration::from_millis(100), stream.read(&mut byte)).await;
        assert!(heard.is_err(), "heard {heard:?} through a cut");
    }

    #[tokio::test]
    async fn an_open_link_carries_both_directions_and_the_end() {
        let fixture = Fixture::new().await;
        let (mut dialer, mut listener) = (fixture.dial().await, fixture.accept().await);
        says(&mut dialer, "hello").await;
        hears(&mut listener, "hello").await;
        dialer.shutdown().await.unwrap();
        assert_eq!(listener.read(&mut [0]).await.unwrap(), 0);
        says(&mut listener, "still here").await;
        hears(&mut dialer, "still here").await;
    }

    #[tokio::test]
    async fn a_link_connects_from_the_address_without_rights() {
        let fixture = Fixture::new().await;
        let _dialer = fixture.dial().await;
        assert_eq!(fixture.accept().await.peer_addr().unwrap().ip(), outbound::SOURCE);
    }

    #[tokio::test]
    async fn a_cut_link_delivers_late_after_it_heals() {
        let fixture = Fixture::new().await;
        let (mut dialer, mut listener) = (fixture.dial().await, fixture.accept().await);
        says(&mut dialer, "before").await;
        hears(&mut listener, "before").await;
        fixture.set(CUT, CUT);
        says(&mut dialer, "during").await;
        says(&mut listener, "back").await;
        hears_nothing(&mut listener).await;
        hears_nothing(&mut dialer).await;
        fixture.set(OPEN, OPEN);
        hears(&mut listener, "during").await;
        hears(&mut dialer, "back").await;
    }

    #[tokio::test]
    async fn a_one_way_cut_stops_only_that_way() {
        let fixture = Fixture::new().await;
        let (mut dialer, mut listener) = (fixture.dial().await, fixture.accept().await);
        fixture.set(OPEN, CUT);
        says(&mut dialer, "up").await;
        hears(&mut listener, "up").await;
        says(&mut listener, "down").await;
        hears_nothing(&mut dialer).await;
        fixture.set(CUT, OPEN);
        hears(&mut dialer, "down").await;
        says(&mut dialer, "again").await;
        hears_nothing(&mut listener).await;
    }

    #[tokio::test]
    async fn a_new_connection_through_a_cut_stalls_until_it_heals() {
        let fixture = Fixture::new().await;
        fixture.set(CUT, CUT);
        let mut dialer = fixture.dial().await;
        says(&mut dialer, "anybody?").await;
        hears_nothing(&mut dialer).await;
        fixture.set(OPEN, OPEN);
        hears(&mut fixture.accept().await, "anybody?").await;
    }

    #[tokio::test]
    async fn who_hangs_up_before_the_cut_ends_is_forgotten() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let mut dialer = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (accepted, _) = listener.accept().await.unwrap();
        says(&mut dialer, "anybody?").await;
        let waits = tokio::time::timeout(Duration::from_millis(100), until_hung_up(&accepted)).await;
        assert!(waits.is_err(), "it has not hung up");
        drop(dialer);
        tokio::time::timeout(BOUND, until_hung_up(&accepted)).await.unwrap();
    }

    #[tokio::test]
    async fn the_death_of_an_end_does_not_pass_a_cut() {
        let fixture = Fixture::new().await;
        let (dialer, mut listener) = (fixture.dial().await, fixture.accept().await);
        fixture.set(CUT, CUT);
        drop(dialer);
        hears_nothing(&mut listener).await;
        fixture.set(OPEN, OPEN);
        let ended = tokio::time::timeout(BOUND, listener.read(&mut [0])).await.unwrap();
        assert!(matches!(ended, Ok(0) | Err(_)));
    }

    #[tokio::test]
    async fn a_cut_holds_more_than_every_buffer_and_loses_nothing() {
        const BYTES: usize = 8 * 1024 * 1024;
        let fixture = Fixture::new().await;
        let (mut dialer, mut listener) = (fixture.dial().await, fixture.accept().await);
        fixture.set(CUT, OPEN);
        let sent: Vec<u8> = (0..BYTES).map(|at| (at % 251) as u8).collect();
        let expected = sent.clone();
        let sender = tokio::spawn(async move {
            dialer.write_all(&sent).await.unwrap();
            dialer
        });
        hears_nothing(&mut listener).await;
        assert!(!sender.is_finished(), "a cut must push back on the sender");
        fixture.set(OPEN, OPEN);
        let mut heard = vec![0; BYTES];
        tokio::time::timeout(BOUND, listener.read_exact(&mut heard)).await.unwrap().unwrap();
        assert!(heard == expected, "bytes were changed on the way");
    }

    #[tokio::test]
    async fn a_delay_holds_bytes_back_without_throttling() {
        let fixture = Fixture::new().await;
        let (mut dialer, mut listener) = (fixture.dial().await, fixture.accept().await);
        fixture.set(Effect { delay_ms: 1_000, ..OPEN }, OPEN);
        let start = Instant::now();
        let large = "x".repeat(50 * PIECE_BYTES_MAX);
        says(&mut dialer, &large).await;
        hears(&mut listener, &large).await;
        assert!(start.elapsed() >= Duration::from_secs(1));
        assert!(start.elapsed() < Duration::from_secs(40), "the delay added up over the pieces");
    }

    #[tokio::test]
    async fn a_shorter_delay_counts_for_data_on_its_way() {
        let fixture = Fixture::new().await;
        let (mut dialer, mut listener) = (fixture.dial().await, fixture.accept().await);
        let an_hour = Effect { delay_ms: 3_600_000, ..OPEN };
        fixture.set(an_hour, OPEN);
        says(&mut dialer, "slow").await;
        hears_nothing(&mut listener).await;
        fixture.set(Effect { delay_ms: 1, ..OPEN }, OPEN);
        hears(&mut listener, "slow").await;
    }

    #[tokio::test]
    async fn data_on_its_way_arrives_when_any_fault_ends() {
        for effect in [
            CUT,
            Effect { delay_ms: 3_600_000, jitter_ms: 1_000, ..OPEN },
            Effect { loss_permille: 1_000, ..OPEN },
            Effect { bytes_per_s: Some(1), ..OPEN },
        ] {
            let fixture = Fixture::new().await;
            let (mut dialer, mut listener) = (fixture.dial().await, fixture.accept().await);
            let text = "x".repeat(2 * PIECE_BYTES_MAX);
            fixture.set(effect, OPEN);
            says(&mut dialer, &text).await;
            hears_nothing(&mut listener).await;
            fixture.set(OPEN, OPEN);
            hears(&mut listener, &text).await;
        }
    }

    #[tokio::test]
    async fn a_refused_connection_ends_the_dialer() {
        let fixture = Fixture::new().await;
        let Fixture { link, listener } = fixture;
        drop(listener);
        let mut dialer = TcpStream::connect(link.address()).await.unwrap();
        let ended = tokio::time::timeout(BOUND, dialer.read(&mut [0])).await.unwrap();
        assert!(matches!(ended, Ok(0) | Err(_)));
    }
}
