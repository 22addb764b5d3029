//! The running launcher: it owns the links, the processes and the faults of one cluster, and carries out requests.
//! It does not restart a process that ended by itself, except for the network daemon.

mod account_faults;
mod damage_faults;
mod injection;
mod link_faults;
mod pod_changes;
mod pod_clocks;
mod pod_faults;
mod pods;
pub(crate) mod power_loss;
mod process_faults;
mod triggers;
mod undo;
mod volume_faults;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use container_runtime::processes::Identity;
use fault_hooks::InjectedFaults;
use journal::DirLock;
use rustix::process::Signal;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use self::account_faults::AccountFaults;
use self::damage_faults::{DamageOutcome, DamageRequest};
use self::pod_changes::PodChanges;
use self::pod_faults::Scarcity;
use self::power_loss::Outage;
use crate::access::Access;
use crate::active_faults::Faults;
use crate::control::{Asked, Client, ControlSocket, ProcessState, ProcessStatus, Request, Response, Status};
use crate::held_port::{self, HeldPort};
use crate::layout::{ANY_PORT, ClusterFile, Layout};
use crate::link::Link;
use crate::pod_networks::PodNetworks;
use crate::procfs::KILL_MS_MAX;
use crate::record::FaultRecord;
use crate::stable_port::StablePort;
use crate::up::{AGENTS_MAX, Notice, SERVERS_MAX, check_open_files};
use crate::{Refused, kubeconfig, process, stop};
use faults::{Fault, FaultKind, ProcessName};

/// How many ended processes may wait to be handled.
const EXITS_MAX: usize = 64;

/// The parts that a launcher is made from.
#[derive(Debug)]
pub(crate) struct Parts {
    pub(crate) layout: Layout,
    /// Held until the launcher ends: it shows others that the cluster runs.
    pub(crate) _lock: DirLock,
    pub(crate) file: ClusterFile,
    pub(crate) access: Access,
    pub(crate) executable: PathBuf,
    pub(crate) server_arguments: Vec<OsString>,
    /// How many bytes of their past the servers keep together.
    pub(crate) history_bytes: u64,
    pub(crate) agent_arguments: Vec<OsString>,
    pub(crate) allows_privileged: bool,
    /// The servers that have lost their data. They keep their addresses until they are removed, and are never started.
    pub(crate) lost_servers: BTreeSet<u64>,
    /// The ports of servers that could be held already.
    pub(crate) held_ports: BTreeMap<u64, HeldPort>,
    /// `None`: pods share the network of their node.
    pub(crate) pod_networks: Option<PodNetworks>,
    pub(crate) notices: mpsc::Sender<Notice>,
    pub(crate) is_ready: watch::Receiver<bool>,
}

#[derive(Debug)]
pub(crate) struct Launcher {
    parts: Parts,
    own: Identity,
    links: BTreeMap<(ProcessName, ProcessName), Link>,
    /// The ports of all servers, which belong to them also while they do not run.
    held_ports: BTreeMap<u64, HeldPort>,
    /// The same for the metrics of the agents.
    metrics_ports: Vec<HeldPort>,
    stable_port: StablePort,
    /// A sentence for the user, if the stable port has changed.
    port_note: Option<String>,
    slots: BTreeMap<ProcessName, Slot>,
    faults: Faults,
    record: FaultRecord,
    /// The faults that each process was last told of.
    injected: BTreeMap<ProcessName, InjectedFaults>,
    accounts: AccountFaults,
    scarcity: Scarcity,
    pod_changes: PodChanges,
    /// At most one for each connection, which waits for the reply.
    damages: JoinSet<DamageOutcome>,
    exits: mpsc::Receiver<Exit>,
    exit_sender: mpsc::Sender<Exit>,
}

/// The process of a name, or its last one.
#[derive(Debug, Default)]
struct Slot {
    process: Option<Identity>,
    exit_status: Option<ExitStatus>,
    /// Whether the launcher has ended it, or is about to.
    is_ending: bool,
    /// When a fault that failed its writes has ended.
    disk_healed_at: Option<Instant>,
}

#[derive(Debug)]
struct Exit {
    name: ProcessName,
    process: Identity,
    status: io::Result<ExitStatus>,
}

impl Launcher {
    /// Opens ports and links. No process is started yet.
    pub(crate) async fn new(mut parts: Parts) -> anyhow::Result<Self> {
        undo::Undo::carry_out(&parts.layout).context("ending the faults that an earlier launcher has left")?;
        let mut held_ports = BTreeMap::new();
        for (&id, address) in &mut parts.file.servers {
            let port = match parts.held_ports.remove(&id).filter(|port| !port.is_served()) {
                Some(port) => port,
                None => HeldPort::take(*address).context("finding a free port")?,
            };
            *address = port.address();
            held_ports.insert(id, port);
        }
        let metrics_ports = hold_metrics_ports(&mut parts).context("finding a free port")?;
        let (stable_port, port_note) = open_stable_port(&mut parts.file).await?;
        let own = Identity::of_self().context("reading the entry of this process in /proc")?;
        parts.file.launcher = Some(own);
        parts.file.write(&parts.layout)?;
        let mut links = BTreeMap::new();
        for from in parts.file.names() {
            for (&id, &upstream) in &parts.file.servers {
                let to = ProcessName::Server(id);
                if from != to {
                    let link = Link::listen(upstream);
                    links.insert((from, to), link.await.context("starting a proxy")?);
                }
            }
        }
        // A lost server has no process that could have ended unexpectedly.
        let slot = |name| Slot { is_ending: is_lost(&parts, name), ..Slot::default() };
        let slots = parts.file.names().into_iter().map(|name| (name, slot(name))).collect();
        let (exit_sender, exits) = mpsc::channel(EXITS_MAX);
        let faults = Faults::default();
        let record =
            FaultRecord::open(&parts.layout, fault_hooks::true_ms()).context("opening the record of the faults")?;
        let mut launcher = Self {
            record,
            injected: BTreeMap::new(),
            accounts: AccountFaults::open(&parts.layout).context("ending the faults of accounts")?,
            scarcity: Scarcity::default(),
            pod_changes: PodChanges::default(),
            damages: JoinSet::new(),
            parts,
            own,
            links,
            held_ports,
            metrics_ports,
            stable_port,
            port_note,
            slots,
            faults,
            exits,
            exit_sender,
        };
        launcher.publish_servers()?;
        Ok(launcher)
    }

    pub(crate) fn file(&self) -> &ClusterFile {
        &self.parts.file
    }

    pub(crate) fn layout(&self) -> &Layout {
        &self.parts.layout
    }

    /// The servers and agents that can be started.
    pub(crate) fn startable(&self) -> Vec<ProcessName> {
        self.parts.file.names().into_iter().filter(|&name| !is_lost(&self.parts, name)).collect()
    }

    fn arguments(&mut self, name: ProcessName) -> anyhow::Result<Vec<OsString>> {
        let Parts { layout, access, .. } = &mut self.parts;
        let credentials = access.arguments(layout, name)?;
        let Parts { layout, file, .. } = &self.parts;
        let (mut arguments, more) = match name {
            ProcessName::Server(id) => {
                let listen = *file.servers.get(&id).with_context(|| format!("there is no server {name}"))?;
                let mut arguments = process::server_arguments(layout, file, id, listen, &self.routes(name));
                // `up` makes the classes once it knows the drivers of the nodes.
                arguments.push("--no-storage-classes".into());
                let is_history = |argument: &OsString| argument.as_encoded_bytes().starts_with(b"--history");
                if !self.parts.server_arguments.iter().any(is_history) {
                    arguments
                        .push(format!("--history={}", self.parts.history_bytes / file.servers.len() as u64).into());
                }
                (arguments, &self.parts.server_arguments)
            }
            ProcessName::Node(_) => (process::agent_arguments(layout, file, name)?, &self.parts.agent_arguments),
        };
        if let Some(address) = file.nodes.get(&name).and_then(|node| node.metrics) {
            arguments.push(format!("--metrics={address}").into());
        }
        arguments.extend(credentials.into_iter().chain(more.iter().cloned()));
        Ok(arguments)
    }

    /// Starts the server or agent of this name, which must not run.
    pub(crate) fn start(&mut self, name: ProcessName) -> anyhow::Result<()> {
        if is_lost(&self.parts, name) {
            let text = format!("{name} has lost its data, and must not vote again under its number");
            return Err(Refused::new(text).hint(format!("holdfast member remove {name}; holdfast member add")).into());
        }
        if self.faults.silent.remove(&name) {
            self.impose_on_links()?;
        }
        let arguments = self.arguments(name)?;
        let Parts { layout, executable, .. } = &self.parts;
        let (input, instruments, injected) =
            (self.input(name), layout.instruments(name), self.faults.injected_into(name));
        injected.write(&instruments).with_context(|| format!("writing the faults of {name}"))?;
        self.injected.insert(name, injected);
        let mut command = process::command(executable, &arguments, &layout.log(name))?;
        command.env(fault_hooks::VARIABLE, &instruments);
        // With `false`, an agent refuses the option among its further arguments, which may come from a scenario.
        command.env(agent::privileged::VARIABLE, self.parts.allows_privileged.to_string());
        let (mut child, process) = process::start(command, input, true)?;
        let exits = self.exit_sender.clone();
        tokio::spawn(async move {
            let status = child.wait().await;
            // Without a receiver, the launcher has ended.
            let _ = exits.send(Exit { name, process, status }).await;
        });
        let before = self.slots.insert(name, Slot { process: Some(process), ..Slot::default() });
        if before.is_some_and(|slot| slot.is_ending || slot.exit_status.is_some()) {
            self.notify(Notice::Restarted { name });
        }
        self.faults.end(|fault| fault.kind.stopped() == Some(name));
        self.parts.file.processes.insert(name, process);
        self.parts.file.write(&self.parts.layout)
    }

    /// Answers requests until the cluster is stopped.
    ///
    /// The launcher reads `/proc`, syncs files and waits for the network daemon. The runtime moves its other tasks to another thread
    /// meanwhile, because the proxies among them carry the heartbeats of the cluster.
    pub(crate) async fn run(self, asked: mpsc::Receiver<Asked>, control: ControlSocket) {
        let mut serving = Box::pin(self.serve(asked, control));
        if Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
            return serving.await;
        }
        std::future::poll_fn(|context| tokio::task::block_in_place(|| serving.as_mut().poll(context))).await;
    }

    async fn serve(mut self, mut asked: mpsc::Receiver<Asked>, control: ControlSocket) {
        loop {
            let until_next_end = self.faults.next_end_ms().map(|at_ms| at_ms.saturating_sub(fault_hooks::true_ms()));
            // No branch has priority: on a busy machine, periodic work is due again as soon as it is done.
            tokio::select! {
                Some(exit) = self.exits.recv() => self.on_exit(exit),
                () = needs_daemon(self.parts.pod_networks.as_mut()) => self.restart_daemon().await,
                () = sleep_ms(until_next_end), if until_next_end.is_some() => self.end_due_faults().await,
                () = self.scarcity.next_turn() => self.impose_scarcity(),
                () = self.accounts.next_turn() => self.crash_victims(),
                () = self.pod_changes.next_turn() => self.follow_pods(),
                () = self.pod_changes.next_look() => self.follow_triggers().await,
                Some(outcome) = self.damages.join_next() => match outcome {
                    Ok(outcome) => self.finish_damage(outcome),
                    Err(error) => self.notify(Notice::Failed { message: format!("damaging a file: {error}") }),
                },
                Some(next) = asked.recv() => {
                    self.on_asked(next).await;
                    // The cluster is stopped, even if its data could not be removed.
                    if self.parts.file.launcher.is_none() {
                        break;
                    }
                }
            }
            self.record_ends();
            // A runtime that shuts down can end this task only while it waits.
            tokio::task::yield_now().await;
        }
        control.finish().await;
    }

    async fn restart_daemon(&mut self) {
        let Some(networks) = &mut self.parts.pod_networks else { return };
        let message = match networks.start_daemon().await {
            Ok(_) => "the network daemon had ended, and is started again".to_owned(),
            Err(error) => format!("starting the network daemon again: {error:#}"),
        };
        self.notify(Notice::Failed { message });
    }

    /// Stops the cluster after a start that failed halfway.
    pub(crate) async fn abandon(mut self) {
        if let Err(error) = self.on_down(false).await {
            self.notify(Notice::Failed { message: format!("{error:#}") });
        }
    }

    async fn on_asked(&mut self, asked: Asked) {
        while let Ok(exit) = self.exits.try_recv() {
            self.on_exit(exit);
        }
        // A timer may fire after a request that was sent later.
        if self.faults.next_end_ms().is_some_and(|at_ms| at_ms <= fault_hooks::true_ms()) {
            self.end_due_faults().await;
            self.record_ends();
        }
        self.note_ready();
        if let Some((FaultKind::Damage { target, volume, path, damage, seed }, _)) = asked.request.fault() {
            self.begin_damage(DamageRequest { target, volume, path, damage, seed }, asked);
            return;
        }
        let Asked { request, by, client, answer } = asked;
        self.faults.by = by;
        let result = self.on_request(request, &client).await;
        self.record_ends();
        // The client may have disconnected.
        let _ = answer.send(result.unwrap_or_else(refusal));
    }

    async fn on_request(&mut self, request: Request, client: &Client) -> anyhow::Result<Response> {
        if request.begins_fault() {
            check_is_awaited(client, &self.parts.notices)?;
        }
        let message = match request {
            Request::Status => return Ok(Response::Status(Box::new(self.status()))),
            Request::List => return Ok(Response::Faults { faults: self.faults.list() }),
            Request::Forwards { pod } => {
                let forwards = self.parts.pod_networks.as_ref().map(|networks| networks.directory.forwards(pod));
                return Ok(Response::Forwards { forwards: forwards.transpose()? });
            }
            Request::Partition { .. }
            | Request::Delay { .. }
            | Request::Loss { .. }
            | Request::Begin { .. }
            | Request::CrashWithoutBackoff { .. }
            | Request::Kill { .. }
            | Request::Shutdown { .. }
            | Request::Restart { .. }
            | Request::Pause { .. } => {
                let (kind, for_ms) = request.fault().expect("invariant: these requests begin a fault");
                self.on_begin(kind, for_ms, client).await?
            }
            Request::PowerLoss { targets, for_ms } => self.on_power_loss(Outage::new(targets, for_ms)).await?,
            Request::TornPowerLoss { targets, for_ms, seed } => {
                self.on_power_loss(Outage { torn_seed: Some(seed), ..Outage::new(targets, for_ms) }).await?
            }
            Request::Heal { target } => self.on_heal(target.as_ref())?,
            Request::HealAccount { account } => self.on_heal_account(&account)?,
            Request::End { id } => self.on_end(id)?,
            Request::Resume { target } => self.on_resume(target)?,
            Request::ResumePod { target } => self.on_resume_pod(&target)?,
            Request::Clear => self.on_clear()?,
            Request::AddServer => return self.on_add_server().await,
            Request::AddNode => return self.on_add_node().await,
            Request::RemoveServer { target } => self.on_remove_server(target).await?,
            Request::WriteKubeconfig { credentials } => {
                kubeconfig::update(&self.parts.layout, &self.parts.file, Some(credentials))?;
                "the kubeconfig is written".to_owned()
            }
            Request::Down { purge } => self.on_down(purge).await?,
        };
        Ok(Response::Done { message })
    }

    /// Records that the cluster was ready once: from then on, servers without data have lost it.
    fn note_ready(&mut self) {
        if self.parts.file.was_never_ready && *self.parts.is_ready.borrow() {
            self.parts.file.was_never_ready = false;
            if let Err(error) = self.parts.file.write(&self.parts.layout) {
                self.notify(Notice::Failed { message: format!("{error:#}") });
            }
        }
    }

    /// Opens the links of a new server before it starts, so that the others can reach it as soon as they know of it.
    async fn on_add_server(&mut self) -> anyhow::Result<Response> {
        if SERVERS_MAX <= self.parts.file.servers.len() {
            return Err(Refused::new(format!("a local cluster has at most {SERVERS_MAX} servers")).into());
        }
        let next = ProcessName::Server(self.parts.file.highest_server() + 1);
        crate::neighbours::check_vacant(&self.parts.layout.process_dir(next))?;
        let port = HeldPort::take(ANY_PORT).context("finding a free port")?;
        let address = port.address();
        let id = self.parts.file.add_server(address);
        self.parts.file.missing_servers = self.parts.file.missing_servers.saturating_sub(1);
        let name = ProcessName::Server(id);
        self.held_ports.insert(id, port);
        self.slots.insert(name, Slot::default());
        self.parts.file.write(&self.parts.layout)?;
        for other in self.parts.file.names().into_iter().filter(|other| *other != name) {
            let link = Link::listen(address);
            self.links.insert((other, name), link.await.context("starting a proxy")?);
            if let ProcessName::Server(other_id) = other
                && let Some(&upstream) = self.parts.file.servers.get(&other_id)
            {
                let link = Link::listen(upstream);
                self.links.insert((name, other), link.await.context("starting a proxy")?);
            }
        }
        // A process that is partitioned from all others is partitioned from the new server, too.
        self.impose_faults()?;
        self.publish_servers()?;
        self.start(name)?;
        Ok(Response::Added { name, log: self.parts.layout.log(name) })
    }

    async fn on_add_node(&mut self) -> anyhow::Result<Response> {
        let mut file = self.parts.file.clone();
        let name = ProcessName::Node(file.nodes.len() as u64 + 1);
        let number = name.node_number().filter(|number| u64::from(*number) <= AGENTS_MAX);
        let number = number.ok_or_else(|| Refused::new(format!("a local cluster has at most {AGENTS_MAX} nodes")))?;
        crate::neighbours::check_vacant(&self.parts.layout.process_dir(name))?;
        file.add_node(name)?;
        check_open_files(&file)?;
        if let Some(node) = file.nodes.get_mut(&name).filter(|_| !has_own_metrics(&self.parts)) {
            let port = HeldPort::take(ANY_PORT).context("finding a free port")?;
            node.metrics = Some(port.address());
            self.metrics_ports.push(port);
        }
        if let Some(networks) = &mut self.parts.pod_networks {
            networks.add_node(number).await?;
        }
        for (&id, &upstream) in &file.servers {
            self.links
                .insert((name, ProcessName::Server(id)), Link::listen(upstream).await.context("starting a proxy")?);
        }
        file.write(&self.parts.layout)?;
        self.parts.file = file;
        self.slots.insert(name, Slot::default());
        // A server that is partitioned from all others is partitioned from the new node, too.
        self.impose_faults()?;
        self.publish_servers()?;
        self.start(name)?;
        Ok(Response::Added { name, log: self.parts.layout.log(name) })
    }

    /// Stops a server that was removed from the control plane, and forgets it.
    async fn on_remove_server(&mut self, target: ProcessName) -> anyhow::Result<String> {
        self.slot(target)?;
        let ProcessName::Server(id) = target else {
            return Err(Refused::new(format!("expected a server, not the node {target}"))
                .hint(format!("holdfast delete node {target}"))
                .into());
        };
        self.kill(target).await?;
        self.links.retain(|(from, to), _| *from != target && *to != target);
        self.held_ports.remove(&id);
        self.slots.remove(&target);
        // Nobody is told that they ended: the server that had them is gone.
        self.faults.end(|fault| fault.kind.targets() == [target]);
        self.parts.file.remove_server(id);
        if self.parts.lost_servers.remove(&id) {
            self.parts.file.missing_servers += 1;
        }
        self.parts.file.write(&self.parts.layout)?;
        self.publish_servers()?;
        let data_dir = self.parts.layout.process_dir(target);
        Ok(format!("{target} is stopped; its data in {} can be deleted", data_dir.display()))
    }

    /// The standard input for a process. It holds the ports to which the process connects, and for a server those of all
    /// servers: if this launcher is killed, no other user can take its place.
    fn input(&self, name: ProcessName) -> Stdio {
        let is_server = matches!(name, ProcessName::Server(_));
        let ports: Vec<&HeldPort> = self.held_ports.values().filter(|_| is_server).collect();
        held_port::holding_input(self.routes(name).into_values(), &ports).map_or_else(
            |error| {
                let message = format!("other users could take the ports of {name} if this launcher ended: {error}");
                self.notify(Notice::Failed { message });
                Stdio::null()
            },
            Stdio::from,
        )
    }

    /// The proxies by which a process reaches each server.
    fn routes(&self, name: ProcessName) -> BTreeMap<u64, SocketAddr> {
        let to_server = |(&(from, to), link): (&(ProcessName, ProcessName), &Link)| match to {
            ProcessName::Server(id) if from == name => Some((id, link.address())),
            ProcessName::Server(_) | ProcessName::Node(_) => None,
        };
        self.links.iter().filter_map(to_server).collect()
    }

    /// Passes the present list of servers on to the stable port, the kubeconfig, and the routes of all processes.
    fn publish_servers(&mut self) -> anyhow::Result<()> {
        self.stable_port.set_servers(&self.parts.file.servers);
        // The cluster works without a kubeconfig.
        if let Err(error) = kubeconfig::update(&self.parts.layout, &self.parts.file, None) {
            self.notify(Notice::Failed { message: format!("updating the kubeconfig: {error:#}") });
        }
        for &name in self.slots.keys() {
            process::write_routes(&self.parts.layout, name, &self.routes(name)).context("writing routes")?;
        }
        Ok(())
    }

    async fn on_down(&mut self, purge: bool) -> anyhow::Result<String> {
        self.notify(Notice::Stopping);
        self.damages.shutdown().await;
        // Processes that stand still would not end.
        self.faults.end(|fault| matches!(fault.kind, FaultKind::Cpu { .. } | FaultKind::PodPause { .. }));
        self.impose_scarcity();
        self.parts.pod_networks = None;
        for slot in self.slots.values_mut() {
            slot.is_ending = true;
        }
        let (layout, mut file) = (self.parts.layout.clone(), self.parts.file.clone());
        let ending = move || stop::end_cluster(&layout, &mut file).map(|()| file);
        self.parts.file = tokio::task::spawn_blocking(ending).await??;
        self.faults.end(|_| true);
        if purge {
            let (layout, file) = (self.parts.layout.clone(), self.parts.file.clone());
            tokio::task::spawn_blocking(move || stop::purge(&layout, &file)).await??;
        }
        Ok("the cluster is stopped".into())
    }

    fn on_exit(&mut self, Exit { name, process, status }: Exit) {
        let Some(slot) = self.slots.get_mut(&name).filter(|slot| slot.process == Some(process)) else { return };
        slot.process = None;
        slot.exit_status = status.as_ref().ok().copied();
        if slot.is_ending {
            // The code that ends it updates the cluster file.
            return;
        }
        let is_shutdown = |fault: &Fault| matches!(fault.kind, FaultKind::Shutdown { target } if target == name);
        let is_expected = status.as_ref().is_ok_and(ExitStatus::success) && self.faults.list().iter().any(is_shutdown);
        if !is_expected {
            let ended = match status {
                Ok(status) => status.to_string(),
                Err(error) => format!("exit status unknown: {error}"),
            };
            self.notify(Notice::Exited { name, status: ended, log: self.parts.layout.log(name) });
        }
        self.faults.end(|fault| matches!(fault.kind, FaultKind::Pause { target } if target == name));
        self.parts.file.processes.remove(&name);
        if let Err(error) = self.parts.file.write(&self.parts.layout).and_then(|()| self.revive_late(name)) {
            self.notify(Notice::Failed { message: format!("{error:#}") });
        }
    }

    async fn kill(&mut self, name: ProcessName) -> anyhow::Result<()> {
        let Some(slot) = self.slots.get_mut(&name) else { return Ok(()) };
        let Some(process) = slot.process else { return Ok(()) };
        slot.is_ending = true;
        process.signal(Signal::KILL).with_context(|| format!("killing {name}"))?;
        let ended = tokio::time::timeout(Duration::from_millis(KILL_MS_MAX), async {
            while self.slots.get(&name).is_some_and(|slot| slot.process.is_some()) {
                let exit = self.exits.recv().await.expect("invariant: we hold a sender ourselves");
                self.on_exit(exit);
            }
        });
        ended
            .await
            .map_err(|_| Refused::new(format!("{name} (process {}) is still running after SIGKILL", process.pid)))?;
        self.faults.end(|fault| matches!(fault.kind, FaultKind::Pause { target } if target == name));
        self.parts.file.processes.remove(&name);
        self.parts.file.write(&self.parts.layout)
    }

    fn notify(&self, notice: Notice) {
        // Notices are for people. The launcher must not wait for a reader that has stopped reading.
        let _ = self.parts.notices.try_send(notice);
    }

    fn slot(&self, name: ProcessName) -> Result<&Slot, Refused> {
        self.slots.get(&name).ok_or_else(|| {
            let names: Vec<String> = self.slots.keys().map(ProcessName::to_string).collect();
            Refused::new(format!("{name} not found: the cluster has {}", names.join(", "))).hint("holdfast status")
        })
    }

    fn running(&self, name: ProcessName) -> Result<Identity, Refused> {
        self.slot(name)?.process.ok_or_else(|| {
            Refused::new(format!("{name} is not running")).hint(format!("holdfast fault restart {name}"))
        })
    }

    fn status(&self) -> Status {
        let Parts { layout, file, is_ready, lost_servers, .. } = &self.parts;
        let process_status = |(&name, slot): (&ProcessName, &Slot)| ProcessStatus {
            name,
            state: match slot.process {
                Some(_) if self.faults.is_paused(name) => ProcessState::Paused,
                Some(_) => ProcessState::Running,
                None if slot.is_ending => ProcessState::Killed,
                None => ProcessState::Exited,
            },
            process: slot.process,
            exit_status: slot.exit_status.map(|status| status.to_string()),
            address: match name {
                ProcessName::Server(id) => file.servers.get(&id).copied(),
                ProcessName::Node(_) => None,
            },
            metrics: match name {
                ProcessName::Server(id) => file.servers.get(&id).copied(),
                ProcessName::Node(_) => file.nodes.get(&name).and_then(|node| node.metrics),
            },
            boot_id: file.nodes.get(&name).map(|node| node.boot_id.clone()),
            log: layout.log(name),
        };
        Status {
            cluster_id: file.cluster_id.clone(),
            data_dir: layout.root().to_owned(),
            launcher: self.own,
            is_ready: *is_ready.borrow(),
            lost_servers: lost_servers.iter().map(|&id| ProcessName::Server(id)).collect(),
            missing_servers: file.missing_servers,
            network_note: file.network_note.clone(),
            port_note: self.port_note.clone(),
            processes: self.slots.iter().map(process_status).collect(),
            faults: self.faults.list(),
        }
    }
}

/// Opens the stable port, and records it in the description. Returns a sentence with it if the former port is taken.
async fn open_stable_port(file: &mut ClusterFile) -> anyhow::Result<(StablePort, Option<String>)> {
    let port = StablePort::listen(file.kubernetes).await.context("opening the port for Kubernetes clients")?;
    let address = port.address();
    let taken = file.kubernetes.replace(address).filter(|former| *former != address);
    let note = taken.map(|former| {
        format!("another program uses {former}, so Kubernetes clients now reach the cluster at {address}")
    });
    Ok((port, note))
}

/// Gives each node an address for its metrics, unless the user passes `--metrics` to the agents.
fn hold_metrics_ports(parts: &mut Parts) -> io::Result<Vec<HeldPort>> {
    let is_given = has_own_metrics(parts);
    let mut ports = Vec::new();
    for node in parts.file.nodes.values_mut() {
        let former = node.metrics.take();
        if !is_given {
            let port = HeldPort::take(former.unwrap_or(ANY_PORT))?;
            node.metrics = Some(port.address());
            ports.push(port);
        }
    }
    Ok(ports)
}

fn has_own_metrics(parts: &Parts) -> bool {
    parts.agent_arguments.iter().any(|argument| argument.as_encoded_bytes().starts_with(b"--metrics"))
}

/// Whether this is a server that has lost its data.
fn is_lost(parts: &Parts, name: ProcessName) -> bool {
    matches!(name, ProcessName::Server(id) if parts.lost_servers.contains(&id))
}

fn refusal(error: anyhow::Error) -> Response {
    let hint = error.downcast_ref::<Refused>().and_then(|refused| refused.hint.clone());
    Response::Refused { message: format!("{error:#}"), hint }
}

/// Cancels a fault whose client has timed out or was interrupted, because nobody expects that fault any more.
fn check_is_awaited(client: &Client, notices: &mpsc::Sender<Notice>) -> anyhow::Result<()> {
    if client.has_left().context("checking the connection of the client")? {
        let message = "a fault is not injected, because its client has stopped waiting";
        // The reader of the notices may have stopped reading.
        let _ = notices.try_send(Notice::Failed { message: message.to_owned() });
        return Err(Refused::new(message).into());
    }
    Ok(())
}

async fn needs_daemon(networks: Option<&mut PodNetworks>) {
    match networks {
        Some(networks) => networks.needs_daemon().await,
        None => std::future::pending().await,
    }
}

async fn sleep_ms(ms: Option<u64>) {
    tokio::time::sleep(Duration::from_millis(ms.unwrap_or(0))).await;
}
