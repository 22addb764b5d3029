//! The parts of a right history that prove nothing: operations that never succeeded, and clients without a final read.

use std::collections::BTreeSet;

use crate::entry::{Function, Kind};
use crate::reading::Operation;
use crate::verdict::{Verdict, Words};

/// An operation that was tried so often without success is broken. Fewer failures may be chance.
const TRIES_MIN: usize = 20;
/// How many clients a sentence names.
const CLIENTS_SHOWN: usize = 8;

/// Withdraws the verdict on a right history, or adds what it does not cover.
pub(crate) fn qualify(words: &Words<'_>, mut verdict: Verdict) -> Verdict {
    for function in [Function::Add, Function::Read, Function::Write, Function::Cas, Function::Txn] {
        // Single steps and mere reads say little about isolation.
        let counts = |one: &Operation| function != Function::Txn || one.micro_ops.len() > 1 && one.is_write();
        let tried = || words.history.operations.iter().filter(|one| one.function == function && counts(one));
        let count = tried().count();
        if count == 0 || tried().any(|one| one.outcome == Kind::Ok) {
            continue;
        }
        let fact = match function {
            Function::Txn => format!("none of {count} transactions with an append and further steps has succeeded"),
            _ => format!("none of {count} operations `{}` has succeeded", function.as_str()),
        };
        if count >= TRIES_MIN {
            let error = words.history.first_errors.get(&function).map(|error| format!("its first error was {error}"));
            let undecided = Verdict::undecided(&fact);
            return Verdict { evidence: error.into_iter().collect(), ..undecided };
        }
        verdict.add_not_covered(fact);
    }
    verdict
}

/// A sentence about the clients whose final reads have all failed: their data may differ from that of the others.
pub(crate) fn silent_clients(words: &Words<'_>) -> Option<String> {
    let finals = || words.history.operations.iter().filter(|one| one.is_final);
    let answered: BTreeSet<_> = finals().filter(|one| one.outcome == Kind::Ok).map(|one| one.client).collect();
    let silent = finals().filter(|one| !answered.contains(&one.client));
    let silent: BTreeSet<String> = silent.map(|one| words.history.client(one)).collect();
    let names = silent.into_iter().take(CLIENTS_SHOWN).collect::<Vec<_>>().join(", ");
    (!names.is_empty()).then(|| format!("no final read has succeeded for {names}"))
}
