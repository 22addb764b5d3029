//! The report as one page, without scripts and without anything from elsewhere. Every text passes [`escape`].

use std::collections::BTreeMap;

use cli::past::trace::seconds;

use super::lanes::{Bar, Kind};
use super::{Change, Outcome, Verdict, others};

/// A table, a list or a group of lanes shows at most so many rows; `result.json` has all.
const ROWS_MAX: usize = 300;
/// The same for the comparisons with other schedulers.
const COMPARISONS_MAX: usize = 6;
/// The changes of one client are drawn on a grid with so many columns: those that fall on the same point are drawn once.
const COLUMNS: f64 = 1_000.0;

const GLOSSARY: &str = "<p class=aside>Holdfast runs programs that keep data. Such a program is a <b>pod</b>; it runs on a machine, its \
    <b>node</b> (n1, n2, …), and writes to a <b>volume</b>. The <b>servers</b> (s1, s2, …) decide where pods run, and one of them is their \
    <b>leader</b>. When a node falls silent, nobody knows whether its pods still write. Holdfast then <b>holds</b> them: it starts no second \
    copy until the node is back or has restarted, or a person declares the pod or the node dead. <b>Clients</b> are programs that \
    ask the servers for changes meanwhile.</p>";

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;").replace('\'', "&#39;")
}

fn time(at_ms: i64) -> String {
    format!("{:+.1}s", at_ms as f64 / 1_000.0)
}

fn code(text: &str) -> String {
    format!("<code>{}</code>", escape(text))
}

/// The first rows, and a note if there are more.
fn limited(rows: impl IntoIterator<Item = String>) -> (String, String) {
    let mut rows = rows.into_iter();
    let shown = rows.by_ref().take(ROWS_MAX).collect();
    (
        shown,
        Some(rows.count())
            .filter(|more| *more != 0)
            .map(|more| format!("<p class=aside>result.json has {more} more.</p>"))
            .unwrap_or_default(),
    )
}

/// The cells are HTML. On a narrow screen, each has the name of its column before it.
fn table(columns: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let row = |cells: Vec<String>| {
        format!(
            "<tr>{}</tr>",
            columns
                .iter()
                .zip(cells)
                .map(|(column, cell)| format!("<td data-name='{column}'><div>{cell}</div></td>"))
                .collect::<String>()
        )
    };
    let (rows, more) = limited(rows.into_iter().map(row));
    let header: String = columns.iter().map(|column| format!("<th>{column}</th>")).collect();
    if rows.is_empty() {
        "<p class=aside>None.</p>".to_owned()
    } else {
        format!("<table><thead><tr>{header}</tr></thead><tbody>{rows}</tbody></table>{more}")
    }
}

pub(super) fn page(outcome: &Outcome) -> String {
    let sections = [
        ("Expectations", expectations(outcome)),
        ("Time line", Axis::of(outcome).time_line(outcome)),
        ("What happened", story(outcome)),
        ("Steps", steps(outcome)),
        ("Holds", holds(outcome)),
        ("How would others have decided?", comparisons(outcome)),
        ("Before and after", state(outcome)),
        ("To run it again", again(outcome)),
    ];
    let sections: String =
        sections.iter().map(|(title, content)| format!("<section><h2>{title}</h2>\n{content}</section>\n")).collect();
    let count = outcome.expectations.len() + 1;
    let missed = outcome.expectations.iter().chain([&outcome.checkers]).filter(|one| !one.is_met).count();
    let (class, verdict) = match (outcome.verdict, &outcome.failure) {
        (Verdict::Passed, _) => ("good", "Passed: everything was as expected.".to_owned()),
        (Verdict::None, _) => ("bad", "No verdict: the cluster was not steady before the first step.".to_owned()),
        (Verdict::Failed, Some(failure)) => ("bad", format!("Failed: {}", escape(failure))),
        (Verdict::Failed, None) => ("bad", format!("Failed: {missed} of {count} expectations are not met.")),
    };
    let (name, about, style) = (escape(&outcome.name), escape(&outcome.about), include_str!("style.css"));
    let world = if outcome.simulated { "in the simulator" } else { "on a real cluster" };
    format!(
        "<!doctype html>\n<html lang=en><head><meta charset=utf-8><meta name=viewport content='width=device-width,initial-scale=1'>\n\
         <meta http-equiv=Content-Security-Policy content=\"default-src 'none'; style-src 'unsafe-inline'\">\n\
         <title>{name}: a Holdfast experiment</title><style>\n{style}</style></head>\n<body><main>\n\
         <p class=aside>A Holdfast experiment {world}</p><h1>{name}</h1><p class=about>{about}</p>\n\
         <p class='verdict {class}'>{verdict}</p>\n{GLOSSARY}\n{sections}</main></body></html>\n"
    )
}

fn expectations(outcome: &Outcome) -> String {
    let mut all: Vec<_> = outcome.expectations.iter().chain([&outcome.checkers]).collect();
    // The steady state is the least interesting part, unless it was missed.
    all.sort_by_key(|one| (one.is_met, one.place.starts_with("steady")));
    let (items, more) = limited(all.into_iter().map(|one| {
        let (class, mark) = if one.is_met { ("good", '✓') } else { ("bad", '✗') };
        format!(
            "<li><b class={class}>{mark}</b><div>{}<div class=aside>{}</div></div></li>",
            escape(&one.text),
            escape(&one.seen)
        )
    }));
    format!("<ul class=findings>{items}</ul>{more}")
}

fn story(outcome: &Outcome) -> String {
    let (items, more) = limited(outcome.story.iter().map(|line| {
        let text = if line.is_step { code(&format!("$ holdfast {}", line.text)) } else { escape(&line.text) };
        format!(
            "<li><time>{}</time><div{}>{text}</div></li>",
            time(line.at_ms),
            if line.is_alarming { " class=bad" } else { "" }
        )
    }));
    format!("<ul class=story>{items}</ul>{more}")
}

fn steps(outcome: &Outcome) -> String {
    let row = |step: &super::Step| {
        let result = step.error.as_ref().map_or_else(
            || escape(&step.resolved.join("; ")),
            |error| format!("<span class=bad>{}</span>", escape(error)),
        );
        vec![code(&step.command), escape(&step.planned), time(step.at_ms), format!("{} ms", step.took_ms), result]
    };
    table(&["Command", "Planned", "Began", "Took", "Note"], outcome.steps.iter().map(row))
}

fn holds(outcome: &Outcome) -> String {
    let row = |hold: &super::Hold| {
        let lasted = seconds(hold.until_ms.abs_diff(hold.since_ms));
        vec![
            escape(&hold.pod),
            escape(&hold.node),
            time(hold.since_ms),
            lasted,
            hold.exit.unwrap_or("it has not ended").to_owned(),
        ]
    };
    table(&["Pod", "Node", "Since", "For", "Ended because"], outcome.holds.iter().map(row))
}

fn comparisons(outcome: &Outcome) -> String {
    let one = |comparison: &others::Comparison| {
        let row = |decision: &others::Decision| {
            let mut cells: Vec<String> = decision.cells().iter().map(|cell| escape(cell)).collect();
            if let Some(source) = decision.source.as_ref().filter(|source| source.starts_with("https://")) {
                cells[0] = format!("<a href='{}' rel=noreferrer>{}</a>", escape(source), cells[0]);
            }
            if decision.two_at_once_ms != 0 {
                cells[3] = format!("<b class=bad>{}</b>", cells[3]);
            }
            cells
        };
        format!(
            "<p>{}.</p>{}",
            escape(&comparison.heading()),
            table(&others::COLUMNS, comparison.decisions.iter().map(row))
        )
    };
    if outcome.others.is_empty() {
        return "<p class=aside>No node with a pod fell silent.</p>".to_owned();
    }
    let more = Some(outcome.others.len().saturating_sub(COMPARISONS_MAX)).filter(|more| *more != 0);
    let more = more.map(|more| format!(" result.json has {more} more.")).unwrap_or_default();
    let tables: String = outcome.others.iter().take(COMPARISONS_MAX).map(one).collect();
    format!(
        "{tables}<p class=aside>Worked out from the default timeouts of each scheduler; none of them was run. “Away” is the time \
         without a copy on a node that the servers could reach.{more}</p>"
    )
}

fn state(outcome: &Outcome) -> String {
    let (same, changed): (Vec<_>, Vec<_>) = outcome.state.iter().partition(|one| one.is_same());
    let text = |text: &Option<String>| {
        text.as_deref().map_or_else(|| "<span class=aside>did not exist</span>".to_owned(), escape)
    };
    let changed = changed.into_iter().map(|one| vec![code(&one.object), text(&one.before), text(&one.after)]);
    let (count, same) = (same.len(), same.into_iter().map(|one| vec![code(&one.object), text(&one.after)]));
    let (changed, same) =
        (table(&["Changed object", "Before", "After"], changed), table(&["Object", "Before and after"], same));
    format!("{changed}<details><summary>{count} objects are as they were</summary>{same}</details>")
}

fn again(outcome: &Outcome) -> String {
    format!(
        "<pre>{}</pre><p class=aside>Holdfast {}, {}</p>",
        escape(&outcome.again),
        outcome.version,
        escape(&outcome.machine)
    )
}

/// The time of the report, from the left edge of a lane to its right.
struct Axis {
    since_ms: i64,
    length_ms: i64,
}

impl Axis {
    const fn of(outcome: &Outcome) -> Self {
        Self { since_ms: outcome.since_ms, length_ms: outcome.until_ms - outcome.since_ms }
    }

    fn percent(&self, at_ms: i64) -> f64 {
        (100.0 * (at_ms - self.since_ms) as f64 / self.length_ms as f64).clamp(0.0, 100.0)
    }

    fn time_line(&self, outcome: &Outcome) -> String {
        let steps = (0..7).flat_map(|power| [1, 2, 5].map(|digit| digit * 100 * 10_i64.pow(power)));
        let step_ms = steps.into_iter().find(|step_ms| self.length_ms / step_ms < 8).unwrap_or(self.length_ms);
        let ticks: Vec<i64> =
            (0..).map(|number| number * step_ms).take_while(|at_ms| self.percent(*at_ms) < 96.0).collect();
        let each = |write: &dyn Fn(f64, i64) -> String| {
            ticks.iter().map(|at_ms| write(self.percent(*at_ms), *at_ms)).collect::<String>()
        };
        let labels = each(&|left, at_ms| format!("<span style='left:{left:.2}%'>{}s</span>", at_ms as f64 / 1_000.0));
        let grid = each(&|left, _| format!("<i style='left:{left:.2}%'></i>"));
        let lane = |name: &str, content: String| {
            format!(
                "<div class=lane><div class=name>{}</div><div class=track>{grid}{content}</div></div>\n",
                escape(name)
            )
        };
        let ruler = format!("<div class=lane><div></div><div class=ruler>{labels}</div></div>");
        let mut text = ruler;
        for group in outcome.lanes.chunk_by(|one, other| one.group == other.group) {
            let (lanes, more) =
                limited(group.iter().map(|one| lane(&one.name, one.bars.iter().map(|bar| self.bar(bar)).collect())));
            text += &format!("<h3>{}</h3>{lanes}{more}", group[0].group);
        }
        let mut clients = BTreeMap::<_, Vec<&Change>>::new();
        outcome
            .changes
            .iter()
            .for_each(|change| clients.entry((&change.load, change.client)).or_default().push(change));
        if !clients.is_empty() {
            let (lanes, more) = limited(
                clients
                    .iter()
                    .map(|((load, client), changes)| lane(&format!("{load}, client {client}"), self.changes(changes))),
            );
            text += &format!(
                "<h3>Clients</h3>{lanes}{more}<p class=aside>One mark for each change, as wide as it lasted. The higher it is, the longer \
                 it took: 1 ms at the bottom, 100 ms in the middle, 10 s at the top. Red ones have failed.</p>"
            );
        }
        format!("<div class=timeline>{text}</div>")
    }

    fn bar(&self, bar: &Bar) -> String {
        let class = match bar.kind {
            Kind::Fault => "fault",
            Kind::Leader => "leader",
            Kind::Reachable => "reachable",
            Kind::Unreachable => "unreachable",
            Kind::Running => "running",
            Kind::Held => "held",
            Kind::TwoAtOnce => "twice",
        };
        let (left, text) = (self.percent(bar.since_ms), escape(&bar.text));
        let (width, times) =
            (self.percent(bar.until_ms) - left, format!("{} to {}", time(bar.since_ms), time(bar.until_ms)));
        format!(
            "<div class='bar {class}' style='left:{left:.2}%;width:{width:.2}%' title='{text} {times}'>{text}</div>"
        )
    }

    fn changes(&self, changes: &[&Change]) -> String {
        let mark = |change: &&Change| {
            let column = |at_ms: i64| (self.percent(at_ms) * COLUMNS / 100.0) as u32;
            let (from, to) = (column(change.at_ms), column(change.at_ms + change.took_ms.cast_signed()));
            let height = ((change.took_ms.max(1) as f64).log10() * 10.0).min(40.0) as u32;
            (change.is_done, from, to - from, 43 - height)
        };
        let marks: std::collections::BTreeSet<_> = changes.iter().map(mark).collect();
        let path = |is_done: bool| {
            marks
                .iter()
                .filter(|mark| mark.0 == is_done)
                .map(|(_, x, width, y)| format!("M{x} {y}h{width}"))
                .collect::<String>()
        };
        format!(
            "<svg viewBox='0 0 {COLUMNS} 46' preserveAspectRatio=none><path d='{}'/><path class=failed d='{}'/></svg>",
            path(true),
            path(false)
        )
    }
}
