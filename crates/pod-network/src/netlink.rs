//! Changes the links, addresses and routes of one network namespace, by netlink messages to the kernel.

pub(crate) mod conntrack;
pub(crate) mod nftables;
mod routing;
pub mod sockets;

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::ops::RangeInclusive;
use std::os::fd::{AsRawFd as _, BorrowedFd, OwnedFd};
use std::sync::Mutex;

use netlink_packet_core::{
    NLM_F_ACK, NLM_F_CREATE, NLM_F_EXCL, NLM_F_REPLACE, NLM_F_REQUEST, NetlinkDeserializable, NetlinkMessage,
    NetlinkPayload, NetlinkSerializable,
};
use netlink_packet_route::address::{AddressAttribute, AddressMessage, AddressScope};
use netlink_packet_route::link::{InfoData, InfoKind, InfoVeth, LinkAttribute, LinkFlags, LinkInfo, LinkMessage};
use netlink_packet_route::route::{RouteAddress, RouteAttribute, RouteMessage, RouteProtocol};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage as Word};
use rustix::io::Errno;
use rustix::net::netlink::SocketAddrNetlink;
use rustix::net::{Protocol, RecvFlags, SendFlags, SocketFlags, SocketType};

pub(crate) use routing::{Rule, TABLE_MAIN, Way};

/// The size of the buffer for an answer, which is a copy of the request after an error number.
const ANSWER_BYTES_MAX: usize = 8 * 1024;
/// The kernel sends a list in parts of at most this size.
const PART_BYTES_MAX: usize = 32 << 10;
/// The routing table for the local addresses of a namespace.
pub(crate) const TABLE_LOCAL: u8 = 255;
/// The loopback device of every namespace.
pub(crate) const LOOPBACK: &str = "lo";

/// A range of addresses with the same first bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Prefix {
    pub first: Ipv4Addr,
    pub bits: u8,
}

impl Prefix {
    /// All addresses.
    pub(crate) const ALL: Self = Self { first: Ipv4Addr::UNSPECIFIED, bits: 0 };

    /// A single address.
    pub(crate) const fn one(first: Ipv4Addr) -> Self {
        Self { first, bits: 32 }
    }

    /// From its first address to its last.
    pub(crate) fn range(self) -> RangeInclusive<Ipv4Addr> {
        let rest = u32::MAX.checked_shr(self.bits.into()).unwrap_or(0);
        self.first..=Ipv4Addr::from_bits(self.first.to_bits() | rest)
    }
}

/// A netlink socket. It works on the namespace in which it was opened.
#[derive(Debug)]
pub struct Netlink {
    socket: OwnedFd,
    /// Held from a request until its answer, so that no other thread takes that answer.
    turn: Mutex<()>,
}

impl Netlink {
    /// Opens a socket for the namespace of the calling thread.
    pub fn open() -> io::Result<Self> {
        Ok(Self { socket: socket(None)?, turn: Mutex::new(()) })
    }

    /// Whether a device has this name.
    pub fn has_link(&self, name: &str) -> bool {
        self.index_of(name).is_ok()
    }

    /// Makes a pair of virtual Ethernet devices for routed traffic: `name` here, and `peer` in another namespace. Both ends have the
    /// same hardware address, so they need no ARP. They carry the largest IP packets, so none is split.
    pub(crate) fn add_routed_wire(&self, name: &str, peer: &str, namespace: BorrowedFd<'_>) -> io::Result<()> {
        let mut end = link(
            0,
            vec![
                LinkAttribute::Address(vec![0x02, 0x68, 0, 0, 0, 1]),
                LinkAttribute::Mtu(u16::MAX.into()),
                // By default, the kernel makes a queue for each processor, and then takes long to remove all but one.
                LinkAttribute::NumTxQueues(1),
                LinkAttribute::NumRxQueues(1),
            ],
        );
        (end.header.flags, end.header.change_mask) = (LinkFlags::Noarp, LinkFlags::Noarp);
        let (mut here, mut there) = (end.clone(), end);
        there
            .attributes
            .extend([LinkAttribute::IfName(peer.to_owned()), LinkAttribute::NetNsFd(namespace.as_raw_fd())]);
        here.attributes.extend([
            LinkAttribute::IfName(name.to_owned()),
            LinkAttribute::LinkInfo(vec![
                LinkInfo::Kind(InfoKind::Veth),
                LinkInfo::Data(InfoData::Veth(InfoVeth::Peer(there))),
            ]),
        ]);
        self.ask(Word::NewLink(here), NLM_F_CREATE | NLM_F_EXCL)
    }

    pub fn set_up(&self, name: &str) -> io::Result<()> {
        let mut up = link(self.index_of(name)?, Vec::new());
        up.header.flags = LinkFlags::Up;
        up.header.change_mask = LinkFlags::Up;
        self.ask(Word::SetLink(up), 0)
    }

    pub fn set_loopback_up(&self) -> io::Result<()> {
        self.set_up(LOOPBACK)
    }

    /// Removes a device. Removing one of a pair removes both.
    pub fn remove_link(&self, name: &str) -> io::Result<()> {
        let Ok(index) = self.index_of(name) else { return Ok(()) };
        unless(Errno::NODEV, self.ask(Word::DelLink(link(index, Vec::new())), 0))
    }

    /// Gives a device its address, with a route to all addresses with the same first bits.
    pub fn add_address(&self, name: &str, address: Ipv4Addr, bits: u8) -> io::Result<()> {
        self.ask(Word::NewAddress(self.address(name, address, bits)?), NLM_F_CREATE | NLM_F_REPLACE)
    }

    /// Leaves only 127.0.0.0/16 to the loopback device, which must be up. The rest of 127.0.0.0/8 can then be routed.
    pub(crate) fn narrow_loopback(&self) -> io::Result<()> {
        let mut narrow = self.address(LOOPBACK, Ipv4Addr::LOCALHOST, 16)?;
        narrow.header.scope = AddressScope::Host;
        self.ask(Word::DelAddress(self.address(LOOPBACK, Ipv4Addr::LOCALHOST, 8)?), 0)?;
        self.ask(Word::NewAddress(narrow), NLM_F_CREATE)
    }

    pub(crate) fn remove_address(&self, name: &str, address: Ipv4Addr) -> io::Result<()> {
        unless(Errno::ADDRNOTAVAIL, self.ask(Word::DelAddress(self.address(name, address, 32)?), 0))
    }

    fn address(&self, name: &str, address: Ipv4Addr, bits: u8) -> io::Result<AddressMessage> {
        let mut message = AddressMessage::default();
        message.header.family = AddressFamily::Inet;
        message.header.prefix_len = bits;
        message.header.index = self.index_of(name)?;
        message.attributes =
            vec![AddressAttribute::Local(IpAddr::V4(address)), AddressAttribute::Address(IpAddr::V4(address))];
        Ok(message)
    }

    /// Makes all addresses of a range local: processes can bind them, and neighbours can reach them.
    pub fn own(&self, range: Prefix) -> io::Result<()> {
        self.add_route(TABLE_LOCAL, range, Way::Local { source: None })
    }

    fn index_of(&self, name: &str) -> io::Result<u32> {
        Ok(rustix::net::netdevice::name_to_index(&self.socket, name)?)
    }

    fn ask(&self, word: Word, flags: u16) -> io::Result<()> {
        let bytes = request(word, NLM_F_ACK | flags);
        let _turn = crate::lock(&self.turn);
        rustix::net::send(&self.socket, &bytes, SendFlags::empty())?;
        let mut answer = vec![0; ANSWER_BYTES_MAX];
        let (length, _) = rustix::net::recv(&self.socket, &mut answer, RecvFlags::empty())?;
        let strange = |what: String| io::Error::new(io::ErrorKind::InvalidData, what);
        let answer = NetlinkMessage::<Word>::deserialize(&answer[..length]).map_err(|e| strange(e.to_string()))?;
        match answer.payload {
            NetlinkPayload::Error(said) if said.code.is_none() => Ok(()),
            NetlinkPayload::Error(said) => Err(said.to_io()),
            other => Err(strange(format!("unexpected reply from the kernel: {other:?}"))),
        }
    }
}

/// Opens a socket for the namespace of the calling thread. `None` is the protocol of links and routes.
fn socket(protocol: Option<Protocol>) -> io::Result<OwnedFd> {
    let family = rustix::net::AddressFamily::NETLINK;
    let socket = rustix::net::socket_with(family, SocketType::RAW, SocketFlags::CLOEXEC, protocol)?;
    rustix::net::bind(&socket, &SocketAddrNetlink::new(0, 0))?;
    Ok(socket)
}

/// The bytes of a request.
fn request<T: NetlinkSerializable + Into<NetlinkPayload<T>>>(content: T, flags: u16) -> Vec<u8> {
    let mut message = NetlinkMessage::from(content);
    message.header.flags = NLM_F_REQUEST | flags;
    message.finalize();
    let mut bytes = vec![0; message.buffer_len()];
    message.serialize(&mut bytes);
    bytes
}

/// Sends a request, and passes on each message of the response.
fn exchange<T>(socket: &OwnedFd, message: T, flags: u16, mut on_found: impl FnMut(T)) -> io::Result<()>
where
    T: NetlinkSerializable + NetlinkDeserializable + Into<NetlinkPayload<T>>,
{
    rustix::net::send(socket, &request(message, flags), SendFlags::empty())?;
    let mut part = [0; PART_BYTES_MAX];
    loop {
        let (length, _) = rustix::net::recv(socket, &mut part, RecvFlags::DONTWAIT)?;
        let mut rest = &part[..length];
        while !rest.is_empty() {
            let message = NetlinkMessage::<T>::deserialize(rest).map_err(io::Error::other)?;
            rest = rest.get((message.header.length as usize).next_multiple_of(4)..).unwrap_or_default();
            match message.payload {
                NetlinkPayload::InnerMessage(found) => on_found(found),
                NetlinkPayload::Error(said) if said.code.is_some() => return Err(said.to_io()),
                NetlinkPayload::Done(done) if done.code < 0 => return Err(io::Error::from_raw_os_error(-done.code)),
                _ => return Ok(()),
            }
        }
    }
}

fn link(index: u32, attributes: Vec<LinkAttribute>) -> LinkMessage {
    let mut message = LinkMessage::default();
    message.header.index = index;
    message.attributes = attributes;
    message
}

fn route(range: Prefix) -> RouteMessage {
    let mut message = RouteMessage::default();
    message.header.address_family = AddressFamily::Inet;
    message.header.destination_prefix_length = range.bits;
    message.header.protocol = RouteProtocol::Static;
    message.attributes = vec![RouteAttribute::Destination(RouteAddress::Inet(range.first))];
    message
}

/// Accepts errors that mean that the change was made before.
fn unless(harmless: Errno, done: io::Result<()>) -> io::Result<()> {
    done.or_else(|error| if error.raw_os_error() == Some(harmless.raw_os_error()) { Ok(()) } else { Err(error) })
}
