//! Evaluates the expectation `recovers`. The runner also uses it to decide when to stop waiting.

use consistency::{Conclusion, Verdict};
use console::print::some_names;
use timeline::facts::seconds;
use timeline::recovery::{Absence, AbsentPod, Recovery};
use timeline::spans::short;

/// A container counts as crash-looping after this many failed starts, if they span at least half of `patience_ms`. Some programs
/// keep exiting until their old lease has expired.
const FAILED_STARTS_MIN: usize = 3;
/// The maximum number of pods whose exit code and log lines appear in a verdict.
const PODS_SHOWN: usize = 3;

/// Decides whether the programs have recovered. A program is stuck if it has shown no progress for `patience_ms`.
pub fn judge(recovery: &Recovery, patience_ms: u64) -> Verdict {
    let Recovery { took_ms, pods_back, absent, exempt, stalled_loads, quiet_ms, unsettled } = recovery;
    let has_failed = |pod: &AbsentPod| pod.failed_starts >= FAILED_STARTS_MIN && pod.failing_ms >= patience_ms / 2;
    // An attempt that still runs may be the one that succeeds.
    let has_failed_again = absent.iter().any(|pod| has_failed(pod) && pod.absence == Absence::BackingOff);
    let keeps_ending = |pod: &AbsentPod| has_failed_again && has_failed(pod);
    let is_ready = |pod: &AbsentPod| matches!(pod.absence, Absence::Silent | Absence::Behind);
    let mut pods: Vec<&AbsentPod> = absent.iter().collect();
    pods.sort_by_key(|pod| (!keeps_ending(pod), pod.absence != Absence::BackingOff, is_ready(pod)));
    let may_return = |pod: &&&AbsentPod| match pod.absence {
        Absence::Waiting => true,
        _ if keeps_ending(pod) => false,
        Absence::Starting | Absence::BackingOff => true,
        Absence::NotReady | Absence::Silent | Absence::Behind => pod.quiet_ms.min(*quiet_ms) < patience_ms,
    };
    let wrong = |fact: String| Verdict::new(Conclusion::Wrong, format!("it does not recover: {fact}"));
    let stuck = |fact: String| wrong(format!("{fact}, and nothing has changed for {}", seconds(patience_ms)));
    let no_write = format!("no write of {} succeeds", some_names(stalled_loads));
    // The other pods may only be waiting for one that is still starting.
    let mut verdict = match (pods.iter().find(may_return), pods.first()) {
        (Some(pod), _) if pod.absence == Absence::Waiting => {
            Verdict::undecided(&format!("{} waits for the cluster ({})", short(&pod.pod), pod.status))
        }
        (Some(pod), _) => Verdict::undecided(&format!(
            "{} is still {} after {}; `ready` in a scenario, or --timeout of a check, gives it more time",
            short(&pod.pod),
            if pod.absence == Absence::Behind { "catching up" } else { "starting" },
            seconds(*took_ms)
        )),
        (None, Some(pod)) if keeps_ending(pod) => {
            wrong(format!("{} keeps exiting, {} times since the faults", short(&pod.pod), pod.failed_starts))
        }
        (None, Some(pod)) if pod.absence == Absence::Silent => {
            stuck(format!("the clients in {} get no response", short(&pod.pod)))
        }
        (None, Some(pod)) if pod.absence == Absence::Behind => {
            stuck(format!("{} is ready, but gets no new writes", short(&pod.pod)))
        }
        (None, Some(pod)) => stuck(format!("{} is not ready", short(&pod.pod))),
        (None, None) if !unsettled.is_empty() => {
            let fact = format!("{} has not settled", some_names(unsettled.iter().map(|one| &one.sentence)));
            let may_settle = *quiet_ms < patience_ms || unsettled.iter().any(|one| one.is_progress);
            if may_settle { Verdict::undecided(&format!("{fact} after {}", seconds(*took_ms))) } else { stuck(fact) }
        }
        (None, None) if !stalled_loads.is_empty() && *quiet_ms >= patience_ms => stuck(no_write),
        (None, None) if !stalled_loads.is_empty() => {
            Verdict::undecided(&format!("{no_write} yet, but pods still change"))
        }
        (None, None) if *pods_back == 0 => Verdict::undecided("no pod runs"),
        (None, None) => Verdict::new(Conclusion::Right, format!("within {}", seconds(*took_ms))),
    };
    if !exempt.is_empty() {
        let names = some_names(exempt.iter().map(|pod| short(pod)));
        verdict.not_covered.push(format!("these pods are gone, or were not required to be ready: {names}"));
    }
    for pod in pods.into_iter().filter(|pod| pod.absence != Absence::Waiting).take(PODS_SHOWN) {
        let container = format!("container {} of {}", pod.container, short(&pod.pod));
        verdict.evidence.extend(pod.exit_code.map(|code| format!("{container} last exited with code {code}")));
        verdict.evidence.extend(pod.last_lines.first().map(|_| format!("the log of {container} ends with:")));
        verdict.evidence.extend(pod.last_lines.iter().map(|line| format!("  {line}")));
    }
    verdict
}

#[cfg(test)]
mod tests {
    use consistency::Conclusion::{Right, Undecided, Wrong};

    use super::*;

    #[test]
    fn only_crashing_or_stuck_program_fails_recovery() {
        let pod =
            |absence, quiet_ms| AbsentPod { pod: "default/db-0".into(), absence, quiet_ms, ..AbsentPod::default() };
        let failing = |failed_starts, failing_ms| AbsentPod {
            failed_starts,
            failing_ms,
            exit_code: Some(3),
            last_lines: vec!["the lock is taken".into()],
            ..pod(Absence::BackingOff, 0)
        };
        for (absent, is_stalled, quiet_ms, conclusion, words) in [
            (vec![], false, 0, Right, "within"),
            (vec![], true, 59, Undecided, "no write of w succeeds yet"),
            (vec![], true, 60, Wrong, "no write of w succeeds, and nothing has changed"),
            (vec![failing(3, 30)], false, 0, Wrong, "db-0 keeps exiting"),
            (vec![failing(3, 30)], true, 0, Wrong, "exited with code 3"),
            (vec![failing(3, 30), pod(Absence::NotReady, 60)], true, 60, Wrong, "the lock is taken"),
            (vec![failing(2, 99)], true, 99, Undecided, "still starting"),
            (vec![AbsentPod { absence: Absence::Starting, ..failing(9, 99) }], false, 99, Undecided, "still starting"),
            (vec![failing(9, 29)], true, 99, Undecided, "still starting"),
            (vec![failing(9, 99), pod(Absence::NotReady, 5)], true, 99, Undecided, "still starting"),
            (vec![failing(9, 99), pod(Absence::Waiting, 99)], true, 99, Undecided, "waits for the cluster"),
            (vec![pod(Absence::NotReady, 60)], false, 60, Wrong, "db-0 is not ready"),
            (vec![pod(Absence::NotReady, 60)], false, 5, Undecided, "still starting"),
            (vec![pod(Absence::Starting, 99)], true, 99, Undecided, "still starting"),
            (vec![pod(Absence::Silent, 60)], false, 60, Wrong, "the clients in db-0 get no response"),
            (vec![pod(Absence::Behind, 60)], false, 60, Wrong, "db-0 is ready, but gets no new writes"),
            (vec![pod(Absence::Behind, 5)], false, 60, Undecided, "still catching up"),
        ] {
            let stalled_loads = is_stalled.then(|| "w".to_owned()).into_iter().collect();
            let verdict = judge(&Recovery { pods_back: 1, absent, stalled_loads, quiet_ms, ..Recovery::default() }, 60);
            assert!(verdict.conclusion == conclusion && format!("{verdict:?}").contains(words), "{words}: {verdict:?}");
        }
        assert_eq!(judge(&Recovery::default(), 60).conclusion, Undecided);
    }

    #[test]
    fn a_missing_pod_is_a_failure_and_an_unfinished_job_is_not() {
        for (is_progress, quiet_ms, conclusion) in [(false, 60, Wrong), (false, 59, Undecided), (true, 99, Undecided)] {
            let unsettled = vec![timeline::recovery::Unsettled { sentence: "it".into(), is_progress }];
            let verdict = judge(&Recovery { pods_back: 1, unsettled, quiet_ms, ..Recovery::default() }, 60);
            assert!(verdict.conclusion == conclusion && verdict.sentence.contains("it has not settled"), "{verdict:?}");
        }
    }
}
