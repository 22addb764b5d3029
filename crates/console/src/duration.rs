//! Lengths of time on the command line and in tables, in kubectl's form: `3m12s`.

use std::sync::{Once, OnceLock};
use std::time::{SystemTime, UNIX_EPOCH};

pub use api::time::format_duration_ms as format_ms;

use crate::print;

/// A time may be this far in the future and still count as now.
const AHEAD_MS_MAX: u64 = 5_000;

/// Milliseconds since 1970.
pub fn now_ms() -> u64 {
    unix_ms(SystemTime::now())
}

static SHOWN_MS: OnceLock<u64> = OnceLock::new();

/// The time up to which ages count: the present, or the moment of the past that this process shows.
pub fn shown_ms() -> u64 {
    SHOWN_MS.get().copied().unwrap_or_else(now_ms)
}

/// From now on, ages count up to this stamp of the cluster.
pub fn show_past(at_ms: u64) {
    SHOWN_MS.get_or_init(|| at_ms);
}

/// A time in milliseconds since 1970.
pub fn unix_ms(time: SystemTime) -> u64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// The time since a timestamp of an object.
pub fn age(timestamp: &str) -> String {
    match api::time::parse_ms(timestamp) {
        Ok(at_ms) => age_at(at_ms, shown_ms()),
        Err(_) => "<unknown>".to_owned(),
    }
}

/// The age of a stamp of the cluster. One in the future is `<invalid>`, as in kubectl, and a warning says why.
pub fn age_at(at_ms: u64, now_ms: u64) -> String {
    static WARNING: Once = Once::new();
    if at_ms <= now_ms + AHEAD_MS_MAX {
        return format_ms(now_ms.saturating_sub(at_ms));
    }
    let ahead = format_ms(at_ms - now_ms);
    WARNING.call_once(|| print::note(format!("warning: the cluster's time is {ahead} ahead of this machine's clock")));
    "<invalid>".to_owned()
}

/// The units of lengths of time, in milliseconds.
const UNITS: [(&str, u64); 4] = [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000)];
/// The same with those of long times.
const LONG_UNITS: [(&str, u64); 4] = [("s", 1_000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)];

/// Reads a length of time: 500ms, 0.5s, 60s, 2m, 1h, 1m30s, or plain seconds.
pub fn parse_ms(text: &str) -> Result<u64, String> {
    parse(text, &UNITS, "500ms, 60s, 2m or 1h")
}

/// The same for a time that is usually short. A plain number still means seconds, and a warning says so.
pub fn parse_short_ms(text: &str) -> Result<u64, String> {
    static WARNING: Once = Once::new();
    if text.parse::<u64>().is_ok_and(|seconds| 0 < seconds) {
        WARNING.call_once(|| print::note(format!("warning: {text} means seconds; for milliseconds, write {text}ms")));
    }
    parse_ms(text)
}

/// Reads a long time: 60s, 12h, 90d, or plain seconds.
pub fn parse_long_ms(text: &str) -> Result<u64, String> {
    parse(text, &LONG_UNITS, "30m, 12h or 90d")
}

fn parse(text: &str, units: &[(&str, u64)], examples: &str) -> Result<u64, String> {
    let wrong = || format!("invalid duration {text:?}: expected a value such as {examples}");
    if let Ok(seconds) = text.parse::<u64>() {
        return seconds.checked_mul(1_000).ok_or_else(wrong);
    }
    let (mut rest, mut total) = (text, 0u64);
    while !rest.is_empty() {
        let is_of_number = |c: char| c.is_ascii_digit() || c == '.';
        let (number, after) = rest.split_at(rest.find(|c| !is_of_number(c)).ok_or_else(wrong)?);
        let (unit, after) = after.split_at(after.find(is_of_number).unwrap_or(after.len()));
        rest = after;
        let (_, unit_ms) = units.iter().find(|(name, _)| *name == unit).ok_or_else(wrong)?;
        let ms = match number.contains('.') {
            true => number
                .parse::<f64>()
                .ok()
                // A fraction of a millisecond would be taken for no time at all.
                .filter(|count| *count == 0.0 || (0.5 / *unit_ms as f64..1e9).contains(count))
                .map(|count| (count * *unit_ms as f64).round() as u64),
            false => number.parse::<u64>().ok().and_then(|count| count.checked_mul(*unit_ms)),
        };
        total = ms.and_then(|ms| total.checked_add(ms)).ok_or_else(wrong)?;
    }
    if text.is_empty() { Err(wrong()) } else { Ok(total) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_in_the_future_has_no_age() {
        assert_eq!([1_000, 4_000, 3_603_000].map(|at_ms| age_at(at_ms, 3_000)), ["2s", "0s", "<invalid>"]);
    }

    #[test]
    fn durations_are_written_as_kubectl_writes_them() {
        let table = [
            (0, "0s"),
            (119_999, "119s"),
            (192_000, "3m12s"),
            (180_000, "3m"),
            (3_600_000, "60m"),
            (11_000_000, "3h3m"),
            (90_000_000, "25h"),
            (180_000_000, "2d2h"),
            (864_000_000, "10d"),
        ];
        for (ms, text) in table {
            assert_eq!(format_ms(ms), text);
        }
    }

    #[test]
    fn durations_are_read() {
        let good = [
            ("5", 5_000),
            ("500ms", 500),
            ("60s", 60_000),
            ("1m30s", 90_000),
            ("1h", 3_600_000),
            ("0.5s", 500),
            ("1.5m2s", 92_000),
        ];
        for (text, ms) in good {
            assert_eq!(parse_ms(text), Ok(ms), "{text}");
        }
        for text in ["", "s", "5x", "-1s", "1.5", "1.5.2s", ".s", "m5", "0.0001s"] {
            assert!(parse_ms(text).is_err(), "{text}");
        }
    }
}
