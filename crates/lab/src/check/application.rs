//! What the application has seen in the episode of a row.
//!
//! The application is one more client of the same load, so one history shows whose writes were lost, and whether the entrance
//! leads to the same data.

use std::collections::BTreeSet;

use consistency::{Entry, Function, Kind};
use console::print::some_names;
use serde::Serialize;
use timeline::Timeline;
use timeline::facts::{APPLICATION, LoadHistory, seconds};
use timeline::spans::short;
use verdict::Judgement;

use super::measures::{Measure, event_ms, longest_gap, until_ready};
use super::pods::DataPods;

/// Writes that are acknowledged so soon after a power loss may have been on their way.
const IN_FLIGHT_MS: u64 = 1_000;

/// The course of a hold, while a node was away and after it was deleted.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Hold {
    /// Whether writes succeeded before the node was deleted. `None` without a load.
    writes_went_on: Option<bool>,
    /// From that deletion until all pods with data were ready.
    until_ready: Option<Measure>,
}

pub(super) fn is_own(entry: &Entry) -> bool {
    entry.client == APPLICATION
}

/// When writes were acknowledged: those of the application, or else all.
fn acknowledged_ms(history: &LoadHistory) -> Vec<u64> {
    let has_application = history.entries.iter().any(is_own);
    let writes = history.entries.iter().filter(|entry| entry.kind == Kind::Ok && entry.function == Function::Add);
    writes.filter(|entry| !has_application || is_own(entry)).map(|entry| history.time_ms(entry)).collect()
}

/// `None` without an entrance.
pub(super) fn outage(timeline: &Timeline) -> Option<Measure> {
    let facts = &timeline.facts;
    let history = facts.histories.first().filter(|history| history.entries.iter().any(is_own))?;
    Some(longest_gap(&acknowledged_ms(history), event_ms(facts), facts.loads_ended_ms.unwrap_or(facts.ended_ms)))
}

/// A sentence with the error of the application's last write, if that has failed.
pub(super) fn last_error(timeline: &Timeline) -> Option<String> {
    let mut entries = timeline.facts.histories.first()?.entries.iter();
    let last = entries.rfind(|entry| is_own(entry) && entry.function == Function::Add && entry.kind != Kind::Invoke)?;
    Some(format!("the last error of the application was: {}", last.error.as_str()?))
}

/// How many of the lost writes were the application's, and a sentence about whose they were.
pub(super) fn losses(judgement: &Judgement, timeline: &Timeline) -> Option<(usize, Option<String>)> {
    let history = timeline.facts.histories.first().filter(|history| history.entries.iter().any(is_own))?;
    let verdict = &judgement.findings().find_map(|one| one.history.as_ref())?.verdict;
    if verdict.writes?.lost == 0 {
        return Some((0, None));
    }
    let blamed = verdict.blamed.iter().filter_map(|line| history.entries.get(line.checked_sub(1)?));
    let (own, others): (Vec<&Entry>, Vec<_>) =
        blamed.filter(|entry| entry.function == Function::Add).partition(|entry| is_own(entry));
    let pods: BTreeSet<&str> = others.iter().filter_map(|entry| history.pod_of(entry)).map(short).collect();
    let sentence = match (own.len(), others.len()) {
        (0, _) => {
            format!("the application lost none: all lost writes were those of clients inside {}", some_names(pods))
        }
        (_, 0) => "all lost writes were the application's".to_owned(),
        (own, others) => {
            format!("the application lost {own} writes, and clients inside {} lost {others}", some_names(pods))
        }
    };
    Some((own.len(), Some(sentence)))
}

/// The hold of a lost node, and two sentences about it. The second step has deleted the node.
pub(super) fn hold(timeline: &Timeline, pods: &DataPods) -> Option<(Hold, [String; 2])> {
    let facts = &timeline.facts;
    let lost_ms = facts.faults.first()?.since_ms;
    let deleted_ms = facts.steps.get(1).map(|step| step.at_ms + step.took_ms)?;
    let node = facts.faults.first()?.kind.targets().first()?.to_string();
    let selector = api::selector::Selector::parse(&pods.labels).ok()?;
    let own = timeline.objects_at(lost_ms.saturating_sub(1)).select_pods(&pods.namespace, &selector);
    let held = some_names(own.iter().filter(|pod| pod.spec.node_name == node).map(|pod| pod.key.name.as_str()));
    let times = facts.histories.first().map(acknowledged_ms);
    let first_after = |since_ms: u64| times.as_ref()?.iter().copied().find(|at_ms| *at_ms > since_ms);
    let went_on = first_after(lost_ms + IN_FLIGHT_MS).is_some_and(|at_ms| at_ms < facts.steps[1].at_ms);
    let (during, after) = match (&times, first_after(deleted_ms)) {
        (None, _) => (String::new(), String::new()),
        (Some(_), _) if went_on => (", and writes went on without a person".to_owned(), String::new()),
        (Some(_), resumed_ms) => {
            let resumed =
                resumed_ms.map(|at_ms| format!("writes resumed within {}, and ", seconds(at_ms - deleted_ms)));
            (
                ", and writes did not go on without a person".to_owned(),
                resumed.unwrap_or_else(|| "writes did not resume, and ".to_owned()),
            )
        }
    };
    let ready = until_ready(timeline, pods, deleted_ms);
    let back = match ready {
        Some(Measure { ms, has_ended: true }) => format!("all pods were ready within {}", seconds(ms)),
        _ => "the pods did not all become ready".to_owned(),
    };
    let sentences = [
        format!("while {node} was away, {held} stayed on hold{during}"),
        format!(
            "after {node} was deleted, {after}{back}; Kubernetes waits at least 40 s before it deletes such pods, and 6 minutes before it detaches their volumes"
        ),
    ];
    Some((Hold { writes_went_on: times.map(|_| went_on), until_ready: ready }, sentences))
}
