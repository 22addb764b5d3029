//! Lists the crash states of short programs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use disk_model::{
    Attributes, Change, CrashState, FileId, Name, NodeKind, Operation, Recording, Step, Verb, WriteMode, crash_states,
};

const ROOT: FileId = FileId(0);
const ATTRIBUTES: Attributes = Attributes { mode: 0o600, uid: 1, gid: 1 };

/// A program has one operation for each millisecond, with commas between them. Those before `|` have made the volume.
pub(crate) fn record(program: &str) -> Recording {
    let root = Change::Create { id: ROOT, name: None, kind: NodeKind::Directory, attributes: ATTRIBUTES };
    let mut steps = vec![Step { at_ms: 0, change: root, operation: None, data: Vec::new() }];
    let mut ids = BTreeMap::from([(".", ROOT)]);
    let mut modes = BTreeMap::new();
    let name = |name: &str| Name { dir: ROOT, name: name.into() };
    let (before, after) = program.split_once('|').expect("the program has both parts");
    let lines = before.split(',').chain(["sync-all"]).map(|line| (line, false));
    for (at_ms, (line, is_own)) in (1..).zip(lines.chain(after.split(',').map(|line| (line, true)))) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let number = |word: &str| word.parse::<u64>().expect("it is a number");
        let mut data = Vec::new();
        let (verb, change) = match words[..] {
            ["create", file] => {
                ids.insert(file, FileId(at_ms));
                let change = Change::Create {
                    id: ids[file],
                    name: Some(name(file)),
                    kind: NodeKind::File,
                    attributes: ATTRIBUTES,
                };
                (Verb::Create, change)
            }
            [verb @ ("write" | "overwrite"), file, offset, len, letter] => {
                data = letter.repeat(number(len) as usize).into_bytes();
                let range = number(offset)..number(offset) + number(len);
                let mode = if verb == "write" { WriteMode::Buffered } else { WriteMode::Overwrite };
                (Verb::Write, Change::Write { id: ids[file], range, mode })
            }
            ["truncate", file] => (Verb::Truncate, Change::Resize { id: ids[file], len: 0 }),
            ["truncate", file, len] => (Verb::Truncate, Change::Resize { id: ids[file], len: number(len) }),
            ["close", file] => (Verb::Write, Change::Close(ids[file])),
            ["chmod", file, mode] => {
                let attributes = Attributes { mode: u32::from_str_radix(mode, 8).unwrap(), ..ATTRIBUTES };
                modes.insert(ids[file], attributes);
                (Verb::Setattr, Change::SetAttributes { id: ids[file], attributes })
            }
            // A crash state has no extended attributes.
            ["setxattr", file] => {
                let attributes = modes.get(&ids[file]).copied().unwrap_or(ATTRIBUTES);
                (Verb::Setattr, Change::SetAttributes { id: ids[file], attributes })
            }
            ["rename", from, to] => {
                ids.insert(to, ids[from]);
                (Verb::Rename, Change::Rename { from: name(from), to: name(to), is_exchange: false })
            }
            ["remove", file] => (Verb::Remove, Change::Remove(name(file))),
            ["sync", file] => (Verb::Sync, Change::Sync(ids[file])),
            ["sync-data", file] => (Verb::Sync, Change::SyncData(ids[file])),
            ["sync-all"] => (Verb::Sync, Change::SyncAll),
            _ => panic!("unknown operation: {line}"),
        };
        let operation = is_own.then(|| Operation::new(verb, words[1].to_owned()));
        steps.push(Step { at_ms, change, operation, data });
    }
    Recording { ended_ms: steps.len() as u64, steps }
}

/// Such as `log=a2+_3`, for two letters and three zeros. A mode other than the usual one follows a colon.
pub(crate) fn describe_file(name: &Path, mode: u32, bytes: &[u8]) -> String {
    let letter = |byte: u8| if byte == 0 { '_' } else { char::from(byte) };
    let runs = bytes.chunk_by(|a, b| a == b).map(|run| format!("{}{}", letter(run[0]), run.len()));
    let mode = if mode == ATTRIBUTES.mode { String::new() } else { format!(":{mode:o}") };
    format!("{}{mode}={}", name.display(), runs.collect::<Vec<_>>().join("+"))
}

pub(crate) fn describe(state: &CrashState<'_>) -> String {
    let files = state.entries().into_iter().filter(|entry| *entry.kind == NodeKind::File).map(|entry| {
        let mut bytes = vec![0; entry.len as usize];
        for (offset, data) in entry.data {
            bytes[offset as usize..][..data.len()].copy_from_slice(data);
        }
        describe_file(entry.path, entry.attributes.mode, &bytes)
    });
    let mark = if state.is_posix_only { "posix: " } else { "" };
    mark.to_owned() + &Vec::from_iter(files.collect::<BTreeSet<_>>()).join(" ")
}

#[test]
fn each_state_is_listed_once() {
    for (program, expected) in [
        ("create f, write f 0 2 a | write f 2 3 b, sync f", "f=a2; f=a2+_3; f=a2+b3"),
        ("create f, write f 0 2 a | truncate f, write f 0 3 b, sync f", "f=; f=_3; f=a2; f=b3"),
        (
            "create f, write f 0 2 a | create t, write t 0 3 b, sync t, rename t f",
            "f=a2; f=a2 t=; f=a2 t=_3; f=a2 t=b3; f=b3",
        ),
        (
            "create f, write f 0 2 a | create t, write t 0 3 b, rename t f",
            "f=_3; f=a2; f=a2 t=; f=a2 t=_3; f=a2 t=b3; f=b3; posix: f=",
        ),
        (
            "create f, write f 0 1 a, create g, write g 0 1 a | write f 0 1 b, write g 0 1 b",
            "f=a1 g=a1; f=a1 g=b1; f=b1 g=a1; f=b1 g=b1",
        ),
        (
            "create f, write f 0 1 a, create g, write g 0 1 a | write f 0 1 b, sync f, write g 0 1 b",
            "f=a1 g=a1; f=b1 g=a1; f=b1 g=b1",
        ),
        (
            "create f, write f 0 8192 a | write f 0 8192 b, sync f",
            "f=a4096+b4096; f=a512+b7680; f=a8192; f=b4096+a4096; f=b512+a7680; f=b8192",
        ),
        ("create f, create g | remove f, remove g", "; f= g=; g="),
    ] {
        let recording = record(program);
        let mut found: Vec<String> = crash_states(&recording, 0, 1).unwrap().states.iter().map(describe).collect();
        found.sort();
        assert_eq!(found.join("; "), expected, "{program}");
    }
}

#[test]
fn a_state_has_the_last_time_at_which_it_can_come_and_says_what_it_has_lost() {
    let recording = record("create data, create index | write data 0 5 a, write index 0 1 b, sync index, sync data");
    let states = crash_states(&recording, 0, 1).unwrap().states;
    let state = states.iter().find(|state| describe(state) == "data= index=b1").unwrap();
    let explanation = state.explain();
    assert_eq!((state.at_ms, explanation.first_loss_ms), (7, Some(4)));
    assert_eq!((explanation.files[0].path.as_str(), explanation.files[0].data.bytes), ("data", 5));
    assert_eq!(explanation.overtaking.unwrap().to_string(), "write index");
    assert_eq!(explanation.after[0].to_string(), "sync data");
}

#[test]
fn a_rename_can_be_undone_after_a_sync_of_overwritten_data() {
    for (operations, can_be_undone) in [
        ("overwrite t 0 2 b, sync-data t", true),
        ("overwrite t 0 2 b, sync t", false),
        ("write t 2 2 b, overwrite t 0 2 b, sync-data t", false),
    ] {
        let recording = record(&format!("create t, write t 0 2 a | rename t f, {operations}"));
        let states = crash_states(&recording, 0, 1).unwrap().states;
        let mut last = states.iter().filter(|state| state.at_ms == recording.ended_ms);
        assert_eq!(last.any(|state| describe(state).starts_with("t=")), can_be_undone, "{operations}");
    }
}

#[test]
fn both_outcomes_are_listed_where_ext4_may_do_either() {
    for (operations, outcomes) in [
        ("create t, write t 0 3 b, rename t f, sync .", ["f=b3", "f=_3"]),
        ("truncate f, write f 0 3 b, close f, sync .", ["f=b3", "f=_3"]),
        ("create t, write t 0 3 b, sync t, rename t f, sync-data f", ["f=b3", "f=a2 t=b3"]),
        ("create t, sync f", ["f=a2 t=", "f=a2"]),
        ("truncate f, write f 0 3 b, close f, write f 3 2 c, sync ., write f 5000 1 d", ["f=_3", "f=_5"]),
        ("create t, write t 0 4096 b, truncate t 4096, sync ., write t 4096 1 c", ["f=a2 t=", "f=a2 t=_4096"]),
        (
            "create t, truncate t 5, write t 5 5000 b, write f 2 5000 c, sync .",
            ["f=a2+c5000 t=_5+b5000", "f=a2+_4094 t=_5"],
        ),
    ] {
        let recording = record(&format!("create f, write f 0 2 a | {operations}"));
        let states = crash_states(&recording, 0, 1).unwrap().states;
        let last: Vec<_> = states.iter().filter(|state| state.at_ms == recording.ended_ms).map(describe).collect();
        assert!(outcomes.iter().all(|outcome| last.iter().any(|one| one == outcome)), "{operations}: {last:?}");
    }
}

/// The states of `f` at the end of a program, if it had 10,000 bytes before.
fn last_states(operations: &str) -> BTreeSet<String> {
    let recording = record(&format!("create f, write f 0 10000 a | {operations}"));
    let states = crash_states(&recording, 0, 1).unwrap().states;
    states.iter().filter(|state| state.at_ms == recording.ended_ms).map(describe).collect()
}

/// ext4 leaves each of these states if it writes the file back without a commit.
#[test]
fn an_undone_truncation_can_leave_the_rest_of_its_block_changed() {
    for (operations, state) in [
        ("truncate f 5000", "f=a5000+_3192+a1808"),
        ("truncate f 9000", "f=a9000+_1000"),
        ("truncate f 5000, truncate f 100", "f=a100+_3996+a5904"),
        ("truncate f 100, truncate f 12000, truncate f 5000", "f=a100+_3996+a5904"),
        ("truncate f 5000, write f 6000 100 b", "f=a5000+_1000+b100+_2092+a1808"),
        ("truncate f 5000, write f 5000 6000 b", "f=a5000+b3192+a1808"),
        ("overwrite f 0 9000 b, truncate f 5000", "f=b5000+_3192+a1808"),
    ] {
        let states = last_states(operations);
        assert!(states.contains(state), "{operations}: {states:?}");
    }
}

#[test]
fn an_undone_truncation_can_bring_unsynced_data_back() {
    let recording = record("create f, write f 0 10000 a | overwrite f 0 9000 b, truncate f 100, write f 100 5 c");
    let states = crash_states(&recording, 0, 1).unwrap().states;
    let state = states.iter().find(|state| describe(state) == "f=b9000+a1000").unwrap();
    assert_eq!(state.at_ms, recording.ended_ms);
    let explanation = state.explain();
    assert_eq!((explanation.files[0].data.bytes, explanation.first_loss_ms), (5, Some(5)));
}

#[test]
fn a_truncation_leaves_no_zeros_at_the_end_of_a_block_or_after_a_commit() {
    for (operations, expected) in [
        ("truncate f", "f=; f=a10000"),
        ("truncate f 4096", "f=a10000; f=a4096"),
        ("truncate f 5000, sync .", "f=a5000"),
        ("truncate f 5000, sync-data f", "f=a5000"),
    ] {
        assert_eq!(Vec::from_iter(last_states(operations)).join("; "), expected, "{operations}");
    }
}

#[test]
fn the_zeros_of_an_undone_truncation_are_explained_as_lost_bytes() {
    let recording = record("create f, write f 0 10000 a | truncate f 5000");
    let states = crash_states(&recording, 0, 1).unwrap().states;
    let explanation = states.iter().find(|state| describe(state) == "f=a5000+_3192+a1808").unwrap().explain();
    let lost = &explanation.files[0].data;
    assert_eq!((lost.bytes, lost.ranges.first(), lost.length_after), (3_192, Some(&(5_000..8_192)), 10_000));
    assert_eq!(explanation.first_loss_ms, Some(4));
}

#[test]
fn a_truncation_that_stays_can_overtake_lost_data() {
    let recording = record("create db, create log, write log 0 5 a | write db 0 5 a, truncate log, sync log, sync db");
    let states = crash_states(&recording, 0, 1).unwrap().states;
    let state = states.iter().find(|state| describe(state) == "db= log=").unwrap();
    assert_eq!(state.explain().overtaking.unwrap().to_string(), "truncate log");
}

#[test]
fn a_rare_operation_comes_early_in_a_long_recording() {
    let appends = (0..400).map(|offset| format!("write log {offset} 1 a, sync log")).collect::<Vec<_>>().join(",");
    let recording = record(&format!("create log, create old | {appends}, remove old"));
    let listed = crash_states(&recording, 0, 1).unwrap();
    assert!(listed.taken_points < listed.points);
    assert!(listed.states.iter().take(10).any(|state| !describe(state).contains("old")));
}

#[test]
fn a_recording_with_an_unknown_file_is_refused() {
    let mut recording = record("create f | sync f");
    recording.steps.remove(1);
    assert!(crash_states(&recording, 0, 1).is_err());
}
