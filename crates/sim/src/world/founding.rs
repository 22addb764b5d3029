//! The start of one of the first servers with an empty directory: it asks the others whether they have data, round after
//! round, before it opens the directory. This mirrors `server/src/cluster/bootstrap/group.rs`, but requests of clients get no answer
//! meanwhile.

use super::links::Place;
use super::server::{SUPERVISE_MS, ServerEvent};
use super::{Event, World};
use crate::scenario::Process;
use control_core::founding::{ANSWER_MS_MAX, Asker, Decision, Holder, PATIENCE_MS, Response, decide, pause_ms};
use domain::State;
use domain::id::ServerId;
use std::collections::BTreeMap;

/// The questions of a server that may not begin yet.
#[derive(Debug)]
pub(super) struct Founding {
    began_at_ms: u64,
    round: u64,
    /// The answers in this round.
    heard: BTreeMap<u64, Response>,
    /// The answers that counted after the last round.
    answers: BTreeMap<u64, Response>,
}

/// A step in the conversation of the first servers.
#[derive(Debug)]
pub(super) enum FoundingEvent {
    /// The server sends its questions.
    Ask,
    /// Another server, in one of its lives, asks this one.
    Question { from: u64, life: u64, round: u64 },
    /// Another server has answered.
    Response { from: u64, round: u64, answer: Response },
    /// No more answers are waited for in this round.
    TimeOver { round: u64 },
}

impl World<'_> {
    /// Whether a server must ask the others before it opens its directory.
    pub(super) fn must_ask(&self, number: u64) -> bool {
        let Some(server) = self.servers.get(&number) else { return false };
        let has_started = server.life != 0;
        self.is_founder(number) && (has_started || self.setup.founders_ask) && server.disks.are_empty()
    }

    /// Whether it is one of the first servers.
    pub(super) const fn is_founder(&self, number: u64) -> bool {
        number <= self.setup.servers
    }

    pub(super) fn begin_founding(&mut self, number: u64) {
        let began_at_ms = self.now_ms;
        let Some(server) = self.servers.get_mut(&number) else { return };
        server.life += 1;
        server.founding = Some(Founding { began_at_ms, round: 1, heard: BTreeMap::new(), answers: BTreeMap::new() });
        self.tally("first servers asked");
        self.ask_founders(number);
    }

    pub(super) fn on_founding(&mut self, number: u64, event: FoundingEvent) {
        match event {
            FoundingEvent::Ask => self.ask_founders(number),
            FoundingEvent::Question { from, life, round } => {
                if let Some(answer) = self.answer_to_founder(number, from) {
                    self.send_founding(
                        number,
                        from,
                        Some(life),
                        FoundingEvent::Response { from: number, round, answer },
                    );
                }
            }
            FoundingEvent::Response { from, round, answer } => {
                let Some(founding) = self.founding(number).filter(|founding| founding.round == round) else { return };
                founding.heard.insert(from, answer);
                let heard_count = founding.heard.len();
                if heard_count == self.other_founders(number).count() {
                    self.end_round(number);
                }
            }
            FoundingEvent::TimeOver { round } => {
                if self.founding(number).is_some_and(|founding| founding.round == round) {
                    self.end_round(number);
                }
            }
        }
    }

    fn founding(&mut self, number: u64) -> Option<&mut Founding> {
        self.servers.get_mut(&number)?.founding.as_mut()
    }

    fn other_founders(&self, number: u64) -> impl Iterator<Item = u64> + use<> {
        (1..=self.setup.servers).filter(move |founder| *founder != number)
    }

    fn ask_founders(&mut self, number: u64) {
        let Some(life) = self.servers.get(&number).map(|server| server.life) else { return };
        let Some(round) = self.founding(number).map(|founding| founding.round) else { return };
        for founder in self.other_founders(number) {
            self.send_founding(number, founder, None, FoundingEvent::Question { from: number, life, round });
        }
        let waits_ms = if self.other_founders(number).next().is_some() { ANSWER_MS_MAX } else { 0 };
        let event = ServerEvent::Founding(FoundingEvent::TimeOver { round });
        self.after(waits_ms, Event::Server(number, Some(life), event));
    }

    fn send_founding(&mut self, from: u64, to: u64, life: Option<u64>, event: FoundingEvent) {
        let (here, there) = (Place::server(from), Place::server(to));
        if self.links.is_open(here, there) {
            let delay_ms = self.draw_delay(here, there);
            self.after(delay_ms, Event::Server(to, life, ServerEvent::Founding(event)));
        }
    }

    /// The answer of a server; `None` if it is down.
    fn answer_to_founder(&self, number: u64, asker: u64) -> Option<Response> {
        let server = self.servers.get(&number)?;
        let Some(running) = &server.running else { return server.founding.as_ref().map(|_| Response::Empty) };
        let status = running.control.status();
        if !status.has_data {
            return Some(Response::Empty);
        }
        Some(Response::HasData(Holder {
            revision: running.shown.revision.0,
            has_leader: status.leader.is_some(),
            asker: known_as(&running.shown, ServerId(asker)),
        }))
    }

    /// Decides by the answers of a round, and by the earlier ones of servers that were silent in it.
    fn end_round(&mut self, number: u64) {
        let (now_ms, others) = (self.now_ms, self.other_founders(number));
        let Some(server) = self.servers.get_mut(&number) else { return };
        let Some(founding) = &mut server.founding else { return };
        founding.round += 1;
        let heard = std::mem::take(&mut founding.heard);
        for founder in others {
            let silence = || Response::after_silence(founding.answers.get(&founder));
            let answer = heard.get(&founder).copied().unwrap_or_else(silence);
            founding.answers.insert(founder, answer);
        }
        let waited_ms = server.clock.measured(now_ms - founding.began_at_ms);
        match decide(&founding.answers, PATIENCE_MS <= waited_ms) {
            Decision::Wait => {
                let pause_ms = server.clock.lasting(pause_ms(waited_ms));
                let life = server.life;
                self.after(pause_ms, Event::Server(number, Some(life), ServerEvent::Founding(FoundingEvent::Ask)));
            }
            Decision::Begin => self.end_founding(number, 0),
            Decision::BeginWithoutAll => {
                let first_term = server.clock.wall(now_ms) / 1_000;
                self.tally("group begun without all");
                self.end_founding(number, first_term);
            }
            Decision::Refuse(_) => self.refuse_to_begin(number),
        }
    }

    fn end_founding(&mut self, number: u64, first_term: u64) {
        let seed = self.chances.processes.draw();
        let Some(server) = self.servers.get_mut(&number) else { return };
        server.founding = None;
        self.open_server(number, seed, first_term);
    }

    /// The process ends, and the supervisor starts it again.
    fn refuse_to_begin(&mut self, number: u64) {
        self.tally("empty server refused");
        self.stop_server(number, true);
        let pause_ms = self.chances.processes.between(SUPERVISE_MS.0..=SUPERVISE_MS.1);
        self.after(pause_ms, Event::Supervise(Process::Server(number)));
    }
}

/// The server that asks, according to the state of another one.
fn known_as(state: &State, asker: ServerId) -> Asker {
    let address = state.servers.get(&asker).map(|own| own.address.as_str());
    Asker::of(asker.0, address, !state.servers.is_empty(), state.last_server.0)
}
