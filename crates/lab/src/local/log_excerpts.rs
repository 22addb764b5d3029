//! Picks the lines that an operator has printed around each fault of its account.

use std::collections::{BTreeMap, BTreeSet};

use faults::Fault;
use report::requests::FAULTS_MAX;
use timeline::facts::{Facts, LogLine};
use verdict::account_hits::hit_ms;

const BEFORE_MAX: usize = 5;
/// Leaves room for a stack trace.
const AFTER_MAX: usize = 40;

/// By the ID of the fault.
pub(super) fn collect(facts: &Facts) -> BTreeMap<u64, Vec<LogLine>> {
    let excerpt = |fault: &Fault| {
        let at_ms = hit_ms(fault, facts)?;
        let lines = lines_of(fault.kind.account()?, facts);
        let hit = lines.partition_point(|line| line.at_ms < at_ms);
        Some((fault.id, lines[hit.saturating_sub(BEFORE_MAX)..lines.len().min(hit + AFTER_MAX)].to_vec()))
    };
    facts.faults.iter().filter_map(excerpt).take(FAULTS_MAX).collect()
}

/// The logs of all programs that have used an account, in the order of time.
fn lines_of(account: &str, facts: &Facts) -> Vec<LogLine> {
    let requests = facts.requests.iter().filter(|request| request.account == account);
    // The log of a command has the name of its account.
    let callers: BTreeSet<&str> = requests.map(|request| request.pod.as_deref().unwrap_or(account)).collect();
    let parse = |line: &str| {
        let (time, text) = line.split_once(' ')?;
        Some(LogLine { at_ms: api::time::parse_ms(time).ok()?, text: text.to_owned() })
    };
    let mut lines = Vec::new();
    for log in facts.container_logs.iter().filter(|log| callers.contains(log.pod.as_str())) {
        lines.extend(String::from_utf8_lossy(&log.text).lines().filter_map(parse));
    }
    lines.sort_by_key(|line| line.at_ms);
    lines
}
