//! Recognises a stale read, and finds the few operations that prove it.
//!
//! A read is stale if its value was in the register, and another operation then found or left another one, all before the read
//! began. No write that could have brought the value back may be left.

use crate::entry::{Function, Kind};
use crate::reading::{Operation, Symbol};
use crate::verdict::{Verdict, Words, length};

/// The value that the register has right after an operation.
fn value_after(operation: &Operation) -> Option<Symbol> {
    operation.values.last().copied()
}

/// The verdict on an operation that no order explains, if it is a stale read. `others` are the operations on its key that have
/// not failed.
pub(crate) fn verdict(words: &Words<'_>, read: &Operation, others: &[&Operation]) -> Option<Verdict> {
    let value = value_after(read).filter(|_| read.function == Function::Read)?;
    let acknowledged = || others.iter().copied().filter(|one| one.outcome == Kind::Ok);
    let is_writer =
        |one: &&Operation| one.function != Function::Read && value_after(one) == Some(value) && one.began < read.last();
    let writers: Vec<&Operation> = others.iter().copied().filter(is_writer).collect();
    // By the end of this operation, the value has been written for the last time.
    let source = match writers[..] {
        [] if value == words.history.initial => None,
        [] => return None,
        [_] if value != words.history.initial => {
            Some(acknowledged().filter(|one| value_after(one) == Some(value)).min_by_key(|one| one.last())?)
        }
        _ if writers.iter().all(|one| one.outcome == Kind::Ok) => writers.iter().copied().max_by_key(|one| one.last()),
        _ => return None,
    };
    let replaces = |one: &&Operation| {
        value_after(one) != Some(value)
            && source.is_none_or(|source| source.last() < one.began)
            && one.last() < read.began
    };
    // A write is easier to follow than a read that has seen one.
    let witness = acknowledged().filter(replaces).min_by_key(|one| (one.function == Function::Read, one.last()))?;

    let history = words.history;
    let age = match history.has_times {
        true => format!("{} earlier", length(read.began.0 - witness.last().0)),
        false => "before".to_owned(),
    };
    let other = history.text(value_after(witness)?);
    // If the two values were written at the same time, either can be the newer one.
    let wrote_other = |one: &&&Operation| one.function != Function::Read && value_after(one) == value_after(witness);
    let is_newer = witness.function != Function::Read
        || source.is_none_or(|source| others.iter().filter(wrote_other).all(|one| source.last() < one.began));
    let reason = match witness.function {
        Function::Read if is_newer => format!("although the newer value {other} was read {age}"),
        Function::Read => format!(
            "although {other} was read {age}, after the write of {}. One of the two reads is stale",
            history.text(value)
        ),
        _ => format!("although the newer value {other} was acknowledged {age}"),
    };
    let sentence = format!(
        "not linearizable, a stale read: at {}, {} read {}{}, {reason}",
        words.moment(read.began),
        history.client(read),
        history.text(value),
        words.at_key(read.key),
    );
    let proof: Vec<&Operation> = source.into_iter().chain([witness]).collect();
    Some(words.blame(sentence, read, &proof))
}
