//! Histories of the operations of clients, and their verdicts. docs/reference/histories.md has the format and the rules. This crate
//! knows nothing of clusters.
//!
//! A [`History`] is read from [`Entry`]s. [`judge`] gives it to the checker of its [`Model`].

mod clients;
mod coverage;
mod entry;
pub mod order;
mod reading;
mod register;
mod set;
mod stale_read;
mod verdict;

pub use entry::{Entry, Function, Kind, Model};
pub use reading::{CUT, History, Operation, ReadError, shorten};
pub use verdict::{Conclusion, ProofStep, Verdict};

/// Judges a history. Times in the sentences count from `origin_ns`.
#[must_use]
pub fn judge(history: &History, origin_ns: u64) -> Verdict {
    let words = verdict::Words { history, origin_ns };
    let mut verdict = match history.model {
        Model::Set => set::judge(&words),
        Model::Register => register::judge(&words),
    };
    if verdict.conclusion == Conclusion::Right {
        verdict = coverage::qualify(&words, verdict);
    }
    verdict.clients = clients::describe(&words);
    verdict
}
