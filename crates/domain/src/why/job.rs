//! Why a job or a cron job is as it is.

use super::workload::{not_admitted, waits_for};
use super::{Exit, Explanation, Reason, pod, seconds};
use crate::cron::{ACTIVE_JOBS_MAX, Concurrency, time_text};
use crate::draft::display_name;
use crate::id::Key;
use crate::job::Verdict;
use crate::object::Phase;
use crate::state::State;
use crate::workload::Workload;

fn said(reason: Reason, sentence: String) -> Explanation {
    Explanation { reason, sentence, ..Explanation::default() }
}

pub(super) fn explain_job(state: &State, key: &Key, job: &Workload) -> Explanation {
    let (name, run) = (format!("job {}", display_name(key)), &job.run);
    let live = || state.pods_of_job(key, job).filter(|(_, pod)| pod.may_run());
    if let Some(held) = live().find(|(_, pod)| pod.hold.is_some()) {
        return waits_for(state, &name, Reason::WaitsForPod, "returns or is gone", held);
    }
    if let Some(former) = live().find(|(_, pod)| pod.deletion.is_some()).or_else(|| state.predecessors(key).next()) {
        return waits_for(state, &name, Reason::WaitsForPodToGo, "is gone", former);
    }
    let failed = state.pods_of_job(key, job).filter(|(_, pod)| pod.status.phase == Phase::Failed);
    let last_failed = failed.max_by_key(|(_, pod)| pod.meta.uid);
    let exits = last_failed.map(|(key, _)| Exit::ReadLogs(key.clone(), None)).into_iter().collect();
    let counts = format!("of its pods, {} succeeded and {} failed", run.succeeded, run.failed);
    match (run.verdict, live().find(|(_, pod)| !pod::is_as_wanted(pod)), run.retry_at_ms()) {
        (Some(Verdict::CompletionsReached), ..) => said(Reason::AsWanted, format!("{name} is complete: {counts}")),
        (Some(verdict), ..) => Explanation {
            since_ms: Some(run.decided_at_ms),
            exits,
            ..said(Reason::JobFailed, format!("{name} has failed, because {}: {counts}", verdict.meaning()))
        },
        _ if job.spec.job.is_suspended => said(Reason::Suspended, format!("{name} is suspended: {counts}")),
        (None, Some(unwell), _) => waits_for(state, &name, Reason::WaitsForPod, "runs", unwell),
        (None, None, Some(at_ms)) => {
            let pause = seconds(at_ms - run.backs_off_since_ms.unwrap_or(at_ms));
            let sentence = format!("{name} waits for {pause} after a failure before it makes a pod: {counts}");
            Explanation { since_ms: run.backs_off_since_ms, exits, ..said(Reason::WaitsToMakePod, sentence) }
        }
        (None, None, None) => match state.pod_refusal(&key.namespace, &job.spec.template) {
            Some(refusal) if live().next().is_none() => not_admitted(&name, &refusal),
            Some(_) | None => said(Reason::AsWanted, format!("{name} is active: {counts}")),
        },
    }
}

pub(super) fn explain_cron_job(state: &State, key: &Key, cron: &Workload) -> Explanation {
    let (name, spec) = (format!("cronjob {}", display_name(key)), &cron.spec.cron);
    if spec.is_suspended {
        return said(Reason::Suspended, format!("{name} is suspended"));
    }
    let Some(next_ms) = cron.next_start_at_ms() else {
        return said(
            Reason::AsWanted,
            format!("{name} makes no job: no date fits its schedule {:?}", spec.text.as_str()),
        );
    };
    let active: Vec<_> =
        state.jobs_of(key, cron).into_iter().filter(|(_, job)| job.run.finished_at_ms.is_none()).collect();
    let is_exclusive = spec.concurrency != Concurrency::Allow;
    if let Some(held) = state.held_of_former_jobs(key).next().filter(|_| is_exclusive) {
        return waits_for(state, &name, Reason::WaitsForPod, "returns or is gone", held);
    }
    let next = time_text(next_ms);
    match active.first().filter(|_| is_exclusive || active.len() >= ACTIVE_JOBS_MAX) {
        Some((job_key, job)) => {
            let inner = explain_job(state, job_key, job);
            let sentence =
                format!("{name} makes its next job at {next}, or when the former one has ended: {}", inner.sentence);
            Explanation { sentence, ..inner }
        }
        None => {
            said(Reason::AsWanted, format!("{name} has {} active jobs, and makes the next one at {next}", active.len()))
        }
    }
}
