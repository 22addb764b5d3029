//! The addresses of a cluster: 127.A.0.0/16. Only addresses of 127.0.0.0/8 can be used on the machine without root, so a pod
//! has the same one everywhere. A cluster with private addresses has 10.A.0.0/16 instead, and only the machine uses their twins in
//! 127.A.0.0/16.
//!
//! Services move to the private range when a node with private addresses registers, so servers need no option for it.

use std::io;
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;
use std::os::fd::OwnedFd;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use serde::{Deserialize, Serialize};

use crate::netlink::Prefix;

/// The values of A.
const NUMBERS: RangeInclusive<u8> = 64..=111;
/// The highest number of a node.
const NODE_MAX: u8 = 250;
/// The addresses of DNS servers. Each node serves them for its own pods.
pub(crate) const RESOLVERS: Prefix = Prefix { first: Ipv4Addr::new(127, 53, 0, 0), bits: 16 };

/// The addresses of one cluster, given by A.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Stored", into = "Stored")]
pub struct Addresses {
    number: u8,
    is_private: bool,
}

/// Their form in files.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Stored {
    Loopback(u8),
    Private { private: u8 },
}

impl TryFrom<Stored> for Addresses {
    type Error = String;

    fn try_from(stored: Stored) -> Result<Self, String> {
        let (Stored::Loopback(number) | Stored::Private { private: number }) = stored;
        let invalid = || format!("invalid pod network 127.{number}.0.0/16: expected one of 127.64 to 127.111");
        let is_private = matches!(stored, Stored::Private { .. });
        NUMBERS.contains(&number).then_some(Self { number, is_private }).ok_or_else(invalid)
    }
}

impl From<Addresses> for Stored {
    fn from(Addresses { number, is_private }: Addresses) -> Self {
        if is_private { Self::Private { private: number } } else { Self::Loopback(number) }
    }
}

impl Addresses {
    /// All that a cluster can have, in random order.
    pub fn candidates() -> Vec<Self> {
        let mut all: Vec<Self> = NUMBERS.map(|number| Self { number, is_private: false }).collect();
        fastrand::shuffle(&mut all);
        all
    }

    /// The same A, with private addresses or with those of loopback.
    pub const fn with_private(self, is_private: bool) -> Self {
        Self { is_private, ..self }
    }

    pub const fn is_private(self) -> bool {
        self.is_private
    }

    const fn at(self, [b, c, d]: [u8; 3]) -> Ipv4Addr {
        Ipv4Addr::new(if self.is_private { 10 } else { 127 }, b, c, d)
    }

    /// The addresses of services. Each node translates them for its own pods.
    pub const fn services(self) -> Prefix {
        Prefix { first: self.at([112, 0, 0]), bits: 12 }
    }

    /// The address at which the machine reaches one of a pod, a node or a service. Others stay as they are.
    pub fn on_machine(self, address: Ipv4Addr) -> Ipv4Addr {
        let [_, b, c, d] = address.octets();
        let is_own = [self.all(), self.services()].iter().any(|range| range.range().contains(&address));
        if is_own { Ipv4Addr::new(127, b, c, d) } else { address }
    }

    /// Keeps other clusters of this machine from taking these addresses, as long as the result is open.
    pub fn reserve(self) -> io::Result<OwnedFd> {
        let name = SocketAddr::from_abstract_name(format!("holdfast-network-{}", self.number))?;
        Ok(UnixDatagram::bind_addr(&name)?.into())
    }

    /// The whole range.
    pub const fn all(self) -> Prefix {
        Prefix { first: self.node(0), bits: 16 }
    }

    /// The address of a node.
    pub const fn node(self, node: u8) -> Ipv4Addr {
        self.at([self.number, 0, node])
    }

    /// The addresses that nodes can have, in both forms.
    pub fn nodes(self) -> [RangeInclusive<Ipv4Addr>; 2] {
        let [first, last] = [1, NODE_MAX].map(|node| self.node(node));
        [first..=last, private(first)..=private(last)]
    }

    /// The addresses of a node's pods.
    pub const fn pods(self, node: u8) -> Prefix {
        Prefix { first: self.at([self.number, node, 0]), bits: 24 }
    }

    /// The address from which each agent probes its pods. No fault applies to it.
    pub(crate) const fn agent(self) -> Ipv4Addr {
        self.node(251)
    }

    /// The address of the router between the nodes.
    pub(crate) const fn core(self) -> Ipv4Addr {
        self.node(252)
    }

    /// The address from which connections of the machine arrive at pods.
    pub(crate) const fn inlet(self) -> Ipv4Addr {
        self.node(253)
    }

    /// The address at which pods reach the machine's 127.0.0.1.
    pub const fn machine(self) -> Ipv4Addr {
        self.node(254)
    }

    /// The first form of an address of this cluster; `None` for all other addresses.
    pub fn first_form(self, address: Ipv4Addr) -> Option<Ipv4Addr> {
        let [.., c, d] = address.octets();
        let first = self.at([self.number, c, d]);
        [first, private(first)].contains(&address).then_some(first)
    }

    /// The address of the node of a pod.
    pub fn node_address_of(self, pod: Ipv4Addr) -> Option<Ipv4Addr> {
        self.node_of(pod).map(|node| self.node(node))
    }

    /// The node that has an address, itself or for a pod.
    pub(crate) fn node_of(self, address: Ipv4Addr) -> Option<u8> {
        let [.., c, d] = self.first_form(address)?.octets();
        Some(if c == 0 { d } else { c }).filter(|node| (1..=NODE_MAX).contains(node))
    }
}

/// The second form of an address, 10.A.x.y, for programs that refuse loopback addresses. A private address is its own second form.
pub const fn private(address: Ipv4Addr) -> Ipv4Addr {
    let [_, b, c, d] = address.octets();
    Ipv4Addr::new(10, b, c, d)
}

/// A range in both forms.
pub(crate) fn forms(range: Prefix) -> [Prefix; 2] {
    [range.first, private(range.first)].map(|first| Prefix { first, ..range })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_an_address_belongs_to_the_same_node() {
        for (address, node) in [
            ("127.70.3.9", Some(3)),
            ("10.70.3.9", Some(3)),
            ("127.70.0.3", Some(3)),
            ("127.70.0.253", None),
            ("127.71.3.9", None),
            ("192.70.3.9", None),
        ] {
            assert_eq!(
                Addresses { number: 70, is_private: false }.node_of(address.parse().unwrap()),
                node,
                "{address}"
            );
        }
        assert!(serde_json::from_str::<Addresses>("112").is_err(), "these are the addresses of services");
    }

    #[test]
    fn the_machine_uses_the_loopback_twins_of_private_addresses() {
        let [loopback, private] = ["70", r#"{"private":70}"#].map(|json| {
            let addresses: Addresses = serde_json::from_str(json).unwrap();
            assert_eq!(serde_json::to_string(&addresses).unwrap(), json);
            addresses
        });
        for (addresses, address, expected) in [
            (private, "10.70.3.9", "127.70.3.9"),
            (private, "10.113.0.1", "127.113.0.1"),
            (private, "10.71.3.9", "10.71.3.9"),
            (loopback, "10.70.3.9", "10.70.3.9"),
            (loopback, "127.70.3.9", "127.70.3.9"),
        ] {
            assert_eq!(addresses.on_machine(address.parse().unwrap()).to_string(), expected, "{addresses:?}");
        }
    }
}
