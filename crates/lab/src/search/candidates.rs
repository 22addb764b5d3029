//! Draws the episodes of a search, so that none comes twice before all have come. It knows no pod, and runs nothing.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;

use sim::chance::{Chance, Stream};

use super::kinds::{Kind, Kinds};

/// Single faults come in this order. Most published findings need only one of the first four.
const ORDER: [Kind; 9] = [
    Kind::Partition,
    Kind::PowerLoss,
    Kind::Crash,
    Kind::Delete,
    Kind::Pause,
    Kind::Rollout,
    Kind::Action,
    Kind::Restart,
    Kind::Drain,
];
const OPENING_EPISODES: usize = 4;
const SECOND_KINDS: [Kind; 6] = [Kind::Crash, Kind::Reset, Kind::PowerLoss, Kind::Pause, Kind::Partition, Kind::Delete];
/// So many events of one first fault become anchors.
const EVENTS_MAX: usize = 8;

/// The pods that a fault hits.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    Named(String),
    /// One pod without a role. For a second fault, one that the first has spared.
    Other,
    All,
    /// The pods of the first fault.
    Same,
    /// All that the first fault has spared.
    Rest,
    /// The pod of the anchor's event.
    OfEvent,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Move {
    pub(super) kind: Kind,
    pub(super) role: Role,
    /// Which action or workload, for the kinds that take one. For a power loss or a failed sync, the number of its file operation, or 0.
    pub(super) index: usize,
}

impl Move {
    const fn begins_pairs(&self) -> bool {
        self.kind.begins_pairs() && !(self.kind.is_of_disks() && self.index > 0)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Event {
    /// A container starts.
    Start,
    /// Another pod gets this role.
    Role(String),
    /// A pod prints a line that matches this pattern.
    Line(String),
}

/// The moment of a second fault.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Anchor {
    Beginning,
    /// Just before the first fault ends.
    End,
    /// Just after that.
    Heal,
    Event(Event),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Candidate {
    pub(super) first: Move,
    pub(super) second: Option<(Anchor, Move)>,
}

/// What there is to draw.
#[derive(Clone, Debug, Default)]
pub(super) struct Table {
    pub(super) kinds: Kinds,
    pub(super) pods: usize,
    /// The named roles, and `Other` if a pod has none.
    pub(super) roles: Vec<Role>,
    pub(super) actions: usize,
    pub(super) workloads: usize,
    /// The number of the kinds of file operations.
    pub(super) operations: usize,
    /// The numbers of those that sync a file, from 1.
    pub(super) file_syncs: Vec<usize>,
    pub(super) has_pairs: bool,
}

pub(super) struct Generator {
    table: Table,
    chance: Chance,
    drawn: usize,
    singles: VecDeque<Move>,
    /// The events that have followed each single fault, the most promising first.
    events: BTreeMap<Move, Vec<Event>>,
    /// The pairs that were drawn since all had last come.
    drawn_pairs: BTreeSet<Candidate>,
    covered: BTreeSet<Candidate>,
}

impl Generator {
    pub(super) fn new(table: Table, seed: u64) -> Self {
        Self {
            table,
            chance: Chance::new(seed, Stream::Faults),
            drawn: 0,
            singles: VecDeque::new(),
            events: BTreeMap::new(),
            drawn_pairs: BTreeSet::new(),
            covered: BTreeSet::new(),
        }
    }

    /// The next candidate, with a seed for its further choices. After the opening, pairs and single faults take turns.
    pub(super) fn next_candidate(&mut self) -> (Candidate, u64) {
        let is_pair = self.drawn >= OPENING_EPISODES && self.drawn.is_multiple_of(2);
        self.drawn += 1;
        let pair = if is_pair { self.next_pair() } else { None };
        let candidate = pair.unwrap_or_else(|| {
            if self.singles.is_empty() {
                self.singles = self.table.singles().into();
            }
            Candidate { first: self.singles.pop_front().expect("invariant: a search has a kind"), second: None }
        });
        (candidate, self.chance.draw())
    }

    /// Adds anchors for the pairs that begin with this fault.
    pub(super) fn learn(&mut self, first: &Move, events: impl IntoIterator<Item = Event>) {
        let known = self.events.entry(first.clone()).or_default();
        for event in events {
            if known.len() < EVENTS_MAX && !known.contains(&event) {
                known.push(event);
            }
        }
    }

    /// Notes that both faults of a pair have met something, and that its episode was judged.
    pub(super) fn cover(&mut self, candidate: &Candidate) {
        self.covered.extend(candidate.second.as_ref().map(|_| candidate.clone()));
    }

    /// How many pairs are covered, and how many are known.
    pub(super) fn coverage(&self) -> (usize, usize) {
        (self.covered.len(), self.pairs().len())
    }

    fn pairs(&self) -> Vec<Candidate> {
        let mut candidates = Vec::new();
        for first in self.table.singles().into_iter().filter(|first| self.table.has_pairs && first.begins_pairs()) {
            let of_end = [Anchor::End, Anchor::Heal].into_iter().filter(|_| first.kind.lasts());
            let events = self.events.get(&first).into_iter().flatten().cloned().map(Anchor::Event);
            // The next step waits until an action has returned.
            let earliest = if first.kind == Kind::Action { Anchor::Heal } else { Anchor::Beginning };
            for anchor in std::iter::once(earliest).chain(of_end).chain(events) {
                let candidate = |second| Candidate { first: first.clone(), second: Some((anchor.clone(), second)) };
                candidates.extend(self.table.seconds(&first, &anchor).into_iter().map(candidate));
            }
        }
        candidates
    }

    /// There are far more pairs than time. So the likely ones come first, and those that differ most from the earlier ones.
    fn next_pair(&mut self) -> Option<Candidate> {
        let mut candidates = self.pairs();
        if candidates.len() == self.drawn_pairs.len() {
            self.drawn_pairs.clear();
        }
        candidates.retain(|candidate| !self.drawn_pairs.contains(candidate));
        let candidate = candidates.into_iter().min_by_key(|candidate| {
            let likeness: u64 = self.drawn_pairs.iter().map(|earlier| likeness(candidate, earlier)).sum();
            (6 * self.table.unlikelihood(candidate) + likeness, self.chance.draw())
        })?;
        self.drawn_pairs.insert(candidate.clone());
        Some(candidate)
    }
}

/// How much two pairs have in common.
fn likeness(candidate: &Candidate, other: &Candidate) -> u64 {
    let Some(((anchor, second), (other_anchor, other_second))) = candidate.second.as_ref().zip(other.second.as_ref())
    else {
        return 0;
    };
    let traits = [
        (candidate.first == other.first, 1),
        (second.kind == other_second.kind, 1),
        (std::mem::discriminant(anchor) == std::mem::discriminant(other_anchor), 1),
        (anchor == other_anchor && second.kind == other_second.kind, 20),
    ];
    traits.into_iter().filter(|(is_shared, _)| *is_shared).map(|(_, weight)| weight).sum()
}

impl Table {
    /// Each kind for each role. The opening has four kinds, and the other roles follow soon.
    fn singles(&self) -> Vec<Move> {
        let mut kinds: Vec<Kind> = self.kinds.keys().copied().collect();
        kinds.sort_by_key(|kind| ORDER.iter().position(|known| known == kind).unwrap_or(ORDER.len()));
        let mut ranked = Vec::new();
        for (rank, kind) in kinds.into_iter().enumerate() {
            let of_role = |role| Move { kind, role, index: 0 };
            let indexed = |count| (0..count).map(|index| Move { kind, role: Role::All, index }).collect();
            let moves: Vec<Move> = match kind {
                Kind::Action => indexed(self.actions),
                Kind::Rollout | Kind::Scale => indexed(self.workloads),
                Kind::Bridge | Kind::Ring => indexed(1),
                Kind::Crash | Kind::PowerLoss | Kind::Torn if self.pods.min(self.kinds[&kind]) > 1 => {
                    std::iter::once(Role::All).chain(self.roles.clone()).map(of_role).collect()
                }
                _ => self.roles.iter().cloned().map(of_role).collect(),
            };
            if matches!(kind, Kind::PowerLoss | Kind::Torn) {
                // These take turns with the other kinds. They hit all pods if they may, because a replica would hide the loss.
                ranked.extend((1..=self.operations).map(|index| (rank + index, Move { index, ..moves[0].clone() })));
            }
            if kind == Kind::FailSync {
                ranked.extend(self.file_syncs.iter().map(|&index| (rank + index, Move { index, ..moves[0].clone() })));
            }
            // The user has listed each action on purpose.
            let gap = if kind == Kind::Action { 0 } else { OPENING_EPISODES };
            ranked.extend(moves.into_iter().enumerate().map(|(turn, one)| (rank + turn * gap, one)));
        }
        ranked.sort_by_key(|(rank, _)| *rank);
        ranked.into_iter().map(|(_, one)| one).collect()
    }

    /// The second faults that can have an effect at this moment.
    fn seconds(&self, first: &Move, anchor: &Anchor) -> Vec<Move> {
        let is_event = matches!(anchor, Anchor::Event(_));
        let has_ended_pods = matches!(first.kind, Kind::Crash | Kind::PowerLoss | Kind::Restart);
        let is_possible = |kind: Kind, role: &Role| match role {
            Role::OfEvent => is_event,
            _ if first.role == Role::All => self.roles.contains(role) && !has_ended_pods,
            Role::Same => {
                (is_event || !has_ended_pods)
                    && (kind != first.kind || *anchor == Anchor::Heal)
                    && (self.pods > 1 || !is_event)
            }
            Role::Rest => self.pods > 2 && matches!(kind, Kind::Crash | Kind::Reset),
            Role::Named(_) => *role != first.role,
            Role::Other | Role::All => self.pods > 1,
        };
        let roles: BTreeSet<Role> =
            self.roles.iter().cloned().chain([Role::Other, Role::Same, Role::Rest, Role::OfEvent]).collect();
        let mut moves = Vec::new();
        for kind in SECOND_KINDS {
            let count = |role: &Role| match role {
                Role::All => self.pods,
                Role::Rest => self.pods - 1,
                _ => 1,
            };
            let used = if kind == first.kind { count(&first.role) } else { 0 };
            let fits = |role: &&Role| {
                is_possible(kind, role) && self.kinds.get(&kind).is_some_and(|limit| used + count(role) <= *limit)
            };
            moves.extend(roles.iter().filter(fits).map(|role| Move { kind, role: role.clone(), index: 0 }));
        }
        moves
    }

    /// Most published failures begin with one isolated leader, and keep a quorum.
    fn unlikelihood(&self, candidate: &Candidate) -> u64 {
        let Some((anchor, second)) = &candidate.second else { return 0 };
        let of_first = match candidate.first.kind {
            Kind::Partition => 0,
            Kind::Pause | Kind::Crash | Kind::Delete | Kind::PowerLoss | Kind::Action => 1,
            _ => 3,
        };
        let of_second = match second.kind {
            Kind::Crash => 0,
            Kind::Reset | Kind::PowerLoss => 1,
            _ => 2,
        };
        let of_role = match (anchor, second.kind, &second.role) {
            (Anchor::Event(_), Kind::Reset, _) => 2,
            (_, _, Role::OfEvent) => 0,
            (Anchor::Event(_), ..) => 2,
            (_, Kind::Reset, Role::Rest) => 0,
            (_, Kind::Reset, _) | (_, _, Role::Same | Role::Rest) => 1,
            _ => 0,
        };
        // A fault just before the end shows most of what one just after it shows, and repeats better.
        let of_anchor = u64::from(*anchor == Anchor::Heal);
        of_first
            + of_anchor
            + of_second
            + of_role
            + u64::from(candidate.first.role == Role::Other && self.roles.len() > 1)
    }
}

impl fmt::Display for Anchor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Beginning => "at its beginning",
            Self::End => "before its end",
            Self::Heal => "after its end",
            Self::Event(Event::Start) => "at a restart",
            Self::Event(Event::Role(_)) => "at a change of role",
            Self::Event(Event::Line(pattern)) => return write!(f, "at the log line `{pattern}`"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(kinds: &[Kind]) -> Table {
        let kinds = kinds.iter().map(|kind| (*kind, usize::MAX)).collect();
        Table {
            kinds,
            file_syncs: vec![1],
            pods: 3,
            roles: vec![Role::Named("leader".into()), Role::Other],
            actions: 2,
            workloads: 1,
            operations: 0,
            has_pairs: true,
        }
    }

    fn draw(generator: &mut Generator, count: usize) -> Vec<Candidate> {
        (0..count).map(|_| generator.next_candidate().0).collect()
    }

    #[test]
    fn after_four_single_faults_pairs_take_turns_and_each_kind_comes_to_each_role() {
        let table = table(&ORDER);
        let candidates = draw(&mut Generator::new(table.clone(), 1), 40);
        assert_eq!(candidates[..4].iter().map(|candidate| candidate.first.kind).collect::<Vec<_>>(), ORDER[..4]);
        assert!(
            candidates
                .iter()
                .enumerate()
                .all(|(index, candidate)| candidate.second.is_some() == (index >= 4 && index % 2 == 0))
        );
        for (kind, role) in ORDER[..5].iter().flat_map(|kind| table.roles.iter().map(|role| (*kind, role.clone()))) {
            assert!(candidates.contains(&Candidate { first: Move { kind, role, index: 0 }, second: None }), "{kind}");
        }
        assert_eq!(candidates, draw(&mut Generator::new(table.clone(), 1), 40));
        assert_ne!(candidates, draw(&mut Generator::new(table, 2), 40));
    }

    #[test]
    fn each_file_operation_gets_a_power_loss_in_its_order() {
        let candidates = draw(&mut Generator::new(Table { operations: 3, ..table(&ORDER) }, 1), 16);
        let at_operations = candidates
            .into_iter()
            .filter(|candidate| candidate.first.kind == Kind::PowerLoss && candidate.first.index > 0);
        let candidate =
            |index| Candidate { first: Move { kind: Kind::PowerLoss, role: Role::All, index }, second: None };
        assert_eq!(at_operations.collect::<Vec<_>>(), [1, 2, 3].map(candidate));
    }

    #[test]
    fn no_pair_comes_twice_before_all_have_come() {
        let mut generator = Generator::new(table(&[Kind::Crash, Kind::Pause]), 1);
        let (_, total) = generator.coverage();
        draw(&mut generator, 4 + 2 * total).iter().for_each(|candidate| generator.cover(candidate));
        assert!(total > 20 && generator.coverage() == (total, total), "{:?}", generator.coverage());
        assert!(generator.next_candidate().0.second.is_some());
    }

    #[test]
    fn each_anchor_comes_within_fifteen_pairs() {
        for seed in 0..10 {
            let mut generator = Generator::new(table(&[&ORDER[..], &[Kind::Reset]].concat()), seed);
            let first = generator.next_candidate().0.first;
            let events = [Event::Line("a".into()), Event::Line("b".into()), Event::Role("leader".into())];
            generator.learn(&first, events);
            let anchors: BTreeSet<_> =
                draw(&mut generator, 33).into_iter().filter_map(|candidate| Some(candidate.second?.0)).collect();
            assert_eq!(anchors.len(), 6, "{anchors:?}");
        }
    }

    #[test]
    fn no_second_fault_is_said_to_come_during_an_action() {
        let pairs = Generator::new(table(&[Kind::Crash, Kind::Action]), 1).pairs();
        let of_actions = pairs.into_iter().filter(|candidate| candidate.first.kind == Kind::Action);
        let anchors: BTreeSet<Anchor> = of_actions.filter_map(|candidate| Some(candidate.second?.0)).collect();
        assert_eq!(anchors, [Anchor::Heal].into());
    }

    #[test]
    fn the_limits_of_faults_and_of_pods_hold() {
        let mut limited = table(&[Kind::Pause]);
        limited.kinds.insert(Kind::Crash, 1);
        for candidate in draw(&mut Generator::new(limited.clone(), 1), 200) {
            let moves = std::iter::once(&candidate.first).chain(candidate.second.as_ref().map(|(_, second)| second));
            let crashes: Vec<_> = moves.filter(|one| one.kind == Kind::Crash).collect();
            assert!(
                crashes.len() <= 1 && crashes.iter().all(|one| !matches!(one.role, Role::All | Role::Rest)),
                "{candidate:?}"
            );
        }
        assert!(
            draw(&mut Generator::new(Table { has_pairs: false, ..limited }, 1), 20)
                .iter()
                .all(|candidate| candidate.second.is_none())
        );
    }
}
