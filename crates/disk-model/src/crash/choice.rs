//! The choices of unsynced data that a power loss keeps.
//!
//! A state keeps nothing, everything, or only the lengths. For each of the files that were written last, states also drop or
//! keep alone the file and single pages, and drop its end or its first sector.

use std::cmp::Reverse;
use std::ops::Range;

use rangemap::RangeSet;

use super::image::Node;
use super::replay::Moment;
use crate::file::{Kept, KeptLength, widen};
use crate::{PAGE_BYTES, SECTOR_BYTES};

/// So many files of one moment are taken apart: those that were written last.
const FILES_MAX: usize = 4;
/// None is taken apart among so many, as while a database is initialized: each state would take long to build.
const UNSYNCED_MAX: usize = 100;
const WHOLE: Range<u64> = 0..u64::MAX;

/// The plainest come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rule {
    Nothing,
    Everything,
    AllButFile,
    OnlyFile,
    AllButEnd,
    AllButPage,
    OnlyPage,
    AllButSector,
    OnlyLengths,
}

#[derive(Clone, Debug)]
pub(super) struct Choice {
    pub(super) rule: Rule,
    /// The part of a file that the rule names.
    part: Option<(Node, Range<u64>)>,
}

impl Choice {
    pub(super) const NOTHING: Self = Self { rule: Rule::Nothing, part: None };

    pub(super) fn all(moment: &Moment) -> Vec<Self> {
        let rules =
            [Rule::Nothing, Rule::Everything].into_iter().chain(moment.is_committed.then_some(Rule::OnlyLengths));
        let mut choices: Vec<Self> = rules.map(|rule| Self { rule, part: None }).collect();
        if moment.unsynced.len() > UNSYNCED_MAX {
            return choices;
        }
        let mut files: Vec<_> = moment.unsynced.iter().map(|(node, (_, file))| (*node, file.pending())).collect();
        files.retain(|(_, pending)| !pending.is_empty());
        files.sort_by_cached_key(|(node, pending)| {
            let writes = pending.iter().flat_map(|range| moment.files[*node].writes_in(range.clone()));
            Reverse(writes.map(|(_, step)| step).chain(moment.undone_truncations.get(node).copied()).max())
        });
        for (node, pending) in files.into_iter().take(FILES_MAX) {
            let parts = parts_of(&pending).into_iter();
            choices.extend(parts.map(|(rule, range)| Self { rule, part: Some((node, range)) }));
        }
        choices
    }

    pub(super) fn kept(&self, moment: &Moment, node: Node) -> Kept {
        let part = self.part.as_ref().filter(|(own, _)| *own == node).map(|(_, range)| range.clone());
        let mut sectors = RangeSet::new();
        match self.rule {
            Rule::Nothing | Rule::OnlyLengths => {}
            Rule::OnlyFile | Rule::OnlyPage => sectors.extend(part),
            Rule::Everything | Rule::AllButFile | Rule::AllButEnd | Rule::AllButPage | Rule::AllButSector => {
                sectors.insert(WHOLE);
                part.into_iter().for_each(|range| sectors.remove(range));
            }
        }
        let length = match self.rule {
            _ if !moment.is_committed => KeptLength::Committed,
            Rule::OnlyLengths => KeptLength::Whole,
            _ => KeptLength::OfSectors,
        };
        Kept { sectors, length }
    }
}

/// Of the pages of a file, the first two dirty ones and the last one are taken.
fn parts_of(dirty: &RangeSet<u64>) -> Vec<(Rule, Range<u64>)> {
    let pages = || dirty.iter().flat_map(|range| widen(range, PAGE_BYTES).step_by(PAGE_BYTES as usize));
    let Some((first, last)) = dirty.first().zip(dirty.last()) else { return Vec::new() };
    let sector = widen(&(first.start..first.start + 1), SECTOR_BYTES);
    let mut parts = vec![
        (Rule::AllButFile, WHOLE),
        (Rule::OnlyFile, WHOLE),
        (Rule::AllButEnd, sector.end..u64::MAX),
        (Rule::AllButSector, sector),
    ];
    for start in pages().take(2).chain([(last.end - 1) / PAGE_BYTES * PAGE_BYTES]) {
        let page = start..start + PAGE_BYTES;
        parts.extend([(Rule::AllButEnd, start..u64::MAX), (Rule::AllButPage, page.clone()), (Rule::OnlyPage, page)]);
    }
    parts
}
