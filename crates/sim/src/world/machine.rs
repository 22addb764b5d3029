//! A node's machine: its boots, its disk, the directories of its pods and their processes, which live on when the agent
//! dies and end when the machine does.

use super::agent::Agent;
use super::clock::Clock;
use super::csi_calls::NodeService;
use super::mounts::Mount;
use super::{Event, World};
use crate::history::What;
use crate::scenario::{Namesake, NamesakeKind, Process};
use agent_core::{Exit, Grace, LiveContainer, LiveContainerState, LivePod, Milestones};
use agent_ledger::{LedgerError, LedgerJournal};
use domain::driver::{self, DRIVER_CEPHFS, KERNEL_BOOT};
use domain::event::Registration;
use domain::id::{BootId, Name, NodeName, Uid, VolumeName};
use domain::spec::Resources;
use journal::testing::MemDisk;
use journal::{FileError, JournalError, Options};
use mutants::{Mutant, is_on};
use std::collections::BTreeMap;

const CAPACITY: Resources = Resources { cpu_milli: 8_000, memory_bytes: 8 << 30 };
const PODS_MAX: u32 = 20;
/// Small, so that a ledger is written as a whole now and then.
const LEDGER_SEGMENT_BYTES: u64 = 4 << 10;
/// How long a machine takes from its start to its agent's.
const BOOT_MS: (u64, u64) = (200, 2_000);
/// By then, the nodes are registered: the first agent of a name is the one that has it.
const NAMESAKES_BOOT_AT_MS: u64 = 6_000;
/// The exit code of a killed process.
pub(super) const KILLED_CODE: i32 = 137;

/// The machine.
#[derive(Debug)]
pub(super) struct Machine {
    /// What facts call it. It is the name of its node, too, unless the machine is a namesake.
    pub(super) name: NodeName,
    /// Set if its agent uses the name of another machine's node.
    namesake: Option<Namesake>,
    /// How often its disk was replaced by an empty one.
    pub(super) lost_disk_count: u64,
    pub(super) clock: Clock,
    /// Which start of the machine this is; 0 before the first.
    pub(super) boot: u64,
    pub(super) is_up: bool,
    /// Which start of the agent this is.
    pub(super) life: u64,
    pub(super) agent: Option<Agent>,
    pub(super) disk: MemDisk,
    pub(super) slow_sync_ms: Option<u64>,
    /// How long it stays off after an orderly shutdown. `None`: until a step starts it.
    pub(super) off_ms: Option<u64>,
    /// The pods' directories.
    pub(super) pods: BTreeMap<Uid, PodDir>,
    /// The live mounts of storage that knows its clients.
    pub(super) mounts: BTreeMap<VolumeName, Mount>,
    has_blocklist: bool,
    pub(super) csi: NodeService,
    /// The running processes.
    pub(super) processes: BTreeMap<u32, Running>,
    last_pid: u32,
}

/// The last attempt of each container.
#[derive(Clone, Debug, Default)]
pub(super) struct PodDir {
    pub(super) attempts: BTreeMap<Name, Attempt>,
    /// The client whose mount the pod was given, for each volume that has one.
    pub(super) links: BTreeMap<VolumeName, Name>,
}

/// An attempt, as a former agent may find it.
#[derive(Clone, Debug)]
pub(super) struct Attempt {
    pub(super) number: u32,
    pub(super) runs: String,
    pub(super) started_at_ms: u64,
    /// The process, while it runs.
    pub(super) pid: Option<u32>,
    /// How the container ended the last time.
    pub(super) last_exit: Option<Exit>,
    pub(super) milestones: Milestones,
    /// The true time at which its grace was first recorded.
    pub(super) grace_begun_at_ms: Option<u64>,
}

/// A process.
#[derive(Clone, Debug)]
pub(super) struct Running {
    pub(super) uid: Uid,
    pub(super) container: Name,
    pub(super) attempt: u32,
    /// The volumes that it can write to: the name, the driver's handle, and the directory that it has open.
    pub(super) volumes: Vec<(VolumeName, Name, u64)>,
    /// The clients that it writes through.
    pub(super) clients: BTreeMap<VolumeName, Name>,
    pub(super) ready_at_ms: u64,
    pub(super) never_ready: bool,
    pub(super) is_stubborn: bool,
    /// It was asked to end.
    pub(super) is_stopping: bool,
    /// When the agent will end it by force.
    pub(super) kill_at_ms: Option<u64>,
}

fn node_name(number: u64) -> NodeName {
    NodeName::from(format!("n{number}"))
}

impl Machine {
    /// The name that its agent registers.
    pub(super) fn node(&self) -> NodeName {
        self.namesake.map_or_else(|| self.name.clone(), |namesake| node_name(namesake.of))
    }

    pub(super) fn boot_id(&self) -> BootId {
        let machine = match self.namesake {
            Some(Namesake { kind: NamesakeKind::SecondAgent, .. }) => self.node(),
            Some(Namesake { kind: NamesakeKind::CopiedMachine, .. }) | None => self.name.clone(),
        };
        BootId::from(format!("{machine}-boot-{}", self.boot))
    }

    pub(super) fn directory_id(&self) -> Name {
        let directory = match self.namesake {
            Some(Namesake { kind: NamesakeKind::CopiedMachine, .. }) => self.node(),
            Some(Namesake { kind: NamesakeKind::SecondAgent, .. }) | None => self.name.clone(),
        };
        format!("directory-{}-of-{directory}", self.lost_disk_count).into()
    }

    pub(super) fn registration(&self) -> Registration {
        let info =
            [(driver::feature(DRIVER_CEPHFS), "on".into()), (KERNEL_BOOT.into(), self.boot_id().as_str().into())];
        Registration {
            info: info.into_iter().filter(|_| self.has_blocklist).collect(),
            boot_id: self.boot_id(),
            machine_id: format!("machine-of-{}", self.node()).into(),
            directory_id: self.directory_id(),
            capacity: CAPACITY,
            pods_max: PODS_MAX,
            ..Registration::default()
        }
    }

    pub(super) fn new_pid(&mut self) -> u32 {
        self.last_pid += 1;
        self.last_pid
    }

    /// The pods that a new agent finds.
    pub(super) fn live(&self, now_ms: u64) -> Vec<LivePod> {
        let wall_ms = self.clock.wall(now_ms);
        let container = |(name, attempt): (&Name, &Attempt)| LiveContainer {
            name: name.clone(),
            attempt: attempt.number,
            runs: attempt.runs.clone(),
            started_at_ms: attempt.started_at_ms,
            state: match attempt.pid {
                Some(pid) => LiveContainerState::Running { pid, ran_ms: wall_ms.saturating_sub(attempt.started_at_ms) },
                // The bug: another process that now has this id is mistaken for the container.
                None if is_on(Mutant::AdoptedUnchecked) => LiveContainerState::Running { pid: 1, ran_ms: 0 },
                None => LiveContainerState::Ended,
            },
            last_exit: attempt.last_exit,
            exit_message: String::new(),
            milestones: Some(Milestones {
                grace: attempt
                    .milestones
                    .grace
                    .zip(attempt.grace_begun_at_ms)
                    .map(|(grace, at_ms)| Grace { passed_ms: self.clock.measured(now_ms - at_ms), ..grace }),
                ..attempt.milestones.clone()
            }),
        };
        let pod = |(uid, dir): (&Uid, &PodDir)| LivePod {
            uid: *uid,
            containers: dir.attempts.iter().map(container).collect(),
            // No simulated pod has a deadline.
            age_ms: 0,
        };
        self.pods.iter().map(pod).collect()
    }

    /// The process of a container.
    pub(super) fn pid_of(&self, uid: Uid, container: &Name) -> Option<u32> {
        self.processes.iter().find(|(_, p)| p.uid == uid && p.container == *container).map(|(pid, _)| *pid)
    }

    /// Notes how a process ended, as its shim does.
    pub(super) fn note_end(&mut self, process: &Running, code: i32) {
        let dir = self.pods.get_mut(&process.uid);
        if let Some(attempt) = dir.and_then(|dir| dir.attempts.get_mut(&process.container))
            && attempt.number == process.attempt
        {
            attempt.pid = None;
            attempt.last_exit = Some(Exit { code, is_out_of_memory: false });
        }
    }
}

impl World<'_> {
    pub(super) fn add_machine(&mut self, number: u64, namesake: Option<Namesake>) {
        let clock = Clock::drawn(&mut self.chances.clocks, self.setup.drift_ppm_max, self.setup.skew_ms_max);
        let machine = Machine {
            name: node_name(number),
            namesake,
            lost_disk_count: 0,
            clock,
            boot: 0,
            is_up: false,
            life: 0,
            agent: None,
            disk: MemDisk::new(),
            slow_sync_ms: None,
            off_ms: None,
            pods: BTreeMap::new(),
            mounts: BTreeMap::new(),
            has_blocklist: self.setup.has_blocklist,
            csi: NodeService::default(),
            processes: BTreeMap::new(),
            last_pid: 1_000,
        };
        self.machines.insert(number, machine);
        let boots_at_ms = if namesake.is_some() { NAMESAKES_BOOT_AT_MS } else { 0 };
        self.queue.put(boots_at_ms, Event::Boot(number));
    }

    /// A machine that is down comes up, and its agent soon after it.
    pub(super) fn boot(&mut self, number: u64) {
        let boot_ms = self.chances.processes.between(BOOT_MS.0..=BOOT_MS.1);
        let Some(machine) = self.machines.get_mut(&number).filter(|machine| !machine.is_up) else { return };
        machine.is_up = true;
        machine.boot += 1;
        let (node, boot) = (machine.name.clone(), machine.boot_id());
        self.tell(What::NodeBooted { node, boot });
        self.after(boot_ms, Event::Supervise(Process::Node(number)));
    }

    /// A machine loses its power: all its processes end, and data that was not synced may be lost.
    pub(super) fn power_off_machine(&mut self, number: u64) {
        let seed = self.chances.disks.draw();
        self.thaw(Process::Node(number));
        let Some(machine) = self.machines.get_mut(&number).filter(|machine| machine.is_up) else { return };
        machine.is_up = false;
        machine.life += 1;
        machine.agent = None;
        machine.disk.crash(seed);
        machine.mounts.clear();
        machine.csi.power_off();
        for (_, process) in std::mem::take(&mut machine.processes) {
            machine.note_end(&process, KILLED_CODE);
        }
        let node = machine.name.clone();
        self.drop_agent_ends(number, false);
        self.tell(What::NodeDied { node });
    }

    /// The agent has ended, and the machine shuts down with all remaining processes. It stays off for the configured
    /// time.
    pub(super) fn power_off_in_order(&mut self, number: u64) {
        let off_ms = self.machines.get(&number).and_then(|machine| machine.off_ms);
        self.power_off_machine(number);
        match off_ms {
            Some(off_ms) => self.after(off_ms, Event::Boot(number)),
            None if self.is_calm => self.after(0, Event::Boot(number)),
            None => {}
        }
    }

    /// Starts the agent on a machine that is up and has none.
    pub(super) fn start_agent(&mut self, number: u64) {
        let Some(machine) = self.machines.get_mut(&number).filter(|m| m.is_up && m.agent.is_none()) else { return };
        let options = Options { segment_bytes_max: LEDGER_SEGMENT_BYTES };
        let ledger_file = match LedgerJournal::open(machine.disk.clone(), options) {
            Ok(ledger_file) => ledger_file,
            Err(LedgerError::Journal(JournalError::Disk(_) | JournalError::Floor(FileError::Disk(_)))) => {
                self.fail_agent(number);
                return;
            }
            Err(error) => {
                let message = format!("agent {number} cannot read its ledger though nothing rotted: {error}");
                self.accuse("recovery", message);
                return;
            }
        };
        machine.life += 1;
        let agent = Agent::recover(machine, ledger_file, self.setup.profile.node_settings(), self.now_ms);
        machine.agent = Some(agent);
        let (node, life) = (machine.name.clone(), machine.life);
        self.tell(What::AgentStarted { node });
        self.begin_agent(number, life);
    }

    /// An agent's process ends; its pods live on.
    pub(super) fn kill_agent(&mut self, number: u64) {
        self.thaw(Process::Node(number));
        let Some(machine) = self.machines.get_mut(&number) else { return };
        let Some(agent) = machine.agent.take() else { return };
        machine.life += 1;
        // The graces were the agent's to measure.
        machine.processes.values_mut().for_each(|process| process.kill_at_ms = None);
        let node = machine.name.clone();
        self.tell(What::AgentDied { node });
        self.drop_agent_ends(number, true);
        // Containers that were being started may already be running.
        for (pod, container, attempt) in agent.starts_under_way() {
            if self.chances.pods.hits(500) {
                self.tally("started without its agent");
                // The agent is gone, so the result is not delivered.
                let _ = self.begin_process(number, &pod, &container, attempt);
            }
        }
    }

    /// An agent's disk failed: its process ends, and the supervisor starts it again.
    pub(super) fn fail_agent(&mut self, number: u64) {
        self.tally("disk failed");
        let seed = self.chances.disks.draw();
        if let Some(machine) = self.machines.get_mut(&number)
            && !machine.disk.is_full()
        {
            machine.disk.crash(seed);
        }
        self.kill_agent(number);
        let pause_ms = self.chances.processes.between(BOOT_MS.0..=BOOT_MS.1);
        self.after(pause_ms, Event::Supervise(Process::Node(number)));
    }
}
