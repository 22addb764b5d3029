//! Finds short cycles of dependencies.
//!
//! Each level forbids the cycles of one [`View`] of the graph. Strongly connected components tell whether it has any, and the first
//! breadth-first search in one always yields a cycle. Further searches only look for shorter cycles and other kinds, so their
//! budget never changes a conclusion.

use std::collections::VecDeque;
use std::collections::hash_map::Entry;

use foldhash::HashMap;
use petgraph::algo::kosaraju_scc;
use petgraph::graph::{DiGraph, EdgeReference, NodeIndex};
use petgraph::visit::EdgeRef as _;

use super::anomaly::{Anomaly, Findings};
use super::graph::{Dependency, Edge, Graph};
use crate::reading::History;

/// No further search begins in a view after so many visits of edges.
const VISITS_MAX: usize = 2_000_000;

/// A part of the graph.
#[derive(Clone, Copy)]
struct View {
    /// The view has this dependency and the lesser ones. Its searches begin with such an edge.
    widest: Dependency,
    /// Whether a path never has two read-write edges in a row. Each node then has a twin, at which those edges end, and which
    /// they cannot leave.
    has_twins: bool,
}

/// Each view has all cycles of the following ones.
const VIEWS: [View; 5] = [
    View { widest: Dependency::RealTime, has_twins: false },
    View { widest: Dependency::ReadWrite, has_twins: false },
    View { widest: Dependency::ReadWrite, has_twins: true },
    View { widest: Dependency::WriteRead, has_twins: false },
    View { widest: Dependency::WriteWrite, has_twins: false },
];

type Subgraph<'a> = DiGraph<(), &'a Edge>;

pub(super) fn search(history: &History, graph: &Graph, findings: &mut Findings) {
    for view in VIEWS {
        let subgraph = cyclic_part(&view.of(graph));
        if subgraph.edge_count() == 0 {
            return;
        }
        let mut visits = 0;
        for start in subgraph.edge_references() {
            if visits > VISITS_MAX {
                break;
            }
            if start.weight().dependency != view.widest || !graph.is_transaction(start.weight().from) {
                continue;
            }
            let walk = shortest_walk(&subgraph, start, &mut visits);
            let mut cycle = simple_cycle(without_junctions(graph, walk));
            shorten_in_real_time(history, &mut cycle);
            for edge in &mut cycle {
                *edge = gravest_parallel(&subgraph, *edge, &mut visits);
            }
            findings.add_cycle(Anomaly::of_cycle(&cycle), cycle);
        }
    }
}

impl View {
    fn of(self, graph: &Graph) -> Subgraph<'_> {
        let mut subgraph = Subgraph::new();
        let mut add = |from, to, edge| subgraph.extend_with_edges([(NodeIndex::new(from), NodeIndex::new(to), edge)]);
        let twin = |node| graph.node_count + node;
        for edge in graph.edges.iter().filter(|edge| edge.dependency <= self.widest) {
            if !self.has_twins || !graph.is_transaction(edge.to) {
                add(edge.from, edge.to, edge);
            } else if edge.dependency == Dependency::ReadWrite {
                add(edge.from, twin(edge.to), edge);
            } else {
                add(edge.from, edge.to, edge);
                add(twin(edge.from), edge.to, edge);
            }
        }
        subgraph
    }
}

/// The same nodes, with only the edges that lie on a cycle.
fn cyclic_part<'a>(subgraph: &Subgraph<'a>) -> Subgraph<'a> {
    let mut components = vec![0; subgraph.node_count()];
    // Unlike `tarjan_scc`, this does not recurse.
    for (component, nodes) in kosaraju_scc(subgraph).into_iter().enumerate() {
        for node in nodes {
            components[node.index()] = component;
        }
    }
    let keep = |index, edge: &&'a Edge| {
        let (from, to) = subgraph.edge_endpoints(index)?;
        (components[from.index()] == components[to.index()]).then_some(*edge)
    };
    subgraph.filter_map(|_, ()| Some(()), keep)
}

/// The shortest closed walk that begins with `start`.
fn shortest_walk<'a>(subgraph: &'a Subgraph<'a>, start: EdgeReference<'a, &'a Edge>, visits: &mut usize) -> Vec<Edge> {
    let mut reached_by = HashMap::from_iter([(start.target(), start)]);
    let mut queue = VecDeque::from([start.target()]);
    while !reached_by.contains_key(&start.source()) {
        let node = queue.pop_front().expect("invariant: each edge lies on a cycle");
        for edge in subgraph.edges(node) {
            *visits += 1;
            if let Entry::Vacant(entry) = reached_by.entry(edge.target()) {
                entry.insert(edge);
                queue.push_back(edge.target());
            }
        }
    }
    let last = reached_by[&start.source()];
    let backwards =
        std::iter::successors(Some(last), |edge| (edge.id() != start.id()).then(|| reached_by[&edge.source()]));
    let mut walk: Vec<Edge> = backwards.map(|edge| **edge.weight()).collect();
    walk.reverse();
    walk
}

/// Joins the edges through junctions. The walk begins at a transaction.
fn without_junctions(graph: &Graph, walk: Vec<Edge>) -> Vec<Edge> {
    let mut joined = Vec::<Edge>::new();
    for edge in walk {
        match joined.last_mut() {
            Some(last) if !graph.is_transaction(edge.from) => *last = Edge { from: last.from, ..edge },
            _ => joined.push(edge),
        }
    }
    joined
}

/// The first loop of a walk that passes both a transaction and its twin, or else the whole walk.
///
/// A shortest walk passes the twin first, since that has no edge which the transaction lacks. So the loop neither begins nor ends
/// with a read-write edge, and is a cycle of the same view.
fn simple_cycle(walk: Vec<Edge>) -> Vec<Edge> {
    let mut arrivals = HashMap::default();
    for (index, edge) in walk.iter().enumerate() {
        if let Some(earlier) = arrivals.insert(edge.to, index) {
            return walk[earlier + 1..=index].to_vec();
        }
    }
    walk
}

/// If a cycle begins with a real-time edge, leads that to the last transaction which began after its source had ended.
fn shorten_in_real_time(history: &History, cycle: &mut Vec<Edge>) {
    let first = cycle[0];
    let ended = history.operations[first.from].last();
    if first.dependency == Dependency::RealTime
        && let Some(last) = cycle.iter().rposition(|edge| history.operations[edge.to].began > ended)
    {
        cycle.drain(..last);
        cycle[0] = Edge { to: cycle[0].to, ..first };
    }
}

/// The edge between the same two transactions that proves the gravest anomaly.
fn gravest_parallel(subgraph: &Subgraph<'_>, mut edge: Edge, visits: &mut usize) -> Edge {
    for other in subgraph.edges(NodeIndex::new(edge.from)).map(|other| *other.weight()) {
        *visits += 1;
        if other.to == edge.to && other.dependency < edge.dependency {
            edge = *other;
        }
    }
    edge
}
