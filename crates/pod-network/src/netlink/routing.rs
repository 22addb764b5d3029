//! Routes, and the rules that choose a table of routes for a packet.

use std::io;
use std::net::Ipv4Addr;

use netlink_packet_core::{NLM_F_CREATE, NLM_F_EXCL, NLM_F_REPLACE};
use netlink_packet_route::route::{RouteAddress, RouteAttribute, RouteFlags, RouteHeader, RouteScope, RouteType};
use netlink_packet_route::rule::{RuleAction, RuleAttribute, RuleMessage, RulePortRange};
use netlink_packet_route::{AddressFamily, IpProtocol, RouteNetlinkMessage as Word};
use rustix::io::Errno;

use super::{LOOPBACK, Netlink, Prefix, route, unless};

/// The table for packets that no rule sends to another one.
pub(crate) const TABLE_MAIN: u8 = RouteHeader::RT_TABLE_MAIN;

/// Where a route leads.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Way<'a> {
    /// To the sockets of this namespace. Without `source`, a local sender has the address of the receiver.
    Local { source: Option<Ipv4Addr> },
    /// Nowhere; the sender gets "no route to host".
    Unreachable,
    /// Nowhere, without an answer. It counts only while the table has no other route for the same range.
    Dropped,
    /// To the other end of a wire. With `via`, the kernel needs one neighbour entry, and not one for each destination.
    Wire { link: &'a str, via: Ipv4Addr, source: Option<Ipv4Addr> },
}

/// Sends the packets that meet all of its conditions to a table. Rules with a lower priority number come first.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Rule<'a> {
    pub(crate) priority: u32,
    pub(crate) table: u8,
    /// The ranges of the sender and of the receiver.
    pub(crate) between: Option<(Prefix, Prefix)>,
    pub(crate) arrives_by: Option<&'a str>,
    pub(crate) tcp_port: Option<u16>,
}

impl Netlink {
    /// Adds a route, or replaces the one for the same range.
    pub(crate) fn add_route(&self, table: u8, range: Prefix, way: Way<'_>) -> io::Result<()> {
        let mut message = route(range);
        message.header.table = table;
        message.header.kind = match way {
            Way::Local { source } => {
                message.attributes.extend(source.map(RouteAddress::Inet).map(RouteAttribute::PrefSource));
                message.header.scope = RouteScope::Host;
                message.attributes.push(RouteAttribute::Oif(self.index_of(LOOPBACK)?));
                RouteType::Local
            }
            Way::Unreachable => RouteType::Unreachable,
            Way::Dropped => {
                message.attributes.push(RouteAttribute::Priority(1));
                RouteType::BlackHole
            }
            Way::Wire { link, via, source } => {
                message.header.flags = RouteFlags::Onlink;
                message.attributes.push(RouteAttribute::Oif(self.index_of(link)?));
                message.attributes.push(RouteAttribute::Gateway(RouteAddress::Inet(via)));
                message.attributes.extend(source.map(RouteAddress::Inet).map(RouteAttribute::PrefSource));
                RouteType::Unicast
            }
        };
        self.ask(Word::NewRoute(message), NLM_F_CREATE | NLM_F_REPLACE)
    }

    /// Adds a rule. The kernel takes a rule with fewer conditions for a copy of one with more, so it is not asked to compare.
    pub(crate) fn add_rule(&self, rule: Rule<'_>) -> io::Result<()> {
        self.ask(Word::NewRule(rule.message()), NLM_F_CREATE)
    }

    /// Adds a rule, unless it exists.
    pub(crate) fn add_rule_once(&self, rule: Rule<'_>) -> io::Result<()> {
        unless(Errno::EXIST, self.ask(Word::NewRule(rule.message()), NLM_F_CREATE | NLM_F_EXCL))
    }

    /// Removes all rules with this priority, this table, and at least these conditions.
    pub(crate) fn remove_rules(&self, rule: Rule<'_>) -> io::Result<()> {
        loop {
            if let Err(error) = self.ask(Word::DelRule(rule.message()), 0) {
                return unless(Errno::NOENT, Err(error));
            }
        }
    }
}

impl Rule<'_> {
    fn message(self) -> RuleMessage {
        let mut message = RuleMessage::default();
        message.header.family = AddressFamily::Inet;
        message.header.action = RuleAction::ToTable;
        message.header.table = self.table;
        let attributes = &mut message.attributes;
        attributes.push(RuleAttribute::Priority(self.priority));
        if let Some((from, to)) = self.between {
            (message.header.src_len, message.header.dst_len) = (from.bits, to.bits);
            attributes.extend([RuleAttribute::Source(from.first.into()), RuleAttribute::Destination(to.first.into())]);
        }
        attributes.extend(self.arrives_by.map(|link| RuleAttribute::Iifname(link.to_owned())));
        if let Some(port) = self.tcp_port {
            attributes.push(RuleAttribute::IpProtocol(IpProtocol::Tcp));
            attributes.push(RuleAttribute::DestinationPortRange(RulePortRange { start: port, end: port }));
        }
        message
    }
}
