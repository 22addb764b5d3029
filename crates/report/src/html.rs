//! Renders the report as one self-contained HTML page without scripts. All text goes through [`escape`].

mod disks;
mod evidence;
mod subject;

use console::print::{capitalised, some_names};
use timeline::facts::seconds;
use timeline::fields::Compared;
use verdict::Conclusion;
use verdict::evaluation::Finding;

use super::faults::{Acknowledged, Counts, FaultEffect};
use super::{Outcome, cycle, others, proof, requests, time_line};

/// The maximum number of rows in a table, a list or a group of lanes. `result.json` contains all rows.
const ROWS_MAX: usize = 300;
/// A page shows at most this many comparisons with other schedulers.
const COMPARISONS_MAX: usize = 6;

const ABOUT_PODS: &str = "Holdfast runs programs as Kubernetes does, and injects faults. A program is a <b>pod</b>; it runs on a \
    <b>node</b> (n1, n2, …), and may write to a <b>volume</b>. Times count from the beginning of the steps.";
const ABOUT_CLIENTS: &str = " <b>Clients</b> are programs that write and read meanwhile; they start earlier.";
const ABOUT_SERVERS: &str =
    " The <b>servers</b> (s1, s2, …) decide where pods run, and one of them is their <b>leader</b>.";
const ABOUT_HOLDS: &str = " When a node is unreachable, nobody knows whether its pods still write. Holdfast then <b>holds</b> them: they \
    count as alive until the node is back or has restarted, or somebody declares the pod or the node dead. Kubernetes likewise replaces no \
    pod of a StatefulSet then, but has no condition <code>Held</code>.";

/// Returns a glossary of the terms that appear in the timeline.
fn glossary(outcome: &Outcome) -> String {
    let parts = [
        (ABOUT_PODS, true),
        (ABOUT_CLIENTS, !outcome.changes.is_empty()),
        (ABOUT_SERVERS, outcome.is_about_holdfast),
        (ABOUT_HOLDS, !outcome.holds.is_empty()),
    ];
    let text: String = parts.into_iter().filter(|(_, occurs)| *occurs).map(|(text, _)| text).collect();
    format!("<p class=aside>{text}</p>")
}

pub fn escape(text: &str) -> String {
    html_escape::encode_quoted_attribute(text).into_owned()
}

pub(crate) fn time(at_ms: i64) -> String {
    moment(at_ms as f64 / 1_000.0, 1)
}

/// Formats a time as `+2.5s` or `2.5s before the start`.
pub(crate) fn moment(seconds: f64, decimals: usize) -> String {
    if seconds < 0.0 {
        format!("{:.decimals$}s {}", -seconds, consistency::BEFORE_START)
    } else {
        format!("+{seconds:.decimals$}s")
    }
}

pub fn code(text: &str) -> String {
    format!("<code>{}</code>", escape(text))
}

/// Renders a text as HTML. Backticks enclose code; there is no other markup.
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

/// Returns the first `ROWS_MAX` rows, and a note if any were omitted.
pub(crate) fn limited(rows: impl IntoIterator<Item = String>) -> (String, String) {
    limited_from(super::RESULT_FILE, rows)
}

/// The same for rows that are complete in `file`.
fn limited_from(file: &str, rows: impl IntoIterator<Item = String>) -> (String, String) {
    let mut rows = rows.into_iter();
    let shown = rows.by_ref().take(ROWS_MAX).collect();
    (
        shown,
        Some(rows.count())
            .filter(|more| *more != 0)
            .map(|more| format!("<p class=aside>{file} has {more} more.</p>"))
            .unwrap_or_default(),
    )
}

/// Returns a table whose cells are HTML. On a narrow screen, each cell is labelled with its column.
pub fn table(columns: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    table_from(super::RESULT_FILE, columns, rows)
}

/// The same for rows that are complete in `file`.
pub(crate) fn table_from(file: &str, columns: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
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
    let (rows, more) = limited_from(file, rows.into_iter().map(row));
    let header: String = columns.iter().map(|column| format!("<th>{column}</th>")).collect();
    if rows.is_empty() {
        "<p class=aside>None.</p>".to_owned()
    } else {
        format!("<table><thead><tr>{header}</tr></thead><tbody>{rows}</tbody></table>{more}")
    }
}

/// Renders one section for each pair of title and content, skipping empty content.
pub fn sections(all: impl IntoIterator<Item = (&'static str, String)>) -> String {
    let all = all.into_iter().filter(|(_, content)| !content.is_empty());
    all.map(|(title, content)| format!("<section><h2>{title}</h2>\n{content}</section>\n")).collect()
}

/// Returns the section about Holdfast itself. It is collapsed unless the run was about Holdfast.
fn own_side(outcome: &Outcome) -> String {
    let own = sections([("Holds", holds(outcome)), ("Comparison with other schedulers", comparisons(outcome))]);
    if outcome.is_about_holdfast {
        return own;
    }
    let checkers = findings(outcome, |one| one.is_met && one.place.is_empty());
    let lanes = time_line::draw_own(outcome);
    format!(
        "<details class=own><summary>Holdfast itself: servers and nodes</summary>{checkers}{lanes}<p class=aside>{ABOUT_SERVERS}</p>{own}</details>\n"
    )
}

pub fn page(outcome: &Outcome) -> String {
    let is_other =
        |one: &Finding| one.is_met && one.history.is_none() && (outcome.is_about_holdfast || !one.place.is_empty());
    let sections = sections([
        ("Requests around the fault", around_faults(outcome)),
        ("Timeline", time_line::draw(outcome) + &glossary(outcome)),
        ("What the disks lost", disks::losses(&outcome.disks)),
        ("Evidence", evidence::tables(&outcome.judgement.evidence)),
        ("Faults", faults(outcome)),
        ("Other expectations", findings(outcome, is_other)),
        ("What happened", story(outcome)),
        ("Clients", subject::clients(&outcome.subject)),
        ("Programs", subject::programs(&outcome.subject)),
        ("Manifests", subject::manifests(&outcome.subject)),
        ("ConfigMaps", subject::config_maps(&outcome.config_maps)),
        ("Steps", subject::picks(&outcome.subject) + &steps(outcome)),
        ("Container logs", logs(outcome)),
        ("Before and after", state(outcome)),
        ("To run it again", again(outcome)),
    ]) + &own_side(outcome);
    let world = match &outcome.context {
        Some(context) => &format!("in the Kubernetes of the context {context}"),
        None if outcome.simulated => "in the simulator",
        None => "with real processes on one machine",
    };
    let origin = format!("The Holdfast experiment {}, {world}", outcome.name);
    let back =
        outcome.table_page.as_deref().map(|page| format!("<p><a href='{}'>Back to the table</a></p>", escape(page)));
    let back = back.unwrap_or_default();
    let body = format!("{back}{}\n<p class=about>{}</p>\n{sections}", verdict(outcome), prose(&outcome.about));
    document(&origin, &outcome.title, &body)
}

/// Renders a complete page. `body` is inserted as HTML; the other arguments are escaped.
pub fn document(origin: &str, title: &str, body: &str) -> String {
    let [origin, title] = [origin, title].map(escape);
    let style = include_str!("style.css");
    format!(
        "<!doctype html>\n<html lang=en><head><meta charset=utf-8><meta name=viewport content='width=device-width,initial-scale=1'>\n\
         <meta http-equiv=Content-Security-Policy content=\"default-src 'none'; style-src 'unsafe-inline'\">\n\
         <title>{title}</title><style>\n{style}</style></head>\n<body><main>\n\
         <p class=aside>{origin}</p><h1>{title}</h1>\n{body}</main></body></html>\n"
    )
}

/// Returns the main section: the finding, the other unmet expectations, and the verdict on each history.
fn verdict(outcome: &Outcome) -> String {
    let class = match outcome.judgement.conclusion() {
        Conclusion::Passed => "good",
        Conclusion::Wrong => "bad",
        Conclusion::Undecided | Conclusion::NotStarted => "unknown",
    };
    let (count, missed) =
        (outcome.judgement.expectations.len(), outcome.judgement.expectations.iter().filter(|one| !one.is_met).count());
    let mut notes: Vec<String> = outcome.judgement.causes.iter().map(|cause| format!("cause: {cause}")).collect();
    if outcome.judgement.conclusion() == Conclusion::Wrong {
        notes.extend(outcome.judgement.failure.iter().map(|failure| format!("the run was aborted: {failure}")));
        notes.extend((count > 1 && missed > 0).then(|| format!("{missed} of {count} expectations are not met")));
    }
    let note = |note: &String| format!("<p>{}.</p>", escape(capitalised(note).trim_end_matches('.')));
    format!(
        "<p class='verdict {class}'>{}</p>\n{}{}",
        escape(&outcome.judgement.headline),
        findings(outcome, |one| outcome.judgement.has_begun() && (!one.is_met || one.history.is_some())),
        notes.iter().chain(&outcome.judgement.notes).map(note).collect::<String>()
    )
}

fn findings(outcome: &Outcome, is_shown: impl Fn(&Finding) -> bool) -> String {
    let mut all: Vec<_> = outcome.judgement.findings().collect();
    all.retain(|one| outcome.judgement.shows(one) && is_shown(one));
    if all.is_empty() {
        return String::new();
    }
    // List unmet expectations first. Within each group, the steady state comes last, because it is the least interesting.
    all.sort_by_key(|one| (one.is_met, one.place.starts_with("steady")));
    let (items, more) = limited(all.into_iter().map(|one| {
        let class = match (one.is_met, one.is_undecided) {
            (true, _) => "good",
            (false, true) => "unknown",
            (false, false) => "bad",
        };
        let mark = one.mark();
        let list = |lines: &[String]| lines.iter().map(|line| format!("<div class=aside>{}</div>", escape(line))).collect::<String>();
        let details = one.history.as_ref().map(|judged| {
            let (proof, clients, file) = (proof::draw(&judged.verdict.proof), list(&judged.verdict.clients), escape(&judged.file));
            let cycle = cycle::draw(&judged.load, &judged.verdict.cycle);
            format!("{proof}{cycle}<details><summary>Outages and latencies</summary>{clients}<a href='{file}'>The client history</a></details>")
        });
        let sentence = match &one.history {
            // The headline already has this verdict.
            Some(judged) if outcome.judgement.headline.ends_with(&one.sentence) && !judged.verdict.evidence.is_empty() => {
                format!("Expected: {}", prose(&one.text))
            }
            // A consistency verdict quotes database values, which must appear verbatim, so backticks are not treated as markup.
            Some(_) => escape(&one.sentence),
            None if outcome.judgement.headline.ends_with(&one.sentence) && !one.place.is_empty() => {
                format!("Expected: {} ({})", prose(&one.text), escape(&one.place))
            }
            None => prose(&one.sentence),
        };
        format!("<li><b class={class}>{mark}</b><div>{sentence}{}{}</div></li>", list(&one.evidence()), details.unwrap_or_default())
    }));
    format!("<ul class=findings>{items}</ul>{more}")
}

fn faults(outcome: &Outcome) -> String {
    if outcome.faults.is_empty() {
        return String::new();
    }
    let row = |one: &FaultEffect| {
        let counts = |of: fn(&Acknowledged) -> Counts| {
            let line = |(load, acknowledged): (&String, &Acknowledged)| {
                let Counts { writes, reads } = of(acknowledged);
                let load = if one.acknowledged.len() > 1 { format!("{}: ", escape(load)) } else { String::new() };
                let has_reads = acknowledged.before.reads + acknowledged.during.reads + acknowledged.after.reads > 0;
                let reads = if has_reads { format!(", {reads}&nbsp;reads") } else { String::new() };
                format!("<div>{load}{writes}&nbsp;writes{reads}</div>")
            };
            one.acknowledged.iter().map(line).collect::<String>()
        };
        vec![
            escape(&one.fault),
            format!("{} to {}", time(one.since_ms), time(one.until_ms)),
            if one.pods.is_empty() { "none".to_owned() } else { escape(&some_names(&one.pods)) },
            counts(|one| one.before),
            counts(|one| one.during),
            counts(|one| one.after),
        ]
    };
    let columns = ["Fault", "Time", "Pods touched", "Acknowledged before", "During", "After"];
    let shown = if outcome.changes.is_empty() { &columns[..3] } else { &columns[..] };
    format!("<div class=long>{}</div>", table(shown, outcome.faults.iter().map(row)))
}

fn around_faults(outcome: &Outcome) -> String {
    if outcome.around_faults.is_empty() {
        return String::new();
    }
    let row = |line: &requests::Line| {
        vec![
            time(line.at_ms),
            code(&format!("{} {}", line.verb, line.object)),
            line.code.map(|code| code.to_string()).unwrap_or_default(),
            line.revision.to_string(),
            if line.is_hit { format!("<b class=bad>{}</b>", line.remark) } else { line.remark.to_owned() },
        ]
    };
    let one = |around: &requests::Around| {
        let requests = |lines: &[requests::Line]| {
            table(&["Time", "Request", "Code", "Resource version", "Note"], lines.iter().map(row))
        };
        let mut parts =
            vec![format!("<p>{}. {}</p>{}", escape(&around.fault), around.explanation, requests(&around.requests))];
        if !around.last_requests.is_empty() {
            parts.push(format!("<p>The last requests of the run:</p>{}", requests(&around.last_requests)));
        }
        if !around.log.is_empty() {
            parts.push(format!(
                "<p>The operator's log around the fault:</p><pre>{}</pre>",
                escape(&around.log.join("\n"))
            ));
        }
        parts.concat()
    };
    outcome.around_faults.iter().map(one).collect::<String>()
        + "<p class=aside>Leases, Events, watches and many requests that changed nothing are left out. \
           <code>holdfast experiment requests</code> lists all.</p>"
}

fn logs(outcome: &Outcome) -> String {
    let row = |log: &super::Log| {
        let link = format!("<a href='{}'>{}</a>", escape(&log.file), escape(&log.pod));
        let ending = outcome
            .endings
            .iter()
            .find(|one| (&one.pod, &one.container, one.since_ms) == (&log.pod, &log.container, log.since_ms));
        let ended = ending.map(|one| format!("{}: {}", time(one.at_ms), escape(&one.reason)));
        let program = log.program.as_deref().map(code).unwrap_or_default();
        vec![link, escape(&log.container), program, escape(&log.node), time(log.since_ms), ended.unwrap_or_default()]
    };
    let table = table(&["Pod", "Container", "Program", "Node", "Started", "Ended"], outcome.logs.iter().map(row));
    let zero = outcome.began_at.iter().map(|at| format!("<p class=aside>In the logs, +0.0s is {}.</p>", escape(at)));
    table + &zero.collect::<String>()
}

fn story(outcome: &Outcome) -> String {
    let lines = outcome.story.iter().filter(|line| outcome.is_about_holdfast || !line.is_of_servers);
    let (items, more) = limited(lines.map(|line| {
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
    if outcome.holds.is_empty() {
        return String::new();
    }
    let row = |hold: &super::Hold| {
        let lasted = seconds(hold.until_ms.abs_diff(hold.since_ms));
        vec![
            escape(&hold.pod),
            escape(&hold.node),
            time(hold.since_ms),
            lasted,
            escape(hold.exit.as_deref().unwrap_or("it has not ended")),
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
        return String::new();
    }
    let more = Some(outcome.others.len().saturating_sub(COMPARISONS_MAX)).filter(|more| *more != 0);
    let more = more.map(|more| format!(" result.json has {more} more.")).unwrap_or_default();
    let tables: String = outcome.others.iter().take(COMPARISONS_MAX).map(one).collect();
    format!(
        "{tables}<p class=aside>The first row was observed. The others are calculated from the default timeouts of each \
         scheduler, and hold only while no person and no operator intervenes: a force-delete starts a second copy on \
         Kubernetes, too. “Away” is the time without a copy on a node that the servers could reach.{more}</p>"
    )
}

fn state(outcome: &Outcome) -> String {
    let (same, changed): (Vec<_>, Vec<_>) = outcome.state.iter().partition(|one| one.is_same());
    let change = |one: &Compared| match (&one.before, &one.after) {
        (None, after) => escape(format!("new: {}", after.as_deref().unwrap_or_default()).trim_end_matches([':', ' '])),
        (Some(_), None) => "deleted".to_owned(),
        (Some(_), Some(_)) => one.changes.iter().map(|change| format!("<div>{}</div>", escape(change))).collect(),
    };
    let changed = match changed.is_empty() {
        true => "<p class=aside>No object has changed.</p>".to_owned(),
        false => {
            table(&["Changed object", "Change"], changed.into_iter().map(|one| vec![code(&one.object), change(one)]))
        }
    };
    let count = same.len();
    let same = same.into_iter().map(|one| vec![code(&one.object), escape(one.after.as_deref().unwrap_or_default())]);
    let same = table(&["Object", "Before and after"], same);
    format!("{changed}<details><summary>{count} objects are unchanged</summary>{same}</details>")
}

fn again(outcome: &Outcome) -> String {
    format!(
        "<pre>{}</pre><p class=aside>Holdfast {}, {}</p>",
        escape(&outcome.again),
        escape(&outcome.version),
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
