//! What has become of the plans of a search.

use std::collections::BTreeMap;

use console::print::Table;

use crate::search::kinds::Kind;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fate {
    Passed,
    Failed,
    /// Its fault has hit nothing, its run proves too little, or its alarm did not come again.
    Undecided,
}

#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) planned: BTreeMap<Kind, usize>,
    fates: Vec<(Kind, Fate)>,
}

impl Tally {
    pub(super) fn add(&mut self, kind: Kind, fate: Fate) {
        self.fates.push((kind, fate));
    }

    pub(super) fn count(&self, fate: Fate) -> usize {
        self.fates.iter().filter(|(_, own)| *own == fate).count()
    }

    pub(super) fn print(&self) {
        let mut table = Table::new(["FAULT", "PLANS", "PASSED", "FAILED", "UNDECIDED", "NOT RUN"]);
        for (&kind, &planned) in &self.planned {
            let counts = [Fate::Passed, Fate::Failed, Fate::Undecided]
                .map(|fate| self.fates.iter().filter(|one| **one == (kind, fate)).count());
            let numbers = [planned].into_iter().chain(counts).chain([planned - counts.iter().sum::<usize>()]);
            table.row([kind.to_string()].into_iter().chain(numbers.map(|number| number.to_string())).collect());
        }
        table.print();
    }
}
