//! The result of a checker, and the words that all of them use.

use serde::Serialize;

use crate::empty_reads;
use crate::entry::{Function, Kind};
use crate::level::Level;
use crate::reading::{History, NULL, Operation, Symbol};

/// How many values a sentence names.
const VALUES_SHOWN: usize = 5;
/// Follows a time that lies before the first step of a run.
pub const BEFORE_START: &str = "before the start";
pub(crate) const NO_LEVEL: &str = "the history keeps no level";

/// Whether a history is one that its model allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Conclusion {
    Right,
    Wrong,
    /// It proves nothing, or the search has given up.
    Undecided,
}

/// A conclusion with its reasons.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Verdict {
    pub conclusion: Conclusion,
    pub sentence: String,
    /// Further sentences.
    pub evidence: Vec<String>,
    /// The first lines of the operations that the verdict blames, in order.
    pub blamed: Vec<usize>,
    /// Counts, outages and latencies: of all clients, and of each.
    pub clients: Vec<String>,
    /// For a register that is wrong: the operations that show it, in the order of their beginnings.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub proof: Vec<ProofStep>,
    /// For transactions: the shortest cycle that was found of the anomaly in `sentence`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cycle: Vec<CycleStep>,
    /// For transactions: the names of all anomalies that were found, the gravest first. The level may allow them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub anomalies: Vec<String>,
    /// For transactions: the strongest level that the history keeps. `None` if it keeps none, or is undecided.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strongest_level: Option<Level>,
    /// For transactions that pass: whether they ran one after the other, so that any single server would have passed.
    #[serde(skip)]
    pub lacks_contention: bool,
    #[serde(skip)]
    pub undecided_reason: Option<String>,
    /// The parts that the verdict does not cover. Each also has a line in `evidence`.
    #[serde(skip)]
    pub not_covered: Vec<String>,
    /// Whether it is wrong only because acknowledged values are missing from all final reads.
    #[serde(skip)]
    pub is_only_loss: bool,
    /// For a set: the first value that a read should not have returned, with the reason.
    #[serde(skip)]
    pub unexpected_value: Option<String>,
    /// For a set, unless it is undecided.
    #[serde(skip)]
    pub writes: Option<WriteCounts>,
}

/// The numbers of writes to a set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WriteCounts {
    pub acknowledged: usize,
    pub lost: usize,
}

/// A transaction of a cycle, and the reason why it precedes the next one. The last one precedes the first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CycleStep {
    /// Such as `T1`.
    pub name: String,
    pub client: String,
    /// The number of its first entry, as in [`Operation::began`].
    pub line: usize,
    /// Such as `append 5 to key 3`.
    pub operations: Vec<String>,
    /// The time since the origin of the verdict.
    pub began_ns: i64,
    /// `None` if its outcome is unknown.
    pub ended_ns: Option<i64>,
    /// `write-write`, `write-read`, `read-write` or `real-time`.
    pub dependency: &'static str,
    /// The dependency in words.
    pub sentence: String,
}

/// An operation of a proof, for a drawing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ProofStep {
    pub client: String,
    pub function: Function,
    /// Such as `read 7`.
    pub text: String,
    /// The time since the origin of the verdict.
    pub began_ns: i64,
    /// `None` if its outcome is unknown.
    pub ended_ns: Option<i64>,
    /// Whether it is the operation that is wrong.
    pub is_blamed: bool,
}

impl Verdict {
    #[must_use]
    pub const fn new(conclusion: Conclusion, sentence: String) -> Self {
        Self {
            conclusion,
            sentence,
            evidence: Vec::new(),
            blamed: Vec::new(),
            clients: Vec::new(),
            proof: Vec::new(),
            cycle: Vec::new(),
            anomalies: Vec::new(),
            strongest_level: None,
            lacks_contention: false,
            undecided_reason: None,
            not_covered: Vec::new(),
            is_only_loss: false,
            unexpected_value: None,
            writes: None,
        }
    }

    #[must_use]
    pub fn undecided(reason: &str) -> Self {
        let mut verdict = Self::new(Conclusion::Undecided, String::new());
        verdict.withdraw(reason);
        verdict
    }

    /// Names a part that the verdict does not cover.
    pub fn add_not_covered(&mut self, part: String) {
        self.evidence.push(format!("not covered: {part}"));
        self.not_covered.push(part);
    }

    /// Makes it undecided, so that it blames nothing and vouches for no level. Returns its former sentence.
    pub fn withdraw(&mut self, reason: &str) -> String {
        if self.conclusion == Conclusion::Wrong {
            self.blamed.clear();
            self.proof.clear();
            self.cycle.clear();
            self.anomalies.clear();
            self.evidence.retain(|line| line != NO_LEVEL);
            self.is_only_loss = false;
        }
        self.conclusion = Conclusion::Undecided;
        self.writes = None;
        self.undecided_reason = Some(reason.to_owned());
        if let Some(claim) = self.strongest_level.take().map(strongest_sentence) {
            self.evidence.retain(|line| *line != claim);
        }
        std::mem::replace(&mut self.sentence, format!("undecided: {reason}"))
    }
}

pub(crate) fn strongest_sentence(level: Level) -> String {
    format!("the strongest level that the history keeps is {level}")
}

/// A history, and the time from which its sentences count.
pub(crate) struct Words<'a> {
    pub(crate) history: &'a History,
    pub(crate) origin_ns: u64,
}

impl Words<'_> {
    /// `+2.105s`, or `line 7` in a history without times.
    pub(crate) fn moment(&self, (at_ns, number): (u64, usize)) -> String {
        if !self.history.has_times {
            return self.history.place(number);
        }
        let seconds = at_ns.abs_diff(self.origin_ns) as f64 / 1e9;
        if at_ns < self.origin_ns { format!("{seconds:.3}s {BEFORE_START}") } else { format!("+{seconds:.3}s") }
    }

    /// What an operation on a register did: `read 7`.
    fn action(&self, operation: &Operation) -> String {
        let value = |index: usize| operation.values.get(index).map_or_else(String::new, |one| self.history.text(*one));
        match operation.function {
            Function::Read => format!("read {}", value(0)),
            Function::Add | Function::Write => format!("wrote {}", value(0)),
            Function::Cas => format!("changed {} to {}", value(0), value(1)),
            Function::Txn => unreachable!("invariant: a register has no transactions"),
        }
    }

    /// What an operation on a register did, with its client and its time.
    pub(crate) fn operation(&self, operation: &Operation) -> String {
        let client = self.history.client(operation);
        format!("{client} {}{} {}", self.action(operation), self.at_key(operation.key), self.period(operation))
    }

    /// When an operation took effect, with its line.
    pub(crate) fn period(&self, operation: &Operation) -> String {
        let time = match operation.outcome {
            Kind::Ok => format!("from {} to {}", self.moment(operation.began), self.moment(operation.last())),
            _ => format!("perhaps, at {} or later", self.moment(operation.began)),
        };
        if self.history.has_times { format!("{time} ({})", self.history.place(operation.began.1)) } else { time }
    }

    pub(crate) const fn since_origin(&self, at_ns: u64) -> i64 {
        at_ns.wrapping_sub(self.origin_ns).cast_signed()
    }

    /// The first few values, and the number of the others.
    pub(crate) fn some(&self, values: impl ExactSizeIterator<Item = Symbol>) -> String {
        few(values.map(|value| self.history.text(value)))
    }

    /// The verdict that blames one operation on a register. `others` show why.
    pub(crate) fn blame(&self, sentence: String, blamed: &Operation, others: &[&Operation]) -> Verdict {
        let step = |operation: &Operation| ProofStep {
            client: self.history.client(operation),
            function: operation.function,
            text: self.action(operation),
            began_ns: self.since_origin(operation.began.0),
            ended_ns: (operation.outcome == Kind::Ok).then(|| self.since_origin(operation.last().0)),
            is_blamed: operation.began == blamed.began,
        };
        let mut all = [others, &[blamed]].concat();
        all.sort_by_key(|one| one.began);
        let mut verdict = Verdict {
            evidence: all.iter().map(|one| self.operation(one)).collect(),
            blamed: vec![blamed.began.1],
            proof: all.into_iter().map(step).collect(),
            ..Verdict::new(Conclusion::Wrong, sentence)
        };
        empty_reads::cite(self.history, &mut verdict, [blamed]);
        verdict
    }

    /// The verdict on a history that lacks what a proof needs.
    pub(crate) fn undecided(&self, reason: &str) -> Verdict {
        let error = self.history.first_error.as_ref().map(|error| format!("the first error was {error}"));
        Verdict { evidence: error.into_iter().collect(), ..Verdict::undecided(reason) }
    }

    /// The verdict on a history in which nothing is wrong, but whose data could not be read in the end.
    pub(crate) fn unread(&self, what: &str) -> Verdict {
        let error = self.history.last_read_error.as_ref().map(|error| format!("the last error of a read was {error}"));
        Verdict {
            evidence: error.into_iter().collect(),
            ..self.undecided(&format!("{what} could not be read in the end"))
        }
    }

    /// ` at key 7`, or nothing in a history without keys.
    pub(crate) fn at_key(&self, key: Symbol) -> String {
        if key == NULL { String::new() } else { format!(" at key {}", self.history.text(key)) }
    }
}

/// The first few texts, and the number of the others.
pub(crate) fn few(texts: impl ExactSizeIterator<Item = String>) -> String {
    let more = texts.len().saturating_sub(VALUES_SHOWN);
    let shown = texts.take(VALUES_SHOWN).collect::<Vec<_>>().join(", ");
    if more == 0 { shown } else { format!("{shown} and {more} more") }
}

/// `12.5 ms` or `1.2s`.
pub(crate) fn length(ns: u64) -> String {
    if ns < 1_000_000_000 { format!("{:.1} ms", ns as f64 / 1e6) } else { format!("{:.1}s", ns as f64 / 1e9) }
}
