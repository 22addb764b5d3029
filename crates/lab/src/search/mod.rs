//! `experiment search` tries faults until one makes a scenario fail, and `experiment run --shrink` shortens a scenario that fails.
//! docs/reference/search.md has the rules.
//!
//! `main_loop.rs` is the main loop. It gives the `candidates.rs` to each `cluster.rs`, which runs them as `episode.rs` says. `targets.rs`, `roles.rs`
//! and `lines.rs` learn from a quiet cluster what there is to hit, and `pace.rs` and `reaction.rs` how long to wait. After a failure,
//! `replay.rs` writes the `fault_steps.rs` into the user's file (`draft.rs`), and `runner.rs` runs that. `finding.rs` keeps it, and tries the
//! shorter scenarios that `shrinker.rs` proposes. `account/` is the search for the bugs of an operator, and `crash_states/` tries the states that a
//! power loss can leave.

mod account;
mod candidates;
mod cluster;
mod crash_states;
mod draft;
mod episode;
mod fault_steps;
mod finding;
mod kinds;
mod lines;
mod main_loop;
mod pace;
pub(crate) mod reaction;
mod replay;
mod results;
mod roles;
mod runner;
mod shrinker;
mod tally;
mod targets;
mod trial;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use clap::Args;
use clap::builder::ArgPredicate;
use cli::commands::fault::draw_seed;
use cli::privileged::PrivilegedFlag;
use console::error::{CliError, Failure};
use console::{duration, print};
use report::Out;
use scenario::rate::Rate;
use scenario::{Parameters, Scenario, open_source};
use timeline::source::Source;
use verdict::{Case, Cases, Conclusion, Status};

use self::draft::Draft;
use self::finding::Sighting;
use self::kinds::Choice;
use self::results::{ResultFlags, Results};
use self::runner::{Plan, Runner};
use self::shrinker::{Origin, TRIES};
use self::targets::Targets;
use crate::local::disks::{FUSE_CLASS, probe_fuse};
use crate::local::inputs;

/// So many undecided runs are kept.
const UNDECIDED_KEPT: usize = 3;
/// Records within a sector, and across several pages.
const SIZE_FOR_DISKS: &str = "0-10000";

/// The flags of `experiment search`.
#[derive(Debug, Args)]
pub struct Search {
    /// File with a scenario that has `cluster`, or the name of a built-in one. Without --account it needs a load with a model.
    #[arg(value_name = "SCENARIO")]
    file: PathBuf,
    #[command(flatten)]
    parameters: Parameters,
    /// Look for bugs in the operator that uses this service account.
    #[arg(long, value_name = "NAMESPACE/NAME", conflicts_with_all = ["selector", "limit", "faults", "longest_s", "shrink_ms", "repeats"])]
    account: Option<String>,
    /// Keep starting new runs for this long; with --account, the default is 30m.
    #[arg(long = "for", value_name = "TIME", default_value = "10m", default_value_if("account", ArgPredicate::IsPresent, "30m"), value_parser = duration::parse_ms)]
    for_ms: u64,
    /// Seed of the episodes [default: random].
    #[arg(long)]
    seed: Option<u64>,
    /// Labels of the pods that get the faults, in the namespace of -n [default: the pods of the load].
    #[arg(short = 'l', long, value_name = "LABELS")]
    selector: Option<String>,
    #[command(flatten)]
    choice: Choice,
    #[command(flatten)]
    states: crash_states::Flags,
    #[command(flatten)]
    results: ResultFlags,
    /// With --account: run only one part of the plans, such as 2/4.
    #[arg(long, value_name = "PART/PARTS", requires = "account")]
    shard: Option<account::Shard>,
    #[command(flatten)]
    shrinking: Shrinking,
    #[command(flatten)]
    out: Out,
    #[command(flatten)]
    privileged: PrivilegedFlag,
}

impl Search {
    /// The search of a scenario with the default flags.
    pub(crate) fn of_file(file: PathBuf, for_ms: u64, out: Out, privileged: PrivilegedFlag) -> Self {
        Self {
            file,
            parameters: Parameters::default(),
            account: None,
            for_ms,
            seed: None,
            selector: None,
            choice: Choice::default(),
            states: crash_states::Flags::default(),
            results: ResultFlags::default(),
            shard: None,
            shrinking: Shrinking::default(),
            out,
            privileged,
        }
    }
}

/// The row of a check that tries crash states for so long.
pub(crate) async fn try_crash_states(mut search: Search, accepted: &BTreeSet<String>) -> Case {
    search.states.crash_states = true;
    search.states.is_quiet = true;
    let own = accepted.iter().filter(|name| crash_states::validate_accepted(name).is_ok());
    search.results.accept = own.cloned().collect();
    let mut results = Results::new(&search.results, &search.file);
    let starting = Box::pin(start(&search, "default", false, &mut results));
    if let (Err(refusal), _) = print::recording(starting, 0, false).await {
        results.cases.add_doubt(refusal);
    }
    let with_status = |status| results.cases.iter().find(|case| case.status() == status).cloned();
    let summary = results.cases.summary_case(crash_states::NAME, &results.progress);
    let accepted = with_status(Status::Accepted).filter(|_| summary.status() == Status::PASSED);
    with_status(Status::WRONG).or(accepted).unwrap_or(summary)
}

/// The flags that `experiment search` and `experiment run --shrink` share.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub(crate) struct Shrinking {
    /// Write the shortest scenario that fails to this file [default: NAME-found.yaml, beside the scenario].
    #[arg(long, value_name = "FILE")]
    save: Option<PathBuf>,
    /// Start no new shrinking attempt after this time [default: 10m].
    #[arg(long = "shrink-for", value_name = "TIME", value_parser = duration::parse_ms)]
    shrink_ms: Option<u64>,
    /// Rerun the shortest failing scenario this many times, to see how often it fails [default: 5, and more for a rare failure].
    #[arg(long, value_name = "COUNT")]
    repeats: Option<u8>,
    /// Number of clusters to run in parallel [default: 1; in a sweep, the number of processors].
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(1..=32))]
    pub(crate) jobs: Option<u8>,
}

impl Shrinking {
    /// Whether a flag other than `--jobs` is given.
    pub(crate) const fn has_own_flags(&self) -> bool {
        self.save.is_some() || self.shrink_ms.is_some() || self.repeats.is_some()
    }
}

/// The exit code 1 is for a finding alone, so other errors get `failure`.
pub(crate) fn with_code(failure: Failure) -> impl Fn(CliError) -> CliError {
    move |error| if error.failure == Failure::Refused { CliError { failure, ..error } } else { error }
}

/// The errors and the notes about a draft may quote its secrets.
fn open_draft(source: &Source, save: Option<&Path>, is_named: bool) -> Result<Draft, CliError> {
    let scenario = Scenario::parse_draft(source, &BTreeMap::new());
    inputs::learn_secrets(source, &scenario.map_err(|error| CliError::in_file(&source.path, error))?, None)?;
    Draft::new(source, save, is_named)
}

/// `is_named`: whether the user has named a cluster.
pub(crate) async fn run(args: &Search, namespace: &str, is_named: bool) -> Result<(), CliError> {
    Box::pin(find(args, namespace, is_named)).await.result()
}

/// Searches, and returns the results of its runs.
pub(crate) async fn find(args: &Search, namespace: &str, is_named: bool) -> Cases {
    let mut results = Results::new(&args.results, &args.file);
    if let Err(refusal) = Box::pin(start(args, namespace, is_named, &mut results)).await {
        results.cases.add_doubt(with_code(Failure::Usage)(refusal));
    }
    results.cases
}

/// An error means that no run has been made.
async fn start(args: &Search, namespace: &str, is_named: bool, results: &mut Results<'_>) -> Result<(), CliError> {
    results.begin(match &args.account {
        Some(_) => account::validate_accepted,
        None if args.states.are_given() => crash_states::validate_accepted,
        None => kinds::validate_accepted,
    })?;
    let source = open_source(&args.file, &args.parameters)?;
    let mut draft = open_draft(&source, args.shrinking.save.as_deref(), is_named)?;
    let runner_for = |draft| Runner::new(draft, &args.shrinking, args.out.out.as_deref(), args.privileged);
    if let Some(account) = &args.account {
        let order = account::Order::new(args, account, namespace, &draft)?;
        let mut runner = runner_for(draft)?;
        let ended = Box::pin(account::search(&order, &mut runner, results)).await;
        results.finish(ended);
        runner.finish().await;
        return Ok(());
    }
    let scenario = draft.without_steps()?;
    let targets = Targets::new(&scenario, &draft.document, args.selector.as_deref(), namespace)?;
    if !scenario.expects_recovery() {
        draft.expect_recovery();
    }
    if let Some(kind) = args.choice.named_disk_fault() {
        choose_fuse(&mut draft, &kind.to_string(), &format!("--kinds {kind}"))?;
    } else if args.states.are_given() {
        choose_fuse(&mut draft, "crash states", "--crash-states")?;
    }
    if args.choice.needs_large_values() || args.states.are_given() {
        draft.default_to_size(&scenario, SIZE_FOR_DISKS);
    }
    if !draft.steps().is_empty() {
        print::note("note: the search draws its own steps, and leaves out those of the scenario");
    }
    let seed = args.seed.map_or_else(draw_seed, Ok).map_err(with_code(Failure::Unreachable))?;
    if args.states.are_given() {
        return Box::pin(crash_states::search(args, (&source, &draft), seed, results)).await;
    }
    let mut runner = runner_for(draft)?;
    let ended = Box::pin(main_loop::run(args, &mut runner, results, targets, seed)).await;
    results.finish(ended);
    runner.finish().await;
    Ok(())
}

/// Gives the class `fuse` to the claims that name none.
fn choose_fuse(draft: &mut Draft, purpose: &str, flag: &str) -> Result<(), CliError> {
    match probe_fuse() {
        Ok(_) if draft.default_to_class(FUSE_CLASS) => {
            print::sentence(&format!("claims that name no storage class get the class fuse, for {purpose}"))
        }
        Ok(_) => {}
        // The claims may name the class `loop`.
        Err(error) if rustix::process::geteuid().is_root() => {
            print::note(format!("note: the storage class fuse is off: {error}"))
        }
        Err(error) => {
            return Err(CliError::usage(format!("{flag}: needs root, or the storage class fuse: {error}")));
        }
    }
    Ok(())
}

/// `experiment run --shrink`.
pub(crate) async fn shrink(
    source: Result<Source, CliError>,
    shrinking: &Shrinking,
    seed: Option<u64>,
    out: Option<&Path>,
    is_named: bool,
    privileged: PrivilegedFlag,
) -> Result<(), CliError> {
    let prepare = || {
        let draft = open_draft(&source?, shrinking.save.as_deref(), is_named)?;
        let plan = Plan::new(draft.steps().to_vec(), seed.or(draft.seed).map_or_else(draw_seed, Ok)?);
        draft.parse(&plan)?;
        if plan.steps.is_empty() {
            print::note("note: the scenario has no steps to shrink; `holdfast experiment search` draws them");
        }
        Ok((Runner::new(draft, shrinking, out, privileged)?, plan))
    };
    let (mut runner, plan) = prepare().map_err(with_code(Failure::Usage))?;
    let mut cases = Cases::default();
    if let Err(error) = reproduce(&mut runner, &plan, shrinking, &mut cases).await {
        cases.add_doubt(error);
    }
    runner.finish().await;
    cases.result()
}

async fn reproduce(runner: &mut Runner, plan: &Plan, shrinking: &Shrinking, cases: &mut Cases) -> Result<(), CliError> {
    runner.begin("reproducing", None);
    let mut undecided = 0;
    let tries = TRIES.max(runner.draft.times);
    for number in 1..=tries {
        runner.start(plan.clone())?;
        let trial = runner.next().await?.ok_or_else(|| CliError::refused("interrupted"))?;
        match trial.conclusion() {
            Conclusion::Wrong => {
                cases.add(Case::from_run("the scenario", &trial.judgement, &[]));
                let rate = Rate::new(1, number).expect("invariant: this run has failed");
                return finding::report(runner, Sighting { trial, rate }, Origin::Written, shrinking).await.map(drop);
            }
            Conclusion::Passed => trial.remove()?,
            _ => {
                undecided += 1;
                runner.keep(&trial)?;
            }
        }
    }
    if undecided > 0 {
        let reason = format!("{undecided} of {tries} runs were undecided, and none has refuted an expectation");
        return Err(CliError::refused(reason)
            .hint("a step that is the test needs `name`, `mayFail: true` and `expect: [{succeeds: NAME}]`"));
    }
    print::sentence(&format!("the scenario has passed {tries} times, so there is nothing to shrink"));
    Ok(())
}
