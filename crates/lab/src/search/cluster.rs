//! One cluster of a search, on a thread of its own. It runs episodes until one does not pass, or until it is old.

use std::sync::Arc;
use std::time::Duration;

use console::duration::now_ms;
use console::error::CliError;
use report::secrets::Secrets;
use runner::Stage;
use runner::observations::Observation;
use scenario::planned::PlannedStep;
use timeline::Timeline;
use tokio::sync::{mpsc, oneshot};
use verdict::Conclusion;

use super::candidates::Event;
use super::draft::Draft;
use super::episode::{self, Episode, Order};
use super::fault_steps::steps_of;
use super::kinds::Kind;
use super::roles::{Holders, PodRoles};
use super::runner::Plan;
use super::targets::Targets;
use super::trial::Trial;
use crate::local::disks::OperationCounts;
use crate::local::stage;
use crate::pool::Stop;

/// How long the load runs without faults in a new cluster.
const QUIET_MS: u64 = 3_000;
/// The same while the search learns file operations, of which the interesting ones are rare.
const LEARNING_MS: u64 = 15_000;
/// The next episode waits at most for so long a calm.
const CALM_MS: u64 = 4_000;
/// A fault within this time after a log line may have depended on it.
const CLOSE_MS: u64 = 1_500;
/// A cluster is renewed after so long, or so many operations: its history has to be checked after each episode, and replayed after a
/// suspicion.
const AGE_MS_MAX: u64 = 180_000;
const OPERATIONS_MAX: usize = 50_000;

pub(super) enum Message {
    /// A new cluster has passed its episode without faults.
    Quiet {
        trial: Box<Trial>,
        began_ms: u64,
        holders: Holders,
        observations: Vec<Observation>,
        operations: OperationCounts,
        reply: oneshot::Sender<Arc<Targets>>,
    },
    /// Asks for the next episode. Without a reply, the cluster ends.
    Next(oneshot::Sender<Order>),
    /// An episode has passed.
    Passed(Box<EpisodeResult>),
}

pub(super) struct EpisodeResult {
    pub(super) order: Order,
    pub(super) episode: Episode,
    pub(super) trial: Trial,
    /// Possible anchors, each with its time.
    pub(super) events: Vec<(Event, u64)>,
}

pub(super) enum Ending {
    Plain,
    /// It has not got through its episode without faults.
    Unfit(Box<Trial>),
    /// The last of these episodes has not passed.
    Failed(Box<EpisodeResult>, Vec<Episode>),
}

#[derive(Clone)]
pub(super) struct Cluster {
    pub(super) draft: Draft,
    pub(super) seed: u64,
    pub(super) allows_privileged: bool,
    pub(super) learns_operations: bool,
    pub(super) messages: mpsc::Sender<Message>,
}

impl Cluster {
    /// Returns when the cluster is removed.
    pub(super) async fn run(self, stop: Stop) -> Result<Ending, CliError> {
        let stop = async {
            stop.requested().await;
            1
        };
        let mut ending = Ending::Plain;
        let execute = async |stage: &mut Stage<'_>| Box::pin(self.execute(stage)).await.map(|last| ending = last);
        let source = self.draft.source_for(&self.plan(Vec::new()));
        let options = stage::Options {
            kubernetes: None,
            seed: self.seed,
            allows_privileged: self.allows_privileged,
            shows_setup: false,
            watches_events: true,
            records_volumes: false,
            records_interrupted: false,
        };
        let closed = Box::pin(stage::open(&source, options, stop, async |_| Ok(None), execute)).await;
        closed.left_behind.iter().for_each(|cluster| cluster.warn());
        match &mut ending {
            Ending::Plain => {}
            Ending::Unfit(trial) => trial.run.facts.container_logs = closed.container_logs,
            Ending::Failed(result, _) => result.trial.run.facts.container_logs = closed.container_logs,
        }
        match closed.not_started {
            Some(run) => self.judge(self.plan(Vec::new()), run).map(|trial| Ending::Unfit(Box::new(trial))),
            None => closed.outcome.map(|()| ending),
        }
    }

    fn plan(&self, steps: Vec<PlannedStep>) -> Plan {
        Plan::new(steps, self.seed)
    }

    fn judge(&self, plan: Plan, run: Timeline) -> Result<Trial, CliError> {
        Trial::of(plan, Timeline { is_generated: true, ..run }, &self.draft.original)
    }

    async fn send(&self, message: Message) {
        // When the search is over, nobody listens, and nobody replies.
        let _ = self.messages.send(message).await;
    }

    async fn ask<T>(&self, message: impl FnOnce(oneshot::Sender<T>) -> Message) -> Option<T> {
        let (reply, answer) = oneshot::channel();
        self.send(message(reply)).await;
        answer.await.ok()
    }

    async fn finish(&self, stage: &mut Stage<'_>, steps: Vec<PlannedStep>, rest_ms: u64) -> Result<Trial, CliError> {
        let plan = self.plan(steps);
        let run = stage.finish(self.draft.source_for(&plan), rest_ms).await?;
        self.judge(plan, run)
    }

    async fn execute(&self, stage: &mut Stage<'_>) -> Result<Ending, CliError> {
        stage.begin(&[]).await?;
        let began_ms = now_ms();
        // The operations of the installation will not come again.
        let has_volumes =
            self.learns_operations && !crate::local::disks::take_operation_counts(&**stage.cluster())?.is_empty();
        let quiet_ms = if has_volumes { LEARNING_MS } else { QUIET_MS };
        tokio::time::sleep(Duration::from_millis(quiet_ms)).await;
        let operations = if has_volumes {
            crate::local::disks::take_operation_counts(&**stage.cluster())?
        } else {
            OperationCounts::new()
        };
        stage.execute(&PlannedStep::idle()).await?;
        let trial = self.finish(stage, vec![PlannedStep::idle().at_ms(quiet_ms)], 0).await?;
        if !trial.has_judged_loads || trial.conclusion() == Conclusion::Wrong || trial.silence().is_some() {
            return Ok(Ending::Unfit(Box::new(trial)));
        }
        let (holders, observations) = (stage.holders(), stage.observations_since(0));
        let Some(targets) = self
            .ask(|reply| Message::Quiet { trial: Box::new(trial), began_ms, holders, observations, operations, reply })
            .await
        else {
            return Ok(Ending::Plain);
        };
        let mut holders = targets.roles.initial.clone();
        let mut observations = targets.own_observations(stage.observations_since(0));
        let mut episodes = Vec::new();
        while (episodes.is_empty() || now_ms() < began_ms + AGE_MS_MAX && stage.operations() < OPERATIONS_MAX)
            && let Some(order) = self.ask(Message::Next).await
        {
            targets.roles.update(&mut holders, targets.own_holders(stage.holders()), &observations);
            let pod_roles =
                PodRoles { pods: stage.pods(&targets.namespace, &targets.labels).await?, holders: holders.clone() };
            if pod_roles.pods.is_empty() {
                return Err(CliError::refused(format!("no pod with the labels {} is left", targets.labels)));
            }
            let mut episode = episode::execute(stage, &targets, &order, pod_roles).await?;
            let trial = self.finish(stage, steps_of(&episode.fault_steps, &targets), episode.rest_ms).await?;
            if trial.conclusion() == Conclusion::Passed {
                let longest_ms = if order.is_new { u64::MAX } else { order.aftermath_ms * 5 / 4 };
                linger(stage, &targets, episode.healed_ms, longest_ms).await;
            }
            observations = targets.own_observations(stage.observations_since(episode.began_ms));
            let secrets = Secrets::new(trial.secret_values.iter().map(|value| value.bytes.as_slice()));
            if trial.conclusion() == Conclusion::Wrong {
                episode.last_line = last_line(&episode, &trial, &observations, &targets, &secrets);
            }
            episodes.push(episode.clone());
            // The limit of damage is for one episode, but the damage stays.
            let is_spoilt =
                episode.fault_steps.iter().any(|fault_step| matches!(fault_step.kind, Kind::Damage | Kind::FailSync));
            let result =
                EpisodeResult { order, episode, trial, events: targets.usual.anchors(&observations, &secrets) };
            if result.trial.conclusion() != Conclusion::Passed {
                return Ok(Ending::Failed(Box::new(result), episodes));
            }
            self.send(Message::Passed(Box::new(result))).await;
            if is_spoilt {
                break;
            }
        }
        Ok(Ending::Plain)
    }
}

/// The last unusual line of the pod of a second fault, if that fault has followed it closely.
fn last_line(
    episode: &Episode,
    trial: &Trial,
    observations: &[Observation],
    targets: &Targets,
    secrets: &Secrets,
) -> Option<(Event, u64)> {
    let second = episode.fault_steps.get(1)?;
    let [victim] = second.pods.as_slice() else { return None };
    let fault = trial.faults.iter().rfind(|fault| fault.verb == second.kind.verb())?;
    let hit_ms = fault.period.as_ref()?.start;
    let earlier: Vec<Observation> =
        observations.iter().filter(|one| one.pod == *victim && one.at_ms <= hit_ms).cloned().collect();
    let anchors = targets.usual.anchors(&earlier, secrets).into_iter();
    let lines = anchors.filter(|(event, at_ms)| matches!(event, Event::Line(_)) && at_ms + CLOSE_MS >= hit_ms);
    lines.max_by_key(|(_, at_ms)| *at_ms)
}

/// Waits until the pods have shown nothing unusual for a while. The repairs that follow a recovery make good anchors, and a fault
/// of the next episode that met them by chance would not repeat.
async fn linger(stage: &Stage<'_>, targets: &Targets, healed_ms: u64, longest_ms: u64) {
    let latest_ms = healed_ms.saturating_add(longest_ms).min(now_ms() + 2 * CALM_MS);
    loop {
        let seen = targets.own_observations(stage.observations_since(healed_ms));
        let news_ms = seen.iter().rfind(|one| targets.usual.is_news(one)).map_or(healed_ms, |one| one.at_ms);
        let Some(left_ms @ 1..) = (news_ms + CALM_MS).min(latest_ms).checked_sub(now_ms()) else { return };
        tokio::time::sleep(Duration::from_millis(left_ms)).await;
    }
}
