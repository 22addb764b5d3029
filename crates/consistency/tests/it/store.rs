//! A small multi-version store that keeps exactly one isolation level, and clients that run random transactions on it.

use consistency::{Entry, Function, Kind, Level};
use serde_json::{Value, json};

const CLIENTS: usize = 5;
const ACTIVE_KEYS: usize = 8;
/// A key is retired after so many appends.
const APPENDS_PER_KEY: usize = 30;
const KEYS_PER_FINAL_READ: usize = 100;

pub(crate) fn entry(process: usize, kind: Kind, value: Value) -> Entry {
    Entry {
        process: process.into(),
        kind,
        function: Function::Txn,
        key: Value::Null,
        value,
        time: None,
        is_final: false,
        client: Value::Null,
        error: Value::Null,
        server: Value::Null,
        role: Value::Null,
    }
}

/// Runs `count` transactions and a round of final reads. One outcome in fifty is unknown.
pub(crate) fn simulate(level: Level, count: usize, seed: u64, mut record: impl FnMut(Entry)) {
    let random = fastrand::Rng::with_seed(seed);
    let lists = vec![List::default(); ACTIVE_KEYS];
    let mut store = Store { level, random, lists, active: std::array::from_fn(|key| key), commits: 0, last_value: 0 };
    let mut clients: [Option<Transaction>; CLIENTS] = Default::default();
    let mut begun = 0;
    while begun < count || clients.iter().any(Option::is_some) {
        let client = store.random.usize(..CLIENTS);
        match &mut clients[client] {
            None if begun == count => {}
            None => {
                begun += 1;
                record(entry(client, Kind::Invoke, clients[client].insert(store.begin()).request()));
            }
            Some(transaction) => match transaction.outcome {
                None => store.step(client, transaction),
                Some(outcome) => {
                    let outcome = if store.random.u8(..50) == 0 { Kind::Info } else { outcome };
                    let value = if outcome == Kind::Ok { json!(transaction.results) } else { transaction.request() };
                    record(entry(client, outcome, value));
                    clients[client] = None;
                }
            },
        }
    }
    for keys in Vec::from_iter(0..store.lists.len()).chunks(KEYS_PER_FINAL_READ) {
        let request = keys.iter().map(|key| json!(["r", key, null])).collect();
        let response = keys.iter().map(|key| json!(["r", key, store.lists[*key].at(store.commits)])).collect();
        record(Entry { is_final: true, ..entry(0, Kind::Invoke, request) });
        record(entry(0, Kind::Ok, response));
    }
}

struct Store {
    level: Level,
    random: fastrand::Rng,
    lists: Vec<List>,
    active: [usize; ACTIVE_KEYS],
    commits: u64,
    last_value: u64,
}

#[derive(Clone, Default)]
struct List {
    /// The number of each commit, and the value that it has appended.
    versions: Vec<(u64, u64)>,
    /// The client that holds the write lock.
    owner: Option<usize>,
    uncommitted: Vec<u64>,
}

impl List {
    fn at(&self, snapshot: u64) -> Vec<u64> {
        self.versions.iter().filter(|(commit, _)| *commit <= snapshot).map(|(_, value)| *value).collect()
    }

    fn has_changed_since(&self, snapshot: u64) -> bool {
        self.versions.last().is_some_and(|(commit, _)| *commit > snapshot)
    }
}

struct Transaction {
    /// Each key, with the value to append, or `None` for a read.
    plan: Vec<(usize, Option<u64>)>,
    snapshot: u64,
    results: Vec<Value>,
    outcome: Option<Kind>,
}

impl Transaction {
    fn request(&self) -> Value {
        self.plan.iter().map(|(key, value)| json!([if value.is_some() { "append" } else { "r" }, key, value])).collect()
    }
}

impl Store {
    fn begin(&mut self) -> Transaction {
        let mut plan = Vec::new();
        for _ in 0..self.random.usize(1..=4) {
            let key = &mut self.active[self.random.usize(..ACTIVE_KEYS)];
            if self.lists[*key].versions.len() >= APPENDS_PER_KEY {
                *key = self.lists.len();
                self.lists.push(List::default());
            }
            self.last_value += 1;
            plan.push((*key, self.random.bool().then_some(self.last_value)));
        }
        // An old snapshot is serializable, but not strictly.
        let age = if self.level == Level::Serializable { self.random.u64(..4) } else { 0 };
        Transaction { plan, snapshot: self.commits.saturating_sub(age), results: Vec::new(), outcome: None }
    }

    fn step(&mut self, client: usize, transaction: &mut Transaction) {
        if self.level == Level::ReadCommitted {
            transaction.snapshot = self.commits;
        }
        let Some(&(key, value)) = transaction.plan.get(transaction.results.len()) else {
            let outcome = if self.may_commit(transaction) { Kind::Ok } else { Kind::Fail };
            return self.finish(client, transaction, outcome);
        };
        let list = &mut self.lists[key];
        let is_locked = list.owner.is_some_and(|owner| owner != client);
        match value {
            Some(_) if is_locked || list.has_changed_since(transaction.snapshot) => {
                self.finish(client, transaction, Kind::Fail)
            }
            Some(value) => {
                list.owner = Some(client);
                list.uncommitted.push(value);
                transaction.results.push(json!(["append", key, value]));
            }
            None => {
                let mut values = list.at(transaction.snapshot);
                if !is_locked {
                    values.extend(&list.uncommitted);
                }
                transaction.results.push(json!(["r", key, values]));
            }
        }
    }

    fn may_commit(&self, transaction: &Transaction) -> bool {
        self.level < Level::Serializable
            || transaction.plan.iter().all(|(_, value)| value.is_none())
            || transaction.plan.iter().all(|(key, _)| !self.lists[*key].has_changed_since(transaction.snapshot))
    }

    fn finish(&mut self, client: usize, transaction: &mut Transaction, outcome: Kind) {
        self.commits += u64::from(outcome == Kind::Ok);
        transaction.outcome = Some(outcome);
        for (key, _) in &transaction.plan {
            let list = &mut self.lists[*key];
            if list.owner.take_if(|owner| *owner == client).is_some() {
                let values = std::mem::take(&mut list.uncommitted);
                if outcome == Kind::Ok {
                    list.versions.extend(values.into_iter().map(|value| (self.commits, value)));
                }
            }
        }
    }
}
