//! The traffic between servers: snapshots, and Raft's messages, which may be lost, duplicated or delayed. This mirrors
//! `server/src/cluster/peers.rs`.

use super::links::Place;
use super::server::ServerEvent;
use super::{Event, World};
use bytes::Bytes;
use control_core::{Input, SharedHeartbeats};
use domain::EventLevel;
use std::collections::BTreeMap;

/// How many of a thousand messages into a cut link come out of it when it is mended.
const LATE_PERMILLE: u32 = 100;
/// How many messages a cut link keeps.
const LATE_MAX: usize = 64;
/// How long an overtaken message takes at the most.
const STRAY_MS_MAX: u64 = 3_000;
/// A sender is told no more often than this that its messages are lost.
const UNREACHABLE_MS: u64 = 200;
/// After this time a snapshot that gets no answer counts as lost.
const SNAPSHOT_PATIENCE_MS: u64 = 5_000;

/// A message of a server, with the event level that it knows.
#[derive(Clone, Debug)]
struct Message {
    event_level: EventLevel,
    bytes: Bytes,
}

/// The links between servers.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    /// Stuck in a cut link: from, to, message.
    late: Vec<(u64, u64, Message)>,
    told_at_ms: BTreeMap<(u64, u64), u64>,
}

impl World<'_> {
    pub(super) fn send_to_peer(&mut self, from: u64, to: u64, bytes: Bytes) {
        let event_level = self.servers.get(&from).map(|server| server.event_level).unwrap_or_default();
        let message = Message { event_level, bytes };
        if !self.links.is_open(Place::server(from), Place::server(to)) {
            if self.chances.network.hits(LATE_PERMILLE) && self.peers.late.len() < LATE_MAX {
                self.peers.late.push((from, to, message));
            }
            self.tell_unreachable(from, to);
            return;
        }
        if !self.is_calm && self.chances.network.hits(self.setup.network.loss_permille) {
            self.tally("message lost");
            return;
        }
        if !self.is_calm && self.chances.network.hits(self.setup.network.duplicate_permille) {
            self.tally("message twice");
            self.carry_to_peer(from, to, message.clone());
        }
        self.carry_to_peer(from, to, message);
    }

    fn carry_to_peer(&mut self, from: u64, to: u64, Message { event_level, bytes }: Message) {
        let mut delay_ms = self.draw_delay(Place::server(from), Place::server(to));
        if !self.is_calm && self.chances.network.hits(self.setup.network.stray_permille) {
            self.tally("message late");
            delay_ms += self.chances.network.between(0..=STRAY_MS_MAX);
        }
        let event = ServerEvent::PeerMessage { from, event_level, message: bytes };
        self.after(delay_ms, Event::Server(to, None, event));
    }

    pub(super) fn send_heartbeats(&mut self, from: u64, to: u64, heartbeats: SharedHeartbeats) {
        let (here, there) = (Place::server(from), Place::server(to));
        let is_lost = !self.is_calm && self.chances.network.hits(self.setup.network.loss_permille);
        if self.links.is_open(here, there) && !is_lost {
            let delay_ms = self.draw_delay(here, there);
            self.after(delay_ms, Event::Server(to, None, ServerEvent::Input(Input::PeerHeartbeats(heartbeats))));
        }
    }

    pub(super) fn tell_unreachable(&mut self, from: u64, to: u64) {
        let due = self.peers.told_at_ms.get(&(from, to)).is_none_or(|at_ms| at_ms + UNREACHABLE_MS <= self.now_ms);
        if due {
            self.peers.told_at_ms.insert((from, to), self.now_ms);
            self.after(1, Event::Server(from, None, ServerEvent::Input(Input::PeerUnreachable { peer: to })));
        }
    }

    /// The streams of a server to its peers end: each of them hears of it that can be reached.
    pub(super) fn tell_peers_gone(&mut self, number: u64) {
        for peer in self.servers.keys().copied().filter(|peer| *peer != number).collect::<Vec<_>>() {
            if self.links.is_open(Place::server(number), Place::server(peer)) {
                let delay_ms = self.draw_delay(Place::server(number), Place::server(peer));
                let input = Input::PeerDisconnected { peer: number };
                self.after(delay_ms, Event::Server(peer, None, ServerEvent::Input(input)));
            }
        }
    }

    /// Delivers the messages that waited in links which are open again.
    pub(super) fn release_late(&mut self) {
        let stuck = std::mem::take(&mut self.peers.late);
        for (from, to, message) in stuck {
            if self.links.is_open(Place::server(from), Place::server(to)) {
                self.tally("message after heal");
                self.carry_to_peer(from, to, message);
            } else {
                self.peers.late.push((from, to, message));
            }
        }
    }

    /// Sends a snapshot as it lies on disk; the sender hears how that went.
    pub(super) fn send_snapshot(&mut self, from: u64, to: u64, message: Bytes, bytes: Option<Bytes>) {
        let Some(life) = self.servers.get(&from).map(|server| server.life) else { return };
        let (here, there) = (Place::server(from), Place::server(to));
        let delay_ms = self.draw_delay(here, there);
        let (ok, answer_ms) = match bytes {
            Some(bytes) if self.links.is_open(here, there) && self.is_running(to) => {
                let input = Input::SnapshotReceived { from: Some(from), message, bytes, decoded: None };
                self.after(delay_ms, Event::Server(to, None, ServerEvent::Input(input)));
                let is_answered = self.links.is_open(there, here);
                (is_answered, if is_answered { 2 * delay_ms } else { SNAPSHOT_PATIENCE_MS })
            }
            Some(_) => (false, SNAPSHOT_PATIENCE_MS),
            None => (false, 1),
        };
        self.tally(if ok { "snapshot sent" } else { "snapshot not sent" });
        self.after(answer_ms, Event::Server(from, Some(life), ServerEvent::Input(Input::SnapshotSent { to, ok })));
    }
}
