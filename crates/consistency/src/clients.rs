//! What clients noticed: how many operations were acknowledged, how long they took, and when no write was possible.

use std::collections::BTreeMap;

use crate::entry::Kind;
use crate::reading::Operation;
use crate::verdict::{Words, length};

/// More clients get no sentence of their own.
const CLIENTS_MAX: usize = 32;

/// One sentence for all clients, and one for each.
pub(crate) fn describe(words: &Words<'_>) -> Vec<String> {
    let all: Vec<&Operation> = words.history.operations.iter().collect();
    let mut clients = BTreeMap::<_, Vec<&Operation>>::new();
    all.iter().for_each(|operation| clients.entry(operation.client).or_default().push(operation));
    let each = clients.values().filter(|_| (2..=CLIENTS_MAX).contains(&clients.len()));
    let mut sentences: Vec<_> = each.map(|own| sentence(words, &words.history.client(own[0]), own)).collect();
    sentences.sort();
    sentences.insert(0, sentence(words, "all clients", &all));
    sentences
}

fn sentence(words: &Words<'_>, who: &str, operations: &[&Operation]) -> String {
    let [ok, failed, unknown] =
        [Kind::Ok, Kind::Fail, Kind::Info].map(|kind| operations.iter().filter(|one| one.outcome == kind).count());
    let mut parts = vec![format!("{who}: {ok} ok, {failed} failed, {unknown} unknown")];
    if words.history.has_times {
        parts.extend(latency(operations));
        parts.extend(longest_outage(words, operations));
    }
    parts.join("; ")
}

fn latency(operations: &[&Operation]) -> Option<String> {
    let acknowledged = operations.iter().filter(|one| one.outcome == Kind::Ok);
    let mut times: Vec<u64> = acknowledged.map(|one| one.last().0 - one.began.0).collect();
    times.sort_unstable();
    let quantile = |percent: usize| Some(length(times[(times.len() * percent).div_ceil(100).checked_sub(1)?]));
    Some(format!("p50 {}, p99 {}, max {}", quantile(50)?, quantile(99)?, quantile(100)?))
}

/// The longest time without an acknowledged write, between the first write and the last.
fn longest_outage(words: &Words<'_>, operations: &[&Operation]) -> Option<String> {
    let writes = || operations.iter().filter(|one| one.is_write());
    let mut moments = vec![writes().map(|one| one.began).min()?, writes().map(|one| one.last()).max()?];
    moments.extend(writes().filter(|one| one.outcome == Kind::Ok).map(|one| one.last()));
    moments.sort_unstable();
    let gap = moments.windows(2).max_by_key(|pair| pair[1].0 - pair[0].0)?;
    let has_ended = writes().any(|one| one.outcome == Kind::Ok && gap[1] <= one.last());
    let (lasted, until) = (length(gap[1].0 - gap[0].0), if has_ended { "" } else { " to the end" });
    Some(format!("longest time without a write {lasted}, from {}{until}", words.moment(gap[0])))
}
