//! Simulated nodes for benchmarks of the control plane: many in one process, with real cores and real sessions. Their
//! pods have no processes, and are only reported as running. Their ledgers are in memory only, so the nodes end with
//! the process.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use agent_core::{AgentCore, Config, Input, Ledger, Milestones, ProbeResult};
use container_runtime::sandbox_probe::Probed;
use domain::agent::VolumeRemoval;
use domain::csi::MountCalls;
use domain::id::{Name, NodeName, Uid};
use domain::spec::Resources;
use futures_util::future::BoxFuture;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::task::JoinSet;

use crate::config::{AgentConfig, AgentError};
use crate::machine;
use crate::node::{self, INPUTS_MAX};
use crate::pods::{PodAction, Runtime};
use crate::session::SessionConfig;
use crate::session::membership::Membership;
use crate::session::renewal::Renewal;
use crate::tunnel::Tunnels;

/// The resources of a simulated node: more than any pod can request.
const CAPACITY: Resources = Resources { cpu_milli: 1_000_000_000, memory_bytes: 1 << 50 };
/// The description that is reported for each image.
const RUNS: &str = "nothing (simulated)";
/// How many nodes may start at a time. All nodes share one thread, so thousands of starts would delay the heartbeats of the first
/// ones until their leases expire.
const STARTING_MAX: usize = 64;
/// A node that is not registered after this time lets the next one start.
const START_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs `count` simulated nodes, `<name>-0` and so on, until `shutdown` completes. The directories, images and machine
/// in `config` are ignored.
pub async fn run_simulated(
    config: AgentConfig,
    count: u32,
    shutdown: impl Future<Output = ()> + Send,
) -> Result<(), AgentError> {
    run_simulated_boxed(config, count, Box::pin(shutdown)).await
}

fn run_simulated_boxed(
    config: AgentConfig,
    count: u32,
    shutdown: BoxFuture<'_, ()>,
) -> BoxFuture<'_, Result<(), AgentError>> {
    Box::pin(async move {
        if config.server_addresses().current().is_empty() {
            return Err(AgentError::NoServer);
        }
        // The new boot id tells the control plane that no pod of a former process is left.
        let boot_id = machine::random_id()?;
        let (stop, stopped) = watch::channel(false);
        let mut nodes = JoinSet::new();
        let starts = Arc::new(Semaphore::new(STARTING_MAX));
        for number in 0..count {
            let name = format!("{}-{number}", config.node);
            let mut own = AgentConfig::new(&name, PathBuf::new(), config.servers.clone(), PathBuf::new());
            own.routes.clone_from(&config.routes);
            own.unnumbered_servers.clone_from(&config.unnumbered_servers);
            own.boot_id = Some(boot_id.clone());
            own.machine_id = Some(format!("simulated-{name}"));
            own.capacity = Some(config.capacity.unwrap_or(CAPACITY));
            own.cluster.clone_from(&config.cluster);
            own.labels.clone_from(&config.labels);
            own.pods_max = config.pods_max;
            own.heartbeat_ms = config.heartbeat_ms;
            let mut stopped = stopped.clone();
            nodes.spawn(run_one(own, Arc::clone(&starts), async move {
                // An error means that the sender is gone, and the nodes must end, too.
                let _ = stopped.wait_for(|is_over| *is_over).await;
            }));
        }
        tracing::info!(count, boot = boot_id, "simulated nodes begin");
        tokio::select! {
            () = shutdown => {}
            Some(Ok(Err(error))) = nodes.join_next() => return Err(error),
        }
        stop.send_replace(true);
        while nodes.join_next().await.is_some() {}
        Ok(())
    })
}

async fn run_one(
    config: AgentConfig,
    starts: Arc<Semaphore>,
    shutdown: impl Future<Output = ()>,
) -> Result<(), AgentError> {
    let mut shutdown = std::pin::pin!(shutdown);
    let permit = tokio::select! {
        biased;
        () = &mut shutdown => return Ok(()),
        permit = starts.acquire_owned() => permit.expect("invariant: the semaphore is never closed"),
    };
    let membership = Membership::new(&config, None);
    let _starting = JoinSet::from_iter([hold_until_registered(permit, membership.clone())]);
    let registration = config.registration(&Probed::default(), &[], &[])?;
    let core_config = Config {
        node: NodeName::new(&config.node),
        registration,
        heartbeat_ms: config.heartbeat_ms,
        settings: config.profile.node_settings(),
    };
    let core = AgentCore::recover(core_config, Ledger::default(), Vec::new());
    let (inputs, inbox) = mpsc::channel(INPUTS_MAX);
    let (replies, mut queued_replies) = mpsc::unbounded_channel();
    // The core receives no inputs while its outputs are executed, so the resulting inputs wait here.
    let forwarding = tokio::spawn(async move {
        while let Some(reply) = queued_replies.recv().await {
            if inputs.send(reply).await.is_err() {
                return;
            }
        }
    });
    let (pods, tunnels) = (NullRuntime::new(replies), Tunnels::new(None));
    let session_config = SessionConfig {
        membership,
        token_file: config.token_file.clone(),
        tunnels,
        names_receiver: None,
        renewal: Renewal::of(&config),
        monitor: config.monitor.clone(),
    };
    let result = node::serve(core, None, pods, session_config, inbox, (shutdown, std::future::pending())).await;
    forwarding.abort();
    result
}

async fn hold_until_registered(_permit: OwnedSemaphorePermit, membership: Membership) {
    tokio::select! {
        () = membership.wait_for_registration() => {}
        () = tokio::time::sleep(START_TIMEOUT) => {}
    }
}

/// A runtime in which every action succeeds at once.
#[derive(Debug)]
struct NullRuntime {
    replies: mpsc::UnboundedSender<Input>,
    running: BTreeSet<(Uid, Name)>,
}

impl NullRuntime {
    fn new(replies: mpsc::UnboundedSender<Input>) -> Self {
        Self { replies, running: BTreeSet::new() }
    }

    fn send_input(&self, reply: Input) {
        // The receiver is gone once the node is being stopped.
        let _ = self.replies.send(reply);
    }
}

impl Runtime for NullRuntime {
    fn start_action(&mut self, uid: Uid, action: PodAction) {
        match action {
            PodAction::Attach { volume, .. } => {
                let result = Ok(volume.capacity_bytes);
                self.send_input(Input::AttachDone { uid, volume: volume.volume, result });
            }
            PodAction::Place { volume, .. } => self.send_input(Input::VolumePlaced { uid, volume, result: Ok(()) }),
            PodAction::Measure { volume } => {
                self.send_input(Input::VolumeMeasured { uid, volume, used_bytes: Some(0) });
            }
            PodAction::Release => self.send_input(Input::PodReleased { uid }),
            PodAction::Start { pod, container, .. } => {
                self.running.insert((uid, container.clone()));
                let is_main = pod.template.containers.iter().any(|main| main.name == container);
                let ending = (is_main && pod.is_of_job()).then(|| container.clone());
                let runs = RUNS.to_owned();
                let started_at_ms = u64::try_from(jiff::Timestamp::now().as_millisecond()).unwrap_or_default();
                // The container has no process. The reported one is this process, whose end also ends the container.
                let pid = std::process::id();
                self.send_input(Input::ContainerStarted { uid, container, pid, runs, started_at_ms });
                if let Some(container) = ending {
                    self.start_action(uid, PodAction::Stop { container, grace: Duration::ZERO });
                }
            }
            PodAction::Stop { container, .. } => {
                // A second request to stop may shorten the grace, but the container exits only once.
                if self.running.remove(&(uid, container.clone())) {
                    self.send_input(Input::ContainerExited {
                        uid,
                        container,
                        code: 0,
                        message: String::new(),
                        is_out_of_memory: false,
                        no_backoff: false,
                    });
                }
            }
            PodAction::Probe { container, attempt, kind, .. } => {
                let result = ProbeResult { is_ok: true, message: String::new() };
                self.send_input(Input::ProbeDone { uid, container, attempt, kind, result });
            }
            PodAction::Hook { container, attempt, kind, .. } => {
                self.send_input(Input::HookDone { uid, container, attempt, kind, result: Ok(()) });
            }
            PodAction::ForceUnmount => {}
            PodAction::Kill | PodAction::Clean => self.send_input(Input::PodCleaned { uid }),
        }
    }

    /// No agent follows this one: its containers end with it.
    fn save_milestones(&mut self, _: Uid, _: &Name, _: u32, _: &Milestones) {}

    fn forget(&mut self, uid: Uid) {
        let of_pod = (uid, Name::default())..;
        let gone: Vec<_> = self.running.range(of_pod).take_while(|(of, _)| *of == uid).cloned().collect();
        for container in gone {
            self.running.remove(&container);
        }
    }

    /// A simulated node calls no drivers.
    fn on_csi_calls_recorded(&mut self, _: u64, _: Vec<MountCalls>) {}

    fn remove_volume(&mut self, removal: VolumeRemoval) {
        self.send_input(Input::VolumeRemoved { volume: removal.volume, result: Ok(()) });
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tokio::net::TcpListener;
    use tokio::time::{Instant, timeout};

    use super::*;

    #[tokio::test]
    async fn a_registration_lets_the_next_node_start_at_once() {
        let config = AgentConfig::new("sim", PathBuf::new(), [(1, "127.0.0.1:1".to_owned())].into(), PathBuf::new());
        let (membership, starts) = (Membership::new(&config, None), Arc::new(Semaphore::new(1)));
        let permit = Arc::clone(&starts).try_acquire_owned().unwrap();
        let mut holding = Box::pin(hold_until_registered(permit, membership.clone()));
        assert_eq!(((&mut holding).now_or_never(), starts.available_permits()), (None, 0));
        membership.note_registration();
        assert_eq!((holding.now_or_never(), starts.available_permits()), (Some(()), 1));
    }

    #[tokio::test]
    async fn further_nodes_wait_while_the_first_ones_are_not_registered() {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let servers = [(1, server.local_addr().unwrap().to_string())].into();
        let config = AgentConfig::new("sim", PathBuf::new(), servers, PathBuf::new());
        let (began_at, mut connections) = (Instant::now(), Vec::new());
        let one_too_many = async {
            while connections.len() <= STARTING_MAX {
                connections.push(server.accept().await.unwrap());
            }
        };
        timeout(Duration::from_secs(60), run_simulated(config, 100, one_too_many)).await.unwrap().unwrap();
        assert!(Duration::from_secs(1) <= began_at.elapsed(), "only a timeout leads to another connection");
    }
}
