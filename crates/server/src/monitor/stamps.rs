//! Records for experiments when batches were truly committed. Their stamps are wrong after a fault of a clock, and too early if
//! a batch had to wait for a majority.

use domain::AppliedBatch;
use fault_hooks::Observation;

/// A smaller change of the difference between stamps and true times is not recorded.
const TOLERANCE_MS: u64 = 200;

/// The difference that this leader has recorded last.
#[derive(Debug, Default)]
pub(super) struct Stamps {
    ahead_ms: Option<i64>,
}

impl Stamps {
    /// The fact to record about a batch that was committed now, if there is any.
    pub(super) fn note(&mut self, applied: &AppliedBatch, at_ms: u64) -> Option<Observation> {
        let stamp_ms = applied.batch.at_ms;
        let ahead_ms = stamp_ms.wrapping_sub(at_ms).cast_signed();
        if self.ahead_ms.is_some_and(|recorded| recorded.abs_diff(ahead_ms) <= TOLERANCE_MS) {
            return None;
        }
        self.ahead_ms = Some(ahead_ms);
        Some(Observation::Committed { at_ms, revision: applied.revision.0, stamp_ms })
    }
}
