//! Memory for records and messages that is used again once their receivers have dropped them. The allocator returns large pieces
//! to the system at once, and each page of a new one costs a page fault.

use bytes::{Bytes, BytesMut};

/// Smaller pieces come from the allocator's own pages, and larger ones are too rare to keep.
const REUSED_BYTES: std::ops::RangeInclusive<usize> = 16 << 10..=8 << 20;
/// The number of pieces that are kept: those of one step for a group of seven.
const KEPT_MAX: usize = 8;

/// The pieces that were last given out.
#[derive(Debug, Default)]
pub(crate) struct Buffers {
    kept: Vec<BytesMut>,
}

impl Buffers {
    /// The bytes that `write` writes, which are about `len` bytes and no more.
    pub(crate) fn fill(&mut self, len: usize, write: impl FnOnce(&mut BytesMut)) -> Bytes {
        if !REUSED_BYTES.contains(&len) {
            let mut bytes = BytesMut::with_capacity(len);
            write(&mut bytes);
            return bytes.freeze();
        }
        let free = self.kept.iter_mut().position(|piece| piece.try_reclaim(len));
        let mut piece =
            free.map_or_else(|| BytesMut::with_capacity(len.next_power_of_two()), |at| self.kept.remove(at));
        write(&mut piece);
        let bytes = piece.split().freeze();
        if self.kept.len() == KEPT_MAX {
            self.kept.remove(0);
        }
        self.kept.push(piece);
        bytes
    }

    /// Gives one piece back, so that an idle replica keeps none.
    pub(crate) fn release_one(&mut self) {
        if !self.kept.is_empty() {
            self.kept.remove(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::BufMut as _;

    #[test]
    fn memory_is_used_again_only_when_nobody_reads_it() {
        const LEN: usize = 64 << 10;
        let mut buffers = Buffers::default();
        let mut fill = |byte| buffers.fill(LEN, |out| out.put_bytes(byte, LEN));
        let (first, second) = (fill(1), fill(2));
        let freed = first.as_ptr();
        drop(first);
        let third = fill(3);
        assert_eq!(third.as_ptr(), freed);
        assert_eq!((&second[..], &third[..]), (&[2; LEN][..], &[3; LEN][..]));
    }
}
