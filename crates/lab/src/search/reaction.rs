//! Decides when a program has reacted to a lasting fault, so that the fault can end.

use runner::model_load::writes::{Write, WriteOutcome};

/// The other pods must have taken writes for so long.
const WORKING_MS: u64 = 2_000;
/// In a store with shards, fewer writes may succeed by luck. A slow load gets by with the second value.
const WRITES_MIN: usize = 10;
const SLOW_WORKING_MS: u64 = 6_000;
/// A write that takes longer is disturbed.
const HANGING_MS: u64 = 1_500;
/// If clients notice nothing, a failure detector gets so long to show itself in a log.
const UNNOTICED_MS: u64 = 10_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reaction {
    /// The clients of the other pods were disturbed, and work again.
    Recovered,
    /// Those clients have noticed nothing, so the program may still react later.
    Unnoticed,
}

/// `writes` are those that the fault has spared, from `began_ms` on. `news_ms` is the first unusual event in another pod.
pub(crate) fn reaction(writes: &[Write], news_ms: Option<u64>, began_ms: u64, now_ms: u64) -> Option<Reaction> {
    let began = |outcome| writes.iter().filter(move |write| write.outcome == outcome).map(|write| write.began_ms);
    let hanging = began(WriteOutcome::Pending).filter(|at_ms| at_ms + HANGING_MS <= now_ms).map(|_| now_ms);
    let troubled_ms = began(WriteOutcome::Troubled).chain(hanging).max();
    let working: Vec<u64> = began(WriteOutcome::Acknowledged).filter(|at_ms| Some(*at_ms) > troubled_ms).collect();
    let first_ms = *working.iter().min()?;
    let last_ms = *working.iter().max()?;
    if last_ms - first_ms < if working.len() >= WRITES_MIN { WORKING_MS } else { SLOW_WORKING_MS } {
        return None;
    }
    if troubled_ms.is_some() || first_ms >= began_ms + HANGING_MS {
        return Some(Reaction::Recovered);
    }
    let has_logged = news_ms.is_some_and(|at_ms| at_ms + WORKING_MS <= now_ms);
    (has_logged || now_ms >= began_ms + UNNOTICED_MS).then_some(Reaction::Unnoticed)
}

#[cfg(test)]
mod tests {
    use super::Reaction::{Recovered, Unnoticed};
    use super::WriteOutcome::{Acknowledged, Pending, Refused, Troubled};
    use super::*;

    /// The second of the reaction, if a write begins in each tenth of a second.
    fn second(news_ms: Option<u64>, outcome: fn(u64) -> WriteOutcome) -> Option<(u64, Reaction)> {
        let write = |tenth| Write { began_ms: tenth * 100, pod: String::new(), server: None, outcome: outcome(tenth) };
        (0..45).find_map(|second| {
            let writes: Vec<Write> = (0..=second * 10).map(write).collect();
            Some((second, reaction(&writes, news_ms, 0, second * 1_000)?))
        })
    }

    #[test]
    fn a_fault_ends_soon_after_the_others_work_again() {
        assert_eq!(second(None, |tenth| if tenth < 200 { Refused } else { Acknowledged }), Some((22, Recovered)));
        assert_eq!(
            second(Some(0), |tenth| if tenth < 150 && tenth % 3 == 2 { Troubled } else { Acknowledged }),
            Some((17, Recovered))
        );
        assert_eq!(second(Some(3_000), |_| Acknowledged), Some((5, Unnoticed)));
        assert_eq!(second(None, |_| Acknowledged), Some((10, Unnoticed)));
        assert_eq!(second(None, |tenth| if tenth == 0 { Pending } else { Acknowledged }), None);
    }
}
