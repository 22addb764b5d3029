//! Times as objects show them: milliseconds since 1970 inside, RFC 3339 in UTC outside. Never asks a clock.

use jiff::Timestamp;
use thiserror::Error;

/// Why a text is no time.
#[derive(Debug, Error)]
pub enum TimeError {
    /// Not RFC 3339.
    #[error("invalid time {text:?}: expected a value such as 2024-05-01T12:00:00Z")]
    NotRfc3339 {
        /// The invalid text.
        text: String,
        /// The error of the parser.
        source: jiff::Error,
    },
    /// Before the count begins.
    #[error("invalid time {text:?}: must not be before 1970")]
    Before1970 {
        /// The invalid text.
        text: String,
    },
}

/// Writes a time: "2024-05-01T12:00:00Z", with milliseconds where there are any. Times beyond the year 9999 show as its end.
#[must_use]
pub fn format_ms(ms_since_epoch: u64) -> String {
    if ms_since_epoch.is_multiple_of(1000) {
        format!("{:.0}", timestamp(ms_since_epoch))
    } else {
        format_with_ms(ms_since_epoch)
    }
}

/// Writes a time with milliseconds, also on a whole second: "2024-05-01T12:00:00.000Z". Kubernetes never writes the time of a creation
/// in this way, so it marks an object as one that was read over gRPC.
#[must_use]
pub fn format_with_ms(ms_since_epoch: u64) -> String {
    format!("{:.3}", timestamp(ms_since_epoch))
}

fn timestamp(ms_since_epoch: u64) -> Timestamp {
    Timestamp::from_millisecond(i64::try_from(ms_since_epoch).unwrap_or(i64::MAX)).unwrap_or(Timestamp::MAX)
}

/// A length of time in two units at most, as kubectl writes it: 3m12s.
#[must_use]
pub fn format_duration_ms(ms: u64) -> String {
    let pair = |big: u64, big_unit, small: u64, small_unit| match small {
        0 => format!("{big}{big_unit}"),
        _ => format!("{big}{big_unit}{small}{small_unit}"),
    };
    let seconds = ms / 1_000;
    let (minutes, hours) = (seconds / 60, seconds / 3_600);
    let (days, years) = (hours / 24, hours / 24 / 365);
    match seconds {
        0..120 => format!("{seconds}s"),
        120..600 => pair(minutes, "m", seconds % 60, "s"),
        600..10_800 => format!("{minutes}m"),
        10_800..28_800 => pair(hours, "h", minutes % 60, "m"),
        28_800..172_800 => format!("{hours}h"),
        172_800..691_200 => pair(days, "d", hours % 24, "h"),
        _ if years < 2 => format!("{days}d"),
        _ if years < 8 => pair(years, "y", days % 365, "d"),
        _ => format!("{years}y"),
    }
}

/// Parses a time with any offset. Fractions of a millisecond are cut off.
///
/// # Errors
/// If `text` is not RFC 3339, or before 1970.
pub fn parse_ms(text: &str) -> Result<u64, TimeError> {
    let timestamp: Timestamp =
        text.parse().map_err(|source| TimeError::NotRfc3339 { text: text.to_owned(), source })?;
    u64::try_from(timestamp.as_millisecond()).map_err(|_| TimeError::Before1970 { text: text.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_written_and_read_back() {
        let table = [
            (0, "1970-01-01T00:00:00Z"),
            (1_714_564_800_000, "2024-05-01T12:00:00Z"),
            (1_714_564_800_007, "2024-05-01T12:00:00.007Z"),
        ];
        for (ms, text) in table {
            assert_eq!(format_ms(ms), text);
            assert_eq!(parse_ms(text).unwrap(), ms);
        }
        assert!(format_ms(u64::MAX).starts_with("9999-12-3"));
    }

    #[test]
    fn offsets_are_read() {
        assert_eq!(parse_ms("2024-05-01T14:00:00+02:00").unwrap(), 1_714_564_800_000);
    }

    #[test]
    fn what_is_no_time_is_refused() {
        for text in ["", "yesterday", "2024-05-01", "1714564800000"] {
            assert!(matches!(parse_ms(text), Err(TimeError::NotRfc3339 { .. })), "{text}");
        }
        assert!(matches!(parse_ms("1969-12-31T23:59:59Z"), Err(TimeError::Before1970 { .. })));
    }
}
