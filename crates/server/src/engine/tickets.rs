//! The receivers of answers from the core. Each receives an answer, at the latest when [`Tickets`] is dropped.

use crate::engine::core::CoreResponse;
use control_core::CallError;
use std::collections::BTreeMap;
use tokio::sync::oneshot;

/// All waiting receivers.
#[derive(Debug, Default)]
pub(crate) struct Tickets {
    last: u64,
    single: BTreeMap<u64, oneshot::Sender<CoreResponse>>,
    /// Calls that arrived together, by the first of their consecutive tickets.
    groups: BTreeMap<u64, Group>,
}

/// Calls whose answers are sent together, once all are known.
#[derive(Debug)]
struct Group {
    answers: Vec<Option<CoreResponse>>,
    missing_count: usize,
    reply: oneshot::Sender<Vec<CoreResponse>>,
}

impl Tickets {
    /// How many single calls and reads wait.
    pub(crate) fn single_count(&self) -> usize {
        self.single.len()
    }

    /// Issues a ticket for one answer.
    pub(crate) fn issue(&mut self, reply: oneshot::Sender<CoreResponse>) -> u64 {
        self.last += 1;
        self.single.insert(self.last, reply);
        self.last
    }

    /// Issues consecutive tickets for many answers; returns the first.
    pub(crate) fn issue_many(&mut self, count: usize, reply: oneshot::Sender<Vec<CoreResponse>>) -> u64 {
        let first = self.last + 1;
        if count == 0 {
            // There is nothing to answer. The caller may have stopped waiting.
            let _ = reply.send(Vec::new());
            return first;
        }
        self.last += count as u64;
        let answers = std::iter::repeat_with(|| None).take(count).collect();
        self.groups.insert(first, Group { answers, missing_count: count, reply });
        first
    }

    /// Sends an answer. The caller may have stopped waiting.
    pub(crate) fn answer(&mut self, ticket: u64, answer: CoreResponse) {
        if let Some(reply) = self.single.remove(&ticket) {
            let _ = reply.send(answer);
        } else if let Some((&first, group)) = self.groups.range_mut(..=ticket).next_back() {
            let place = usize::try_from(ticket - first).expect("invariant: a group fits in memory");
            if group.take(place, answer)
                && let Some(group) = self.groups.remove(&first)
            {
                let _ = group.reply.send(group.answers.into_iter().flatten().collect());
            }
        }
    }
}

impl Group {
    /// Takes an answer, unless it is not for this group or is already known; returns whether it was the last one.
    fn take(&mut self, place: usize, answer: CoreResponse) -> bool {
        let Some(slot @ None) = self.answers.get_mut(place) else { return false };
        *slot = Some(answer);
        self.missing_count -= 1;
        self.missing_count == 0
    }
}

impl Drop for Tickets {
    fn drop(&mut self) {
        let unknown = || CoreResponse::Failed(CallError::OutcomeUnknown);
        for reply in std::mem::take(&mut self.single).into_values() {
            let _ = reply.send(unknown());
        }
        for group in std::mem::take(&mut self.groups).into_values() {
            let answers = group.answers.into_iter().map(|answer| answer.unwrap_or_else(unknown));
            let _ = group.reply.send(answers.collect());
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may fail where it stands")]
mod tests {
    use super::*;

    fn not_leader(leader: u64) -> CoreResponse {
        CoreResponse::NotLeader { leader: Some(leader) }
    }

    #[test]
    fn many_are_answered_together_in_the_order_of_their_tickets() {
        let mut tickets = Tickets::default();
        let (single, mut one) = oneshot::channel();
        let (together, mut all) = oneshot::channel();
        let (nobody, mut none) = oneshot::channel();
        assert_eq!((tickets.issue(single), tickets.issue_many(2, together), tickets.issue_many(0, nobody)), (1, 2, 4));
        tickets.answer(3, not_leader(3));
        tickets.answer(1, not_leader(1));
        assert!(all.try_recv().is_err() && one.try_recv().is_ok());
        tickets.answer(2, not_leader(2));
        let leaders: Vec<_> = all.try_recv().unwrap().iter().map(|answer| format!("{answer:?}")).collect();
        assert_eq!(leaders, ["NotLeader { leader: Some(2) }", "NotLeader { leader: Some(3) }"]);
        assert!(none.try_recv().unwrap().is_empty());
    }

    #[test]
    fn dropping_the_tickets_answers_with_an_unknown_outcome() {
        let mut tickets = Tickets::default();
        let (single, mut one) = oneshot::channel();
        let (together, mut all) = oneshot::channel();
        tickets.issue(single);
        tickets.issue_many(2, together);
        drop(tickets);
        assert!(matches!(one.try_recv(), Ok(CoreResponse::Failed(CallError::OutcomeUnknown))));
        assert_eq!(all.try_recv().unwrap().len(), 2);
    }
}
