//! `experiment search` draws schedules of faults until one makes a scenario fail, and `experiment run --shrink` shortens a scenario
//! that fails. docs/reference/search.md has the rules.
//!
//! `draft.rs` puts steps into the user's file, `runner.rs` runs such files, and `trial.rs` reads their results. `targets.rs` learns
//! from a run without faults which pods and `kinds.rs` there are, `schedule.rs` draws faults for them, and `tally.rs` counts what
//! they have hit. `finding.rs` keeps a failure, and tries the shorter scenarios that `shrinker.rs` proposes.
//! `account/` is the search for the bugs of an operator.

mod account;
mod draft;
mod finding;
mod kinds;
mod runner;
mod schedule;
mod shrinker;
mod tally;
mod targets;
mod trial;

use std::path::{Path, PathBuf};

use clap::Args;
use clap::builder::ArgPredicate;
use cli::commands::fault::draw_seed;
use cli::privileged::PrivilegedFlag;
use console::error::{CliError, Failure};
use console::{duration, print};
use trace::source::Source;

use self::draft::Draft;
use self::kinds::Choice;
use self::runner::{Plan, Runner};
use self::schedule::Schedules;
use self::shrinker::{Origin, TRIES};
use self::tally::Tally;
use self::targets::Targets;
use crate::report::{Conclusion, Out};
use crate::scenario::planned::PlannedStep;
use crate::scenario::{Parameters, open_source};

/// How long the load runs without faults, beside the scenario's own `rest`.
const CONTROL_MS: u64 = 5_000;
/// So many undecided runs are kept.
const UNDECIDED_KEPT: usize = 3;

/// The flags of `experiment search`.
#[derive(Debug, Args)]
pub struct Search {
    /// File with a scenario that has `cluster`, or the name of a built-in one. Without --account it needs a load with a model.
    #[arg(value_name = "SCENARIO")]
    file: PathBuf,
    #[command(flatten)]
    parameters: Parameters,
    /// Look for the bugs of the operator that has this service account.
    #[arg(long, value_name = "NAMESPACE/NAME", conflicts_with_all = ["selector", "limit", "faults", "longest_s", "shrink_ms"])]
    account: Option<String>,
    /// Begin runs with faults for this time; with --account, the default is 30m.
    #[arg(long = "for", value_name = "TIME", default_value = "10m", default_value_if("account", ArgPredicate::IsPresent, "30m"), value_parser = duration::parse_ms)]
    for_ms: u64,
    /// Seed of the schedules [default: a random one].
    #[arg(long)]
    seed: Option<u64>,
    /// Labels of the pods that get the faults, in the namespace of -n [default: the pods of the load].
    #[arg(short = 'l', long, value_name = "LABELS")]
    selector: Option<String>,
    #[command(flatten)]
    choice: Choice,
    #[command(flatten)]
    shrinking: Shrinking,
    #[command(flatten)]
    out: Out,
    #[command(flatten)]
    privileged: PrivilegedFlag,
}

/// The flags that `experiment search` and `experiment run --shrink` share.
#[derive(Debug, Default, PartialEq, Eq, Args)]
pub(crate) struct Shrinking {
    /// Write the shortest scenario that fails to this file [default: NAME-found.yaml, beside the scenario].
    #[arg(long, value_name = "FILE")]
    save: Option<PathBuf>,
    /// Try no shorter scenario after shrinking for this time [default: 10m].
    #[arg(long = "shrink-for", value_name = "TIME", value_parser = duration::parse_ms)]
    shrink_ms: Option<u64>,
    /// Number of clusters that run side by side [default: 1].
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(1..=32))]
    jobs: Option<u8>,
}

/// The exit code 1 is for a finding alone, so other errors get `failure`.
fn with_code(failure: Failure) -> impl Fn(CliError) -> CliError {
    move |error| if error.failure == Failure::Refused { CliError { failure, ..error } } else { error }
}

/// Ends all runs. `has_found` is the result of the work with them.
async fn conclude(runner: Runner, has_found: Result<bool, CliError>) -> Result<(), CliError> {
    runner.finish().await;
    if has_found.map_err(with_code(Failure::Unreachable))? { Err(CliError::quiet()) } else { Ok(()) }
}

/// `is_named`: whether the user has named a cluster.
pub(crate) async fn run(args: &Search, namespace: &str, is_named: bool) -> Result<(), CliError> {
    let open = || Draft::new(&open_source(&args.file, &args.parameters)?, args.shrinking.save.as_deref(), is_named);
    let mut draft = open().map_err(with_code(Failure::Usage))?;
    let out = args.out.out.as_deref();
    let runner_for =
        |draft| Runner::new(draft, &args.shrinking, out, args.privileged).map_err(with_code(Failure::Usage));
    if let Some(account) = &args.account {
        let order = account::Order::new(args, account, namespace, &draft).map_err(with_code(Failure::Usage))?;
        let mut runner = runner_for(draft)?;
        let has_found = Box::pin(account::search(&order, &mut runner)).await;
        return conclude(runner, has_found).await;
    }
    let prepare = || {
        let scenario = draft.without_steps()?;
        let targets = Targets::new(&scenario, args.selector.as_deref(), namespace)?;
        if !scenario.expects_recovery() {
            draft.expect_recovery();
        }
        if !draft.steps().is_empty() {
            print::note("note: the search draws its own steps, and leaves out those of the scenario");
        }
        Ok((runner_for(draft)?, targets))
    };
    let (mut runner, targets) = prepare().map_err(with_code(Failure::Usage))?;
    let has_found = search(args, &mut runner, targets).await;
    conclude(runner, has_found).await
}

async fn search(args: &Search, runner: &mut Runner, mut targets: Targets) -> Result<bool, CliError> {
    let seed = args.seed.map_or_else(draw_seed, Ok)?;
    runner.begin("checking the load", None);
    runner.start(Plan::new(vec![PlannedStep::idle().at_ms(CONTROL_MS)], seed))?;
    let control = runner.next().await?.ok_or_else(|| CliError::refused("interrupted"))?;
    if control.is_grave {
        print::sentence("the scenario fails without any fault");
        return finding::report(runner, control, Origin::Drawn, Some(0)).await.map(|()| true);
    }
    if !control.has_judged_loads || control.conclusion == Conclusion::Wrong {
        runner.keep(&control)?;
        return Err(control.refusal("the run without faults must pass first"));
    }
    if let Some(error) = control.silence() {
        runner.keep(&control)?;
        return Err(error);
    }
    targets.learn(&control.run.trace(), args.selector.is_some())?;
    control.remove()?;
    let kinds = args.choice.kinds(&targets)?;
    print::sentence(&format!("pods: {}; seed: {seed}", print::some_names(&targets.names)));
    let mut tally = Tally::new(kinds.keys().copied());
    let mut schedules = Schedules::new(&args.choice, kinds, &targets, seed);
    runner.begin("searching", Some(args.for_ms));
    loop {
        while runner.can_start() {
            runner.start(schedules.draw())?;
        }
        let trial = match runner.next().await {
            Ok(Some(trial)) => trial,
            Ok(None) => break,
            Err(error) => {
                tally.print();
                return Err(error);
            }
        };
        if trial.conclusion == Conclusion::Wrong {
            return finding::report(runner, trial, Origin::Drawn, args.shrinking.shrink_ms).await.map(|()| true);
        }
        if let Some(error) = trial.silence() {
            runner.keep(&trial)?;
            return Err(error);
        }
        tally.add(&trial);
        if trial.conclusion != Conclusion::Passed && tally.undecided <= UNDECIDED_KEPT {
            runner.keep(&trial)?;
        }
        trial.remove()?;
    }
    tally.print();
    if runner.is_interrupted {
        return Err(CliError::refused("interrupted"));
    }
    tally.doubt().map_or(Ok(false), Err)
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
        let draft = Draft::new(&source?, shrinking.save.as_deref(), is_named)?;
        let plan = Plan::new(draft.steps().to_vec(), seed.or(draft.seed).map_or_else(draw_seed, Ok)?);
        draft.parse(&plan)?;
        if plan.steps.is_empty() {
            print::note("note: the scenario has no steps to shrink; `holdfast experiment search` draws them");
        }
        Ok((Runner::new(draft, shrinking, out, privileged)?, plan))
    };
    let (mut runner, plan) = prepare().map_err(with_code(Failure::Usage))?;
    let has_found = reproduce(&mut runner, &plan, shrinking).await;
    conclude(runner, has_found).await
}

async fn reproduce(runner: &mut Runner, plan: &Plan, shrinking: &Shrinking) -> Result<bool, CliError> {
    runner.begin("reproducing", None);
    let mut undecided = 0;
    for _ in 0..TRIES {
        runner.start(plan.clone())?;
        let trial = runner.next().await?.ok_or_else(|| CliError::refused("interrupted"))?;
        match trial.conclusion {
            Conclusion::Wrong => {
                return finding::report(runner, trial, Origin::Written, shrinking.shrink_ms).await.map(|()| true);
            }
            Conclusion::Passed => trial.remove()?,
            _ => {
                undecided += 1;
                runner.keep(&trial)?;
            }
        }
    }
    if undecided > 0 {
        let reason = format!("{undecided} of {TRIES} runs were undecided, and none has refuted an expectation");
        return Err(CliError::refused(reason)
            .hint("a step that is the test needs `name`, `mayFail: true` and `expect: [{succeeds: NAME}]`"));
    }
    print::sentence(&format!("the scenario has passed {TRIES} times, so there is nothing to shrink"));
    Ok(false)
}
