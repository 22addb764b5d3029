//! Log lines about problems that last: the first after a short time, more while the problem lasts, and one at its end.

use jiff::Timestamp;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A shorter problem is not logged: an election or a restart is normal.
const PATIENCE: Duration = Duration::from_secs(3);
/// The pause between two lines is as long as the problem has lasted, within these limits.
const PAUSE_MIN: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// The present problems of a process, by a short name.
#[derive(Debug, Default)]
pub struct Problems(BTreeMap<String, Problem>);

#[derive(Debug)]
struct Problem {
    since: Instant,
    /// `None` before the first line.
    next_line_at: Option<Instant>,
    /// `None` unless it was noted since the last review.
    sentence: Option<String>,
}

/// A line for the log.
#[derive(Debug, PartialEq, Eq)]
pub struct Line {
    /// The name of the problem.
    pub problem: String,
    /// Its description; `None` if it has ended.
    pub sentence: Option<String>,
    /// How long it has lasted, on the monotonic clock.
    pub lasted: Duration,
}

impl Problems {
    /// Records that a problem exists now. `since` counts only if the problem is new.
    pub fn note(&mut self, name: &str, since: Instant, sentence: String) {
        let new = Problem { since, next_line_at: None, sentence: None };
        self.0.entry(name.to_owned()).or_insert(new).sentence = Some(sentence);
    }

    /// The lines that are due. Problems that were not noted since the last review have ended.
    pub fn review(&mut self, now: Instant) -> Vec<Line> {
        let mut lines = Vec::new();
        self.0.retain(|name, problem| {
            let (sentence, lasted) = (problem.sentence.take(), now.duration_since(problem.since));
            let lasts = sentence.is_some();
            if problem.next_line_at.map_or(lasts && PATIENCE <= lasted, |at| !lasts || at <= now) {
                problem.next_line_at = Some(now + lasted.clamp(PAUSE_MIN, PAUSE_MAX));
                lines.push(Line { problem: name.clone(), sentence, lasted });
            }
            lasts
        });
        lines
    }
}

impl Line {
    /// Writes it to the log.
    pub fn log(&self) {
        let (problem, seconds) = (&self.problem, self.lasted.as_secs());
        let since = Timestamp::now().checked_sub(self.lasted).unwrap_or(Timestamp::UNIX_EPOCH);
        let since = format!("{since:.0}");
        match &self.sentence {
            Some(sentence) => tracing::warn!(problem, %since, seconds, "{sentence}"),
            None => tracing::info!(problem, %since, seconds, "a problem has ended"),
        }
    }
}
