//! The report of a run: its outcome as data, which is written as JSON and as one page of HTML.

mod changes;
mod html;
mod images;
mod lanes;
pub(crate) mod others;
mod secrets;
mod story;
mod time_line;

use std::path::Path;

use cli::error::CliError;
use cli::output::print;
use cli::past::kept::{self, Run};
use cli::past::spans::short;
use cli::past::summary::{self, Compared};
use cli::past::trace::{ContainerLog, StepDone, Trace};
use local_cluster::shell_word;
use serde::Serialize;
use sim::checker::Violation;

use self::changes::Change;
use self::lanes::Lane;
use self::others::Comparison;
use self::secrets::Secrets;
use crate::scenario::Scenario;
use crate::scenario::evaluation::{Finding, evaluate};

pub(crate) const PAGE_FILE: &str = "report.html";
pub(crate) const RESULT_FILE: &str = "result.json";

/// The result of the checkers: a sentence, or the promise that was broken.
pub(crate) type Checked = Result<String, Violation>;

/// Everything that a report shows. Times are milliseconds since the first step was due.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Outcome {
    name: String,
    about: String,
    verdict: Verdict,
    /// Why the steps ended early.
    failure: Option<String>,
    #[serde(skip)]
    is_broken_off: bool,
    expectations: Vec<Finding>,
    checkers: Finding,
    /// The time that the report covers.
    since_ms: i64,
    until_ms: i64,
    story: Vec<story::Line>,
    lanes: Vec<Lane>,
    changes: Vec<Change>,
    logs: Vec<Log>,
    steps: Vec<Step>,
    images: Vec<images::ImageUse>,
    holds: Vec<Hold>,
    others: Vec<Comparison>,
    state: Vec<Compared>,
    /// The command that runs it again.
    again: String,
    simulated: bool,
    seed: u64,
    version: &'static str,
    machine: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
enum Verdict {
    Passed,
    Failed,
    /// The cluster was not steady before the first step.
    None,
}

/// The log of a container, in a file beside the report.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Log {
    pod: String,
    container: String,
    node: String,
    since_ms: i64,
    file: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Step {
    line: u64,
    command: String,
    planned: String,
    at_ms: i64,
    took_ms: u64,
    resolved: Vec<String>,
    error: Option<String>,
    output: String,
    /// Whether the command line is that of another program.
    #[serde(skip)]
    is_tool: bool,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Hold {
    pod: String,
    node: String,
    since_ms: i64,
    until_ms: i64,
    /// `None`: it was still held at the end.
    exit: Option<&'static str>,
}

/// A true time as the report has it.
fn relative(trace: &Trace, at_ms: u64) -> i64 {
    at_ms.wrapping_sub(trace.facts.began_ms).cast_signed()
}

impl Outcome {
    /// `cluster` is the flag that names the cluster of the run, if it needs one.
    pub(crate) fn of(run: &Run, scenario: &Scenario, checked: &Checked, cluster: &str) -> Self {
        let trace = run.trace();
        let secrets = Secrets::of(&trace, scenario);
        let findings = evaluate(&scenario.expectations, &trace, checked.as_ref().err());
        let mut expectations: Vec<Finding> = findings.into_iter().map(|finding| secrets.hide_in(finding)).collect();
        // The simulator stops at the first violation.
        let is_broken_off = run.failure.is_some() || (run.is_simulated && checked.is_err());
        if is_broken_off {
            expectations.iter_mut().for_each(Finding::withdraw_unless_final);
        }
        let checkers = secrets.hide_in(finding_of_checkers(checked));
        let verdict = if expectations.iter().any(|one| one.is_premise && !one.is_met) && checkers.is_met {
            Verdict::None
        } else if run.failure.is_none() && checkers.is_met && expectations.iter().all(|one| one.is_met) {
            Verdict::Passed
        } else {
            Verdict::Failed
        };
        let (facts, steps) = (&trace.facts, steps(&trace, scenario, &secrets));
        let time = |at_ms| relative(&trace, at_ms);
        let log = |(index, log): (usize, &ContainerLog)| Log {
            pod: short(&log.pod).to_owned(),
            container: log.container.clone(),
            node: log.node.clone(),
            since_ms: time(log.since_ms),
            file: log.file(index),
        };
        let hold = |hold: cli::past::spans::Hold| Hold {
            pod: hold.pod,
            node: hold.node,
            since_ms: time(hold.span.start),
            until_ms: time(hold.span.end),
            exit: hold.exit,
        };
        let verb = if run.is_simulated { "experiment simulate" } else { "experiment run" };
        let (file, with) = (shell_word(&run.source.path), secrets.hide(&run.source.flags()));
        let until_ms = time(facts.ended_ms).max(1);
        // A little of the time before the first step shows how things were.
        let since_ms = facts.changes.first().map_or(0, |change| time(change.at_ms)).min(-until_ms / 25);
        Self {
            name: run.source.name(),
            about: secrets.hide(&scenario.about),
            verdict,
            failure: run.failure.as_deref().map(|failure| secrets.hide(failure)),
            is_broken_off,
            changes: changes::of(&trace, &expectations),
            expectations,
            checkers,
            since_ms,
            until_ms,
            story: story::tell(&trace, &steps),
            lanes: lanes::of(&trace, since_ms),
            logs: facts.container_logs.iter().enumerate().map(log).collect(),
            steps,
            images: if run.is_simulated { Vec::new() } else { images::of(&trace) },
            holds: trace.holds().into_iter().map(hold).collect(),
            others: others::compare(&trace, &others::built_in()),
            state: summary::compare(&trace.state_at(facts.began_ms.saturating_sub(1)), &trace.state_at(facts.ended_ms)),
            again: format!("holdfast {verb} {file}{with} --seed {}{cluster}", run.seed),
            simulated: run.is_simulated,
            seed: run.seed,
            version: env!("CARGO_PKG_VERSION"),
            machine: machine(),
        }
    }

    /// Whether people get to see a finding. A run that broke off shows no success.
    const fn shows(&self, finding: &Finding) -> bool {
        !(self.is_broken_off && finding.is_met)
    }

    /// Prints that the checkers found no violation. A violation is the [error](Self::error) of the run.
    pub(crate) fn print_checkers(&self, checked: &Checked) {
        if let Ok(sentence) = checked
            && !self.is_broken_off
        {
            print::sentence(sentence);
        }
    }

    /// Prints one line for each expectation.
    pub(crate) fn print_findings(&self) {
        images::warning(&self.images).into_iter().for_each(|warning| print::note(format!("warning: {warning}")));
        for finding @ Finding { sentence, history, .. } in self.expectations.iter().filter(|one| self.shows(one)) {
            print::sentence(&format!("{} {sentence}", finding.mark()));
            let details =
                history.iter().flat_map(|judged| judged.verdict.evidence.iter().chain(judged.verdict.clients.first()));
            details.for_each(|detail| print::sentence(&format!("    {detail}")));
        }
    }

    /// The error of a run that has not passed.
    pub(crate) fn error(&self) -> Option<CliError> {
        let missed = self.expectations.iter().filter(|one| !one.is_met);
        let missed: Vec<String> = missed.map(|one| format!("{} ({})", one.text, one.place)).collect();
        Some(CliError::refused(match (self.verdict, &self.failure) {
            (Verdict::Passed, _) => return None,
            _ if !self.checkers.is_met => self.checkers.seen.clone(),
            (_, Some(failure)) => failure.clone(),
            (Verdict::None, _) => {
                "there is no verdict, because the cluster was not steady before the first step".to_owned()
            }
            (Verdict::Failed, _) => format!(
                "{} of {} expectations are not met: {}",
                missed.len(),
                self.expectations.len(),
                print::some_names(missed)
            ),
        }))
    }
}

fn finding_of_checkers(checked: &Checked) -> Finding {
    let text = "Holdfast keeps its promises";
    let seen = checked.as_ref().map_or_else(ToString::to_string, Clone::clone);
    Finding {
        place: String::new(),
        text: text.to_owned(),
        is_met: checked.is_ok(),
        is_undecided: false,
        sentence: format!("{} ({seen})", if checked.is_ok() { text } else { "Holdfast has broken a promise" }),
        seen,
        history: None,
        is_premise: false,
        is_refuted: checked.is_err(),
    }
}

fn machine() -> String {
    let (system, processors) = (rustix::system::uname(), std::thread::available_parallelism().map_or(1, usize::from));
    format!(
        "Linux {} on {}, {processors} processors",
        system.release().to_string_lossy(),
        system.machine().to_string_lossy()
    )
}

fn steps(trace: &Trace, scenario: &Scenario, secrets: &Secrets) -> Vec<Step> {
    let step = |(planned, done): (&Vec<crate::scenario::Step>, &StepDone)| {
        let step = planned.get(done.index)?;
        let time = cli::past::trace::seconds;
        let mut planned: Vec<String> = step.at_ms.map(|at_ms| format!("at +{}", time(at_ms))).into_iter().collect();
        planned.extend((step.after_ms != 0).then(|| format!("{} after the step before", time(step.after_ms))));
        planned.extend(step.when.iter().map(|asked| format!("when: {}", secrets.hide(&asked.text))));
        Some(Step {
            line: step.place.line,
            command: secrets.command(step),
            planned: if planned.is_empty() { "next".to_owned() } else { planned.join(", ") },
            at_ms: relative(trace, done.at_ms),
            took_ms: done.took_ms,
            resolved: done.resolved.clone(),
            error: done.error.as_deref().map(|error| secrets.hide(error)),
            output: secrets.hide(&done.output),
            is_tool: step.command.is_tool(),
        })
    };
    let setup = trace.facts.setup.iter().map(|done| (&scenario.setup, done));
    let mut steps: Vec<Step> =
        setup.chain(trace.facts.steps.iter().map(|done| (&scenario.steps, done))).filter_map(step).collect();
    steps.sort_by_key(|step| step.at_ms);
    steps
}

/// Keeps a run with its report, and says where. The verdict does not depend on that, so a failure is a warning.
pub(crate) fn keep(run: &Run, outcome: &Outcome, below: Option<&Path>, logs: Option<&Path>) {
    let write = || -> std::io::Result<_> {
        let dir = kept::create_dir(below, &outcome.name)?;
        std::fs::write(dir.join(PAGE_FILE), html::page(outcome))?;
        std::fs::write(dir.join(RESULT_FILE), serde_json::to_vec(outcome)?)?;
        run.write(&dir, logs).map(|()| dir)
    };
    match write() {
        Ok(dir) => print::command(format!("report: {}", dir.join(PAGE_FILE).display())),
        Err(error) => print::note(format!(
            "warning: the run and its report could not be kept: {error}; --out names another directory"
        )),
    }
}
