//! The addresses of a cluster: 127.A.0.0/16. Only addresses of 127.0.0.0/8 can be used on the machine without root, so a pod
//! has the same one everywhere.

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
/// The addresses of services. Each node translates them for its own pods.
pub(crate) const SERVICES: Prefix = Prefix { first: Ipv4Addr::new(127, 112, 0, 0), bits: 12 };

/// The addresses of one cluster, given by A.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "u8")]
pub struct Addresses(u8);

impl TryFrom<u8> for Addresses {
    type Error = String;

    fn try_from(number: u8) -> Result<Self, String> {
        let invalid = || format!("invalid pod network 127.{number}.0.0/16: expected one of 127.64 to 127.111");
        NUMBERS.contains(&number).then_some(Self(number)).ok_or_else(invalid)
    }
}

impl Addresses {
    /// All that a cluster can have, in random order.
    pub fn candidates() -> Vec<Self> {
        let mut all: Vec<Self> = NUMBERS.map(Self).collect();
        fastrand::shuffle(&mut all);
        all
    }

    /// Keeps other clusters of this machine from taking these addresses, as long as the result is open.
    pub fn reserve(self) -> io::Result<OwnedFd> {
        let name = SocketAddr::from_abstract_name(format!("holdfast-network-{}", self.0))?;
        Ok(UnixDatagram::bind_addr(&name)?.into())
    }

    /// The whole range.
    pub const fn all(self) -> Prefix {
        Prefix { first: self.node(0), bits: 16 }
    }

    /// The address of a node.
    pub const fn node(self, node: u8) -> Ipv4Addr {
        Ipv4Addr::new(127, self.0, 0, node)
    }

    /// The addresses that nodes can have, in both forms.
    pub fn nodes(self) -> [RangeInclusive<Ipv4Addr>; 2] {
        let [first, last] = [1, NODE_MAX].map(|node| self.node(node));
        [first..=last, private(first)..=private(last)]
    }

    /// The addresses of a node's pods.
    pub const fn pods(self, node: u8) -> Prefix {
        Prefix { first: Ipv4Addr::new(127, self.0, node, 0), bits: 24 }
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
        let first = Ipv4Addr::new(127, self.0, c, d);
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

/// The second form of an address, 10.A.x.y, for programs that refuse loopback addresses.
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
            assert_eq!(Addresses(70).node_of(address.parse().unwrap()), node, "{address}");
        }
        assert!(serde_json::from_str::<Addresses>("112").is_err(), "these are the addresses of services");
    }
}
