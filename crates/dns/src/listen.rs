//! The sockets: where questions come in and answers go out, over datagrams and streams.

use crate::answer::{Reply, answer, failure, set_ttl};
use crate::counters::Counters;
use crate::upstream::{NoResponse, Upstreams, read_framed, write_framed};
use domain::Names;
use hickory_proto::op::{Message, ResponseCode};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;

/// The port that resolvers ask, since they cannot be told another one.
const DNS_PORT: u16 = 53;
/// Where we listen if that is not permitted, or if another program has it.
const UNPRIVILEGED_PORT: u16 = 1053;
/// Several of us share a machine: so many addresses are tried on each port.
const CANDIDATES_MAX: u64 = 16;
/// Questions that may wait for the host's resolvers at the same time; further ones fail at once.
const FORWARDS_MAX: usize = 256;
/// Streams that may be open at the same time; further ones wait.
const STREAMS_MAX: usize = 64;
/// A stream on which nothing is asked for so long is closed.
const STREAM_IDLE: Duration = Duration::from_secs(10);
/// The pause after a failure to accept a stream, which would repeat at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The size of a datagram that every client accepts, and the largest that is sent to a client that asks for it.
const DATAGRAM_BYTES_DEFAULT: u16 = 512;
const DATAGRAM_BYTES_MAX: u16 = 4_096;

/// Where to listen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Listen {
    /// Nowhere.
    Off,
    /// There, or not at all.
    At(SocketAddr),
    /// At an address of 127.53.0.0/16 that follows from this text: on port 53 where that is possible, or on 1053.
    Auto(String),
}

/// The error of a DNS server that cannot start.
#[derive(Debug, thiserror::Error)]
#[error("listening for DNS at {address}")]
pub struct DnsError {
    address: SocketAddr,
    source: io::Error,
}

impl DnsError {
    /// Whether another address or port may work.
    fn is_of_address(&self) -> bool {
        use io::ErrorKind::{AddrInUse, AddrNotAvailable, PermissionDenied};
        matches!(self.source.kind(), AddrInUse | AddrNotAvailable | PermissionDenied)
    }
}

/// Sockets that are open.
#[derive(Debug)]
pub struct Listener {
    datagrams: UdpSocket,
    streams: TcpListener,
    address: SocketAddr,
    ttl_seconds: Option<u32>,
}

impl Listener {
    /// Opens the sockets, in the network of the calling thread, which must have entered a runtime. `None` if the DNS server is off,
    /// or if the machine has no address that could be chosen automatically.
    ///
    /// # Errors
    /// The address that was asked for cannot be used, or the process lacks the resources for a socket.
    pub fn open(listen: &Listen) -> Result<Option<Self>, DnsError> {
        match listen {
            Listen::Off => Ok(None),
            Listen::At(address) => Self::at(*address).map(Some),
            Listen::Auto(seed) => match Self::auto(seed, [DNS_PORT, UNPRIVILEGED_PORT]) {
                Err(error) if error.is_of_address() => {
                    tracing::warn!(error = &error as &dyn std::error::Error, "names are not answered");
                    Ok(None)
                }
                opened => opened.map(Some),
            },
        }
    }

    fn bind(address: SocketAddr) -> io::Result<Self> {
        let datagrams = std::net::UdpSocket::bind(address)?;
        let address = datagrams.local_addr()?;
        let streams = std::net::TcpListener::bind(address)?;
        datagrams.set_nonblocking(true)?;
        streams.set_nonblocking(true)?;
        Ok(Self {
            datagrams: UdpSocket::from_std(datagrams)?,
            streams: TcpListener::from_std(streams)?,
            address,
            ttl_seconds: None,
        })
    }

    /// Where it listens.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Whether resolvers can be sent here.
    #[must_use]
    pub const fn is_on_the_usual_port(&self) -> bool {
        self.address.port() == DNS_PORT
    }

    fn at(address: SocketAddr) -> Result<Self, DnsError> {
        Self::bind(address).map_err(|source| DnsError { address, source })
    }

    /// Listens on the first port if that is possible at any address, or else on the second.
    fn auto(seed: &str, [usual_port, other_port]: [u16; 2]) -> Result<Self, DnsError> {
        for number in 0..CANDIDATES_MAX {
            match Self::at((candidate(seed, number), usual_port).into()) {
                Ok(listener) => return Ok(listener),
                Err(error) if error.source.kind() == io::ErrorKind::PermissionDenied => break,
                // Another of us has the address, or another resolver has this port of all addresses.
                Err(error) if error.is_of_address() => {}
                Err(error) => return Err(error),
            }
        }
        let mut number = 0;
        loop {
            match Self::at((candidate(seed, number), other_port).into()) {
                Err(error) if error.is_of_address() && number + 1 < CANDIDATES_MAX => number += 1,
                opened => return opened,
            }
        }
    }

    /// Lets resolvers cache the names of the cluster, and their absence, for another time than the usual ones.
    #[must_use]
    pub fn with_ttl(self, ttl_seconds: Option<u32>) -> Self {
        Self { ttl_seconds, ..self }
    }

    /// Answers for as long as it is polled.
    pub async fn serve(self, names: watch::Receiver<Names>, upstreams: Upstreams, counters: Arc<Counters>) {
        tracing::info!(address = %self.address, "answering names");
        let forwards = Semaphore::new(FORWARDS_MAX);
        let desk = Arc::new(Desk { names, upstreams, counters, forwards, ttl_seconds: self.ttl_seconds });
        tokio::join!(datagrams(Arc::new(self.datagrams), &desk), streams(self.streams, &desk));
    }
}

/// Derives an address from a text. After a restart it is the same, so clients find the server again.
fn candidate(seed: &str, number: u64) -> Ipv4Addr {
    let hash = seed.bytes().fold(0xcbf2_9ce4_8422_2325_u64 ^ number, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
    });
    let [.., a, b] = (hash ^ (hash >> 32)).to_be_bytes();
    Ipv4Addr::new(127, 53, a, b.clamp(1, 254))
}

/// The data that answers depend on.
#[derive(Debug)]
struct Desk {
    names: watch::Receiver<Names>,
    upstreams: Upstreams,
    counters: Arc<Counters>,
    forwards: Semaphore,
    ttl_seconds: Option<u32>,
}

/// A question that came in.
enum Asked {
    /// And its answer.
    Answered(Message),
    /// That only others can answer.
    Foreign(Message),
    /// That is none.
    Noise,
}

impl Desk {
    fn take(&self, bytes: &[u8]) -> Asked {
        let Ok(question) = Message::from_vec(bytes) else { return Asked::Noise };
        if question.metadata.message_type == hickory_proto::op::MessageType::Response {
            return Asked::Noise;
        }
        match answer(&self.names.borrow(), &question) {
            Reply::Forward => Asked::Foreign(question),
            Reply::Answer(mut message) => {
                if let Some(seconds) = self.ttl_seconds {
                    set_ttl(&mut message, seconds);
                }
                match message.metadata.response_code {
                    ResponseCode::NoError if !message.answers.is_empty() => self.counters.note_answered(),
                    ResponseCode::NoError | ResponseCode::NXDomain => self.counters.note_absent(),
                    _ => self.counters.note_failed(),
                }
                Asked::Answered(message)
            }
        }
    }

    async fn forward(&self, bytes: &[u8], question: &Message, is_stream: bool) -> Option<Vec<u8>> {
        let asked = match self.forwards.try_acquire() {
            Ok(_permit) => self.upstreams.ask(bytes, is_stream).await,
            Err(_) => Err(NoResponse::Silence),
        };
        let code = match asked {
            Ok(answer) => {
                self.counters.note_forwarded();
                return Some(answer);
            }
            Err(NoResponse::NoUpstream) => ResponseCode::Refused,
            Err(NoResponse::Silence) => ResponseCode::ServFail,
        };
        self.counters.note_failed();
        failure(question, code).to_vec().ok()
    }
}

/// The message if it fits into a datagram, or else an answer that asks the client to use TCP.
fn fitting(message: &Message) -> Option<Vec<u8>> {
    let asked = message.edns.as_ref().map_or(DATAGRAM_BYTES_DEFAULT, hickory_proto::op::Edns::max_payload);
    let bytes_max = usize::from(asked.clamp(DATAGRAM_BYTES_DEFAULT, DATAGRAM_BYTES_MAX));
    let bytes = message.to_vec().ok()?;
    if bytes.len() <= bytes_max { Some(bytes) } else { message.truncate().to_vec().ok() }
}

async fn datagrams(socket: Arc<UdpSocket>, desk: &Arc<Desk>) {
    let mut buffer = vec![0; usize::from(u16::MAX)];
    loop {
        let (length, from) = match socket.recv_from(&mut buffer).await {
            Ok(received) => received,
            // The error concerns an earlier answer that its client did not receive. The next query may still arrive.
            Err(error) => {
                tracing::debug!(%error, "receiving a question");
                tokio::task::yield_now().await;
                continue;
            }
        };
        match desk.take(&buffer[..length]) {
            Asked::Noise => {}
            Asked::Answered(message) => {
                if let Some(bytes) = fitting(&message) {
                    let _ = socket.send_to(&bytes, from).await;
                }
            }
            Asked::Foreign(question) => {
                let (socket, desk, bytes) = (Arc::clone(&socket), Arc::clone(desk), buffer[..length].to_vec());
                tokio::spawn(async move {
                    if let Some(answer) = desk.forward(&bytes, &question, false).await {
                        let _ = socket.send_to(&answer, from).await;
                    }
                });
            }
        }
    }
}

async fn streams(listener: TcpListener, desk: &Arc<Desk>) {
    let permits = Arc::new(Semaphore::new(STREAMS_MAX));
    loop {
        let Ok(permit) = Arc::clone(&permits).acquire_owned().await else { return };
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => {
                tracing::debug!(%error, "accepting a stream");
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let desk = Arc::clone(desk);
        tokio::spawn(async move {
            if let Err(error) = converse(stream, &desk).await {
                tracing::debug!(%error, "a stream broke");
            }
            drop(permit);
        });
    }
}

async fn converse(mut stream: TcpStream, desk: &Desk) -> io::Result<()> {
    while let Ok(asked) = timeout(STREAM_IDLE, read_framed(&mut stream)).await {
        let Some(bytes) = asked? else { return Ok(()) };
        let answer = match desk.take(&bytes) {
            Asked::Noise => return Ok(()),
            Asked::Answered(message) => message.to_vec().ok(),
            Asked::Foreign(question) => desk.forward(&bytes, &question, true).await,
        };
        let Some(answer) = answer else { return Ok(()) };
        write_framed(&mut stream, &answer).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_follows_from_the_text() {
        assert_eq!(candidate("/data/n1", 0), candidate("/data/n1", 0));
        assert_ne!(candidate("/data/n1", 0), candidate("/data/n2", 0));
        assert_ne!(candidate("/data/n1", 0), candidate("/data/n1", 1));
        assert!((0..1_000).all(|number| !matches!(candidate("x", number).octets()[3], 0 | 255)));
    }

    #[tokio::test]
    async fn another_port_is_used_if_a_resolver_has_the_usual_one_of_all_addresses() {
        // A port that is free for datagrams may be taken for streams.
        let other = loop {
            if let Ok(listener) = Listener::at((Ipv4Addr::UNSPECIFIED, 0).into()) {
                break listener;
            }
        };
        let taken = other.address().port();
        let seed = format!("test-{}", std::process::id());
        let found = Listener::auto(&seed, [taken, 0]).expect("there is another port");
        assert_ne!(found.address().port(), taken);
    }
}
