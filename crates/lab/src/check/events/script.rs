//! Plays the steps of an event on a stage. Many wait for the program, so they are written down afterwards, with the times that
//! they took.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use console::duration;
use console::error::CliError;
use faults::arguments::Timing;
use faults::{FaultLine, Injection, Targets};
use runner::{Stage, now_ms};
use scenario::planned::{PlannedStep, Time, optional};
use scenario::writing;
use scenario::yaml::Yaml;

use super::{Event, TriedEvent};
use crate::check::Job;
use crate::check::discovery::Target;
use crate::check::scenario_builder::{LOAD, ScenarioBuilder, command_in, main_pick};
use crate::search::reaction::reaction;

pub(super) const LOOK_EVERY: Duration = Duration::from_millis(250);
/// The length of a pause when no other pod can take over, or no client could show that one has.
const SHORT_MS: u64 = 10_000;

pub(super) struct Script<'a, 'stage> {
    pub(super) stage: &'a mut Stage<'stage>,
    pub(super) job: &'a Job,
    pub(super) target: &'a Target,
    /// The target after the upgrade.
    pub(super) next: Option<&'a Target>,
    /// The notes for the row.
    pub(super) notes: Vec<String>,
    tried: TriedEvent,
    /// Until when the event without a fault watches the release.
    quiet_until_ms: Option<u64>,
}

/// Returns the steps that were played, and notes for the row.
pub(in crate::check) async fn play(
    stage: &mut Stage<'_>,
    builder: &ScenarioBuilder<'_>,
    event: Event,
    quiet_until_ms: Option<u64>,
) -> Result<(TriedEvent, Vec<String>), CliError> {
    let tried = TriedEvent { event, steps: Vec::new(), picks: BTreeSet::new(), first_step: 0 };
    let ScenarioBuilder { job, target, next, .. } = *builder;
    let mut script = Script { stage, job, target, next, notes: Vec::new(), tried, quiet_until_ms };
    (event.0.script)(&mut script).await?;
    Ok((script.tried, script.notes))
}

/// `prefix` may be `node of `.
pub(super) fn picked_pod(prefix: &str, pick: &str) -> Targets {
    Targets(vec![faults::Target::from(&*format!("{prefix}pod/{{{pick}}}"))])
}

/// The time that a saved scenario gives to a wait. In a new cluster, it may take longer.
pub(super) fn for_replay(began_ms: u64, limit_ms: u64) -> u64 {
    (now_ms().saturating_sub(began_ms) * 5 / 4).min(limit_ms).max(1).next_multiple_of(1_000)
}

impl Script<'_, '_> {
    /// Returns whether the step has succeeded.
    pub(super) async fn execute(&mut self, step: PlannedStep) -> Result<bool, CliError> {
        let is_done = Box::pin(self.stage.execute(&step)).await?;
        self.tried.steps.push(step);
        Ok(is_done)
    }

    /// Executes a step without which the others would be another event.
    pub(super) async fn require(&mut self, step: PlannedStep) -> Result<(), CliError> {
        if self.execute(step).await? {
            return Ok(());
        }
        Err(CliError::refused(format!("a step has failed: {}", self.stage.last_error().unwrap_or_default())))
    }

    /// Executes steps in turn. The first one resolves the `picks` again, and must hit a pod with data.
    pub(super) async fn hit(&mut self, picks: Vec<&'static str>, mut steps: Vec<PlannedStep>) -> Result<(), CliError> {
        let first = self.hitting(steps.remove(0));
        let first = if picks.is_empty() { first } else { self.picking(first, &picks) };
        for step in [first].into_iter().chain(steps) {
            self.execute(step).await?;
        }
        Ok(())
    }

    pub(super) fn last_step(&mut self) -> &mut PlannedStep {
        self.tried.steps.last_mut().expect("invariant: a step was executed")
    }

    pub(super) fn begins_with_next_step(&mut self) {
        self.tried.first_step = self.tried.steps.len();
    }

    /// Lets a saved scenario wait so long before the last step.
    pub(super) fn was_after(&mut self, ms: u64) {
        self.last_step().after = Some(Time::from_ms(ms));
    }

    /// The step resolves these picks again.
    pub(super) fn picking(&mut self, mut step: PlannedStep, picks: &[&'static str]) -> PlannedStep {
        self.tried.picks.extend(picks);
        step.pick = Some(Yaml::List(picks.iter().map(|name| (*name).to_owned().into()).collect()));
        step
    }

    /// The step must hit a pod with data.
    pub(super) fn hitting(&self, mut step: PlannedStep) -> PlannedStep {
        step.require_hit(self.target.pods.as_words());
        step
    }

    pub(super) fn command(&self, line: &str) -> PlannedStep {
        command_in(&self.target.pods.namespace, line)
    }

    pub(super) fn fault(&self, injection: Injection) -> PlannedStep {
        let mut line = FaultLine::from(injection);
        line.namespace = Some(self.target.pods.namespace.clone()).filter(|name| name != "default");
        PlannedStep::fault(line)
    }

    /// Gives the fault of the last step the length that it had.
    pub(super) fn has_lasted(&mut self, for_ms: u64, injection: impl FnOnce(Timing) -> Injection) {
        self.last_step().action = self.fault(injection(Timing::once(Some(for_ms)))).action;
    }

    pub(super) fn replacement_ms(&self) -> u64 {
        self.target.pods.grace_ms + self.job.pod_ready_ms()
    }

    /// If it times out, the expectation `recovers` says why.
    pub(super) fn rollout_status(&self, target: &Target, workload: &str) -> PlannedStep {
        let timeout = writing::time(target.pods.names.len() as u64 * self.replacement_ms());
        optional(command_in(&target.pods.namespace, &format!("rollout status {workload} --timeout {timeout}")))
    }

    /// As in a rollout, the highest ordinal goes first, but the primary last.
    pub(super) fn order_for_restart(&self, namespace: &str, pods: &mut [&str]) {
        let primaries = self.stage.holders().remove(LOAD).unwrap_or_default();
        pods.sort_by_key(|pod| (primaries.contains(&format!("{namespace}/{pod}")), Reverse((pod.len(), *pod))));
    }

    pub(super) fn can_show_takeover(&self) -> bool {
        self.target.pods.names.len() > 1 && self.target.pods.protocol.is_some()
    }

    /// The longest pause or partition.
    pub(super) fn limit_ms(&self) -> u64 {
        let longest_ms = self.job.args.longest_ms;
        if self.can_show_takeover() { longest_ms } else { longest_ms.min(SHORT_MS) }
    }

    /// Waits until the clients of the other pods can write, and then the application. Notes it if they cannot within the limit.
    pub(super) async fn wait_for_takeover(&mut self, limit_ms: u64) {
        let (stage, target) = (&*self.stage, self.target);
        let victim = format!("{}/{}", target.pods.namespace, stage.picked(main_pick(target)).unwrap_or_default());
        let primaries = || stage.holders().remove(LOAD).unwrap_or_default();
        let former_primaries = primaries();
        let began_ms = now_ms();
        let mut taken_over_ms = None;
        while now_ms().saturating_sub(began_ms) < limit_ms {
            tokio::time::sleep(LOOK_EVERY).await;
            let mut writes = stage.writes_since(began_ms);
            writes.retain(|write| write.pod != victim && write.server.as_ref() != Some(&victim));
            // The other shards take writes all the time.
            let lacks_promotion = target.is_sharded && primaries().is_subset(&former_primaries);
            if !lacks_promotion && reaction(&writes, None, began_ms, now_ms()).is_some() {
                taken_over_ms.get_or_insert_with(now_ms);
            }
            if taken_over_ms.is_some_and(|at_ms| stage.have_applications_written(at_ms)) {
                return;
            }
        }
        let limit = duration::format_ms(limit_ms);
        if taken_over_ms.is_some() {
            self.notes.push(format!("another pod took over, but the entrance did not lead to it within {limit}"));
        } else if self.can_show_takeover() {
            self.notes.push(format!("no other pod took over within {limit}; --longest waits longer for a failover"));
        }
    }

    /// The event without a fault. It lasts until `quiet_until_ms`, or until a container starts.
    pub(super) async fn wait(&mut self) -> Result<(), CliError> {
        let began_ms = now_ms();
        self.execute(PlannedStep::idle()).await?;
        let Some(until_ms) = self.quiet_until_ms else { return Ok(()) };
        while now_ms() < until_ms && !self.stage.has_restart_since(began_ms)? {
            tokio::time::sleep(LOOK_EVERY).await;
        }
        self.execute(PlannedStep::idle()).await?;
        self.was_after(until_ms.saturating_sub(began_ms).next_multiple_of(1_000));
        Ok(())
    }
}
