//! Determines for each fault whether it had an effect, and on which pods. The deletion of a pod counts as a fault.
//!
//! A cluster that was started before commit fb7d8bb3 records hits only for faults with `--port`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use fault_hooks::AccountFault;
use faults::{DiskEffect, Endpoint, Fault, FaultKind, Injection, VolumeFault};
use scenario::{Scenario, Step};
use serde::Serialize;
use timeline::Timeline;
use timeline::facts::{Facts, Process, StepDone};
use timeline::spans::{Span, is_of_user, short};

use crate::kills::{APART_MS_MAX, has_killed};

/// An instantaneous fault is recorded when its processes have exited, which may be up to this much later.
const RECORDED_WITHIN_MS: u64 = 5_000;
const ROLLOUT: &str = "rollout";

/// The evidence of one step that injects faults, over all its targets and repetitions. Faults without a step share one entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FaultEvidence {
    /// The word after `fault`; or `delete`, `rollout`, `drain` or `scale`.
    pub verb: &'static str,
    pub line: Option<u64>,
    /// The port to which the fault is limited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    pub effect: Effect,
    /// The short names of the pods that the fault has hit. For a split, only those on the side that is cut off.
    pub pods: BTreeSet<String>,
    /// From the start of the first fault to the end of the last. `None` if none began.
    #[serde(skip)]
    pub period: Option<Span>,
}

/// What a fault has done, ordered from the weakest evidence to the strongest. A step gets the strongest effect of its faults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Effect {
    /// The fault's step failed on every attempt.
    #[default]
    Refused,
    NoPod,
    /// The fault's amount changes nothing, such as a delay of 0 ms.
    NoAmount,
    /// The pods share one network, so a link fault cannot affect them.
    NoNetwork,
    NoEnd,
    NoPacket,
    NoConnection,
    NoRequest,
    NoWrite,
    NoRejection,
    NoSync,
    /// The file operation for which the fault waited never came.
    NoOperation,
    /// A power loss with `--torn` has ended processes, and dropped no unsynced data.
    NothingTorn,
    /// The network does not count packets.
    Uncounted,
    /// The volume does not count the operations that it rejects.
    UncountedRejections,
    /// No container has started since the damage.
    UnreadDamage,
    DamagedFile,
    RanProcess,
    /// A client wrote while the volume was full or failing. Used only for older runs that did not record rejected operations.
    MetWrite,
    RejectedOperation,
    DelayedSync,
    FailedSync,
    HitRequest,
    BrokeConnection,
    HitPacket,
    EndedProcess,
}

impl Effect {
    /// Returns whether the fault has had an effect, or may have had one.
    pub fn is_possible(self) -> bool {
        self >= Self::Uncounted
    }

    pub fn is_certain(self) -> bool {
        self >= Self::DamagedFile
    }
}

impl fmt::Display for Effect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Refused => "did not take effect",
            Self::NoNetwork => "did not affect pod traffic, because pods have no networks of their own",
            Self::NoPod => "has touched no pod; a fault of a server or an agent leaves pods running",
            Self::NoAmount => "had no effect, because its amount changes nothing",
            Self::NoRejection => "has rejected no read or write",
            Self::NothingTorn => "has torn no write, because it dropped no unsynced data",
            Self::UncountedRejections => "may have rejected no write, because its volume does not count rejections",
            Self::RejectedOperation => "has rejected a read or a write",
            Self::NoEnd => "has ended no process",
            Self::NoPacket => "has hit no packet",
            Self::NoConnection => "has broken no connection",
            Self::NoRequest => "has hit no request",
            Self::NoWrite => "was over before a client tried to write",
            Self::NoOperation => "did not take effect, because its file operation never came",
            Self::NoSync => "has delayed no sync",
            Self::DelayedSync => "has delayed a sync",
            Self::FailedSync => "has made a sync fail",
            Self::Uncounted => "may have hit no packet, because none were counted",
            Self::UnreadDamage => "may have gone unnoticed, because no container has started since",
            Self::DamagedFile => "has damaged a file before a container started",
            Self::RanProcess => "has hit a running process",
            Self::MetWrite => "has lasted while clients wrote",
            Self::HitRequest => "has hit a request",
            Self::BrokeConnection => "has broken a connection",
            Self::HitPacket => "has hit a packet",
            Self::EndedProcess => "has ended a process",
        })
    }
}

impl FaultEvidence {
    /// Returns a name for messages, such as `the crash of line 7`.
    pub fn name(&self) -> String {
        let noun = match self.verb {
            "delete" => "deletion",
            "volume" => "volume fault",
            verb => verb,
        };
        let port = self.port.map(|port| format!(" on port {port}")).unwrap_or_default();
        self.line.map_or_else(|| format!("a {noun}{port}"), |line| format!("the {noun} of line {line}{port}"))
    }

    pub fn sentence(&self) -> String {
        format!("{} {}", self.name(), self.effect)
    }

    fn add<'a>(&mut self, effect: Effect, pods: impl IntoIterator<Item = &'a str>, period: Span) {
        self.effect = self.effect.max(effect);
        if effect.is_possible() || effect == Effect::NothingTorn {
            self.pods.extend(pods.into_iter().map(|pod| short(pod).to_owned()));
        }
        let known = self.period.get_or_insert(period.clone());
        *known = known.start.min(period.start)..known.end.max(period.end);
    }
}

/// Returns the evidence of all faults and deletions of a run, in the order of their steps. Those without a step come last.
pub fn collect(scenario: &Scenario, timeline: &Timeline) -> Vec<FaultEvidence> {
    let facts = &timeline.facts;
    let done = || facts.steps.iter().filter_map(|done| Some((scenario.steps.get(done.index)?, done)));
    let mut of_steps = BTreeMap::new();
    for (step, done) in done() {
        let Some(verb) = verb_of(step, &scenario.steps) else { continue };
        let effect = match (step.action.injection(), &done.error) {
            (Some(_), Some(_)) => Effect::Refused,
            (Some(_), None) => Effect::NoPod,
            (None, _) => Effect::NoEnd,
        };
        let new = FaultEvidence { verb, line: Some(step.place.line), effect, ..FaultEvidence::default() };
        of_steps.entry(done.index).or_insert(new);
    }
    let mut other_faults = FaultEvidence { verb: "fault", ..FaultEvidence::default() };
    for fault in &facts.faults {
        // Several steps may share a line.
        let is_author = |(step, done): &(&Step, &StepDone)| {
            let is_of_line = fault.by.ends_with(&format!(", line {}", step.place.line));
            is_of_line && step.action.injection().is_some() && done.at_ms <= fault.since_ms
        };
        let author = done().filter(is_author).max_by_key(|(_, done)| done.at_ms);
        let effect = effect_of(fault, facts);
        let evidence = match author.and_then(|(_, done)| of_steps.get_mut(&done.index)) {
            Some(evidence) => evidence,
            // A restart may merely be the end of another fault.
            None if matches!(fault.kind, FaultKind::Restart { .. }) && !effect.is_possible() => continue,
            None => &mut other_faults,
        };
        if effect == Effect::NoOperation {
            evidence.effect = evidence.effect.max(effect);
            continue;
        }
        if let FaultKind::OfPort { port, .. } = fault.kind {
            evidence.port = Some(port);
        }
        evidence.add(effect, victims(fault, facts), fault.since_ms..fault.until_ms.unwrap_or(fault.since_ms));
    }
    let mut other_deletions = FaultEvidence { verb: "delete", ..FaultEvidence::default() };
    for (at_ms, process) in deletions(timeline) {
        let disturbing = done().filter(|(_, done)| of_steps.contains_key(&done.index));
        let authors = authors_of_deletion(disturbing, at_ms);
        let mut records: Vec<_> =
            of_steps.iter_mut().filter(|(index, _)| authors.contains(index)).map(|(_, one)| one).collect();
        if records.is_empty() {
            records.push(&mut other_deletions);
        }
        for evidence in records {
            evidence.add(Effect::EndedProcess, [process.pod.as_str()], at_ms..at_ms);
        }
    }
    of_steps
        .into_values()
        .chain([other_faults, other_deletions].into_iter().filter(|one| one.period.is_some()))
        .collect()
}

/// Returns the indexes of the steps that may have caused a deletion. A rollout or scaling continues after its step ends, but a
/// deletion during a later step is attributed only to the later step.
fn authors_of_deletion<'a>(steps: impl Iterator<Item = (&'a Step, &'a StepDone)>, at_ms: u64) -> Vec<usize> {
    let begun = steps.filter(|(step, done)| step.action.injection().is_none() && done.at_ms <= at_ms + APART_MS_MAX);
    let (rollouts, mut others): (Vec<_>, Vec<_>) =
        begun.partition(|(step, _)| step.has_verb(ROLLOUT) || step.has_verb("scale"));
    others.retain(|(_, done)| at_ms <= done.at_ms + done.took_ms + APART_MS_MAX);
    let is_superseded =
        |rollout: &StepDone| others.iter().any(|(_, done)| rollout.at_ms < done.at_ms && done.at_ms <= at_ms);
    let rollouts = rollouts.iter().filter(|(_, done)| !is_superseded(done));
    rollouts.chain(&others).map(|(_, done)| done.index).collect()
}

/// Returns the verb of a disruptive step, or `None` for any other step.
fn verb_of(step: &Step, all: &[Step]) -> Option<&'static str> {
    let Some(injection) = step.action.injection() else {
        let is_of_pods = |word: &String| matches!(word.split('/').next(), Some("pod" | "pods" | "po"));
        let verbs = [
            ("delete", step.words.iter().any(is_of_pods)),
            (ROLLOUT, step.has_verb("restart")),
            ("drain", true),
            ("scale", step.hits.is_some()),
        ];
        return verbs.into_iter().find(|(verb, fits)| *fits && step.has_verb(verb)).map(|(verb, _)| verb);
    };
    let mut earlier = all[..step.place.index].iter().filter_map(|step| step.action.injection());
    let is_remedy = matches!(injection, Injection::Heal { .. } | Injection::Resume { .. } | Injection::Clear { .. })
        || earlier.any(|earlier| injection.ends(earlier));
    (!is_remedy).then(|| injection.verb())
}

/// Returns each deletion of a pod that has ended a process, with one such process.
fn deletions(timeline: &Timeline) -> Vec<(u64, &Process)> {
    let facts = &timeline.facts;
    let was_running = |uid: u64, at_ms: u64| {
        let has_ended_by_it = |process: &&Process| {
            let Some(until_ms) = process.until_ms.filter(|until_ms| at_ms <= until_ms + APART_MS_MAX) else {
                return false;
            };
            // A node that is shut down or rebooted loses its pods, which is part of that fault.
            let is_of_node = |fault: &&Fault| fault.kind.targets().iter().any(|target| target.process().is_some());
            !facts.faults.iter().filter(is_of_node).any(|fault| has_killed(fault, process, until_ms))
        };
        facts
            .processes
            .iter()
            .filter(|process| process.uid == uid && is_of_user(&process.container))
            .find(has_ended_by_it)
    };
    let deleted = timeline.log().deletions().iter().map(|(uid, deletion)| (*uid, deletion.at_ms));
    let deleted = deleted.filter(|(_, at_ms)| *at_ms + APART_MS_MAX >= facts.began_ms);
    deleted.filter_map(|(uid, at_ms)| Some((at_ms.max(facts.began_ms), was_running(uid, at_ms)?))).collect()
}

fn effect_of(fault: &Fault, facts: &Facts) -> Effect {
    let either = |is_seen: bool, seen, otherwise| if is_seen { seen } else { otherwise };
    let counted = |seen, otherwise| match (facts.hits.get(&fault.id), &fault.kind) {
        (Some(is_hit), _) => either(*is_hit, seen, otherwise),
        (None, FaultKind::OfPort { port, .. }) => either(!facts.unused_ports.contains(port), seen, otherwise),
        (None, _) => Effect::Uncounted,
    };
    let touched: Vec<&Process> = touched_processes(fault, facts).collect();
    match &fault.kind {
        kind if kind.is_zero() && !facts.lacks_rejections => Effect::NoAmount,
        FaultKind::OfAccount { fault: AccountFault::Down | AccountFault::Kill, .. } => Effect::EndedProcess,
        FaultKind::OfAccount { .. } => {
            either(facts.requests.iter().any(|one| one.fault == Some(fault.id)), Effect::HitRequest, Effect::NoRequest)
        }
        // The power loss that follows is a fault of its own.
        FaultKind::PowerLossAfter { .. } => Effect::NoOperation,
        FaultKind::Volume { fault: VolumeFault::FailSync, .. } => {
            either(facts.disks.iter().any(|event| event.is_from(fault)), Effect::FailedSync, Effect::NoOperation)
        }
        FaultKind::Volume { fault: VolumeFault::Slow { .. }, .. } => {
            either(facts.disks.iter().any(|event| event.is_from(fault)), Effect::DelayedSync, Effect::NoSync)
        }
        FaultKind::Damage { target, .. } => {
            let is_later = |one: &Process| one.since_ms >= fault.since_ms && Endpoint::of_pod(&one.pod) == *target;
            either(facts.processes.iter().any(is_later), Effect::DamagedFile, Effect::UnreadDamage)
        }
        kind if kind.spares_pods(facts.pod_links) => Effect::NoNetwork,
        _ if touched.is_empty() => Effect::NoPod,
        FaultKind::Partition { .. }
        | FaultKind::Delay { .. }
        | FaultKind::Loss { .. }
        | FaultKind::Bandwidth { .. }
        | FaultKind::Split { .. }
        | FaultKind::Bridge { .. }
        | FaultKind::Ring { .. }
        | FaultKind::OfPort { .. } => counted(Effect::HitPacket, Effect::NoPacket),
        FaultKind::PodReset { .. } => counted(Effect::BrokeConnection, Effect::NoConnection),
        // Accept an exit however late it was recorded, because an agent that is down records it only when it is back.
        FaultKind::Crash { .. }
        | FaultKind::Restart { .. }
        | FaultKind::Shutdown { .. }
        | FaultKind::PowerLoss { .. } => {
            let has_ended = |one: &&Process| one.since_ms <= fault.since_ms && one.until_ms.is_some();
            let effect = either(has_torn_nothing(fault, facts), Effect::NothingTorn, Effect::EndedProcess);
            either(touched.iter().any(has_ended), effect, Effect::NoEnd)
        }
        FaultKind::Memory { .. } => {
            let is_killed = |one: &&Process| one.until_ms.is_some_and(|at_ms| has_killed(fault, one, at_ms));
            either(touched.iter().any(is_killed), Effect::EndedProcess, Effect::NoEnd)
        }
        FaultKind::Volume { .. } => rejection_effect(fault, facts),
        FaultKind::PodPause { .. } | FaultKind::Cpu { .. } | FaultKind::PodClock { .. } => Effect::RanProcess,
        FaultKind::Disk { .. }
        | FaultKind::Clock { .. }
        | FaultKind::Reset { .. }
        | FaultKind::Pause { .. }
        | FaultKind::Kill { .. } => Effect::NoPod,
    }
}

/// Returns the effect of a full or failing volume.
fn rejection_effect(fault: &Fault, facts: &Facts) -> Effect {
    let mut counts = Vec::new();
    for event in facts.disks.iter().filter(|event| event.is_from(fault)) {
        if let DiskEffect::Rejections(count) = event.effect {
            counts.push(count);
        }
    }
    let period = fault.since_ms..fault.until_ms.unwrap_or(u64::MAX);
    if counts.iter().flatten().any(|count| *count > 0) {
        Effect::RejectedOperation
    } else if !facts.changes.iter().any(|write| period.contains(&write.at_ms)) {
        Effect::NoWrite
    } else if facts.lacks_rejections {
        Effect::MetWrite
    } else if counts.is_empty() || counts.contains(&None) {
        Effect::UncountedRejections
    } else {
        Effect::NoRejection
    }
}

/// Returns whether the fault is a power loss with `--torn` in which no volume lost data.
fn has_torn_nothing(fault: &Fault, facts: &Facts) -> bool {
    if facts.lacks_rejections || !matches!(fault.kind, FaultKind::PowerLoss { .. }) {
        return false;
    }
    // A loss from `--after` carries the ID of the fault that waited for the file operation, so match losses by time instead of by ID.
    let lost_files = facts.disks.iter().filter_map(|event| match &event.effect {
        DiskEffect::Loss(loss) if event.at_ms == fault.since_ms && loss.torn_seed.is_some() => Some(loss.file_count),
        _ => None,
    });
    lost_files.max() == Some(0)
}

fn touched_processes<'a>(fault: &Fault, facts: &'a Facts) -> impl Iterator<Item = &'a Process> {
    let ends = if fault.kind.spares_pods(facts.pod_links) { Vec::new() } else { fault.kind.ends_with_pods() };
    let is_at = |process: &Process, end: &Endpoint| match end {
        Endpoint::Process(node) => process.node == node.to_string(),
        Endpoint::Pod { .. } => Endpoint::of_pod(&process.pod) == *end,
    };
    let since_ms = fault.since_ms.saturating_sub(if fault.kind.is_momentary() { RECORDED_WITHIN_MS } else { 0 });
    facts.processes.iter().filter(move |process| {
        is_of_user(&process.container)
            && fault.until_ms.is_none_or(|until_ms| process.since_ms <= until_ms)
            && process.until_ms.is_none_or(|until_ms| until_ms >= since_ms)
            && ends.iter().any(|end| is_at(process, end))
    })
}

/// Returns `NAMESPACE/NAME` of the pods that ran under a fault, or were killed by it.
pub fn touched_pods<'a>(fault: &Fault, facts: &'a Facts) -> BTreeSet<&'a str> {
    let is_unused = matches!(fault.kind, FaultKind::OfPort { .. }) && effect_of(fault, facts) == Effect::NoPacket;
    touched_processes(fault, facts).filter(|_| !is_unused).map(|process| process.pod.as_str()).collect()
}

fn victims<'a>(fault: &Fault, facts: &'a Facts) -> BTreeSet<&'a str> {
    let mut pods = touched_pods(fault, facts);
    if let FaultKind::Split { others, .. } = &fault.kind {
        pods.retain(|pod| !others.contains(&Endpoint::of_pod(pod)));
    }
    pods
}

#[cfg(test)]
mod tests {
    use disk_model::{Loss, Operation, Verb};
    use faults::{Damage, Direction, DiskEvent, PodLinks, ProcessName, VolumeFault};
    use timeline::facts::Change;

    use super::*;

    const N1: ProcessName = ProcessName::Node(1);

    fn cut(target: Endpoint, from: &[ProcessName]) -> FaultKind {
        FaultKind::Partition {
            target,
            from: from.iter().map(|&name| name.into()).collect(),
            direction: Direction::Both,
        }
    }

    /// Returns the fault of line 1 lasts from 100 to 200, and `db-0` runs on n1.
    fn facts(kind: FaultKind) -> Facts {
        let process =
            serde_json::json!({"pod": "default/db-0", "uid": 1, "node": "n1", "container": "main", "sinceMs": 0});
        Facts {
            faults: vec![Fault { id: 1, kind, since_ms: 100, until_ms: Some(200), by: "a, line 1".into() }],
            processes: vec![serde_json::from_value(process).unwrap()],
            ..Facts::default()
        }
    }

    #[test]
    fn each_kind_of_fault_has_its_own_evidence() {
        let db = || Endpoint::of_pod("default/db-0");
        let of_port = || FaultKind::OfPort { port: 7, fault: Box::new(cut(db(), &[])) };
        let damage =
            || FaultKind::Damage { target: db(), volume: None, path: ".".into(), damage: Damage::Bit, seed: 0 };
        let nothing: fn(&mut Facts) = |_| {};
        let hit: fn(&mut Facts) = |facts| facts.hits = [(1, true)].into();
        let missed: fn(&mut Facts) = |facts| facts.hits = [(1, false)].into();
        let ended: fn(&mut Facts) = |facts| facts.processes[0].until_ms = Some(150);
        for (kind, change, expected) in [
            (cut(db(), &[]), hit, Effect::HitPacket),
            (cut(N1.into(), &[]), missed, Effect::NoPacket),
            (cut(N1.into(), &[]), |facts| facts.pod_links = PodLinks::CutsOfNodes, Effect::Uncounted),
            (cut(N1.into(), &[]), |facts| facts.pod_links = PodLinks::None, Effect::NoNetwork),
            (cut(N1.into(), &[ProcessName::Server(1)]), nothing, Effect::NoPod),
            (of_port(), missed, Effect::NoPacket),
            (of_port(), |facts| facts.unused_ports = vec![7], Effect::NoPacket),
            (FaultKind::PodReset { target: db() }, hit, Effect::BrokeConnection),
            (FaultKind::PodReset { target: db() }, missed, Effect::NoConnection),
            (FaultKind::Kill { target: N1 }, nothing, Effect::NoPod),
            (FaultKind::PowerLoss { target: N1 }, ended, Effect::EndedProcess),
            (FaultKind::PowerLoss { target: ProcessName::Node(2) }, ended, Effect::NoPod),
            (FaultKind::Crash { target: db(), container: None, no_backoff: false }, ended, Effect::EndedProcess),
            (FaultKind::Memory { target: db(), bytes: 1 }, nothing, Effect::NoEnd),
            (FaultKind::Memory { target: db(), bytes: 1 }, ended, Effect::EndedProcess),
            (FaultKind::PodPause { target: db() }, nothing, Effect::RanProcess),
            (
                FaultKind::Volume { target: db(), volume: None, fault: VolumeFault::Full, sync: None },
                nothing,
                Effect::NoWrite,
            ),
            (damage(), nothing, Effect::UnreadDamage),
            (damage(), |facts| facts.processes[0].since_ms = 300, Effect::DamagedFile),
        ] {
            let mut facts = facts(kind.clone());
            change(&mut facts);
            assert_eq!(effect_of(&facts.faults[0], &facts), expected, "{kind}");
        }
    }

    /// Returns the effect of a fault during which a client wrote and the process ended: in a new run, and in one of an earlier release.
    fn effects_with_disks(kind: FaultKind, disks: Vec<DiskEffect>) -> [Effect; 2] {
        let mut facts = facts(kind);
        facts.processes[0].until_ms = Some(150);
        facts.hits = [(1, true)].into();
        facts.changes =
            vec![Change { load: "w".into(), client: 0, at_ms: 120, took_ms: 1, is_done: true, request: String::new() }];
        let event = |effect| DiskEvent { at_ms: 100, fault: 1, pod: None, volume: "data".into(), effect };
        facts.disks = disks.into_iter().map(event).collect();
        let mut earlier = facts.clone();
        earlier.disks.retain(|event| !matches!(event.effect, DiskEffect::Rejections(_)));
        let mut earlier = serde_json::to_value(earlier).unwrap();
        earlier.as_object_mut().unwrap().remove("lacksRejections").unwrap();
        let kept = [serde_json::to_value(facts).unwrap(), earlier];
        kept.map(|json| {
            let facts: Facts = serde_json::from_value(json).unwrap();
            effect_of(&facts.faults[0], &facts)
        })
    }

    #[test]
    fn a_full_or_failing_volume_must_reject_an_operation() {
        for fault in [VolumeFault::Full, VolumeFault::Failing] {
            for (counts, expected) in [
                (&[Some(0)][..], Effect::NoRejection),
                (&[Some(0), Some(3)], Effect::RejectedOperation),
                (&[None, Some(1)], Effect::RejectedOperation),
                (&[None], Effect::UncountedRejections),
                (&[Some(0), None], Effect::UncountedRejections),
                (&[], Effect::UncountedRejections),
            ] {
                let kind =
                    FaultKind::Volume { target: Endpoint::of_pod("default/db-0"), volume: None, fault, sync: None };
                let disks = counts.iter().copied().map(DiskEffect::Rejections).collect();
                assert_eq!(effects_with_disks(kind, disks), [expected, Effect::MetWrite], "{fault}: {counts:?}");
            }
        }
    }

    #[test]
    fn a_torn_power_loss_must_drop_data() {
        for (torn_seed, lost_files, expected) in [
            (Some(1), &[0][..], Effect::NothingTorn),
            (Some(1), &[0, 2], Effect::EndedProcess),
            (None, &[0], Effect::EndedProcess),
            (None, &[], Effect::EndedProcess),
        ] {
            let loss = |&file_count: &usize| DiskEffect::Loss(Loss { torn_seed, file_count, ..Loss::default() });
            let found = effects_with_disks(FaultKind::PowerLoss { target: N1 }, lost_files.iter().map(loss).collect());
            assert_eq!(found, [expected, Effect::EndedProcess], "{torn_seed:?}: {lost_files:?}");
        }
    }

    #[test]
    fn an_amount_of_zero_is_no_evidence() {
        let target = || Endpoint::of_pod("default/db-0");
        let direction = Direction::Both;
        let delay = |delay_ms, jitter_ms| FaultKind::Delay {
            target: target(),
            from: Vec::new(),
            direction,
            delay_ms,
            jitter_ms,
        };
        let slow = |sync_ms| FaultKind::Volume {
            target: target(),
            volume: None,
            fault: VolumeFault::Slow { sync_ms },
            sync: None,
        };
        let of_port = |fault| FaultKind::OfPort { port: 7, fault: Box::new(fault) };
        let clock = |ahead_ms| FaultKind::PodClock { target: target(), ahead_ms };
        for (zero, other, hit) in [
            (delay(0, 0), delay(1, 0), Effect::HitPacket),
            (of_port(delay(0, 0)), of_port(delay(0, 1)), Effect::HitPacket),
            (slow(0), slow(1), Effect::DelayedSync),
            (clock(0), clock(-1), Effect::RanProcess),
        ] {
            let disks = || vec![DiskEffect::DelayedSync(Operation::new(Verb::Sync, "log".into()))];
            assert_eq!(effects_with_disks(zero.clone(), disks()), [Effect::NoAmount, hit], "{zero}");
            assert_eq!(effects_with_disks(other.clone(), disks()), [hit, hit], "{other}");
        }
    }

    /// Searches count the possible effects as hits, and runs print `not covered:` for all but the certain ones.
    #[test]
    fn faults_without_evidence_are_not_covered() {
        for (effect, is_possible, is_certain) in [
            (Effect::NoAmount, false, false),
            (Effect::NoRejection, false, false),
            (Effect::NothingTorn, false, false),
            (Effect::UncountedRejections, true, false),
            (Effect::RejectedOperation, true, true),
        ] {
            assert_eq!((effect.is_possible(), effect.is_certain()), (is_possible, is_certain), "{effect}");
        }
    }

    #[test]
    fn a_rollout_gets_no_credit_for_the_deletion_of_a_later_step() {
        let text = "steps: [{do: kubectl rollout restart deploy/api}, {do: delete pod/db-0}]";
        let scenario = Scenario::from_text(text).unwrap();
        let done = [(0, 10_000), (1, 30_000)].map(|(index, at_ms)| StepDone {
            index,
            at_ms,
            took_ms: 100,
            ..StepDone::default()
        });
        for (at_ms, authors) in [(0, &[][..]), (20_000, &[0]), (30_050, &[1]), (40_000, &[0])] {
            assert_eq!(authors_of_deletion(scenario.steps.iter().zip(&done), at_ms), authors, "{at_ms}");
        }
    }

    #[test]
    fn each_step_that_should_disturb_something_gets_a_row() {
        let text = "steps: [{do: fault crash pod/db-1, mayFail: true}, {do: fault partition n1}, {do: fault heal n1},
            {do: kubectl rollout restart sts/db}, {do: delete configmap a}, {do: delete pod/a}, {do: drain n2}]";
        let mut facts = Facts { pod_links: PodLinks::None, ..facts(cut(N1.into(), &[])) };
        facts.steps = (0..7).map(|index| StepDone { index, at_ms: 90 * index as u64, ..StepDone::default() }).collect();
        facts.steps[0].error = Some("it does not run".into());
        let rows = collect(&Scenario::from_text(text).unwrap(), &Timeline { facts, ..Timeline::default() });
        let expected = [
            ("crash", Effect::Refused),
            ("partition", Effect::NoNetwork),
            ("rollout", Effect::NoEnd),
            ("delete", Effect::NoEnd),
            ("drain", Effect::NoEnd),
        ];
        assert_eq!(rows.iter().map(|row| (row.verb, row.effect)).collect::<Vec<_>>(), expected);
    }
}
