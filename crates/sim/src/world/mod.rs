//! The world: servers, nodes, pods and clients, and the links between them, in one thread and with one queue of events.
//! Only the world has the true time; the clocks of its processes may be wrong.

mod actions;
mod agent;
mod answers;
mod backups;
mod calm;
mod client;
mod clock;
mod connection;
pub(crate) mod csi;
mod csi_calls;
mod directories;
mod founding;
mod informers;
mod job_changes;
mod late_changes;
mod links;
mod lookout;
mod machine;
mod mounts;
mod object_changes;
mod object_specs;
mod options;
mod peers;
mod pods;
mod queue;
mod reach;
mod server;
mod storage;
mod stranger;
mod tokens;
mod watcher;
mod workload;
mod writer_changes;

use crate::chance::{Chance, Stream};
use crate::checker::Violation;
use crate::digest::Digest;
use crate::history::{Fact, Reach, What};
use crate::scenario::{Process, Scenario, Setup, Step};
use agent::AgentEvent;
use client::{Client, ClientEvent};
use connection::{Connection, ConnectionEvent};
use domain::State;
use domain::id::ServerId;
use links::{Links, Place};
use machine::Machine;
use peers::Peers;
use pods::PodEvent;
use queue::Queue;
use server::{Server, ServerEvent};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use storage::Storage;
use watcher::{Watcher, WatcherEvent};

pub use workload::SETS;

/// A receiver of all facts.
pub trait Witness {
    /// Something happened.
    ///
    /// # Errors
    /// A promise is broken: the run ends.
    fn see(&mut self, fact: &Fact) -> Result<(), Violation>;
}

impl<F: FnMut(&Fact) -> Result<(), Violation>> Witness for F {
    fn see(&mut self, fact: &Fact) -> Result<(), Violation> {
        self(fact)
    }
}

/// Something that is going to happen.
#[derive(Debug)]
enum Event {
    /// A step of the scenario, by its number.
    Step(usize),
    /// Nothing is broken from now on.
    Calm,
    /// A look whether everything is at rest.
    Look,
    /// A look at which nodes the control plane can hear.
    Survey,
    /// To a server; with a number, only if it is still in that life.
    Server(u64, Option<u64>, ServerEvent),
    /// To an agent in one of its lives.
    Agent(u64, u64, AgentEvent),
    /// To a process of a pod, on a machine in one of its boots.
    Pod(u64, u64, u32, PodEvent),
    /// Data leaves the cache of a mount.
    Cache(mounts::Cached),
    /// On a connection between an agent and a server.
    Connection(u64, ConnectionEvent),
    Client(u64, ClientEvent),
    Csi(csi::CsiEvent),
    Watcher(u64, WatcherEvent),
    /// Something that ended by itself is started again.
    Supervise(Process),
    /// A machine comes up.
    Boot(u64),
}

/// The streams of chance.
#[derive(Debug)]
struct Chances {
    network: Chance,
    disks: Chance,
    clocks: Chance,
    pods: Chance,
    clients: Chance,
    processes: Chance,
    csi: Chance,
    jitter: Chance,
}

impl Chances {
    fn new(seed: u64) -> Self {
        let stream = |stream| Chance::new(seed, stream);
        Self {
            network: stream(Stream::Network),
            disks: stream(Stream::Disks),
            clocks: stream(Stream::Clocks),
            pods: stream(Stream::Pods),
            clients: stream(Stream::Clients),
            processes: stream(Stream::Processes),
            csi: stream(Stream::Csi),
            jitter: stream(Stream::Jitter),
        }
    }
}

/// The world.
pub struct World<'w> {
    setup: Setup,
    steps: Vec<Step>,
    now_ms: u64,
    queue: Queue<Event>,
    chances: Chances,
    links: Links,
    peers: Peers,
    servers: BTreeMap<u64, Server>,
    machines: BTreeMap<u64, Machine>,
    connections: BTreeMap<u64, Connection>,
    last_number: u64,
    storage: Storage,
    storage_clients: mounts::Clients,
    csi: csi::Csi,
    backups: backups::Backups,
    tokens: tokens::Tokens,
    clients: BTreeMap<u64, Client>,
    /// The servers whose removal was requested, and for which no answer arrived.
    removals_given_up: BTreeSet<ServerId>,
    watchers: BTreeMap<u64, Watcher>,
    informers: informers::Informers,
    /// The paused processes, and the events that wait for each.
    frozen: BTreeMap<Process, Vec<Event>>,
    /// Nodes that no server can talk with.
    cut_off: BTreeSet<u64>,
    /// The last reported reach of each machine.
    reaches: BTreeMap<u64, Reach>,
    /// The newest state that any server has ever shown. It has the true members of the group.
    newest_ever: Arc<State>,
    is_calm: bool,
    /// Whether something is away that all pods need to be ready.
    do_probes_fail: bool,
    calm: calm::Calm,
    witness: &'w mut dyn Witness,
    digest: Digest,
    tallies: BTreeMap<&'static str, u64>,
    violation: Option<Violation>,
    is_over: bool,
}

impl std::fmt::Debug for World<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("World").field("now_ms", &self.now_ms).field("setup", &self.setup).finish_non_exhaustive()
    }
}

/// The result of a run.
#[derive(Clone, Debug, Default)]
pub struct Ended {
    /// The true time.
    pub at_ms: u64,
    /// A digest of everything that happened, and of every byte that was written.
    pub digest: u64,
    /// How often each kind of fault and its consequences happened.
    pub tallies: BTreeMap<&'static str, u64>,
    /// The promise that was broken.
    pub violation: Option<Violation>,
}

impl<'w> World<'w> {
    /// A world before anything happened.
    #[must_use]
    pub fn new(scenario: &Scenario, witness: &'w mut dyn Witness) -> Self {
        let Scenario { setup, steps } = scenario.clone();
        let mut world = Self {
            now_ms: 0,
            queue: Queue::new(),
            chances: Chances::new(setup.seed),
            links: Links::default(),
            peers: Peers::default(),
            servers: BTreeMap::new(),
            machines: BTreeMap::new(),
            connections: BTreeMap::new(),
            last_number: 0,
            storage: Storage::default(),
            storage_clients: mounts::Clients::default(),
            csi: csi::Csi::default(),
            backups: backups::Backups::default(),
            tokens: tokens::Tokens::default(),
            clients: BTreeMap::new(),
            removals_given_up: BTreeSet::new(),
            watchers: BTreeMap::new(),
            informers: informers::Informers::default(),
            frozen: BTreeMap::new(),
            cut_off: BTreeSet::new(),
            reaches: BTreeMap::new(),
            newest_ever: Arc::default(),
            is_calm: false,
            do_probes_fail: false,
            calm: calm::Calm::default(),
            witness,
            digest: Digest::default(),
            tallies: BTreeMap::new(),
            violation: None,
            is_over: false,
            setup,
            steps,
        };
        world.populate();
        world
    }

    fn populate(&mut self) {
        for (number, step) in self.steps.iter().enumerate() {
            self.queue.put(step.at_ms.min(self.setup.faults_ms), Event::Step(number));
        }
        self.queue.put(self.setup.faults_ms, Event::Calm);
        self.queue.put(reach::SURVEY_MS, Event::Survey);
        for number in 1..=self.setup.servers {
            self.add_server(number);
        }
        for number in 1..=self.setup.nodes {
            self.add_machine(number, None);
        }
        for (number, namesake) in (self.setup.nodes + 1..).zip(self.setup.namesakes.clone()) {
            self.add_machine(number, Some(namesake));
        }
        for number in 1..=self.setup.clients {
            self.add_client(number);
        }
        for number in 1..=self.setup.watchers {
            self.add_watcher(number);
        }
        if self.setup.has_csi {
            self.add_sidecars();
        }
    }

    /// Runs to the end, or to the first broken promise.
    #[must_use]
    pub fn run(mut self) -> Ended {
        while !self.is_over
            && self.violation.is_none()
            && let Some((at_ms, event)) = self.queue.take()
        {
            assert!(self.now_ms <= at_ms, "an event was planned for the past: {event:?}");
            self.now_ms = at_ms;
            self.dispatch(event);
        }
        Ended { at_ms: self.now_ms, digest: self.digest.value(), tallies: self.tallies, violation: self.violation }
    }

    fn dispatch(&mut self, event: Event) {
        if let Some(process) = concerned(&event, &self.connections)
            && let Some(waiting) = self.frozen.get_mut(&process)
        {
            waiting.push(event);
            return;
        }
        match event {
            Event::Step(number) => {
                self.execute_step(number);
                self.survey();
            }
            Event::Survey => {
                self.survey();
                self.after(reach::SURVEY_MS, Event::Survey);
            }
            Event::Calm => self.calm_down(),
            Event::Look => self.look(),
            Event::Server(number, life, event) => self.on_server(number, life, event),
            Event::Agent(node, life, event) => self.on_agent(node, life, event),
            Event::Cache(cached) => self.on_cached(cached),
            Event::Pod(node, boot, pid, event) => self.on_pod(node, boot, pid, event),
            Event::Connection(number, event) => self.on_connection(number, event),
            Event::Client(number, event) => self.on_client(number, event),
            Event::Csi(event) => self.on_csi(event),
            Event::Watcher(number, event) => self.on_watcher(number, event),
            Event::Supervise(Process::Server(number)) => self.start_server(number),
            Event::Supervise(Process::Node(number)) => self.start_agent(number),
            Event::Boot(number) => self.boot(number),
        }
    }

    fn after(&mut self, delay_ms: u64, event: Event) {
        self.queue.put(self.now_ms + delay_ms, event);
    }

    /// Reports a fact to the witness.
    fn tell(&mut self, what: What) {
        if self.violation.is_some() {
            return;
        }
        let fact = Fact { at_ms: self.now_ms, what };
        self.digest.note_fact(&fact);
        if let Err(violation) = self.witness.see(&fact) {
            self.violation = Some(violation);
        }
    }

    /// A promise of the world's own notice is broken.
    fn accuse(&mut self, checker: &'static str, message: String) {
        self.violation.get_or_insert(Violation { checker, at_ms: self.now_ms, message });
    }

    fn tally(&mut self, what: &'static str) {
        *self.tallies.entry(what).or_default() += 1;
    }

    fn draw_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    /// How long a message takes.
    fn draw_delay(&mut self, from: Place, to: Place) -> u64 {
        let (least, longest) = self.setup.network.delay_ms;
        self.chances.network.between(least..=longest) + self.links.extra_delay_ms(from, to, &mut self.chances.network)
    }

    /// All ends of links.
    fn places(&self) -> Vec<Place> {
        let servers = self.servers.keys().map(|&number| Place::server(number));
        let nodes = self.machines.keys().map(|&number| Place::node(number));
        servers.chain(nodes).chain([Place::Clients]).collect()
    }
}

/// The process that an event happens to, which may be standing still.
fn concerned(event: &Event, connections: &BTreeMap<u64, Connection>) -> Option<Process> {
    match event {
        Event::Server(number, ..) => Some(Process::Server(*number)),
        Event::Agent(node, ..) => Some(Process::Node(*node)),
        Event::Connection(number, event) => event.receiver(connections.get(number)?),
        Event::Step(_)
        | Event::Calm
        | Event::Look
        | Event::Survey
        | Event::Pod(..)
        | Event::Cache(_)
        | Event::Client(..)
        | Event::Csi(_)
        | Event::Watcher(..)
        | Event::Supervise(_)
        | Event::Boot(_) => None,
    }
}
