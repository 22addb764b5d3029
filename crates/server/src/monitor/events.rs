//! The part of monitoring in the core's thread: looks at inputs and outputs, logs the events of the cluster, and counts.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use control_core::{Input, Output};
use domain::agent::{FromAgent, ToAgent};
use domain::id::{NodeName, ServerId};
use domain::{AppliedBatch, Batch, Event, revisions_of};
use fault_hooks::Observation;
use monitoring::{Pulse, REVIEW_INTERVAL, clock};

use super::members::Probe;
use super::stamps::Stamps;
use crate::ServerConfig;
use crate::engine::core::Core;

/// How many events of one batch are logged. A node may have thousands of pods.
const BATCH_LINES_MAX: usize = 20;

/// The observations that the core's thread and the other tasks share.
#[derive(Clone, Debug, Default)]
pub(crate) struct Observed {
    /// The beginning of the last step. `None` while there is no core.
    pub(super) stepped_at: Option<Instant>,
    /// The last Raft message of each other server.
    pub(super) message_at: BTreeMap<u64, Instant>,
    pub(super) probes: BTreeMap<u64, Probe>,
    pub(super) leader_changes: u64,
    pub(super) missed_heartbeats: u64,
    pub(super) expired_leases: u64,
    /// The problems that `holdfast status` shows.
    pub(crate) warnings: Vec<String>,
}

/// Sees all inputs and outputs of the core.
#[derive(Debug)]
pub(crate) struct Observer {
    core: Core,
    heartbeat: Duration,
    started_at_ms: u64,
    is_leader: bool,
    /// The last term in which a leader was known.
    led_term: u64,
    sessions: BTreeMap<u64, NodeName>,
    /// The nodes from which this leader expects heartbeats, and how often.
    pulses: BTreeMap<NodeName, (Pulse, Duration)>,
    counted_at: Instant,
    id: u64,
    /// `Some` while this server leads a local cluster, from the first batch of its own on.
    stamps: Option<Stamps>,
}

impl Observer {
    pub(crate) fn new(config: &ServerConfig, core: Core) -> Self {
        Self {
            core,
            heartbeat: Duration::from_millis(config.heartbeat_ms),
            started_at_ms: clock::wall_ms(),
            is_leader: false,
            led_term: 0,
            sessions: BTreeMap::new(),
            pulses: BTreeMap::new(),
            counted_at: Instant::now(),
            id: config.id,
            stamps: None,
        }
    }

    pub(crate) fn before_step(&mut self, now: Instant, inputs: &[Input]) {
        let mut observed = self.core.metrics().observed();
        observed.stepped_at = Some(now);
        for input in inputs {
            match input {
                Input::PeerMessages { from, .. } => drop(observed.message_at.insert(*from, now)),
                Input::AgentFrame { session, frame: FromAgent::Register { node, .. } } => {
                    self.sessions.insert(*session, node.clone());
                }
                Input::AgentFrame { session, frame: FromAgent::Heartbeat { .. } } => {
                    let pulse = self.sessions.get(session).and_then(|node| self.pulses.get_mut(node));
                    observed.missed_heartbeats += pulse.map_or(0, |(pulse, interval)| pulse.beat(now, *interval));
                }
                _ => {}
            }
        }
        if self.counted_at + REVIEW_INTERVAL <= now {
            self.counted_at = now;
            let missed = self.pulses.values_mut().map(|(pulse, interval)| pulse.take_missed(now, *interval));
            observed.missed_heartbeats += missed.sum::<u64>();
        }
    }

    pub(crate) fn on_output(&mut self, output: &Output) {
        if let Output::Published(applied) = output
            && self.is_leader
        {
            self.note_commit(applied);
        }
        match output {
            Output::Role { term, leader, is_leader } => self.on_role(*term, *leader, *is_leader),
            // After a start, the server applies old entries again.
            Output::Published(applied) if self.is_leader && self.started_at_ms <= applied.batch.at_ms => {
                self.on_batch(&applied.batch);
            }
            Output::ToAgent { session, frame: ToAgent::Registered { .. } } => {
                if let Some(node) = self.sessions.get(session) {
                    self.pulses.entry(node.clone()).or_insert_with(|| (Pulse::new(Instant::now()), self.heartbeat));
                }
            }
            Output::ToAgent { session, frame: ToAgent::HeartbeatAcked { heartbeat_ms, .. } } => {
                if let Some((_, interval)) = self.sessions.get(session).and_then(|node| self.pulses.get_mut(node)) {
                    *interval = self.heartbeat.max(Duration::from_millis(*heartbeat_ms));
                }
            }
            Output::CloseAgent { session } => drop(self.sessions.remove(session)),
            _ => {}
        }
    }

    fn note_commit(&mut self, applied: &AppliedBatch) {
        if applied.batch.begins_term && fault_hooks::is_observing() {
            self.stamps = Some(Stamps::default());
        }
        if let Some(fact) = self.stamps.as_mut().and_then(|stamps| stamps.note(applied, fault_hooks::true_ms())) {
            fault_hooks::observe(|| fact);
        }
    }

    fn on_role(&mut self, term: u64, leader: Option<u64>, is_leader: bool) {
        if is_leader && !self.is_leader {
            fault_hooks::observe(|| Observation::Led { at_ms: fault_hooks::true_ms(), server: self.id, term });
        }
        if std::mem::replace(&mut self.is_leader, is_leader) && !is_leader {
            self.pulses.clear();
            self.stamps = None;
            tracing::info!(term, "this server is no longer the leader");
        }
        if let Some(leader) = leader.filter(|_| self.led_term != term) {
            self.led_term = term;
            self.core.metrics().observed().leader_changes += 1;
            tracing::info!(event = "LeaderChanged", term, "{} is the new leader", ServerId(leader).name());
        }
    }

    fn on_batch(&mut self, batch: &Batch) {
        let mut count = 0;
        for (revision, event) in revisions_of(batch) {
            let Some(is_warning) = is_warning(event) else { continue };
            if let Event::NodeUnreachable { node, .. } | Event::NodeRemoved { node } = event {
                let missed =
                    self.pulses.remove(node).map(|(mut pulse, interval)| pulse.take_missed(Instant::now(), interval));
                let mut observed = self.core.metrics().observed();
                observed.missed_heartbeats += missed.unwrap_or(0);
                observed.expired_leases += u64::from(matches!(event, Event::NodeUnreachable { .. }));
            }
            count += 1;
            if count <= BATCH_LINES_MAX {
                log(revision.0, event, is_warning);
            }
        }
        if BATCH_LINES_MAX < count {
            tracing::info!("{} more events are not logged: holdfast events shows all", count - BATCH_LINES_MAX);
        }
    }
}

fn log(revision: u64, event: &Event, is_warning: bool) {
    // Old nodes may have any name.
    let sentence = api::convert::sentence(event).replace(char::is_control, " ");
    let event = codec::Variants::variant_name(event);
    if is_warning {
        tracing::warn!(event, revision, "{sentence}");
    } else {
        tracing::info!(event, revision, "{sentence}");
    }
}

/// `None` for the events of daily work, which are not logged.
fn is_warning(event: &Event) -> Option<bool> {
    match event {
        Event::NodeUnreachable { .. }
        | Event::NodeSilent { .. }
        | Event::NodeStalled { .. }
        | Event::PodHeld { .. }
        | Event::ClaimLost { .. } => Some(true),
        Event::PodRemoved { cause, .. } | Event::PodEnded { cause, .. } if cause.is_assertion() => Some(true),
        Event::RollCallBegan { .. } => Some(true),
        Event::RollCallEnded { is_asserted } => Some(*is_asserted),
        Event::NodeRegistered { .. }
        | Event::NodeReturned { .. }
        | Event::NodeStallEnded { .. }
        | Event::NodeSilenceEnded { .. }
        | Event::NodeRemoved { .. }
        | Event::NodeShutdownBegan { .. }
        | Event::PodResumed { .. }
        | Event::ClusterFormed { .. }
        | Event::ClusterIdentified { .. }
        | Event::RulesChanged { .. }
        | Event::PodPlaceKept { .. }
        | Event::PodPlaceTaken { .. }
        | Event::PodNoticed { .. }
        | Event::NodeAnswered { .. }
        | Event::EventLevelRaised { .. }
        | Event::TokensRequired => Some(false),
        _ => event.is_of_servers().then_some(false),
    }
}
