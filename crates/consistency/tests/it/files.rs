//! The forms of history files, their errors and their limits.

use std::io::{self, BufReader, Read as _};

use consistency::{Conclusion, History, Level, Model, Verdict, judge};
use proptest::prelude::*;
use serde_json::json;

use crate::verdicts::lines;

const STALE_READ: &str = "{:type :invoke, :process 0, :f :write, :value 5}
{:type :ok, :process 0, :f :write, :value 5}
{:type :invoke, :process 1, :f :read, :value nil}
{:type :ok, :process 1, :f :read, :value nil}
";

const TRANSACTIONS: &str = r#"[; Everything that Clojure prints.
#jepsen.history.Op{:type :invoke :process nil :f nil :time -1 :value ([:append :x 1N] [:r :y nil])}
{:type :info :process :nemesis :f :cut :value {["a" 1] #{"}" \} \newline} :at #inst "2020" :r 1/2 :i ##-Inf
 :o #object[java.lang.Object 0x1f "o"] :p #"\d\"" :v #'a/b :m #:a{:b 1.5M} #_ #_ :gone 1}}
#_ {:type :ok}
{:type :ok :value [[:append :x +1] [:r :y nil]]}
{"type": "invoke", "value": [["r", "x", null]], "other": [{"}": "\"{"}]} {:type :ok :value [[:r :x (1)]]}]"#;

fn verdict(model: Model, text: &str) -> Verdict {
    judge(&History::read(model, text.as_bytes()).unwrap(), 0, Level::StrictSerializable)
}

fn error(model: Model, text: &str) -> String {
    History::read(model, text.as_bytes()).unwrap_err().to_string()
}

#[test]
fn all_forms_of_a_history_get_the_same_verdict() {
    let json = lines("0 invoke write 5; 0 ok write 5; 1 invoke read; 1 ok read");
    let array = format!("[{}]", json.trim().replace('\n', ","));
    for text in [
        STALE_READ.to_owned(),
        format!("; A comment.\n[{STALE_READ}] ; Another."),
        format!("({})", STALE_READ.replace('\n', " ")),
        STALE_READ.replace('{', "#jepsen.history.Op{").replace(',', "\n"),
        format!("{:#}", array.parse::<serde_json::Value>().unwrap()),
        array,
        json,
    ] {
        for text in [format!("\u{feff}{}", text.replace('\n', "\r\n")), text] {
            assert!(verdict(Model::Register, &text).sentence.contains("a stale read"), "{text}");
        }
    }
    assert_eq!(verdict(Model::Append, TRANSACTIONS).conclusion, Conclusion::Right);
    let set = "{:type :invoke :f :add :value 1} {:type :ok :f :add} {:type :invoke :f :read :final? true} {:type :ok :f :read :value #{1}}";
    assert_eq!(verdict(Model::Set, set).conclusion, Conclusion::Right);
}

#[test]
fn the_invocation_of_a_read_may_leave_out_its_nil() {
    let short = TRANSACTIONS.replace(r#"["r", "x", null]"#, r#"["r", "x"]"#).replacen("[:r :y nil]", "[:r :y]", 1);
    assert_ne!(short, TRANSACTIONS);
    assert_eq!(verdict(Model::Append, &short), verdict(Model::Append, TRANSACTIONS));
}

#[test]
fn entries_that_share_a_line_stay_distinct() {
    let found = verdict(Model::Register, &STALE_READ.replacen('\n', " ", 2));
    assert_eq!(found.blamed, [3]);
    assert_eq!(found.evidence[1], "process 1 read null from line 1, entry 3 to line 2");
}

#[test]
fn registers_may_begin_with_a_value() {
    let read = |model, steps| History::read(model, lines(steps).as_bytes()).unwrap();
    for (steps, initial, words) in [
        ("0 invoke read; 0 ok read 0; 0 invoke cas [0,1]; 0 ok cas; 0 invoke read; 0 ok read 1", 0, "are linearizable"),
        ("0 invoke read; 0 ok read null", 7, "no order explains"),
        ("0 invoke write 1; 0 ok write; 0 invoke read; 0 ok read 0", 0, "a stale read"),
        ("0 invoke write 1; 1 invoke read; 1 ok read 0; 0 ok write", 0, "undecided"),
    ] {
        let history = read(Model::Register, steps).with_initial(&json!(initial)).unwrap();
        assert!(judge(&history, 0, Level::Serializable).sentence.contains(words), "{steps}");
    }
    assert!(read(Model::Register, "0 invoke read").with_initial(&json!([0])).is_err());
    assert!(read(Model::Set, "0 invoke read").with_initial(&json!(0)).is_err());
}

#[test]
fn an_error_names_the_line_of_its_entry() {
    for (rest, expected) in [
        ("{:type :ok :value [[:append 1 2]]}", "line 2: value: the process has invoked another transaction in line 1"),
        ("{:type :invoke :process 1 :value [[:append 1 1]]}", "line 2: value: the same value was appended"),
        ("{:type :ok :value [[:append 1]]}", "line 2: value: expected a list of"),
        ("{:value []}", "line 2: missing field `type`"),
        ("\n{:type :ok :value [}", "line 3: unexpected `}`"),
        ("{:type}", "line 2: expected a value for each key"),
        ("{:error \"a\n\n", "line 2: the file ends before the closing `\"`"),
        ("{:error \"\\ud800 and\"}", "line 2: expected the hexadecimal code"),
        ("{\"type\": \"o\n{\"type\": \"ok\"}", "line 2: EOF while parsing a string"),
        ("{:type :fail}\n", "line 2: the file ends before the closing `]`"),
        ("]\n[]", "line 3: expected the end of the file"),
        ("INFO jepsen", "line 2: expected a JSON object or an EDN map"),
    ] {
        let found = error(Model::Append, &format!("[{{:type :invoke :value [[:append 1 1]]}}\n{rest}"));
        assert!(found.starts_with(expected), "{rest}: {found}");
    }
}

#[test]
fn the_model_of_another_workload_is_named() {
    for (steps, name) in [
        (r#"0 invoke read; 0 ok read {"0":5}; 0 invoke transfer {"amount":1}"#, "bank"),
        ("0 invoke enqueue 1", "queue"),
        ("0 invoke add 1; 0 ok add 1; 0 invoke read; 0 ok read 1", "counter"),
        (r#"0 invoke txn [["r",1,null],["w",1,2]]"#, "rw-register"),
    ] {
        for model in [Model::Set, Model::Register, Model::Append] {
            let found = error(model, &lines(steps));
            assert!(found.contains(&format!("the model `{name}`, which Holdfast lacks")), "{found}");
        }
    }
    assert!(error(Model::Set, TRANSACTIONS).ends_with("the model `append`"));
}

#[test]
fn depth_and_size_are_limited() {
    for opener in ["[", "(", "{", "#{", "#_", "#tag ["] {
        let text = format!("{{:value {}", opener.repeat(100_000));
        assert_eq!(error(Model::Set, &text), "line 1: an entry has at most 128 levels");
    }
    assert!(error(Model::Set, &r#"{"value":"#.repeat(1_000)).contains("recursion limit"));
    let keys_in_keys = format!("{{:value {}:a{}}}", "{".repeat(100), " 1}".repeat(100));
    assert!(error(Model::Set, &keys_in_keys).contains("missing field"));
    let endless = BufReader::new(b"{:value ".chain(io::repeat(b' ')));
    assert_eq!(History::read(Model::Set, endless).unwrap_err().reason, "an entry has at most 64 MiB");
}

fn any_damage() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        r##"[\[\](){}"#_\\:;,'u0-9N \n]{0,6}"##.prop_map(String::into_bytes),
        prop::collection::vec(any::<u8>(), 0..4)
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, rng_seed: prop::test_runner::RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_damaged_file_is_judged_or_refused(damages in prop::collection::vec((any::<prop::sample::Index>(), any_damage()), 1..4)) {
        let mut bytes = TRANSACTIONS.as_bytes().to_vec();
        for (at, damage) in damages {
            let at = at.index(bytes.len());
            bytes.splice(at..=at, damage);
        }
        match History::read(Model::Append, bytes.as_slice()) {
            Ok(history) => prop_assert!(!judge(&history, 0, Level::StrictSerializable).sentence.is_empty()),
            Err(error) => prop_assert!((1..=bytes.split(|byte| *byte == b'\n').count()).contains(&error.line)),
        }
    }

    #[test]
    fn a_string_means_the_same_in_edn_and_json(characters in prop::collection::vec(any::<char>(), 0..8)) {
        let text = String::from_iter(characters);
        let escaped = Vec::from_iter(text.encode_utf16().map(|unit| format!("\\u{unit:04x}"))).concat();
        let json = json!(text).to_string();
        for edn in [&json, &format!("\"{escaped}\"")] {
            // An outcome with another value than its invocation is refused.
            let file = format!(r#"{{:type :invoke :f :add :value {edn}}} {{"type": "ok", "f": "add", "value": {json}}}"#);
            prop_assert!(History::read(Model::Set, file.as_bytes()).is_ok(), "{}", file);
        }
    }
}
