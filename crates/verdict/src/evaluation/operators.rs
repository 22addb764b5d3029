//! Evaluates the expectations about final object states, operators, and service account faults.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use fault_hooks::{AccountFault, ApiRequest};
use faults::{Fault, FaultKind};
use scenario::object_claim::{ObjectClaim, count_text, field_text, times};

use super::{Cause, Evaluator};
use crate::end_state::{EndState, Object, fields};
use crate::kills::{is_excused_for_operator, own_ends, own_exits};

impl Evaluator<'_> {
    fn end_state(&self) -> &EndState {
        self.end_state.get_or_init(|| EndState::from_timeline(self.timeline))
    }

    /// Returns the objects that match the claim, or `None` if their kind does not exist.
    pub(super) fn objects_of(&self, claim: &ObjectClaim) -> Option<Vec<&Object>> {
        self.end_state().find(&claim.object)
    }

    pub(super) fn decide_object(&self, claim: &ObjectClaim) -> (bool, String) {
        let refutation = refutation(claim, &self.objects_of(claim).unwrap_or_default());
        refutation.map_or((true, "true".to_owned()), |(seen, _)| (false, seen))
    }

    pub(super) fn cause_of_object(&self, claim: &ObjectClaim) -> Option<Cause> {
        refutation(claim, &self.objects_of(claim)?).map(|(_, cause)| cause)
    }

    pub(super) fn requests_of_operator(&self) -> impl Iterator<Item = &ApiRequest> {
        let account = self.scenario.operator.as_ref().map(|operator| &operator.account);
        self.timeline.facts.requests.iter().filter(move |request| Some(&request.account) == account)
    }

    pub(super) fn decide_rest(&self) -> (bool, String) {
        match &self.timeline.facts.operator_unrest {
            Some(unrest) => (false, format!("the operator {unrest}")),
            None => (true, "true".to_owned()),
        }
    }

    pub(super) fn decide_stays_up(&self) -> (bool, String) {
        let facts = &self.timeline.facts;
        if let Some(exit) = own_exits(facts).next() {
            let at = self.timeline.time(exit.at_ms);
            return (false, format!("the operator's command exited unexpectedly at {at} ({})", exit.status));
        }
        let pods: BTreeSet<&String> = self.requests_of_operator().filter_map(|one| one.pod.as_ref()).collect();
        let Some((process, at_ms)) = own_ends(facts)
            .find(|(process, at_ms)| pods.contains(&process.pod) && !is_excused_for_operator(facts, process, *at_ms))
        else {
            return (true, "true".to_owned());
        };
        (
            false,
            format!(
                "the operator's container {} exited unexpectedly at {}",
                process.container,
                self.timeline.time(at_ms)
            ),
        )
    }

    /// Describes the request that was hit by the fault of the step on `line`. The error says why no request was hit.
    pub(super) fn hit_of(&self, line: u64) -> Result<String, String> {
        let facts = &self.timeline.facts;
        let by = format!(", line {line}");
        let of_step = || facts.faults.iter().filter(|fault| fault.by.ends_with(&by));
        let mut result = Err("its step was not executed".to_owned());
        for Fault { id, kind, .. } in of_step() {
            let FaultKind::OfAccount { fault, .. } = kind else { continue };
            let lack = match fault {
                AccountFault::Crash { after, nth: 1, .. } => format!("no pod has made the write '{after}'"),
                AccountFault::Crash { after, nth, .. } => format!("pods have not made {nth} writes '{after}'"),
                AccountFault::Stale { resource, .. } => {
                    format!("no list of {resource} with resourceVersion=0 received the stale view")
                }
                AccountFault::Lag { resource } => format!("no watch of {resource} was held back"),
                AccountFault::Fail { request, response, .. } => {
                    format!("too few requests '{request}' could fail with {response}")
                }
                AccountFault::Isolate { .. } => "the leader has sent no request".to_owned(),
                AccountFault::Down => return Ok("the operator was down".to_owned()),
                AccountFault::Kill => continue,
            };
            let request = facts.requests.iter().find(|request| request.fault == Some(*id)).ok_or(lack)?;
            if matches!(fault, AccountFault::Crash { .. }) && !of_step().any(|fault| fault.kind.is_momentary()) {
                return Err("the write was made, but no container was killed".to_owned());
            }
            result = Ok(format!("{} {} at {}", request.verb, request.object(), self.timeline.time(request.at_ms)));
        }
        result
    }
}

/// Returns how the objects differ from the claim, if they do.
fn refutation(claim: &ObjectClaim, objects: &[&Object]) -> Option<(String, Cause)> {
    let present: Vec<_> = objects.iter().filter(|object| object.exists).collect();
    let creations: usize = objects.iter().map(|object| object.creations).sum();
    let count = match claim.count {
        _ if present.is_empty() && !claim.fields.is_empty() => Ordering::Less,
        expected => expected.map_or(Ordering::Equal, |count| present.len().cmp(&count)),
    };
    let has_other_creations =
        claim.max_creations.is_some_and(|most| creations > most) || claim.min_creations > Some(creations);
    let mut other_fields = present.iter().map(|object| -> (Vec<String>, Vec<String>) {
        let found = fields(object.json());
        let others = claim.fields.iter().filter(|(path, value)| found.get(*path) != value.as_ref());
        others.map(|(path, _)| (path.clone(), field_text(path, found.get(path)))).unzip()
    });
    let (paths, values) = other_fields.find(|(paths, _)| !paths.is_empty()).unwrap_or_default();

    let mut parts = Vec::from_iter(count.is_ne().then(|| count_text(present.len())));
    if has_other_creations {
        parts.push(format!("was created {} and deleted {}", times(creations), times(creations - present.len())));
    }
    if !values.is_empty() {
        parts.push(format!("ends with {}", values.join(", ")));
    }
    let cause = Cause::Object { count, has_other_creations, paths };
    (!parts.is_empty()).then(|| (format!("{} {}", claim.object, parts.join(" and ")), cause))
}
