//! Compares the output of a command with the lines that a document shows.

/// Stands in a document for lines that it leaves out, or for a part of a line.
const LEFT_OUT: &str = "…";

/// A line in which a word stands for each part that differs from run to run: numbers of several digits, times,
/// addresses, sizes, ages and ids. Columns may have another width, too.
fn form(line: &str) -> String {
    line.split_whitespace().map(form_of_word).collect::<Vec<_>>().join(" ")
}

fn form_of_word(word: &str) -> String {
    let core = word.trim_matches(['(', ')', ',', ';', ':', '"']);
    let form = match part_form(core) {
        Some(form) => form.to_owned(),
        None => core.split('-').map(|part| part_form(part).unwrap_or(part)).collect::<Vec<_>>().join("-"),
    };
    word.replacen(core, &form, 1)
}

/// The word for a part that differs from run to run.
fn part_form(part: &str) -> Option<&'static str> {
    const ID_DIGITS_MIN: usize = 8;
    let digits = part.chars().filter(char::is_ascii_digit).count();
    let has_only = |others: &str| part.chars().all(|c| c.is_ascii_digit() || others.contains(c));
    // First, because an id may look like a number, or like an age.
    if ID_DIGITS_MIN <= part.len() && part.chars().all(|c| c.is_ascii_hexdigit()) {
        Some("ID")
    } else if 2 <= digits && has_only(".:-TZ") {
        Some("NUMBER")
    } else if part.starts_with(|c: char| c.is_ascii_digit()) && !has_only("") && has_only(".smhdKMGT") {
        Some("QUANTITY")
    } else {
        None
    }
}

/// Whether lines have the form of those that a document shows.
pub(crate) fn fits(shown: &[&str], printed: &[&str]) -> bool {
    match (shown, printed) {
        ([], _) => printed.is_empty(),
        ([LEFT_OUT, rest @ ..], _) => (0..=printed.len()).any(|skipped| fits(rest, &printed[skipped..])),
        ([line, rest @ ..], [first, others @ ..]) => line_fits(line, first) && fits(rest, others),
        ([_, ..], []) => false,
    }
}

fn line_fits(shown: &str, printed: &str) -> bool {
    let printed = form(printed);
    let parts: Vec<String> = shown.split(LEFT_OUT).map(form).collect();
    let [start, middle @ .., end] = parts.as_slice() else { return printed == form(shown) };
    let Some(rest) = printed.strip_prefix(start) else { return false };
    let rest = middle.iter().try_fold(rest, |rest, part| rest.split_once(part).map(|(_, after)| after));
    rest.is_some_and(|rest| rest.ends_with(end))
}

/// The lines of an output in the order in which they are compared. Of two processes that write to one file, either may be
/// the first.
pub(super) fn ordered<'a>(command: &str, mut lines: Vec<&'a str>) -> Vec<&'a str> {
    if command.contains(" -- tail ") {
        lines.sort_by_key(|line| form(line));
    }
    lines
}

#[test]
fn only_what_differs_from_run_to_run_may_differ() {
    for (shown, printed, is_same) in [
        (
            "since:      2026-12-20T14:07:00.897Z (0s ago, revision 43)",
            "since: 2027-01-01T00:00:01Z (3m12s ago, revision 101)",
            true,
        ),
        ("pvc-d24b3618-15 is attached to n1", "pvc-0f4b3619-9137 is attached to n1", true),
        ("pvc-d24b3618-15", "pvc-747d9751-16", true),
        ("pvc-d24b3618-15", "pvc-74749751-16", true),
        ("web-0   0/1     Held      0          2s", "web-0   0/1   Held   0   14s", true),
        ("its servers are 127.0.0.1:42703, 127.0.0.1:46411", "its servers are 127.0.0.1:1, 127.0.0.1:2", true),
        ("ticket 41 sold by n1", "ticket 57 sold by n1", true),
        ("ticket 41 sold by n1", "ticket 41 sold by n2", false),
        ("web-0   1/1     Running   0", "web-0   0/1     Running   0", false),
        ("web-0   1/1     Running   0", "web-0   1/1     Running   1", false),
        ("persistentvolumeclaim \"www-0\" deleted", "persistentvolumeclaim \"www-1\" deleted", false),
    ] {
        assert_eq!(form(shown) == form(printed), is_same, "{} and {}", form(shown), form(printed));
    }
    assert!(line_fits("a … c 10", "a b c 12") && !line_fits("a … c", "a b d") && !line_fits("a … c", "b c"));
    assert!(line_fits("a … c …", "a b c d") && !line_fits("a … c … b …", "a b c d"));
    assert!(fits(&["a", LEFT_OUT, "c"], &["a", "b", "b", "c"]) && fits(&["a", LEFT_OUT], &["a"]));
    assert!(!fits(&["a", LEFT_OUT, "c"], &["a", "b"]) && !fits(&["a"], &["a", "b"]) && !fits(&["a", "b"], &["a"]));
}
