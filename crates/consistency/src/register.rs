//! The checker of registers: the operations on each key are linearizable.

use std::collections::BTreeMap;

use foldhash::HashSet;

use crate::entry::{Function, Kind};
use crate::order::{self, Call, Found, Goal};
use crate::reading::{Moment, Operation, Symbol};
use crate::stale_read;
use crate::verdict::{Conclusion, Verdict, Words};

/// The search for one key gives up after so many states. They take about 300 MB.
const STATES_MAX: usize = 2_500_000;
/// When so many keys have had their search given up, the others are not tried.
const UNDECIDED_MAX: usize = 3;
/// How many operations are shown around the one that no order explains.
const NEIGHBOURS_MAX: usize = 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Action {
    Read(Symbol),
    Write(Symbol),
    Cas(Symbol, Symbol),
}

impl order::Action for Action {
    type Value = Symbol;

    fn apply(self, value: Symbol) -> Option<Symbol> {
        match self {
            Self::Read(read) => (read == value).then_some(value),
            Self::Write(new) => Some(new),
            Self::Cas(old, new) => (old == value).then_some(new),
        }
    }

    fn is_read(self) -> bool {
        matches!(self, Self::Read(_))
    }
}

fn action(operation: &Operation) -> Action {
    match (operation.function, operation.values.as_slice()) {
        (Function::Read, [value]) => Action::Read(*value),
        (Function::Write, [value]) => Action::Write(*value),
        (Function::Cas, [old, new]) => Action::Cas(*old, *new),
        _ => unreachable!("invariant: only such operations were read"),
    }
}

pub(crate) fn judge(words: &Words<'_>) -> Verdict {
    let operations = &words.history.operations;
    let mut keys = BTreeMap::<Symbol, Vec<&Operation>>::new();
    let counts =
        |one: &&Operation| one.outcome == Kind::Ok || one.outcome == Kind::Info && one.function != Function::Read;
    operations.iter().filter(counts).for_each(|one| keys.entry(one.key).or_default().push(one));

    let (mut first, mut undecided) = (None::<(&Operation, Vec<Symbol>)>, Vec::new());
    for (key, operations) in &keys {
        if UNDECIDED_MAX <= undecided.len() {
            break;
        }
        let (operations, calls) = calls(operations, first.as_ref().map(|(operation, _)| operation.last()));
        match order::search(&[words.history.initial], &calls, Goal::AnyOrder, STATES_MAX) {
            Found::Order(_) => {}
            Found::NoOrder { call, values } => first = Some((operations[call], values)),
            Found::GaveUp => undecided.push(*key),
        }
    }
    match (first, undecided.first()) {
        (Some((operation, values)), _) => {
            let others = &keys[&operation.key];
            stale_read::verdict(words, operation, others)
                .unwrap_or_else(|| unexplained(words, operation, &values, others))
        }
        (None, Some(key)) => {
            let reason = format!("too many operations{} overlap to try all orders", words.at_key(*key));
            Verdict::undecided(&reason)
        }
        (None, None) => lack_of_proof(words, &keys).unwrap_or_else(|| {
            let count = operations.iter().filter(|one| one.outcome == Kind::Ok).count();
            Verdict::new(Conclusion::Right, format!("all {count} acknowledged operations are linearizable"))
        }),
    }
}

/// The verdict on a history that is linearizable, if that says nothing about its writes.
fn lack_of_proof(words: &Words<'_>, keys: &BTreeMap<Symbol, Vec<&Operation>>) -> Option<Verdict> {
    let operations = &words.history.operations;
    if !operations.iter().any(Operation::is_acknowledged_write) {
        return Some(words.undecided("no write was acknowledged"));
    }
    let is_write_seen = |own: &Vec<&Operation>| {
        let Some(write) = own.iter().find(|one| one.is_acknowledged_write()) else { return false };
        let sees_it = |one: &&Operation| {
            let follows =
                write.last() < one.began || write.began < one.last() && one.values[0] != words.history.initial;
            one.outcome == Kind::Ok && one.function != Function::Write && one.began != write.began && follows
        };
        own.iter().any(sees_it)
    };
    if !keys.values().any(is_write_seen) {
        return Some(words.undecided("no value was read after a write"));
    }
    let has_final_reads = operations.iter().any(|one| one.is_final);
    let is_read_in_the_end = |own: &[&Operation]| {
        let written = own.iter().filter(|one| one.is_acknowledged_write()).map(|one| one.last()).max();
        own.iter().any(|one| one.is_final && written < Some(one.began))
    };
    let (key, _) = keys.iter().find(|(_, own)| has_final_reads && !is_read_in_the_end(own))?;
    Some(words.unread(&format!("the value{}", words.at_key(*key))))
}

/// The operations that matter to the search, and their calls. What is answered after `until` is not known yet.
fn calls<'a>(operations: &[&'a Operation], until: Option<Moment>) -> (Vec<&'a Operation>, Vec<Call<Action, Moment>>) {
    let seen = operations.iter().filter_map(|one| match action(one) {
        Action::Read(value) | Action::Cas(value, _) => Some(value),
        Action::Write(_) => None,
    });
    let seen: HashSet<Symbol> = seen.collect();
    let call = |operation: &&'a Operation| {
        let answered =
            operation.ended.filter(|ended| operation.outcome == Kind::Ok && until.is_none_or(|until| *ended < until));
        let action = action(operation);
        // An operation without an answer explains nothing unless somebody has seen its value.
        let may_explain = matches!(action, Action::Write(new) | Action::Cas(_, new) if seen.contains(&new));
        let matters = until.is_none_or(|until| operation.began < until) && (answered.is_some() || may_explain);
        matters.then_some((*operation, Call { asked: operation.began, answered, action }))
    };
    operations.iter().filter_map(call).unzip()
}

/// `others` are the operations on its key.
fn unexplained(words: &Words<'_>, operation: &Operation, values: &[Symbol], others: &[&Operation]) -> Verdict {
    let mut near: Vec<_> =
        others.iter().filter(|one| one.began < operation.last() && one.began != operation.began).collect();
    near.sort_by_key(|one| std::cmp::Reverse(one.last()));
    // The last write before it usually shows what is wrong, however many reads have come since.
    let last_write = near.iter().position(|one| one.is_acknowledged_write() && one.last() < operation.began);
    let is_shown = |(at, _): &(usize, _)| *at < NEIGHBOURS_MAX || Some(*at) == last_write;
    let shown: Vec<&Operation> = near.iter().enumerate().filter(is_shown).map(|(_, one)| **one).collect();
    let values: Vec<_> = values.iter().take(NEIGHBOURS_MAX).map(|value| words.history.text(*value)).collect();
    let sentence = format!("not linearizable: no order explains that {}", words.operation(operation));
    let mut verdict = words.blame(sentence, operation, &shown);
    verdict.evidence.insert(0, format!("the operations that were answered before it leave {}", values.join(" or ")));
    verdict
}
