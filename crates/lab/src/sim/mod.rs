//! `sim` and `experiment simulate`: the command line of the deterministic simulator. It has the threads, the progress and
//! the output; the crate `sim` has the runs and the checkers.

mod hunt;
mod lookout;
mod options;
mod played;
mod player;
mod policy;
mod proof;
mod recorder;
mod saving;
mod script;
mod stage;
mod summary;

use std::cell::Cell;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use console::error::CliError;
use console::{duration, print};
use local_cluster::shell_word;
use played::{NOT_AS_EXPECTED, Played, STEP_FAILED};
use report::Out;
use report::sweep::RunResult;
use scenario::{Parameters, writing};
use script::Script;
use sim::scenario::Scenario;
use timeline::source;
use verdict::Conclusion;

use crate::{save, sweep};

/// The default number of seeds.
const SEEDS_DEFAULT: u64 = 200;
/// More runs at the same time would only need memory.
const JOBS_MAX: usize = 1_024;

thread_local! {
    /// Whether this thread simulates a cluster.
    static IS_SIMULATING: Cell<bool> = const { Cell::new(false) };
}

/// The flags of `sim`.
#[derive(Debug, Args)]
pub struct Sim {
    #[command(flatten)]
    runs: Runs,
    /// Check the checkers: run each deliberate bug, or only these, until a checker finds it.
    #[arg(long, value_name = "BUG", num_args = 0.., conflicts_with_all = ["seed", "minutes", "trace", "shrink"])]
    mutants: Option<Vec<String>>,
}

/// The flags of `experiment simulate`.
#[derive(Debug, Args)]
pub struct Simulate {
    /// File with the scenario in YAML, or the name of a built-in one.
    scenario: PathBuf,
    #[command(flatten)]
    parameters: Parameters,
    #[command(flatten)]
    sweep: sweep::Flags,
    #[command(flatten)]
    runs: Runs,
    #[command(flatten)]
    out: Out,
}

/// Which seeds to run, and what to show of them.
#[derive(Debug, Args)]
struct Runs {
    /// Number of seeds to run; with --minutes, the maximum; in a sweep, the number for each combination.
    #[arg(long, value_name = "COUNT")]
    seeds: Option<u64>,
    /// First seed; without --seeds and --minutes, the only one.
    #[arg(long, value_name = "SEED")]
    seed: Option<u64>,
    /// Run seeds for this long.
    #[arg(long, value_name = "MINUTES", value_parser = parse_minutes)]
    minutes: Option<f64>,
    /// Write the steps of a single run to this file, for `experiment run`; a scenario needs --shrink for that.
    #[arg(long, value_name = "FILE")]
    save: Option<PathBuf>,
    /// Print every step and event of a single run.
    #[arg(long)]
    trace: bool,
    /// Find a shorter scenario that reproduces the failure of a single run, and print it.
    #[arg(long)]
    shrink: bool,
    /// Continue after a failure, and list all failures at the end.
    #[arg(long)]
    keep_going: bool,
    /// Number of runs at the same time [default: the number of processors].
    #[arg(long, value_name = "COUNT")]
    jobs: Option<NonZeroUsize>,
}

impl Runs {
    fn jobs(&self) -> usize {
        self.jobs.or_else(|| std::thread::available_parallelism().ok()).map_or(1, NonZeroUsize::get).min(JOBS_MAX)
    }
}

/// Where the steps come from.
enum Source<'a> {
    /// From the seed.
    Random,
    File(&'a Script),
}

impl Source<'_> {
    fn play(&self, seed: u64) -> Played {
        match self {
            Self::Random => sim::generate::scenario(seed).into(),
            Self::File(script) => script.play(seed),
        }
    }

    /// The command that runs a seed again.
    fn replay(&self, seed: u64) -> String {
        match self {
            Self::Random => format!("holdfast sim --seed {seed} --trace"),
            Self::File(Script { source, .. }) => {
                format!(
                    "holdfast experiment simulate {}{} --seed {seed} --trace",
                    shell_word(&source.path),
                    source.flags()
                )
            }
        }
    }
}

/// Executes `sim`. Fails if a promise was broken.
pub fn run(args: &Sim) -> Result<(), CliError> {
    silence_simulated_panics();
    if let Some(names) = &args.mutants {
        return proof::prove(names, args.runs.seeds, args.runs.jobs());
    }
    run_seeds(&args.runs, None, None)
}

/// Executes `experiment simulate`.
pub(crate) async fn run_scenario(args: &Simulate) -> Result<(), CliError> {
    silence_simulated_panics();
    let source = scenario::open_source(&args.scenario, &args.parameters)?;
    let (runs, out) = (&args.runs, args.out.out.as_deref());
    let Some(plan) = args.sweep.plan(&source)? else {
        return tokio::task::block_in_place(|| run_seeds(runs, Some(&Script::load(source)?), out));
    };
    if runs.trace || runs.shrink || runs.save.is_some() || runs.minutes.is_some() {
        return Err(CliError::usage("--trace, --shrink, --save and --minutes do not work in a sweep")
            .hint("choose one combination with --with"));
    }
    let load = |one: &source::Source| Script::load(one.clone()).map_err(|error| sweep::with_values(one, error));
    let scripts = plan.sweep.combinations.iter().map(load).collect::<Result<Arc<[_]>, _>>()?;
    let own = scripts[0].seeds();
    let own_count = if runs.seed.is_some() { 1 } else { (own.end() - own.start()).saturating_add(1) };
    let settings = sweep::Settings {
        is_simulated: true,
        first_seed: runs.seed.unwrap_or(*own.start()),
        repeats: runs.seeds.unwrap_or(own_count),
        jobs: runs.jobs(),
        out,
    };
    let simulate = async move |job: sweep::Job, _| {
        let (conclusion, measures, note) = scripts[job.combination].play(job.seed).measure();
        Ok(Some(RunResult { verdict: conclusion.into(), measures, note, ..RunResult::default() }))
    };
    sweep::run(&plan, &settings, simulate).await
}

/// A panic of a core is reported as a failure of the run, so its message is not printed as well.
fn silence_simulated_panics() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if !IS_SIMULATING.get() {
            report(panic);
        }
    }));
}

/// `out` is the directory below which a single run of a script is kept, if it is not the default one.
fn run_seeds(args: &Runs, script: Option<&Script>, out: Option<&Path>) -> Result<(), CliError> {
    let source = script.map_or(Source::Random, Source::File);
    let wants_one = args.trace || args.shrink || out.is_some() || args.save.is_some();
    let (mut first, mut seeds) = (args.seed, args.seeds);
    if args.seeds.is_none() && args.minutes.is_none() {
        match args.seed.map(|seed| seed..=seed).or_else(|| script.map(Script::seeds)).map(|range| range.into_inner()) {
            Some((seed, last)) if seed == last || wants_one => return one(args, &source, seed, out),
            Some((seed, last)) => (first, seeds) = (Some(seed), Some((last - seed).saturating_add(1))),
            None => {}
        }
    }
    if wants_one {
        let flags = if out.is_some() { "--out keeps" } else { "--trace, --shrink and --save work on" };
        return Err(CliError::usage(format!("{flags} one run: expected --seed")));
    }
    let first = first.unwrap_or_else(duration::now_ms);
    let time = args.minutes.map(|minutes| Duration::from_secs_f64(60.0 * minutes.clamp(0.0, 1e6)));
    let seeds = seeds.or_else(|| time.is_none().then_some(SEEDS_DEFAULT));
    let limit = hunt::Limit { seeds, time };
    let hunt = hunt::hunt(&source, first, limit, args.jobs(), args.keep_going);
    summary::print(&source, &hunt);
    if hunt.failures.is_empty() {
        return Ok(());
    }
    let error = CliError::refused(format!("{} of {} runs failed", hunt.failures.len(), hunt.run_count));
    let is_undecided = script.is_some_and(|script| {
        hunt.failures.iter().all(|one| script.play(one.seed).measure().0 == Conclusion::Undecided)
    });
    Err(if is_undecided { error.undecided() } else { error })
}

fn parse_minutes(text: &str) -> Result<f64, String> {
    let minutes = text.parse().ok().filter(|minutes: &f64| !minutes.is_nan());
    minutes.ok_or_else(|| format!("invalid number {text:?}: expected minutes, such as 5 or 0.5"))
}

/// Simulates without a message about a panic, which is a failure of the run.
fn quietly<T>(simulate: impl FnOnce() -> T) -> T {
    let before = IS_SIMULATING.replace(true);
    let result = simulate();
    IS_SIMULATING.set(before);
    result
}

fn one(args: &Runs, source: &Source<'_>, seed: u64, out: Option<&Path>) -> Result<(), CliError> {
    if let Some(path) = &args.save {
        save::check_place(path)?;
    }
    let played = match source {
        Source::File(script) if args.shrink => shrunk_file(script, seed, args.save.as_deref())?.play(seed),
        Source::File(_) if args.save.is_some() => {
            return Err(CliError::usage("with a scenario, --save needs --shrink"));
        }
        Source::Random if args.shrink => shrunk(source.play(seed).scenario)?.into(),
        _ => source.play(seed),
    };
    let mut steps = played.scenario.steps.iter().peekable();
    let (judged, run) = played.recorded(|fact| {
        if !args.trace {
            return;
        }
        while let Some(step) = steps.next_if(|step| step.at_ms <= fact.at_ms) {
            print::line(sim::timeline::action_line(step.at_ms, &step.action));
        }
        if let Some(line) = sim::timeline::line(fact) {
            print::line(line);
        }
    });
    let mut conclusion = Conclusion::Wrong;
    if let (Some(mut run), Some((plan, _))) = (run, &played.file) {
        let broken =
            judged.ended.violation.clone().filter(|found| ![STEP_FAILED, NOT_AS_EXPECTED].contains(&found.checker));
        run.violation = broken.as_ref().map(ToString::to_string);
        let checked =
            broken.map(trace::checks::violation).map_or_else(|| Ok(trace::checks::simulated(&judged.counts)), Err);
        let outcome = report::Outcome::new(&run, &plan.scenario, &checked, "");
        outcome.print_findings();
        conclusion = outcome.judgement.conclusion();
        report::keep(&run, &outcome, out, None);
    }
    if let (Source::Random, Some(path)) = (source, &args.save) {
        save_seed(&played.scenario, path, judged.ended.violation.as_ref())?;
    }
    print::line(format!(
        "digest {:016x} after {} simulated",
        judged.ended.digest,
        duration::format_ms(judged.ended.at_ms)
    ));
    match judged.ended.violation {
        None => Ok(()),
        Some(violation) => {
            Err(conclusion.with_exit_code(CliError::refused(violation.to_string()).hint(source.replay(seed))))
        }
    }
}

/// Writes the steps of a seed to a file, and says whether that still has the failure.
fn save_seed(scenario: &Scenario, path: &Path, violation: Option<&sim::checker::Violation>) -> Result<(), CliError> {
    let (text, left_out) = saving::to_file(scenario);
    writing::save(path, &text)?;
    if !left_out.is_empty() {
        print::note(format!("left out, because no command line has them: {}", print::some_names(left_out.keys())));
    }
    if let Some(violation) = violation {
        let script = Script::load(source::Source { path: path.to_owned(), text, ..source::Source::default() })?;
        let again = script.play(scenario.setup.seed).judged(|_| {}).ended.violation;
        print::note(match again.is_some_and(|again| again.checker == violation.checker) {
            true => "the file breaks the same promise in the simulator",
            false => {
                "the file does not break this promise with this seed: its times and its network are not exactly the same"
            }
        });
    }
    print::command(format!("saved; to run it on a real cluster: holdfast experiment run {}", shell_word(path)));
    Ok(())
}

/// A shorter file that fails in the same way. It is printed, or saved.
fn shrunk_file(script: &Script, seed: u64, path: Option<&Path>) -> Result<Script, CliError> {
    let (text, count) = saving::shrink(script, seed)?;
    let remain = format!("{count} of {} steps remain", script.plan.actions.len());
    if let Some(path) = path {
        writing::save(path, &save::marked(&text))?;
        print::note(format!("{remain}: they are saved in {}", path.display()));
    } else {
        print::note(format!("{remain}:"));
        text.lines().for_each(print::command);
    }
    Script::load(source::Source { text, ..script.source.clone() })
}

/// A shorter scenario that breaks the same promise.
fn shrunk(scenario: Scenario) -> Result<Scenario, CliError> {
    let broken =
        |scenario: &Scenario| quietly(|| sim::judged(scenario, |_| {})).ended.violation.map(|found| found.checker);
    let Some(checker) = broken(&scenario) else {
        return Err(CliError::refused("the scenario does not fail, so it cannot be shrunk"));
    };
    let step_count = scenario.steps.len();
    let shrunk = sim::shrink(&scenario, |candidate| broken(candidate) == Some(checker));
    print::note(format!("{} of {step_count} steps remain:", shrunk.steps.len()));
    for step in &shrunk.steps {
        print::note(sim::timeline::action_line(step.at_ms, &step.action));
    }
    Ok(shrunk)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minutes_are_a_number() {
        assert_eq!(parse_minutes("0.5"), Ok(0.5));
        for text in ["nan", "NaN", "soon", ""] {
            assert!(parse_minutes(text).unwrap_err().contains("expected minutes"), "{text}");
        }
    }
}
