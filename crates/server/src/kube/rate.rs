//! Limits how often each caller does something.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

/// Counts the requests of the present second, and forgets their callers with it.
#[derive(Debug)]
pub(super) struct Rate {
    max: u32,
    counts: Mutex<(u64, BTreeMap<String, u32>)>,
}

impl Rate {
    pub(super) fn new(max: u32) -> Self {
        Self { max, counts: Mutex::default() }
    }

    /// Counts a request, and says whether it is within the limit.
    pub(super) fn allows(&self, caller: &str, now_ms: u64) -> bool {
        let (second, counts) = &mut *self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        if std::mem::replace(second, now_ms / 1_000) != now_ms / 1_000 {
            counts.clear();
        }
        let count = counts.entry(caller.to_owned()).or_default();
        *count = count.saturating_add(1);
        *count <= self.max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_caller_has_its_own_count_for_each_second() {
        let rate = Rate::new(1);
        let requests = [("a", 0), ("a", 999), ("b", 999), ("a", 1_000)];
        assert_eq!(requests.map(|(caller, at_ms)| rate.allows(caller, at_ms)), [true, false, true, true]);
    }
}
