//! Compares the verdicts on serializability with a search through all orders of up to six transactions.

use std::collections::BTreeSet;

use consistency::{Conclusion, Entry, Kind, Level};
use fastrand::Rng;
use serde_json::json;

use crate::store::entry;
use crate::transactions::verdict;

const KEYS: usize = 3;

type Lists = [Vec<u32>; KEYS];

enum MicroOp {
    Append(usize, u32),
    Read(usize, Vec<u32>),
}

struct Transaction {
    micro_ops: Vec<MicroOp>,
    outcome: Kind,
    began: u64,
    ended: u64,
}

impl Transaction {
    /// The lists afterwards, if they explain its reads.
    fn apply(&self, mut lists: Lists) -> Option<Lists> {
        for micro_op in &self.micro_ops {
            match micro_op {
                MicroOp::Append(key, value) => lists[*key].push(*value),
                MicroOp::Read(key, list) if self.outcome == Kind::Ok && *list != lists[*key] => return None,
                MicroOp::Read(..) => {}
            }
        }
        Some(lists)
    }

    fn entries(&self, process: usize) -> [Entry; 2] {
        let value = self.micro_ops.iter().map(|micro_op| match micro_op {
            MicroOp::Append(key, value) => json!(["append", key, value]),
            MicroOp::Read(key, list) => json!(["r", key, list]),
        });
        [(Kind::Invoke, self.began), (self.outcome, self.ended)]
            .map(|(kind, time)| Entry { time: Some(time), ..entry(process, kind, value.clone().collect()) })
    }
}

/// Whether an order of all acknowledged transactions and some unknown ones explains the reads.
fn has_order(lists: &Lists, rest: &[&Transaction], level: Level) -> bool {
    let acknowledged = rest.iter().filter(|one| one.outcome == Kind::Ok);
    let Some(first_end) = acknowledged.map(|one| one.ended).min() else { return true };
    rest.iter().enumerate().any(|(index, next)| {
        let others = [&rest[..index], &rest[index + 1..]].concat();
        next.outcome != Kind::Fail
            && (level == Level::Serializable || next.began < first_end)
            && next.apply(lists.clone()).is_some_and(|lists| has_order(&lists, &others, level))
    })
}

/// Transactions on a faulty store: they may read old snapshots, and lists are shuffled or cut.
fn generate(random: &mut Rng) -> Vec<Transaction> {
    let mut snapshots = vec![Lists::default()];
    let mut transactions = Vec::new();
    let mut value = 0;
    for index in 0..random.u64(2..=6) {
        let mut latest = snapshots.last().unwrap().clone();
        let mut view = if random.bool() { &latest } else { random.choice(&snapshots).unwrap() }.clone();
        let mut micro_ops = Vec::new();
        for _ in 0..random.usize(1..=4) {
            let key = random.usize(..KEYS);
            match random.u8(..30) {
                0 => random.shuffle(&mut latest[key]),
                1 => view[key].truncate(random.usize(..3)),
                2 => view[key].push(random.u32(1..8)),
                _ => {}
            }
            if random.bool() {
                value += 1;
                latest[key].push(value);
                view[key].push(value);
                micro_ops.push(MicroOp::Append(key, value));
            } else {
                micro_ops.push(MicroOp::Read(key, view[key].clone()));
            }
        }
        let outcome = [Kind::Fail, Kind::Info, Kind::Info].get(random.usize(..15)).copied().unwrap_or(Kind::Ok);
        if outcome == Kind::Ok || random.bool() {
            snapshots.push(latest);
        }
        // Beginnings are even and ends are odd, so that they never coincide.
        let began = 2 * (index + random.u64(..3));
        transactions.push(Transaction { micro_ops, outcome, began, ended: began + 1 + 2 * random.u64(..3) });
    }
    transactions
}

#[test]
fn a_history_is_wrong_exactly_if_no_order_explains_it() {
    let cases = 3_000;
    let mut wrong = 0;
    for seed in 0..cases {
        let transactions = generate(&mut Rng::with_seed(seed));
        let entries: Vec<_> = transactions.iter().enumerate().flat_map(|(process, one)| one.entries(process)).collect();
        for level in [Level::Serializable, Level::StrictSerializable] {
            let found = verdict(&entries, level);
            let is_wrong = !has_order(&Lists::default(), &Vec::from_iter(&transactions), level);
            assert_eq!(found.conclusion == Conclusion::Wrong, is_wrong, "seed {seed}: {}\n{found:#?}", json!(entries));
            assert_eq!(BTreeSet::from_iter(&found.blamed).len(), found.blamed.len(), "seed {seed}: {found:#?}");
            wrong += u64::from(is_wrong && level == Level::Serializable);
        }
    }
    assert!((cases / 5..cases * 4 / 5).contains(&wrong), "both verdicts must be common, but {wrong} are wrong");
}
