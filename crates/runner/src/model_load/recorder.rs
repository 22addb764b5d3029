//! Generates the operations of a load, and records them with timestamps from one monotonic clock.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use consistency::{Entry, Function, Kind, Model};
use scenario::model_load::ModelLoad;
use serde::Serialize;
use serde_json::{Value, json};
use sim::chance::{Chance, Stream};
use timeline::facts::{APPLICATION, Change, LoadHistory};
use tokio::time::Instant;

use super::transactions::{self, Transactions};
use crate::now_ms;

/// The clients stop when a load has this many operations.
const OPERATIONS_MAX: usize = 1_000_000;
/// Replaces `OPERATIONS_MAX` for transactions, which take more memory.
const TRANSACTIONS_MAX: usize = 250_000;
/// How often each client reads the whole set.
const SET_READ_EVERY: Duration = Duration::from_secs(1);
const BLOCKED_MAX: Duration = Duration::from_secs(3);
/// Once the reads of a set have returned this many values, only the final reads are recorded.
const READ_VALUES_MAX: usize = 2_000_000;

/// An operation, in the form that is sent to a long-running program.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Request {
    #[serde(rename = "f")]
    pub(super) function: Function,
    #[serde(skip_serializing_if = "Value::is_null")]
    pub(super) key: Value,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) padding: String,
    #[serde(skip_serializing_if = "Value::is_null")]
    pub(super) value: Value,
    #[serde(skip)]
    pub(super) is_final: bool,
}

impl Request {
    pub(super) const fn new(function: Function, key: Value, value: Value) -> Self {
        Self { function, key, padding: String::new(), value, is_final: false }
    }

    pub(super) fn is_read(&self) -> bool {
        match self.function {
            Function::Txn => transactions::appended(&self.value).next().is_none(),
            function => function == Function::Read,
        }
    }
}

/// The outcome of an operation.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Answer {
    /// The operation succeeded. Holds the value of a read or the steps of a transaction.
    Done(Value),
    Failed(String),
    Unknown(String),
    /// No answer came in time.
    Silent(String),
}

/// The outcome of an operation, with further information from the program.
#[derive(Debug)]
pub(super) struct Response {
    pub(super) answer: Answer,
    /// The name or the address of the server that has answered.
    pub(super) server: Option<String>,
    /// The server's role, such as `replica`, if that was why it rejected the operation.
    pub(super) role: Option<String>,
    /// For an acknowledged read, the error that the program treated as an empty result.
    pub(super) error: Option<String>,
    /// Whether the client does not support this server.
    pub(super) is_unsupported: bool,
    /// Whether the server has rejected the login.
    pub(super) is_denied: bool,
}

impl From<Answer> for Response {
    fn from(answer: Answer) -> Self {
        Self { answer, server: None, role: None, error: None, is_unsupported: false, is_denied: false }
    }
}

impl Answer {
    /// Returns why the operation was not acknowledged, or `None` if it was.
    pub(super) fn reason(&self) -> Option<&str> {
        match self {
            Self::Done(_) => None,
            Self::Failed(reason) | Self::Unknown(reason) | Self::Silent(reason) => Some(reason),
        }
    }
}

/// The values that a load has added to its set.
#[derive(Debug)]
pub struct Additions {
    /// The time of each acknowledgement with its value, ordered by time.
    pub acknowledged: Vec<(u64, u64)>,
    /// All values from 1 to this one were sent.
    pub highest: u64,
}

/// The recorder's state for one client.
#[derive(Debug)]
pub(super) struct Caller {
    name: String,
    /// `NAMESPACE/NAME` of the pod in which the client runs.
    pod: String,
    number: u32,
    /// The client's process number in the history. It changes after an unknown outcome, because that operation may never end.
    process: u64,
    read_at: Instant,
    /// Whether the client has written since its last read. A slow client must still write between its reads.
    has_written: bool,
    pub(super) has_had_answer: bool,
    /// Whether the client's last operation failed for a reason other than the server's role.
    pub(super) has_failed: bool,
    /// The register keys that the client must read before writing them, because another server may have taken over.
    unread_keys: BTreeSet<u64>,
    /// The start of the client's current streak of failed reads.
    blocked_at: Option<Instant>,
}

impl Caller {
    fn is_application(&self) -> bool {
        self.name == APPLICATION
    }

    /// Whether the client is due to read the whole set.
    pub(super) fn is_read_due(&self) -> bool {
        self.has_written && !self.is_application() && SET_READ_EVERY <= self.read_at.elapsed()
    }

    /// Whether the client may write without reading first. A server may refuse all reads, and yet accept writes.
    pub(super) fn is_write_overdue(&self) -> bool {
        self.blocked_at.is_some_and(|at| at.elapsed() >= BLOCKED_MAX)
    }
}

#[derive(Debug)]
pub(super) struct Recorder {
    load: String,
    model: Model,
    functions: Vec<Function>,
    keys: u32,
    size: Option<RangeInclusive<u64>>,
    began: Instant,
    began_ms: u64,
    chance: Chance,
    transactions: Transactions,
    entries: Vec<Entry>,
    /// The writes.
    changes: Vec<Change>,
    /// How many clients, processes and written values there have been.
    callers: u32,
    processes: u64,
    values: u64,
    read_values: usize,
    /// The value that was last acknowledged for each key of a register.
    latest: BTreeMap<String, u64>,
    /// For each pod with clients, the start of the latest operation that got a response.
    pub(super) answered_ms: BTreeMap<String, u64>,
    /// When the latest acknowledged write began.
    pub(super) written_ms: Option<u64>,
    pub(super) server: Option<timeline::server::Server>,
    /// For each pod with clients, the reason for the last unacknowledged operation.
    pub(super) last_errors: BTreeMap<String, String>,
    /// When the application's latest acknowledged write began. The fields above do not include the application.
    pub(super) entered_ms: Option<u64>,
    /// When the application's latest unacknowledged write began.
    pub(super) refused_ms: Option<u64>,
    /// When each value of a set was chosen.
    chosen_ms: Vec<u64>,
    /// For each pod, the highest value in its last read of the set, and the time at which that value last changed.
    highest: BTreeMap<String, (u64, u64)>,
}

impl Recorder {
    pub(super) fn new(load: &str, model: &ModelLoad, seed: u64) -> Self {
        Self {
            load: load.to_owned(),
            model: model.model,
            functions: model.functions.clone(),
            keys: model.keys,
            size: model.size.clone(),
            began: Instant::now(),
            began_ms: now_ms(),
            chance: Chance::new(seed, Stream::Clients),
            transactions: Transactions::new(model.keys),
            entries: Vec::new(),
            changes: Vec::new(),
            callers: 0,
            processes: 0,
            values: 0,
            read_values: 0,
            latest: BTreeMap::new(),
            answered_ms: BTreeMap::new(),
            written_ms: None,
            server: None,
            last_errors: BTreeMap::new(),
            entered_ms: None,
            refused_ms: None,
            chosen_ms: Vec::new(),
            highest: BTreeMap::new(),
        }
    }

    pub(super) fn add_caller(&mut self, name: String, pod: &str) -> Caller {
        self.callers += 1;
        Caller {
            name,
            pod: pod.to_owned(),
            number: self.callers - 1,
            process: self.next_process(),
            read_at: Instant::now(),
            has_written: false,
            has_had_answer: false,
            has_failed: false,
            unread_keys: BTreeSet::new(),
            blocked_at: None,
        }
    }

    const fn next_process(&mut self) -> u64 {
        self.processes += 1;
        self.processes - 1
    }

    pub(super) fn operations(&self) -> usize {
        self.entries.len() / 2
    }

    /// Returns the limit on the number of operations if the load has reached it.
    pub(super) fn reached_limit(&self) -> Option<usize> {
        let limit = if self.model == Model::Append { TRANSACTIONS_MAX } else { OPERATIONS_MAX };
        (self.operations() >= limit).then_some(limit)
    }

    /// Whether clients may still record reads other than the final reads.
    pub(super) fn may_read(&self) -> bool {
        self.model != Model::Set || self.read_values < READ_VALUES_MAX
    }

    /// Chooses the client's next operation. Each value is written only once, so that a read identifies the write that it saw.
    pub(super) fn choose(&mut self, caller: &mut Caller) -> Request {
        let (function, key) = match self.model {
            Model::Set if caller.is_read_due() && self.may_read() => (Function::Read, Value::Null),
            Model::Set => (Function::Add, Value::Null),
            Model::Append => (Function::Txn, Value::Null),
            Model::Register => {
                let function = *self.chance.pick(&self.functions).expect("invariant: a register has operations");
                let key = self.chance.between(1..=self.keys.into());
                let function = match caller.is_write_overdue() {
                    // Prefer compare-and-set: the server may recover right now, and a plain write would hide that it has lost the key.
                    true if self.functions.contains(&Function::Cas) => Function::Cas,
                    false if caller.unread_keys.contains(&key) => Function::Read,
                    _ => function,
                };
                (function, key.into())
            }
        };
        caller.has_written = function != Function::Read;
        self.values += u64::from(function != Function::Read);
        if function == Function::Add {
            self.chosen_ms.push(now_ms());
        }
        let (function, value) = match (function, self.latest.get(&key.to_string())) {
            (Function::Read, _) => (function, Value::Null),
            (Function::Txn, _) => (function, self.transactions.draw(&mut self.chance)),
            (Function::Cas, Some(old)) => (function, json!([old, self.values])),
            (Function::Cas, None) => (Function::Write, json!(self.values)),
            (Function::Add | Function::Write, _) => (function, json!(self.values)),
        };
        let padding = if function == Function::Add { self.draw_padding() } else { String::new() };
        Request { padding, ..Request::new(function, key, value) }
    }

    /// Random letters, which a database cannot compress much.
    fn draw_padding(&mut self) -> String {
        let len = self.size.clone().map_or(0, |size| self.chance.between(size));
        (0..len).map(|_| char::from(b'a' + self.chance.below(26) as u8)).collect()
    }

    /// The next operation of a client that only reads. `None` if the read of a whole set is not due.
    pub(super) fn choose_read(&mut self, caller: &Caller) -> Option<Request> {
        let is_due = !caller.has_had_answer || caller.read_at.elapsed() >= SET_READ_EVERY;
        let (function, key, value) = match self.model {
            Model::Set if is_due && self.may_read() => (Function::Read, Value::Null, Value::Null),
            Model::Set => return None,
            Model::Register => (Function::Read, self.chance.between(1..=self.keys.into()).into(), Value::Null),
            Model::Append => (Function::Txn, Value::Null, self.transactions.draw_reads(&mut self.chance)),
        };
        Some(Request::new(function, key, value))
    }

    /// Notes the highest value that a client's pod has returned. The read need not be in the history.
    pub(super) fn note_read(&mut self, caller: &mut Caller, answer: &Answer) {
        caller.read_at = Instant::now();
        let Answer::Done(Value::Array(values)) = answer else { return };
        let highest = values.iter().filter_map(Value::as_u64).filter(|value| *value <= self.values).max().unwrap_or(0);
        if self.highest.get(&caller.pod).is_none_or(|(known, _)| *known != highest) {
            self.highest.insert(caller.pod.clone(), (highest, now_ms()));
        }
    }

    /// If the pod's last read had no value written since `since_ms`, returns the time at which the highest value read from it
    /// last changed. Returns `None` if the pod has caught up or has not been read.
    pub(super) fn behind_since(&self, pod: &str, since_ms: u64) -> Option<u64> {
        let (highest, changed_ms) = *self.highest.get(pod)?;
        let earlier = self.chosen_ms.partition_point(|at_ms| *at_ms < since_ms);
        (highest <= earlier as u64).then_some(changed_ms)
    }

    /// Returns read requests that together cover all the data.
    pub(super) fn all_reads(&self, is_final: bool) -> Vec<Request> {
        let read = |key| Request { is_final, ..Request::new(Function::Read, key, Value::Null) };
        match self.model {
            Model::Set => vec![read(Value::Null)],
            Model::Register => (1..=self.keys).map(|key| read(key.into())).collect(),
            Model::Append => {
                let transaction = |value| Request { is_final, ..Request::new(Function::Txn, Value::Null, value) };
                self.transactions.all_reads().into_iter().map(transaction).collect()
            }
        }
    }

    /// The acknowledged values of a set or of all lists, the newest last.
    pub(super) fn added_values(&self) -> Vec<String> {
        let mut values = Vec::new();
        for entry in self.entries.iter().filter(|entry| entry.kind == Kind::Ok) {
            match entry.function {
                Function::Add => values.push(entry.value.to_string()),
                Function::Txn => values.extend(transactions::appended(&entry.value).map(Value::to_string)),
                Function::Read | Function::Write | Function::Cas => {}
            }
        }
        values
    }

    pub(super) fn additions(&self) -> Additions {
        let acknowledged =
            self.entries.iter().filter(|entry| entry.kind == Kind::Ok && entry.function == Function::Add);
        let with_time = |entry: &Entry| Some((self.began_ms + entry.time? / 1_000_000, entry.value.as_u64()?));
        Additions { acknowledged: acknowledged.filter_map(with_time).collect(), highest: self.values }
    }

    /// Records the start of an operation, and returns its time for [`Self::end`].
    pub(super) fn begin(&mut self, caller: &Caller, request: &Request) -> Duration {
        self.push(caller, Kind::Invoke, request.clone(), Value::Null)
    }

    pub(super) fn end(&mut self, caller: &mut Caller, mut request: Request, began: Duration, response: Response) {
        let is_read = request.is_read();
        let at_ms = self.began_ms + began.as_millis() as u64;
        if !caller.is_application() {
            self.note_answer(caller, &request, at_ms, &response);
        } else if !is_read && response.answer.reason().is_none() {
            self.entered_ms = Some(at_ms);
        } else if !is_read {
            self.refused_ms = Some(at_ms);
        }
        if is_read && self.model == Model::Set {
            self.note_read(caller, &response.answer);
        }
        let Response { answer, server, role, error: read_error, .. } = response;
        let (kind, error) = match answer {
            Answer::Done(steps) if request.function == Function::Txn => {
                request.value = steps;
                (Kind::Ok, read_error.filter(|_| is_read).into())
            }
            Answer::Done(value) => {
                self.read_values += value.as_array().map_or(0, Vec::len);
                request.value = if is_read { value } else { request.value };
                let left = request.value.as_u64().or_else(|| request.value[1].as_u64());
                self.latest.extend(left.map(|value| (request.key.to_string(), value)));
                (Kind::Ok, read_error.filter(|_| is_read).into())
            }
            Answer::Unknown(reason) | Answer::Silent(reason) if !is_read => (Kind::Info, reason.into()),
            // A replica that hangs in a final read may have the values that the others lack.
            Answer::Silent(reason) if request.is_final => (Kind::Info, reason.into()),
            Answer::Failed(reason) | Answer::Unknown(reason) | Answer::Silent(reason) => (Kind::Fail, reason.into()),
        };
        let ended = self.push(caller, kind, request, error);
        let entry = self.entries.last_mut().expect("invariant: it was just added");
        entry.server = server.into();
        entry.role = role.into();
        if kind == Kind::Info {
            caller.process = self.next_process();
        }
        if is_read {
            caller.read_at = Instant::now();
            return;
        }
        self.changes.push(Change {
            load: self.load.clone(),
            client: caller.number,
            at_ms,
            took_ms: ended.saturating_sub(began).as_millis() as u64,
            is_done: kind == Kind::Ok,
            request: String::new(),
        });
    }

    fn note_answer(&mut self, caller: &mut Caller, request: &Request, at_ms: u64, response: &Response) {
        let reason = response.answer.reason();
        if reason.is_none() || response.role.is_some() {
            caller.has_had_answer = true;
            let answered_ms = self.answered_ms.entry(caller.pod.clone()).or_default();
            *answered_ms = at_ms.max(*answered_ms);
        }
        match reason {
            Some(reason) => drop(self.last_errors.insert(caller.pod.clone(), reason.to_owned())),
            None if !request.is_read() => self.written_ms = self.written_ms.max(Some(at_ms)),
            None => {}
        }
        caller.blocked_at =
            (request.is_read() && reason.is_some()).then(|| caller.blocked_at.unwrap_or_else(Instant::now));
        match (request.function, &response.answer) {
            (Function::Read, Answer::Done(_)) => caller.unread_keys.retain(|key| request.key != *key),
            (Function::Read | Function::Add | Function::Txn, _) | (_, Answer::Done(_)) => {}
            (Function::Cas, Answer::Failed(_)) => caller.unread_keys.extend(request.key.as_u64()),
            (Function::Write | Function::Cas, _) => caller.unread_keys.extend(1..=u64::from(self.keys)),
        }
    }

    fn push(
        &mut self,
        caller: &Caller,
        kind: Kind,
        Request { function, key, value, is_final, .. }: Request,
        error: Value,
    ) -> Duration {
        let (now, process, client) = (self.began.elapsed(), caller.process.into(), caller.name.clone().into());
        self.entries.push(Entry {
            process,
            kind,
            function,
            key,
            value,
            time: Some(now.as_nanos() as u64),
            is_final,
            client,
            error,
            server: Value::Null,
            role: Value::Null,
        });
        now
    }

    /// Like [`Self::take`], but keeps the history for the next episode. In the kept copy, final reads become ordinary reads, and
    /// the large reads of a set are dropped.
    pub(super) fn next_episode(
        &mut self,
        pods: BTreeSet<String>,
        versions: BTreeSet<String>,
    ) -> (LoadHistory, Vec<Change>) {
        let (history, changes) = self.take(pods, versions);
        let kept =
            history.entries.iter().filter(|entry| history.model != Model::Set || entry.function != Function::Read);
        self.entries = kept.map(|entry| Entry { is_final: false, ..entry.clone() }).collect();
        self.changes.clone_from(&changes);
        self.read_values = 0;
        (history, changes)
    }

    pub(super) fn take(&mut self, pods: BTreeSet<String>, versions: BTreeSet<String>) -> (LoadHistory, Vec<Change>) {
        let entries = std::mem::take(&mut self.entries).into();
        let history = LoadHistory {
            load: self.load.clone(),
            model: self.model,
            began_ms: self.began_ms,
            pods,
            versions,
            server: self.server.clone(),
            entries,
        };
        (history, std::mem::take(&mut self.changes))
    }
}

#[cfg(test)]
mod tests {
    use scenario::Scenario;

    use super::*;

    fn recorder(model: Model) -> Recorder {
        let text = "{steps: [], load: [{name: a, model: register, in: pods, run: p}]}";
        let load = Scenario::from_text(text).unwrap().loads.remove(0).model.unwrap();
        Recorder::new("a", &ModelLoad { model, ..load }, 1)
    }

    #[test]
    fn a_reader_never_writes() {
        for model in [Model::Set, Model::Register, Model::Append] {
            let mut recorder = recorder(model);
            let caller = recorder.add_caller("db-0".into(), "default/db-0");
            assert!((0..50).all(|_| recorder.choose_read(&caller).unwrap().is_read()));
        }
    }

    #[test]
    fn pod_lags_until_it_has_a_recent_value() {
        let mut recorder = recorder(Model::Set);
        (recorder.values, recorder.chosen_ms) = (3, vec![10, 20, 30]);
        let mut caller = recorder.add_caller("db-1".into(), "default/db-1");
        assert_eq!(recorder.behind_since("default/db-1", 20), None);
        for (values, is_behind) in [(json!([]), true), (json!([1, 9]), true), (json!([2]), false), (json!([1]), true)] {
            recorder.note_read(&mut caller, &Answer::Done(values));
            assert_eq!(recorder.behind_since("default/db-1", 20).is_some(), is_behind);
        }
    }

    #[test]
    fn client_does_not_overwrite_unread_value() {
        let mut recorder = recorder(Model::Register);
        recorder.latest = (1..=recorder.keys).map(|key| (key.to_string(), 0)).collect();
        let mut caller = recorder.add_caller("db-0".into(), "default/db-0");
        caller.blocked_at = Instant::now().checked_sub(BLOCKED_MAX);
        assert!((0..50).all(|_| recorder.choose(&mut caller).function == Function::Cas));
    }

    #[test]
    fn the_next_episode_has_the_old_writes_but_no_final_read() {
        for (model, function, kept_count) in [(Model::Set, Function::Add, 2), (Model::Register, Function::Write, 4)] {
            let mut recorder = recorder(model);
            let mut caller = recorder.add_caller("db-0".into(), "default/db-0");
            let write = Request::new(function, 1.into(), 1.into());
            let read = recorder.all_reads(true).remove(0);
            for request in [write, read] {
                let began = recorder.begin(&caller, &request);
                recorder.end(&mut caller, request, began, Answer::Done(Value::Null).into());
            }
            let (first, _) = recorder.next_episode(BTreeSet::new(), BTreeSet::new());
            assert!(first.entries[2].is_final);
            let (second, changes) = recorder.next_episode(BTreeSet::new(), BTreeSet::new());
            assert_eq!((second.entries.len(), changes.len()), (kept_count, 1));
            assert!(second.entries.iter().all(|entry| !entry.is_final));
        }
    }

    #[test]
    fn after_a_write_has_failed_each_key_is_read_before_it_is_written() {
        let scenario =
            Scenario::from_text("{steps: [], load: [{name: a, model: register, in: pods, run: p}]}").unwrap();
        for seed in 0..20 {
            let mut recorder = Recorder::new("a", scenario.loads[0].model.as_ref().unwrap(), seed);
            let mut caller = recorder.add_caller("db-0".into(), "default/db-0");
            let write = Request::new(Function::Write, 1.into(), 0.into());
            recorder.end(&mut caller, write, Duration::ZERO, Answer::Failed("refused".into()).into());
            assert!(recorder.answered_ms.is_empty());
            let mut keys = BTreeSet::new();
            for _ in 0..30 {
                let request = recorder.choose(&mut caller);
                assert!(!keys.insert(request.key.to_string()) || request.is_read(), "{request:?}");
                recorder.end(&mut caller, request, Duration::ZERO, Answer::Done(Value::Null).into());
            }
            assert!(recorder.written_ms.is_some());
        }
    }
}
