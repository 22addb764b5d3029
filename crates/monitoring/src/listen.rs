//! The listening socket of a server, and of the metrics of an agent.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket};

/// How many new connections the kernel keeps until they are accepted.
const BACKLOG: u32 = 1_024;
/// How long the question may take whether another process listens.
const ANSWER: Duration = Duration::from_millis(500);

/// Listens on an address.
///
/// The launcher of a local cluster, or any other process of the same user, may hold the port with `SO_REUSEPORT` without
/// listening: then no other user can take it while the server is down. The kernel gives such a port to sockets of this user
/// that have the option, too. It would also let two of them listen, and send each some of the connections, so that is
/// refused here.
pub async fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // Connections of a former server may still be ending.
    socket.set_reuseaddr(true)?;
    socket.set_reuseport(true)?;
    socket.bind(address)?;
    let bound = socket.local_addr()?;
    if tokio::task::spawn_blocking(move || is_served(bound)).await? {
        return Err(io::ErrorKind::AddrInUse.into());
    }
    socket.listen(BACKLOG)
}

/// Whether a process listens on an address of this machine. It blocks for half a second at most.
#[must_use]
pub fn is_served(mut address: SocketAddr) -> bool {
    if address.ip().is_unspecified() {
        address.set_ip(if address.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() });
    }
    TcpStream::connect_timeout(&address, ANSWER).is_ok()
}
