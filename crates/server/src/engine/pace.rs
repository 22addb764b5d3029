//! Limits how many reports of agents one step of the core takes.
//!
//! The reports of a whole cluster in one step would take seconds. Meanwhile the other servers would receive nothing
//! from this one, and elect another leader. Very small steps, on the other hand, cost a sync each. So the limit shrinks
//! after a slow step, and grows when a step was fast and more reports were waiting.

use domain::Share;
use std::time::Duration;

/// The target duration of a step: a quarter of a tick.
const STEP_MAX: Duration = Duration::from_millis(50);
const PODS_MIN: usize = 128;
const PODS_MAX: usize = 1_024;
/// The limit while clients make small changes, each of which waits for several steps.
const PODS_SHARING: usize = 64;

/// The current limit.
#[derive(Clone, Debug)]
pub(crate) struct Pace {
    pods_max: usize,
}

impl Default for Pace {
    fn default() -> Self {
        Self { pods_max: PODS_MAX }
    }
}

impl Pace {
    /// Reports are taken until they concern this many pods; the last one is taken completely.
    pub(crate) const fn pods_max(&self, share: Share) -> usize {
        match share {
            Share::Whole => self.pods_max,
            Share::Small => PODS_SHARING,
        }
    }

    /// Adjusts the limit to the duration of a step that took reports about `pods` pods.
    pub(crate) fn adjust(&mut self, pods: usize, took: Duration) {
        if STEP_MAX < took {
            self.pods_max = (self.pods_max / 2).max(PODS_MIN);
        } else if took < STEP_MAX / 2 && self.pods_max <= pods {
            self.pods_max = (self.pods_max * 2).min(PODS_MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_millis(200);
    const SHORT: Duration = Duration::from_millis(2);

    #[test]
    fn the_limit_shrinks_after_slow_steps_down_to_a_minimum() {
        let mut pace = Pace::default();
        pace.adjust(1_024, LONG);
        assert_eq!(pace.pods_max(Share::Whole), 512);
        (0..20).for_each(|_| pace.adjust(128, LONG));
        assert_eq!(pace.pods_max(Share::Whole), PODS_MIN);
    }

    #[test]
    fn the_limit_grows_only_while_more_reports_wait() {
        let mut pace = Pace::default();
        pace.adjust(1_024, LONG);
        (0..20).for_each(|_| pace.adjust(3, SHORT));
        assert_eq!(pace.pods_max(Share::Whole), 512, "nobody waited");
        (0..20).for_each(|_| pace.adjust(pace.pods_max(Share::Whole), SHORT));
        assert_eq!(pace.pods_max(Share::Whole), PODS_MAX);
    }
}
