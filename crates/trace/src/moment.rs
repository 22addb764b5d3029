//! Moments of the past, as command lines name them.

use std::str::FromStr;

use console::duration;

use crate::Error;
use crate::Trace;

const DAY_MS: u64 = 86_400_000;

/// The value of `--at`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    Revision(u64),
    /// Milliseconds since 1970.
    Time(u64),
    /// Milliseconds since the last midnight in UTC before which it has been.
    OfDay(u64),
    AfterBeginning(u64),
    BeforeEnd(u64),
}

impl FromStr for Moment {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let of_day = || api::time::parse_ms(&format!("1970-01-01T{text}Z")).ok().map(Self::OfDay);
        let moment = match text.split_at_checked(1) {
            Some(("+", time)) => duration::parse_ms(time).ok().map(Self::AfterBeginning),
            Some(("-", time)) => duration::parse_ms(time).ok().map(Self::BeforeEnd),
            _ => text
                .parse()
                .ok()
                .map(Self::Revision)
                .or_else(|| api::time::parse_ms(text).ok().map(Self::Time))
                .or_else(of_day),
        };
        moment.ok_or_else(|| {
            format!("invalid moment {text:?}: expected a revision (327), +10s, -30s, or a time in UTC (02:21:06, 2030-01-31T02:21:06Z)")
        })
    }
}

impl Moment {
    /// Its time, if it is one that does not depend on a scenario. `end_ms` is the present, or the end of a run.
    pub const fn time(self, end_ms: u64) -> Option<u64> {
        match self {
            Self::Time(at_ms) => Some(at_ms),
            Self::OfDay(ms) => Some(end_ms.saturating_sub((end_ms % DAY_MS + DAY_MS - ms) % DAY_MS)),
            Self::BeforeEnd(ms) => Some(end_ms.saturating_sub(ms)),
            Self::Revision(_) | Self::AfterBeginning(_) => None,
        }
    }
}

/// Two moments; one that is left out is the beginning or the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Range {
    pub from: Option<Moment>,
    pub to: Option<Moment>,
}

impl FromStr for Range {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (from, to) = text.split_once("..").ok_or("expected FROM..TO, such as +14s..+17s or 300..")?;
        let moment = |text: &str| (!text.is_empty()).then(|| text.parse()).transpose();
        Ok(Self { from: moment(from)?, to: moment(to)? })
    }
}

/// A place in a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// How many batches were committed.
    pub count: usize,
    pub at_ms: u64,
}

impl Trace {
    pub fn end(&self) -> Position {
        Position { count: self.log.batches.len(), at_ms: self.facts.ended_ms }
    }

    fn beginning(&self) -> Position {
        Position {
            count: 0,
            at_ms: self.facts.commits.first().map_or(u64::MAX, |at_ms| *at_ms).min(self.facts.began_ms),
        }
    }

    /// The events of a batch take effect together, so a revision within one stands for its end.
    pub fn find(&self, moment: Moment) -> Result<Position, Error> {
        let (first, last, end) = (self.log.start.revision.0, self.log.end.revision.0, self.end());
        let outside = || Error::Outside {
            first: (first, self.facts.time(self.beginning().at_ms)),
            last: (last, self.facts.time(end.at_ms)),
        };
        let at_ms = match moment {
            Moment::Revision(revision) if revision < first || last < revision => return Err(outside()),
            Moment::Revision(revision) => {
                let count = self.log.batches.partition_point(|batch| batch.base.0 < revision);
                let at_ms = self.facts.commits[..count].last().copied();
                return Ok(at_ms.map_or(self.beginning(), |at_ms| Position { count, at_ms }));
            }
            Moment::AfterBeginning(ms) => self.facts.began_ms.saturating_add(ms),
            Moment::Time(_) | Moment::OfDay(_) | Moment::BeforeEnd(_) => moment.time(end.at_ms).ok_or_else(outside)?,
        };
        if at_ms < self.beginning().at_ms || end.at_ms < at_ms {
            return Err(outside());
        }
        Ok(Position { count: self.count_at(at_ms), at_ms })
    }

    pub fn find_range(&self, range: Range) -> Result<(Position, Position), Error> {
        let from = range.from.map_or(Ok(self.beginning()), |moment| self.find(moment))?;
        let to = range.to.map_or(Ok(self.end()), |moment| self.find(moment))?;
        if to.count < from.count || to.at_ms < from.at_ms {
            return Err(Error::ReversedRange);
        }
        Ok((from, to))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use domain::id::Revision;
    use domain::{Batch, Event};
    use sim::recording::Recording;

    use super::*;
    use timeline::facts::Facts;

    #[test]
    fn a_moment_is_found_or_refused_with_the_known_range() {
        let batch = |base| {
            let events = vec![Event::NodeCordoned { node: "n1".into() }; 2];
            Arc::new(Batch { base: Revision(base), events, ..Batch::default() })
        };
        let at = |ms| DAY_MS - 2_000 + ms;
        let facts = Facts {
            began_ms: at(500),
            ended_ms: at(9_000),
            commits: [0, 1_000, 3_000].map(at).into(),
            ..Facts::default()
        };
        let trace = Trace { log: Recording::of(Arc::default(), [0, 2, 4].map(batch).into()), facts };
        let count = |text: &str| {
            trace.find(text.parse().unwrap()).map(|position| position.count).map_err(|error| error.to_string())
        };
        for (text, expected) in [
            ("0", 0),
            ("3", 2),
            ("4", 2),
            ("+0.4s", 1),
            ("+500ms", 2),
            ("-6s", 3),
            ("23:59:59", 2),
            ("00:00:01", 3),
            ("1970-01-01T23:59:58Z", 1),
        ] {
            assert_eq!(count(text), Ok(expected), "{text}");
        }
        for text in ["7", "+9s", "-10s", "12:00:00", "+9999999999999h"] {
            let refusal = text.parse().map_or_else(|error| error, |moment| trace.find(moment).unwrap_err().to_string());
            assert!(
                refusal.contains("to revision 6 (+8.5s)") || refusal.contains("invalid moment"),
                "{text}: {refusal}"
            );
        }
        assert!(trace.find_range("4..2".parse().unwrap()).is_err());
        assert_eq!(trace.find_range("..".parse().unwrap()).map(|(from, to)| (from.count, to.count)).unwrap(), (0, 3));
    }
}
