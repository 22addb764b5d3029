//! Collects a service account's API requests and log lines around each fault injected into that account.

use std::collections::BTreeSet;

use fault_hooks::{AccountFault, ApiRequest, FailedResponse};
use faults::{Fault, FaultKind};
use serde::Serialize;
use timeline::Timeline;
use timeline::facts::LogLine;
use verdict::account_hits::hit_ms;

use super::relative;
use super::secrets::Secrets;

const BEFORE_MAX: usize = 8;
const AFTER_MAX: usize = 30;
const LAST_MAX: usize = 8;
const LINE_CHARS_MAX: usize = 300;
/// A report shows the requests around at most this many faults.
pub const FAULTS_MAX: usize = 10;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Around {
    pub(crate) fault: String,
    pub(crate) explanation: &'static str,
    pub(crate) requests: Vec<Line>,
    /// The last requests of the run, unless `requests` already includes them.
    pub(crate) last_requests: Vec<Line>,
    /// The log lines, each prefixed with its time.
    pub(crate) log: Vec<String>,
}

impl Around {
    /// Formats the requests and the log as lines for a terminal.
    pub(crate) fn to_lines(&self) -> Vec<String> {
        let text = |line: &Line| {
            let code = line.code.map(|code| code.to_string()).unwrap_or_default();
            format!("{} {} {} {code} {}", super::html::time(line.at_ms), line.verb, line.object, line.remark)
        };
        let sections: [(&str, Vec<String>); 3] = [
            ("requests around the fault:", self.requests.iter().map(text).collect()),
            ("the last requests:", self.last_requests.iter().map(text).collect()),
            ("the operator's log around the fault:", self.log.clone()),
        ];
        let mut all = Vec::new();
        for (title, lines) in sections.into_iter().filter(|(_, lines)| !lines.is_empty()) {
            all.push(title.to_owned());
            all.extend(lines.iter().map(|line| format!("    {}", line.trim_end())));
        }
        all
    }
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Line {
    pub(crate) at_ms: i64,
    pub(crate) verb: String,
    pub(crate) object: String,
    pub(crate) code: Option<u16>,
    pub(crate) revision: u64,
    pub(crate) remark: &'static str,
    pub(crate) is_hit: bool,
}

/// Returns what a fault does, and when that happens on Kubernetes, for readers who do not know Holdfast.
const fn explanation(fault: &AccountFault) -> &'static str {
    match fault {
        AccountFault::Crash { .. } => {
            "The write was committed, and the operator was killed before it got the response. It was then started again. \
             On Kubernetes, that happens when its node fails, or when it runs out of memory."
        }
        AccountFault::Stale { .. } => {
            "The operator was restarted. Its list with resourceVersion=0 got this earlier state, and its watch got the later \
             changes only afterwards. On Kubernetes, that happens when it connects to an API server whose cache is behind."
        }
        AccountFault::Lag { .. } => {
            "Its watch sent nothing for a while, and then ended with 410 Gone, so it never saw the states in between. \
             On Kubernetes, that happens when a connection stalls until the changes are compacted."
        }
        AccountFault::Fail { response: FailedResponse::Conflict, .. } => {
            "Another write of the object came first, so the request got 409 Conflict. On Kubernetes, any client may cause that."
        }
        AccountFault::Fail { response: FailedResponse::TooManyRequests, .. } => {
            "The request got 429 and had no effect. On Kubernetes, that happens when the API server is overloaded."
        }
        AccountFault::Fail { response: FailedResponse::InternalError, .. } => {
            "The request got 500 and had no effect. On Kubernetes, that happens when etcd or a webhook is unavailable."
        }
        AccountFault::Fail { response: FailedResponse::Lost, .. } => {
            "The write was committed, but the operator got 504 Timeout. On Kubernetes, that happens when etcd is slow."
        }
        AccountFault::Down | AccountFault::Kill => {
            "The operator did not run for a while, and was then started again. On Kubernetes, that happens when it is upgraded or evicted."
        }
        AccountFault::Isolate { .. } => {
            "The requests of the leader timed out, and its watches sent their changes only afterwards. \
             On Kubernetes, that happens when its node is cut off for a while."
        }
    }
}

pub(crate) fn collect(timeline: &Timeline, secrets: &Secrets) -> Vec<Around> {
    let line = |request: &ApiRequest| Line {
        at_ms: relative(timeline, request.at_ms),
        verb: request.verb.clone(),
        object: request.object(),
        code: request.code,
        revision: request.revision,
        remark: request.remark(),
        is_hit: request.fault.is_some(),
    };
    let log_line = |line: &LogLine| {
        format!("{} {}", timeline.time(line.at_ms), consistency::shorten(&secrets.hide(&line.text), LINE_CHARS_MAX))
    };
    let around = |fault: &Fault| {
        let FaultKind::OfAccount { account, fault: of_account } = &fault.kind else { return None };
        let is_shown = |one: &&ApiRequest| one.account == *account && (!one.is_routine() || one.fault.is_some());
        let own: Vec<&ApiRequest> = timeline.facts.requests.iter().filter(is_shown).collect();
        let at_ms = hit_ms(fault, &timeline.facts)?;
        let (before, after) = own.split_at(own.partition_point(|one| one.at_ms < at_ms));
        let before = most_telling(before.iter().rev().copied(), BEFORE_MAX).into_iter().rev();
        let next = most_telling(after.iter().copied(), AFTER_MAX);
        let shown_ms = next.last().map_or(at_ms, |one| one.at_ms);
        let last = most_telling(after.iter().rev().copied().take_while(|one| one.at_ms > shown_ms), LAST_MAX);
        Some(Around {
            fault: fault.kind.to_string(),
            explanation: explanation(of_account),
            requests: before.chain(next).map(line).collect(),
            last_requests: last.into_iter().rev().map(line).collect(),
            log: timeline.facts.log_excerpts.get(&fault.id).into_iter().flatten().map(log_line).collect(),
        })
    };
    timeline.facts.faults.iter().filter_map(around).take(FAULTS_MAX).collect()
}

/// Returns the first `count` requests, skipping repeats that changed nothing. Half of the slots are reserved for changes,
/// because an operator makes many reads at startup before its first write.
fn most_telling<'a>(requests: impl Iterator<Item = &'a ApiRequest>, count: usize) -> Vec<&'a ApiRequest> {
    let mut others = BTreeSet::new();
    let mut hits = BTreeSet::new();
    let is_telling = |one: &&'a ApiRequest| {
        let is_plain_watch = one.verb == "watch" && one.code == Some(200);
        one.is_change
            || one.fault.is_some() && hits.insert((&one.verb, one.object()))
            || !is_plain_watch && others.len() < count / 2 && others.insert((&one.verb, one.object(), one.code))
    };
    requests.filter(is_telling).take(count).collect()
}
