//! One fault or operation of an episode, and its steps.

use faults::arguments::{DamageKind, Group, Links, OneWay, PowerCut, ProcessOrPod, ShortTime, Timing, VolumeState};
use faults::{FaultLine, Injection, Selector, Share, SomePods, Target};
use local_cluster::shell_word;
use scenario::planned::{PlannedStep, Time, optional};
use scenario::writing;

use super::candidates::Event;
use super::kinds::Kind;
use super::targets::Targets;

/// How long a power loss waits for its file operation.
const OPERATION_WAIT_MS: u64 = 30_000;
/// An action without a `timeout` may take so many times `ready`.
const ACTION_PATIENCES: u64 = 5;

#[derive(Clone, Debug)]
pub(super) struct FaultStep {
    pub(super) kind: Kind,
    /// Which action, workload or file operation.
    pub(super) index: usize,
    /// Names, or parameters such as `{leader}`.
    pub(super) pods: Vec<String>,
    /// The node of the first of them.
    pub(super) node: String,
    /// Chooses the further arguments; 0 gives the plainest.
    pub(super) variant: u64,
    pub(super) trigger: Trigger,
    /// Known when its fault has ended.
    pub(super) for_ms: Option<u64>,
    /// Whether its steps have succeeded.
    pub(super) is_done: bool,
}

/// When a step begins, seen from the one before it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Trigger {
    After(u64),
    When { event: Event, within_ms: u64, hits_its_pod: bool },
}

impl FaultStep {
    /// The steps that begin it.
    pub(super) fn steps(&self, targets: &Targets) -> Vec<PlannedStep> {
        let command = |line: String| targets.command(&line);
        let delete = || command(format!("delete pod {}", self.pods.join(" ")));
        let mut steps = match self.kind {
            Kind::Delete => vec![delete()],
            Kind::VolumeLoss => {
                let claims = targets.claim_prefixes.iter().map(|prefix| format!("delete pvc {prefix}{}", self.pods[0]));
                claims.map(command).chain([delete()]).collect()
            }
            Kind::Rollout => vec![command(format!("rollout restart {}", targets.workloads[self.index].name))],
            Kind::Scale => vec![self.scaling(targets, 1)],
            // A budget may refuse the eviction.
            Kind::Drain => vec![optional(PlannedStep::command(&format!(
                "drain {} --timeout {}",
                self.node,
                writing::time(targets.grace_ms)
            )))],
            Kind::Action => {
                vec![targets.actions[self.index].for_episode(&targets.picks, targets.patience_ms * ACTION_PATIENCES)]
            }
            _ => {
                let mut line = FaultLine::from(self.injection(targets));
                line.namespace = targets.other_namespace().map(str::to_owned);
                vec![PlannedStep::fault(line)]
            }
        };
        match &self.trigger {
            Trigger::After(0) => {}
            Trigger::After(ms) => steps[0].after = Some(Time::from_ms(*ms)),
            Trigger::When { event, within_ms, .. } => {
                steps[0].when = Some(condition(event, targets).into());
                steps[0].within = Some(Time::from_ms(*within_ms));
            }
        }
        steps
    }

    /// The steps that complete it, before the recovery is judged.
    pub(super) fn closing_steps(&self, targets: &Targets) -> Vec<PlannedStep> {
        let rollout = || {
            let timeout = writing::time(targets.grace_ms * targets.names.len() as u64 + targets.patience_ms);
            optional(
                targets.command(&format!("rollout status {} --timeout {timeout}", targets.workloads[self.index].name)),
            )
        };
        match self.kind {
            Kind::Rollout => vec![rollout()],
            Kind::Scale => vec![rollout(), self.scaling(targets, 0), rollout()],
            // The data of the failed sync is readable until then.
            Kind::FailSync => {
                let trigger = Trigger::After(self.for_ms.unwrap_or(0));
                Self { kind: Kind::PowerLoss, index: 0, trigger, for_ms: None, ..self.clone() }.steps(targets)
            }
            Kind::Drain => vec![PlannedStep::command(&format!("uncordon {}", self.node))],
            _ => Vec::new(),
        }
    }

    fn scaling(&self, targets: &Targets, fewer: u32) -> PlannedStep {
        let workload = &targets.workloads[self.index];
        targets.command(&format!("scale {} --replicas {}", workload.name, workload.replicas.saturating_sub(fewer)))
    }

    fn one_of<T: Copy>(&self, choices: &[T]) -> T {
        choices[(self.variant % choices.len() as u64) as usize]
    }

    fn injection(&self, targets: &Targets) -> Injection {
        let each = |prefix: &str| {
            faults::Targets(self.pods.iter().map(|pod| Target::from(&*format!("{prefix}pod/{pod}"))).collect())
        };
        let target = each("");
        let timing = Timing::once(self.for_ms);
        let repetition = timing.repetition;
        match self.kind {
            Kind::Crash => {
                Injection::Crash { target, after: None, nth: None, container: None, no_backoff: true, repetition }
            }
            Kind::Pause => Injection::Pause(ProcessOrPod { target, timing }),
            Kind::Partition => {
                let one_way = self.one_of(&[None, Some(OneWay::In), Some(OneWay::Out)]);
                Injection::Partition(Links { one_way, ..Links::of(target, timing) })
            }
            Kind::Split => {
                let all = SomePods { share: Share::All, namespace: String::new(), labels: targets.labels.clone() };
                Injection::Split { side: target, from: vec![Target::Selector(Selector::Pods(all))], timing }
            }
            Kind::Bridge => Injection::Bridge(Group { members: target, timing }),
            Kind::Ring => Injection::Ring(Group { members: target, timing }),
            Kind::Delay => {
                let (by_ms, jitter_ms) = self.one_of(&[(200, Some(100)), (50, None), (1_000, None)]);
                Injection::Delay {
                    links: Links::of(target, timing),
                    by: ShortTime::of_ms(by_ms),
                    jitter: jitter_ms.map(ShortTime::of_ms),
                }
            }
            Kind::Reset => Injection::Reset { target, repetition },
            Kind::PowerLoss | Kind::Torn => {
                let after = targets.operation_of(self).cloned();
                let torn = self.kind == Kind::Torn;
                let wait_ms = after.is_some().then_some(OPERATION_WAIT_MS);
                let cut = PowerCut { after, wait_ms, torn, seed: torn.then_some(self.variant) };
                Injection::PowerLoss { targets: vec![each("node of ")], cut, timing }
            }
            Kind::SlowVolume => {
                let sync_time = Some(ShortTime::of_ms(self.one_of(&[2_000, 200, 10_000])));
                Injection::Volume { target, state: VolumeState::Slow, sync_time, path: None, volume: None, timing }
            }
            Kind::FailSync => {
                let path = targets.operation_of(self).cloned();
                Injection::Volume { target, state: VolumeState::FailSync, sync_time: None, path, volume: None, timing }
            }
            Kind::Restart => Injection::Restart { target: each("node of "), new_boot: true, repetition },
            Kind::Clock => Injection::Clock {
                process: ProcessOrPod { target, timing },
                ahead_ms: self.one_of(&[300_000, -300_000, 2_000, -2_000]),
            },
            Kind::Damage => {
                let damage = self.one_of(&[DamageKind::Bit, DamageKind::End]);
                Injection::Damage {
                    target,
                    path: ".".into(),
                    damage,
                    volume: None,
                    seed: Some(self.variant),
                    repetition,
                }
            }
            other => unreachable!("invariant: {other} is no fault of pods"),
        }
    }
}

/// The steps of an episode. The first step may have made the second impossible.
pub(super) fn steps_of(fault_steps: &[FaultStep], targets: &Targets) -> Vec<PlannedStep> {
    let Some((first, later)) = fault_steps.split_first() else { return Vec::new() };
    let later = later.iter().flat_map(|fault_step| fault_step.steps(targets)).map(optional);
    let opening = first.steps(targets).into_iter().map(|step| if first.is_done { step } else { optional(step) });
    opening.chain(later).chain(first.closing_steps(targets)).collect()
}

fn condition(event: &Event, targets: &Targets) -> String {
    let quoted = |text: &str| shell_word(text.as_ref());
    let namespace = targets.other_namespace().map(|name| format!(" -n {name}")).unwrap_or_default();
    let pods = format!("-l {}{namespace}", quoted(&targets.labels));
    match event {
        Event::Start => format!("starts {pods}"),
        Event::Role(role) => format!("moves {role}"),
        Event::Line(pattern) => format!("logs {pods} matches {}", quoted(pattern)),
    }
}
