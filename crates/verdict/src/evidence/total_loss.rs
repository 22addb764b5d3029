//! Detects that a database came back empty. A count such as "164 of 261 lost" would not make that clear.

use consistency::{History, Kind, Verdict};
use timeline::facts::LoadHistory;

use super::Evidence;

/// Writes that begin within this time of each other count as concurrent: either may have been executed before or after the loss.
const CONCURRENT_MS: u64 = 1_000;

/// Returns whether the run has exactly one fault, and lost all acknowledged writes from before that fault but none from after it.
pub(crate) fn is_total_loss(recorded: &LoadHistory, history: &History, verdict: &Verdict, evidence: &Evidence) -> bool {
    let periods: Vec<_> = evidence.faults.iter().filter_map(|fault| fault.period.as_ref()).collect();
    let ([period], true) = (periods.as_slice(), verdict.is_only_loss) else { return false };
    let acknowledged = history.operations.iter().filter(|one| one.is_write() && one.outcome == Kind::Ok);
    let writes = acknowledged.map(|one| {
        let (began_ns, line) = one.began;
        (recorded.began_ms + began_ns / 1_000_000, verdict.blamed.binary_search(&line).is_ok())
    });
    is_prefix_lost(&writes.collect::<Vec<_>>(), period.start)
}

/// Returns whether exactly the writes before the fault are lost. Each write is given as its time, and whether it is lost.
fn is_prefix_lost(writes: &[(u64, bool)], fault_ms: u64) -> bool {
    let times = |is_lost: bool| writes.iter().filter(move |write| write.1 == is_lost).map(|write| write.0);
    let first_kept_ms = times(false).min().unwrap_or(u64::MAX);
    let is_before_kept = |lost_ms: u64| lost_ms <= first_kept_ms.saturating_add(CONCURRENT_MS);
    // A write that has begun just before the fault may have been executed after it.
    times(true).any(|at_ms| at_ms + CONCURRENT_MS < fault_ms)
        && first_kept_ms.saturating_add(CONCURRENT_MS) >= fault_ms
        && times(true).all(is_before_kept)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_is_total_if_it_has_all_earlier_writes_and_no_later_one() {
        // One write every two seconds. The fault comes between the third and the fourth.
        for (writes, is_total) in [
            ("xxx...", true),
            ("xxxx..", true),
            ("xxxxxx", true),
            (".xx...", false),
            ("xx....", false),
            ("xxx..x", false),
            ("......", false),
        ] {
            let all: Vec<_> = (0..).step_by(2_000).zip(writes.chars().map(|mark| mark == 'x')).collect();
            assert_eq!(is_prefix_lost(&all, 5_500), is_total, "{writes}");
        }
    }
}
