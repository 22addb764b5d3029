//! Any client can send input to the parsers of manifests, patches and selectors, so they must not panic. Their time and
//! memory grow with the input alone, and valid input comes back unchanged. Allocations stand for time, so the results
//! are the same on every machine.

use std::time::Duration;

use allocation_counter::{AllocationInfo, measure};
use api::manifest::{self, Object};
use api::patch::{PatchKind, patch, three_way};
use api::selector::Selector;
use api::v1;
use domain::id::Name;
use domain::spec::Labels;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use serde_json::{Map, Value, json};

/// The same cases each time.
fn config(cases: u32) -> ProptestConfig {
    ProptestConfig { cases, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() }
}

/// Words that mean something in YAML, JSON or a patch, and characters that some parsers refuse.
const WORDS: &[&str] = &[
    "a",
    "b c",
    "name",
    "spec",
    "no",
    "Yes",
    "true",
    "null",
    "~",
    "0644",
    "0x1F",
    "1_000",
    "1e3",
    "-5",
    ".inf",
    "2026-01-01",
    "=",
    "<<",
    "---",
    "...",
    "- ",
    "? ",
    ": ",
    ":",
    ", ",
    "#",
    " #",
    "|",
    "|2-",
    ">",
    "&a ",
    "*a",
    "!t ",
    "%",
    "@",
    "`",
    "'",
    "\"",
    "\\",
    "{",
    "}",
    "[",
    "]",
    "$patch",
    "/",
    "~1",
    "\n",
    "\n\n",
    "\n  ",
    "\r",
    "\r\n",
    "\t",
    " ",
    "\u{0}",
    "\u{7}",
    "\u{1b}[2J",
    "\u{7f}",
    "\u{85}",
    "\u{9b}",
    "\u{a0}",
    "\u{2028}",
    "\u{feff}",
    "\u{fffe}",
    "é",
    "🔧",
    "a text that is longer than a line, and has blanks in it, so that a writer may want to fold it somewhere around here",
];

fn text() -> impl Strategy<Value = String> {
    prop::collection::vec(select(WORDS), 0..8).prop_map(|words| words.concat())
}

fn json_value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        any::<u64>().prop_map(Value::from),
        any::<i32>().prop_map(|number| Value::from(f64::from(number) / 8.0 + 0.0625)),
        text().prop_map(Value::from),
    ];
    leaf.prop_recursive(4, 32, 5, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..5).prop_map(Value::from),
            prop::collection::vec((text(), inner), 0..5)
                .prop_map(|fields| Value::Object(fields.into_iter().collect::<Map<_, _>>())),
        ]
    })
}

fn config_map(data: impl IntoIterator<Item = (String, String)>) -> Object {
    let metadata = Some(v1::ObjectMeta { name: "settings".into(), ..v1::ObjectMeta::default() });
    v1::ConfigMap { metadata, data: data.into_iter().collect(), ..v1::ConfigMap::default() }.into()
}

fn read_one(text: &str) -> Object {
    let documents = manifest::parse("f", text).unwrap_or_else(|errors| panic!("{errors:?}\n{text}"));
    assert_eq!(documents.len(), 1, "{text}");
    documents[0].object.clone()
}

proptest! {
    #![proptest_config(config(300))]

    #[test]
    fn every_object_that_is_written_can_be_read(data in prop::collection::vec((text(), text()), 0..4)) {
        let object = config_map(data);
        prop_assert_eq!(&read_one(&manifest::to_yaml(&object).unwrap()), &object);
        prop_assert_eq!(&read_one(&manifest::to_json(&object).unwrap()), &object);
        prop_assert_eq!(&manifest::parse_json(&serde_json::to_value(&object).unwrap()).unwrap(), &object);
        let list = manifest::list_to_yaml(std::slice::from_ref(&object)).unwrap();
        prop_assert_eq!(&read_one(&list), &object);
    }

    #[test]
    fn every_value_that_is_written_can_be_read(value in json_value()) {
        let yaml = manifest::to_yaml(&value).unwrap();
        prop_assert_eq!(manifest::parse_value("v", &yaml), Ok(value.clone()), "{}", yaml);
        let json = manifest::to_json(&value).unwrap();
        prop_assert_eq!(manifest::parse_value("v", &json), Ok(value), "{}", json);
    }

    #[test]
    fn no_text_makes_a_parser_panic(words in prop::collection::vec(select(WORDS), 0..60)) {
        let text = words.concat();
        let _ = manifest::parse("f", &text);
        let _ = manifest::parse_value("f", &text);
        let _ = manifest::decode(text.as_bytes());
        let _ = Selector::parse(&text);
    }
}

/// A good manifest, to be damaged.
const GOOD: &str = include_str!("../../../../cluster-config/examples/zookeeper.yaml");

proptest! {
    #![proptest_config(config(60))]

    #[test]
    fn a_damaged_manifest_is_read_or_refused_in_bounded_memory(
        damages in prop::collection::vec((any::<prop::sample::Index>(), 0..20_usize, select(WORDS)), 1..6),
    ) {
        let mut text: Vec<char> = GOOD.chars().collect();
        for (at, removed, word) in damages {
            let at = at.index(text.len());
            let end = text.len().min(at + removed);
            text.splice(at..end, word.chars());
        }
        let text: String = text.into_iter().collect();
        let used = measure(|| drop(manifest::parse("f", &text)));
        prop_assert!(used.bytes_max < 4 << 20, "{} bytes of memory", used.bytes_max);
    }

    #[test]
    fn a_patch_from_an_object_to_another_gives_the_other(from in json_value(), to in json_value()) {
        let replace = json!([{"op": "replace", "path": "", "value": to}]);
        let mut patched = from.clone();
        patch(&mut patched, &replace, PatchKind::Operations).unwrap();
        prop_assert_eq!(&patched, &to);
        // An object that is applied again stays as it is.
        prop_assert_eq!(&three_way(&to, &to, &to), &to);
    }

    #[test]
    fn no_patch_makes_an_object_grow_without_end(
        object in json_value(),
        change in json_value(),
        operations in prop::collection::vec((select(&["add", "remove", "replace", "move", "copy", "test"][..]), place(), place()), 0..30),
    ) {
        let operations = operations.into_iter().map(|(op, from, path)| json!({"op": op, "from": from, "path": path, "value": {}}));
        let object = json!({"a": object, "b": []});
        for (change, kind) in [
            (change.clone(), PatchKind::Strategic),
            (change.clone(), PatchKind::Kustomize),
            (change, PatchKind::Merge),
            (operations.collect(), PatchKind::Operations),
        ] {
            let mut patched = object.clone();
            let used = measure(|| drop(patch(&mut patched, &change, kind)));
            prop_assert!(used.bytes_max < 100 << 20, "{} bytes of memory", used.bytes_max);
        }
    }
}

/// A label, and terms about it that select it or do not.
fn labels_and_terms() -> impl Strategy<Value = Vec<(&'static str, &'static str, usize)>> {
    let key = select(&["app", "tier", "in", "example.com/a.b", "A_b-c"][..]);
    prop::collection::vec((key, select(&["", "web", "in", "1.0", "A_b-c"][..]), 0..7_usize), 1..8)
}

proptest! {
    #![proptest_config(config(300))]

    #[test]
    fn a_selector_means_what_was_written(terms in labels_and_terms()) {
        let labels: Labels = terms.iter().map(|(key, value, _)| ((*key).into(), (*value).into())).collect();
        let written = |is_selected: bool| {
            let term = |(key, _, form): &(&str, &str, usize)| {
                let value = labels.get(&Name::new(key)).unwrap();
                match (form, is_selected) {
                    (0, true) => format!("{key}={value}"),
                    (1, true) => format!(" {key} == {value} "),
                    (2, true) => format!("{key} in (x, {value})"),
                    (3, true) => format!("{key}!=x"),
                    (4, true) => format!("{key} notin (x,y)"),
                    (5, true) => (*key).to_owned(),
                    (_, true) => format!("!{key}x"),
                    (0 | 1, false) => format!("{key}!={value}"),
                    (2 | 3, false) => format!("{key} notin (x,{value})"),
                    (4, false) => format!("{key} in (x)"),
                    (5, false) => format!("!{key}"),
                    (_, false) => format!("{key}x"),
                }
            };
            terms.iter().map(term).collect::<Vec<_>>()
        };
        let selected = written(true).join(",");
        prop_assert!(Selector::parse(&selected).unwrap().selects(&labels), "{selected}");
        for term in written(false) {
            let other = format!("{selected},{term}");
            prop_assert!(!Selector::parse(&other).unwrap().selects(&labels), "{other}");
        }
    }
}

/// A place in an object, which is often there.
fn place() -> impl Strategy<Value = String> {
    prop::collection::vec(select(&["/a", "/b", "/-", "/0"][..]), 0..4).prop_map(|parts| parts.concat())
}

/// The allocations for an input of length 1,000, and for one of twice that length.
fn costs(parse: impl Fn(usize)) -> [AllocationInfo; 2] {
    [1_000, 2_000].map(|length| measure(|| parse(length)))
}

#[track_caller]
fn assert_grows_with_length(parse: impl Fn(usize)) {
    let [one, two] = costs(parse);
    assert!(two.count_total < 3 * one.count_total, "{one:?} {two:?}");
    assert!(two.bytes_total < 3 * one.bytes_total, "{one:?} {two:?}");
}

#[test]
fn time_and_memory_grow_with_the_length_of_the_input() {
    let entries = |count: usize| (0..count).map(|n| json!({"name": format!("n{n}"), "value": "x"})).collect::<Vec<_>>();
    let env = |count| json!({"env": entries(count)});
    for kind in [PatchKind::Strategic, PatchKind::Kustomize, PatchKind::Merge] {
        assert_grows_with_length(|length| patch(&mut env(length), &env(length), kind).unwrap());
    }
    assert_grows_with_length(|length| drop(three_way(&env(length), &env(length), &env(length))));
    let unknown = |length| (0..length).map(|n| format!("field{n}: x\n")).collect::<String>();
    assert_grows_with_length(|length| {
        let text = format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: a}}\n{}", unknown(length));
        assert_eq!(manifest::parse("f", &text).unwrap_err().len(), 100);
    });
    assert_grows_with_length(|length| {
        let values: Vec<String> = (0..length).map(|n| format!("v{n}")).collect();
        Selector::parse(&format!("a in ({})", values.join(","))).unwrap();
    });
}

/// Comparisons take no memory, so this is a matter of time: 200 million of them would take minutes.
#[test]
fn long_lists_are_merged_without_comparing_all_their_elements() {
    let ((), took) = time_limit::processor_time(|| {
        let elements: Vec<Value> = (0..20_000).map(|n| json!({"name": format!("n{n}")})).collect();
        let object = json!({"env": elements, "finalizers": elements, "$setElementOrder/env": elements});
        let mut patched = json!({"env": elements, "finalizers": elements});
        patch(&mut patched, &object, PatchKind::Strategic).unwrap();
        assert_eq!(patched["env"], object["env"]);
        assert_eq!(three_way(&patched, &patched, &patched), patched);
    });
    assert!(took < Duration::from_secs(30), "{took:?}");
}

/// Each line could be a mistake, and only the last one is. Each guess takes as long as the whole document.
#[test]
fn a_mistake_in_a_long_manifest_is_told_after_a_bounded_number_of_guesses() {
    let text = |lines| format!("apiVersion: v1\nkind: List\nitems:\n{}}}\n", "- name:x\n  value:y\n".repeat(lines));
    let [one, two] = [2_000, 4_000].map(|lines| {
        let text = text(lines);
        measure(|| assert_eq!(manifest::parse("f", &text).unwrap_err()[0].line, 2 * lines as u64 + 4))
    });
    assert!(two.count_total < 3 * one.count_total, "{one:?} {two:?}");
}

#[test]
fn a_selector_can_have_many_values_but_not_many_conditions() {
    assert!(Selector::parse(&"!a,".repeat(256)).is_ok());
    let refused = Selector::parse(&"!a,".repeat(257)).unwrap_err();
    assert_eq!(refused, "a selector can have at most 256 conditions");
    let long = Selector::parse(&"x".repeat(1_000_000)).unwrap_err();
    assert!(long.len() < 1_000, "the message is short: {}", long.len());
}
