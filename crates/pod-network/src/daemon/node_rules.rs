//! The daemon's rules for the packets of a node: host ports, and the node ports and name lookups that a partition silences.
//!
//! A call to these ports at `host.holdfast.internal` is one connection to the machine and one from it. Faults with
//! `--from` a pod or a node apply to neither.

use std::io;
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;

use netlink_packet_netfilter::nftables::InetHookNumber;

use super::shaper::FaultTable;
use crate::addresses::{Addresses, RESOLVERS, forms, private};
use crate::directory::{PodKey, PodRecord};
use crate::listeners::Protocol;
use crate::namespace::Namespace;
use crate::netlink::Prefix;
use crate::netlink::nftables::{Chain, Hook, Table, Term};
use crate::redirects::{Redirect, Redirects};
use crate::refusal::Step;

const DNS_PORT: u16 = 53;
const NODE_PORTS: RangeInclusive<u16> = 30_000..=32_767;

#[derive(Debug)]
pub(super) struct NodeRules {
    addresses: Addresses,
    node: u8,
    cuts_lookups: bool,
    table: Table,
    pub(super) host_ports: Redirects,
}

impl NodeRules {
    /// This is also the test whether the kernel has all that agents need for services.
    pub(super) fn start(namespace: &Namespace, addresses: Addresses, node: u8, cuts_lookups: bool) -> io::Result<Self> {
        let start = || {
            let mut table = namespace.within(|| Table::open("faults"))?;
            let actions = [Term::Untrack, Term::Snat(addresses.agent()), Term::Refuse(Protocol::Tcp)];
            let trial =
                actions.map(|action| vec![Term::ToPorts(Protocol::Tcp, 0..=0), Term::OneOf(1), Term::IsNotNew, action]);
            table.write(vec![Chain::new("trial", Hook::None, trial.into())])?;
            Ok(Self { addresses, node, cuts_lookups, table, host_ports: Redirects::open(namespace, "host-ports")? })
        };
        start().map_err(|error| Step::Translation.failed(error))
    }

    /// Silences the node ports of the nodes that are cut from this one, or from one of its pods. Calls to a node port go straight
    /// to their pod, so no shaper sees the node that they name.
    pub(super) fn impose(&mut self, faults: &FaultTable, nodes: &[u8]) -> io::Result<()> {
        let own = self.addresses.pods(self.node);
        let named = faults.named_on(self.node).flat_map(|pod| [pod, private(pod)]);
        // No pod has the first address of the range, so only the faults of the node apply to it.
        let callers = [(own.first, Prefix::ALL)].into_iter().chain(named.map(|pod| (pod, Prefix::one(pod))));
        let mut rules = Vec::new();
        for (caller, from) in callers {
            let is_cut = |node: &Ipv4Addr| {
                faults.effect([caller, *node], &[]).is_cut || faults.effect([*node, caller], &[]).is_cut
            };
            // The DNS server of a real cluster runs elsewhere. Only a cut from everything includes the machine.
            if self.cuts_lookups && is_cut(&self.addresses.machine()) {
                rules.extend(Protocol::ALL.map(|protocol| {
                    let ports = Term::ToPorts(protocol, DNS_PORT..=DNS_PORT);
                    vec![Term::From(from.range()), Term::To(RESOLVERS.range()), ports, Term::Drop]
                }));
            }
            let cut = nodes.iter().map(|node| self.addresses.node(*node)).filter(is_cut);
            for to in cut.flat_map(|node| [node, private(node)]) {
                rules.extend(Protocol::ALL.map(|protocol| {
                    vec![Term::From(from.range()), Term::To(to..=to), Term::ToPorts(protocol, NODE_PORTS), Term::Drop]
                }));
            }
        }
        self.table.write(vec![
            Chain::new("cuts-of-pods", Hook::Raw(InetHookNumber::PreRouting), rules.clone()),
            Chain::new("cuts-of-node", Hook::Raw(InetHookNumber::LocalOut), rules),
        ])
    }
}

/// The host ports of all pods.
pub(super) fn host_ports<'a>(
    addresses: Addresses,
    pods: impl Iterator<Item = (&'a PodKey, &'a PodRecord)>,
) -> Vec<Redirect> {
    let mut redirects = Vec::new();
    for ((node, _), pod) in pods {
        for (port, inner) in &pod.host_ports {
            redirects.extend(forms(Prefix::one(addresses.node(*node))).map(|node| Redirect {
                addresses: node.range(),
                port: *port,
                targets: vec![std::net::SocketAddrV4::new(pod.address, *inner)],
            }));
        }
    }
    redirects
}
