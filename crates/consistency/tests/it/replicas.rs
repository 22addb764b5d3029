//! Verdicts that depend on servers, on repeated final reads and on errors of reads. Most rows hold for value sets and for lists.

use consistency::Conclusion::{Right, Undecided, Wrong};
use consistency::{Conclusion, Entry, Function, History, Kind, Level, Model, Verdict, judge, judge_operations};
use serde_json::{Value, json};

use crate::store::entry;

const SECOND_NS: u64 = 1_000_000_000;

/// Operations that run one after the other, with `;` between them. Each begins with its client. `+1` writes 1, `=12` reads 1 and 2,
/// and `@a` names the server. The other words are `fail`, `info`, `final` and `error`.
///
/// With lists, each value has a key of its own. A read has the keys 1 to 4, or only those in a word such as `#12`.
fn history(model: Model, text: &str, step_ns: u64) -> History {
    let mut entries = Vec::new();
    for operation in text.split(';') {
        let mut end = entry(0, Kind::Ok, Value::Null);
        let mut keys = vec![1, 2, 3, 4];
        for word in operation.split_whitespace() {
            let digits: Vec<u32> = word.chars().filter_map(|one| one.to_digit(10)).collect();
            match word {
                "fail" => end.kind = Kind::Fail,
                "info" => end.kind = Kind::Info,
                "final" => end.is_final = true,
                "error" => end.error = json!("no table"),
                _ if word.starts_with('@') => end.server = Value::from(&word[1..]),
                _ if word.starts_with('#') => keys = digits,
                _ if word.starts_with('+') => (end.function, end.value) = write(model, digits[0]),
                _ if word.starts_with('=') => (end.function, end.value) = read(model, &keys, &digits),
                _ => end.client = json!(word),
            }
        }
        let time = entries.len() as u64 * step_ns;
        entries.push(Entry {
            kind: Kind::Invoke,
            time: Some(time),
            server: Value::Null,
            error: Value::Null,
            ..end.clone()
        });
        entries.push(Entry { time: Some(time + step_ns), ..end });
    }
    History::read(model, json!(entries).to_string().as_bytes()).unwrap()
}

fn write(model: Model, value: u32) -> (Function, Value) {
    match model {
        Model::Set => (Function::Add, json!(value)),
        Model::Register => (Function::Write, json!(value)),
        Model::Append => (Function::Txn, json!([["append", value, value]])),
    }
}

fn read(model: Model, keys: &[u32], values: &[u32]) -> (Function, Value) {
    let step = |key: &u32| {
        let list: Vec<_> = values.iter().filter(|value| *value == key).collect();
        json!(["r", key, list])
    };
    match model {
        Model::Set => (Function::Read, json!(values)),
        Model::Register => (Function::Read, json!(values.last())),
        Model::Append => (Function::Txn, keys.iter().map(step).collect()),
    }
}

fn verdict(model: Model, text: &str) -> Verdict {
    judge(&history(model, text, SECOND_NS), 0, Level::ReadCommitted)
}

#[track_caller]
fn assert_verdicts(models: &[Model], start: &str, table: &[(&str, Conclusion, &str)]) {
    for model in models {
        for (ending, conclusion, words) in table {
            let found = verdict(*model, &format!("{start}; {ending}"));
            let text = format!("{}\n{}", found.sentence, found.evidence.join("\n"));
            assert!(found.conclusion == *conclusion && text.contains(words), "{model:?}, {ending}: {text}");
        }
    }
}

#[test]
fn a_loss_needs_proof_that_its_server_lacks_the_value() {
    let doubt = "missing, but a, which acknowledged them, was not read in the end";
    let table = [
        ("B @b final =1", Undecided, doubt),
        ("B @b final =1; A @a final fail =", Undecided, doubt),
        ("B final =1", Undecided, doubt),
        ("A @a =12; B @b final =1", Undecided, doubt),
        ("A @a =1; A @a =12; B @b final =1", Undecided, doubt),
        ("B @b fail +3; B @b info +4; B @b final =1", Undecided, doubt),
        ("B +3; B @b final =13", Undecided, doubt),
        ("B @a final =12; B @b final =1", Undecided, doubt),
        ("B @a final =1", Wrong, "is lost"),
        ("A @a =1; B @b final =1", Wrong, "is lost"),
        ("B @b +3; B @b final =13", Wrong, "is lost"),
        ("B @b +3; A @a +4; B @b final =13", Wrong, "besides, 1 of 4"),
        ("A +3; B @b final =1", Wrong, "is lost"),
        ("B @b +3; A @a =123; B @b final =13; A final info =", Undecided, "has not answered"),
        ("B @b final =12", Right, ""),
    ];
    assert_verdicts(&[Model::Set, Model::Append], "B @b +1; A @a =1; A @a +2", &table);
    assert_verdicts(&[Model::Append], "A @a +1; A @a +2", &[("A @a final #1 =1; B @b final =1", Undecided, doubt)]);
}

#[test]
fn a_removed_server_keeps_nothing() {
    for model in [Model::Set, Model::Append] {
        for (removed, conclusion) in [("a", Wrong), ("b", Undecided), ("null", Undecided)] {
            let history = history(model, "A @a +1; B @b final =", SECOND_NS).with_removed_servers(&[removed]);
            assert_eq!(judge(&history, 0, Level::ReadCommitted).conclusion, conclusion, "{model:?}, {removed}");
        }
    }
}

#[test]
fn only_a_steady_replica_with_later_values_differs_for_good() {
    let hole = "replicas differ for good: B lacks 1 of";
    let start = "A +1; A =1; A +2; A +3; A final =123";
    let table = [
        ("B final =13; B final =31", Wrong, hole),
        ("B final =2; B final =2", Wrong, hole),
        ("B @b final =1; B @b final =13; B @b final =13", Wrong, "stayed the same for 3.0s"),
        ("A info +4; B final =124; B final =124", Wrong, hole),
        ("C @c +4; B final =13; B final =13", Wrong, hole),
        ("B final =13", Undecided, "disagree"),
        ("B =13; B final =13", Undecided, "disagree"),
        ("B final =12; B final =12", Undecided, "disagree"),
        ("B final =3; B final =13", Undecided, "disagree"),
        ("B final =3; B final =3; B final =13; B final =13", Undecided, "disagree"),
        ("B final =13; B final =123; B final =13", Undecided, "disagree"),
        ("B @b final =13; B @c final =13", Undecided, "disagree"),
        ("B final =13; B final =13; B final fail =", Undecided, "disagree"),
        ("B final =13; B final =13; B final =123", Right, ""),
    ];
    assert_verdicts(&[Model::Set, Model::Append], start, &table);
    let key_by_key = [
        ("B @b final #2 =; B @b final #3 =3; B @b final #2 =; B @b final #3 =3", Wrong, hole),
        ("B @b final #2 =; B @b final #2 =; B @b final #3 =3; B @b final #3 =3", Undecided, "disagree"),
        ("B @b final #2 =; B @a final #3 =3; B @b final #2 =; B @a final #3 =3", Undecided, "disagree"),
        ("B final #2 =; B final #3 =3; B final #2 =; B final #3 =3", Undecided, "disagree"),
    ];
    assert_verdicts(&[Model::Append], start, &key_by_key);
    let hasty = history(Model::Set, &format!("{start}; B final =13; B final =13"), 1_000);
    assert_eq!(judge(&hasty, 0, Level::ReadCommitted).conclusion, Undecided);
}

#[test]
fn a_concurrent_write_is_not_a_later_one() {
    let text = crate::verdicts::lines(
        "0 invoke add 1; 1 invoke add 2; 0 ok add 1; 1 ok add 2; 0 final read; 0 ok read [1,2];
         1 final read; 1 ok read [2]; 1 final read; 1 ok read [2]",
    );
    let history = History::read(Model::Set, text.as_bytes()).unwrap();
    assert_eq!(judge(&history, 0, Level::ReadCommitted).conclusion, Undecided);
}

#[test]
fn every_verdict_quotes_the_error_of_an_empty_read() {
    for model in [Model::Set, Model::Register, Model::Append] {
        for (text, conclusion, rests_on_it) in [
            ("A error =; A error =; A +1; A =1; A final =1", Right, false),
            ("A error =; A error =", Undecided, false),
            ("A error =; A error =; A +1; A final =", Wrong, false),
            ("A error =; A +1; A final error =", Wrong, true),
            ("A error =; A @a +1; A @a error =; B @b final =", Wrong, true),
        ] {
            let found = verdict(model, text);
            let context = format!("{model:?}, {text}: {found:#?}");
            assert_eq!(found.conclusion, conclusion, "{context}");
            assert_eq!(found.sentence.ends_with(r#"returned the error "no table""#), rests_on_it, "{context}");
            assert!(found.evidence.concat().contains(r#"empty: 2. The first error was "no table""#), "{context}");
        }
    }
    let stale = history(Model::Append, "A +1; A error =; A final =1", SECOND_NS);
    let found = judge(&stale, 0, Level::StrictSerializable);
    assert!(!found.cycle.is_empty() && found.sentence.contains("no table"), "{found:#?}");
}

#[test]
fn fields_of_other_tools_change_no_verdict() {
    let text = r#"{:process 0 :type :invoke :f :add :value 1}
        {:process 0 :type :ok :f :add :value 1 :server {:port 1} :role [1] :error :retried}
        {:process 0 :type :invoke :f :read}
        {:process 0 :type :ok :f :read :value [] :error ""}"#;
    let found = judge(&History::read(Model::Set, text.as_bytes()).unwrap(), 0, Level::ReadCommitted);
    assert!(found.is_only_loss && !found.evidence.concat().contains("error"), "{found:#?}");
}

#[test]
fn a_loss_beside_another_finding_is_not_only_a_loss() {
    for model in [Model::Set, Model::Append] {
        for (ending, is_only_loss) in [
            ("A final =12", true),
            ("A final =12; B final =1; B final =1", true),
            ("A final =124", false),
            ("A final =1; B final =2", false),
            ("A final =12; B final =2; B final =2", false),
            ("A final =123; B final =2; B final =2", false),
        ] {
            let found = verdict(model, &format!("A +1; A +2; A +3; {ending}"));
            assert_eq!((found.conclusion, found.is_only_loss), (Wrong, is_only_loss), "{model:?}, {ending}");
        }
    }
}

#[test]
fn a_withdrawn_verdict_blames_nothing() {
    for model in [Model::Set, Model::Register, Model::Append] {
        for text in ["A +1; A final =", "A +1; A =1; A ="] {
            let mut found = judge(&history(model, text, SECOND_NS), 0, Level::StrictSerializable);
            assert_eq!(found.conclusion, Wrong, "{model:?}, {text}");
            found.withdraw("a pod is down");
            assert!(found.blamed.is_empty() && found.proof.is_empty() && found.cycle.is_empty(), "{found:#?}");
            assert!(found.anomalies.is_empty() && !found.is_only_loss, "{found:#?}");
            assert!(!found.evidence.concat().contains("level"), "{found:#?}");
        }
    }
}

#[test]
fn each_part_that_is_not_covered_is_listed() {
    let silent = history(Model::Set, "A +1; A final =1; B final fail =", SECOND_NS);
    assert_eq!(judge(&silent, 0, Level::ReadCommitted).not_covered, ["no final read has succeeded for B"]);
    assert!(judge_operations(&silent, 0, Level::ReadCommitted).evidence.is_empty());

    let found = verdict(Model::Append, "A +1; A =1");
    let lines: Vec<_> = found.evidence.iter().filter_map(|line| line.strip_prefix("not covered: ")).collect();
    assert_eq!(lines.len(), 2);
    assert_eq!(found.not_covered, lines);
}
