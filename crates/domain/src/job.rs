//! Jobs: pods that run to their end. A pod keeps its place in its job until it has ended or is gone, even while it is held or being
//! stopped. So two attempts never overlap without an exit.

use crate::event::Event;
use crate::id::{Key, Name, Uid, uid_text};
use crate::object::Pod;
use crate::object_kind::ObjectKind;
use crate::plan::stateful_set::is_over;
use crate::spec::{Labels, RestartPolicy};
use crate::state::State;
use crate::workload::{Workload, WorkloadKind, WorkloadSpec};
use std::sync::Arc;

/// The label with the name of a pod's job.
pub const LABEL_JOB_NAME: &str = "batch.kubernetes.io/job-name";
/// The label with the uid of a pod's job.
pub const LABEL_JOB_UID: &str = "batch.kubernetes.io/controller-uid";
/// The label and the annotation with the index of a pod.
pub const COMPLETION_INDEX: &str = "batch.kubernetes.io/job-completion-index";

/// The pause after a failure. It doubles with each further one in a row.
const BACK_OFF_MS_FIRST: u64 = 10_000;
const BACK_OFF_MS_MAX: u64 = 600_000;

/// The settings of a job. Its parallelism is [`WorkloadSpec::replicas`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JobSpec {
    /// How many pods must succeed. With `None`, no pod starts after the first success.
    pub completions: Option<u32>,
    /// Whether one pod must succeed for each index below the completions.
    pub is_indexed: bool,
    /// How many pods may fail.
    pub backoff_limit: u32,
    /// How long it may be active.
    pub deadline_ms: Option<u64>,
    /// How long it is kept after its end.
    pub ttl_ms: Option<u64>,
    /// Whether it is to have no pods for now.
    pub is_suspended: bool,
    /// Whether its selector is the user's, and is not made of its uid.
    pub has_own_selector: bool,
    /// `podReplacementPolicy: Failed`: a deleted pod that ends well within its grace period has succeeded. Otherwise it has failed,
    /// because many programs end with exit code 0 when they are interrupted.
    pub awaits_result: bool,
}

/// What a job or a cron job has done so far. It outlasts the pods and the jobs that did it. Times are 0 until they have come.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Run {
    /// When the job was started or resumed.
    pub started_at_ms: u64,
    /// Whether the job has taken note of its suspension.
    pub is_suspended: bool,
    /// When that last changed.
    pub suspension_at_ms: u64,
    /// How many pods have succeeded.
    pub succeeded: u32,
    /// Their indexes, in order.
    pub completed: Vec<IndexRange>,
    /// How many pods have failed.
    pub failed: u32,
    /// How many of them since the last success.
    pub failed_in_a_row: u32,
    /// When the last one failed, until the pause after it is over.
    pub backs_off_since_ms: Option<u64>,
    /// The result of the job. Its pods may still be stopping.
    pub verdict: Option<Verdict>,
    /// Since when it has that.
    pub decided_at_ms: u64,
    /// Since when it has a result, and no pod that may run.
    pub finished_at_ms: Option<u64>,
    /// This and the following are only for a cron job. The last time of its schedule for which it made a job.
    pub scheduled_at_ms: u64,
    /// The last time of its schedule that it left out.
    pub skipped_at_ms: u64,
    /// When one of its jobs last completed.
    pub succeeded_at_ms: u64,
}

/// Consecutive indexes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IndexRange {
    /// The first one.
    pub first: u32,
    /// The last one.
    pub last: u32,
}

/// The result of a job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Verdict {
    /// Enough pods have succeeded.
    #[default]
    CompletionsReached,
    /// Too many have failed.
    BackoffLimitExceeded,
    /// It was active for too long.
    DeadlineExceeded,
}

impl Verdict {
    /// The reason of the job's conditions in Kubernetes.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::CompletionsReached => "CompletionsReached",
            Self::BackoffLimitExceeded => "BackoffLimitExceeded",
            Self::DeadlineExceeded => "DeadlineExceeded",
        }
    }

    /// The same as a clause.
    #[must_use]
    pub const fn meaning(self) -> &'static str {
        match self {
            Self::CompletionsReached => "enough pods have succeeded",
            Self::BackoffLimitExceeded => "its pods have failed more often than backoffLimit allows",
            Self::DeadlineExceeded => "it was active for longer than activeDeadlineSeconds",
        }
    }
}

/// A change of a [`Run`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// The job starts, or is resumed.
    Started,
    /// The job is suspended.
    Suspended,
    /// A pod of the job has succeeded.
    PodSucceeded { pod: Name, uid: Uid, index: Option<u32> },
    /// A pod of the job has failed, or is gone without a result.
    PodFailed { pod: Name, uid: Uid },
    /// The pause after a failure is over.
    BackOffEnded,
    /// The job has its result.
    Decided { verdict: Verdict },
    /// No pod of it may still run.
    Finished { verdict: Verdict },
    /// The cron job made the job for this time.
    Scheduled { at_ms: u64 },
    /// The cron job makes no job for this time.
    Skipped { at_ms: u64 },
    /// A job of the cron job has completed.
    JobCompleted,
}

impl Run {
    /// Whether a pod with this index has succeeded.
    #[must_use]
    pub fn has_completed(&self, index: u32) -> bool {
        let at = self.completed.partition_point(|range| range.last < index);
        self.completed.get(at).is_some_and(|range| range.first <= index)
    }

    pub(crate) fn complete(&mut self, index: u32) {
        let from = self.completed.partition_point(|range| range.last.saturating_add(1) < index);
        let to = self.completed.partition_point(|range| range.first <= index.saturating_add(1));
        let join = |all: IndexRange, one: &IndexRange| IndexRange {
            first: all.first.min(one.first),
            last: all.last.max(one.last),
        };
        let joined = self.completed[from..to].iter().fold(IndexRange { first: index, last: index }, join);
        self.completed.splice(from..to, [joined]);
    }

    /// When the pause after the last failure ends.
    #[must_use]
    pub fn retry_at_ms(&self) -> Option<u64> {
        let pause_ms = BACK_OFF_MS_FIRST << self.failed_in_a_row.saturating_sub(1).min(16);
        Some(self.backs_off_since_ms?.saturating_add(pause_ms.min(BACK_OFF_MS_MAX)))
    }
}

impl Workload {
    /// When an active job has run for too long.
    pub(crate) fn deadline_at_ms(&self) -> Option<u64> {
        let is_active = 0 < self.run.started_at_ms && !self.run.is_suspended && !self.spec.job.is_suspended;
        Some(self.run.started_at_ms.saturating_add(self.spec.job.deadline_ms.filter(|_| is_active)?))
    }

    /// When a finished job is deleted.
    pub(crate) fn expires_at_ms(&self) -> Option<u64> {
        Some(self.run.finished_at_ms?.saturating_add(self.spec.job.ttl_ms?))
    }

    /// When time alone gives its planner something to do.
    pub(crate) fn due_at_ms(&self, kind: WorkloadKind) -> Option<u64> {
        match kind {
            WorkloadKind::Job if self.run.verdict.is_some() => self.expires_at_ms(),
            WorkloadKind::Job => self.deadline_at_ms().into_iter().chain(self.run.retry_at_ms()).min(),
            WorkloadKind::CronJob => self.next_start_at_ms(),
            WorkloadKind::DaemonSet | WorkloadKind::Deployment | WorkloadKind::ReplicaSet => None,
        }
    }
}

impl Pod {
    /// Whether its processes may run, now or later.
    #[must_use]
    pub fn may_run(&self) -> bool {
        !is_over(self) && self.end.is_none()
    }

    /// Its index in its job. Unlike the pod's own annotations, those of its template cannot be changed.
    #[must_use]
    pub fn completion_index(&self) -> Option<u32> {
        self.template.annotations.get(&COMPLETION_INDEX.into())?.as_str().parse().ok()
    }
}

impl State {
    /// The job of a pod.
    #[must_use]
    pub fn job_of(&self, key: &Key, pod: &Pod) -> Option<(&Key, &Arc<Workload>)> {
        self.controller_of(WorkloadKind::Job, key, &pod.meta).filter(|_| pod.template.restart != RestartPolicy::Always)
    }

    /// The pods of a job, in key order.
    pub fn pods_of_job<'a>(
        &'a self,
        key: &'a Key,
        job: &Workload,
    ) -> impl Iterator<Item = (&'a Key, &'a Arc<Pod>)> + use<'a> {
        self.pods_managed_by(WorkloadKind::Job, key, job)
            .filter(|(_, pod)| pod.template.restart != RestartPolicy::Always)
    }

    /// The pods of former jobs of this name that may still run. A job waits for them: otherwise it would be an exit to delete a job
    /// and to make it again.
    pub(crate) fn predecessors<'a>(&'a self, key: &'a Key) -> impl Iterator<Item = (&'a Key, &'a Arc<Pod>)> {
        let nodes = self.siblings(key).into_iter().flat_map(|counts| counts.keys());
        nodes.flat_map(|node| self.pods_on(node)).filter(|(pod_key, pod)| {
            pod_key.namespace == key.namespace && self.former_job_of(pod_key, pod) == Some(&key.name)
        })
    }

    /// The pods that a deleted job of this name has left behind on nodes, and that may still run. No job would wait for them.
    pub fn orphans_of_job<'a>(&'a self, key: &'a Key) -> impl Iterator<Item = &'a Key> {
        let is_orphan = |pod: &Pod| pod.meta.controller().is_none() && pod.binding.is_some() && pod.may_run();
        crate::names::in_namespace(&self.pods, &key.namespace)
            .filter(move |(_, pod)| is_orphan(pod) && pod.meta.labels.get(&LABEL_JOB_NAME.into()) == Some(&key.name))
            .map(|(key, _)| key)
    }

    /// The name of the job of a pod that may still run, if that job is gone.
    pub(crate) fn former_job_of<'a>(&self, key: &Key, pod: &'a Pod) -> Option<&'a Name> {
        let owner = pod.meta.controller().filter(|owner| owner.known == Some(ObjectKind::Job))?;
        (pod.may_run() && self.controller_of(WorkloadKind::Job, key, &pod.meta).is_none()).then_some(&owner.name)
    }

    /// Whether a pod that is being stopped may still succeed. One that its own job has stopped may not.
    pub(crate) fn awaits_result(&self, key: &Key, pod: &Pod) -> bool {
        pod.may_run()
            && pod.deletion.as_ref().is_some_and(|deletion| !deletion.is_dismissal)
            && self.job_of(key, pod).is_some_and(|(_, job)| job.spec.job.awaits_result && job.run.verdict.is_none())
    }

    /// Counts a pod that ends in its job. This is a part of the decision that reports or removes the pod, because no planner would
    /// see a pod that is gone.
    pub(crate) fn count_in_job(&self, key: &Key, pod: &Pod, has_succeeded: bool) -> Option<Event> {
        let (job, record) = self.job_of(key, pod).filter(|_| pod.may_run())?;
        let (name, uid) = (key.name.clone(), pod.meta.uid);
        let step = match has_succeeded {
            true => {
                let index = pod.completion_index().filter(|_| record.spec.job.is_indexed);
                Step::PodSucceeded { pod: name, uid, index }
            }
            false if pod.deletion.as_ref().is_some_and(|deletion| deletion.is_dismissal) => return None,
            false => Step::PodFailed { pod: name, uid },
        };
        Some(Event::RunAdvanced { kind: WorkloadKind::Job, workload: job.clone(), step })
    }

    /// The event that makes a job, with the selector and the labels that Kubernetes gives it. It must be the next one, because its
    /// revision is the uid in these labels.
    pub(crate) fn job_creation(
        &self,
        key: &Key,
        labels: &Labels,
        annotations: Labels,
        mut spec: WorkloadSpec,
    ) -> Event {
        if !spec.job.has_own_selector {
            let uid = Name::from(uid_text(&self.cluster, Uid(self.revision.next().0)));
            let own =
                [(LABEL_JOB_UID, &uid), ("controller-uid", &uid), (LABEL_JOB_NAME, &key.name), ("job-name", &key.name)];
            Arc::make_mut(&mut spec.template).labels.extend(own.map(|(label, value)| (label.into(), value.clone())));
            spec.selector.insert(LABEL_JOB_UID.into(), uid);
        }
        let labels = if labels.is_empty() { &spec.template.labels } else { labels }.clone();
        Event::WorkloadApplied { kind: WorkloadKind::Job, workload: key.clone(), labels, annotations, spec }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_pause_doubles_up_to_its_limit() {
        for (failed_in_a_row, pause_s) in [(1, 10), (2, 20), (6, 320), (7, 600), (u32::MAX, 600)] {
            let run = Run { failed_in_a_row, backs_off_since_ms: Some(5), ..Run::default() };
            assert_eq!(run.retry_at_ms(), Some(5 + pause_s * 1_000));
        }
    }

    proptest! {
        #[test]
        fn completed_indexes_are_kept_as_the_fewest_ranges(indexes in prop::collection::vec(0..20_u32, 0..30)) {
            let mut run = Run::default();
            indexes.iter().for_each(|index| run.complete(*index));
            prop_assert!((0..21).all(|index| run.has_completed(index) == indexes.contains(&index)));
            prop_assert!(run.completed.windows(2).all(|pair| pair[0].last + 1 < pair[1].first));
        }
    }
}
