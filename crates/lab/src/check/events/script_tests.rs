//! Plays the script of each event in a fake cluster, and judges it as a check does.

use std::collections::BTreeMap;
use std::sync::Arc;

use clap::Parser;
use console::print;
use fake_cluster::{FakeCluster, Flaw, Release};
use runner::objects::Objects;
use runner::{Cluster as _, RunOptions, RunState, Session, Stage};
use scenario::Scenario;
use verdict::{FailureKind, Status};

use super::{Event, list};
use crate::check::discovery::Target;
use crate::check::operator::Operator;
use crate::check::row::Row;
use crate::check::runner::episode;
use crate::check::scenario_builder::ScenarioBuilder;
use crate::check::{Check, Job, pods};
use crate::local::disks::DiskFaults;

#[derive(Parser)]
struct CommandLine {
    #[command(flatten)]
    check: Check,
}

/// Installs a release in a new cluster, and tries one event on it. Returns `None` if a requirement of the event is not met.
async fn try_event(release: Release, event: Event) -> Option<Row> {
    let dir = tempfile::tempdir().unwrap();
    let (manifests, out) = (dir.path().join("db"), dir.path().join("out"));
    std::fs::create_dir(&manifests).unwrap();
    let (manifests, out) = (manifests.to_str().unwrap(), out.to_str().unwrap());
    let line = ["check", manifests, "--out", out, "--storage-class", "standard", "--timeout", "10s", "--longest", "8s"];
    let args = CommandLine::parse_from(line).check;
    let job = Job::new(&args, None).unwrap();
    let cluster = FakeCluster::start(release).await.unwrap();
    let objects = Objects::new(&cluster.objects().unwrap()).unwrap();
    let pods = pods::find(&objects, &args.database, &job.protocols, None, &mut Vec::new()).unwrap();
    let target = Target {
        operator: Operator::among(&objects, &pods, &cluster.requests().unwrap()),
        pods,
        primaries: Some(vec!["db-0".to_owned()]),
        has_networks: true,
        has_volumes: true,
        disk_faults: DiskFaults::All,
        ..Target::default()
    };
    if event.obstacle(&target).is_some() {
        return None;
    }
    let next = (event == Event::UPGRADE).then_some(&target);
    let builder = ScenarioBuilder { job: &job, release: &job.release, target: &target, next };
    let source = builder.of_stage().unwrap();
    let plan = Scenario::parse(&source, &BTreeMap::new()).unwrap();
    let options = RunOptions { source, has_episodes: true, ..RunOptions::default() };
    let (mut session, mut run_state) = (Session::new(Arc::new(cluster), &plan, options), RunState::new());
    let playing = async {
        session.set_up(&plan, &mut run_state.picked).await?;
        let mut stage = Stage::open(&mut session, &mut run_state)?;
        stage.start(&mut run_state).await??;
        episode(&mut stage, &builder, event, None).await
    };
    Some(print::recording(Box::pin(playing), 0, false).await.0.unwrap_or_else(|error| panic!("{event}: {error}")).0)
}

/// The events that have a script.
fn scripted() -> impl Iterator<Item = Event> {
    list::ALL.iter().copied().filter(|event| *event != Event::CRASH_STATES)
}

fn named(name: &str) -> Event {
    scripted().find(|event| event.0.name == name).unwrap()
}

fn hit_pods(row: &Row) -> String {
    Vec::from_iter(row.hit_pods.iter().map(|pod| pod.rsplit('/').next().unwrap())).join(" ")
}

#[tokio::test(start_paused = true)]
async fn a_sound_database_passes_each_event() {
    for event in scripted() {
        let release = Release { has_operator: event.hits_operator(), ..Release::default() };
        let row = try_event(release, event).await.unwrap_or_else(|| panic!("{event} needs another release"));
        assert_eq!(row.status(), Status::PASSED, "{event}: {:?}", row.case);
    }
}

#[tokio::test(start_paused = true)]
async fn an_event_hits_the_pods_of_its_title() {
    for (name, expected) in [
        ("crash-primary", "db-0"),
        ("crash-replica", "db-1"),
        ("crash-all", "db-0 db-1 db-2"),
        ("delete-pod", "db-0"),
        ("drain", "db-0"),
        ("power-loss", "db-0"),
        ("upgrade", "db-0 db-1 db-2"),
        ("lose-replica-volume", "db-1"),
    ] {
        assert_eq!(hit_pods(&try_event(Release::default(), named(name)).await.unwrap()), expected, "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_flaw_fails_the_events_that_look_for_it() {
    use FailureKind::{LostWrites, NoRecovery};
    for (flaw, kind, failing, passing) in [
        (Flaw::KeepsDataInMemory, LostWrites, "crash-all delete-all", "crash-primary"),
        (Flaw::SkipsSync, LostWrites, "power-loss-all", "power-loss crash-all"),
        (Flaw::WritesWithoutQuorum, LostWrites, "partition-primary start-cut-off", "pause-primary"),
        (Flaw::ElectsLaggingReplica, LostWrites, "lagging-failover lose-primary-volume", "delete-pod"),
        (Flaw::StaysUnreadyAfterCrash, NoRecovery, "crash-replica power-loss", "rolling-restart"),
    ] {
        let release = Release { flaw: Some(flaw), ..Release::default() };
        for (names, expected) in [(failing, vec![kind]), (passing, vec![])] {
            for name in names.split(' ') {
                let row = try_event(release, named(name)).await.unwrap();
                assert_eq!(
                    Vec::from_iter(row.case.kinds().iter().copied()),
                    expected,
                    "{flaw:?}, {name}: {:?}",
                    row.case
                );
                assert_eq!(row.status(), if expected.is_empty() { Status::PASSED } else { Status::WRONG }, "{name}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_drain_that_evicts_only_other_pods_is_not_tried() {
    // The pod of the operator shares the node of the primary.
    let release = Release { forbids_evictions: true, has_operator: true, ..Release::default() };
    assert_eq!(try_event(release, Event::DRAIN).await.unwrap().status(), Status::NotTried);
}

#[tokio::test(start_paused = true)]
async fn a_restart_reports_the_pods_below_the_partition_as_not_covered() {
    let row = try_event(Release { partition: 1, ..Release::default() }, named("rolling-restart")).await.unwrap();
    assert_eq!((row.status(), hit_pods(&row)), (Status::PASSED, "db-1 db-2".to_owned()));
    assert!(row.case.details.iter().any(|note| note.ends_with("db-0")), "{:?}", row.case);
}

#[tokio::test(start_paused = true)]
async fn the_pods_of_an_operator_are_restarted_in_turn_with_the_primary_last() {
    let row = try_event(Release { has_operator: true, ..Release::default() }, named("rolling-restart")).await.unwrap();
    assert_eq!(row.status(), Status::PASSED, "{:?}", row.case);
    let lines = ["delete pod db-2", "delete pod db-1", "delete pod db-0"];
    let expected = lines.map(|line| scenario::planned::PlannedStep::command(line).action);
    assert_eq!(Vec::from_iter(row.tried.unwrap().steps.into_iter().map(|step| step.action)), expected);
}

#[tokio::test(start_paused = true)]
async fn a_single_pod_passes_a_crash_and_gets_no_partition() {
    let single = Release { replicas: 1, ..Release::default() };
    assert_eq!(try_event(single, Event::CRASH_PRIMARY).await.map(|row| row.status()), Some(Status::PASSED));
    assert!(try_event(single, Event::PARTITION_PRIMARY).await.is_none());
}
