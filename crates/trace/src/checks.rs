//! The result of the checkers, which judge Holdfast itself.

use domain::id::Revision;
use sim::recording::{Judged, Recording, judge_except};
use timeline::log::{Checked, Checks, Violation};

/// Checks the logs of servers. The run began after the revision `began`.
pub fn check_logs(logs: &[(u64, Recording)], excused: &[String], began: Revision) -> Checked {
    let judged = judge_except(logs, excused).map_err(violation)?;
    Ok(Checks { sentence: verdict(&judged, began), idle: idle(&judged.counts) })
}

/// The result of a simulation without a violation. `counts` says how often each checker had something to judge.
pub fn simulated(counts: &[(&'static str, u64)]) -> Checks {
    let idle = idle(counts);
    Checks { sentence: format!("{} checkers found no violation", counts.len() - idle.len()), idle }
}

pub fn violation(sim::checker::Violation { checker, at_ms, message }: sim::checker::Violation) -> Violation {
    Violation { checker, at_ms, message }
}

fn idle(counts: &[(&'static str, u64)]) -> Vec<&'static str> {
    counts.iter().filter(|(_, count)| *count == 0).map(|(name, _)| *name).collect()
}

/// The result of the check, with the part of the history that was checked.
fn verdict(judged: &Judged, began: Revision) -> String {
    if judged.batch_count == 0 {
        if began > Revision(0) && judged.ranges.iter().all(|(_, upto)| *upto <= began) {
            return format!(
                "the checkers found no violation: the cluster recorded no events during the run, and those before it \
                 (revisions 1 to {began}) are not kept"
            );
        }
        return "the checkers found no violation: there were no events to check".to_owned();
    }
    let checker_count = judged.counts.iter().filter(|(_, count)| 0 < *count).count();
    let ranges: Vec<String> = judged.ranges.iter().map(|(after, upto)| format!("{} to {upto}", after.0 + 1)).collect();
    let first = judged.ranges.iter().map(|(after, _)| *after).min().unwrap_or_default();
    let part = match judged.ranges.len() {
        1 if first == Revision(0) => "everything since the cluster began".to_owned(),
        1 if first <= began => "the whole run".to_owned(),
        _ => format!("not the whole run, which began after revision {began}: the servers keep only the last events"),
    };
    let (batches, ranges) = (judged.batch_count, ranges.join(" and "));
    format!("{checker_count} checkers found no violation in {batches} batches: revisions {ranges}, {part}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_verdict_names_the_part_that_was_judged() {
        for (ranges, expected) in [
            (vec![(0, 900)], "revisions 1 to 900, everything since the cluster began"),
            (vec![(400, 900)], "revisions 401 to 900, the whole run"),
            (vec![(500, 900)], "revisions 501 to 900, not the whole run, which began after revision 400"),
            (vec![(0, 300), (500, 900)], "revisions 1 to 300 and 501 to 900, not the whole run"),
        ] {
            let ranges = ranges.into_iter().map(|(after, upto)| (Revision(after), Revision(upto))).collect();
            let text = verdict(&Judged { ranges, batch_count: 7, ..Judged::default() }, Revision(400));
            assert!(text.contains("in 7 batches: ") && text.contains(expected), "{text}");
        }
    }

    #[test]
    fn a_run_without_events_says_that_the_earlier_ones_are_not_kept() {
        let judged = Judged { ranges: vec![(Revision(9), Revision(9))], ..Judged::default() };
        assert!(verdict(&judged, Revision(9)).ends_with("those before it (revisions 1 to 9) are not kept"));
        assert!(verdict(&judged, Revision(0)).ends_with("no events to check"));
    }
}
