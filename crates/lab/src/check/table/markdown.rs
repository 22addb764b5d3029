//! The table as Markdown, for a pull request or the summary of a job.

use console::error::CliError;
use verdict::Status;

use super::{COLUMNS, Table, cells};
use crate::check::comparison;

pub(in crate::check) fn of(table: &Table) -> String {
    let mut text =
        format!("### {}\n\n| {} |\n|---|--:|--:|--:|---|--:|\n", escape(&table.headline), COLUMNS.join(" | "));
    for row in &table.rows {
        let result = escape(&row.result());
        let result = if row.status() == Status::WRONG { format!("**{result}**") } else { result };
        text += &format!("| {} |\n", cells(escape(&row.title), row.measures(), result).join(" | "));
    }
    text.push('\n');
    for row in table.rows.iter().filter(|row| !row.details().is_empty()) {
        text += &format!("* {}\n", escape(&row.title));
        text.extend(row.details().into_iter().map(|detail| format!("  * {}\n", escape(&detail))));
    }
    text.extend(table.remarks().map(|note| format!("* {}\n", escape(&note))));
    if let Some(comparison) = &table.comparison {
        text += &format!("\n#### {}\n\n", escape(&comparison.title()));
        text.extend(comparison.sentences().iter().map(|sentence| format!("* {}\n", escape(sentence))));
        text += &format!("\n| {} |\n|---|---|---|---|\n", comparison::COLUMNS.join(" | "));
        text.extend(
            comparison.rows.iter().map(|row| format!("| {} |\n", row.cells().map(|cell| escape(&cell)).join(" | "))),
        );
    }
    text
}

pub(in crate::check) fn of_refusal(name: &str, error: &CliError) -> String {
    let details: String = error.details.iter().map(|line| format!("* {}\n", escape(line))).collect();
    format!("### The check of {} has no result\n\n{}\n\n{details}", escape(name), escape(&error.message))
}

/// Keeps a text on one line, and from being read as markup. A link would show the backslashes, so a URL stays text, too.
fn escape(text: &str) -> String {
    let line = text.replace(char::is_control, " ");
    // An indented line would be a block of code.
    let line = line.trim_start();
    let marker = list_marker(line);
    let mut escaped = String::new();
    for (index, char) in line.char_indices() {
        let makes_link = line[index..].starts_with("://") || (char == '.' && line[..index].ends_with("www"));
        if "\\`*_[]<>|&#~!@$".contains(char) || marker == Some(index) || makes_link {
            escaped.push('\\');
        }
        escaped.push(char);
    }
    escaped
}

/// The position of the character with which a line would begin a list or a rule.
fn list_marker(line: &str) -> Option<usize> {
    let rest = line.trim_start_matches(|char: char| char.is_ascii_digit());
    let markers = if rest.len() == line.len() { ['-', '+'] } else { ['.', ')'] };
    let after = rest.strip_prefix(markers)?;
    (after.trim_start_matches('-').chars().next().is_none_or(char::is_whitespace)).then_some(line.len() - rest.len())
}

#[cfg(test)]
mod tests {
    use super::escape;

    #[test]
    fn a_text_begins_no_list_and_no_link() {
        for (text, expected) in [
            ("https://a.example/b_c", r"https\://a.example/b\_c"),
            ("www.a.example/b_c", r"www\.a.example/b\_c"),
            ("- a", r"\- a"),
            ("+\ta", r"\+ a"),
            ("---", r"\---"),
            ("12. a", r"12\. a"),
            ("\n    1) a", r"1\) a"),
            ("1.5s - a", "1.5s - a"),
            ("--accept", "--accept"),
        ] {
            assert_eq!(escape(text), expected);
        }
    }
}
