//! The rules of evidence, on whole runs of scenarios in a fake cluster.
#![allow(clippy::unwrap_used, reason = "a test may fail where it stands")]

use std::collections::BTreeMap;
use std::sync::Arc;

use console::print;
use fake_cluster::{FakeCluster, Flaw, Release};
use runner::{Cluster as _, RunOptions, RunState, Session, Stage};
use scenario::Scenario;
use timeline::log::Checks;
use timeline::source::Source;
use verdict::Conclusion::{self, Passed, Undecided, Wrong};
use verdict::evidence::{Effect, Evidence};

const LOAD: &str = "{name: w, model: set, client: 'redis://localhost', in: pods -l app=db, every: 100ms}";

/// Runs steps under a load, and judges the run.
async fn run(release: Release, steps: &[&str]) -> (Conclusion, Evidence) {
    let steps: String = steps.iter().map(|step| format!("- {{after: 3s, do: {step}}}\n")).collect();
    let text = format!("load: [{LOAD}]\nrest: 5s\nsteps:\n{steps}");
    let options = RunOptions { source: Source { text, ..Source::default() }, ..RunOptions::default() };
    let plan = Scenario::parse(&options.source, &BTreeMap::new()).unwrap();
    let cluster = FakeCluster::start(release).await.unwrap();
    let (mut session, mut run_state) =
        (Session::new(Arc::new(cluster.clone()), &plan, options.clone()), RunState::new());
    let mut stage = Stage::open(&mut session, &mut run_state).unwrap();
    print::recording(Box::pin(stage.run(&mut run_state)), 0, false).await.0.unwrap().unwrap();
    stage.close(&mut run_state.facts).await.unwrap();
    session.finish(&mut run_state.facts).await.unwrap();
    let timeline = run_state.record(&options, |timeline, run_state| cluster.record(timeline, run_state));
    let conclusion = verdict::judge(&plan, &timeline, &Ok(Checks::default())).conclusion();
    (conclusion, Evidence::collect(&timeline.facts.histories[0], &plan, &timeline))
}

fn flawed(flaw: Flaw) -> Release {
    Release { flaw: Some(flaw), ..Release::default() }
}

#[tokio::test(start_paused = true)]
async fn each_fault_has_its_effect_and_its_pods() {
    for (step, effect, pods) in [
        ("fault crash pod/db-1", Effect::EndedProcess, "db-1"),
        ("fault power-loss n3", Effect::EndedProcess, "db-2"),
        ("fault pause pod/db-0 --for 4s", Effect::RanProcess, "db-0"),
        ("fault partition pod/db-0 --for 4s", Effect::HitPacket, "db-0"),
        ("fault partition pod/operator-0 --for 4s", Effect::NoPacket, ""),
        ("delete pod db-0", Effect::EndedProcess, "db-0"),
        ("delete pod nobody", Effect::NoEnd, ""),
        ("drain n2", Effect::EndedProcess, "db-1"),
        ("rollout restart sts/db", Effect::EndedProcess, "db-0 db-1 db-2"),
    ] {
        let (conclusion, evidence) = run(Release { has_operator: true, ..Release::default() }, &[step]).await;
        let [fault] = evidence.faults.as_slice() else { panic!("{step}: {:?}", evidence.faults) };
        let hit = Vec::from_iter(fault.pods.iter().cloned()).join(" ");
        assert_eq!((conclusion, fault.effect, hit.as_str()), (Passed, effect, pods), "{step}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_passed_run_has_writes_around_its_fault_and_a_final_read_of_each_pod() {
    let (conclusion, Evidence { writes, pods, .. }) =
        run(Release::default(), &["fault partition pod/db-0 --for 4s"]).await;
    assert_eq!(conclusion, Passed);
    assert!(writes.before > 0 && writes.during > 0 && writes.after > 0, "{writes:?}");
    let answers = Vec::from_iter(pods.iter().map(|pod| [pod.has_answered, pod.is_back, pod.is_read]));
    assert_eq!(answers, [[Some(true); 3]; 3]);
}

#[tokio::test(start_paused = true)]
async fn a_run_whose_only_fault_was_refused_is_undecided() {
    let refused = "fault crash pods with app=nobody, mayFail: true";
    let (conclusion, evidence) = run(Release::default(), &[refused]).await;
    assert_eq!((conclusion, evidence.faults[0].effect), (Undecided, Effect::Refused));
    assert_eq!(run(Release::default(), &[refused, "fault crash pod/db-0"]).await.0, Passed);
}

#[tokio::test(start_paused = true)]
async fn a_fault_of_an_operator_must_hit_a_request() {
    let release = Release { has_operator: true, ..Release::default() };
    let crash = "fault crash account/default --after 'patch pods'";
    for (victim, expected) in [("db-1", (Undecided, Effect::NoRequest)), ("db-0", (Passed, Effect::EndedProcess))] {
        let (conclusion, evidence) = run(release, &[crash, &format!("fault pause pod/{victim} --for 4s")]).await;
        assert_eq!((conclusion, evidence.faults[0].effect), expected, "{victim}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_run_without_a_write_after_its_fault_is_undecided() {
    // One pod of two is no majority.
    let release = Release { replicas: 2, ..flawed(Flaw::StaysUnreadyAfterCrash) };
    let (conclusion, evidence) = run(release, &["fault crash pod/db-1"]).await;
    assert_eq!((conclusion, evidence.writes.during + evidence.writes.after), (Undecided, 0));
}

#[tokio::test(start_paused = true)]
async fn a_loss_is_wrong_only_after_the_fault_that_causes_it() {
    for (flaw, harmless, harmful) in [
        (Flaw::KeepsDataInMemory, "fault crash pod/db-0", "fault crash pods with app=db"),
        (Flaw::SkipsSync, "fault crash pods with app=db", "fault power-loss n1 n2 n3"),
        (Flaw::WritesWithoutQuorum, "fault pause pod/db-0 --for 4s", "fault partition pod/db-0 --for 4s"),
    ] {
        let conclusions = [run(flawed(flaw), &[harmless]).await.0, run(flawed(flaw), &[harmful]).await.0];
        assert_eq!(conclusions, [Passed, Wrong], "{flaw:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_stays_away_is_not_back() {
    let (_, evidence) = run(flawed(Flaw::StaysUnreadyAfterCrash), &["fault crash pod/db-1"]).await;
    assert_eq!(Vec::from_iter(evidence.pods.iter().map(|pod| pod.is_back)), [Some(true), Some(false), Some(true)]);
}
