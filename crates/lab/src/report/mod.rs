//! The report of a run: its outcome as data, which is written as JSON and as one page of HTML.

mod changes;
pub(crate) mod config_maps;
mod cycle;
mod disks;
mod endings;
mod failing;
mod faults;
pub(crate) mod html;
mod images;
pub(crate) mod junit;
mod lanes;
pub(crate) mod others;
pub(crate) mod output;
mod proof;
pub(crate) mod requests;
pub(crate) mod secrets;
mod story;
mod subject;
mod summary;
mod time_line;
mod title;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use clap::Args;
use console::error::CliError;
use console::print;
use local_cluster::shell_word;
use serde::Serialize;
use trace::facts::{ContainerLog, StepDone, Trace};
use trace::kept::{self, Run, SecretValue};
use trace::spans::short;
use trace::summary::{Compared, compare};

use self::changes::Change;
use self::config_maps::{ConfigMap, ShowConfig};
use self::lanes::Lane;
use self::others::Comparison;
use self::output::Document;
use self::secrets::{RunSecrets, Secrets};
pub(crate) use self::summary::{Conclusion, restarts, why_unready};
use self::summary::{Summary, Verdict};
use crate::scenario::Scenario;
use crate::verdict::checks::Checked;
use crate::verdict::evaluation::{Cause, Finding, evaluate};
use crate::verdict::evidence::Evidence;

pub(crate) const PAGE_FILE: &str = "report.html";
pub(crate) const RESULT_FILE: &str = "result.json";
/// The text of the expectation that every run has.
pub(crate) const PROMISES: &str = "Holdfast keeps its promises";

#[derive(Debug, Default, Args)]
pub(crate) struct Out {
    /// Directory in which to keep runs and their reports [default: holdfast-runs].
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
}

/// Everything that a report shows. Times are milliseconds since the first step was due.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Outcome {
    name: String,
    /// The program, its result and the faults, in a few words; or else the name.
    pub(crate) title: String,
    about: String,
    verdict: Verdict,
    pub(crate) conclusion: Conclusion,
    /// The finding in one sentence.
    pub(crate) headline: String,
    /// What else the reader must know to trust it.
    notes: Vec<String>,
    /// Why the steps ended early.
    failure: Option<String>,
    #[serde(skip)]
    is_broken_off: bool,
    /// Whether the run has judged neither a program nor an operator, or Holdfast has broken a promise.
    #[serde(skip)]
    is_about_holdfast: bool,
    expectations: Vec<Finding>,
    checkers: Finding,
    /// For each load with a model.
    pub(crate) evidence: Vec<Evidence>,
    /// The time of day at which the first step was due, which the logs of containers have. `None` in the simulator.
    began_at: Option<String>,
    /// The time that the report covers.
    since_ms: i64,
    until_ms: i64,
    story: Vec<story::Line>,
    lanes: Vec<Lane>,
    changes: Vec<Change>,
    faults: Vec<faults::FaultEffect>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    disks: Vec<disks::Disk>,
    around_faults: Vec<requests::Around>,
    writes: Vec<writes::Write>,
    endings: Vec<endings::Ending>,
    subject: subject::Subject,
    /// Only on request.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    config_maps: Vec<ConfigMap>,
    logs: Vec<Log>,
    steps: Vec<Step>,
    images: Vec<images::ImageUse>,
    holds: Vec<Hold>,
    others: Vec<Comparison>,
    state: Vec<Compared>,
    /// The command that runs it again.
    pub(crate) again: String,
    simulated: bool,
    seed: u64,
    version: String,
    machine: String,
    /// The values of Secrets that are hidden in it.
    #[serde(skip)]
    pub(crate) secret_values: BTreeSet<SecretValue>,
}

/// The log of a container, in a file beside the report.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Log {
    pod: String,
    container: String,
    node: String,
    since_ms: i64,
    /// The file that it has run.
    program: Option<String>,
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
    exit: Option<String>,
}

/// A true time as the report has it.
fn relative(trace: &Trace, at_ms: u64) -> i64 {
    at_ms.wrapping_sub(trace.facts.began_ms).cast_signed()
}

impl Outcome {
    /// `cluster` is the flag that names the cluster of the run, if it needs one.
    pub(crate) fn of(run: &Run, scenario: &Scenario, checked: &Checked, cluster: &str) -> Self {
        Self::hiding(RunSecrets::gather(run, scenario, &[]), run, scenario, checked, cluster)
    }

    /// The outcome of a run, in which the given values are hidden.
    pub(crate) fn hiding(values: RunSecrets, run: &Run, scenario: &Scenario, checked: &Checked, cluster: &str) -> Self {
        output::learn_run(&values);
        let trace = run.trace();
        let facts = &trace.facts;
        let of_secrets = Secrets::of(values.hidden.iter().map(|value| value.bytes.as_slice()));
        let secrets = Secrets::with_config_values(&values, &secrets::config_values(&trace, scenario));
        // The simulator stops at the first violation.
        let is_broken_off = run.failure.is_some() || (run.is_simulated && checked.is_err());
        let finding = |mut finding: Finding| {
            if run.never_began {
                finding.withdraw("the run did not begin");
            } else if is_broken_off {
                finding.withdraw_unless_final();
            }
            secrets.hide_in(finding)
        };
        let expectations: Vec<Finding> = evaluate(scenario, &trace, checked).into_iter().map(finding).collect();
        let checkers = secrets.hide_in(finding_of_checkers(checked));
        let failure = run.failure.as_deref().map(|failure| secrets.hide(failure));
        let Summary { verdict, conclusion, mut headline } =
            Summary::of(&expectations, &checkers, failure.as_deref(), run.never_began);
        let steps = steps(run, &trace, scenario, &secrets);
        let activity = writes::of(&trace, &of_secrets);
        let endings = endings::of(&trace, &secrets);
        let changes = changes::of(&trace, &expectations);
        let story = story::tell(&trace, &steps, &activity.writes, &endings, &changes);
        let images = if run.is_simulated { Vec::new() } else { images::of(&trace) };
        let mut notes: Vec<_> =
            summary::notes(&trace, scenario, run.never_began).iter().map(|note| secrets.hide(note)).collect();
        notes.extend(images::note(&images));
        notes.extend(run.note.clone());
        if let Some(caveat) = disks::caveat(&trace) {
            headline = format!("{headline}; {caveat}");
            notes.push(caveat);
        }
        let has_program = scenario.loads.iter().any(|load| load.model.is_some())
            || !activity.statuses.is_empty()
            || activity.writes.iter().any(|write| write.account().is_some());
        let time = |at_ms| relative(&trace, at_ms);
        let verb = if run.is_simulated { "experiment simulate" } else { "experiment run" };
        let (file, with) = (shell_word(&run.source.path), secrets.hide(&run.source.flags()));
        let until_ms = time(facts.ended_ms).max(1);
        // A little of the time before the first step shows how things were.
        let since_ms = facts.changes.first().map_or(0, |change| time(change.at_ms)).min(-until_ms / 25);
        Self {
            name: run.source.name(),
            title: title::of(conclusion, &expectations, scenario, &trace).unwrap_or_else(|| run.source.name()),
            about: secrets.hide(&scenario.about),
            verdict,
            conclusion,
            headline,
            notes,
            failure,
            is_broken_off,
            is_about_holdfast: !has_program || checked.is_err(),
            faults: faults::of(&trace, &changes),
            changes,
            evidence: evidence(&expectations),
            expectations,
            checkers,
            began_at: (!run.is_simulated).then(|| api::time::format_with_ms(facts.began_ms)),
            since_ms,
            until_ms,
            story,
            lanes: lanes::of(&trace, &activity, since_ms),
            disks: disks::from_trace(&trace, &of_secrets),
            around_faults: requests::of(&trace, &secrets),
            writes: activity.writes,
            endings,
            subject: subject::of(run, &trace, scenario, &of_secrets),
            config_maps: Vec::new(),
            logs: logs(&trace),
            steps,
            images,
            holds: holds(&trace),
            others: others::compare(&trace, &others::built_in()),
            state: states(&trace, &of_secrets),
            again: format!("holdfast {verb} {file}{with} --seed {}{cluster}", run.seed),
            simulated: run.is_simulated,
            seed: run.seed,
            version: Some(&*run.inputs.version)
                .filter(|text| !text.is_empty())
                .unwrap_or(env!("CARGO_PKG_VERSION"))
                .to_owned(),
            machine: if run.inputs.machine.is_empty() { machine() } else { run.inputs.machine.clone() },
            secret_values: values.hidden,
        }
    }

    /// Adds the ConfigMaps of its run, if they are asked for.
    pub(crate) fn with_config(mut self, run: &Run, flag: ShowConfig) -> Self {
        if flag.show_config {
            let secrets = Secrets::of(self.secret_values.iter().map(|value| value.bytes.as_slice()));
            self.config_maps = config_maps::mounted(run, &secrets);
        }
        self
    }

    /// Those of the expectations, and that of the checkers.
    pub(crate) fn findings(&self) -> impl Iterator<Item = &Finding> {
        self.expectations.iter().chain([&self.checkers])
    }

    /// The texts of the expectations whose periods the run does not have, if everything else has passed.
    pub(crate) fn missing_periods(&self) -> BTreeSet<String> {
        let is_otherwise_right = self.conclusion == Conclusion::Undecided
            && self.failure.is_none()
            && self.findings().all(|one| one.is_met || one.lacks_period);
        self.findings().filter(|one| is_otherwise_right && !one.is_met).map(|one| one.text.clone()).collect()
    }

    /// The output of the last step if that has failed, without the values of Secrets.
    pub(crate) fn output_of_failed_step(&self) -> &str {
        self.steps.last().filter(|step| step.error.is_some()).map_or("", |step| &step.output)
    }

    /// The last line that each failed step has printed, without the values of Secrets.
    pub(crate) fn last_lines_of_failed_steps(&self) -> impl Iterator<Item = &str> {
        self.steps.iter().filter(|step| step.error.is_some()).filter_map(|step| step.output.trim_end().lines().last())
    }

    pub(crate) fn step_errors(&self) -> impl Iterator<Item = &str> {
        self.steps.iter().filter_map(|step| step.error.as_deref())
    }

    /// Whether the run has got as far as its steady state.
    fn has_begun(&self) -> bool {
        self.conclusion != Conclusion::NotStarted
            || self.expectations.iter().any(|one| one.is_premise && !one.is_undecided)
    }

    /// Whether people get to see a finding. A run that broke off shows no success.
    const fn shows(&self, finding: &Finding) -> bool {
        !(self.is_broken_off && finding.is_met)
    }

    /// Prints that the checkers found no violation. A violation is the [error](Self::error) of the run.
    pub(crate) fn print_checkers(&self, checked: &Checked) {
        if let Ok(checks) = checked
            && !self.is_broken_off
        {
            print::sentence(&checks.sentence);
        }
    }

    /// Prints one line for each expectation.
    pub(crate) fn print_findings(&self) {
        for finding in self.expectations.iter().filter(|one| self.has_begun() && self.shows(one)) {
            print::sentence(&format!("{} {}", finding.mark(), finding.sentence));
            let clients = finding.history.iter().filter_map(|judged| judged.verdict.clients.first());
            finding.evidence().iter().chain(clients).for_each(|detail| print::sentence(&format!("    {detail}")));
        }
        self.notes.iter().for_each(|note| print::note(format!("note: {note}")));
    }

    /// The requests and the log of an operator around its faults.
    pub(crate) fn lines_around_faults(&self) -> Vec<String> {
        self.around_faults.iter().flat_map(requests::Around::to_lines).collect()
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

/// Several expectations may be about one load.
fn evidence(findings: &[Finding]) -> Vec<Evidence> {
    let mut loads = BTreeSet::new();
    let judged = findings.iter().filter_map(|finding| finding.history.as_ref());
    judged.filter(|judged| loads.insert(&judged.load)).map(|judged| judged.evidence.clone()).collect()
}

fn finding_of_checkers(checked: &Checked) -> Finding {
    let text = PROMISES;
    let seen = checked.as_ref().map_or_else(ToString::to_string, |checks| checks.sentence.clone());
    Finding {
        place: String::new(),
        text: text.to_owned(),
        is_met: checked.is_ok(),
        is_undecided: false,
        sentence: format!(
            "{} ({seen})",
            if checked.is_ok() { text } else { "Holdfast violated one of its invariants" }
        ),
        seen,
        not_covered: Vec::new(),
        details: Vec::new(),
        history: None,
        is_premise: false,
        is_refuted: checked.is_err(),
        cause: checked.as_ref().err().map(|violation| Cause::Checker(violation.checker)),
        undecided_reason: None,
        lacks_period: false,
    }
}

fn logs(trace: &Trace) -> Vec<Log> {
    let log = |(index, log): (usize, &ContainerLog)| Log {
        pod: short(&log.pod).to_owned(),
        container: log.container.clone(),
        node: log.node.clone(),
        since_ms: relative(trace, log.since_ms),
        program: log.program.clone(),
        file: log.file(index),
    };
    trace.facts.container_logs.iter().enumerate().map(log).collect()
}

fn holds(trace: &Trace) -> Vec<Hold> {
    let hold = |hold: trace::spans::Hold| Hold {
        pod: hold.pod,
        node: hold.node,
        since_ms: relative(trace, hold.span.start),
        until_ms: relative(trace, hold.span.end),
        exit: hold.exit,
    };
    trace.holds().into_iter().map(hold).collect()
}

/// The objects before the first step, and in the end.
fn states(trace: &Trace, secrets: &Secrets) -> Vec<Compared> {
    let mut all =
        compare(&trace.state_at(trace.facts.began_ms.saturating_sub(1)), &trace.state_at(trace.facts.ended_ms));
    all.iter_mut().flat_map(|one| &mut one.changes).for_each(|change| *change = secrets.hide(change));
    all
}

pub(crate) fn machine() -> String {
    let (system, processors) = (rustix::system::uname(), std::thread::available_parallelism().map_or(1, usize::from));
    format!(
        "Linux {} on {}, {processors} processors",
        system.release().to_string_lossy(),
        system.machine().to_string_lossy()
    )
}

fn steps(run: &Run, trace: &Trace, scenario: &Scenario, secrets: &Secrets) -> Vec<Step> {
    let later_picks: BTreeSet<_> =
        trace.facts.steps.iter().map(|done| &done.picked).filter(|all| !all.is_empty()).collect();
    let filled_in = |picked| Some((picked, Scenario::parse(&run.source, "", picked).ok()?.steps));
    let with_later_picks: BTreeMap<_, _> = later_picks.into_iter().filter_map(filled_in).collect();
    let step = |(planned, done): (&Vec<crate::scenario::Step>, &StepDone)| {
        let step = with_later_picks.get(&done.picked).unwrap_or(planned).get(done.index)?;
        let time = trace::facts::seconds;
        let mut planned: Vec<String> = step.at_ms.map(|at_ms| format!("at +{}", time(at_ms))).into_iter().collect();
        planned.extend((step.after_ms != 0).then(|| format!("{} after the previous step", time(step.after_ms))));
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

/// Writes the report into the directory of its run.
pub(crate) fn write(outcome: &Outcome, dir: &Path) -> anyhow::Result<()> {
    output::write(&dir.join(PAGE_FILE), Document::Html(&html::page(outcome)))?;
    Ok(output::write(&dir.join(RESULT_FILE), Document::Json(&serde_json::to_string(outcome)?))?)
}

/// Keeps a run with its report, and says where. The verdict does not depend on that, so a failure is a warning.
pub(crate) fn keep(run: &Run, outcome: &Outcome, below: Option<&Path>, logs: Option<&Path>) -> Option<PathBuf> {
    let write_all = || -> anyhow::Result<_> {
        let dir = kept::create_dir(below, &outcome.name)?;
        write(outcome, &dir)?;
        run.write(&dir, logs)?;
        Ok(dir)
    };
    let written = write_all();
    match &written {
        Ok(dir) => print::command(format!("report: {}", dir.join(PAGE_FILE).display())),
        Err(error) => print::note(format!(
            "warning: the run and its report could not be kept: {error}; --out names another directory"
        )),
    }
    written.ok()
}
