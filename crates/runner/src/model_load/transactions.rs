//! Generates list-append transactions. Only a few keys are active at a time, so that transactions conflict. Keys are retired
//! soon, so that reads stay small.

use serde_json::{Value, json};
use sim::chance::Chance;

const STEPS_MAX: u64 = 4;
/// A key is retired after this many appends.
const APPENDS_MAX: u32 = 32;
/// The maximum number of keys in one final read.
const FINAL_KEYS_MAX: usize = 100;

#[derive(Debug)]
pub(super) struct Transactions {
    active: Vec<ActiveKey>,
    last_key: u64,
    /// The last value that was appended. Values are unique across all keys.
    last_value: u64,
}

#[derive(Debug)]
struct ActiveKey {
    key: u64,
    appends: u32,
}

impl Transactions {
    pub(super) fn new(keys: u32) -> Self {
        let last_key = keys.into();
        Self { active: (1..=last_key).map(|key| ActiveKey { key, appends: 0 }).collect(), last_key, last_value: 0 }
    }

    /// The steps of the next transaction.
    pub(super) fn draw(&mut self, chance: &mut Chance) -> Value {
        (0..chance.between(1..=STEPS_MAX)).map(|_| self.step(chance)).collect()
    }

    /// The steps of a transaction that only reads.
    pub(super) fn draw_reads(&self, chance: &mut Chance) -> Value {
        let count = chance.between(1..=STEPS_MAX);
        let keys = (0..count).map(|_| self.active[chance.below(self.active.len() as u64) as usize].key);
        keys.map(|key| json!(["r", key, null])).collect()
    }

    fn step(&mut self, chance: &mut Chance) -> Value {
        let index = chance.between(0..=self.active.len() as u64 - 1) as usize;
        let active = &mut self.active[index];
        let key = active.key;
        if chance.between(0..=1) == 0 {
            return json!(["r", key, null]);
        }
        active.appends += 1;
        if active.appends == APPENDS_MAX {
            self.last_key += 1;
            *active = ActiveKey { key: self.last_key, appends: 0 };
        }
        self.last_value += 1;
        json!(["append", key, self.last_value])
    }

    /// Transactions that together read every key.
    pub(super) fn all_reads(&self) -> Vec<Value> {
        let steps: Vec<Value> = (1..=self.last_key).map(|key| json!(["r", key, null])).collect();
        steps.chunks(FINAL_KEYS_MAX).map(Value::from).collect()
    }
}

fn steps(transaction: &Value) -> impl Iterator<Item = &Value> {
    transaction.as_array().into_iter().flatten()
}

/// The values that a transaction appends.
pub(super) fn appended(transaction: &Value) -> impl Iterator<Item = &Value> {
    steps(transaction).filter(|step| step[0] == "append").map(|step| &step[2])
}

/// The values in the reads of a transaction.
pub(super) fn seen(transaction: &Value) -> impl Iterator<Item = &Value> {
    steps(transaction).filter_map(|step| step[2].as_array()).flatten()
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use sim::chance::Stream;

    use super::*;

    #[test]
    fn values_are_unique_lists_stay_short_and_the_final_reads_have_every_key() {
        let mut transactions = Transactions::new(3);
        let mut chance = Chance::new(1, Stream::Clients);
        let mut lengths = BTreeMap::<u64, u32>::new();
        let mut values = BTreeSet::new();
        for _ in 0..4_000 {
            for step in steps(&transactions.draw(&mut chance)).filter(|step| step[0] == "append") {
                *lengths.entry(step[1].as_u64().unwrap()).or_default() += 1;
                assert!(values.insert(step[2].as_u64()));
            }
        }
        assert_eq!(lengths.values().max(), Some(&APPENDS_MAX));
        let reads = transactions.all_reads();
        assert_eq!(reads.len(), 2);
        assert!(lengths.keys().all(|key| reads.iter().flat_map(steps).any(|step| step[1] == *key)));
    }
}
