//! Puts anomalies and their transactions into words.

use super::anomaly::{Anomaly, Example};
use super::graph::{Dependency, Edge};
use crate::entry::Kind;
use crate::level::Level;
use crate::micro_op::MicroOp;
use crate::reading::{CUT, History, Operation, Symbol};
use crate::verdict::{Conclusion, CycleStep, Verdict, Words, few};

/// How many transactions are shown for an anomaly that is no cycle.
const TRANSACTIONS_SHOWN: usize = 5;
/// How many appends and reads of a transaction are shown.
const MICRO_OPS_SHOWN: usize = 8;
/// How many values at the end of a list are shown.
const VALUES_SHOWN: usize = 3;

/// The verdict that has this anomaly as its headline.
pub(super) fn blame(words: &Words<'_>, level: Level, anomaly: Anomaly, example: &Example) -> Verdict {
    let operations = &words.history.operations;
    let mut verdict = Verdict::new(Conclusion::Wrong, format!("not {level}, {anomaly}: {}", summary(words, example)));
    match example {
        Example::Fact { key, transactions, .. } => {
            verdict.blamed = transactions.iter().map(|index| operations[*index].began.1).collect();
            for operation in transactions.iter().take(TRANSACTIONS_SHOWN).map(|index| &operations[*index]) {
                verdict.evidence.push(transaction(
                    words,
                    operation,
                    &micro_ops(words.history, operation, key.as_slice()),
                ));
            }
        }
        Example::Cycle(cycle) => {
            verdict.cycle = (0..cycle.len()).map(|index| step(words, cycle, index)).collect();
            for (step, edge) in verdict.cycle.iter().zip(cycle) {
                let text = transaction(words, &operations[edge.from], &step.operations);
                verdict.evidence.push(format!("{}: {text}", step.name));
                verdict.blamed.push(step.line);
            }
            for (step, next) in verdict.cycle.iter().zip(verdict.cycle.iter().cycle().skip(1)) {
                verdict.evidence.push(format!("{} before {}: {}", step.name, next.name, step.sentence));
            }
        }
    }
    verdict.blamed.sort_unstable();
    verdict
}

/// One sentence about an anomaly that is not the headline.
pub(super) fn mention(words: &Words<'_>, level: Level, anomaly: Anomaly, example: &Example) -> String {
    let summary = summary(words, example);
    if anomaly.is_allowed_at(level) {
        format!("{anomaly}, which {level} allows: {summary}")
    } else {
        format!("also {anomaly}: {summary}")
    }
}

fn summary(words: &Words<'_>, example: &Example) -> String {
    match example {
        Example::Fact { sentence, .. } => sentence.clone(),
        Example::Cycle(cycle) => {
            let moments = few(cycle.iter().map(|edge| words.moment(words.history.operations[edge.from].began)));
            format!("a cycle of {} transactions, which began at {moments}", cycle.len())
        }
    }
}

fn step(words: &Words<'_>, cycle: &[Edge], index: usize) -> CycleStep {
    let history = words.history;
    let edge = cycle[index];
    let incoming = cycle[(index + cycle.len() - 1) % cycle.len()];
    let operation = &history.operations[edge.from];
    let [name, next] = [index, (index + 1) % cycle.len()].map(|index| format!("T{}", index + 1));
    let [key, own, other] = [edge.key, edge.from_value, edge.to_value].map(|symbol| history.text(symbol));
    let (dependency, sentence) = match edge.dependency {
        Dependency::WriteWrite => ("write-write", format!("{next} appended {other} to key {key} after {name}'s {own}")),
        Dependency::WriteRead => ("write-read", format!("{next} saw {name}'s append of {own} to key {key}")),
        Dependency::ReadWrite => ("read-write", format!("{name} did not see {next}'s append of {other} to key {key}")),
        Dependency::RealTime => ("real-time", format!("{name} was acknowledged before {next} began")),
    };
    CycleStep {
        name,
        client: history.client(operation),
        line: operation.began.1,
        operations: micro_ops(history, operation, &[incoming.key, edge.key]),
        began_ns: words.since_origin(operation.began.0),
        ended_ns: (operation.outcome == Kind::Ok).then(|| words.since_origin(operation.last().0)),
        dependency,
        sentence,
    }
}

fn transaction(words: &Words<'_>, operation: &Operation, micro_ops: &[String]) -> String {
    let period = match operation.outcome {
        Kind::Fail => format!("failed ({})", words.history.place(operation.began.1)),
        _ => words.period(operation),
    };
    format!("{} {period}: {}", words.history.client(operation), micro_ops.join(", "))
}

/// The appends and reads of a transaction. A long one shows only those of the `keys`, if any are given.
fn micro_ops(history: &History, operation: &Operation, keys: &[Symbol]) -> Vec<String> {
    let all = &operation.micro_ops;
    let is_shown =
        |micro_op: &&MicroOp| all.len() <= MICRO_OPS_SHOWN || keys.is_empty() || keys.contains(&micro_op.key());
    let describe = |micro_op: &MicroOp| {
        let key = history.text(micro_op.key());
        match micro_op {
            MicroOp::Append { value, .. } => format!("append {} to key {key}", history.text(*value)),
            MicroOp::Read { list, .. } if operation.outcome == Kind::Ok => {
                format!("read key {key}: {}", tail(history, list))
            }
            MicroOp::Read { .. } => format!("read key {key}"),
        }
    };
    let mut texts: Vec<_> = all.iter().filter(is_shown).take(MICRO_OPS_SHOWN).map(describe).collect();
    if texts.len() < all.len() {
        texts.push(format!("and {} more", all.len() - texts.len()));
    }
    texts
}

/// The end of a list: `[… 3 4 5]`.
fn tail(history: &History, list: &[Symbol]) -> String {
    let start = list.len().saturating_sub(VALUES_SHOWN);
    let values = list[start..].iter().map(|value| history.text(*value)).collect::<Vec<_>>().join(" ");
    if start == 0 { format!("[{values}]") } else { format!("[{CUT} {values}]") }
}
