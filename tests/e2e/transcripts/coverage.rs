//! Checks that every block of commands is typed by a test, or is marked with a reason.

use std::fs;

use super::blocks::{Block, blocks};
use super::{parts_of_readme, read, repository};

/// The reasons that `<!-- not typed: REASON -->` may give.
const REASONS: [&str; 5] =
    ["needs other machines", "needs the internet", "needs Docker", "needs grpcurl", "needs the reader's own code"];

/// The sections whose commands other tests run: the guide, the start of their headings, and the file of those tests.
const RUN_ELSEWHERE: [(&str, &str, &str); 10] = [
    ("ceph", "Fail over without a person", "tests/e2e/long/ceph/mod.rs"),
    ("locked-out", "", "tests/e2e/long/machines.rs"),
    ("machines", "", "tests/e2e/long/machines.rs"),
    ("own-program", "Does your program lose writes?", "tests/e2e/experiments/long/programs.rs"),
    ("own-program", "2. Say how to write and read", "tests/e2e/experiments/long/programs.rs"),
    ("own-program", "5. Send it to the authors", "tests/e2e/experiments/long/programs.rs"),
    ("projection", "", "tests/clients/test_documents.py"),
    ("rust", "A client in Rust", "tests/clients/test_documents.py"),
    ("upgrading", "Upgrading the ", "tests/e2e/long/machines.rs"),
    ("upgrading", "The end of an upgrade", "tests/e2e/long/machines.rs"),
];

pub(super) fn read_guide(guide: &str) -> String {
    read(&format!("docs/guide/{guide}.md"))
}

/// The blocks of a guide, without those that other tests run.
pub(super) fn own_blocks<'a>(guide: &str, text: &'a str) -> Vec<Block<'a>> {
    let mut found = blocks(text);
    for (_, heading, tests) in RUN_ELSEWHERE.into_iter().filter(|(name, ..)| *name == guide) {
        assert!(repository().join(tests).exists(), "there is no {tests}");
        // The tests of machines read only fenced blocks.
        let is_read = |block: &Block<'_>| !tests.ends_with("machines.rs") || block.is_fenced;
        let before = found.len();
        found.retain(|block| !(block.heading.starts_with(heading) && is_read(block)));
        assert!(found.len() < before, "{guide}.md has no block below {heading:?}");
    }
    found
}

fn guides() -> Vec<String> {
    let entries = fs::read_dir(repository().join("docs/guide")).expect("there are guides");
    let names = entries.map(|entry| entry.expect("the directory can be read").file_name());
    names.filter_map(|name| Some(name.to_str()?.strip_suffix(".md")?.to_owned())).collect()
}

#[test]
fn every_block_of_commands_is_typed_or_marked() {
    let assert_no_commands = |page: &str, blocks: &[Block<'_>]| {
        let commands: Vec<_> = blocks.iter().flat_map(Block::steps).map(|step| step.command).collect();
        assert!(commands.is_empty(), "no test types these commands of {page}.md, and they have no mark: {commands:#?}");
    };
    let tests: String = [include_str!("mod.rs"), include_str!("long/guides.rs")].concat().split_whitespace().collect();
    for guide in guides().iter().filter(|guide| !tests.contains(&format!(".follow_guide({guide:?},"))) {
        assert_no_commands(guide, &own_blocks(guide, &read_guide(guide)));
    }
    // Each of its other parts is typed as a whole.
    assert_no_commands("README", &blocks(parts_of_readme(&read("README.md"))[0]));
}

#[test]
fn every_mark_names_a_file_or_a_known_reason() {
    for text in guides().iter().map(|guide| read_guide(guide)).chain([read("README.md")]) {
        for block in blocks(&text).iter().filter(|block| block.mark.is_some() && block.file().is_none()) {
            let is_known = block.exemption().is_some_and(|reason| REASONS.contains(&reason));
            assert!(is_known, "expected `not typed: ` and one of {REASONS:?}: {block:#?}");
        }
    }
}
