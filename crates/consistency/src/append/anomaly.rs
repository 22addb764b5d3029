//! The kinds of anomalies, the levels that forbid them, and the best example of each.

use std::collections::BTreeMap;
use std::fmt;

use super::graph::{Dependency, Edge};
use crate::level::Level;
use crate::reading::Symbol;

/// The kinds of anomalies, the gravest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Anomaly {
    LostWrite,
    SplitBrain,
    GarbageRead,
    DuplicateAppend,
    AbortedRead,
    Internal,
    ReorderedAppends,
    IntermediateRead,
    IncompatibleOrder,
    /// A replica has skipped an append for good.
    LastingHole,
    Cycle(Shape),
    /// A cycle that needs the order in real time.
    RealTimeCycle(Shape),
}

/// The kinds of cycles, the gravest first. A special case precedes its class, because it is easier to follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Shape {
    G0,
    G1c,
    LostUpdate,
    GSingle,
    GNonadjacent,
    WriteSkew,
    G2Item,
}

impl Shape {
    const fn class(self) -> &'static str {
        match self {
            Self::G0 => "G0",
            Self::G1c => "G1c",
            Self::LostUpdate | Self::GSingle => "G-single",
            Self::GNonadjacent => "G-nonadjacent",
            Self::WriteSkew | Self::G2Item => "G2-item",
        }
    }
}

impl Anomaly {
    pub(super) fn of_cycle(cycle: &[Edge]) -> Self {
        let count = |dependency| cycle.iter().filter(|edge| edge.dependency == dependency).count();
        let is_read_write = |index: usize| cycle[index % cycle.len()].dependency == Dependency::ReadWrite;
        let shape = match count(Dependency::ReadWrite) {
            0 if count(Dependency::WriteRead) == 0 => Shape::G0,
            0 => Shape::G1c,
            1 => Shape::GSingle,
            _ if cycle.len() == 2 && cycle[0].key == cycle[1].key => Shape::LostUpdate,
            _ if cycle.len() == 2 => Shape::WriteSkew,
            _ if (0..cycle.len()).any(|index| is_read_write(index) && is_read_write(index + 1)) => Shape::G2Item,
            _ => Shape::GNonadjacent,
        };
        if count(Dependency::RealTime) == 0 { Self::Cycle(shape) } else { Self::RealTimeCycle(shape) }
    }

    pub(super) fn is_allowed_at(self, level: Level) -> bool {
        match self {
            Self::RealTimeCycle(_) => level < Level::StrictSerializable,
            Self::Cycle(Shape::WriteSkew | Shape::G2Item) => level < Level::Serializable,
            Self::Cycle(Shape::LostUpdate | Shape::GSingle | Shape::GNonadjacent) => level < Level::SnapshotIsolation,
            _ => false,
        }
    }

    fn name(self) -> String {
        let name = match self {
            Self::LostWrite => "lost write",
            Self::SplitBrain => "split brain",
            Self::GarbageRead => "garbage read",
            Self::DuplicateAppend => "duplicate append",
            Self::AbortedRead => "G1a",
            Self::Internal => "internal inconsistency",
            Self::ReorderedAppends => "reordered appends",
            Self::IntermediateRead => "G1b",
            Self::IncompatibleOrder => "incompatible order",
            Self::LastingHole => "replicas differ for good",
            Self::Cycle(shape) => shape.class(),
            Self::RealTimeCycle(shape) => return format!("{}-realtime", shape.class()),
        };
        name.to_owned()
    }

    const fn special_case(self) -> Option<&'static str> {
        match self {
            Self::Cycle(Shape::LostUpdate) => Some("lost update"),
            Self::Cycle(Shape::WriteSkew) => Some("write skew"),
            _ => None,
        }
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.special_case() {
            Some(case) => write!(f, "{} ({case})", self.name()),
            None => f.write_str(&self.name()),
        }
    }
}

/// One occurrence of an anomaly.
pub(super) enum Example {
    /// A sentence, with the key and the transactions that it is about.
    Fact {
        sentence: String,
        key: Option<Symbol>,
        transactions: Vec<usize>,
    },
    Cycle(Vec<Edge>),
}

/// The anomalies of a history, each with its first fact or its shortest cycle.
#[derive(Default)]
pub(super) struct Findings(BTreeMap<Anomaly, Example>);

impl Findings {
    pub(super) fn add_fact(
        &mut self,
        anomaly: Anomaly,
        key: Option<Symbol>,
        transactions: &[usize],
        sentence: impl FnOnce() -> String,
    ) {
        self.0.entry(anomaly).or_insert_with(|| Example::Fact {
            sentence: sentence(),
            key,
            transactions: transactions.to_vec(),
        });
    }

    pub(super) fn add_cycle(&mut self, anomaly: Anomaly, mut cycle: Vec<Edge>) {
        if matches!(self.0.get(&anomaly), Some(Example::Cycle(known)) if known.len() <= cycle.len()) {
            return;
        }
        let earliest = (0..cycle.len()).min_by_key(|index| cycle[*index].from).unwrap_or(0);
        cycle.rotate_left(earliest);
        self.0.insert(anomaly, Example::Cycle(cycle));
    }

    /// The anomalies, the gravest first. A special case stands for its class.
    pub(super) fn iter(&self) -> impl Iterator<Item = (Anomaly, &Example)> {
        let has = |shape| self.0.contains_key(&Anomaly::Cycle(shape));
        let distinct = self.0.iter().filter(move |(anomaly, _)| match anomaly {
            Anomaly::Cycle(Shape::GSingle) => !has(Shape::LostUpdate),
            Anomaly::Cycle(Shape::G2Item) => !has(Shape::WriteSkew),
            _ => true,
        });
        distinct.map(|(anomaly, example)| (*anomaly, example))
    }

    /// The names of the anomalies and of their special cases, each once.
    pub(super) fn names(&self) -> Vec<String> {
        let mut names = Vec::new();
        for (anomaly, _) in self.iter() {
            names.push(anomaly.name());
            names.extend(anomaly.special_case().map(str::to_owned));
        }
        names
    }
}
