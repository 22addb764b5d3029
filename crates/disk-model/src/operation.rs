//! File operations, and the patterns by which a fault waits for one.

use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The longest path in a pattern, in bytes.
const PATH_BYTES_MAX: usize = 4_096;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Verb {
    Remove,
    Rename,
    Truncate,
    Create,
    Sync,
    Write,
    /// A change of the mode, the owner or an extended attribute.
    Setattr,
    FailedSync,
}

impl Verb {
    /// The verbs that a pattern can have.
    const ANCHORS: [Self; 5] = [Self::Remove, Self::Rename, Self::Truncate, Self::Create, Self::Sync];

    const fn name(self) -> &'static str {
        match self {
            Self::Remove => "remove",
            Self::Rename => "rename",
            Self::Truncate => "truncate",
            Self::Create => "create",
            Self::Sync => "sync",
            Self::Write => "write",
            Self::Setattr => "set attributes of",
            Self::FailedSync => "failed sync of",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Operation {
    pub verb: Verb,
    /// From the root of the volume, which itself is `.`.
    pub path: String,
    /// The new path of a rename.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// The bytes of a write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub range: Option<Range<u64>>,
}

impl Operation {
    pub const fn new(verb: Verb, path: String) -> Self {
        Self { verb, path, to: None, range: None }
    }

    /// Extends a write by one that begins at its end. Returns whether `next` is one.
    pub fn absorb(&mut self, next: &Self) -> bool {
        match (&mut self.range, &next.range) {
            (Some(own), Some(range)) if self.path == next.path && own.end == range.start => own.end = range.end,
            _ => return false,
        }
        true
    }

    /// The pattern of this operation with the numbers in its path masked, if a fault can wait for its verb.
    pub fn kind(&self) -> Option<Pattern> {
        // The old name is often a random one.
        let path = self.to.as_ref().unwrap_or(&self.path);
        Verb::ANCHORS.contains(&self.verb).then(|| Pattern { verb: self.verb, path: mask(path) })
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.verb.name(), self.path.escape_debug())?;
        if let Some(to) = &self.to {
            write!(f, " to {}", to.escape_debug())?;
        }
        if let Some(range) = &self.range {
            write!(f, ", bytes {} to {}", range.start, range.end.saturating_sub(1))?;
        }
        Ok(())
    }
}

/// Replaces decimal and hexadecimal numbers by `*`, and also the characters that a scenario or a shell would interpret.
fn mask(path: &str) -> String {
    let mut masked = String::new();
    for word in path.as_bytes().chunk_by(|a, b| a.is_ascii_alphanumeric() == b.is_ascii_alphanumeric()) {
        let is_number = word.iter().all(u8::is_ascii_hexdigit) && word.iter().any(u8::is_ascii_digit);
        for &byte in word {
            if !is_number && (byte.is_ascii_alphabetic() || b"/._-".contains(&byte)) {
                masked.push(byte.into());
            } else if !masked.ends_with('*') {
                masked.push('*');
            }
        }
    }
    masked
}

/// A verb and a path, in which `*` stands for any characters: `rename wal/*.tmp`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Pattern {
    verb: Verb,
    path: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum PatternError {
    #[error("expected create, remove, rename, truncate or sync, and then a path, such as 'rename *.tmp'")]
    Verb,
    #[error("expected a path from the root of the volume, without the mount path, such as wal/*.log")]
    Path,
}

impl Pattern {
    pub fn new(verb: Verb, path: &str) -> Result<Self, PatternError> {
        let is_plain = path == "." || path.split('/').all(|part| !["", ".", ".."].contains(&part));
        if !is_plain || path.len() > PATH_BYTES_MAX {
            return Err(PatternError::Path);
        }
        Ok(Self { verb, path: path.to_owned() })
    }

    pub const fn verb(&self) -> Verb {
        self.verb
    }

    pub fn path(&self) -> &str {
        &self.path
    }

    /// A rename matches by its old or its new path.
    pub fn matches(&self, operation: &Operation) -> bool {
        let mut paths = std::iter::once(&operation.path).chain(&operation.to);
        self.verb == operation.verb && paths.any(|path| self.matches_path(path))
    }

    /// Whether this pattern has a word such as `cf` where the other one has a masked number. The word is then a number, too.
    pub fn is_instance_of(&self, other: &Self) -> bool {
        let split = |path| Vec::from_iter(str::split(path, ['/', '.', '_', '-']));
        let fits = |(own, masked): (&str, &str)| {
            own == masked || masked == "*" && own.bytes().all(|byte| byte.is_ascii_hexdigit())
        };
        let own = split(&self.path);
        let masked = split(&other.path);
        self != other && self.verb == other.verb && own.len() == masked.len() && own.into_iter().zip(masked).all(fits)
    }

    fn matches_path(&self, path: &str) -> bool {
        let mut parts = self.path.split('*');
        let Some(rest) = parts.next().and_then(|first| path.strip_prefix(first)) else { return false };
        let Some(last) = parts.next_back() else { return rest.is_empty() };
        parts.try_fold(rest, |rest, part| Some(rest.split_once(part)?.1)).is_some_and(|rest| rest.ends_with(last))
    }
}

impl FromStr for Pattern {
    type Err = PatternError;

    fn from_str(text: &str) -> Result<Self, PatternError> {
        let (verb, path) = text.trim().split_once(' ').unwrap_or((text.trim(), "*"));
        let verb = Verb::ANCHORS.into_iter().find(|known| known.name() == verb).ok_or(PatternError::Verb)?;
        Self::new(verb, path.trim_start())
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.verb.name(), self.path)
    }
}
