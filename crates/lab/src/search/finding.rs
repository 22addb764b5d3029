//! Shrinks a scenario that has failed, runs the result several times, and keeps it with its report.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use console::duration::now_ms;
use console::error::CliError;
use console::print;
use report::Outcome;
use scenario::rate::Rate;
use scenario::writing;
use timeline::kept;
use verdict::Conclusion;

use super::Shrinking;
use super::runner::{Plan, Runner};
use super::shrinker::{Cut, Origin, Shrinker};
use super::trial::{FailureKey, Trial};

const SHRINK_MS_DEFAULT: u64 = 600_000;
const SHRINKING: &str = "shrinking";
const REPEATS_DEFAULT: u8 = 5;
/// Further repeats of a rare failure start for so long.
const MEASURING_MS: u64 = 300_000;

/// A run that has failed, and how often its plan has.
pub(super) struct Sighting {
    pub(super) trial: Trial,
    pub(super) rate: Rate,
}

/// The shortest scenario so far. Its file is written at once, so that no end of this process can lose it.
struct Finding<'a> {
    runner: &'a mut Runner,
    best: Sighting,
    /// The scenario before the shrinking, once a shorter one is the best.
    longer: Option<Sighting>,
    /// The way in which it has failed.
    failure: FailureKey,
    /// The other ways in which runs have failed. The first run of each is kept.
    other_failures: BTreeSet<FailureKey>,
}

/// The finding is kept also after a signal, or if a further run cannot be made. Returns the directory of its run.
pub(super) async fn report(
    runner: &mut Runner,
    first: Sighting,
    origin: Origin,
    flags: &Shrinking,
) -> Result<PathBuf, CliError> {
    let failure = first.trial.failures.first().cloned().expect("invariant: a wrong run has a finding");
    let mut finding = Finding { runner, best: first, longer: None, failure, other_failures: BTreeSet::new() };
    if let Err(error) = Box::pin(finding.improve(origin, flags)).await {
        print::error(&error);
    }
    finding.keep()
}

impl Finding<'_> {
    async fn improve(&mut self, origin: Origin, flags: &Shrinking) -> Result<(), CliError> {
        self.save()?;
        if flags.shrink_ms == Some(0) && flags.repeats == Some(0) {
            return Ok(());
        }
        Outcome::from_kept(&self.best.trial.run)?.print_findings();
        self.print_steps();
        let (for_ms, began_ms) = (flags.shrink_ms.unwrap_or(SHRINK_MS_DEFAULT), now_ms());
        let seemed_certain = self.best.rate.has_never_passed();
        self.runner.cancel().await?;
        self.runner.begin(SHRINKING, Some(for_ms));
        if origin == Origin::Written && self.fails_without_steps().await? {
            print::note("note: the expectation is also missed without any step, so the scenario is not shrunk");
            return self.choose(flags.repeats).await;
        }
        self.shrink(origin, for_ms).await?;
        let left_ms = for_ms.saturating_sub(now_ms().saturating_sub(began_ms));
        self.choose(flags.repeats).await?;
        // The shorter scenarios may have passed by luck.
        if seemed_certain && !self.best.rate.is_high() {
            self.runner.begin(SHRINKING, Some(left_ms));
            self.shrink(origin, left_ms).await?;
            if self.longer.is_some() {
                self.choose(flags.repeats).await?;
            }
        }
        Ok(())
    }

    fn save(&mut self) -> Result<(), CliError> {
        let Sighting { trial, rate } = &self.best;
        let path = self.runner.draft.save(&trial.plan, *rate)?;
        self.runner.best = format!("{} fails, with {}", path.display(), steps_text(trial.plan.steps.len()));
        Ok(())
    }

    fn fails_alike(&self, trial: &Trial) -> bool {
        trial.conclusion() == Conclusion::Wrong && trial.failures.contains(&self.failure)
    }

    /// Removes a run that has not failed in the same way, unless it shows another grave failure.
    fn set_aside(&mut self, trial: Trial) -> Result<(), CliError> {
        if trial.is_grave && self.other_failures.insert(trial.failures[0].clone()) {
            print::note(format!("note: run {} has failed in another way", trial.number));
            self.runner.keep(&trial)?;
        }
        Ok(trial.remove()?)
    }

    /// An expectation that something happens is also missed if nothing is done. Then each shorter scenario would seem to fail.
    async fn fails_without_steps(&mut self) -> Result<bool, CliError> {
        let plan = Plan::new(Vec::new(), self.best.trial.plan.seed);
        if self.best.trial.is_grave || !self.runner.can_start() || self.runner.draft.parse(&plan).is_err() {
            return Ok(false);
        }
        self.runner.start(plan)?;
        // It may be refused, because an expectation names a pod that a step makes.
        Ok(matches!(self.runner.next().await.inspect_err(note_refusal), Ok(Some(trial)) if self.fails_alike(&trial)))
    }

    async fn shrink(&mut self, origin: Origin, for_ms: u64) -> Result<(), CliError> {
        let mut shrinker = Shrinker::new(&self.best.trial.plan.steps, origin).for_rate(self.best.rate);
        let mut cuts = BTreeMap::new();
        // The failed runs and all runs of each cut.
        let mut counts = BTreeMap::<Cut, (u32, u32)>::new();
        loop {
            while self.runner.can_start()
                && let Some((cut, steps)) = shrinker.propose()
            {
                let best = &self.best.trial.plan;
                // The choice of `any` depends on the position of its step, so each further try gets another seed.
                let seed = best.seed.wrapping_add(u64::from(shrinker.tries(&cut) - 1));
                let plan = Plan { steps, seed, fields: best.fields.clone() };
                // An expectation may name a step that the cut has removed.
                if self.runner.draft.parse(&plan).is_ok() {
                    cuts.insert(self.runner.start(plan)?, cut);
                }
            }
            let trial = match self.runner.next().await {
                Ok(Some(trial)) => trial,
                Ok(None) => break,
                // A step may name a pod that a removed step would have made.
                Err(refusal) if origin == Origin::Written => {
                    note_refusal(&refusal);
                    continue;
                }
                Err(error) => return Err(error),
            };
            let cut = cuts.remove(&trial.number).expect("invariant: each run has a cut");
            let has_failed = self.fails_alike(&trial);
            let (failed, runs) = counts.entry(cut.clone()).or_default();
            (*failed, *runs) = (*failed + u32::from(has_failed), *runs + 1);
            match Rate::new(*failed, *runs).filter(|_| has_failed) {
                None => self.set_aside(trial)?,
                Some(_) if !shrinker.is_confirmed_by_failure(&cut) => trial.remove()?,
                Some(rate) => {
                    let former = std::mem::replace(&mut self.best, Sighting { trial, rate });
                    self.save()?;
                    match self.longer {
                        Some(_) => former.trial.remove()?,
                        None => self.longer = Some(former),
                    }
                    print::sentence(&self.runner.best);
                    self.runner.cancel().await?;
                    shrinker.accept(&cut, std::mem::take(&mut cuts).into_values());
                    counts.clear();
                }
            }
        }
        if for_ms > 0 && (!cuts.is_empty() && self.runner.is_interrupted || shrinker.propose().is_some()) {
            print::note(
                "note: not all shorter scenarios were tried; `experiment run --shrink` goes on from the saved one",
            );
        }
        Ok(())
    }

    /// Measures the shortest scenario. If that often passes and the longer one does not, the longer one stays.
    async fn choose(&mut self, repeats: Option<u8>) -> Result<(), CliError> {
        self.measure(repeats).await?;
        let is_worth_runs = repeats != Some(0) && !self.runner.is_interrupted && !self.best.rate.is_high();
        let Some(longer) = self.longer.take().filter(|longer| is_worth_runs && longer.rate.is_high()) else {
            return Ok(());
        };
        let rate = self.best.rate;
        print::note(format!("note: the shorter scenario has failed in {rate} runs, so the first one is repeated"));
        let shorter = std::mem::replace(&mut self.best, longer);
        self.save()?;
        self.repeat(repeats.unwrap_or(REPEATS_DEFAULT).into(), |_| false).await?;
        if !self.best.rate.is_high() {
            self.best = shorter;
        }
        self.save()
    }

    /// Repeats the best scenario as often as the user says. Otherwise a rare failure gets further runs.
    async fn measure(&mut self, repeats: Option<u8>) -> Result<(), CliError> {
        let count = repeats.unwrap_or(REPEATS_DEFAULT).into();
        self.repeat(count, |rate| repeats.is_none() && !rate.is_measured()).await
    }

    /// Runs the best scenario `count` times, and then for a while as long as its rate `needs_more`.
    async fn repeat(&mut self, count: usize, needs_more: impl Fn(Rate) -> bool) -> Result<(), CliError> {
        self.runner.keeps_volumes = true;
        let (mut started, mut ended) = (0, 0);
        loop {
            if ended < count {
                self.runner.begin(&format!("repeating, {} of {count}", ended + 1), None);
            } else if ended == count {
                self.runner.begin("measuring its rate", Some(MEASURING_MS));
            }
            while self.runner.can_start() && (started < count || ended >= count && needs_more(self.best.rate)) {
                self.runner.start(self.best.trial.plan.clone())?;
                started += 1;
            }
            let Some(trial) = self.runner.next().await? else { return Ok(()) };
            ended += 1;
            let has_failed = self.fails_alike(&trial);
            self.best.rate = self.best.rate.after(has_failed);
            if has_failed {
                std::mem::replace(&mut self.best.trial, trial).remove()?;
            } else {
                self.set_aside(trial)?;
            }
            self.save()?;
        }
    }

    fn print_steps(&self) {
        print::line(format!("{}:", self.runner.best));
        let steps = writing::steps(&self.best.trial.plan.steps);
        steps.items().iter().for_each(|step| print::lines(&writing::item_line(step)));
    }

    /// Adds the rate to the report, keeps the run, and prints the result.
    fn keep(self) -> Result<PathBuf, CliError> {
        let rate = self.best.rate;
        let note = match rate.times() {
            _ if rate == Rate::ONCE => "this scenario has failed once, and was not run again".to_owned(),
            1 => format!("this scenario has failed in this way in {rate} runs"),
            times => {
                format!("this scenario has failed in this way in {rate} runs, so a fix must pass it {times} times")
            }
        };
        let dir = publish(self.runner, &self.best.trial, &note)?;
        self.print_steps();
        print_sharing(&dir);
        Ok(dir)
    }
}

/// Keeps a run with a note in its report, and prints its findings. Returns its directory.
pub(super) fn publish(runner: &Runner, trial: &Trial, note: &str) -> Result<PathBuf, CliError> {
    let dir = runner.keep(trial)?;
    kept::write_note(&dir, note).context("writing the report")?;
    let run = trace::read_run(&dir)?.context("the kept run is gone")?;
    let outcome = Outcome::from_kept(&run)?;
    report::write(&outcome, &dir).context("writing the report")?;
    outcome.print_findings();
    Ok(dir)
}

pub(super) fn print_sharing(dir: &Path) {
    print::command(format!("to send it: holdfast experiment share {}", local_cluster::shell_word(dir)));
}

fn note_refusal(refusal: &CliError) {
    print::note(format!("note: {}: {}", refusal.message, refusal.details.join("; ")));
}

fn steps_text(count: usize) -> String {
    if count == 1 { "1 step".to_owned() } else { format!("{count} steps") }
}
