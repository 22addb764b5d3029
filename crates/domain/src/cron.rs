//! Cron jobs: one job for each time of a schedule. All times are in UTC.

use crate::id::{Key, Name};
use crate::object::Pod;
use crate::object_kind::ObjectKind;
use crate::spec::Labels;
use crate::state::State;
use crate::workload::Workload;
use crate::workload::WorkloadKind;
use jiff::Timestamp;
use jiff::tz::Offset;
use std::sync::Arc;

/// A cron job starts no further job while it has so many unfinished ones.
pub const ACTIVE_JOBS_MAX: usize = 100;

pub(crate) const MINUTE_MS: u64 = 60_000;
const DAY_MINUTES: u64 = 24 * 60;
/// A schedule without a time in so many days has none: two leap days are at most eight years apart.
const SEARCH_DAYS: usize = 8 * 366;

/// The settings of a cron job. The rest of its [`WorkloadSpec`](crate::workload::WorkloadSpec) is that of its jobs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CronSpec {
    /// When it makes a job.
    pub schedule: Schedule,
    /// The same as it was written.
    pub text: Name,
    /// What it does while a former job is unfinished.
    pub concurrency: Concurrency,
    /// How late a job may start.
    pub starting_deadline_ms: Option<u64>,
    /// Whether it makes no jobs for now.
    pub is_suspended: bool,
    /// How many completed jobs are kept.
    pub completed_max: u32,
    /// How many failed jobs are kept.
    pub failed_max: u32,
    /// The labels of each job.
    pub job_labels: Labels,
    /// The annotations of each job.
    pub job_annotations: Labels,
}

/// What a cron job does at a time of its schedule while a former job is unfinished.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Concurrency {
    /// It starts another one.
    #[default]
    Allow,
    /// It waits until the former one has finished.
    Forbid,
    /// It deletes the former one, and waits until that is gone with its pods.
    Replace,
}

/// The five fields of a cron expression. Bit `n` of a field stands for the value `n`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Schedule {
    /// From 0 to 59.
    pub minutes: u64,
    /// From 0 to 23.
    pub hours: u64,
    /// From 1 to 31.
    pub days: u64,
    /// From 1 to 12.
    pub months: u64,
    /// From 0, which is Sunday, to 6.
    pub weekdays: u64,
    /// Whether it is enough that a date has one of the days or one of the weekdays.
    pub is_either_day: bool,
}

impl Schedule {
    /// Its first time after this one.
    #[must_use]
    pub fn next_after(&self, at_ms: u64) -> Option<u64> {
        let days = (at_ms / MINUTE_MS / DAY_MINUTES..).take(SEARCH_DAYS);
        days.flat_map(|day| self.times_on(day)).find(|time_ms| at_ms < *time_ms)
    }

    /// Its last time that is not after this one.
    #[must_use]
    pub fn last_until(&self, at_ms: u64) -> Option<u64> {
        let days = (0..=at_ms / MINUTE_MS / DAY_MINUTES).rev().take(SEARCH_DAYS);
        days.flat_map(|day| self.times_on(day).rev()).find(|time_ms| *time_ms <= at_ms)
    }

    /// Its times on a day, which is counted from 1970.
    fn times_on(&self, day: u64) -> impl DoubleEndedIterator<Item = u64> {
        let minutes = 0..if self.has_day(day) { DAY_MINUTES } else { 0 };
        minutes
            .filter(|minute| has(self.hours, minute / 60) && has(self.minutes, minute % 60))
            .map(move |minute| (day * DAY_MINUTES + minute) * MINUTE_MS)
    }

    fn has_day(&self, day: u64) -> bool {
        let Some(start) = timestamp(day.saturating_mul(DAY_MINUTES * MINUTE_MS)) else { return false };
        let date = Offset::UTC.to_datetime(start).date();
        let has = |field, value: i8| has(field, value.unsigned_abs().into());
        let (has_day, has_weekday) =
            (has(self.days, date.day()), has(self.weekdays, date.weekday().to_sunday_zero_offset()));
        has(self.months, date.month())
            && if self.is_either_day { has_day || has_weekday } else { has_day && has_weekday }
    }
}

const fn has(field: u64, value: u64) -> bool {
    field >> value & 1 == 1
}

fn timestamp(at_ms: u64) -> Option<Timestamp> {
    Timestamp::from_millisecond(at_ms.try_into().ok()?).ok()
}

/// A time of a schedule, as RFC 3339 writes it.
pub(crate) fn time_text(at_ms: u64) -> String {
    timestamp(at_ms).unwrap_or(Timestamp::MAX).to_string()
}

impl Workload {
    /// The first time of a cron job's schedule that it has not dealt with. `None` while it is suspended.
    pub(crate) fn next_start_at_ms(&self) -> Option<u64> {
        let done_ms = self.meta.created_at_ms.max(self.run.scheduled_at_ms).max(self.run.skipped_at_ms);
        self.spec.cron.schedule.next_after(done_ms).filter(|_| !self.spec.cron.is_suspended)
    }
}

impl State {
    /// The jobs of a cron job, the oldest first.
    #[must_use]
    pub fn jobs_of<'a>(&'a self, key: &'a Key, cron: &Workload) -> Vec<(&'a Key, &'a Arc<Workload>)> {
        let own = (ObjectKind::CronJob, key, cron.meta.uid);
        let mut jobs: Vec<_> =
            self.managed(own, (ObjectKind::Job, &self.workloads[WorkloadKind::Job]), |job| &job.meta).collect();
        jobs.sort_by_key(|(_, job)| job.meta.uid);
        jobs
    }

    /// The held pods of deleted jobs that were named after a cron job. They count as running: otherwise the deletion of a job would
    /// be an exit.
    pub(crate) fn held_of_former_jobs<'a>(&'a self, key: &'a Key) -> impl Iterator<Item = (&'a Key, &'a Arc<Pod>)> {
        let is_own = |job: &Name| {
            let parts = job.as_str().rsplit_once('-');
            parts.is_some_and(|(cron, minute)| cron == key.name.as_str() && minute.parse::<u64>().is_ok())
        };
        self.held().filter(move |(pod_key, pod)| {
            pod_key.namespace == key.namespace && self.former_job_of(pod_key, pod).is_some_and(is_own)
        })
    }
}
