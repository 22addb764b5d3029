//! Reads that count as empty although the server returned an error, such as that of a missing table.
//!
//! The server may have lost the table, or the client may look in the wrong place. Only the reader of the verdict can tell which.

use crate::reading::{History, NULL, Operation};
use crate::verdict::Verdict;

/// A sentence about all such reads of a history.
pub(crate) fn describe(history: &History) -> Option<String> {
    let reads = || history.operations.iter().filter(|one| one.read_error != NULL);
    let error = history.json(reads().min_by_key(|one| one.last())?.read_error);
    Some(format!("reads that returned an error, and count as empty: {}. The first error was {error}", reads().count()))
}

/// Extends the sentence of a wrong verdict, if one of the operations that prove it is such a read.
pub(crate) fn cite<'a>(history: &History, verdict: &mut Verdict, proof: impl IntoIterator<Item = &'a Operation>) {
    if let Some(read) = proof.into_iter().find(|one| one.read_error != NULL) {
        verdict.sentence = format!(
            "{}. This rests on a read of {} that counts as empty, but returned the error {}",
            verdict.sentence,
            history.client(read),
            history.json(read.read_error)
        );
    }
}
