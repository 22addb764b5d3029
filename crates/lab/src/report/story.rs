//! The course of a run in sentences, for readers who do not know Holdfast.

use std::collections::BTreeSet;

use cli::past::spans::{Rival, short};
use cli::past::trace::{Trace, seconds};
use domain::Event;
use domain::event::RemovalCause;
use serde::Serialize;

use super::{Step, relative};

/// Each pod is not ready for a moment when it starts. That gets no sentence.
const NOT_READY_MS_MIN: u64 = 1_000;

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
}

pub(super) fn tell(trace: &Trace, steps: &[Step]) -> Vec<Line> {
    let step = |step: &Step| Line {
        at_ms: step.at_ms,
        text: step.command.clone(),
        is_step: true,
        is_alarming: false,
        is_tool: step.is_tool,
    };
    let mut lines: Vec<Line> = steps.iter().map(step).collect();
    let mut say = |at_ms, text: String, is_alarming| {
        if (trace.facts.began_ms..trace.facts.ended_ms).contains(&at_ms) {
            lines.push(Line { at_ms: relative(trace, at_ms), text, is_step: false, is_alarming, is_tool: false });
        }
    };
    for fault in &trace.facts.faults {
        let text = fault.kind.to_string();
        let effect = match fault.kind.on_links().first() {
            Some(links) if links.harm == pod_network::faults::Harm::Cut => {
                ". Nothing passes these links, and everything keeps running"
            }
            _ => "",
        };
        say(fault.since_ms, format!("Fault: {text}{effect}."), false);
        if let Some(until_ms) = fault.until_ms.filter(|_| !fault.kind.is_momentary()) {
            say(until_ms, format!("The fault ends: {}.", fault.kind.ended()), false);
        }
    }
    for lead in &trace.facts.leads {
        say(lead.at_ms, format!("The servers elect s{} as their leader.", lead.server), false);
    }
    let mut held = BTreeSet::new();
    for (at_ms, event) in trace.events() {
        sentence(event, &mut held).into_iter().for_each(|text| say(at_ms, text, false));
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
    lines.sort_by_key(|line| line.at_ms);
    lines
}

/// `held` has the pods that are held.
fn sentence(event: &Event, held: &mut BTreeSet<domain::id::Uid>) -> Option<String> {
    let name = short(&event.object().1.to_string()).to_owned();
    Some(match event {
        Event::NodeUnreachable { node, .. } => format!(
            "The servers have not heard from {node} for too long. They cannot tell whether it is dead or cut off."
        ),
        Event::NodeReturned { node, .. } | Event::NodeRegistered { node, .. } => {
            format!("The servers hear from {node} again.")
        }
        Event::NodeRemoved { node } => format!("A person removes {node}, and so declares that nothing runs there."),
        Event::PodHeld { uid, node, .. } => {
            held.insert(*uid);
            format!(
                "Holdfast holds {name}: it may still run on {node} and write to its volume, so no second copy is started."
            )
        }
        Event::PodResumed { uid, .. } if held.remove(uid) => {
            format!("{name} is no longer held, and was never replaced.")
        }
        Event::PodRemoved { uid, cause, .. } | Event::PodEnded { uid, cause, .. }
            if held.remove(uid) || cause.is_assertion() =>
        {
            match cause {
                RemovalCause::ForceDeleted => format!(
                    "A person force-deletes {name}, and so declares it dead. Holdfast believes that, and may replace it."
                ),
                RemovalCause::NodeRemoved => format!("{name} counts as dead with its node, and may be replaced."),
                RemovalCause::NodeRestarted { .. } => format!(
                    "The node of {name} has restarted, so its processes are certainly dead. It may be replaced."
                ),
                RemovalCause::Stopped | RemovalCause::NeverPlaced => return None,
            }
        }
        Event::SetScaled { replicas, .. } => format!("The set {name} is scaled to {replicas} pods."),
        Event::RolloutCompleted { .. } => format!("All pods of the set {name} have its new template."),
        _ => return None,
    })
}
