//! Shrinks a scenario that has failed, runs the result several times, and keeps it with its report.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use console::error::CliError;
use console::print;
use trace::kept;

use super::Shrinking;
use super::runner::{Plan, Runner};
use super::shrinker::{Origin, Shrinker};
use super::trial::{FailureKey, Trial};
use crate::report::{self, Outcome};
use crate::scenario::writing;
use crate::verdict::Conclusion;

const SHRINK_MS_DEFAULT: u64 = 600_000;
const REPEATS_DEFAULT: u8 = 5;

/// The shortest scenario so far. Its file is written at once, so that no end of this process can lose it.
struct Finding<'a> {
    runner: &'a mut Runner,
    best: Trial,
    /// The run that failed first, once another one is the best.
    first: Option<Trial>,
    /// The way in which that has failed.
    failure: FailureKey,
    /// The other ways in which runs have failed. The first run of each is kept.
    other_failures: BTreeSet<FailureKey>,
    /// The runs of the final scenario.
    repeats: usize,
    failed: usize,
}

/// `first` has failed. The finding is kept also after a signal, or if a further run cannot be made. Returns the
/// directory of its run.
pub(super) async fn report(
    runner: &mut Runner,
    first: Trial,
    origin: Origin,
    flags: &Shrinking,
) -> Result<PathBuf, CliError> {
    let failure = first.failures.first().cloned().expect("invariant: a wrong run has a finding");
    let mut finding =
        Finding { runner, best: first, first: None, failure, other_failures: BTreeSet::new(), repeats: 0, failed: 0 };
    let improving = async {
        finding.save()?;
        if flags.shrink_ms == Some(0) && flags.repeats == Some(0) {
            return Ok(());
        }
        Outcome::from_kept(&finding.best.run)?.print_findings();
        finding.print_steps();
        finding.shrink(origin, flags.shrink_ms.unwrap_or(SHRINK_MS_DEFAULT)).await?;
        finding.choose(flags.repeats.unwrap_or(REPEATS_DEFAULT).into()).await
    };
    if let Err(error) = improving.await {
        print::error(&error);
    }
    finding.keep()
}

impl Finding<'_> {
    fn save(&mut self) -> Result<(), CliError> {
        let source = &self.best.run.source;
        self.runner.best = format!("{} fails, with {}", source.path.display(), steps_text(self.best.plan.steps.len()));
        writing::save_privately(source)
    }

    fn fails_alike(&self, trial: &Trial) -> bool {
        trial.conclusion() == Conclusion::Wrong && trial.failures.contains(&self.failure)
    }

    /// Takes a run as the best one if it has failed in the same way. Returns whether it has.
    fn consider(&mut self, trial: Trial) -> Result<bool, CliError> {
        if !self.fails_alike(&trial) {
            if trial.is_grave && self.other_failures.insert(trial.failures[0].clone()) {
                print::note(format!("note: run {} has failed in another way", trial.number));
                self.runner.keep(&trial)?;
            }
            trial.remove()?;
            return Ok(false);
        }
        let former = std::mem::replace(&mut self.best, trial);
        self.save()?;
        match self.first {
            Some(_) => former.remove()?,
            None => self.first = Some(former),
        }
        Ok(true)
    }

    /// An expectation that something happens is also missed if nothing is done. Then each shorter scenario would seem to fail.
    async fn fails_without_steps(&mut self) -> Result<bool, CliError> {
        let plan = Plan::new(Vec::new(), self.best.plan.seed);
        if self.best.is_grave || !self.runner.can_start() || self.runner.draft.parse(&plan).is_err() {
            return Ok(false);
        }
        self.runner.start(plan)?;
        // It may be refused, because an expectation names a pod that a step makes.
        Ok(matches!(self.runner.next().await.inspect_err(note_refusal), Ok(Some(trial)) if self.fails_alike(&trial)))
    }

    async fn shrink(&mut self, origin: Origin, for_ms: u64) -> Result<(), CliError> {
        self.runner.cancel().await?;
        self.runner.begin("shrinking", Some(for_ms));
        if origin == Origin::Written && self.fails_without_steps().await? {
            print::note("note: the expectation is also missed without any step, so the scenario is not shrunk");
            return Ok(());
        }
        let mut shrinker = Shrinker::new(&self.best.plan.steps, origin);
        let mut cuts = BTreeMap::new();
        loop {
            while self.runner.can_start()
                && let Some((cut, steps)) = shrinker.propose()
            {
                // The choice of `any` depends on the position of its step, so each further try gets another seed.
                let seed = self.best.plan.seed.wrapping_add(u64::from(shrinker.tries(&cut) - 1));
                let plan = Plan { steps, seed, fields: self.best.plan.fields.clone() };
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
            if self.fails_alike(&trial) && !shrinker.is_confirmed_by_failure(&cut) {
                trial.remove()?;
            } else if self.consider(trial)? {
                print::sentence(&self.runner.best);
                self.runner.cancel().await?;
                shrinker.accept(&cut, std::mem::take(&mut cuts).into_values());
            }
        }
        if for_ms > 0 && (!cuts.is_empty() && self.runner.is_interrupted || shrinker.propose().is_some()) {
            print::note(
                "note: not all shorter scenarios were tried; `experiment run --shrink` goes on from the saved one",
            );
        }
        Ok(())
    }

    /// Repeats the shortest scenario. If that fails in less than four of five runs, the first one is repeated, too, and the one
    /// that fails more often stays.
    async fn choose(&mut self, count: usize) -> Result<(), CliError> {
        let first = self.first.take();
        self.repeat(count).await?;
        let Some(first) = first.filter(|_| self.repeats == count && self.failed * 5 < count * 4) else { return Ok(()) };
        print::note(format!(
            "note: the shorter scenario has failed in {} of {count} runs, so the first one is repeated",
            self.failed
        ));
        let (shorter, failed) = (std::mem::replace(&mut self.best, first), self.failed);
        self.save()?;
        self.repeat(count).await?;
        if failed > 0 && self.failed <= failed {
            (self.best, self.failed, self.repeats) = (shorter, failed, count);
        }
        self.save()
    }

    fn print_steps(&self) {
        print::line(format!("{}:", self.runner.best));
        writing::steps(&self.best.plan.steps).items().iter().for_each(|step| print::lines(&writing::item_line(step)));
    }

    async fn repeat(&mut self, count: usize) -> Result<(), CliError> {
        (self.repeats, self.failed) = (0, 0);
        self.runner.keeps_volumes = true;
        let mut plans = std::iter::repeat_n(self.best.plan.clone(), count);
        loop {
            self.runner.begin(&format!("repeating, {} of {count}", self.repeats + 1), None);
            while self.runner.can_start()
                && let Some(plan) = plans.next()
            {
                self.runner.start(plan)?;
            }
            let Some(trial) = self.runner.next().await? else { return Ok(()) };
            self.repeats += 1;
            self.failed += usize::from(self.consider(trial)?);
        }
    }

    /// Adds the count of the repeats to the report, keeps the run, and prints the result.
    fn keep(self) -> Result<PathBuf, CliError> {
        let Self { repeats, failed, .. } = self;
        let note = match repeats {
            0 => "this scenario has failed once, and was not run again".to_owned(),
            _ => format!("this scenario was run again, and has failed in this way in {failed} of {repeats} runs"),
        };
        let dir = publish(self.runner, &self.best, &note)?;
        self.print_steps();
        print_sharing(&dir);
        Ok(dir)
    }
}

/// Keeps a run with a note in its report, and prints its findings. Returns its directory.
pub(super) fn publish(runner: &Runner, trial: &Trial, note: &str) -> Result<PathBuf, CliError> {
    let dir = runner.keep(trial)?;
    kept::write_note(&dir, note).context("writing the report")?;
    let run = kept::read(&dir)?.context("the kept run is gone")?;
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
