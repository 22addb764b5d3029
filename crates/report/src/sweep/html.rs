//! The page of a sweep: its table, a plot for each measure, and the list of its runs.

use std::collections::BTreeSet;

use super::{COLUMNS, CSV_FILE, Column, JSON_FILE, Results, Run, Verdict, median, worst_verdict};
use crate::html::{code, document, escape, sections, table_from};
use crate::time_line::lane_name;

/// A plot shows at most this many combinations.
const PLOTTED_MAX: usize = 100;
const LEGEND: &str = "Each cell has the median of its runs, and their range. <b>Held after</b> is the time from the fault until a pod \
    is held. <b>Without service</b> is the time in which a pod was not ready, was terminating or held, or had a node that \
    was cut off or without power. <b>Two copies</b> is the time in which a pod ran twice.";

pub(super) fn page(results: &Results) -> String {
    let titles: Vec<String> = results.titles().into_iter().map(escape).collect();
    let titles: Vec<&str> = titles.iter().map(String::as_str).collect();
    let summary = table_from(CSV_FILE, &titles, results.combinations().map(|runs| cells(results, runs)));
    let files = format!(
        "<a href='{CSV_FILE}'>{CSV_FILE}</a> and <a href='{JSON_FILE}'>{JSON_FILE}</a> have a row for each run."
    );
    let plots: String = COLUMNS.iter().map(|column| plot(results, column)).collect();
    let list =
        table_from(CSV_FILE, &[&["Run"], &titles[..]].concat(), results.runs.iter().map(|run| row(results, run)));
    let body = format!("<div class=events>{summary}</div><p class=aside>{LEGEND} {files}</p>")
        + &sections([("Plots", plots), ("Runs", list)]);
    let world = if results.simulated { "in the simulator" } else { "with real processes on one machine" };
    let origin = format!("A Holdfast sweep {world}: {} of {} runs", results.runs.len(), results.planned_runs);
    document(&origin, &format!("{}, by {}", results.name, results.parameters.join(", ")), &body)
}

const fn class(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Passed => "good",
        Verdict::Failed => "bad",
        Verdict::Undecided => "unknown",
        Verdict::NotTried => "failed",
    }
}

fn cells(results: &Results, runs: &[Run]) -> Vec<String> {
    let mut cells: Vec<String> = results.cells(runs).iter().map(|cell| escape(cell)).collect();
    if let Some(verdict) = cells.last_mut() {
        *verdict = format!("<span class={}>{verdict}</span>", class(worst_verdict(runs)));
    }
    cells
}

/// The first cell links to the run's report. A simulated run has the command that repeats it instead.
fn row(results: &Results, run: &Run) -> Vec<String> {
    let first = match &run.result.report {
        Some(path) => format!("<a href='{}'>{}</a>", escape(path), run.number),
        None => format!("<details><summary>{}</summary>{}</details>", run.number, code(&run.command)),
    };
    let mut cells = [vec![first], cells(results, std::slice::from_ref(run))].concat();
    if let Some((verdict, note)) = cells.last_mut().zip(run.result.note.as_ref()) {
        *verdict = format!("<details><summary>{verdict}</summary>{}</details>", escape(note));
    }
    cells
}

/// A bar for the median of each combination, with a mark for each run. Empty if all values are zero or missing.
fn plot(results: &Results, column: &Column) -> String {
    let Some(highest) = column.values(&results.runs).pop().filter(|highest| *highest > 0) else { return String::new() };
    let percent = |value: u64| 100.0 * value as f64 / highest as f64;
    let lane = |runs: &[Run]| {
        let values = column.values(runs);
        let positions: BTreeSet<String> = values.iter().map(|value| format!("{:.1}", percent(*value))).collect();
        let marks: String = positions.iter().map(|left| format!("<b style='left:{left}%'></b>")).collect();
        let width = if values.is_empty() { 0.0 } else { percent(median(&values)) };
        let name = lane_name(&Vec::from_iter(results.values_of(&runs[0])).join(", "));
        let (class, text) = (class(worst_verdict(runs)), column.cell(runs));
        format!(
            "<div class=lane>{name}<div class=track><div class='median {class}' style='width:{width:.1}%'></div>{marks}</div><span>{text}</span></div>\n"
        )
    };
    let lanes: String = results.combinations().take(PLOTTED_MAX).map(lane).collect();
    let more = results
        .combinations()
        .nth(PLOTTED_MAX)
        .map(|_| format!("<p class=aside>Only the first {PLOTTED_MAX} combinations are plotted.</p>"));
    format!("<h3>{}</h3><div class=plot>{lanes}</div>{}", column.title, more.unwrap_or_default())
}
