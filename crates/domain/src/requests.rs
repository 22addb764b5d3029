//! The requests that were applied lately, so that a retry is answered and not executed again.
//!
//! A client that names a revision from before its first attempt learns when its retry comes too late. A *plain* call names none, so
//! its id is also kept in a second queue, from which other changes do not displace it.

mod queue;

use crate::command::Rejection;
use crate::id::{RequestId, Revision};
use crate::level::EventLevel;
use queue::Queue;

/// The number of the latest requests that are remembered.
pub const REQUESTS_MAX: usize = 16_384;
/// The number of the latest plain calls that are remembered.
pub const PLAIN_REQUESTS_MAX: usize = 131_072;
/// The id of a plain call is remembered for at least this time.
const PLAIN_AGE_MS_MIN: u64 = 60_000;

/// A request that was applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedRequest {
    /// Its id.
    pub id: RequestId,
    /// The revision that it led to.
    pub revision: Revision,
    /// The time of that revision. It is known only for plain calls.
    pub at_ms: u64,
}

/// Requests, and the revision that each led to. A copy costs nothing.
#[derive(Clone, Debug, Default)]
pub struct Requests {
    latest: Queue,
    plain: Queue,
}

impl Requests {
    /// The event level from which plain calls are marked.
    pub const PLAIN_SINCE: EventLevel = EventLevel(6);

    /// The requests of a snapshot. The plain calls are in the order of their revisions.
    #[must_use]
    pub fn restored(mut latest: Vec<(RequestId, Revision)>, plain: Vec<AppliedRequest>) -> Self {
        latest.sort_by_key(|(_, revision)| *revision);
        let mut requests = Self { plain: plain.into_iter().collect(), ..Self::default() };
        for (id, revision) in latest {
            requests.insert(id, revision);
        }
        requests
    }

    /// The revision that a request led to; the last one, should it have been applied more than once.
    #[must_use]
    pub fn get(&self, request: &RequestId) -> Option<Revision> {
        self.of_name(request).map(|(revision, _)| revision)
    }

    /// The same, and the id of that request: it has the same name, and may be of another change.
    #[must_use]
    pub fn of_name(&self, request: &RequestId) -> Option<(Revision, &RequestId)> {
        let found = self.latest.find(request).or_else(|| self.plain.find(request))?;
        Some((found.revision, &found.id))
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

    /// Whether the request that led to a revision is older than the latest ones.
    fn may_lack(&self, revision: Revision) -> bool {
        self.latest.len() >= REQUESTS_MAX && self.latest.oldest().is_some_and(|oldest| revision < oldest.revision)
    }

    /// Remembers a request, whose revision is higher than all others. If that makes them too many, the oldest is forgotten.
    pub(crate) fn insert(&mut self, id: RequestId, revision: Revision) {
        self.latest.push(AppliedRequest { id, revision, at_ms: 0 });
        if self.latest.len() > REQUESTS_MAX {
            self.latest.pop();
        }
    }

    /// Also remembers it as a plain call. An exit is accepted without room, so the queue may be longer until its ids have aged.
    pub(crate) fn insert_plain(&mut self, request: AppliedRequest) {
        while self.plain.len() >= PLAIN_REQUESTS_MAX && self.plain_wait_ms(request.at_ms) == 0 {
            self.plain.pop();
        }
        self.plain.push(request);
    }

    /// Rejects a plain call that would displace a young id.
    pub(crate) fn check_room_for_plain(&self, at_ms: u64) -> Result<(), Rejection> {
        if self.plain.len() >= PLAIN_REQUESTS_MAX && self.plain_wait_ms(at_ms) > 0 {
            return Err(Rejection::TooManyRequestIds { wait_seconds: self.plain_wait_ms(at_ms).div_ceil(1_000) });
        }
        Ok(())
    }

    /// The time until the oldest plain call may be forgotten.
    fn plain_wait_ms(&self, at_ms: u64) -> u64 {
        self.plain.oldest().map_or(0, |oldest| oldest.at_ms.saturating_add(PLAIN_AGE_MS_MIN).saturating_sub(at_ms))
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

    /// The latest requests, the oldest first.
    pub fn iter(&self) -> impl Iterator<Item = (&RequestId, Revision)> {
        self.latest.iter().map(|request| (&request.id, request.revision))
    }

    /// The latest plain calls, the oldest first.
    pub fn plain(&self) -> impl Iterator<Item = &AppliedRequest> {
        self.plain.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn id(number: u64) -> RequestId {
        RequestId::new(&format!("r-{number}"))
    }

    pub(super) fn applied(number: u64) -> AppliedRequest {
        AppliedRequest { id: id(number), revision: Revision(number), at_ms: 0 }
    }

    fn of(numbers: std::ops::RangeInclusive<u64>) -> Requests {
        Requests::restored(numbers.map(|number| (id(number), Revision(number))).collect(), Vec::new())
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
            (requests.iter().count(), requests.get(&id(2)), requests.get(&id(3))),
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
    fn a_plain_call_is_forgotten_only_when_it_is_old_and_its_queue_is_full() {
        let count = PLAIN_REQUESTS_MAX as u64;
        let mut requests = Requests::restored(Vec::new(), (1..count).map(applied).collect());
        assert_eq!(requests.check_room_for_plain(0), Ok(()));
        requests.insert_plain(applied(count));
        assert_eq!(requests.check_room_for_plain(1_500), Err(Rejection::TooManyRequestIds { wait_seconds: 59 }));

        // An exit.
        requests.insert_plain(AppliedRequest { at_ms: 59_999, ..applied(count + 1) });
        assert!(requests.contains(&id(1)) && requests.contains(&id(count + 1)));

        assert_eq!(requests.check_room_for_plain(60_000), Ok(()));
        requests.insert_plain(AppliedRequest { at_ms: 60_000, ..applied(count + 2) });
        assert_eq!([1, 2, 3].map(|number| requests.contains(&id(number))), [false, false, true]);
        assert_eq!(requests.plain().count(), PLAIN_REQUESTS_MAX);
    }

    #[test]
    fn a_request_that_is_applied_again_has_its_last_revision() {
        let requests = Requests::restored(vec![(id(1), Revision(5)), (id(1), Revision(9))], Vec::new());
        assert_eq!(requests.get(&id(1)), Some(Revision(9)));
    }

    #[test]
    fn the_requests_of_a_cluster_that_began_again_do_not_follow_the_earlier_ones() {
        let many = REQUESTS_MAX as u64 + 5;
        assert!(of(1..=3).can_follow(&Requests::default()) && of(1..=9).can_follow(&of(1..=3)));
        assert!(of(1..=many).can_follow(&of(1..=3)), "the third one was forgotten");
        let other =
            Requests::restored((1..=9).map(|number| (id(100 + number), Revision(number))).collect(), Vec::new());
        assert!(!other.can_follow(&of(1..=3)) && !other.can_follow(&of(1..=20)));
        assert!(!of(4..=9).can_follow(&of(1..=3)), "too few followed for one to be forgotten");
    }

    #[test]
    fn a_copy_stays_as_it_was() {
        let mut requests = of(1..=1_000);
        let copy = requests.clone();
        (1_001..=2_000).for_each(|number| requests.insert(id(number), Revision(number)));
        assert_eq!(
            (copy.iter().count(), copy.get(&id(1_000)), copy.get(&id(1_001))),
            (1_000, Some(Revision(1_000)), None)
        );
    }
}
