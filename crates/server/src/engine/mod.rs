//! The loop of the core's thread: collects waiting inputs, gives them to the core, and executes the outputs in order.
//! Decides nothing. Disk writes block this thread on purpose, because nothing else may run in it meanwhile.

pub(crate) mod admission;
pub(crate) mod changes;
pub(crate) mod core;
pub(crate) mod forward;
pub(crate) mod long_work;
pub(crate) mod pace;
pub(crate) mod queues;
pub(crate) mod renderer;
pub(crate) mod retries;
mod stalls;
pub(crate) mod thread;
pub(crate) mod tickets;

use crate::cluster::addresses::Addresses;
use crate::cluster::peers::{Channels, Outboxes, PeerMessage};
use crate::engine::core::{Core, CoreMessage, CoreResponse, Latest};
use crate::engine::pace::Pace;
use crate::engine::queues::{Inbox, Queue, pods_compared, pods_of};
use crate::engine::stalls::StallDetector;
use crate::engine::tickets::Tickets;
use crate::monitor::Observer;
use crate::storage::data_dir::{ServerStore, founders, open_store};
use crate::storage::saved_history::{self, SavedHistory};
use crate::storage::snapshots::{Files, Snapshots};
use crate::{ServerConfig, ServerError};
use bytes::Bytes;
use control_core::{Control, Input, Output};
use domain::AppliedBatch;
use domain::agent::ToAgent;
use journal::DirDisk;
use server_store::{DataDirError, OwnerFile, ServerLog};
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;

/// How many messages one step takes from each queue: enough to share a sync between all waiting calls, and few enough to
/// keep the ticks on time.
const STEP_INPUTS_MAX: usize = 8_192;

/// While this many calls wait for an answer, each step is delayed by [`GATHERING`]. Calls that arrive during the delay
/// share the sync, the messages and the wake-ups of the step. With so many calls waiting, each waits longer than the
/// delay anyway. Without the delay, each read takes a fifth more processor time.
const GATHERING_CALLS_MIN: usize = 64;
const GATHERING: Duration = Duration::from_millis(1);

/// A longer step is logged. This is a quarter of the time after which other servers start an election.
const SLOW_STEP: Duration = Duration::from_millis(250);

/// Everything that the core's thread owns.
#[derive(Debug)]
pub(crate) struct Engine {
    id: u64,
    addresses: Addresses,
    control: Control,
    log: ServerLog<DirDisk>,
    messages: Inbox,
    core: Core,
    snapshots: Snapshots,
    snapshots_thread: JoinHandle<()>,
    outboxes: Outboxes,
    tickets: Tickets,
    pace: Pace,
    serving: StallDetector,
    observer: Observer,
    /// Answers that are sent once the state with their changes is published.
    answers: Vec<(u64, CoreResponse)>,
    /// The last published status.
    status: Arc<control_core::Status>,
    agents: BTreeMap<u64, mpsc::Sender<ToAgent>>,
    /// Inputs that resulted from executing outputs; they are processed first.
    own_inputs: Vec<Input>,
    /// Whether a message to another server may still wait to be written.
    has_sent: bool,
    started_at: Instant,
    tick: Duration,
    /// Held while the process lives, so that no other process can use the directory.
    owner: OwnerFile<DirDisk>,
}

/// The recovered data of a server that is ready to run.
#[derive(Debug)]
pub(crate) struct Opened {
    control: Control,
    store: ServerStore,
}

impl Opened {
    /// Recovers everything from the disk. A server without data begins in `first_term`. Also returns the latest batches up to
    /// the state in the snapshot.
    pub(crate) fn open(config: &ServerConfig, first_term: u64) -> Result<(Self, Vec<Arc<AppliedBatch>>), ServerError> {
        let founders = founders(config)?.into_keys().collect();
        let (store, recovered) = open_store(config)?;
        let drawn_identity = format!("{:016x}{:016x}", draw_seed()?, draw_seed()?).into();
        let core_config =
            control_core::Config { founders, drawn_identity, first_term, ..config.for_core(draw_seed()?) };
        let control = Control::recover(core_config, recovered)?;
        let batches = saved_history::read(&store.history, control.state().revision);
        Ok((Self { control, store }, batches))
    }

    /// The state in the snapshot; the first step applies the later entries.
    pub(crate) fn latest(&self) -> Latest {
        Latest { state: Arc::new(self.control.state().clone()), status: Arc::new(self.control.status()) }
    }

    /// Starts everything that the core's thread needs. Must be called within the runtime that serves the requests.
    pub(crate) fn into_engine(
        self,
        config: &ServerConfig,
        channels: &Channels,
        core: Core,
        messages: Inbox,
    ) -> Result<Engine, ServerError> {
        let ServerStore { owner, log, snapshots, history } = self.store;
        let history = SavedHistory::new(history, self.control.state().revision);
        let (snapshots, snapshots_thread) = Snapshots::spawn(Files { snapshots, history }, core.clone())?;
        core.publish_servers(self.control.servers());
        let addresses = channels.addresses().clone();
        addresses.set_servers(self.control.servers());
        let (id, event_level) = (config.id, config.event_level);
        let outboxes = Outboxes::new(id, event_level, channels, core.clone(), snapshots.clone());
        let status = core.status();
        Ok(Engine {
            id: config.id,
            addresses,
            control: self.control,
            log,
            messages,
            observer: Observer::new(config, core.clone()),
            core,
            snapshots,
            snapshots_thread,
            outboxes,
            tickets: Tickets::default(),
            answers: Vec::new(),
            pace: Pace::default(),
            serving: StallDetector::start(),
            status,
            agents: BTreeMap::new(),
            own_inputs: Vec::new(),
            has_sent: false,
            started_at: Instant::now(),
            tick: Duration::from_millis(config.tick_ms),
            owner,
        })
    }
}

/// Logs a slow step: it can explain an election or slow answers.
fn log_slow_step(took: Duration, decided_in: Duration, inputs: usize) {
    if SLOW_STEP < took {
        let (decided_ms, rest_ms) = (decided_in.as_millis(), (took - decided_in).as_millis());
        tracing::warn!(inputs, decided_ms, rest_ms, "a step took long");
    }
}

/// Lets the connections of this thread write and read, without waiting for anything.
async fn exchange_messages() {
    // The tasks that are ready run, and then the runtime looks for sockets with data.
    tokio::task::yield_now().await;
    // The tasks of these sockets run, and put their messages into the queue.
    tokio::task::yield_now().await;
}

impl Engine {
    /// Runs until it is stopped or the disk fails. When it returns, no file of the directory is open.
    pub(crate) async fn run(mut self) -> Result<(), ServerError> {
        self.outboxes.update_peers();
        let outcome = self.run_steps().await;
        self.snapshots.end(self.snapshots_thread).await;
        outcome
    }

    /// Gives the core an input before all messages that wait.
    pub(crate) fn begin_with(&mut self, input: Option<Input>) {
        self.own_inputs.extend(input);
    }

    async fn run_steps(&mut self) -> Result<(), ServerError> {
        let mut inputs = Vec::new();
        // The first step applies the entries after the snapshot. It takes no message, which would see the state without them.
        self.step(&mut vec![Input::Tick], 0).await?;
        // One timer for all steps, because setting one costs a system call.
        let mut next_tick = pin!(tokio::time::sleep(self.tick));
        loop {
            inputs.append(&mut self.own_inputs);
            // Inputs that resulted from executing outputs must not wait for a message to arrive.
            let is_due = next_tick.deadline() <= tokio::time::Instant::now();
            if inputs.is_empty() && !self.control.has_work() && self.messages.is_empty() && !is_due {
                tokio::select! {
                    biased;
                    message = self.messages.recv() => match message {
                        Some(message) => self.messages.put_back(message),
                        None => return Ok(()),
                    },
                    () = &mut next_tick => {}
                }
            } else {
                exchange_messages().await;
            }
            if GATHERING_CALLS_MIN <= self.tickets.single_count() {
                tokio::time::sleep(GATHERING).await;
            }
            for _ in 0..STEP_INPUTS_MAX {
                let Some(message) = self.messages.try_recv(Queue::Urgent) else { break };
                inputs.push(self.register(message));
            }
            let (now, tick_at) = (tokio::time::Instant::now(), next_tick.deadline());
            if tick_at <= now + self.tick / 2 {
                inputs.push(Input::ConnectionsStalled { stall_ms: millis(self.serving.stall(now)) });
                // The tick comes after the other inputs of the step, and only once: a core that was busy must not
                // process all the ticks that it missed. If a tick is nearly due when the core wakes up, it is processed
                // now, and the next one is not earlier for that.
                inputs.push(Input::Tick);
                self.core.changes().expire(self.now_ms());
                next_tick.as_mut().reset(tick_at.max(now) + self.tick);
            }
            let Some(reported) = self.take_share(Queue::Agents, &mut inputs)? else { return Ok(()) };
            let Some(compared) = self.take_share(Queue::Clients, &mut inputs)? else { return Ok(()) };
            self.step(&mut inputs, reported + compared).await?;
        }
    }

    /// Moves as many messages of a queue to the inputs as fit into a step. Returns the number of pods that they concern, or `None`
    /// if the core is to stop.
    fn take_share(&mut self, queue: Queue, inputs: &mut Vec<Input>) -> Result<Option<usize>, ServerError> {
        let (mut pods, mut taken) = (0, 0);
        while pods < self.pace.pods_max(self.control.share())
            && taken < STEP_INPUTS_MAX
            && let Some(message) = self.messages.try_recv(queue)
        {
            taken += 1;
            pods += pods_of(&message);
            match message {
                CoreMessage::Stop => return Ok(None),
                CoreMessage::Failed(ServerError::DataDir(DataDirError::Removed { .. })) => {
                    return Err(self.end_removed()?);
                }
                CoreMessage::Failed(error) => return Err(error),
                CoreMessage::Calls { requests, reply } => {
                    let first = self.tickets.issue_many(requests.len(), reply);
                    let has_long = requests.iter().any(|request| 0 < pods_compared(&request.command));
                    let calls = (first..).zip(requests).map(|(ticket, request)| Input::Call {
                        ticket,
                        request,
                        sent_after: None,
                    });
                    if has_long {
                        // Thousands of them need several steps.
                        let calls: Vec<_> = calls.map(CoreMessage::Input).collect();
                        calls.into_iter().rev().for_each(|call| self.messages.put_back(call));
                    } else {
                        inputs.extend(calls);
                    }
                }
                other => inputs.push(self.register(other)),
            }
        }
        Ok(Some(pods))
    }

    /// Gives the core its inputs, which concern so many pods, and executes its outputs.
    async fn step(&mut self, inputs: &mut Vec<Input>, pods: usize) -> Result<(), ServerError> {
        self.outboxes.follow_announcements();
        let (began_at, count) = (Instant::now(), inputs.len());
        self.observer.before_step(began_at, inputs);
        let mut outputs = self.control.step(self.now_ms(), monitoring::clock::wall_ms(), inputs.drain(..));
        let decided_in = began_at.elapsed();
        for output in outputs.drain(..) {
            self.execute(output).await?;
        }
        // Both lists keep their memory, because the kernel takes long to supply new pages.
        inputs.shrink_to(STEP_INPUTS_MAX);
        outputs.shrink_to(2 * STEP_INPUTS_MAX);
        self.control.reuse(outputs);
        self.publish_status();
        self.send_answers();
        let took = began_at.elapsed();
        self.pace.adjust(pods, took);
        log_slow_step(took, decided_in, count);
        Ok(())
    }

    /// Registers the receiver of the answer, and converts a message to an input.
    fn register(&mut self, message: CoreMessage) -> Input {
        match message {
            CoreMessage::Input(input) => input,
            CoreMessage::Call { request, sent_after, reply } => {
                Input::Call { ticket: self.tickets.issue(reply), request: *request, sent_after }
            }
            CoreMessage::Read { stale, reply } => Input::Read { ticket: self.tickets.issue(reply), stale },
            CoreMessage::Transfer { to, reply } => Input::TransferLeader { ticket: self.tickets.issue(reply), to },
            CoreMessage::AgentOpened { session, caller, frames } => {
                self.agents.insert(session, frames);
                Input::AgentOpened { session, caller }
            }
            CoreMessage::Calls { .. } | CoreMessage::Stop | CoreMessage::Failed(_) => {
                unreachable!("handled by the loop")
            }
        }
    }

    /// Lets the connections write their messages before this returns, so that the other servers write the entries to
    /// disk at the same time as this one.
    async fn yield_to_connections(&mut self) {
        if std::mem::take(&mut self.has_sent) {
            // This task continues after all other tasks that are ready.
            tokio::task::yield_now().await;
        }
    }

    async fn execute(&mut self, output: Output) -> Result<(), ServerError> {
        self.observer.on_output(&output);
        match output {
            Output::Send { to, message } => {
                self.outboxes.send(to, PeerMessage::Raft(message));
                self.has_sent = true;
            }
            Output::SendHeartbeats { to, heartbeats } => self.outboxes.send(to, PeerMessage::Heartbeats(heartbeats)),
            Output::Persist { record, must_sync } => {
                if must_sync {
                    self.yield_to_connections().await;
                }
                self.persist(&record, must_sync)?;
            }
            Output::SaveSnapshot(snapshot) => self.snapshots.save(snapshot).await?,
            Output::Undecodable { index, source } => {
                return Err(ServerError::Undecodable { id: self.id, index, source });
            }
            Output::SnapshotRefused { index, source } => {
                tracing::error!(index, error = %source, "the leader's snapshot arrived damaged");
            }
            Output::SendSnapshot { to, message, index } => self.outboxes.send_snapshot(to, message, index),
            Output::WriteSnapshot { index, term, state } => self.snapshots.write(index, term, state).await?,
            Output::Compacted { index } => self.log.drop_covered(index)?,
            Output::Replied { ticket, result } => {
                self.answers.push((ticket, result.map_or_else(CoreResponse::Failed, CoreResponse::Done)));
            }
            Output::Applied { state } => {
                self.core.publish_state(state);
                self.publish_status();
                self.send_answers();
            }
            Output::NotLeader { ticket, leader } => self.tickets.answer(ticket, CoreResponse::NotLeader { leader }),
            Output::ReadReady { ticket, state } => self.tickets.answer(ticket, CoreResponse::State(state)),
            Output::Changed { revision, changes, log_bytes } => {
                self.core.changes().push(revision, changes, log_bytes, self.now_ms());
            }
            Output::Published(applied) => self.core.ring().push(applied),
            Output::Restored { state } => {
                tracing::info!(revision = state.revision.0, "the state was replaced by the leader's snapshot");
                self.core.ring().reset(state.revision);
                self.core.changes().reset(state.revision);
                self.core.publish_state(state);
            }
            Output::ServersChanged { servers } => {
                tracing::info!(?servers, "servers");
                self.core.publish_servers(servers.clone());
                self.addresses.forget_removed(|id| control_core::check_sender(self.control.state(), None, id).is_err());
                self.addresses.set_servers(servers);
                self.outboxes.update_peers();
            }
            Output::Removed => return Err(self.end_removed()?),
            Output::Forgotten { acknowledged, last } => {
                return Err(ServerError::Forgotten { id: self.id, acknowledged, last });
            }
            Output::Diverged { index, is_certain: true } => {
                return Err(ServerError::Diverged { id: self.id, index });
            }
            Output::Diverged { index, is_certain: false } => {
                tracing::warn!(index, "the leader lacks an entry that is committed here, and gets no answer");
            }
            Output::ToAgent { session, frame } => self.send_to_agent(session, frame),
            Output::CloseAgent { session } => {
                self.agents.remove(&session);
            }
            Output::Role { term, leader, is_leader } => tracing::info!(term, leader, is_leader, "role"),
        }
        Ok(())
    }

    /// Marks the directory as the one of a removed server, so that a later start fails even if no other server is
    /// reachable.
    fn end_removed(&mut self) -> Result<ServerError, ServerError> {
        self.owner.note_removed()?;
        Ok(DataDirError::Removed { id: self.id }.into())
    }

    fn persist(&mut self, record: &Bytes, must_sync: bool) -> Result<(), ServerError> {
        self.log.append(record)?;
        if must_sync {
            let began_at = Instant::now();
            self.log.sync()?;
            self.core.metrics().note_sync(began_at.elapsed());
        }
        Ok(())
    }

    /// Sends a message to an agent. An agent that reads too slowly is disconnected; when it connects again, it gets its
    /// whole assignment.
    fn send_to_agent(&mut self, session: u64, frame: ToAgent) {
        let Some(frames) = self.agents.get(&session) else { return };
        if frames.try_send(frame).is_err() {
            self.agents.remove(&session);
            self.own_inputs.push(Input::AgentClosed { session });
        }
    }

    fn send_answers(&mut self) {
        for (ticket, answer) in std::mem::take(&mut self.answers) {
            self.tickets.answer(ticket, answer);
        }
    }

    fn publish_status(&mut self) {
        let status = self.control.status();
        if *self.status != status {
            self.status = Arc::new(status);
            self.core.publish_status(Arc::clone(&self.status));
        }
    }

    fn now_ms(&self) -> u64 {
        millis(self.started_at.elapsed())
    }
}

pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn draw_seed() -> Result<u64, ServerError> {
    getrandom::u64().map_err(|error| ServerError::System(std::io::Error::other(error)))
}
