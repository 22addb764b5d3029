//! Histories of the operations of clients, and their verdicts. In docs/reference, history-files.md has the formats, and
//! histories.md and transactions.md have the rules. This crate knows nothing of clusters.
//!
//! A [`History`] is read from [`Entry`]s. [`judge`] gives it to the checker of its [`Model`].

mod append;
mod clients;
mod coverage;
mod empty_reads;
mod entry;
mod file;
mod holes;
mod keepers;
mod level;
mod micro_op;
pub mod order;
mod reading;
mod register;
mod set;
mod stale_read;
mod verdict;

pub use append::contention::NO_CONTENTION;
pub use entry::{Entry, Function, Kind, Model};
pub use file::{TooManyValues, check_entry_size};
pub use level::Level;
pub use reading::{CUT, History, Operation, ReadError, shorten};
pub use verdict::{BEFORE_START, Conclusion, CycleStep, ProofStep, Verdict, WriteCounts};

/// Judges a history. Times in the sentences count from `origin_ns`. Only [`Model::Append`] uses the `level`.
#[must_use]
pub fn judge(history: &History, origin_ns: u64, level: Level) -> Verdict {
    let mut verdict = judge_operations(history, origin_ns, level);
    if verdict.conclusion == Conclusion::Right
        && let Some(part) = coverage::silent_clients(&verdict::Words { history, origin_ns })
    {
        verdict.add_not_covered(part);
    }
    verdict
}

/// Judges a history like [`judge`], but a pass does not name the clients without a final read. It is for callers that know which
/// replicas should have been read.
#[must_use]
pub fn judge_operations(history: &History, origin_ns: u64, level: Level) -> Verdict {
    let words = verdict::Words { history, origin_ns };
    let mut verdict = match history.model {
        Model::Set => set::judge(&words),
        Model::Register => register::judge(&words),
        Model::Append => append::judge(&words, level),
    };
    if verdict.conclusion == Conclusion::Right {
        verdict = coverage::qualify(&words, verdict);
    }
    verdict.evidence.extend(empty_reads::describe(history));
    verdict.clients = clients::describe(&words);
    verdict
}
