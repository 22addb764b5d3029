//! Combines the verdict on a history with the run's evidence into a conclusion. Runs, searches and shrinking all use it.
//!
//! Each of these gaps prints a `not covered:` line, and the run may still pass:
//! * No write was acknowledged before the first fault, or none after the last.
//! * A fault had no effect, or no fault affected a pod of the load.
//! * A pod did not come back, or no final read reached it.
//! * After a restart or a deletion, a register key was written before it was read.

use consistency::{Conclusion, NO_CONTENTION, Verdict};
use console::print::some_names;

use super::{Effect, Evidence, FaultEvidence, Writes};

pub const NO_FAULT: &str = "no fault was injected";

/// With fewer acknowledged operations, a history rarely shows an anomaly, even if the program is very buggy.
const OPERATIONS_MIN: usize = 20;

/// A piece of evidence that is missing.
struct Gap {
    sentence: String,
    /// Whether the run is undecided without this evidence.
    is_decisive: bool,
}

impl Evidence {
    pub fn conclude(&self, mut verdict: Verdict) -> Verdict {
        let gaps = [self.gaps_in_faults(), self.gaps_in_load(&verdict), self.gaps_in_pods()];
        let gaps: Vec<Gap> = gaps.into_iter().flatten().collect();
        let keepers =
            self.pods_where(|pod| pod.is_last_witness && pod.is_back == Some(false) && pod.is_read == Some(false));
        match (verdict.conclusion, gaps.iter().find(|gap| gap.is_decisive)) {
            (Conclusion::Wrong, _) if verdict.is_only_loss && !keepers.is_empty() => {
                verdict.withdraw(&format!(
                    "acknowledged writes are missing, but they may be at {}, which could not be read, and nothing was written since",
                    some_names(keepers)
                ));
            }
            (Conclusion::Wrong | Conclusion::Undecided, _) => {}
            (Conclusion::Right, Some(gap)) => {
                let former = verdict.withdraw(&gap.sentence);
                verdict.evidence.insert(0, former);
            }
            (Conclusion::Right, None) => gaps.into_iter().for_each(|gap| verdict.add_not_covered(gap.sentence)),
        }
        verdict
    }

    fn gaps_in_faults(&self) -> Vec<Gap> {
        let has_effect = self.faults.iter().any(|fault| fault.effect.is_possible());
        let gap = |fault: &FaultEvidence| match fault.effect {
            Effect::NoPacket if fault.port.is_some() => {
                Gap::new(format!("{}; behind a service, the port of the pod counts", fault.sentence()), true)
            }
            Effect::Refused | Effect::NoOperation => Gap::new(fault.sentence(), !has_effect),
            // The clients of a single pod need no network to reach it.
            Effect::NoNetwork => {
                Gap::new(fault.sentence(), self.pods_where(|pod| pod.has_answered.is_some()).len() != 1)
            }
            _ => Gap::new(fault.sentence(), false),
        };
        let mut gaps: Vec<Gap> = self.faults.iter().filter(|fault| !fault.effect.is_certain()).map(gap).collect();
        let mut met: Vec<&String> = self.faults.iter().flat_map(|fault| &fault.pods).collect();
        met.sort();
        met.dedup();
        // A pod that is gone may have had data, too.
        let mut with_data = self.pods.iter().filter(|pod| pod.is_read.is_some() || pod.is_back.is_none());
        if self.faults.is_empty() {
            gaps.push(Gap::new(NO_FAULT, false));
        } else if has_effect && with_data.all(|pod| !met.contains(&&pod.pod)) {
            let others = if met.is_empty() { String::new() } else { format!(", only {}", some_names(met)) };
            gaps.push(Gap::new(format!("no fault touched a pod with the data of the load{others}"), false));
        }
        gaps
    }

    fn gaps_in_load(&self, verdict: &Verdict) -> Vec<Gap> {
        let Writes { before, during, after, timed_out } = self.writes;
        let mut gaps = Vec::new();
        if verdict.lacks_contention {
            gaps.push(Gap::new(format!("{NO_CONTENTION}: give the load more `clients`, or a shorter `every`"), true));
        }
        if self.faults.iter().any(|fault| fault.period.is_some()) {
            let periods = [
                (before + during, "before the faults had ended", true),
                (during + after, "from the first fault on", true),
                (before, "before the first fault", false),
                (after, "after the faults had ended", false),
            ];
            for (_, period, is_decisive) in periods.into_iter().filter(|(count, ..)| *count == 0) {
                gaps.push(Gap::new(format!("no write was acknowledged {period}"), is_decisive));
            }
        }
        // A load may be small on purpose, or because replicas refuse its writes.
        if self.operations < OPERATIONS_MIN.min(timed_out) {
            let facts =
                format!("only {} operations were acknowledged, and {timed_out} writes have timed out", self.operations);
            gaps.push(Gap::new(format!("{facts}: give the load more time, or a longer `timeout`"), true));
        }
        if !self.overwritten_keys.is_empty() {
            let keys = some_names(self.overwritten_keys.iter().map(u64::to_string));
            gaps.push(Gap::new(
                format!("after a restart, these keys were written before they were read: {keys}"),
                false,
            ));
        }
        gaps
    }

    fn gaps_in_pods(&self) -> Vec<Gap> {
        let lists = [
            ("before the first fault, no response came from", self.silent_pods()),
            ("after the faults, these pods have not come back:", self.pods_where(|pod| pod.is_back == Some(false))),
            ("no final read is known to have reached", self.pods_where(|pod| pod.is_read == Some(false))),
        ];
        let lists = lists.into_iter().filter(|(_, pods)| !pods.is_empty());
        lists.map(|(words, pods)| Gap::new(format!("{words} {}", some_names(pods)), false)).collect()
    }
}

impl Gap {
    fn new(sentence: impl Into<String>, is_decisive: bool) -> Self {
        Self { sentence: sentence.into(), is_decisive }
    }
}

#[cfg(test)]
mod tests;
