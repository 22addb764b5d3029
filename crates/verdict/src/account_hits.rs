//! Finds the time at which each service account fault first affected a request.

use fault_hooks::AccountFault;
use faults::{Fault, FaultKind};
use timeline::facts::Facts;

/// Returns when a service account fault took effect: at the first request that it hit or, for `down`, at its end. Returns `None`
/// for other faults.
pub fn hit_ms(fault: &Fault, facts: &Facts) -> Option<u64> {
    match fault.kind {
        // The launcher refuses this fault if nothing runs.
        FaultKind::OfAccount { fault: AccountFault::Down, .. } => Some(fault.until_ms.unwrap_or(fault.since_ms)),
        _ => facts.requests.iter().find(|request| request.fault == Some(fault.id)).map(|request| request.at_ms),
    }
}

/// Returns whether a service account fault from a `Fault` object hit no request. Faults from steps are skipped, because each has
/// its own expectation.
pub(crate) fn has_idle_fault_object(facts: &Facts) -> bool {
    facts.faults.iter().any(|one| {
        let can_hit = matches!(&one.kind, FaultKind::OfAccount { fault, .. } if *fault != AccountFault::Kill);
        can_hit && !one.by.contains(", line ") && hit_ms(one, facts).is_none()
    })
}
