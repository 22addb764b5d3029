//! The connections that the kernel tracks in order to translate their addresses. `conntrack -L` shows them.

use std::io;
use std::net::{IpAddr, SocketAddrV4};
use std::os::fd::OwnedFd;

use netlink_packet_core::{NLM_F_ACK, NLM_F_DUMP};
use netlink_packet_netfilter::conntrack::{ConntrackAttribute, ConntrackMessage, IPTuple, ProtoTuple, Tuple};
use netlink_packet_netfilter::{NetfilterHeader, NetfilterMessage, NetfilterMessageInner, NetfilterProtoFamily};
use rustix::io::Errno;

use super::{exchange, socket, unless};
use crate::listeners::Protocol;

/// One direction of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Flow {
    pub(crate) protocol: Protocol,
    pub(crate) from: SocketAddrV4,
    pub(crate) to: SocketAddrV4,
}

/// A connection, as its first packet named it, and the address that answers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Connection {
    pub(crate) call: Flow,
    pub(crate) callee: SocketAddrV4,
}

/// The connections of the namespace in which it was opened.
#[derive(Debug)]
pub(crate) struct Conntrack(OwnedFd);

impl Conntrack {
    pub(crate) fn open() -> io::Result<Self> {
        socket(Some(rustix::net::netlink::NETFILTER)).map(Self)
    }

    /// The address that answers a call, if the kernel knows the call.
    pub(crate) fn callee(&mut self, call: Flow) -> io::Result<Option<SocketAddrV4>> {
        let mut callee = None;
        let asked = self.ask(ConntrackMessage::Get(call.attributes()), NLM_F_ACK, |found| {
            // The kernel also finds a connection by its answers.
            callee = (found.call == call).then_some(found.callee);
        });
        unless(Errno::NOENT, asked).map(|()| callee)
    }

    /// Forgets connections, so that their next packets are translated anew.
    pub(crate) fn forget(&mut self, is_stale: impl Fn(&Connection) -> bool) -> io::Result<()> {
        let mut stale = Vec::new();
        self.ask(ConntrackMessage::Get(Vec::new()), NLM_F_DUMP, |found| stale.extend(Some(found).filter(&is_stale)))?;
        stale.into_iter().try_for_each(|connection| {
            unless(Errno::NOENT, self.ask(ConntrackMessage::Delete(connection.call.attributes()), NLM_F_ACK, drop))
        })
    }

    fn ask(&mut self, content: ConntrackMessage, flags: u16, mut on_found: impl FnMut(Connection)) -> io::Result<()> {
        let message = NetfilterMessage::new(NetfilterHeader::new(NetfilterProtoFamily::IPv4, 0, 0), content);
        exchange(&self.0, message, flags, |found| connection(&found).into_iter().for_each(&mut on_found))
    }
}

/// `None` for other protocols than TCP and UDP.
fn connection(message: &NetfilterMessage) -> Option<Connection> {
    let NetfilterMessageInner::Conntrack(ConntrackMessage::New(attributes)) = &message.inner else { return None };
    let (mut call, mut answer) = (None, None);
    for attribute in attributes {
        match attribute {
            ConntrackAttribute::CtaTupleOrig(tuple) => call = Flow::of(tuple),
            ConntrackAttribute::CtaTupleReply(tuple) => answer = Flow::of(tuple),
            _ => {}
        }
    }
    Some(Connection { call: call?, callee: answer?.from })
}

impl Flow {
    fn attributes(self) -> Vec<ConntrackAttribute> {
        let Self { protocol, from, to } = self;
        vec![ConntrackAttribute::CtaTupleOrig(vec![
            Tuple::Ip(vec![
                IPTuple::SourceAddress((*from.ip()).into()),
                IPTuple::DestinationAddress((*to.ip()).into()),
            ]),
            Tuple::Proto(vec![
                ProtoTuple::Protocol(protocol.number().into()),
                ProtoTuple::SourcePort(from.port()),
                ProtoTuple::DestinationPort(to.port()),
            ]),
        ])]
    }

    fn of(tuple: &[Tuple]) -> Option<Self> {
        use IPTuple::{DestinationAddress, SourceAddress};
        use ProtoTuple::{DestinationPort, Protocol as Number, SourcePort};
        // The kernel writes them in this order.
        let [Tuple::Ip(addresses), Tuple::Proto(ports), ..] = tuple else { return None };
        let [SourceAddress(IpAddr::V4(from)), DestinationAddress(IpAddr::V4(to))] = addresses[..] else { return None };
        let [Number(number), SourcePort(from_port), DestinationPort(to_port)] = ports[..] else { return None };
        let protocol = Protocol::of_number(number.into())?;
        Some(Self { protocol, from: SocketAddrV4::new(from, from_port), to: SocketAddrV4::new(to, to_port) })
    }
}
