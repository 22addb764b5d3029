//! Pairs the entries of a history into operations, and refuses those that do not fit the model.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::BufRead;

use foldhash::HashMap;
use serde_json::Value;

use crate::entry::{Entry, Function, Kind, Model};
use crate::file;
use crate::micro_op::{self, MicroOp};

const OPERATIONS_MAX: usize = 2_000_000;
/// How many different values a history may have. Each takes about 100 bytes of memory.
const SYMBOLS_MAX: usize = 10_000_000;
/// The most text of all different values together.
const SYMBOL_BYTES_MAX: usize = 512 << 20;
/// Floating-point numbers beyond this one have gaps between them.
const EXACT_MAX: f64 = (1_u64 << 53) as f64;
/// A longer value is cut off in sentences.
const SHOWN_CHARS_MAX: usize = 60;
/// The same for the name of a client. The pods of a set differ only at the ends of their names, so these must fit whole.
const NAME_CHARS_MAX: usize = 400;
/// A longer error is cut off.
const ERROR_CHARS_MAX: usize = 200;

/// The number of a JSON value in its history.
pub(crate) type Symbol = u32;
/// That of `null`.
pub(crate) const NULL: Symbol = 0;

/// A time and the number of an entry. That is the number of its line, unless entries share lines: then it is the next free one.
pub(crate) type Moment = (u64, usize);

/// The operations of a history, in the order of their first lines.
#[derive(Debug)]
pub struct History {
    pub(crate) model: Model,
    pub operations: Vec<Operation>,
    /// Without times, the lines give the order.
    pub(crate) has_times: bool,
    /// A history of transactions may list only outcomes. It then has no order in real time.
    pub(crate) has_invocations: bool,
    /// The first value of each register.
    pub(crate) initial: Symbol,
    /// The first reason for which an operation was not acknowledged.
    pub(crate) first_error: Option<String>,
    /// The first such reason for each function.
    pub(crate) first_errors: BTreeMap<Function, String>,
    /// The last reason for which a read was not acknowledged.
    pub(crate) last_read_error: Option<String>,
    /// The servers that no longer exist.
    pub(crate) removed_servers: BTreeSet<Symbol>,
    texts: Vec<String>,
    /// The entries whose number is not that of their line, in order.
    places: Vec<Place>,
}

/// Where an entry stands in its file.
#[derive(Clone, Copy, Debug, Default)]
struct Place {
    number: usize,
    line: usize,
    /// Counts the entries of the line from 1.
    in_line: usize,
}

/// An operation with its outcome.
#[derive(Clone, Debug)]
pub struct Operation {
    pub function: Function,
    /// [`Kind::Info`] if it has no last line.
    pub outcome: Kind,
    /// The time and the number of its first line, which order it among the others. Entries that share a line get
    /// numbers of their own.
    pub began: Moment,
    /// The same of its last line.
    pub ended: Option<Moment>,
    pub(crate) is_final: bool,
    pub(crate) client: Symbol,
    /// The server that answered, or [`NULL`].
    pub(crate) server: Symbol,
    /// The error that was taken for an empty result, or [`NULL`].
    pub(crate) read_error: Symbol,
    pub(crate) key: Symbol,
    /// One value; for a compare-and-set the old and the new one; for a read of a set, all.
    pub(crate) values: Vec<Symbol>,
    /// The appends and reads of a transaction.
    pub(crate) micro_ops: Vec<MicroOp>,
}

impl Operation {
    /// Whether it changes data if it succeeds.
    #[must_use]
    pub fn is_write(&self) -> bool {
        match self.function {
            Function::Read => false,
            Function::Add | Function::Write | Function::Cas => true,
            Function::Txn => self.micro_ops.iter().any(|micro_op| matches!(micro_op, MicroOp::Append { .. })),
        }
    }

    pub(crate) fn is_acknowledged_write(&self) -> bool {
        self.outcome == Kind::Ok && self.is_write()
    }

    /// Each key that it has read successfully, with the values. The key of a value set is [`NULL`].
    pub(crate) fn results(&self) -> impl Iterator<Item = (Symbol, &[Symbol])> {
        let is_ok = self.outcome == Kind::Ok;
        let single = (is_ok && self.function == Function::Read).then_some((self.key, self.values.as_slice()));
        single.into_iter().chain(self.micro_ops.iter().filter_map(move |micro_op| match micro_op {
            MicroOp::Read { key, list } if is_ok => Some((*key, list.as_slice())),
            MicroOp::Read { .. } | MicroOp::Append { .. } => None,
        }))
    }

    /// Each key and value that it adds to a value set or appends to a list, if it succeeds.
    pub(crate) fn added(&self) -> impl Iterator<Item = (Symbol, Symbol)> {
        let single = (self.function == Function::Add).then(|| (self.key, self.values[0]));
        single.into_iter().chain(self.micro_ops.iter().filter_map(|micro_op| match micro_op {
            MicroOp::Append { key, value } => Some((*key, *value)),
            MicroOp::Read { .. } => None,
        }))
    }

    /// Its end, or its beginning if it has none.
    pub(crate) fn last(&self) -> Moment {
        self.ended.unwrap_or(self.began)
    }
}

/// Why a history cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadError {
    /// Counts from 1.
    pub line: usize,
    pub reason: String,
}

impl fmt::Display for ReadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.reason)
    }
}

impl std::error::Error for ReadError {}

impl History {
    /// Reads entries in JSON or EDN: one after the other, or all in one array, vector or list.
    pub fn read(model: Model, mut input: impl BufRead) -> Result<Self, ReadError> {
        let mut reader = Reader::new(model);
        file::read(model, &mut input, &mut |line, entry| reader.add(line, entry))?;
        Ok(reader.finish())
    }

    /// Pairs entries that are parsed already.
    pub fn of(model: Model, entries: &[Entry]) -> Result<Self, ReadError> {
        let mut reader = Reader::new(model);
        for (line, entry) in (1..).zip(entries) {
            reader.add(line, entry).map_err(|reason| ReadError { line, reason })?;
        }
        Ok(reader.finish())
    }

    /// Lets each register begin with `value` instead of `null`.
    pub fn with_initial(mut self, value: &Value) -> Result<Self, String> {
        if self.model != Model::Register {
            return Err("only a register has a first value".to_owned());
        }
        check_scalar(value)?;
        let text = value.to_string();
        let index = self.texts.iter().position(|known| *known == text).unwrap_or_else(|| {
            self.texts.push(text);
            self.texts.len() - 1
        });
        self.initial = Symbol::try_from(index).expect("invariant: memory ends before the numbers do");
        Ok(self)
    }

    /// Declares that these servers no longer exist, so that they cannot have a missing value.
    #[must_use]
    pub fn with_removed_servers(mut self, names: &[&str]) -> Self {
        let removed: BTreeSet<String> = names.iter().map(|name| Value::from(*name).to_string()).collect();
        for operation in &self.operations {
            if removed.contains(&self.texts[operation.server as usize]) {
                self.removed_servers.insert(operation.server);
            }
        }
        self
    }

    /// The time of the first operation.
    #[must_use]
    pub fn first_ns(&self) -> u64 {
        self.operations.iter().map(|operation| operation.began.0).min().unwrap_or(0)
    }

    /// Who has carried an operation out.
    #[must_use]
    pub fn client(&self, operation: &Operation) -> String {
        self.name(operation.client)
    }

    /// The name of a client or a server.
    pub(crate) fn name(&self, symbol: Symbol) -> String {
        shorten(self.json(symbol).trim_matches('"'), NAME_CHARS_MAX)
    }

    /// A value as JSON, in full.
    pub(crate) fn json(&self, symbol: Symbol) -> &str {
        &self.texts[symbol as usize]
    }

    /// Where the entry with a number stands: `line 7`, or `line 1, entry 7` if it is not the first of its line.
    pub(crate) fn place(&self, number: usize) -> String {
        match self.places.binary_search_by_key(&number, |place| place.number).map(|index| self.places[index]) {
            Ok(Place { line, in_line: 1, .. }) => format!("line {line}"),
            Ok(Place { line, in_line, .. }) => format!("line {line}, entry {in_line}"),
            Err(_) => format!("line {number}"),
        }
    }

    /// A value as JSON, for a sentence.
    pub(crate) fn text(&self, symbol: Symbol) -> String {
        shorten(&self.texts[symbol as usize], SHOWN_CHARS_MAX)
    }
}

/// Stands wherever Holdfast has cut a text of a program, so that the rest of a Secret's value beside it can be recognised.
pub const CUT: char = '…';

/// The beginning of a text, with a mark if that is not all.
#[must_use]
pub fn shorten(text: &str, chars_max: usize) -> String {
    text.char_indices().nth(chars_max).map_or_else(|| text.to_owned(), |(end, _)| format!("{}{CUT}", &text[..end]))
}

fn check_scalar(value: &Value) -> Result<(), &'static str> {
    if value.is_array() || value.is_object() {
        return Err("expected a number, a string, a boolean or null");
    }
    check_exact(value)
}

fn check_exact(value: &Value) -> Result<(), &'static str> {
    if value.is_f64() && value.as_f64().is_some_and(|number| number.abs() > EXACT_MAX) {
        return Err("the number is too large to be told from its neighbours; write it as a string");
    }
    Ok(())
}

struct Reader {
    history: History,
    symbols: HashMap<String, Symbol>,
    /// The operation of each process that has one.
    open: HashMap<Symbol, usize>,
    /// For each key, the number of the entry that has appended each value.
    appended: HashMap<Symbol, HashMap<Symbol, usize>>,
    symbol_bytes: usize,
    /// The place of the latest entry.
    place: Place,
}

impl Reader {
    fn new(model: Model) -> Self {
        let history = History {
            model,
            operations: Vec::new(),
            has_times: false,
            has_invocations: true,
            initial: NULL,
            first_error: None,
            first_errors: BTreeMap::new(),
            last_read_error: None,
            removed_servers: BTreeSet::new(),
            texts: Vec::new(),
            places: Vec::new(),
        };
        let symbols = [(Value::Null.to_string(), NULL)].into_iter().collect();
        Self {
            history,
            symbols,
            symbol_bytes: 0,
            open: HashMap::default(),
            appended: HashMap::default(),
            place: Place::default(),
        }
    }

    fn finish(mut self) -> History {
        self.history.texts = vec![String::new(); self.symbols.len()];
        for (text, symbol) in self.symbols {
            self.history.texts[symbol as usize] = text;
        }
        self.history
    }

    fn symbol(&mut self, value: &Value) -> Symbol {
        let next = Symbol::try_from(self.symbols.len()).expect("invariant: memory ends before the numbers do");
        *self.symbols.entry(value.to_string()).or_insert_with_key(|text| {
            self.symbol_bytes += text.len();
            next
        })
    }

    /// Gives the next entry its number.
    fn number(&mut self, line: usize) -> usize {
        let number = line.max(self.place.number + 1);
        let in_line = if line == self.place.line { self.place.in_line + 1 } else { 1 };
        self.place = Place { number, line, in_line };
        if number != line {
            self.history.places.push(self.place);
        }
        number
    }

    fn add(&mut self, line: usize, entry: &Entry) -> Result<(), String> {
        if self.symbols.len() > SYMBOLS_MAX {
            return Err(format!("a history has at most {SYMBOLS_MAX} different values"));
        }
        if self.symbol_bytes > SYMBOL_BYTES_MAX {
            return Err(format!("the different values of a history have at most {} MiB", SYMBOL_BYTES_MAX >> 20));
        }
        if self.history.operations.is_empty() {
            self.history.has_times = entry.time.is_some();
            self.history.has_invocations = entry.kind == Kind::Invoke || self.history.model != Model::Append;
        } else if self.history.has_times != entry.time.is_some() {
            return Err("time: either all lines have one, or none".to_owned());
        }
        if !entry.process.is_number() && !entry.process.is_string() {
            return Err("process: expected a number or a string".to_owned());
        }
        let process = self.symbol(&entry.process);
        let at = (entry.time.unwrap_or(0), self.number(line));
        match (entry.kind, self.open.remove(&process)) {
            (Kind::Invoke, _) if !self.history.has_invocations => {
                Err("type: either all transactions have an `invoke`, or none; the first has none".to_owned())
            }
            _ if !self.history.has_invocations => {
                self.begin(process, at, entry)?;
                self.end(self.history.operations.len() - 1, at, entry)
            }
            (Kind::Invoke, None) => self.begin(process, at, entry),
            (Kind::Invoke, Some(open)) => Err(format!(
                "the process has not ended its operation of {}",
                self.history.place(self.history.operations[open].began.1)
            )),
            (_, None) => Err("the process has invoked no operation".to_owned()),
            (_, Some(open)) => self.end(open, at, entry),
        }
    }

    fn begin(&mut self, process: Symbol, began: Moment, entry: &Entry) -> Result<(), String> {
        if OPERATIONS_MAX <= self.history.operations.len() {
            return Err(format!("a history has at most {OPERATIONS_MAX} operations"));
        }
        let (key, values) = self.arguments(entry)?;
        let micro_ops = if entry.function == Function::Txn { self.micro_ops(entry)? } else { Vec::new() };
        self.check_unique(&micro_ops, began.1)?;
        let client = match &entry.client {
            Value::Null => self.symbol(&format!("process {}", entry.process.to_string().trim_matches('"')).into()),
            name => self.symbol(name),
        };
        self.open.insert(process, self.history.operations.len());
        let mut operation = Operation {
            function: entry.function,
            outcome: Kind::Info,
            began,
            ended: None,
            is_final: false,
            client,
            server: NULL,
            read_error: NULL,
            key,
            values,
            micro_ops,
        };
        operation.is_final = entry.is_final && !operation.is_write();
        self.history.operations.push(operation);
        Ok(())
    }

    fn end(&mut self, index: usize, ended: Moment, entry: &Entry) -> Result<(), String> {
        let Operation { function, began, .. } = self.history.operations[index];
        if function != entry.function {
            return Err(format!("f: the process has invoked another one in {}", self.history.place(began.1)));
        }
        if ended < began {
            return Err(format!("time: it is before that of the invocation in {}", self.history.place(began.1)));
        }
        if entry.kind == Kind::Ok && function == Function::Read {
            let (key, values) = self.arguments(entry)?;
            let operation = &mut self.history.operations[index];
            if key != NULL && operation.key != NULL && key != operation.key {
                return Err(format!("key: the process has read another one in {}", self.history.place(began.1)));
            }
            (operation.key, operation.values) = (operation.key.max(key), values);
        }
        if entry.kind == Kind::Ok && function == Function::Txn {
            let micro_ops = self.micro_ops(entry)?;
            if !micro_op::is_same_request(&micro_ops, &self.history.operations[index].micro_ops) {
                let place = self.history.place(began.1);
                return Err(format!("value: the process has invoked another transaction in {place}"));
            }
            self.history.operations[index].micro_ops = micro_ops;
        } else if entry.kind == Kind::Ok && function != Function::Read && !entry.value.is_null() {
            let (key, values) = self.arguments(entry)?;
            let operation = &self.history.operations[index];
            if key != NULL && key != operation.key {
                return Err(format!("key: the process has written another one in {}", self.history.place(began.1)));
            }
            if values != operation.values {
                return Err(format!("value: the process has written another one in {}", self.history.place(began.1)));
            }
        }
        if entry.kind != Kind::Ok && !entry.error.is_null() {
            let error = shorten(&entry.error.to_string(), ERROR_CHARS_MAX);
            self.history.first_error.get_or_insert_with(|| error.clone());
            self.history.first_errors.entry(function).or_insert_with(|| error.clone());
            if !self.history.operations[index].is_write() {
                self.history.last_read_error = Some(error);
            }
        }
        let operation = &mut self.history.operations[index];
        (operation.outcome, operation.ended) = (entry.kind, Some(ended));
        // Other tools also write errors beside real results.
        if !entry.error.is_null() && operation.results().any(|(_, values)| matches!(values, [] | [NULL])) {
            self.history.operations[index].read_error = self.read_error(&entry.error);
        }
        if entry.server.as_str().is_some_and(|name| !name.is_empty()) {
            self.history.operations[index].server = self.symbol(&entry.server);
        }
        Ok(())
    }

    /// The error of an acknowledged read, as a string. Some tools write `""` or `false` for none.
    fn read_error(&mut self, error: &Value) -> Symbol {
        let text = error.as_str().map_or_else(|| error.to_string(), str::to_owned);
        if text.is_empty() || error.as_bool() == Some(false) {
            return NULL;
        }
        self.symbol(&Value::String(shorten(&text, ERROR_CHARS_MAX)))
    }

    fn micro_ops(&mut self, entry: &Entry) -> Result<Vec<MicroOp>, String> {
        micro_op::parse(&entry.value, |value| check_scalar(value).map(|()| self.symbol(value)))
            .map_err(|reason| format!("value: {reason}"))
    }

    /// Refuses a second append of a value to a key, because a read must tell which transaction it has seen.
    fn check_unique(&mut self, micro_ops: &[MicroOp], number: usize) -> Result<(), String> {
        for micro_op in micro_ops {
            if let MicroOp::Append { key, value } = *micro_op
                && let Some(first) = self.appended.entry(key).or_default().insert(value, number)
            {
                let place = self.history.place(first);
                return Err(format!("value: the same value was appended to the same key in {place}"));
            }
        }
        Ok(())
    }

    /// The key and the values.
    fn arguments(&mut self, entry: &Entry) -> Result<(Symbol, Vec<Symbol>), String> {
        let (key, value) = match (self.history.model, entry.value.as_array().map(Vec::as_slice)) {
            // Jepsen writes the key into the value.
            (Model::Register, Some([key, value]))
                if entry.key.is_null() && (entry.function != Function::Cas || value.is_array()) =>
            {
                (key, value)
            }
            _ => (&entry.key, &entry.value),
        };
        let values = match (self.history.model, entry.function, value) {
            (Model::Append, Function::Txn, _) if key.is_null() => return Ok((NULL, Vec::new())),
            (Model::Append, Function::Txn, _) => return Err("key: a transaction has its keys in `value`".to_owned()),
            (Model::Append, ..) => return Err("f: the model append has only txn".to_owned()),
            (Model::Set, ..) if !key.is_null() => return Err("key: a set has none".to_owned()),
            (Model::Set, Function::Write | Function::Cas | Function::Txn, _) => {
                return Err("f: a set has add and read".to_owned());
            }
            (Model::Register, Function::Add | Function::Txn, _) => {
                return Err("f: a register has read, write and cas".to_owned());
            }
            (_, Function::Read, _) if entry.kind == Kind::Invoke => &[],
            (Model::Set, Function::Read, Value::Array(values)) => values.as_slice(),
            (Model::Set, Function::Read, _) => return Err("value: expected the list of all values".to_owned()),
            (_, Function::Add, Value::Null) => return Err("value: expected the value that is added".to_owned()),
            (_, Function::Cas, Value::Array(pair)) if pair.len() == 2 => pair.as_slice(),
            (_, Function::Cas, _) => return Err("value: expected [OLD, NEW]".to_owned()),
            (_, _, value) => std::slice::from_ref(value),
        };
        values.iter().try_for_each(check_scalar).and(check_exact(key)).map_err(|reason| format!("value: {reason}"))?;
        Ok((self.symbol(key), values.iter().map(|value| self.symbol(value)).collect()))
    }
}
