//! The anomalies that one or two reads of a key show. No level allows them.

use foldhash::HashSet;

use super::anomaly::{Anomaly, Findings};
use super::keys::{Key, Read};
use crate::entry::Kind;
use crate::reading::Symbol;
use crate::verdict::Words;

/// Checks the reads of a key. Returns the order of its values, if the reads agree on a possible one.
pub(super) fn check<'a>(words: &Words<'_>, key: &Key<'a>, findings: &mut Findings) -> Option<&'a [Symbol]> {
    let Some(longest) = key.reads.iter().rev().max_by_key(|read| read.list.len()) else { return Some(&[]) };
    let mut checker = Checker { words, key, findings };
    let mut has_order = checker.check_values(longest);
    for read in &key.reads {
        checker.check_own_appends(read);
        checker.check_last_value(read);
        if let Some(index) = read.list.iter().zip(longest.list).position(|(left, right)| left != right) {
            has_order = false;
            checker.check_values(read);
            checker.report(Anomaly::IncompatibleOrder, read, Some(longest.transaction), || {
                let [own, other] = [read, longest].map(|read| words.history.text(read.list[index]));
                format!("{own} at position {}, where another read has {other}", index + 1)
            });
        }
    }
    has_order.then_some(longest.list)
}

struct Checker<'a> {
    words: &'a Words<'a>,
    key: &'a Key<'a>,
    findings: &'a mut Findings,
}

impl Checker<'_> {
    /// Checks that each value can stand where it does, and returns whether all can.
    fn check_values(&mut self, read: &Read<'_>) -> bool {
        let history = self.words.history;
        let mut earlier = HashSet::default();
        let mut is_possible = true;
        for &value in read.list {
            let append = self.key.append_of(value);
            let previous = append.and_then(|append| self.key.sibling(append, -1));
            let is_repeated = !earlier.insert(value);
            let (anomaly, flaw) = match append {
                None => (Anomaly::GarbageRead, ", which nobody appended to it"),
                Some(_) if is_repeated => (Anomaly::DuplicateAppend, " more than once"),
                Some(append) if append.operation.outcome == Kind::Fail => {
                    (Anomaly::AbortedRead, ", whose transaction failed")
                }
                Some(_) if previous.is_some_and(|previous| !earlier.contains(&previous.value)) => {
                    (Anomaly::ReorderedAppends, " without the previous append of the same transaction before it")
                }
                Some(_) => continue,
            };
            is_possible = false;
            self.report(anomaly, read, append.map(|append| append.transaction), || history.text(value) + flaw);
        }
        is_possible
    }

    /// A read ends with the earlier appends of its transaction, and has none of the later ones.
    fn check_own_appends(&mut self, read: &Read<'_>) {
        let history = self.words.history;
        let (earlier, later) = self.key.appends_by(read.transaction).split_at(read.own_appends);
        let mut values = read.list.iter().rev();
        if let Some(missed) = earlier.iter().rev().find(|append| values.next() != Some(&append.value)) {
            self.report(Anomaly::Internal, read, None, || {
                format!("a list that does not end with its own appends, such as {}", history.text(missed.value))
            });
        }
        if let Some(next) = later.first()
            && read.list.contains(&next.value)
        {
            self.report(Anomaly::Internal, read, None, || {
                format!("{}, which the same transaction appended only later", history.text(next.value))
            });
        }
    }

    /// A read does not end amid the appends of another transaction.
    fn check_last_value(&mut self, read: &Read<'_>) {
        let history = self.words.history;
        if let Some(last) = read.list.last().and_then(|value| self.key.append_of(*value))
            && last.transaction != read.transaction
            && let Some(next) = self.key.sibling(last, 1)
            && !read.list.contains(&next.value)
        {
            self.report(Anomaly::IntermediateRead, read, Some(last.transaction), || {
                let [last, next] = [last, next].map(|append| history.text(append.value));
                format!("{last} without {next}, although one transaction appended both")
            });
        }
    }

    fn report(&mut self, anomaly: Anomaly, read: &Read<'_>, other: Option<usize>, found: impl FnOnce() -> String) {
        let history = self.words.history;
        let mut transactions = vec![read.transaction];
        transactions.extend(other.filter(|other| *other != read.transaction));
        self.findings.add_fact(anomaly, Some(self.key.name), &transactions, || {
            let moment = self.words.moment(read.operation.last());
            let client = history.client(read.operation);
            format!("at {moment}, {client} read key {} and found {}", history.text(self.key.name), found())
        });
    }
}
