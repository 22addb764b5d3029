//! The report of a run: its outcome as data, which is written as JSON and as one page of HTML.

mod changes;
pub mod config_maps;
mod cycle;
mod disks;
mod endings;
mod failing;
mod faults;
pub mod html;
mod images;
pub mod junit;
mod lanes;
pub mod others;
pub mod output;
mod proof;
pub mod requests;
pub mod secrets;
mod story;
mod subject;
pub mod sweep;
mod time_line;
mod title;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use clap::Args;
use console::error::CliError;
use console::{print, shell_word};
use scenario::Scenario;
use serde::Serialize;
use timeline::facts::{ContainerLog, StepDone};
use timeline::fields::Compared;
use timeline::log::Checked;
use timeline::spans::short;
use timeline::{SecretValue, Timeline, kept};
use verdict::{Judgement, Measures, check_run, judge};

use self::changes::Change;
use self::config_maps::{ConfigMap, ShowConfig};
use self::lanes::Lane;
use self::others::Comparison;
use self::output::Document;
use self::secrets::{RunSecrets, Secrets};

pub const PAGE_FILE: &str = "report.html";
pub const RESULT_FILE: &str = "result.json";

#[derive(Clone, Debug, Default, Args)]
pub struct Out {
    /// Directory in which to keep runs and their reports [default: holdfast-runs].
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
}

/// Everything that a report shows. Times are milliseconds since the first step was due.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Outcome {
    name: String,
    /// A short summary of the program, its result and the faults. Falls back to the scenario's name.
    pub title: String,
    about: String,
    verdict: &'static str,
    #[serde(flatten)]
    pub judgement: Judgement,
    measures: Option<Measures>,
    /// The relative path of the page with the table in which this run is a row.
    #[serde(skip)]
    pub table_page: Option<String>,
    /// The number of leading notes that are about this run. The remaining notes are about images, and are the same for all runs of a cluster.
    #[serde(skip)]
    run_note_count: usize,
    /// Whether the report focuses on Holdfast itself: the run tested no program or operator, or Holdfast violated one of its guarantees.
    #[serde(skip)]
    is_about_holdfast: bool,
    /// The wall-clock time at which the first step was due, for comparison with container logs. `None` in the simulator.
    began_at: Option<String>,
    /// The start of the period that the report covers.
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
    /// Empty without `--show-config`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    config_maps: Vec<ConfigMap>,
    logs: Vec<Log>,
    steps: Vec<Step>,
    images: Vec<images::ImageUse>,
    holds: Vec<Hold>,
    others: Vec<Comparison>,
    state: Vec<Compared>,
    /// The command that repeats the run.
    pub again: String,
    simulated: bool,
    /// The context of the user's Kubernetes, if the run was there.
    #[serde(skip_serializing_if = "Option::is_none")]
    context: Option<String>,
    seed: u64,
    version: String,
    machine: String,
    /// The values of Secrets that the report hides.
    #[serde(skip)]
    pub secret_values: BTreeSet<SecretValue>,
}

/// The log of a container, in a file beside the report.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Log {
    pod: String,
    container: String,
    node: String,
    since_ms: i64,
    /// The executable that the container ran.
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
    /// Whether the step runs an external tool rather than `holdfast`.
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
    /// What ended the hold. `None` if it lasted to the end of the run.
    exit: Option<String>,
}

/// Converts `at_ms` to milliseconds since the first step was due.
fn relative(timeline: &Timeline, at_ms: u64) -> i64 {
    at_ms.wrapping_sub(timeline.facts.began_ms).cast_signed()
}

impl Outcome {
    /// Returns the outcome of a run. `cluster` is the flag that selects its cluster, or empty.
    pub fn new(timeline: &Timeline, scenario: &Scenario, checked: &Checked, cluster: &str) -> Self {
        Self::hiding(RunSecrets::gather(timeline, scenario, &[]), timeline, scenario, checked, cluster)
    }

    /// Builds the outcome of a saved run.
    pub fn from_kept(timeline: &Timeline) -> Result<Self, CliError> {
        let (scenario, checked) = check_run(timeline)?;
        Ok(Self::new(timeline, &scenario, &checked, ""))
    }

    /// Builds the outcome of a run, redacting the secrets in `values`.
    pub fn hiding(
        values: RunSecrets,
        timeline: &Timeline,
        scenario: &Scenario,
        checked: &Checked,
        cluster: &str,
    ) -> Self {
        output::learn_run(&values);
        let facts = &timeline.facts;
        let narrative = timeline.log().narrative();
        let of_secrets = Secrets::new(values.hidden.iter().map(|value| value.bytes.as_slice()));
        let secrets = secrets::with_config_values(&values, &secrets::config_values(timeline, scenario));
        let mut judgement = judge(scenario, timeline, checked)
            .map_texts(|one| secrets::hide_in(&secrets, one), |text| secrets.hide(text));
        let steps = steps(timeline, scenario, &secrets);
        let activity = writes::collect(timeline, &of_secrets);
        let endings = endings::collect(timeline, &secrets);
        let changes = changes::collect(timeline, &judgement.expectations);
        let story = story::tell(timeline, &narrative, &steps, &activity.writes, &endings, &changes);
        let images = if timeline.is_simulated { Vec::new() } else { images::collect(timeline, &narrative) };
        let run_note_count = judgement.notes.len();
        judgement.notes.extend(narrative.image_note.clone().filter(|_| !timeline.is_simulated));
        let has_program = scenario.loads.iter().any(|load| load.model.is_some())
            || !activity.statuses.is_empty()
            || activity.writes.iter().any(|write| write.account().is_some());
        let time = |at_ms| relative(timeline, at_ms);
        let verb = if timeline.is_simulated { "experiment simulate" } else { "experiment run" };
        let (file, with) = (shell_word(&timeline.source.path), secrets.hide(&timeline.source.flags()));
        let context = timeline.inputs.context.clone();
        let cluster = context
            .as_ref()
            .map_or_else(|| cluster.to_owned(), |name| context_words(name, &timeline.inputs.context_flags));
        let until_ms = time(facts.ended_ms).max(1);
        // Show a little of the time before the first step, for comparison.
        let since_ms = facts.changes.first().map_or(0, |change| time(change.at_ms)).min(-until_ms / 25);
        Self {
            name: timeline.source.name(),
            title: title::compose(&judgement, scenario, timeline).unwrap_or_else(|| timeline.source.name()),
            about: secrets.hide(&scenario.about),
            verdict: judgement.conclusion().verdict(),
            is_about_holdfast: !has_program || checked.is_err(),
            faults: faults::collect(timeline, &changes),
            changes,
            measures: Measures::take(timeline, &judgement),
            table_page: None,
            judgement,
            run_note_count,
            began_at: (!timeline.is_simulated).then(|| api::time::format_with_ms(facts.began_ms)),
            since_ms,
            until_ms,
            story,
            lanes: lanes::collect(timeline, &narrative, &activity, since_ms),
            disks: disks::from_trace(timeline, &of_secrets),
            around_faults: requests::collect(timeline, &secrets),
            writes: activity.writes,
            endings,
            subject: subject::collect(timeline, scenario, &of_secrets),
            config_maps: Vec::new(),
            logs: logs(timeline),
            steps,
            images,
            holds: holds(timeline),
            others: others::compare(timeline, &others::built_in()),
            state: hide_changes(narrative.objects, &of_secrets),
            again: format!("holdfast {verb} {file}{with} --seed {}{cluster}", timeline.seed),
            simulated: timeline.is_simulated,
            context,
            seed: timeline.seed,
            version: Some(&*timeline.inputs.version)
                .filter(|text| !text.is_empty())
                .unwrap_or(env!("CARGO_PKG_VERSION"))
                .to_owned(),
            machine: if timeline.inputs.machine.is_empty() { machine() } else { timeline.inputs.machine.clone() },
            secret_values: values.hidden,
        }
    }

    /// Adds the ConfigMaps of the run, if `--show-config` is given.
    pub fn with_config(mut self, timeline: &Timeline, flag: ShowConfig) -> Self {
        if flag.show_config {
            let secrets = Secrets::new(self.secret_values.iter().map(|value| value.bytes.as_slice()));
            self.config_maps = config_maps::mounted(timeline, &secrets);
        }
        self
    }

    /// Returns the notes, without those about the images.
    pub fn notes_of_run(&self) -> &[String] {
        &self.judgement.notes[..self.run_note_count]
    }

    /// Returns the last step's output with Secret values redacted, or an empty string if that step did not fail.
    pub fn output_of_failed_step(&self) -> &str {
        self.steps.last().filter(|step| step.error.is_some()).map_or("", |step| &step.output)
    }

    /// Returns the last line that each failed step has printed, without the values of Secrets.
    pub fn last_lines_of_failed_steps(&self) -> impl Iterator<Item = &str> {
        self.steps.iter().filter(|step| step.error.is_some()).filter_map(|step| step.output.trim_end().lines().last())
    }

    pub fn step_errors(&self) -> impl Iterator<Item = &str> {
        self.steps.iter().filter_map(|step| step.error.as_deref())
    }

    /// Prints that the checkers found no violation. A violation is the [error](Judgement::error) of the run.
    pub fn print_checkers(&self, checked: &Checked) {
        if let Ok(checks) = checked
            && !self.judgement.is_aborted
        {
            print::sentence(&checks.sentence);
        }
    }

    /// Prints one line for each expectation.
    pub fn print_findings(&self) {
        let judgement = &self.judgement;
        for finding in judgement.expectations.iter().filter(|one| judgement.has_begun() && judgement.shows(one)) {
            print::sentence(&format!("{} {}", finding.mark(), finding.sentence));
            let clients = finding.history.iter().filter_map(|judged| judged.verdict.clients.first());
            finding.evidence().iter().chain(clients).for_each(|detail| print::sentence(&format!("    {detail}")));
        }
        judgement.causes.iter().for_each(|cause| print::sentence(&format!("cause: {cause}")));
        judgement.notes.iter().for_each(|note| print::note(format!("note: {note}")));
    }

    /// Returns the requests and the log of an operator around its faults.
    pub fn lines_around_faults(&self) -> Vec<String> {
        self.around_faults.iter().flat_map(requests::Around::to_lines).collect()
    }
}

fn logs(timeline: &Timeline) -> Vec<Log> {
    let log = |(index, log): (usize, &ContainerLog)| Log {
        pod: short(&log.pod).to_owned(),
        container: log.container.clone(),
        node: log.node.clone(),
        since_ms: relative(timeline, log.since_ms),
        program: log.program.clone(),
        file: log.file(index),
    };
    timeline.facts.container_logs.iter().enumerate().map(log).collect()
}

fn holds(timeline: &Timeline) -> Vec<Hold> {
    let hold = |hold: timeline::spans::Hold| Hold {
        pod: hold.pod,
        node: hold.node,
        since_ms: relative(timeline, hold.span.start),
        until_ms: relative(timeline, hold.span.end),
        exit: hold.exit,
    };
    timeline.log().scheduler_facts().holds.iter().cloned().map(hold).collect()
}

fn hide_changes(mut all: Vec<Compared>, secrets: &Secrets) -> Vec<Compared> {
    all.iter_mut().flat_map(|one| &mut one.changes).for_each(|change| *change = secrets.hide(change));
    all
}

pub fn machine() -> String {
    let (system, processors) = (rustix::system::uname(), std::thread::available_parallelism().map_or(1, usize::from));
    format!(
        "Linux {} on {}, {processors} processors",
        system.release().to_string_lossy(),
        system.machine().to_string_lossy()
    )
}

fn steps(timeline: &Timeline, scenario: &Scenario, secrets: &Secrets) -> Vec<Step> {
    let later_picks: BTreeSet<_> =
        timeline.facts.steps.iter().map(|done| &done.picked).filter(|all| !all.is_empty()).collect();
    let filled_in = |picked| Some((picked, Scenario::parse(&timeline.source, picked).ok()?.steps));
    let with_later_picks: BTreeMap<_, _> = later_picks.into_iter().filter_map(filled_in).collect();
    let step = |(planned, done): (&Vec<scenario::Step>, &StepDone)| {
        let step = with_later_picks.get(&done.picked).unwrap_or(planned).get(done.index)?;
        let time = timeline::facts::seconds;
        let mut planned: Vec<String> = step.at_ms.map(|at_ms| format!("at +{}", time(at_ms))).into_iter().collect();
        planned.extend((step.after_ms != 0).then(|| format!("{} after the previous step", time(step.after_ms))));
        planned.extend(step.when.iter().map(|asked| format!("when: {}", secrets.hide(&asked.text))));
        Some(Step {
            line: step.place.line,
            command: secrets::command_line(secrets, step),
            planned: if planned.is_empty() { "next".to_owned() } else { planned.join(", ") },
            at_ms: relative(timeline, done.at_ms),
            took_ms: done.took_ms,
            resolved: done.resolved.clone(),
            error: done.error.as_deref().map(|error| secrets.hide(error)),
            output: secrets.hide(&done.output),
            is_tool: step.action.is_tool(),
        })
    };
    let setup = timeline.facts.setup.iter().map(|done| (&scenario.setup, done));
    let mut steps: Vec<Step> =
        setup.chain(timeline.facts.steps.iter().map(|done| (&scenario.steps, done))).filter_map(step).collect();
    steps.sort_by_key(|step| step.at_ms);
    steps
}

/// Writes the report into the directory of its run.
pub fn write(outcome: &Outcome, dir: &Path) -> anyhow::Result<()> {
    output::write(&dir.join(PAGE_FILE), Document::Html(&html::page(outcome)))?;
    Ok(output::write(&dir.join(RESULT_FILE), Document::Json(&serde_json::to_string(outcome)?))?)
}

/// Writes a run with its report, and prints the path. A failure is only a warning, because the verdict does not depend on it.
pub fn keep(timeline: &Timeline, outcome: &Outcome, below: Option<&Path>, logs: Option<&Path>) -> Option<PathBuf> {
    let write_all = || -> anyhow::Result<_> {
        let dir = kept::create_dir(below, &outcome.name)?;
        write(outcome, &dir)?;
        timeline.write(&dir, logs)?;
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

/// The part of a command line that leads to a user's Kubernetes, with a space before each word.
pub fn context_words(context: &str, flags: &[String]) -> String {
    let words = ["--context", context].into_iter().chain(flags.iter().map(String::as_str));
    words.map(|word| format!(" {}", shell_word(word.as_ref()))).collect()
}
