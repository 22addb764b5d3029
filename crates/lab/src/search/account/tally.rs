//! Counts the plans of a search by their kinds.

use std::collections::BTreeMap;

use console::error::CliError;
use console::print::Table;
use verdict::{Cases, Status};

use crate::search::kinds::Kind;
use crate::search::tally::{doubt, refusal};

#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) planned: BTreeMap<Kind, usize>,
    results: Vec<(Kind, Status)>,
}

impl Tally {
    pub(super) fn add(&mut self, kind: Kind, status: Status) {
        self.results.push((kind, status));
    }

    fn count(&self, kind: Kind, statuses: &[Status]) -> usize {
        self.results.iter().filter(|(own, status)| *own == kind && statuses.contains(status)).count()
    }

    fn count_decided(&self, kind: Kind) -> usize {
        self.count(kind, &[Status::PASSED, Status::WRONG, Status::Accepted])
    }

    /// The error of a search that has found nothing, and proves too little. `unconfirmed` alarms have come in only one of two runs.
    pub(super) fn doubt(&self, unconfirmed: usize, cases: &Cases) -> Option<CliError> {
        if unconfirmed > 0 {
            return Some(refusal(&format!("{unconfirmed} of its alarms did not come again; they are saved")));
        }
        if let Some((kind, _)) = self.results.iter().find(|(kind, _)| self.count_decided(*kind) == 0) {
            return Some(refusal(&format!("all runs with the fault {kind} were undecided")));
        }
        doubt(cases)
    }

    /// Whether all plans of a kind have been decided.
    pub(super) fn has_decided(&self, kind: Kind) -> bool {
        self.planned.get(&kind) == Some(&self.count_decided(kind))
    }

    pub(super) fn print(&self) {
        let mut table = Table::new(["FAULT", "PLANS", "PASSED", "FAILED", "UNDECIDED", "NOT RUN"]);
        for (&kind, &planned) in &self.planned {
            let columns = [&[Status::PASSED][..], &[Status::WRONG, Status::Accepted], &[Status::UNDECIDED]];
            let counts = columns.map(|statuses| self.count(kind, statuses));
            let numbers = [planned].into_iter().chain(counts).chain([planned - counts.iter().sum::<usize>()]);
            table.row([kind.to_string()].into_iter().chain(numbers.map(|number| number.to_string())).collect());
        }
        table.print();
    }
}

#[cfg(test)]
mod tests {
    use verdict::Case;
    use verdict::testing::{MET, judged};

    use super::*;

    #[test]
    fn passed_plans_outvote_neither_an_alarm_nor_an_undecided_kind() {
        let mut cases = Cases::default();
        cases.add(Case::from_run("", &judged("do: get pods", &[MET], |_| {}), &[]));
        let tally = |undecided| Tally {
            results: vec![(Kind::Fail, Status::PASSED), (undecided, Status::UNDECIDED)],
            ..Tally::default()
        };
        assert!(tally(Kind::Fail).doubt(0, &cases).is_none());
        assert!(tally(Kind::Fail).doubt(1, &cases).is_some());
        assert!(tally(Kind::Stale).doubt(0, &cases).is_some());
    }
}
