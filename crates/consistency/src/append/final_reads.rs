//! Compares the final reads with the acknowledged appends. The client of a final read stands for a replica.
//!
//! A replica catches up key by key, so progress at one key casts doubt on the losses at all of them.

use std::collections::{BTreeMap, BTreeSet};

use foldhash::HashSet;

use super::anomaly::{Anomaly, Findings};
use super::keys::{Append, Key, Read};
use crate::coverage::silent_clients;
use crate::entry::Kind;
use crate::reading::{History, Symbol};
use crate::verdict::{Verdict, Words, few};

/// How many replicas that are behind get a sentence.
const CLIENTS_SHOWN: usize = 8;

/// The state of the data at the end of a history.
#[derive(Default)]
pub(super) struct Ending {
    /// The keys and values of the lost appends.
    pub(super) lost: HashSet<(Symbol, Symbol)>,
    /// The verdict, if the final reads prevent a pass and nothing is wrong.
    pub(super) doubt: Option<Verdict>,
    /// Evidence for any verdict.
    pub(super) remarks: Vec<String>,
}

pub(super) fn check(words: &Words<'_>, keys: &[Key<'_>], findings: &mut Findings) -> Ending {
    let history = words.history;
    let acknowledged = || keys.iter().flat_map(Key::acknowledged);
    let total = acknowledged().count();
    let of_total = |count: usize| format!("{count} of {total} acknowledged appends");
    if !history.operations.iter().any(|one| one.is_final) {
        let unseen = of_total(acknowledged().filter(|append| !append.is_seen).count());
        let remark = format!("not covered: lost writes, because there are no final reads. {unseen} were never read");
        return Ending { remarks: vec![remark], ..Ending::default() };
    }
    let mut survey = Survey::default();
    for key in keys {
        survey.add(key);
    }
    survey.missing.sort_by_key(|append| append.operation.last());

    let mut ending = Ending { remarks: survey.describe_lags(history), ..Ending::default() };
    if let [first, ..] = survey.missing[..] {
        let count = of_total(survey.missing.len());
        let missing = survey.missing.iter().map(|append| (append.key, append.value)).collect();
        if let Some(hope) = survey.hope(history, keys, &missing) {
            ending.doubt = Some(Verdict::undecided(&format!("{count} are missing, but {hope}")));
        } else {
            findings.add_fact(Anomaly::LostWrite, None, &transactions(&survey.missing), || {
                let verb = if survey.missing.len() == 1 { "is" } else { "are" };
                let moment = words.moment(first.operation.last());
                format!("{count} {verb} lost, the first at {moment}: {}", describe(history, &survey.missing))
            });
            ending.lost = missing;
            ending.remarks.extend(silent_clients(words));
        }
    } else if survey.is_split() {
        let apart: Vec<_> = survey.lags.into_values().flatten().collect();
        findings.add_fact(Anomaly::SplitBrain, None, &transactions(&apart), || {
            format!("no replica has all {total} acknowledged appends")
        });
        ending.remarks.extend(silent_clients(words));
    } else if !survey.unread_keys.is_empty() {
        let noun = if survey.unread_keys.len() == 1 { "key" } else { "keys" };
        ending.doubt = Some(words.unread(&format!("{noun} {}", words.some(survey.unread_keys.into_iter()))));
    } else if survey.too_late > 0 {
        ending.doubt = Some(words.undecided(&format!("no final read has followed {}", of_total(survey.too_late))));
    } else if survey.lags.values().any(|lag| !lag.is_empty()) {
        ending.doubt = Some(words.undecided("the last reads disagree"));
    } else if total > 0 {
        ending.remarks.push(format!("the final reads have all {total} acknowledged appends"));
    }
    ending
}

/// The last final reads of all keys, compared with the acknowledged appends.
#[derive(Default)]
struct Survey<'a> {
    /// The appends that no replica has, although one was read after them.
    missing: Vec<&'a Append<'a>>,
    /// How many appends no replica has because they were acknowledged after the reads began.
    too_late: usize,
    /// The keys with an acknowledged append, and without a successful final read.
    unread_keys: Vec<Symbol>,
    /// For each client with a successful final read: the appends that it lacks, and another one has.
    lags: BTreeMap<Symbol, Vec<&'a Append<'a>>>,
    /// Whether a last read has a value that the previous one of its client lacked.
    is_catching_up: bool,
    /// Whether the previous reads of all clients lacked such a value.
    is_growing: bool,
}

impl<'a> Survey<'a> {
    fn add(&mut self, key: &'a Key<'a>) {
        let mut last = BTreeMap::new();
        let mut previous = BTreeMap::new();
        for read in key.reads.iter().filter(|read| read.operation.is_final) {
            if let Some(earlier) = last.insert(read.operation.client, read) {
                previous.insert(read.operation.client, earlier);
            }
        }
        let Some(latest) = last.values().map(|read| read.operation.began).max() else {
            self.unread_keys.extend(key.acknowledged().next().map(|append| append.key));
            return;
        };
        let known = values(previous.values().copied());
        for (client, earlier) in previous {
            let now = values([last[&client]]);
            self.is_catching_up |= !now.is_subset(&values([earlier]));
            self.is_growing |= !now.is_subset(&known);
        }
        let present = values(last.values().copied());
        let (kept, absent): (Vec<_>, Vec<_>) = key.acknowledged().partition(|append| present.contains(&append.value));
        for append in absent {
            if append.operation.last() < latest {
                self.missing.push(append);
            } else {
                self.too_late += 1;
            }
        }
        for (client, read) in last {
            let own = values([read]);
            let due = kept.iter().filter(|append| append.operation.last() < read.operation.began);
            self.lags.entry(client).or_default().extend(due.filter(|append| !own.contains(&append.value)));
        }
    }

    /// Whether each replica lacks an append that another one has, and none makes progress.
    fn is_split(&self) -> bool {
        self.lags.len() > 1 && self.lags.values().all(|lag| !lag.is_empty()) && !self.is_catching_up
    }

    /// A reason why the missing appends may still appear.
    fn hope(&self, history: &History, keys: &[Key<'_>], missing: &HashSet<(Symbol, Symbol)>) -> Option<String> {
        if self.is_growing {
            return Some("the final reads still grew".to_owned());
        }
        let keeper = history.client_name(hanging_keeper(history, keys, missing)?);
        Some(format!("{keeper} may have them, and has not answered its final reads"))
    }

    fn describe_lags(&self, history: &History) -> Vec<String> {
        let behind = self.lags.iter().filter(|(_, lag)| !lag.is_empty()).take(CLIENTS_SHOWN);
        let sentence = |(client, lag): (&Symbol, &Vec<_>)| {
            let client = history.client_name(*client);
            format!("{client} does not see {} appends that others see: {}", lag.len(), describe(history, lag))
        };
        behind.map(sentence).collect()
    }
}

/// A client whose final reads hang, that has made or read a missing append, and whose last read of each key lacks none that was
/// acknowledged before. A client that refuses its final reads, as a former primary does, is no keeper.
fn hanging_keeper(history: &History, keys: &[Key<'_>], missing: &HashSet<(Symbol, Symbol)>) -> Option<Symbol> {
    let clients_with = |outcome| -> BTreeSet<Symbol> {
        history.operations.iter().filter(|one| one.is_final && one.outcome == outcome).map(|one| one.client).collect()
    };
    let mut candidates = &clients_with(Kind::Info) - &clients_with(Kind::Fail);
    let mut witnesses = BTreeSet::new();
    for key in keys {
        let absent: Vec<_> = key.appends.iter().filter(|append| missing.contains(&(key.name, append.value))).collect();
        witnesses.extend(absent.iter().map(|append| append.operation.client));
        let reads = key.reads.iter().map(|read| (read.operation.client, read));
        let last: BTreeMap<_, _> = reads.filter(|(client, _)| candidates.contains(client)).collect();
        for (client, read) in last {
            let own = values([read]);
            for append in &absent {
                if own.contains(&append.value) {
                    witnesses.insert(client);
                } else if append.operation.last() < read.operation.began {
                    candidates.remove(&client);
                }
            }
        }
    }
    candidates.intersection(&witnesses).next().copied()
}

fn values<'a>(reads: impl IntoIterator<Item = &'a Read<'a>>) -> HashSet<Symbol> {
    reads.into_iter().flat_map(|read| read.list).copied().collect()
}

fn transactions(appends: &[&Append<'_>]) -> Vec<usize> {
    appends.iter().map(|append| append.transaction).collect::<BTreeSet<_>>().into_iter().collect()
}

fn describe(history: &History, appends: &[&Append<'_>]) -> String {
    few(appends.iter().map(|append| format!("{} at key {}", history.text(append.value), history.text(append.key))))
}
