//! The samples of jobs, cron jobs and daemon sets, all of which need event level 2.

use super::{labels, set, template};
use domain::Event;
use domain::cron::{Concurrency, CronSpec, Schedule};
use domain::id::{Generation, Key, Uid};
use domain::job::{JobSpec, Step, Verdict};
use domain::status::{ActiveJob, DaemonSetStatus, JobStatus, Status};
use domain::workload::{WorkloadKind, WorkloadSpec};
use std::sync::Arc;

fn applied(kind: WorkloadKind) -> Event {
    let job = JobSpec {
        completions: Some(0),
        is_indexed: true,
        backoff_limit: 6,
        deadline_ms: Some(60_000),
        ttl_ms: Some(0),
        is_suspended: true,
        has_own_selector: true,
        awaits_result: false,
    };
    let cron = CronSpec {
        schedule: Schedule { minutes: 1 << 59, hours: 2, days: 4, months: 8, weekdays: 16, is_either_day: true },
        text: "59 1 2 3 4".into(),
        concurrency: Concurrency::Replace,
        starting_deadline_ms: Some(5_000),
        is_suspended: true,
        completed_max: 3,
        failed_max: 1,
        job_labels: labels(&[("app", "web")]),
        job_annotations: labels(&[("note", "n")]),
    };
    let spec = WorkloadSpec {
        replicas: 2,
        template: Arc::new(template()),
        job,
        cron: Arc::new(cron),
        ..WorkloadSpec::default()
    };
    Event::WorkloadApplied { kind, workload: set(), labels: labels(&[]), annotations: labels(&[]), spec }
}

/// Events that leave an object of each of these kinds in a state.
pub(crate) fn events() -> Vec<Event> {
    let (pod, uid, verdict) = (Key::new("default", "web-3-bcdfg"), Uid(12), Verdict::DeadlineExceeded);
    let steps = [
        Step::Suspended,
        Step::Started,
        Step::PodSucceeded { pod: pod.name.clone(), uid, index: Some(0) },
        Step::BackOffEnded,
        Step::PodFailed { pod: pod.name.clone(), uid },
        Step::Decided { verdict },
        Step::Finished { verdict },
        Step::Scheduled { at_ms: 120_000 },
        Step::Skipped { at_ms: 180_000 },
        Step::JobCompleted,
    ];
    let daemons = DaemonSetStatus {
        generation: Generation(2),
        desired: 7,
        current: 6,
        ready: 5,
        available: 4,
        updated: 3,
        misscheduled: 2,
        held: 1,
    };
    let statuses = [
        Status::DaemonSet(daemons),
        Status::Job(JobStatus { active: 4, ready: 3, terminating: 2, held: 1 }),
        Status::CronJob(vec![ActiveJob { name: "web-2".into(), uid }]),
    ];
    let of_pods = [
        Event::JobPodCreated { pod: pod.clone(), job: "web".into(), index: Some(3) },
        Event::DaemonPodCreated {
            pod: Key::new("default", "web-hjklm"),
            owner: "web".into(),
            node: "n1".into(),
            revision: "b2".into(),
        },
        Event::PodDismissed { pod: pod.clone(), uid },
        Event::PodReleased { pod, uid },
    ];
    let objects = [WorkloadKind::DaemonSet, WorkloadKind::Job, WorkloadKind::CronJob].map(applied);
    let steps = steps.map(|step| Event::RunAdvanced { kind: WorkloadKind::Job, workload: set(), step });
    let statuses = statuses.map(|status| Event::StatusNoted { object: set(), status });
    objects.into_iter().chain(of_pods).chain(steps).chain(statuses).collect()
}
