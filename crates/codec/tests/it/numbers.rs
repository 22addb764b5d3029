//! The numbers in `records.rs` are those of the closed event levels, and all that were added since need a later level. The
//! test reads the source, because the macros keep no list.

use domain::EventLevel;
use std::collections::{BTreeMap, BTreeSet};

/// The last level whose numbers stand in `golden/numbers.txt`. It gets no more events and fields.
const CLOSED: u32 = 5;

/// What agents and servers send each other, and what an agent stores. Each side skips fields that it does not know.
const OF_AGENTS: [&str; 16] = [
    "AssignedConfig",
    "AssignedPod",
    "AssignedVolume",
    "Assignment",
    "AssignmentChange",
    "CsiVolume",
    "Endpoint",
    "FromAgent",
    "LedgerChange",
    "MountCalls",
    "NamedPod",
    "NamedService",
    "NamesUpdate",
    "ToAgent",
    "VolumeRemoval",
    "VolumeWait",
];

/// The number of a field or variant, and the event level that it needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Number {
    number: u32,
    since: u32,
}

/// Names, numbers, and the signs that matter.
fn tokens(source: &str) -> Vec<&str> {
    let code = source.lines().map(|line| line.split("//").next().unwrap_or_default());
    let mut tokens = Vec::new();
    for mut rest in code {
        while let Some(begin) = rest.find(|c: char| c.is_alphanumeric() || "{}():,".contains(c)) {
            rest = &rest[begin..];
            let is_word = |c: char| c.is_alphanumeric() || c == '_';
            let end = rest.find(|c| !is_word(c)).unwrap_or(rest.len()).max(1);
            tokens.push(&rest[..end]);
            rest = &rest[end..];
        }
    }
    tokens
}

/// Every number by its name: `SetSpec.replicas`, `Event.SetScaled`, `Event.SetScaled.replicas`.
fn numbers(source: &str) -> BTreeMap<String, Number> {
    let tokens = tokens(source);
    let (mut found, mut path, mut last) = (BTreeMap::<String, Number>::new(), Vec::new(), String::new());
    for (at, token) in tokens.iter().enumerate() {
        let before = at.checked_sub(1).map_or("", |before| tokens[before]);
        match *token {
            "{" | "(" => path.push(before),
            "}" | ")" => {
                last = path.join(".");
                path.pop();
            }
            number => {
                let Ok(number) = number.parse() else { continue };
                if before == "since" {
                    found.entry(last.clone()).or_default().since = number;
                } else if tokens.get(at + 1) == Some(&":") {
                    last = [path.as_slice(), &[tokens[at + 2]]].concat().join(".");
                    found.insert(last.clone(), Number { number, since: 0 });
                }
            }
        }
    }
    // The braces of the macros themselves: `record! { … }`.
    found
        .into_iter()
        .map(|(name, number)| (name.split_once('.').map_or("", |(_, rest)| rest).to_owned(), number))
        .collect()
}

/// A line of the golden file: `NAME NUMBER`, or `NAME NUMBER since LEVEL`.
fn pinned(line: &str) -> (&str, Number) {
    let (field, since) = line.split_once(" since ").unwrap_or((line, "0"));
    let (name, number) = field.split_once(' ').expect("a name and a number");
    (name, Number { number: number.parse().expect("a number"), since: since.parse().expect("a level") })
}

#[test]
fn numbers_are_those_of_the_closed_levels_or_need_a_later_one() {
    let present = numbers(include_str!("../../src/records.rs"));
    let closed: BTreeMap<&str, Number> = include_str!("../golden/numbers.txt").lines().map(pinned).collect();
    for (name, number) in &closed {
        assert_eq!(present.get(*name), Some(number), "stored data has {name} under this number");
    }

    let parent = |name: &str| name.rsplit_once('.').map_or(String::new(), |(parent, _)| parent.to_owned());
    let closed_parents: BTreeSet<String> = closed.keys().map(|name| parent(name)).collect();
    for (name, Number { since, .. }) in present.iter().filter(|(name, _)| !closed.contains_key(name.as_str())) {
        let is_of_agents = name.split('.').next().is_some_and(|kind| OF_AGENTS.contains(&kind));
        // A type or variant that is new itself is only reached through a field or variant with a level.
        let parent = parent(name);
        let is_in_new_type = !closed_parents.contains(&parent) && !closed.contains_key(parent.as_str());
        assert!(
            is_of_agents || is_in_new_type || CLOSED < *since,
            "level {CLOSED} is closed, and does not have {name}: write `since {}` after it in records.rs",
            CLOSED + 1
        );
        assert!(*since <= EventLevel::NEWEST.0, "{name} needs level {since}: add it to crates/domain/src/level.rs");
    }
}

#[test]
fn names_numbers_and_levels_are_found_in_the_source() {
    let source = "use a::{b, c};\nrecord! {\n    Key { 1: name, 2: since since 3 } // 4: no\n}\n\
                  variants! { Event { 7: Made { 1: key }, 8: Gone(1: key) since 2, 9: Passed } }";
    let number = |number, since| Number { number, since };
    let expected = [
        ("Event.Gone", number(8, 2)),
        ("Event.Gone.key", number(1, 0)),
        ("Event.Made", number(7, 0)),
        ("Event.Made.key", number(1, 0)),
        ("Event.Passed", number(9, 0)),
        ("Key.name", number(1, 0)),
        ("Key.since", number(2, 3)),
    ];
    assert_eq!(numbers(source), expected.map(|(name, number)| (name.to_owned(), number)).into());
}
