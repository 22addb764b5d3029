//! The course of a run in sentences, for readers who do not know Holdfast.

use domain::event::RemovalCause;
use domain::id::Key;
use domain::object::Pod;
use domain::{Event, State};
use serde::Serialize;
use trace::facts::{Role, Trace, seconds};
use trace::spans::{Rival, caller_in_words, short};

use super::changes::{Change, Outcome};
use super::endings::Ending;
use super::writes::Write;
use super::{Step, relative};

/// Each pod is not ready for a moment when it starts. That gets no sentence.
const NOT_READY_MS_MIN: u64 = 1_000;
/// A role is asked for at intervals. One that is seen so near to the beginning or the end of a run has not moved.
const ROLE_SEEN_WITHIN_MS: u64 = 5_000;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Line {
    pub(super) at_ms: i64,
    pub(super) text: String,
    /// Whether the text is the command line of a step.
    pub(super) is_step: bool,
    pub(super) is_alarming: bool,
    /// Whether that command line is one of another program.
    #[serde(skip)]
    pub(super) is_tool: bool,
    /// Whether it is about the servers of Holdfast alone.
    #[serde(skip)]
    pub(super) is_of_servers: bool,
}

impl Line {
    const fn sentence(at_ms: i64, text: String) -> Self {
        Self { at_ms, text, is_step: false, is_alarming: false, is_tool: false, is_of_servers: false }
    }
}

pub(super) fn capitalised(text: &str) -> String {
    let mut characters = text.chars();
    characters.next().into_iter().flat_map(char::to_uppercase).chain(characters).collect()
}

pub(super) fn tell(
    trace: &Trace,
    steps: &[Step],
    writes: &[Write],
    endings: &[Ending],
    changes: &[Change],
) -> Vec<Line> {
    let step =
        |step: &Step| Line { is_step: true, is_tool: step.is_tool, ..Line::sentence(step.at_ms, step.command.clone()) };
    let write = |write: &Write| Line::sentence(write.at_ms, format!("{}.", capitalised(&write.sentence())));
    let ending = |Ending { pod, container, at_ms, reason, .. }: &Ending| {
        Line::sentence(*at_ms, format!("Container {container} of {pod} ends: {reason}."))
    };
    let lead = |lead: &trace::facts::Lead| Line {
        is_of_servers: true,
        ..Line::sentence(relative(trace, lead.at_ms), format!("The servers elect s{} as their leader.", lead.server))
    };
    let mut told: Vec<Line> = writes.iter().filter(|write| !write.is_exit).map(write).collect();
    told.extend(endings.iter().map(ending));
    told.extend(trace.facts.leads.iter().map(lead));
    told.extend(of_facts(trace));
    told.extend(of_roles(trace));
    told.retain(|line| (0..=relative(trace, trace.facts.ended_ms)).contains(&line.at_ms));
    let mut lines: Vec<Line> = steps.iter().map(step).chain(told).chain(of_wrong(changes)).collect();
    lines.sort_by_key(|line| line.at_ms);
    lines
}

/// The sentences about the first and the last operation that a verdict names.
fn of_wrong(changes: &[Change]) -> Vec<Line> {
    let line = |change: &Change, which: &str| {
        let what = if change.is_read { "wrong read returns" } else { "lost or wrong write is acknowledged" };
        let text = format!("{which} {what}, for the client {}.", change.name);
        Line { is_alarming: true, ..Line::sentence(change.at_ms + change.took_ms.cast_signed(), text) }
    };
    let mut wrong = changes.iter().filter(|change| change.outcome == Outcome::Wrong);
    match (wrong.next(), wrong.next_back()) {
        (Some(first), Some(last)) => vec![line(first, "The first"), line(last, "The last")],
        (only, _) => only.map(|only| line(only, "The")).into_iter().collect(),
    }
}

/// The sentences about picked pods whose role has moved.
fn of_roles(trace: &Trace) -> Vec<Line> {
    let facts = &trace.facts;
    let mut lines = Vec::new();
    for Role { pick, pod, since_ms, until_ms } in &facts.roles {
        let mut say = |at_ms, words| {
            lines.push(Line::sentence(relative(trace, at_ms), format!("{} {words} \"{pick}\".", short(pod))));
        };
        if facts.began_ms + ROLE_SEEN_WITHIN_MS < *since_ms {
            say(*since_ms, "is now seen as");
        }
        if until_ms + ROLE_SEEN_WITHIN_MS < facts.loads_ended_ms.unwrap_or(facts.ended_ms) {
            say(*until_ms, "is last seen as");
        }
    }
    lines
}

/// The sentences about faults, nodes and pods.
fn of_facts(trace: &Trace) -> Vec<Line> {
    let mut lines = Vec::new();
    let mut say = |at_ms, text: String, is_alarming| {
        lines.push(Line { is_alarming, ..Line::sentence(relative(trace, at_ms), text) });
    };
    for fault in &trace.facts.faults {
        let text = fault.kind.to_string();
        let effect = match fault.kind.on_links().first() {
            _ if fault.kind.spares_pods(trace.facts.pod_links) => {
                ". Pods have no networks of their own here, so their traffic is unaffected"
            }
            Some(links) if links.harm == pod_network::faults::Harm::Cut && links.port.is_none() => {
                ". No packet passes, and every process keeps running"
            }
            _ => "",
        };
        say(fault.since_ms, format!("Fault: {text}{effect}."), false);
        if let Some(until_ms) = fault.until_ms.filter(|_| !fault.kind.is_momentary()) {
            say(until_ms, format!("The fault ends: {}.", fault.kind.ended()), false);
        }
    }
    let callers = trace.forcing_callers();
    let mut state = State::clone(&trace.log.start);
    for (at_ms, batch) in trace.batches() {
        for event in &batch.events {
            let caller = match event {
                Event::PodRemoved { uid, .. } | Event::PodEnded { uid, .. } => callers.get(uid).copied(),
                _ => None,
            };
            if let Some(text) = sentence(event, &state, caller.unwrap_or(batch.caller.as_str())) {
                say(at_ms, text, false);
            }
        }
        state.apply_batch(batch);
    }
    for copy in trace.not_ready().into_iter().filter(|copy| NOT_READY_MS_MIN <= copy.span.end - copy.span.start) {
        let since_ms = copy.span.start.max(trace.facts.began_ms);
        if let Some(lasted) = copy.span.end.checked_sub(since_ms).map(seconds) {
            say(since_ms, format!("{} runs on {}, and is not ready for {lasted}.", copy.pod, copy.node), false);
        }
    }
    let overlaps = trace.overlaps();
    for copy in trace.copies() {
        if !overlaps.iter().any(|overlap| overlap.pod == copy.pod && overlap.span.start == copy.span.start) {
            say(copy.span.start, format!("{} starts on {}.", copy.pod, copy.node), false);
        }
    }
    for overlap in overlaps {
        let (pod, [old, new]) = (&overlap.pod, &overlap.nodes);
        let lasted = seconds(overlap.span.end - overlap.span.start);
        let (beginning, end) = match &overlap.rival {
            Some(Rival { pod: former, volume }) => (
                format!(
                    "{pod} starts on {new}, while {former} still runs on {old}. Both write to volume {volume}, unless its \
                     storage shuts {former} out."
                ),
                format!("One of {former} and {pod} is left, after {lasted} with both."),
            ),
            None => (
                format!(
                    "A second copy of {pod} starts on {new}, while the first still runs on {old}. If it has a volume whose \
                     storage cannot shut the old copy out, both write to it."
                ),
                format!("One copy of {pod} is left, after {lasted} with two."),
            ),
        };
        say(overlap.span.start, beginning, true);
        say(overlap.span.end, end, false);
    }
    lines
}

/// What becomes of the place of a pod that is gone.
fn succession(pod: Option<&Pod>) -> &'static str {
    match pod {
        Some(pod) if pod.hold.as_ref().is_some_and(|hold| hold.is_discounted) => "Another pod has already replaced it",
        Some(pod) if pod.owner.is_some() || pod.meta.controller().is_some() => "Its owner may replace it",
        _ => "It has no owner that replaces it",
    }
}

/// `state` is the one before the batch of the event.
fn sentence(event: &Event, state: &State, caller: &str) -> Option<String> {
    let name = |key: &Key| short(&key.to_string()).to_owned();
    let pod_of = |key: &Key| state.pods.get(key).map(|pod| &**pod);
    let is_held = |key: &Key| pod_of(key).is_some_and(|pod| pod.hold.is_some());
    let caller = || capitalised(&caller_in_words(caller));
    Some(match event {
        Event::NodeUnreachable { node, .. } => format!(
            "The servers have not heard from {node} for too long. They cannot tell whether it is dead or cut off."
        ),
        Event::NodeSilent { node } => {
            format!("The lease of {node} is over. As in Kubernetes, it stays Ready for a while.")
        }
        Event::NodeReturned { node, .. } | Event::NodeSilenceEnded { node } => {
            format!("The servers hear from {node} again.")
        }
        Event::NodeRegistered { node, .. } if state.nodes.contains_key(node) => {
            format!("{node} is back, after a restart.")
        }
        Event::NodeRegistered { node, .. } => format!("{node} joins the cluster."),
        Event::NodeRemoved { node } => format!("{} removes {node}, and so declares that nothing runs there.", caller()),
        Event::PodHeld { pod, node, .. } => {
            let volume =
                if pod_of(pod).is_some_and(|pod| !pod.claims.is_empty()) { " and write to its volume" } else { "" };
            format!("Holdfast holds {}: it may still run on {node}{volume}, so it is not assumed dead.", name(pod))
        }
        Event::PodDiscounted { pod, .. } => {
            format!("{} stays held, but its replica set no longer counts it, and may start another pod.", name(pod))
        }
        Event::PodResumed { pod, .. } => format!("{} is no longer held, because its node is back.", name(pod)),
        Event::PodRemoved { pod, cause, .. } | Event::PodEnded { pod, cause, .. }
            if is_held(pod) || cause.is_assertion() =>
        {
            let (name, then) = (name(pod), succession(pod_of(pod)));
            match cause {
                RemovalCause::ForceDeleted => {
                    format!(
                        "{} force-deletes {name}, and so declares it dead. Holdfast cannot verify that. {then}.",
                        caller()
                    )
                }
                RemovalCause::NodeRemoved => format!("{name} counts as dead with its node. {then}."),
                RemovalCause::NodeRestarted { .. } if cause.is_assertion() => {
                    format!(
                        "{} says that the node of {name} has restarted. Holdfast cannot verify that. {then}.",
                        caller()
                    )
                }
                RemovalCause::NodeRestarted { .. } => {
                    format!("The node of {name} has restarted, so its processes are certainly dead. {then}.")
                }
                RemovalCause::Stopped | RemovalCause::NeverPlaced => return None,
            }
        }
        Event::SetScaled { set, replicas: 1 } => format!("The StatefulSet {} is scaled to 1 pod.", name(set)),
        Event::SetScaled { set, replicas } => format!("The StatefulSet {} is scaled to {replicas} pods.", name(set)),
        Event::RolloutCompleted { set, .. } => {
            format!("All pods of the StatefulSet {} have its new template.", name(set))
        }
        _ => return None,
    })
}
