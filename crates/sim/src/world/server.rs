//! A server: the real core, journal and snapshots, on disks in memory that may lose data or fail. The outputs of the
//! core are executed one after another, as in `server/src/engine/mod.rs`. A sync takes time, and blocks the server.

use super::answers::{Asked, Asker, Outcome};
use super::clock::Clock;
use super::founding::{Founding, FoundingEvent};
use super::links::Place;
use super::{Event, World};
use crate::history::What;
use crate::scenario::Process;
use bytes::Bytes;
use control_core::changes::Changes;
use control_core::watch::Ring;
use control_core::{
    CallError, Config, Control, FallbackHeartbeat, Input, Output, Reply, SenderRefused, SnapshotBytes, TICK_MS,
    check_sender,
};
use domain::id::Revision;
use domain::{AppliedBatch, EventLevel, State};
use journal::testing::{Flip, MemDisk};
use journal::{Disk, FileError, JournalError, Options, TornTail};
use server_store::{Directory, LogError, Owner, Part, ServerStore, StoreError};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;

const KEEP_ENTRIES: u64 = 64;
pub(super) const CLUSTER: &str = "simulated";
/// The shortest and the longest ordinary sync.
const SYNC_MS: (u64, u64) = (1, 4);
/// The pause before the supervisor restarts a process that has ended by itself.
pub(super) const SUPERVISE_MS: (u64, u64) = (200, 3_000);

/// An event of a server.
#[derive(Debug)]
pub(super) enum ServerEvent {
    Tick,
    Wake,
    /// The disk has finished the operation that the server waits for.
    DiskDone,
    /// The disk has finished the operation that the thread of the snapshots waits for.
    Stored {
        index: u64,
        term: u64,
        state: Arc<State>,
    },
    Input(Input),
    PeerMessage {
        from: u64,
        event_level: EventLevel,
        message: Bytes,
    },
    Heartbeat(FallbackHeartbeat),
    Asked(Asked),
    /// The answer of another server to a forwarded change.
    PassedOn {
        asker: Asker,
        outcome: Outcome,
    },
    /// A stranger comes, and waits until the server is idle.
    Stranger {
        pick: u64,
        until_ms: u64,
    },
    /// A server with an empty directory asks the others, or is answered.
    Founding(FoundingEvent),
}

/// A server's machine.
#[derive(Debug)]
pub(super) struct Server {
    /// Which start of the server this is.
    pub(super) life: u64,
    pub(super) clock: Clock,
    /// The highest event level that its program knows.
    pub(super) event_level: EventLevel,
    pub(super) disks: Disks,
    /// The first servers according to its options, if these are wrong.
    pub(super) wrong_founders: Option<Vec<u64>>,
    /// Its real disks, while others are in their place.
    pub(super) unmounted: Option<Disks>,
    /// A copy of its disks from an earlier time.
    pub(super) copy: Option<Disks>,
    /// It was started with such a copy.
    pub(super) is_outdated: bool,
    /// Its disk is gone, or it does not belong to the group any more: it never runs again.
    pub(super) is_gone: bool,
    /// A sync takes so long.
    pub(super) slow_sync_ms: Option<u64>,
    /// The damaged bit, if any.
    pub(super) rot: Option<Rot>,
    /// The questions that it asks before it may open an empty directory.
    pub(super) founding: Option<Founding>,
    pub(super) running: Option<Running>,
}

/// The directories of a server.
#[derive(Clone, Debug, Default)]
pub(super) struct Disks {
    pub(super) owner: MemDisk,
    pub(super) journal: MemDisk,
    pub(super) snapshots: MemDisk,
}

impl Disks {
    pub(super) fn all(&self) -> [&MemDisk; 3] {
        [&self.journal, &self.snapshots, &self.owner]
    }

    /// Whether no server has run with them.
    pub(super) fn are_empty(&self) -> bool {
        self.all().iter().all(|disk| disk.list().is_ok_and(|files| files.is_empty()))
    }
}

impl Directory for Disks {
    type Disk = MemDisk;

    fn open(&self, part: Part) -> io::Result<MemDisk> {
        Ok(match part {
            Part::Top => self.owner.clone(),
            Part::Journal => self.journal.clone(),
            Part::Snapshots => self.snapshots.clone(),
            // Simulated servers save no history.
            Part::History => MemDisk::new(),
        })
    }

    fn has_journal(&self) -> bool {
        self.journal.list().is_ok_and(|files| !files.is_empty())
    }

    fn note_torn_tail(&self, _: &TornTail) {}
}

/// A bit that flipped, so that it can be put back.
#[derive(Clone, Debug)]
pub(super) struct Rot {
    pub(super) is_journal: bool,
    pub(super) flip: Flip,
}

/// A server's process.
#[derive(Debug)]
pub(super) struct Running {
    pub(super) control: Control,
    store: ServerStore<MemDisk>,
    started_at_ms: u64,
    inbox: Vec<Input>,
    own_inputs: Vec<Input>,
    outputs: VecDeque<Output>,
    /// The current operation of the disk.
    pending: Option<Pending>,
    /// When the last operation of the disk ends.
    pub(super) disk_done_at_ms: u64,
    has_wake: bool,
    has_stepped: bool,
    is_tick_due: bool,
    store_free_at_ms: u64,
    last_ticket: u64,
    pub(super) tickets: BTreeMap<u64, Asker>,
    answers: Vec<(u64, Outcome)>,
    pub(super) shown: Arc<State>,
    pub(super) ring: Ring,
    pub(super) changes: Changes,
    pub(super) guard: super::tokens::Guard,
    /// Sessions that can be told something.
    pub(super) agents: BTreeSet<u64>,
    /// Executed changes whose answers wait until the state of this server contains them.
    pub(super) behind: Vec<(Asker, Reply)>,
    pub(super) watches: BTreeMap<u64, super::watcher::Watch>,
}

#[derive(Debug)]
enum Pending {
    Sync,
    Save(SnapshotBytes),
}

/// Why a server cannot go on, or not even begin.
#[derive(Debug)]
pub(super) enum Trouble {
    /// The disk failed: the process ends.
    Disk,
    /// The data on the disk is damaged, and the server refuses to start.
    Refusal(String),
}

impl From<StoreError> for Trouble {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Open { .. } => Self::Disk,
            StoreError::File(error) => error.into(),
            StoreError::Log(error) => error.into(),
            StoreError::OtherOwner { .. } | StoreError::Removed | StoreError::JournalGone | StoreError::Recover(_) => {
                Self::Refusal(chain(&error))
            }
        }
    }
}

impl From<LogError> for Trouble {
    fn from(error: LogError) -> Self {
        match error {
            LogError::Journal(error) => error.into(),
            LogError::Record { .. } => Self::Refusal(chain(&error)),
        }
    }
}

impl From<JournalError> for Trouble {
    fn from(error: JournalError) -> Self {
        match error {
            JournalError::Disk(_) | JournalError::Failed => Self::Disk,
            JournalError::Floor(source) => source.into(),
            JournalError::Damaged { .. }
            | JournalError::MissingSegment { .. }
            | JournalError::MissingFloor { .. }
            | JournalError::UnknownFormat { .. }
            | JournalError::RecordTooLarge { .. } => Self::Refusal(chain(&error)),
        }
    }
}

impl From<FileError> for Trouble {
    fn from(error: FileError) -> Self {
        match error {
            FileError::Disk(_) => Self::Disk,
            FileError::Damaged { .. } | FileError::UnknownFormat { .. } => Self::Refusal(chain(&error)),
        }
    }
}

fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    text
}

impl Server {
    /// Recovers the data on the disks, with the code of the real server.
    fn open(
        &self,
        setup: &crate::scenario::Setup,
        number: u64,
        seed: u64,
        first_term: u64,
        now_ms: u64,
    ) -> Result<Running, Trouble> {
        let owner = Owner { server: number, cluster: CLUSTER.to_owned() };
        let options = Options { segment_bytes_max: setup.segment_bytes };
        let founders = server_store::founders(&self.disks, &owner, options.clone(), self.given_founders(setup))?;
        let (store, recovered) = ServerStore::open(&self.disks, owner, options)?;
        let usual = Config::new(number, founders.into_keys().collect(), CLUSTER.into(), seed);
        let config = Config {
            snapshot_entries: setup.snapshot_entries,
            lease_ms: setup.lease_ms.unwrap_or(usual.lease_ms),
            grace_ms: setup.lease_grace_ms.unwrap_or(usual.grace_ms),
            keep_entries: KEEP_ENTRIES,
            event_level: self.event_level,
            rules: setup.profile.rules(),
            first_term,
            ..usual
        };
        let control = Control::recover(config, recovered).map_err(|error| Trouble::Refusal(chain(&error)))?;
        let shown = Arc::new(control.state().clone());
        Ok(Running {
            changes: Changes::new(shown.revision, setup.watch_events_max.saturating_mul(1_024)),
            ring: Ring::new(shown.revision, setup.watch_events_max),
            control,
            store,
            started_at_ms: now_ms,
            inbox: Vec::new(),
            own_inputs: Vec::new(),
            outputs: VecDeque::new(),
            pending: None,
            disk_done_at_ms: 0,
            has_wake: false,
            has_stepped: false,
            is_tick_due: false,
            store_free_at_ms: 0,
            last_ticket: 0,
            tickets: BTreeMap::new(),
            answers: Vec::new(),
            shown,
            guard: super::tokens::Guard::default(),
            agents: BTreeSet::new(),
            behind: Vec::new(),
            watches: BTreeMap::new(),
        })
    }
}

impl Running {
    pub(super) fn issue(&mut self, asker: Asker) -> u64 {
        let ticket = self.draw_ticket();
        self.tickets.insert(ticket, asker);
        ticket
    }

    pub(super) const fn draw_ticket(&mut self) -> u64 {
        self.last_ticket += 1;
        self.last_ticket
    }

    fn is_idle(&self) -> bool {
        self.pending.is_none() && self.outputs.is_empty() && self.inbox.is_empty() && self.own_inputs.is_empty()
    }
}

impl World<'_> {
    pub(super) fn add_server(&mut self, number: u64) {
        let clock = Clock::drawn(&mut self.chances.clocks, self.setup.drift_ppm_max, self.setup.skew_ms_max);
        let server = Server {
            life: 0,
            clock,
            event_level: EventLevel::default(),
            disks: Disks::default(),
            wrong_founders: None,
            unmounted: None,
            copy: None,
            is_outdated: false,
            is_gone: false,
            slow_sync_ms: None,
            rot: None,
            founding: None,
            running: None,
        };
        self.servers.insert(number, server);
        // A server that is added later gets the newest program that another one has.
        let newest = self.servers.values().map(|server| server.event_level).max().unwrap_or_default();
        self.install(number, newest.max(self.setup.event_level));
        // A node that was cut off from all others can talk with this one.
        self.note_cut_off();
        self.after(0, Event::Supervise(Process::Server(number)));
    }

    pub(super) fn install(&mut self, number: u64, event_level: EventLevel) {
        if let Some(server) = self.servers.get_mut(&number) {
            server.event_level = event_level;
            self.tell(What::Installed { server: number, event_level });
        }
    }

    /// The servers that people and agents know of.
    pub(super) fn known_servers(&self) -> Vec<u64> {
        self.servers.iter().filter(|(_, server)| !server.is_gone).map(|(number, _)| *number).collect()
    }

    /// A person starts the servers that were added to the group, a little later.
    fn plan_new_servers(&mut self, members: &BTreeMap<u64, String>) {
        for number in members.keys().filter(|number| !self.servers.contains_key(number)).copied().collect::<Vec<_>>() {
            self.add_server(number);
            self.tally("server added");
        }
    }

    /// Ends removed servers that no other server could inform, as the person who removed them would do.
    pub(super) fn end_removed_servers(&mut self) {
        for number in self.servers.keys().copied().collect::<Vec<_>>() {
            if self.servers.keys().any(|other| self.knows_removed(*other, number)) {
                self.end_removed(number);
            }
        }
    }

    /// Whether a server knows that another one was removed, and refuses its messages.
    pub(super) fn knows_removed(&self, knower: u64, other: u64) -> bool {
        let running = self.servers.get(&knower).and_then(|server| server.running.as_ref());
        let is_removed = |refused| matches!(refused, Err(SenderRefused::Removed { .. }));
        running.is_some_and(|running| is_removed(check_sender(&running.shown, Some(other), other)))
    }

    fn end_removed(&mut self, number: u64) {
        let Some(server) = self.servers.get_mut(&number).filter(|server| !server.is_gone) else { return };
        server.is_gone = true;
        self.tally("server removed");
        self.stop_server(number, true);
    }

    pub(super) fn is_running(&self, number: u64) -> bool {
        self.servers.get(&number).is_some_and(|server| server.running.is_some())
    }

    pub(super) fn running(&mut self, number: u64) -> Option<&mut Running> {
        self.servers.get_mut(&number)?.running.as_mut()
    }

    /// Starts a server that is down, unless it can never start again.
    pub(super) fn start_server(&mut self, number: u64) {
        let seed = self.chances.processes.draw();
        let Some(server) = self.servers.get(&number) else { return };
        if server.running.is_some() || server.founding.is_some() || server.is_gone {
            return;
        }
        if self.must_ask(number) {
            self.begin_founding(number);
        } else {
            self.open_server(number, seed, 0);
        }
    }

    /// Starts a server with the data on its disks; without any, it begins in the given term.
    pub(super) fn open_server(&mut self, number: u64, seed: u64, first_term: u64) {
        let Some(server) = self.servers.get_mut(&number) else { return };
        match server.open(&self.setup, number, seed, first_term, self.now_ms) {
            Ok(running) => {
                server.life += 1;
                let (life, state) = (server.life, Arc::clone(&running.shown));
                server.running = Some(running);
                self.tell(What::ServerStarted { server: number, state });
                self.after(0, Event::Server(number, Some(life), ServerEvent::Tick));
            }
            Err(trouble) => self.note_trouble(number, trouble),
        }
    }

    /// After an error of the disk, the process ends and the supervisor restarts it. After damaged data, it stays down
    /// until a person has repaired the data. If the simulator has damaged no data, the error is a bug of the journal.
    fn note_trouble(&mut self, number: u64, trouble: Trouble) {
        let pause_ms = self.chances.processes.between(SUPERVISE_MS.0..=SUPERVISE_MS.1);
        match trouble {
            Trouble::Disk => {
                self.tally("disk failed");
                let seed = self.chances.disks.draw();
                let Some(server) = self.servers.get_mut(&number) else { return };
                // A full disk keeps its data. A disk that failed may have lost the last writes.
                if !server.disks.all().iter().any(|disk| disk.is_full()) {
                    server.disks.all().iter().for_each(|disk| disk.crash(seed));
                }
                self.stop_server(number, true);
            }
            Trouble::Refusal(message) => {
                let Some(rot) = self.servers.get_mut(&number).and_then(|server| server.rot.take()) else {
                    self.accuse(
                        "recovery",
                        format!("server {number} refuses to start though nothing rotted: {message}"),
                    );
                    return;
                };
                self.tally("rot refused");
                self.put_back(number, &rot);
            }
        }
        self.after(pause_ms, Event::Supervise(Process::Server(number)));
    }

    /// Ends the process of a server. `is_heard`: the other ends of its connections notice that at once.
    pub(super) fn stop_server(&mut self, number: u64, is_heard: bool) {
        self.thaw(Process::Server(number));
        let Some(server) = self.servers.get_mut(&number) else { return };
        if server.founding.take().is_some() {
            server.life += 1;
        }
        let Some(running) = server.running.take() else { return };
        server.life += 1;
        self.tell(What::ServerStopped { server: number });
        if is_heard {
            for asker in running.tickets.into_values().chain(running.behind.into_iter().map(|(asker, _)| asker)) {
                self.answer(number, asker, Outcome::Lost);
            }
            for watcher in running.watches.into_keys() {
                self.break_watch(watcher, number);
            }
            self.tell_peers_gone(number);
        }
        self.drop_server_ends(number, is_heard);
    }

    pub(super) fn on_server(&mut self, number: u64, life: Option<u64>, event: ServerEvent) {
        let Some(server) = self.servers.get_mut(&number) else { return };
        if life.is_some_and(|life| life != server.life) {
            return;
        }
        let Some(running) = &mut server.running else {
            self.on_absent(number, event);
            return;
        };
        match event {
            ServerEvent::Tick => {
                // A core that was busy gets one tick, after the other inputs.
                running.is_tick_due = true;
                let next_ms = server.clock.lasting(TICK_MS);
                let life = server.life;
                self.after(next_ms, Event::Server(number, Some(life), ServerEvent::Tick));
                self.run_server(number);
            }
            ServerEvent::Wake => {
                running.has_wake = false;
                self.run_server(number);
            }
            ServerEvent::DiskDone => self.finish_pending(number),
            ServerEvent::Stored { index, term, state } => self.store(number, index, term, &state),
            ServerEvent::Input(input) => self.give(number, input),
            ServerEvent::PeerMessage { from, .. } if self.knows_removed(number, from) => {
                if self.links.is_open(Place::server(number), Place::server(from)) {
                    self.end_removed(from);
                }
            }
            ServerEvent::PeerMessage { from, event_level, message } => {
                self.give(number, Input::PeerMessages { from, event_level, messages: vec![message] });
            }
            ServerEvent::Heartbeat(heartbeat) => self.spread_heartbeat(number, &heartbeat),
            ServerEvent::Asked(asked) => self.take_question(number, asked),
            ServerEvent::PassedOn { asker, outcome } => self.conclude(number, asker, outcome),
            ServerEvent::Stranger { pick, until_ms } => self.hear_stranger(number, pick, until_ms),
            ServerEvent::Founding(event) => self.on_founding(number, event),
        }
    }

    /// Something reaches a machine whose server is down, or may not begin yet.
    fn on_absent(&mut self, number: u64, event: ServerEvent) {
        match event {
            ServerEvent::PeerMessage { from, .. } => self.tell_unreachable(from, number),
            ServerEvent::Asked(asked) => self.answer(number, asked.asker, Outcome::Lost),
            ServerEvent::Founding(event) => self.on_founding(number, event),
            ServerEvent::Tick
            | ServerEvent::Wake
            | ServerEvent::DiskDone
            | ServerEvent::Stored { .. }
            | ServerEvent::Input(_)
            | ServerEvent::Heartbeat(_)
            | ServerEvent::Stranger { .. }
            | ServerEvent::PassedOn { .. } => {}
        }
    }

    /// Puts an input into the queue of the core. Inputs with the same time share a step.
    pub(super) fn give(&mut self, number: u64, input: Input) {
        let Some(server) = self.servers.get_mut(&number) else { return };
        let life = server.life;
        let Some(running) = &mut server.running else { return };
        running.inbox.push(input);
        if !running.has_wake && running.pending.is_none() {
            running.has_wake = true;
            self.after(0, Event::Server(number, Some(life), ServerEvent::Wake));
        }
    }

    /// The loop of `Engine::run`, as far as it comes without waiting for the disk.
    fn run_server(&mut self, number: u64) {
        loop {
            let Some(running) = self.running(number) else { return };
            if running.pending.is_some() {
                return;
            }
            if let Some(output) = running.outputs.pop_front() {
                if let Err(trouble) = self.execute(number, output) {
                    self.note_trouble(number, trouble);
                    return;
                }
                continue;
            }
            if std::mem::take(&mut running.has_stepped) {
                self.answer_all(number);
                continue;
            }
            let mut inputs = std::mem::take(&mut running.own_inputs);
            inputs.append(&mut running.inbox);
            if std::mem::take(&mut running.is_tick_due) {
                inputs.push(Input::Tick);
            }
            if inputs.is_empty() {
                return;
            }
            let outputs = self.step(number, inputs);
            self.note_outputs(number, outputs);
        }
    }

    /// Gives the core these inputs at its own time.
    pub(super) fn step(&mut self, number: u64, inputs: Vec<Input>) -> Vec<Output> {
        let now_ms = self.now_ms;
        let Some(server) = self.servers.get_mut(&number) else { return Vec::new() };
        let Some(running) = &mut server.running else { return Vec::new() };
        let own_ms = server.clock.measured(now_ms - running.started_at_ms);
        running.control.step(own_ms, server.clock.wall(now_ms), inputs)
    }

    fn note_outputs(&mut self, number: u64, outputs: Vec<Output>) {
        if let Some(running) = self.running(number) {
            (running.outputs, running.has_stepped) = (outputs.into(), true);
        }
    }

    /// Executes outputs of a step that was made outside of the loop.
    pub(super) fn execute_all(&mut self, number: u64, outputs: Vec<Output>) {
        self.note_outputs(number, outputs);
        self.run_server(number);
    }

    /// Lets a server do everything that it can do now. Returns whether nothing is left, not even a write to the disk.
    pub(super) fn becomes_idle(&mut self, number: u64) -> bool {
        self.run_server(number);
        if !self.running(number).is_some_and(|running| running.is_idle()) {
            return false;
        }
        let outputs = self.step(number, Vec::new());
        self.execute_all(number, outputs);
        self.running(number).is_some_and(|running| running.is_idle())
    }

    fn execute(&mut self, number: u64, output: Output) -> Result<(), Trouble> {
        let now_ms = self.now_ms;
        let Some(running) = self.running(number) else { return Ok(()) };
        match output {
            Output::Send { to, message } => self.send_to_peer(number, to, message),
            Output::SendHeartbeats { to, heartbeats } => self.send_heartbeats(number, to, heartbeats),
            Output::Persist { record, must_sync } => self.persist(number, &record, must_sync)?,
            Output::SaveSnapshot(snapshot) => {
                running.pending = Some(Pending::Save(snapshot));
                let free_at_ms = running.store_free_at_ms;
                let done_ms = free_at_ms.saturating_sub(self.now_ms) + self.draw_sync_ms(number);
                self.await_disk(number, done_ms);
            }
            Output::Undecodable { index, source } | Output::SnapshotRefused { index, source } => {
                let message = format!("server {number} cannot apply the log up to entry {index}: {source}");
                self.accuse("recovery", message);
            }
            Output::SendSnapshot { to, message, index } => {
                let bytes = running.read_snapshot(index);
                self.send_snapshot(number, to, message, bytes);
            }
            Output::WriteSnapshot { index, term, state } => self.begin_store(number, index, term, state),
            Output::Compacted { index } => running.store.log.drop_covered(index)?,
            Output::Replied { ticket, result } => {
                let outcome = match result {
                    Ok(reply) => Outcome::Done(reply),
                    Err(CallError::Rejected(rejection)) => Outcome::Rejected(rejection),
                    Err(
                        CallError::OutcomeUnknown
                        | CallError::Expired
                        | CallError::NotTakenOver
                        | CallError::Overloaded,
                    ) => Outcome::Lost,
                };
                running.answers.push((ticket, outcome));
            }
            Output::Applied { state } => {
                self.show(number, state);
                self.answer_all(number);
            }
            Output::NotLeader { ticket, leader } => self.answer_ticket(number, ticket, Outcome::NotLeader(leader)),
            Output::ReadReady { ticket, state } => {
                self.answer_ticket(number, ticket, Outcome::State(state));
            }
            Output::Published(applied) => self.publish(number, applied),
            Output::Changed { changes: Some(all), log_bytes, .. } => running.changes.push(all, log_bytes, now_ms),
            Output::Changed { changes: None, revision, .. } => running.changes.reset(revision),
            Output::Restored { state } => {
                running.changes.reset(state.revision);
                running.ring.reset(state.revision);
                self.tally("snapshot installed");
                self.tell(What::Restored { server: number, state: Arc::clone(&state) });
                self.show(number, state);
            }
            Output::ToAgent { session, frame } => {
                if running.agents.contains(&session) {
                    self.say_to_agent(session, frame);
                }
            }
            Output::CloseAgent { session } => {
                if running.agents.remove(&session) {
                    self.close_server_end(session);
                }
            }
            Output::ServersChanged { servers } => self.plan_new_servers(&servers),
            Output::Removed => self.end_removed(number),
            Output::Forgotten { acknowledged, last } => self.end_outdated(number, acknowledged, last),
            loss @ Output::Diverged { .. } => panic!("s{number} is told of {loss:?}"),
            Output::Role { term, leader: _, is_leader } => {
                if is_leader {
                    self.tell(What::Led { server: number, term });
                }
            }
        }
        Ok(())
    }

    fn persist(&mut self, number: u64, record: &Bytes, must_sync: bool) -> Result<(), Trouble> {
        self.digest.note(record);
        let Some(running) = self.running(number) else { return Ok(()) };
        running.store.log.append(record)?;
        if must_sync {
            running.pending = Some(Pending::Sync);
            let done_ms = self.draw_sync_ms(number);
            self.await_disk(number, done_ms);
        }
        Ok(())
    }

    fn draw_sync_ms(&mut self, number: u64) -> u64 {
        let ordinary_ms = self.chances.disks.between(SYNC_MS.0..=SYNC_MS.1);
        let slow_ms = self.servers.get(&number).and_then(|server| server.slow_sync_ms);
        slow_ms.unwrap_or(ordinary_ms)
    }

    fn await_disk(&mut self, number: u64, done_ms: u64) {
        let Some(life) = self.servers.get(&number).map(|server| server.life) else { return };
        let done_at_ms = self.now_ms + done_ms;
        if let Some(running) = self.running(number) {
            running.disk_done_at_ms = done_at_ms;
        }
        self.after(done_ms, Event::Server(number, Some(life), ServerEvent::DiskDone));
    }

    fn finish_pending(&mut self, number: u64) {
        let Some(running) = self.running(number) else { return };
        let done = match running.pending.take() {
            Some(Pending::Sync) => running.store.log.sync().map_err(Trouble::from),
            Some(Pending::Save(SnapshotBytes { index, term, bytes })) => {
                running.store.snapshots.save(index, term, &bytes).map_err(Trouble::from)
            }
            None => Ok(()),
        };
        match done {
            Ok(()) => self.run_server(number),
            Err(trouble) => self.note_trouble(number, trouble),
        }
    }

    /// The thread of the snapshots takes one job after the other.
    fn begin_store(&mut self, number: u64, index: u64, term: u64, state: Arc<State>) {
        let now_ms = self.now_ms;
        let sync_ms = 4 * self.draw_sync_ms(number);
        let Some(server) = self.servers.get_mut(&number) else { return };
        let life = server.life;
        let Some(running) = &mut server.running else { return };
        let done_at_ms = running.store_free_at_ms.max(now_ms) + sync_ms;
        running.store_free_at_ms = done_at_ms;
        let event = ServerEvent::Stored { index, term, state };
        self.queue.put(done_at_ms, Event::Server(number, Some(life), event));
    }

    fn store(&mut self, number: u64, index: u64, term: u64, state: &State) {
        let bytes = codec::encode(state);
        self.digest.note(&bytes);
        self.tally("snapshot written");
        let Some(running) = self.running(number) else { return };
        match running.store.snapshots.save(index, term, &bytes) {
            Ok(()) => self.give(number, Input::SnapshotWritten { index }),
            Err(error) => self.note_trouble(number, error.into()),
        }
    }

    fn publish(&mut self, number: u64, applied: Arc<AppliedBatch>) {
        let Some(running) = self.running(number) else { return };
        running.ring.push(Arc::clone(&applied));
        let batch = Arc::new(applied.batch.clone());
        self.tell(What::Applied { server: number, batch, revision: applied.revision });
    }

    /// Publishes a state to all readers of the server.
    fn show(&mut self, number: u64, state: Arc<State>) {
        let Some(running) = self.running(number) else { return };
        running.shown = Arc::clone(&state);
        if self.newest_ever.revision < state.revision {
            self.tokens.note(&state.access);
            self.newest_ever = Arc::clone(&state);
        }
        let revision = state.revision;
        self.tell(What::Shown { server: number, state });
        self.answer_behind(number, revision);
        self.serve_watches(number);
        self.inform(number);
    }

    fn answer_behind(&mut self, number: u64, revision: Revision) {
        let Some(running) = self.running(number) else { return };
        let waiting = std::mem::take(&mut running.behind);
        for (asker, reply) in waiting {
            if reply.revision <= revision {
                self.answer(number, asker, Outcome::Done(reply));
            } else if let Some(running) = self.running(number) {
                running.behind.push((asker, reply));
            }
        }
    }

    fn answer_all(&mut self, number: u64) {
        let Some(running) = self.running(number) else { return };
        for (ticket, outcome) in std::mem::take(&mut running.answers) {
            self.answer_ticket(number, ticket, outcome);
        }
    }

    fn answer_ticket(&mut self, number: u64, ticket: u64, outcome: Outcome) {
        self.decide_tokens(number, ticket, &outcome);
        let Some(asker) = self.running(number).and_then(|running| running.tickets.remove(&ticket)) else { return };
        self.conclude(number, asker, outcome);
    }

    /// The server that is furthest on, as an outsider sees it.
    pub(super) fn newest_state(&self) -> Option<Arc<State>> {
        let running = self.servers.values().filter_map(|server| server.running.as_ref());
        running.map(|running| &running.shown).max_by_key(|state| state.revision).cloned()
    }
}

impl Running {
    /// The bytes of a snapshot, if it is still there.
    fn read_snapshot(&self, index: u64) -> Option<Bytes> {
        let id = self.store.snapshots.list().ok()?.into_iter().find(|id| id.index == index)?;
        self.store.snapshots.read(id).ok().map(|snapshot| snapshot.bytes.into())
    }
}
