//! What a search that has found nothing has covered.

use std::collections::{BTreeMap, BTreeSet};

use console::error::CliError;
use console::print::{self, Table};

use super::kinds::Kind;
use super::trial::Trial;
use crate::report::Conclusion;

pub(super) struct Tally {
    pub(super) judged: usize,
    pub(super) undecided: usize,
    /// The acknowledged writes of the judged runs.
    writes: usize,
    kinds: Vec<Kind>,
    /// All that a pod has had, also those that no fault has hit.
    roles: BTreeSet<String>,
    /// By verb and role, in the judged runs.
    hits: BTreeMap<(String, Option<String>), usize>,
}

impl Tally {
    pub(super) fn new(kinds: impl Iterator<Item = Kind>) -> Self {
        Self {
            judged: 0,
            undecided: 0,
            writes: 0,
            kinds: kinds.collect(),
            roles: BTreeSet::new(),
            hits: BTreeMap::new(),
        }
    }

    pub(super) fn add(&mut self, trial: &Trial) {
        self.roles.extend(trial.run.facts.roles.iter().map(|role| role.pick.clone()));
        if trial.conclusion != Conclusion::Passed {
            self.undecided += 1;
            return;
        }
        self.judged += 1;
        self.writes += trial.run.facts.changes.iter().filter(|write| write.is_done).count();
        for hit in &trial.hits {
            for role in &hit.roles {
                *self.hits.entry((hit.verb.clone(), role.clone())).or_default() += 1;
            }
        }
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
        for kind in self.kinds.iter().map(Kind::to_string) {
            let counts =
                roles.iter().map(|role| self.hits.get(&(kind.clone(), role.clone())).unwrap_or(&0).to_string());
            table.row(std::iter::once(kind.clone()).chain(counts).collect());
        }
        table.print();
    }
}

/// The error of a search that has found nothing, and proves too little with so many runs.
pub(super) fn doubt(judged: usize, undecided: usize) -> Option<CliError> {
    let reason = match judged {
        _ if undecided > judged => "most of its runs were undecided",
        0 => "its time was over before the first run with faults",
        _ => return None,
    };
    Some(CliError::refused(format!("the search is undecided: {reason}")))
}
