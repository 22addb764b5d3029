//! The report as one page, without scripts and without anything from elsewhere. Every text passes [`escape`].

use cli::past::trace::seconds;

use super::{Outcome, Verdict, others, time_line};
use crate::scenario::evaluation::Finding;

/// A table, a list or a group of lanes shows at most so many rows; `result.json` has all.
const ROWS_MAX: usize = 300;
/// The same for the comparisons with other schedulers.
const COMPARISONS_MAX: usize = 6;

const GLOSSARY: &str = "<p class=aside>Holdfast runs programs that keep data. Such a program is a <b>pod</b>; it runs on a machine, its \
    <b>node</b> (n1, n2, …), and writes to a <b>volume</b>. The <b>servers</b> (s1, s2, …) decide where pods run, and one of them is their \
    <b>leader</b>. When a node falls silent, nobody knows whether its pods still write. Holdfast then <b>holds</b> them: it starts no second \
    copy until the node is back or has restarted, or a person declares the pod or the node dead. <b>Clients</b> are programs that \
    make changes meanwhile.</p>";

pub(super) fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;").replace('\'', "&#39;")
}

pub(super) fn time(at_ms: i64) -> String {
    format!("{:+.1}s", at_ms as f64 / 1_000.0)
}

fn code(text: &str) -> String {
    format!("<code>{}</code>", escape(text))
}

/// A text in which each pair of backticks encloses code. It has no other markup.
fn prose(mut text: &str) -> String {
    let mut html = String::new();
    while let Some((before, rest)) = text.split_once('`')
        && let Some((quoted, after)) = rest.split_once('`')
    {
        html += &escape(before);
        html += &code(quoted);
        text = after;
    }
    html + &escape(text)
}

/// The first rows, and a note if there are more.
pub(super) fn limited(rows: impl IntoIterator<Item = String>) -> (String, String) {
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
        ("Time line", time_line::draw(outcome) + GLOSSARY),
        ("Other expectations", findings(outcome, |one| one.is_met && one.history.is_none())),
        ("What happened", story(outcome)),
        ("Steps", steps(outcome)),
        ("Images", images(outcome)),
        ("Logs of containers", logs(outcome)),
        ("Holds", holds(outcome)),
        ("How would others have decided?", comparisons(outcome)),
        ("Before and after", state(outcome)),
        ("To run it again", again(outcome)),
    ];
    let sections: String = sections
        .iter()
        .filter(|(_, content)| !content.is_empty())
        .map(|(title, content)| format!("<section><h2>{title}</h2>\n{content}</section>\n"))
        .collect();
    let warning = super::images::warning(&outcome.images).map(|text| format!("<p>Warning: {}.</p>", escape(&text)));
    let verdict = verdict(outcome) + &warning.unwrap_or_default();
    let (name, about, style) = (escape(&outcome.name), prose(&outcome.about), include_str!("style.css"));
    let world = if outcome.simulated { "in the simulator" } else { "on a real cluster" };
    format!(
        "<!doctype html>\n<html lang=en><head><meta charset=utf-8><meta name=viewport content='width=device-width,initial-scale=1'>\n\
         <meta http-equiv=Content-Security-Policy content=\"default-src 'none'; style-src 'unsafe-inline'\">\n\
         <title>{name}: a Holdfast experiment</title><style>\n{style}</style></head>\n<body><main>\n\
         <p class=aside>A Holdfast experiment {world}</p><h1>{name}</h1><p class=about>{about}</p>\n\
         {verdict}\n{sections}</main></body></html>\n"
    )
}

/// What the reader has come for: everything that was missed, and each verdict on a history.
fn verdict(outcome: &Outcome) -> String {
    let (count, missed) = (outcome.expectations.len(), outcome.expectations.iter().filter(|one| !one.is_met).count());
    let (class, words) = match (outcome.verdict, &outcome.failure) {
        (Verdict::Passed, _) => ("good", "Passed: everything was as expected.".to_owned()),
        (Verdict::None, _) => ("bad", "No verdict: the cluster was not steady before the first step.".to_owned()),
        (Verdict::Failed, Some(failure)) => ("bad", format!("Failed: {}", escape(failure))),
        (Verdict::Failed, None) if !outcome.checkers.is_met => {
            ("bad", "Failed: Holdfast has broken a promise.".to_owned())
        }
        (Verdict::Failed, None) if outcome.expectations.iter().all(|one| one.is_met || one.is_undecided) => {
            ("bad", "Undecided: the client history proves nothing.".to_owned())
        }
        (Verdict::Failed, None) => ("bad", format!("Failed: {missed} of {count} expectations are not met.")),
    };
    format!("<p class='verdict {class}'>{words}</p>\n{}", findings(outcome, |one| !one.is_met || one.history.is_some()))
}

fn findings(outcome: &Outcome, is_shown: fn(&Finding) -> bool) -> String {
    let mut all: Vec<_> = outcome.expectations.iter().chain([&outcome.checkers]).collect();
    all.retain(|one| outcome.shows(one) && is_shown(one));
    if all.is_empty() {
        return String::new();
    }
    // The steady state is the least interesting part, unless it was missed.
    all.sort_by_key(|one| (one.is_met, one.place.starts_with("steady")));
    let (items, more) = limited(all.into_iter().map(|one| {
        let class = match (one.is_met, one.is_undecided) {
            (true, _) => "good",
            (false, true) => "unknown",
            (false, false) => "bad",
        };
        let mark = one.mark();
        let details = one.history.as_ref().map(|judged| {
            let list = |lines: &[String]| lines.iter().map(|line| format!("<div class=aside>{}</div>", escape(line))).collect::<String>();
            let (evidence, clients, file) = (list(&judged.verdict.evidence), list(&judged.verdict.clients), escape(&judged.file));
            format!("{evidence}<details><summary>Outages and latencies</summary>{clients}<a href='{file}'>The client history</a></details>")
        });
        // The verdict on a history quotes the values of a program, which must stay exact.
        let sentence = if one.history.is_some() { escape(&one.sentence) } else { prose(&one.sentence) };
        format!("<li><b class={class}>{mark}</b><div>{sentence}{}</div></li>", details.unwrap_or_default())
    }));
    format!("<ul class=findings>{items}</ul>{more}")
}

fn images(outcome: &Outcome) -> String {
    table(&["Image", "What ran"], outcome.images.iter().map(|one| vec![escape(&one.image), escape(&one.runs)]))
}

fn logs(outcome: &Outcome) -> String {
    let row = |log: &super::Log| {
        let link = format!("<a href='{}'>{}</a>", escape(&log.file), escape(&log.pod));
        vec![link, escape(&log.container), escape(&log.node), time(log.since_ms)]
    };
    table(&["Pod", "Container", "Node", "Started"], outcome.logs.iter().map(row))
}

fn story(outcome: &Outcome) -> String {
    let (items, more) = limited(outcome.story.iter().map(|line| {
        let program = if line.is_tool { "" } else { "holdfast " };
        let text = if line.is_step { code(&format!("$ {program}{}", line.text)) } else { escape(&line.text) };
        format!(
            "<li><time>{}</time><div{}>{text}</div></li>",
            time(line.at_ms),
            if line.is_alarming { " class=bad" } else { "" }
        )
    }));
    format!("<ul class=story>{items}</ul>{more}")
}

fn steps(outcome: &Outcome) -> String {
    let row = |(number, step): (usize, &super::Step)| {
        let result = step.error.as_ref().map_or_else(
            || escape(&step.resolved.join("; ")),
            |error| format!("<span class=bad>{}</span>", escape(error)),
        );
        let output = match step.output.trim_end() {
            "" => String::new(),
            text => format!(
                "<details{}><summary>Output</summary><pre>{}</pre></details>",
                if step.error.is_some() { " open" } else { "" },
                escape(text)
            ),
        };
        vec![
            number.to_string(),
            code(&step.command) + &output,
            escape(&step.planned),
            time(step.at_ms),
            format!("{}&nbsp;ms", step.took_ms),
            result,
        ]
    };
    table(&["Step", "Command", "Planned", "Began", "Took", "Note"], (1..).zip(&outcome.steps).map(row))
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
    let (same, changed): (Vec<_>, Vec<_>) = outcome.state.iter().partition(|one| one.before == one.after);
    let text = |text: &Option<String>| {
        text.as_deref().map_or_else(|| "<span class=aside>did not exist</span>".to_owned(), escape)
    };
    let changed = changed.into_iter().map(|one| vec![code(&one.object), text(&one.before), text(&one.after)]);
    let (count, same) = (same.len(), same.into_iter().map(|one| vec![code(&one.object), text(&one.after)]));
    let (changed, same) =
        (table(&["Changed object", "Before", "After"], changed), table(&["Object", "Before and after"], same));
    format!("{changed}<details><summary>{count} objects look as they did</summary>{same}</details>")
}

fn again(outcome: &Outcome) -> String {
    format!(
        "<pre>{}</pre><p class=aside>Holdfast {}, {}</p>",
        escape(&outcome.again),
        outcome.version,
        escape(&outcome.machine)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_of_backticks_become_code_and_all_else_stays_text() {
        for (text, html) in [
            ("with `a` or `b`.", "with <code>a</code> or <code>b</code>."),
            ("<i>`</code><b>`&", "&lt;i&gt;<code>&lt;/code&gt;&lt;b&gt;</code>&amp;"),
            ("`a` and `<b", "<code>a</code> and `&lt;b"),
        ] {
            assert_eq!(prose(text), html);
        }
    }
}
