//! The difference between one file as programs see it, and as it is on the disk.

use std::io;
use std::ops::Range;

use rangemap::RangeSet;
use serde::{Deserialize, Serialize};

/// A disk writes a sector whole or not at all.
pub const SECTOR_BYTES: u64 = 512;
/// The kernel writes back whole pages.
pub const PAGE_BYTES: u64 = 4_096;
/// The most ranges that [`LostData`] lists.
const LISTED_RANGES_MAX: usize = 8;

/// The bytes of a file, and a place for their former values. It is dropped when the whole file is durable.
pub trait Content {
    /// Copies these bytes aside.
    fn save(&mut self, range: Range<u64>) -> io::Result<()>;
    /// Copies saved bytes back.
    fn restore(&mut self, range: Range<u64>) -> io::Result<()>;
    fn zero(&mut self, range: Range<u64>) -> io::Result<()>;
    fn set_len(&mut self, len: u64) -> io::Result<()>;
}

/// The data that one file has lost.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LostData {
    /// The number of written bytes that are lost, and of those that an undone truncation has left as zeros.
    pub bytes: u64,
    /// The first ranges of them.
    pub ranges: Vec<Range<u64>>,
    pub length_before: u64,
    pub length_after: u64,
}

impl LostData {
    pub(crate) fn add(&mut self, range: Range<u64>) {
        self.bytes += range.end - range.start;
        let has_room = self.ranges.len() < LISTED_RANGES_MAX;
        match self.ranges.last_mut() {
            Some(last) if last.end == range.start => last.end = range.end,
            _ if has_room => self.ranges.push(range),
            _ => {}
        }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.bytes == 0 && self.length_before == self.length_after
    }
}

/// The changes of a file's length that wait for the next commit of the journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Resizes {
    shortest: u64,
    last: u64,
    /// Whether a writeback has allocated the blocks up to the last length.
    is_allocated: bool,
}

/// The unsynced parts of a file that have reached the disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct Kept {
    /// Whole sectors.
    pub(crate) sectors: RangeSet<u64>,
    pub(crate) length: KeptLength,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum KeptLength {
    /// That of the last commit.
    #[default]
    Committed,
    /// It also covers the kept sectors.
    OfSectors,
    /// The one that programs saw.
    Whole,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnsyncedFile {
    len: u64,
    disk_len: u64,
    /// The bytes that may be different on the disk.
    stale: RangeSet<u64>,
    /// The stale bytes whose values on the disk are saved. The other stale bytes are zeros there.
    saved: RangeSet<u64>,
    /// The bytes that the next sync writes.
    dirty: RangeSet<u64>,
    /// The bytes that a failed sync has marked as clean.
    dropped: RangeSet<u64>,
    resizes: Option<Resizes>,
}

impl UnsyncedFile {
    pub(crate) fn new(len: u64) -> Self {
        let [stale, saved, dirty, dropped] = std::array::from_fn(|_| RangeSet::new());
        Self { len, disk_len: len, stale, saved, dirty, dropped, resizes: None }
    }

    pub(crate) const fn len(&self) -> u64 {
        self.len
    }

    pub(crate) fn is_dirty(&self) -> bool {
        !self.dirty.is_empty()
    }

    /// Whether a truncation below the length on the disk waits for the next commit.
    pub(crate) fn is_shortened(&self) -> bool {
        self.shortest_len() < self.disk_len
    }

    /// The bytes that a writeback would change on the disk.
    ///
    /// A truncation fills the rest of its last block with zeros in the page cache. That page can be written before the commit.
    pub(crate) fn pending(&self) -> RangeSet<u64> {
        let mut pending = self.dirty.clone();
        let tail = self.shortest_len()..self.end_of_old_blocks();
        if !tail.is_empty() {
            pending.insert(tail);
        }
        pending
    }

    /// The least length since the last commit.
    fn shortest_len(&self) -> u64 {
        self.resizes.map_or(self.disk_len, |resizes| resizes.shortest.min(self.disk_len))
    }

    /// Up to here, data is written in place. A truncation frees the later blocks, so their data goes to new ones.
    fn end_of_old_blocks(&self) -> u64 {
        self.shortest_len().next_multiple_of(PAGE_BYTES).min(self.disk_len)
    }

    pub(crate) fn has_dropped_data(&self) -> bool {
        !self.dropped.is_empty()
    }

    /// A measure of the memory that it takes.
    pub(crate) fn range_count(&self) -> usize {
        self.dirty.len()
    }

    /// Saves the disk's values of bytes that are about to change.
    pub(crate) fn preserve(&mut self, content: &mut impl Content, range: Range<u64>) -> io::Result<()> {
        if range.is_empty() {
            return Ok(());
        }
        let on_disk = range.start..range.end.min(self.disk_len).min(self.len);
        for gap in outside(&self.stale, &on_disk) {
            content.save(gap.clone())?;
            self.saved.insert(gap);
        }
        self.stale.insert(range);
        Ok(())
    }

    pub(crate) fn note_write(&mut self, range: Range<u64>) {
        self.len = self.len.max(range.end);
        self.dirty.insert(range);
    }

    /// Whether the last block cannot be on the disk yet, because a truncation has freed it or added it as a hole.
    pub(crate) fn ends_in_hole(&self) -> bool {
        let blocks_end = self.shortest_len().next_multiple_of(PAGE_BYTES);
        self.resizes.is_some_and(|resizes| !resizes.is_allocated && resizes.last > blocks_end)
    }

    /// ext4 journals the new length of an append into the last block, and not its data. Returns whether this write is one.
    pub(crate) fn note_append(&mut self, range: &Range<u64>) -> bool {
        let resizes =
            self.resizes.unwrap_or(Resizes { shortest: self.disk_len, last: self.disk_len, is_allocated: false });
        let block_end = resizes.last.next_multiple_of(PAGE_BYTES);
        let is_append = range.start < block_end && resizes.last < range.end.min(block_end);
        if is_append {
            self.resizes = Some(Resizes { last: range.end.min(block_end), ..resizes });
        }
        is_append
    }

    /// Notes a writeback that has allocated its blocks and journaled the length, but has not ended.
    pub(crate) fn note_allocation(&mut self) {
        let shortest = self.resizes.map_or(self.len, |earlier| earlier.shortest);
        self.resizes = Some(Resizes { shortest, last: self.len, is_allocated: true });
    }

    pub(crate) fn note_resize(&mut self, len: u64) {
        let shortest = self.resizes.map_or(len, |earlier| earlier.shortest.min(len));
        self.resizes = Some(Resizes { shortest, last: len, is_allocated: false });
        self.len = len;
        self.dirty.remove(len..u64::MAX);
        self.dropped.remove(len..u64::MAX);
    }

    /// Makes the changes of the length durable, but no data.
    pub(crate) fn commit(&mut self) {
        if let Some(Resizes { shortest, last, .. }) = self.resizes.take() {
            self.saved.remove(shortest..u64::MAX);
            self.disk_len = last;
        }
    }

    /// Makes the dirty pages durable. The journal must be committed.
    pub(crate) fn write_back(&mut self) {
        for range in std::mem::take(&mut self.dirty) {
            self.dropped.remove(widen(&range, PAGE_BYTES));
        }
        self.saved = &self.saved & &self.dropped;
        self.stale = self.dropped.clone();
        self.disk_len = self.len;
    }

    /// Marks the dirty bytes as clean without writing them, as Linux does after an error. The journal must be committed.
    pub(crate) fn drop_dirty(&mut self) {
        self.dropped.extend(std::mem::take(&mut self.dirty));
        self.disk_len = self.len;
    }

    /// About half of the dirty sectors.
    pub(crate) fn tear(&self, seed: u64) -> Kept {
        // Otherwise all files would tear alike.
        let seed = seed.wrapping_add(self.len).rotate_left(32);
        let dirty = self.dirty.iter().flat_map(|range| range.start / SECTOR_BYTES..range.end.div_ceil(SECTOR_BYTES));
        let kept = dirty.filter(|sector| fastrand::Rng::with_seed(seed ^ sector).bool());
        let sectors = kept.map(|sector| sector * SECTOR_BYTES..(sector + 1) * SECTOR_BYTES).collect();
        Kept { sectors, length: KeptLength::OfSectors }
    }

    /// Gives the file the content that it has on the disk.
    pub(crate) fn roll_back(&self, content: &mut impl Content, kept: &Kept) -> io::Result<LostData> {
        let mut stays = &kept.sectors & &self.pending().iter().map(|range| widen(range, SECTOR_BYTES)).collect();
        if kept.length == KeptLength::Committed {
            stays.remove(self.end_of_old_blocks()..u64::MAX);
        }
        let length_after = if kept.length == KeptLength::Whole { self.len } else { self.disk_len };
        let mut lost = LostData { length_before: self.len, length_after, ..LostData::default() };
        for range in (&self.dirty | &self.dropped).iter() {
            stays.gaps(range).for_each(|gap| lost.add(gap));
            let ends = stays.overlapping(range).map(|stayed| stayed.end.min(range.end));
            lost.length_after = ends.fold(lost.length_after, u64::max);
        }
        if lost.length_after > self.len {
            for zeroed in stays.overlapping(self.len..lost.length_after) {
                lost.add(zeroed.start.max(self.len)..zeroed.end);
            }
        }
        content.set_len(lost.length_after)?;
        let stale = self.stale.iter().map(|range| range.start..range.end.min(lost.length_after));
        for piece in stale.flat_map(|range| outside(&stays, &range)) {
            for saved in self.saved.overlapping(&piece) {
                content.restore(saved.start.max(piece.start)..saved.end.min(piece.end))?;
            }
            for gap in self.saved.gaps(&piece) {
                content.zero(gap)?;
            }
        }
        Ok(lost)
    }
}

fn outside(set: &RangeSet<u64>, range: &Range<u64>) -> Vec<Range<u64>> {
    if range.is_empty() { Vec::new() } else { set.gaps(range).collect() }
}

/// The whole pages or sectors that a range touches.
pub(crate) const fn widen(range: &Range<u64>, size: u64) -> Range<u64> {
    range.start / size * size..range.end.next_multiple_of(size)
}
