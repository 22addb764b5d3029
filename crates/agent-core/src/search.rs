//! Chooses the server that an agent tries next, and the pause before it: a named leader, or the servers in turn. Does
//! not connect itself; the caller reports the results.

use crate::backoff::Backoff;
use domain::agent::ToAgent;
use mutants::{Mutant, is_on};

/// The pauses after failed attempts.
const BACKOFF: Backoff = Backoff::new(100, 1_000);
/// After this many redirects in a row, the pause is the same as after a failure, because the servers do not agree on a
/// leader yet.
const REDIRECTS_MAX: u32 = 2;

/// The state of the search between attempts.
#[derive(Debug)]
pub struct LeaderSearch {
    turn: usize,
    tried: Option<u64>,
    named: Option<u64>,
    redirect_count: u32,
    backoff: Backoff,
    relay: Relay,
    /// The named leader that has last failed. It outlasts the attempts, until the agent is registered.
    unreachable_leader: Option<u64>,
    /// Whether the present session is registered.
    is_registered: bool,
    /// Whether there is an attempt or a session, and not the pause after one.
    is_trying: bool,
}

/// The steps towards a relayed session. The `referrer` is the server that has last redirected the agent.
#[derive(Clone, Copy, Debug)]
enum Relay {
    /// The end of the present attempt gives no reason for a relay.
    Idle { referrer: Option<u64> },
    /// The present attempt is at a named leader that has sent no message yet.
    AwaitingLeader { referrer: Option<u64> },
    /// That attempt has failed. This server is asked to relay next, before the others have their turns.
    Due { server: u64 },
}

impl Default for LeaderSearch {
    fn default() -> Self {
        Self {
            turn: 0,
            tried: None,
            named: None,
            redirect_count: 0,
            backoff: BACKOFF,
            relay: Relay::Idle { referrer: None },
            unreachable_leader: None,
            is_registered: false,
            is_trying: false,
        }
    }
}

impl LeaderSearch {
    /// The next server to try; `None` if no server is known.
    pub fn next(&mut self, servers: &[u64]) -> Option<u64> {
        let named = self.named.take().filter(|named| servers.contains(named));
        let (relay, referrer) = match self.relay {
            Relay::Idle { referrer } | Relay::AwaitingLeader { referrer } => (None, referrer),
            Relay::Due { server } => (servers.contains(&server).then_some(server), None),
        };
        let mut in_turn = || {
            self.turn += 1;
            servers.get(self.turn % servers.len().max(1)).copied()
        };
        // The server that was tried last may still be unreachable, so it is skipped.
        let chosen =
            named.or(relay).or_else(|| in_turn().filter(|server| Some(*server) != self.tried)).or_else(in_turn);
        (self.tried, self.is_trying) = (chosen, true);
        self.relay = if named.is_some() { Relay::AwaitingLeader { referrer } } else { Relay::Idle { referrer } };
        chosen
    }

    /// The leader that the agent has failed to reach. A follower of that leader is to relay the session.
    #[must_use]
    pub fn unreachable_leader(&self) -> Option<u64> {
        self.unreachable_leader.filter(|_| !is_on(Mutant::RelayNotRequested))
    }

    /// Handles a message from the current server.
    pub fn on_message(&mut self, message: &ToAgent) {
        if let Relay::AwaitingLeader { referrer } = self.relay {
            self.relay = Relay::Idle { referrer };
        }
        match message {
            ToAgent::Redirect { leader } => {
                self.named = *leader;
                self.relay = Relay::Idle { referrer: self.tried.filter(|tried| Some(*tried) != *leader) };
            }
            ToAgent::Registered { .. } => {
                self.backoff = BACKOFF;
                self.redirect_count = 0;
                self.unreachable_leader = None;
                self.is_registered = true;
            }
            _ => {}
        }
    }

    /// Sets the leader to try next.
    pub fn set_leader(&mut self, leader: u64) {
        self.named = Some(leader);
    }

    /// Handles a server that says that it leads. Returns whether the present attempt, session or pause should end for it.
    #[must_use]
    pub fn on_leader_found(&mut self, leader: u64) -> bool {
        let is_other = !self.is_trying || self.tried != Some(leader);
        if is_other {
            (self.named, self.redirect_count) = (Some(leader), 0);
        }
        is_other
    }

    /// Ends an attempt or a session. Returns the pause before the next attempt. `random` is any random number.
    pub fn end(&mut self, random: u64) -> u64 {
        if let Relay::AwaitingLeader { referrer } = self.relay {
            self.relay = match referrer {
                Some(server) if self.unreachable_leader != self.tried => Relay::Due { server },
                Some(_) | None => Relay::Idle { referrer },
            };
            self.unreachable_leader = self.tried;
        }
        // The leader of a registered agent names itself to make the agent register again.
        let is_wanted = self.named != self.tried || self.is_registered;
        (self.is_registered, self.is_trying) = (false, false);
        if self.named.is_some() && is_wanted && self.redirect_count < REDIRECTS_MAX {
            self.redirect_count += 1;
            return 0;
        }
        self.redirect_count = 0;
        self.backoff.pause_ms(random)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use domain::id::Incarnation;

    const SERVERS: [u64; 3] = [1, 2, 3];

    #[test]
    fn servers_are_tried_in_turn_with_growing_pauses() {
        let mut search = LeaderSearch::default();
        let attempts: Vec<_> = (0..6).map(|_| (search.next(&SERVERS).unwrap(), search.end(0))).collect();
        assert_eq!(attempts, [(2, 100), (3, 200), (1, 400), (2, 800), (3, 1_000), (1, 1_000)]);
        assert_eq!(search.next(&[]), None);
    }

    #[test]
    fn a_named_leader_is_tried_at_once_up_to_a_limit() {
        let mut search = LeaderSearch::default();
        search.next(&SERVERS);
        let mut waits = Vec::new();
        for leader in [1, 3, 1] {
            search.on_message(&ToAgent::Redirect { leader: Some(leader) });
            waits.push(search.end(0));
            assert_eq!(search.next(&SERVERS), Some(leader));
        }
        assert_eq!(waits, [0, 0, 100]);
    }

    #[test]
    fn an_agent_that_is_to_register_again_does_so_at_once() {
        let mut search = LeaderSearch::default();
        let leader = search.next(&SERVERS);
        search.on_message(&ToAgent::Registered { incarnation: Incarnation(1) });
        search.on_message(&ToAgent::Redirect { leader });
        assert_eq!((search.end(0), search.next(&SERVERS)), (0, leader));
        search.on_message(&ToAgent::Redirect { leader });
        assert_eq!(search.end(0), 100, "a server that refuses the agent and names itself has failed");
    }

    #[test]
    fn a_leader_that_is_found_ends_everything_but_an_attempt_to_reach_it() {
        let mut search = LeaderSearch::default();
        assert_eq!(search.next(&SERVERS), Some(2));
        assert!(!search.on_leader_found(2));
        assert!(search.on_leader_found(1));
        assert_eq!((search.end(0), search.next(&SERVERS), search.end(0)), (0, Some(1), 100));
        assert!(search.on_leader_found(1), "the pause ends");
        assert_eq!(search.next(&SERVERS), Some(1));
    }

    #[test]
    fn a_relay_is_requested_only_after_a_named_leader_has_failed() {
        let mut search = LeaderSearch::default();
        search.next(&SERVERS);
        search.end(0);
        search.next(&SERVERS);
        search.on_message(&ToAgent::Redirect { leader: Some(1) });
        search.end(0);
        assert_eq!((search.next(&SERVERS), search.unreachable_leader()), (Some(1), None));
        search.end(0);
        assert_eq!((search.next(&SERVERS), search.unreachable_leader()), (Some(3), Some(1)));
        search.on_message(&ToAgent::Registered { incarnation: Incarnation(1) });
        assert_eq!(search.unreachable_leader(), None);
    }

    #[test]
    fn a_failed_server_is_skipped_and_a_registration_resets_the_pause() {
        let mut search = LeaderSearch::default();
        search.next(&SERVERS);
        search.end(0);
        search.on_message(&ToAgent::Registered { incarnation: Incarnation(1) });
        assert_eq!(search.end(0), 100);
        // Server 3 would be the next in turn, and is the one that was left.
        search.set_leader(3);
        assert_eq!([search.next(&SERVERS), search.next(&SERVERS)], [Some(3), Some(1)]);
    }
}
