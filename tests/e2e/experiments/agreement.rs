//! All outputs of `check` and of the searches give the same conclusion. Every test that runs one of these commands checks that.

use std::path::{Path, PathBuf};

use super::*;

/// Checks all results in the directory of a test, after the command `line` has ended.
#[track_caller]
pub(super) fn assert_outputs_agree(place: &Cluster, line: &str, said: &Said) {
    let is_check = line.starts_with("check ");
    if !is_check && !line.starts_with("experiment search ") || !matches!(said.code, Some(0 | 1 | 3)) {
        return;
    }
    let named = |flag: &str| {
        let path = line.split(' ').skip_while(|word| *word != flag).nth(1)?;
        Some(place.working_dir().join(path))
    };
    let mut dirs = dirs_in(&named("--out").unwrap_or_else(|| place.working_dir().join("holdfast-runs")));
    while let Some(dir) = dirs.pop() {
        if dir.join("data/run.json").exists() {
            assert_run_agrees(place, &dir);
        } else if dir.join("table.md").exists() {
            assert_table_agrees(&dir);
            dirs.extend(dirs_in(&dir));
        }
    }
    if let Some(xml) = named("--junit").map(|path| text(&path)) {
        assert_eq!(xml.contains("<failure"), said.code == Some(1), "{xml}\n{said:#?}");
        assert_eq!(xml.contains("<failure") || xml.contains("<error"), said.code != Some(0), "{xml}\n{said:#?}");
        assert!(!xml.contains("<failure") || xml.lines().any(is_timed_case), "{xml}");
    }
    // The last output of a check is the path of its table.
    let table = said.stderr.lines().find_map(|line| line.strip_prefix("table: "));
    if let Some(page) = table.map(|page| place.working_dir().join(page)) {
        let code = match conclusion(&json(&page.with_file_name("result.json"))) {
            "passed" => 0,
            "wrong" => 1,
            _ => 3,
        };
        assert_eq!(said.code, Some(code), "{said:#?}");
    }
}

fn is_timed_case(line: &str) -> bool {
    line.contains("<testcase ") && line.contains(" time=") && !line.contains(r#" time="0.000""#)
}

fn assert_run_agrees(place: &Cluster, dir: &Path) {
    let result = json(&dir.join("result.json"));
    let conclusion = conclusion(&result);
    let class = match conclusion {
        "passed" => "good",
        "wrong" => "bad",
        _ => "unknown",
    };
    assert!(text(&dir.join("report.html")).contains(&format!("class='verdict {class}'")), "{dir:?} is {conclusion}");
    let judged = command_alone(place, "experiment judge --run").arg(dir).output_in_time().expect("the binary starts");
    let judged = Said::from(judged);
    assert_eq!(judged.code, Some(exit_code_of_run(&result)), "{dir:?} is {conclusion}: {judged:#?}");
    if conclusion != "notStarted" {
        assert_eq!(judged.stdout.contains('✗'), conclusion == "wrong", "{dir:?} is {conclusion}: {judged:#?}");
    }
}

fn assert_table_agrees(dir: &Path) {
    let table = json(&dir.join("result.json"));
    let rows = table["rows"].as_array().expect("a table has rows");
    for row in rows.iter().filter(|row| row["report"].is_string()) {
        let run = json(&dir.join(row["report"].as_str().expect("it is a text")).with_file_name("result.json"));
        let of_run = match conclusion(row) {
            "accepted" => "wrong",
            "notTried" => "undecided",
            // Its failures are accepted, and the rest is undecided.
            "undecided" if row["failures"] != serde_json::json!([]) => "wrong",
            same => same,
        };
        assert_eq!((conclusion(&run), &run["failures"]), (of_run, &row["failures"]), "{row}");
    }
    let failed = rows.iter().filter(|row| conclusion(row) == "wrong").count();
    assert_eq!(conclusion(&table) == "wrong", failed > 0, "{table}");
    for file in ["table.md", "report.html"] {
        assert_eq!(text(&dir.join(file)).matches("FAILED: ").count(), failed, "{file} of {table}");
    }
}

fn conclusion(result: &Value) -> &str {
    result["conclusion"].as_str().expect("a result has a conclusion")
}

fn dirs_in(dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).filter(|path| path.is_dir()).collect()
}

fn text(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn json(path: &Path) -> Value {
    serde_json::from_str(&text(path)).expect("it is JSON")
}
