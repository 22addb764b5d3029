//! The requests that were applied lately, so that a retry is answered and not carried out again. A copy costs nothing.
//!
//! Each change reads and writes these ids, so this must be fast. The ids are in blocks by age, and a full block never changes.
//! Each block has a Bloom filter, so a search looks into hardly any block that lacks the id.
//! Indexed trees would take a tenth of the time of a change.

use crate::id::{RequestId, Revision};
use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

/// How many are remembered; the oldest is forgotten first.
pub const REQUESTS_MAX: usize = 16_384;

/// The number of requests in a full block. The block that is not full is copied whenever the state is.
const BLOCK_REQUESTS: usize = 256;
/// With three bits in one word for each request, a full block is searched in vain for about one id in 400.
const FILTER_WORDS: usize = 128;

/// Requests, and the revision that each led to.
#[derive(Clone, Default)]
pub struct Requests {
    /// The oldest first.
    full: Arc<VecDeque<Arc<Block>>>,
    latest: Arc<Block>,
    /// The number of requests at the beginning of the oldest block that count as forgotten.
    forgotten: usize,
}

#[derive(Clone)]
struct Block {
    filter: [u64; FILTER_WORDS],
    /// Each request with its digest and its revision, the oldest first.
    requests: Vec<(u64, Revision, RequestId)>,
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

impl Requests {
    /// The revision that a request led to; the last one, should it have been applied more than once.
    #[must_use]
    pub fn get(&self, request: &RequestId) -> Option<Revision> {
        self.of_name(request).map(|(revision, _)| revision)
    }

    /// The same, and the id of that request: it has the same name, and may be of another change.
    #[must_use]
    pub fn of_name(&self, request: &RequestId) -> Option<(Revision, &RequestId)> {
        let digest = request.digest();
        let (word, bits) = filter_bits(digest);
        let mut likely = self.blocks().rev().filter(|block| block.filter[word] & bits == bits);
        let is_meant = |(other, _, id): &&(u64, Revision, RequestId)| *other == digest && id.name() == request.name();
        let (_, revision, id) = likely.find_map(|block| block.requests.iter().rfind(is_meant))?;
        let (_, oldest) = self.iter().next()?;
        (oldest <= *revision).then_some((*revision, id))
    }

    /// Whether a request was applied.
    #[must_use]
    pub fn contains(&self, request: &RequestId) -> bool {
        self.get(request).is_some()
    }

    /// Whether a request that was first sent after this revision may have been applied and forgotten since.
    #[must_use]
    pub fn may_have_forgotten(&self, request: &RequestId, sent_after: Revision) -> bool {
        self.may_lack(Revision(sent_after.0.saturating_add(1))) && !self.contains(request)
    }

    /// Whether the request that led to a revision is older than all that are remembered.
    fn may_lack(&self, revision: Revision) -> bool {
        self.len() >= REQUESTS_MAX && self.iter().next().is_some_and(|(_, oldest)| revision < oldest)
    }

    /// Remembers a request, whose revision is higher than all others. If that makes them too many, the oldest is forgotten.
    pub fn insert(&mut self, request: RequestId, revision: Revision) {
        let (digest, latest) = (request.digest(), Arc::make_mut(&mut self.latest));
        let (word, bits) = filter_bits(digest);
        latest.filter[word] |= bits;
        latest.requests.push((digest, revision, request));
        if latest.requests.len() == BLOCK_REQUESTS {
            latest.requests.shrink_to_fit();
            Arc::make_mut(&mut self.full).push_back(std::mem::take(&mut self.latest));
        }
        self.forgotten += self.len().saturating_sub(REQUESTS_MAX);
        if self.forgotten == BLOCK_REQUESTS {
            Arc::make_mut(&mut self.full).pop_front();
            self.forgotten = 0;
        }
    }

    /// Whether a later state of the same cluster may have these requests: either the newest of the earlier ones is among
    /// them, or it was forgotten because so many followed. Requests have random ids, so a cluster that began again has
    /// others.
    #[must_use]
    pub fn can_follow(&self, earlier: &Self) -> bool {
        let Some((newest, revision)) = earlier.iter().last() else { return true };
        match self.iter().find(|(_, other)| *other == revision) {
            Some((found, _)) => found == newest,
            None => self.may_lack(revision),
        }
    }

    /// How many there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.full.len() * BLOCK_REQUESTS + self.latest.requests.len() - self.forgotten
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// All of them, the oldest first.
    pub fn iter(&self) -> impl Iterator<Item = (&RequestId, Revision)> {
        let all = self.blocks().flat_map(|block| &block.requests);
        all.skip(self.forgotten).map(|(_, revision, request)| (request, *revision))
    }

    fn blocks(&self) -> impl DoubleEndedIterator<Item = &Arc<Block>> {
        self.full.iter().chain([&self.latest])
    }
}

impl fmt::Debug for Requests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl FromIterator<(RequestId, Revision)> for Requests {
    fn from_iter<T: IntoIterator<Item = (RequestId, Revision)>>(requests: T) -> Self {
        let mut by_age: Vec<_> = requests.into_iter().collect();
        by_age.sort_by_key(|(_, revision)| *revision);
        let mut all = Self::default();
        by_age.into_iter().for_each(|(request, revision)| all.insert(request, revision));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: u64) -> RequestId {
        RequestId::new(&format!("r-{number}"))
    }

    fn of(numbers: std::ops::RangeInclusive<u64>) -> Requests {
        numbers.map(|number| (id(number), Revision(number))).collect()
    }

    #[test]
    fn only_a_request_older_than_the_memory_may_be_forgotten() {
        assert!(!of(5..=9).may_have_forgotten(&id(0), Revision(0)));
        // Requests 1 and 2 are forgotten.
        let requests = of(1..=REQUESTS_MAX as u64 + 2);
        for (number, sent_after, expected) in [(2, 1, true), (0, 0, true), (0, 2, false), (3, 0, false)] {
            assert_eq!(requests.may_have_forgotten(&id(number), Revision(sent_after)), expected, "request {number}");
        }
    }

    #[test]
    fn the_oldest_is_forgotten_first() {
        let count = REQUESTS_MAX as u64 + 2;
        let requests = of(1..=count);
        assert_eq!(
            (requests.len(), requests.get(&id(2)), requests.get(&id(3))),
            (REQUESTS_MAX, None, Some(Revision(3)))
        );
        assert_eq!(requests.iter().next(), Some((&id(3), Revision(3))));
        assert_eq!(requests.get(&id(count)), Some(Revision(count)));
    }

    #[test]
    fn every_request_that_is_remembered_is_found_however_old_and_no_other() {
        let count = 3 * REQUESTS_MAX as u64 + 100;
        let requests = of(1..=count);
        let forgotten = count - REQUESTS_MAX as u64;
        assert!((forgotten + 1..=count).all(|number| requests.get(&id(number)) == Some(Revision(number))));
        assert!((1..=forgotten).chain(count + 1..=count + 1_000).all(|number| !requests.contains(&id(number))));
    }

    #[test]
    fn what_is_kept_to_find_them_is_of_the_order_of_what_is_remembered() {
        let requests = of(1..=10 * REQUESTS_MAX as u64);
        assert!(requests.blocks().count() <= REQUESTS_MAX / BLOCK_REQUESTS + 2);
    }

    #[test]
    fn few_blocks_are_searched_in_vain() {
        let requests = of(1..=REQUESTS_MAX as u64);
        let searched = |number| {
            let (word, bits) = filter_bits(id(number).digest());
            requests.blocks().filter(|block| block.filter[word] & bits == bits).count()
        };
        let count: usize = (100_000..101_000).map(searched).sum();
        assert!(count < 300, "{count} blocks for 1,000 new requests");
    }

    #[test]
    fn names_of_one_digest_are_told_apart() {
        let mut requests: Requests = [(id(1), Revision(2)), (id(2), Revision(5))].into_iter().collect();
        // As if it had the digest of the other.
        Arc::make_mut(&mut requests.latest).requests[1].0 = id(1).digest();
        assert_eq!(requests.get(&id(1)), Some(Revision(2)));
    }

    #[test]
    fn a_request_that_is_applied_again_has_its_last_revision() {
        let requests: Requests = [(id(1), Revision(5)), (id(1), Revision(9))].into_iter().collect();
        assert_eq!(requests.get(&id(1)), Some(Revision(9)));
    }

    #[test]
    fn the_requests_of_a_cluster_that_began_again_do_not_follow_the_earlier_ones() {
        let many = REQUESTS_MAX as u64 + 5;
        assert!(of(1..=3).can_follow(&Requests::default()) && of(1..=9).can_follow(&of(1..=3)));
        assert!(of(1..=many).can_follow(&of(1..=3)), "the third one was forgotten");
        let other: Requests = (1..=9).map(|number| (id(100 + number), Revision(number))).collect();
        assert!(!other.can_follow(&of(1..=3)) && !other.can_follow(&of(1..=20)));
        assert!(!of(4..=9).can_follow(&of(1..=3)), "too few followed for one to be forgotten");
    }

    #[test]
    fn a_copy_stays_as_it_was() {
        let mut requests = of(1..=1_000);
        let copy = requests.clone();
        (1_001..=2_000).for_each(|number| requests.insert(id(number), Revision(number)));
        assert_eq!((copy.len(), copy.get(&id(1_000)), copy.get(&id(1_001))), (1_000, Some(Revision(1_000)), None));
    }
}
