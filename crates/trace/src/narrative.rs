//! Describes for a report what the scheduler did.

use std::collections::{BTreeMap, BTreeSet};

use console::print::capitalised;
use domain::event::RemovalCause;
use domain::id::{Key, Name};
use domain::images::PULL_ADVICE;
use domain::object::Pod;
use domain::{Event, Names, State};
use timeline::facts::Role;
use timeline::log::{Narrative, REACHABLE};
use timeline::spans::{caller_in_words, short};

use crate::Trace;
use crate::summary::compare;

pub(crate) fn narrative(trace: &Trace) -> Narrative {
    let mut stand_ins = BTreeSet::new();
    let mut names = BTreeSet::new();
    for (_, state) in trace.states() {
        let started = state.pods.values().flat_map(|pod| pod.started_containers());
        for (container, status) in started.filter(|(_, status)| status.runs_on_machine()) {
            stand_ins.insert(status.runs.to_string());
            names.insert(container.image.to_string());
        }
    }
    let names = Vec::from_iter(names).join(", ");
    let [first, last] =
        [trace.facts.began_ms.saturating_sub(1), trace.facts.ended_ms].map(|at_ms| trace.state_at(at_ms));
    Narrative {
        sentences: sentences(trace),
        not_ready: trace.not_ready(),
        nodes: node_phases(trace),
        services: service_phases(trace),
        objects: compare(&first, &last),
        stand_ins,
        image_note: (!names.is_empty())
            .then(|| format!("programs of this machine ran in place of {names}; {PULL_ADVICE}")),
    }
}

fn sentences(trace: &Trace) -> Vec<(u64, String)> {
    let mut all = Vec::new();
    let callers = trace.forcing_callers();
    let mut state = State::clone(&trace.log.start);
    for (at_ms, batch) in trace.batches() {
        for event in &batch.events {
            let caller = match event {
                Event::PodRemoved { uid, .. } | Event::PodEnded { uid, .. } => callers.get(uid).copied(),
                _ => None,
            };
            if let Some(text) = sentence(event, &state, caller.unwrap_or(batch.caller.as_str())) {
                all.push((at_ms, text));
            }
        }
        state.apply_batch(batch);
    }
    all
}

/// What becomes of the place of a pod that is gone.
fn succession(pod: Option<&Pod>) -> &'static str {
    match pod {
        Some(pod) if pod.hold.as_ref().is_some_and(|hold| hold.is_discounted) => "Another pod has already replaced it",
        Some(pod) if pod.owner.is_some() || pod.meta.controller().is_some() => "Its owner may replace it",
        _ => "It has no owner that replaces it",
    }
}

/// `state` is the one before the batch of the event.
fn sentence(event: &Event, state: &State, caller: &str) -> Option<String> {
    let name = |key: &Key| short(&key.to_string()).to_owned();
    let pod_of = |key: &Key| state.pods.get(key).map(|pod| &**pod);
    let is_held = |key: &Key| pod_of(key).is_some_and(|pod| pod.hold.is_some());
    let caller = || capitalised(&caller_in_words(caller));
    Some(match event {
        Event::NodeUnreachable { node, .. } => format!(
            "The servers have not heard from {node} for too long. They cannot tell whether it is dead or cut off."
        ),
        Event::NodeSilent { node } => {
            format!("The lease of {node} is over. As in Kubernetes, it stays Ready for a while.")
        }
        Event::NodeReturned { node, .. } | Event::NodeSilenceEnded { node } => {
            format!("The servers hear from {node} again.")
        }
        Event::NodeRegistered { node, .. } if state.nodes.contains_key(node) => {
            format!("{node} is back, after a restart.")
        }
        Event::NodeRegistered { node, .. } => format!("{node} joins the cluster."),
        Event::NodeRemoved { node } => format!("{} removes {node}, and so declares that nothing runs there.", caller()),
        Event::PodHeld { pod, node, .. } => {
            let volume =
                if pod_of(pod).is_some_and(|pod| !pod.claims.is_empty()) { " and write to its volume" } else { "" };
            format!("Holdfast holds {}: it may still run on {node}{volume}, so it is not assumed dead.", name(pod))
        }
        Event::PodDiscounted { pod, .. } => {
            format!("{} stays held, but its replica set no longer counts it, and may start another pod.", name(pod))
        }
        Event::PodResumed { pod, .. } => format!("{} is no longer held, because its node is back.", name(pod)),
        Event::PodRemoved { pod, cause, .. } | Event::PodEnded { pod, cause, .. }
            if is_held(pod) || cause.is_assertion() =>
        {
            let (name, then) = (name(pod), succession(pod_of(pod)));
            match cause {
                RemovalCause::ForceDeleted => {
                    format!(
                        "{} force-deletes {name}, and so declares it dead. Holdfast cannot verify that. {then}.",
                        caller()
                    )
                }
                RemovalCause::NodeRemoved => format!("{name} counts as dead with its node. {then}."),
                RemovalCause::NodeRestarted { .. } if cause.is_assertion() => {
                    format!(
                        "{} says that the node of {name} has restarted. Holdfast cannot verify that. {then}.",
                        caller()
                    )
                }
                RemovalCause::NodeRestarted { .. } => {
                    format!("The node of {name} has restarted, so its processes are certainly dead. {then}.")
                }
                RemovalCause::Stopped | RemovalCause::NeverPlaced => return None,
            }
        }
        Event::SetScaled { set, replicas: 1 } => format!("The StatefulSet {} is scaled to 1 pod.", name(set)),
        Event::SetScaled { set, replicas } => format!("The StatefulSet {} is scaled to {replicas} pods.", name(set)),
        Event::RolloutCompleted { set, .. } => {
            format!("All pods of the StatefulSet {} have its new template.", name(set))
        }
        _ => return None,
    })
}

/// For each Service with an address that has led to a pod with a role, the pods that got its new connections from each time on.
fn service_phases(trace: &Trace) -> BTreeMap<String, Vec<(u64, Vec<String>)>> {
    let with_roles: BTreeSet<&str> = trace.facts.roles.iter().map(Role::short_pod).collect();
    let mut services = BTreeMap::<String, Vec<(u64, Vec<String>)>>::new();
    let (mut names, mut before) = (Names::default(), State::default());
    for (at_ms, state) in if with_roles.is_empty() { Vec::new() } else { trace.states() } {
        names.follow(&before, &state);
        for (key, _) in names.services().filter(|(_, service)| service.address != 0) {
            let pod = |(name, _): (&Name, _)| short(&format!("{}/{name}", key.namespace)).to_owned();
            let pods: Vec<String> = names.named(key).map(pod).collect();
            let phases = services.entry(short(&key.to_string()).to_owned()).or_default();
            if phases.last().is_none_or(|(_, last)| *last != pods) {
                phases.push((at_ms, pods));
            }
        }
        before = state;
    }
    services.retain(|_, phases| phases.iter().flat_map(|(_, pods)| pods).any(|pod| with_roles.contains(pod.as_str())));
    services
}

/// For each node, how the servers saw it from which time on.
fn node_phases(trace: &Trace) -> BTreeMap<String, Vec<(u64, &'static str)>> {
    let first = trace
        .log
        .start
        .nodes
        .iter()
        .map(|(name, node)| (0, name, if node.unreachable.is_some() { "unreachable" } else { REACHABLE }));
    let later = trace.events().filter_map(|(at_ms, event)| match event {
        Event::NodeRegistered { node, .. } | Event::NodeReturned { node, .. } => Some((at_ms, node, REACHABLE)),
        Event::NodeUnreachable { node, .. } => Some((at_ms, node, "unreachable")),
        Event::NodeRemoved { node } => Some((at_ms, node, "removed")),
        _ => None,
    });
    let mut nodes = BTreeMap::<String, Vec<_>>::new();
    for (at_ms, node, text) in first.chain(later) {
        nodes.entry(node.to_string()).or_default().push((at_ms, text));
    }
    nodes.values_mut().for_each(|phases| phases.dedup_by_key(|(_, text)| *text));
    nodes
}
