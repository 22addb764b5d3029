//! Lengths of time on the command line and in tables, in kubectl's form: `3m12s`.

mod text;

use std::sync::{Once, OnceLock};
use std::time::{SystemTime, UNIX_EPOCH};

pub use messages::time::format_duration_ms as format_ms;

pub use self::text::{parse_long_ms, parse_ms, to_text};
use crate::print;

/// A time may be this far in the future and still count as now.
const AHEAD_MS_MAX: u64 = 5_000;

/// Milliseconds since 1970, on a monotonic clock.
pub fn now_ms() -> u64 {
    fault_hooks::true_ms()
}

/// Milliseconds since 1970, on the clock of the machine.
pub fn wall_ms() -> u64 {
    unix_ms(SystemTime::now())
}

static SHOWN_MS: OnceLock<u64> = OnceLock::new();

/// The time up to which ages count: the present, or the moment of the past that this process shows.
pub fn shown_ms() -> u64 {
    SHOWN_MS.get().copied().unwrap_or_else(wall_ms)
}

/// From now on, ages count up to this stamp of the cluster.
pub fn show_past(at_ms: u64) {
    SHOWN_MS.get_or_init(|| at_ms);
}

/// Whether ages count up to a moment of the past.
pub fn shows_past() -> bool {
    SHOWN_MS.get().is_some()
}

/// A time in milliseconds since 1970.
pub fn unix_ms(time: SystemTime) -> u64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// The time since a timestamp of an object.
pub fn age(timestamp: &str) -> String {
    match messages::time::parse_ms(timestamp) {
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
}
