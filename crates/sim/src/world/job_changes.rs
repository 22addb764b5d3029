//! The jobs, cron jobs and daemon sets that clients write. Their names determine their settings.

use super::object_specs::{TAINT, template};
use super::workload::{self, labels};
use domain::cron::{Concurrency, CronSpec, Schedule};
use domain::id::Key;
use domain::job::JobSpec;
use domain::spec::{Amount, Labels, RestartPolicy, Toleration};
use domain::workload::{Rolling, Rollout, Workload, WorkloadKind, WorkloadSpec};
use domain::{Command, State};
use std::sync::Arc;

pub(super) const KINDS: [(WorkloadKind, &str); 10] = [
    (WorkloadKind::Job, "once"),
    (WorkloadKind::Job, "migrate"),
    (WorkloadKind::Job, "shards"),
    (WorkloadKind::Job, "queue"),
    (WorkloadKind::Job, "timed"),
    (WorkloadKind::CronJob, "backup"),
    (WorkloadKind::CronJob, "report"),
    (WorkloadKind::CronJob, "sweep"),
    (WorkloadKind::DaemonSet, "logs"),
    (WorkloadKind::DaemonSet, "probe"),
];

const EVERY_MINUTE: Schedule = Schedule {
    minutes: u64::MAX,
    hours: u64::MAX,
    days: u64::MAX,
    months: u64::MAX,
    weekdays: u64::MAX,
    is_either_day: false,
};

/// Applies a workload. A job that exists cannot change, and is left alone.
pub(super) fn apply(state: &State, kind: WorkloadKind, workload: Key, flavor: u32) -> Option<Command> {
    let name = workload.name.as_str();
    let spec = match kind {
        WorkloadKind::Job if state.workloads[WorkloadKind::Job].contains_key(&workload) => return None,
        WorkloadKind::DaemonSet => daemon_set(name, flavor),
        WorkloadKind::CronJob => WorkloadSpec { cron: Arc::new(cron(name)), ..job(name) },
        _ => job(name),
    };
    Some(Command::ApplyWorkload { kind, workload, labels: Labels::new(), annotations: Labels::new(), spec })
}

/// Suspends or resumes a job.
pub(super) fn suspend_job(state: &State, pick: u64, is_suspended: bool) -> Option<Command> {
    let workload = workload::nth(state.workloads[WorkloadKind::Job].keys(), pick)?;
    let Workload { meta, mut spec, .. } = Workload::clone(state.workloads[WorkloadKind::Job].get(&workload)?);
    spec.job.is_suspended = is_suspended;
    let (kind, labels, annotations) = (WorkloadKind::Job, meta.labels, meta.annotations);
    Some(Command::ApplyWorkload { kind, workload, labels, annotations, spec })
}

/// Suspends one more cron job.
pub(super) fn suspend_cron_job(state: &State) -> Option<Command> {
    let (workload, cron) =
        state.workloads[WorkloadKind::CronJob].iter().find(|(_, cron)| !cron.spec.cron.is_suspended)?;
    let Workload { meta, mut spec, .. } = Workload::clone(cron);
    Arc::make_mut(&mut spec.cron).is_suspended = true;
    let (kind, labels, annotations) = (WorkloadKind::CronJob, meta.labels, meta.annotations);
    Some(Command::ApplyWorkload { kind, workload: workload.clone(), labels, annotations, spec })
}

fn job(name: &str) -> WorkloadSpec {
    let plain = JobSpec { completions: Some(1), backoff_limit: 2, ..JobSpec::default() };
    let (replicas, job) = match name {
        "once" => (1, JobSpec { backoff_limit: 0, ttl_ms: Some(3_000), ..plain }),
        "migrate" => (1, JobSpec { completions: Some(3), ..plain }),
        "shards" => (2, JobSpec { completions: Some(4), is_indexed: true, ttl_ms: Some(5_000), ..plain }),
        "queue" => (3, JobSpec { completions: None, ttl_ms: Some(0), ..plain }),
        "timed" => (1, JobSpec { deadline_ms: Some(8_000), ttl_ms: Some(3_000), ..plain }),
        _ => (1, plain),
    };
    let mut template = Arc::unwrap_or_clone(template(name, 0));
    template.restart = if name == "queue" { RestartPolicy::OnFailure } else { RestartPolicy::Never };
    template.hash = codec::template_hash(&template);
    WorkloadSpec { replicas, template: Arc::new(template), job, ..WorkloadSpec::default() }
}

fn cron(name: &str) -> CronSpec {
    let plain = CronSpec { schedule: EVERY_MINUTE, text: "* * * * *".into(), ..CronSpec::default() };
    match name {
        "backup" => CronSpec { concurrency: Concurrency::Forbid, completed_max: 1, failed_max: 1, ..plain },
        "report" => CronSpec { concurrency: Concurrency::Replace, starting_deadline_ms: Some(20_000), ..plain },
        _ => plain,
    }
}

fn daemon_set(name: &str, flavor: u32) -> WorkloadSpec {
    let (mut template, rolls) = (Arc::unwrap_or_clone(template(name, flavor)), name == "logs");
    template.tolerations.extend(rolls.then(|| Toleration { key: TAINT.into(), ..Toleration::default() }));
    template.hash = codec::template_hash(&template);
    let rolling = rolls.then_some(Rolling { max_surge: Amount::Count(0), max_unavailable: Amount::Count(1) });
    let rollout = Rollout { rolling, ..Rollout::default() };
    WorkloadSpec { selector: labels(name), template: Arc::new(template), rollout, ..WorkloadSpec::default() }
}
