//! One moment of a cluster, as the page shows it.

use std::collections::VecDeque;

use api::convert::{events_to_wire, node_to_wire, pod_to_wire, why_to_wire};
use api::{status_column, v1};
use cli::commands::why::exit_line;
use domain::{ObjectKind, State};
use faults::{Fault, FaultKind, ProcessName};
use pod_network::faults::Harm;
use serde::Serialize;
use timeline::spans::{Overlap, short};
use trace::{Trace, is_of_config};

use super::former::{self, FormerCopy, short_name};

/// A frame has at most so many pods, first those that are held or may run twice. It has as many former copies at most.
pub(super) const PODS_MAX: usize = 500;
/// At most this many pods get an explanation, besides the held ones.
const EXPLAINED_MAX: usize = 20;
pub(super) const EVENTS_MAX: usize = 30;
/// So many of the last moments of the past get a frame.
const PAST_FRAMES_MAX: usize = super::film::FRAMES_MAX / 4;

#[derive(Clone, Debug, Serialize)]
pub(super) struct Frame {
    /// For people.
    pub(super) time: String,
    #[serde(flatten)]
    pub(super) shown: Shown,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Shown {
    pub(super) servers: Vec<String>,
    /// Its name and its term.
    pub(super) leader: Option<(String, u64)>,
    /// Each with its status.
    pub(super) nodes: Vec<(String, String)>,
    pub(super) pods: Vec<Pod>,
    pub(super) pod_count: usize,
    pub(super) former_copies: Vec<FormerCopy>,
    pub(super) faults: Vec<ShownFault>,
    /// Whether pods can be partitioned.
    pub(super) has_pod_networks: bool,
    /// The nodes whose volumes allow a power loss.
    pub(super) can_lose_power: Vec<String>,
    /// The newest last.
    pub(super) events: VecDeque<Event>,
    /// Why the objects may be outdated.
    pub(super) problem: Option<String>,
    /// Why the cluster does not run. The other fields are empty then.
    pub(super) absence: Option<&'static str>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Pod {
    pub(super) namespace: String,
    pub(super) name: String,
    uid: String,
    node: String,
    status: String,
    state: PodState,
    is_ready: bool,
    is_held: bool,
    /// Whether any of its containers runs.
    is_running: bool,
    reason: String,
    exits: Vec<String>,
}

/// The most urgent state comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
enum PodState {
    Held,
    /// It runs, and is not ready.
    Unready,
    /// It has not started yet, or has ended.
    Idle,
    Ready,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ShownFault {
    id: u64,
    text: String,
    by: String,
    targets: Vec<String>,
    is_cut: bool,
    /// The other ends of the links of the targets; empty means all.
    others: Vec<String>,
    /// Whether it applies to traffic that the targets receive.
    is_in: bool,
    /// Whether it applies to traffic that the targets send.
    is_out: bool,
    /// `pause`, `kill` and so on.
    kind: serde_json::Value,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Event {
    revision: u64,
    time: String,
    #[serde(rename = "type")]
    type_name: String,
    object: String,
    message: String,
}

impl Pod {
    fn of(pod: v1::Pod) -> Self {
        let is_ready = pod.status.as_ref().is_some_and(|status| status_column::is_true(&status.conditions, "Ready"));
        let is_held = status_column::is_held(&pod);
        let state = if is_held {
            PodState::Held
        } else if is_ready {
            PodState::Ready
        } else if pod.status.as_ref().is_some_and(|status| status.phase == "Running") {
            PodState::Unready
        } else {
            PodState::Idle
        };
        let is_running = pod
            .status
            .iter()
            .flat_map(|status| status.init_container_statuses.iter().chain(&status.container_statuses))
            .any(|container| container.state.as_ref().is_some_and(|state| state.running.is_some()));
        let status = status_column::pod_status(&pod);
        let v1::ObjectMeta { namespace, name, uid, .. } = pod.metadata.unwrap_or_default();
        let node = pod.spec.unwrap_or_default().node_name;
        Self {
            namespace,
            name,
            uid,
            node,
            status,
            state,
            is_ready,
            is_held,
            is_running,
            reason: String::new(),
            exits: Vec::new(),
        }
    }

    pub(super) fn explain(&mut self, why: &v1::WhyReply) {
        self.reason.clone_from(&why.sentence);
        self.exits = why.exits.iter().filter(|_| self.is_held).map(exit_line).collect();
    }
}

impl Shown {
    pub(super) fn set_objects(&mut self, nodes: &[v1::Node], pods: impl Iterator<Item = v1::Pod>) {
        let name = |metadata: &Option<v1::ObjectMeta>| {
            metadata.as_ref().map(|metadata| metadata.name.clone()).unwrap_or_default()
        };
        self.nodes = nodes.iter().map(|node| (name(&node.metadata), status_column::node_status(node))).collect();
        self.former_copies = former::force_deleted(nodes).take(PODS_MAX).collect();
        self.pods.clear();
        for pod in pods {
            let (namespace, name) = pod.metadata.as_ref().map_or(("", ""), |meta| (&meta.namespace, &meta.name));
            for former in pod.status.iter().flat_map(|status| &status.former_pods) {
                let former_name = short_name(&former.namespace, &former.name);
                self.add_successor(&former_name, &former.node, short_name(namespace, name));
            }
            self.pods.push(Pod::of(pod));
        }
        let copies = &self.former_copies;
        let runs_twice = |pod: &Pod| copies.iter().any(|copy| copy.has_successor(&pod.namespace, &pod.name));
        self.pods.sort_by_cached_key(|pod| (!pod.is_held, !runs_twice(pod), pod.state));
        self.pod_count = self.pods.len();
        self.pods.truncate(PODS_MAX);
    }

    fn add_successor(&mut self, former: &str, node: &str, successor: String) {
        if let Some(copy) = self.former_copies.iter_mut().find(|copy| copy.is(former, node) && successor != former) {
            copy.successors.insert(successor);
        }
    }

    /// Adds the successors of other names that run beside the former copies. The servers know none of a removed node.
    pub(super) fn add_successors<'a>(&mut self, overlaps: impl Iterator<Item = &'a Overlap>) {
        for overlap in overlaps {
            if let Some(rival) = &overlap.rival {
                self.add_successor(&rival.pod, &overlap.nodes[0], overlap.pod.clone());
            }
        }
    }

    /// The pods that get an explanation.
    pub(super) fn pods_to_explain(&mut self) -> impl Iterator<Item = &mut Pod> {
        let held_count = self.pods.iter().filter(|pod| pod.is_held).count();
        self.pods.iter_mut().filter(|pod| !pod.is_ready).take(held_count + EXPLAINED_MAX)
    }

    /// The active faults by their ids, and the number of held pods. The slider has a mark wherever these change.
    pub(super) fn trouble(&self) -> (Vec<u64>, usize) {
        (self.faults.iter().map(|fault| fault.id).collect(), self.pods.iter().filter(|pod| pod.is_held).count())
    }

    pub(super) fn has_node(&self, name: &str) -> bool {
        self.nodes.iter().any(|(node, _)| node == name)
    }

    /// Adds the pods that still run on removed nodes. `running` has the pod and the node of each container.
    pub(super) fn add_copies_on_removed_nodes<'a>(&mut self, running: impl Iterator<Item = (&'a String, &'a String)>) {
        let copies = former::on_removed_nodes(running, |node| !self.has_node(node));
        self.former_copies.extend(copies);
        self.former_copies.truncate(PODS_MAX);
    }

    pub(super) fn set_faults<'a>(&mut self, faults: impl Iterator<Item = &'a Fault>) {
        let shown = |fault: &Fault| {
            // The page draws only cuts with two sides, and shows other faults as text.
            let has_two_sides = !matches!(fault.kind, FaultKind::Bridge { .. } | FaultKind::Ring { .. });
            let links = fault.kind.on_links().into_iter().next().filter(|_| has_two_sides);
            ShownFault {
                id: fault.id,
                text: fault.kind.to_string(),
                by: fault.by.clone(),
                targets: fault.kind.targets().iter().map(ToString::to_string).collect(),
                is_cut: links.as_ref().is_some_and(|links| links.harm == Harm::Cut && links.port.is_none()),
                others: links.iter().flat_map(|links| &links.others).map(ToString::to_string).collect(),
                is_in: links.as_ref().is_some_and(|links| links.is_in),
                is_out: links.as_ref().is_some_and(|links| links.is_out),
                kind: serde_json::to_value(&fault.kind).map(|mut value| value["kind"].take()).unwrap_or_default(),
            }
        };
        self.faults = faults.map(shown).collect();
    }

    pub(super) fn add_events(&mut self, events: Vec<v1::Event>) {
        for event in events {
            let object = if event.namespace.is_empty() {
                event.name
            } else {
                short(&format!("{}/{}", event.namespace, event.name)).to_owned()
            };
            self.events.push_back(Event {
                revision: event.revision,
                time: api::time::format_ms(event.at_ms),
                type_name: event.r#type,
                object,
                message: event.message,
            });
        }
        self.events.drain(..self.events.len().saturating_sub(EVENTS_MAX));
    }
}

/// A frame for each of the last moments at which something has happened.
pub(super) fn of_past(trace: &Trace) -> Vec<Frame> {
    let facts = &trace.facts;
    let changes = trace.events().filter(|(_, event)| !is_of_config(event)).map(|(at_ms, _)| at_ms);
    let faults = facts.faults.iter().flat_map(|fault| [Some(fault.since_ms), fault.until_ms]).flatten();
    let overlaps = trace.overlaps();
    let mut times: Vec<u64> = changes
        .chain(faults)
        .chain(overlaps.iter().map(|overlap| overlap.span.end))
        .chain(facts.leads.iter().map(|lead| lead.at_ms))
        .chain([facts.began_ms.saturating_sub(1)])
        .collect();
    times.sort_unstable();
    times.dedup();
    let (mut state, mut batches, mut shown) =
        (State::clone(&trace.log.start), trace.batches().peekable(), Shown::default());
    let frame = |&at_ms: &u64| {
        while let Some((_, batch)) = batches.next_if(|(commit_ms, _)| *commit_ms <= at_ms) {
            state.apply_batch(batch);
            shown.add_events(events_to_wire(&state.cluster, batch, &[], |_, event, _| {
                !is_of_config(event) && !event.is_routine()
            }));
        }
        let nodes: Vec<_> = state.nodes.iter().map(|(name, node)| node_to_wire(&state, name, node)).collect();
        shown.set_objects(&nodes, state.pods.iter().map(|(key, pod)| pod_to_wire(&state, key, pod)));
        for pod in shown.pods_to_explain() {
            let explanation =
                domain::explain(&state, ObjectKind::Pod, &domain::id::Key::new(&pod.namespace, &pod.name));
            explanation.iter().for_each(|explanation| pod.explain(&why_to_wire(explanation, state.revision)));
        }
        let running = facts
            .processes
            .iter()
            .filter(|process| process.since_ms <= at_ms && process.until_ms.is_none_or(|until_ms| at_ms < until_ms));
        shown.add_copies_on_removed_nodes(running.map(|process| (&process.pod, &process.node)));
        let lasts = |overlap: &&Overlap| at_ms < overlap.span.end || overlap.span.end == facts.ended_ms;
        shown.add_successors(overlaps.iter().filter(|overlap| overlap.span.start <= at_ms).filter(lasts));
        let active = || {
            facts
                .faults
                .iter()
                .filter(|fault| fault.since_ms <= at_ms && fault.until_ms.is_none_or(|until_ms| at_ms < until_ms))
        };
        shown.set_faults(active());
        shown.servers = state.servers.keys().map(|server| server.name()).collect();
        let lead = facts
            .leads
            .iter()
            .rfind(|lead| lead.at_ms <= at_ms)
            .map(|lead| (ProcessName::Server(lead.server), lead.term));
        let lead = lead.filter(|(name, _)| active().all(|fault| fault.kind.stopped() != Some(*name)));
        shown.leader = lead.map(|(name, term)| (name.to_string(), term));
        // Only a run has steps, and only its times are relative.
        Frame {
            time: if facts.steps.is_empty() { api::time::format_ms(at_ms) } else { facts.offset(at_ms) },
            shown: shown.clone(),
        }
    };
    times[times.len().saturating_sub(PAST_FRAMES_MAX)..].iter().map(frame).collect()
}
