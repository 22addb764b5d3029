//! Collects the facts of a failed run from which its cause is diagnosed.

use std::collections::{BTreeMap, BTreeSet};

use consistency::{Entry, Function, Kind, Verdict};
use faults::FaultKind;
use timeline::facts::{LoadHistory, Process, seconds};
use timeline::log::{Killer, Transition};
use timeline::recovery::Absence;
use timeline::server::Server;
use timeline::spans::{is_of_user, short};
use timeline::{ObjectKind, Timeline};

use super::manifests::{Manifests, Storage};
use crate::FailureKind;
use crate::evidence::faults::touched_pods;
use crate::kills::{has_killed, own_ends};

/// A server that acknowledged a write within this time before the steps counts as an initial primary.
const BEFORE_MS: u64 = 3_000;

#[derive(Clone, Debug, Default)]
pub(super) struct Symptoms {
    pub(super) server: Server,
    /// Maps each setting that the manifests configure to the place that configures it.
    pub(super) places: BTreeMap<String, String>,
    pub(super) has_lost_writes: bool,
    /// Whether even the oldest write is lost, which means that a server came back empty.
    pub(super) is_total_loss: bool,
    /// Whether a replica has diverged permanently, or has stopped replicating.
    pub(super) has_broken_replica: bool,
    /// The most abrupt exit among the servers that lost writes. If none is known to have lost writes, the initial primaries are used.
    pub(super) end: Option<End>,
    /// Whether the pod of a server that lost writes was deleted, which also deletes its emptyDir volumes.
    pub(super) is_replaced: bool,
    /// Whether a server that lost writes was partitioned or paused.
    pub(super) is_cut_off: bool,
    pub(super) has_lost_claim: bool,
    /// Whether another server has begun to take writes.
    pub(super) has_failover: bool,
    /// Whether no server has kept running.
    pub(super) have_all_ended: bool,
    pub(super) storage: Option<Storage>,
    /// This field and the next two are descriptions of what was seen.
    pub(super) two_primaries: Option<String>,
    pub(super) shared_volume: Option<String>,
    pub(super) kill: Option<(Killer, String)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum End {
    Stopped,
    Killed,
    PowerLoss,
}

/// An acknowledged write.
struct Write<'a> {
    /// The short name of the pod that has acknowledged it, if that is known.
    server: Option<&'a str>,
    began_ms: u64,
    ended_ms: u64,
    is_lost: bool,
}

impl Symptoms {
    pub(super) fn collect(
        timeline: &Timeline,
        history: &LoadHistory,
        verdict: &Verdict,
        failures: &BTreeSet<FailureKind>,
    ) -> Self {
        let facts = &timeline.facts;
        let writes = acknowledged(history, verdict);
        let has_lost_writes = failures.contains(&FailureKind::LostWrites);
        let is_recent =
            |write: &&Write<'_>| (facts.began_ms.saturating_sub(BEFORE_MS)..facts.began_ms).contains(&write.ended_ms);
        let primaries: BTreeSet<&str> = writes.iter().filter(is_recent).filter_map(|write| write.server).collect();
        let losers: BTreeSet<&str> =
            writes.iter().filter(|write| write.is_lost).filter_map(|write| write.server).collect();
        let losers = if losers.is_empty() { &primaries } else { &losers };
        let successor = writes.iter().find(|write| {
            write.ended_ms >= facts.began_ms && write.server.is_some_and(|server| !primaries.contains(server))
        });

        let server = history.server.clone().unwrap_or_default();
        let is_server = |process: &&Process| {
            let is_its_container = server.place.as_ref().is_none_or(|(_, container)| *container == process.container);
            is_of_user(&process.container)
                && is_its_container
                && process.until_ms.is_none_or(|at_ms| at_ms >= facts.began_ms)
        };
        let servers = || facts.processes.iter().filter(is_server);
        // A Deployment's replacement pod has a new name, but its takeover is not a failover to a replica.
        let first_pods: BTreeSet<&str> =
            servers().filter(|process| process.since_ms <= facts.began_ms).map(|process| short(&process.pod)).collect();
        let successor =
            successor.filter(|write| !primaries.is_empty() && write.server.is_some_and(|pod| first_pods.contains(pod)));
        let of_losers = || servers().filter(|process| losers.contains(short(&process.pod)));
        let deleted = timeline.log().deletions();
        let mut firsts =
            servers().filter(|process| process.since_ms <= facts.began_ms && history.pods.contains(&process.pod));
        let is_cut = |kind: &FaultKind| {
            matches!(kind, FaultKind::Partition { .. } | FaultKind::Split { .. } | FaultKind::Pause { .. })
        };
        let mut cut_off =
            facts.faults.iter().filter(|fault| is_cut(&fault.kind)).flat_map(|fault| touched_pods(fault, facts));
        let absent = || facts.recovery.iter().flat_map(|recovery| &recovery.absent);
        // After a failover, only a kill up to the new primary's first write can explain the lost writes.
        let explains = |killer: Killer, pod: &str, at_ms: u64| {
            failures.contains(&FailureKind::Unexpected)
                // A probe also kills a program that would never become ready.
                || failures.contains(&FailureKind::NoRecovery)
                    && absent().any(|absent| absent.pod == pod)
                    && killer == Killer::Memory
                || has_lost_writes
                    && losers.contains(short(pod))
                    && successor.is_none_or(|first| at_ms <= first.ended_ms)
        };
        let kill = |(process, at_ms): (&Process, u64)| {
            let killer =
                timeline.log().end_of(process).killer.filter(|killer| explains(*killer, &process.pod, at_ms))?;
            let (container, pod) = (&process.container, short(&process.pod));
            Some((killer, format!("container {container} of {pod} {} at {}", killer.words(), timeline.time(at_ms))))
        };
        let manifests = Manifests::new(timeline, &server);
        Self {
            places: server
                .settings
                .keys()
                .filter_map(|name| Some((name.clone(), manifests.as_ref()?.place_of(name)?)))
                .collect(),
            storage: manifests.and_then(|manifests| manifests.storage(&server, &timeline.inputs.directories)),
            has_lost_writes,
            is_total_loss: writes.first().is_some_and(|write| write.is_lost),
            has_broken_replica: failures.contains(&FailureKind::WrongData)
                || failures.contains(&FailureKind::NoRecovery) && absent().any(|pod| pod.absence == Absence::Behind),
            end: of_losers().filter_map(|process| end_of(timeline, process)).max(),
            is_replaced: of_losers().any(|process| deleted.contains_key(&process.uid)),
            is_cut_off: cut_off.any(|pod| losers.contains(short(pod))),
            has_lost_claim: has_lost_claim(timeline),
            has_failover: successor.is_some(),
            have_all_ended: !history.pods.is_empty() && firsts.all(|process| process.until_ms.is_some()),
            two_primaries: successor.and_then(|first| two_primaries(timeline, &writes, &primaries, first)),
            shared_volume: shared_volume(timeline),
            kill: own_ends(facts).filter(|(process, _)| !has_lost_writes || is_server(process)).find_map(kill),
            server,
        }
    }
}

/// Returns the acknowledged writes, in the order of their acknowledgements.
fn acknowledged<'a>(history: &'a LoadHistory, verdict: &Verdict) -> Vec<Write<'a>> {
    let mut open = BTreeMap::<String, (usize, &Entry)>::new();
    let mut writes = Vec::new();
    for (line, entry) in (1..).zip(history.entries.iter()).filter(|(_, entry)| entry.function == Function::Add) {
        if entry.kind == Kind::Invoke {
            open.insert(entry.process.to_string(), (line, entry));
        } else if let Some((line, first)) = open.remove(&entry.process.to_string()).filter(|_| entry.kind == Kind::Ok) {
            writes.push(Write {
                server: entry.server.as_str().or_else(|| history.pod_of(first).map(short)),
                began_ms: history.time_ms(first),
                ended_ms: history.time_ms(entry),
                is_lost: verdict.blamed.contains(&line),
            });
        }
    }
    writes
}

fn has_lost_claim(timeline: &Timeline) -> bool {
    const CLAIM: ObjectKind = ObjectKind::PersistentVolumeClaim;
    timeline.transitions(|change| change.kind == CLAIM).any(|Transition { before, after, changes, .. }| {
        let is_gone = |key| before.uid(CLAIM, key).is_some_and(|uid| after.uid(CLAIM, key) != Some(uid));
        changes.iter().any(|change| is_gone(&change.key))
    })
}

fn end_of(timeline: &Timeline, process: &Process) -> Option<End> {
    let at_ms = process.until_ms?;
    let mut faults = timeline.facts.faults.iter().filter(|fault| has_killed(fault, process, at_ms)).peekable();
    let has_fault = faults.peek().is_some();
    if faults.any(|fault| matches!(fault.kind, FaultKind::PowerLoss { .. })) {
        return Some(End::PowerLoss);
    }
    let end = timeline.log().end_of(process);
    // A failed probe stops a container gracefully, like a deletion.
    let was_stopped = matches!(end.killer, Some(Killer::LivenessProbe | Killer::StartupProbe))
        || timeline.log().deletions().contains_key(&process.uid);
    Some(if was_stopped && !has_fault && !end.was_killed_in_stop { End::Stopped } else { End::Killed })
}

/// Describes a time with two primaries: the old one acknowledged a write that began after the `first` write of its successor.
fn two_primaries(
    timeline: &Timeline,
    writes: &[Write<'_>],
    primaries: &BTreeSet<&str>,
    first: &Write<'_>,
) -> Option<String> {
    let (old, new) = (*primaries.first().filter(|_| primaries.len() == 1)?, first.server?);
    let last_of_new = writes.iter().rfind(|write| write.server == Some(new))?;
    let is_between = |write: &&Write<'_>| write.server == Some(old) && write.began_ms > first.ended_ms;
    let last = writes.iter().filter(is_between).rfind(|write| write.ended_ms < last_of_new.began_ms)?;
    Some(format!(
        "{old} and {new} both took writes between {} and {}",
        timeline.time(first.ended_ms),
        timeline.time(last.ended_ms)
    ))
}

/// Describes the first rollout in which the old pod and the new one had the same volume.
pub(crate) fn shared_volume(timeline: &Timeline) -> Option<String> {
    let forced = &timeline.log().scheduler_facts().declared_dead;
    let overlaps = timeline.overlaps();
    let (overlap, rival) = overlaps.iter().find_map(|overlap| {
        let rival = overlap.rival.as_ref().filter(|_| overlap.span.end > timeline.facts.began_ms)?;
        let mut older = timeline.facts.processes.iter().filter(|process| short(&process.pod) == rival.pod);
        older.all(|process| !forced.contains(&process.uid)).then_some((overlap, rival))
    })?;
    Some(format!(
        "{} and {} ran on the same volume for {}; the strategy Recreate, or a StatefulSet, stops the old pod first, for an outage in each rollout. Recreate can be set on a running Deployment",
        rival.pod,
        overlap.pod,
        seconds(overlap.span.end - overlap.span.start)
    ))
}
