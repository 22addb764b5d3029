//! Pauses between attempts. They are random, so that agents that have failed together do not retry together.

/// Exponential back-off with jitter.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    next_ms: u64,
    max_ms: u64,
}

impl Backoff {
    /// The limit of a pause begins at `first_ms`, and doubles up to `max_ms`.
    #[must_use]
    pub const fn new(first_ms: u64, max_ms: u64) -> Self {
        Self { next_ms: first_ms, max_ms }
    }

    /// The next pause: at least half of its limit. `random` is any random number.
    pub fn pause_ms(&mut self, random: u64) -> u64 {
        let limit_ms = self.next_ms.min(self.max_ms);
        self.next_ms = limit_ms.saturating_mul(2);
        limit_ms - random % (limit_ms / 2 + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_spread_over_the_upper_half_of_a_growing_limit() {
        let mut backoff = Backoff::new(100, 500);
        for limit_ms in [100, 200, 400, 500, 500] {
            let pauses: std::collections::BTreeSet<u64> =
                (0..1_000).map(|random| { backoff }.pause_ms(random)).collect();
            assert!(pauses.into_iter().eq(limit_ms / 2..=limit_ms));
            backoff.pause_ms(7);
        }
    }
}
