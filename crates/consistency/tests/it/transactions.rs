//! Verdicts on transactions: of simulated stores, with planted anomalies, and with final reads.

use consistency::Conclusion::{Right, Undecided, Wrong};
use consistency::Level::{ReadCommitted, Serializable, SnapshotIsolation, StrictSerializable};
use consistency::{Entry, History, Kind, Level, Model, Verdict, judge};
use serde_json::{Value, json};

use crate::store::{entry, simulate};

/// Transactions that run one after the other, with `;` between them. `x+1` appends 1 to x, and `x=12` reads `[1, 2]`. The other
/// words are `fail`, `info`, `final`, and `@2` for a process.
fn entries(text: &str) -> Vec<Entry> {
    let pair = |transaction: &str| {
        let mut end = entry(0, Kind::Ok, Value::Null);
        let mut micro_ops = Vec::new();
        for word in transaction.split_whitespace() {
            let digits: Vec<_> = word.chars().filter_map(|one| one.to_digit(10)).collect();
            match word {
                "fail" => end.kind = Kind::Fail,
                "info" => end.kind = Kind::Info,
                "final" => end.is_final = true,
                _ if word.starts_with('@') => end.process = json!(digits[0]),
                _ if word.contains('+') => micro_ops.push(json!(["append", word[..1], digits[0]])),
                _ => micro_ops.push(json!(["r", word[..1], digits])),
            }
        }
        end.value = micro_ops.into();
        [Entry { kind: Kind::Invoke, ..end.clone() }, end]
    };
    text.split(';').flat_map(pair).collect()
}

pub(crate) fn verdict(entries: &[Entry], level: Level) -> Verdict {
    judge(&History::of(Model::Append, entries).unwrap(), 0, level)
}

fn simulated(level: Level, count: usize, seed: u64) -> Vec<Entry> {
    let mut entries = Vec::new();
    simulate(level, count, seed, |entry| entries.push(entry));
    entries
}

#[test]
fn a_simulated_store_keeps_its_level_and_no_stronger_one() {
    for level in Level::ALL {
        for seed in 0..5 {
            let found = verdict(&simulated(level, 1_000, seed), level);
            assert_eq!((found.conclusion, found.strongest_level), (Right, Some(level)), "seed {seed}: {found:#?}");
        }
    }
}

#[test]
fn a_planted_anomaly_is_named_from_the_level_that_forbids_it() {
    let mut background = simulated(StrictSerializable, 100, 1);
    background.iter_mut().for_each(|entry| entry.is_final = false);
    for (planted, name, forbidden_from, cycle_length) in [
        ("x=1", "garbage read", ReadCommitted, 0),
        ("x+1; x=11", "duplicate append", ReadCommitted, 0),
        ("fail x+1; x+2; x=12", "G1a", ReadCommitted, 0),
        ("x+1 x+2; x=1", "G1b", ReadCommitted, 0),
        ("x+1 x=", "internal inconsistency", ReadCommitted, 0),
        ("x=1 x+1", "internal inconsistency", ReadCommitted, 0),
        ("x+1 x+2; x=21", "reordered appends", ReadCommitted, 0),
        ("x+1; x+2; x=12; x=2", "incompatible order", ReadCommitted, 0),
        ("x+1; final x=", "lost write", ReadCommitted, 0),
        ("x+1 y+2; x+3 y+4; x=13 y=42", "G0", ReadCommitted, 2),
        ("x+1 y=2; y+2 x=1", "G1c", ReadCommitted, 2),
        ("x= x+1; x= x+2; x=12", "G-single (lost update)", SnapshotIsolation, 2),
        ("x= x+1; x= x+2", "G-single (lost update)", SnapshotIsolation, 2),
        ("x+1 y+2; x=1 y=", "G-single", SnapshotIsolation, 2),
        ("info x+1 y+2; x=1 y=", "G-single", SnapshotIsolation, 2),
        ("x+1; x= x=1", "G-single", SnapshotIsolation, 2),
        ("x+1; x= x+2 x=12", "G-single", SnapshotIsolation, 2),
        ("x+1; y+2; x=1 y=; x= y=2", "G-nonadjacent", SnapshotIsolation, 4),
        ("x= y+1; y= x+2", "G2-item (write skew)", Serializable, 2),
        ("x= y+1; y= z+2; z= x+3", "G2-item", Serializable, 3),
        ("x+1; y+2; y=2 z+3; x= z=3", "G-single-realtime", StrictSerializable, 2),
        ("x+1; x+2; x=21", "G0-realtime", StrictSerializable, 2),
        ("x=1; info x+1", "G1c-realtime", StrictSerializable, 2),
    ] {
        let history = [background.clone(), entries(planted)].concat();
        for level in Level::ALL {
            let found = verdict(&history, level);
            let context = format!("{planted} at {level}: {found:#?}");
            assert_eq!(found.strongest_level, Level::ALL.into_iter().rfind(|one| *one < forbidden_from), "{context}");
            if level < forbidden_from {
                assert_eq!(found.conclusion, Right, "{context}");
                assert!(found.evidence.concat().contains(&format!("{name}, which {level} allows")), "{context}");
            } else {
                assert_eq!((found.conclusion, found.cycle.len()), (Wrong, cycle_length), "{context}");
                assert!(found.sentence.starts_with(&format!("not {level}, {name}:")), "{context}");
                assert!(found.blamed[0] > background.len(), "{context}");
            }
        }
    }
}

#[test]
fn the_evidence_has_the_transactions_and_a_sentence_for_each_edge() {
    let found = verdict(&entries("x+1 x+2 x+3 x+4; @1 x=1234 x+5; @2 x=1234 x+6; final x=123456"), Serializable);
    assert_eq!(found.anomalies[..2], ["G-single", "lost update"]);
    assert_eq!(found.blamed, [3, 5]);
    assert_eq!(Vec::from_iter(found.cycle.iter().map(|step| step.dependency)), ["write-write", "read-write"]);
    let expected = [
        r#"T1: process 1 from line 3 to line 4: read key "x": [… 2 3 4], append 5 to key "x""#,
        r#"T2: process 2 from line 5 to line 6: read key "x": [… 2 3 4], append 6 to key "x""#,
        r#"T1 before T2: T2 appended 6 to key "x" after T1's 5"#,
        r#"T2 before T1: T2 did not see T1's append of 5 to key "x""#,
        "the final reads have all 6 acknowledged appends",
        "the strongest level that the history keeps is read-committed",
    ];
    assert_eq!(found.evidence, expected);
}

#[test]
fn an_unknown_transaction_has_no_reads_and_no_end() {
    for text in ["info x+1; x=; x=1", "info x+1; x=", "info a= a=9 x+1; x=1", "info x+1 y+1; x+2 y+2; x=2 y=2"] {
        let found = verdict(&entries(&format!("a+1; a=1; {text}")), StrictSerializable);
        assert_eq!(found.conclusion, Right, "{text}: {found:#?}");
    }
}

#[test]
fn a_history_that_could_show_no_anomaly_is_undecided() {
    for (text, reason) in [
        ("info x+1; x=1", "no append was acknowledged"),
        ("x+1; x=", "no acknowledged append was ever read"),
        ("x+1 x=1; y+1 y=1", "no transaction depends on another"),
        ("x+1; x+2; final x=12", "only the final reads"),
    ] {
        let found = verdict(&entries(text), Serializable);
        assert_eq!((found.conclusion, found.strongest_level), (Undecided, None), "{text}");
        assert!(found.sentence.contains(reason), "{text}: {found:#?}");
    }
}

#[test]
fn outcomes_without_invocations_have_no_order_in_real_time() {
    let mut outcomes = entries("x=1; x+1");
    outcomes.retain(|entry| entry.kind == Kind::Ok);
    assert_eq!(verdict(&outcomes, Serializable).strongest_level, Some(Serializable));
    assert_eq!(verdict(&outcomes, StrictSerializable).conclusion, Undecided);
}

#[test]
fn an_append_is_lost_only_if_no_replica_may_still_have_it() {
    for (ending, conclusion, words) in [
        ("x=1", Right, "not covered: lost writes, because there are no final reads. 2 of 3"),
        ("final x=12; final y=3", Right, "the final reads have all 3"),
        ("final x=1 y=; final x=12 y=3", Right, "have all 3"),
        ("final x=12 y=3; @1 final fail x= y=", Right, "no final read has succeeded for process 1"),
        ("final x=1 y=3", Wrong, "1 of 3 acknowledged appends is lost"),
        ("x=12; final x=1 y=3", Wrong, "is lost"),
        ("final x=1; final fail y=", Wrong, "is lost"),
        ("final x=12; final fail y=", Undecided, r#"key "y" could not be read in the end"#),
        ("final x=12 y=3; y+4", Undecided, "no final read has followed 1 of 4"),
        ("final x=12 y=3; @1 final x=1 y=3", Undecided, "process 1 does not see 1 appends"),
        ("final x=1; final y=; final x=12; final y=", Undecided, "still grew"),
        ("final x=1 y=; final x=12 y=; final x=12 y=", Wrong, "is lost"),
        ("final x=12 y=; @1 final x=1 y=; final x=12 y=; @1 final x=12 y=", Wrong, "is lost"),
        ("@1 y=3; final x=1 y=; @1 final info x= y=", Undecided, "process 1 may have them"),
        ("@1 final x=1 y=; final info x= y=", Undecided, "process 0 may have them"),
        ("@1 y=3; final x=1 y=; @1 final fail x= y=", Wrong, "are lost"),
        ("@1 x=1 y=3; final x=1 y=; @1 final info x= y=", Wrong, "are lost"),
        ("final x=12 y=; @1 final x=1 y=3", Wrong, "split brain"),
        ("final x=1 y=; final x=12 y=; @1 final x=1 y=3", Undecided, "disagree"),
    ] {
        let found = verdict(&entries(&format!("x+1; x=1 x+2; y+3; {ending}")), ReadCommitted);
        let text = found.sentence + &found.evidence.concat();
        assert!(found.conclusion == conclusion && text.contains(words), "{ending}: {text}");
    }
}

#[test]
fn a_long_cycle_needs_no_stack_and_unseen_appends_need_no_edge_for_each_reader() {
    let count = 10_000;
    let transaction = |index: usize| {
        let crowded = if index.is_multiple_of(2) { json!(["r", "x", []]) } else { json!(["append", "x", index]) };
        entry(0, Kind::Ok, json!([["r", index, [1]], ["append", (index + 1) % count, 1], crowded]))
    };
    let found = verdict(&Vec::from_iter((0..count).map(transaction)), ReadCommitted);
    assert_eq!((found.anomalies[0].as_str(), found.cycle.len()), ("G1c", count));
}

#[test]
fn models_and_levels_are_parsed_by_name() {
    assert_eq!("list-append".parse(), Ok(Model::Append));
    assert_eq!("cas-register".parse(), Ok(Model::Register));
    assert_eq!("bank".parse::<Model>().unwrap_err(), "there is no model `bank`: expected set, register or append");
    for level in Level::ALL {
        assert_eq!(level.to_string().parse(), Ok(level));
        assert_eq!(json!(level), level.as_str());
    }
}

#[test]
fn a_pass_says_if_no_transactions_have_met() {
    for (text, overlaps, has_met) in
        [("x+1; @1 x=", true, true), ("x+1; @1 x=", false, false), ("x+1 y=; @1 y=", true, false)]
    {
        let mut entries = entries(&format!("{text}; x=1"));
        if overlaps {
            entries.swap(1, 2);
        }
        let found = verdict(&entries, Serializable);
        assert_eq!(
            (found.conclusion, found.evidence.concat().contains(consistency::NO_CONTENTION)),
            (Right, !has_met),
            "{text}"
        );
    }
}

#[test]
fn a_history_in_which_only_single_steps_succeed_is_undecided() {
    let failures: String = ('a'..='t').map(|key| format!("; fail {key}= {key}+1")).collect();
    let found = verdict(&entries(&format!("x+1; x=1{failures}")), Serializable);
    assert_eq!((found.conclusion, found.strongest_level), (Undecided, None));
}

#[test]
fn a_withdrawn_verdict_names_no_level() {
    let mut found = verdict(&entries("x+1; x=1"), Serializable);
    found.withdraw("the run broke off");
    assert!(found.strongest_level.is_none() && !found.evidence.concat().contains("strongest"), "{found:?}");
}

#[test]
fn a_client_keeps_the_end_of_a_long_name() {
    let name = format!("new {}-2 on n3 #2", "a".repeat(61));
    let mut entries = entries("x+1");
    entries[0].client = json!(name);
    let history = History::of(Model::Append, &entries).unwrap();
    assert_eq!(history.client(&history.operations[0]), name);
}
