//! Draws the steps of a search. It knows nothing of the program but its pods and their picks.

use std::path::Path;

use local_cluster::shell_word;
use serde_json::{Value, json};
use sim::chance::{Chance, Stream};

use super::kinds::{Choice, Kind, Kinds};
use super::runner::Plan;
use super::targets::Targets;

/// The load has written something by then.
const FIRST_AT_S: u64 = 2;
/// How long a step waits for a pod that fits its pick. A longer wait would put off the later steps.
const PICK_WITHIN: &str = "3s";
const SEEDS: u64 = 1_000_000;

pub(super) struct Schedules<'a> {
    choice: &'a Choice,
    kinds: Kinds,
    targets: &'a Targets,
    chance: Chance,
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
        Self { choice, kinds, targets, chance: Chance::new(seed, Stream::Faults), deck: Vec::new() }
    }

    pub(super) fn draw(&mut self) -> Plan {
        let hand: Vec<Kind> = (0..3).map(|_| self.deal()).collect();
        let count = self.chance.between(self.choice.faults.min(3)..=self.choice.faults);
        let mut allowed = self.kinds.clone();
        let mut steps = Vec::new();
        let mut at_s = FIRST_AT_S;
        for &kind in hand.iter().cycle().take(count as usize) {
            let Some(left) = allowed.get_mut(&kind).filter(|left| **left > 0) else { continue };
            let count = self.victim_count(kind).min(*left);
            *left -= count;
            let victims = self.victims(kind, count);
            let for_s = self.length_s(kind);
            let mut step = json!({"at": format!("{at_s}s"), "do": self.command(kind, &victims, for_s)});
            // An earlier fault may have taken the pod down, or moved its role.
            if !steps.is_empty() {
                step["mayFail"] = Value::Bool(true);
                if let Victims::Pick(name) = victims {
                    step["pick"] = name.into();
                    step["within"] = PICK_WITHIN.into();
                }
            }
            steps.push(step);
            at_s += self.gap_s(for_s.filter(|for_s| at_s + for_s <= FIRST_AT_S + self.choice.longest_s));
        }
        Plan { steps, seed: self.chance.below(SEEDS) }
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
            Kind::Bridge | Kind::Ring => 1,
            Kind::Split => self.one_of(&[1, total / 2]),
            // While a majority is away, little is acknowledged.
            Kind::Partition | Kind::Pause => self.one_of(&[1, 1, 1, 1, minority, total / 2 + 1]),
            _ => self.one_of(&[1, minority, total / 2 + 1, total]),
        }
    }

    fn one_of<T: Clone>(&mut self, items: &[T]) -> T {
        self.chance.pick(items).expect("invariant: there is a choice").clone()
    }

    fn victims(&mut self, kind: Kind, count: usize) -> Victims {
        let Targets { names, picks, have_fixed_names, .. } = self.targets;
        let is_of_group = matches!(kind, Kind::Bridge | Kind::Ring);
        let count = if is_of_group { names.len() } else { count };
        if count == 1 && !picks.is_empty() && self.chance.hits(700) {
            return Victims::Pick(self.one_of(picks));
        }
        if !have_fixed_names {
            return Victims::Any(count);
        }
        let mut names = self.shuffled(names.clone());
        names.truncate(count);
        if !is_of_group {
            names.sort();
        }
        Victims::Named(names)
    }

    /// A fault is either too short for a fail-over, or long enough. `None` for one that is over at once.
    fn length_s(&mut self, kind: Kind) -> Option<u64> {
        let longest_s = self.choice.longest_s;
        let range =
            if self.chance.hits(600) { longest_s - longest_s / 4..=longest_s } else { 1..=longest_s.div_ceil(3) };
        (!matches!(kind, Kind::Crash | Kind::Reset | Kind::PowerLoss | Kind::Damage))
            .then(|| self.chance.between(range))
    }

    /// The next fault comes at the same time, a little later, or in the last second of this one, before the program has recovered.
    fn gap_s(&mut self, lasts_s: Option<u64>) -> u64 {
        match lasts_s {
            Some(lasts_s) if self.chance.hits(600) => lasts_s - 1,
            _ if self.chance.hits(400) => 0,
            _ => self.chance.between(1..=self.choice.longest_s.div_ceil(6)),
        }
    }

    fn command(&mut self, kind: Kind, victims: &Victims, for_s: Option<u64>) -> String {
        let Targets { namespace, labels, .. } = self.targets;
        let with_labels = |pods: &str| match labels.as_str() {
            "" => pods.to_owned(),
            _ => shell_word(Path::new(&format!("{pods} with {}", labels.replace(',', " and ")))),
        };
        let prefix = if kind == Kind::PowerLoss { "node of pod/" } else { "pod/" };
        let target = match victims {
            Victims::Pick(name) => format!("{prefix}{{{name}}}"),
            Victims::Named(names) => names.iter().map(|name| format!("{prefix}{name}")).collect::<Vec<_>>().join(","),
            Victims::Any(_) if kind == Kind::PowerLoss => "any node".to_owned(),
            Victims::Any(1) => with_labels("any pod"),
            Victims::Any(count) => with_labels(&format!("any {count} pods")),
        };
        let from = format!(" --from {}", with_labels("pods"));
        let rest = match kind {
            Kind::Partition => self.one_of(&["", "", "", "", " --one-way in", " --one-way out"]),
            Kind::Split => &from,
            Kind::Delay => self.one_of(&[" 50ms", " 200ms --jitter 100ms", " 1s"]),
            Kind::Clock => self.one_of(&[" +2s", " -2s", " +5m", " -5m"]),
            Kind::Damage => self.one_of(&[" . bit", " . end"]),
            _ => "",
        };
        let length = for_s.map(|for_s| format!(" --for {for_s}s")).unwrap_or_default();
        let namespace = if namespace == "default" { String::new() } else { format!(" -n {namespace}") };
        format!("fault {kind} {target}{rest}{length}{namespace}")
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::{Args as _, FromArgMatches as _, ValueEnum as _};

    use super::*;

    #[test]
    fn schedules_are_valid_keep_their_limits_and_soon_have_every_kind() {
        let flags = Choice::augment_args(clap::Command::new("search")).get_matches_from(["search", "--faults=4"]);
        let choice = Choice::from_arg_matches(&flags).unwrap();
        for seed in 0..6 {
            let mut targets = Targets::default();
            targets.namespace = "shop".into();
            targets.labels = "app=db,tier in (a,b)".into();
            targets.names = (0..5).map(|ordinal| format!("db-{ordinal}")).collect();
            targets.picks = vec!["primary".into()];
            targets.have_fixed_names = seed % 2 == 0;
            let mut kinds: Kinds = Kind::value_variants().iter().map(|kind| (*kind, usize::MAX)).collect();
            kinds.insert(Kind::PowerLoss, 1);
            let mut schedules = Schedules::new(&choice, kinds, &targets, seed);
            let mut verbs = BTreeSet::new();
            for _ in 0..6 {
                let text = json!({"pick": {"primary": {"pod": {}}}, "steps": schedules.draw().steps}).to_string();
                let steps = crate::scenario::parse(&text, "data").unwrap().steps;
                assert!((1..=4).contains(&steps.len()) && text.matches("node").count() <= 1, "{text}");
                for step in steps {
                    step.command.injection().unwrap().selectors("shop").unwrap();
                    verbs.insert(step.words[1].clone());
                }
            }
            assert_eq!(verbs.len(), Kind::value_variants().len());
        }
    }
}
