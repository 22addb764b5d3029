//! The requests of an account around each of its faults.

use std::collections::BTreeSet;

use fault_hooks::{AccountFault, ApiRequest};
use faults::{Fault, FaultKind};
use serde::Serialize;
use trace::facts::Trace;

use super::relative;

const BEFORE_MAX: usize = 8;
const AFTER_MAX: usize = 30;
/// A report shows so many faults in this way.
const FAULTS_MAX: usize = 10;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Around {
    pub(super) fault: String,
    pub(super) explanation: &'static str,
    pub(super) requests: Vec<Line>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Line {
    pub(super) at_ms: i64,
    pub(super) verb: String,
    pub(super) object: String,
    pub(super) code: Option<u16>,
    pub(super) revision: u64,
    pub(super) remark: &'static str,
    pub(super) is_hit: bool,
}

/// What a fault has done to a request, or else what is special about it.
pub(crate) fn remark(request: &ApiRequest) -> &'static str {
    match request.fault {
        Some(_) if request.is_change => "fault: committed, no response",
        Some(_) if request.code == Some(410) => "fault: changes skipped",
        Some(_) => "fault: stale view",
        None if request.is_change => "changed",
        None if request.accepts_stale => "resourceVersion=0",
        None => "",
    }
}

/// What a fault does, and when that happens on Kubernetes, for readers who do not know Holdfast.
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
    }
}

pub(super) fn of(trace: &Trace) -> Vec<Around> {
    let line = |request: &ApiRequest| Line {
        at_ms: relative(trace, request.at_ms),
        verb: request.verb.clone(),
        object: request.object(),
        code: request.code,
        revision: request.revision,
        remark: remark(request),
        is_hit: request.fault.is_some(),
    };
    let around = |fault: &Fault| {
        let FaultKind::OfAccount { account, fault: of_account } = &fault.kind else { return None };
        let is_shown = |one: &&ApiRequest| one.account == *account && (!one.is_routine() || one.fault.is_some());
        let own: Vec<&ApiRequest> = trace.facts.requests.iter().filter(is_shown).collect();
        let (before, after) = own.split_at(own.iter().position(|one| one.fault == Some(fault.id))?);
        let before = most_telling(before.iter().rev().copied(), BEFORE_MAX).into_iter().rev();
        let requests = before.chain(most_telling(after.iter().copied(), AFTER_MAX)).map(line).collect();
        Some(Around { fault: fault.kind.to_string(), explanation: explanation(of_account), requests })
    };
    trace.facts.faults.iter().filter_map(around).take(FAULTS_MAX).collect()
}

/// The first requests, without repetitions that changed nothing. Half of the room is kept for changes, because an operator that
/// starts reads much before it writes.
fn most_telling<'a>(requests: impl Iterator<Item = &'a ApiRequest>, count: usize) -> Vec<&'a ApiRequest> {
    let mut others = BTreeSet::new();
    let is_telling = |one: &&'a ApiRequest| {
        let is_plain_watch = one.verb == "watch" && one.code == Some(200);
        one.is_change
            || one.fault.is_some()
            || !is_plain_watch && others.len() < count / 2 && others.insert((&one.verb, one.object(), one.code))
    };
    requests.filter(is_telling).take(count).collect()
}
