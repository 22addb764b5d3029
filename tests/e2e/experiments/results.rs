//! The values in the `result.json` of a run or a check.
//!
//! [`result_of`] and [`table_of`] also check that the terminal has shown the texts of the result. So a test needs no words of its own for that.

use std::path::PathBuf;

use super::*;

/// The result of the last run that a command has kept. The exit code of the command must be that of the run.
#[track_caller]
pub(super) fn result_of(place: &Cluster, said: &Said) -> Value {
    let result = result_beside(place, said, "report: ");
    assert_eq!(said.code, Some(exit_code_of_run(&result)), "{said:#?}");
    assert_prints_findings(said, &result);
    result
}

/// Checks that a command has printed the findings of a run.
#[track_caller]
pub(super) fn assert_prints_findings(said: &Said, result: &Value) {
    // An aborted run shows no success.
    let is_shown =
        |one: &&Value| result["conclusion"] != "notStarted" && (result["failure"].is_null() || mark(one) != '✓');
    for finding in list(&result["expectations"]).iter().filter(is_shown) {
        assert_shows(&said.stdout, &format!("{} {}", mark(finding), text(&finding["sentence"])).into());
        for lines in [&finding["history"]["evidence"], &finding["details"], &finding["notCovered"]] {
            assert_shows(&said.stdout, lines);
        }
    }
    assert_shows(&said.stdout, &result["causes"]);
}

/// The table of a check.
#[track_caller]
pub(super) fn table_of(place: &Cluster, said: &Said) -> Value {
    let table = result_beside(place, said, "table: ");
    for found in list(&table["found"]) {
        assert_shows(&said.stderr, &format!("{} ({})", text(&found["value"]), text(&found["source"])).into());
    }
    if let Ok(printed) = serde_json::from_str::<Value>(&said.stdout) {
        assert_eq!(printed, table);
        return table;
    }
    for row in list(&table["rows"]) {
        let sentence = if row["conclusion"] == "passed" { &Value::Null } else { &row["sentence"] };
        for texts in [sentence, &row["causes"], &row["notes"]] {
            assert_shows(&said.stdout, texts);
        }
    }
    for texts in [&table["headline"], &table["notes"], &table["notTried"]] {
        assert_shows(&said.stdout, texts);
    }
    table
}

/// The last page whose path a command has printed after this label.
#[track_caller]
fn page(place: &Cluster, said: &Said, label: &str) -> PathBuf {
    let Some(path) = said.stderr.lines().rev().find_map(|line| line.strip_prefix(label)) else {
        panic!("no line begins with {label:?}: {said:#?}");
    };
    place.working_dir().join(path)
}

#[track_caller]
fn result_beside(place: &Cluster, said: &Said, label: &str) -> Value {
    let json = std::fs::read(page(place, said, label).with_file_name("result.json")).expect("it is beside the page");
    serde_json::from_slice(&json).expect("it is JSON")
}

/// Checks that the output has each text in a value. The terminal escapes control characters, so texts with those are left out.
#[track_caller]
fn assert_shows(output: &str, value: &Value) {
    for text in texts_in(value).into_iter().filter(|text| !text.contains(char::is_control)) {
        assert!(output.contains(text), "{text:?} is not in: {output}");
    }
}

#[track_caller]
pub(super) fn list(value: &Value) -> &[Value] {
    value.as_array().expect("it is a list")
}

#[track_caller]
pub(super) fn text(value: &Value) -> &str {
    value.as_str().expect("it is a text")
}

/// The texts in a value, at any depth.
pub(super) fn texts_in(value: &Value) -> Vec<&str> {
    match value {
        Value::String(text) => vec![text],
        Value::Array(items) => items.iter().flat_map(texts_in).collect(),
        Value::Object(fields) => fields.values().flat_map(texts_in).collect(),
        _ => Vec::new(),
    }
}

/// Whether one text in a value has all of these parts. It is for reasons and notes, which have no other form.
pub(super) fn mentions(value: &Value, parts: &[&str]) -> bool {
    texts_in(value).iter().any(|text| parts.iter().all(|part| text.contains(part)))
}

/// `✓` for a finding that is met, `?` for an undecided one, and `✗` for a refuted one.
pub(super) fn mark(finding: &Value) -> char {
    match (finding["isMet"] == true, finding["isUndecided"] == true) {
        (true, _) => '✓',
        (false, true) => '?',
        (false, false) => '✗',
    }
}

/// The mark of each expectation of a run.
pub(super) fn marks(result: &Value) -> String {
    list(&result["expectations"]).iter().map(mark).collect()
}

/// The kinds of failures of a run or a row, as `--accept` names them.
pub(super) fn failures(result: &Value) -> Vec<&str> {
    list(&result["failures"]).iter().map(text).collect()
}

/// The verdict on the history of a load.
#[track_caller]
pub(super) fn history<'a>(result: &'a Value, load: &str) -> &'a Value {
    let mut histories = list(&result["expectations"]).iter().map(|finding| &finding["history"]);
    let Some(history) = histories.find(|history| history["load"] == load) else {
        panic!("no verdict on {load}: {:#}", result["expectations"]);
    };
    history
}

/// Whether a history is that of a register, and no order explains it.
pub(super) fn is_not_linearizable(history: &Value) -> bool {
    history["conclusion"] == "wrong" && history["proof"].is_array()
}

/// The value and the client of each operation that the verdict on a load blames, in the last run that a command has kept.
#[track_caller]
pub(super) fn blamed(place: &Cluster, said: &Said, load: &str) -> Vec<(u64, String)> {
    let result = result_of(place, said);
    let file = page(place, said, "report: ").with_file_name(format!("data/history-{load}.jsonl"));
    let entries = std::fs::read_to_string(file).expect("the run keeps it");
    let operation = |line: &Value| {
        let entry =
            entries.lines().zip(1_u64..).find(|(_, number)| line == number).expect("the history has the line").0;
        let entry: Value = serde_json::from_str(entry).expect("it is JSON");
        (entry["value"].as_u64().expect("it is a number"), text(&entry["client"]).to_owned())
    };
    list(&history(&result, load)["blamed"]).iter().map(operation).collect()
}

/// The value that a check has found for a subject, such as `entrance`, and its source.
#[track_caller]
pub(super) fn found<'a>(table: &'a Value, subject: &str) -> (&'a str, &'a str) {
    let Some(found) = list(&table["found"]).iter().find(|found| found["subject"] == subject) else {
        panic!("no {subject} in {:#}", table["found"]);
    };
    (text(&found["value"]), text(&found["source"]))
}

/// Whether the untried part with these words makes a check undecided. `None` if the table has no such part.
pub(super) fn can_stop(table: &Value, parts: &[&str]) -> Option<bool> {
    list(&table["notTried"]).iter().filter(|one| mentions(one, parts)).map(|one| one["canStop"] == true).max()
}

/// The name and the conclusion of each case in a JUnit file. An accepted failure counts as passed there.
pub(super) fn junit_cases(xml: &str) -> Vec<(&str, &str)> {
    fn attribute<'a>(tag: &'a str, name: &str) -> Option<&'a str> {
        tag.split_once(&format!(" {name}=\""))?.1.split('"').next()
    }
    let cases = xml.split("<testcase").skip(1).map(|case| {
        let mut tags = case.split('>');
        let name = tags.next().and_then(|tag| attribute(tag, "name")).expect("a case has a name");
        (name, tags.next().and_then(|tag| attribute(tag, "type")).unwrap_or("passed"))
    });
    cases.collect()
}
