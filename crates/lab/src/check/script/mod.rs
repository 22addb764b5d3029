//! Plays the steps of an event on a stage. Many wait for the program, so they are written down afterwards, with the times that
//! they took. `basic.rs` has the events of a plain check, `thorough.rs` the others, `upgrade.rs` the upgrade, and `operator.rs`
//! the parts with an operator.

mod basic;
mod operator;
mod thorough;
mod upgrade;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use console::duration::{self, now_ms};
use console::error::CliError;
use faults::arguments::Timing;
use faults::{FaultLine, Injection, Targets};

use super::Job;
use super::discovery::Target;
use super::events::{Event, TriedEvent};
use super::scenario_builder::{LOAD, ScenarioBuilder, command_in, main_pick};
use crate::run::stage::Stage;
use crate::scenario::planned::{PlannedStep, Time, optional};
use crate::scenario::writing;
use crate::scenario::yaml::Yaml;
use crate::search::reaction::reaction;

const LOOK_EVERY: Duration = Duration::from_millis(250);
/// The length of a pause when no other pod can take over, or no client could show that one has.
const SHORT_MS: u64 = 10_000;

pub(super) struct Script<'a, 'stage> {
    stage: &'a mut Stage<'stage>,
    job: &'a Job<'a>,
    target: &'a Target,
    /// The target after the upgrade.
    next: Option<&'a Target>,
    tried: TriedEvent,
    notes: Vec<String>,
}

/// Returns the steps that were played, and notes for the row.
pub(super) async fn play(
    stage: &mut Stage<'_>,
    builder: &ScenarioBuilder<'_>,
    event: Event,
    quiet_until_ms: Option<u64>,
) -> Result<(TriedEvent, Vec<String>), CliError> {
    let tried = TriedEvent { event, steps: Vec::new(), picks: BTreeSet::new(), first_step: 0 };
    let mut script =
        Script { stage, job: builder.job, target: builder.target, next: builder.next, tried, notes: Vec::new() };
    match (event, &builder.target.operator) {
        (Event::NoFault | Event::CrashStates | Event::Search, _) => Box::pin(script.wait(quiet_until_ms)).await?,
        (Event::Upgrade, _) => Box::pin(script.upgrade()).await?,
        (Event::RollingRestart, Some(operator)) => Box::pin(script.restart_through(operator)).await?,
        (Event::OperatorDown, Some(operator)) => Box::pin(script.crash_without(operator)).await?,
        (Event::OperatorCrash, Some(operator)) => Box::pin(script.crash_in_failover(operator)).await?,
        _ if event.is_thorough() => Box::pin(script.play_thorough()).await?,
        _ => Box::pin(script.play_basic()).await?,
    }
    Ok((script.tried, script.notes))
}

/// `prefix` may be `node of `.
fn picked_pod(prefix: &str, pick: &str) -> Targets {
    Targets(vec![faults::Target::from(&*format!("{prefix}pod/{{{pick}}}"))])
}

/// The time that a saved scenario gives to a wait. In a new cluster, it may take longer.
fn for_replay(began_ms: u64, limit_ms: u64) -> u64 {
    (now_ms().saturating_sub(began_ms) * 5 / 4).min(limit_ms).max(1).next_multiple_of(1_000)
}

impl Script<'_, '_> {
    /// Returns whether the step has succeeded.
    async fn execute(&mut self, step: PlannedStep) -> Result<bool, CliError> {
        let is_done = Box::pin(self.stage.execute(&step)).await?;
        self.tried.steps.push(step);
        Ok(is_done)
    }

    /// Executes a step without which the others would be another event.
    async fn require(&mut self, step: PlannedStep) -> Result<(), CliError> {
        if self.execute(step).await? {
            return Ok(());
        }
        Err(CliError::refused(format!("a step has failed: {}", self.stage.last_error().unwrap_or_default())))
    }

    fn last_step(&mut self) -> &mut PlannedStep {
        self.tried.steps.last_mut().expect("invariant: a step was executed")
    }

    fn begins_with_next_step(&mut self) {
        self.tried.first_step = self.tried.steps.len();
    }

    /// Lets a saved scenario wait so long before the last step.
    fn was_after(&mut self, ms: u64) {
        self.last_step().after = Some(Time::of_ms(ms));
    }

    /// The step resolves these picks again.
    fn picking(&mut self, mut step: PlannedStep, picks: &[&'static str]) -> PlannedStep {
        self.tried.picks.extend(picks);
        step.pick = Some(Yaml::List(picks.iter().map(|name| (*name).to_owned().into()).collect()));
        step
    }

    /// The step must hit a pod with data.
    fn hitting(&self, mut step: PlannedStep) -> PlannedStep {
        step.require_hit(self.target.pods.as_words());
        step
    }

    fn command(&self, line: &str) -> PlannedStep {
        command_in(&self.target.pods.namespace, line)
    }

    fn fault(&self, injection: Injection) -> PlannedStep {
        let mut line = FaultLine::from(injection);
        line.namespace = Some(self.target.pods.namespace.clone()).filter(|name| name != "default");
        PlannedStep::fault(line)
    }

    /// Gives the fault of the last step the length that it had.
    fn has_lasted(&mut self, for_ms: u64, injection: impl FnOnce(Timing) -> Injection) {
        self.last_step().action = self.fault(injection(Timing::once(Some(for_ms)))).action;
    }

    fn replacement_ms(&self) -> u64 {
        self.target.pods.grace_ms + self.job.pod_ready_ms()
    }

    /// If it times out, the expectation `recovers` says why.
    fn rollout_status(&self, target: &Target, workload: &str) -> PlannedStep {
        let timeout = writing::time(target.pods.names.len() as u64 * self.replacement_ms());
        optional(command_in(&target.pods.namespace, &format!("rollout status {workload} --timeout {timeout}")))
    }

    /// As in a rollout, the highest ordinal goes first, but the primary last.
    fn order_for_restart(&self, namespace: &str, pods: &mut [&str]) {
        let primaries = self.stage.holders().remove(LOAD).unwrap_or_default();
        pods.sort_by_key(|pod| (primaries.contains(&format!("{namespace}/{pod}")), Reverse((pod.len(), *pod))));
    }

    fn can_show_takeover(&self) -> bool {
        self.target.pods.names.len() > 1 && self.target.pods.protocol.is_some()
    }

    /// The longest pause or partition.
    fn limit_ms(&self) -> u64 {
        let longest_ms = self.job.args.longest_ms;
        if self.can_show_takeover() { longest_ms } else { longest_ms.min(SHORT_MS) }
    }

    /// Waits until the clients of the other pods can write, and then the application. Notes it if they cannot within the limit.
    async fn wait_for_takeover(&mut self, limit_ms: u64) {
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

    /// The event without a fault. It lasts until the given time, or until a container starts.
    async fn wait(&mut self, until_ms: Option<u64>) -> Result<(), CliError> {
        let began_ms = now_ms();
        self.execute(PlannedStep::idle()).await?;
        let Some(until_ms) = until_ms else { return Ok(()) };
        while now_ms() < until_ms && !self.stage.has_restart_since(began_ms)? {
            tokio::time::sleep(LOOK_EVERY).await;
        }
        self.execute(PlannedStep::idle()).await?;
        self.was_after(until_ms.saturating_sub(began_ms).next_multiple_of(1_000));
        Ok(())
    }
}
