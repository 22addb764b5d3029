//! The common parts of forwarding from and to the machine.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use socket2::SockRef;
use tokio::io::Interest;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::mpsc;

use super::packet;

/// How many TCP connections are forwarded in each direction. Further ones wait.
pub(super) const CONNECTIONS_MAX: usize = 8_192;
/// How many pairs of UDP addresses are served in each direction. A new pair takes the place of the oldest one.
pub(super) const FLOWS_MAX: usize = 1_024;
/// How many datagrams of a pair may wait. Further ones are lost.
const DATAGRAMS_MAX: usize = 64;
/// A pair of UDP addresses is forgotten after this time without a datagram.
const FLOW_IDLE: Duration = Duration::from_secs(60);
/// The pause after an error of a socket that stays in use, usually for lack of descriptors.
pub(super) const ERROR_PAUSE: Duration = Duration::from_millis(100);
const BUFFER_BYTES: usize = 32 << 10;

/// The next connection.
pub(super) async fn accept(listener: &TcpListener) -> (TcpStream, SocketAddr) {
    loop {
        match listener.accept().await {
            Ok(accepted) => return accepted,
            Err(error) => tracing::warn!(%error, "accepting a connection"),
        }
        tokio::time::sleep(ERROR_PAUSE).await;
    }
}

/// Copies in both directions until both have ended. If one connection breaks, so does the other.
pub(super) async fn streams(mut one: TcpStream, mut other: TcpStream) {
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
pub(super) fn reset(stream: TcpStream) {
    // If this fails, the connection ends in order.
    let _ = SockRef::from(&stream).set_linger(Some(Duration::ZERO));
}

/// The pairs of UDP addresses that have a task, oldest first.
#[derive(Debug, Default)]
pub(super) struct Flows(Vec<([SocketAddr; 2], mpsc::Sender<Vec<u8>>)>);

impl Flows {
    /// Passes a datagram to the task of its pair. If there is none, returns the queue for a new one.
    pub(super) fn pass(&mut self, ends: [SocketAddr; 2], data: &[u8]) -> Option<mpsc::Receiver<Vec<u8>>> {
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
pub(super) async fn datagrams(
    socket: UdpSocket,
    mut queue: mpsc::Receiver<Vec<u8>>,
    answer: impl Fn(&[u8]),
) -> io::Result<()> {
    let mut buffer = vec![0; packet::BYTES_MAX];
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
