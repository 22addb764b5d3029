//! The dependencies between transactions: an edge says that one must precede another.
//!
//! The first nodes are the transactions. The others are *junctions*: where many transactions precede many others, the edges lead
//! through one, so that their number stays linear.

use foldhash::HashSet;

use super::keys::{Append, Key};
use crate::entry::Kind;
use crate::reading::{History, NULL, Symbol};

/// The reason for an edge. Of two edges between the same transactions, the lesser one proves the graver anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Dependency {
    /// The second appended after the first.
    WriteWrite,
    /// The second saw an append of the first.
    WriteRead,
    /// The first did not see an append of the second.
    ReadWrite,
    /// The first ended before the second began.
    RealTime,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Edge {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) dependency: Dependency,
    pub(super) key: Symbol,
    /// The value that `from` has appended, if the dependency begins with a write.
    pub(super) from_value: Symbol,
    /// The value that `to` has appended, if the dependency ends with a write.
    pub(super) to_value: Symbol,
}

impl Edge {
    pub(super) const fn new(from: usize, to: usize, dependency: Dependency) -> Self {
        Self { from, to, dependency, key: NULL, from_value: NULL, to_value: NULL }
    }

    pub(super) const fn write_write(first: &Append<'_>, second: &Append<'_>) -> Self {
        let edge = Self::new(first.transaction, second.transaction, Dependency::WriteWrite);
        Self { key: first.key, from_value: first.value, to_value: second.value, ..edge }
    }

    const fn write_read(seen: &Append<'_>, reader: usize) -> Self {
        Self { key: seen.key, from_value: seen.value, ..Self::new(seen.transaction, reader, Dependency::WriteRead) }
    }

    pub(super) const fn read_write(reader: usize, missed: &Append<'_>) -> Self {
        Self { key: missed.key, to_value: missed.value, ..Self::new(reader, missed.transaction, Dependency::ReadWrite) }
    }
}

pub(super) struct Graph {
    pub(super) edges: Vec<Edge>,
    pub(super) node_count: usize,
    /// For each transaction: whether it was acknowledged, or has an unknown outcome and an append that was seen.
    is_committed: Vec<bool>,
}

impl Graph {
    /// The `lost` appends, each a key and a value, have no place in the order of their key.
    pub(super) fn of(history: &History, keys: &[Key<'_>], lost: &HashSet<(Symbol, Symbol)>) -> Self {
        let mut is_committed: Vec<_> = history.operations.iter().map(|one| one.outcome == Kind::Ok).collect();
        for append in keys.iter().flat_map(|key| &key.appends) {
            is_committed[append.transaction] |= append.is_seen && append.operation.outcome == Kind::Info;
        }
        let mut graph = Self { edges: Vec::new(), node_count: is_committed.len(), is_committed };
        for key in keys {
            graph.add_write_reads(key);
            if let Some(order) = key.order {
                let seen: Vec<_> = order.iter().filter_map(|value| key.append_of(*value)).collect();
                let is_unseen = |append: &&Append<'_>| {
                    !append.is_seen
                        && graph.is_committed[append.transaction]
                        && !lost.contains(&(key.name, append.value))
                };
                let unseen: Vec<_> = key.appends.iter().filter(is_unseen).collect();
                graph.add_seen(key, &seen);
                graph.add_unseen(key, &seen, &unseen);
            }
        }
        if history.has_invocations {
            graph.add_real_time(history);
        }
        graph
    }

    pub(super) const fn is_transaction(&self, node: usize) -> bool {
        node < self.is_committed.len()
    }

    /// The transactions that have seen or missed an append of another one, with repetitions.
    pub(super) fn readers(&self) -> impl Iterator<Item = usize> {
        self.edges.iter().filter_map(|edge| match edge.dependency {
            Dependency::WriteRead => Some(edge.to),
            Dependency::ReadWrite if self.is_transaction(edge.from) => Some(edge.from),
            _ => None,
        })
    }

    fn add(&mut self, edge: Edge) {
        if edge.from != edge.to {
            self.edges.push(edge);
        }
    }

    /// Returns the first of the new junctions.
    const fn add_junctions(&mut self, count: usize) -> usize {
        self.node_count += count;
        self.node_count - count
    }

    /// A read follows the last append that it has of another transaction.
    fn add_write_reads(&mut self, key: &Key<'_>) {
        for read in &key.reads {
            let mut appends = read.list.iter().rev().filter_map(|value| key.append_of(*value));
            if let Some(last) = appends.find(|append| append.transaction != read.transaction)
                && self.is_committed[last.transaction]
            {
                self.add(Edge::write_read(last, read.transaction));
            }
        }
    }

    /// An append follows the previous one in the list, and the reads that ended there.
    fn add_seen(&mut self, key: &Key<'_>, seen: &[&Append<'_>]) {
        for pair in seen.windows(2) {
            self.add(Edge::write_write(pair[0], pair[1]));
        }
        for read in key.reads.iter().filter(|read| read.own_appends == 0) {
            if let Some(next) = seen.get(read.list.len()) {
                self.add(Edge::read_write(read.transaction, next));
            }
        }
    }

    /// The appends that no read has follow the longest list and its readers, in an unknown order.
    fn add_unseen(&mut self, key: &Key<'_>, seen: &[&Append<'_>], unseen: &[&Append<'_>]) {
        if unseen.is_empty() {
            return;
        }
        let readers = key.reads.iter().filter(|read| read.own_appends == 0 && read.list.len() == seen.len());
        let (updaters, readers): (Vec<_>, Vec<_>) =
            readers.map(|read| read.transaction).partition(|reader| !key.appends_by(*reader).is_empty());
        let junction = self.add_junctions(1);
        for reader in readers {
            self.add(Edge::new(reader, junction, Dependency::ReadWrite));
        }
        for append in unseen {
            self.add(Edge::read_write(junction, append));
            if let Some(last) = seen.last() {
                self.add(Edge::write_write(last, append));
            }
            // Through the junction, a reader that also appends would precede itself. A second such reader needs no edges,
            // because the two are a lost update.
            if let Some(updater) = updaters.first() {
                self.add(Edge::read_write(*updater, append));
            }
        }
    }

    /// Chains a junction for each acknowledgement. A transaction follows the last one before its beginning.
    fn add_real_time(&mut self, history: &History) {
        let transactions = history.operations.iter().enumerate();
        let acknowledged = transactions.clone().filter(|(_, one)| one.outcome == Kind::Ok);
        let mut ends: Vec<_> = acknowledged.map(|(transaction, one)| (one.last(), transaction)).collect();
        ends.sort_unstable();
        let first = self.add_junctions(ends.len());
        for (junction, (_, transaction)) in (first..).zip(&ends) {
            self.add(Edge::new(*transaction, junction, Dependency::RealTime));
            if junction > first {
                self.add(Edge::new(junction - 1, junction, Dependency::RealTime));
            }
        }
        for (transaction, operation) in transactions {
            let earlier = ends.partition_point(|(ended, _)| *ended < operation.began);
            if earlier > 0 && self.is_committed[transaction] {
                self.add(Edge::new(first + earlier - 1, transaction, Dependency::RealTime));
            }
        }
    }
}
