//! A queue of applied requests that is searched by id. A copy costs nothing.
//!
//! Each change reads and writes these ids, so this must be fast. The ids are in blocks by age, and a full block never changes.
//! Each block has a Bloom filter, so a search looks into hardly any block that lacks the id.
//! Indexed trees would take a tenth of the time of a change.

use super::AppliedRequest;
use crate::id::RequestId;
use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

/// The number of requests in a full block. The block that is not full is copied whenever the state is.
const BLOCK_REQUESTS: usize = 256;
/// With three bits in one word for each request, a full block is searched in vain for about one id in 400.
const FILTER_WORDS: usize = 128;

#[derive(Clone, Default)]
pub(super) struct Queue {
    /// The oldest first.
    full: Arc<VecDeque<Arc<Block>>>,
    latest: Arc<Block>,
    /// The number of requests at the beginning of the oldest block that count as forgotten.
    forgotten: usize,
}

#[derive(Clone)]
struct Block {
    filter: [u64; FILTER_WORDS],
    /// Each request with the digest of its id, the oldest first.
    requests: Vec<(u64, AppliedRequest)>,
}

impl Default for Block {
    fn default() -> Self {
        Self { filter: [0; FILTER_WORDS], requests: Vec::new() }
    }
}

/// The word of a filter that stands for a digest, and the bits in it.
const fn filter_bits(digest: u64) -> (usize, u64) {
    let bits = 1 << (digest & 63) | 1 << ((digest >> 6) & 63) | 1 << ((digest >> 12) & 63);
    ((digest >> 32) as usize % FILTER_WORDS, bits)
}

impl Queue {
    /// The last request whose id has the same name.
    pub(super) fn find(&self, id: &RequestId) -> Option<&AppliedRequest> {
        let digest = id.digest();
        let (word, bits) = filter_bits(digest);
        let mut likely = self.blocks().rev().filter(|block| block.filter[word] & bits == bits);
        let is_meant = |(other, request): &&(u64, AppliedRequest)| *other == digest && request.id.name() == id.name();
        let (_, found) = likely.find_map(|block| block.requests.iter().rfind(is_meant))?;
        (found.revision >= self.oldest()?.revision).then_some(found)
    }

    /// Adds a request, whose revision is higher than all others.
    pub(super) fn push(&mut self, request: AppliedRequest) {
        let digest = request.id.digest();
        let (word, bits) = filter_bits(digest);
        let latest = Arc::make_mut(&mut self.latest);
        latest.filter[word] |= bits;
        latest.requests.push((digest, request));
        if latest.requests.len() == BLOCK_REQUESTS {
            latest.requests.shrink_to_fit();
            Arc::make_mut(&mut self.full).push_back(std::mem::take(&mut self.latest));
        }
    }

    /// Forgets the oldest request. The queue must not be empty.
    pub(super) fn pop(&mut self) {
        self.forgotten += 1;
        if self.forgotten == BLOCK_REQUESTS {
            Arc::make_mut(&mut self.full).pop_front();
            self.forgotten = 0;
        }
    }

    pub(super) fn oldest(&self) -> Option<&AppliedRequest> {
        self.blocks().next()?.requests.get(self.forgotten).map(|(_, request)| request)
    }

    pub(super) fn len(&self) -> usize {
        self.full.len() * BLOCK_REQUESTS + self.latest.requests.len() - self.forgotten
    }

    /// All requests, the oldest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = &AppliedRequest> {
        self.blocks().flat_map(|block| &block.requests).skip(self.forgotten).map(|(_, request)| request)
    }

    fn blocks(&self) -> impl DoubleEndedIterator<Item = &Arc<Block>> {
        self.full.iter().chain([&self.latest])
    }
}

impl fmt::Debug for Queue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter().map(|request| (&request.id, request.revision))).finish()
    }
}

impl FromIterator<AppliedRequest> for Queue {
    fn from_iter<T: IntoIterator<Item = AppliedRequest>>(requests: T) -> Self {
        let mut queue = Self::default();
        for request in requests {
            queue.push(request);
        }
        queue
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{applied, id};
    use super::*;

    #[test]
    fn forgotten_requests_free_their_blocks() {
        let mut queue: Queue = (1..=10_000).map(applied).collect();
        (0..9_000).for_each(|_| queue.pop());
        assert_eq!((queue.len(), queue.oldest()), (1_000, Some(&applied(9_001))));
        assert!(queue.blocks().count() <= 1_000 / BLOCK_REQUESTS + 2);
    }

    #[test]
    fn few_blocks_are_searched_in_vain() {
        let queue: Queue = (1..=16_384).map(applied).collect();
        let searched = |number| {
            let (word, bits) = filter_bits(id(number).digest());
            queue.blocks().filter(|block| block.filter[word] & bits == bits).count()
        };
        let count: usize = (100_000..101_000).map(searched).sum();
        assert!(count < 300, "{count} blocks for 1,000 new requests");
    }

    #[test]
    fn names_of_one_digest_are_told_apart() {
        let mut queue: Queue = [applied(1), applied(2)].into_iter().collect();
        // As if it had the digest of the other.
        Arc::make_mut(&mut queue.latest).requests[1].0 = id(1).digest();
        assert_eq!(queue.find(&id(1)), Some(&applied(1)));
    }
}
