//! Imposes faults. Rules route the packets of a fault's target to a tap, and a thread sends them back when they are due, or never.
//! The sender gets no error. Traffic between two pods of a node is shaped in that node, and all other traffic in the core.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::sync::watch;

use super::packet::{self, Packet};
use super::tap::Tap;
use crate::addresses::{Addresses, forms};
use crate::directory::{Directory, PodRecord};
use crate::faults::{Effect, Fault, Party};
use crate::hits::HitRecorder;
use crate::listeners::Protocol;
use crate::namespace::Namespace;
use crate::netlink::conntrack::{Conntrack, Flow};
use crate::netlink::{Prefix, Rule, TABLE_LOCAL, TABLE_MAIN, Way};
use crate::relay::ERROR_PAUSE;
use crate::wiring::SHAPER_LINK;

/// The table whose only route leads to the tap.
const TABLE: u8 = 99;
/// The priorities and tables of the rules that let packets pass which come back.
const BACK: [(u32, u8); 2] = [(49, TABLE_LOCAL), (50, TABLE_MAIN)];
/// The priority of the rule for local addresses. By default it comes first, and faults would not apply to a pod in the network of
/// its node.
const PRIORITY_LOCAL: u32 = 200;
/// The rules of faults have these priorities in turn, so that the new ones are there before the old ones go.
const PRIORITIES: [u32; 2] = [100, 101];
/// How much may wait in one shaper. Further delayed packets are lost.
const WAITING_BYTES_MAX: usize = 64 << 20;
/// How long a packet may wait for a narrow link.
const QUEUE_MAX: Duration = Duration::from_secs(1);
/// How often a shaper with waiting packets checks whether their faults have ended.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// The faults, with the addresses of the pods that they name.
#[derive(Debug)]
pub(super) struct FaultTable {
    addresses: Addresses,
    faults: Vec<Fault>,
    /// A pod in the network of its node is also listed with the address of the node.
    pods: Vec<(Ipv4Addr, Party)>,
    /// One for each of `faults`.
    recorders: Vec<HitRecorder>,
}

impl FaultTable {
    pub(super) fn new<'a>(
        addresses: Addresses,
        faults: &[Fault],
        pods: impl Iterator<Item = &'a PodRecord>,
        directory: &Arc<Directory>,
    ) -> Self {
        let mut named = Vec::new();
        for pod in pods {
            let mut parties = faults.iter().flat_map(|fault| fault.others.iter().chain([&fault.target]));
            if let Some(party) = parties.find(|party| matches!(party, Party::Pod(name) if *name == pod.name)) {
                let node = addresses.node_address_of(pod.address).filter(|_| pod.is_on_node);
                named.extend(node.into_iter().chain([pod.address]).map(|address| (address, party.clone())));
            }
        }
        let recorders = faults.iter().map(|fault| HitRecorder::new(directory, fault)).collect();
        Self { addresses, faults: faults.to_vec(), pods: named, recorders }
    }

    pub(super) fn effect(&self, ends: [Ipv4Addr; 2], ports: &[u16]) -> Effect {
        self.effect_of(&self.faults, ends, ports)
    }

    /// Notes a packet for each fault that applies to it, even if another fault overrides that one.
    fn note_hits(&self, ends: [Ipv4Addr; 2], ports: &[u16], is_dropped: bool) {
        for (fault, recorder) in self.faults.iter().zip(&self.recorders) {
            if !recorder.has_hit() && self.effect_of(std::slice::from_ref(fault), ends, ports) != Effect::default() {
                recorder.on_packet(is_dropped);
            }
        }
    }

    fn effect_of(&self, faults: &[Fault], [from, to]: [Ipv4Addr; 2], ports: &[u16]) -> Effect {
        // This is the address of probes, and of a pod that calls itself through a service.
        if from == self.addresses.agent() {
            return Effect::default();
        }
        let has = |party: &Party, address| match party {
            Party::Node(node) => self.addresses.node_of(address) == Some(*node),
            Party::Pod(_) => self.addresses_of(party).any(|own| self.addresses.first_form(address) == Some(own)),
        };
        Effect::of_ports(faults, ports, |party| has(party, from), |party| has(party, to))
    }

    /// The addresses of the pods of a node that faults name.
    pub(super) fn named_on(&self, node: u8) -> impl Iterator<Item = Ipv4Addr> {
        self.pods
            .iter()
            .map(|(address, _)| *address)
            .filter(move |address| self.addresses.node_of(*address) == Some(node))
    }

    fn addresses_of(&self, pod: &Party) -> impl Iterator<Item = Ipv4Addr> {
        self.pods.iter().filter(move |(_, party)| party == pod).map(|(address, _)| *address)
    }

    fn ranges(&self, party: &Party) -> Vec<Prefix> {
        match *party {
            Party::Node(node) => vec![self.addresses.pods(node), Prefix::one(self.addresses.node(node))],
            Party::Pod(_) => self.addresses_of(party).map(Prefix::one).collect(),
        }
    }

    /// The pairs of sender and receiver whose packets go to the shaper of a node, or of the core.
    fn diverted(&self, node: Option<u8>) -> BTreeSet<(Prefix, Prefix)> {
        let others = match node {
            Some(node) => self.ranges(&Party::Node(node)).into_iter().flat_map(forms).collect(),
            None => vec![Prefix::ALL],
        };
        let faults = self.faults.iter().filter(|fault| node.is_none() || matches!(fault.target, Party::Pod(_)));
        let is_here = |range: &Prefix| node.is_none() || self.addresses.node_of(range.first) == node;
        let targets = faults.flat_map(|fault| self.ranges(&fault.target)).filter(is_here).flat_map(forms);
        let mut pairs: BTreeSet<_> = targets
            .flat_map(|target| others.iter().flat_map(move |&other| [(target, other), (other, target)]))
            .collect();
        // A datagram from an unbound socket of the node is routed before it has a source.
        let own = node.map(|node| Prefix::one(self.addresses.node(node)));
        let of_node = pairs.iter().filter(|(from, _)| Some(*from) == own);
        let unbound: Vec<_> = of_node.map(|(_, to)| (Prefix::one(Ipv4Addr::UNSPECIFIED), *to)).collect();
        pairs.extend(unbound);
        pairs
    }
}

/// The core or a node, with its shaper from the first fault on.
#[derive(Debug)]
pub(super) struct Router {
    pub(super) namespace: Namespace,
    node: Option<u8>,
    shaper: Option<watch::Sender<Arc<FaultTable>>>,
    /// `None`: there may be any rules, such as those of a former daemon.
    diverted: Option<BTreeSet<(Prefix, Prefix)>>,
    /// The priority of the present rules, and that of the next ones.
    priorities: [u32; 2],
}

impl Router {
    pub(super) const fn new(namespace: Namespace, node: Option<u8>) -> Self {
        Self { namespace, node, shaper: None, diverted: None, priorities: PRIORITIES }
    }

    /// From the next packet on, exactly these faults apply.
    pub(super) fn impose(&mut self, table: &Arc<FaultTable>) -> io::Result<()> {
        let wanted = table.diverted(self.node);
        match &self.shaper {
            Some(shaper) => drop(shaper.send_replace(Arc::clone(table))),
            None if wanted.is_empty() => {}
            None => self.shaper = Some(self.start_shaper(table)?),
        }
        let rounds = match self.diverted.take() {
            Some(diverted) => usize::from(diverted != wanted),
            None => PRIORITIES.len(),
        };
        for _ in 0..rounds {
            let [old, new] = self.priorities.map(|priority| Rule { priority, table: TABLE, ..Rule::default() });
            let netlink = self.namespace.netlink();
            wanted.iter().try_for_each(|pair| netlink.add_rule(Rule { between: Some(*pair), ..new }))?;
            netlink.remove_rules(old)?;
            self.priorities.reverse();
        }
        self.diverted = Some(wanted);
        Ok(())
    }

    fn start_shaper(&self, table: &Arc<FaultTable>) -> io::Result<watch::Sender<Arc<FaultTable>>> {
        let netlink = self.namespace.netlink();
        // The tap ends with this process, and a partition must outlast it.
        netlink.add_route(TABLE, Prefix::ALL, Way::Dropped)?;
        for (priority, table) in BACK {
            netlink.add_rule_once(Rule { priority, table, arrives_by: Some(SHAPER_LINK), ..Rule::default() })?;
        }
        netlink.add_rule_once(Rule { priority: PRIORITY_LOCAL, table: TABLE_LOCAL, ..Rule::default() })?;
        netlink.remove_rules(Rule { priority: 0, table: TABLE_LOCAL, ..Rule::default() })?;
        let conntrack = self.node.map(|_| self.namespace.within(Conntrack::open)).transpose()?;
        let tap = Tap::open(&self.namespace, SHAPER_LINK, TABLE, table.addresses.machine())?;
        let (sender, tables) = watch::channel(Arc::clone(table));
        // A thread of its own, because the timers of tokio add up to a millisecond.
        std::thread::Builder::new().name(SHAPER_LINK.to_owned()).spawn(move || shape(&tap, conntrack, tables))?;
        Ok(sender)
    }
}

/// For each sender and receiver with a narrow link, the time until which it is occupied.
#[derive(Default)]
struct Queues(BTreeMap<[Ipv4Addr; 2], Instant>);

impl Queues {
    /// The time until a packet has passed, which itself `takes` some. `None`: the queue is full, and the packet is lost.
    fn enter(&mut self, way: [Ipv4Addr; 2], takes: Duration, now: Instant) -> Option<Duration> {
        if takes.is_zero() {
            return Some(takes);
        }
        self.0.retain(|_, until| now < *until);
        let until = self.0.entry(way).or_insert(now);
        (*until - now <= QUEUE_MAX).then(|| {
            *until += takes;
            *until - now
        })
    }
}

/// A packet in a shaper.
struct Transit<P> {
    packet: P,
    bytes: usize,
    arrived: Instant,
    ends: [Ipv4Addr; 2],
    ports: Option<[u16; 2]>,
    /// The table at its arrival. A later one may lack the pod that has sent it.
    table: Arc<FaultTable>,
    effect: Effect,
}

/// The packets that are delayed, or wait for a narrow link.
struct Backlog<P> {
    /// By the time at which they are due, and in the order of their arrival.
    waiting: BTreeMap<(Instant, u64), Transit<P>>,
    bytes: usize,
    count: u64,
    queues: Queues,
}

impl<P> Backlog<P> {
    fn new() -> Self {
        Self { waiting: BTreeMap::new(), bytes: 0, count: 0, queues: Queues::default() }
    }

    /// Adds a packet with this delay. It is lost if its link or the shaper is full.
    fn push(&mut self, transit: Transit<P>, delay: Duration) {
        let takes = transit.effect.time_for(transit.bytes);
        let delay = self.queues.enter(transit.ends, takes, transit.arrived).map(|queued| delay + queued);
        let delay = delay.filter(|delay| delay.is_zero() || self.bytes < WAITING_BYTES_MAX);
        if let Some(due) = delay.and_then(|delay| transit.arrived.checked_add(delay)) {
            self.bytes += transit.bytes;
            self.count += 1;
            self.waiting.insert((due, self.count), transit);
        }
    }

    fn next_due(&self) -> Option<Instant> {
        self.waiting.keys().next().map(|(due, _)| *due)
    }

    fn pop_due(&mut self, now: Instant) -> Option<P> {
        let transit = self.waiting.first_entry().filter(|first| first.key().0 <= now)?.remove();
        self.bytes -= transit.bytes;
        Some(transit.packet)
    }

    /// Brings packets forward whose faults have ended, or were replaced by milder ones. No packet becomes later.
    fn follow(&mut self, faults: &[Fault]) {
        for ((mut due, number), mut transit) in std::mem::take(&mut self.waiting) {
            let new = transit.table.effect_of(faults, transit.ends, transit.ports.as_slice().as_flattened());
            let old = std::mem::replace(&mut transit.effect, new);
            let is_link_new = new.bytes_per_s != old.bytes_per_s;
            if is_link_new {
                self.queues.0.remove(&transit.ends);
            }
            if is_link_new || (new.delay_ms, new.jitter_ms) != (old.delay_ms, old.jitter_ms) {
                // On a link that stays narrow, it may still wait as long as any packet.
                let queued = if new.bytes_per_s.is_some() && !is_link_new { QUEUE_MAX } else { Duration::ZERO };
                let delay = new.draw_delay() + queued + new.time_for(transit.bytes);
                due = transit.arrived.checked_add(delay).map_or(due, |sooner| sooner.min(due));
            }
            self.waiting.insert((due, number), transit);
        }
    }
}

/// The addresses and the ports of the sender and the receiver. An answer through a service or a port of a node has the address that
/// was called, and only the node that has translated it knows the pod.
fn true_ends(
    packet: &Packet,
    addresses: Addresses,
    conntrack: Option<&mut Conntrack>,
) -> ([Ipv4Addr; 2], Option<[u16; 2]>) {
    let [from, to] = packet.addresses();
    let may_be_translated =
        addresses.services().range().contains(&from) || addresses.nodes().iter().any(|nodes| nodes.contains(&from));
    let pod = || {
        let (called, caller) = packet.ends().filter(|_| may_be_translated)?;
        let call = Flow { protocol: Protocol::of_number(packet.protocol())?, from: caller, to: called };
        conntrack?.callee(call).inspect_err(|error| tracing::warn!(%error, "looking up a connection")).ok()?
    };
    let pod = pod();
    let ends = packet.ends().filter(|_| Protocol::of_number(packet.protocol()).is_some());
    ([pod.map_or(from, |pod| *pod.ip()), to], ends.map(|(from, to)| [pod.unwrap_or(from).port(), to.port()]))
}

fn shape(tap: &Tap, mut conntrack: Option<Conntrack>, mut tables: watch::Receiver<Arc<FaultTable>>) {
    let mut buffer = vec![0; packet::BYTES_MAX];
    let mut backlog = Backlog::new();
    let mut table = Arc::clone(&tables.borrow_and_update());
    loop {
        let received = tap.receive(&mut buffer);
        // After the packet was read, so that it meets every fault that has begun before it.
        if tables.has_changed().is_ok_and(|has_changed| has_changed) {
            table = Arc::clone(&tables.borrow_and_update());
            backlog.follow(&table.faults);
        }
        while let Some(packet) = backlog.pop_due(Instant::now()) {
            tap.back.send(packet);
        }
        match received {
            Ok(Some(packet)) => {
                let (ends, ports) = true_ends(&packet, table.addresses, conntrack.as_mut());
                let effect = table.effect(ends, ports.as_slice().as_flattened());
                let delay = effect.on_packet();
                table.note_hits(ends, ports.as_slice().as_flattened(), delay.is_none());
                if let Some(delay) = delay {
                    let bytes = packet.len();
                    let table = Arc::clone(&table);
                    backlog.push(Transit { packet, bytes, arrived: Instant::now(), ends, ports, table, effect }, delay);
                }
            }
            Ok(None) => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                let left = backlog.next_due().map(|due| due.saturating_duration_since(Instant::now()));
                let timeout = left.and_then(|left| Timespec::try_from(left.min(LOOK_EVERY)).ok());
                // A signal only ends the wait early.
                let _ = poll(&mut [PollFd::new(&tap.arriving, PollFlags::IN)], timeout.as_ref());
            }
            Err(error) => {
                tracing::warn!(%error, "reading a packet");
                std::thread::sleep(ERROR_PAUSE);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::Harm;
    use crate::hits::tests::{SINCE_MS, directory, fault};

    const DELAY: Harm = Harm::Delay { delay_ms: 10, jitter_ms: 0 };

    /// Whether the faults 1 and 2 have a hit after a packet from node 1 to port 7000 of the node `to`.
    fn recorded_hits(faults: &[Fault], to: u8, is_dropped: bool) -> [bool; 2] {
        let (_dir, directory) = directory();
        let addresses = Addresses::candidates()[0];
        let table = FaultTable::new(addresses, faults, std::iter::empty(), &directory);
        table.note_hits([addresses.node(1), addresses.node(to)], &[40_000, 7000], is_dropped);
        [1, 2].map(|id| directory.has_hit(id, SINCE_MS).unwrap().unwrap())
    }

    #[test]
    fn a_packet_hits_exactly_the_faults_that_apply_to_it() {
        for (port, to, expected) in [
            (None, 2, [true, true]),
            (None, 3, [true, false]),
            (Some(7000), 3, [true, false]),
            (Some(7001), 2, [false, false]),
        ] {
            let faults = [fault(1, Harm::Cut, port), fault(2, DELAY, port)];
            assert_eq!(recorded_hits(&faults, to, true), expected, "{port:?} to {to}");
        }
    }

    /// Adds a packet of 1,000 bytes from node 1 to node 2.
    fn push(backlog: &mut Backlog<()>, faults: &[Fault], arrived: Instant) {
        let (_dir, directory) = directory();
        let addresses = Addresses::candidates()[0];
        let table = Arc::new(FaultTable::new(addresses, faults, std::iter::empty(), &directory));
        let ends = [addresses.node(1), addresses.node(2)];
        let effect = table.effect(ends, &[]);
        backlog
            .push(Transit { packet: (), bytes: 1_000, arrived, ends, ports: None, table, effect }, effect.draw_delay());
    }

    fn faults_of(harms: &[Harm]) -> Vec<Fault> {
        harms.iter().map(|harm| fault(1, *harm, None)).collect()
    }

    const HOUR: Harm = Harm::Delay { delay_ms: 3_600_000, jitter_ms: 0 };
    const TRICKLE: Harm = Harm::Narrow { bytes_per_s: 1 };
    const WIDE: Harm = Harm::Narrow { bytes_per_s: 1_000 };

    #[test]
    fn a_waiting_packet_follows_the_end_of_its_fault() {
        let table: [(&[Harm], &[Harm], u64); 9] = [
            (&[HOUR], &[], 0),
            (&[HOUR], &[DELAY], 10),
            (&[HOUR], &[HOUR, Harm::Cut], 3_600_000),
            (&[DELAY], &[HOUR], 10),
            (&[TRICKLE], &[], 0),
            (&[TRICKLE], &[WIDE], 1_000),
            (&[TRICKLE], &[TRICKLE], 1_000_000),
            (&[TRICKLE, HOUR], &[HOUR], 3_600_000),
            (&[WIDE, HOUR], &[WIDE], 2_000),
        ];
        for (before, after, due_ms) in table {
            let now = Instant::now();
            let mut backlog = Backlog::new();
            push(&mut backlog, &faults_of(before), now);
            backlog.follow(&faults_of(after));
            assert_eq!(backlog.next_due(), Some(now + Duration::from_millis(due_ms)), "{before:?}, then {after:?}");
        }
    }

    #[test]
    fn an_ended_fault_does_not_occupy_the_next_narrow_link() {
        let now = Instant::now();
        let mut backlog = Backlog::new();
        push(&mut backlog, &faults_of(&[TRICKLE]), now);
        backlog.follow(&[]);
        assert_eq!(backlog.pop_due(now), Some(()));
        push(&mut backlog, &faults_of(&[WIDE]), now);
        assert_eq!(backlog.next_due(), Some(now + Duration::from_secs(1)));
    }

    #[test]
    fn only_a_dropped_packet_hits_a_loss() {
        let faults = [fault(1, Harm::Loss { permille: 1 }, None), fault(2, DELAY, None)];
        for is_dropped in [false, true] {
            assert_eq!(recorded_hits(&faults, 2, is_dropped), [is_dropped, true]);
        }
    }
}
