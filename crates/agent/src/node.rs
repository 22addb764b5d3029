//! The main loop of an agent: gives events to the core as inputs, and executes its outputs in order. Decides nothing,
//! and never waits for a pod.

use std::fs;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::net;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use agent_core::CloseCause;
use agent_core::{AgentCore, Config, Input, Ledger, LookoutPlan, Output};
use agent_ledger::LedgerJournal;
use api::internal::NodeHeartbeat;
use container_runtime::errors::with_causes;
use container_runtime::files;
use container_runtime::marks::node_mark;
use container_runtime::sandbox::RootKind;
use domain::agent::{AssignedVolume, ToAgent};
use domain::api_access;
use domain::event::Registration;
use domain::id::NodeName;
use futures_util::future::BoxFuture;
use journal::{DirDisk, Options};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::abilities::{self, Abilities};
use crate::config::{AgentConfig, AgentError};
use crate::layout;
use crate::machine;
use crate::monitor::Monitor;
use crate::network::api_service::{self, Servers};
use crate::network::names::{self, Known};
use crate::network::pod_names::PodNames;
use crate::network::service_proxy::{self, ServiceProxy};
use crate::network::services;
use crate::node_context::NodeContext;
use crate::pods::{PodAction, Pods, Runtime, kept_volumes, tokens};
use crate::privacy;
use crate::privileged;
use crate::session::lookout::Lookout;
use crate::session::membership::{Membership, Saved};
use crate::session::renewal::Renewal;
use crate::session::{self, Closing, Endings, Session, SessionConfig, SessionEvent};
use crate::tunnel::Tunnels;
use crate::volume::VolumeHandle;

/// If this many inputs are waiting, the tasks of the pods wait for the core.
pub(crate) const INPUTS_MAX: usize = 1_024;
/// At most this many waiting inputs share one report.
const REPORT_INPUTS_MAX: usize = 64;
/// If this many messages are waiting, the session waits for the core.
const SESSION_EVENTS_MAX: usize = 64;
/// If this many claims of leaders are waiting for the session, the lookout drops further ones.
const LEADER_CLAIMS_MAX: usize = 4;
/// The size of a file in the journal of the ledger.
const LEDGER_SEGMENT_BYTES: u64 = 256 << 10;

/// Runs an agent until `leave` completes. Its pods keep running, and the next agent of this node adopts them. When
/// `shut_down` completes, the machine is shutting down: the agent then ends its pods within their grace, reports that
/// to the control plane, and returns.
pub async fn run(
    config: AgentConfig,
    leave: impl Future<Output = ()> + Send,
    shut_down: impl Future<Output = ()> + Send,
) -> Result<(), AgentError> {
    run_boxed(config, Box::pin(leave), Box::pin(shut_down)).await
}

fn run_boxed<'a>(
    mut config: AgentConfig,
    leave: BoxFuture<'a, ()>,
    shut_down: BoxFuture<'a, ()>,
) -> BoxFuture<'a, Result<(), AgentError>> {
    Box::pin(async move {
        let saved = Saved::load(&mut config)?;
        if config.server_addresses().all().is_empty() {
            return Err(AgentError::NoServer);
        }
        let data_dir = create_dir(&config.data_dir)?;
        let _lock = lock_node(&config)?;
        create_dir(&layout::pods_dir(&data_dir))?;
        let mut ledger_file = open_ledger(&data_dir)?;
        if let Some(ledger) = saved.after_renaming(&config, ledger_file.saved())? {
            ledger_file.save(Arc::new(ledger)).map_err(|source| AgentError::Ledger { source })?;
        }
        // Deletes directories that a former agent had no time to delete. Failures are ignored: the next start tries again.
        let _ = files::remove_tree(&layout::removed_pods_dir(&data_dir));
        let mut ledger = Ledger::clone(ledger_file.saved());
        let (inputs, inbox) = mpsc::channel(INPUTS_MAX);
        let mut context = NodeContext::new(&config, data_dir, inputs)?;
        let mut leave = std::pin::pin!(leave);
        let Abilities { sandbox, drivers, groups, mut features } = tokio::select! {
            found = abilities::find(config.runtime, &context) => found?,
            () = &mut leave => return Ok(()),
        };
        context.sandbox = sandbox.kind;
        features.push((domain::security::PRIVILEGED_FEATURE, privileged::feature(&context)?));
        if config.pull.is_some() {
            if sandbox.kind.is_none_or(|kind| kind.root == RootKind::Bind) {
                return Err(AgentError::NoOverlays { refusals: sandbox.refusals });
            }
            features.push((domain::images::FEATURE, "on".to_owned()));
        }
        let (ceph, ceph_feature) = abilities::find_ceph(config.ceph.as_deref(), sandbox.kind.is_some()).await?;
        let fuse = abilities::find_fuse(&context).await?;
        features.push((crate::volume::FUSE_FEATURE, fuse.feature()));
        context.volumes = context.volumes.with_drivers(&drivers, fuse, ceph);
        context.runtime = context.runtime.with_cgroups(groups);
        // If this fails, for example because the storage belongs to another user, pods can run all the same.
        if let Err(error) = privacy::restrict(&context) {
            tracing::warn!(%error, "other users may be able to read files of pods");
        }
        let (names_receiver, known) = names::names_channel();
        let membership = Membership::new(&config, Some(saved));
        let (servers, api_feature, _serving_api) = serve_api(&config, &mut context, &membership)?;
        let (dns_feature, _serving_names) = serve_names(&config, &mut context, known, servers)?;
        let wanted = |is_on: bool| if is_on { "on" } else { domain::feature::NOT_WANTED }.to_owned();
        features.extend([
            (api_access::FEATURE, api_feature.to_owned()),
            ("feature/volumes-cephfs", ceph_feature),
            ("feature/dns", dns_feature),
            (domain::images::STAND_IN_FEATURE, wanted(context.catalogue.has_stand_in())),
            (crate::image::HOST_PROGRAMS_FEATURE, wanted(config.has_host_programs)),
            ("feature/service-addresses", config.service_proxy.describe(config.network.is_some())),
        ]);
        features.extend(abilities::of_profile(config.profile, &context));
        let mut registration = identified(config.registration(&sandbox, &drivers, &features)?, &ledger)?;
        let is_new_boot = ledger.boot_id != registration.boot_id;
        privileged::prepare(&context, is_new_boot)?;
        if is_new_boot && context.settings.keeps_empty_dirs {
            let kept = kept_volumes::put_aside(&context.data_dir, &ledger);
            kept.map_err(|source| AgentError::Directory { path: layout::kept_volumes_dir(&context.data_dir), source })?;
        }
        let imported = context.csi.import_calls(&mut ledger);
        imported.map_err(|source| AgentError::Directory { path: context.data_dir.clone(), source })?;
        let _serving_csi = serve_csi(&context, &mut registration, is_new_boot);
        let context = Arc::new(context);
        let tunnels = Tunnels::new(Some(Arc::clone(&context)));
        let mut pods = Pods::new(Arc::clone(&context));
        let live = pods.adopt(&ledger).await;
        let volumes: Vec<_> =
            ledger.pods.values().filter(|pod| !pod.is_finished).flat_map(|pod| pod.volumes.clone()).collect();
        reconcile_volumes(&context, volumes).await;
        tracing::info!(node = config.node, boot = %registration.boot_id, pods = live.len(), "agent begins");

        let core_config = Config {
            node: NodeName::new(&config.node),
            registration,
            heartbeat_ms: config.heartbeat_ms,
            settings: config.profile.node_settings(),
        };
        let core = AgentCore::recover(core_config, ledger, live);
        let session_config = SessionConfig {
            membership,
            token_file: config.token_file.clone(),
            tunnels,
            names_receiver: Some(names_receiver),
            renewal: Renewal::of(&config),
            monitor: config.monitor.clone(),
        };
        let _joining = JoinSet::from_iter([session::joining::join_later(config.clone())]);
        let shutdown_grace_ms = config.shutdown_grace_ms;
        let going_down = async move {
            shut_down.await;
            shutdown_grace_ms
        };
        serve(core, Some(ledger_file), pods, session_config, inbox, (leave, going_down)).await
    })
}

/// Adds the id of the data directory, which counts only if the ledger has none yet. Refuses a boot that has ended: the
/// processes of a boot may be called dead from then on.
fn identified(mut registration: Registration, ledger: &Ledger) -> Result<Registration, AgentError> {
    if ledger.former_boots.contains(&registration.boot_id) {
        return Err(AgentError::BootHasEnded { boot_id: registration.boot_id });
    }
    registration.directory_id = machine::random_id()?.into();
    Ok(registration)
}

/// Adds the known CSI drivers to the registration, and starts the tasks that follow them. Drivers receive secrets, so only a node that
/// allows privileged pods takes any.
fn serve_csi(context: &NodeContext, registration: &mut Registration, is_new_boot: bool) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    let drivers = &context.csi.drivers;
    if is_new_boot {
        drivers.withdraw_all();
    }
    let configured = registration.labels.clone();
    registration.labels = drivers.labels(&configured);
    if context.allows_privileged {
        registration.csi_drivers = drivers.registered();
        tasks.spawn(Arc::clone(drivers).follow(configured, context.inputs.clone()));
    }
    if context.allows_privileged || layout::csi_uses_dir(&context.data_dir).exists() {
        tasks.spawn(Arc::clone(&context.csi).sweep());
    }
    tasks
}

/// Opens the way from pods to the Kubernetes API, and keeps their tokens up to date. Returns the servers that it leads to, a
/// description, and the tasks.
fn serve_api(
    config: &AgentConfig,
    context: &mut NodeContext,
    membership: &Membership,
) -> Result<(Servers, &'static str, JoinSet<()>), AgentError> {
    let ((servers, resolving), mut tasks) = (api_service::resolve(membership.servers_for_pods()), JoinSet::new());
    if context.sandbox.is_none() {
        return Ok((servers, "off: needs a sandbox", tasks));
    }
    if config.token_file.is_none() {
        return Ok((servers, "off: the node keeps no token", tasks));
    }
    let has_service = config.service_proxy != ServiceProxy::Off;
    context.api_address = Some(match &config.network {
        Some(network) if has_service => api_service::service_in(network.addresses),
        Some(_) => return Ok((servers, "off: needs the addresses of services", tasks)),
        None => {
            let own = api_service::own_port(&context.data_dir);
            let own = own.map_err(|source| AgentError::Directory { path: context.data_dir.clone(), source })?;
            tasks.spawn(api_service::serve(&context.relay, own, has_service, servers.clone()));
            own
        }
    });
    let (signer, following) = tokens::follow(config.token_file.clone(), membership.servers_for_pods());
    context.signer = signer;
    tasks.spawn(following);
    tasks.spawn(resolving);
    Ok((servers, "on", tasks))
}

/// Starts the DNS server, the service proxy, and the updates of the pods' files with names. A node with a network for each pod
/// has another DNS server there, and lets the kernel lead to services. Returns a description of the DNS server, and the tasks.
fn serve_names(
    config: &AgentConfig,
    context: &mut NodeContext,
    known: Known,
    servers: Servers,
) -> Result<(String, JoinSet<()>), AgentError> {
    let on_machine = dns::Listener::open(&config.dns)?;
    let (mut tasks, mut in_node) = (JoinSet::new(), None);
    let delay = Duration::from_millis(context.settings.service_delay_ms);
    let of_services = known.delayed(delay, &mut tasks);
    // In Kubernetes, the name of a pod follows its start after one or two seconds.
    let of_dns = of_services.delayed(delay, &mut tasks);
    if let Some(network) = &config.network {
        let listen =
            if config.dns == dns::Listen::Off { dns::Listen::Off } else { dns::Listen::Auto(config.node.clone()) };
        let runtime = tokio::runtime::Handle::current();
        let open = || {
            let _inside = runtime.enter();
            Ok(dns::Listener::open(&listen))
        };
        in_node = network.namespace.within(open).map_err(|source| AgentError::Machine { source })??;
        let filters = network.policies().map_err(|source| AgentError::Services { source })?;
        tasks.spawn(crate::network::policies::enforce(known.names.clone(), filters, context.inputs.clone()));
        if config.service_proxy != ServiceProxy::Off {
            let redirects = network.services().map_err(|source| AgentError::Services { source })?;
            tasks.spawn(services::redirect(of_services.clone(), servers, network.addresses, redirects));
        }
    }
    let of_pods = in_node.as_ref().or(on_machine.as_ref());
    context.dns = of_pods.map(dns::Listener::address);
    let resolver = of_pods.filter(|listener| listener.is_on_the_usual_port()).map(dns::Listener::address);
    let machine = config.network.as_ref().map(|network| network.addresses.machine());
    let names = PodNames::new(context.data_dir.clone(), known, resolver, machine);
    context.names = Arc::new(names.with_settings(context.settings, of_services.clone(), of_dns));
    let description = describe_dns(on_machine.as_ref().map(dns::Listener::address), resolver.is_some());
    // Both are served by this thread, so both reach the resolvers of the machine.
    for listener in on_machine.into_iter().chain(in_node) {
        let own = listener.address().ip();
        tasks.spawn(context.names.serve(listener, own));
    }
    tasks.spawn(Arc::clone(&context.names).keep_up());
    tasks.spawn(service_proxy::run(
        config.service_proxy,
        of_services,
        config.machine_addresses(),
        config.network.as_ref().map(|network| network.addresses),
        Arc::clone(&context.relay),
    ));
    Ok((description, tasks))
}

/// A description for users.
fn describe_dns(address: Option<net::SocketAddr>, is_used_by_pods: bool) -> String {
    match address {
        None => "off: pods find each other by /etc/hosts".to_owned(),
        Some(address) if is_used_by_pods => format!("on: {address}"),
        Some(address) => format!("on: {address}; pods find each other by /etc/hosts, since port 53 cannot be used"),
    }
}

/// Runs a core with an implementation of [`Runtime`], until the first of the two futures in `ends` completes or the
/// node is shut down. The second future starts the shutdown, and returns the grace for the pods.
pub(crate) async fn serve(
    core: AgentCore,
    ledger_file: Option<LedgerJournal<DirDisk>>,
    pods: impl Runtime,
    session_config: SessionConfig,
    inbox: mpsc::Receiver<Input>,
    ends: (impl Future<Output = ()>, impl Future<Output = u64>),
) -> Result<(), AgentError> {
    let (closings, closing_inbox) = mpsc::unbounded_channel();
    let (events, event_inbox) = mpsc::channel(SESSION_EVENTS_MAX);
    let monitor = session_config.monitor.clone();
    let (found, leaders) = mpsc::channel(LEADER_CLAIMS_MAX);
    let (lookout, plans) = watch::channel(None);
    let started = Instant::now();
    let Config { node, registration, .. } = core.config();
    let heartbeat = NodeHeartbeat {
        node: node.to_string(),
        boot_id: registration.boot_id.to_string(),
        directory_id: registration.directory_id.to_string(),
    };
    let (membership, token_file) = (session_config.membership.clone(), session_config.token_file.clone());
    let looking = Lookout { membership, token_file, heartbeat, plans, started, found }.spawn();
    let looking = looking.map_err(|source| AgentError::Machine { source })?;
    let connecting = tokio::spawn(session::run(session_config, Endings { closings: closing_inbox, leaders }, events));
    let node = Node { core, started, ledger_file, pods, session: None, closings, lookout, monitor, is_over: false };
    let result = node.serve(inbox, event_inbox, ends).await;
    connecting.abort();
    looking.abort();
    result
}

#[derive(Debug)]
struct Node<R> {
    core: AgentCore,
    started: Instant,
    /// `None` while the ledger is being written, and on a simulated node, which keeps its ledger only in memory.
    ledger_file: Option<LedgerJournal<DirDisk>>,
    pods: R,
    session: Option<Session>,
    closings: mpsc::UnboundedSender<Closing>,
    lookout: watch::Sender<Option<LookoutPlan>>,
    monitor: Monitor,
    /// Whether the core has returned [`Output::End`].
    is_over: bool,
}

impl<R: Runtime> Node<R> {
    async fn serve(
        mut self,
        mut inbox: mpsc::Receiver<Input>,
        mut events: mpsc::Receiver<SessionEvent>,
        (leave, going_down): (impl Future<Output = ()>, impl Future<Output = u64>),
    ) -> Result<(), AgentError> {
        let (mut leave, mut going_down) = (std::pin::pin!(leave), std::pin::pin!(going_down));
        let mut is_going_down = false;
        self.step(Input::Tick, None).await?;
        'serving: while !self.is_over {
            let next_tick = self.core.next_tick_at_ms().map(|at_ms| self.started + Duration::from_millis(at_ms));
            let mut input = tokio::select! {
                biased;
                () = &mut leave => return Ok(()),
                grace_ms = &mut going_down, if !is_going_down => {
                    tracing::info!(grace_ms, "the node is being shut down");
                    is_going_down = true;
                    Input::ShutDown { grace_ms }
                }
                // Busy pods must not starve the session. Their inputs are also taken below.
                Some(event) = events.recv() => self.on_session(event),
                Some(input) = inbox.recv() => input,
                () = tokio::time::sleep_until(next_tick.unwrap_or_else(Instant::now)), if next_tick.is_some() => {
                    Input::Tick
                }
            };
            for next in std::iter::from_fn(|| inbox.try_recv().ok()).take(REPORT_INPUTS_MAX - 1) {
                self.step(input, Some(&next)).await?;
                if self.is_over {
                    break 'serving;
                }
                input = next;
            }
            self.step(input, None).await?;
        }
        tracing::info!("the node is shut down");
        Ok(())
    }

    fn on_session(&mut self, event: SessionEvent) -> Input {
        match event {
            SessionEvent::Opened(session) => {
                self.session = Some(session);
                Input::SessionOpened
            }
            SessionEvent::Received(message) => {
                log_received(&message);
                Input::FromServer(*message)
            }
            SessionEvent::Answered => Input::ServerAnswered,
            SessionEvent::Receiving => Input::Receiving,
            SessionEvent::Closed => {
                self.session = None;
                Input::SessionClosed
            }
        }
    }

    async fn step(&mut self, input: Input, next: Option<&Input>) -> Result<(), AgentError> {
        if let Input::PodCleaned { uid } = input {
            self.pods.forget(uid);
        }
        let now_ms = u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.monitor.before_step(&input);
        let outputs = self.core.step_before(now_ms, input, next);
        let plan = self.core.lookout();
        self.lookout.send_if_modified(|known| std::mem::replace(known, plan) != plan);
        for output in outputs {
            self.monitor.on_output(&output);
            self.execute(output).await?;
        }
        self.monitor.after_step(self.ledger_file.as_ref().map_or(0, |file| file.saved().pods.len()));
        Ok(())
    }

    async fn execute(&mut self, output: Output) -> Result<(), AgentError> {
        match output {
            Output::SaveLedger(ledger) => self.save(ledger).await?,
            Output::Send(message) => {
                if let Some(session) = &self.session {
                    session.send(&message);
                }
            }
            Output::CloseSession { leader, reason, cause } => {
                match cause {
                    CloseCause::InvalidName => return Err(AgentError::Refused { reason }),
                    CloseCause::Refused => tracing::warn!(reason, "leaving the session"),
                    CloseCause::Ordinary => tracing::info!(?leader, reason, "leaving the session"),
                }
                if let Some(session) = self.session.take() {
                    session.close(leader, &self.closings);
                }
            }
            Output::AttachVolume { uid, pod, volume } => self.pods.start_action(uid, PodAction::Attach { pod, volume }),
            Output::PlaceVolume { uid, pod, volume, content } => {
                self.pods.start_action(uid, PodAction::Place { pod, volume, content });
            }
            Output::MeasureVolume { uid, volume } => self.pods.start_action(uid, PodAction::Measure { volume }),
            Output::StartContainer { uid, pod, container, attempt, env, pull_secrets } => {
                self.pods.start_action(uid, PodAction::Start { pod, container, attempt, env, pull_secrets });
            }
            Output::StopContainer { uid, container, grace_ms } => {
                let grace = Duration::from_millis(grace_ms);
                self.pods.start_action(uid, PodAction::Stop { container, grace });
            }
            Output::RunProbe { uid, container, attempt, kind, probe } => {
                self.pods.start_action(uid, PodAction::Probe { container, attempt, kind, probe });
            }
            Output::SaveMilestones { uid, container, attempt, milestones } => {
                self.pods.save_milestones(uid, &container, attempt, &milestones);
            }
            Output::RunHook { uid, container, attempt, kind, hook, timeout_ms } => {
                let timeout = Duration::from_millis(timeout_ms);
                self.pods.start_action(uid, PodAction::Hook { container, attempt, kind, hook, timeout });
            }
            Output::KillPod { uid } => self.pods.start_action(uid, PodAction::Kill),
            Output::CleanPod { uid } => self.pods.start_action(uid, PodAction::Clean),
            Output::ForceUnmount { uid } => self.pods.start_action(uid, PodAction::ForceUnmount),
            Output::ReleasePod { uid } => self.pods.start_action(uid, PodAction::Release),
            Output::CsiCallsRecorded { request, open } => self.pods.on_csi_calls_recorded(request, open),
            Output::RemoveVolume(removal) => self.pods.remove_volume(removal),
            Output::End => self.is_over = true,
        }
        Ok(())
    }

    async fn save(&mut self, ledger: Arc<Ledger>) -> Result<(), AgentError> {
        // A save is finished before the next one starts, so the file is only missing on a simulated node.
        let Some(mut file) = self.ledger_file.take() else { return Ok(()) };
        let saving = tokio::task::spawn_blocking(move || {
            let saved = file.save(ledger);
            (file, saved)
        });
        let (file, saved) = saving.await.expect("invariant: saving a ledger does not panic");
        self.ledger_file = Some(file);
        saved.map_err(|source| AgentError::Ledger { source })
    }
}

/// Prevents a second agent of the same node on this machine, even with another data directory: it would take the pods
/// of this agent for forgotten ones, and end them. The lock is an abstract socket, which the kernel releases when the
/// process ends.
fn lock_node(config: &AgentConfig) -> Result<Option<UnixListener>, AgentError> {
    if config.cluster.is_empty() {
        return Ok(None);
    }
    // The name of such a socket has at most about a hundred bytes, and the name of a node can be longer.
    let mut digest = DefaultHasher::new();
    node_mark(&config.cluster, &config.node).hash(&mut digest);
    let name = format!("holdfast-agent-{:016x}", digest.finish());
    let taken = SocketAddr::from_abstract_name(name).and_then(|address| UnixListener::bind_addr(&address));
    match taken {
        Ok(lock) => Ok(Some(lock)),
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            Err(AgentError::NodeRuns { node: config.node.clone(), cluster: config.cluster.clone() })
        }
        Err(source) => Err(AgentError::Machine { source }),
    }
}

/// Opens the ledger. While it is open, no other agent can use the same data directory.
fn open_ledger(data_dir: &Path) -> Result<LedgerJournal<DirDisk>, AgentError> {
    let path = layout::ledger_dir(data_dir);
    let disk = DirDisk::open_private(&path).map_err(|source| AgentError::Directory { path: path.clone(), source })?;
    let opened = LedgerJournal::open(disk, Options { segment_bytes_max: LEDGER_SEGMENT_BYTES });
    opened.map_err(|source| AgentError::LedgerContent { path, source })
}

/// Releases recorded volumes whose pods do not exist any more, and gives the others their assigned size, which a former
/// agent may not have done. The next start tries again if this fails.
async fn reconcile_volumes(context: &NodeContext, assigned: Vec<AssignedVolume>) {
    let volumes = context.volumes.clone();
    let reconcile = move || {
        if let Err(error) = volumes.note_storage() {
            tracing::warn!(%error, "the agent cannot note which storage it has");
        }
        let released = volumes.detach_forgotten();
        let expand = |v: &AssignedVolume| {
            volumes.expand(v.driver.as_str(), &VolumeHandle::new(v.handle.as_str()), v.capacity_bytes)
        };
        // The agent does not wait for Ceph or a CSI driver here. The core lets such volumes grow.
        let local = assigned.iter().filter(|volume| !volume.has_clients() && volume.csi.is_none());
        for failed in local.map(expand).chain([released]).filter_map(Result::err) {
            tracing::warn!(error = with_causes(&failed), "settling volumes of a former agent");
        }
    };
    if let Err(error) = tokio::task::spawn_blocking(reconcile).await {
        tracing::warn!(%error, "settling volumes of a former agent");
    }
}

/// Creates a directory, and returns its canonical path: the processes of pods are found by that path.
fn create_dir(dir: &Path) -> Result<PathBuf, AgentError> {
    let failed = |source| AgentError::Directory { path: dir.to_owned(), source };
    fs::create_dir_all(dir).map_err(failed)?;
    fs::canonicalize(dir).map_err(failed)
}

fn log_received(message: &ToAgent) {
    match message {
        ToAgent::Registered { incarnation } => tracing::info!(%incarnation, "registered"),
        ToAgent::Assign(assignment) => {
            tracing::debug!(revision = %assignment.revision, pods = assignment.pods.len(), "assigned");
        }
        ToAgent::Change(change) => {
            let (pods, gone) = (change.pods.len(), change.gone_pods.len());
            tracing::debug!(revision = %change.revision, pods, gone, "assignment changed");
        }
        // The core explains a refusal when it leaves the session.
        ToAgent::HeartbeatAcked { .. } | ToAgent::ReportAcked { .. } | ToAgent::Refused { .. } => {}
        ToAgent::Redirect { leader } => tracing::debug!(?leader, "redirected"),
        ToAgent::RollCall => tracing::warn!("the cluster continues from older data, and asks which pods run here"),
        ToAgent::KnownIn { boot_id } => tracing::debug!(%boot_id, "known in a boot that is to be named"),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn only_one_agent_of_a_node_runs_even_if_its_name_is_long() {
        let config = |node: &str| {
            let config = AgentConfig::new(node, PathBuf::new(), BTreeMap::new(), PathBuf::new());
            AgentConfig { cluster: format!("test-{}", std::process::id()), ..config }
        };
        let (long, other) = (config(&"n".repeat(253)), config("n1"));
        let lock = lock_node(&long).unwrap();
        assert!(matches!(lock_node(&long), Err(AgentError::NodeRuns { .. })));
        lock_node(&other).unwrap();
        drop(lock);
        lock_node(&long).unwrap();
    }
}
