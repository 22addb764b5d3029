//! The ways between processes, each direction by itself: open or cut, and how slow. Carries nothing.
//!
//! Unlike in a real cluster, a message or a sync that has begun keeps its delay when its fault ends.

use crate::chance::Chance;
use crate::scenario::{Direction, Process};
use std::collections::BTreeMap;
use std::mem::discriminant;

/// The time after which TCP first repeats a lost packet. It doubles with each further loss.
const RETRANSMISSION_MS: u64 = 200;
/// More losses of the same packet add no time.
const RETRANSMISSIONS_MAX: u32 = 9;

/// One end of a way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Place {
    Process(Process),
    /// Where the people are.
    Clients,
}

impl Place {
    pub(crate) const fn server(number: u64) -> Self {
        Self::Process(Process::Server(number))
    }

    pub(crate) const fn node(number: u64) -> Self {
        Self::Process(Process::Node(number))
    }
}

/// One direction of a link: from one place to another.
type Way = (Place, Place);

/// The links that a partition or a delay concerns. Two of the same links and kind are one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LinkFault {
    pub(crate) target: Process,
    /// The other ends; empty means all.
    pub(crate) from: Vec<Process>,
    pub(crate) direction: Direction,
}

/// The effect of all faults on one way.
#[derive(Clone, Copy, Debug, Default)]
struct Effect {
    is_cut: bool,
    delay_ms: u64,
    jitter_ms: u64,
    loss_permille: u32,
}

/// The effect of one fault.
#[derive(Clone, Copy, Debug)]
enum Harm {
    Cut,
    Delay { delay_ms: u64, jitter_ms: u64 },
    Loss { permille: u32 },
}

/// A fault that has begun.
#[derive(Clone, Debug)]
struct Active {
    fault: LinkFault,
    harm: Harm,
    ways: Vec<Way>,
}

/// All ways with something wrong.
#[derive(Clone, Debug, Default)]
pub(crate) struct Links {
    /// Oldest first.
    active: Vec<Active>,
    /// Follows from the active faults.
    effects: BTreeMap<Way, Effect>,
    /// This number goes up with each change. So a delayed step can check whether a cut has lasted until then.
    pub(crate) epoch: u64,
}

impl Links {
    pub(crate) fn is_open(&self, from: Place, to: Place) -> bool {
        !self.effects.get(&(from, to)).is_some_and(|effect| effect.is_cut)
    }

    /// Whether questions come back with answers.
    pub(crate) fn is_open_both_ways(&self, one: Place, other: Place) -> bool {
        self.is_open(one, other) && self.is_open(other, one)
    }

    /// Whether both directions are open, lose nothing, and add at most this delay.
    pub(crate) fn is_within(&self, one: Place, other: Place, delay_ms: u64) -> bool {
        let mut effects = [(one, other), (other, one)].into_iter().filter_map(|way| self.effects.get(&way));
        effects
            .all(|effect| !effect.is_cut && effect.loss_permille == 0 && effect.delay_ms + effect.jitter_ms <= delay_ms)
    }

    /// Draws only for jitter and loss, so that runs without them keep their course.
    pub(crate) fn extra_delay_ms(&self, from: Place, to: Place, chance: &mut Chance) -> u64 {
        let Some(&Effect { delay_ms, jitter_ms, loss_permille, .. }) = self.effects.get(&(from, to)) else { return 0 };
        let delay_ms = if jitter_ms == 0 {
            delay_ms
        } else {
            chance.between(delay_ms.saturating_sub(jitter_ms)..=delay_ms + jitter_ms)
        };
        let losses = (0..RETRANSMISSIONS_MAX).take_while(|_| loss_permille != 0 && chance.hits(loss_permille));
        delay_ms + losses.map(|count| RETRANSMISSION_MS << count).sum::<u64>()
    }

    /// The directions between a target and others that a fault concerns.
    fn ways(target: Process, others: &[Place], direction: Direction) -> Vec<Way> {
        let target = Place::Process(target);
        let mut ways = Vec::new();
        for &other in others.iter().filter(|other| **other != target) {
            if direction != Direction::Out {
                ways.push((other, target));
            }
            if direction != Direction::In {
                ways.push((target, other));
            }
        }
        ways
    }

    pub(crate) fn cut(&mut self, fault: LinkFault, others: &[Place]) {
        self.begin(fault, others, Harm::Cut);
        self.epoch += 1;
    }

    pub(crate) fn slow(&mut self, fault: LinkFault, others: &[Place], delay_ms: u64, jitter_ms: u64) {
        self.begin(fault, others, Harm::Delay { delay_ms, jitter_ms });
    }

    pub(crate) fn lose(&mut self, fault: LinkFault, others: &[Place], permille: u32) {
        self.begin(fault, others, Harm::Loss { permille });
    }

    fn begin(&mut self, fault: LinkFault, others: &[Place], harm: Harm) {
        let ways = Self::ways(fault.target, others, fault.direction);
        self.active.retain(|active| active.fault != fault || discriminant(&active.harm) != discriminant(&harm));
        self.active.push(Active { fault, harm, ways });
        self.update();
    }

    /// Ends one partition.
    pub(crate) fn end_cut(&mut self, fault: &LinkFault) {
        self.active.retain(|active| active.fault != *fault || !matches!(active.harm, Harm::Cut));
        self.update();
        self.epoch += 1;
    }

    /// Ends one delay.
    pub(crate) fn end_delay(&mut self, fault: &LinkFault) {
        self.active.retain(|active| active.fault != *fault || !matches!(active.harm, Harm::Delay { .. }));
        self.update();
    }

    /// Ends one loss.
    pub(crate) fn end_loss(&mut self, fault: &LinkFault) {
        self.active.retain(|active| active.fault != *fault || !matches!(active.harm, Harm::Loss { .. }));
        self.update();
    }

    /// Mends the target's ways, or all.
    pub(crate) fn heal(&mut self, target: Option<Process>) {
        match target.map(Place::Process) {
            Some(target) => {
                for active in &mut self.active {
                    active.ways.retain(|(from, to)| *from != target && *to != target);
                }
                self.active.retain(|active| !active.ways.is_empty());
            }
            None => self.active.clear(),
        }
        self.update();
        self.epoch += 1;
    }

    /// Of several delays of one way, the newest counts.
    fn update(&mut self) {
        self.effects.clear();
        for active in &self.active {
            for way in &active.ways {
                let effect = self.effects.entry(*way).or_default();
                match active.harm {
                    Harm::Delay { delay_ms, jitter_ms } => (effect.delay_ms, effect.jitter_ms) = (delay_ms, jitter_ms),
                    Harm::Loss { permille } => effect.loss_permille = permille,
                    Harm::Cut => effect.is_cut = true,
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chance::Stream;

    const NODE: Process = Process::Node(1);
    const SERVERS: [Place; 2] = [Place::server(1), Place::server(2)];

    fn fault(from: &[Process]) -> LinkFault {
        LinkFault { target: NODE, from: from.to_vec(), direction: Direction::Both }
    }

    /// Whether the node reaches each server, and how late.
    fn seen(links: &Links) -> [(bool, u64); 2] {
        SERVERS.map(|server| {
            (
                links.is_open(Place::node(1), server),
                links.extra_delay_ms(server, Place::node(1), &mut Chance::new(1, Stream::Network)),
            )
        })
    }

    #[test]
    fn jitter_and_loss_vary_the_delay_until_they_end() {
        let (mut links, mut chance) = (Links::default(), Chance::new(1, Stream::Network));
        links.slow(fault(&[]), &SERVERS, 50, 10);
        links.lose(fault(&[]), &SERVERS, 200);
        let mut longest =
            |links: &Links| (0..1_000).map(|_| links.extra_delay_ms(SERVERS[0], Place::node(1), &mut chance)).max();
        assert!(Some(RETRANSMISSION_MS) < longest(&links));
        links.end_loss(&fault(&[]));
        assert_eq!(longest(&links), Some(60));
    }

    #[test]
    fn each_fault_ends_by_itself() {
        let mut links = Links::default();
        let one = fault(&[Process::Server(1)]);
        links.cut(fault(&[]), &SERVERS);
        links.cut(one.clone(), &SERVERS[..1]);
        links.slow(fault(&[]), &SERVERS, 200, 0);
        links.slow(one.clone(), &SERVERS[..1], 5, 0);
        assert_eq!(seen(&links), [(false, 5), (false, 200)]);
        links.end_cut(&fault(&[]));
        assert_eq!(seen(&links), [(false, 5), (true, 200)]);
        links.end_delay(&one);
        assert_eq!(seen(&links), [(false, 200), (true, 200)]);
        links.slow(fault(&[]), &SERVERS, 7, 0);
        links.end_delay(&fault(&[]));
        assert_eq!(seen(&links), [(false, 0), (true, 0)], "the second delay had replaced the first");
        links.heal(Some(NODE));
        assert_eq!(seen(&links), [(true, 0), (true, 0)]);
    }
}
