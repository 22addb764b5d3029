//! The changes and operations of all clients, each with its outcome.

use std::collections::{BTreeMap, BTreeSet};

use consistency::{History, Kind, Operation};
use serde::Serialize;
use timeline::Timeline;
use timeline::facts::{self, LoadHistory};
use verdict::evaluation::Finding;

use super::relative;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Change {
    pub(crate) load: String,
    client: u32,
    /// The name of the client, as reports show it.
    pub(crate) name: String,
    pub(crate) at_ms: i64,
    pub(crate) took_ms: u64,
    pub(crate) is_done: bool,
    pub(crate) is_read: bool,
    pub(crate) outcome: Outcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Outcome {
    Ok,
    Failed,
    Unknown,
    /// The operation was acknowledged, but the verdict reports it as a lost write, or as an operation that no order explains.
    Wrong,
}

/// Returns the operations of all clients, in the order of their start times.
pub(crate) fn collect(timeline: &Timeline, findings: &[Finding]) -> Vec<Change> {
    let facts = &timeline.facts;
    let change = |change: &facts::Change| Change {
        load: change.load.clone(),
        client: change.client,
        name: format!("client {}", change.client),
        at_ms: relative(timeline, change.at_ms),
        took_ms: change.took_ms,
        is_done: change.is_done,
        is_read: false,
        outcome: if change.is_done { Outcome::Ok } else { Outcome::Failed },
    };
    let has_history = |load: &str| facts.histories.iter().any(|history| history.load == load);
    let mut changes: Vec<Change> = facts.changes.iter().filter(|one| !has_history(&one.load)).map(change).collect();
    for recorded in &facts.histories {
        let judged = findings.iter().filter_map(|one| one.history.as_ref()).filter(|one| one.load == recorded.load);
        let blamed = judged.flat_map(|one| one.verdict.blamed.iter().copied()).collect();
        // If the history cannot be read, the verdict already says so.
        if let Ok(history) = History::of(recorded.model, &recorded.entries) {
            changes.extend(operations(timeline, recorded, &history, &blamed));
        }
    }
    changes.sort_by_key(|change| change.at_ms);
    changes
}

fn operations(timeline: &Timeline, recorded: &LoadHistory, history: &History, blamed: &BTreeSet<usize>) -> Vec<Change> {
    const NS_PER_MS: u64 = 1_000_000;
    let mut numbers = BTreeMap::new();
    let change = |operation: &Operation| {
        let (name, (began_ns, line), next) = (history.client(operation), operation.began, numbers.len() as u32);
        Change {
            load: recorded.load.clone(),
            client: *numbers.entry(name.clone()).or_insert(next),
            name,
            at_ms: relative(timeline, recorded.began_ms + began_ns / NS_PER_MS),
            took_ms: operation.ended.map_or(0, |(ended_ns, _)| (ended_ns - began_ns) / NS_PER_MS),
            is_done: operation.outcome == Kind::Ok,
            is_read: !operation.is_write(),
            outcome: match operation.outcome {
                Kind::Ok if blamed.contains(&line) => Outcome::Wrong,
                Kind::Ok => Outcome::Ok,
                Kind::Fail => Outcome::Failed,
                Kind::Info | Kind::Invoke => Outcome::Unknown,
            },
        }
    };
    history.operations.iter().map(change).collect()
}
