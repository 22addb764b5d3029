//! One run of a search or of a shrinking, when it is over.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use anyhow::Context as _;
use console::error::CliError;
use faults::{Endpoint, Fault, FaultKind};
use trace::facts::{Change, Facts};
use trace::kept;
use trace::spans::short;

use super::runner::Plan;
use crate::report::{Conclusion, Outcome};
use crate::scenario::{Scenario, Step};
use crate::verdict::checks::check_run;
use crate::verdict::evaluation::Cause;
use crate::verdict::stakes::{NO_RECOVERY, has_recovered, healed_ms, touched_pods};

/// Has the standard error of the run.
pub(super) const OUTPUT_FILE: &str = "output";
/// Pods are asked for their roles every few seconds, so an answer counts for so long.
const ROLE_LASTS_MS: u64 = 5_000;
const HEADLINE_CHARS_MAX: usize = 200;
const OUTPUT_LINES_MAX: usize = 5;

pub(super) struct Trial {
    pub(super) number: usize,
    pub(super) plan: Plan,
    pub(super) run: kept::Run,
    pub(super) run_dir: PathBuf,
    dir: PathBuf,
    /// It is about the faults that took effect, if any did.
    pub(super) conclusion: Conclusion,
    pub(super) has_refused_faults: bool,
    /// Whether it has run to its end, and all client histories are right.
    pub(super) has_judged_loads: bool,
    /// The ways in which it has failed, those of client histories first.
    pub(super) failures: Vec<FailureKey>,
    /// The texts of the expectations that it has refuted, in the same order.
    pub(super) refuted: Vec<String>,
    /// Whether a client history is wrong, or Holdfast has broken a promise.
    pub(super) is_grave: bool,
    pub(super) hits: Vec<Hit>,
    /// Its result in one line.
    pub(super) headline: String,
    output_of_failed_step: String,
}

/// Two runs with equal keys have failed in the same way.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FailureKey {
    expectation: String,
    cause: Option<Cause>,
}

/// A step whose fault took effect.
pub(super) struct Hit {
    pub(super) verb: String,
    /// The roles of its pods at that time. `None` stands for pods without one.
    pub(super) roles: BTreeSet<Option<String>>,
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
        let Some(mut run) = kept::read(&run_dir)? else {
            let details = output.lines().map(str::to_owned).collect();
            return Err(CliError { details, ..CliError::refused(format!("run {number} has left no result")) });
        };
        name_original_file(&mut run, original);
        let (scenario, checked) = check_run(&run)?;
        let hits: Vec<Hit> = scenario.steps.iter().filter_map(|step| Hit::of(step, &run)).collect();
        let has_refused_faults = !hits.is_empty() && forget_refused_faults(&mut run.facts, &scenario);
        let outcome = Outcome::of(&run, &scenario, &checked, "");
        let mut wrong: Vec<_> = outcome.findings().filter(|one| !one.is_met && !one.is_undecided).collect();
        wrong.sort_by_key(|one| one.history.is_none());
        // The run has also checked the log of its setup, which is not kept. After a refused fault, it always ends with an error.
        let own_error = (!status.success() && !has_refused_faults).then_some("the run has ended with an error");
        let (conclusion, headline) = match undecided_reason(&run.facts, &hits).or(own_error) {
            Some(reason) if outcome.conclusion == Conclusion::Passed => {
                (Conclusion::Undecided, format!("Undecided: {reason}"))
            }
            _ => (outcome.conclusion, consistency::shorten(&outcome.headline, HEADLINE_CHARS_MAX)),
        };
        Ok(Self {
            is_grave: checked.is_err() || wrong.iter().any(|one| one.history.is_some()),
            number,
            plan,
            run_dir,
            dir,
            conclusion,
            has_refused_faults,
            has_judged_loads: run.failure.is_none()
                && outcome.conclusion != Conclusion::NotStarted
                && outcome.findings().all(|one| one.history.is_none() || one.is_met),
            refuted: wrong.iter().map(|one| one.text.clone()).collect(),
            failures: wrong
                .into_iter()
                .map(|one| FailureKey { expectation: one.text.clone(), cause: one.cause.clone() })
                .collect(),
            headline,
            output_of_failed_step: outcome.output_of_failed_step().to_owned(),
            hits,
            run,
        })
    }

    /// Its faults and its result in one line.
    pub(super) fn summary(&self) -> String {
        let verbs: Vec<&str> = self.hits.iter().map(|hit| &*hit.verb).collect();
        format!("{}. {}", if verbs.is_empty() { "no fault".to_owned() } else { verbs.join(", ") }, self.headline)
    }

    /// The error for a run without faults that has not passed, with the last lines of the step at which it broke off.
    pub(super) fn refusal(&self, message: &str) -> CliError {
        let lines: Vec<&str> = self.output_of_failed_step.lines().collect();
        let details = lines[lines.len().saturating_sub(OUTPUT_LINES_MAX)..].iter().map(ToString::to_string).collect();
        CliError { details, ..CliError::refused(message) }
    }

    /// Removes its files, unless they have been moved to the kept runs.
    pub(super) fn remove(self) -> anyhow::Result<()> {
        fs::remove_dir_all(&self.dir).with_context(|| format!("removing {}", self.dir.display()))
    }
}

/// A run has the name of the file that a finding would get, but a mistake in its setup is one of the user's file. A kept run stores
/// only the sentence of that mistake.
fn name_original_file(run: &mut kept::Run, original: &Path) {
    if let Some(failure) = run.failure.as_mut().filter(|_| run.never_began) {
        *failure = failure.replacen(&*run.source.path.to_string_lossy(), &original.to_string_lossy(), 1);
    }
}

/// A drawn fault may be impossible at its time, such as the crash of a pod that is down. The run still judges the others.
/// Returns whether there was such a fault.
fn forget_refused_faults(facts: &mut Facts, scenario: &Scenario) -> bool {
    let count = facts.steps.len();
    let is_optional = |step: &Step| step.may_fail && step.name.is_none() && step.command.injection().is_some();
    facts.steps.retain(|done| done.error.is_none() || !is_optional(&scenario.steps[done.index]));
    facts.steps.len() < count
}

/// A single run passes with such a remark. Nobody reads the remarks of the runs of a search, so here it is undecided.
fn undecided_reason(facts: &Facts, hits: &[Hit]) -> Option<&'static str> {
    if facts.histories.iter().any(|history| !has_recovered(history, facts)) {
        return Some(NO_RECOVERY);
    }
    let healed_ms = healed_ms(facts).unwrap_or(u64::MAX);
    let was_at_stake = |write: &Change| write.is_done && write.at_ms + write.took_ms <= healed_ms;
    if !facts.histories.is_empty() && !facts.changes.iter().any(was_at_stake) {
        return Some("no write was acknowledged before the faults had ended");
    }
    let is_harmless = !facts.histories.is_empty() && !hits.is_empty() && hits.iter().all(|hit| hit.roles.is_empty());
    (is_harmless && facts.faults.iter().all(|fault| fault.kind.account().is_none())).then_some("no fault touched a pod")
}

/// The pods that a fault has touched. Of a split, only the side that is cut off.
fn victims<'a>(fault: &Fault, facts: &'a Facts) -> BTreeSet<&'a str> {
    let mut pods = touched_pods(fault, facts);
    if let FaultKind::Split { others, .. } = &fault.kind {
        for other in others {
            if let Endpoint::Pod { namespace, name } = other {
                pods.remove(&*format!("{namespace}/{name}"));
            }
        }
    }
    pods
}

impl Hit {
    fn of(step: &Step, run: &kept::Run) -> Option<Self> {
        let facts = &run.facts;
        let by = step.place.as_caller(&run.source);
        let faults: Vec<&Fault> = facts.faults.iter().filter(|fault| fault.by == by).collect();
        let at_ms = faults.first()?.since_ms;
        let present =
            || facts.roles.iter().filter(|role| (role.since_ms..=role.until_ms + ROLE_LASTS_MS).contains(&at_ms));
        let mut roles = BTreeSet::new();
        for pod in faults.iter().flat_map(|fault| victims(fault, facts)) {
            let own: Vec<_> =
                present().filter(|role| short(&role.pod) == short(pod)).map(|role| Some(role.pick.clone())).collect();
            roles.extend(if own.is_empty() { vec![None] } else { own });
        }
        Some(Self { verb: step.command.injection()?.verb().to_owned(), roles })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pass_needs_a_touched_pod_and_writes_before_and_after_the_end_of_the_faults() {
        for (writes_ms, is_touched, expected) in [
            (&[50, 300][..], true, None),
            (&[150, 300], true, None),
            (&[50, 150], true, Some(NO_RECOVERY)),
            (&[300], true, Some("no write was acknowledged before the faults had ended")),
            (&[50, 300], false, Some("no fault touched a pod")),
        ] {
            let kind = FaultKind::Kill { target: faults::ProcessName::Node(1) };
            let write = |&at_ms| Change {
                load: "w".into(),
                client: 0,
                at_ms,
                took_ms: 1,
                is_done: true,
                request: String::new(),
            };
            let facts = Facts {
                faults: vec![Fault { id: 1, kind, since_ms: 100, until_ms: Some(200), by: String::new() }],
                histories: serde_json::from_value(json!([{"load": "w", "model": "set", "beganMs": 0}])).unwrap(),
                changes: writes_ms.iter().map(write).collect(),
                ..Facts::default()
            };
            let hit = Hit { verb: "kill".into(), roles: is_touched.then_some(None).into_iter().collect() };
            assert_eq!(undecided_reason(&facts, &[hit]), expected, "{writes_ms:?}");
        }
    }
}
