//! Cron jobs: makes the job for the last time of the schedule that has come, and deletes old jobs. The time is recorded in the batch
//! that makes its job, so no leader starts it again.

use super::turn::CALL_WORK;
use crate::cron::{ACTIVE_JOBS_MAX, Concurrency, CronSpec, MINUTE_MS, time_text};
use crate::decide::deletion;
use crate::draft::Draft;
use crate::event::Event;
use crate::extra::{Owner, Propagation};
use crate::id::Key;
use crate::job::{Step, Verdict};
use crate::object_kind::ObjectKind;
use crate::state::State;
use crate::workload::{Workload, WorkloadKind, WorkloadSpec};
use mutants::{Mutant, is_on};
use std::sync::Arc;

const ANNOTATION_SCHEDULED: &str = "batch.kubernetes.io/cronjob-scheduled-timestamp";

type Jobs<'a> = [(&'a Key, &'a Arc<Workload>)];

/// Takes the next step for a cron job. Its events wake it again, and so does time for as long as a start is due.
pub(crate) fn reconcile(draft: &mut Draft, key: &Key) {
    let state = draft.state();
    let Some(cron) = state.workloads[WorkloadKind::CronJob]
        .get(key)
        .filter(|cron| !cron.meta.is_deleting() && !state.is_ending(&key.namespace))
    else {
        return;
    };
    let jobs = state.jobs_of(key, cron);
    let events = match beyond_history(&cron.spec.cron, &jobs) {
        Some(old) => delete(state, old, Propagation::Background),
        None => start(state, key, cron, &jobs, draft.is_full),
    };
    draft.count_work(CALL_WORK * jobs.len() as u64);
    draft.record_all(events);
}

fn delete(state: &State, job: &Key, propagation: Propagation) -> Vec<Event> {
    deletion::delete(state, ObjectKind::Job, job, propagation).expect("invariant: the job exists")
}

/// A finished job that is older than those that are kept.
fn beyond_history<'a>(spec: &CronSpec, jobs: &Jobs<'a>) -> Option<&'a Key> {
    [(true, spec.completed_max), (false, spec.failed_max)].into_iter().find_map(|(is_complete, kept)| {
        let finished = jobs.iter().rev().filter(|(_, job)| job.run.finished_at_ms.is_some() && !job.meta.is_deleting());
        let mut alike =
            finished.filter(|(_, job)| (job.run.verdict == Some(Verdict::CompletionsReached)) == is_complete);
        alike.nth(kept as usize).map(|(key, _)| *key)
    })
}

/// Of several times that have passed, only the last one gets a job.
fn start(state: &State, key: &Key, cron: &Workload, jobs: &Jobs<'_>, is_full: bool) -> Vec<Event> {
    let spec = &cron.spec.cron;
    let is_due = cron.next_start_at_ms().is_some_and(|at_ms| at_ms <= state.at_ms);
    let Some(at_ms) = is_due.then(|| spec.schedule.last_until(state.at_ms)).flatten() else { return Vec::new() };
    let advance = |step| Event::RunAdvanced { kind: WorkloadKind::CronJob, workload: key.clone(), step };
    let job = Key { namespace: key.namespace.clone(), name: format!("{}-{}", key.name, at_ms / MINUTE_MS).into() };
    let is_late = spec.starting_deadline_ms.is_some_and(|deadline_ms| state.at_ms - at_ms > deadline_ms);
    if is_late || is_full || state.workloads[WorkloadKind::Job].contains_key(&job) {
        return if is_on(Mutant::CronFiresTwice) { Vec::new() } else { vec![advance(Step::Skipped { at_ms })] };
    }
    let active: Vec<_> = jobs.iter().filter(|(_, job)| job.run.finished_at_ms.is_none()).collect();
    let has_to_wait = match spec.concurrency {
        Concurrency::Allow => active.len() >= ACTIVE_JOBS_MAX,
        Concurrency::Forbid | Concurrency::Replace => {
            !active.is_empty() || state.held_of_former_jobs(key).next().is_some()
        }
    };
    if has_to_wait {
        let replaced =
            active.iter().find(|(_, job)| spec.concurrency == Concurrency::Replace && !job.meta.is_deleting());
        return replaced.map_or_else(Vec::new, |(job, _)| delete(state, job, Propagation::Foreground));
    }
    let mut annotations = spec.job_annotations.clone();
    annotations.insert(ANNOTATION_SCHEDULED.into(), time_text(at_ms).into());
    let job_spec = WorkloadSpec { cron: Arc::default(), ..cron.spec.clone() };
    let owners = vec![Owner::controller(ObjectKind::CronJob, &key.name, cron.meta.uid)];
    let mut events = vec![
        state.job_creation(&job, &spec.job_labels, annotations, job_spec),
        Event::OwnersChanged { kind: ObjectKind::Job, object: job, owners },
    ];
    events.extend((!is_on(Mutant::CronFiresTwice)).then(|| advance(Step::Scheduled { at_ms })));
    events
}
