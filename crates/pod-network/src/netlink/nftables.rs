//! The rules by which the kernel filters packets and translates their addresses. `nft list ruleset` shows them.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::RangeInclusive;
use std::os::fd::OwnedFd;

use netlink_packet_core::{DefaultNla, NLM_F_APPEND, NLM_F_CREATE, NetlinkBuffer};
use netlink_packet_netfilter::nftables::{
    ChainAttribute, ChainMessage, Cmp, DataAttribute, Expressions, Hook as HookAttribute, HookNumber, Immediate,
    InetHookNumber, Meta, MetaKey, NfTablesMessage, Operator, Payload, Register, RuleAttribute, RuleMessage,
    TableAttribute, TableMessage, Verdict, VerdictAttribute,
};
use netlink_packet_netfilter::none::ControlMessage;
use netlink_packet_netfilter::{NetfilterHeader, NetfilterMessage, NetfilterProtoFamily, NetfilterSubsystem};
use rustix::io::Errno;
use rustix::net::{RecvFlags, SendFlags};

use super::{ANSWER_BYTES_MAX, request, socket};
use crate::listeners::Protocol;

/// The size of a transaction. It must fit into the buffer that every user may have for a socket.
const BATCH_BYTES_MAX: usize = 160 << 10;

// The fields of a packet: the header, and the offset in it.
const SOURCE: (u32, u32) = (1, 12);
const DESTINATION: (u32, u32) = (1, 16);
const DESTINATION_PORT: (u32, u32) = (2, 2);

// From linux/netfilter/nf_tables.h, for the expressions that the library has no types for.
const NFTA_NG_DREG: u16 = 1;
const NFTA_NG_MODULUS: u16 = 2;
const NFTA_NG_TYPE: u16 = 3;
const NFT_NG_INCREMENTAL: u32 = 0;
const NFTA_NAT_TYPE: u16 = 1;
const NFTA_NAT_FAMILY: u16 = 2;
const NFTA_NAT_REG_ADDR_MIN: u16 = 3;
const NFTA_NAT_REG_PROTO_MIN: u16 = 5;
const NFT_NAT_SNAT: u32 = 0;
const NFT_NAT_DNAT: u32 = 1;
const NFTA_REJECT_TYPE: u16 = 1;
const NFTA_REJECT_ICMP_CODE: u16 = 2;
const NFT_REJECT_ICMP_UNREACH: u32 = 0;
const NFT_REJECT_TCP_RST: u32 = 1;
const ICMP_PORT_UNREACH: u8 = 3;
const NFPROTO_IPV4: u32 = 2;
const NF_DROP: u32 = 0;
const NF_ACCEPT: u32 = 1;
const NFTA_CT_DREG: u16 = 1;
const NFTA_CT_KEY: u16 = 2;
const NFT_CT_STATE: u32 = 0;
const CT_STATE_NEW: u32 = 8;

/// A condition or an action. A rule ends at its first condition that a packet does not meet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Term {
    From(RangeInclusive<Ipv4Addr>),
    To(RangeInclusive<Ipv4Addr>),
    ToPorts(Protocol, RangeInclusive<u16>),
    ArrivesBy(&'static str),
    DoesNotArriveBy(&'static str),
    DoesNotLeaveBy(&'static str),
    /// The first of so many packets that come this far.
    OneOf(u32),
    /// Any packet but the first of a tracked connection.
    IsNotNew,
    Jump(String),
    Accept,
    Drop,
    /// Answers as a port without a listener does. It must follow [`Term::ToPorts`].
    Refuse(Protocol),
    /// Exempts the packet from the tracking of connections, and so from translation.
    Untrack,
    /// Translates the destination of a connection.
    Dnat(SocketAddrV4),
    /// Translates the source of a connection.
    Snat(Ipv4Addr),
}

pub(crate) type Rule = Vec<Term>;

/// The packets that enter a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hook {
    /// Those that another chain sends there.
    None,
    /// All packets at this point, before their connection is looked up.
    Raw(InetHookNumber),
    /// The first packet of each connection at this point.
    Nat(InetHookNumber),
    /// Packets for the sockets of the namespace.
    Input,
    /// Packets that the namespace routes, after the translation of their destination.
    Forward,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Chain {
    name: String,
    hook: Hook,
    rules: Vec<Rule>,
}

impl Chain {
    pub(crate) fn new(name: &str, hook: Hook, rules: Vec<Rule>) -> Self {
        Self { name: name.to_owned(), hook, rules }
    }
}

/// A table of the namespace in which it was opened. Its rules outlive this process.
#[derive(Debug)]
pub(crate) struct Table {
    socket: OwnedFd,
    name: &'static str,
    written: BTreeMap<String, Chain>,
}

impl Table {
    pub(crate) fn open(name: &'static str) -> io::Result<Self> {
        Ok(Self { socket: socket(Some(rustix::net::netlink::NETFILTER))?, name, written: BTreeMap::new() })
    }

    /// Makes these chains, or replaces their rules. A chain must come before those that jump to it. Each changes at once, unless
    /// it is larger than a transaction.
    pub(crate) fn write(&mut self, mut chains: Vec<Chain>) -> io::Result<()> {
        chains.retain(|chain| self.written.get(&chain.name) != Some(chain));
        let mut batch = Vec::new();
        for chain in &chains {
            // After an error, its content is not known.
            self.written.remove(&chain.name);
            let messages = self.messages(chain);
            if batch.len() + messages.iter().map(Vec::len).sum::<usize>() > BATCH_BYTES_MAX {
                self.commit(&mut batch)?;
            }
            for message in messages {
                if batch.len() + message.len() > BATCH_BYTES_MAX {
                    self.commit(&mut batch)?;
                }
                batch.extend(message);
            }
        }
        self.commit(&mut batch)?;
        self.written.extend(chains.into_iter().map(|chain| (chain.name.clone(), chain)));
        Ok(())
    }

    fn messages(&self, Chain { name, hook, rules }: &Chain) -> Vec<Vec<u8>> {
        let encode = |content: NfTablesMessage, flags| {
            request(NetfilterMessage::new(NetfilterHeader::new(NetfilterProtoFamily::IPv4, 0, 0), content), flags)
        };
        let table = TableMessage { attributes: vec![TableAttribute::Name(self.name.to_owned())] };
        let mut chain = vec![ChainAttribute::Table(self.name.to_owned()), ChainAttribute::Name(name.clone())];
        chain.extend(hook.attributes().into_iter().flatten());
        let place = vec![RuleAttribute::Table(self.name.to_owned()), RuleAttribute::Chain(name.clone())];
        let mut messages = vec![
            encode(NfTablesMessage::NewTable(table), NLM_F_CREATE),
            encode(NfTablesMessage::NewChain(ChainMessage { attributes: chain }), NLM_F_CREATE),
            encode(NfTablesMessage::DeleteRule(RuleMessage { attributes: place.clone() }), 0),
        ];
        for rule in rules {
            let mut attributes = place.clone();
            attributes
                .push(RuleAttribute::Expressions(rule.iter().flat_map(Term::expressions).map(Into::into).collect()));
            messages.push(encode(NfTablesMessage::NewRule(RuleMessage { attributes }), NLM_F_CREATE | NLM_F_APPEND));
        }
        messages
    }

    /// Executes the messages as one transaction, and empties the batch.
    fn commit(&self, batch: &mut Vec<u8>) -> io::Result<()> {
        if batch.is_empty() {
            return Ok(());
        }
        let header =
            NetfilterHeader::new(NetfilterProtoFamily::Unspec, 0, u8::from(NetfilterSubsystem::NfTables).into());
        let [begin, end] = [ControlMessage::BatchBegin, ControlMessage::BatchEnd]
            .map(|mark| request(NetfilterMessage::new(header.clone(), mark), 0));
        rustix::net::send(&self.socket, &[begin, std::mem::take(batch), end].concat(), SendFlags::empty())?;
        // The kernel has done the work when `send` returns, and answers only with errors. The first one caused the others.
        let mut result = Ok(());
        let mut answer = [0; ANSWER_BYTES_MAX];
        loop {
            match rustix::net::recv(&self.socket, &mut answer, RecvFlags::DONTWAIT) {
                Ok((length, _)) => result = result.and(Err(error_in(&answer[..length]))),
                Err(Errno::AGAIN) => return result,
                // There were more errors than the socket can hold. The first ones follow.
                Err(Errno::NOBUFS) => {}
                Err(errno) => return Err(errno.into()),
            }
        }
    }
}

fn error_in(answer: &[u8]) -> io::Error {
    let code = NetlinkBuffer::new_checked(answer).ok().and_then(|message| message.payload().first_chunk().copied());
    code.map_or_else(
        || io::Error::new(io::ErrorKind::InvalidData, "unexpected reply from the kernel"),
        |code| io::Error::from_raw_os_error(-i32::from_ne_bytes(code)),
    )
}

impl Hook {
    fn attributes(self) -> Option<[ChainAttribute; 2]> {
        let (kind, point, priority): (_, _, i32) = match self {
            Self::None => return None,
            Self::Raw(point) => ("filter", point, -300),
            Self::Nat(point @ InetHookNumber::PostRouting) => ("nat", point, 100),
            Self::Nat(point) => ("nat", point, -100),
            Self::Input => ("filter", InetHookNumber::LocalIn, 0),
            Self::Forward => ("filter", InetHookNumber::Forward, 0),
        };
        let hook =
            vec![HookAttribute::Number(HookNumber::Inet(point)), HookAttribute::Priority(priority.cast_unsigned())];
        Some([ChainAttribute::Type(kind.to_owned()), ChainAttribute::Hook(hook)])
    }
}

impl Term {
    fn expressions(&self) -> Vec<Expressions> {
        let [first, second] = [Register::Reg1, Register::Reg2].map(u32::from);
        let link = |key, operator, name: &str| vec![meta(key), compare(operator, &[name.as_bytes(), b"\0"].concat())];
        match self {
            Self::From(range) => within(SOURCE, &range.start().octets(), &range.end().octets()),
            Self::To(range) => within(DESTINATION, &range.start().octets(), &range.end().octets()),
            Self::ToPorts(protocol, range) => {
                let of_protocol = vec![meta(MetaKey::L4Proto), compare(Operator::Equal, &[protocol.number()])];
                [of_protocol, within(DESTINATION_PORT, &range.start().to_be_bytes(), &range.end().to_be_bytes())]
                    .concat()
            }
            Self::ArrivesBy(name) => link(MetaKey::Iifname, Operator::Equal, name),
            Self::DoesNotArriveBy(name) => link(MetaKey::Iifname, Operator::NotEqual, name),
            Self::DoesNotLeaveBy(name) => link(MetaKey::Oifname, Operator::NotEqual, name),
            Self::OneOf(count) => {
                let counter = [(NFTA_NG_DREG, first), (NFTA_NG_MODULUS, *count), (NFTA_NG_TYPE, NFT_NG_INCREMENTAL)];
                vec![other("numgen", counter.map(number)), compare(Operator::Equal, &[0; 4])]
            }
            Self::Jump(chain) => {
                vec![verdict(vec![VerdictAttribute::Code(Verdict::Jump), VerdictAttribute::Chain(chain.clone())])]
            }
            Self::IsNotNew => {
                let state = [(NFTA_CT_DREG, first), (NFTA_CT_KEY, NFT_CT_STATE)];
                vec![other("ct", state.map(number)), compare(Operator::NotEqual, &CT_STATE_NEW.to_ne_bytes())]
            }
            Self::Accept => vec![verdict(vec![VerdictAttribute::Code(Verdict::Other(NF_ACCEPT))])],
            Self::Drop => vec![verdict(vec![VerdictAttribute::Code(Verdict::Other(NF_DROP))])],
            Self::Refuse(Protocol::Tcp) => vec![other("reject", [number((NFTA_REJECT_TYPE, NFT_REJECT_TCP_RST))])],
            Self::Refuse(Protocol::Udp) => {
                let code = DefaultNla::new(NFTA_REJECT_ICMP_CODE, vec![ICMP_PORT_UNREACH]);
                vec![other("reject", [number((NFTA_REJECT_TYPE, NFT_REJECT_ICMP_UNREACH)), code])]
            }
            Self::Untrack => vec![other("notrack", [])],
            Self::Dnat(to) => {
                let nat = [
                    (NFTA_NAT_TYPE, NFT_NAT_DNAT),
                    (NFTA_NAT_FAMILY, NFPROTO_IPV4),
                    (NFTA_NAT_REG_ADDR_MIN, first),
                    (NFTA_NAT_REG_PROTO_MIN, second),
                ];
                let port = load(Register::Reg2, &to.port().to_be_bytes());
                vec![load(Register::Reg1, &to.ip().octets()), port, other("nat", nat.map(number))]
            }
            Self::Snat(from) => {
                let nat =
                    [(NFTA_NAT_TYPE, NFT_NAT_SNAT), (NFTA_NAT_FAMILY, NFPROTO_IPV4), (NFTA_NAT_REG_ADDR_MIN, first)];
                vec![load(Register::Reg1, &from.octets()), other("nat", nat.map(number))]
            }
        }
    }
}

/// The condition that a field of the packet is in a range.
fn within((header, offset): (u32, u32), first: &[u8], last: &[u8]) -> Vec<Expressions> {
    let field = Expressions::Payload(vec![
        Payload::DestinationRegister(Register::Reg1),
        Payload::Base(header),
        Payload::Offset(offset),
        Payload::Len(first.len() as u32),
    ]);
    if first == last {
        return vec![field, compare(Operator::Equal, first)];
    }
    vec![field, compare(Operator::GreatherThanEqual, first), compare(Operator::LessThanEqual, last)]
}

fn meta(key: MetaKey) -> Expressions {
    Expressions::Meta(vec![Meta::DestinationRegister(Register::Reg1), Meta::Key(key)])
}

fn compare(operator: Operator, value: &[u8]) -> Expressions {
    let value = DataAttribute::Value(value.to_vec());
    Expressions::Cmp(vec![Cmp::SourceRegister(Register::Reg1), Cmp::Op(operator), Cmp::Data(value)])
}

fn load(register: Register, value: &[u8]) -> Expressions {
    let value = DataAttribute::Value(value.to_vec());
    Expressions::Immediate(vec![Immediate::DestinationRegister(register), Immediate::Data(value)])
}

fn verdict(attributes: Vec<VerdictAttribute>) -> Expressions {
    let value = DataAttribute::Verdict(attributes);
    Expressions::Immediate(vec![Immediate::DestinationRegister(Register::Verdict), Immediate::Data(value)])
}

fn other(name: &str, attributes: impl Into<Vec<DefaultNla>>) -> Expressions {
    Expressions::Other { expression_type: name.to_owned(), attributes: attributes.into() }
}

fn number((kind, value): (u16, u32)) -> DefaultNla {
    DefaultNla::new(kind, value.to_be_bytes().to_vec())
}
