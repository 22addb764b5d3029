//! The table as Markdown, for a pull request or the summary of a job.

use console::error::CliError;

use super::{COLUMNS, Table, cells};
use crate::check::comparison;
use crate::verdict::Status;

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
    text.extend(table.notes.iter().map(|note| format!("* {}\n", escape(note))));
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

/// Keeps a text on one line, and from being read as markup or as a mention.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for char in text.chars() {
        if "\\`*_[]<>|&#~!@$".contains(char) {
            escaped.push('\\');
        }
        escaped.push(if char.is_control() { ' ' } else { char });
    }
    escaped
}
