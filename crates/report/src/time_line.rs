//! Draws the time line of a report: steps, faults, the lanes of `lanes.rs`, and the operations of each client.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use verdict::evaluation::Judged;

use super::changes::{self, Change};
use super::html::{escape, limited, time};
use super::lanes::{Bar, Kind, Lane, OWN_GROUPS};
use super::{Outcome, Step, cycle};

/// The number of columns of the grid on which a client's changes are drawn. Changes in the same column are drawn once.
const COLUMNS: f64 = 1_000.0;
/// At most this many faults get a background band. The others have only their lanes.
const BANDS_MAX: usize = 50;
/// The width of a step's mark without its digits, in percent of a lane's width on a phone. Each digit adds `DIGIT_PERCENT`.
const MARK_PERCENT: f64 = 4.0;
const DIGIT_PERCENT: f64 = 3.0;
/// The maximum number of bars in a lane.
const BARS_MAX: usize = 2_000;
/// The number of leading and trailing characters that a wide page shows of a long word in a lane's name.
const WORD_ENDS: [usize; 2] = [10, 14];
/// The outcomes of operations in drawing order, each as (outcome, is a read, CSS class, label).
const OUTCOMES: [(changes::Outcome, bool, &str, &str); 8] = [
    (changes::Outcome::Wrong, false, "wrong", "write that is lost or wrong"),
    (changes::Outcome::Wrong, true, "wrong read", "read that is wrong"),
    (changes::Outcome::Failed, false, "failed", "failed write"),
    (changes::Outcome::Failed, true, "failed read", "failed read"),
    (changes::Outcome::Unknown, false, "unknown", "write with an unknown outcome"),
    (changes::Outcome::Unknown, true, "unknown read", "read without a response"),
    (changes::Outcome::Ok, false, "ok", "acknowledged write"),
    (changes::Outcome::Ok, true, "ok read", "read"),
];
/// The kinds of bars in the lanes of pods, each with its CSS class and its label.
const POD_BARS: [(Kind, &str, &str); 6] = [
    (Kind::Running, "running", "runs"),
    (Kind::Failing, "failing", "operations fail"),
    (Kind::Paused, "paused", "paused"),
    (Kind::NotReady, "unready", "not ready"),
    (Kind::Held, "held", "held"),
    (Kind::TwoAtOnce, "twice", "two at once"),
];
const WRITES: [(Kind, &str, &str); 4] = [
    (Kind::Create, "create", "creates"),
    (Kind::Change, "change", "changes"),
    (Kind::Delete, "delete", "deletes"),
    (Kind::ForceDelete, "force", "force-deletes"),
];

/// Draws the timeline. Holdfast's own lanes are included only if the report is about Holdfast.
pub(crate) fn draw(outcome: &Outcome) -> String {
    let is_shown = |lane: &Lane| outcome.is_about_holdfast || !OWN_GROUPS.contains(&lane.group);
    let axis = Axis::of(outcome);
    format!("<div class=timeline>{}{}</div>", axis.lanes(outcome, is_shown), axis.clients(outcome))
}

/// Returns the lanes of Holdfast itself.
pub(crate) fn draw_own(outcome: &Outcome) -> String {
    format!("<div class=timeline>{}</div>", Axis::of(outcome).lanes(outcome, |lane| OWN_GROUPS.contains(&lane.group)))
}

/// Renders a lane's name. The middle of each long word is marked up, so that the page can elide it.
pub(crate) fn lane_name(name: &str) -> String {
    let word = |word: &str| {
        let characters: Vec<char> = word.chars().collect();
        let [first, last] = WORD_ENDS;
        if characters.len() <= first + last + 2 {
            return escape(word);
        }
        let end = characters.len() - last;
        let [first, middle, last] = [&characters[..first], &characters[first..end], &characters[end..]]
            .map(|part| escape(&String::from_iter(part)));
        format!("{first}<s><span>{middle}</span></s>{last}")
    };
    format!(
        "<div class=name title='{}'>{}</div>",
        escape(name),
        name.split(' ').map(word).collect::<Vec<_>>().join(" ")
    )
}

/// The time axis, from the left edge of a lane to its right edge.
struct Axis {
    since_ms: i64,
    length_ms: i64,
    /// The background of each lane.
    grid: String,
}

impl Axis {
    fn of(outcome: &Outcome) -> Self {
        let axis =
            Self { since_ms: outcome.since_ms, length_ms: outcome.until_ms - outcome.since_ms, grid: String::new() };
        let lines: String =
            axis.ticks().map(|at_ms| format!("<i style='left:{:.2}%'></i>", axis.percent(at_ms))).collect();
        Self { grid: lines + &axis.bands(outcome), ..axis }
    }

    fn percent(&self, at_ms: i64) -> f64 {
        (100.0 * (at_ms - self.since_ms) as f64 / self.length_ms as f64).clamp(0.0, 100.0)
    }

    fn ticks(&self) -> impl Iterator<Item = i64> {
        let steps = (0..7).flat_map(|power| [1, 2, 5].map(|digit| digit * 100 * 10_i64.pow(power)));
        let step_ms = steps.into_iter().find(|step_ms| self.length_ms / step_ms < 8).unwrap_or(self.length_ms);
        // The time before the first step gets a tick even if it is shorter than a step.
        let half = Some(-step_ms / 2).filter(|at_ms| (self.since_ms..0).contains(at_ms) && self.since_ms > -step_ms);
        let whole = (self.since_ms / step_ms..).map(move |number| number * step_ms);
        half.into_iter().chain(whole.take_while(|at_ms| self.percent(*at_ms) < 96.0))
    }

    fn ruler(&self) -> String {
        let label =
            |at_ms| format!("<span style='left:{:.2}%'>{}s</span>", self.percent(at_ms), at_ms as f64 / 1_000.0);
        format!(
            "<div class=lane><div></div><div class=ruler>{}</div></div>",
            self.ticks().map(label).collect::<String>()
        )
    }

    fn lane(&self, name: &str, content: &str) -> String {
        format!("<div class=lane>{}<div class=track>{}{content}</div></div>\n", lane_name(name), self.grid)
    }

    fn lanes(&self, outcome: &Outcome, is_shown: impl Fn(&Lane) -> bool) -> String {
        let mut text = self.ruler() + &self.lane("steps", &self.steps(outcome));
        let lane = |one: &Lane| {
            self.lane(&one.name, &one.bars.iter().take(BARS_MAX).map(|bar| self.bar(bar)).collect::<String>())
        };
        for group in outcome.lanes.chunk_by(|one, other| one.group == other.group).filter(|group| is_shown(&group[0])) {
            let (lanes, more) = limited(group.iter().map(lane));
            text += &format!("<h3>{}</h3>{lanes}{more}", group[0].group);
            let is_used =
                |(kind, ..): &&(Kind, &str, &str)| group.iter().flat_map(|one| &one.bars).any(|bar| bar.kind == *kind);
            if is_used(&&POD_BARS[0]) {
                let swatch =
                    |(_, class, words): &(Kind, &str, &str)| format!("<span class='swatch {class}'>{words}</span> ");
                text +=
                    &format!("<p class=aside>{}</p>", POD_BARS.iter().filter(is_used).map(swatch).collect::<String>());
            }
            let key = |(_, class, words): &(Kind, &str, &str)| format!("<span class='key {class}'>{words}</span> ");
            let legend: String = WRITES.iter().filter(is_used).map(key).collect();
            if !legend.is_empty() {
                text += &format!(
                    "<p class=aside>{legend}“What happened” lists the writes after the setup. Lease renewals are left out.</p>"
                );
            }
            if group.iter().flat_map(|one| &one.bars).any(|bar| bar.kind == Kind::Picked) {
                text += "<p class=aside>Each pod is asked every few seconds, so a role may have begun earlier and ended later.</p>";
            }
        }
        text
    }

    fn clients(&self, outcome: &Outcome) -> String {
        let mut clients = BTreeMap::<_, Vec<&Change>>::new();
        outcome.changes.iter().for_each(|change| clients.entry((&change.load, &change.name)).or_default().push(change));
        if clients.is_empty() {
            return String::new();
        }
        let lane = |((load, client), changes): (&(&String, &String), &Vec<&Change>)| {
            self.lane(&format!("{load}, {client}"), &self.changes(changes))
        };
        let (lanes, more) = limited(clients.iter().map(lane));
        let judged = outcome.judgement.expectations.iter().filter_map(|one| one.history.as_ref());
        let cycles: String = judged.filter(|one| !one.verdict.cycle.is_empty()).map(|one| self.cycle(one)).collect();
        let used: BTreeSet<_> = outcome.changes.iter().map(|change| (change.outcome, change.is_read)).collect();
        let keys = OUTCOMES.iter().filter(|(outcome, is_read, ..)| used.contains(&(*outcome, *is_read)));
        let legend: String =
            keys.map(|(.., class, words)| format!("<span class='key {class}'>{words}</span> ")).collect();
        format!(
            "<h3>Clients</h3>{cycles}{lanes}{more}{}<p class=aside>{legend}<br>Each mark is one operation. Slower operations have \
             wider and taller marks. A lost write is marked where it was acknowledged.</p>",
            self.ruler()
        )
    }

    /// Returns a lane with a mark for each transaction of a cycle.
    fn cycle(&self, judged: &Judged) -> String {
        let mut steps: Vec<_> = judged.verdict.cycle.iter().collect();
        steps.sort_by_key(|step| step.began_ns);
        let marks = steps.into_iter().map(|step| {
            let id = cycle::id(&judged.load, step);
            let at = self.percent(step.began_ns / 1_000_000);
            let (side, span) = place_of_mark(at, &step.name);
            let name = escape(&step.name);
            (
                span,
                format!("<a class='mark bad{side}' style='left:{at:.2}%' id='mark-{id}' href='#box-{id}'>{name}</a>"),
            )
        });
        let rows: String = in_rows(marks).iter().map(|row| format!("<div class=marks>{row}</div>")).collect();
        self.lane(&format!("{}, the cycle", judged.load), &rows)
    }

    fn bar(&self, bar: &Bar) -> String {
        let class = match bar.kind {
            Kind::Fault => "fault",
            Kind::Leader => "leader",
            Kind::Reachable => "reachable",
            Kind::Unreachable => "unreachable",
            Kind::Running => "running",
            Kind::Failing => "failing",
            Kind::Paused => "paused",
            Kind::NotReady => "unready",
            Kind::Held => "held",
            Kind::TwoAtOnce => "twice",
            Kind::Picked | Kind::Holder => "leader",
            Kind::Status => "status",
            Kind::Create | Kind::Change | Kind::Delete | Kind::ForceDelete => return self.write(bar),
        };
        let (left, text) = (self.percent(bar.since_ms), escape(&bar.text));
        let (width, times) =
            (self.percent(bar.until_ms) - left, format!("{} to {}", time(bar.since_ms), time(bar.until_ms)));
        format!(
            "<div class='bar {class}' style='left:{left:.2}%;width:{width:.2}%' title='{text} {times}'>{text}</div>"
        )
    }

    fn write(&self, bar: &Bar) -> String {
        let class = WRITES.iter().find(|(kind, ..)| *kind == bar.kind).map_or("", |(_, class, _)| class);
        let (left, at) = (self.percent(bar.since_ms), time(bar.since_ms));
        format!("<div class='write {class}' style='left:{left:.2}%' title='{at} {}'></div>", escape(&bar.text))
    }

    fn changes(&self, changes: &[&Change]) -> String {
        let mark = |change: &&Change| {
            let column = |at_ms: i64| (self.percent(at_ms) * COLUMNS / 100.0) as u32;
            let (from, to) = (column(change.at_ms), column(change.at_ms + change.took_ms.cast_signed()));
            let height = ((change.took_ms.max(1) as f64).log10() * 12.0).min(48.0) as u32;
            ((change.outcome, change.is_read), from, to - from, 56 - height)
        };
        let marks: BTreeSet<_> = changes.iter().map(mark).collect();
        let path = |(outcome, is_read, class, _): (changes::Outcome, bool, &str, &str)| {
            let line = |(_, x, width, y): &(_, u32, u32, u32)| match outcome {
                changes::Outcome::Wrong => format!("M{} 2V62", x + width),
                // A read is a thin line with a tick at its beginning.
                _ if is_read => format!("M{x} {}v8m0 -4h{width}", y - 4),
                _ => format!("M{x} {y}h{width}"),
            };
            let lines: String = marks.iter().filter(|mark| mark.0 == (outcome, is_read)).map(line).collect();
            format!("<path class='{class}' d='{lines}'/>")
        };
        let paths: String = OUTCOMES.into_iter().map(path).collect();
        format!(
            "<svg viewBox='0 0 {COLUMNS} 64' preserveAspectRatio=none>{paths}</svg>\
             <div class=scale><span>10 s</span><span>100 ms</span><span>1 ms</span></div>"
        )
    }

    /// Returns a numbered mark for each step. Steps at nearly the same time share one.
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
            let (side, span) = place_of_mark(at, &numbers);
            let title = title.join("\n");
            (span, format!("<b class='{class}{side}' style='left:{at:.2}%' title='{title}'>{numbers}</b>"))
        };
        in_rows(groups.into_iter().map(mark)).iter().map(|row| format!("<div class=marks>{row}</div>")).collect()
    }

    /// Returns the times of faults, as a background for all lanes.
    fn bands(&self, outcome: &Outcome) -> String {
        let faults = outcome.lanes.iter().flat_map(|lane| &lane.bars).filter(|bar| bar.kind == Kind::Fault);
        let band = |bar: &Bar| {
            let left = self.percent(bar.since_ms);
            format!("<u style='left:{left:.2}%;width:{:.2}%'></u>", self.percent(bar.until_ms) - left)
        };
        faults.take(BANDS_MAX).map(band).collect()
    }
}

/// Returns a mark's extra CSS class and its horizontal range in percent. Near the right edge, the mark is drawn left of its time.
fn place_of_mark(at: f64, text: &str) -> (&'static str, Range<f64>) {
    let width = MARK_PERCENT + DIGIT_PERCENT * text.chars().count() as f64;
    if at + width > 100.0 { (" before", at - width..at) } else { ("", at..at + width) }
}

/// Puts each label into the first row where it overlaps no other label. `labels` must be sorted from left to right.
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
    fn reads_and_writes_of_every_outcome_are_drawn() {
        use changes::Outcome::{Failed, Ok, Unknown, Wrong};
        for wanted in [Ok, Failed, Unknown, Wrong].into_iter().flat_map(|outcome| [(outcome, false), (outcome, true)]) {
            assert!(OUTCOMES.iter().any(|(outcome, is_read, ..)| (*outcome, *is_read) == wanted), "{wanted:?}");
        }
    }

    #[test]
    fn labels_that_would_cover_each_other_get_different_rows() {
        let labels = [(0.0..13.0, "a"), (5.0..12.0, "b"), (10.0..17.0, "c"), (15.0..22.0, "d")];
        assert_eq!(in_rows(labels.map(|(span, label)| (span, label.to_owned()))), ["ad", "b", "c"]);
    }
}
