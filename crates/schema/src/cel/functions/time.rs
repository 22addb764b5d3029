//! The functions of durations and times in which the library differs from Kubernetes.

use super::Argument::{self, Other, Text};
use super::{Boxed, call_library, failure, integer, string};
use crate::cel::{Outcome, cost};
use crate::custom::format::is_go_duration;
use cel::common::types::{CelDuration, CelTimestamp};
use cel::common::value::CowVal;

const SECOND: i64 = 1_000_000_000;
/// The units of the format `duration`: their symbols, the beginning of their word, and their nanoseconds.
const UNITS: [(&[&str], &str, i64); 8] = [
    (&["ns"], "nano", 1),
    (&["us", "µs"], "micro", 1_000),
    (&["ms"], "milli", 1_000_000),
    (&["s"], "sec", SECOND),
    (&["m"], "min", 60 * SECOND),
    (&["h", "hr"], "hour", 3_600 * SECOND),
    (&["d"], "day", 86_400 * SECOND),
    (&["w", "wk"], "week", 604_800 * SECOND),
];

pub(super) fn call(name: &str, arguments: &[Argument<'_, '_>]) -> Outcome<Option<Boxed<'static>>> {
    match (name, arguments) {
        ("duration", [Text(text)]) => duration(text).map(Some),
        ("int", [Other(value)]) => {
            Ok(value.downcast_ref::<CelDuration>().and_then(|duration| duration.inner().num_nanoseconds()).map(integer))
        }
        // Without a zone, the parts of a time are those in UTC.
        (_, [Other(value)]) if name.starts_with(".get") => {
            let Some(time) = value.downcast_ref::<CelTimestamp>() else { return Ok(None) };
            let in_utc = CelTimestamp::from(time.inner().to_utc().fixed_offset());
            Ok(Some(call_library(name, vec![CowVal::owned(in_utc)])?.into_owned()))
        }
        _ => Ok(None),
    }
}

/// Reads a duration such as `1h30m`. The library alone would ignore any text after it.
pub(crate) fn duration(text: &str) -> Outcome<Boxed<'static>> {
    cost::spend(2 * text.len())?;
    if !is_go_duration(text) {
        return Err(failure("duration", "expected a duration such as 1h30m"));
    }
    parse("duration", &text.trim_start_matches('+').replace(['µ', 'μ'], "u"))
}

/// Reads a duration such as `2 days 1h`, which only a field can have.
pub(crate) fn duration_in_words(text: &str) -> Option<Boxed<'static>> {
    let text = text.to_lowercase();
    let mut rest = text.as_str();
    let mut total: i64 = 0;
    while let Some(start) = rest.find(|char: char| char.is_ascii_digit()) {
        let digits = rest[start..].split(|char: char| !char.is_ascii_digit()).next()?;
        rest = rest[start + digits.len()..].trim_start();
        let unit = rest.split(|char: char| !char.is_alphabetic()).next()?;
        if let Some((.., nanos)) =
            UNITS.iter().find(|(symbols, word, _)| symbols.contains(&unit) || unit.starts_with(word))
        {
            total = total.checked_add(nanos.checked_mul(digits.parse().ok()?)?)?;
        }
    }
    parse("duration", &format!("{total}ns")).ok()
}

pub(crate) fn timestamp(text: &str) -> Outcome<Boxed<'static>> {
    parse("timestamp", text)
}

fn parse(function: &str, text: &str) -> Outcome<Boxed<'static>> {
    call_library(function, vec![string(text).into()]).map(CowVal::into_owned)
}
