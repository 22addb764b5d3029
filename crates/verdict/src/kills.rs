//! Decides whether a process was killed by a fault or exited by itself.

use fault_hooks::AccountFault;
use faults::{Endpoint, Fault, FaultKind};
use timeline::facts::{CommandExit, Facts, Process};
use timeline::spans::is_of_user;

/// The maximum gap between the recorded time of a fault or a log batch and the recorded time of the exit that it causes.
pub const APART_MS_MAX: u64 = 1_000;
/// How long after its processes exit a node's restart may be recorded. The restart is recorded only when the node is up again.
const RESTART_MS_MAX: u64 = 5_000;

/// Returns the processes that exited without a fault, with their exit times. Only restarted containers count; the others completed,
/// or were removed with their pods.
pub(crate) fn own_ends(facts: &Facts) -> impl Iterator<Item = (&Process, u64)> {
    facts.processes.iter().filter(|process| is_of_user(&process.container)).filter_map(|process| {
        let at_ms = process.until_ms.filter(|at_ms| *at_ms >= facts.began_ms)?;
        let is_successor = |next: &Process| {
            next.uid == process.uid && next.container == process.container && next.since_ms > process.since_ms
        };
        let is_killed = facts.faults.iter().any(|fault| has_killed(fault, process, at_ms));
        (!is_killed && facts.processes.iter().any(is_successor)).then_some((process, at_ms))
    })
}

/// Returns the exits of the operator's command during the run that no fault explains.
pub(crate) fn own_exits(facts: &Facts) -> impl Iterator<Item = &CommandExit> {
    facts.command_exits.iter().filter(|exit| {
        let is_its_kill = |fault: &Fault| {
            matches!(fault.kind, FaultKind::OfAccount { fault: AccountFault::Kill, .. })
                && (exit.started_ms..=exit.at_ms + APART_MS_MAX).contains(&fault.since_ms)
        };
        exit.at_ms >= facts.began_ms && !facts.faults.iter().any(is_its_kill)
    })
}

/// Returns whether a fault excuses the exit of an operator's process. A leader that has lost its lease should exit, and a paused
/// operator fails its probes.
pub(crate) fn is_excused_for_operator(facts: &Facts, process: &Process, at_ms: u64) -> bool {
    let has_met =
        |fault: &&Fault| at_ms >= fault.since_ms && fault.until_ms.is_none_or(|until_ms| process.since_ms <= until_ms);
    facts.faults.iter().filter(has_met).any(|fault| match &fault.kind {
        FaultKind::OfAccount { fault: AccountFault::Isolate { pod }, .. } => *pod == process.pod,
        FaultKind::OfAccount { fault: AccountFault::Down, .. } => {
            fault.until_ms.is_none_or(|until_ms| at_ms <= until_ms)
        }
        _ => false,
    })
}

/// Returns whether a fault explains the end of a process at this time.
pub fn has_killed(fault: &Fault, process: &Process, at_ms: u64) -> bool {
    let is_its_pod = |target: &Endpoint| matches!(target, Endpoint::Pod { namespace, name } if process.pod == format!("{namespace}/{name}"));
    let is_within = |before_ms: u64, until_ms: u64| {
        process.since_ms <= until_ms
            && fault.since_ms <= at_ms + before_ms
            && at_ms <= until_ms.saturating_add(APART_MS_MAX)
    };
    let until_ms = fault.until_ms.unwrap_or(u64::MAX);
    match &fault.kind {
        FaultKind::Crash { target, container, .. } => {
            is_its_pod(target)
                && container.as_ref().is_none_or(|name| *name == process.container)
                // No process survives a crash, however late a busy agent records its exit.
                && process.since_ms <= until_ms && fault.since_ms <= at_ms + APART_MS_MAX
        }
        FaultKind::Memory { target, .. } | FaultKind::Volume { target, .. } => {
            is_its_pod(target) && is_within(0, until_ms)
        }
        FaultKind::PowerLoss { target } => target.to_string() == process.node && is_within(0, fault.since_ms),
        FaultKind::Shutdown { target } => target.to_string() == process.node && is_within(0, until_ms),
        FaultKind::Restart { target, new_boot: true } => {
            target.to_string() == process.node && is_within(RESTART_MS_MAX, until_ms)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn late_recorded_exit_is_attributed_to_the_crash() {
        let kind = FaultKind::Crash { target: Endpoint::of_pod("default/a"), container: None, no_backoff: false };
        let process = |(since_ms, until_ms): (u64, Option<u64>)| {
            from_value(json!({"pod": "default/a", "uid": 1, "node": "n1", "container": "c", "sinceMs": since_ms, "untilMs": until_ms})).unwrap()
        };
        let facts = Facts {
            faults: vec![Fault { id: 1, kind, since_ms: 5_000, until_ms: Some(5_000), by: String::new() }],
            processes: [(0, Some(1_000)), (1_000, Some(8_000)), (8_000, Some(9_000)), (9_000, None)]
                .map(process)
                .into(),
            ..Facts::default()
        };
        assert_eq!(own_ends(&facts).map(|(_, at_ms)| at_ms).collect::<Vec<_>>(), [1_000, 9_000]);
    }
}
