//! One run of a search or of a shrinking, when it is over.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use anyhow::Context as _;
use console::error::CliError;
use console::print::some_names;
use report::Outcome;
use timeline::Timeline;
use verdict::evaluation::{Cause, Finding};
use verdict::evidence::{Evidence, FaultEvidence, faults};
use verdict::{Conclusion, FailureKind, Judgement, check_run, notes};

use super::runner::Plan;

/// Has the standard error of the run.
pub(super) const OUTPUT_FILE: &str = "output";
const HEADLINE_CHARS_MAX: usize = 200;
const OUTPUT_LINES_MAX: usize = 5;

pub(super) struct Trial {
    pub(super) number: usize,
    pub(super) plan: Plan,
    pub(super) run: Timeline,
    /// `None` for an episode, which has no files.
    pub(super) run_dir: Option<PathBuf>,
    dir: Option<PathBuf>,
    pub(super) judgement: Judgement,
    /// The lines `not covered:` of its findings.
    pub(super) not_covered: Vec<String>,
    /// The notes about containers that have ended without a fault.
    pub(super) restarts: Vec<String>,
    /// The pods whose clients had no answer before the first fault.
    silent_pods: BTreeSet<String>,
    /// Whether it has run to its end, and all client histories are right.
    pub(super) has_judged_loads: bool,
    /// The ways in which it has failed, those of client histories first.
    pub(super) failures: Vec<FailureKey>,
    /// The texts of the expectations that it has refuted, in the same order.
    pub(super) refuted: Vec<String>,
    /// Whether a client history is wrong, or Holdfast has broken a promise.
    pub(super) is_grave: bool,
    pub(super) faults: Vec<FaultEvidence>,
    /// Its result in one line.
    pub(super) headline: String,
    output_of_failed_step: String,
    pub(super) step_errors: Vec<String>,
    pub(super) secret_values: BTreeSet<timeline::SecretValue>,
}

/// Two runs with equal keys have failed in the same way.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FailureKey {
    expectation: String,
    cause: Option<Cause>,
}

impl Trial {
    /// `dir` has the kept run, unless the scenario was refused. `original` is the user's file.
    pub(super) fn read(
        number: usize,
        plan: Plan,
        dir: PathBuf,
        status: ExitStatus,
        original: &Path,
    ) -> Result<Self, CliError> {
        let failed = || format!("reading {}", dir.display());
        let output = String::from_utf8_lossy(&fs::read(dir.join(OUTPUT_FILE)).with_context(failed)?).into_owned();
        let mut entries = fs::read_dir(&dir).with_context(failed)?.flatten().map(|entry| entry.path());
        let run_dir = entries.find(|path| path.is_dir()).unwrap_or_else(|| dir.clone());
        let Some(run) = trace::read_run(&run_dir)? else {
            let details = output.lines().map(str::to_owned).collect();
            return Err(CliError { details, ..CliError::refused(format!("run {number} has left no result")) });
        };
        let trial = Self { number, run_dir: Some(run_dir), dir: Some(dir), ..Self::of(plan, run, original)? };
        if trial.conclusion() == Conclusion::Passed && !status.success() {
            let details = output.lines().map(str::to_owned).collect();
            return Err(CliError {
                details,
                ..CliError::refused(format!("run {number} has passed, and then ended with {status}"))
            });
        }
        Ok(trial)
    }

    /// Judges a run or an episode. It has no number yet.
    pub(super) fn of(plan: Plan, mut run: Timeline, original: &Path) -> Result<Self, CliError> {
        name_original_file(&mut run, original);
        let (scenario, checked) = check_run(&run)?;
        let outcome = Outcome::new(&run, &scenario, &checked, "");
        let judgement = &outcome.judgement;
        let wrong = judgement.refuted();
        Ok(Self {
            is_grave: checked.is_err() || wrong.iter().any(|one| one.history.is_some()),
            number: 0,
            plan,
            run_dir: None,
            dir: None,
            not_covered: judgement.not_covered().collect(),
            restarts: notes::restarts(&run),
            silent_pods: judgement.evidence.iter().flat_map(Evidence::silent_pods).map(str::to_owned).collect(),
            has_judged_loads: run.failure.is_none()
                && judgement.conclusion() != Conclusion::NotStarted
                && judgement.findings().all(|one| one.history.is_none() || one.is_met),
            refuted: wrong.iter().map(|one| one.text.clone()).collect(),
            failures: wrong
                .into_iter()
                .map(|one| FailureKey { expectation: one.text.clone(), cause: one.cause.clone() })
                .collect(),
            headline: consistency::shorten(&judgement.headline, HEADLINE_CHARS_MAX),
            step_errors: outcome.step_errors().map(|error| consistency::shorten(error, HEADLINE_CHARS_MAX)).collect(),
            secret_values: outcome.secret_values.clone(),
            output_of_failed_step: outcome.output_of_failed_step().to_owned(),
            faults: faults::collect(&scenario, &run),
            judgement: outcome.judgement,
            run,
        })
    }

    pub(super) const fn conclusion(&self) -> Conclusion {
        self.judgement.conclusion()
    }

    /// Puts the failures first that have a kind which is wanted, so that shrinking keeps one of them.
    pub(super) fn prefer_failures(&mut self, is_wanted: impl Fn(FailureKind) -> bool) {
        let refuted = self.judgement.refuted();
        let wanted = refuted.iter().filter(|one| one.failures.iter().any(|kind| is_wanted(*kind)));
        let wanted: BTreeSet<&String> = wanted.map(|one| &one.text).collect();
        self.failures.sort_by_key(|key| !wanted.contains(&key.expectation));
        self.refuted.sort_by_key(|text| !wanted.contains(text));
    }

    /// Whether its first failure is on record: in a client history, or in the log. The others may rest on a timeout.
    pub(super) fn is_failure_recorded(&self) -> bool {
        let is_recorded = |one: &&Finding| one.history.is_some() || one.failures.contains(&FailureKind::BrokenPromise);
        self.judgement.refuted().into_iter().filter(is_recorded).any(|one| Some(&one.text) == self.refuted.first())
    }

    /// Its faults and its result in one line.
    pub(super) fn summary(&self) -> String {
        let verbs: Vec<&str> =
            self.faults.iter().filter(|fault| fault.period.is_some()).map(|fault| fault.verb).collect();
        format!("{}. {}", if verbs.is_empty() { "no fault".to_owned() } else { verbs.join(", ") }, self.headline)
    }

    /// The error that ends a search if some pods took no part in this run. Its user would believe that they were tested.
    pub(super) fn silence(&self) -> Option<CliError> {
        let reason = format!(
            "the search is undecided: before any fault, no response came from {}",
            some_names(&self.silent_pods)
        );
        let hint = "a longer `ready` waits for them; a command that refuses at a replica must print that word";
        (!self.silent_pods.is_empty()).then(|| CliError::refused(reason).hint(hint))
    }

    /// The error for a run without faults that has not passed, with the last lines of the step at which it broke off.
    pub(super) fn refusal(&self, message: &str) -> CliError {
        let lines: Vec<&str> = self.output_of_failed_step.lines().collect();
        let details = lines[lines.len().saturating_sub(OUTPUT_LINES_MAX)..].iter().map(ToString::to_string).collect();
        CliError { details, ..CliError::refused(message) }
    }

    /// Removes its files, unless they have been moved to the kept runs.
    pub(super) fn remove(self) -> anyhow::Result<()> {
        self.dir
            .iter()
            .try_for_each(|dir| fs::remove_dir_all(dir).with_context(|| format!("removing {}", dir.display())))
    }
}

/// A run has the name of the file that a finding would get, but a mistake in its setup is one of the user's file. A kept run stores
/// only the sentence of that mistake.
fn name_original_file(run: &mut Timeline, original: &Path) {
    if let Some(failure) = run.failure.as_mut().filter(|_| run.never_began) {
        *failure = failure.replacen(&*run.source.path.to_string_lossy(), &original.to_string_lossy(), 1);
    }
}
