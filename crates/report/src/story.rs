//! Narrates a run in plain sentences, for readers who do not know Holdfast.

use console::print::capitalised;
use serde::Serialize;
use timeline::Timeline;
use timeline::facts::{Role, seconds};
use timeline::log::Narrative;
use timeline::spans::{Rival, short};

use super::changes::{Change, Outcome};
use super::endings::Ending;
use super::writes::Write;
use super::{Step, relative};

/// A pod gets a sentence only if it is unready for this long, because each pod is briefly unready when it starts.
const NOT_READY_MS_MIN: u64 = 1_000;
/// Roles are polled, so a role seen within this time of the run's start or end is assumed to have been held at that start or end.
const ROLE_SEEN_WITHIN_MS: u64 = 5_000;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Line {
    pub(crate) at_ms: i64,
    pub(crate) text: String,
    /// Whether the text is the command line of a step.
    pub(crate) is_step: bool,
    pub(crate) is_alarming: bool,
    /// Whether the step runs an external tool rather than `holdfast`.
    #[serde(skip)]
    pub(crate) is_tool: bool,
    /// Whether the line is only about Holdfast's own servers.
    #[serde(skip)]
    pub(crate) is_of_servers: bool,
}

impl Line {
    const fn sentence(at_ms: i64, text: String) -> Self {
        Self { at_ms, text, is_step: false, is_alarming: false, is_tool: false, is_of_servers: false }
    }
}

pub(crate) fn tell(
    timeline: &Timeline,
    narrative: &Narrative,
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
    let lead = |lead: &timeline::facts::Lead| Line {
        is_of_servers: true,
        ..Line::sentence(relative(timeline, lead.at_ms), format!("The servers elect s{} as their leader.", lead.server))
    };
    let mut told: Vec<Line> = writes.iter().filter(|write| !write.is_exit).map(write).collect();
    told.extend(endings.iter().map(ending));
    told.extend(timeline.facts.leads.iter().map(lead));
    told.extend(of_facts(timeline, narrative));
    told.extend(of_roles(timeline));
    told.retain(|line| (0..=relative(timeline, timeline.facts.ended_ms)).contains(&line.at_ms));
    let mut lines: Vec<Line> = steps.iter().map(step).chain(told).chain(of_wrong(changes)).collect();
    lines.sort_by_key(|line| line.at_ms);
    lines
}

/// Returns the sentences about the first and the last operation that a verdict names.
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

/// Returns the sentences about picked pods whose role has moved.
fn of_roles(timeline: &Timeline) -> Vec<Line> {
    let facts = &timeline.facts;
    let mut lines = Vec::new();
    for Role { pick, pod, since_ms, until_ms } in &facts.roles {
        let mut say = |at_ms, words| {
            lines.push(Line::sentence(relative(timeline, at_ms), format!("{} {words} \"{pick}\".", short(pod))));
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

/// Returns the sentences about faults, nodes and pods.
fn of_facts(timeline: &Timeline, narrative: &Narrative) -> Vec<Line> {
    let mut lines = Vec::new();
    let mut say = |at_ms, text: String, is_alarming| {
        lines.push(Line { is_alarming, ..Line::sentence(relative(timeline, at_ms), text) });
    };
    for fault in &timeline.facts.faults {
        let text = fault.kind.to_string();
        let effect = match fault.kind.on_links().first() {
            _ if fault.kind.spares_pods(timeline.facts.pod_links) => {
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
    for (at_ms, sentence) in &narrative.sentences {
        say(*at_ms, sentence.clone(), false);
    }
    for copy in narrative.not_ready.iter().filter(|copy| NOT_READY_MS_MIN <= copy.span.end - copy.span.start) {
        let since_ms = copy.span.start.max(timeline.facts.began_ms);
        if let Some(lasted) = copy.span.end.checked_sub(since_ms).map(seconds) {
            say(since_ms, format!("{} runs on {}, and is not ready for {lasted}.", copy.pod, copy.node), false);
        }
    }
    let overlaps = timeline.overlaps();
    for copy in timeline.facts.copies() {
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
