//! One row of the table: the conclusion of an episode, and its measures.

use std::collections::BTreeSet;

use console::error::CliError;
use console::print::some_names;
use serde::Serialize;
use serde_json::Value;
use trace::facts::{Trace, seconds};
use trace::kept::Run;

use super::accepted::FailureKind;
use super::events::{Event, Played};
use super::measures::{self, Measure};
use super::objects::{Objects, SECRET, SET, name, namespace, workload_name};
use super::pods::failed_hooks;
use super::survey::Target;
use crate::report::{self, Outcome, PAGE_FILE};
use crate::scenario::Scenario;
use crate::scenario::database::SecretKey;
use crate::scenario::expectation::Claim;
use crate::verdict::checks::check_run;
use crate::verdict::evaluation::Finding;
use crate::verdict::evidence::{Effect, Evidence, faults};

/// The text of a cell without a value.
const EMPTY: &str = "-";
/// The longest line of a step's output in a note.
const LINE_CHARS_MAX: usize = 500;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Conclusion {
    Passed,
    Wrong,
    /// It is wrong only in ways that the user accepts.
    Accepted,
    Undecided,
    NotTried,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Row {
    pub(super) event: Event,
    pub(super) title: String,
    pub(super) conclusion: Conclusion,
    pub(super) failures: BTreeSet<FailureKind>,
    /// The finding, or the reason why there is none.
    pub(super) sentence: String,
    /// `None` if no data was checked.
    lost_writes: Option<usize>,
    /// Since the installation.
    acknowledged_writes: Option<usize>,
    longest_without_write: Option<Measure>,
    until_ready: Option<Measure>,
    /// Further findings, and the parts that the conclusion does not cover.
    pub(super) notes: Vec<String>,
    /// Their paths from the directory of the table.
    pub(super) report: Option<String>,
    pub(super) scenario: Option<String>,
    #[serde(skip)]
    pub(super) played: Option<Played>,
}

impl Row {
    pub(super) fn without_run(event: Event, target: &Target, conclusion: Conclusion, reason: &str) -> Self {
        Self {
            event,
            title: event.title(target),
            conclusion,
            failures: BTreeSet::new(),
            sentence: reason.to_owned(),
            lost_writes: None,
            acknowledged_writes: None,
            longest_without_write: None,
            until_ready: None,
            notes: Vec::new(),
            report: None,
            scenario: None,
            played: None,
        }
    }

    pub(super) fn of_run(played: Played, target: &Target, run: &Run) -> Result<Self, CliError> {
        let event = played.event;
        let (scenario, checked) = check_run(run)?;
        let outcome = Outcome::of(run, &scenario, &checked, "");
        let trace = run.trace();
        let effects: Vec<Effect> = faults::of(&scenario, &trace).iter().map(|fault| fault.effect).collect();
        let (conclusion, sentence) = match conclude(event, &outcome, &effects, target) {
            (Conclusion::Passed, title) if event == Event::Upgrade => match doubt_of_upgrade(&trace, target) {
                Some(reason) => (Conclusion::Undecided, reason),
                None => (Conclusion::Passed, title),
            },
            concluded => concluded,
        };
        let mut row = Self::without_run(event, target, conclusion, &sentence);
        row.report = Some(format!("{event}/{PAGE_FILE}"));
        row.scenario = Some(format!("{event}.yaml"));
        if conclusion == Conclusion::NotTried {
            row.notes.extend(outcome.step_errors().map(str::to_owned));
            return Ok(row);
        }
        row.title.extend(
            played.for_ms.map(|_| measures::length_of_fault(&trace)).map(|ms| format!(", {}s", (ms + 500) / 1_000)),
        );
        let writes = outcome.findings().find_map(|one| one.history.as_ref()?.verdict.writes);
        let wrong = || outcome.findings().filter(|one| !one.is_met && !one.is_undecided);
        row.notes.extend(wrong().map(|one| one.sentence.clone()));
        row.notes.extend(outcome.step_errors().map(|error| format!("a step has failed: {error}")));
        row.notes.extend(outcome.last_lines_of_failed_steps().map(|line| consistency::shorten(line, LINE_CHARS_MAX)));
        if event == Event::Upgrade && outcome.step_errors().next().is_some() {
            row.notes.extend(failed_hooks(&trace));
        }
        if event == Event::Upgrade && effects.is_empty() {
            row.notes.push("the upgrade has replaced no pod".to_owned());
        } else {
            row.notes.extend(
                outcome.findings().flat_map(Finding::parts_not_covered).map(|part| format!("not covered: {part}")),
            );
        }
        row.notes.extend(report::restarts(&trace));
        Ok(Self {
            failures: failures(&scenario, &outcome, checked.is_err()),
            lost_writes: writes.map(|counts| counts.lost),
            acknowledged_writes: writes.map(|counts| counts.acknowledged),
            longest_without_write: measures::longest_without_write(&trace),
            until_ready: measures::until_ready(&trace, &target.pods),
            played: Some(played),
            ..row
        })
    }

    /// The cells of the measures.
    pub(super) fn measures(&self) -> [String; 3] {
        let lost = self.lost_writes.zip(self.acknowledged_writes).map(|counts| match counts {
            (0, _) => "0".to_owned(),
            (lost, acknowledged) => format!("{lost} of {acknowledged}"),
        });
        let time = |Measure { ms, has_ended }| format!("{}{}", if has_ended { "" } else { "over " }, seconds(ms));
        [lost, self.longest_without_write.map(time), self.until_ready.map(time)]
            .map(|cell| cell.unwrap_or_else(|| EMPTY.to_owned()))
    }

    /// The conclusion in a few words.
    pub(super) fn result(&self) -> String {
        let failures = some_names(self.failures.iter().map(|kind| kind.words()));
        match self.conclusion {
            Conclusion::Passed if self.lost_writes.is_none() => "recovers; no data was checked".to_owned(),
            Conclusion::Passed if self.notes.is_empty() => "passed".to_owned(),
            Conclusion::Passed => "passed, with a note".to_owned(),
            Conclusion::Wrong => format!("FAILED: {failures}"),
            Conclusion::Accepted => format!("accepted: {failures}"),
            Conclusion::Undecided => "undecided".to_owned(),
            Conclusion::NotTried => format!("not tried: {}", self.sentence),
        }
    }

    /// A line of the progress.
    pub(super) fn summary(&self) -> String {
        match self.conclusion {
            Conclusion::Wrong | Conclusion::Accepted | Conclusion::Undecided => {
                format!("{}. {}", self.result(), self.sentence)
            }
            Conclusion::Passed | Conclusion::NotTried => self.result(),
        }
    }

    /// The sentences below the table.
    pub(super) fn details(&self) -> Vec<&str> {
        let has_finding = !matches!(self.conclusion, Conclusion::Passed | Conclusion::NotTried);
        has_finding.then_some(&self.sentence).into_iter().chain(&self.notes).map(String::as_str).collect()
    }
}

/// Takes the conclusion of a run, unless its event has not happened. `effects` are those of its faults.
fn conclude(event: Event, outcome: &Outcome, effects: &[Effect], target: &Target) -> (Conclusion, String) {
    let has_met_nothing = !effects.iter().any(|effect| effect.is_possible());
    let step_error = outcome.step_errors().next();
    let silent: Vec<&str> = outcome.evidence.iter().flat_map(Evidence::silent_pods).collect();
    let undecided = |reason: String| (Conclusion::Undecided, reason);
    match (outcome.conclusion, event) {
        (report::Conclusion::Wrong, _) => (Conclusion::Wrong, outcome.title.clone()),
        (report::Conclusion::Passed, Event::Drain) if has_met_nothing && step_error.is_some() => {
            (Conclusion::NotTried, "the drain has evicted no pod".to_owned())
        }
        (report::Conclusion::Passed, Event::PartitionPrimary) if effects == [Effect::NoPacket] => {
            (Conclusion::NotTried, "the pod exchanges no packets with others".to_owned())
        }
        (report::Conclusion::Passed, Event::NoFault) if !silent.is_empty() => {
            undecided(format!("no response came from {}; --selector can leave pods out", some_names(silent)))
        }
        (_, _) if has_met_nothing && !matches!(event, Event::NoFault | Event::Upgrade) => {
            undecided(format!("the {} has not happened", event.title(target)))
        }
        (report::Conclusion::Passed, _) => (Conclusion::Passed, outcome.title.clone()),
        _ => undecided(outcome.headline.trim_start_matches("Undecided: ").to_owned()),
    }
}

/// The reason why an upgrade proves too little, although its clients have lost nothing.
fn doubt_of_upgrade(trace: &Trace, target: &Target) -> Option<String> {
    let [before, after] =
        [trace.facts.began_ms, trace.facts.ended_ms].map(|at_ms| Objects::of_state(&trace.state_at(at_ms)));
    let has_changed = |set: &&Value| {
        let templates = |set: &Value| set["spec"]["volumeClaimTemplates"].clone();
        after.find(SET, namespace(set), name(set)).is_some_and(|later| {
            later["metadata"]["uid"] == set["metadata"]["uid"] && templates(later) != templates(set)
        })
    };
    if let Some(set) = before.all(SET).find(has_changed).map(workload_name) {
        return Some(format!(
            "the upgrade changes the volumeClaimTemplates of {set}, which Holdfast allows and Kubernetes rejects"
        ));
    }
    let SecretKey { secret, key } = target.login.password.as_ref()?.secret.as_ref()?;
    let is_gone = !after.data(SECRET, &target.pods.namespace, secret).contains_key(key);
    is_gone
        .then(|| format!("the upgrade removes the key {key} of the Secret {secret}, so a new client has no password"))
}

fn failures(scenario: &Scenario, outcome: &Outcome, has_broken_promise: bool) -> BTreeSet<FailureKind> {
    let mut kinds = BTreeSet::from_iter(has_broken_promise.then_some(FailureKind::BrokenPromise));
    for (expectation, finding) in scenario.expectations.iter().zip(outcome.findings()) {
        if finding.is_met || finding.is_undecided {
            continue;
        }
        match (&expectation.claim, &finding.history) {
            (_, Some(judged)) => {
                kinds.extend(judged.verdict.writes.filter(|counts| counts.lost > 0).map(|_| FailureKind::LostWrites));
                kinds.extend((!judged.verdict.is_only_loss).then_some(FailureKind::WrongData));
            }
            (Claim::Succeeded(_), None) => drop(kinds.insert(FailureKind::Rejected)),
            (_, None) => drop(kinds.insert(FailureKind::NoRecovery)),
        }
    }
    kinds
}
