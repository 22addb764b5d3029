//! Reads the entries of a file in JSON or EDN, one at a time.

mod edn;
mod json;
mod other_models;
mod record;
mod size;
mod source;

use std::io::Read;

use serde_json::Value;

use self::other_models::Clues;
use self::record::Record;
pub use self::size::{TooManyValues, check_entry_size};
use self::source::{Source, SyntaxError};
use crate::entry::{Entry, Model};
use crate::reading::{ReadError, shorten};

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();
/// After an entry that does not fit the model, so many more are read to name the model of the file.
const LOOKAHEAD: usize = 200;
/// An error may quote the file, so it is cut off.
const REASON_CHARS_MAX: usize = 200;

/// Calls `add` with each entry of a client, and with the line in which it begins.
pub(crate) fn read(
    model: Model,
    input: &mut dyn Read,
    add: &mut dyn FnMut(usize, &Entry) -> Result<(), String>,
) -> Result<(), ReadError> {
    let mut records = Records { source: Source::new(input), closer: None, line: 1 };
    records.open().map_err(|error| records.refuse(&error))?;
    let mut clues = Clues::default();
    while let Some(record) = records.next().map_err(|error| records.refuse(&error))? {
        clues.observe(&record);
        if let Err(reason) = record.into_entry(model).and_then(|entry| add(records.line, &entry)) {
            let mut error = records.refuse(&reason);
            for _ in 0..LOOKAHEAD {
                let Ok(Some(record)) = records.next() else { break };
                clues.observe(&record);
            }
            if let Some(hint) = clues.hint(model) {
                error.reason = format!("{}. {hint}", error.reason);
            }
            return Err(error);
        }
    }
    Ok(())
}

struct Records<'a> {
    source: Source<'a>,
    /// The bracket that must end the file, if the file began with one.
    closer: Option<u8>,
    /// The line in which the latest record begins.
    line: usize,
}

impl Records<'_> {
    fn refuse(&self, reason: &impl ToString) -> ReadError {
        ReadError { line: self.line, reason: shorten(&reason.to_string(), REASON_CHARS_MAX) }
    }

    /// Passes everything before the first record.
    fn open(&mut self) -> Result<(), SyntaxError> {
        for byte in BYTE_ORDER_MARK {
            self.source.eat(*byte)?;
        }
        self.advance()?;
        if self.source.eat(b'[')? {
            self.closer = Some(b']');
        } else if self.source.eat(b'(')? {
            self.closer = Some(b')');
        }
        Ok(())
    }

    /// Goes to the next record or bracket, and returns its first byte.
    fn advance(&mut self) -> Result<Option<u8>, SyntaxError> {
        self.source.renew_limit();
        let next = edn::skip_to_element(&mut self.source, 0);
        if !matches!(next, Ok(None)) {
            self.line = self.source.line();
        }
        self.source.renew_limit();
        next
    }

    /// The next record that is not about faults.
    fn next(&mut self) -> Result<Option<Record>, SyntaxError> {
        while let Some(byte) = self.advance()? {
            self.source.take()?;
            if self.closer.take_if(|closer| *closer == byte).is_some() {
                return self.advance()?.map_or(Ok(None), |_| Err(SyntaxError::Expected("the end of the file")));
            }
            if byte != b'{' {
                return Err(SyntaxError::Expected("a JSON object or an EDN map"));
            }
            let record: Record = match edn::skip_blanks(&mut self.source)? {
                Some(b':' | b'#') => serde_json::from_value(Value::Object(edn::map(&mut self.source, 1)?))?,
                _ => json::object(&mut self.source)?,
            };
            if record.process != "nemesis" {
                return Ok(Some(record));
            }
        }
        self.closer.map_or(Ok(None), |closer| Err(SyntaxError::Unclosed(closer)))
    }
}
