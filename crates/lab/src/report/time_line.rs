//! Draws the time line of a report: steps, faults, the lanes of `lanes.rs`, and the operations of each client.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::changes::{self, Change};
use super::html::{escape, limited, time};
use super::lanes::{Bar, Kind};
use super::{Outcome, Step};

/// The changes of one client are drawn on a grid with so many columns: those that fall on the same point are drawn once.
const COLUMNS: f64 = 1_000.0;
/// Further faults have only their own lanes.
const BANDS_MAX: usize = 50;
/// The width of the mark of a step without its digits, and that of a digit, in a lane on a phone.
const MARK_PERCENT: f64 = 4.0;
const DIGIT_PERCENT: f64 = 3.0;
/// Each with its class and its words, in the order in which they are drawn.
const OUTCOMES: [(changes::Outcome, &str, &str); 4] = [
    (changes::Outcome::Wrong, "wrong", "acknowledged here, and lost or wrong"),
    (changes::Outcome::Failed, "failed", "failed"),
    (changes::Outcome::Unknown, "unknown", "unknown"),
    (changes::Outcome::Ok, "ok", "acknowledged"),
];

pub(super) fn draw(outcome: &Outcome) -> String {
    Axis::of(outcome).time_line(outcome)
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
        let grid = each(&|left, _| format!("<i style='left:{left:.2}%'></i>")) + &self.bands(outcome);
        let lane = |name: &str, content: String| {
            format!(
                "<div class=lane><div class=name>{}</div><div class=track>{grid}{content}</div></div>\n",
                escape(name)
            )
        };
        let ruler = format!("<div class=lane><div></div><div class=ruler>{labels}</div></div>");
        let mut text = ruler + &lane("steps", self.steps(outcome));
        for group in outcome.lanes.chunk_by(|one, other| one.group == other.group) {
            let (lanes, more) =
                limited(group.iter().map(|one| lane(&one.name, one.bars.iter().map(|bar| self.bar(bar)).collect())));
            text += &format!("<h3>{}</h3>{lanes}{more}", group[0].group);
        }
        let mut clients = BTreeMap::<_, Vec<&Change>>::new();
        outcome.changes.iter().for_each(|change| clients.entry((&change.load, &change.name)).or_default().push(change));
        if !clients.is_empty() {
            let (lanes, more) = limited(
                clients
                    .iter()
                    .map(|((load, client), changes)| lane(&format!("{load}, {client}"), self.changes(changes))),
            );
            let is_used =
                |one: &&(changes::Outcome, &str, &str)| outcome.changes.iter().any(|change| change.outcome == one.0);
            let legend: String = OUTCOMES
                .iter()
                .filter(is_used)
                .map(|(_, class, words)| format!("<span class='key {class}'>{words}</span>"))
                .collect();
            text += &format!(
                "<h3>Clients</h3>{lanes}{more}<p class=aside>{legend}<br>One mark for each operation, as wide as it lasted, and the \
                 higher the longer it took.</p>"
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
            Kind::Paused => "paused",
            Kind::NotReady => "unready",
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
            let height = ((change.took_ms.max(1) as f64).log10() * 12.0).min(48.0) as u32;
            (change.outcome, from, to - from, 56 - height)
        };
        let marks: BTreeSet<_> = changes.iter().map(mark).collect();
        let path = |(outcome, class, _): (changes::Outcome, &str, &str)| {
            let line = |(_, x, width, y): &(changes::Outcome, u32, u32, u32)| match outcome {
                changes::Outcome::Wrong => format!("M{} 2V62", x + width),
                _ => format!("M{x} {y}h{width}"),
            };
            let lines: String = marks.iter().filter(|mark| mark.0 == outcome).map(line).collect();
            format!("<path class={class} d='{lines}'/>")
        };
        let paths: String = OUTCOMES.into_iter().map(path).collect();
        format!(
            "<svg viewBox='0 0 {COLUMNS} 64' preserveAspectRatio=none>{paths}</svg>\
             <div class=scale><span>10 s</span><span>100 ms</span><span>1 ms</span></div>"
        )
    }

    /// A numbered mark for each step. Steps at nearly the same time share one.
    fn steps(&self, outcome: &Outcome) -> String {
        const PERCENT_APART_MIN: f64 = 4.0;
        let mut groups: Vec<Vec<(usize, &Step)>> = Vec::new();
        for (number, step) in (1..).zip(&outcome.steps).filter(|(_, step)| 0 <= step.at_ms) {
            let is_near = |group: &&mut Vec<(usize, &Step)>| {
                (self.percent(step.at_ms) - self.percent(group[0].1.at_ms)).abs() < PERCENT_APART_MIN
            };
            match groups.last_mut().filter(is_near) {
                Some(group) => group.push((number, step)),
                None => groups.push(vec![(number, step)]),
            }
        }
        let mark = |group: Vec<(usize, &Step)>| {
            let ((first, step), (last, _)) = (group[0], group[group.len() - 1]);
            let class = if group.iter().any(|(_, step)| step.error.is_some()) { "mark bad" } else { "mark" };
            let title: Vec<_> = group
                .iter()
                .take(10)
                .map(|(_, step)| format!("{} {}", time(step.at_ms), escape(&step.command)))
                .collect();
            let numbers = if first == last { first.to_string() } else { format!("{first}–{last}") };
            let at = self.percent(step.at_ms);
            let width = MARK_PERCENT + DIGIT_PERCENT * numbers.chars().count() as f64;
            let (side, span) = if at + width > 100.0 { (" before", at - width..at) } else { ("", at..at + width) };
            let title = title.join("\n");
            (span, format!("<b class='{class}{side}' style='left:{at:.2}%' title='{title}'>{numbers}</b>"))
        };
        in_rows(groups.into_iter().map(mark)).iter().map(|row| format!("<div class=marks>{row}</div>")).collect()
    }

    /// The times of faults, as a background for all lanes.
    fn bands(&self, outcome: &Outcome) -> String {
        let faults = outcome.lanes.iter().flat_map(|lane| &lane.bars).filter(|bar| bar.kind == Kind::Fault);
        let band = |bar: &Bar| {
            let left = self.percent(bar.since_ms);
            format!("<u style='left:{left:.2}%;width:{:.2}%'></u>", self.percent(bar.until_ms) - left)
        };
        faults.take(BANDS_MAX).map(band).collect()
    }
}

/// Puts each label into the first row in which it covers no other. The labels come from left to right.
fn in_rows(labels: impl IntoIterator<Item = (Range<f64>, String)>) -> Vec<String> {
    let mut rows: Vec<(f64, String)> = Vec::new();
    for (span, label) in labels {
        match rows.iter_mut().find(|(end, _)| *end <= span.start) {
            Some((end, row)) => {
                *end = span.end;
                row.push_str(&label);
            }
            None => rows.push((span.end, label)),
        }
    }
    rows.into_iter().map(|(_, row)| row).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_that_would_cover_each_other_get_different_rows() {
        let labels = [(0.0..13.0, "a"), (5.0..12.0, "b"), (10.0..17.0, "c"), (15.0..22.0, "d")];
        assert_eq!(in_rows(labels.map(|(span, label)| (span, label.to_owned()))), ["ad", "b", "c"]);
    }
}
