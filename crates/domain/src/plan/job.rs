//! Jobs: makes their pods, and finds their results. Never ends a hold: a deadline only asks a held pod to stop.
//!
//! Planners do not see removed pods, so the decision that records a pod's report or removal also counts it in its job.
//!
//! A finished pod is released in two steps. First the assignment marks it as finished, and the agent saves that mark in
//! its ledger, so that the pod never starts again. Then the agent detaches the volumes, and its report leads to
//! `PodReleased`.

use super::replica_set::{STEP_PODS_MAX, free_name, stop};
use super::turn::CALL_WORK;
use crate::decide::deletion;
use crate::draft::Draft;
use crate::event::Event;
use crate::extra::Propagation;
use crate::id::Key;
use crate::job::{Step, Verdict};
use crate::object::{Phase, Pod};
use crate::object_kind::ObjectKind;
use crate::spec::RestartPolicy;
use crate::state::State;
use crate::workload::{Workload, WorkloadKind};
use mutants::{Mutant, is_on};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A job keeps no more pods that have ended. The oldest ones go, and stay counted.
const ENDED_PODS_MAX: usize = 1_000;

type Pods<'a> = Vec<(&'a Key, &'a Arc<Pod>)>;

/// A job with its pods.
struct Attempts<'a> {
    state: &'a State,
    key: &'a Key,
    job: &'a Workload,
    /// The pods that may run, including those that are held or being stopped.
    live: Pods<'a>,
    ended: Pods<'a>,
}

/// Takes the next step for a job. Its events wake it again.
pub(crate) fn reconcile(draft: &mut Draft, key: &Key) {
    let state = draft.state();
    let Some(job) = state.workloads[WorkloadKind::Job]
        .get(key)
        .filter(|job| !job.meta.is_deleting() && !state.is_ending(&key.namespace))
    else {
        return;
    };
    let may_run = |pod: &Pod| pod.may_run() && !(pod.hold.is_some() && is_on(Mutant::HeldJobPodReplaced));
    let (live, ended) = state.pods_of_job(key, job).partition(|(_, pod)| may_run(pod));
    let attempts = Attempts { state, key, job, live, ended };
    let pods_max = STEP_PODS_MAX / draft.share.divisor();
    let events = attempts.next_events(pods_max);
    let missing = if events.is_empty() { attempts.missing(pods_max) } else { Vec::new() };
    draft.count_work(CALL_WORK * (attempts.live.len() + attempts.ended.len()) as u64);
    draft.record_all(events);
    for index in missing {
        let pod = free_name(draft.state(), key, &index.map(|index| format!("{index}-")).unwrap_or_default());
        draft.record(Event::JobPodCreated { pod, job: key.name.clone(), index });
    }
}

impl<'a> Attempts<'a> {
    fn step(&self, step: Step) -> Vec<Event> {
        vec![Event::RunAdvanced { kind: WorkloadKind::Job, workload: self.key.clone(), step }]
    }

    fn is_past(&self, at_ms: Option<u64>) -> bool {
        at_ms.is_some_and(|at_ms| at_ms <= self.state.at_ms)
    }

    /// The live pods that nobody has asked to stop.
    fn active(&self) -> impl Iterator<Item = (&'a Key, &'a Arc<Pod>)> {
        self.live.iter().copied().filter(|(_, pod)| pod.deletion.is_none())
    }

    /// The next step, unless that is to make pods.
    fn next_events(&self, pods_max: usize) -> Vec<Event> {
        let (run, spec) = (&self.job.run, &self.job.spec.job);
        match run.verdict {
            Some(_) if self.is_past(self.job.expires_at_ms()) => {
                deletion::delete(self.state, ObjectKind::Job, self.key, Propagation::Foreground)
                    .expect("invariant: the job exists")
            }
            Some(verdict) if run.finished_at_ms.is_none() && self.live.is_empty() => self.finish(verdict),
            Some(_) => self.active().take(pods_max).map(|(key, pod)| stop(key, pod)).collect(),
            None if spec.is_suspended && !run.is_suspended => self.step(Step::Suspended),
            None if !spec.is_suspended && (run.is_suspended || run.started_at_ms == 0) => self.step(Step::Started),
            None => match self.verdict() {
                Some(verdict) => self.step(Step::Decided { verdict }),
                None if self.is_past(run.retry_at_ms()) => self.step(Step::BackOffEnded),
                None => self.surplus(pods_max),
            },
        }
    }

    fn verdict(&self) -> Option<Verdict> {
        let (run, spec) = (&self.job.run, &self.job.spec.job);
        let statuses =
            self.live.iter().flat_map(|(_, pod)| pod.status.init_containers.iter().chain(&pod.status.containers));
        let restarts: u64 = statuses.map(|container| u64::from(container.restart_count)).sum();
        // Kubernetes gives up with the restart that reaches the limit, and not with the one beyond it.
        let has_restarted_enough =
            self.job.spec.template.restart == RestartPolicy::OnFailure && restarts >= spec.backoff_limit.max(1).into();
        if run.failed > spec.backoff_limit || has_restarted_enough {
            Some(Verdict::BackoffLimitExceeded)
        } else if run.succeeded >= spec.completions.unwrap_or(1) && self.active().next().is_none() {
            Some(Verdict::CompletionsReached)
        } else {
            self.is_past(self.job.deadline_at_ms()).then_some(Verdict::DeadlineExceeded)
        }
    }

    /// The cron job records a success here, because the job may be deleted before its planner runs.
    fn finish(&self, verdict: Verdict) -> Vec<Event> {
        let mut events = self.step(Step::Finished { verdict });
        if let Some((cron, _)) = self.state.controller_of(WorkloadKind::CronJob, self.key, &self.job.meta)
            && verdict == Verdict::CompletionsReached
        {
            let (kind, step) = (WorkloadKind::CronJob, Step::JobCompleted);
            events.push(Event::RunAdvanced { kind, workload: cron.clone(), step });
        }
        events
    }

    /// How many pods may be active.
    fn wanted(&self) -> usize {
        let spec = &self.job.spec;
        let left = spec.job.completions.map_or(u32::MAX, |all| all.saturating_sub(self.job.run.succeeded));
        if spec.job.is_suspended { 0 } else { left.min(spec.replicas) as usize }
    }

    /// Stops the pods beyond the wanted number, those with the least progress first, and deletes the oldest ended ones.
    fn surplus(&self, pods_max: usize) -> Vec<Event> {
        let mut active: Pods<'_> = self.active().collect();
        let excess = active.len().saturating_sub(self.wanted());
        active
            .sort_by_key(|(_, pod)| (pod.binding.is_some(), pod.status.phase == Phase::Running, Reverse(pod.meta.uid)));
        let dismissals = active.into_iter().take(excess.min(pods_max));
        let dismissals = dismissals
            .flat_map(|(key, pod)| [stop(key, pod), Event::PodDismissed { pod: key.clone(), uid: pod.meta.uid }]);
        let mut ended: Pods<'_> = self.ended.iter().copied().filter(|(_, pod)| pod.deletion.is_none()).collect();
        ended.sort_by_key(|(_, pod)| Reverse(pod.meta.uid));
        dismissals
            .chain(ended.into_iter().skip(ENDED_PODS_MAX).take(pods_max).map(|(key, pod)| stop(key, pod)))
            .collect()
    }

    /// The pods to make now, each with its index.
    fn missing(&self, pods_max: usize) -> Vec<Option<u32>> {
        let (run, spec) = (&self.job.run, &self.job.spec.job);
        let count = self.wanted().saturating_sub(self.live.len()).min(pods_max);
        let is_draining = spec.completions.is_none() && run.succeeded > 0;
        let is_resting = run.verdict.is_some() || run.backs_off_since_ms.is_some();
        if count == 0 || is_draining || is_resting || self.state.predecessors(self.key).next().is_some() {
            return Vec::new();
        }
        let count = self.state.admitted_pods(&self.key.namespace, &self.job.spec.template, count);
        if !spec.is_indexed {
            return vec![None; count];
        }
        let taken: BTreeSet<u32> = self.live.iter().filter_map(|(_, pod)| pod.completion_index()).collect();
        let open =
            (0..spec.completions.unwrap_or(0)).filter(|index| !run.has_completed(*index) && !taken.contains(index));
        open.take(count).map(Some).collect()
    }
}
