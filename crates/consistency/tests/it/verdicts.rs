//! Verdicts on sets and registers: histories that are written out, and generated ones with planted faults.

use consistency::order::{Action, Call, Found, Goal, search};
use consistency::{Conclusion, Entry, Function, History, Kind, Level, Model, Verdict, judge};
use proptest::prelude::*;
use serde_json::{Value, json};

/// Each step is `PROCESS TYPE F VALUE`, a second after the one before. The type `final` begins a final read.
pub(crate) fn lines(steps: &str) -> String {
    let line = |(at, step): (u64, &str)| {
        let words: Vec<_> = step.split_whitespace().collect();
        let value: Value = serde_json::from_str(words.get(3).unwrap_or(&"null")).unwrap();
        let process: u64 = words[0].parse().unwrap();
        format!(
            "{}\n",
            json!({"process": process, "type": words[1].replace("final", "invoke"), "final": words[1] == "final", "f": words[2], "value": value, "time": at * 1_000_000_000})
        )
    };
    (0..).zip(steps.split(';')).map(line).collect()
}

fn assert_verdicts(model: Model, table: &[(&str, Conclusion, &str)]) {
    for (steps, conclusion, words) in table {
        let verdict = judge(&History::read(model, lines(steps).as_bytes()).unwrap(), 0, Level::Serializable);
        let text = [vec![verdict.sentence], verdict.evidence, verdict.clients].concat().join("\n");
        assert!(verdict.conclusion == *conclusion && text.contains(words), "{steps}: {text}");
    }
}

#[test]
fn a_set_keeps_what_was_acknowledged_and_has_nothing_else() {
    use Conclusion::{Right, Undecided, Wrong};
    let table = [
        ("1 invoke read; 1 ok read [1]", Right, "all 1 acknowledged writes are kept"),
        (
            "1 invoke read; 1 ok read []",
            Wrong,
            "1 of 1 acknowledged writes is lost, at +1.000s. The first lost value is 1, written by process 0",
        ),
        ("1 invoke read; 1 ok read [1]; 1 invoke read; 1 ok read []", Wrong, "is lost"),
        (
            "1 invoke read; 1 ok read []; 2 invoke read; 2 ok read [1]",
            Right,
            "did not see the value 1, 1.0s after its acknowledgement",
        ),
        ("1 invoke read; 1 ok read [1,2]", Wrong, "read 2, which nobody had written"),
        ("1 invoke read; 1 ok read [1,2]; 0 invoke add 2; 0 ok add 2", Wrong, "which nobody had written"),
        ("1 invoke read; 1 ok read [1,1]", Wrong, "more often than it was written"),
        ("0 invoke add 2; 0 fail add 2; 1 invoke read; 1 ok read [1,2]", Wrong, "whose write had failed"),
        (
            "0 invoke add 2; 0 info add 2; 1 invoke read; 1 ok read [1,2]",
            Right,
            "may be kept or not: 1. The last read has 1 of them",
        ),
        ("0 invoke add 2; 1 invoke read; 1 ok read [1]", Right, "2 ok, 0 failed, 1 unknown"),
        ("1 invoke read; 0 invoke add 2; 0 ok add 2; 1 ok read [1]", Undecided, "no read has followed 1 of 2"),
        ("1 invoke read; 1 ok read [1]; 1 invoke read; 1 fail read", Undecided, "the set could not be read in the end"),
        ("1 invoke read; 1 ok read []; 1 invoke read; 1 fail read", Wrong, "is lost"),
        ("1 invoke read; 1 ok read [1]; 1 final read; 1 fail read", Undecided, "could not be read in the end"),
        ("1 final read; 1 ok read [1]; 2 final read; 2 fail read", Right, "no final read has succeeded for process 2"),
        ("1 final read; 1 ok read [1]; 2 final read; 2 ok read []", Undecided, "process 2 does not see 1 writes"),
        ("2 final read; 2 ok read []; 1 final read; 1 ok read [1]", Undecided, "process 2 does not see 1 writes"),
        ("2 final read; 2 ok read []; 1 final read; 1 ok read [1]; 2 final read; 2 ok read [1]", Right, ""),
        ("2 final read; 2 ok read []; 1 final read; 1 ok read []", Wrong, "is lost"),
        ("2 final read; 2 ok read []; 1 final read; 1 fail read", Wrong, "no final read has succeeded for process 1"),
        ("1 invoke read; 1 ok read [1]; 2 final read; 2 ok read []; 1 final read; 1 fail read", Wrong, "is lost"),
        ("1 invoke read; 1 ok read []; 2 final read; 2 ok read []; 1 final read; 1 info read", Wrong, "is lost"),
        (
            "1 invoke read; 1 ok read [1]; 2 final read; 2 ok read []; 1 final read; 1 info read",
            Undecided,
            "process 1 had them",
        ),
        ("2 final read; 2 ok read []; 2 final read; 2 fail read; 1 final read; 1 ok read [1]", Undecided, "disagree"),
        ("1 invoke read; 2 invoke read; 1 ok read []; 2 ok read [1]", Undecided, "disagree"),
        ("2 invoke read; 1 invoke read; 1 ok read []; 2 ok read [1]", Undecided, "disagree"),
        ("0 invoke add 2; 1 invoke read; 1 ok read [1,2]; 1 invoke read; 1 ok read [1]", Right, "are gone: 2"),
        ("0 invoke add 2; 0 fail add 2", Undecided, "from +1.000s to the end"),
        ("1 invoke read; 1 fail read", Undecided, "no read has followed 1 of 1"),
        ("0 invoke add 2; 0 fail add 2; 0 invoke add 3; 0 ok add 3", Undecided, "without a write 4.0s, from +1.000s"),
    ];
    for (steps, conclusion, words) in table {
        assert_verdicts(Model::Set, &[(&format!("0 invoke add 1; 0 ok add 1; {steps}"), conclusion, words)]);
    }
    assert_verdicts(Model::Set, &[("1 invoke read; 1 ok read []", Undecided, "no write was acknowledged")]);
}

#[test]
fn final_reads_that_still_change_show_neither_a_loss_nor_a_split_brain() {
    use Conclusion::{Undecided, Wrong};
    let adds: Vec<_> = (1..=3).map(|value| format!("0 invoke add {value}; 0 ok add {value}")).collect();
    // Each final read is `PROCESS VALUES`.
    for (reads, conclusion, words) in [
        ("1 [1,2]; 2 [1,3]", Wrong, "split brain: no replica has all 3 acknowledged writes, and 2 of them"),
        ("1 [1,2]; 2 [1,3]; 1 [2,1]; 2 [1,3]", Wrong, "have stayed the same for 4.0s"),
        ("1 [1,2]; 2 [1,3]; 3 [1,2,3]", Undecided, "disagree"),
        ("1 [1,2]; 2 [3]; 1 [1,2]; 2 [1,3]", Undecided, "disagree"),
        ("1 [1]; 1 [1,2]", Undecided, "1 of 3 acknowledged writes are missing, but the final reads still grew"),
        ("1 [1]; 1 [1,2]; 1 [1,2]", Wrong, "1 of 3 acknowledged writes is lost"),
        ("1 [1,2]; 2 [1]; 1 [1,2]; 2 [1,2]", Wrong, "is lost"),
        ("1 [1]; 1 [1,9]", Wrong, "which nobody had written"),
    ] {
        let read = |read: &str| read.trim().replace(' ', &format!(" final read; {} ok read ", &read.trim()[..1]));
        let steps: Vec<_> = adds.iter().cloned().chain(reads.split(';').map(read)).collect();
        assert_verdicts(Model::Set, &[(&steps.join(";"), conclusion, words)]);
    }
}

#[test]
fn an_operation_that_is_tried_often_and_never_succeeds_leaves_a_history_undecided() {
    let begin = "0 invoke write 1; 0 ok write 1; 0 invoke read; 0 ok read 1";
    let broken = format!("{begin}{}", "; 0 invoke cas [1,2]; 0 fail cas [1,2]".repeat(20));
    let mended = format!("{broken}; 0 invoke cas [1,2]; 0 ok cas [1,2]");
    let wrong = format!("{broken}; 0 invoke read; 0 ok read 5");
    assert_verdicts(
        Model::Register,
        &[
            (&broken, Conclusion::Undecided, "none of 20 operations `cas` has succeeded"),
            (&mended, Conclusion::Right, ""),
            (&wrong, Conclusion::Wrong, ""),
        ],
    );
}

#[test]
fn a_stale_read_is_named_and_has_only_the_operations_that_prove_it() {
    // Each operation is `OUTCOME F VALUE`, and ends before the next begins.
    for (operations, proof) in [
        ("ok write 1; ok read 1; ok write 2; ok read 2; ok write 3; ok read 1", Some("wrote 1, wrote 2, read 1")),
        ("ok write 1; ok read 1; ok read null", Some("wrote 1, read null")),
        ("ok write 1; info write 2; ok read 2; ok read 1", Some("wrote 1, read 2, read 1")),
        ("info write 1; ok read 1; ok cas [1,2]; ok read 1", Some("read 1, changed 1 to 2, read 1")),
        ("ok write 1; ok write 2; ok write 1; ok write 3; ok read 1", Some("wrote 1, wrote 3, read 1")),
        ("ok write 1; ok read 5", None),
        ("ok write 1; ok write 2; ok cas [1,3]", None),
    ] {
        let pair = |operation: &str| {
            let (outcome, rest) = operation.trim().split_once(' ').unwrap();
            format!("0 invoke {rest}; 0 {outcome} {rest}")
        };
        let steps: Vec<_> = operations.split(';').map(pair).collect();
        let verdict =
            judge(&History::read(Model::Register, lines(&steps.join(";")).as_bytes()).unwrap(), 0, Level::Serializable);
        let texts: Vec<&str> = verdict.proof.iter().map(|step| step.text.as_str()).collect();
        let found = verdict.sentence.contains("a stale read").then(|| texts.join(", "));
        assert_eq!((verdict.conclusion, found.as_deref()), (Conclusion::Wrong, proof), "{operations}");
        assert!(verdict.proof.last().unwrap().is_blamed, "{operations}");
    }
}

#[test]
fn a_value_is_called_newer_only_if_it_was_written_later() {
    let reads = "2 invoke read; 2 ok read 2; 2 invoke read; 2 ok read 1";
    let in_turn = format!("0 invoke write 1; 0 ok write 1; 1 invoke write 2; {reads}");
    let at_once = format!("0 invoke write 1; 1 invoke write 2; 1 ok write 2; 0 ok write 1; {reads}");
    assert_verdicts(
        Model::Register,
        &[
            (&in_turn, Conclusion::Wrong, "although the newer value 2 was read"),
            (&at_once, Conclusion::Wrong, "after the write of 1. One of the two reads is stale"),
        ],
    );
}

#[test]
fn a_register_has_one_order() {
    use Conclusion::{Right, Undecided, Wrong};
    let table = [
        ("1 invoke read; 1 ok read 1", Right, "all 2 acknowledged operations are linearizable"),
        ("1 invoke read; 1 ok read null", Wrong, "process 1 read null from +2.000s to +3.000s (line 3)"),
        ("1 invoke read; 1 ok read 7", Wrong, "leave 1\nprocess 0 wrote 1 from +0.000s"),
        ("1 invoke read; 1 ok read 1; 1 invoke cas [7,8]; 1 fail cas [7,8]", Right, "none of 1 operations `cas` has"),
        ("0 invoke write 2; 1 invoke read; 1 ok read 2; 1 invoke read; 1 ok read 1", Wrong, "(line 6)"),
        ("0 invoke write 2; 0 info write 2; 1 invoke read; 1 ok read 1; 1 invoke read; 1 ok read 2", Right, ""),
        ("0 invoke write 2; 0 fail write 2; 1 invoke read; 1 ok read 2", Wrong, "read 2"),
        ("0 invoke cas [1,2]; 1 invoke cas [1,3]; 0 ok cas [1,2]; 1 ok cas [1,3]", Wrong, "changed 1 to 3"),
        ("1 invoke read [7,null]; 1 ok read [7,1]", Wrong, "read 1 at key 7"),
        ("1 invoke cas [7,[null,5]]; 1 ok cas [7,[null,5]]; 1 invoke read [7,null]; 1 ok read [7,5]", Right, ""),
        ("1 invoke read [8,null]; 2 invoke read [7,null]; 2 ok read [7,1]; 1 ok read [8,1]", Wrong, "at key 7"),
        ("1 invoke read; 1 info read", Undecided, "no value was read"),
        ("1 invoke read [7,null]; 1 ok read [7,null]", Undecided, "no value was read"),
        ("1 final read; 1 ok read 1; 0 invoke write 2; 0 ok write 2", Undecided, "could not be read in the end"),
        ("1 invoke read; 1 ok read 1; 1 final read; 1 fail read", Undecided, "the value could not be read in the end"),
        ("1 final read; 1 ok read 1; 2 final read; 2 fail read", Right, "no final read has succeeded for process 2"),
    ];
    for (steps, conclusion, words) in table {
        assert_verdicts(Model::Register, &[(&format!("0 invoke write 1; 0 ok write 1; {steps}"), conclusion, words)]);
    }
    assert_verdicts(Model::Register, &[("0 invoke write 1; 1 invoke read; 1 ok read 1", Undecided, "no write")]);
    assert_verdicts(
        Model::Register,
        &[("1 invoke read; 1 ok read; 0 invoke write 1; 0 ok write 1", Undecided, "no value")],
    );
    assert_verdicts(
        Model::Register,
        &[("0 invoke write 1; 1 invoke read; 1 ok read; 0 ok write 1", Undecided, "no value")],
    );
    let crowd: Vec<_> =
        ["invoke", "ok"].iter().flat_map(|kind| (0..200).map(move |at| format!("{at} {kind} write {at}"))).collect();
    assert_verdicts(Model::Register, &[(&crowd.join(";"), Undecided, "too many operations")]);
}

#[test]
fn a_history_that_does_not_fit_is_refused_with_its_line() {
    for (model, text, error) in [
        (Model::Set, "\n{".to_owned(), "line 2: EOF while parsing an object"),
        (Model::Set, lines("0 ok add 1"), "line 1: the process has invoked no operation"),
        (
            Model::Set,
            lines("0 invoke add 1; 0 invoke add 2"),
            "line 2: the process has not ended its operation of line 1",
        ),
        (Model::Set, lines("0 invoke add 1; 0 ok read []"), "line 2: f: the process has invoked another one"),
        (Model::Set, lines("0 invoke read; 0 ok read 1"), "line 2: value: expected the list"),
        (Model::Set, lines("0 invoke write 1"), "line 1: f: a set has add and read"),
        (
            Model::Set,
            lines("0 invoke add 1") + r#"{"process": 0, "type": "ok", "f": "add"}"#,
            "line 2: time: either all",
        ),
        (Model::Register, lines("0 invoke write 1; 0 ok write 2"), "line 2: value: the process has written another"),
        (
            Model::Register,
            lines("0 invoke write [1,3]; 0 ok write [2,3]"),
            "line 2: key: the process has written another",
        ),
        (Model::Set, lines("0 invoke add 18446744073709551617"), "line 1: value: the number is too large"),
        (Model::Register, lines("0 invoke cas 1"), "line 1: value: expected [OLD, NEW]"),
        (Model::Register, lines("0 invoke write {}"), "line 1: value: expected a number"),
        (Model::Register, lines("0 begin write 1"), "line 1: unknown variant `begin`"),
    ] {
        let found = History::read(model, text.as_bytes()).unwrap_err().to_string();
        assert!(found.starts_with(error), "{text}: {found}");
    }
    let of_faults = r#"{"process": "nemesis", "type": "info", "f": "start"}"#;
    assert!(History::read(Model::Set, of_faults.as_bytes()).unwrap().operations.is_empty());
}

/// How a history is generated. Ten clients work on true registers, and one operation in a hundred has an unknown outcome.
struct Shape {
    operations: usize,
    /// The key of the next operation, from its number.
    key: fn(usize, &mut fastrand::Rng) -> usize,
    /// How many different values there are.
    values: u64,
}

fn generate(shape: &Shape, seed: u64) -> Vec<Entry> {
    let mut random = fastrand::Rng::with_seed(seed);
    let (mut entries, mut registers, mut count) = (Vec::new(), vec![Value::Null; 100], 0);
    // The operation of each client, and whether it has taken effect.
    let mut clients: Vec<Option<(Entry, bool)>> = vec![None; 10];
    while count < shape.operations {
        let client = random.usize(..clients.len());
        let time = Some(entries.len() as u64);
        clients[client] = match clients[client].take() {
            None => {
                count += 1;
                let (key, new) = ((shape.key)(count, &mut random), random.u64(..shape.values));
                let choices = [
                    (Function::Read, Value::Null),
                    (Function::Write, json!(new)),
                    (Function::Cas, json!([registers[key], new])),
                ];
                let (function, value) = random.choice(choices).unwrap();
                let (process, key, kind) = (json!(client), json!(key), Kind::Invoke);
                let entry = Entry {
                    process,
                    kind,
                    function,
                    key,
                    value,
                    time,
                    is_final: false,
                    client: Value::Null,
                    error: Value::Null,
                    server: Value::Null,
                    role: Value::Null,
                };
                entries.push(entry.clone());
                Some((entry, false))
            }
            Some((entry, _)) if random.u32(..200) == 0 => {
                entries.push(Entry { kind: Kind::Info, time, ..entry });
                None
            }
            Some((mut entry, false)) => {
                let register = &mut registers[entry.key.as_u64().unwrap() as usize];
                entry.kind = Kind::Ok;
                match entry.function {
                    Function::Read => entry.value = register.clone(),
                    Function::Cas if entry.value[0] != *register => entry.kind = Kind::Fail,
                    Function::Cas => *register = entry.value[1].clone(),
                    _ => *register = entry.value.clone(),
                }
                Some((entry, true))
            }
            Some((entry, true)) => {
                entries.push(Entry { time, ..entry });
                None
            }
        };
    }
    entries
}

fn verdict(entries: &[Entry]) -> Verdict {
    judge(&History::of(Model::Register, entries).unwrap(), 0, Level::Serializable)
}

#[test]
fn a_long_history_is_right_until_one_read_is_changed() {
    let operations = 100_000;
    for shape in [
        Shape { operations, key: |_, random| random.usize(..100), values: 5 },
        Shape { operations, key: |_, random| random.usize(..100), values: u64::MAX },
        // All clients work on one key at a time, as in Jepsen's tests.
        Shape { operations, key: |number, _| number / 1_001, values: 5 },
        Shape { operations, key: |number, _| number / 1_001, values: u64::MAX },
    ] {
        let mut entries = generate(&shape, 1);
        assert_eq!(verdict(&entries).conclusion, Conclusion::Right);
        let read =
            entries.iter().rposition(|entry| (entry.function, entry.kind) == (Function::Read, Kind::Ok)).unwrap();
        let began = entries[..read].iter().rposition(|entry| entry.process == entries[read].process).unwrap();
        entries[read].value = json!("never written");
        let found = verdict(&entries);
        assert_eq!((found.conclusion, found.blamed), (Conclusion::Wrong, vec![began + 1]), "{}", found.sentence);
    }
}

#[test]
fn the_search_gives_up_before_its_lists_of_unknown_writes_fill_the_memory() {
    let pair = |number: u32| {
        let value = (number % 2) as u8 + 1;
        let call = |at, answered, action| Call { asked: 4 * number + at, answered, action };
        [call(0, None, Step(None, value)), call(1, Some(4 * number + 2), Step(Some(value), value))]
    };
    let calls: Vec<_> = (0..2_000).flat_map(pair).collect();
    assert!(matches!(search(&[0], &calls, Goal::AnyOrder, 100_000), Found::Order(_)));
    assert_eq!(search(&[0], &calls, Goal::AnyOrder, 20_000), Found::GaveUp);
}

/// It demands the first value, if it has one, and leaves the second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Step(Option<u8>, u8);

impl Action for Step {
    type Value = u8;

    fn apply(self, value: u8) -> Option<u8> {
        self.0.is_none_or(|old| old == value).then_some(self.1)
    }

    fn is_read(self) -> bool {
        self.0 == Some(self.1)
    }
}

/// Whether any order explains the calls, by trying each.
fn has_order(value: u8, calls: &[Call<Step, u32>]) -> bool {
    let Some(first_answer) = calls.iter().filter_map(|call| call.answered).min() else { return true };
    (0..calls.len()).filter(|at| calls[*at].asked <= first_answer).any(|at| {
        calls[at].action.apply(value).is_some_and(|value| has_order(value, &[&calls[..at], &calls[at + 1..]].concat()))
    })
}

fn any_call() -> impl Strategy<Value = Call<Step, u32>> {
    (0..12_u32, prop::option::weighted(0.7, 0..6_u32), prop::option::weighted(0.6, 0..3_u8), 0..3_u8).prop_map(
        |(asked, length, old, new)| Call {
            asked,
            answered: length.map(|length| asked + length),
            action: Step(old, new),
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 20_000, rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn the_search_agrees_with_trying_every_order(calls in prop::collection::vec(any_call(), 0..8)) {
        for goal in [Goal::AnyOrder, Goal::AllValues] {
            prop_assert_eq!(matches!(search(&[0], &calls, goal, usize::MAX), Found::Order(_)), has_order(0, &calls));
        }
    }

    #[test]
    fn a_damaged_history_is_judged_or_refused(at in any::<prop::sample::Index>(), bytes in "[0-9\\[\\]{}\",:a-z\n]{0,3}", is_set: bool) {
        let (model, steps) = match is_set {
            true => (Model::Set, "0 invoke add 1; 1 invoke read; 0 ok add 1; 1 ok read [1]"),
            false => (Model::Register, "0 invoke cas [null,1]; 1 invoke read; 0 ok cas [null,1]; 1 ok read 1"),
        };
        let mut text = lines(steps);
        let at = at.index(text.len());
        text.replace_range(at..=at, &bytes);
        match History::read(model, text.as_bytes()) {
            Ok(history) => prop_assert!(!judge(&history, 0, Level::Serializable).sentence.is_empty()),
            Err(error) => prop_assert!((1..=text.lines().count()).contains(&error.line)),
        }
    }
}
