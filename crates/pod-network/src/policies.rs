//! Lets the kernel of a node enforce network policies. It judges the first packet of each connection, after the translation of
//! service addresses: the node of the caller for egress, and that of the callee for ingress. Open connections stay.

use std::io;
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;

use crate::addresses::{Addresses, RESOLVERS, private};
use crate::listeners::Protocol;
use crate::namespace::Namespace;
use crate::netlink::nftables::{Chain, Hook, Rule, Table, Term};

const DNS_PORT: u16 = 53;

/// The permitted connections of the pods of one policy, in one direction. Several policies for a pod add up.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    /// Those of other nodes are ignored.
    pub pods: Vec<Ipv4Addr>,
    pub permits: Vec<Permit>,
    /// For egress: the protocols with which the pods may ask the DNS server.
    pub dns: Vec<Protocol>,
    /// For egress: whether they may call the machine, which has the API server.
    pub permits_machine: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permit {
    pub peers: Vec<RangeInclusive<Ipv4Addr>>,
    /// Empty means all packets.
    pub ports: Vec<Ports>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ports {
    pub protocol: Protocol,
    pub numbers: RangeInclusive<u16>,
    /// The only destination that has them.
    pub address: Option<Ipv4Addr>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Direction {
    Ingress,
    Egress,
}

/// The rules of one node. They stay in force when this is dropped.
#[derive(Debug)]
pub struct Policies {
    table: Table,
    addresses: Addresses,
    node: u8,
}

impl Direction {
    const fn name(self) -> &'static str {
        match self {
            Self::Ingress => "ingress",
            Self::Egress => "egress",
        }
    }

    const fn of_pod(self, pod: Ipv4Addr) -> Term {
        match self {
            Self::Ingress => Term::To(pod..=pod),
            Self::Egress => Term::From(pod..=pod),
        }
    }

    const fn of_peers(self, peers: RangeInclusive<Ipv4Addr>) -> Term {
        match self {
            Self::Ingress => Term::From(peers),
            Self::Egress => Term::To(peers),
        }
    }
}

/// Both forms of an address, or the only one.
fn forms(address: Ipv4Addr) -> impl Iterator<Item = Ipv4Addr> {
    [address].into_iter().chain(Some(private(address)).filter(|second| *second != address))
}

impl Policies {
    /// Changes nothing yet.
    pub(crate) fn open(namespace: &Namespace, addresses: Addresses, node: u8) -> io::Result<Self> {
        namespace.within(|| Ok(Self { table: Table::open("policies")?, addresses, node }))
    }

    /// From now on, new connections must pass these filters.
    pub fn set(&mut self, ingress: &[Filter], egress: &[Filter]) -> io::Result<()> {
        let mut chains = self.chains(Direction::Ingress, ingress);
        chains.extend(self.chains(Direction::Egress, egress));
        chains.push(self.lookups(egress));
        self.table.write(chains)
    }

    fn own_pods<'a>(&self, filter: &'a Filter) -> impl Iterator<Item = Ipv4Addr> + use<'a> {
        let own = self.addresses.pods(self.node).range();
        filter.pods.iter().copied().filter(move |pod| own.contains(pod)).flat_map(forms)
    }

    /// The chain of a direction comes last.
    fn chains(&self, direction: Direction, filters: &[Filter]) -> Vec<Chain> {
        let mut chains = Vec::new();
        let mut accepted: Vec<Rule> = Vec::new();
        let mut dropped: Vec<Rule> = Vec::new();
        for filter in filters.iter().filter(|filter| self.own_pods(filter).next().is_some()) {
            let mut rules = Vec::new();
            for permit in &filter.permits {
                let name = format!("{}-{}", direction.name(), chains.len());
                let peers = permit.peers.iter().flat_map(|peers| self.with_second_form(peers));
                chains.push(Chain::new(
                    &name,
                    Hook::None,
                    peers.map(|peers| vec![direction.of_peers(peers), Term::Accept]).collect(),
                ));
                rules.extend(
                    conditions(&permit.ports).into_iter().map(|rule| [rule, vec![Term::Jump(name.clone())]].concat()),
                );
            }
            if filter.permits_machine {
                rules.extend(
                    forms(self.addresses.machine()).map(|machine| vec![Term::To(machine..=machine), Term::Accept]),
                );
            }
            let name = format!("{}-{}", direction.name(), chains.len());
            chains.push(Chain::new(&name, Hook::None, rules));
            for pod in self.own_pods(filter) {
                // A pod may call itself through a service.
                accepted.push(vec![Term::From(pod..=pod), Term::To(pod..=pod), Term::Accept]);
                accepted.push(vec![direction.of_pod(pod), Term::Jump(name.clone())]);
                dropped.push(vec![direction.of_pod(pod), Term::Drop]);
            }
        }
        if direction == Direction::Ingress && !dropped.is_empty() {
            // Probes, and connections from the machine, which are like those of a port-forward.
            let trusted = [self.addresses.agent(), self.addresses.inlet()].into_iter().flat_map(forms);
            accepted.extend(trusted.map(|from| vec![Term::From(from..=from), Term::Accept]));
        }
        let mut rules = [accepted, dropped].concat();
        if !rules.is_empty() {
            rules.insert(0, vec![Term::IsNotNew, Term::Accept]);
        }
        chains.push(Chain::new(direction.name(), Hook::Forward, rules));
        chains
    }

    /// The DNS server is a part of the node, whose other ports every pod reaches.
    fn lookups(&self, egress: &[Filter]) -> Chain {
        let mut accepted = Vec::new();
        let mut dropped = Vec::new();
        for filter in egress {
            for (pod, protocol) in self.own_pods(filter).flat_map(|pod| Protocol::ALL.map(|protocol| (pod, protocol))) {
                let (rules, verdict) = if filter.dns.contains(&protocol) {
                    (&mut accepted, Term::Accept)
                } else {
                    (&mut dropped, Term::Drop)
                };
                let port = Term::ToPorts(protocol, DNS_PORT..=DNS_PORT);
                rules.push(vec![Term::From(pod..=pod), Term::To(RESOLVERS.range()), port, verdict]);
            }
        }
        Chain::new("lookups", Hook::Input, [accepted, dropped].concat())
    }

    fn with_second_form(
        &self,
        range: &RangeInclusive<Ipv4Addr>,
    ) -> impl Iterator<Item = RangeInclusive<Ipv4Addr>> + use<> {
        let own = self.addresses.all().range();
        let has_second = !self.addresses.is_private() && own.contains(range.start()) && own.contains(range.end());
        [range.clone()].into_iter().chain(has_second.then(|| private(*range.start())..=private(*range.end())))
    }
}

/// The conditions of which a packet must meet one.
fn conditions(all: &[Ports]) -> Vec<Rule> {
    if all.is_empty() {
        return vec![Vec::new()];
    }
    let of_ports = |Ports { protocol, numbers, address }: &Ports| {
        let ports = Term::ToPorts(*protocol, numbers.clone());
        match address {
            Some(address) => forms(*address).map(|to| vec![Term::To(to..=to), ports.clone()]).collect(),
            None => vec![vec![ports]],
        }
    };
    all.iter().flat_map(of_ports).collect()
}
