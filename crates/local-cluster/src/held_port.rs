//! Ports of a cluster that no other user can take while nobody listens on them.
//!
//! A held port is bound and never listens, so clients are refused at once. Its socket has `SO_REUSEPORT`: the kernel lets
//! sockets listen there that have the option, too, and belong to the same user. `SO_REUSEADDR` on both sides would let
//! every user do that.

use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};

use rustix::net::{
    AddressFamily, SendAncillaryBuffer, SendAncillaryMessage, SendFlags, SocketFlags, SocketType, sendmsg, socketpair,
};
use tokio::net::{TcpListener, TcpSocket};

/// How many new connections the kernel keeps until they are accepted.
const BACKLOG: u32 = 1_024;
/// How many sockets one message can carry.
const SOCKETS_MAX: usize = 64;

/// A port that is held until this is dropped.
#[derive(Debug)]
pub struct HeldPort {
    address: SocketAddr,
    socket: TcpSocket,
}

impl HeldPort {
    /// Holds a port of loopback: the wanted one if it is free, else any.
    pub fn take(wanted: SocketAddr) -> io::Result<Self> {
        let wanted = SocketAddr::from((Ipv4Addr::LOCALHOST, wanted.port()));
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        match Self::beside(wanted) {
            Ok(port) if wanted == any || !port.is_served() => Ok(port),
            Ok(_) | Err(_) => Self::beside(any),
        }
    }

    /// Whether a process listens here. Another cluster of this user may have got the port while nobody held it, and shares it.
    pub(crate) fn is_served(&self) -> bool {
        monitoring::is_served(self.address)
    }

    /// Holds exactly this port. A program of the same user may listen there already, if it knows held ports.
    pub(crate) fn beside(address: SocketAddr) -> io::Result<Self> {
        let socket = shared_socket()?;
        socket.bind(address)?;
        Ok(Self { address: socket.local_addr()?, socket })
    }

    /// The address of the port.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

fn shared_socket() -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseport(true)?;
    Ok(socket)
}

/// Listens on any free port of localhost. The port can be held, too.
pub(crate) fn listen() -> io::Result<TcpListener> {
    let socket = shared_socket()?;
    socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
    socket.listen(BACKLOG)
}

/// Makes a standard input that holds ports for as long as a process has it, even after this launcher was killed.
///
/// The process does not read it, and needs not know of it: the sockets are sent to it in a message, and the kernel keeps them
/// open while the message waits. The process gets the sockets of `ports` themselves; for the proxies, it gets sockets beside theirs.
pub(crate) fn holding_input(proxies: impl IntoIterator<Item = SocketAddr>, ports: &[&HeldPort]) -> io::Result<OwnedFd> {
    let beside: Vec<HeldPort> = proxies.into_iter().map(HeldPort::beside).collect::<io::Result<_>>()?;
    let sockets: Vec<BorrowedFd<'_>> =
        beside.iter().chain(ports.iter().copied()).map(|port| port.socket.as_fd()).collect();
    let (sender, input) = socketpair(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
    for sockets in sockets.chunks(SOCKETS_MAX) {
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(SOCKETS_MAX))];
        let mut message = SendAncillaryBuffer::new(&mut space);
        assert!(message.push(SendAncillaryMessage::ScmRights(sockets)), "invariant: the space is for so many");
        sendmsg(&sender, &[IoSlice::new(b"-")], &mut message, SendFlags::empty())?;
    }
    Ok(input)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANY: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

    /// Listens like a program that does not know held ports, of this user or of another.
    fn listen_as_others(address: SocketAddr) -> io::Result<TcpListener> {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        socket.listen(BACKLOG)
    }

    fn listen_beside(address: SocketAddr) -> io::Result<TcpListener> {
        let socket = shared_socket()?;
        socket.bind(address)?;
        socket.listen(BACKLOG)
    }

    #[tokio::test]
    async fn a_held_port_is_only_for_those_that_share_it() {
        let held = HeldPort::take(ANY).unwrap();
        let address = held.address();
        assert!(listen_as_others(address).is_err());
        let server = listen_beside(address).unwrap();
        assert!(listen_as_others(address).is_err());
        drop(server);
        assert!(tokio::net::TcpStream::connect(address).await.is_err(), "clients do not wait");

        drop(held);
        let other = listen_as_others(address).unwrap();
        assert_ne!(HeldPort::take(address).unwrap().address(), address, "a port where somebody listens is not free");
        drop(other);
        assert_eq!(HeldPort::take(address).unwrap().address(), address);
    }

    #[tokio::test]
    async fn a_port_on_which_another_cluster_listens_is_not_taken() {
        let proxy = listen().unwrap();
        let address = proxy.local_addr().unwrap();
        assert_ne!(HeldPort::take(address).unwrap().address(), address);
    }

    #[tokio::test]
    async fn a_port_is_held_by_the_input_of_a_process() {
        let listener = listen().unwrap();
        let address = listener.local_addr().unwrap();
        let input = holding_input([address], &[]).unwrap();
        drop(listener);
        assert!(listen_as_others(address).is_err());
        drop(input);
        drop(listen_as_others(address).unwrap());

        let port = HeldPort::take(ANY).unwrap();
        let address = port.address();
        let _input = holding_input([], &[&port]).unwrap();
        drop(port);
        assert!(listen_as_others(address).is_err());
    }
}
