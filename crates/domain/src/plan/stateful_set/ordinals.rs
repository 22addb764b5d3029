//! Sets of ordinals. They are stored as ranges, so a query takes time for the exceptions, and none for the pods that are alike.

use crate::id::Ordinal;
use rangemap::RangeSet;
use std::ops::Range;

/// The range of all ordinals.
pub(super) const ALL: Range<u32> = 0..u32::MAX;

/// A set of ordinals. Iterators begin with the lowest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Ordinals(RangeSet<u32>);

impl Ordinals {
    /// Inserts or removes an ordinal.
    pub(super) fn set(&mut self, Ordinal(ordinal): Ordinal, is_member: bool) {
        match (self.0.contains(&ordinal), is_member) {
            (false, true) => self.0.insert(ordinal..ordinal + 1),
            (true, false) => self.0.remove(ordinal..ordinal + 1),
            _ => {}
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn within(&self, range: Range<u32>) -> impl DoubleEndedIterator<Item = Ordinal> {
        self.runs(range).flatten().map(Ordinal)
    }

    pub(super) fn outside(&self, range: Range<u32>) -> impl DoubleEndedIterator<Item = Ordinal> {
        self.within(ALL.start..range.start).chain(self.within(range.end..ALL.end))
    }

    /// The ordinals of a range that are not in the set.
    pub(super) fn missing(&self, range: Range<u32>) -> impl Iterator<Item = Ordinal> {
        let runs = self.runs(range.clone()).chain(std::iter::once(range.end..range.end));
        let gaps = runs.scan(range.start, |start, run| Some(std::mem::replace(start, run.end)..run.start));
        gaps.flatten().map(Ordinal)
    }

    /// The number of these.
    pub(super) fn count_missing(&self, range: Range<u32>) -> usize {
        range.len() - self.runs(range).map(|run| run.len()).sum::<usize>()
    }

    fn runs(&self, range: Range<u32>) -> impl DoubleEndedIterator<Item = Range<u32>> {
        let runs = (!range.is_empty()).then(|| self.0.overlapping(range.clone())).into_iter().flatten();
        runs.map(move |run| run.start.max(range.start)..run.end.min(range.end))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_query_agrees_with_a_filter_of_all_ordinals() {
        for bits in 0..64u32 {
            let has = |ordinal: u32| bits >> ordinal & 1 == 1;
            let mut ordinals = Ordinals::default();
            (0..6).for_each(|ordinal| ordinals.set(Ordinal(ordinal), true));
            (0..6).for_each(|ordinal| ordinals.set(Ordinal(ordinal), has(ordinal)));
            for range in (0..8).flat_map(|start| (start..8).map(move |end| start..end)) {
                let those = |is_member, is_within| {
                    let fits = |ordinal: &u32| (has(*ordinal), range.contains(ordinal)) == (is_member, is_within);
                    (0..8).filter(fits).map(Ordinal).collect::<Vec<_>>().into_iter()
                };
                assert!(ordinals.within(range.clone()).eq(those(true, true)), "{bits:b} {range:?}");
                assert!(ordinals.outside(range.clone()).rev().eq(those(true, false).rev()), "{bits:b} {range:?}");
                assert!(ordinals.missing(range.clone()).eq(those(false, true)), "{bits:b} {range:?}");
                assert_eq!(ordinals.count_missing(range.clone()), those(false, true).len());
            }
        }
    }
}
