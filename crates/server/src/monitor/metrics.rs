//! The metrics that all parts of a server count. `monitor/scrape.rs` adds the others.

use crate::monitor::Observed;
use monitoring::Page;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The path of the metrics.
pub(crate) const PATH: &str = "/metrics";

/// The metrics that are counted continuously. All others are read from the state when they are requested.
#[derive(Debug)]
pub(crate) struct Metrics {
    /// The time from the arrival of a change to its answer, while this server was the leader.
    commit_seconds: Histogram,
    /// The duration of a sync of the journal.
    sync_seconds: Histogram,
    /// Changes that were refused by a rule.
    refused: Counter,
    /// DNS queries.
    dns: Arc<dns::Counters>,
    observed: Mutex<Observed>,
}

impl Default for Metrics {
    fn default() -> Self {
        // From 50 µs to 1.6 s.
        let histogram = || Histogram::new(exponential_buckets(0.000_05, 2.0, 16));
        Self {
            commit_seconds: histogram(),
            sync_seconds: histogram(),
            refused: Counter::default(),
            dns: Arc::default(),
            observed: Mutex::default(),
        }
    }
}

impl Metrics {
    pub(crate) fn note_commit(&self, took: Duration) {
        self.commit_seconds.observe(took.as_secs_f64());
    }

    pub(crate) fn note_sync(&self, took: Duration) {
        self.sync_seconds.observe(took.as_secs_f64());
    }

    pub(crate) fn note_refusal(&self) {
        self.refused.inc();
    }

    /// The counters of DNS queries.
    pub(crate) const fn dns(&self) -> &Arc<dns::Counters> {
        &self.dns
    }

    /// Lock it only briefly: the core's thread needs it in each step.
    pub(crate) fn observed(&self) -> MutexGuard<'_, Observed> {
        self.observed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn write(&self, page: &mut Page) {
        let help = "From the arrival of a change at the leader to its answer";
        page.histogram("holdfast_commit_seconds", help, &self.commit_seconds);
        page.histogram("holdfast_journal_sync_seconds", "One sync of the journal", &self.sync_seconds);
        page.counter("holdfast_refused_changes_total", "Changes that were refused by a rule", self.refused.get());
        let counts = self.dns.counts();
        let counters = [
            (
                "holdfast_dns_answered_total",
                "Questions about names answered with records of the cluster",
                counts.answered,
            ),
            (
                "holdfast_dns_absent_total",
                "Questions answered that the cluster has no such name or record",
                counts.absent,
            ),
            ("holdfast_dns_forwarded_total", "Questions answered by a resolver of the host", counts.forwarded),
            ("holdfast_dns_failed_total", "Questions that nobody answered, or that were not understood", counts.failed),
        ];
        for (name, help, count) in counters {
            page.counter(name, help, count);
        }
    }
}
