//! Jobs: their pods, their counts, their results, and what becomes of a pod that has finished.

use crate::story::jobs::job;
use crate::story::objects::{apply_workload, object, with_claim};
use crate::story::{Story, key, node_name};
use domain::command::PodReport;
use domain::extra::Propagation;
use domain::job::{JobSpec, Verdict};
use domain::object::Phase::{Failed, Running, Succeeded};
use domain::object::{ContainerStatus, PodStatus};
use domain::spec::RestartPolicy;
use domain::workload::{WorkloadKind, WorkloadSpec};
use domain::{Command, ObjectKind, Reason};
use std::sync::Arc;

const HOUR_MS: u64 = 3_600_000;

fn single(change: impl FnOnce(&mut JobSpec)) -> WorkloadSpec {
    let mut spec = job(1, Some(1));
    change(&mut spec.job);
    spec
}

/// The verdict, once the job has finished.
fn result(story: &Story) -> Option<Verdict> {
    story.run().finished_at_ms.and(story.run().verdict)
}

#[test]
fn no_more_pods_run_than_parallelism_and_completions_allow() {
    for (spec, live) in [(job(2, Some(3)), &[2, 2, 1][..]), (job(5, Some(2)), &[2, 1]), (job(3, None), &[3, 2, 1])] {
        let mut story = Story::working(spec);
        for count in live {
            assert_eq!((story.live().len(), result(&story)), (*count, None));
            story.finish(Succeeded);
        }
        assert_eq!((story.names().len(), result(&story)), (live.len(), Some(Verdict::CompletionsReached)));
    }
}

#[test]
fn the_pause_after_a_failure_doubles_until_the_job_gives_up() {
    let mut story = Story::working(job(1, Some(1)));
    for pause_ms in [10_000, 20_000] {
        story.finish(Failed);
        story.pass(pause_ms - 100);
        assert!(story.live().is_empty());
        assert_eq!(story.why(&object(ObjectKind::Job, "work")).reason, Reason::WaitsToMakePod);
        story.pass(100);
        assert_eq!(story.live().len(), 1);
    }
    story.finish(Failed);
    story.pass(HOUR_MS);
    assert_eq!((story.names().len(), story.run().failed, result(&story)), (3, 3, Some(Verdict::BackoffLimitExceeded)));
    assert!(!story.draft.state().waits_for_time());
}

#[test]
fn restarts_count_for_the_backoff_limit() {
    let mut spec = job(1, Some(1));
    Arc::make_mut(&mut spec.template).restart = RestartPolicy::OnFailure;
    let mut story = Story::working(spec);
    let pod = story.live().remove(0);
    for (restart_count, verdict) in [(1, None), (2, Some(Verdict::BackoffLimitExceeded))] {
        let containers = vec![ContainerStatus { name: "main".into(), restart_count, ..ContainerStatus::default() }];
        let status = PodStatus { phase: Running, containers, ..PodStatus::default() };
        story.report(&pod, PodReport { status, ..PodReport::default() });
        assert_eq!((story.run().verdict, result(&story)), (verdict, None));
    }
    story.rest();
    assert!(story.names().is_empty() && result(&story).is_some());
}

#[test]
fn each_index_runs_until_it_has_succeeded() {
    let mut spec = job(2, Some(3));
    spec.job.is_indexed = true;
    let mut story = Story::working(spec);
    let indexes = |story: &Story| -> Vec<_> {
        story.live().iter().filter_map(|pod| story.pod(pod)?.completion_index()).collect()
    };
    assert_eq!(indexes(&story), [0, 1]);
    let first = story.finish(Failed);
    assert!(first.starts_with("work-0-") && story.pod(&first).unwrap().hostname() == Some("work-0"));
    story.finish(Succeeded);
    assert_eq!(indexes(&story), [0, 2], "a success ends the pause");
    story.finish(Succeeded);
    story.finish(Succeeded);
    assert_eq!((story.run().completed.len(), result(&story)), (1, Some(Verdict::CompletionsReached)));
}

#[test]
fn a_held_pod_is_tried_again_only_after_an_exit() {
    let exits: [fn(&mut Story, &str, &str); 3] = [
        |story, pod, _| story.force_delete(pod),
        |story, _, node| story.change(Command::RemoveNode { node: node.into() }),
        |story, _, node| drop(story.register(node, "boot-2", &[]).unwrap()),
    ];
    for exit in exits {
        let mut story = Story::working(job(1, Some(1)));
        let pod = story.live().remove(0);
        let node = story.node_of(&pod);
        story.partition(&node);
        story.delete_pod(&pod);
        story.pass(HOUR_MS);
        assert_eq!((story.names(), story.run().failed), (vec![pod.clone()], 0));
        assert!(story.why(&object(ObjectKind::Job, "work")).sentence.contains("starts no other attempt"));
        exit(&mut story, &pod, &node);
        story.pass(10_000);
        assert_eq!((story.live().len(), story.run().failed), (1, 1));
    }
}

#[test]
fn a_deadline_only_asks_a_held_pod_to_stop() {
    let mut story = Story::working(single(|job| job.deadline_ms = Some(60_000)));
    let pod = story.live().remove(0);
    let (node, uid) = (story.node_of(&pod), story.uid(&pod));
    story.partition(&node);
    story.pass(HOUR_MS);
    assert_eq!((story.run().verdict, result(&story)), (Some(Verdict::DeadlineExceeded), None));
    assert!(story.pod(&pod).is_some_and(|pod| pod.hold.is_some() && pod.deletion.is_some()));
    story.heal(&node, &[uid]);
    story.rest();
    assert_eq!((story.run().failed, result(&story)), (1, Some(Verdict::DeadlineExceeded)));
}

#[test]
fn a_new_job_waits_for_the_held_pod_of_a_deleted_one_of_its_name() {
    let mut story = Story::working(job(1, Some(1)));
    let pod = story.live().remove(0);
    story.partition(&story.node_of(&pod));
    story.delete(&object(ObjectKind::Job, "work"), Propagation::Background);
    story.change(apply_workload(WorkloadKind::Job, key("work"), job(1, Some(1))));
    assert_eq!(story.names(), std::slice::from_ref(&pod));
    assert_eq!(story.why(&object(ObjectKind::Job, "work")).reason, Reason::WaitsForPodToGo);
    story.force_delete(&pod);
    assert_eq!((story.live().len(), story.run().failed), (1, 0));
}

#[test]
fn a_suspension_is_no_failure_and_resets_the_deadline() {
    let mut story = Story::working(single(|job| (job.backoff_limit, job.deadline_ms) = (0, Some(60_000))));
    story.edit(WorkloadKind::Job, "work", |spec| spec.job.is_suspended = true);
    story.pass(HOUR_MS);
    story.edit(WorkloadKind::Job, "work", |spec| spec.job.is_suspended = false);
    let stopping = story.names();
    assert_eq!(stopping.len(), 1, "the next pod waits for the former one");
    story.rest();
    story.pass(59_000);
    assert_eq!((story.live().len(), story.run().failed, story.run().verdict), (1, 0, None));
    assert_ne!(story.names(), stopping);
}

#[test]
fn a_job_is_deleted_with_its_pods_after_its_time_to_live() {
    let mut story = Story::working(single(|job| job.ttl_ms = Some(5_000)));
    story.finish(Succeeded);
    story.pass(4_900);
    assert_eq!(story.names().len(), 1);
    story.pass(100);
    assert!(story.names().is_empty() && story.draft.state().workloads[WorkloadKind::Job].is_empty());
}

#[test]
fn a_finished_pod_gives_up_its_volume_and_its_place_and_is_not_held() {
    let mut story = Story::working(with_claim(job(1, Some(2))));
    let node = story.node_of(&story.live()[0]);
    let pods = [story.finish(Succeeded), story.finish(Succeeded)];
    let state = story.draft.state();
    assert!(state.volumes.values().all(|volume| volume.attachments.is_empty()));
    assert!(state.nodes.values().all(|node| node.pod_count == 0));
    let kept = domain::assignment(state, &node_name(&node)).unwrap().pods;
    assert!(!kept.is_empty() && kept.iter().all(|pod| pod.is_finished && pod.template.containers.is_empty()));
    story.partition(&node);
    assert_eq!(story.draft.state().held().count(), 0);
    story.delete_pod(&pods[0]);
    assert!(story.pod(&pods[0]).is_none());
    for node in ["n1", "n2", "n3"] {
        story.register(node, "boot-2", &[]).unwrap();
    }
    assert_eq!((story.names().len(), story.run().succeeded, story.run().failed), (0, 2, 0));
}

#[test]
fn the_result_of_a_pod_is_final_and_is_counted_once() {
    let mut story = Story::working(job(1, Some(2)));
    let pod = story.live().remove(0);
    for phase in [Succeeded, Running, Failed] {
        story.report(&pod, PodReport { status: PodStatus { phase, ..PodStatus::default() }, ..PodReport::default() });
    }
    story.delete_pod(&pod);
    story.rest();
    assert_eq!((story.run().succeeded, story.run().failed), (1, 0));
}

#[test]
fn a_deleted_pod_that_ends_well_succeeds_only_if_its_job_awaits_the_result() {
    for (awaits_result, is_dismissed, expected) in [(true, false, (1, 0)), (false, false, (0, 1)), (true, true, (0, 0))]
    {
        let mut spec = job(1, Some(1));
        spec.job.awaits_result = awaits_result;
        let mut story = Story::working(spec);
        let pod = story.live().remove(0);
        story.edit(WorkloadKind::Job, "work", |spec| spec.job.is_suspended = is_dismissed);
        story.delete_pod(&pod);
        let status = PodStatus { phase: Succeeded, ..PodStatus::default() };
        story.report(&pod, PodReport { status, is_gone: true, ..PodReport::default() });
        assert_eq!((story.run().succeeded, story.run().failed), expected);
        assert!(story.names().is_empty());
    }
}
