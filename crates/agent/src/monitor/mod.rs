//! Observes an agent for its log, its metrics and its health. Nothing here influences a decision.

mod http;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use access::Channel;
use agent_core::{Input, Output};
use domain::agent::{ToAgent, silence_ms_max};
use monitoring::disk::Meter;
use monitoring::{Line, Page, Problems, Pulse, REVIEW_INTERVAL, STALL_MAX, clock};
use tokio::task::JoinSet;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

use crate::config::{AgentConfig, AgentError};
use crate::layout;

/// How often the agent compares its clock with that of the leader.
const CLOCK_INTERVAL: Duration = Duration::from_secs(30);

/// The observations of one agent: a shared handle. The default one ignores them, as simulated nodes need.
#[derive(Clone, Debug, Default)]
pub struct Monitor(Option<Arc<Shared>>);

#[derive(Debug)]
struct Shared {
    observed: Mutex<Observed>,
    ledger: Meter,
}

impl Shared {
    fn observed(&self) -> MutexGuard<'_, Observed> {
        self.observed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn log_problems(self: Arc<Self>) {
        let mut problems = Problems::default();
        loop {
            tokio::time::sleep(REVIEW_INTERVAL).await;
            let now = Instant::now();
            self.observed().find_problems(now, &mut problems);
            problems.review(now).iter().for_each(Line::log);
        }
    }
}

impl Monitor {
    /// Observes the agent with this configuration, and serves its metrics at `address` (`HOST:PORT`) if there is one. Both end
    /// when the returned tasks are dropped.
    pub async fn start(config: &mut AgentConfig, address: Option<&str>) -> Result<JoinSet<()>, AgentError> {
        let observed = Mutex::new(Observed::new(config.heartbeat_ms, Instant::now()));
        let shared = Arc::new(Shared { observed, ledger: Meter::new(layout::ledger_dir(&config.data_dir)) });
        let mut tasks = JoinSet::new();
        if let Some(address) = address {
            let failed = |source| AgentError::Metrics { address: address.to_owned(), source };
            tasks.spawn(http::serve(http::listen(address).await.map_err(failed)?, Arc::clone(&shared)));
        }
        tasks.spawn(Arc::clone(&shared).log_problems());
        config.monitor = Self(Some(shared));
        Ok(tasks)
    }

    fn update(&self, change: impl FnOnce(&mut Observed)) {
        if let Some(shared) = &self.0 {
            change(&mut shared.observed());
        }
    }

    pub(crate) fn before_step(&self, input: &Input) {
        self.update(|observed| observed.before_step(input, Instant::now()));
    }

    pub(crate) fn on_output(&self, output: &Output) {
        self.update(|observed| match output {
            Output::StartContainer { attempt: 1.., .. } => observed.counts.restarts += 1,
            Output::CloseSession { reason, .. } => observed.failure = reason.to_string(),
            _ => {}
        });
    }

    pub(crate) fn after_step(&self, pods: usize) {
        self.update(|observed| (observed.step_began_at, observed.counts.pods) = (None, pods));
    }

    /// Records why the last attempt to connect has failed.
    pub(crate) fn note_failure(&self, address: &str, error: &dyn std::error::Error) {
        let cause = std::iter::successors(Some(error), |&error| error.source()).last().unwrap_or(error);
        self.update(|observed| observed.failure = format!("{address}: {cause}"));
    }

    /// Compares the clocks over the connection of a session, as long as it is polled.
    pub(crate) async fn compare_clocks(&self, channel: Channel) {
        let Some(shared) = &self.0 else { return std::future::pending().await };
        let mut client = HealthClient::new(channel);
        loop {
            let sent_at = Instant::now();
            match client.check(clock::asking(tonic::Request::new(HealthCheckRequest::default()))).await {
                Ok(answer) => {
                    shared.observed().clock_offset = clock::offset(&answer, clock::wall_ms(), sent_at.elapsed())
                }
                Err(status) => tracing::debug!(%status, "cannot ask the server for its time"),
            }
            tokio::time::sleep(CLOCK_INTERVAL).await;
        }
    }
}

#[derive(Debug)]
struct Observed {
    configured_heartbeat_ms: u64,
    /// The same, or the longer interval that the leader has asked for.
    heartbeat_ms: u64,
    /// The leader's answers to registrations and heartbeats.
    pulse: Pulse,
    is_registered: bool,
    /// The last reason for having no session.
    failure: String,
    /// `None` between two steps.
    step_began_at: Option<Instant>,
    clock_offset: Option<f64>,
    counts: Counts,
}

#[derive(Debug, Default)]
struct Counts {
    pods: usize,
    registrations: u64,
    missed_heartbeats: u64,
    starts: u64,
    restarts: u64,
    failed_starts: u64,
    out_of_memory: u64,
    failed_attachments: u64,
}

impl Observed {
    fn new(heartbeat_ms: u64, now: Instant) -> Self {
        Self {
            configured_heartbeat_ms: heartbeat_ms,
            heartbeat_ms,
            pulse: Pulse::new(now),
            is_registered: false,
            failure: "no server has registered the node yet".to_owned(),
            step_began_at: None,
            clock_offset: None,
            counts: Counts::default(),
        }
    }

    fn before_step(&mut self, input: &Input, now: Instant) {
        self.step_began_at = Some(now);
        match input {
            Input::FromServer(ToAgent::Registered { .. }) => {
                self.count_missed(now);
                self.counts.registrations += 1;
                (self.is_registered, self.pulse) = (true, Pulse::new(now));
                "the leader has stopped answering".clone_into(&mut self.failure);
            }
            Input::FromServer(ToAgent::HeartbeatAcked { heartbeat_ms, .. }) => {
                // Before the registration, it only names the interval.
                if self.is_registered {
                    self.counts.missed_heartbeats += self.pulse.beat(now, Duration::from_millis(self.heartbeat_ms));
                }
                self.heartbeat_ms = self.configured_heartbeat_ms.max(*heartbeat_ms);
            }
            Input::SessionClosed => self.is_registered = false,
            Input::ContainerStarted { .. } => self.counts.starts += 1,
            Input::StartFailed { .. } => self.counts.failed_starts += 1,
            Input::ContainerExited { is_out_of_memory: true, .. } => self.counts.out_of_memory += 1,
            Input::AttachDone { result: Err(_), .. } => self.counts.failed_attachments += 1,
            _ => {}
        }
    }

    /// No heartbeat is due before the first registration.
    fn count_missed(&mut self, now: Instant) {
        if self.counts.registrations != 0 {
            self.counts.missed_heartbeats += self.pulse.take_missed(now, Duration::from_millis(self.heartbeat_ms));
        }
    }

    fn health(&self, now: Instant) -> Result<(), String> {
        match self.step_began_at.map(|at| now.duration_since(at)).filter(|took| STALL_MAX < *took) {
            Some(took) => Err(format!("the agent has been blocked for {} s: check its disk", took.as_secs())),
            None => Ok(()),
        }
    }

    fn is_connected(&self, now: Instant) -> bool {
        let silence_max = Duration::from_millis(silence_ms_max(self.heartbeat_ms));
        self.is_registered && now.duration_since(self.pulse.last_at()) < silence_max
    }

    fn find_problems(&self, now: Instant, problems: &mut Problems) {
        if !self.is_connected(now) {
            problems.note("no-leader", self.pulse.last_at(), format!("no leader can be reached: {}", self.failure));
        }
        if let Some(sentence) = self.clock_offset.and_then(|offset| clock::complaint("the leader", "this node", offset))
        {
            problems.note("clock/leader", now, sentence);
        }
        if let Err(sentence) = self.health(now) {
            problems.note("stalled", now, sentence);
        }
    }

    fn write(&mut self, page: &mut Page, now: Instant) {
        self.count_missed(now);
        let (counts, silence) = (&self.counts, now.duration_since(self.pulse.last_at()).as_secs_f64());
        page.gauge("holdfast_healthy", "1 unless the main loop is blocked", u8::from(self.health(now).is_ok()));
        page.gauge("holdfast_agent_connected", "1 while a leader answers heartbeats", u8::from(self.is_connected(now)));
        page.gauge("holdfast_agent_leader_silence_seconds", "Time since a leader answered a heartbeat", silence);
        page.gauge("holdfast_agent_pods", "Pods in the ledger of the agent", counts.pods);
        if let Some(offset) = self.clock_offset {
            page.gauge(
                "holdfast_agent_clock_offset_seconds",
                "The clock of the leader minus that of this node",
                offset,
            );
        }
        for (name, help, count) in [
            ("holdfast_agent_registrations_total", "Sessions that a leader accepted", counts.registrations),
            ("holdfast_agent_missed_heartbeats_total", "Heartbeats without an answer", counts.missed_heartbeats),
            ("holdfast_agent_container_starts_total", "Containers that were started", counts.starts),
            ("holdfast_agent_container_restarts_total", "Attempts to start a container again", counts.restarts),
            ("holdfast_agent_container_failed_starts_total", "Failed starts of containers", counts.failed_starts),
            ("holdfast_agent_container_oom_kills_total", "Containers that ran out of memory", counts.out_of_memory),
            ("holdfast_agent_failed_attachments_total", "Failed attachments of volumes", counts.failed_attachments),
        ] {
            page.counter(name, help, count);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_is_ready_while_a_leader_answers_and_healthy_while_it_is_not_blocked() {
        let start = Instant::now();
        let (at, mut observed) = (|seconds| start + Duration::from_secs(seconds), Observed::new(1_000, start));
        assert!(!observed.is_connected(at(0)) && observed.health(at(100)).is_ok());
        observed
            .before_step(&Input::FromServer(ToAgent::Registered { incarnation: domain::id::Incarnation(1) }), at(100));
        assert!(observed.is_connected(at(102)) && !observed.is_connected(at(103)));
        observed.before_step(
            &Input::FromServer(ToAgent::HeartbeatAcked { sent_at_ms: 0, seen: Default::default(), heartbeat_ms: 0 }),
            at(103),
        );
        assert!(observed.is_connected(at(103)));
        assert_eq!(observed.counts.missed_heartbeats, 2);
        observed.before_step(&Input::SessionClosed, at(103));
        assert!(!observed.is_connected(at(103)));
        assert!(observed.health(at(110)).is_ok() && observed.health(at(140)).is_err());
    }
}
