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
use super::relay::ERROR_PAUSE;
use super::tap::Tap;
use crate::addresses::{Addresses, forms};
use crate::directory::PodRecord;
use crate::faults::{Effect, Fault, Party};
use crate::namespace::Namespace;
use crate::netlink::{Prefix, Rule, TABLE_MAIN, Way};

const LINK: &str = "shaper";
/// The table whose only route leads to the tap.
const TABLE: u8 = 99;
/// The priority of the rule that lets packets pass which come back.
const PRIORITY_BACK: u32 = 50;
/// The rules of faults have these priorities in turn, so that the new ones are there before the old ones go.
const PRIORITIES: [u32; 2] = [100, 101];
/// How much may wait in one shaper. Further delayed packets are lost.
const WAITING_BYTES_MAX: usize = 64 << 20;
/// How long a packet may wait for a narrow link.
const QUEUE_MAX: Duration = Duration::from_secs(1);

/// The faults, with the addresses of the pods that they name.
#[derive(Debug)]
pub(super) struct Table {
    addresses: Addresses,
    faults: Vec<Fault>,
    pods: BTreeMap<Ipv4Addr, Party>,
}

impl Table {
    pub(super) fn new<'a>(addresses: Addresses, faults: &[Fault], pods: impl Iterator<Item = &'a PodRecord>) -> Self {
        let named = |pod: &PodRecord| {
            let mut parties = faults.iter().flat_map(|fault| fault.others.iter().chain([&fault.target]));
            let party = parties.find(|party| matches!(party, Party::Pod(name) if *name == pod.name))?;
            Some((pod.address, party.clone()))
        };
        Self { addresses, faults: faults.to_vec(), pods: pods.filter_map(named).collect() }
    }

    fn effect(&self, [from, to]: [Ipv4Addr; 2]) -> Effect {
        let has = |party: &Party, address| match party {
            Party::Node(node) => self.addresses.node_of(address) == Some(*node),
            Party::Pod(_) => self.addresses.first_form(address).and_then(|first| self.pods.get(&first)) == Some(party),
        };
        Effect::of(&self.faults, |party| has(party, from), |party| has(party, to))
    }

    fn ranges(&self, party: &Party) -> Vec<Prefix> {
        match *party {
            Party::Node(node) => vec![self.addresses.pods(node), Prefix::one(self.addresses.node(node))],
            Party::Pod(_) => {
                self.pods.iter().filter(|(_, pod)| *pod == party).map(|(at, _)| Prefix::one(*at)).collect()
            }
        }
    }

    /// The pairs of sender and receiver whose packets go to the shaper of a node, or of the core.
    fn diverted(&self, node: Option<u8>) -> BTreeSet<(Prefix, Prefix)> {
        let others = node.map_or(vec![Prefix::ALL], |node| forms(self.addresses.pods(node)).into());
        let faults = self.faults.iter().filter(|fault| node.is_none() || matches!(fault.target, Party::Pod(_)));
        let is_here = |range: &Prefix| node.is_none() || self.addresses.node_of(range.first) == node;
        let targets = faults.flat_map(|fault| self.ranges(&fault.target)).filter(is_here).flat_map(forms);
        targets.flat_map(|target| others.iter().flat_map(move |&other| [(target, other), (other, target)])).collect()
    }
}

/// The core or a node, with its shaper from the first fault on.
#[derive(Debug)]
pub(super) struct Router {
    pub(super) namespace: Namespace,
    node: Option<u8>,
    shaper: Option<watch::Sender<Arc<Table>>>,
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
    pub(super) fn impose(&mut self, table: &Arc<Table>) -> io::Result<()> {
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

    fn start_shaper(&self, table: &Arc<Table>) -> io::Result<watch::Sender<Arc<Table>>> {
        let netlink = self.namespace.netlink();
        // The tap ends with this process, and a partition must outlast it.
        netlink.add_route(TABLE, Prefix::ALL, Way::Dropped)?;
        netlink.add_rule_once(Rule {
            priority: PRIORITY_BACK,
            table: TABLE_MAIN,
            arrives_by: Some(LINK),
            ..Rule::default()
        })?;
        let tap = Tap::open(&self.namespace, LINK, TABLE, table.addresses.machine())?;
        let (sender, tables) = watch::channel(Arc::clone(table));
        // A thread of its own, because the timers of tokio add up to a millisecond.
        std::thread::Builder::new().name(LINK.to_owned()).spawn(move || shape(&tap, &tables))?;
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

fn shape(tap: &Tap, table: &watch::Receiver<Arc<Table>>) {
    let mut buffer = vec![0; packet::BYTES_MAX];
    let (mut waiting, mut waiting_bytes) = (BTreeMap::<(Instant, u64), Packet>::new(), 0);
    let mut queues = Queues::default();
    for number in 0_u64.. {
        while let Some(due) = waiting.first_entry().filter(|first| first.key().0 <= Instant::now()) {
            waiting_bytes -= due.get().len();
            tap.back.send(due.remove());
        }
        match tap.receive(&mut buffer) {
            Ok(Some(packet)) => {
                let effect = table.borrow().effect(packet.addresses());
                let delay = effect.on_packet().and_then(|delay| {
                    Some(delay + queues.enter(packet.addresses(), effect.time_for(packet.len()), Instant::now())?)
                });
                let delay = delay.filter(|delay| delay.is_zero() || waiting_bytes < WAITING_BYTES_MAX);
                if let Some(due) = delay.and_then(|delay| Instant::now().checked_add(delay)) {
                    waiting_bytes += packet.len();
                    waiting.insert((due, number), packet);
                }
            }
            Ok(None) => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                let left = waiting.keys().next().map(|(due, _)| due.saturating_duration_since(Instant::now()));
                let timeout = left.and_then(|left| Timespec::try_from(left).ok());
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
