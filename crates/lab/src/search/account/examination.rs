//! Saves an alarm, and decides by further runs whether it is a finding.
//!
//! The plain run is repeated after the first alarm, and after any alarm whose run outlasted every plain run. The scenario of an
//! alarm then runs with twice the time for the rest, and the whole `backoff`. If it has the same difference only for a while,
//! the plan has passed.

use anyhow::Context as _;
use console::error::CliError;
use console::print;
use container_runtime::files;
use fault_hooks::{ApiRequest, RequestPattern};
use report::{Outcome, PAGE_FILE};
use scenario::operator::{BACKOFF_MS_DEFAULT, Operator, QUIET_MS_DEFAULT};
use scenario::writing;
use timeline::source::Source;
use verdict::{Case, Conclusion};

use super::alarm::{Attempt, Proof, Symptom};
use super::{Finding, OperatorSearch, Task, is_only_restless, summary, with_symptoms, without_symptoms};
use crate::search::finding;
use crate::search::kinds::Kind;
use crate::search::trial::Trial;

impl OperatorSearch<'_, '_> {
    /// Saves a new alarm at once, because the search may be killed before its examination.
    pub(super) fn raise(&mut self, mut alarm: Attempt, symptoms: &[Symptom]) -> Result<(), CliError> {
        self.runner.print_run(&alarm.trial, &format!("{}. Alarm: {}", alarm.plan.title, summary(symptoms)));
        self.occurred.extend(symptoms.iter().map(|symptom| symptom.name.clone()));
        if let Some((case, reason)) = self.known_case(&alarm, symptoms) {
            return self.dismiss(alarm, case, &reason);
        }
        let scenario = self.scenario_for(&alarm.plan, Some(&self.symptoms(&alarm)));
        let source = Source { path: self.runner.draft.alarm_path(), ..self.runner.draft.source_for(&scenario) };
        writing::save_privately(&source)?;
        alarm.trial.run_dir = Some(self.runner.keep(&alarm.trial)?);
        print::sentence(&format!("saved until it is examined: {}", source.path.display()));
        alarm.saved = Some(source.path);
        self.alarms.push_back(alarm);
        Ok(())
    }

    /// The case of an alarm that needs no further run, with the reason.
    fn known_case(&self, alarm: &Attempt, symptoms: &[Symptom]) -> Option<(Case, String)> {
        if symptoms.is_empty() {
            let reason = "is noise: runs without faults differ in that, too".to_owned();
            return Some((without_symptoms(&alarm.plan, &alarm.trial), reason));
        }
        let case = with_symptoms(alarm, symptoms);
        let new: Vec<&Symptom> = symptoms.iter().filter(|one| !self.is_accepted(one)).collect();
        if new.is_empty() {
            return Some((case, format!("is accepted: {}", summary(symptoms))));
        }
        let known = self
            .findings
            .iter()
            .filter(|known| known.plan.resource == alarm.plan.resource)
            .find(|known| new.iter().all(|one| known.symptoms.contains(one)))?;
        Some((case, format!("is that of {}", known.path.display())))
    }

    fn is_accepted(&self, symptom: &Symptom) -> bool {
        self.results.cases.accepted().contains(&symptom.name.to_string())
    }

    fn dismiss(&mut self, alarm: Attempt, case: Case, reason: &str) -> Result<(), CliError> {
        let message = format!("the alarm of run {} {reason}", alarm.trial.number);
        print::sentence(&message);
        self.add_case(&alarm.plan, case.described(message, Vec::new()));
        Ok(remove(alarm)?)
    }

    /// Closes an alarm by what is known by now, or starts the next run for it.
    pub(super) fn examine(&mut self, alarm: Attempt, with_control: bool) -> Result<(), CliError> {
        match self.known_case(&alarm, &self.symptom_list(&alarm)) {
            Some((case, reason)) => self.dismiss(alarm, case, &reason),
            None if with_control => self.start(self.control_for(&alarm), Task::Control(alarm)),
            None => self.start(self.scenario_for(&alarm.plan, Some(&self.symptoms(&alarm))), Task::Repeat(alarm)),
        }
    }

    pub(super) fn on_control(&mut self, alarm: Attempt, control: Trial) -> Result<(), CliError> {
        self.runner.print_run(&control, &format!("no fault. {}", control.headline));
        let has_passed = control.conclusion() == Conclusion::Passed;
        // The first runs were too short to show a slow heartbeat.
        let is_only_restless = is_only_restless(&control);
        let (names, ignored) = (self.symptom_list(&alarm), self.operator.ignored.len());
        if has_passed || is_only_restless {
            self.learn(&control)?;
        }
        if !has_passed && self.operator.ignored.len() == ignored {
            return self.refuse_plain(&control);
        }
        control.remove()?;
        self.needs_control = !has_passed || self.symptom_list(&alarm) != names;
        self.examine(alarm, !has_passed)
    }

    pub(super) fn on_repeat(&mut self, first: Attempt, repeat: Trial) -> Result<(), CliError> {
        let mut repeat = Attempt::new(first.plan.clone(), repeat, &self.operator.account);
        let [before, again] = [&first, &repeat].map(|attempt| self.symptom_list(attempt));
        let is_new = |one: &&Symptom| again.contains(one) && !self.is_accepted(one);
        let common: Vec<Symptom> = before.iter().filter(is_new).cloned().collect();
        let is_repeated = repeat.trial.conclusion() == Conclusion::Wrong && !common.is_empty();
        let words = if is_repeated { "The alarm has come again" } else { "The alarm has not come again" };
        self.runner.print_run(&repeat.trial, &format!("repeat of run {}. {words}", first.trial.number));
        if repeat.trial.conclusion() == Conclusion::Passed
            && again.is_empty()
            && !first.trial.is_grave
            && let Some(reason) = self.late_recovery(&first, &mut repeat)
        {
            let case = without_symptoms(&first.plan, &repeat.trial);
            remove(repeat)?;
            return self.dismiss(first, case, &format!("came too early: {reason}"));
        }
        let source = &repeat.trial.run.source;
        match Proof::of(is_repeated, [first.trial.is_grave, repeat.trial.is_grave]) {
            Some(Proof::Both) => self.publish(source, &repeat, common, 2)?,
            Some(Proof::First) => self.publish(source, &first, before, 1)?,
            Some(Proof::Repeat) => self.publish(source, &repeat, again, 1)?,
            None => {
                let case = Case::undecided(&first.plan.title, &format!("{words}: {}", summary(&before)));
                self.add_case(&first.plan, case.lasting(first.trial.judgement.took));
                self.unconfirmed.extend(first.saved);
                return Ok(first.trial.remove().and(repeat.trial.remove())?);
            }
        }
        Ok(remove(first).and(remove(repeat))?)
    }

    /// Explains a passed repeat, if it shows that the first run has only ended too soon. This changes the ending of the repeat.
    fn late_recovery(&self, first: &Attempt, repeat: &mut Attempt) -> Option<&'static str> {
        if first.plan.kind == Kind::Fail && has_late_retry(&self.operator, &repeat.trial.run.facts.requests) {
            return Some("the operator retries later; set `backoff` to wait for that");
        }
        repeat.end_like(first, &self.operator.account);
        let early = self.symptom_list(repeat);
        let was_same = self.symptom_list(first).iter().all(|one| early.contains(one));
        was_same.then_some("the difference goes away later; raise `rest` to wait for that")
    }

    /// Saves a finding, and explains it by the run that is `shown`. It has occurred in `count` runs.
    fn publish(
        &mut self,
        source: &Source,
        shown: &Attempt,
        symptoms: Vec<Symptom>,
        count: usize,
    ) -> Result<(), CliError> {
        let mut notes = vec![format!(
            "this has happened in {count} of 2 runs with the fault ({}), and in none of {} runs without it",
            shown.plan.title,
            self.plain_runs.len()
        )];
        notes.extend(self.symptoms(shown).at_failed_step(shown, &self.plain_runs, &self.operator.account));
        writing::save_privately(source)?;
        self.runner.draft.take_next_path();
        self.runner.best = format!("{} found", self.findings.len() + 1);
        print::sentence(&format!("found: {}", source.path.display()));
        let message = format!("{}: {}", source.path.display(), summary(&symptoms));
        let case = with_symptoms(shown, &symptoms);
        self.findings.push(Finding { path: source.path.clone(), plan: shown.plan.clone(), symptoms });
        let dir = finding::publish(self.runner, &shown.trial, &notes.join(". "))?;
        let outcome = Outcome::from_kept(&shown.trial.run)?;
        let around = outcome.lines_around_faults();
        around.iter().for_each(|line| print::sentence(line));
        finding::print_sharing(&dir);
        let missed = outcome.judgement.refuted().into_iter().map(|one| one.sentence.clone());
        let report = format!("report: {}", dir.join(PAGE_FILE).display());
        self.add_case(
            &shown.plan,
            case.described(message, missed.chain(notes).chain(around).chain([report]).collect()),
        );
        Ok(())
    }
}

/// Whether the first run took another write for the retry, and went on too soon. The repeat then shows the failed request again
/// during its backoff, after a longer pause than the first run has waited for.
fn has_late_retry(operator: &Operator, repeat: &[ApiRequest]) -> bool {
    let mut since_hit =
        repeat.iter().filter(|one| one.account == operator.account).skip_while(|one| one.fault.is_none());
    let Some(failed) = since_hit.next() else { return false };
    let pattern = RequestPattern::of(failed);
    let retries = since_hit.filter(|one| pattern.names(one) && one.at_ms < failed.at_ms + BACKOFF_MS_DEFAULT);
    let times: Vec<u64> = retries.map(|one| one.at_ms).collect();
    let quiet_ms = operator.quiet_ms.unwrap_or(QUIET_MS_DEFAULT);
    operator.backoff_ms.is_none()
        && !["get", "list"].contains(&failed.verb.as_str())
        && times.windows(2).any(|pair| pair[1] > pair[0] + quiet_ms)
}

/// Removes the files of a run, and those that its alarm has saved.
fn remove(attempt: Attempt) -> anyhow::Result<()> {
    if let (Some(scenario), Some(kept)) = (&attempt.saved, &attempt.trial.run_dir) {
        files::remove_file(scenario).and_then(|()| files::remove_tree(kept)).context("removing an alarm")?;
    }
    attempt.trial.remove()
}

#[cfg(test)]
mod tests {
    use super::*;
    use runner::operator::example_requests as requests;

    #[test]
    fn only_a_retry_after_a_similar_write_and_a_pause_explains_an_alarm() {
        for (later, expected) in [
            ("1 patch s/a, 21 patch s/a", true),
            ("21 patch s/a", false),
            ("1 patch s/a, 3 patch s/a", false),
            ("1 patch s/a, 21 patch s/b", false),
            ("1 patch s/a, 90 patch s/a", false),
        ] {
            let mut all = requests(&format!("1 patch s/a, {later}"));
            all[0].fault = Some(1);
            assert_eq!(has_late_retry(&Operator::default(), &all), expected, "{later}");
        }
    }
}
