//! Starts a program on each state that a power loss could have left. docs/reference/crash-states.md has the rules.
//!
//! When a failure is confirmed by a power loss of the node, the program may exit twice. It may answer with wrong data for 5 s,
//! or for the load's `settle`.

mod demands;

use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use api::manifest::settings;
use clap::{Args, ValueEnum};
use consistency::Model;
use console::error::CliError;
use console::{duration, print};
use disk_fs::{RECORDING_BYTES_MAX, Recorded};
use disk_model::{Change, CrashState, CrashStates, Step};
use local_cluster::shell_word;
use runner::Stage;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use timeline::kept;
use timeline::source::Source;
use tokio::task::block_in_place;
use verdict::Case;

use self::demands::{Demand, Failure};
use super::Search;
use super::draft::Draft;
use super::results::Results;
use super::runner::Plan;
use crate::local::lone_server::{Access, Additions, LoneServer, Restart, copy_state};
use crate::local::stage;

/// The name of the results, and the scope of their accepted failures.
pub(crate) const NAME: &str = "crash-states";
const RECORD_MS_DEFAULT: u64 = 10_000;
const RECORD_MS_MAX: u64 = 120_000;
const PROGRESS_EVERY: Duration = Duration::from_secs(15);
/// After so many quick restarts in a row have failed where a power loss has not, only power losses follow.
const MISLEADING_MAX: usize = 3;
const DATA_ELSEWHERE: &str = "nothing was written to the claim under the load, so the data lies elsewhere";
const STATE_FILE: &str = "state.json";
const STATE_FILE_MIB_MAX: u64 = 16;

#[derive(Debug, Default, Args)]
pub(super) struct Flags {
    /// Instead of drawing faults, start the only server on each state that a power loss could have left.
    #[arg(long, group = "states", conflicts_with_all = OF_EPISODES)]
    pub(super) crash_states: bool,
    /// With --crash-states: record the load for this long [default: 10s].
    #[arg(long = "record-for", value_name = "TIME", requires = "crash_states", value_parser = parse_record_time)]
    record_ms: Option<u64>,
    /// With --crash-states: also fail on states that POSIX allows and ext4 does not.
    #[arg(long, requires = "crash_states")]
    posix: bool,
    /// Try only the crash state that an earlier search has saved in this directory.
    #[arg(long, value_name = "DIR", group = "states", conflicts_with_all = OF_EPISODES)]
    state: Option<PathBuf>,
    /// Whether it prints nothing, as for the row of a check.
    #[arg(skip)]
    pub(super) is_quiet: bool,
}

const OF_EPISODES: [&str; 10] =
    ["account", "selector", "kinds", "limit", "faults", "longest_s", "save", "shrink_ms", "repeats", "jobs"];

#[derive(Clone, ValueEnum)]
enum Scope {
    CrashStates,
}

/// The content of [`STATE_FILE`].
#[derive(Serialize, Deserialize)]
struct Saved {
    explanation: Vec<String>,
    #[serde(flatten)]
    demand: Demand,
    #[serde(flatten)]
    access: Access,
}

/// A state that is no reason to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Excuse {
    FirstStart,
    Posix,
}

struct Trials<'a, 'b, 'c> {
    args: &'a Search,
    scenario: &'a Source,
    results: &'a mut Results<'c>,
    server: LoneServer<'a, 'b>,
    additions: Additions,
    misleading_in_a_row: usize,
}

impl Flags {
    pub(super) const fn are_given(&self) -> bool {
        self.crash_states || self.state.is_some()
    }
}

fn parse_record_time(text: &str) -> Result<u64, String> {
    Some(duration::parse_ms(text)?).filter(|ms| *ms <= RECORD_MS_MAX).ok_or_else(|| "expected at most 2m".to_owned())
}

pub(super) fn validate_accepted(text: &str) -> Result<(), String> {
    crate::accepted::validate_scoped::<Scope>(text, "kind", "crash-states:no-recovery")
}

/// An error means that no cluster was started.
pub(super) async fn search(
    args: &Search,
    (scenario, draft): (&Source, &Draft),
    seed: u64,
    results: &mut Results<'_>,
) -> Result<(), CliError> {
    let loads = draft.without_steps()?.loads;
    if loads.iter().find_map(|load| load.model.as_ref()).is_none_or(|load| load.model != Model::Set) {
        return Err(CliError::usage("crash states need a load with `model: set`, before any load with another model"));
    }
    if args.states.state.is_none()
        && loads.iter().filter_map(|load| load.model.as_ref()).all(|load| load.size.is_none())
    {
        print::note("note: the load has no `size`, so perhaps no write spans a page, and none is torn there");
    }
    let saved = args.states.state.as_deref().map(|dir| Ok::<_, CliError>((dir, read_saved(dir)?))).transpose()?;
    let record_ms = if saved.is_some() { 0 } else { args.states.record_ms.unwrap_or(RECORD_MS_DEFAULT) };
    let options = stage::Options {
        kubernetes: None,
        seed,
        allows_privileged: args.privileged.consent()?,
        shows_setup: !args.states.is_quiet,
        watches_events: false,
        records_volumes: true,
        records_interrupted: false,
    };
    results.properties.push(("seed", seed.to_string()));
    let execute = async |stage: &mut Stage<'_>| {
        let trying = async {
            if saved.is_none() {
                print::note(format!("recording the load for {}", duration::format_ms(record_ms)));
            }
            let (server, recorded, additions) = LoneServer::record(stage, Duration::from_millis(record_ms)).await?;
            let mut trials = Trials { args, scenario, results, server, additions, misleading_in_a_row: 0 };
            match &saved {
                Some((dir, saved)) => Box::pin(trials.try_saved(dir, saved)).await,
                None => Box::pin(trials.try_all(&recorded, seed)).await,
            }
        };
        print::recording(Box::pin(trying), 0, !args.states.is_quiet).await.0
    };
    let source = Source { path: scenario.path.clone(), ..draft.source_for(&Plan::new(Vec::new(), seed)) };
    let stop = console::terminal::wait_for_signal();
    let closed = Box::pin(stage::open(&source, options, stop, async |_| Ok(None), execute)).await;
    closed.left_behind.iter().for_each(|cluster| cluster.warn());
    results.finish(closed.outcome);
    Ok(())
}

fn read_saved(dir: &Path) -> Result<Saved, CliError> {
    let path = dir.join(STATE_FILE);
    let text = File::open(&path).and_then(|file| settings::read_text(file, STATE_FILE_MIB_MAX));
    let text = text.map_err(|error| CliError::in_file(&path, error))?;
    serde_json::from_str(&text).map_err(|error| CliError::in_file(&path, error))
}

impl Trials<'_, '_, '_> {
    async fn try_saved(&mut self, dir: &Path, saved: &Saved) -> Result<(), CliError> {
        self.server.set_access(&saved.access);
        let began = Instant::now();
        let failure = self.try_once(|to| copy_state(dir, to), &saved.demand, Restart::PowerLoss).await?;
        let count = saved.demand.acknowledged.len();
        let Some(failure) = failure else {
            self.results.progress =
                format!("{} has recovered, with all {count} acknowledged writes", self.server.name());
            print::sentence(&self.results.progress);
            self.results.cases.add(Case::from_crash_state(NAME, None, &self.results.progress).lasting(began.elapsed()));
            return Ok(());
        };
        let log = failure.log.iter().map(|line| format!("log: {line}"));
        self.report(&failure, None, saved.explanation.iter().cloned().chain(log).collect(), began.elapsed());
        Ok(())
    }

    async fn try_all(&mut self, recorded: &Recorded, seed: u64) -> Result<(), CliError> {
        let first_ms = self.check_recording(recorded).await?;
        let listed = block_in_place(|| disk_model::crash_states(&recorded.recording, first_ms, seed));
        let CrashStates { states, points, taken_points } = listed.map_err(anyhow::Error::from)?;
        let (all, writes) = (states.len(), self.additions.acknowledged.len());
        print::sentence(&format!(
            "{all} distinct states at {taken_points} of {points} crash points, with {writes} acknowledged writes; seed: {seed}"
        ));
        if self.server.has_init_containers()? {
            print::note(
                "note: the pod has init containers, so its node loses power for each state, which takes longer",
            );
            self.misleading_in_a_row = MISLEADING_MAX;
        }
        let (began, mut shown) = (Instant::now(), Instant::now());
        let (mut tried, mut excused, mut reported) = (0, BTreeSet::new(), BTreeSet::new());
        for state in &states {
            let excuse = match state.at_ms < first_ms {
                true => Some(Excuse::FirstStart),
                false => (state.is_posix_only && !self.args.states.posix).then_some(Excuse::Posix),
            };
            if excuse.is_some_and(|excuse| excused.contains(&excuse)) {
                continue;
            }
            if began.elapsed() >= Duration::from_millis(self.args.for_ms) {
                break;
            }
            let demand = Demand::at(state.at_ms, &self.additions);
            let start = Instant::now();
            let failure = self.try_state(state, &demand).await?;
            let took = start.elapsed();
            tried += 1;
            self.results.progress = format!("{tried} of {all} states were tried");
            match failure {
                None => {
                    self.results.cases.add(Case::from_crash_state(&format!("state {tried}"), None, "").lasting(took))
                }
                Some(failure) if excuse.is_some() || reported.insert(failure.kind) => {
                    let lines = self.save(state, demand, &failure)?;
                    self.report(&failure, excuse, lines, took);
                    excused.extend(excuse);
                }
                Some(_) => {}
            }
            if self.results.cases.has_failure() {
                break;
            }
            if shown.elapsed() >= PROGRESS_EVERY {
                print::note(&self.results.progress);
                shown = Instant::now();
            }
        }
        let time = duration::format_ms(began.elapsed().as_secs() * 1_000);
        let is_write =
            |step: &Step| step.at_ms >= first_ms && matches!(step.change, Change::Write { .. } | Change::Create { .. });
        if reported.is_empty() && !recorded.recording.steps.iter().any(is_write) {
            return Err(super::tally::refusal(DATA_ELSEWHERE));
        }
        let found = if reported.is_empty() && tried > 0 { "nothing found; " } else { "" };
        print::sentence(&format!("{found}{tried} of {all} states were tried in {time}"));
        let has_judged = !reported.is_empty() || self.results.cases.count_good() > 0;
        if has_judged { Ok(()) } else { Err(super::tally::refusal("its time was over before the first state")) }
    }

    /// Refuses a recording that can prove nothing. Returns the first time at which a write is demanded.
    async fn check_recording(&mut self, Recorded { recording, is_full }: &Recorded) -> Result<u64, CliError> {
        let limit = format!("the recording has reached its limit of {} MiB", RECORDING_BYTES_MAX >> 20);
        let Some(first_ms) = demands::first_demand_ms(&self.additions).filter(|at_ms| *at_ms <= recording.ended_ms)
        else {
            let reason = if *is_full {
                format!("{limit} before the first write")
            } else {
                "no write was acknowledged".to_owned()
            };
            return Err(super::tally::refusal(&reason));
        };
        if recording.steps.is_empty() {
            return Err(super::tally::refusal(DATA_ELSEWHERE));
        }
        if *is_full {
            print::note(format!("note: {limit}, and has ended early"));
        }
        let demand = Demand::at(u64::MAX, &self.additions);
        let reading = self.server.read_now(|values| demand.is_met_by(values)).await?;
        match demand.judge(reading)? {
            Some(failure) => {
                Err(super::tally::refusal(&format!("without any fault, {} {}", self.server.name(), failure.words)))
            }
            None => Ok(first_ms),
        }
    }

    /// A failure counts only if it also comes after a power loss of the node. One of the first start does not count anyway.
    async fn try_state(&mut self, state: &CrashState<'_>, demand: &Demand) -> Result<Option<Failure>, CliError> {
        let fill = |dir: &Path| Ok(disk_fs::save_state(state, dir)?);
        if self.misleading_in_a_row < MISLEADING_MAX {
            let failure = self.try_once(fill, demand, Restart::Quick).await?;
            if failure.is_none() {
                self.misleading_in_a_row = 0;
            }
            if failure.is_none() || demand.acknowledged.is_empty() {
                return Ok(failure);
            }
        }
        let failure = self.try_once(fill, demand, Restart::PowerLoss).await?;
        self.misleading_in_a_row += usize::from(failure.is_none());
        Ok(failure)
    }

    async fn try_once(
        &mut self,
        fill: impl FnOnce(&Path) -> anyhow::Result<()>,
        demand: &Demand,
        restart: Restart,
    ) -> Result<Option<Failure>, CliError> {
        let is_right = |values: &[Value]| demand.is_met_by(values);
        let has_data = !demand.acknowledged.is_empty();
        Ok(demand.judge(Box::pin(self.server.try_state(fill, restart, has_data, is_right)).await?)?)
    }

    /// Saves a state that has failed, and returns the lines that explain it.
    fn save(&self, state: &CrashState<'_>, demand: Demand, failure: &Failure) -> anyhow::Result<Vec<String>> {
        let explanation = demands::explain(failure, &state.explain(), state.is_posix_only, &self.additions);
        let saved = Saved { explanation, demand, access: self.server.access() };
        let write = || {
            let dir = kept::create_dir(self.args.out.out.as_deref(), &format!("{}-state", self.scenario.name()))?;
            // It has a password, and the files of a database.
            fs::set_permissions(&dir, Permissions::from_mode(0o700))?;
            disk_fs::save_state(state, &dir)?;
            fs::write(dir.join(STATE_FILE), serde_json::to_vec_pretty(&saved)?).map(|()| dir)
        };
        let dir = block_in_place(write).context("saving a crash state; --out names another directory")?;
        let mut again = format!("holdfast experiment search {}", shell_word(&self.args.file));
        for (name, value) in &self.scenario.with {
            again += &format!(" --with {}", shell_word(format!("{name}={value}").as_ref()));
        }
        let mut lines = saved.explanation;
        lines.extend(failure.log.iter().map(|line| format!("log: {line}")));
        lines.push(format!("files: {}", dir.join(disk_fs::CONTENT_DIR).display()));
        lines.push(format!("again: {again} --state {}", shell_word(&dir)));
        Ok(lines)
    }

    fn report(&mut self, failure: &Failure, excuse: Option<Excuse>, lines: Vec<String>, took: Duration) {
        let sentence = |when: &str| format!("after a power loss{when}, {} {}", self.server.name(), failure.words);
        let note = excuse.map(|excuse| match excuse {
            Excuse::FirstStart => sentence(" before the first acknowledged write"),
            Excuse::Posix => {
                sentence(" on another file system than ext4") + "; `experiment search --posix` fails on this"
            }
        });
        print::sentence(&note.as_ref().map_or_else(|| sentence(""), |note| format!("note: {note}")));
        lines.iter().for_each(|line| print::line(format!("  {line}")));
        match note {
            Some(note) => self.results.cases.add_note(note),
            None => {
                let case = Case::from_crash_state(NAME, Some((NAME, failure.kind)), "").described(sentence(""), lines);
                self.results.cases.add(case.lasting(took));
            }
        }
    }
}
