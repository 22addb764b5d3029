//! The checks of one probe: when the next one is due, and the result of enough consecutive checks. Does not execute
//! probes.

use domain::spec::Probe;

use crate::message::ProbeKind;

/// The wait between the first failure of a new container's probe and the check that follows. It doubles with each
/// further failure.
const EARLY_MS_FIRST: u64 = 100;
/// The longest wait for an early check of readiness, where probes go by their period. A kubelet checks outside the period
/// only while it syncs a pod that has just started, for about [`SYNCING_MS`].
const EARLY_MS_MAX_BY_PERIOD: u64 = 1_600;
const SYNCING_MS: u64 = 3_000;
/// A kubelet counts the periods from the arrival of a pod, which is about this long before its containers start.
const PERIOD_LEAD_MS: u64 = 1_000;

/// A container that is starting fails its first check, because its program does not listen yet. Until the first success,
/// *early* checks between those of the period find out soon that it does.
#[derive(Clone, Debug, Default)]
pub(crate) struct Check {
    pub(crate) next_at_ms: u64,
    /// When the next check of the period is due. Checks before that are early ones.
    period_at_ms: u64,
    pub(crate) is_in_flight: bool,
    /// Whether the latest check is an early one.
    is_early: bool,
    /// The latest wait for an early check.
    early_ms: u64,
    /// There are no early checks after longer waits than this.
    early_ms_max: Option<u64>,
    has_succeeded: bool,
    pub(crate) is_good: bool,
    success_count: u32,
    pub(crate) failure_count: u32,
}

impl Check {
    pub(crate) fn after_start(now_ms: u64, probe: Option<&Probe>) -> Self {
        let first_at_ms = now_ms + probe.map_or(0, |probe| probe.initial_delay_ms);
        Self { next_at_ms: first_at_ms, period_at_ms: first_at_ms, ..Self::default() }
    }

    /// The checks of a new container at the times of a kubelet.
    pub(crate) fn by_period(now_ms: u64, kind: ProbeKind, probe: Option<&Probe>) -> Self {
        let Some(probe) = probe else { return Self::after_start(now_ms, None) };
        if kind == ProbeKind::Readiness && probe.initial_delay_ms < SYNCING_MS {
            return Self { early_ms_max: Some(EARLY_MS_MAX_BY_PERIOD), ..Self::after_start(now_ms, Some(probe)) };
        }
        let first_at_ms =
            now_ms + (probe.initial_delay_ms + PERIOD_LEAD_MS).next_multiple_of(period_ms(probe)) - PERIOD_LEAD_MS;
        Self { next_at_ms: first_at_ms, period_at_ms: first_at_ms, early_ms_max: Some(0), ..Self::default() }
    }

    /// The checks of a container that a former agent has started: only the rest of the initial delay is waited for.
    pub(crate) fn resumed(ran_ms: u64, probe: Option<&Probe>) -> Self {
        let first_at_ms = probe.map_or(0, |probe| probe.initial_delay_ms).saturating_sub(ran_ms);
        Self { next_at_ms: first_at_ms, period_at_ms: first_at_ms, ..Self::default() }
    }

    /// Drops the checks that were due up to now, if they go by their period. A kubelet does not make up for them.
    pub(crate) fn skip_missed(&mut self, now_ms: u64, probe: &Probe) {
        if self.early_ms_max.is_some() && self.period_at_ms <= now_ms {
            self.period_at_ms += (now_ms - self.period_at_ms + 1).next_multiple_of(period_ms(probe));
            self.next_at_ms = self.period_at_ms;
        }
    }

    /// Begins a check, if one is due. Returns whether it is.
    pub(crate) fn begin(&mut self, now_ms: u64, probe: &Probe) -> bool {
        if self.is_in_flight || now_ms < self.next_at_ms {
            return false;
        }
        self.is_in_flight = true;
        self.is_early = now_ms < self.period_at_ms;
        if !self.is_early {
            self.period_at_ms = now_ms + period_ms(probe);
        }
        self.next_at_ms = self.period_at_ms;
        true
    }

    /// Ends a check, and counts its result. Returns whether the probe succeeds or fails if enough consecutive results
    /// agree; otherwise `None`.
    pub(crate) fn end(&mut self, now_ms: u64, kind: ProbeKind, is_ok: bool, probe: &Probe) -> Option<bool> {
        self.is_in_flight = false;
        if is_ok {
            self.has_succeeded = true;
            if self.is_early {
                // Successes count only if they are a period apart.
                self.period_at_ms = now_ms + period_ms(probe);
                self.next_at_ms = self.period_at_ms;
            }
        } else if !self.has_succeeded && kind != ProbeKind::Liveness {
            self.early_ms = (self.early_ms * 2).max(EARLY_MS_FIRST).min(period_ms(probe));
            if self.early_ms_max.is_none_or(|max_ms| self.early_ms <= max_ms) {
                self.next_at_ms = self.period_at_ms.min(now_ms + self.early_ms);
            }
        }
        // Otherwise, a container would have less time to start than its probe allows.
        let is_counted = is_ok || !self.is_early;
        if is_counted { self.count(is_ok, probe) } else { None }
    }

    fn count(&mut self, is_ok: bool, probe: &Probe) -> Option<bool> {
        if is_ok {
            self.success_count = self.success_count.saturating_add(1);
            self.failure_count = 0;
        } else {
            self.failure_count = self.failure_count.saturating_add(1);
            self.success_count = 0;
        }
        if probe.success_threshold.max(1) <= self.success_count {
            self.is_good = true;
        } else if probe.failure_threshold.max(1) <= self.failure_count {
            self.is_good = false;
        } else {
            return None;
        }
        Some(self.is_good)
    }

    pub(crate) fn has_failed(&self, probe: &Probe) -> bool {
        probe.failure_threshold.max(1) <= self.failure_count
    }
}

/// The time after which a container has passed its startup probe, or was stopped because of it.
pub(crate) fn startup_ms_max(probe: &Probe) -> u64 {
    let check_ms = period_ms(probe).max(probe.timeout_ms);
    let checks_ms = check_ms.saturating_mul(u64::from(probe.failure_threshold.max(1)) + 1);
    probe.initial_delay_ms.saturating_add(checks_ms)
}

fn period_ms(probe: &Probe) -> u64 {
    probe.period_ms.max(1)
}
