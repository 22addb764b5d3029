//! The table as a page, with a link to the report of each row.

use report::html::{code, document, escape, sections, table};
use verdict::Status;

use super::{COLUMNS, Table};
use crate::check::comparison::{self, Comparison};
use crate::check::discovery::Found;
use crate::check::row::Row;

const LEGEND: &str = "<p class=aside>Clients in each pod added numbers to a set during each event. A write is <b>lost</b> if it was \
    acknowledged, and no pod had it in the end. <b>No write for</b> is the longest time in which no write of these clients was acknowledged. \
    <b>All ready after</b> counts from the beginning of the event; it is 0 if no pod stopped being ready. \
    <b>Application outage</b> is the longest time without a write for a client in a pod of its own, which opens a new \
    connection through the entrance for each.</p>";

pub(in crate::check) fn page(all: &Table) -> String {
    let notes: String = all.remarks().map(|note| format!("<p>{}.</p>", escape(&note))).collect();
    let findings: String =
        all.rows.iter().filter(|row| !row.details().is_empty()).map(|row| finding(all, row)).collect();
    let found = |Found { subject, value, source }: &Found| vec![(*subject).to_owned(), escape(value), escape(source)];
    let body = format!("<div class=events>{}</div>{LEGEND}{notes}", table(&COLUMNS, all.rows.iter().map(cells)))
        + &sections([
            ("Findings and notes", findings),
            ("Before and after", all.comparison.as_ref().map(compared).unwrap_or_default()),
            ("The database", table(&["Subject", "Value", "Source"], all.found.iter().map(found))),
        ]);
    let kind = match &all.context {
        Some(context) => format!("A Holdfast check in the Kubernetes of the context {context}"),
        None => format!("A Holdfast check with the profile {}, with real processes on one machine", all.profile),
    };
    document(&kind, &all.headline, &body)
}

fn compared(comparison: &Comparison) -> String {
    let sentences = comparison.sentences().into_iter().map(|sentence| format!("<div>{}</div>", escape(&sentence)));
    let rows = comparison.rows.iter().map(|row| row.cells().map(|cell| escape(&cell)).to_vec());
    format!(
        "<p><b>{}</b></p>{}{}",
        escape(&comparison.title()),
        sentences.collect::<String>(),
        table(&comparison::COLUMNS, rows)
    )
}

fn link(row: &Row) -> String {
    let title = escape(&row.title);
    row.report.as_ref().map_or_else(|| title.clone(), |report| format!("<a href='{}'>{title}</a>", escape(report)))
}

fn cells(row: &Row) -> Vec<String> {
    let class = match row.status() {
        Status::PASSED => "good",
        Status::WRONG => "bad",
        Status::Accepted | Status::Concluded(_) => "unknown",
        Status::NotTried => "failed",
    };
    let measures = row.measures().map(|cell| if row.tried.is_some() { escape(&cell) } else { String::new() });
    super::cells(link(row), measures, format!("<span class={class}>{}</span>", escape(&row.result()))).into()
}

fn finding(all: &Table, row: &Row) -> String {
    let details: String = row.details().into_iter().map(|detail| format!("<div>{}</div>", escape(&detail))).collect();
    let again = all.again(row).map(|command| format!("<div class=aside>{}</div>", code(&command))).unwrap_or_default();
    format!("<p><b>{}</b></p>{details}{again}", link(row))
}
