//! `job-once`: two attempts at the same work never overlap without an exit, each pod is counted once in its job, and each minute of a
//! cron job is started once. In the end, no job is idle, and no pod that has finished has a place on a node.

use super::ownership::is_leaving;
use super::rollout::is_over;
use super::{Checker, Committed, Step};
use crate::history::{Fact, What};
use crate::rivals::Rivals;
use crate::scene::Scene;
use domain::cron::Concurrency;
use domain::id::{Key, Name, Uid};
use domain::job::Step as JobStep;
use domain::object::{Phase, Pod};
use domain::spec::RestartPolicy;
use domain::workload::{Workload, WorkloadKind};
use domain::{Event, ObjectKind, State};
use std::collections::{BTreeMap, BTreeSet};

/// See the module.
#[derive(Debug, Default)]
pub struct JobOnce {
    judged_count: u64,
    /// The job and the index of each pod that may have no other one beside it.
    work: BTreeMap<Uid, (Uid, Option<u32>)>,
    /// The pods that are never restarted, with their containers that have started.
    started: BTreeMap<Uid, BTreeSet<Name>>,
    /// Whether each counted pod has succeeded.
    counted: BTreeMap<Uid, bool>,
    /// The jobs that each cron job has made.
    scheduled: BTreeSet<(Uid, Key)>,
}

impl Checker for JobOnce {
    fn name(&self) -> &'static str {
        "job-once"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_fact(&mut self, scene: &Scene, fact: &Fact) -> Result<(), String> {
        match &fact.what {
            What::ProcessStarted { pod, uid, container, .. } => self.judge_process(scene, pod, *uid, container),
            What::Rest => judge_rest(scene),
            _ => Ok(()),
        }
    }

    fn on_committed(&mut self, scene: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        for step in committed.steps() {
            let verdict = match step.event {
                Event::JobPodCreated { pod, job, index } => self.judge_creation(
                    step,
                    &scene.rivals,
                    pod,
                    &Key::new(pod.namespace.as_str(), job.as_str()),
                    *index,
                ),
                Event::RunAdvanced { kind: WorkloadKind::Job, workload, step: own } => {
                    self.judge_step(step.before, &scene.rivals, workload, own)
                }
                Event::PodReported { pod, .. } | Event::PodRemoved { pod, .. } | Event::PodEnded { pod, .. }
                    if !step.before.workloads[WorkloadKind::Job].is_empty() =>
                {
                    self.judge_end(step, pod)
                }
                Event::OwnersChanged { kind: ObjectKind::Job, object, .. } if step.is_planned => {
                    self.judge_start(step, object)
                }
                Event::OwnersChanged { kind: ObjectKind::Pod, object, .. } if !step.is_planned => {
                    self.forget_if_taken(step.after, object);
                    continue;
                }
                _ => continue,
            };
            self.judged_count += 1;
            verdict?;
        }
        Ok(())
    }
}

fn is_open(pod: &Pod) -> bool {
    !is_over(pod) && pod.end.is_none()
}

/// The open pods that name a job of this name as their controller, each with the uid of that job.
fn open_pods<'a>(state: &'a State, rivals: &'a Rivals, job: &'a Key) -> impl Iterator<Item = (&'a Key, &'a Pod, Uid)> {
    rivals.among(state).filter(|(key, pod)| key.namespace == job.namespace && is_open(pod)).filter_map(|(key, pod)| {
        let owner =
            pod.meta.controller().filter(|owner| owner.known == Some(ObjectKind::Job) && owner.name == job.name)?;
        Some((key, &**pod, owner.uid))
    })
}

impl JobOnce {
    /// A pod that a user has taken from its job is no attempt of that job any more.
    fn forget_if_taken(&mut self, state: &State, key: &Key) {
        let Some(pod) = state.pods.get(key) else { return };
        let controller = pod.meta.controller().map(|owner| owner.uid);
        if self.work.get(&pod.meta.uid).is_some_and(|(job, _)| Some(*job) != controller) {
            self.work.remove(&pod.meta.uid);
        }
    }

    fn judge_creation(
        &mut self,
        step: Step<'_>,
        rivals: &Rivals,
        pod: &Key,
        key: &Key,
        index: Option<u32>,
    ) -> Result<(), String> {
        let state = step.before;
        let is_at_work = |job: &Workload| {
            !is_leaving(state, key, &job.meta) && job.run.verdict.is_none() && !job.spec.job.is_suspended
        };
        let Some(job) = state.workloads[WorkloadKind::Job].get(key).filter(|job| is_at_work(job)) else {
            return Err(format!("pod {pod} was made for job {key}, which is gone, over or suspended"));
        };
        let left = job.spec.job.completions.map_or(u32::MAX, |all| all.saturating_sub(job.run.succeeded));
        let own = open_pods(state, rivals, key).filter(|(.., owner)| *owner == job.meta.uid).count();
        if own >= left.min(job.spec.replicas) as usize {
            return Err(format!("pod {pod} was made while {own} pods have all places of job {key}"));
        }
        let is_rival = |other: &Pod, owner: Uid| match owner == job.meta.uid {
            true => index.is_some() && other.completion_index() == index,
            false => other.binding.is_some(),
        };
        if let Some((rival, ..)) = open_pods(state, rivals, key).find(|(_, other, owner)| is_rival(other, *owner)) {
            return Err(format!("pod {pod} was made while pod {rival} may do the same work"));
        }
        if index.is_some_and(|index| job.run.has_completed(index)) {
            return Err(format!("pod {pod} was made for an index that has succeeded"));
        }
        let uid = step.after.pods[pod].meta.uid;
        if index.is_some() || job.spec.replicas == 1 {
            self.work.insert(uid, (job.meta.uid, index));
        }
        if job.spec.template.restart == RestartPolicy::Never {
            self.started.insert(uid, BTreeSet::new());
        }
        Ok(())
    }

    fn judge_process(&mut self, scene: &Scene, pod: &Key, uid: Uid, container: &Name) -> Result<(), String> {
        if self.started.get_mut(&uid).is_some_and(|containers| !containers.insert(container.clone())) {
            return Err(format!("pod {pod} (uid {uid}) was started again, and its restart policy is Never"));
        }
        let Some(work) = self.work.get(&uid).filter(|_| !scene.asserted.contains(&uid)) else { return Ok(()) };
        let is_rival =
            |other: &Uid| *other != uid && self.work.get(other) == Some(work) && !scene.asserted.contains(other);
        match scene.live.iter().find(|((other, _), _)| is_rival(other)) {
            Some(((_, node), rival)) => {
                Err(format!("pod {pod} was started while pod {} does the same work on {node}", rival.pod))
            }
            None => Ok(()),
        }
    }

    fn judge_step(&mut self, state: &State, rivals: &Rivals, key: &Key, step: &JobStep) -> Result<(), String> {
        match step {
            JobStep::PodSucceeded { pod, uid, .. } | JobStep::PodFailed { pod, uid } => {
                match self.counted.insert(*uid, matches!(step, JobStep::PodSucceeded { .. })) {
                    Some(_) => Err(format!("job {key} counted pod {pod} twice")),
                    None => Ok(()),
                }
            }
            JobStep::Finished { .. } => {
                match open_pods(state, rivals, key)
                    .find(|(.., owner)| *owner == state.workloads[WorkloadKind::Job][key].meta.uid)
                {
                    Some((pod, ..)) => Err(format!("job {key} has finished while pod {pod} may run")),
                    None => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }

    /// A pod is counted before the event that ends it, unless its job has dismissed it.
    fn judge_end(&self, step: Step<'_>, key: &Key) -> Result<(), String> {
        let (before, after) = (step.before.pods.get(key), step.after.pods.get(key));
        let ending = before.filter(|pod| is_open(pod) && after.is_none_or(|pod| !is_open(pod)));
        let Some((pod, (job, _))) = ending.and_then(|pod| Some((pod, step.before.job_of(key, pod)?))) else {
            return Ok(());
        };
        let has_succeeded = after.is_some_and(|pod| pod.status.phase == Phase::Succeeded);
        let is_dismissed = pod.deletion.as_ref().is_some_and(|deletion| deletion.is_dismissal);
        let (counted, due) =
            (self.counted.get(&pod.meta.uid).copied(), (has_succeeded || !is_dismissed).then_some(has_succeeded));
        if counted == due {
            return Ok(());
        }
        Err(format!("pod {key} has ended, and job {job} has its success as {counted:?} instead of {due:?}"))
    }

    /// A cron job makes a job, and then becomes its owner.
    fn judge_start(&mut self, step: Step<'_>, key: &Key) -> Result<(), String> {
        let is_new = step.before.workloads[WorkloadKind::Job].get(key).is_some_and(|job| job.meta.owners().is_empty());
        let job = step.after.workloads[WorkloadKind::Job].get(key).filter(|_| is_new);
        let Some((cron_key, cron)) =
            job.and_then(|job| step.after.controller_of(WorkloadKind::CronJob, key, &job.meta))
        else {
            return Ok(());
        };
        if !self.scheduled.insert((cron.meta.uid, key.clone())) {
            return Err(format!("cronjob {cron_key} made job {key} twice"));
        }
        let unfinished =
            step.before.jobs_of(cron_key, cron).into_iter().find(|(_, job)| job.run.finished_at_ms.is_none());
        match unfinished.filter(|_| cron.spec.cron.concurrency != Concurrency::Allow) {
            Some((former, _)) => Err(format!("cronjob {cron_key} made job {key} before job {former} had finished")),
            None => Ok(()),
        }
    }
}

fn judge_rest(scene: &Scene) -> Result<(), String> {
    let state = scene.log.state();
    for (key, job) in state.workloads[WorkloadKind::Job].iter().filter(|(key, job)| !is_leaving(state, key, &job.meta))
    {
        let may_rest =
            job.run.finished_at_ms.is_some() || job.spec.job.is_suspended || job.run.backs_off_since_ms.is_some();
        if !may_rest && open_pods(state, &scene.rivals, key).next().is_none() {
            return Err(format!("job {key} has no pod, and nothing is in its way"));
        }
    }
    for (node, _) in scene.machines.iter().filter(|(_, machine)| machine.is_well()) {
        if let Some((key, _)) = state.pods_on(node).find(|(_, pod)| pod.has_finished()) {
            return Err(format!("pod {key} has finished, and still has its place on {node}"));
        }
    }
    Ok(())
}
