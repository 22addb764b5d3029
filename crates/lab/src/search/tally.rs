//! What a search that has found nothing has covered.

use std::collections::{BTreeMap, BTreeSet};

use console::error::CliError;
use console::print::{self, Table};

use super::kinds::Kind;
use super::trial::Trial;
use crate::report::Conclusion;
use crate::verdict::evidence::Effect;

pub(super) struct Tally {
    judged: usize,
    pub(super) undecided: usize,
    /// The acknowledged writes of the judged runs.
    writes: usize,
    /// With their verbs.
    kinds: Vec<(String, Coverage)>,
    /// All that a pod has had, also those that no fault has hit.
    roles: BTreeSet<String>,
    /// By verb and role, in the judged runs.
    hits: BTreeMap<(String, Option<String>), usize>,
}

/// The best that any run has shown for a kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Coverage {
    NotTried,
    MetNothing,
    Undecided,
    Judged,
}

impl Tally {
    pub(super) fn new(kinds: impl Iterator<Item = Kind>) -> Self {
        Self {
            judged: 0,
            undecided: 0,
            writes: 0,
            kinds: kinds.map(|kind| (kind.to_string(), Coverage::NotTried)).collect(),
            roles: BTreeSet::new(),
            hits: BTreeMap::new(),
        }
    }

    pub(super) fn add(&mut self, trial: &Trial) {
        self.roles.extend(trial.run.facts.roles.iter().map(|role| role.pick.clone()));
        self.count(trial.conclusion == Conclusion::Passed, trial.faults.iter().map(|fault| (fault.verb, fault.effect)));
        if trial.conclusion != Conclusion::Passed {
            return;
        }
        self.writes += trial.run.facts.changes.iter().filter(|write| write.is_done).count();
        for fault in &trial.faults {
            for role in trial.roles_under(fault) {
                *self.hits.entry((fault.verb.to_owned(), role)).or_default() += 1;
            }
        }
    }

    fn count(&mut self, is_judged: bool, faults: impl Iterator<Item = (&'static str, Effect)>) {
        *(if is_judged { &mut self.judged } else { &mut self.undecided }) += 1;
        for (verb, effect) in faults {
            let shown = match (effect.is_possible(), is_judged) {
                (true, true) => Coverage::Judged,
                (true, false) => Coverage::Undecided,
                (false, _) => Coverage::MetNothing,
            };
            self.kinds.iter_mut().filter(|(kind, _)| kind == verb).for_each(|(_, best)| *best = shown.max(*best));
        }
    }

    fn kinds_with(&self, coverage: Coverage) -> Option<String> {
        let kinds: Vec<&str> =
            self.kinds.iter().filter(|(_, best)| *best == coverage).map(|(kind, _)| &**kind).collect();
        (!kinds.is_empty()).then(|| kinds.join(", "))
    }

    /// The error if the search proves too little. Runs with harmless faults do not make up for those with another kind.
    pub(super) fn doubt(&self) -> Option<CliError> {
        let of_kinds = || match (self.kinds_with(Coverage::Undecided), self.kinds_with(Coverage::Judged)) {
            (Some(kinds), _) => Some(refusal(&format!("all runs with these faults were undecided: {kinds}"))),
            (None, None) => Some(refusal("none of its faults has met anything")),
            (None, Some(_)) => None,
        };
        doubt(self.judged, self.undecided).or_else(of_kinds)
    }

    pub(super) fn print(&self) {
        let Self { judged, undecided, writes, .. } = self;
        print::sentence(&format!(
            "nothing found. Runs with faults: {judged} judged, {undecided} undecided. The judged ones had {writes} \
             acknowledged writes, and their faults have hit:"
        ));
        let roles: Vec<Option<String>> = self.roles.iter().cloned().map(Some).chain([None]).collect();
        let rest = if self.roles.is_empty() { "pods" } else { "other pods" };
        let columns = std::iter::once("fault").chain(roles.iter().map(|role| role.as_deref().unwrap_or(rest)));
        let mut table = Table::new(columns.map(str::to_uppercase));
        for (kind, _) in &self.kinds {
            let counts =
                roles.iter().map(|role| self.hits.get(&(kind.clone(), role.clone())).unwrap_or(&0).to_string());
            table.row(std::iter::once(kind.clone()).chain(counts).collect());
        }
        table.print();
        for (coverage, reason) in
            [(Coverage::MetNothing, "met nothing"), (Coverage::NotTried, "not tried in this time")]
        {
            if let Some(kinds) = self.kinds_with(coverage) {
                print::sentence(&format!("not covered: {kinds} ({reason})"));
            }
        }
    }
}

/// The error of a search that has found nothing, and proves too little with so many runs.
pub(super) fn doubt(judged: usize, undecided: usize) -> Option<CliError> {
    let reason = match judged {
        _ if undecided > judged => "most of its runs were undecided",
        0 => "its time was over before the first run with faults",
        _ => return None,
    };
    Some(refusal(reason))
}

fn refusal(reason: &str) -> CliError {
    CliError::refused(format!("the search is undecided: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn harmless_kinds_do_not_outvote_a_fatal_one() {
        let crash = |is_judged| (is_judged, "crash", Effect::EndedProcess);
        let pause = (true, "pause", Effect::RanProcess);
        let idle = (true, "partition", Effect::NoPacket);
        for (runs, doubt, met_nothing) in [
            (&[crash(false), pause, pause, pause][..], Some("undecided: crash"), None),
            (&[crash(false), (true, "crash", Effect::Refused), pause], Some("undecided: crash"), None),
            (&[crash(false), crash(true), pause], None, None),
            (&[idle, pause], None, Some("partition")),
            (&[idle, idle], Some("has met anything"), Some("partition")),
        ] {
            let mut tally = Tally::new([Kind::Crash, Kind::Pause, Kind::Partition].into_iter());
            runs.iter().for_each(|&(is_judged, verb, effect)| tally.count(is_judged, [(verb, effect)].into_iter()));
            assert_eq!(
                tally.doubt().map(|error| error.message.ends_with(doubt.unwrap())),
                doubt.map(|_| true),
                "{runs:?}"
            );
            assert_eq!(tally.kinds_with(Coverage::MetNothing).as_deref(), met_nothing);
        }
    }
}
