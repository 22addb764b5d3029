//! The runs of a sweep as CSV, for spreadsheets and data frames.

use super::Results;

/// The columns after `run` and the parameters.
const HEADER: [&str; 11] = [
    "seed",
    "held_after_s",
    "without_service_s",
    "two_copies_s",
    "writes_lost",
    "writes_acknowledged",
    "elections",
    "verdict",
    "overloaded",
    "report",
    "note",
];

pub(super) fn render(results: &Results) -> anyhow::Result<String> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    let is_taken = |name: &str| name == "run" || HEADER.contains(&name);
    let names =
        results.parameters.iter().map(|name| if is_taken(name) { format!("with.{name}") } else { as_text(name) });
    writer.write_record(["run".to_owned()].into_iter().chain(names).chain(HEADER.map(str::to_owned)))?;
    for run in &results.runs {
        let (result, measures) = (&run.result, run.result.measures);
        let times = [
            measures.and_then(|all| all.hold_ms),
            measures.and_then(|all| all.outage_ms),
            measures.map(|all| all.two_copies_ms),
        ];
        let counts = [
            measures.and_then(|all| all.lost_writes),
            measures.and_then(|all| all.acknowledged_writes),
            measures.map(|all| all.elections),
        ];
        let mut record = vec![run.number.to_string()];
        record.extend(results.values_of(run).map(as_text));
        record.push(run.seed.to_string());
        record.extend(times.map(|ms| ms.map(|ms| (ms as f64 / 1_000.0).to_string()).unwrap_or_default()));
        record.extend(counts.map(|count| count.map(|count| count.to_string()).unwrap_or_default()));
        record.extend([result.verdict.words().to_owned(), result.overloaded.to_string()]);
        record.extend([&result.report, &result.note].map(|text| as_text(text.as_deref().unwrap_or_default())));
        writer.write_record(record)?;
    }
    Ok(String::from_utf8(writer.into_inner()?)?)
}

/// Puts an apostrophe before a text that a spreadsheet would evaluate as a formula.
fn as_text(text: &str) -> String {
    let is_formula = text.trim_start().starts_with(['=', '+', '-', '@']) && !text.parse().is_ok_and(f64::is_finite);
    format!("{}{text}", if is_formula { "'" } else { "" })
}
