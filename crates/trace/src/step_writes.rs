//! The changes in the log that the command of a step has made.

use std::collections::BTreeMap;

use console::error::CliError;
use domain::id::{Key, Revision};
use domain::{Batch, Event, ObjectKind};
use faults::FaultKind;
use timeline::facts::StepDone;
use timeline::spans::account_of;

use crate::Trace;
use crate::objects::Renderer;

/// For each kind that a step has written, the revisions before its first write and after its last one.
///
/// A batch belongs to a step by its stamp, which is exact while no clock has a fault. The times of commits are only estimates.
pub fn of_step(trace: &Trace, step: &StepDone) -> BTreeMap<ObjectKind, [Revision; 2]> {
    let is_of_step = |batch: &Batch| {
        (step.at_ms..=step.at_ms + step.took_ms).contains(&batch.at_ms)
            && batch.actor.as_str() == domain::event::USER
            && account_of(batch.caller.as_str()).is_none()
    };
    let mut kinds = BTreeMap::new();
    for batch in trace.log.batches.iter().filter(|batch| is_of_step(batch)) {
        if let Some((kind, key)) = requested_object(batch)
            && !is_of_load(kind, key.name.as_str())
        {
            kinds.entry(kind).or_insert([batch.base; 2])[1] = batch.revision();
        }
    }
    kinds
}

/// Whether an object is named like the counter of a client of the built-in load: `load-NAME-NUMBER`.
pub fn is_of_load(kind: ObjectKind, name: &str) -> bool {
    let number = name.strip_prefix("load-").and_then(|rest| rest.rsplit_once('-'));
    kind == ObjectKind::ConfigMap && number.is_some_and(|(_, number)| number.parse::<u32>().is_ok())
}

/// The revision that `fault stale KIND --at STEP` means: that of the step's last write of this kind, or else that at its end.
pub fn revision_of(trace: &Trace, step: &StepDone, word: &str) -> Result<Revision, CliError> {
    if trace.facts.faults.iter().any(|fault| matches!(fault.kind, FaultKind::Clock { .. })) {
        return Err(CliError::refused("--at: after a clock fault, the writes of a step cannot be found"));
    }
    let kind = Renderer::default().kind_named(&trace.log.end, word).and_then(|resource| resource.kind);
    let written = kind.and_then(|kind| Some(of_step(trace, step).get(&kind)?[1]));
    let at_end = trace.log.batches.iter().rfind(|batch| batch.at_ms <= step.at_ms + step.took_ms);
    written
        .or_else(|| at_end.map(|batch| batch.revision()))
        .ok_or_else(|| CliError::refused("--at: the servers have dropped the log of that step"))
}

/// The object that the request of a batch has named. Its further events are consequences, of which some precede a removal.
pub(crate) fn requested_object(batch: &Batch) -> Option<(ObjectKind, Key)> {
    let asked = &batch.events[..batch.events.len().saturating_sub(batch.planned as usize)];
    let removal = asked.iter().find(|event| matches!(event, Event::SetRemoved { .. } | Event::NodeRemoved { .. }));
    removal.or_else(|| asked.iter().find(|event| !event.is_note())).map(Event::object)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_removal_of_a_set_is_about_the_set_and_not_its_first_pod() {
        let (set, pod) = (Key::new("default", "db"), Key::new("default", "db-0"));
        let stop = Event::PodDeletionRequested { pod, uid: domain::id::Uid(1), grace_ms: 0, is_forced: false };
        let events = vec![stop, Event::SetRemoved { set: set.clone() }];
        let batch = Batch { events, ..Batch::default() };
        assert_eq!(requested_object(&batch), Some((ObjectKind::StatefulSet, set)));
    }
}
