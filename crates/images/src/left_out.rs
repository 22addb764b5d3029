//! The parts of an image that its containers do not get.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// How many kinds of parts are named. Further ones are counted together.
const KINDS_MAX: usize = 32;

/// For each kind of part, the first file that has it, and how many further ones do.
#[derive(Debug, Default)]
pub(crate) struct LeftOut(BTreeMap<String, (PathBuf, usize)>);

impl LeftOut {
    /// `kind` is a plural, such as "devices".
    pub(crate) fn note(&mut self, kind: &str, path: &Path) {
        let kind = if self.0.len() < KINDS_MAX || self.0.contains_key(kind) { kind } else { "other attributes" };
        self.0
            .entry(kind.to_owned())
            .and_modify(|(_, more)| *more += 1)
            .or_insert_with(|| (Path::new("/").join(path), 0));
    }

    /// A sentence for each kind.
    pub(crate) fn sentences(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(kind, (first, more))| match more {
            0 => format!("{kind} are left out: {first:?}"),
            _ => format!("{kind} are left out: {first:?} and {more} more"),
        })
    }
}
