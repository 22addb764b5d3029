//! The lease of each node: how long its agent may send nothing. Only the leader has leases, in its memory; the consequences of an
//! expired one are decided elsewhere.
//!
//! A new leader waits long enough for an agent to try each server in these cases:
//!
//! * It knows no recent heartbeat of the node, as after a restart of all servers.
//! * There was no leader for more than 3 s, with the default heartbeat.
//! * The agent has connected, and its registration is not decided yet.
//!
//! The rules may add a patience between the end of a lease and the hold. It counts from the last heartbeat that any server knows, so
//! a new leader does not begin it anew.
//!
//! The time until an agent counts as stalled begins anew with each registration and with each leader, and a gap between
//! two fallback heartbeats counts for at most 3 s. So neither a reconnect nor a slow leader causes a stall.

use crate::heartbeats::Heartbeats;
use crate::io::Config;
use domain::agent::{answer_ms_max, silence_ms_max};
use domain::id::NodeName;
use mutants::{Mutant, is_on};
use std::collections::BTreeMap;

/// All nodes together send at most so many heartbeats a second.
const HEARTBEATS_PER_SECOND_MAX: u64 = 500;
/// An agent counts as stalled after so long with only fallback heartbeats, plus the time in which it gives up a silent server. A
/// working agent waits up to 15 s for its registration before it sends the next one.
const AGENT_STALL_MS: u64 = 17_000;

/// A point in time on both clocks: the monotonic one for durations, the wall clock for users.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Moment {
    /// Monotonic time.
    pub(crate) now_ms: u64,
    /// Wall-clock time since 1970.
    pub(crate) wall_ms: u64,
}

/// The heartbeats and leases of a cluster of a certain size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Timing {
    /// The time between two heartbeats of a node.
    pub(crate) heartbeat_ms: u64,
    /// The duration of a lease and its grace together.
    pub(crate) silence_max_ms: u64,
}

impl Timing {
    /// The configured timing, or a slower one for many nodes. A lease then still outlasts one lost heartbeat.
    pub(crate) fn of(config: &Config, nodes: usize) -> Self {
        let added_ms = (nodes as u64 * 1_000 / HEARTBEATS_PER_SECOND_MAX).saturating_sub(config.heartbeat_ms);
        Self {
            heartbeat_ms: config.heartbeat_ms + added_ms,
            silence_max_ms: config.lease_ms + config.grace_ms + 2 * added_ms,
        }
    }

    /// The time in which any agent finds a new leader. One that does not ask the other servers stays connected to a leader that is
    /// cut off for a while, and the next server that it tries may not answer either.
    const fn search_ms(self) -> u64 {
        2 * silence_ms_max(self.heartbeat_ms)
    }

    /// The time with only fallback heartbeats after which an agent counts as stalled.
    const fn agent_stall_ms(self) -> u64 {
        AGENT_STALL_MS + silence_ms_max(self.heartbeat_ms)
    }

    /// The time in which an agent arrives that asks the other servers, after the election or after the agent before it.
    const fn arrival_ms(self) -> u64 {
        3 * answer_ms_max(self.heartbeat_ms) / 2
    }
}

/// The leases of all nodes that are not known to be unreachable.
#[derive(Clone, Debug)]
pub(crate) struct Leases {
    elected_at_ms: u64,
    /// When the former leader last sent a message, if the leases go on from the heartbeats that it has received. After a long time
    /// without a leader they do not, because the agents have stopped asking for one.
    taken_over_ms: Option<u64>,
    /// The election, or the last arrival of an agent of the former leader. Others may wait behind it.
    arrived_at_ms: u64,
    /// The longest stall of this server since its election.
    stall_ms: u64,
    by_node: BTreeMap<NodeName, Lease>,
}

#[derive(Clone, Copy, Debug)]
struct Lease {
    phase: Phase,
    /// The longest stall of this server since the last heartbeat of the node.
    extension_ms: u64,
    /// `None` if the last sign of the agent came from its main loop.
    fallback: Option<FallbackSpell>,
    /// Whether its end has been reported, and no heartbeat has arrived since.
    is_silent: bool,
}

/// A time in which only fallback heartbeats have arrived from an agent.
#[derive(Clone, Copy, Debug)]
struct FallbackSpell {
    last_at_ms: u64,
    length_ms: u64,
}

#[derive(Clone, Copy, Debug)]
enum Phase {
    /// The agent has sent this leader nothing yet.
    Inherited,
    /// Its registration is not decided yet.
    Arrived,
    /// It lasts at least as long as it did for the timing that the agent was told.
    Renewed { at_ms: u64, silence_max_ms: u64 },
}

/// A node whose lease and grace have expired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExpiredLease {
    pub(crate) node: NodeName,
    /// The time since its last heartbeat, or since the election if none is known, on the monotonic clock.
    pub(crate) silent_ms: u64,
    /// Whether the patience with the node lasts.
    pub(crate) has_patience: bool,
}

/// The times of a lease.
struct Span {
    /// The last heartbeat, or the election.
    since_ms: u64,
    /// The end of the lease after that.
    end_ms: u64,
    /// The agent may need until this time to find a new leader.
    arrival_ms: u64,
}

impl Leases {
    /// The leases of a server that is elected now. `led_at_ms` is the time of the last message of a former leader.
    pub(crate) fn new(timing: Timing, now_ms: u64, led_at_ms: Option<u64>) -> Self {
        let taken_over_ms = led_at_ms.filter(|at_ms| now_ms <= at_ms + silence_ms_max(timing.heartbeat_ms));
        Self { elected_at_ms: now_ms, taken_over_ms, arrived_at_ms: now_ms, stall_ms: 0, by_node: BTreeMap::new() }
    }

    /// Starts a lease for a node that may not have connected to this server yet. `is_silent` says whether the log has the end of
    /// its former lease.
    pub(crate) fn start(&mut self, node: &NodeName, is_silent: bool) {
        let inherited = Lease { phase: Phase::Inherited, extension_ms: self.stall_ms, fallback: None, is_silent };
        self.by_node.entry(node.clone()).or_insert(inherited).is_silent = is_silent;
    }

    /// Notes that an agent wants to register this node.
    pub(crate) fn note_arrival(&mut self, node: &NodeName, now_ms: u64) {
        let Some(lease) = self.by_node.get_mut(node) else { return };
        lease.fallback = None;
        if matches!(lease.phase, Phase::Inherited) {
            lease.phase = Phase::Arrived;
            self.arrived_at_ms = now_ms;
        }
    }

    /// Renews a node's lease.
    pub(crate) fn renew(&mut self, node: &NodeName, timing: Timing, now_ms: u64) {
        self.note_arrival(node, now_ms);
        let phase = Phase::Renewed { at_ms: now_ms, silence_max_ms: timing.silence_max_ms };
        self.by_node.insert(node.clone(), Lease { phase, extension_ms: 0, fallback: None, is_silent: false });
    }

    /// Ends the extension of a lease, because the node has sent a fallback heartbeat. Returns whether its agent is stalled.
    pub(crate) fn note_fallback(&mut self, node: &NodeName, timing: Timing, now_ms: u64) -> bool {
        let Some(lease) = self.by_node.get_mut(node) else { return false };
        lease.extension_ms = 0;
        lease.is_silent = false;
        let spell = lease.fallback.get_or_insert(FallbackSpell { last_at_ms: now_ms, length_ms: 0 });
        // A long gap is a partition or a stall of this server, and says nothing about the agent's main loop.
        spell.length_ms += now_ms.saturating_sub(spell.last_at_ms).min(silence_ms_max(timing.heartbeat_ms));
        spell.last_at_ms = now_ms;
        spell.length_ms >= timing.agent_stall_ms()
    }

    /// Extends the leases after a stall of this server: if its whole process was suspended, heartbeats still wait in its sockets.
    /// Stalls do not add up, or a dead node would keep its lease for as long as the disk is slow.
    pub(crate) fn extend(&mut self, stall_ms: u64) {
        self.stall_ms = self.stall_ms.max(stall_ms);
        for Lease { extension_ms, .. } in self.by_node.values_mut() {
            *extension_ms =
                if is_on(Mutant::SlowStepsAddUp) { *extension_ms + stall_ms } else { stall_ms.max(*extension_ms) };
        }
    }

    /// The nodes whose lease is over. Each is returned once during its `patience_ms`, and once after it, until its next heartbeat.
    pub(crate) fn take_expired(
        &mut self,
        timing: Timing,
        heartbeats: &Heartbeats,
        now_ms: u64,
        patience_ms: impl Fn(&NodeName) -> u64,
    ) -> Vec<ExpiredLease> {
        let mut expired = Vec::new();
        for (node, lease) in &self.by_node {
            let Span { since_ms, end_ms, arrival_ms } = self.span(lease, timing, heartbeats.last_of(node));
            let is_over = |patience_ms: u64| {
                now_ms >= arrival_ms.max(end_ms + patience_ms) + lease.extension_ms || is_on(Mutant::ImpatientLeader)
            };
            if !is_over(0) {
                continue;
            }
            let has_patience = !is_over(patience_ms(node));
            if !(has_patience && lease.is_silent) {
                let silent_ms = now_ms.saturating_sub(since_ms);
                expired.push(ExpiredLease { node: node.clone(), silent_ms, has_patience });
            }
        }
        for ExpiredLease { node, has_patience, .. } in &expired {
            match self.by_node.get_mut(node) {
                Some(lease) if *has_patience => lease.is_silent = true,
                _ => drop(self.by_node.remove(node)),
            }
        }
        expired
    }

    /// The times of a lease. `heard_at_ms` is the last heartbeat of its node at any server.
    fn span(&self, lease: &Lease, timing: Timing, heard_at_ms: Option<u64>) -> Span {
        let span = |since_ms: u64, arrival_ms| Span { since_ms, end_ms: since_ms + timing.silence_max_ms, arrival_ms };
        let latest_ms = self.elected_at_ms + timing.search_ms() + timing.silence_max_ms;
        // The former leader would have reported the end of the lease after an older heartbeat, so a newer one was not passed on.
        let is_last = |at_ms| {
            self.taken_over_ms.is_some_and(|led_at_ms| lease.is_silent || led_at_ms < at_ms + 2 * timing.silence_max_ms)
        };
        match (lease.phase, heard_at_ms) {
            (Phase::Renewed { at_ms, silence_max_ms }, _) => {
                let since_ms = at_ms.max(heard_at_ms.unwrap_or(0));
                Span { since_ms, end_ms: since_ms + silence_max_ms.max(timing.silence_max_ms), arrival_ms: 0 }
            }
            (Phase::Inherited, Some(at_ms)) if is_last(at_ms) => {
                span(at_ms, latest_ms.min(self.arrived_at_ms + timing.arrival_ms()))
            }
            (Phase::Inherited, Some(at_ms)) if lease.is_silent => span(at_ms, latest_ms),
            (Phase::Inherited | Phase::Arrived, _) => span(self.elected_at_ms.max(heard_at_ms.unwrap_or(0)), latest_ms),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const USUAL: Timing = Timing { heartbeat_ms: 1_000, silence_max_ms: 2_500 };

    /// When the lease of `n1` ends, and how long the node has been silent then.
    fn end(leases: &mut Leases, timing: Timing, heartbeats: &Heartbeats) -> (u64, u64) {
        let ends = |now_ms| {
            let expired = leases.take_expired(timing, heartbeats, now_ms, |_| 0);
            expired.into_iter().find(|lease| lease.node.as_str() == "n1").map(|lease| (now_ms, lease.silent_ms))
        };
        (0..100_000).step_by(50).find_map(ends).expect("every lease ends")
    }

    #[test]
    fn a_lease_expires_once_after_its_grace() {
        let (mut leases, none) = (Leases::new(USUAL, 0, None), Heartbeats::default());
        leases.renew(&"n1".into(), USUAL, 50);
        assert_eq!(end(&mut leases, USUAL, &none), (2_550, 2_500));
        assert_eq!(leases.take_expired(USUAL, &none, 100_000, |_| 0), []);
    }

    #[test]
    fn only_the_longest_stall_extends_a_lease() {
        let mut leases = Leases::new(USUAL, 0, None);
        leases.extend(9_000);
        leases.renew(&"n1".into(), USUAL, 10_000);
        for stall_ms in [600, 1_000, 600, 1_000] {
            leases.extend(stall_ms);
        }
        assert_eq!(end(&mut leases, USUAL, &Heartbeats::default()), (13_500, 3_500));
    }

    #[test]
    fn a_fallback_heartbeat_renews_a_lease_in_every_phase() {
        let node = NodeName::new("n1");
        let mut heartbeats = Heartbeats::default();
        heartbeats.learn(node.clone(), 0, 20_000);
        for phase in [Phase::Inherited, Phase::Arrived, Phase::Renewed { at_ms: 0, silence_max_ms: 2_500 }] {
            for led_at_ms in [None, Some(0)] {
                let mut leases = Leases::new(USUAL, 0, led_at_ms);
                leases
                    .by_node
                    .insert(node.clone(), Lease { phase, extension_ms: 5_000, fallback: None, is_silent: false });
                leases.note_fallback(&node, USUAL, 20_000);
                assert_eq!(end(&mut leases, USUAL, &heartbeats), (22_500, 2_500), "{phase:?}");
            }
        }
    }

    #[test]
    fn only_the_time_with_steady_fallback_heartbeats_counts_for_a_stall() {
        let node = NodeName::new("n1");
        let many = Timing { heartbeat_ms: 10_000, silence_max_ms: 20_500 };
        for (timing, gap_ms, expected_ms) in [(USUAL, 1_000, 20_000), (USUAL, 60_000, 420_000), (many, 10_000, 50_000)]
        {
            let mut leases = Leases::new(timing, 0, None);
            leases.start(&node, false);
            let mut times = (0..100).map(|count| count * gap_ms);
            assert_eq!(times.find(|now_ms| leases.note_fallback(&node, timing, *now_ms)), Some(expected_ms));
        }
    }

    #[test]
    fn a_new_leader_goes_on_from_the_last_heartbeat_if_it_can() {
        let (n1, n2) = (NodeName::new("n1"), NodeName::new("n2"));
        // The election is at 20 s.
        let table = [
            ("the lease goes on", Some(19_500), Some(19_900), None, (22_000, 2_500)),
            ("the agents get time to arrive", Some(18_000), Some(18_800), None, (20_750, 2_750)),
            ("and more while others arrive", Some(18_000), Some(18_800), Some((&n2, 20_600)), (21_350, 3_350)),
            ("a registration may take long", Some(19_500), Some(19_900), Some((&n1, 20_100)), (28_500, 8_500)),
            ("no heartbeat is known", None, Some(19_900), None, (28_500, 8_500)),
            ("an outdated heartbeat", Some(10_000), Some(19_900), None, (28_500, 8_500)),
            ("long without a leader", Some(16_000), Some(16_500), None, (28_500, 8_500)),
            ("a server that has just started", Some(19_500), None, None, (28_500, 8_500)),
        ];
        for (case, heartbeat_ms, led_at_ms, arrival, expected) in table {
            let (mut leases, mut heartbeats) = (Leases::new(USUAL, 20_000, led_at_ms), Heartbeats::default());
            [&n1, &n2].into_iter().for_each(|node| leases.start(node, false));
            heartbeat_ms.into_iter().for_each(|at_ms| heartbeats.note(&n1, at_ms));
            arrival.into_iter().for_each(|(node, at_ms)| leases.note_arrival(node, at_ms));
            assert_eq!(end(&mut leases, USUAL, &heartbeats), expected, "{case}");
        }
    }

    #[test]
    fn more_than_five_hundred_nodes_get_slower_heartbeats_and_longer_leases() {
        let config = Config::new(1, vec![1], "c".into(), 0);
        let timing = |nodes| Timing::of(&config, nodes);
        assert_eq!([timing(3), timing(500)], [USUAL; 2]);
        assert_eq!(timing(5_000), Timing { heartbeat_ms: 10_000, silence_max_ms: 20_500 });
        let slow = Config { heartbeat_ms: 15_000, lease_ms: 60_000, ..config.clone() };
        assert_eq!(Timing::of(&slow, 5_000), Timing { heartbeat_ms: 15_000, silence_max_ms: 60_500 });
        // The longer of the two leases counts when the cluster grows or shrinks.
        for (told, present) in [(3, 5_000), (5_000, 3)] {
            let mut leases = Leases::new(timing(told), 0, None);
            leases.renew(&"n1".into(), timing(told), 0);
            assert_eq!(end(&mut leases, timing(present), &Heartbeats::default()).0, 20_500);
        }
    }
}
