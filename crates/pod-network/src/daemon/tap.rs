//! A tap: a namespace beside a router that forwards nothing. The daemon reads the packets that are routed there, and can send
//! packets back. Unlike a TUN device, it needs no access to `/dev`.

use std::io::{self, Read as _};
use std::net::{Ipv4Addr, SocketAddrV4};

use socket2::{Domain, Protocol, Socket, Type};

use super::packet::Packet;
use crate::namespace::Namespace;
use crate::netlink::{Prefix, TABLE_MAIN, Way};
use crate::wiring::{self, Role, UPLINK};

/// How much the kernel keeps for the daemon, if `net.core.rmem_max` allows it. Further packets are lost.
const BUFFER_BYTES: usize = 16 << 20;
const ETHERNET_TYPE_IPV4: u16 = 0x0800;
const PROTOCOL_RAW: i32 = 255;

#[derive(Debug)]
pub(super) struct Tap {
    pub(super) namespace: Namespace,
    /// Does not block.
    pub(super) arriving: Socket,
    pub(super) back: Sender,
}

impl Tap {
    /// Makes a tap, and the default route of a table to it. `via` is an address that neither side has.
    pub(super) fn open(router: &Namespace, link: &str, table: u8, via: Ipv4Addr) -> io::Result<Self> {
        let namespace = wiring::create(Role::Terminal)?;
        wiring::lay_wire(router, link, &namespace)?;
        router.netlink().add_route(table, Prefix::ALL, Way::Wire { link, via, source: None })?;
        namespace.netlink().add_route(TABLE_MAIN, Prefix::ALL, Way::Wire { link: UPLINK, via, source: None })?;
        let protocol = Protocol::from(i32::from(ETHERNET_TYPE_IPV4.to_be()));
        let arriving = namespace.within(|| Socket::new(Domain::PACKET, Type::DGRAM.nonblocking(), Some(protocol)))?;
        arriving.set_recv_buffer_size(BUFFER_BYTES)?;
        Ok(Self { arriving, back: Sender::open(&namespace)?, namespace })
    }

    /// The next packet; `None` for bytes that are none.
    pub(super) fn receive(&self, buffer: &mut [u8]) -> io::Result<Option<Packet>> {
        let length = (&self.arriving).read(buffer)?;
        Ok(Packet::parse(&buffer[..length]))
    }
}

/// Sends packets from a namespace, with any source address.
#[derive(Debug)]
pub(super) struct Sender(Socket);

impl Sender {
    pub(super) fn open(namespace: &Namespace) -> io::Result<Self> {
        namespace.within(|| Socket::new(Domain::IPV4, Type::RAW.nonblocking(), Some(PROTOCOL_RAW.into()))).map(Self)
    }

    /// A packet that cannot be sent is lost, as in any network.
    pub(super) fn send(&self, packet: Packet) {
        let [_, to] = packet.addresses();
        if let Err(error) = self.0.send_to(&packet.into_bytes(), &SocketAddrV4::new(to, 0).into()) {
            tracing::debug!(%to, %error, "sending a packet");
        }
    }
}
