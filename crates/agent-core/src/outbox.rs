//! The reports that the control plane has not acknowledged yet. For each object, only the latest one is kept. The
//! caller decides when a change must be reported.

use domain::agent::FromAgent;
use domain::command::PodReport;
use domain::id::{Incarnation, Uid, VolumeName};
use std::collections::BTreeMap;

/// The time after which an unacknowledged report is sent again.
pub const RESEND_AFTER_MS: u64 = 2_000;

/// So many reports with the same content are remembered: the first one, and the latest ones.
const NUMBERS_MAX: usize = 16;

/// The content of all unacknowledged reports.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outbox {
    /// The number of the last report.
    number: u64,
    pods: BTreeMap<Uid, Item<PodReport>>,
    ended: BTreeMap<Uid, Item<()>>,
    removed_volumes: BTreeMap<VolumeName, Item<()>>,
}

#[derive(Clone, Debug)]
struct Item<T> {
    content: T,
    sent: Option<Sent>,
}

/// The numbers of the reports with this content: an acknowledgement of any of them is enough. The reports between them
/// lack it, and an overloaded leader may drop any report.
#[derive(Clone, Debug, Default)]
struct Sent {
    numbers: Vec<u64>,
    at_ms: u64,
}

impl<T> Item<T> {
    const fn new(content: T) -> Self {
        Self { content, sent: None }
    }

    fn is_due(&self, now_ms: u64) -> bool {
        self.sent.as_ref().is_none_or(|sent| sent.at_ms + RESEND_AFTER_MS <= now_ms)
    }

    fn is_acked_by(&self, number: u64) -> bool {
        self.sent.as_ref().is_some_and(|sent| sent.numbers.contains(&number))
    }

    fn sent_in(&mut self, number: u64, now_ms: u64) {
        let sent = self.sent.get_or_insert_default();
        if sent.numbers.len() == NUMBERS_MAX {
            sent.numbers.remove(1);
        }
        sent.numbers.push(number);
        sent.at_ms = now_ms;
    }
}

impl Outbox {
    /// Adds a report about a pod, which replaces any older one.
    pub(crate) fn put_pod(&mut self, report: PodReport) {
        self.pods.insert(report.uid, Item::new(report));
    }

    /// Whether a report about this pod waits to be sent for the first time.
    pub(crate) fn has_unsent(&self, uid: Uid) -> bool {
        self.pods.get(&uid).is_some_and(|item| item.sent.is_none())
    }

    /// Drops the report about a pod that is no longer assigned; returns whether there was one.
    pub(crate) fn drop_pod(&mut self, uid: Uid) -> bool {
        self.pods.remove(&uid).is_some()
    }

    /// Adds the end of a pod that is no longer assigned.
    pub(crate) fn put_ended(&mut self, uid: Uid) {
        self.ended.entry(uid).or_insert(Item::new(()));
    }

    /// Adds the removal of a volume's storage.
    pub(crate) fn put_removed_volume(&mut self, volume: VolumeName) {
        self.removed_volumes.entry(volume).or_insert(Item::new(()));
    }

    /// Whether the removal of a volume is not acknowledged yet.
    pub(crate) fn has_removed(&self, volume: &VolumeName) -> bool {
        self.removed_volumes.contains_key(volume)
    }

    /// Handles an acknowledgement: the report is committed, or was finally refused.
    pub(crate) fn on_acked(&mut self, number: u64) {
        self.pods.retain(|_, item| !item.is_acked_by(number));
        self.ended.retain(|_, item| !item.is_acked_by(number));
        self.removed_volumes.retain(|_, item| !item.is_acked_by(number));
    }

    /// Prepares for a new session, in which reports of the former one are not acknowledged.
    pub(crate) fn on_session(&mut self) {
        self.pods.values_mut().for_each(|item| item.sent = None);
        self.ended.values_mut().for_each(|item| item.sent = None);
        self.removed_volumes.values_mut().for_each(|item| item.sent = None);
    }

    /// A report with everything that is due; `None` if nothing is.
    pub(crate) fn take_due(&mut self, now_ms: u64, incarnation: Incarnation) -> Option<FromAgent> {
        let number = self.number + 1;
        let pods = take(&mut self.pods, number, now_ms, |_, report| report.clone());
        let ended = take(&mut self.ended, number, now_ms, |uid, ()| *uid);
        let removed_volumes = take(&mut self.removed_volumes, number, now_ms, |volume, ()| volume.clone());
        if pods.is_empty() && ended.is_empty() && removed_volumes.is_empty() {
            return None;
        }
        self.number = number;
        Some(FromAgent::Report { number, incarnation, pods, ended, removed_volumes })
    }

    /// When the next report is due.
    pub(crate) fn next_at_ms(&self) -> Option<u64> {
        let pods = self.pods.values().map(|item| item.sent.as_ref());
        let ended = self.ended.values().map(|item| item.sent.as_ref());
        let removed = self.removed_volumes.values().map(|item| item.sent.as_ref());
        pods.chain(ended).chain(removed).map(|sent| sent.map_or(0, |sent| sent.at_ms + RESEND_AFTER_MS)).min()
    }
}

fn take<K: Ord, T, R>(
    items: &mut BTreeMap<K, Item<T>>,
    number: u64,
    now_ms: u64,
    content: impl Fn(&K, &T) -> R,
) -> Vec<R> {
    let mut due = Vec::new();
    for (key, item) in items.iter_mut().filter(|(_, item)| item.is_due(now_ms)) {
        item.sent_in(number, now_ms);
        due.push(content(key, &item.content));
    }
    due
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_report_that_had_the_content_acknowledges_it() {
        let mut outbox = Outbox::default();
        let send = |outbox: &mut Outbox, now_ms| assert!(outbox.take_due(now_ms, Incarnation(1)).is_some());
        outbox.put_ended(Uid(7));
        send(&mut outbox, 0);
        outbox.put_ended(Uid(8));
        send(&mut outbox, 1);
        send(&mut outbox, RESEND_AFTER_MS);
        outbox.on_acked(2);
        assert!(outbox.ended.keys().eq([&Uid(7)]), "reports 1 and 3 may be lost");

        (2..100).for_each(|round| send(&mut outbox, round * RESEND_AFTER_MS));
        for number in [1, outbox.number - 1] {
            let mut acked = outbox.clone();
            acked.on_acked(number);
            assert_eq!(acked.next_at_ms(), None, "report {number}");
        }
    }
}
