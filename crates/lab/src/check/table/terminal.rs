//! The rows of the table as text. In a terminal that is too narrow, the headings and the conclusions take several lines.

use console::print;

use super::{COLUMNS, CONCLUSION, Cells};

/// The gap between two columns of a folded table.
const GAP: usize = 2;
/// A conclusion is folded no narrower than this.
const CONCLUSION_MIN: usize = 12;

pub(super) fn print(rows: &[Cells]) {
    let mut table = print::Table::new(COLUMNS.map(str::to_uppercase));
    rows.iter().for_each(|row| table.row(row.to_vec()));
    if table.render(&table.widths(&[]), true).lines().all(|line| line.chars().count() <= print::width()) {
        return table.print();
    }
    folded(rows, print::width()).iter().for_each(print::line);
}

fn folded(rows: &[Cells], width: usize) -> Vec<String> {
    let heading = COLUMNS.map(str::to_uppercase);
    let mut widths: [usize; COLUMNS.len()] = std::array::from_fn(|column| {
        let longest_word = heading[column].split(' ').map(str::len).max().unwrap_or(0);
        // The heading gets two lines.
        let least = if column == 0 { 0 } else { longest_word.max(heading[column].rfind(' ').unwrap_or(0)) };
        rows.iter().map(|row| row[column].chars().count()).fold(least, usize::max)
    });
    let others = widths.iter().sum::<usize>() - widths[CONCLUSION] + GAP * (COLUMNS.len() - 1);
    widths[CONCLUSION] = widths[CONCLUSION].min(width.saturating_sub(others).max(CONCLUSION_MIN));
    let mut lines = Vec::new();
    for row in [&heading].into_iter().chain(rows) {
        let cells: Vec<Vec<String>> = row.iter().zip(widths).map(|(cell, width)| fold(cell, width)).collect();
        for index in 0..cells.iter().map(Vec::len).max().unwrap_or(0) {
            let part =
                |(cell, width): (&Vec<String>, usize)| format!("{:width$}", cell.get(index).map_or("", String::as_str));
            let parts: Vec<String> = cells.iter().zip(widths).map(part).collect();
            lines.push(parts.join(&" ".repeat(GAP)).trim_end().to_owned());
        }
    }
    lines
}

/// Lines of at most `width` characters, unless a word is longer.
fn fold(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if line.chars().count() + word.chars().count() < width => *line += &format!(" {word}"),
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_fits_into_100_columns() {
        let rows = [
            [
                "failover with a lagging replica",
                "217 of 6450",
                "45.0s",
                "over 61.0s",
                "FAILED: lost writes, no recovery",
                "45.2s",
            ],
            ["drain of a node", "0", "0.5s", "7.7s", "passed", "1.0s"],
        ];
        let expected = [
            "EVENT                            WRITES LOST  NO WRITE  ALL READY   CONCLUSION           APPLICATION",
            "                                              FOR       AFTER                            OUTAGE",
            "failover with a lagging replica  217 of 6450  45.0s     over 61.0s  FAILED: lost         45.2s",
            "                                                                    writes, no recovery",
            "drain of a node                  0            0.5s      7.7s        passed               1.0s",
        ];
        let lines = folded(&rows.map(|row| row.map(str::to_owned)), 100);
        assert_eq!(lines, expected);
    }
}
