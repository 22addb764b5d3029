//! The title of a report: the program, its result, and the faults that led to it.

use std::collections::BTreeSet;

use consistency::WriteCounts;
use console::print::some_names;
use scenario::Scenario;
use timeline::{Pod, Timeline};
use verdict::evaluation::{Finding, Judged};
use verdict::evidence::{FaultEvidence, faults};
use verdict::{Conclusion, FailureKind, Judgement};

/// The maximum number of faults that a title names. Beyond that, it gives only their count.
const FAULTS_NAMED_MAX: usize = 2;
/// A fault is assumed to have ended a role if the role was last seen within this time before the fault.
pub(crate) const ROLE_SEEN_WITHIN_MS: u64 = 3_500;

/// Returns the title of a run, or `None` if it would say no more than the scenario's name.
pub(crate) fn compose(judgement: &Judgement, scenario: &Scenario, timeline: &Timeline) -> Option<String> {
    let findings = &judgement.expectations;
    let is_wrong = |one: &&Finding| one.is_wrong();
    let histories = || findings.iter().filter(|one| one.history.is_some());
    let first = histories().find(is_wrong).or_else(|| histories().next());
    let judged = first.and_then(|one| one.history.as_ref());
    let with_data: BTreeSet<&str> = judged
        .iter()
        .flat_map(|one| &one.evidence.pods)
        .filter(|pod| pod.is_read.is_some())
        .map(|pod| &*pod.pod)
        .collect();
    let subject = judged.and_then(|judged| subject(judged, &with_data, timeline));
    let subject = subject.as_deref().unwrap_or("The program");
    let mut preposition = "after";
    let result = match (judgement.conclusion(), judged.and_then(|one| one.verdict.writes)) {
        (Conclusion::Passed, Some(WriteCounts { acknowledged, .. })) => {
            format!("{subject} kept all {acknowledged} acknowledged writes")
        }
        (Conclusion::Passed, None) if judged.is_some() => format!("{subject} gave no wrong response"),
        (Conclusion::Wrong, Some(WriteCounts { lost, .. })) if judged.is_some_and(|one| one.is_total_loss) => {
            preposition = "from before";
            format!("{subject} lost all {lost} acknowledged writes")
        }
        (Conclusion::Wrong, Some(WriteCounts { acknowledged, lost: lost @ 1.. })) => {
            format!("{subject} lost {lost} of {acknowledged} acknowledged writes")
        }
        (Conclusion::Wrong, _) if first.as_ref().is_some_and(is_wrong) => match judged?.verdict.anomalies.first() {
            Some(anomaly) => format!("{subject} showed the anomaly {anomaly}"),
            None => format!("{subject} gave inconsistent responses"),
        },
        (Conclusion::Wrong, _) if judgement.failures().contains(&FailureKind::NoRecovery) => {
            format!("{subject} did not recover")
        }
        (Conclusion::Wrong, _) => match findings.iter().filter(is_wrong).count() {
            0 => "Holdfast violated an invariant".to_owned(),
            1 => "An expectation failed".to_owned(),
            count => format!("{count} expectations failed"),
        },
        _ => return None,
    };
    Some(format!("{result}{}", causes(scenario, timeline, &with_data, preposition)))
}

/// Returns the subject of the title: the version that the servers reported, or else the StatefulSet with the data.
fn subject(judged: &Judged, with_data: &BTreeSet<&str>, timeline: &Timeline) -> Option<String> {
    let history = timeline.facts.histories.iter().find(|history| history.load == judged.load)?;
    if !history.versions.is_empty() {
        return Some(some_names(&history.versions));
    }
    let pods = timeline.first_objects().pods();
    let sets: BTreeSet<&str> =
        pods.iter().filter(|pod| with_data.contains(&*pod.short_name())).filter_map(Pod::set_name).collect();
    (sets.len() == 1).then(|| some_names(sets))
}

/// Returns the part of the title that names the faults, such as ` after a crash of its primary`.
fn causes(scenario: &Scenario, timeline: &Timeline, with_data: &BTreeSet<&str>, preposition: &str) -> String {
    let mut all = faults::collect(scenario, timeline);
    all.retain(|fault| fault.period.is_some());
    let upgrades = scenario
        .steps
        .iter()
        .any(|step| step.words[0] == "helm" && step.has_verb("upgrade") || step.name.as_deref() == Some("upgrade"));
    // In an upgrade scenario, deletions that no step injected belong to the upgrade, so they are not listed as faults.
    all.retain(|fault| !upgrades || fault.line.is_some());
    let mut names: Vec<String> = all.iter().map(|fault| describe(fault, timeline, with_data)).collect();
    names.extend(upgrades.then(|| "an upgrade".to_owned()));
    match names.len() {
        0 if scenario.steps.iter().any(|step| step.has_verb("scale")) => format!(" {preposition} scaling"),
        0 => " without any fault".to_owned(),
        1..=FAULTS_NAMED_MAX => format!(" {preposition} {}", names.join(" and ")),
        count => format!(" {preposition} {count} faults"),
    }
}

fn describe(fault: &FaultEvidence, timeline: &Timeline, with_data: &BTreeSet<&str>) -> String {
    let noun = match fault.verb {
        "rollout" => return "a rolling restart".to_owned(),
        "drain" => return "a drain".to_owned(),
        "scale" => return "scaling".to_owned(),
        "delete" => "the deletion".to_owned(),
        "power-loss" => "a power loss".to_owned(),
        verb @ ("crash" | "pause" | "partition" | "restart" | "shutdown" | "split" | "delay" | "reset") => {
            format!("a {verb}")
        }
        _ => "a fault".to_owned(),
    };
    let began_ms = fault.period.as_ref().map_or(0, |period| period.start);
    let roles = timeline.facts.roles.iter().filter(|role| role.pick.starts_with("primary"));
    let held = roles.filter(|role| (role.since_ms..role.until_ms + ROLE_SEEN_WITHIN_MS).contains(&began_ms));
    let primaries: BTreeSet<&str> = held.map(|role| role.short_pod()).collect();
    let hit: BTreeSet<&str> = fault.pods.iter().map(String::as_str).collect();
    match hit.len() {
        0 => noun,
        1 if hit == *with_data => format!("{noun} of its only pod"),
        _ if hit == *with_data => format!("{noun} of all its pods"),
        1 if hit == primaries => format!("{noun} of its primary"),
        1 if hit.is_subset(&primaries) => format!("{noun} of a primary"),
        _ => format!("{noun} of {}", some_names(hit)),
    }
}
