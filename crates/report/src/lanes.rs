//! The rows of the timeline chart: faults, leaders, nodes, pod processes, picked pods, Service endpoints, and operator activity.

use std::collections::BTreeMap;

use faults::{Endpoint, FaultKind};
use serde::Serialize;
use timeline::Timeline;
use timeline::facts::{Facts, Process, Role};
use timeline::log::{Narrative, REACHABLE};
use timeline::spans::{Span, is_of_user, short};

use super::title::ROLE_SEEN_WITHIN_MS;
use super::writes::{Activity, Verb};
use super::{failing, relative};

/// The groups that are about Holdfast itself.
pub(crate) const OWN_GROUPS: [&str; 2] = ["Servers", "Nodes"];

#[derive(Debug, Serialize)]
pub(crate) struct Lane {
    pub(crate) group: &'static str,
    pub(crate) name: String,
    pub(crate) bars: Vec<Bar>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Bar {
    pub(crate) kind: Kind,
    pub(crate) text: String,
    pub(crate) since_ms: i64,
    pub(crate) until_ms: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Kind {
    Fault,
    Leader,
    Reachable,
    Unreachable,
    Running,
    /// The process runs, but the operations of the clients in its pod fail.
    Failing,
    Paused,
    NotReady,
    Held,
    TwoAtOnce,
    /// The pod matches a pick.
    Picked,
    Holder,
    Status,
    // The remaining kinds are writes by a service account, which have no duration.
    Create,
    Change,
    Delete,
    ForceDelete,
}

/// Returns the lanes of a run. A bar that began before `first_ms` is cut off there.
pub(crate) fn collect(timeline: &Timeline, narrative: &Narrative, activity: &Activity, first_ms: i64) -> Vec<Lane> {
    let (facts, end_ms) = (&timeline.facts, timeline.facts.ended_ms);
    let bar = |kind, text: String, span: Span| Bar {
        kind,
        text,
        since_ms: relative(timeline, span.start).max(first_ms),
        until_ms: relative(timeline, span.end.min(end_ms)),
    };
    let mut lanes = Vec::<Lane>::new();
    let mut places = BTreeMap::new();
    let mut add = |group, name: String, bar: Bar| {
        let index = *places.entry((group, name.clone())).or_insert(lanes.len());
        lanes.extend((index == lanes.len()).then(|| Lane { group, name, bars: Vec::new() }));
        lanes[index].bars.push(bar);
    };
    for fault in &facts.faults {
        add(
            "Faults",
            fault.kind.to_string(),
            bar(Kind::Fault, String::new(), fault.since_ms..fault.until_ms.unwrap_or(end_ms)),
        );
    }
    for (index, lead) in facts.leads.iter().enumerate() {
        let name = faults::ProcessName::Server(lead.server);
        let stops =
            facts.faults.iter().filter(|fault| fault.kind.needs_restart() && fault.kind.stopped() == Some(name));
        let ends = stops.map(|fault| fault.since_ms).filter(|at_ms| lead.at_ms <= *at_ms);
        let until_ms = ends.chain(facts.leads.get(index + 1).map(|next| next.at_ms)).fold(end_ms, u64::min);
        add(
            "Servers",
            "leader".to_owned(),
            bar(Kind::Leader, format!("{name}, term {}", lead.term), lead.at_ms..until_ms),
        );
    }
    for (node, phases) in &narrative.nodes {
        for (index, (since_ms, text)) in phases.iter().enumerate() {
            let kind = if *text == REACHABLE { Kind::Reachable } else { Kind::Unreachable };
            add(
                "Nodes",
                node.clone(),
                bar(kind, (*text).to_owned(), *since_ms..phases.get(index + 1).map_or(end_ms, |next| next.0)),
            );
        }
    }
    bars_of_pods(timeline, narrative, first_ms, bar).into_iter().for_each(|(_, name, bar)| add("Pods", name, bar));
    let mut roles: Vec<_> = facts.roles.iter().collect();
    roles.sort_by_key(|role| (&role.pick, role.pod.len(), &role.pod));
    for role in roles {
        let name = format!("{}: {}", role.pick, short(&role.pod));
        add("Picked pods", name, bar(Kind::Picked, role.pick.clone(), role.since_ms..end_of_role(role, facts)));
    }
    for (service, phases) in &narrative.services {
        for (index, (since_ms, pods)) in phases.iter().enumerate() {
            let (kind, text) =
                if pods.is_empty() { (Kind::NotReady, "no pod".to_owned()) } else { (Kind::Status, pods.join(", ")) };
            let phase = bar(kind, text, *since_ms..phases.get(index + 1).map_or(end_ms, |next| next.0));
            if phase.until_ms >= first_ms {
                add("Endpoints of Services", service.clone(), phase);
            }
        }
    }
    bars_of_operators(activity, first_ms, bar).into_iter().for_each(|(group, name, bar)| add(group, name, bar));
    lanes
}

/// Returns when a pod lost its role. Pods are polled only every few seconds, so the role is extended from the pod's last
/// response to the next event: a pause, an exit, or the end of polling.
fn end_of_role(role: &Role, facts: &Facts) -> u64 {
    let soon = role.until_ms..role.until_ms + ROLE_SEEN_WITHIN_MS;
    let is_of_pod = |process: &&Process| short(&process.pod) == role.short_pod() && process.since_ms <= role.until_ms;
    let phases = facts.processes.iter().filter(is_of_pod).flat_map(|process| process_phases(process, facts));
    let stops = phases.filter(|(kind, _, span)| *kind == Kind::Running && span.contains(&role.until_ms));
    let stop_ms = stops.map(|(.., span)| span.end).min().unwrap_or(role.until_ms);
    let has_successor = || facts.roles.iter().any(|other| other.pick == role.pick && other.since_ms > role.until_ms);
    let was_last_asked = facts.loads_ended_ms.is_some_and(|at_ms| at_ms < soon.end) && !has_successor();
    if was_last_asked || soon.contains(&stop_ms) { stop_ms } else { role.until_ms }
}

/// Returns the bars for operator activity, each as (group, lane name, bar).
fn bars_of_operators(
    activity: &Activity,
    first_ms: i64,
    bar: impl Fn(Kind, String, Span) -> Bar,
) -> Vec<(&'static str, String, Bar)> {
    let mut bars = Vec::new();
    for write in activity.writes.iter().filter(|write| write.at_ms >= first_ms) {
        let kind = match write.verb {
            Verb::Create => Kind::Create,
            Verb::Change => Kind::Change,
            Verb::Delete => Kind::Delete,
            Verb::ForceDelete => Kind::ForceDelete,
        };
        let mark = Bar { kind, text: write.sentence(), since_ms: write.at_ms, until_ms: write.at_ms };
        bars.extend(write.account().map(|account| ("Writes of accounts", account.to_owned(), mark)));
    }
    for (group, kind, lanes) in
        [("Leases", Kind::Holder, &activity.holders), ("Custom objects", Kind::Status, &activity.statuses)]
    {
        for (object, phases) in lanes {
            for (index, (since_ms, text)) in phases.iter().enumerate().filter(|(_, (_, text))| !text.is_empty()) {
                let until_ms = phases.get(index + 1).map_or(u64::MAX, |next| next.0);
                let phase = bar(kind, text.clone(), *since_ms..until_ms);
                bars.extend((phase.until_ms >= first_ms).then(|| (group, object.clone(), phase)));
            }
        }
    }
    bars
}

/// Returns the bars for pods, each as (pod, lane name, bar). The lanes of one pod are adjacent.
fn bars_of_pods(
    timeline: &Timeline,
    narrative: &Narrative,
    first_ms: i64,
    bar: impl Fn(Kind, String, Span) -> Bar,
) -> Vec<(String, String, Bar)> {
    let facts = &timeline.facts;
    let failing = failing::periods(facts);
    let mut pods = Vec::new();
    for process in facts.processes.iter().filter(|process| is_of_user(&process.container)) {
        let pod = short(&process.pod);
        let lane = format!("{pod} on {}: {}", process.node, process.container);
        for (kind, text, span) in process_phases(process, facts) {
            pods.push((pod.to_owned(), lane.clone(), bar(kind, text.to_owned(), span.clone())));
            // The periods of failing operations are drawn over the bar of the running process.
            let own = failing.iter().filter(|(failing_pod, _)| kind == Kind::Running && *failing_pod == process.pod);
            let covered = own.map(|(_, period)| period.start.max(span.start)..period.end.min(span.end));
            for period in covered.filter(|period| failing::is_long(period) && relative(timeline, period.end) > first_ms)
            {
                pods.push((pod.to_owned(), lane.clone(), bar(Kind::Failing, "operations fail".to_owned(), period)));
            }
        }
    }
    for copy in narrative.not_ready.iter().filter(|copy| first_ms < relative(timeline, copy.span.end)).cloned() {
        let text = format!("not ready on {}", copy.node);
        pods.push((copy.pod.clone(), format!("{} is not ready", copy.pod), bar(Kind::NotReady, text, copy.span)));
    }
    for hold in timeline.log().scheduler_facts().holds.iter().cloned() {
        let text = hold.exit.map_or_else(|| "held".to_owned(), |exit| format!("held until {exit}"));
        pods.push((hold.pod.clone(), format!("{} is held", hold.pod), bar(Kind::Held, text, hold.span)));
    }
    for overlap in timeline.overlaps() {
        let text = format!("on {}", overlap.nodes.join(" and "));
        let lane = match &overlap.rival {
            Some(rival) => format!("{} runs beside {}", overlap.pod, rival.pod),
            None => format!("{} runs twice", overlap.pod),
        };
        pods.push((overlap.pod, lane, bar(Kind::TwoAtOnce, text, overlap.span)));
    }
    pods.sort_by(|(one, ..), (other, ..)| (one.len(), one).cmp(&(other.len(), other)));
    pods
}

/// Splits the lifetime of a process into phases at the pauses of its pod.
fn process_phases(process: &Process, facts: &Facts) -> Vec<(Kind, &'static str, Span)> {
    let mut rest = process.since_ms..process.until_ms.unwrap_or(facts.ended_ms);
    let mut phases = Vec::new();
    for fault in &facts.faults {
        let FaultKind::PodPause { target: Endpoint::Pod { namespace, name } } = &fault.kind else { continue };
        let pause = fault.since_ms.max(rest.start)..fault.until_ms.unwrap_or(u64::MAX).min(rest.end);
        if pause.is_empty() || process.pod != format!("{namespace}/{name}") {
            continue;
        }
        if rest.start < pause.start {
            phases.push((Kind::Running, "runs", rest.start..pause.start));
        }
        rest.start = pause.end;
        phases.push((Kind::Paused, "paused", pause));
    }
    if phases.is_empty() || !rest.is_empty() {
        phases.push((Kind::Running, "runs", rest));
    }
    phases
}

#[cfg(test)]
mod tests {
    use faults::Fault;

    use super::*;

    #[test]
    fn role_ends_at_first_event_after_last_response() {
        for (answered_ms, process_end_ms, expected_ms) in
            [(19_000, None, 50_000), (9_000, Some(10_000), 10_000), (9_000, None, 9_000), (9_000, Some(15_000), 9_000)]
        {
            let process = Process {
                pod: "default/db-0".into(),
                uid: 1,
                node: "n1".into(),
                container: "main".into(),
                attempt: None,
                since_ms: 0,
                until_ms: process_end_ms,
            };
            let facts =
                Facts { ended_ms: 50_000, loads_ended_ms: Some(20_000), processes: vec![process], ..Facts::default() };
            let role = Role { pick: "primary".into(), pod: "db-0".into(), since_ms: 0, until_ms: answered_ms };
            assert_eq!(end_of_role(&role, &facts), expected_ms);
        }
    }

    #[test]
    fn a_process_does_not_run_while_its_pod_is_paused() {
        let pause = |(name, since_ms, until_ms): (&str, u64, Option<u64>)| {
            let target = Endpoint::Pod { namespace: "default".into(), name: name.into() };
            Fault { id: 1, kind: FaultKind::PodPause { target }, since_ms, until_ms, by: String::new() }
        };
        let faults = [("web-0", 0, Some(5)), ("web-1", 15, None), ("web-0", 20, Some(30)), ("web-0", 80, None)];
        let facts = Facts { ended_ms: 100, faults: faults.map(pause).into(), ..Facts::default() };
        let process = Process {
            pod: "default/web-0".into(),
            uid: 1,
            node: "n1".into(),
            container: "main".into(),
            attempt: None,
            since_ms: 10,
            until_ms: None,
        };
        let phases: Vec<_> = process_phases(&process, &facts).into_iter().map(|(_, text, span)| (text, span)).collect();
        assert_eq!(phases, [("runs", 10..20), ("paused", 20..30), ("runs", 30..80), ("paused", 80..100)]);
    }
}
