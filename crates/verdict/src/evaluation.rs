//! Evaluates the expectations of a scenario against the timeline of a finished run.

mod cause;
mod coverage;
mod operators;
mod requirements;

use std::cell::OnceCell;
use std::collections::BTreeSet;

use consistency::{Conclusion, History, Level, Verdict};
use scenario::condition::Condition;
use scenario::expectation::{Claim, Expectation, Measure, Mode, Requirement};
use scenario::waiting::Waiting;
use scenario::{Scenario, WARM_UP_MS};
use serde::Serialize;
use timeline::facts::{StepDone, seconds};
use timeline::log::Checked;
use timeline::spans::Span;
use timeline::{Snapshot, Timeline};

pub use self::cause::Cause;
use super::end_state::EndState;
use super::evidence::{self, Evidence};
use super::judgement::FailureKind;
use super::recovery;

/// The result of one expectation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    pub place: String,
    pub text: String,
    pub is_met: bool,
    /// Whether the run proves nothing about the expectation. `is_met` is then false.
    pub is_undecided: bool,
    /// What happened.
    pub seen: String,
    /// The expectation and what happened, in one sentence.
    pub sentence: String,
    /// For a met expectation: the parts that the run did not test.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub not_covered: Vec<String>,
    /// Further lines about an unmet expectation, such as the end of a log.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<String>,
    /// The verdict on the client history, if the expectation is about a load with a consistency model.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub history: Option<Judged>,
    /// Whether the expectation is about the steady state before the first step.
    #[serde(skip)]
    pub is_premise: bool,
    /// Whether the expectation has failed in a way that no further step could have changed.
    #[serde(skip)]
    pub is_refuted: bool,
    /// Whether the expectation is about a period that the run does not have.
    #[serde(skip)]
    pub lacks_period: bool,
    /// Whether the expectation only demands that a step hits its pods.
    #[serde(skip)]
    pub is_about_hit: bool,
    /// The ways in which the run has failed, if it is wrong.
    #[serde(skip)]
    pub failures: Vec<FailureKind>,
    /// Why the expectation is not met.
    #[serde(skip)]
    pub cause: Option<Cause>,
    /// Why the finding is undecided. The text is prefixed with the load's name, or followed by the expectation's text.
    #[serde(skip)]
    pub undecided_reason: Option<String>,
}

impl Finding {
    pub const fn is_wrong(&self) -> bool {
        !self.is_met && !self.is_undecided
    }

    /// Marks the finding as met if the run lacks the period that it refers to. The search that generated the run counts these cases.
    pub(crate) fn excuse_missing_period(&mut self) {
        if self.lacks_period {
            self.is_met = true;
            self.is_undecided = false;
            self.seen = "it has no such period".to_owned();
            self.sentence = format!("{} ({})", self.text, self.seen);
            self.not_covered = vec![self.sentence.clone()];
        }
    }

    /// Makes the finding undecided in an aborted run, if the missing steps might have changed it.
    pub(crate) fn withdraw_unless_final(&mut self) {
        if self.is_refuted || self.is_undecided || self.is_premise {
            return;
        }
        self.withdraw("the run was aborted");
    }

    /// Makes the finding undecided.
    pub(crate) fn withdraw(&mut self, reason: &str) {
        self.is_met = false;
        self.is_undecided = true;
        self.is_refuted = false;
        self.seen = format!("undecided: {reason}");
        self.not_covered.clear();
        if let Some(Judged { load, verdict, .. }) = &mut self.history {
            verdict.withdraw(reason);
            self.sentence = format!("{load}: {}", self.seen);
            self.undecided_reason = Some(format!("{load}: {reason}"));
        } else {
            self.sentence = format!("{} (expected: {})", self.seen, self.text);
            self.undecided_reason = Some(format!("{reason} (expected: {})", self.text));
        }
    }

    /// Returns the detail lines that are printed below the finding's sentence.
    pub fn evidence(&self) -> Vec<String> {
        let of_history = self.history.iter().flat_map(|judged| judged.verdict.evidence.iter().cloned());
        of_history
            .chain(self.details.iter().cloned())
            .chain(self.not_covered.iter().map(|part| format!("not covered: {part}")))
            .collect()
    }

    /// Returns the parts of a met expectation that the run did not test.
    pub(crate) fn parts_not_covered(&self) -> Vec<String> {
        let of_history = self.history.iter().flat_map(|judged| &judged.verdict.not_covered);
        of_history.chain(&self.not_covered).filter(|_| self.is_met).cloned().collect()
    }

    pub fn mark(&self) -> char {
        match (self.is_met, self.is_undecided) {
            (true, _) => '✓',
            (false, true) => '?',
            (false, false) => '✗',
        }
    }
}

/// The verdict on the history of a load.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Judged {
    pub load: String,
    pub file: String,
    #[serde(flatten)]
    pub verdict: Verdict,
    #[serde(skip)]
    pub evidence: Evidence,
    /// Whether all writes from before the fault are lost.
    #[serde(skip)]
    pub is_total_loss: bool,
}

/// Decides all expectations.
pub(crate) fn evaluate(scenario: &Scenario, timeline: &Timeline, checked: &Checked) -> Vec<Finding> {
    let expectations = &scenario.expectations;
    let run = Evaluator {
        scenario,
        timeline,
        snapshots: snapshots_for(expectations, timeline),
        end_state: OnceCell::new(),
        checked,
    };
    let finding = |one: &Expectation| {
        let history = if let Claim::History(load, level) = &one.claim { run.judge(load, *level) } else { None };
        let (is_met, seen) = match &history {
            Some(Judged { verdict, .. }) => (verdict.conclusion == Conclusion::Right, verdict.sentence.clone()),
            None => run.decide(one),
        };
        let is_refuted = match &history {
            Some(judged) => judged.verdict.conclusion == Conclusion::Wrong,
            None => !is_met && run.is_miss_final(one),
        };
        let mut finding = Finding {
            lacks_period: false,
            is_about_hit: matches!(one.claim, Claim::Observed(Requirement::PodsHit(..) | Requirement::RequestHit(_))),
            failures: failures(&one.claim, history.as_ref()),
            place: one.place.clone(),
            text: one.text.clone(),
            sentence: sentence(one, is_met, &seen),
            is_met,
            is_undecided: history.as_ref().is_some_and(|judged| judged.verdict.conclusion == Conclusion::Undecided),
            seen,
            not_covered: Vec::new(),
            details: if matches!(one.claim, Claim::Recovers) { run.recovery().evidence } else { Vec::new() },
            cause: (!is_met).then(|| run.cause(one, history.as_ref())),
            undecided_reason: history
                .as_ref()
                .and_then(|judged| Some(format!("{}: {}", judged.load, judged.verdict.undecided_reason.as_ref()?))),
            history,
            is_premise: one.mode == Mode::SteadyBefore,
            is_refuted,
        };
        run.qualify(one, &mut finding);
        finding
    };
    expectations.iter().map(finding).collect()
}

/// Returns the kinds of failure that a refuted claim stands for.
fn failures(claim: &Claim, history: Option<&Judged>) -> Vec<FailureKind> {
    match (claim, history) {
        (_, Some(Judged { verdict, .. })) => {
            let lost = verdict.writes.is_some_and(|counts| counts.lost > 0).then_some(FailureKind::LostWrites);
            lost.into_iter().chain((!verdict.is_only_loss).then_some(FailureKind::WrongData)).collect()
        }
        (Claim::Recovers, None) => vec![FailureKind::NoRecovery],
        (Claim::Succeeded(_) | Claim::KubernetesAccepts | Claim::NoJobFails, None) => vec![FailureKind::Rejected],
        (Claim::Kept(_) | Claim::Checker { .. }, None) => vec![FailureKind::BrokenPromise],
        (_, None) => vec![FailureKind::Unexpected],
    }
}

/// Returns the snapshots in which a condition of the expectations may have changed.
fn snapshots_for(expectations: &[Expectation], timeline: &Timeline) -> Vec<(u64, Snapshot)> {
    let conditions: Vec<_> = expectations.iter().filter_map(|one| one.awaited_in(&[one.mode])).collect();
    if conditions.is_empty() {
        return Vec::new();
    }
    let first = timeline.objects_at(0);
    let objects = conditions.iter().filter_map(|asked| asked.awaited.condition.objects());
    let kinds: Vec<_> = objects.flat_map(|objects| objects.known_kinds(&first)).collect();
    let transitions = timeline.transitions(|change| !change.is_frequent() || kinds.contains(&change.kind));
    transitions.map(|one| (one.at_ms, one.after)).collect()
}

/// Returns the sentence of a finding. For an expectation that is not met, it begins with what happened.
fn sentence(expectation: &Expectation, is_met: bool, seen: &str) -> String {
    match (&expectation.claim, is_met) {
        (Claim::History(load, _), _) => format!("{load}: {seen}"),
        (
            Claim::Object(_)
            | Claim::OperatorRests
            | Claim::OperatorStaysUp
            | Claim::StaysUp
            | Claim::NoJobFails
            | Claim::KubernetesAccepts,
            true,
        ) => expectation.text.clone(),
        (Claim::Observed(_), true) if seen == "true" => expectation.text.clone(),
        (Claim::Recovers | Claim::StaysUp | Claim::NoJobFails | Claim::KubernetesAccepts, false) => seen.to_owned(),
        (_, true) => format!("{} ({seen})", expectation.text),
        (Claim::State(_), false) if ["true", "false", "still"].iter().any(|word| seen.starts_with(word)) => {
            format!("the condition was {seen} (expected: {})", expectation.text)
        }
        (_, false) => format!("{seen} (expected: {})", expectation.text),
    }
}

struct Evaluator<'a> {
    scenario: &'a Scenario,
    timeline: &'a Timeline,
    snapshots: Vec<(u64, Snapshot)>,
    end_state: OnceCell<EndState>,
    checked: &'a Checked,
}

/// A period in which a claim stays true or stays false. It lasts until the next phase.
struct Phase {
    since_ms: u64,
    is_true: bool,
    reason: String,
    /// Whether the reason is a whole sentence.
    is_sentence: bool,
    cause: Cause,
}

/// Returns the phases that overlap the windows, each with the start of the overlap.
fn phases_within<'a>(windows: &[Span], phases: &'a [Phase]) -> Vec<(u64, &'a Phase)> {
    let mut within = Vec::new();
    for window in windows {
        let first = phases.partition_point(|phase| phase.since_ms <= window.start).saturating_sub(1);
        let inside = phases[first..].iter().take_while(|phase| phase.since_ms < window.end);
        within.extend(inside.map(|phase| (phase.since_ms.max(window.start), phase)));
    }
    within
}

impl Evaluator<'_> {
    fn judge(&self, load: &str, level: Level) -> Option<Judged> {
        let recorded = self.timeline.facts.histories.iter().find(|history| history.load == load)?;
        let origin_ns = self.timeline.facts.began_ms.saturating_sub(recorded.began_ms) * 1_000_000;
        let evidence = Evidence::collect(recorded, self.scenario, self.timeline);
        let mut is_total_loss = false;
        let verdict = match History::of(recorded.model, &recorded.entries) {
            Ok(history) => {
                let history = history.with_removed_servers(&evidence::removed_servers(self.timeline));
                let mut verdict = evidence.conclude(consistency::judge_operations(&history, origin_ns, level));
                if let Some(counts) = verdict.writes.filter(|_| verdict.conclusion == Conclusion::Wrong)
                    && evidence::is_total_loss(recorded, &history, &verdict, &evidence)
                {
                    is_total_loss = true;
                    let counted = format!("{} of {} acknowledged writes", counts.lost, counts.acknowledged);
                    let total = format!("all data from before the fault is gone: {} acknowledged writes", counts.lost);
                    verdict.sentence = verdict.sentence.replacen(&counted, &total, 1);
                }
                verdict
            }
            Err(error) => Verdict::undecided(&format!("{}: {error}", recorded.file())),
        };
        Some(Judged { load: load.to_owned(), file: recorded.file(), verdict, evidence, is_total_loss })
    }

    fn recovery(&self) -> Verdict {
        match &self.timeline.facts.recovery {
            Some(seen) => recovery::judge(seen, self.scenario.patience_ms()),
            None => Verdict::undecided("the run has not watched its programs after the faults"),
        }
    }

    fn decide(&self, expectation: &Expectation) -> (bool, String) {
        let facts = &self.timeline.facts;
        let Some(origin_ms) = self.origin_ms(expectation) else {
            return (false, "its step was not executed".to_owned());
        };
        let (mode, windows) = (expectation.mode, self.windows(expectation, origin_ms));
        if windows.is_empty() {
            return (false, "the run has no such time".to_owned());
        }
        match &expectation.claim {
            Claim::State(asked) => {
                self.over_time(mode, &windows, origin_ms, &self.phases_of(&asked.awaited.condition, mode, origin_ms))
            }
            Claim::TwoAtOnce => self.over_time(mode, &windows, origin_ms, &self.phases_of_overlaps()),
            Claim::History(..) => (false, "undecided: the load did not begin".to_owned()),
            Claim::Succeeded(index) => {
                // A fault may be repeated.
                let rounds = facts.steps.iter().filter(|step| step.index == *index);
                match rounds.min_by_key(|step| step.error.is_none()) {
                    Some(StepDone { error: Some(error), .. }) => (false, error.clone()),
                    Some(step) => (true, format!("at {}", self.timeline.time(step.at_ms))),
                    None => (false, "the step was not executed".to_owned()),
                }
            }
            Claim::Measure { measure, comparison, bound } => match self.measure(measure, &windows) {
                Some((value, seen)) => (comparison.holds(value, *bound) != (mode == Mode::Never), seen),
                None => (false, "the load made no change in that time".to_owned()),
            },
            Claim::Kept(load) => {
                let (kept, done) = self.kept_of_done(load);
                (kept == done && kept != 0, format!("{kept} of {done}"))
            }
            Claim::Object(claim) => self.decide_object(claim),
            Claim::Recovers => {
                let verdict = self.recovery();
                (verdict.conclusion == Conclusion::Right, verdict.sentence)
            }
            Claim::OperatorRests => self.decide_rest(),
            Claim::OperatorStaysUp => self.decide_stays_up(),
            Claim::StaysUp => {
                super::notes::first_own_end(self.timeline).map_or((true, "true".to_owned()), |end| (false, end))
            }
            Claim::Observed(requirement) => {
                self.observe(requirement).map_or_else(|lack| (false, lack), |seen| (true, seen))
            }
            Claim::NoJobFails => {
                super::notes::failed_job(self.timeline).map_or((true, "true".to_owned()), |job| (false, job))
            }
            Claim::KubernetesAccepts => self.decide_kubernetes_accepts(),
            Claim::Checker { is_excused: true, .. } => (true, "excused".to_owned()),
            Claim::Checker { name, .. } => {
                match self.checked.as_ref().err().filter(|violation| violation.checker == name) {
                    Some(violation) => (false, violation.message.clone()),
                    None => (true, "no violation".to_owned()),
                }
            }
        }
    }

    /// Returns whether an unmet expectation would also be unmet if the run had continued.
    fn is_miss_final(&self, expectation: &Expectation) -> bool {
        let Some(origin_ms) = self.origin_ms(expectation) else { return false };
        let mode = expectation.mode;
        let mut windows = self.windows(expectation, origin_ms);
        let mut is_over = false;
        // A fixed period assumes that the steps planned for it were executed.
        if matches!(mode, Mode::By(_) | Mode::During(..) | Mode::FromFirstFault(_)) {
            let until_ms = self.as_planned_until_ms();
            is_over = windows.iter().all(|window| window.end <= until_ms);
            windows.retain(|window| window.start < until_ms);
            for window in &mut windows {
                window.end = window.end.min(until_ms);
            }
        }
        if windows.is_empty() || mode == Mode::SteadyAfter {
            return false;
        }
        let has_counterexample = |phases: &[Phase]| {
            !matches!(mode, Mode::By(_) | Mode::Ever | Mode::End)
                && !self.over_time(mode, &windows, origin_ms, phases).0
        };
        match &expectation.claim {
            Claim::State(asked) => {
                is_over || has_counterexample(&self.phases_of(&asked.awaited.condition, mode, origin_ms))
            }
            Claim::TwoAtOnce => is_over || has_counterexample(&self.phases_of_overlaps()),
            Claim::Measure { measure: Measure::Quantile { permille, .. }, .. } if *permille < 1_000 => is_over,
            // The other measures never decrease, and a comparison can change its result only at its bound.
            Claim::Measure { measure, comparison, bound } => {
                let value = self.measure(measure, &windows).map_or(0, |(value, _)| value);
                let would_meet = |later: u64| comparison.holds(later, *bound) != (mode == Mode::Never);
                is_over || ![value, value.max(*bound), u64::MAX].into_iter().any(would_meet)
            }
            Claim::Kept(load) => {
                let (kept, done) = self.kept_of_done(load);
                kept < done
            }
            Claim::Succeeded(index) => self.timeline.facts.steps.iter().any(|step| step.index == *index),
            Claim::History(..) | Claim::Object(_) | Claim::Recovers | Claim::OperatorRests | Claim::Observed(_) => {
                false
            }
            Claim::Checker { .. }
            | Claim::OperatorStaysUp
            | Claim::StaysUp
            | Claim::NoJobFails
            | Claim::KubernetesAccepts => true,
        }
    }

    /// Returns the time until which the run followed its plan: the end of the last step if that step failed, and otherwise the end
    /// of the run.
    fn as_planned_until_ms(&self) -> u64 {
        let facts = &self.timeline.facts;
        let failed = facts.steps.last().filter(|step| step.error.is_some());
        failed.map_or(facts.ended_ms, |step| facts.ended_ms.min(step.at_ms + step.took_ms))
    }

    /// Returns the moment from which the times of an expectation count; `None` if its step was not carried out.
    fn origin_ms(&self, expectation: &Expectation) -> Option<u64> {
        let facts = &self.timeline.facts;
        match expectation.after {
            Some(index) => facts.steps.iter().find(|step| step.index == index).map(|step| step.at_ms),
            None => Some(facts.began_ms),
        }
    }

    /// Returns how many of a load's acknowledged changes are in the log, and how many were acknowledged.
    fn kept_of_done(&self, load: &str) -> (usize, usize) {
        let logged = self.timeline.log().committed_requests();
        let done: Vec<_> =
            self.timeline.facts.changes.iter().filter(|change| change.load == load && change.is_done).collect();
        (done.iter().filter(|change| logged.contains(&change.request)).count(), done.len())
    }

    /// Returns the periods that an expectation refers to, clipped to the end of the run.
    fn windows(&self, expectation: &Expectation, origin_ms: u64) -> Vec<Span> {
        let end_ms = self.end_ms(expectation) + 1;
        let planned = self.planned_windows(expectation.mode, origin_ms, end_ms).into_iter();
        planned.map(|window| window.start..window.end.min(end_ms)).filter(|window| !window.is_empty()).collect()
    }

    /// Returns the last moment at which the subject of an expectation was observed. The loads end before the final reads.
    fn end_ms(&self, expectation: &Expectation) -> u64 {
        let facts = &self.timeline.facts;
        match (&expectation.claim, facts.loads_ended_ms) {
            (Claim::Measure { measure: Measure::Quantile { .. } | Measure::Count { .. }, .. }, Some(at_ms)) => at_ms,
            _ => facts.ended_ms,
        }
    }

    /// Returns the periods of a mode in a run that lasts until `end_ms`. The periods may extend past `end_ms`.
    fn planned_windows(&self, mode: Mode, origin_ms: u64, end_ms: u64) -> Vec<Span> {
        let facts = &self.timeline.facts;
        let faults = facts.faults.iter().map(|fault| fault.since_ms.max(origin_ms)..fault.until_ms.unwrap_or(end_ms));
        let after = |ms: u64| origin_ms.saturating_add(ms);
        let window = match mode {
            Mode::SteadyBefore => facts.began_ms.saturating_sub(WARM_UP_MS)..facts.began_ms,
            Mode::SteadyAfter => end_ms.saturating_sub(WARM_UP_MS)..end_ms,
            Mode::By(ms) => origin_ms..after(ms).saturating_add(1),
            Mode::Ever | Mode::Never | Mode::Always | Mode::End => origin_ms..end_ms,
            Mode::During(from_ms, to_ms) => after(from_ms)..after(to_ms),
            Mode::FromFirstFault(ms) => {
                let first =
                    facts.faults.iter().map(|fault| fault.since_ms).filter(|since_ms| origin_ms <= *since_ms).min();
                first.map_or(0..0, |since_ms| since_ms..since_ms.saturating_add(ms))
            }
            Mode::DuringFaults => return faults.collect(),
        };
        vec![window]
    }

    fn phases_of(&self, condition: &Condition, mode: Mode, origin_ms: u64) -> Vec<Phase> {
        let at_origin =
            self.snapshots.iter().rev().find(|(since_ms, _)| *since_ms < origin_ms).map(|(_, snapshot)| snapshot);
        // A deletion is awaited for the objects that existed at the start, if any did. New objects may take their names.
        let at_origin =
            at_origin.filter(|snapshot| matches!(condition, Condition::Gone(_)) && condition.has_object_in(snapshot));
        // These modes ask whether a deletion happens, so snapshots from before the first object existed do not count.
        let is_about_deletion =
            matches!((condition, mode), (Condition::Gone(_), Mode::By(_) | Mode::Ever | Mode::Never));
        let is_early = |(_, snapshot): &(u64, Snapshot)| is_about_deletion && !condition.has_object_in(snapshot);
        let first_counted = self.snapshots.iter().position(|one| !is_early(one)).unwrap_or(0);
        let phase = |(index, (since_ms, snapshot)): (usize, &(u64, Snapshot))| {
            let obstacle = match Waiting::begin(condition, at_origin.unwrap_or(snapshot)) {
                _ if index < first_counted => Some(("no such object has existed yet".to_owned(), Cause::NoObject)),
                Ok(waiting) => {
                    let mut waiting = waiting.taking_stale(mode.is_throughout());
                    (!waiting.is_over(snapshot))
                        .then(|| waiting.obstacle(snapshot))
                        .map(|found| (found.sentence, Cause::State(found.reason)))
                }
                Err(missing) => Some((missing.to_string(), Cause::NoObject)),
            };
            let is_true = obstacle.is_none();
            let (reason, cause) = obstacle.unwrap_or((String::new(), Cause::Claim));
            Phase { since_ms: *since_ms, is_true, reason, is_sentence: false, cause }
        };
        self.snapshots.iter().enumerate().map(phase).collect()
    }

    fn phases_of_overlaps(&self) -> Vec<Phase> {
        let overlaps = self.timeline.overlaps();
        let edges = overlaps.iter().flat_map(|overlap| [overlap.span.start, overlap.span.end]);
        let edges: BTreeSet<u64> = edges.filter(|at_ms| *at_ms < self.timeline.facts.ended_ms).chain([0]).collect();
        let phase = |since_ms| {
            let found = overlaps.iter().find(|overlap| overlap.span.contains(&since_ms));
            let reason = found.map_or("no pod ran twice".to_owned(), |overlap| {
                let (nodes, lasted) = (overlap.nodes.join(" and "), seconds(overlap.span.end - overlap.span.start));
                let pods = match &overlap.rival {
                    Some(rival) => {
                        format!("{} and {}, two writers of volume {},", rival.pod, overlap.pod, rival.volume)
                    }
                    None => format!("two copies of {}", overlap.pod),
                };
                format!("{pods} ran for {lasted} from {}, on {nodes}", self.timeline.time(overlap.span.start))
            });
            Phase { since_ms, is_true: found.is_some(), reason, is_sentence: true, cause: Cause::Claim }
        };
        edges.into_iter().map(phase).collect()
    }

    fn over_time(&self, mode: Mode, windows: &[Span], origin_ms: u64, phases: &[Phase]) -> (bool, String) {
        let within = phases_within(windows, phases);
        let said = |words: &str, when: String, phase: &Phase| match (phase.is_sentence, phase.is_true) {
            (true, true) => phase.reason.clone(),
            (true, false) => format!("{}{when}", phase.reason),
            (false, _) if phase.reason.is_empty() => format!("{words}{when}"),
            (false, _) => format!("{words}{when}: {}", phase.reason),
        };
        let at = |at_ms: u64| format!(" at {}", self.timeline.time(at_ms));
        let first = |is_true: bool| within.iter().find(|(_, phase)| phase.is_true == is_true);
        let Some((_, last)) = within.last() else { return (false, "nothing is known of that time".to_owned()) };
        match mode {
            Mode::SteadyBefore | Mode::SteadyAfter | Mode::End => {
                (last.is_true, said(&last.is_true.to_string(), String::new(), last))
            }
            Mode::By(_) | Mode::Ever => match first(true) {
                Some((at_ms, phase)) => (true, said("true", format!(" after {}", seconds(at_ms - origin_ms)), phase)),
                None => {
                    let end_ms = windows.last().map_or(origin_ms, |window| window.end - 1);
                    let run = if self.timeline.facts.ended_ms <= end_ms { ", when the run ended" } else { "" };
                    (false, said("still false", at(end_ms) + run, last))
                }
            },
            Mode::Never => match first(true) {
                Some((at_ms, phase)) => (false, said("true", at(*at_ms), phase)),
                None => (true, "it never happened".to_owned()),
            },
            Mode::Always | Mode::During(..) | Mode::FromFirstFault(_) | Mode::DuringFaults => match first(false) {
                Some((at_ms, phase)) => (false, said("false", at(*at_ms), phase)),
                None => (true, "true all the time".to_owned()),
            },
        }
    }

    /// Returns the value of a measure, as a number and as text. A change belongs to the window in which it began.
    fn measure(&self, measure: &Measure, windows: &[Span]) -> Option<(u64, String)> {
        let facts = &self.timeline.facts;
        let is_within = |at_ms: u64| windows.iter().any(|window| window.contains(&at_ms));
        let changes = |load: &str| self.changes_within(load, windows);
        let (name, count) = match measure {
            Measure::Quantile { load, permille } => {
                let mut changes = changes(load);
                changes.sort_by_key(|change| change.took_ms);
                let change = changes.get((changes.len() * permille).div_ceil(1_000).checked_sub(1)?)?;
                return Some((
                    change.took_ms,
                    format!("{} ms, at {}", change.took_ms, self.timeline.time(change.at_ms)),
                ));
            }
            Measure::TwoAtOnce => {
                let moments = |span: Span| {
                    windows
                        .iter()
                        .map(|window| span.end.min(window.end).saturating_sub(span.start.max(window.start)))
                        .max()
                };
                let total_ms = self.timeline.overlaps().into_iter().filter_map(|overlap| moments(overlap.span)).sum();
                return Some((total_ms, format!("two at once for {}", seconds(total_ms))));
            }
            Measure::Count { load, is_done } => {
                let changes = changes(load);
                let count = changes.iter().filter(|change| change.is_done == *is_done).count();
                return Some((count as u64, format!("{count} of {}", changes.len())));
            }
            Measure::Elections => ("elections", facts.leads.iter().filter(|lead| is_within(lead.at_ms)).count()),
            Measure::Holds => (
                "holds",
                self.timeline.log().scheduler_facts().holds.iter().filter(|hold| is_within(hold.span.start)).count(),
            ),
            Measure::Starts => ("starts", facts.processes.iter().filter(|process| is_within(process.since_ms)).count()),
        };
        Some((count as u64, format!("{name}: {count}")))
    }
}

#[cfg(test)]
mod tests {
    use faults::{Fault, FaultKind, ProcessName};
    use timeline::facts::{Change, Facts, Lead, Process};
    use timeline::log::Checks;

    use super::*;

    /// Returns a run from 1 s to 11 s. Its step and its fault begin at +2s; two copies run from +4s to +6s.
    fn timeline() -> Timeline {
        let process = |uid, node: &str, since_ms, until_ms| Process {
            pod: "default/web-0".into(),
            uid,
            node: node.into(),
            container: "main".into(),
            attempt: None,
            since_ms,
            until_ms,
        };
        let change = |(at_ms, took_ms, is_done)| Change {
            load: "w".into(),
            client: 0,
            at_ms,
            took_ms,
            is_done,
            request: "r".into(),
        };
        let kind = FaultKind::Pause { target: ProcessName::Node(1) };
        let facts = Facts {
            began_ms: 1_000,
            ended_ms: 11_000,
            faults: vec![Fault { id: 1, kind, since_ms: 3_000, until_ms: Some(6_000), by: String::new() }],
            leads: [500, 4_000].map(|at_ms| Lead { at_ms, server: 1, term: at_ms }).into(),
            processes: vec![process(1, "n1", 0, Some(7_000)), process(2, "n2", 5_000, None)],
            changes: [(500, 900, true), (2_000, 10, true), (4_000, 300, false), (8_000, 20, true)].map(change).into(),
            steps: vec![StepDone { at_ms: 3_000, ..StepDone::default() }],
            ..Facts::default()
        };
        Timeline { facts, ..Timeline::default() }
    }

    fn finding(expectation: &str, timeline: &Timeline) -> Finding {
        let text = format!(
            "load: [{{name: w}}]\nsteps: [{{name: cut, do: fault clear}}, {{name: late, do: fault clear}}]\nexpect: [{{{expectation}}}]"
        );
        let checks = Checks { idle: vec!["holds"], ..Checks::default() };
        evaluate(&Scenario::from_text(&text).unwrap(), timeline, &Ok(checks)).remove(0)
    }

    #[test]
    fn each_kind_of_expectation_can_be_met_and_missed() {
        for (expectation, is_met, seen) in [
            ("never: two-at-once", false, "two copies of web-0 ran for 2.0s from +4.0s, on n1 and n2"),
            ("always: two-at-once, is: never", false, "two copies of web-0"),
            ("by: 3s, that: two-at-once", false, "no pod ran twice at +3.0s"),
            ("after: cut, by: 3s, that: two-at-once", true, "from +4.0s"),
            ("during: 4s..6s, that: two-at-once", true, "true all the time"),
            ("during: 4s..7s, that: two-at-once", false, "no pod ran twice at +6.0s"),
            ("during: 20s..30s, that: two-at-once", false, "no such time"),
            ("end: two-at-once", false, "no pod ran twice"),
            ("end: two-at-once <= 2s", true, "two at once for 2.0s"),
            ("during: faults, that: two-at-once = 1s", true, "1.0s"),
            ("always: w max < 300ms", false, "300 ms, at +3.0s"),
            ("always: w p50 < 21ms", true, "20 ms"),
            ("during: 500ms, that: w p99 < 1s", false, "no change in that time"),
            ("during: faults, that: w failed = 1", true, "1 of 1"),
            ("never: w done > 2", true, "2 of 3"),
            ("end: elections = 1", true, "elections: 1"),
            ("by: 3s, that: starts >= 1", false, "starts: 0"),
            ("always: w, is: acknowledged-kept", false, "0 of 3"),
            ("ever: wait --for=condition=Ready pod/web-0", false, "when the run ended: pod \"web-0\" not found"),
            ("after: late, never: two-at-once", false, "its step was not executed"),
            ("succeeds: cut", true, "at +2.0s"),
            ("succeeds: late", false, "the step was not executed"),
            ("always: holds, is: kept", true, "no violation"),
        ] {
            let found = finding(expectation, &timeline());
            assert!(found.is_met == is_met && found.seen.contains(seen), "{expectation}: {found:?}");
        }
    }

    #[test]
    fn empty_or_partial_observation_is_reported() {
        let change: fn(&mut Facts) = |_| {};
        for (expectation, change, mark, words) in [
            ("never: wait --for=condition=Held pod/web-7", change, '?', "no such object existed"),
            ("never: wait --for=condition=Held pods -l app=typo", change, '?', "no such object existed"),
            ("never: wait --for=condition=Ready stors/a", change, '?', "has no kind \"stors\""),
            ("end: wait --for=delete pod/web-7", change, '?', "no such object existed"),
            ("during: 500ms, that: w failed = 0", change, '?', "no change in that time"),
            ("during: 4s..6s, that: w done = 0", change, '?', "no change in that time"),
            ("during: 3100ms..3200ms, that: w done = 0", change, '✓', ""),
            ("during: faults, that: w max < 1s", change, '?', "none of its 1 changes"),
            ("always: w max < 1s", change, '✓', "1 of 3 changes have failed"),
            ("during: 7s..30s, that: w failed = 0", change, '✓', "the time after +10.0s"),
            ("during: 20s..30s, that: two-at-once", change, '?', "no such time"),
            ("after: late, never: two-at-once", change, '?', "not executed"),
            (
                "after: cut, end: holds = 0",
                |facts| facts.steps[0].error = Some("no".into()),
                '✓',
                "its step has failed",
            ),
            ("never: two-at-once", |facts| facts.processes.clear(), '✓', "no pod ran"),
            ("end: holds = 0", |facts| facts.lacks_first_batches = true, '?', "had dropped"),
            ("always: w, is: acknowledged-kept", |facts| facts.lacks_first_batches = true, '?', "had dropped"),
            ("always: w, is: acknowledged-kept", |facts| facts.changes.clear(), '?', "no change was acknowledged"),
            ("always: holds", change, '✓', "nothing to judge"),
        ] {
            let mut timeline = timeline();
            change(&mut timeline.facts);
            let found = finding(expectation, &timeline);
            let text = [vec![found.seen.clone()], found.evidence()].concat().join("\n");
            assert!(found.mark() == mark && text.contains(words), "{expectation}: {found:?}");
        }
    }

    #[test]
    fn aborted_run_fails_only_refuted_expectations() {
        let mut timeline = timeline();
        // The step fails at +5s.
        timeline.facts.steps[0].took_ms = 3_000;
        timeline.facts.steps[0].error = Some("refused".into());
        for (expectation, mark) in [
            ("end: holds = 0", '?'),
            ("end: holds = 1", '?'),
            ("end: elections = 0", '✗'),
            ("never: elections = 1", '?'),
            ("never: elections > 0", '✗'),
            ("end: two-at-once", '?'),
            ("never: two-at-once", '✗'),
            ("ever: wait --for=condition=Ready pod/web-0", '?'),
            ("by: 3s, that: two-at-once", '✗'),
            ("by: 3s, that: holds = 1", '✗'),
            ("by: 8s, that: holds = 1", '?'),
            ("during: 3s..7s, that: two-at-once", '✗'),
            ("during: 4s..7s, that: two-at-once", '?'),
            ("during: 20s..30s, that: two-at-once", '?'),
            ("always: w max < 300ms", '✗'),
            ("always: w p50 < 15ms", '?'),
            ("always: w, is: acknowledged-kept", '✗'),
            ("after: late, never: two-at-once", '?'),
            ("succeeds: cut", '✗'),
            ("succeeds: late", '?'),
        ] {
            let mut found = finding(expectation, &timeline);
            found.withdraw_unless_final();
            assert_eq!(found.mark(), mark, "{expectation}: {found:?}");
        }
    }
}
