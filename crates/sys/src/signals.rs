//! Signals by their numbers.

use std::ops::RangeInclusive;

use rustix::process::Signal;

/// The real-time signals that programs may use: `SIGRTMIN` to `SIGRTMAX`, as container runtimes count them.
pub const REAL_TIME: RangeInclusive<i32> = 34..=64;

/// The number of the system call behind `sigwait` and `sigtimedwait`.
pub const WAIT_CALL: std::ffi::c_long = libc::SYS_rt_sigtimedwait;

/// The signal with a number, also a real-time one.
#[must_use]
pub fn numbered(number: i32) -> Option<Signal> {
    // SAFETY: the number is a signal of Linux, and not 32 or 33, which the C library keeps for its threads.
    let real_time = || unsafe { Signal::from_raw_unchecked(number) };
    Signal::from_named_raw(number).or_else(|| REAL_TIME.contains(&number).then(real_time))
}
