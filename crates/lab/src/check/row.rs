//! One row of the table: the case of an episode, and its measures. Of several episodes with the same event, the worst one counts.

use std::collections::BTreeSet;

use console::error::CliError;
use console::print::some_names;
use report::{Outcome, PAGE_FILE};
use scenario::expectation::RECOVERS;
use scenario::rate::Rate;
use serde::ser::SerializeStruct as _;
use serde::{Serialize, Serializer};
use timeline::Timeline;
use timeline::source::Source;
use verdict::evidence::NO_FAULT;
use verdict::{Case, Cases, Conclusion, FailureKind, Judgement, Status};

use super::application::{self, Hold};
use super::discovery::Target;
use super::events::{Event, TriedEvent};
use super::measures::{self, Measure};
use super::pods::failed_hooks;
use super::untried::{self, Untried};

/// The text of a cell without a value.
const EMPTY: &str = "-";
/// The longest line of a step's output in a note.
const LINE_CHARS_MAX: usize = 500;

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Row {
    pub(super) event: Event,
    pub(super) title: String,
    /// Its details are the further findings, and the parts that the conclusion does not cover.
    #[serde(flatten, serialize_with = "serialize_case")]
    pub(super) case: Case,
    /// `None` if no data was checked.
    lost_writes: Option<usize>,
    /// Since the installation.
    acknowledged_writes: Option<usize>,
    longest_without_write: Option<Measure>,
    until_ready: Option<Measure>,
    /// The longest time without a write through the entrance.
    pub(super) application_outage: Option<Measure>,
    /// How many of the lost writes went through the entrance.
    application_lost_writes: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hold: Option<Hold>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    causes: Vec<String>,
    /// The events that its installation had passed before a failure. That may have needed them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) earlier_events: Vec<Event>,
    /// The pods that any of its runs has hit, by their lasting names.
    #[serde(skip)]
    pub(super) hit_pods: BTreeSet<String>,
    /// The first doubt that any of its runs has raised about the whole check.
    #[serde(skip)]
    pub(super) doubt: Option<Untried>,
    /// The runs of its event that were decided. The other fields are those of the worst run.
    pub(super) runs: u32,
    failed_runs: u32,
    /// Whether the user has asked for several runs.
    #[serde(skip)]
    pub(super) shows_runs: bool,
    /// Their paths from the directory of the table.
    pub(super) report: Option<String>,
    pub(super) scenario: Option<String>,
    #[serde(skip)]
    pub(super) tried: Option<TriedEvent>,
    /// The scenario of its run.
    #[serde(skip)]
    pub(super) source: Option<Source>,
}

fn serialize_case<S: Serializer>(case: &Case, serializer: S) -> Result<S::Ok, S::Error> {
    let mut fields = serializer.serialize_struct("Case", 4)?;
    fields.serialize_field("conclusion", &case.status())?;
    fields.serialize_field("failures", case.kinds())?;
    fields.serialize_field("sentence", &case.message)?;
    fields.serialize_field("notes", &case.details)?;
    fields.end()
}

impl Row {
    /// A row without measures. `case` gets the name of the event.
    pub(super) fn new(event: Event, target: &Target, case: impl FnOnce(&str) -> Case) -> Self {
        let case = case(&event.to_string());
        Self {
            event,
            title: event.title(target),
            causes: Vec::new(),
            earlier_events: Vec::new(),
            hit_pods: BTreeSet::new(),
            doubt: None,
            runs: matches!(case.status(), Status::PASSED | Status::WRONG).into(),
            failed_runs: (case.status() == Status::WRONG).into(),
            shows_runs: false,
            case,
            lost_writes: None,
            acknowledged_writes: None,
            longest_without_write: None,
            until_ready: None,
            application_outage: None,
            application_lost_writes: None,
            hold: None,
            report: None,
            scenario: None,
            tried: None,
            source: None,
        }
    }

    pub(super) fn from_run(tried: TriedEvent, target: &Target, run: &Timeline) -> Result<Self, CliError> {
        let event = tried.event;
        let outcome = Outcome::from_kept(run)?;
        let judgement = &outcome.judgement;
        let step_errors: Vec<String> = outcome.step_errors().map(str::to_owned).collect();
        let mut row = Self::new(event, target, |name| {
            let reason = event.reason_for_miss(!step_errors.is_empty());
            let miss = reason.and_then(|reason| Case::from_miss(name, judgement, reason));
            miss.unwrap_or_else(|| Case::from_run(name, judgement, &event.scopes()))
        });
        row.report = Some(format!("{event}/{PAGE_FILE}"));
        row.scenario = Some(format!("{event}.yaml"));
        if row.status() == Status::NotTried {
            row.case.details = step_errors;
            return Ok(row);
        }
        row.title.extend(event.lasts().then(|| format!(", {}s", (measures::length_of_fault(run) + 500) / 1_000)));
        let mut details: Vec<String> = judgement.refuted().iter().map(|one| one.sentence.clone()).collect();
        let recovery = || judgement.findings().filter(|one| !one.is_met && one.text.ends_with(RECOVERS));
        details.extend(recovery().flat_map(|one| &one.details).map(|line| consistency::shorten(line, LINE_CHARS_MAX)));
        let (application_lost_writes, whose) = application::losses(judgement, run).unzip();
        let disconnected_ms: u64 = run.facts.disconnections.iter().map(|span| span.end - span.start).sum();
        let has_times = run.facts.disconnections.is_empty();
        details.extend((!has_times).then(|| {
            format!(
                "the connection to the API server was broken for {}, so the times are unknown",
                timeline::facts::seconds(disconnected_ms)
            )
        }));
        let outage = application::outage(run).filter(|_| has_times);
        let (hold, run_state) =
            (event == Event::LOSE_NODE).then(|| application::hold(run, &target.pods)).flatten().unzip();
        details.extend(whose.flatten());
        details.extend(outage.filter(|outage| !outage.has_ended).and_then(|_| application::last_error(run)));
        details.extend(run_state.into_iter().flatten());
        details.extend(verdict::notes::probe_kills(run));
        details.extend(step_errors.iter().map(|error| format!("a step has failed: {error}")));
        details.extend(outcome.last_lines_of_failed_steps().map(|line| consistency::shorten(line, LINE_CHARS_MAX)));
        if !step_errors.is_empty() || recovery().next().is_some() {
            let mut reasons = failed_hooks(run);
            reasons.retain(|reason| !details.iter().any(|known| known.contains(reason)));
            details.extend(reasons);
        }
        let gaps = judgement
            .not_covered()
            .filter(|part| ![Event::NO_FAULT, Event::SCALE].contains(&event) || part != NO_FAULT);
        details.extend(gaps.map(|part| format!("not covered: {part}")));
        details.extend(outcome.notes_of_run().iter().cloned());
        let writes = judgement.findings().find_map(|one| one.history.as_ref()?.verdict.writes);
        let first_ms = run.facts.steps.get(tried.first_step).map_or(run.facts.began_ms, |step| step.at_ms);
        let mut sentence = sentence(&outcome.title, judgement);
        sentence.extend(outage.map(|outage| format!("; the application's outage was {outage}")));
        let hit_pods = untried::hit_pods(run);
        Ok(Self {
            case: row.case.described(sentence, details),
            application_outage: outage,
            application_lost_writes,
            hold,
            lost_writes: writes.map(|counts| counts.lost),
            acknowledged_writes: writes.map(|counts| counts.acknowledged),
            longest_without_write: measures::longest_without_write(run).filter(|_| has_times),
            until_ready: measures::until_ready(run, &target.pods, first_ms).filter(|_| has_times),
            causes: judgement.causes.clone(),
            doubt: untried::of_run(run, &hit_pods),
            hit_pods,
            tried: Some(tried),
            source: Some(run.source.clone()),
            ..row
        })
    }

    pub(super) const fn status(&self) -> Status {
        self.case.status()
    }

    /// Makes the row undecided if only its recovery has failed, because the machine may be the cause.
    pub(super) fn excuse_for_overload(&mut self) {
        if self.status() == Status::WRONG && self.case.kinds().iter().eq([&FailureKind::NoRecovery]) {
            let reason = format!("the machine was overloaded, so this proves nothing: {}", self.case.message);
            let case = Case::undecided(&self.case.name, "").described(reason, std::mem::take(&mut self.case.details));
            self.case = case.lasting(self.case.took);
            (self.runs, self.failed_runs) = (0, 0);
        }
    }

    /// Adds another run of the same event. Returns whether that is the worst one. `cases` know the accepted failures.
    pub(super) fn merge(&mut self, other: Self, cases: &Cases) -> bool {
        let gravity = |row: &Self| match cases.apply_accepted(row.case.clone()).status() {
            Status::NotTried => (0, 0),
            Status::PASSED => (1, row.application_outage.map_or(0, |outage| outage.ms)),
            Status::Accepted => (2, 0),
            Status::WRONG => (4, 0),
            Status::Concluded(_) => (3, 0),
        };
        let counts = (self.runs + other.runs, self.failed_runs + other.failed_runs);
        let took = self.case.took + other.case.took;
        let is_worse = gravity(&other) > gravity(self);
        let milder = if is_worse { std::mem::replace(self, other) } else { other };
        (self.runs, self.failed_runs) = counts;
        self.case.took = took;
        self.hit_pods.extend(milder.hit_pods.iter().cloned());
        self.doubt = self.doubt.take().or(milder.doubt);
        let further: Vec<_> = milder.case.kinds().difference(self.case.kinds()).map(|kind| kind.words()).collect();
        let note = (!further.is_empty()).then(|| format!("another run has failed otherwise: {}", some_names(further)));
        self.case.details.extend(note.filter(|note| !self.case.details.contains(note)));
        is_worse
    }

    /// `None` if no run has failed.
    pub(super) fn rate(&self) -> Option<Rate> {
        Rate::new(self.failed_runs, self.runs)
    }

    /// The cells of the measures.
    pub(super) fn measures(&self) -> [String; 4] {
        let lost = self.lost_writes.zip(self.acknowledged_writes).map(|counts| match counts {
            (0, _) => "0".to_owned(),
            (lost, acknowledged) => format!("{lost} of {acknowledged}"),
        });
        let [inside, ready, outside] =
            [self.longest_without_write, self.until_ready, self.application_outage].map(|time| Some(time?.to_string()));
        [lost, inside, ready, outside].map(|cell| cell.unwrap_or_else(|| EMPTY.to_owned()))
    }

    /// The conclusion in a few words.
    pub(super) fn result(&self) -> String {
        let failures = some_names(self.case.kinds().iter().map(|kind| kind.words()));
        let runs = self.runs;
        let passed = if self.shows_runs && runs > 1 { format!("passed {runs} of {runs}") } else { "passed".to_owned() };
        let rate = self.rate().filter(|_| runs > 1).map(|rate| format!(" (failed {rate})")).unwrap_or_default();
        match self.status() {
            Status::PASSED if self.tried.is_none() => format!("passed: {}", self.case.message),
            Status::PASSED if self.lost_writes.is_none() => "recovers; no data was checked".to_owned(),
            Status::PASSED if self.case.details.is_empty() => passed,
            Status::PASSED => format!("{passed}, with a note"),
            Status::WRONG => format!("FAILED: {failures}{rate}"),
            Status::Accepted => format!("accepted: {failures}{rate}"),
            Status::NotTried => format!("not tried: {}", self.case.message),
            Status::Concluded(_) => "undecided".to_owned(),
        }
    }

    /// A line of the progress.
    pub(super) fn summary(&self) -> String {
        match self.finding() {
            Some(sentence) => format!("{}. {sentence}", self.result()),
            None => {
                self.result()
                    + &self
                        .application_outage
                        .map(|time| format!("; the application's outage was {time}"))
                        .unwrap_or_default()
            }
        }
    }

    /// The sentences below the table.
    pub(super) fn details(&self) -> Vec<String> {
        self.finding().map(str::to_owned).into_iter().chain(self.causes_and_notes()).collect()
    }

    pub(super) fn causes_and_notes(&self) -> impl Iterator<Item = String> {
        self.causes.iter().map(|cause| format!("cause: {cause}")).chain(self.case.details.iter().cloned())
    }

    fn finding(&self) -> Option<&str> {
        (!matches!(self.status(), Status::PASSED | Status::NotTried)).then_some(&self.case.message)
    }
}

fn sentence(title: &str, judgement: &Judgement) -> String {
    match judgement.conclusion() {
        Conclusion::Passed | Conclusion::Wrong => title.to_owned(),
        Conclusion::Undecided | Conclusion::NotStarted => {
            judgement.headline.trim_start_matches("Undecided: ").to_owned()
        }
    }
}
