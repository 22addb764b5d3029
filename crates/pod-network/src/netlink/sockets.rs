//! Resets the TCP connections of a namespace, as `ss --kill` does. The formats are those of sock_diag(7).

use std::convert::Infallible;
use std::io;
use std::net::Ipv4Addr;
use std::ops::Range;

use netlink_packet_core::{
    NLM_F_ACK, NLM_F_DUMP, NetlinkDeserializable, NetlinkHeader, NetlinkPayload, NetlinkSerializable,
};
use rustix::io::Errno;

use super::{exchange, socket, unless};
use crate::listeners::Protocol;

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const SOCK_DESTROY: u16 = 21;
/// IPv4 and IPv6. A socket of IPv6 can have a connection of IPv4.
const FAMILIES: [u8; 2] = [2, 10];
/// `ESTABLISHED`, `FIN_WAIT1`, `FIN_WAIT2` and `CLOSE_WAIT`, in which data can still pass.
const STATES: u32 = 1 << 1 | 1 << 4 | 1 << 5 | 1 << 8;
/// The place of the id of a socket in a response, and those of both addresses in the id.
const ID: Range<usize> = 4..52;
const OWN_ADDRESS: Range<usize> = 4..20;
const PEER_ADDRESS: Range<usize> = 20..36;
const NO_ID: [u8; ID.end - ID.start] = [0; _];

/// Resets the connections of the calling thread's namespace, except for those from an address to itself. Returns whether it has
/// broken one that does not come from `prober`.
pub(crate) fn reset_all(prober: Ipv4Addr) -> io::Result<bool> {
    let socket = socket(Some(rustix::net::netlink::SOCK_DIAG))?;
    let mut connections: Vec<(u8, Vec<u8>)> = Vec::new();
    for family in FAMILIES {
        let list = Message::request(SOCK_DIAG_BY_FAMILY, family, &NO_ID);
        exchange(&socket, list, NLM_F_DUMP, |found| {
            connections.extend(found.bytes.get(ID).map(|id| (family, id.to_vec())));
        })?;
    }
    connections.retain(|(_, id)| id[OWN_ADDRESS] != id[PEER_ADDRESS]);
    // A pod that calls itself through a service is called from `prober`, too. The calling end goes first, so that it counts.
    connections.sort_by_key(|(_, id)| has_peer(id, prober));
    let mut has_hit = false;
    for (family, id) in connections {
        let reset = exchange(&socket, Message::request(SOCK_DESTROY, family, &id), NLM_F_ACK, drop);
        has_hit |= reset.is_ok() && !has_peer(&id, prober);
        // It may have been closed meanwhile.
        unless(Errno::NOENT, reset)?;
    }
    Ok(has_hit)
}

/// Whether the socket with this id, of either family, is connected to this address.
fn has_peer(id: &[u8], address: Ipv4Addr) -> bool {
    let peer = &id[PEER_ADDRESS];
    peer.starts_with(&address.octets()) || peer.starts_with(&address.to_ipv6_mapped().octets())
}

/// Whether the kernel can reset connections. It is asked to reset a socket with the port 0, which none has.
pub fn can_reset() -> bool {
    let ask = |kind, flags| {
        let socket = socket(Some(rustix::net::netlink::SOCK_DIAG))?;
        exchange(&socket, Message::request(kind, FAMILIES[0], &NO_ID), flags, drop)
    };
    // A kernel that cannot even list sockets answers both requests with "not found".
    ask(SOCK_DIAG_BY_FAMILY, NLM_F_DUMP).is_ok() && unless(Errno::NOENT, ask(SOCK_DESTROY, NLM_F_ACK)).is_ok()
}

struct Message {
    kind: u16,
    bytes: Vec<u8>,
}

impl Message {
    fn request(kind: u16, family: u8, id: &[u8]) -> Self {
        Self { kind, bytes: [&[family, Protocol::Tcp.number(), 0, 0], &STATES.to_ne_bytes(), id].concat() }
    }
}

impl NetlinkSerializable for Message {
    fn message_type(&self) -> u16 {
        self.kind
    }

    fn buffer_len(&self) -> usize {
        self.bytes.len()
    }

    fn serialize(&self, buffer: &mut [u8]) {
        buffer.copy_from_slice(&self.bytes);
    }
}

impl NetlinkDeserializable for Message {
    type Error = Infallible;

    fn deserialize(header: &NetlinkHeader, payload: &[u8]) -> Result<Self, Infallible> {
        Ok(Self { kind: header.message_type, bytes: payload.to_vec() })
    }
}

impl From<Message> for NetlinkPayload<Message> {
    fn from(message: Message) -> Self {
        Self::InnerMessage(message)
    }
}
