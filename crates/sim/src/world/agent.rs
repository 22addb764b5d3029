//! An agent: the real core in a simulated shell, which executes its outputs. The shell mirrors `agent/src/node.rs` (the
//! loop), `pods/mod.rs` (the actions of a pod, one after another) and `session/mod.rs` (one connection after another).

use super::lookout::Lookout;
use super::machine::Machine;
use super::{Event, World};
use crate::history::What;
use crate::scenario::Process;
use agent_core::{
    AgentCore, Config, CsiCall, CsiResponse, Failure, HookKind, Input, LeaderSearch, Ledger, Output, ProbeKind,
};
use agent_ledger::LedgerJournal;
use control_core::FallbackHeartbeat;
use domain::agent::{AssignedPod, AssignedVolume, HEARTBEAT_MS, ToAgent, VolumeRemoval};
use domain::id::{Name, Revision, Uid, VolumeName};
use domain::profile::NodeSettings;
use journal::testing::MemDisk;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// The shortest and the longest ordinary save of a ledger.
const SAVE_MS: (u64, u64) = (1, 6);

/// An event of an agent.
#[derive(Debug)]
pub(super) enum AgentEvent {
    Tick,
    /// The ledger that is being saved should be durable now.
    Saved,
    Input(Input),
    /// A pod's action takes effect.
    ActionDone {
        uid: Uid,
    },
    /// The grace of a process is over.
    KillDue {
        pid: u32,
    },
    /// The call of a CSI driver has returned.
    CsiReturned {
        uid: Uid,
        response: CsiResponse,
        result: Result<(), Failure>,
    },
    /// The mounts of the pods are checked.
    CheckMounts,
    /// A volume's storage is to be gone now.
    Remove(VolumeRemoval),
    Probe {
        uid: Uid,
        container: Name,
        attempt: u32,
        kind: ProbeKind,
    },
    /// The next three belong to one attempt, and do not count if the agent has found the leader meanwhile.
    Connect {
        attempt: u64,
    },
    ConnectFailed {
        attempt: u64,
    },
    Connected {
        attempt: u64,
        connection: u64,
    },
    /// The lookout may have work.
    LookOut,
    Heard {
        connection: u64,
        message: Box<ToAgent>,
    },
    Ended {
        connection: u64,
    },
}

/// An agent's process.
#[derive(Debug)]
pub(super) struct Agent {
    pub(super) core: AgentCore,
    pub(super) started_at_ms: u64,
    inbox: VecDeque<Input>,
    outputs: VecDeque<Output>,
    /// The ledger that is being saved; nothing else is done meanwhile.
    saving: Option<Arc<Ledger>>,
    ledger_file: LedgerJournal<MemDisk>,
    tick_at_ms: Option<u64>,
    session: Option<u64>,
    /// The pods that were assigned in this session, and the revision of the last message about them.
    assigned: Option<(Revision, BTreeSet<Uid>)>,
    pub(super) search: LeaderSearch,
    /// The number of the present attempt to connect.
    attempt: u64,
    pub(super) lookout: Lookout,
    /// The one of the session, until its end is noticed.
    connection: Option<u64>,
    pub(super) tasks: BTreeMap<Uid, Task>,
}

/// The task of a pod, with its outstanding actions.
#[derive(Debug, Default)]
pub(super) struct Task {
    pub(super) actions: VecDeque<PodAction>,
    pub(super) current: Option<PodAction>,
    /// Whether the pod was cleaned. Later actions for it are ignored.
    pub(super) is_over: bool,
    pub(super) unmount: super::csi::Unmount,
    /// The call that the current action waits for.
    pub(super) csi_call: Option<CsiCall>,
    /// The clients of the mounts that the core believes to be alive.
    pub(super) mounts: BTreeMap<VolumeName, Name>,
}

/// An action for the task of a pod.
#[derive(Clone, Debug)]
pub(super) enum PodAction {
    Attach { pod: Arc<AssignedPod>, volume: AssignedVolume },
    Place { volume: Name },
    Start { pod: Arc<AssignedPod>, container: Name, attempt: u32 },
    Stop { container: Name, grace_ms: u64 },
    Probe { container: Name, attempt: u32, kind: ProbeKind },
    Hook { container: Name, attempt: u32, kind: HookKind },
    Release,
    Kill,
    Clean,
}

impl Agent {
    pub(super) fn recover(
        machine: &Machine,
        ledger_file: LedgerJournal<MemDisk>,
        settings: NodeSettings,
        now_ms: u64,
    ) -> Self {
        let config =
            Config { node: machine.node(), registration: machine.registration(), heartbeat_ms: HEARTBEAT_MS, settings };
        let live = machine.live(now_ms);
        let task = |uid: Uid| {
            let volumes = ledger_file
                .saved()
                .pods
                .get(&uid)
                .filter(|pod| !pod.is_finished)
                .into_iter()
                .flat_map(|pod| &pod.volumes);
            let named = volumes.filter(|volume| volume.client != Name::default());
            Task {
                mounts: named.map(|volume| (volume.volume.clone(), volume.client.clone())).collect(),
                ..Task::default()
            }
        };
        let tasks = live.iter().map(|pod| (pod.uid, task(pod.uid))).collect();
        Self {
            core: AgentCore::recover(config, Ledger::clone(ledger_file.saved()), live),
            started_at_ms: now_ms,
            inbox: VecDeque::from([Input::Tick]),
            outputs: VecDeque::new(),
            saving: None,
            ledger_file,
            tick_at_ms: None,
            session: None,
            assigned: None,
            search: LeaderSearch::default(),
            attempt: 0,
            lookout: Lookout::default(),
            connection: None,
            tasks,
        }
    }

    pub(super) const fn saved_ledger(&self) -> &Arc<Ledger> {
        self.ledger_file.saved()
    }

    pub(super) fn heartbeat(&self) -> FallbackHeartbeat {
        let Config { node, registration, .. } = self.core.config();
        FallbackHeartbeat {
            node: node.clone(),
            boot_id: registration.boot_id.clone(),
            directory_id: registration.directory_id.clone(),
        }
    }

    /// The pods that the agent should have after this message, if it is about pods. A change must refer to the last
    /// assignment or change, because connections lose no messages.
    fn note_assigned(&mut self, message: &ToAgent) -> Option<Vec<Uid>> {
        let (revision, pods) = match message {
            ToAgent::Assign(assignment) => (assignment.revision, assignment.pods.iter().map(|pod| pod.uid).collect()),
            ToAgent::Change(change) => {
                let (known, mut pods) = self.assigned.take().expect("the first word is a whole assignment");
                assert_eq!(known, change.base, "a change goes on from the last word");
                change.gone_pods.iter().for_each(|uid| assert!(pods.remove(uid), "{uid} is gone, and was never there"));
                pods.extend(change.pods.iter().map(|pod| pod.uid));
                (change.revision, pods)
            }
            _ => return None,
        };
        let pods: &BTreeSet<Uid> = &self.assigned.insert((revision, pods)).1;
        Some(pods.iter().copied().collect())
    }

    /// The starts of containers whose result has not arrived.
    pub(super) fn starts_under_way(&self) -> Vec<(Arc<AssignedPod>, Name, u32)> {
        let start = |task: &Task| match &task.current {
            Some(PodAction::Start { pod, container, attempt }) => Some((Arc::clone(pod), container.clone(), *attempt)),
            _ => None,
        };
        self.tasks.values().filter_map(start).collect()
    }
}

impl World<'_> {
    pub(super) fn agent(&mut self, node: u64) -> Option<&mut Agent> {
        self.machines.get_mut(&node)?.agent.as_mut()
    }

    pub(super) fn begin_agent(&mut self, node: u64, life: u64) {
        self.after(0, Event::Agent(node, life, AgentEvent::Connect { attempt: 0 }));
        self.look_out(node, life);
        self.plan_mount_check(node, life);
        if self.setup.has_csi {
            self.register_driver(node, life);
        }
        self.run_agent(node);
    }

    pub(super) fn on_agent(&mut self, node: u64, life: u64, event: AgentEvent) {
        if self.machines.get(&node).is_none_or(|machine| machine.life != life || machine.agent.is_none()) {
            return;
        }
        match event {
            AgentEvent::Tick => {
                let Some(agent) = self.agent(node) else { return };
                agent.tick_at_ms = None;
                self.give_agent(node, Input::Tick);
            }
            AgentEvent::Saved => self.finish_save(node),
            AgentEvent::Input(input) => self.give_agent(node, input),
            AgentEvent::ActionDone { uid } => self.finish_action(node, uid),
            AgentEvent::KillDue { pid } => self.kill_if_due(node, pid),
            AgentEvent::CsiReturned { uid, response, result } => self.on_call_returned(node, uid, response, result),
            AgentEvent::CheckMounts => self.check_mounts(node, life),
            AgentEvent::Remove(removal) => self.remove_volume(node, removal),
            AgentEvent::Probe { uid, container, attempt, kind } => self.probe(node, uid, container, attempt, kind),
            AgentEvent::Connect { attempt } | AgentEvent::ConnectFailed { attempt } if self.is_over(node, attempt) => {}
            AgentEvent::Connected { attempt, connection } if self.is_over(node, attempt) => {
                self.close_agent_end(connection);
            }
            AgentEvent::Connect { attempt } => self.connect_somewhere(node, life, attempt),
            AgentEvent::ConnectFailed { .. } => self.end_attempt(node, life),
            AgentEvent::Connected { connection, .. } => self.begin_session(node, connection),
            AgentEvent::LookOut => self.look_out(node, life),
            AgentEvent::Heard { connection, message } => self.hear(node, connection, *message),
            AgentEvent::Ended { connection } => self.end_session(node, life, connection),
        }
    }

    pub(super) fn give_agent(&mut self, node: u64, input: Input) {
        let Some(agent) = self.agent(node) else { return };
        agent.inbox.push_back(input);
        self.run_agent(node);
    }

    /// The loop of `Node::serve`, as far as it comes without waiting for the disk.
    fn run_agent(&mut self, node: u64) {
        loop {
            let now_ms = self.now_ms;
            let Some(machine) = self.machines.get_mut(&node) else { return };
            let clock = machine.clock;
            let Some(agent) = &mut machine.agent else { return };
            if agent.saving.is_some() {
                return;
            }
            if let Some(output) = agent.outputs.pop_front() {
                self.execute_for_agent(node, output);
                continue;
            }
            let Some(input) = agent.inbox.pop_front() else { break };
            if let Input::PodCleaned { uid } = input {
                agent.tasks.remove(&uid);
            }
            let own_ms = clock.measured(now_ms - agent.started_at_ms);
            agent.outputs = agent.core.step(own_ms, input).into();
        }
        self.plan_tick(node);
    }

    fn plan_tick(&mut self, node: u64) {
        let now_ms = self.now_ms;
        let Some(machine) = self.machines.get_mut(&node) else { return };
        let (clock, life) = (machine.clock, machine.life);
        let Some(agent) = &mut machine.agent else { return };
        let Some(own_ms) = agent.core.next_tick_at_ms() else { return };
        let at_ms = (agent.started_at_ms + clock.lasting(own_ms)).max(now_ms);
        if agent.tick_at_ms.is_none_or(|planned| at_ms < planned) {
            agent.tick_at_ms = Some(at_ms);
            self.queue.put(at_ms, Event::Agent(node, life, AgentEvent::Tick));
        }
    }

    fn execute_for_agent(&mut self, node: u64, output: Output) {
        match output {
            Output::SaveLedger(ledger) => self.begin_save(node, ledger),
            Output::Send(message) => {
                if let Some(connection) = self.agent(node).and_then(|agent| agent.session) {
                    self.say_to_server(connection, message);
                }
            }
            Output::CloseSession { leader, .. } => {
                let Some(agent) = self.agent(node) else { return };
                if let Some(connection) = agent.session.take() {
                    if let Some(leader) = leader {
                        agent.search.set_leader(leader);
                    }
                    self.close_agent_end(connection);
                    let Some(life) = self.machines.get(&node).map(|machine| machine.life) else { return };
                    self.end_session(node, life, connection);
                }
            }
            Output::AttachVolume { uid, pod, volume } => self.hand(node, uid, PodAction::Attach { pod, volume }),
            Output::PlaceVolume { uid, volume, .. } => self.hand(node, uid, PodAction::Place { volume }),
            // No set of this world has a volume with a limit.
            Output::MeasureVolume { uid, volume } => {
                self.give_agent(node, Input::VolumeMeasured { uid, volume, used_bytes: Some(0) });
            }
            Output::StartContainer { uid, pod, container, attempt, .. } => {
                self.hand(node, uid, PodAction::Start { pod, container, attempt });
            }
            Output::StopContainer { uid, container, grace_ms } => {
                if let Some(node) = self.machines.get(&node).map(|machine| machine.name.clone()) {
                    self.tell(What::StopBegan { node, uid, container: container.clone(), grace_ms });
                }
                self.hand(node, uid, PodAction::Stop { container, grace_ms });
            }
            Output::RunProbe { uid, container, attempt, kind, probe: _ } => {
                self.hand(node, uid, PodAction::Probe { container, attempt, kind });
            }
            Output::SaveMilestones { uid, container, attempt, milestones } => {
                let dir = self.machines.get_mut(&node).and_then(|machine| machine.pods.get_mut(&uid));
                let known = dir.and_then(|dir| dir.attempts.get_mut(&container));
                if let Some(known) = known.filter(|known| known.number == attempt) {
                    known.grace_begun_at_ms = milestones.grace.and(known.grace_begun_at_ms.or(Some(self.now_ms)));
                    known.milestones = milestones;
                }
            }
            // Simulated containers have no hooks; one that had would be done with it at once.
            Output::RunHook { uid, container, attempt, kind, .. } => {
                self.hand(node, uid, PodAction::Hook { container, attempt, kind });
            }
            Output::KillPod { uid } => self.hand(node, uid, PodAction::Kill),
            Output::CleanPod { uid } => self.hand(node, uid, PodAction::Clean),
            Output::ForceUnmount { uid } => self.force_unmount(node, uid),
            Output::ReleasePod { uid } => self.hand(node, uid, PodAction::Release),
            Output::CsiCallsRecorded { request, .. } => self.on_calls_recorded(node, request),
            Output::RemoveVolume(removal) => self.begin_removal(node, removal),
            Output::End => self.power_off_in_order(node),
        }
    }

    fn begin_save(&mut self, node: u64, ledger: Arc<Ledger>) {
        let ordinary_ms = self.chances.disks.between(SAVE_MS.0..=SAVE_MS.1);
        let Some(machine) = self.machines.get_mut(&node) else { return };
        let (life, done_ms) = (machine.life, machine.slow_sync_ms.unwrap_or(ordinary_ms));
        let Some(agent) = &mut machine.agent else { return };
        self.digest.note(&codec::encode(&ledger.change_since(agent.ledger_file.saved())));
        agent.saving = Some(ledger);
        self.after(done_ms, Event::Agent(node, life, AgentEvent::Saved));
    }

    fn finish_save(&mut self, node: u64) {
        let Some(machine) = self.machines.get_mut(&node) else { return };
        let Some(agent) = &mut machine.agent else { return };
        let Some(ledger) = agent.saving.take() else { return };
        match agent.ledger_file.save(ledger) {
            Ok(()) => self.run_agent(node),
            Err(_) => self.fail_agent(node),
        }
    }

    /// The loop of `session::run`.
    fn connect_somewhere(&mut self, node: u64, life: u64, attempt: u64) {
        let known = self.known_servers();
        let Some(agent) = self.agent(node) else { return };
        match agent.search.next(&known) {
            Some(server) => self.connect(node, life, attempt, server),
            None => self.end_attempt(node, life),
        }
    }

    fn is_over(&mut self, node: u64, attempt: u64) -> bool {
        self.agent(node).is_none_or(|agent| agent.attempt != attempt)
    }

    pub(super) fn on_leader_found(&mut self, node: u64, life: u64, leader: u64) {
        let Some(agent) = self.agent(node) else { return };
        if !agent.search.on_leader_found(leader) {
            return;
        }
        let connection = agent.connection;
        self.tally("leader found");
        match connection {
            Some(connection) => {
                self.close_agent_end(connection);
                self.end_session(node, life, connection);
            }
            None => self.end_attempt(node, life),
        }
    }

    fn begin_session(&mut self, node: u64, connection: u64) {
        let Some(agent) = self.agent(node) else { return };
        agent.session = Some(connection);
        agent.assigned = None;
        agent.connection = Some(connection);
        self.give_agent(node, Input::SessionOpened);
        let server = self.connections.get(&connection).map(|connection| Process::Server(connection.server));
        if server.is_some_and(|server| !self.frozen.contains_key(&server)) {
            self.give_agent(node, Input::ServerAnswered);
        }
    }

    fn hear(&mut self, node: u64, connection: u64, message: ToAgent) {
        let Some(agent) = self.agent(node) else { return };
        if agent.connection != Some(connection) {
            return;
        }
        agent.search.on_message(&message);
        if let Some(pods) = agent.note_assigned(&message)
            && let Some(machine) = self.machines.get(&node)
        {
            self.tell(What::Assigned { node: machine.name.clone(), pods });
        }
        self.give_agent(node, Input::FromServer(message));
    }

    fn end_session(&mut self, node: u64, life: u64, connection: u64) {
        let Some(agent) = self.agent(node) else { return };
        if agent.connection.take_if(|current| *current == connection).is_none() {
            return;
        }
        agent.session = None;
        self.end_attempt(node, life);
        self.give_agent(node, Input::SessionClosed);
    }

    fn end_attempt(&mut self, node: u64, life: u64) {
        let random = self.chances.jitter.draw();
        let Some(agent) = self.agent(node) else { return };
        agent.attempt += 1;
        let (wait_ms, attempt) = (agent.search.end(random), agent.attempt);
        self.after(wait_ms, Event::Agent(node, life, AgentEvent::Connect { attempt }));
    }
}
