//! Applies the events of jobs and cron jobs.

use crate::id::{Key, Name};
use crate::job::{COMPLETION_INDEX, LABEL_JOB_NAME, Run, Step};
use crate::spec::{EnvValue, EnvVar, Template};
use crate::state::State;
use crate::workload::WorkloadKind;
use std::sync::Arc;

const INDEX_VARIABLE: &str = "JOB_COMPLETION_INDEX";

impl State {
    pub(super) fn create_job_pod(&mut self, key: &Key, job: &Name, index: Option<u32>) {
        self.create_pod_of(WorkloadKind::Job, key, job, |template| {
            // A job with a selector of its own lacks the label, by which agents know the pods of jobs.
            if !template.labels.contains_key(&LABEL_JOB_NAME.into()) {
                Arc::make_mut(template).labels.insert(LABEL_JOB_NAME.into(), job.clone());
            }
            if let Some(index) = index {
                give_index(Arc::make_mut(template), job, index);
            }
        });
    }
}

fn give_index(template: &mut Template, job: &Name, index: u32) {
    for marks in [&mut template.labels, &mut template.annotations] {
        marks.insert(COMPLETION_INDEX.into(), index.to_string().into());
    }
    template.set_hostname(&format!("{job}-{index}"));
    for container in template.init_containers.iter_mut().chain(&mut template.containers) {
        if container.env.iter().all(|variable| variable.name.as_str() != INDEX_VARIABLE) {
            container.env.push(EnvVar { name: INDEX_VARIABLE.into(), value: EnvValue::Text(index.to_string()) });
        }
    }
}

impl Run {
    pub(super) fn advance(&mut self, step: &Step, now_ms: u64) {
        match step {
            Step::Started => {
                self.started_at_ms = now_ms;
                if std::mem::take(&mut self.is_suspended) {
                    self.suspension_at_ms = now_ms;
                }
            }
            Step::Suspended => (self.is_suspended, self.suspension_at_ms) = (true, now_ms),
            Step::PodSucceeded { index, .. } => {
                self.succeeded =
                    self.succeeded.saturating_add((!index.is_some_and(|at| self.has_completed(at))).into());
                index.iter().for_each(|index| self.complete(*index));
                (self.failed_in_a_row, self.backs_off_since_ms) = (0, None);
            }
            Step::PodFailed { .. } => {
                self.failed = self.failed.saturating_add(1);
                self.failed_in_a_row = self.failed_in_a_row.saturating_add(1);
                self.backs_off_since_ms = Some(now_ms);
            }
            Step::BackOffEnded => self.backs_off_since_ms = None,
            Step::Decided { verdict } => (self.verdict, self.decided_at_ms) = (Some(*verdict), now_ms),
            Step::Finished { .. } => self.finished_at_ms = Some(now_ms),
            Step::Scheduled { at_ms } => self.scheduled_at_ms = *at_ms,
            Step::Skipped { at_ms } => self.skipped_at_ms = *at_ms,
            Step::JobCompleted => self.succeeded_at_ms = now_ms,
        }
    }
}
