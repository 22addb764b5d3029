//! The result of a search: its cases, and its last lines.

use console::error::CliError;
use console::print;
use verdict::{Case, Status};

use super::alarm::Attempt;
use super::flags::FailureName;
use super::plans::FaultPlan;
use super::{Finding, OperatorSearch, Task, summary};

impl OperatorSearch<'_, '_> {
    /// Counts the result of a plan, and returns how it counts.
    pub(super) fn add_case(&mut self, plan: &FaultPlan, case: Case) -> Status {
        let case = self.results.cases.apply_accepted(case);
        let status = case.status();
        self.tally.add(plan.kind, status);
        self.results.cases.add(case);
        status
    }

    /// Completes the results. `ended` is the result of the runs.
    pub(super) fn conclude(&mut self, ended: Result<(), CliError>) -> Result<(), CliError> {
        self.describe();
        for case in self.open_cases() {
            self.results.cases.add(case);
        }
        ended?;
        // A shard may have no plans.
        if !self.findings.is_empty() || self.tally.planned.is_empty() {
            return Ok(());
        }
        self.tally.doubt(self.unconfirmed.len(), &self.results.cases).map_or(Ok(()), Err)
    }

    /// The alarms whose examination is not over, each with a sentence.
    fn open_alarms(&self) -> impl Iterator<Item = (&Attempt, String)> {
        let running = self.running.values().filter_map(|task| match task {
            Task::Try(_) => None,
            Task::Control(alarm) | Task::Repeat(alarm) => Some(alarm),
        });
        running.chain(&self.alarms).map(|alarm| {
            let path = alarm.saved.clone().unwrap_or_default();
            (alarm, format!("{}: not examined: {}", path.display(), summary(&self.symptom_list(alarm))))
        })
    }

    fn open_cases(&self) -> Vec<Case> {
        self.open_alarms()
            .map(|(alarm, text)| Case::undecided(&alarm.plan.title, &text).lasting(alarm.trial.judgement.took))
            .collect()
    }

    fn describe(&mut self) {
        let planned: usize = self.tally.planned.values().sum();
        self.results.progress = format!("{} of {planned} plans have run", self.results.cases.iter().count());
        self.results.properties = vec![("account", self.operator.account.clone()), ("plans", planned.to_string())];
        self.results.properties.extend(self.order.shard.map(|shard| ("shard", shard.to_string())));
    }

    pub(super) fn write_unfinished(&mut self) -> Result<(), CliError> {
        self.describe();
        let mut cases = self.results.cases.clone();
        for case in self.open_cases() {
            cases.add(case);
        }
        self.results.write_unfinished(cases)
    }

    pub(super) fn print_gaps(&self) {
        for resource in &self.deleted_for_good {
            print::sentence(&format!(
                "not covered: damage that the deletion of all {resource} removes; search without that step, too"
            ));
        }
    }

    pub(super) fn print_result(&self) {
        self.tally.print();
        let open: Vec<String> = self.open_alarms().map(|(_, text)| text).collect();
        if !open.is_empty() {
            print::sentence(&format!("alarms that were not examined, and count as not run: {}", open.len()));
            open.iter().for_each(|text| print::sentence(text));
        } else if self.findings.is_empty() {
            let planned: usize = self.tally.planned.values().sum();
            let passed = format!("{} of {planned} plans have passed", self.results.cases.count(Status::PASSED));
            print::sentence(&match self.results.cases.count(Status::Accepted) {
                0 => format!("nothing found: {passed}"),
                count => format!("nothing new found: {passed}, and the failures of {count} are accepted"),
            });
            self.print_gaps();
        }
        if !self.plans.is_empty() {
            print::sentence(&format!(
                "not covered: the last {} plans; raise --for, --jobs or the number of shards",
                self.plans.len()
            ));
        }
        for path in &self.unconfirmed {
            print::sentence(&format!("{}: its alarm has come in only 1 of 2 runs", path.display()));
        }
        for Finding { path, plan, symptoms } in &self.findings {
            print::sentence(&format!("{}: {}: {}", path.display(), plan.title, summary(symptoms)));
        }
        self.print_acceptance();
    }

    fn print_acceptance(&self) {
        let accepted = self.results.cases.accepted().iter().filter_map(|name| name.parse::<FailureName>().ok());
        for name in accepted.filter(|name| !self.occurred.contains(name)) {
            if self.order.shard.is_none() && self.tally.has_decided(name.kind) {
                print::note(format!("note: {name} is accepted, but did not occur"));
            }
        }
    }
}
