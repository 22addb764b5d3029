//! `check` tries a fixed list of events on a chart, and sums them up in a table. docs/reference/check.md has the rules.
//!
//! It has no runner and no verdict of its own. Each of the `stages.rs` is a `release.rs`. `discovery.rs` then finds the `pods.rs` with
//! data, their `operator.rs`, their `protocols.rs`, the `handshake.rs` among their `logins.rs` and `transports.rs`, and the `entrance.rs` among their `services.rs`. `schedule.rs` hands the `events/` to
//! several clusters, in which `runner.rs` plays each as an episode of a stage, and `scenario_builder.rs` writes its
//! scenario. Each gives a `row.rs` with its `measures.rs`, and `table/` prints them. `comparison.rs` sets them and the
//! `values.rs` beside those of an earlier check, and `adoption.rs` keeps that release for an upgrade. `peer.rs` takes the application
//! through network policies, and `untried.rs` lists the parts of a release that the table does not cover.

mod adoption;
mod application;
mod comparison;
mod discovery;
mod entrance;
mod events;
mod flags;
mod handshake;
mod liveness;
mod logins;
mod measures;
mod operator;
mod peer;
mod pods;
mod protocols;
mod release;
mod row;
mod runner;
mod scenario_builder;
mod schedule;
mod services;
mod stages;
mod table;
mod transports;
mod untried;
mod values;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use ::runner::progress;
use anyhow::Context as _;
use clap::ValueEnum as _;
use cli::commands::up::StorageClass;
use cli::globals::Globals;
use console::error::{CliError, Failure};
use console::print;
use domain::profile::Profile;
use faults::ProcessName;
use report::output::{self, Document};
use report::{Out, PAGE_FILE, RESULT_FILE, junit};
use scenario::writing;
use timeline::kept::{self, RUNS_DIR};
use timeline::source::Source;
use verdict::Case;

use self::comparison::Earlier;
use self::discovery::{Found, Target};
use self::events::Event;
pub(crate) use self::flags::Check;
use self::protocols::Protocol;
use self::row::Row;
use self::scenario_builder::ScenarioBuilder;
use self::stages::Stages;
use self::table::Table;
use crate::local::disks::{FUSE_CLASS, probe_fuse};
use crate::save;
use crate::search::{self, Search, with_code};

const STANDARD_CLASS: &str = StorageClass::Standard.name();
const POD_READY_MS_DEFAULT: u64 = 60_000;
/// Some operators wait for two minutes before they choose a primary, and look only twice a minute.
const OPERATOR_PATIENCE_MS: u64 = 180_000;
/// How long the row of crash states tries them.
const CRASH_STATES_MS: u64 = 60_000;
const MARKDOWN_FILE: &str = "table.md";
/// The scenario that a search takes, unless `--save` names another place.
const SCENARIO_FILE: &str = "all-events.yaml";

/// A check whose flags are valid.
struct Job {
    args: Check,
    release: Stages,
    /// The stages before the upgrade.
    former: Option<Stages>,
    /// Whether these are the stages of the check of `--compare`.
    adopts_fix: bool,
    /// The namespace of `-n`.
    namespace: Option<String>,
    /// The protocols among which the ports decide.
    protocols: Vec<Protocol>,
    accepted: BTreeSet<String>,
    /// The check of `--compare`.
    earlier: Option<Earlier>,
    /// Whether a local cluster gives pods privileges.
    allows_privileged: bool,
    /// The user's cluster, in place of local ones.
    kubernetes: Option<kube_cluster::Options>,
    profile: Profile,
    /// The storage class of the claims that name none, in a local cluster.
    class: Option<Found>,
    /// It gets the table, and the scenario and the report of each row.
    dir: PathBuf,
}

pub(crate) async fn run(args: &Check, globals: &Globals) -> Result<(), CliError> {
    globals.refuse_past()?;
    if let Some(context) = args.kubernetes.context.as_ref().filter(|_| args.clean_up) {
        return Box::pin(kube_cluster::clean_up(context, globals.namespace.as_deref())).await;
    }
    if globals.cluster.as_ref().is_some_and(|name| !name.is_empty()) && args.kubernetes.context.is_none() {
        print::note("note: check starts its own clusters, and ignores the cluster that you named");
    }
    let job = Arc::new(Job::new(args, globals.namespace.as_deref()).map_err(with_code(Failure::Usage))?);
    if let Some(options) = &job.kubernetes {
        let reasons: Option<Vec<_>> = job.runs().iter().map(|event| options.lacks(event.ability()?)).collect();
        if let Some(reason) = reasons.and_then(|mut all| all.pop()) {
            return Err(CliError::usage(format!("no event can be tried with --context: {reason}")));
        }
    }
    let mut table = Table::new(job.release.name(), job.profile, job.dir.clone());
    table.context.clone_from(&args.kubernetes.context);
    table.cluster_flags =
        job.kubernetes.iter().map(|options| report::context_words(&options.context, &options.flags())).collect();
    // A process that is killed must not leave the results of an earlier one.
    let unfinished = CliError::refused("holdfast was killed before the check had a result");
    job.write_refusal(&unfinished).map_err(with_code(Failure::Usage))?;
    job.announce();
    let result = async {
        let target = runner::run_events(&job, &mut table).await;
        let target = target.or_else(|error| job.write_refusal(&error).and(Err(error)))?;
        let saved = job.save(&target, &table);
        let search_of = |saved: &PathBuf, for_ms| {
            Search::of_file(saved.clone(), for_ms, Out { out: Some(job.dir.clone()) }, args.privileged)
        };
        let wants_states = job.runs().contains(&Event::CRASH_STATES) && Event::CRASH_STATES.obstacle(&target).is_none();
        if let (Ok(saved), true) = (&saved, wants_states && table.can_be_searched()) {
            job.write_unfinished(table.clone(), Event::CRASH_STATES, &target)?;
            print::note(format!("trying the {}", Event::CRASH_STATES.title(&target)));
            let began = Instant::now();
            let case = Box::pin(search::try_crash_states(search_of(saved, CRASH_STATES_MS), &job.accepted)).await;
            table.rows.push(Row::new(Event::CRASH_STATES, &target, |_| case.lasting(began.elapsed())));
        }
        if let (Ok(saved), Some(for_ms)) = (&saved, args.search_ms.filter(|_| table.can_be_searched())) {
            job.write_unfinished(table.clone(), Event::SEARCH, &target)?;
            let began = Instant::now();
            let cases = Box::pin(search::find(&search_of(saved, for_ms), "default", false)).await;
            table.rows.push(Row::new(Event::SEARCH, &target, |name| cases.to_case(name).lasting(began.elapsed())));
        }
        table.must_try_all = args.only_failed;
        table.finish(&job.accepted);
        if let Some(earlier) = &job.earlier {
            table.comparison =
                Some(earlier.compare(&table.rows, &target, job.profile.name(), table.context.as_deref())?);
        }
        job.publish(&table)?;
        let saved = saved?;
        if args.save.is_some() {
            print::command(format!("scenario: {}", saved.display()));
        }
        Ok(())
    };
    result.await.map_err(with_code(Failure::Unreachable))?;
    table.result()
}

impl Job {
    fn new(args: &Check, namespace: Option<&str>) -> Result<Self, CliError> {
        let kubernetes = args.kubernetes.options(args.privileged);
        let new_namespace = kubernetes.as_ref().map(|_| format!("holdfast-{:06x}", fastrand::u32(..1 << 24)));
        let (release, former) =
            Stages::of(args, namespace, namespace.filter(|_| kubernetes.is_some()).or(new_namespace.as_deref()))?;
        if let Some(labels) = &args.database.selector {
            api::selector::Selector::parse(labels).map_err(|error| CliError::usage(format!("--selector: {error}")))?;
        }
        if args.events.contains(&Event::UPGRADE) && former.is_none() {
            return Err(CliError::usage("--events upgrade needs --upgrade-from"));
        }
        let earlier = args.compare.as_deref().map(Earlier::read).transpose()?;
        if let Some(earlier) = earlier.as_ref().filter(|_| args.only_failed) {
            if Event::value_variants().iter().all(|event| earlier.runs_to_prove(*event) == 0) {
                return Err(CliError::usage(
                    "--only-failed: no event of the earlier check has failed or was undecided",
                ));
            }
            if earlier.runs_to_prove(Event::UPGRADE) > 0 && former.is_none() {
                return Err(CliError::usage("--only-failed: the upgrade has failed, and needs --upgrade-from"));
            }
        }
        let has_fix = former.is_none()
            && earlier.as_ref().is_some_and(|one| one.has_failure() && one.context == args.kubernetes.context);
        let before_fix = args.compare.as_deref().filter(|_| has_fix).and_then(|dir| release.as_checked_in(dir));
        let adopts_fix = before_fix.is_some();
        let former = former.or(before_fix);
        args.save.as_deref().map_or(Ok(()), save::check_private_place)?;
        let out = args.out.out.as_deref();
        for release in former.iter().chain([&release]) {
            release.check_room_for(out.unwrap_or(Path::new(RUNS_DIR)))?;
        }
        Ok(Self {
            protocols: protocols::candidates(&args.database)?,
            accepted: crate::accepted::read(&args.accept, args.accept_file.as_deref(), events::validate_accepted)?,
            class: kubernetes.is_none().then(|| default_class(args.cluster.storage_class)),
            allows_privileged: kubernetes.is_none() && args.privileged.consent()?,
            kubernetes,
            profile: args.cluster.profile.into(),
            dir: kept::create_dir(out, &format!("{}-check", release.name()))
                .context("creating a directory for the results; --out names another")?,
            args: args.clone(),
            earlier,
            release,
            former,
            adopts_fix,
            namespace: namespace.map(str::to_owned),
        })
    }

    /// Says where the check runs. In a user's cluster, it also says what the check is going to do.
    fn announce(&self) {
        let Some(options) = &self.kubernetes else { return print::note(format!("profile: {}", self.profile.name())) };
        let is_allowed = |event: &Event| event.ability().is_none_or(|ability| options.lacks(ability).is_none());
        let events: BTreeSet<Event> = self.runs().into_iter().filter(is_allowed).collect();
        let events: Vec<String> = events.iter().map(Event::to_string).collect();
        print::note(format!("context: {}", options.context));
        print::note(
            "it installs the release and a pod for an application, writes to the database, and removes all of it afterwards",
        );
        print::note(format!("events, as far as they fit the release: {}", events.join(", ")));
        if options.allows_privileged {
            print::note("it starts a privileged pod on each node that runs a pod of the release");
        }
        if options.allows_drain {
            print::note("for a drain, it cordons one node until the release's pods have left it");
        }
    }

    /// The event of each run. All first runs come before the second ones.
    fn runs(&self) -> Vec<Event> {
        let is_wanted = |event: &Event| match self.args.events.as_slice() {
            _ if *event == Event::UPGRADE && self.former.is_none() => false,
            [] => self.args.thorough || !event.is_thorough(),
            named => named.contains(event),
        };
        let times = |event: &Event| match self.earlier.as_ref().filter(|_| self.args.only_failed) {
            _ if *event == Event::UPGRADE && self.adopts_fix => 1,
            Some(_) if !self.args.events.is_empty() && !is_wanted(event) => 0,
            Some(earlier) if earlier.runs_to_prove(*event) > 0 => {
                self.args.times.unwrap_or_else(|| earlier.runs_to_prove(*event))
            }
            None if is_wanted(event) => self.args.times.unwrap_or(1),
            Some(_) | None => 0,
        };
        let all = Event::value_variants().iter().flat_map(|event| (0..times(event)).map(|round| (round, *event)));
        all.collect::<BTreeSet<_>>().into_iter().map(|(_, event)| event).collect()
    }

    /// The nodes for the pods of the release.
    fn nodes(&self) -> Vec<String> {
        (1..=self.args.cluster.nodes).map(|number| ProcessName::Node(number).to_string()).collect()
    }

    /// How long a pod may take to become ready after an event.
    fn pod_ready_ms(&self) -> u64 {
        self.args.timeout_ms.unwrap_or(POD_READY_MS_DEFAULT)
    }

    /// How long a recovery may show no progress.
    fn patience_ms(&self, target: &Target) -> u64 {
        self.args.timeout_ms.or(target.operator.as_ref().map(|_| OPERATOR_PATIENCE_MS)).unwrap_or(POD_READY_MS_DEFAULT)
    }

    /// How long a saved scenario waits for a recovery between two steps.
    fn recovery_ms(&self, target: &Target) -> u64 {
        3 * self.patience_ms(target) + target.pods.grace_ms
    }

    /// Writes the files of a check that has no table.
    fn write_refusal(&self, error: &CliError) -> Result<(), CliError> {
        let suite = junit::Suite::not_started(&self.release.name(), error);
        self.write_named(suite, &table::markdown::of_refusal(&self.release.name(), error))
    }

    fn write_named(&self, suite: junit::Suite, markdown: &str) -> Result<(), CliError> {
        let suites = [suite];
        let files = [(&self.args.junit, Document::Junit(&suites)), (&self.args.markdown, Document::Markdown(markdown))];
        files.into_iter().filter_map(|(path, document)| Some(output::write(path.as_ref()?, document))).collect()
    }

    /// Writes the table that a process leaves if it is killed during the search.
    fn write_unfinished(&self, mut table: Table, event: Event, target: &Target) -> Result<(), CliError> {
        let reason = "holdfast was killed before the end of the search";
        table.rows.push(Row::new(event, target, |name| Case::undecided(name, reason)));
        table.finish(&self.accepted);
        self.write(&table)
    }

    fn publish(&self, table: &Table) -> Result<(), CliError> {
        if self.args.output.is_some() {
            output::print(Document::Json(&table.to_json()?));
        } else {
            table.print();
        }
        self.write(table)?;
        print::command(format!("table: {}", self.dir.join(PAGE_FILE).display()));
        Ok(())
    }

    fn write(&self, table: &Table) -> Result<(), CliError> {
        let markdown = table::markdown::of(table);
        output::write(&self.dir.join(PAGE_FILE), Document::Html(&table::html::page(table)))?;
        output::write(&self.dir.join(RESULT_FILE), Document::Json(&table.to_json()?))?;
        output::write(&self.dir.join(MARKDOWN_FILE), Document::Markdown(&markdown))?;
        self.write_named(table.to_suite(), &markdown)
    }

    /// Writes the values, the rates of failed rows, and one scenario with all events that were tried. Returns the path of that.
    fn save(&self, target: &Target, table: &Table) -> Result<PathBuf, CliError> {
        target.values.save(&self.dir)?;
        adoption::save(&self.dir, target.values.given.as_ref(), &self.release.last_manifests())?;
        for (rate, source) in
            table.rows.iter().filter(|row| row.runs > 1).filter_map(|row| row.rate().zip(row.source.clone()))
        {
            let repeat = writing::to_text(&[], &[("repeat".to_owned(), rate.to_repeat().into())].into());
            writing::save_privately(&Source { text: source.text + &repeat, ..source })?;
        }
        let path = self.args.save.clone().unwrap_or_else(|| self.dir.join(SCENARIO_FILE));
        let tried = table.rows.iter().filter(|row| row.event != Event::UPGRADE).filter_map(|row| row.tried.clone());
        let builder = ScenarioBuilder { job: self, release: &self.release, target, next: None };
        let source = builder.of_all(&path, &tried.collect::<Vec<_>>())?;
        writing::save_privately(&source)?;
        Ok(path)
    }
}

/// Chooses the class `fuse` where it loses no more than a real disk.
fn default_class(given: Option<StorageClass>) -> Found {
    let found = |class: &str, source: &str| Found::new("class", class, source);
    if let Some(class) = given {
        return found(class.name(), "--storage-class");
    }
    match probe_fuse().map(|support| support.uncaught_syncs) {
        Ok(None) => found(FUSE_CLASS, "the default class, so that a power loss drops unsynced data"),
        Ok(Some(reason)) => found(STANDARD_CLASS, &format!("fuse would miss sync and syncfs: {reason}")),
        Err(error) => found(STANDARD_CLASS, &format!("fuse is off: {error}")),
    }
}
