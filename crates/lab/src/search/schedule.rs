//! Draws the steps of a search. It knows nothing of the program but its pods and their picks.

use std::collections::VecDeque;

use faults::arguments::{DamageKind, Group, Links, OneWay, ProcessOrPod, ShortTime, Timing};
use faults::{FaultLine, Injection, Selector, Share, SomePods, Sort, Target};
use sim::chance::{Chance, Stream};

use super::kinds::{Choice, Kind, Kinds};
use super::runner::Plan;
use super::targets::Targets;
use crate::scenario::planned::{PlannedStep, Time};

/// Each of these is first tried alone. Most published findings need only one of them, and further faults often hide it: no
/// replica takes over while it is paused itself.
const OPENING: [Kind; 4] = [Kind::Partition, Kind::PowerLoss, Kind::Crash, Kind::Pause];
/// How long a step waits for a pod that fits its pick. A longer wait would put off the later steps.
const PICK_WITHIN_MS: u64 = 3_000;
const SEEDS: u64 = 1_000_000;

pub(super) struct Schedules<'a> {
    choice: &'a Choice,
    kinds: Kinds,
    targets: &'a Targets,
    chance: Chance,
    /// The rest of [`OPENING`].
    opening: VecDeque<Kind>,
    /// The kinds are dealt like cards, so that each comes up within a few runs.
    deck: Vec<Kind>,
}

/// The pods of one fault.
enum Victims {
    Pick(String),
    Named(Vec<String>),
    /// So many, of pods whose names differ from run to run.
    Any(usize),
}

impl<'a> Schedules<'a> {
    pub(super) fn new(choice: &'a Choice, kinds: Kinds, targets: &'a Targets, seed: u64) -> Self {
        let opening = OPENING.into_iter().filter(|kind| kinds.contains_key(kind)).collect();
        Self { choice, kinds, targets, chance: Chance::new(seed, Stream::Faults), opening, deck: Vec::new() }
    }

    pub(super) fn draw(&mut self) -> Plan {
        let steps = match self.opening.pop_front() {
            Some(kind) => vec![self.single_fault(kind)],
            None => self.several_faults(),
        };
        Plan::new(steps, self.chance.below(SEEDS))
    }

    /// A fault that lasts hits one pod for the longest time, and another one hits all pods at once.
    fn single_fault(&mut self, kind: Kind) -> PlannedStep {
        let for_s = kind.lasts().then_some(self.choice.longest_s);
        let count = if kind.lasts() { 1 } else { self.targets.names.len().min(self.kinds[&kind]) };
        let victims = self.role().filter(|_| count == 1).unwrap_or_else(|| self.victims(kind, count, &[]));
        let injection = self.injection(kind, &victims, for_s);
        self.step(injection, 0)
    }

    fn several_faults(&mut self) -> Vec<PlannedStep> {
        let hand: Vec<Kind> = (0..3).map(|_| self.deal()).collect();
        let count = self.chance.between(self.choice.faults.min(3)..=self.choice.faults);
        let mut allowed = self.kinds.clone();
        let mut steps = Vec::new();
        let mut hit = Vec::new();
        let mut at_s = 0;
        for &kind in hand.iter().cycle().take(count as usize) {
            let Some(left) = allowed.get_mut(&kind).filter(|left| **left > 0) else { continue };
            let count = self.victim_count(kind).min(*left);
            *left -= count;
            let role = self.role().filter(|_| count == 1 && !kind.is_of_group() && self.chance.hits(600));
            let victims = role.unwrap_or_else(|| self.victims(kind, count, &hit));
            if let Victims::Named(names) = &victims {
                hit.extend_from_slice(names);
            }
            let for_s = kind.lasts().then(|| self.length_s());
            let mut injection = self.injection(kind, &victims, for_s);
            if let Injection::Partition(links) = &mut injection {
                links.one_way = self.one_of(&[None, None, None, None, Some(OneWay::In), Some(OneWay::Out)]);
            }
            let mut step = self.step(injection, at_s);
            // An earlier fault may have taken the pod down, or moved its role.
            if !steps.is_empty() {
                step.allow_failure();
                if let Victims::Pick(name) = victims {
                    step.pick = Some(name.into());
                    step.within = Some(Time::of_ms(PICK_WITHIN_MS));
                }
            }
            steps.push(step);
            at_s += self.gap_s(for_s.filter(|for_s| at_s + for_s <= self.choice.longest_s));
        }
        steps
    }

    /// Most published findings come from partitions, crashes, pauses and power losses, so the deck has more of those.
    fn deal(&mut self) -> Kind {
        if self.deck.is_empty() {
            let copies = |kind: Kind| match kind {
                Kind::Partition => 3,
                Kind::Crash | Kind::Pause | Kind::Split | Kind::PowerLoss => 2,
                _ => 1,
            };
            let cards = self.kinds.keys().flat_map(|kind| vec![*kind; copies(*kind)]).collect();
            self.deck = self.shuffled(cards);
        }
        self.deck.pop().expect("invariant: a search has a kind")
    }

    fn shuffled<T>(&mut self, mut items: Vec<T>) -> Vec<T> {
        items.sort_by_cached_key(|_| self.chance.draw());
        items
    }

    /// One pod, a minority, a majority or all. A bridge or a ring counts as one.
    fn victim_count(&mut self, kind: Kind) -> usize {
        let total = self.targets.names.len();
        let minority = ((total - 1) / 2).max(1);
        match kind {
            _ if kind.is_of_group() => 1,
            Kind::Split => self.one_of(&[1, total / 2]),
            // While a majority is away, little is acknowledged.
            Kind::Partition | Kind::Pause => self.one_of(&[1, 1, 1, 1, minority, total / 2 + 1]),
            _ => self.one_of(&[1, minority, total / 2 + 1, total]),
        }
    }

    fn one_of<T: Clone>(&mut self, items: &[T]) -> T {
        self.chance.pick(items).expect("invariant: there is a choice").clone()
    }

    /// A pod with a role, if any is known.
    fn role(&mut self) -> Option<Victims> {
        let pick = self.chance.pick(&self.targets.picks).cloned().map(Victims::Pick);
        pick.or_else(|| Some(Victims::Named(vec![self.targets.writer.clone()?])))
    }

    /// Mostly those that the schedule has not `hit` yet: a fault adds little to a pod that is away already.
    fn victims(&mut self, kind: Kind, count: usize, hit: &[String]) -> Victims {
        let Targets { names, have_fixed_names, .. } = self.targets;
        let count = if kind.is_of_group() { names.len() } else { count };
        if !have_fixed_names {
            return Victims::Any(count);
        }
        let mut names = self.shuffled(names.clone());
        if !kind.is_of_group() {
            if self.chance.hits(800) {
                names.sort_by_key(|name| hit.contains(name));
            }
            names.truncate(count);
            names.sort();
        }
        Victims::Named(names)
    }

    /// Most faults are long enough for a fail-over.
    fn length_s(&mut self) -> u64 {
        let longest_s = self.choice.longest_s;
        let range = if self.chance.hits(700) { longest_s.div_ceil(3)..=longest_s } else { 1..=longest_s.div_ceil(5) };
        self.chance.between(range)
    }

    /// The next fault comes at the same time, a little later, or in the last second of this one, before the program has recovered.
    fn gap_s(&mut self, lasts_s: Option<u64>) -> u64 {
        match lasts_s {
            Some(lasts_s) if self.chance.hits(600) => lasts_s - 1,
            _ if self.chance.hits(500) => 0,
            _ => self.chance.between(1..=self.choice.longest_s.div_ceil(9)),
        }
    }

    /// Draws the further arguments of a fault.
    fn injection(&mut self, kind: Kind, victims: &Victims, for_s: Option<u64>) -> Injection {
        let target = faults::Targets(self.pods_of(victims));
        let timing = Timing::once(for_s.map(|for_s| for_s * 1_000));
        let repetition = timing.repetition;
        match kind {
            Kind::Crash => Injection::Crash { target, after: None, nth: None, container: None, repetition },
            Kind::Pause => Injection::Pause(ProcessOrPod { target, timing }),
            Kind::Partition => Injection::Partition(Links::of(target, timing)),
            Kind::Split => Injection::Split { side: target, from: vec![self.some_pods(Share::All)], timing },
            Kind::Bridge => Injection::Bridge(Group { members: target, timing }),
            Kind::Ring => Injection::Ring(Group { members: target, timing }),
            Kind::Delay => {
                let (by_ms, jitter_ms) = self.one_of(&[(50, None), (200, Some(100)), (1_000, None)]);
                Injection::Delay {
                    links: Links::of(target, timing),
                    by: ShortTime::of_ms(by_ms),
                    jitter: jitter_ms.map(ShortTime::of_ms),
                }
            }
            Kind::Reset => Injection::Reset { target, repetition },
            Kind::PowerLoss => Injection::PowerLoss { targets: vec![faults::Targets(self.nodes_of(victims))], timing },
            Kind::Clock => Injection::Clock {
                process: ProcessOrPod { target, timing },
                ahead_ms: self.one_of(&[2_000, -2_000, 300_000, -300_000]),
            },
            Kind::Damage => {
                let damage = self.one_of(&[DamageKind::Bit, DamageKind::End]);
                Injection::Damage { target, path: ".".into(), damage, volume: None, seed: None, repetition }
            }
            Kind::Stale | Kind::Lag => unreachable!("invariant: only the search of an account has these kinds"),
        }
    }

    fn pods_of(&self, victims: &Victims) -> Vec<Target> {
        match victims {
            Victims::Pick(name) => vec![Target::picked_pod(name)],
            Victims::Named(names) => names.iter().map(|name| Target::pod(name)).collect(),
            Victims::Any(count) => vec![self.some_pods(Share::Any(*count))],
        }
    }

    fn nodes_of(&self, victims: &Victims) -> Vec<Target> {
        match victims {
            Victims::Pick(name) => vec![Target::node_of_pick(name)],
            Victims::Named(names) => names.iter().map(|name| Target::node_of(name)).collect(),
            Victims::Any(count) if *count == self.targets.names.len() => {
                vec![Target::Selector(Selector::Every(Some(Sort::Node)))]
            }
            Victims::Any(_) => vec![Target::Selector(Selector::Any { count: 1, sort: Sort::Node })],
        }
    }

    fn some_pods(&self, share: Share) -> Target {
        Target::Selector(Selector::Pods(SomePods {
            share,
            namespace: String::new(),
            labels: self.targets.labels.clone(),
        }))
    }

    /// `at_s` counts from the first fault.
    fn step(&self, injection: Injection, at_s: u64) -> PlannedStep {
        let mut line = FaultLine::from(injection);
        line.namespace = Some(self.targets.namespace.clone()).filter(|namespace| namespace != "default");
        PlannedStep::fault(line).at_ms((self.targets.first_at_s + at_s) * 1_000)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::{Args as _, FromArgMatches as _, ValueEnum as _};
    use serde_json::json;

    use super::*;
    use crate::scenario::planned::tests::assert_steps;
    use crate::scenario::writing::new_scenario;

    fn choice(flags: &[&str]) -> Choice {
        let command = Choice::augment_args(clap::Command::new("search").no_binary_name(true));
        Choice::from_arg_matches(&command.get_matches_from(flags)).unwrap()
    }

    #[test]
    fn the_first_schedules_have_one_fault_each() {
        let mut targets = Targets::default();
        targets.namespace = "default".into();
        targets.names = vec!["a".into(), "b".into()];
        targets.have_fixed_names = true;
        targets.writer = Some("b".into());
        targets.first_at_s = 3;
        let choice = choice(&[]);
        let kinds = [(Kind::Crash, 9), (Kind::Partition, 9), (Kind::PowerLoss, 1), (Kind::Delay, 9)].into();
        let mut schedules = Schedules::new(&choice, kinds, &targets, 1);
        for fault in ["partition pod/b --for 45s", "power-loss node of pod/b", "crash pod/a,pod/b"] {
            assert_steps(&schedules.draw().steps, &format!("[{{at: 3s, do: 'fault {fault}'}}]"));
        }
        assert!(schedules.draw().steps.len() > 1);
    }

    #[test]
    fn schedules_are_valid_keep_their_limits_and_soon_have_every_kind() {
        let choice = choice(&["--faults=4"]);
        for seed in 0..6 {
            let mut targets = Targets::default();
            targets.namespace = "shop".into();
            targets.labels = "app=db,tier in (a,b)".into();
            targets.names = (0..5).map(|ordinal| format!("db-{ordinal}")).collect();
            targets.picks = vec!["primary".into()];
            targets.have_fixed_names = seed % 2 == 0;
            let mut kinds: Kinds = Kind::value_variants()
                .iter()
                .filter(|kind| kind.is_of_pods())
                .map(|kind| (*kind, usize::MAX))
                .collect();
            kinds.insert(Kind::PowerLoss, 1);
            let mut schedules = Schedules::new(&choice, kinds, &targets, seed);
            let mut verbs = BTreeSet::new();
            for _ in 0..10 {
                let text = new_scenario(&[], json!({"pick": {"primary": {"pod": {}}}}), &schedules.draw().steps);
                let steps = crate::scenario::parse(&text, "data").unwrap().steps;
                assert!((1..=4).contains(&steps.len()) && text.matches("node").count() <= 1, "{text}");
                for step in steps {
                    step.command.injection().unwrap().selectors("shop").unwrap();
                    verbs.insert(step.words[1].clone());
                }
            }
            assert_eq!(verbs.len(), Kind::value_variants().iter().filter(|kind| kind.is_of_pods()).count());
        }
    }

    #[test]
    fn a_seed_gives_the_recorded_schedules() {
        let choice = choice(&[]);
        let mut text = String::new();
        for seed in 1..=5 {
            let mut targets = Targets::default();
            targets.namespace = if seed == 3 { "shop" } else { "default" }.into();
            targets.labels = if seed == 4 { "" } else { "app=db,tier in (a,b)" }.into();
            targets.names = (0..5).map(|ordinal| format!("db-{ordinal}")).collect();
            targets.picks = vec!["primary".into()];
            targets.have_fixed_names = seed % 2 == 1;
            let kinds = Kind::value_variants().iter().filter(|kind| kind.is_of_pods()).map(|kind| (*kind, 9)).collect();
            let mut schedules = Schedules::new(&choice, kinds, &targets, seed);
            for _ in 0..10 {
                let Plan { steps, seed, .. } = schedules.draw();
                text += &new_scenario(&[], json!({"seed": seed}), &steps);
            }
        }
        crate::golden::check("search.txt", &text);
    }
}
