//! Finds the periods in which the clients in a pod got errors, even if the pod was running and ready.

use std::collections::BTreeMap;

use consistency::{Function, Kind};
use timeline::facts::Facts;
use timeline::spans::Span;

/// The shortest period of errors to report. A shorter one may be just a transaction conflict or one broken connection.
const PERIOD_MS_MIN: u64 = 1_000;

/// Returns the periods in which operations failed, each with its pod as `NAMESPACE/NAME`. Reads and writes are counted apart, since
/// either may fail alone.
pub(crate) fn periods(facts: &Facts) -> Vec<(&str, Span)> {
    let mut periods = Vec::new();
    for history in &facts.histories {
        let mut began_ms = BTreeMap::new();
        let mut open = BTreeMap::<(&str, bool), Span>::new();
        // Skip compare-and-set operations, because they can fail on a healthy server, too.
        for entry in history.entries.iter().filter(|entry| entry.function != Function::Cas) {
            let at_ms = history.time_ms(entry);
            let Some(pod) = history.pod_of(entry) else { continue };
            let key = (pod, entry.function == Function::Read);
            if entry.kind == Kind::Invoke {
                began_ms.insert(entry.process.as_u64(), at_ms);
            } else if entry.kind == Kind::Ok || !entry.role.is_null() {
                periods.extend(open.remove(&key).map(|span| (pod, span)));
            } else {
                let since_ms = began_ms.get(&entry.process.as_u64()).copied().unwrap_or(at_ms);
                open.entry(key).or_insert(since_ms..at_ms).end = at_ms;
            }
        }
        // These periods were still open at the end of the run.
        let unended = open.into_iter().filter(|(_, span)| is_long(span));
        periods.extend(unended.map(|((pod, _), span)| (pod, span.start..span.end.max(facts.ended_ms))));
    }
    periods.retain(|(_, span)| is_long(span));
    periods.sort_by_key(|(pod, span)| (*pod, span.start));
    periods.dedup_by(|(pod, later), (earlier_pod, earlier)| {
        let overlaps = pod == earlier_pod && later.start <= earlier.end;
        if overlaps {
            earlier.end = earlier.end.max(later.end);
        }
        overlaps
    });
    periods
}

pub(crate) const fn is_long(span: &Span) -> bool {
    span.end.saturating_sub(span.start) >= PERIOD_MS_MIN
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use timeline::facts::LoadHistory;

    use super::*;

    #[test]
    fn failed_writes_count_except_on_replicas() {
        for (role, expected) in [(None, vec![("default/db-0", 1_000..3_510)]), (Some("replica"), vec![])] {
            let operation = |function, at_ms: u64, kind| {
                [("invoke", at_ms), (kind, at_ms + 10)].map(|(kind, at_ms)| {
                    let entry = json!({"process": 0, "type": kind, "f": function, "time": at_ms * 1_000_000, "client": "db-0", "role": role});
                    serde_json::from_value(entry).unwrap()
                })
            };
            let entries = [
                operation("add", 0, "ok"),
                operation("add", 1_000, "fail"),
                operation("read", 2_000, "ok"),
                operation("read", 2_500, "fail"),
                operation("add", 3_000, "info"),
                operation("read", 3_500, "fail"),
                operation("read", 3_600, "ok"),
                operation("add", 4_000, "ok"),
                operation("add", 5_000, "fail"),
            ];
            let history = LoadHistory {
                load: "writes".into(),
                model: consistency::Model::Set,
                began_ms: 0,
                pods: ["default/db-0".to_owned()].into(),
                versions: [].into(),
                server: None,
                entries: entries.concat().into(),
            };
            assert_eq!(periods(&Facts { histories: vec![history], ..Facts::default() }), expected);
        }
    }
}
