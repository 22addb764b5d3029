//! What was at stake in a run: which pods its faults have touched, and whether writes were acknowledged under them.

use std::collections::BTreeSet;

use consistency::{Conclusion, Kind, NO_CONTENTION, Verdict};
use console::print::some_names;
use faults::{Endpoint, Fault, FaultKind, Injection};
use trace::facts::{Facts, LoadHistory, Process, Trace};
use trace::spans::{is_of_user, short};

use crate::scenario::{Scenario, Step};

/// A fault that takes no time is recorded when its processes have ended, which may be so much later.
const RECORDED_WITHIN_MS: u64 = 5_000;
/// Fewer acknowledged operations rarely show an anomaly, even in a program that is full of them.
const ACKNOWLEDGED_MIN: usize = 20;
pub(crate) const NO_RECOVERY: &str = "no write was acknowledged after the faults had ended";

/// `NAMESPACE/NAME` of the pods that ran under a fault, or were killed by it.
pub(crate) fn touched_pods<'a>(fault: &Fault, facts: &'a Facts) -> BTreeSet<&'a str> {
    let is_unused = matches!(fault.kind, FaultKind::OfPort { port, .. } if facts.unused_ports.contains(&port));
    if is_unused || fault.kind.spares_pods(facts.pod_links) {
        return BTreeSet::new();
    }
    let ends = fault.kind.ends_with_pods();
    let is_at = |process: &Process, end: &Endpoint| match end {
        Endpoint::Process(node) => process.node == node.to_string(),
        Endpoint::Pod { namespace, name } => process.pod == format!("{namespace}/{name}"),
    };
    let since_ms = fault.since_ms.saturating_sub(if fault.kind.is_momentary() { RECORDED_WITHIN_MS } else { 0 });
    let is_touched = |process: &&Process| {
        is_of_user(&process.container)
            && fault.until_ms.is_none_or(|until_ms| process.since_ms <= until_ms)
            && process.until_ms.is_none_or(|until_ms| until_ms >= since_ms)
            && ends.iter().any(|end| is_at(process, end))
    };
    facts.processes.iter().filter(is_touched).map(|process| process.pod.as_str()).collect()
}

/// The steps that were to begin a fault, and have failed each time.
pub(crate) fn failed_faults<'a>(scenario: &'a Scenario, facts: &Facts) -> Vec<&'a Step> {
    let has_failed = |step: &&Step| {
        let ends_faults = |one: &Injection| {
            matches!(one, Injection::Heal { .. } | Injection::Resume { .. } | Injection::Clear { .. })
        };
        let mut rounds = facts.steps.iter().filter(|done| done.index == step.place.index).peekable();
        step.command.injection().is_some_and(|one| !ends_faults(one))
            && rounds.peek().is_some()
            && rounds.all(|done| done.error.is_some())
    };
    scenario.steps.iter().filter(|step| step.may_fail).filter(has_failed).collect()
}

/// Withdraws the verdict on a right history if nothing was at stake, or adds what it does not cover.
pub(super) fn qualify(mut verdict: Verdict, history: &LoadHistory, scenario: &Scenario, trace: &Trace) -> Verdict {
    if verdict.conclusion != Conclusion::Right {
        return verdict;
    }
    if let Some(reason) =
        undecided_reason(&verdict, history, scenario, trace).or_else(|| starvation(history, scenario, &trace.facts))
    {
        let former = verdict.withdraw(&reason);
        verdict.evidence.insert(0, former);
        return verdict;
    }
    verdict.evidence.extend(not_covered(history, &trace.facts).iter().map(|part| format!("not covered: {part}")));
    verdict
}

fn has_write_since(history: &LoadHistory, facts: &Facts, since_ms: u64) -> bool {
    facts.changes.iter().any(|change| change.load == history.load && change.is_done && change.at_ms >= since_ms)
}

/// The end of the last fault.
pub(crate) fn healed_ms(facts: &Facts) -> Option<u64> {
    facts.faults.iter().filter_map(|fault| fault.until_ms).max()
}

/// Whether a write was acknowledged after the last fault, if there was one.
pub(crate) fn has_recovered(history: &LoadHistory, facts: &Facts) -> bool {
    healed_ms(facts).is_none_or(|last_ms| has_write_since(history, facts, last_ms))
}

/// A load may be small on purpose, or because replicas refuse its writes. It is starved if it is small because of time-outs.
fn starvation(history: &LoadHistory, scenario: &Scenario, facts: &Facts) -> Option<String> {
    let load = scenario.loads.iter().find(|load| load.name == history.load)?;
    let before_final_reads = history.entries.iter().take_while(|entry| !entry.is_final);
    let acknowledged = before_final_reads.filter(|entry| entry.kind == Kind::Ok).count();
    let writes = facts.changes.iter().filter(|change| change.load == load.name);
    let timed_out = writes.filter(|write| !write.is_done && write.took_ms >= load.timeout_ms).count();
    (acknowledged < ACKNOWLEDGED_MIN && acknowledged < timed_out).then(|| {
        format!(
            "only {acknowledged} operations were acknowledged, and {timed_out} writes have timed out: give the load more \
             time, or a longer `timeout`"
        )
    })
}

fn undecided_reason(verdict: &Verdict, history: &LoadHistory, scenario: &Scenario, trace: &Trace) -> Option<String> {
    let facts = &trace.facts;
    if verdict.lacks_contention {
        return Some(format!("{NO_CONTENTION}: give the load more `clients`, or a shorter `every`"));
    }
    if let Some(step) = failed_faults(scenario, facts).first() {
        return Some(format!("the fault of line {} did not take effect", step.place.line));
    }
    if let Some(port) = facts.unused_ports.first() {
        return Some(format!(
            "the fault of port {port} has hit no packet; behind a service, the port of the pod counts"
        ));
    }
    // The clients of a single pod need no network to reach it.
    if history.pods.len() != 1
        && let Some(fault) = facts.faults.iter().find(|fault| fault.kind.spares_pods(facts.pod_links))
    {
        return Some(format!(
            "the traffic of pods went on while {}, because pods have no networks of their own",
            fault.kind
        ));
    }
    let first_ms = facts.faults.iter().map(|fault| fault.since_ms).min()?;
    (!has_write_since(history, facts, first_ms))
        .then(|| format!("no write was acknowledged from the first fault on, at {}", trace.time(first_ms)))
}

fn not_covered(history: &LoadHistory, facts: &Facts) -> Vec<String> {
    if facts.faults.is_empty() {
        return vec!["no fault was injected".to_owned()];
    }
    let mut parts = Vec::new();
    let touched: BTreeSet<&str> = facts.faults.iter().flat_map(|fault| touched_pods(fault, facts)).collect();
    if facts.faults.iter().any(|fault| fault.kind.spares_pods(facts.pod_links)) {
        parts.push("pods have no networks of their own, so the faults of links left their traffic alone".to_owned());
    }
    if touched.is_empty() {
        parts.push("no fault touched a pod; a fault of a server or an agent leaves pods running".to_owned());
    } else if !history.pods.is_empty() && history.pods.iter().all(|pod| !touched.contains(pod.as_str())) {
        parts.push(format!("no fault touched a pod of the load, only {}", some_names(touched.into_iter().map(short))));
    }
    if !has_recovered(history, facts) {
        parts.push(NO_RECOVERY.to_owned());
    }
    parts
}

#[cfg(test)]
mod tests {
    use faults::{Direction, PodLinks, ProcessName};
    use trace::facts::{Change, StepDone};

    use super::*;

    const N1: ProcessName = ProcessName::Node(1);

    fn pod(name: &str) -> Endpoint {
        Endpoint::Pod { namespace: "default".into(), name: name.into() }
    }

    fn cut(target: Endpoint, from: &[ProcessName]) -> FaultKind {
        FaultKind::Partition {
            target,
            from: from.iter().map(|&name| name.into()).collect(),
            direction: Direction::Both,
        }
    }

    /// The fault lasts from 100 to 200. `db-0` runs on n1, `db-1` on n2, and `tool` on n3.
    fn facts(kind: FaultKind, pod_links: PodLinks, write_ms: u64) -> Facts {
        let process = |(name, node): (&str, &str)| Process {
            pod: format!("default/{name}"),
            uid: 1,
            node: node.into(),
            container: "main".into(),
            attempt: None,
            since_ms: 0,
            until_ms: None,
        };
        Facts {
            faults: vec![Fault { id: 1, kind, since_ms: 100, until_ms: Some(200), by: String::new() }],
            processes: [("db-0", "n1"), ("db-1", "n2"), ("tool", "n3")].map(process).into(),
            changes: vec![Change {
                load: "w".into(),
                client: 0,
                at_ms: write_ms,
                took_ms: 1,
                is_done: true,
                request: String::new(),
            }],
            pod_links,
            ..Facts::default()
        }
    }

    fn verdict(facts: Facts, entries: &[consistency::Entry]) -> (Conclusion, String) {
        let pods = ["default/db-0", "default/db-1"].map(str::to_owned).into();
        let history = LoadHistory {
            load: "w".into(),
            model: consistency::Model::Set,
            began_ms: 0,
            pods,
            versions: [].into(),
            entries: entries.into(),
        };
        let text = "{load: [{name: w, timeout: 2s}], steps: [{do: fault crash pod/db-0, mayFail: true}]}";
        let scenario = crate::scenario::parse(text, "data").unwrap();
        let right = Verdict::new(Conclusion::Right, "kept".into());
        let verdict = qualify(right, &history, &scenario, &Trace { facts, ..Trace::default() });
        (verdict.conclusion, [vec![verdict.sentence], verdict.evidence].concat().join("; "))
    }

    #[test]
    fn a_pass_needs_a_fault_that_works_and_a_write_from_then_on() {
        use Conclusion::{Right, Undecided};
        let loss = FaultKind::Loss { target: N1.into(), from: Vec::new(), direction: Direction::Both, permille: 1 };
        for (kind, links, write_ms, conclusion, end) in [
            (cut(N1.into(), &[]), PodLinks::All, 300, Right, "kept"),
            (cut(N1.into(), &[]), PodLinks::CutsOfNodes, 300, Right, "kept"),
            (cut(N1.into(), &[]), PodLinks::None, 300, Undecided, "no networks of their own; kept"),
            (loss, PodLinks::CutsOfNodes, 300, Undecided, "no networks of their own; kept"),
            (cut(N1.into(), &[ProcessName::Server(1)]), PodLinks::None, 300, Right, "leaves pods running"),
            (FaultKind::Kill { target: N1 }, PodLinks::All, 300, Right, "leaves pods running"),
            (FaultKind::PowerLoss { target: N1 }, PodLinks::None, 300, Right, "kept"),
            (cut(pod("tool"), &[]), PodLinks::All, 300, Right, "no fault touched a pod of the load, only tool"),
            (cut(pod("tool"), &[N1]), PodLinks::All, 300, Right, "kept"),
            (cut(pod("db-0"), &[]), PodLinks::All, 150, Right, "after the faults had ended"),
            (cut(pod("db-0"), &[]), PodLinks::All, 99, Undecided, "from the first fault on, at +0.1s; kept"),
        ] {
            let found = verdict(facts(kind.clone(), links, write_ms), &[]);
            assert!(found.0 == conclusion && found.1.ends_with(end), "{kind}: {found:?}");
        }
    }

    #[test]
    fn a_handful_of_operations_among_more_time_outs_is_no_pass() {
        use Conclusion::{Right, Undecided};
        let entries = |kind: &str, is_final: bool, count: usize| {
            let entry = serde_json::json!({"type": kind, "process": 0, "f": "read", "final": is_final});
            vec![serde_json::from_value::<consistency::Entry>(entry).unwrap(); count]
        };
        for (acknowledged, unknown, took_ms, expected) in [
            (8, 48, 2_000, Undecided),
            (8, 48, 100, Right),
            (19, 20, 2_000, Undecided),
            (20, 99, 2_000, Right),
            (8, 8, 2_000, Right),
        ] {
            let all = [entries("ok", false, acknowledged), entries("invoke", true, 1), entries("ok", false, 1)];
            let mut facts = facts(cut(N1.into(), &[]), PodLinks::All, 300);
            facts.changes.extend(vec![Change { took_ms, is_done: false, ..facts.changes[0].clone() }; unknown]);
            let (conclusion, text) = verdict(facts, &all.concat());
            assert_eq!(conclusion, expected, "{acknowledged} and {unknown}: {text}");
        }
    }

    #[test]
    fn a_fault_that_may_fail_and_has_failed_leaves_a_history_undecided() {
        let steps = vec![StepDone { error: Some("no running container".into()), ..StepDone::default() }];
        let (conclusion, text) = verdict(Facts { steps, ..Facts::default() }, &[]);
        assert!(conclusion == Conclusion::Undecided && text.contains("line 1 did not take effect"), "{text}");
    }
}
