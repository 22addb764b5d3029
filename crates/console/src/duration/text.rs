//! Lengths of time as flags and scenarios have them.

/// The units of lengths of time, in milliseconds.
const UNITS: [(&str, u64); 4] = [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000)];
/// The units of long times.
const LONG_UNITS: [(&str, u64); 4] = [("s", 1_000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)];

/// Reads a length of time: 500ms, 0.5s, 60s, 2m, 1h, 1m30s, or plain seconds.
///
/// # Errors
/// The text is no such length.
pub fn parse_ms(text: &str) -> Result<u64, String> {
    parse(text, &UNITS, "500ms, 60s, 2m or 1h")
}

/// Reads a long time: 60s, 12h, 90d, or plain seconds.
///
/// # Errors
/// The text is no such length.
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

/// An exact length of time: `90s`, or `1500ms`.
#[must_use]
pub fn to_text(ms: u64) -> String {
    if ms.is_multiple_of(1_000) { format!("{}s", ms / 1_000) } else { format!("{ms}ms") }
}

#[cfg(test)]
mod tests {
    use super::*;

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
