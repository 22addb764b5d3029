//! Lengths of time as flags and scenarios have them.

use jiff::{Span, SpanRelativeTo};

/// Reads a length of time: 500ms, 0.5s, 60s, 2m, 1h, 1m30s, or plain seconds.
///
/// # Errors
/// The text is no such length.
pub fn parse_ms(text: &str) -> Result<u64, String> {
    parse(text, "500ms, 60s, 2m or 1h")
}

/// Reads a long time: 60s, 12h, 90d, or plain seconds.
///
/// # Errors
/// The text is no such length.
pub fn parse_long_ms(text: &str) -> Result<u64, String> {
    parse(text, "30m, 12h or 90d")
}

fn parse(text: &str, examples: &str) -> Result<u64, String> {
    let with_units = || {
        let length = text.parse::<Span>().ok()?.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
        // A fraction of a millisecond would be taken for no time at all.
        u64::try_from(length.as_millis()).ok().filter(|ms| *ms > 0 || length.is_zero())
    };
    let ms = text.parse::<u64>().map_or_else(|_| with_units(), |seconds| seconds.checked_mul(1_000));
    ms.ok_or_else(|| format!("invalid duration {text:?}: expected a value such as {examples}"))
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
            ("1.5m", 90_000),
            ("0s", 0),
            ("2d", 172_800_000),
        ];
        for (text, ms) in good {
            assert_eq!(parse_ms(text), Ok(ms), "{text}");
        }
        for text in ["", "s", "5x", "-1s", "1.5", "1.5.2s", ".s", "m5", "0.0001s"] {
            assert!(parse_ms(text).is_err(), "{text}");
        }
    }
}
