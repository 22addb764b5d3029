//! Chooses the server for a connection from the results of the probes. Does no I/O.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::Instant;

/// How long a server may be unready, while another one is ready, before its connections are closed. After an outage of all servers,
/// the probes find one of them ready a moment before the others.
const UNREADY_MAX: Duration = Duration::from_secs(3);

/// The result of the last probe of a server. The best one is first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Health {
    /// Better than the leader, because experiments kill the leader, and that should not break watches.
    ReadyFollower,
    ReadyLeader,
    /// There is no recent probe.
    Unknown,
    /// It answers, so it can tell a client why it does not serve.
    Unready,
    /// It refuses connections, or does not answer in time.
    Silent,
}

impl Health {
    pub(super) const fn is_ready(self) -> bool {
        matches!(self, Self::ReadyFollower | Self::ReadyLeader)
    }
}

#[derive(Debug)]
struct Server {
    address: SocketAddr,
    health: Health,
    ready_since: Option<Instant>,
    unready_since: Option<Instant>,
}

/// The servers of a cluster, by their ids.
#[derive(Debug, Default)]
pub(super) struct Servers(BTreeMap<u64, Server>);

impl Servers {
    /// Adds and removes servers. The others keep their health.
    pub(super) fn replace(&mut self, addresses: &BTreeMap<u64, SocketAddr>) {
        self.0.retain(|id, server| addresses.get(id) == Some(&server.address));
        for (&id, &address) in addresses {
            let new = Server { address, health: Health::Unknown, ready_since: None, unready_since: None };
            self.0.entry(id).or_insert(new);
        }
    }

    pub(super) fn record(&mut self, id: u64, health: Health, now: Instant) {
        let Some(server) = self.0.get_mut(&id) else { return };
        server.health = health;
        server.ready_since = health.is_ready().then(|| server.ready_since.unwrap_or(now));
        let is_unready = matches!(health, Health::Unready | Health::Silent);
        server.unready_since = is_unready.then(|| server.unready_since.unwrap_or(now));
    }

    pub(super) fn has_ready(&self) -> bool {
        self.0.values().any(|server| server.health.is_ready())
    }

    pub(super) fn has_ready_follower(&self) -> bool {
        self.0.values().any(|server| server.health == Health::ReadyFollower)
    }

    pub(super) fn are_all_probed(&self) -> bool {
        self.0.values().all(|server| server.health != Health::Unknown)
    }

    /// All servers, best first. Equal ones are in the order of their ids.
    pub(super) fn ranked(&self) -> Vec<(u64, SocketAddr)> {
        let mut servers: Vec<_> = self.0.iter().collect();
        servers.sort_by_key(|(_, server)| server.health);
        servers.into_iter().map(|(&id, server)| (id, server.address)).collect()
    }

    /// Whether the connections to a server should be closed, so that their clients connect to another one.
    pub(super) fn should_leave(&self, id: u64, now: Instant) -> bool {
        let Some(server) = self.0.get(&id) else { return true };
        let is_long = |since: Option<Instant>| since.is_some_and(|since| now.duration_since(since) >= UNREADY_MAX);
        is_long(server.unready_since) && self.0.values().any(|other| is_long(other.ready_since))
    }
}

#[cfg(test)]
mod tests {
    use super::Health::{ReadyFollower, ReadyLeader, Silent, Unknown, Unready};
    use super::*;
    use crate::layout::ANY_PORT;

    fn servers(healths: [Health; 3], now: Instant) -> Servers {
        let mut servers = Servers::default();
        servers.replace(&(1..=3).map(|id| (id, ANY_PORT)).collect());
        (1..).zip(healths).for_each(|(id, health)| servers.record(id, health, now));
        servers
    }

    #[test]
    fn a_ready_follower_is_preferred_and_a_silent_server_is_last() {
        for (healths, expected) in [
            ([ReadyLeader, ReadyFollower, ReadyFollower], [2, 3, 1]),
            ([Silent, Unready, ReadyLeader], [3, 2, 1]),
            ([Unready, Unknown, ReadyLeader], [3, 2, 1]),
            ([Silent, Unready, Unready], [2, 3, 1]),
        ] {
            let ranked: Vec<u64> = servers(healths, Instant::now()).ranked().into_iter().map(|(id, _)| id).collect();
            assert_eq!(ranked, expected, "{healths:?}");
        }
    }

    #[test]
    fn a_server_is_left_after_three_unready_seconds_if_another_is_ready() {
        let start = Instant::now();
        for (healths, after_ms, expected) in [
            ([Unready, ReadyLeader, Silent], 2_999, false),
            ([Unready, ReadyLeader, Silent], 3_000, true),
            ([Silent, Unready, ReadyFollower], 3_000, true),
            ([Unready, Unready, Silent], 60_000, false),
            ([ReadyLeader, ReadyFollower, ReadyFollower], 60_000, false),
            ([Unknown, ReadyLeader, ReadyFollower], 60_000, false),
        ] {
            let now = start + Duration::from_millis(after_ms);
            assert_eq!(servers(healths, start).should_leave(1, now), expected, "{healths:?} after {after_ms} ms");
        }
    }

    #[test]
    fn no_server_is_left_because_another_is_the_first_to_be_ready_after_an_outage() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut servers = servers([Unready, Unready, Silent], start);
        servers.record(2, ReadyLeader, at(10));
        assert!(!servers.should_leave(1, at(12)));
        assert!(servers.should_leave(1, at(13)));
    }

    #[test]
    fn the_unready_time_counts_from_the_first_of_consecutive_failed_probes() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut servers = servers([Unready, ReadyLeader, ReadyFollower], start);
        servers.record(1, Silent, at(2));
        assert!(servers.should_leave(1, at(3)));
        servers.record(1, ReadyFollower, at(4));
        servers.record(1, Unready, at(5));
        assert!(!servers.should_leave(1, at(7)));
    }
}
