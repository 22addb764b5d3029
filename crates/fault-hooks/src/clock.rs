//! The clock of runs and faults. It is monotonic, and each process sets it once by the clock of the machine.

use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use rustix::time::{ClockId, clock_gettime};

struct Setting {
    since_1970: Duration,
    since_boot: Duration,
    /// Unlike the time since the boot, it stands still while the machine is suspended.
    instant: Instant,
}

static SETTING: LazyLock<Setting> =
    LazyLock::new(|| Setting { since_1970: since_1970(), since_boot: since_boot(), instant: Instant::now() });

fn since_1970() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

fn since_boot() -> Duration {
    clock_gettime(ClockId::Boottime).try_into().expect("invariant: it is not negative")
}

/// Milliseconds since 1970. No fault and no step of the machine's clock moves it.
pub fn true_ms() -> u64 {
    let now = SETTING.since_1970 + since_boot().saturating_sub(SETTING.since_boot);
    u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
}

/// The same time as [`true_ms`] at an instant, unless the machine has been suspended.
pub fn true_ms_at(instant: Instant) -> u64 {
    let now = SETTING.since_1970 + instant.saturating_duration_since(SETTING.instant);
    u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
}

/// How far the clock of the machine has jumped since this process has set its own, by a step or a suspend.
pub fn clock_jump() -> Duration {
    (SETTING.since_1970 + SETTING.instant.elapsed()).abs_diff(since_1970())
}
