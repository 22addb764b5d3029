//! The failure rate of a scenario, and the number of passing runs needed to show that it is fixed.

use std::fmt;
use std::str::FromStr;

/// The accepted probability that an unfixed program passes all repetitions. The goal is under 5%. This is half of that, because
/// a few runs often overestimate the rate of a rare failure.
const LUCK_MAX: f64 = 0.025;
const TIMES_MAX: u32 = 50;
/// A rate counts as measured after this many failures, or after `MEASURED_RUNS` runs.
const MEASURED_FAILURES: u32 = 4;
const MEASURED_RUNS: u32 = 20;

/// The number of failed runs of a scenario, out of all its runs. At least one run has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rate {
    failed: u32,
    runs: u32,
}

impl Rate {
    pub const ONCE: Self = Self { failed: 1, runs: 1 };

    pub fn new(failed: u32, runs: u32) -> Option<Self> {
        (1..=runs).contains(&failed).then_some(Self { failed, runs })
    }

    /// Returns the rate after one more run.
    pub fn after(self, has_failed: bool) -> Self {
        Self { failed: self.failed + u32::from(has_failed), runs: self.runs + 1 }
    }

    pub const fn has_never_passed(self) -> bool {
        self.failed == self.runs
    }

    /// Returns whether at least four runs of five fail.
    pub const fn is_high(self) -> bool {
        self.failed * 5 >= self.runs * 4
    }

    pub const fn is_measured(self) -> bool {
        self.has_never_passed() || self.failed >= MEASURED_FAILURES || self.runs >= MEASURED_RUNS
    }

    /// Returns the chance that an unfixed program passes this many runs in a row, by Laplace's rule of succession. The first failure is
    /// left out, because the counting only began with it.
    fn luck(self, passes: u32) -> f64 {
        let [passed, runs] = [self.runs - self.failed, self.runs].map(f64::from);
        (1..=passes).map(f64::from).map(|next| (passed + next) / (runs + next)).product()
    }

    /// Returns how many passes in a row show that the failure is fixed.
    pub fn times(self) -> u32 {
        if self.has_never_passed() {
            return 1;
        }
        (1..TIMES_MAX).find(|passes| self.luck(*passes) < LUCK_MAX).unwrap_or(TIMES_MAX)
    }

    /// Describes how often `passes` consecutive passes would happen by luck, such as `about once in 22 times`.
    pub fn luck_in_words(self, passes: u32) -> String {
        match self.luck(passes).recip().round() {
            ..2.0 => "more often than not".to_owned(),
            times @ ..1_000.0 => format!("about once in {times} times"),
            _ => "less than once in 1000 times".to_owned(),
        }
    }

    /// Returns the field `repeat` of a scenario with this rate.
    pub fn to_repeat(self) -> serde_json::Value {
        serde_json::json!({"times": self.times(), "failed": self.to_string()})
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.failed, self.runs)
    }
}

impl FromStr for Rate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let count = |word: &str| word.parse::<u16>().ok().map(u32::from);
        let rate = text.split_once(" of ").and_then(|(failed, runs)| Self::new(count(failed)?, count(runs)?));
        rate.ok_or_else(|| format!("expected the failed runs and all runs, such as `2 of 6`, not {text:?}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rarer_failure_needs_more_passes() {
        for (text, times, luck) in [
            ("7 of 7", 1, "about once in 8 times"),
            ("6 of 7", 4, "about once in 66 times"),
            ("4 of 8", 10, "about once in 44 times"),
            ("4 of 20", 28, "about once in 40 times"),
            ("1 of 20", 50, "about once in 4 times"),
        ] {
            let rate: Rate = text.parse().unwrap();
            assert_eq!((rate.times(), rate.luck_in_words(rate.times()).as_str()), (times, luck), "{rate}");
        }
        for text in ["0 of 3", "4 of 3", "3", "-1 of 2", "1 of 99999999999"] {
            assert!(text.parse::<Rate>().is_err(), "{text}");
        }
    }

    /// Measures each finding's failure rate as a search would, then reruns its scenario against the unfixed program.
    #[test]
    fn unfixed_program_rarely_passes() {
        const FINDINGS: u32 = 20_000;
        let mut rng = fastrand::Rng::with_seed(1);
        // A scenario that fails six runs in seven may appear to fail always. One pass then counts as a fix, so its bound is higher.
        for (share, luck_max) in [(0.11, 0.05), (0.2, 0.05), (0.35, 0.05), (0.5, 0.05), (0.85, 0.07), (1.0, 0.0)] {
            let mut passes = 0;
            for _ in 0..FINDINGS {
                let mut rate = Rate::ONCE;
                while rate.runs < 7 || !rate.is_measured() {
                    rate = rate.after(rng.f64() < share);
                }
                passes += u32::from((0..rate.times()).all(|_| rng.f64() >= share));
            }
            let luck = f64::from(passes) / f64::from(FINDINGS);
            assert!(luck <= luck_max, "{share}: {luck}");
        }
    }
}
