//! The schedules of cron jobs, in the dialect of Kubernetes. The crates for cron read others: they have seconds, number the weekdays
//! differently, or combine day and weekday by another rule.

use domain::cron::Schedule;
use thiserror::Error;

/// The longest schedule. One that lists every value of every field is shorter.
const TEXT_BYTES_MAX: usize = 1_024;

const MACROS: [(&str, &str); 7] = [
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
    ("@monthly", "0 0 1 * *"),
    ("@weekly", "0 0 * * 0"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@hourly", "0 * * * *"),
];

/// Why a text is no schedule.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum ScheduleError {
    /// It is too long.
    #[error("must have at most {TEXT_BYTES_MAX} bytes")]
    TooLong,
    /// It is an interval.
    #[error("@every is not supported, because a job is named after its minute: write the five fields")]
    Interval,
    /// It has more or fewer fields.
    #[error("expected five fields (minute, hour, day, month, weekday) or a word such as @daily")]
    Shape,
    /// A part of a field is wrong.
    #[error("invalid {field} {part:?}: expected *, a value from {min} to {max} or a range, and optionally /STEP")]
    Part {
        /// The name of the field.
        field: &'static str,
        /// The invalid text.
        part: String,
        /// The lowest value of the field.
        min: u64,
        /// The highest one.
        max: u64,
    },
}

/// One of the five fields. `names` are those of its values, from the lowest on.
struct Field {
    name: &'static str,
    min: u64,
    max: u64,
    names: &'static str,
}

const MINUTE: Field = Field { name: "minute", min: 0, max: 59, names: "" };
const HOUR: Field = Field { name: "hour", min: 0, max: 23, names: "" };
const DAY: Field = Field { name: "day", min: 1, max: 31, names: "" };
const MONTH: Field = Field { name: "month", min: 1, max: 12, names: "jan feb mar apr may jun jul aug sep oct nov dec" };
const WEEKDAY: Field = Field { name: "weekday", min: 0, max: 6, names: "sun mon tue wed thu fri sat" };

/// Parses a schedule.
///
/// # Errors
/// The first mistake.
pub fn parse(text: &str) -> Result<Schedule, ScheduleError> {
    if text.len() > TEXT_BYTES_MAX {
        return Err(ScheduleError::TooLong);
    }
    if text.starts_with("@every") {
        return Err(ScheduleError::Interval);
    }
    let text = MACROS.iter().find(|(word, _)| *word == text).map_or(text, |(_, fields)| fields);
    let [minutes, hours, days, months, weekdays] = text.split_whitespace().collect::<Vec<_>>()[..] else {
        return Err(ScheduleError::Shape);
    };
    let is_unrestricted = |field: &str| field.split(',').any(|part| ["*", "?", "*/1", "?/1"].contains(&part));
    Ok(Schedule {
        minutes: MINUTE.bits(minutes)?,
        hours: HOUR.bits(hours)?,
        days: DAY.bits(days)?,
        months: MONTH.bits(months)?,
        weekdays: WEEKDAY.bits(weekdays)?,
        is_either_day: !is_unrestricted(days) && !is_unrestricted(weekdays),
    })
}

impl Field {
    fn bits(&self, text: &str) -> Result<u64, ScheduleError> {
        let Self { name: field, min, max, .. } = *self;
        // As in Kubernetes, a comma may be doubled, or stand at an end.
        let mut parts = text.split(',').filter(|part| !part.is_empty() || text.bytes().all(|byte| byte == b','));
        parts.try_fold(0, |bits, part| {
            let own = self.part(part).ok_or_else(|| ScheduleError::Part { field, part: part.to_owned(), min, max })?;
            Ok(bits | own)
        })
    }

    fn part(&self, text: &str) -> Option<u64> {
        let (range, step) = match text.split_once('/') {
            Some((range, step)) => (range, Some(step.parse::<usize>().ok().filter(|step| *step > 0)?)),
            None => (text, None),
        };
        let (first, last) = match range.split_once('-') {
            _ if ["*", "?"].contains(&range) => (self.min, self.max),
            Some((first, last)) => (self.value(first)?, self.value(last)?),
            None if step.is_some() => (self.value(range)?, self.max),
            None => (self.value(range)?, self.value(range)?),
        };
        (first <= last).then(|| (first..=last).step_by(step.unwrap_or(1)).map(|value| 1 << value).sum())
    }

    fn value(&self, text: &str) -> Option<u64> {
        let named = self.names.split_whitespace().zip(self.min..).find(|(name, _)| name.eq_ignore_ascii_case(text));
        named
            .map(|(_, value)| value)
            .or_else(|| text.parse().ok())
            .filter(|value| (self.min..=self.max).contains(value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::{format_ms, parse_ms};
    use proptest::prelude::*;

    #[test]
    fn the_next_time_is_that_of_kubernetes() {
        // A Wednesday.
        let now_ms = parse_ms("2024-05-01T12:00:00Z").unwrap();
        for (text, next) in [
            ("* * * * *", Some("2024-05-01T12:01:00Z")),
            ("*/25 * * * *", Some("2024-05-01T12:25:00Z")),
            ("50/5 3,11 * * ?", Some("2024-05-02T03:50:00Z")),
            ("0 0 * * MON-tue", Some("2024-05-06T00:00:00Z")),
            ("@weekly", Some("2024-05-05T00:00:00Z")),
            ("@yearly", Some("2025-01-01T00:00:00Z")),
            // With both a day and a weekday, either is enough.
            ("0 0 13 * 5", Some("2024-05-03T00:00:00Z")),
            ("0 0 */10 * 5", Some("2024-05-03T00:00:00Z")),
            ("0 0 13 * */1", Some("2024-05-13T00:00:00Z")),
            ("0 0 29 feb *", Some("2028-02-29T00:00:00Z")),
            ("0 0 1,,2, 1 *", Some("2025-01-01T00:00:00Z")),
            ("0 0 30 2 *", None),
        ] {
            assert_eq!(parse(text).unwrap().next_after(now_ms).map(format_ms).as_deref(), next, "{text}");
        }
    }

    #[test]
    fn mistakes_are_named() {
        for (text, named) in [
            ("", "five fields"),
            ("* * * * * *", "five fields"),
            ("TZ=UTC * * * * *", "five fields"),
            ("@every 1h", "@every"),
            ("60 * * * *", "minute \"60\""),
            ("* 5-3 * * *", "hour \"5-3\""),
            ("* * , * *", "day \"\""),
            ("* * 0 * *", "day \"0\""),
            ("* * * */0 *", "month \"*/0\""),
            ("* * * * 7", "weekday \"7\""),
        ] {
            assert!(parse(text).unwrap_err().to_string().contains(named), "{text}");
        }
    }

    proptest! {
        #[test]
        fn any_text_is_parsed_or_refused(text in "([-*?/,0-9a-z@é]{0,6} ){4}[-*/,0-9]{0,24}") {
            let _ = parse(&text);
        }

        #[test]
        fn no_time_lies_between_the_last_and_the_next(
            text in r"((\*|[1-3]|[1-2]-[3-6])(/[1-9])? ){5}",
            now_ms in 1_000_000_000_000..4_000_000_000_000_u64,
        ) {
            let schedule = parse(&text).unwrap();
            let (last_ms, next_ms) = (schedule.last_until(now_ms).unwrap(), schedule.next_after(now_ms).unwrap());
            prop_assert!(last_ms <= now_ms && now_ms < next_ms);
            prop_assert_eq!(schedule.next_after(last_ms), Some(next_ms));
            prop_assert_eq!(schedule.last_until(next_ms - 1), Some(last_ms));
        }
    }
}
