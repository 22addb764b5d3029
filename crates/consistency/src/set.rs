//! The checker of sets: the last read has each value that was acknowledged before it, and no read has a value that nobody added.

use std::collections::BTreeMap;

use foldhash::{HashMap, HashSet};

use crate::coverage::silent_clients;
use crate::empty_reads;
use crate::entry::{Function, Kind};
use crate::holes::SteadyReplicas;
use crate::keepers::Keepers;
use crate::reading::{NULL, Operation, Symbol};
use crate::verdict::{Conclusion, Verdict, Words, WriteCounts, length};

/// How many clients get a sentence about their lost writes.
const CLIENTS_SHOWN: usize = 8;

pub(crate) fn judge(words: &Words<'_>) -> Verdict {
    let operations = &words.history.operations;
    let mut reads: Vec<_> =
        operations.iter().filter(|one| one.function == Function::Read && one.outcome == Kind::Ok).collect();
    reads.sort_by_key(|read| read.began);
    let mut acknowledged: Vec<_> = operations.iter().filter(|one| one.is_acknowledged_write()).collect();
    acknowledged.sort_by_key(|add| add.last());
    let mut values = HashSet::default();
    acknowledged.retain(|add| values.insert(add.values[0]));

    let (last, is_read_in_the_end) = last_reads(operations, &reads);
    let present: HashSet<Symbol> = last.iter().flat_map(|read| read.values.iter().copied()).collect();
    let (kept, missing): (Vec<&Operation>, Vec<_>) =
        acknowledged.iter().partition(|add| present.contains(&add.values[0]));
    let (missing, unread): (Vec<_>, Vec<_>) =
        missing.into_iter().partition(|add| last.iter().any(|read| add.last() < read.began));
    let (strange, total) = (strange_values(words, &reads), acknowledged.len());
    let behind: Vec<_> = last.iter().filter_map(|read| lag(words, read, &kept)).collect();
    // A replica that is only behind has a part of what another one has.
    let is_split = behind.len() == last.len() && last.len() > 1 && last.iter().all(|read| read.is_final);
    let behind: Vec<_> = behind.into_iter().take(CLIENTS_SHOWN).collect();
    let gained: Vec<Symbol> = last.iter().flat_map(|read| gained(read, &reads)).collect();
    let previous = last.iter().filter_map(|read| earlier_finals(read, &reads).next());
    let known: HashSet<Symbol> = previous.flat_map(|read| read.values.iter().copied()).collect();
    let is_growing = gained.iter().any(|value| !known.contains(value));
    let hope = match hanging_keeper(operations, &reads, &missing) {
        Some(read) => {
            Some(format!("{} had them at its last read, and has not answered since", words.history.client(read)))
        }
        None => is_growing.then(|| "the final reads still grew".to_owned()),
    };
    let is_split_for_good = is_split && gained.is_empty() && hope.is_none();
    let keepers = Keepers::new(words.history);
    let (unproven, lost): (Vec<&Operation>, Vec<_>) =
        missing.into_iter().partition(|add| hope.is_some() || keepers.may_have(add, NULL, add.values[0]));
    let doubt = unproven.first().map(|add| {
        let reason = hope.unwrap_or_else(|| keepers.doubt(add));
        format!("{} of {total} acknowledged writes are missing, but {reason}", unproven.len())
    });
    let is_lost = !lost.is_empty();
    let hole = if behind.is_empty() { None } else { lasting_hole(words, &last, &kept, total) };
    let mut verdict = match (&strange, hole, &doubt) {
        (_, hole, _) if is_lost => {
            let mut verdict = losses(words, &lost, total);
            let at_servers = lost.iter().filter_map(|add| keepers.read_without(add, NULL, add.values[0]));
            empty_reads::cite(words.history, &mut verdict, last.iter().copied().chain(at_servers));
            verdict.is_only_loss = strange.is_none() && hole.is_none() && !is_split_for_good;
            verdict.evidence.extend(hole.map(|hole| hole.sentence));
            verdict
        }
        (Some(strange), _, _) => Verdict::new(Conclusion::Wrong, strange.sentence.clone()),
        _ if is_split_for_good => split_brain(words, &last, &kept, total),
        (_, Some(hole), _) => hole,
        (_, _, Some(reason)) => return Verdict { evidence: behind, ..Verdict::undecided(reason) },
        _ if total == 0 => return words.undecided("no write was acknowledged"),
        _ if !is_read_in_the_end => return words.unread("the set"),
        _ if !unread.is_empty() => {
            return words.undecided(&format!("no read has followed {} of {total} acknowledged writes", unread.len()));
        }
        _ if !behind.is_empty() => return Verdict { evidence: behind, ..words.undecided("the last reads disagree") },
        _ => Verdict::new(Conclusion::Right, format!("all {total} acknowledged writes are kept")),
    };
    verdict.writes = Some(WriteCounts { acknowledged: total, lost: lost.len() });
    verdict.evidence.extend(doubt.map(|doubt| format!("besides, {doubt}")));
    verdict.evidence.extend(behind);
    if is_lost || is_split {
        verdict.evidence.extend(steadiness(words, &last, &reads));
        verdict.evidence.extend(silent_clients(words));
    }
    if let Some(StrangeRead { sentence, value, line }) = strange {
        verdict.unexpected_value = Some(value);
        verdict.evidence.extend(is_lost.then_some(sentence));
        verdict.blamed.push(line);
    }
    let unknown = operations.iter().filter(|one| one.function == Function::Add && one.outcome == Kind::Info);
    let (count, taken) =
        (unknown.clone().count(), unknown.clone().filter(|add| present.contains(&add.values[0])).count());
    verdict.evidence.extend((count != 0).then(|| {
        format!("writes without a clear answer, which may be kept or not: {count}. The last read has {taken} of them")
    }));
    let seen: HashSet<Symbol> = reads.iter().flat_map(|read| read.values.iter().copied()).collect();
    let gone = unknown.map(|add| add.values[0]).filter(|value| seen.contains(value) && !present.contains(value));
    let gone: Vec<_> = gone.collect();
    verdict.evidence.extend((!gone.is_empty()).then(|| {
        format!("writes without a clear answer that were read, and are gone: {}", words.some(gone.into_iter()))
    }));
    verdict.evidence.extend(invisibility(words, kept, &reads));
    verdict.blamed.sort_unstable();
    verdict
}

/// The successful reads that show the data in the end, and whether they really were the last to be tried. If reads are marked
/// as final, those are the last successful one of each client. Otherwise they are the last read, and those that overlap it.
fn last_reads<'a>(operations: &'a [Operation], reads: &[&'a Operation]) -> (Vec<&'a Operation>, bool) {
    let answered: BTreeMap<_, _> = reads.iter().filter(|one| one.is_final).map(|one| (one.client, *one)).collect();
    if !answered.is_empty() {
        return (answered.into_values().collect(), true);
    }
    let has_marks = operations.iter().any(|one| one.is_final);
    let Some(last) = reads.last() else { return (Vec::new(), !has_marks) };
    let overlapping: Vec<_> = reads.iter().copied().filter(|read| last.began < read.last()).collect();
    let is_later =
        |one: &Operation| one.function == Function::Read && overlapping.iter().all(|read| read.last() < one.began);
    let was_tried_again = operations.iter().any(is_later);
    (overlapping, !has_marks && !was_tried_again)
}

/// The last successful read of a client whose final reads all got no answer, if that has each missing value which was acknowledged
/// before it. A client that refuses its final reads, as a former primary does, is no keeper.
fn hanging_keeper<'a>(
    operations: &[Operation],
    reads: &[&'a Operation],
    missing: &[&Operation],
) -> Option<&'a Operation> {
    let latest: BTreeMap<Symbol, &Operation> = reads.iter().map(|read| (read.client, *read)).collect();
    latest.into_values().find(|read| {
        let mut finals = operations.iter().filter(|one| one.is_final && one.client == read.client).peekable();
        let mut earlier = missing.iter().filter(|add| add.last() < read.began).peekable();
        let own: HashSet<Symbol> = read.values.iter().copied().collect();
        finals.peek().is_some()
            && finals.all(|one| one.outcome == Kind::Info)
            && earlier.peek().is_some()
            && earlier.all(|add| own.contains(&add.values[0]))
    })
}

/// The successful final reads that the client of a final read has made before it, the latest first.
fn earlier_finals<'a>(read: &'a Operation, reads: &'a [&'a Operation]) -> impl Iterator<Item = &'a Operation> {
    let is_earlier = |one: &&Operation| one.is_final && one.client == read.client && one.began < read.began;
    reads.iter().rev().copied().filter(is_earlier)
}

/// The values of a final read that the previous final read of its client lacked.
fn gained(read: &Operation, reads: &[&Operation]) -> Vec<Symbol> {
    let Some(previous) = earlier_finals(read, reads).next() else { return Vec::new() };
    let known: HashSet<Symbol> = previous.values.iter().copied().collect();
    read.values.iter().copied().filter(|value| !known.contains(value)).collect()
}

/// A sentence about the time for which no final read has changed.
fn steadiness(words: &Words<'_>, last: &[&Operation], reads: &[&Operation]) -> Option<String> {
    let steady_ns = |read: &&Operation| {
        let own: HashSet<Symbol> = read.values.iter().copied().collect();
        let is_same = |one: &&Operation| {
            one.values.len() == read.values.len() && one.values.iter().all(|value| own.contains(value))
        };
        earlier_finals(read, reads).take_while(is_same).last().map_or(0, |first| read.began.0 - first.began.0)
    };
    let steady_ns = last.iter().map(steady_ns).min().filter(|ns| *ns > 0 && words.history.has_times)?;
    Some(format!("the final reads have stayed the same for {}", length(steady_ns)))
}

/// The verdict on replicas of which each has acknowledged writes that another one lacks.
fn split_brain(words: &Words<'_>, last: &[&Operation], kept: &[&Operation], total: usize) -> Verdict {
    let sets: Vec<HashSet<Symbol>> = last.iter().map(|read| read.values.iter().copied().collect()).collect();
    let lacks = |add: &Operation, (read, set): (&&Operation, &HashSet<Symbol>)| {
        add.last() < read.began && !set.contains(&add.values[0])
    };
    let apart = kept.iter().filter(|add| last.iter().zip(&sets).any(|replica| lacks(add, replica)));
    let blamed: Vec<usize> = apart.map(|add| add.began.1).collect();
    let sentence = format!(
        "split brain: no replica has all {total} acknowledged writes, and {} of them are only at some replicas",
        blamed.len()
    );
    let mut verdict = Verdict { blamed, ..Verdict::new(Conclusion::Wrong, sentence) };
    empty_reads::cite(words.history, &mut verdict, last.iter().copied());
    verdict
}

/// The verdict on the first replica that has skipped a write for good.
fn lasting_hole(words: &Words<'_>, last: &[&Operation], kept: &[&Operation], total: usize) -> Option<Verdict> {
    let replicas = SteadyReplicas::new(words.history);
    last.iter().find_map(|read| {
        let mut skipped = lacking(read, kept);
        skipped.retain(|add| replicas.has_skipped(read.client, NULL, add));
        if skipped.is_empty() {
            return None;
        }
        let count = format!("{} of {total} acknowledged writes", skipped.len());
        let values = words.some(skipped.iter().map(|add| add.values[0]));
        let sentence = format!("replicas differ for good: {}", replicas.describe(read.client, &count, &values));
        let blamed = skipped.iter().map(|add| add.began.1).collect();
        Some(Verdict { blamed, ..Verdict::new(Conclusion::Wrong, sentence) })
    })
}

/// The writes that a read lacks, although they were acknowledged before it.
fn lacking<'a>(read: &Operation, adds: &[&'a Operation]) -> Vec<&'a Operation> {
    let own: HashSet<Symbol> = read.values.iter().copied().collect();
    adds.iter().copied().filter(|add| add.last() < read.began && !own.contains(&add.values[0])).collect()
}

/// A sentence about the values that one of the last reads lacks, and another one has.
fn lag(words: &Words<'_>, read: &Operation, kept: &[&Operation]) -> Option<String> {
    let lacking = lacking(read, kept).into_iter().map(|add| add.values[0]);
    let (client, count) = (words.history.client(read), lacking.len());
    (count != 0).then(|| format!("{client} does not see {count} writes that others see: {}", words.some(lacking)))
}

/// `lost` is in the order of the acknowledgements.
fn losses(words: &Words<'_>, lost: &[&Operation], total: usize) -> Verdict {
    let history = words.history;
    let period = |adds: &[&Operation]| {
        let (first, last) = (words.moment(adds[0].last()), words.moment(adds[adds.len() - 1].last()));
        if adds.len() == 1 { format!("at {first}") } else { format!("from {first} to {last}") }
    };
    let mut clients = BTreeMap::<_, Vec<&Operation>>::new();
    lost.iter().for_each(|add| clients.entry(history.client(add)).or_default().push(add));
    let of_client = |(client, adds): (&String, &Vec<&Operation>)| {
        format!(
            "the client {client} got {} of them acknowledged, {}: {}",
            adds.len(),
            period(adds),
            words.some(adds.iter().map(|add| add.values[0]))
        )
    };
    let (count, verb) = (lost.len(), if lost.len() == 1 { "is" } else { "are" });
    let sentence = format!(
        "{count} of {total} acknowledged writes {verb} lost, {}. The first lost value is {}, written by {}",
        period(lost),
        history.text(lost[0].values[0]),
        history.client(lost[0])
    );
    Verdict {
        evidence: clients.iter().take(CLIENTS_SHOWN).map(of_client).collect(),
        blamed: lost.iter().map(|add| add.began.1).collect(),
        ..Verdict::new(Conclusion::Wrong, sentence)
    }
}

struct StrangeRead {
    sentence: String,
    /// The value, with the reason why it is unexpected.
    value: String,
    line: usize,
}

/// The first read that has a value more often than it can have been added by then.
fn strange_values(words: &Words<'_>, reads: &[&Operation]) -> Option<StrangeRead> {
    let mut adds = HashMap::<Symbol, Vec<&Operation>>::default();
    for add in words.history.operations.iter().filter(|one| one.function == Function::Add) {
        adds.entry(add.values[0]).or_default().push(add);
    }
    reads.iter().find_map(|read| {
        let mut counts = HashMap::<Symbol, usize>::default();
        let (value, why) = read.values.iter().find_map(|value| {
            let count = *counts.entry(*value).and_modify(|count| *count += 1).or_insert(1);
            let begun = || adds.get(value).into_iter().flatten().filter(|add| add.began < read.last());
            match begun().filter(|add| add.outcome != Kind::Fail).take(count).count() {
                possible if count <= possible => None,
                0 if begun().next().is_some() => Some((value, ", whose write had failed")),
                0 => Some((value, ", which nobody had written since the history began")),
                _ => Some((value, " more often than it was written")),
            }
        })?;
        let (client, value) = (words.history.client(read), format!("{}{why}", words.history.text(*value)));
        let sentence = format!("at {}, {client} read {value}", words.moment(read.last()));
        Some(StrangeRead { sentence, value, line: read.began.1 })
    })
}

/// Of the values that are kept, those that a read has missed after their acknowledgement. `kept` is in the order of those.
fn invisibility(words: &Words<'_>, mut kept: Vec<&Operation>, reads: &[&Operation]) -> Option<String> {
    // Going backwards, each value is looked at until the latest read that lacks it.
    let mut missed = Vec::new();
    for read in reads.iter().rev() {
        kept.truncate(kept.partition_point(|add| add.last() < read.began));
        let present: HashSet<Symbol> = read.values.iter().copied().collect();
        missed.extend(kept.extract_if(.., |add| !present.contains(&add.values[0])).map(|add| (add, read)));
    }
    let (add, read) = missed.iter().max_by_key(|(add, read)| read.began.0 - add.last().0)?;
    let (history, moment) = (words.history, words.moment(read.began));
    let late = if history.has_times {
        format!(", {} after its acknowledgement", length(read.began.0 - add.last().0))
    } else {
        String::new()
    };
    Some(format!(
        "writes that were invisible for a while: {}. At {moment}, {} did not see the value {}{late}",
        missed.len(),
        history.client(read),
        history.text(add.values[0])
    ))
}
