//! The status of jobs and cron jobs, as far as it follows from their pods and their jobs. The rest is in their [`Run`](crate::job::Run).

use super::{Noted, Status};
use crate::id::{Key, Name, Uid};
use crate::state::State;
use crate::workload::Workload;

/// The numbers of the pods of a job that may run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JobStatus {
    /// Those that nobody has asked to stop.
    pub active: u32,
    /// Those of them that are ready.
    pub ready: u32,
    /// Those that are to stop.
    pub terminating: u32,
    /// Those that are held.
    pub held: u32,
}

/// A job of a cron job that has not finished.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ActiveJob {
    /// Its name.
    pub name: Name,
    /// Its identity.
    pub uid: Uid,
}

impl JobStatus {
    pub(super) fn of(state: &State, key: &Key, job: &Workload) -> Self {
        let mut status = Self::default();
        for (_, pod) in state.pods_of_job(key, job).filter(|(_, pod)| pod.may_run()) {
            let stays = pod.deletion.is_none();
            status.active += u32::from(stays);
            status.ready += u32::from(stays && pod.is_ready());
            status.terminating += u32::from(!stays);
            status.held += u32::from(pod.hold.is_some());
        }
        status
    }
}

impl ActiveJob {
    pub(super) fn all_of(state: &State, key: &Key, cron: &Workload) -> Vec<Self> {
        let active = state.jobs_of(key, cron).into_iter().filter(|(_, job)| job.run.finished_at_ms.is_none());
        active.map(|(key, job)| Self { name: key.name.clone(), uid: job.meta.uid }).collect()
    }
}

impl Workload {
    /// The status of a job, as it was noted last.
    #[must_use]
    pub fn noted_of_job(&self) -> JobStatus {
        match self.meta.noted.as_deref() {
            Some(Noted { status: Status::Job(status), .. }) => *status,
            _ => JobStatus::default(),
        }
    }

    /// The active jobs of a cron job, as they were noted last.
    #[must_use]
    pub fn noted_jobs(&self) -> Vec<ActiveJob> {
        match self.meta.noted.as_deref() {
            Some(Noted { status: Status::CronJob(active), .. }) => active.clone(),
            _ => Vec::new(),
        }
    }
}
