//! What the passing of time alone does to workloads and posted events. It ends no hold.

use crate::event::Event;
use crate::id::Key;
use crate::object_kind::StoredKind;
use crate::state::State;
use crate::status::{Progress, Status, WorkloadStatus};
use crate::workload::{StandIn, WorkloadKind};

/// The most posted events that expire in one step.
const EXPIRIES_MAX: usize = 64;

/// The events that follow at some time, each with that time: the toleration of a held pod runs out, or the deadline of a rollout.
pub(crate) fn timed(state: &State) -> impl Iterator<Item = (u64, Event)> + '_ {
    let discounts = state.index.counted_held.iter().filter_map(|key| {
        let pod = state.pods.get(key)?;
        let StandIn::At(at_ms) = state.stand_in(key, pod)? else { return None };
        Some((at_ms, Event::PodDiscounted { pod: key.clone(), uid: pod.meta.uid }))
    });
    let deadlines = state.index.updating.iter().filter_map(|key| {
        let deployment = state.workloads[WorkloadKind::Deployment].get(key)?;
        let noted = deployment.noted();
        let at_ms = noted.progress_at_ms.saturating_add(deployment.spec.rollout.progress_deadline_ms);
        let status =
            Status::Deployment(WorkloadStatus { progress: Progress::TimedOut, progress_at_ms: at_ms, ..noted });
        Some((at_ms, Event::StatusNoted { object: key.clone(), status }))
    });
    let expiries = state
        .index
        .posted_events
        .iter()
        .take(EXPIRIES_MAX)
        .map(|(at_ms, key)| (*at_ms, Event::StoredRemoved { kind: StoredKind::Event, object: key.clone() }));
    discounts.chain(deadlines).chain(expiries)
}

/// The jobs or the cron jobs whose time has come. Their planners find out what for.
pub(crate) fn workloads(state: &State, kind: WorkloadKind) -> impl Iterator<Item = &Key> {
    let due = state.index.timers.iter().take_while(|(at_ms, ..)| *at_ms <= state.at_ms);
    due.filter(move |(_, of, _)| *of == kind).map(|(.., key)| key)
}
