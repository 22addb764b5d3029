//! Runs one seed after another on every processor until the time is over. The seeds are the same each time, in the same order,
//! so a failure is due to the change that is tested.

#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "the hunt lasts for a given time")]

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use sim::{generate, judged, judged_twice};

/// The variable that says how many seconds the hunt lasts.
const VARIABLE: &str = "HOLDFAST_HUNT_SECONDS";
const SECONDS_DEFAULT: u64 = 2;
/// One of so many runs is done twice.
const TWICE_EVERY: u64 = 16;

#[test]
fn no_seed_breaks_a_promise() {
    let seconds = std::env::var(VARIABLE).map_or(SECONDS_DEFAULT, |text| text.parse().expect("a number of seconds"));
    let until = Instant::now() + Duration::from_secs(seconds);
    let (last, failures) = (AtomicU64::new(0), Mutex::new(Vec::new()));
    let work = || {
        while Instant::now() < until {
            let seed = 1 + last.fetch_add(1, Ordering::Relaxed);
            let scenario = generate::scenario(seed);
            let is_twice = seed.is_multiple_of(TWICE_EVERY);
            let judged = if is_twice { judged_twice(&scenario) } else { judged(&scenario, |_| {}) };
            if let Some(violation) = judged.ended.violation {
                failures.lock().unwrap().push(format!("{violation}\n  again: holdfast sim --seed {seed} --trace"));
                return;
            }
        }
    };
    let processors = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    std::thread::scope(|scope| (0..processors).for_each(|_| drop(scope.spawn(work))));
    let last = last.into_inner();
    println!("{last} seeds in {seconds} s; {VARIABLE} sets the time");
    let failures = failures.into_inner().unwrap();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert_ne!(last, 0, "the hunt ran nothing");
}
