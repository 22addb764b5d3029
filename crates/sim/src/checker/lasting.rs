//! A leader may plan some objects of a batch a tick later. So work that is outstanding breaks a promise only if it stays so.

use std::collections::BTreeMap;

/// How long work may be outstanding, by the clock of the leaders. They plan postponed objects with every tick.
pub(super) const PATIENCE_MS: u64 = 2_000;

/// The objects that wait without an obstacle.
#[derive(Debug)]
pub(super) struct Lasting<K>(BTreeMap<K, Idle>);

/// Since when an object waits without an obstacle.
#[derive(Debug)]
struct Idle {
    since_ms: u64,
    /// The first batch after [`PATIENCE_MS`]. A leader whose clock jumped, or that stood still, may have had no tick since then.
    overdue_since_ms: Option<u64>,
}

impl<K> Default for Lasting<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord> Lasting<K> {
    /// Takes the objects that wait after a batch, each with its complaint. Returns the first complaint that has lasted.
    pub(super) fn judge(&mut self, now_ms: u64, found: BTreeMap<K, String>) -> Result<(), String> {
        self.0.retain(|object, _| found.contains_key(object));
        for (object, why) in found {
            let idle = self.0.entry(object).or_insert(Idle { since_ms: now_ms, overdue_since_ms: None });
            match idle.overdue_since_ms {
                None if idle.since_ms + PATIENCE_MS < now_ms => idle.overdue_since_ms = Some(now_ms),
                Some(overdue_since_ms) if overdue_since_ms + PATIENCE_MS < now_ms => return Err(why),
                None | Some(_) => {}
            }
        }
        Ok(())
    }
}
