//! Cron jobs: one job for each time of the schedule.

use crate::story::jobs::job;
use crate::story::objects::{apply_workload, object};
use crate::story::{Story, key};
use domain::cron::{Concurrency, CronSpec, Schedule};
use domain::extra::Propagation;
use domain::object::Phase;
use domain::workload::{WorkloadKind, WorkloadSpec};
use domain::{Draft, ObjectKind};
use std::sync::Arc;

const MINUTE_MS: u64 = 60_000;

/// The cron job `tick` for every minute, whose first job runs.
fn ticking(change: impl FnOnce(&mut CronSpec)) -> Story {
    let all = u64::MAX;
    let schedule = Schedule { minutes: all, hours: all, days: all, months: all, weekdays: all, is_either_day: false };
    let mut cron = CronSpec { schedule, completed_max: 2, failed_max: 1, ..CronSpec::default() };
    change(&mut cron);
    let mut story = Story::at_newest_level();
    story.change(apply_workload(
        WorkloadKind::CronJob,
        key("tick"),
        WorkloadSpec { cron: Arc::new(cron), ..job(1, Some(1)) },
    ));
    assert!(jobs(&story).is_empty());
    story.pass(MINUTE_MS);
    story.rest();
    story
}

fn jobs(story: &Story) -> Vec<&str> {
    story.draft.state().workloads[WorkloadKind::Job].keys().map(|key| key.name.as_str()).collect()
}

#[test]
fn jobs_are_named_after_their_minutes_and_the_oldest_are_deleted() {
    let mut story = ticking(|_| {});
    for _ in 0..3 {
        story.finish(Phase::Succeeded);
        story.pass(MINUTE_MS);
    }
    assert_eq!((jobs(&story), story.names().len()), (vec!["tick-2", "tick-3", "tick-4"], 3));
    let cron = &story.draft.state().workloads[WorkloadKind::CronJob][&key("tick")];
    assert_eq!((cron.noted_jobs().len(), cron.run.scheduled_at_ms), (1, 4 * MINUTE_MS));
}

#[test]
fn at_the_quota_a_time_is_skipped() {
    let mut story = ticking(|_| {});
    for is_full in [true, false] {
        story.draft.set_full(is_full);
        story.pass(MINUTE_MS);
    }
    assert_eq!(jobs(&story), ["tick-1", "tick-3"]);
}

#[test]
fn a_new_leader_does_not_repeat_a_minute_whose_job_is_gone() {
    let mut story = ticking(|cron| cron.completed_max = 0);
    story.finish(Phase::Succeeded);
    story.draft = Draft::resumed(story.draft.state().clone());
    story.pass(1_000);
    assert!(
        jobs(&story).is_empty()
            && story.draft.state().workloads[WorkloadKind::CronJob][&key("tick")].run.succeeded_at_ms > 0
    );
}

#[test]
fn of_missed_times_only_the_last_is_started_and_only_within_the_deadline() {
    for (deadline_ms, expected) in [(None, &["tick-1", "tick-6"][..]), (Some(20_000), &["tick-1"])] {
        let mut story = ticking(|cron| cron.starting_deadline_ms = deadline_ms);
        story.edit(WorkloadKind::CronJob, "tick", |spec| Arc::make_mut(&mut spec.cron).is_suspended = true);
        story.pass(5 * MINUTE_MS + 30_000);
        assert_eq!(jobs(&story), ["tick-1"]);
        story.edit(WorkloadKind::CronJob, "tick", |spec| Arc::make_mut(&mut spec.cron).is_suspended = false);
        assert_eq!(jobs(&story), expected);
    }
}

#[test]
fn a_held_pod_keeps_the_next_job_waiting_even_if_its_job_is_deleted() {
    for concurrency in [Concurrency::Forbid, Concurrency::Replace] {
        let mut story = ticking(|cron| cron.concurrency = concurrency);
        let pod = story.live().remove(0);
        story.partition(&story.node_of(&pod));
        story.pass(MINUTE_MS);
        assert_eq!(jobs(&story), ["tick-1"]);
        assert_eq!(story.pod(&pod).unwrap().deletion.is_some(), concurrency == Concurrency::Replace);
        story.delete(&object(ObjectKind::Job, "tick-1"), Propagation::Background);
        story.pass(MINUTE_MS);
        assert!(jobs(&story).is_empty());
        assert!(story.why(&object(ObjectKind::CronJob, "tick")).sentence.contains(&pod));
        story.force_delete(&pod);
        story.pass(1);
        assert_eq!(jobs(&story), ["tick-3"]);
    }
}

#[test]
fn replace_starts_the_next_job_when_the_former_pod_is_gone() {
    let mut story = ticking(|cron| cron.concurrency = Concurrency::Replace);
    story.pass(MINUTE_MS);
    assert_eq!(jobs(&story), ["tick-1"]);
    story.rest();
    assert_eq!((jobs(&story), story.names().len()), (vec!["tick-2"], 1));
}
