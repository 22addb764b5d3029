//! The sockets of a network that wait for connections or datagrams, as the kernel lists them.

use std::fmt;
use std::io;
use std::net::IpAddr;
use std::os::fd::OwnedFd;

use netlink_packet_core::{NLM_F_DUMP, NLM_F_REQUEST, NetlinkMessage, NetlinkPayload};
use netlink_packet_sock_diag::SockDiagMessage;
use netlink_packet_sock_diag::constants::{AF_INET, AF_INET6, IPPROTO_TCP, IPPROTO_UDP};
use netlink_packet_sock_diag::inet::{ExtensionFlags, InetRequest, SocketId, StateFlags};
use rustix::net::netlink::SOCK_DIAG;
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType};
use serde::{Deserialize, Serialize};

/// The kernel sends a list in parts of at most this size.
const PART_BYTES_MAX: usize = 8 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Protocol {
    Tcp,
    Udp,
}

impl Protocol {
    pub(crate) const ALL: [Self; 2] = [Self::Tcp, Self::Udp];

    /// The protocol that a manifest calls so. It has no other than these two.
    pub fn named(name: &str) -> Self {
        if name == "UDP" { Self::Udp } else { Self::Tcp }
    }

    /// Its number in an IP header.
    pub(crate) const fn number(self) -> u8 {
        match self {
            Self::Tcp => IPPROTO_TCP,
            Self::Udp => IPPROTO_UDP,
        }
    }

    pub(crate) fn of_number(number: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|protocol| protocol.number() == number)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Port {
    pub protocol: Protocol,
    pub number: u16,
}

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, if self.protocol == Protocol::Tcp { "TCP" } else { "UDP" })
    }
}

/// A socket that listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Listener {
    pub address: IpAddr,
    pub port: Port,
    /// The number by which `/proc/PID/fd` names it.
    pub inode: u32,
}

/// Lists the sockets of the network in which it was opened.
#[derive(Debug)]
pub struct Listeners(OwnedFd);

impl Listeners {
    pub fn open() -> io::Result<Self> {
        Ok(Self(rustix::net::socket_with(
            AddressFamily::NETLINK,
            SocketType::RAW,
            SocketFlags::CLOEXEC,
            Some(SOCK_DIAG),
        )?))
    }

    /// Those of one protocol, with IPv4 and IPv6.
    pub fn list(&mut self, protocol: Protocol) -> io::Result<Vec<Listener>> {
        let (number, states) = match protocol {
            Protocol::Tcp => (IPPROTO_TCP, StateFlags::LISTEN),
            // The state of a socket without a peer.
            Protocol::Udp => (IPPROTO_UDP, StateFlags::CLOSE),
        };
        let mut found = Vec::new();
        for (family, socket_id) in [(AF_INET, SocketId::new_v4()), (AF_INET6, SocketId::new_v6())] {
            let request = InetRequest {
                family,
                protocol: number,
                extensions: ExtensionFlags::empty(),
                states: states.clone(),
                socket_id,
            };
            let mut message = NetlinkMessage::from(SockDiagMessage::InetRequest(request));
            message.header.flags = NLM_F_REQUEST | NLM_F_DUMP;
            message.finalize();
            let mut bytes = vec![0; message.buffer_len()];
            message.serialize(&mut bytes);
            rustix::net::send(&self.0, &bytes, SendFlags::empty())?;
            self.receive(protocol, &mut found)?;
        }
        Ok(found)
    }

    fn receive(&self, protocol: Protocol, found: &mut Vec<Listener>) -> io::Result<()> {
        let mut part = [0; PART_BYTES_MAX];
        loop {
            let (length, _) = rustix::net::recv(&self.0, &mut part, RecvFlags::DONTWAIT)?;
            let mut rest = &part[..length];
            while !rest.is_empty() {
                let message = NetlinkMessage::<SockDiagMessage>::deserialize(rest).map_err(io::Error::other)?;
                rest = rest.get((message.header.length as usize).next_multiple_of(4)..).unwrap_or_default();
                match message.payload {
                    NetlinkPayload::InnerMessage(SockDiagMessage::InetResponse(socket)) => found.push(Listener {
                        address: socket.header.socket_id.source_address.to_canonical(),
                        port: Port { protocol, number: socket.header.socket_id.source_port },
                        inode: socket.header.inode,
                    }),
                    NetlinkPayload::Error(error) => return Err(error.to_io()),
                    _ => return Ok(()),
                }
            }
        }
    }
}
