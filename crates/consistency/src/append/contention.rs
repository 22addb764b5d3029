//! Whether transactions have met. If they run one after the other, any single server keeps every level.

use foldhash::HashMap;

use crate::entry::Kind;
use crate::micro_op::MicroOp;
use crate::reading::{History, Moment, Symbol};

/// The reason why a history without contention proves no isolation.
pub const NO_CONTENTION: &str = "no two transactions used a key at the same time";

/// The latest ends of the transactions so far that have used a key.
#[derive(Default)]
struct Ends {
    of_any: Moment,
    of_appends: Moment,
}

impl History {
    /// Whether two acknowledged transactions have overlapped on a key to which one of them appends.
    pub(super) fn has_contention(&self) -> bool {
        let mut acknowledged: Vec<_> = self.operations.iter().filter(|one| one.outcome == Kind::Ok).collect();
        acknowledged.sort_by_key(|one| one.began);
        let mut ends = HashMap::<Symbol, Ends>::default();
        let is_append = |micro_op: &MicroOp| matches!(micro_op, MicroOp::Append { .. });
        for operation in acknowledged {
            let overlaps = |micro_op: &MicroOp| {
                let Some(ends) = ends.get(&micro_op.key()) else { return false };
                operation.began < if is_append(micro_op) { ends.of_any } else { ends.of_appends }
            };
            if operation.micro_ops.iter().any(overlaps) {
                return true;
            }
            for micro_op in &operation.micro_ops {
                let ends = ends.entry(micro_op.key()).or_default();
                ends.of_any = ends.of_any.max(operation.last());
                if is_append(micro_op) {
                    ends.of_appends = ends.of_appends.max(operation.last());
                }
            }
        }
        false
    }
}
