//! Searches a text for many values at once, in a time that hardly depends on their number and their lengths.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::OnceLock;

use aho_corasick::{AhoCorasick, AhoCorasickKind};

use super::{CUT, Found, VALUE_BYTES_MIN};

/// The automaton searches for this many bytes of each value. The rest is compared at each match.
const PREFIX_BYTES_MAX: usize = 32;

#[derive(Debug, Default)]
pub(super) struct Patterns {
    /// The values to search for, sorted.
    values: Vec<String>,
    /// The secret that each entry of `values` represents, at the same index.
    found: Vec<Found>,
    prefixes: OnceLock<AhoCorasick>,
    /// Each value with its bytes reversed, in sorted order.
    reversed: OnceLock<Vec<Vec<u8>>>,
}

impl Patterns {
    pub(super) fn new(values: BTreeMap<String, Found>) -> Self {
        let (values, found) = values.into_iter().unzip();
        Self { values, found, ..Self::default() }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    /// Returns the places of all values, which may overlap.
    pub(super) fn find(&self, text: &str) -> Vec<(Range<usize>, &Found)> {
        let automaton = self.prefixes.get_or_init(|| {
            let prefixes = self.values.iter().map(|value| &value.as_bytes()[..value.len().min(PREFIX_BYTES_MAX)]);
            let built =
                AhoCorasick::builder().kind(Some(AhoCorasickKind::NoncontiguousNFA)).prefilter(false).build(prefixes);
            built.expect("invariant: the prefixes have less than 2 GiB")
        });
        let mut places = Vec::new();
        for prefix in automaton.find_overlapping_iter(text) {
            let index = prefix.pattern().as_usize();
            let value = &self.values[index];
            if text[prefix.start()..].starts_with(value.as_str()) {
                places.push((prefix.start()..prefix.start() + value.len(), &self.found[index]));
            }
        }
        places
    }

    /// Finds truncated values: a prefix before the truncation mark, a suffix after it, or a middle part between two marks.
    pub(super) fn find_cut(&self, text: &str) -> Vec<Range<usize>> {
        let reversed = self.reversed.get_or_init(|| {
            let mut reversed: Vec<Vec<u8>> = self.values.iter().map(|value| value.bytes().rev().collect()).collect();
            reversed.sort();
            reversed
        });
        let mut places = Vec::new();
        let mut start = 0;
        for part in text.split(CUT) {
            let end = start + part.len();
            let (is_after_cut, is_before_cut) = (start > 0, end < text.len());
            if is_before_cut {
                places.extend(overlap(part.as_bytes(), &self.values).map(|length| end - length..end));
            }
            if is_after_cut {
                let backwards: Vec<u8> = part.bytes().rev().collect();
                places.extend(overlap(&backwards, reversed).map(|length| start..start + length));
            }
            let is_middle = is_after_cut && is_before_cut && part.len() >= VALUE_BYTES_MIN;
            if is_middle && self.values.iter().any(|value| value.contains(part)) {
                places.push(start..end);
            }
            start = end + CUT.len_utf8();
        }
        places
    }
}

/// Returns the length of the longest suffix of `text` that is a prefix of one of the values.
fn overlap(text: &[u8], sorted: &[impl AsRef<[u8]>]) -> Option<usize> {
    (VALUE_BYTES_MIN..=text.len()).rev().find(|length| {
        let end = &text[text.len() - length..];
        let next = sorted.get(sorted.partition_point(|value| value.as_ref() < end));
        next.is_some_and(|value| value.as_ref().starts_with(end))
    })
}
