//! Checks how much data each finding is based on. With no data, the finding is undecided. With partial data, its evidence says
//! so.

use scenario::condition::Condition;
use scenario::expectation::{Claim, Expectation, Measure, Mode, Requirement};
use scenario::objects::Target;
use timeline::Snapshot;
use timeline::facts::{Change, seconds};
use timeline::spans::Span;

use super::{Evaluator, Finding};
use crate::account_hits::has_idle_fault_object;
use crate::evidence::faults;

const LOG_DROPPED: &str = "the servers had dropped the first events of the run";
const NO_CHANGE: &str = "the load made no change in that time";

impl Evaluator<'_> {
    pub(super) fn qualify(&self, expectation: &Expectation, finding: &mut Finding) {
        if finding.history.is_some() {
            return;
        }
        let Some(origin_ms) = self.origin_ms(expectation) else {
            return finding.withdraw("its step was not executed");
        };
        let windows = self.windows(expectation, origin_ms);
        finding.lacks_period = windows.is_empty();
        if let Some(reason) = self.undecided_reason(expectation, finding.is_met, &windows) {
            finding.withdraw(&reason);
        } else if finding.is_met {
            finding.not_covered = self.not_covered(expectation, origin_ms, &windows);
        }
    }

    /// Returns the reason why the run cannot decide an expectation, if there is one.
    fn undecided_reason(&self, expectation: &Expectation, is_met: bool, windows: &[Span]) -> Option<String> {
        let lacks_log = self.timeline.facts.lacks_first_batches;
        let is_steady = matches!(expectation.mode, Mode::SteadyBefore | Mode::SteadyAfter);
        let reason = match &expectation.claim {
            _ if windows.is_empty() => "the run has no such time",
            Claim::History(..) => "the load did not begin",
            Claim::State(_) if lacks_log && !matches!(expectation.mode, Mode::End | Mode::SteadyAfter) => LOG_DROPPED,
            Claim::Kept(_) | Claim::KubernetesAccepts | Claim::Measure { measure: Measure::Holds, .. } if lacks_log => {
                LOG_DROPPED
            }
            Claim::NoJobFails if lacks_log && is_met => LOG_DROPPED,
            Claim::Object(claim) if lacks_log && claim.counts_creations() => LOG_DROPPED,
            Claim::Object(claim) => match self.objects_of(claim) {
                None => "the cluster has no such kind",
                Some(found) if found.is_empty() && is_met && claim.max_creations > Some(0) => {
                    "no such object existed during the run"
                }
                Some(_) => return None,
            },
            Claim::OperatorRests | Claim::OperatorStaysUp if self.requests_of_operator().next().is_none() => {
                "its account has sent no request"
            }
            Claim::OperatorRests if is_met && has_idle_fault_object(&self.timeline.facts) => {
                "a Fault object has hit no request"
            }
            Claim::Recovers => return self.recovery().undecided_reason,
            Claim::Observed(requirement) => return self.observe(requirement).err(),
            Claim::State(asked) if is_met => return self.lack_of_objects(&asked.awaited.condition, is_steady),
            Claim::Kept(load) if self.kept_of_done(load).1 == 0 => "no change was acknowledged",
            Claim::Measure { measure: Measure::Quantile { load, .. }, .. } => {
                let changes = self.changes_within(load, windows);
                if changes.is_empty() {
                    NO_CHANGE
                } else if is_met && changes.iter().all(|change| !change.is_done) {
                    return Some(format!("none of its {} changes was acknowledged", changes.len()));
                } else {
                    return None;
                }
            }
            Claim::Measure { measure: Measure::Count { load, is_done }, .. } if is_met => {
                // A request that is still pending when the window starts is evidence that no change succeeded, but not that none failed.
                let is_waiting = |change: &Change| {
                    let lasts = |window: &Span| (change.at_ms..=change.at_ms + change.took_ms).contains(&window.start);
                    *is_done && change.load == *load && windows.iter().any(lasts)
                };
                if !self.changes_within(load, windows).is_empty() || self.timeline.facts.changes.iter().any(is_waiting)
                {
                    return None;
                }
                NO_CHANGE
            }
            Claim::Checker { is_excused: false, .. } if is_met && self.checked.is_err() => {
                "the check has ended at the violation that another checker has found"
            }
            _ => return None,
        };
        Some(reason.to_owned())
    }

    fn lack_of_objects(&self, condition: &Condition, is_steady: bool) -> Option<String> {
        if self.snapshots.iter().any(|(_, snapshot)| condition.has_object_in(snapshot)) {
            return self.absent_object(condition).filter(|_| !is_steady);
        }
        let last = self.snapshots.last().map(|(_, snapshot)| snapshot);
        match condition.objects().zip(last).and_then(|(objects, snapshot)| objects.unknown_kind(snapshot)) {
            Some(word) => Some(format!("the cluster has no kind {word:?}")),
            // The setup may have deleted the object.
            None if is_steady => None,
            None => Some("no such object existed during the run".to_owned()),
        }
    }

    /// Describes an object that the condition names along with others, but that never existed. Without it, the condition could not
    /// become true.
    fn absent_object(&self, condition: &Condition) -> Option<String> {
        let Condition::Met { objects, .. } = condition else { return None };
        let named = objects.find(&self.snapshots.last()?.1).into_iter().filter(|target| target.uid.is_none());
        let is_absent = |target: &Target| {
            let is_it = |other: &Target| {
                other.uid.is_some() && (&other.kind, &other.key.name) == (&target.kind, &target.key.name)
            };
            !self.snapshots.iter().any(|(_, snapshot)| objects.find(snapshot).iter().any(is_it))
        };
        let Target { kind, key, .. } = named.into_iter().find(is_absent)?;
        Some(format!("{kind}/{} did not exist during the run", key.name))
    }

    /// Returns each snapshot that overlaps these windows, with the length of the overlap.
    fn snapshots_within(&self, windows: &[Span]) -> impl Iterator<Item = (&Snapshot, u64)> {
        let ends = self.snapshots.iter().skip(1).map(|(at_ms, _)| *at_ms).chain([u64::MAX]);
        self.snapshots.iter().zip(ends).filter_map(move |((since_ms, snapshot), until_ms)| {
            let touched = windows.iter().filter(|window| *since_ms < window.end && window.start < until_ms);
            let parts = touched.map(|window| until_ms.min(window.end).saturating_sub(window.start.max(*since_ms)));
            Some((snapshot, parts.max()?))
        })
    }

    /// Describes how long a status condition was stale, that is, set for an earlier generation.
    fn stale_time(&self, condition: &Condition, windows: &[Span]) -> Option<String> {
        let Condition::Met { objects, wanted, .. } = condition else { return None };
        let is_stale = |(snapshot, _): &(&Snapshot, u64)| {
            objects.find(snapshot).iter().filter_map(|target| target.json(snapshot)).any(|one| wanted.is_stale(&one))
        };
        let total_ms: u64 = self.snapshots_within(windows).filter(is_stale).map(|(_, ms)| ms).sum();
        (total_ms > 0).then(|| format!("{}, in which the condition was of an earlier generation", seconds(total_ms)))
    }

    /// Describes a condition that was already true before its step could have an effect.
    fn early_truth(&self, condition: &Condition, mode: Mode, origin_ms: u64) -> Option<String> {
        let phases = self.phases_of(condition, mode, origin_ms);
        let before = phases.iter().rev().find(|phase| phase.since_ms < origin_ms)?;
        before.is_true.then(|| "the effect of its step, because the condition was true before it".to_owned())
    }

    /// Returns a note if one of the condition's several objects met it. A `never` expectation fails only if all of them meet it
    /// at the same time.
    fn lone_object(&self, condition: &Condition, windows: &[Span]) -> Option<String> {
        let Condition::Met { objects, wanted, .. } = condition else { return None };
        let Target { kind, key, .. } = self.snapshots_within(windows).find_map(|(snapshot, _)| {
            let meets = |target: &Target| target.json(snapshot).is_some_and(|object| wanted.is_shown(&object));
            Some(objects.find(snapshot)).filter(|all| all.len() > 1)?.into_iter().find(meets)
        })?;
        Some(format!("the condition is about all its objects at once, and {kind}/{} has met it alone", key.name))
    }

    /// Returns the parts of a met expectation that the run did not test.
    fn not_covered(&self, expectation: &Expectation, origin_ms: u64, windows: &[Span]) -> Vec<String> {
        let facts = &self.timeline.facts;
        let mut parts = Vec::new();
        let end_ms = self.end_ms(expectation);
        let is_found =
            matches!((&expectation.claim, expectation.mode), (Claim::State(_) | Claim::TwoAtOnce, Mode::By(_)));
        let is_cut_short = |window: &Span| window.end > end_ms + 1;
        if expectation.mode != Mode::DuringFaults
            && !is_found
            && self.planned_windows(expectation.mode, origin_ms, end_ms + 1).iter().any(is_cut_short)
        {
            parts.push(format!("the time after {}, when the run ended", self.timeline.time(end_ms)));
        }
        if facts.steps.iter().any(|step| Some(step.index) == expectation.after && step.error.is_some()) {
            parts.push("its step has failed".to_owned());
        }
        if matches!(expectation.claim, Claim::Recovers) {
            parts.extend(self.recovery().not_covered);
        }
        if let Claim::State(asked) = &expectation.claim {
            let condition = &asked.awaited.condition;
            parts.extend(match expectation.mode {
                Mode::Never => self.lone_object(condition, windows),
                mode if mode.is_throughout() => self.stale_time(condition, windows),
                mode @ (Mode::By(_) | Mode::Ever) if expectation.after.is_some() => {
                    self.early_truth(condition, mode, origin_ms)
                }
                _ => None,
            });
        }
        parts.extend(match &expectation.claim {
            Claim::Observed(Requirement::PodsHit(step, pods)) => self.spared_pods(*step, pods),
            Claim::State(asked) => self.absent_field(&asked.awaited.condition),
            Claim::Object(claim) if claim.max_creations.is_none() => {
                self.objects_of(claim).filter(Vec::is_empty).map(|_| "no such object existed during the run".to_owned())
            }
            Claim::TwoAtOnce
            | Claim::Measure { measure: Measure::TwoAtOnce | Measure::Holds | Measure::Starts, .. } => {
                facts.processes.is_empty().then(|| "no pod ran".to_owned())
            }
            Claim::Measure { measure: Measure::Quantile { load, .. }, .. } => {
                let changes = self.changes_within(load, windows);
                let failed = changes.iter().filter(|change| !change.is_done).count();
                (failed > 0)
                    .then(|| format!("{failed} of {} changes have failed, and their times count", changes.len()))
            }
            Claim::Kept(load) => {
                let first_ms = facts.faults.iter().map(|fault| fault.since_ms).min();
                let is_later =
                    |change: &Change| change.load == *load && change.is_done && Some(change.at_ms) >= first_ms;
                (!facts.changes.iter().any(is_later))
                    .then(|| "no change was acknowledged from the first fault on".to_owned())
            }
            // With a client history, the load's verdict already lists each fault that had no effect.
            Claim::Recovers if facts.histories.is_empty() => {
                let has_effect =
                    faults::collect(self.scenario, self.timeline).iter().any(|fault| fault.effect.is_certain());
                (!has_effect).then(|| "no fault is known to have had its effect on a pod".to_owned())
            }
            Claim::Checker { name, is_excused: false } => {
                let is_idle = self.checked.as_ref().is_ok_and(|checks| checks.idle.contains(&name.as_str()));
                is_idle.then(|| "this checker had nothing to judge".to_owned())
            }
            _ => None,
        });
        parts
    }

    /// Describes a condition or a field that no object ever had. Its name may have a typo.
    fn absent_field(&self, condition: &Condition) -> Option<String> {
        let Condition::Met { objects, wanted, .. } = condition else { return None };
        let what = condition.awaited_field()?;
        let is_known = self.snapshots.iter().any(|(_, snapshot)| {
            objects.find(snapshot).iter().filter_map(|target| target.json(snapshot)).any(|one| wanted.is_known_to(&one))
        });
        (!is_known).then(|| format!("no object has ever had {what}"))
    }

    /// Returns the changes of a load that began in these periods.
    pub(super) fn changes_within(&self, load: &str, windows: &[Span]) -> Vec<&Change> {
        let is_within =
            |change: &&Change| change.load == load && windows.iter().any(|window| window.contains(&change.at_ms));
        self.timeline.facts.changes.iter().filter(is_within).collect()
    }
}
