//! The documents name tests, files and other pages, and all of them exist. Owns how a citation is written and where it is
//! looked for; reads text alone, and starts nothing.
//!
//! A citation stands in backticks: `file::name`, with the crate before it where it is not one of the domain's or of
//! `e2e` (`agent-core pod::name`), or a name alone, of at least three words. A name may be cut with `…`, and `*` stands
//! for all tests of a file.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

/// The directories whose files documents name by their whole path.
const NAMED_DIRECTORIES: [&str; 5] = ["crates/", "tests/", "docs/", "proto/", "cluster-config/"];

/// A name alone with fewer is a word of the code.
const BARE_NAME_UNDERSCORES_MIN: usize = 2;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The files below a directory that end so, by their paths from the project's top.
fn files_below(directory: &str, end: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut waiting = vec![root().join(directory)];
    while let Some(directory) = waiting.pop() {
        for entry in fs::read_dir(&directory).unwrap_or_else(|error| panic!("{}: {error}", directory.display())) {
            let path = entry.expect("an entry").path();
            if path.is_dir() {
                waiting.push(path);
            } else if path.to_string_lossy().ends_with(end) {
                let path = path.strip_prefix(root()).expect("it is below the top");
                found.push(path.to_string_lossy().into_owned());
            }
        }
    }
    found.sort();
    found
}

/// All documents.
fn documents() -> Vec<String> {
    let pages = files_below("docs", ".md");
    assert!(!pages.is_empty(), "no pages were found below {}", root().display());
    let top = ["README.md", "ARCHITECTURE.md", "CHANGELOG.md"].map(str::to_owned);
    top.into_iter().chain(pages).chain(files_below(".github", ".md")).collect()
}

/// A test: where it is, as citations say it, and what it is called.
#[derive(Debug, PartialEq)]
struct Test {
    crate_name: String,
    modules: Vec<String>,
    name: String,
}

/// The tests of a file: functions below a `#[test]` or `#[tokio::test]`.
fn tests_of(path: &str, text: &str) -> Vec<Test> {
    let parts: Vec<&str> = path.trim_end_matches(".rs").split('/').collect();
    let (crate_name, place, rest) = match parts.as_slice() {
        ["crates", name, place, rest @ ..] => (*name, *place, rest),
        ["tests", place, rest @ ..] => ("e2e", *place, rest),
        _ => return Vec::new(),
    };
    // `tests/it` is the one test binary of a crate.
    let modules =
        rest.iter().filter(|part| !["it", "mod", "main", "lib"].contains(part)).map(|part| (*part).to_owned());
    let mut modules: Vec<String> = modules.collect();
    // Those of a source file are in its module of that name.
    if place == "src" && modules.last().is_none_or(|last| last != "tests") {
        modules.push("tests".to_owned());
    }
    let mut found = Vec::new();
    let mut is_test = false;
    for line in text.lines().map(str::trim) {
        if line.starts_with("#[") {
            is_test |= line.starts_with("#[test]") || line.starts_with("#[tokio::test");
        } else if let Some((_, rest)) = line.split_once("fn ").filter(|_| is_test) {
            let name = rest.split(['(', '<']).next().unwrap_or_default().to_owned();
            found.push(Test { crate_name: crate_name.to_owned(), modules: modules.clone(), name });
            is_test = false;
        }
    }
    found
}

/// Every test of the project.
fn tests() -> Vec<Test> {
    let files = files_below("crates", ".rs").into_iter().chain(files_below("tests", ".rs"));
    files.flat_map(|path| tests_of(&path, &read(&root().join(&path)))).collect()
}

/// What a citation asks for.
#[derive(Debug, PartialEq)]
struct Citation<'a> {
    crate_name: Option<&'a str>,
    path: Vec<&'a str>,
}

impl<'a> Citation<'a> {
    /// `None` for backticked text that cites no test.
    fn parse(text: &'a str) -> Option<Self> {
        let (crate_name, path) = match text.split_once(' ') {
            Some((name, path)) if path.contains("::") => (Some(name), path),
            Some(_) => return None,
            None => (None, text),
        };
        let is_word = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "_…*:".contains(c);
        let is_name = path.contains("::") || path.matches('_').count() >= BARE_NAME_UNDERSCORES_MIN;
        (is_name && path.chars().all(is_word)).then(|| Self { crate_name, path: path.split("::").collect() })
    }

    fn is_met_by(&self, test: &Test) -> bool {
        let full: Vec<&str> = test.modules.iter().map(String::as_str).chain([test.name.as_str()]).collect();
        if let ([name], None) = (self.path.as_slice(), self.crate_name) {
            return matches(name, &test.name);
        }
        let (path, is_of_crate) = match (self.crate_name, self.path.as_slice()) {
            (Some(name), path) => (path, test.crate_name == name),
            (None, ["e2e", path @ ..]) => (path, test.crate_name == "e2e"),
            (None, path) => (path, test.crate_name == "domain"),
        };
        is_of_crate && path.len() <= full.len() && path.iter().zip(full).all(|(pattern, part)| matches(pattern, part))
    }
}

/// Whether a text fits a pattern in which `…` and `*` stand for anything.
fn matches(pattern: &str, text: &str) -> bool {
    let mut pieces = pattern.split(['…', '*']);
    let first = pieces.next().unwrap_or_default();
    let Some(mut rest) = text.strip_prefix(first) else { return false };
    let mut is_whole = true;
    for piece in pieces {
        is_whole = piece.is_empty();
        let Some(at) = rest.find(piece) else { return false };
        rest = if is_whole { rest } else { &rest[at + piece.len()..] };
        is_whole |= rest.is_empty();
    }
    is_whole && (rest.is_empty() || pattern.ends_with(['…', '*']))
}

/// What stands in backticks on a line.
fn quoted(line: &str) -> impl Iterator<Item = &str> {
    line.split('`').skip(1).step_by(2)
}

/// What is wrong, a line for each, and empty if all is well.
fn complaints(check: impl Fn(&str, &str) -> Vec<String>) -> String {
    let mut said = String::new();
    for document in documents() {
        for (index, line) in read(&root().join(&document)).lines().enumerate() {
            for wrong in check(&document, line) {
                writeln!(said, "{document}:{}: {wrong}", index + 1).expect("text takes text");
            }
        }
    }
    said
}

#[test]
fn every_test_that_a_document_cites_is_there() {
    let tests = tests();
    assert!(!tests.is_empty(), "no tests were found below {}", root().display());
    let manifest = read(&root().join("Cargo.toml"));
    let is_library = |text: &str| manifest.contains(&format!("\n{text} = "));
    let missing = complaints(|_, line| {
        let words = quoted(line).filter(|text| !is_library(text));
        let cited = words.filter_map(|text| Some((text, Citation::parse(text)?)));
        let missing = cited.filter(|(_, citation)| !tests.iter().any(|test| citation.is_met_by(test)));
        missing.map(|(text, _)| format!("there is no test `{text}`: name the one that shows this now")).collect()
    });
    assert!(missing.is_empty(), "\n{missing}");
}

#[test]
fn pages_for_users_name_no_tests_and_no_source_files() {
    let tests = tests();
    let named = complaints(|document, line| {
        if document == "ARCHITECTURE.md" || document.starts_with("docs/internals/") {
            return Vec::new();
        }
        let is_test =
            |text: &str| Citation::parse(text).is_some_and(|cited| tests.iter().any(|test| cited.is_met_by(test)));
        let named = quoted(line).filter(|text| text.ends_with(".rs") || is_test(text));
        named.map(|text| format!("`{text}` belongs in docs/internals")).collect()
    });
    assert!(named.is_empty(), "\n{named}");
}

#[test]
fn every_path_that_a_document_names_exists() {
    let missing = complaints(|_, line| {
        let is_path = |text: &&str| {
            NAMED_DIRECTORIES.iter().any(|directory| text.starts_with(directory)) && !text.contains([' ', '*', '…'])
        };
        let missing = quoted(line).filter(is_path).filter(|path| !root().join(path).exists());
        missing.map(|path| format!("there is no `{path}`")).collect()
    });
    assert!(missing.is_empty(), "\n{missing}");
}

#[test]
fn every_file_of_code_that_a_document_names_is_there() {
    let files = [files_below("crates", ".rs"), files_below("tests", ".rs")].concat();
    let missing = complaints(|_, line| {
        let named = quoted(line).filter(|text| text.ends_with(".rs") && !text.contains(' '));
        let missing = named.filter(|name| {
            let end = format!("/{}", name.trim_start_matches("../"));
            !files.iter().any(|file| format!("/{file}").ends_with(&end))
        });
        missing.map(|name| format!("there is no file `{name}`")).collect()
    });
    assert!(missing.is_empty(), "\n{missing}");
}

/// The cells of a row of a table, if a line is one.
fn cells(line: &str) -> Option<Vec<&str>> {
    let row = line.strip_prefix('|')?.strip_suffix('|')?;
    Some(row.split('|').map(str::trim).collect())
}

#[test]
fn every_checker_is_in_its_file() {
    let text = read(&root().join("docs/internals/checkers.md"));
    let rows: Vec<_> = text.lines().filter(|line| line.starts_with("| `")).filter_map(cells).collect();
    assert!(!rows.is_empty());
    for row in rows {
        let [name, _, file, _] = row.as_slice() else { panic!("{row:?}") };
        let code = read(&root().join("crates/sim/src/checker").join(file.trim_matches('`')));
        let word = format!("\"{}\"", name.trim_matches('`'));
        assert!(code.contains(&word), "docs/internals/checkers.md: {file} has no checker {name}");
    }
}

/// The functions that a file of code has.
fn has_function(code: &str, name: &str) -> bool {
    let begins = |end: char| code.contains(&format!("fn {name}{end}"));
    begins('(') || begins('<')
}

#[test]
fn every_step_of_a_command_through_the_code_is_there() {
    check_tour("\n## One command through the code");
    check_tour("\n## One check through the code");
    check_tour("\n## One search through the code");
}

fn check_tour(heading: &str) {
    let text = read(&root().join("ARCHITECTURE.md"));
    let (_, tour) = text.split_once(heading).expect("ARCHITECTURE.md follows a command");
    let (tour, _) = tour.split_once("\n## ").expect("another section follows");
    let rows: Vec<_> = tour.lines().filter_map(cells).skip(2).collect();
    assert!(!rows.is_empty());
    for (index, row) in rows.into_iter().enumerate() {
        let [number, file, functions, _] = row.as_slice() else { panic!("{row:?}") };
        assert_eq!(*number, (index + 1).to_string(), "the steps are counted");
        let code = read(&root().join("crates").join(file.trim_matches('`')));
        let functions: Vec<&str> = quoted(functions).collect();
        assert!(!functions.is_empty(), "ARCHITECTURE.md: step {number} names no function");
        for function in functions {
            assert!(has_function(&code, function), "ARCHITECTURE.md: {file} has no function `{function}`");
        }
        // Other files that the row names.
        for path in row.iter().flat_map(|cell| quoted(cell)).filter(|text| text.ends_with(".rs")) {
            read(&root().join("crates").join(path));
        }
    }
    assert!(has_function("pub fn ab<T>(", "ab") && !has_function("fn abc()", "ab"));
}

#[test]
fn citations_say_where_and_may_be_cut() {
    let test = |path: &str, name: &str| {
        let mut found = tests_of(path, &format!("#[test]\nfn {name}() {{"));
        found.pop().expect("it is a test")
    };
    let of_domain = test("crates/domain/tests/it/set.rs", "pods_come_one_by_one");
    let of_source = test("crates/dns/src/answer.rs", "that_there_is_nothing_is_said");
    let of_binary = test("crates/agent/tests/it/node.rs", "a_pod_outlives_its_agent");
    let of_whole = test("tests/e2e/refusal.rs", "a_link_is_cut");
    for (text, test, is_met) in [
        ("set::pods_come_one_by_one", &of_domain, true),
        ("set::pods_come…", &of_domain, true),
        ("set::…one_by_one", &of_domain, true),
        ("set::*", &of_domain, true),
        ("pods_come…by_one", &of_domain, true),
        ("domain set::pods_come_one_by_one", &of_domain, true),
        ("set::pods_come", &of_domain, false),
        ("rollout::pods_come_one_by_one", &of_domain, false),
        ("agent set::pods_come_one_by_one", &of_domain, false),
        ("dns answer::tests", &of_source, true),
        ("dns answer::tests::that_there…", &of_source, true),
        ("answer::tests::that_there…", &of_source, false),
        ("agent node::a_pod_outlives_its_agent", &of_binary, true),
        ("e2e::refusal", &of_whole, true),
        ("e2e::refusal::a_link_is_cut", &of_whole, true),
        ("e2e::names", &of_whole, false),
    ] {
        let citation = Citation::parse(text).unwrap_or_else(|| panic!("`{text}` is a citation"));
        assert_eq!(citation.is_met_by(test), is_met, "`{text}` of {test:?}");
    }
    for text in ["fsGroup", "env.valueFrom", "holdfast sim --seed 1", "batch_append", "HOLDFAST_A_B_C"] {
        assert_eq!(Citation::parse(text), None, "`{text}`");
    }
    assert_eq!(tests_of("crates/domain/tests/it/set.rs", "fn a_helper_of_tests() {"), []);
}

/// One word that begins with a capital: the reason of an error, the type of an event.
fn is_capital_word(word: &str) -> bool {
    word.starts_with(|first: char| first.is_ascii_uppercase()) && word.chars().all(char::is_alphanumeric)
}

#[test]
fn clients_are_told_every_type_of_event() {
    let told = read(&root().join("docs/reference/events-and-errors.md"));
    let mut expected = Vec::new();
    expected.push(api::watched::SET_STATUS_CHANGED.to_owned());
    let events = read(&root().join("crates/domain/src/event.rs"));
    let (_, events) = events.split_once("pub enum Event {").expect("the events are there");
    let words = events.lines().take_while(|line| *line != "}").filter_map(|line| line.split_whitespace().next());
    expected.extend(words.filter(|word| is_capital_word(word)).map(str::to_owned));
    assert!(60 < expected.len(), "{expected:?}");
    let missing: Vec<&String> = expected.iter().filter(|word| !told.contains(&format!("`{word}`"))).collect();
    assert!(missing.is_empty(), "docs/reference/events-and-errors.md does not have {missing:?}");
}

/// The rows of the table under a heading: the words in the first column, and the second column.
fn reasons_below(heading: &str) -> Vec<(String, String)> {
    let told = read(&root().join("docs/reference/events-and-errors.md"));
    let (_, section) = told.split_once(&format!("\n## {heading}\n")).expect("the section is there");
    let rows = section.lines().take_while(|line| !line.starts_with("## ")).filter(|line| line.starts_with("| `"));
    let mut reasons = Vec::new();
    for cells in rows.map(|row| row.split('|').collect::<Vec<_>>()) {
        reasons
            .extend(cells[1].split('`').skip(1).step_by(2).map(|word| (word.to_owned(), cells[2].trim().to_owned())));
    }
    reasons.sort();
    reasons
}

#[test]
fn the_lists_of_reasons_are_those_of_the_code() {
    let in_capitals = |code: tonic::Code| {
        let letters = format!("{code:?}")
            .chars()
            .map(|char| if char.is_uppercase() { format!("_{char}") } else { char.to_string() })
            .collect::<String>();
        format!("`{}`", letters[1..].to_uppercase())
    };
    let mut errors: Vec<_> =
        api::reason::ALL.iter().map(|(word, code)| ((*word).to_owned(), in_capitals(*code))).collect();
    errors.sort();
    assert_eq!(reasons_below("Errors"), errors);
    let mut whys: Vec<_> = domain::Reason::ALL.iter().map(|reason| reason.word()).collect();
    whys.sort_unstable();
    assert_eq!(reasons_below("Reasons of Why").into_iter().map(|(word, _)| word).collect::<Vec<_>>(), whys);
}

/// The lines of a document that are no blocks of code.
fn prose(text: &str) -> impl Iterator<Item = &str> {
    let mut is_code = false;
    text.lines().filter(move |line| {
        let is_fence = line.starts_with("```");
        is_code ^= is_fence;
        !is_code && !is_fence
    })
}

/// The targets of a document's links to other files of the project, and to its own headings.
fn links(text: &str) -> Vec<&str> {
    let targets = prose(text).flat_map(|line| line.split("](").skip(1)).filter_map(|rest| rest.split(')').next());
    targets.filter(|target| !target.contains("://")).collect()
}

/// The anchors that GitHub gives to the headings of a document.
fn anchors(text: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let headings = prose(text).filter(|line| line.starts_with('#')).map(|line| line.trim_start_matches('#').trim());
    for heading in headings {
        let kept = heading.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
        let first = kept.collect::<String>().to_lowercase().replace(' ', "-");
        let mut anchor = first.clone();
        let mut count = 0;
        while !found.insert(anchor) {
            count += 1;
            anchor = format!("{first}-{count}");
        }
    }
    found
}

#[test]
fn every_link_leads_to_a_file_and_a_heading() {
    let mut broken = String::new();
    let mut count = 0;
    for document in documents() {
        let place = root().join(&document);
        let text = read(&place);
        for link in links(&text) {
            count += 1;
            let (path, anchor) = link.split_once('#').map_or((link, None), |(path, anchor)| (path, Some(anchor)));
            let target = if path.is_empty() { place.clone() } else { place.with_file_name(path) };
            let is_there = match anchor {
                Some(anchor) => target.is_file() && anchors(&read(&target)).contains(anchor),
                None => target.exists(),
            };
            if !is_there {
                writeln!(broken, "{document}: {link}").expect("text takes text");
            }
        }
    }
    assert!(broken.is_empty(), "broken links:\n{broken}");
    assert_ne!(count, 0, "no links were found");
}

#[test]
fn the_table_of_pages_lists_every_page() {
    let text = read(&root().join("docs/README.md"));
    let listed = links(&text);
    let pages = files_below("docs", ".md");
    let names = pages.iter().filter_map(|page| page.strip_prefix("docs/"));
    let missing: Vec<_> = names.filter(|name| *name != "README.md" && !listed.contains(name)).collect();
    assert!(missing.is_empty(), "docs/README.md does not list {missing:?}");
}

#[test]
fn links_and_anchors_are_found_outside_of_code() {
    let text = "# A `b`, c\n[x](y.md#z) and [w](https://w) [v](#a-b-c)\n```\n# d\n[x](no.md)\n```\n## A b c\n";
    assert_eq!(links(text), ["y.md#z", "#a-b-c"]);
    assert_eq!(anchors(text), BTreeSet::from(["a-b-c", "a-b-c-1"].map(str::to_owned)));
}

/// The pages of `docs/` that a text names.
fn pages_named(text: &str) -> impl Iterator<Item = &str> {
    text.split("docs/").skip(1).filter_map(|rest| {
        let end = rest.find(|c: char| !c.is_ascii_alphanumeric() && !"-_/.".contains(c)).unwrap_or(rest.len());
        let page = rest[..end].trim_end_matches('.');
        page.ends_with(".md").then_some(page)
    })
}

#[test]
fn every_page_that_the_code_names_is_there() {
    let code = [("crates", ".rs"), ("tests", ".rs"), ("tests", ".sh"), ("proto", ".proto")];
    let code = code.into_iter().flat_map(|(directory, end)| files_below(directory, end));
    let others = ["Cargo.toml", ".cargo/config.toml", ".ci/quick", ".ci/run"].map(str::to_owned);
    let mut missing = String::new();
    for path in code.chain(others) {
        for page in pages_named(&read(&root().join(&path))).filter(|page| !root().join("docs").join(page).exists()) {
            writeln!(missing, "{path}: there is no page {page}").expect("text takes text");
        }
    }
    assert!(missing.is_empty(), "\n{missing}");
}
