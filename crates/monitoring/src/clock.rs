//! The difference between two wall clocks. A call with the header [`HEADER`] gets the time of the server in the same header of
//! its answer.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, SystemTime};
use tonic::metadata::MetadataValue;
use tonic::{Request, Response};

/// Milliseconds since 1970.
pub const HEADER: &str = "holdfast-clock-ms";
/// A larger difference is a problem.
const OFFSET_SECONDS_MAX: f64 = 1.0;

static AHEAD_MS: AtomicI64 = AtomicI64::new(0);

/// Makes [`wall_ms`] wrong by this much, for experiments.
pub fn set_ahead(ahead_ms: i64) {
    AHEAD_MS.store(ahead_ms, Ordering::Relaxed);
}

/// Milliseconds since 1970.
pub fn wall_ms() -> u64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX).saturating_add_signed(AHEAD_MS.load(Ordering::Relaxed))
}

/// Makes a request ask for the time of the server.
pub fn asking<T>(mut request: Request<T>) -> Request<T> {
    request.metadata_mut().insert(HEADER, MetadataValue::from(wall_ms()));
    request
}

/// The seconds by which the server's clock is at least ahead (positive) or behind (negative). It was read at some moment of the
/// round trip, so a slow answer never looks like a wrong clock.
pub fn offset<T>(answer: &Response<T>, received_ms: u64, round_trip: Duration) -> Option<f64> {
    let other_ms = answer.metadata().get(HEADER)?.to_str().ok()?.parse::<u64>().ok()? as f64;
    let received_ms = received_ms as f64;
    Some((other_ms - other_ms.clamp(received_ms - round_trip.as_millis() as f64, received_ms)) / 1_000.0)
}

/// A sentence about the clocks of two machines, if they differ too much.
pub fn complaint(other: &str, own: &str, offset_seconds: f64) -> Option<String> {
    let (size, side) = (offset_seconds.abs(), if 0.0 < offset_seconds { "ahead of" } else { "behind" });
    (OFFSET_SECONDS_MAX < size).then(|| format!("the clock of {other} is {size:.1} s {side} the clock of {own}"))
}
