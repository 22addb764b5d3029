//! Notices that the other end of an HTTP/2 connection is gone, and never takes a slow link for that.
//!
//! The answer to a ping waits behind all data that is under way, which takes long on a slow link that buffers. So pings only make
//! an idle connection speak, and have no time limit of their own. The connection ends when no byte at all arrives. The sender of a
//! long transfer would hear nothing, so the receiver sends an empty frame now and then, of a type that every peer must ignore.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};

use crate::frames::{Frames, HEADER_BYTES, PREFACE};

/// The time limit of pings for the HTTP/2 layer, which needs one.
pub const PING_TIMEOUT: Duration = Duration::from_secs(24 * 3_600);
/// An empty frame of a type without a meaning, for the whole connection (RFC 9113, 5.5).
const SIGN_OF_LIFE: [u8; HEADER_BYTES] = [0, 0, 0, 0xf7, 0, 0, 0, 0, 0];
/// It is sent when so many bytes have arrived, and so much time has passed, since anything was sent.
const SIGN_AFTER: (u64, Duration) = (4_096, Duration::from_millis(500));
/// Clients of other libraries send no such frames. A server gives them the time in which its answers pass a link of this rate,
const SLOW_BYTES_PER_S: u32 = 128 << 10;
/// but no more than this. Their window updates arrive meanwhile.
const BACKLOG_MAX: Duration = Duration::from_secs(10);

/// A client of the Kubernetes API has so long to answer a ping, as it allows a server. It does not repeat a write whose connection
/// broke, and no lease depends on it.
const KUBERNETES_TIMEOUT: Duration = Duration::from_secs(45);

/// The HTTP/2 layer may read nothing while it cannot write. So much is read in its place meanwhile, to see signs of life.
const READ_AHEAD_BYTES_MAX: usize = 1 << 20;
/// The beginning of the error of a silent connection. The HTTP/2 layer passes on only the text.
const SILENT: &str = "nothing has arrived for";

/// The error of a connection that fell silent, if that is the cause of this one.
#[must_use]
pub fn silence_behind(error: &(dyn std::error::Error + 'static)) -> Option<String> {
    let causes = std::iter::successors(error.source(), |cause| cause.source());
    causes.map(ToString::to_string).find(|text| text.starts_with(SILENT))
}

/// When a silent connection ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeepAlive {
    /// After so long without a byte, the HTTP/2 layer sends a ping.
    pub interval: Duration,
    /// After so much more time without a byte, the connection ends.
    pub timeout: Duration,
}

/// A connection that ends when it falls silent. One that turns out not to be HTTP/2 is left alone.
#[derive(Debug)]
pub struct Watched<S> {
    stream: S,
    keep_alive: KeepAlive,
    /// What a client still has to send to show that it speaks HTTP/2; `None` if it does not.
    preface: Option<&'static [u8]>,
    sent: Frames,
    /// The rest of a sign of life that is being sent. It is empty while only the flush is missing.
    owed: Option<&'static [u8]>,
    /// Whether the other end is a client of the Kubernetes API. It gets no signs of life, because the library of Go logs each one.
    is_of_kubernetes: Arc<AtomicBool>,
    /// What was read while a write waited.
    ahead: Vec<u8>,
    /// All bytes that have arrived.
    received: Arc<AtomicU64>,
    heard_at: Instant,
    /// When something was sent last, and how much has arrived since.
    spoke: (Instant, u64),
    /// At a server: when a slow link has passed on all that was sent.
    passed_at: Option<Instant>,
    timer: Pin<Box<Sleep>>,
    /// Whether the timer runs for the answer to a ping. That time begins only when this process runs, and so can send one.
    has_pinged: bool,
}

impl<S> Watched<S> {
    /// The end of a client. It counts the bytes that arrive in `received`.
    pub(crate) fn of_client(stream: S, keep_alive: KeepAlive, received: Arc<AtomicU64>) -> Self {
        let server = Self::of_server(stream, keep_alive, Arc::default());
        Self { preface: Some(&[]), sent: Frames::of_client(), received, passed_at: None, ..server }
    }

    /// The end of a server. `is_of_kubernetes` may be set later.
    pub fn of_server(stream: S, keep_alive: KeepAlive, is_of_kubernetes: Arc<AtomicBool>) -> Self {
        let now = Instant::now();
        Self {
            stream,
            keep_alive,
            preface: Some(PREFACE),
            sent: Frames::default(),
            owed: None,
            is_of_kubernetes,
            ahead: Vec::new(),
            received: Arc::default(),
            heard_at: now,
            spoke: (now, 0),
            passed_at: Some(now),
            timer: Box::pin(tokio::time::sleep_until(now + keep_alive.interval)),
            has_pinged: false,
        }
    }

    fn is_http2(&self) -> bool {
        self.preface.is_some_and(<[u8]>::is_empty)
    }

    fn note_received(&mut self, bytes: &[u8]) {
        self.preface = self.preface.and_then(|expected| {
            let common = expected.len().min(bytes.len());
            expected.strip_prefix(&bytes[..common])
        });
        self.received.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        (self.heard_at, self.has_pinged) = (Instant::now(), false);
        self.spoke.1 += bytes.len() as u64;
        let is_due = SIGN_AFTER.0 <= self.spoke.1 && self.spoke.0 + SIGN_AFTER.1 <= self.heard_at;
        let is_wanted = self.is_http2() && !self.is_of_kubernetes.load(Ordering::Relaxed);
        if is_due && is_wanted && self.owed.is_none() && self.sent.is_between_frames() {
            (self.owed, self.spoke) = (Some(&SIGN_OF_LIFE[..]), (self.heard_at, 0));
        }
    }

    fn note_sent(&mut self, bytes: &[u8]) {
        let now = Instant::now();
        self.sent.pass(bytes, drop);
        self.spoke = (now, 0);
        let time = Duration::from_secs(bytes.len() as u64) / SLOW_BYTES_PER_S;
        self.passed_at = self.passed_at.map(|at| (at.max(now) + time).min(now + BACKLOG_MAX));
    }

    /// Ready when the other end has been silent for too long.
    fn poll_silence(&mut self, context: &mut Context<'_>) -> Poll<io::Error> {
        loop {
            ready!(self.timer.as_mut().poll(context));
            let (now, since) = (Instant::now(), self.heard_at.max(self.passed_at.unwrap_or(self.heard_at)));
            if self.has_pinged {
                let silence = (now - self.heard_at).as_secs();
                return Poll::Ready(io::Error::new(io::ErrorKind::TimedOut, format!("{SILENT} {silence} s")));
            }
            let ping_at = since + self.keep_alive.interval;
            self.has_pinged = ping_at <= now;
            let is_of_kubernetes = self.is_of_kubernetes.load(Ordering::Relaxed);
            let timeout = if is_of_kubernetes { KUBERNETES_TIMEOUT } else { self.keep_alive.timeout };
            self.timer.as_mut().reset(if self.has_pinged { now + timeout } else { ping_at });
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Watched<S> {
    /// The outcome of a write, which fails if it waits while the other end is silent.
    fn unless_silent<T>(&mut self, written: Poll<io::Result<T>>, context: &mut Context<'_>) -> Poll<io::Result<T>> {
        if written.is_ready() || !self.is_http2() {
            return written;
        }
        let mut bytes = [0; 4_096];
        while self.ahead.len() < READ_AHEAD_BYTES_MAX {
            let mut into = ReadBuf::new(&mut bytes);
            if Pin::new(&mut self.stream).poll_read(context, &mut into)?.is_pending() || into.filled().is_empty() {
                break;
            }
            self.note_received(into.filled());
            self.ahead.extend(into.filled());
            // A read may wait for these bytes.
            context.waker().wake_by_ref();
        }
        self.poll_silence(context).map(Err)
    }

    /// Sends the sign of life that is owed, if any.
    fn poll_owed(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let Some(rest) = self.owed {
            if rest.is_empty() {
                ready!(Pin::new(&mut self.stream).poll_flush(context))?;
                self.owed = None;
                continue;
            }
            match ready!(Pin::new(&mut self.stream).poll_write(context, rest))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => self.owed = Some(&rest[count..]),
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Watched<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if !self.ahead.is_empty() {
            let count = self.ahead.len().min(into.remaining());
            into.put_slice(self.ahead.drain(..count).as_slice());
            return Poll::Ready(Ok(()));
        }
        let before = into.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(context, into)?;
        if read.is_ready() {
            self.note_received(&into.filled()[before..]);
        }
        // Reading never waits for writing. If the connection is broken, the data that has arrived is still read, and the next
        // write reports the error.
        let _ = self.poll_owed(context);
        match read {
            Poll::Pending if self.is_http2() => self.poll_silence(context).map(Err),
            read => read.map(Ok),
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Watched<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = match self.poll_owed(context)? {
            Poll::Ready(()) => Pin::new(&mut self.stream).poll_write(context, bytes),
            Poll::Pending => Poll::Pending,
        };
        let count = ready!(self.unless_silent(written, context))?;
        self.note_sent(&bytes[..count]);
        Poll::Ready(Ok(count))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = match self.poll_owed(context)? {
            Poll::Ready(()) => Pin::new(&mut self.stream).poll_flush(context),
            Poll::Pending => Poll::Pending,
        };
        self.unless_silent(flushed, context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
    use tokio::time::{sleep, timeout};

    use super::*;

    const KEEP_ALIVE: KeepAlive = KeepAlive { interval: Duration::from_secs(2), timeout: Duration::from_secs(3) };
    const SETTINGS: &[u8] = &[0, 0, 0, 4, 0, 0, 0, 0, 0];
    const HOUR: Duration = Duration::from_secs(3_600);

    /// The end of a server, and that of its client, after each has sent these bytes.
    async fn connected(of_client: &[u8], of_server: &[u8]) -> (Watched<DuplexStream>, DuplexStream) {
        let (server, mut client) = duplex(8 << 20);
        let mut server = Watched::of_server(server, KEEP_ALIVE, Arc::default());
        client.write_all(of_client).await.unwrap();
        server.read_exact(&mut vec![0; of_client.len()]).await.unwrap();
        server.write_all(of_server).await.unwrap();
        client.read_exact(&mut vec![0; of_server.len()]).await.unwrap();
        (server, client)
    }

    /// The seconds after which a connection ends.
    async fn end_of(server: &mut Watched<DuplexStream>) -> Option<u64> {
        let began_at = Instant::now();
        let error = timeout(HOUR, server.read_to_end(&mut Vec::new())).await.ok()?.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        Some(began_at.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn silence_ends_a_connection_of_http2_and_later_after_long_answers() {
        let table =
            [(PREFACE, 0, Some(5)), (PREFACE, 512 << 10, Some(9)), (PREFACE, 4 << 20, Some(15)), (b"GET /", 0, None)];
        for (of_client, answer_bytes, expected) in table {
            let (mut server, _client) = connected(of_client, &vec![0; answer_bytes]).await;
            assert_eq!(end_of(&mut server).await, expected, "{answer_bytes}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_process_that_stood_still_gives_the_other_end_time_to_answer() {
        let (mut server, _client) = connected(PREFACE, SETTINGS).await;
        sleep(HOUR).await;
        assert_eq!(end_of(&mut server).await, Some(3));
    }

    #[tokio::test(start_paused = true)]
    async fn a_trickle_keeps_a_connection_and_is_answered_between_frames_alone() {
        let (half_a_frame, open_block) =
            ([SETTINGS, &[0, 0, 2, 0, 0, 0, 0, 0, 1, 7]].concat(), [0, 0, 0, 1, 0, 0, 0, 0, 1]);
        let table = [
            (SETTINGS, false, 60),
            (SETTINGS, true, 0),
            (&[], false, 0),
            (&half_a_frame, false, 0),
            (&SETTINGS[..5], false, 0),
            (&open_block, false, 0),
        ];
        for (sent, is_of_kubernetes, sign_count) in table {
            let (mut server, mut client) = connected(PREFACE, sent).await;
            server.is_of_kubernetes.store(is_of_kubernetes, Ordering::Relaxed);
            let trickle = async {
                for _ in 0..60 {
                    sleep(Duration::from_secs(1)).await;
                    client.write_all(&[0; 4_096]).await.unwrap();
                }
            };
            let (seconds, ()) = tokio::join!(end_of(&mut server), trickle);
            assert_eq!(seconds, Some(if is_of_kubernetes { 107 } else { 65 }), "{sent:?}");
            drop(server);
            let mut signs = Vec::new();
            client.read_to_end(&mut signs).await.unwrap();
            assert_eq!(signs, SIGN_OF_LIFE.repeat(sign_count), "{sent:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_write_waits_as_long_as_bytes_arrive_although_nobody_reads() {
        let (client, mut server) = duplex(64);
        let (mut client, began_at) = (Watched::of_client(client, KEEP_ALIVE, Arc::default()), Instant::now());
        let signs = async {
            for _ in 0..60 {
                sleep(Duration::from_secs(1)).await;
                server.write_all(&SIGN_OF_LIFE).await.unwrap();
            }
        };
        let (written, ()) = tokio::join!(timeout(HOUR, client.write_all(&[0; 65])), signs);
        assert_eq!((written.unwrap().unwrap_err().kind(), began_at.elapsed().as_secs()), (io::ErrorKind::TimedOut, 65));
        let mut arrived = [0; 60 * HEADER_BYTES];
        client.read_exact(&mut arrived).await.unwrap();
        assert_eq!(arrived[..], SIGN_OF_LIFE.repeat(60));
    }
}
