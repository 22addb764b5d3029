//! Jobs and cron jobs as JSON.

use crate::json::put;
use crate::metadata::texts;
use crate::objects::condition;
use crate::pod::HELD;
use api::time::format_ms;
use domain::cron::Concurrency;
use domain::id::{Key, Name};
use domain::job::{IndexRange, Run, Verdict};
use domain::status::ActiveJob;
use domain::uid_text;
use domain::workload::{Workload, WorkloadSpec};
use serde_json::{Value, json};

/// The conditions that Holdfast gives to a job.
pub(crate) const CONDITIONS: &[&str] =
    &["Suspended", "SuccessCriteriaMet", "Complete", "FailureTarget", "Failed", HELD];

/// The spec of a job, without its selector and its template.
pub(crate) fn spec(spec: &WorkloadSpec) -> Value {
    let job = &spec.job;
    let mut shown = json!({"parallelism": spec.replicas, "backoffLimit": job.backoff_limit, "suspend": job.is_suspended,
        "completionMode": if job.is_indexed { "Indexed" } else { "NonIndexed" }, "manualSelector": job.has_own_selector});
    put(&mut shown, "completions", json!(job.completions));
    put(&mut shown, "activeDeadlineSeconds", seconds(job.deadline_ms));
    put(&mut shown, "ttlSecondsAfterFinished", seconds(job.ttl_ms));
    shown
}

/// The spec of a cron job, without its pod template.
pub(crate) fn cron_spec(whole: &WorkloadSpec) -> Value {
    let cron = &whole.cron;
    let mut metadata = json!({});
    put(&mut metadata, "labels", texts(&cron.job_labels));
    put(&mut metadata, "annotations", texts(&cron.job_annotations));
    let concurrency = match cron.concurrency {
        Concurrency::Allow => "Allow",
        Concurrency::Forbid => "Forbid",
        Concurrency::Replace => "Replace",
    };
    let mut shown = json!({"schedule": cron.text.as_str(), "concurrencyPolicy": concurrency, "suspend": cron.is_suspended,
        "successfulJobsHistoryLimit": cron.completed_max, "failedJobsHistoryLimit": cron.failed_max,
        "jobTemplate": {"metadata": metadata, "spec": spec(whole)}});
    put(&mut shown, "startingDeadlineSeconds", seconds(cron.starting_deadline_ms));
    shown
}

fn seconds(ms: Option<u64>) -> Value {
    json!(ms.map(|ms| ms / 1_000))
}

fn time(at_ms: u64) -> Option<String> {
    (at_ms > 0).then(|| format_ms(at_ms))
}

pub(crate) fn status(job: &Workload) -> Value {
    let (run, noted) = (&job.run, job.noted_of_job());
    let count = |count: u32| Some(count).filter(|count| *count > 0);
    let completed_at_ms = run.finished_at_ms.filter(|_| run.verdict == Some(Verdict::CompletionsReached));
    let mut status = json!({"active": count(noted.active), "ready": noted.ready, "terminating": noted.terminating,
        "succeeded": count(run.succeeded), "failed": count(run.failed), "startTime": time(run.started_at_ms),
        "completionTime": completed_at_ms.map(format_ms), "uncountedTerminatedPods": {}});
    if !run.completed.is_empty() {
        status["completedIndexes"] = indexes(&run.completed).into();
    }
    let mut conditions = conditions(run);
    if noted.held > 0 {
        let message = format!("{} of its pods are held, and no other attempt starts in their places", noted.held);
        conditions.push(condition(HELD, true, None, "NodeUnreachable", &message));
    }
    put(&mut status, "conditions", conditions.into());
    status
}

/// Kubernetes writes a range only for three indexes or more.
fn indexes(ranges: &[IndexRange]) -> String {
    let text = |&IndexRange { first, last }: &IndexRange| match last - first {
        0 => first.to_string(),
        1 => format!("{first},{last}"),
        _ => format!("{first}-{last}"),
    };
    ranges.iter().map(text).collect::<Vec<_>>().join(",")
}

/// Helm and `kubectl wait` read `Complete` and `Failed`, which come only when no pod may still run.
fn conditions(run: &Run) -> Vec<Value> {
    let timed = |kind, is_true, at_ms, reason, message| {
        let mut shown = condition(kind, is_true, Some(at_ms), reason, message);
        shown["lastProbeTime"] = format_ms(at_ms).into();
        shown
    };
    let mut conditions = Vec::new();
    if run.suspension_at_ms > 0 {
        let (reason, message) = if run.is_suspended {
            ("JobSuspended", "the job is suspended")
        } else {
            ("JobResumed", "the job was resumed")
        };
        conditions.push(timed("Suspended", run.is_suspended, run.suspension_at_ms, reason, message));
    }
    if let Some(verdict) = run.verdict {
        let (decided, finished) = match verdict {
            Verdict::CompletionsReached => ("SuccessCriteriaMet", "Complete"),
            Verdict::BackoffLimitExceeded | Verdict::DeadlineExceeded => ("FailureTarget", "Failed"),
        };
        conditions.push(timed(decided, true, run.decided_at_ms, verdict.as_str(), verdict.meaning()));
        conditions
            .extend(run.finished_at_ms.map(|at_ms| timed(finished, true, at_ms, verdict.as_str(), verdict.meaning())));
    }
    conditions
}

pub(crate) fn cron_status(cluster: &Name, key: &Key, cron: &Workload) -> Value {
    let reference = |job: &ActiveJob| {
        json!({"apiVersion": "batch/v1", "kind": "Job", "namespace": key.namespace.as_str(), "name": job.name.as_str(),
            "uid": uid_text(cluster, job.uid)})
    };
    let mut status = json!({"lastScheduleTime": time(cron.run.scheduled_at_ms), "lastSuccessfulTime": time(cron.run.succeeded_at_ms)});
    put(&mut status, "active", cron.noted_jobs().iter().map(reference).collect());
    status
}
