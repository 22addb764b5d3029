//! The bytes of a file, with the number of their line and a limit on the size of an entry.

use std::fmt;
use std::io::{self, BufReader, Bytes, Read};

use super::size::{Count, TooManyValues};

const ENTRY_BYTES_MAX: usize = 64 << 20;
/// How deeply the elements of an entry may be nested. `serde_json` has the same limit.
pub(super) const DEPTH_MAX: usize = 128;

/// Why the next entry cannot be parsed.
#[derive(Debug)]
pub(super) enum SyntaxError {
    Io(io::Error),
    Json(serde_json::Error),
    TooLarge,
    TooManyValues(TooManyValues),
    TooDeep,
    /// The file ends before this bracket or quote.
    Unclosed(u8),
    Unexpected(u8),
    Expected(&'static str),
}

impl From<serde_json::Error> for SyntaxError {
    fn from(error: serde_json::Error) -> Self {
        Self::Json(error)
    }
}

impl From<TooManyValues> for SyntaxError {
    fn from(error: TooManyValues) -> Self {
        Self::TooManyValues(error)
    }
}

impl fmt::Display for SyntaxError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io(error) => error.fmt(f),
            Self::Json(error) => {
                // Its line counts from the beginning of the entry, not of the file.
                let text = error.to_string();
                f.write_str(text.rsplit_once(" at line ").map_or(&text, |(reason, _)| reason))
            }
            Self::TooLarge => write!(f, "an entry has at most {} MiB", ENTRY_BYTES_MAX >> 20),
            Self::TooManyValues(error) => error.fmt(f),
            Self::TooDeep => write!(f, "an entry has at most {DEPTH_MAX} levels"),
            Self::Unclosed(byte) => write!(f, "the file ends before the closing `{}`", char::from(*byte)),
            Self::Unexpected(byte) => write!(f, "unexpected `{}`", char::from(*byte)),
            Self::Expected(expected) => write!(f, "expected {expected}"),
        }
    }
}

pub(super) struct Source<'a> {
    bytes: Bytes<BufReader<&'a mut dyn Read>>,
    peeked: Option<u8>,
    line: usize,
    bytes_left: usize,
    /// The values of the current entry.
    pub(super) values: Count,
}

impl<'a> Source<'a> {
    pub(super) fn new(input: &'a mut dyn Read) -> Self {
        Self {
            bytes: BufReader::new(input).bytes(),
            peeked: None,
            line: 1,
            bytes_left: ENTRY_BYTES_MAX,
            values: Count::default(),
        }
    }

    /// The line of the next byte.
    pub(super) const fn line(&self) -> usize {
        self.line
    }

    /// Allows as many further bytes and values as an entry may have.
    pub(super) fn renew_limit(&mut self) {
        self.bytes_left = ENTRY_BYTES_MAX;
        self.values = Count::default();
    }

    pub(super) fn peek(&mut self) -> Result<Option<u8>, SyntaxError> {
        if self.peeked.is_none() {
            self.peeked = self.bytes.next().transpose().map_err(SyntaxError::Io)?;
        }
        Ok(self.peeked)
    }

    /// Consumes the next byte if it is wanted.
    pub(super) fn take_if(&mut self, is_wanted: impl FnOnce(u8) -> bool) -> Result<Option<u8>, SyntaxError> {
        let Some(byte) = self.peek()?.filter(|byte| is_wanted(*byte)) else { return Ok(None) };
        if self.bytes_left == 0 {
            return Err(SyntaxError::TooLarge);
        }
        self.bytes_left -= 1;
        self.line += usize::from(byte == b'\n');
        Ok(self.peeked.take())
    }

    pub(super) fn take(&mut self) -> Result<Option<u8>, SyntaxError> {
        self.take_if(|_| true)
    }

    /// Consumes the next byte if it is `wanted`, and returns whether it was.
    pub(super) fn eat(&mut self, wanted: u8) -> Result<bool, SyntaxError> {
        Ok(self.take_if(|byte| byte == wanted)?.is_some())
    }
}
