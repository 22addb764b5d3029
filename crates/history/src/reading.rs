//! Pairs the entries of a history into operations, and refuses those that do not fit the model.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{BufRead, Read as _};

use foldhash::HashMap;
use serde_json::Value;

use crate::entry::{Entry, Function, Kind, Model};

const OPERATIONS_MAX: usize = 2_000_000;
/// Floating-point numbers beyond this one have gaps between them.
const EXACT_MAX: f64 = (1_u64 << 53) as f64;
const LINE_BYTES_MAX: u64 = 64 << 20;
/// A longer value is cut off in sentences.
const SHOWN_CHARS_MAX: usize = 60;

/// The number of a JSON value in its history.
pub(crate) type Symbol = u32;
/// That of `null`.
pub(crate) const NULL: Symbol = 0;

/// A time and the number of a line.
pub(crate) type Moment = (u64, usize);

/// The operations of a history, in the order of their first lines.
#[derive(Debug)]
pub struct History {
    pub(crate) model: Model,
    pub operations: Vec<Operation>,
    /// Without times, the lines give the order.
    pub(crate) has_times: bool,
    /// The first reason for which an operation was not acknowledged.
    pub(crate) first_error: Option<String>,
    /// The first such reason for each function.
    pub(crate) first_errors: BTreeMap<Function, String>,
    /// The last reason for which a read was not acknowledged.
    pub(crate) last_read_error: Option<String>,
    texts: Vec<String>,
}

/// An operation with its outcome.
#[derive(Clone, Debug)]
pub struct Operation {
    pub function: Function,
    /// [`Kind::Info`] if it has no last line.
    pub outcome: Kind,
    /// The time and the number of its first line, which order it among the others.
    pub began: Moment,
    /// The same of its last line.
    pub ended: Option<Moment>,
    pub(crate) is_final: bool,
    pub(crate) client: Symbol,
    pub(crate) key: Symbol,
    /// One value; for a compare-and-set the old and the new one; for a read of a set, all.
    pub(crate) values: Vec<Symbol>,
}

impl Operation {
    pub(crate) fn is_acknowledged_write(&self) -> bool {
        self.outcome == Kind::Ok && self.function != Function::Read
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
    /// Reads one JSON object from each line.
    pub fn read(model: Model, mut input: impl BufRead) -> Result<Self, ReadError> {
        let (mut reader, mut bytes) = (Reader::new(model), Vec::new());
        for line in 1.. {
            let refuse = |reason: String| ReadError { line, reason };
            bytes.clear();
            match input.by_ref().take(LINE_BYTES_MAX + 1).read_until(b'\n', &mut bytes) {
                Ok(0) => break,
                Ok(count) if LINE_BYTES_MAX < count as u64 => {
                    return Err(refuse(format!("a line has at most {} MiB", LINE_BYTES_MAX >> 20)));
                }
                Ok(_) => parse(&bytes).and_then(|entry| entry.map_or(Ok(()), |entry| reader.add(line, &entry))),
                Err(error) => Err(error.to_string()),
            }
            .map_err(refuse)?;
        }
        Ok(reader.finish())
    }

    /// The same for entries that are parsed already.
    pub fn of(model: Model, entries: &[Entry]) -> Result<Self, ReadError> {
        let mut reader = Reader::new(model);
        for (line, entry) in (1..).zip(entries) {
            reader.add(line, entry).map_err(|reason| ReadError { line, reason })?;
        }
        Ok(reader.finish())
    }

    /// The time of the first operation.
    #[must_use]
    pub fn first_ns(&self) -> u64 {
        self.operations.iter().map(|operation| operation.began.0).min().unwrap_or(0)
    }

    /// Who has carried an operation out.
    #[must_use]
    pub fn client(&self, operation: &Operation) -> String {
        self.text(operation.client).trim_matches('"').to_owned()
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

/// `None` for an empty line, and for one about faults.
fn parse(line: &[u8]) -> Result<Option<Entry>, String> {
    let is_of_faults = || serde_json::from_slice::<Value>(line).is_ok_and(|object| object["process"] == "nemesis");
    match serde_json::from_slice::<Entry>(line) {
        Ok(_) if !line.trim_ascii_start().starts_with(b"{") => Err("expected a JSON object".to_owned()),
        Ok(entry) => Ok(Some(entry).filter(|entry| entry.process != "nemesis")),
        Err(_) if line.trim_ascii().is_empty() || is_of_faults() => Ok(None),
        Err(error) => {
            let text = error.to_string();
            Err(shorten(text.rsplit_once(" at line ").map_or(&text, |(reason, _)| reason), 200))
        }
    }
}

struct Reader {
    history: History,
    symbols: HashMap<String, Symbol>,
    /// The operation of each process that has one.
    open: HashMap<Symbol, usize>,
}

impl Reader {
    fn new(model: Model) -> Self {
        let history = History {
            model,
            operations: Vec::new(),
            has_times: false,
            first_error: None,
            first_errors: BTreeMap::new(),
            last_read_error: None,
            texts: Vec::new(),
        };
        let symbols = [(Value::Null.to_string(), NULL)].into_iter().collect();
        Self { history, symbols, open: HashMap::default() }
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
        *self.symbols.entry(value.to_string()).or_insert(next)
    }

    fn add(&mut self, line: usize, entry: &Entry) -> Result<(), String> {
        if self.history.operations.is_empty() {
            self.history.has_times = entry.time.is_some();
        } else if self.history.has_times != entry.time.is_some() {
            return Err("time: either all lines have one, or none".to_owned());
        }
        if !entry.process.is_number() && !entry.process.is_string() {
            return Err("process: expected a number or a string".to_owned());
        }
        let (process, at) = (self.symbol(&entry.process), (entry.time.unwrap_or(0), line));
        match (entry.kind, self.open.remove(&process)) {
            (Kind::Invoke, None) => self.begin(process, at, entry),
            (Kind::Invoke, Some(open)) => Err(format!(
                "the process has not ended its operation of line {}",
                self.history.operations[open].began.1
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
        let client = match &entry.client {
            Value::Null => self.symbol(&format!("process {}", entry.process.to_string().trim_matches('"')).into()),
            name => self.symbol(name),
        };
        self.open.insert(process, self.history.operations.len());
        let function = entry.function;
        self.history.operations.push(Operation {
            function,
            outcome: Kind::Info,
            began,
            ended: None,
            is_final: entry.is_final && function == Function::Read,
            client,
            key,
            values,
        });
        Ok(())
    }

    fn end(&mut self, index: usize, ended: Moment, entry: &Entry) -> Result<(), String> {
        let Operation { function, began, .. } = self.history.operations[index];
        if function != entry.function {
            return Err(format!("f: the process has invoked another one in line {}", began.1));
        }
        if ended < began {
            return Err(format!("time: it is before that of the invocation in line {}", began.1));
        }
        if entry.kind == Kind::Ok && function == Function::Read {
            let (key, values) = self.arguments(entry)?;
            let operation = &mut self.history.operations[index];
            if key != NULL && operation.key != NULL && key != operation.key {
                return Err(format!("key: the process has read another one in line {}", began.1));
            }
            (operation.key, operation.values) = (operation.key.max(key), values);
        }
        if entry.kind == Kind::Ok && function != Function::Read && !entry.value.is_null() {
            let (key, values) = self.arguments(entry)?;
            let operation = &self.history.operations[index];
            if key != NULL && key != operation.key {
                return Err(format!("key: the process has written another one in line {}", began.1));
            }
            if values != operation.values {
                return Err(format!("value: the process has written another one in line {}", began.1));
            }
        }
        if entry.kind != Kind::Ok && !entry.error.is_null() {
            let error = shorten(&entry.error.to_string(), 200);
            self.history.first_error.get_or_insert_with(|| error.clone());
            self.history.first_errors.entry(function).or_insert_with(|| error.clone());
            if function == Function::Read {
                self.history.last_read_error = Some(error);
            }
        }
        let operation = &mut self.history.operations[index];
        (operation.outcome, operation.ended) = (entry.kind, Some(ended));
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
            (Model::Set, ..) if !key.is_null() => return Err("key: a set has none".to_owned()),
            (Model::Set, Function::Write | Function::Cas, _) => return Err("f: a set has add and read".to_owned()),
            (Model::Register, Function::Add, _) => return Err("f: a register has read, write and cas".to_owned()),
            (_, Function::Read, _) if entry.kind == Kind::Invoke => &[],
            (Model::Set, Function::Read, Value::Array(values)) => values.as_slice(),
            (Model::Set, Function::Read, _) => return Err("value: expected the list of all values".to_owned()),
            (_, Function::Add, Value::Null) => return Err("value: expected the value that is added".to_owned()),
            (_, Function::Cas, Value::Array(pair)) if pair.len() == 2 => pair.as_slice(),
            (_, Function::Cas, _) => return Err("value: expected [OLD, NEW]".to_owned()),
            (_, _, value) => std::slice::from_ref(value),
        };
        if values.iter().any(|value| value.is_array() || value.is_object()) {
            return Err("value: expected a number, a string, a boolean or null".to_owned());
        }
        let is_rounded =
            |value: &Value| value.is_f64() && value.as_f64().is_some_and(|number| EXACT_MAX < number.abs());
        if values.iter().chain([key]).any(is_rounded) {
            return Err(
                "value: the number is too large to be told from its neighbours; write it as a string".to_owned()
            );
        }
        Ok((self.symbol(key), values.iter().map(|value| self.symbol(value)).collect()))
    }
}
