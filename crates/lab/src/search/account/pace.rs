//! Learns from runs without faults how long an operator pauses in its work, and which writes it also makes at rest.

use std::collections::BTreeMap;

use fault_hooks::RequestPattern;
use scenario::operator::{Operator, QUIET_MS_DEFAULT};
use scenario::writing::time;
use scenario::yaml::Yaml;
use timeline::Timeline;
use timeline::facts::Facts;
use trace::{Trace, step_writes};

/// The least time for which an operator may go on changing objects.
const WITHIN_MS_MIN: u64 = 60_000;

/// Fills in what the scenario does not say.
pub(super) fn learn(given: &Operator, runs: &[Timeline]) -> Operator {
    let mut operator = given.clone();
    operator.ignored.extend(runs.iter().flat_map(|run| heartbeats(given, &run.facts)));
    let (mut pause_ms, mut work_ms) = (0_u64, 0_u64);
    // The long rest of a later run may have the write of a timer, which is no pause in the work.
    for run in runs.iter().take(super::PLAIN_RUNS) {
        let writing = run.facts.steps.iter().filter(|step| !step_writes::of_step(&Trace::behind(run), step).is_empty());
        let causes: Vec<u64> = [run.facts.began_ms].into_iter().chain(writing.map(|step| step.at_ms)).collect();
        let mut last_ms = 0;
        for request in run.facts.requests.iter().filter(|request| operator.is_work(request)) {
            let Some(&cause_ms) = causes.iter().rfind(|at_ms| **at_ms <= request.at_ms) else { continue };
            pause_ms = pause_ms.max(request.at_ms - cause_ms.max(last_ms));
            work_ms = work_ms.max(request.at_ms - cause_ms);
            last_ms = request.at_ms;
        }
    }
    operator.quiet_ms.get_or_insert((2 * pause_ms).next_multiple_of(1_000).max(QUIET_MS_DEFAULT));
    operator.within_ms.get_or_insert((4 * work_ms).next_multiple_of(1_000).max(WITHIN_MS_MIN));
    operator
}

pub(super) fn steps_ended_ms(facts: &Facts) -> u64 {
    facts.steps.last().map_or(facts.began_ms, |step| step.at_ms + step.took_ms)
}

/// The longest time that the steps of a run without faults have taken.
pub(super) fn steps_ms(runs: &[Timeline]) -> u64 {
    let lengths = runs.iter().map(|run| steps_ended_ms(&run.facts).saturating_sub(run.facts.began_ms));
    lengths.max().unwrap_or(0).next_multiple_of(1_000)
}

/// The writes that were repeated after the last step, and were not overdue when the run ended.
pub(super) fn heartbeats(operator: &Operator, facts: &Facts) -> Vec<RequestPattern> {
    let steps_ended_ms = steps_ended_ms(facts);
    let mut times = BTreeMap::<RequestPattern, Vec<u64>>::new();
    for request in facts.requests.iter().filter(|request| operator.is_work(request)) {
        times.entry(RequestPattern::of(request)).or_default().push(request.at_ms);
    }
    times.retain(|_, times| {
        let late = &times[times.partition_point(|at_ms| *at_ms < steps_ended_ms)..];
        let interval_ms = late.windows(2).map(|pair| pair[1] - pair[0]).max();
        let due_ms = interval_ms.zip(late.last()).map(|(interval_ms, last_ms)| last_ms + interval_ms + 1_000);
        times.len() >= 3 && due_ms.is_some_and(|due_ms| due_ms >= facts.ended_ms)
    });
    times.into_keys().collect()
}

/// The field `operator` of a scenario. The command stays as it is `typed`, with its parameters.
pub(super) fn to_field(operator: &Operator, typed: Option<&Yaml>) -> Yaml {
    let mut fields = typed.cloned().map(Yaml::into_fields).unwrap_or_default();
    fields.insert("account".to_owned(), operator.account.clone().into());
    for (name, ms) in [("quiet", operator.quiet_ms), ("within", operator.within_ms), ("backoff", operator.backoff_ms)] {
        fields.extend(ms.map(|ms| (name.to_owned(), time(ms).into())));
    }
    if !operator.ignored.is_empty() {
        fields.insert(
            "ignore".to_owned(),
            Yaml::List(operator.ignored.iter().map(|one| one.to_string().into()).collect()),
        );
    }
    Yaml::Map(fields)
}

#[cfg(test)]
mod tests {
    use runner::operator::example_requests as requests;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_write_that_goes_on_to_the_end_is_ignored_and_the_others_give_the_pause() {
        let text =
            "1 patch sets/a, 2 patch sets/a, 5 patch beats/a, 9 patch sets/a, 15 patch beats/a, 25 patch beats/a";
        let facts = Facts { requests: requests(text), ended_ms: 30_000, ..Facts::default() };
        let operator = learn(&Operator::default(), &[Timeline { facts, ..Timeline::default() }]);
        let expected = json!({"account": "", "quiet": "14s", "within": "60s", "ignore": ["patch beats/a"]});
        assert_eq!(to_field(&operator, None), Yaml::from(expected));
    }
}
