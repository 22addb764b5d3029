//! Lets the kernel of a node lead ports of other addresses to pods. The node of the caller does it, so from there on the packets
//! have the addresses of both pods, and the faults of both apply. No process takes part in such a connection.

use std::fs;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::RangeInclusive;

use netlink_packet_netfilter::nftables::InetHookNumber;

use crate::addresses::{Addresses, forms, private};
use crate::listeners::{Port, Protocol};
use crate::namespace::Namespace;
use crate::netlink::conntrack::{Connection, Conntrack};
use crate::netlink::nftables::{Chain, Hook, Rule, Table, Term};
use crate::netlink::{LOOPBACK, Prefix};
use crate::wiring::{SHAPER_LINK, UPLINK};

/// The rules are spread over so many chains. A change writes only its own chain again.
const CHAINS: u32 = 32;
/// Without it, a packet outside of the window that the kernel expects is not translated, and its receiver resets the connection.
const LIBERAL_TRACKING: &str = "/proc/sys/net/netfilter/nf_conntrack_tcp_be_liberal";

/// A port of some addresses, and the pods that get its connections in turn.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redirect {
    pub addresses: RangeInclusive<Ipv4Addr>,
    pub port: Port,
    pub targets: Vec<SocketAddrV4>,
}

impl Redirect {
    /// Of N targets, the first gets one in N connections, the second one in N - 1 of the others, and so on.
    fn rules(&self) -> impl Iterator<Item = Rule> {
        let Port { protocol, number } = self.port;
        self.targets.iter().zip((1..=self.targets.len() as u32).rev()).map(move |(target, left)| {
            let ports = Term::ToPorts(protocol, number..=number);
            vec![Term::To(self.addresses.clone()), ports, Term::OneOf(left), Term::Dnat(*target)]
        })
    }

    fn applies_to(&self, connection: &Connection) -> bool {
        let call = connection.call;
        self.port == Port { protocol: call.protocol, number: call.to.port() } && self.addresses.contains(call.to.ip())
    }
}

/// The redirects of one owner in a node. They stay in force when this is dropped.
#[derive(Debug)]
pub struct Redirects {
    table: Table,
    conntrack: Conntrack,
    /// `None`: there may be any, such as those of a former process.
    present: Option<Vec<Redirect>>,
}

impl Redirects {
    /// Changes nothing yet.
    pub(crate) fn open(node: &Namespace, owner: &'static str) -> io::Result<Self> {
        node.within(|| Ok(Self { table: Table::open(owner)?, conntrack: Conntrack::open()?, present: None }))
    }

    /// From now on, new connections follow these redirects. TCP connections stay where they are. UDP has no end, so a sender whose
    /// pod is no target any more gets another one.
    pub fn set(&mut self, wanted: Vec<Redirect>) -> io::Result<()> {
        if self.present.as_ref() == Some(&wanted) {
            return Ok(());
        }
        self.table.write(chains(&wanted))?;
        let of_udp = |redirect: &&Redirect| redirect.port.protocol == Protocol::Udp;
        let now: Vec<&Redirect> = wanted.iter().filter(of_udp).collect();
        let before: Vec<&Redirect> = self.present.iter().flatten().filter(of_udp).collect();
        if self.present.is_none() || now != before {
            self.conntrack.forget(|connection| match now.iter().find(|redirect| redirect.applies_to(connection)) {
                Some(redirect) => !redirect.targets.contains(&connection.callee),
                None => before.iter().any(|redirect| redirect.applies_to(connection)),
            })?;
        }
        self.present = Some(wanted);
        Ok(())
    }
}

/// Writes the rules that all redirects of a node need, and that never change.
pub(crate) fn prepare_node(namespace: &Namespace, addresses: Addresses, node: u8) -> io::Result<()> {
    let refusal = |protocol| {
        vec![Term::To(addresses.services().range()), Term::ToPorts(protocol, 0..=u16::MAX), Term::Refuse(protocol)]
    };
    let mut chains = hairpins(addresses, node);
    chains.extend([
        // A pod in the network of the node may listen on all addresses, and must not get the calls of a service without pods.
        Chain::new("without-pods", Hook::Input, Protocol::ALL.map(refusal).into()),
        // These packets were translated on their way to the shaper.
        Chain::new(
            "from-shaper",
            Hook::Raw(InetHookNumber::PreRouting),
            vec![vec![Term::ArrivesBy(SHAPER_LINK), Term::Untrack]],
        ),
    ]);
    namespace.within(|| {
        Table::open("node")?.write(chains)?;
        // By default, a pod gets one refusal of a datagram each second.
        fs::write("/proc/sys/net/ipv4/icmp_ratelimit", "0")?;
        match fs::write(LIBERAL_TRACKING, "1") {
            // Older kernels have it only for root.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            written => written,
        }
    })
}

/// A pod that is led to itself would drop a packet from its own address, so it sees the agent as the caller.
fn hairpins(addresses: Addresses, node: u8) -> Vec<Chain> {
    let pods = addresses.pods(node);
    let of_pod = |pod: Ipv4Addr| {
        [pod, private(pod)]
            .map(|from| vec![Term::To(pod..=pod), Term::From(from..=from), Term::Snat(addresses.agent())])
    };
    let within_node = |from: Prefix| -> Rule {
        let jump = Term::Jump("hairpins".to_owned());
        vec![Term::From(from.range()), Term::To(pods.range()), Term::DoesNotLeaveBy(LOOPBACK), jump]
    };
    vec![
        Chain::new("hairpins", Hook::None, pods.range().flat_map(of_pod).collect()),
        Chain::new("within-node", Hook::Nat(InetHookNumber::PostRouting), forms(pods).map(within_node).into()),
    ]
}

fn chains(redirects: &[Redirect]) -> Vec<Chain> {
    let mut parts = vec![Vec::new(); CHAINS as usize];
    for redirect in redirects {
        let part = redirect.addresses.start().to_bits().wrapping_add(redirect.port.number.into()) % CHAINS;
        parts[part as usize].extend(redirect.rules());
    }
    let name = |number| format!("part-{number}");
    let mut chains: Vec<Chain> =
        (0..CHAINS).zip(parts).map(|(number, rules)| Chain::new(&name(number), Hook::None, rules)).collect();
    let all = || Term::Jump("all".to_owned());
    chains.extend([
        Chain::new("all", Hook::None, (0..CHAINS).map(|number| vec![Term::Jump(name(number))]).collect()),
        // The answer to a caller on another node would not come back this way.
        Chain::new("of-pods", Hook::Nat(InetHookNumber::PreRouting), vec![vec![Term::DoesNotArriveBy(UPLINK), all()]]),
        Chain::new("of-node", Hook::Nat(InetHookNumber::LocalOut), vec![vec![all()]]),
    ]);
    chains
}
