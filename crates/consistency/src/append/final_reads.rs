//! Compares the final reads with the acknowledged appends. The client of a final read stands for a replica.
//!
//! A replica catches up key by key, so progress at one key casts doubt on the losses at all of them.

use std::collections::{BTreeMap, BTreeSet};

use foldhash::HashSet;

use super::anomaly::{Anomaly, Findings};
use super::keys::{Append, Key, Read};
use crate::coverage::silent_clients;
use crate::entry::Kind;
use crate::holes::SteadyReplicas;
use crate::keepers::Keepers;
use crate::reading::{History, Operation, Symbol};
use crate::verdict::{Verdict, Words, few};

/// How many replicas that are behind get a sentence.
const CLIENTS_SHOWN: usize = 8;

/// The state of the data at the end of a history.
#[derive(Default)]
pub(super) struct Ending<'a> {
    /// The keys and values of the missing appends, if any of them is lost.
    pub(super) lost: HashSet<(Symbol, Symbol)>,
    /// The verdict, if the final reads prevent a pass and nothing is wrong.
    pub(super) doubt: Option<Verdict>,
    /// Evidence for any verdict.
    pub(super) remarks: Vec<String>,
    pub(super) not_covered: Option<String>,
    /// The reads that prove the gravest anomaly of the final reads.
    pub(super) proof: Vec<&'a Operation>,
}

pub(super) fn check<'a>(words: &Words<'a>, keys: &'a [Key<'a>], findings: &mut Findings) -> Ending<'a> {
    let history = words.history;
    let acknowledged = || keys.iter().flat_map(Key::acknowledged);
    let total = acknowledged().count();
    let of_total = |count: usize| format!("{count} of {total} acknowledged appends");
    if !history.operations.iter().any(|one| one.is_final) {
        let unseen = of_total(acknowledged().filter(|append| !append.is_seen).count());
        let part = format!("lost writes, because there are no final reads. {unseen} were never read");
        return Ending { not_covered: Some(part), ..Ending::default() };
    }
    let mut survey = Survey::default();
    for key in keys {
        survey.add(key);
    }
    survey.missing.sort_by_key(|append| append.operation.last());

    let mut ending = Ending { remarks: survey.describe_lags(history), ..Ending::default() };
    let missing: HashSet<_> = survey.missing.iter().map(|append| (append.key, append.value)).collect();
    let hope = if missing.is_empty() { None } else { survey.hope(history, keys, &missing) };
    let is_split = survey.is_split() && hope.is_none();
    let keepers = Keepers::new(history);
    let (unproven, lost): (Vec<&Append<'_>>, Vec<_>) = survey
        .missing
        .iter()
        .copied()
        .partition(|append| hope.is_some() || keepers.may_have(append.operation, append.key, append.value));
    let doubt = unproven.first().map(|append| {
        let reason = hope.unwrap_or_else(|| keepers.doubt(append.operation));
        format!("{} are missing, but {reason}", of_total(unproven.len()))
    });

    if is_split {
        let apart: Vec<_> = survey.lags.values().flatten().copied().collect();
        findings.add_fact(Anomaly::SplitBrain, None, &transactions(&apart), || {
            format!("no replica has all {total} acknowledged appends")
        });
        ending.proof = survey.reads_of(&apart);
    } else if survey.lags.values().any(|lag| !lag.is_empty()) {
        ending.proof = survey.check_holes(history, total, findings);
    }
    if let [first, ..] = lost[..] {
        findings.add_fact(Anomaly::LostWrite, None, &transactions(&lost), || {
            let count = of_total(lost.len());
            let verb = if lost.len() == 1 { "is" } else { "are" };
            let moment = words.moment(first.operation.last());
            format!("{count} {verb} lost, the first at {moment}: {}", describe(history, &lost))
        });
        ending.lost = missing;
        ending.proof = survey.reads_of(&lost);
        ending.proof.extend(lost.iter().filter_map(|one| keepers.read_without(one.operation, one.key, one.value)));
    }

    if !ending.proof.is_empty() {
        ending.remarks.extend(doubt.map(|doubt| format!("besides, {doubt}")));
        ending.remarks.extend(silent_clients(words));
    } else if let Some(reason) = doubt {
        ending.doubt = Some(Verdict::undecided(&reason));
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
    /// For each key: the last successful final read of each client.
    last_reads: BTreeMap<Symbol, Vec<&'a Operation>>,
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
        self.last_reads.insert(key.name, last.values().map(|read| read.operation).collect());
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

    /// Reports the first replica that has skipped an append for good, and returns the reads that show it.
    fn check_holes(&self, history: &History, total: usize, findings: &mut Findings) -> Vec<&'a Operation> {
        let replicas = SteadyReplicas::new(history);
        for (&client, lag) in &self.lags {
            let skipped: Vec<_> =
                lag.iter().copied().filter(|one| replicas.has_skipped(client, one.key, one.operation)).collect();
            if !skipped.is_empty() {
                findings.add_fact(Anomaly::LastingHole, None, &transactions(&skipped), || {
                    let count = format!("{} of {total} acknowledged appends", skipped.len());
                    replicas.describe(client, &count, &describe(history, &skipped))
                });
                return self.reads_of(&skipped).into_iter().filter(|read| read.client == client).collect();
            }
        }
        Vec::new()
    }

    /// The last final reads of the keys of these appends.
    fn reads_of(&self, appends: &[&Append<'_>]) -> Vec<&'a Operation> {
        let keys: BTreeSet<Symbol> = appends.iter().map(|append| append.key).collect();
        keys.iter().flat_map(|key| &self.last_reads[key]).copied().collect()
    }

    /// A reason why the missing appends may still appear.
    fn hope(&self, history: &History, keys: &[Key<'_>], missing: &HashSet<(Symbol, Symbol)>) -> Option<String> {
        if self.is_growing {
            return Some("the final reads still grew".to_owned());
        }
        let keeper = history.name(hanging_keeper(history, keys, missing)?);
        Some(format!("{keeper} may have them, and has not answered its final reads"))
    }

    fn describe_lags(&self, history: &History) -> Vec<String> {
        let behind = self.lags.iter().filter(|(_, lag)| !lag.is_empty()).take(CLIENTS_SHOWN);
        let sentence = |(client, lag): (&Symbol, &Vec<_>)| {
            let client = history.name(*client);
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
