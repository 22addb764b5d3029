//! One task per pod, which executes the core's outputs for this pod in order. Decides nothing: each result becomes an
//! input of the core.

mod claims;
mod clean_failures;
pub(crate) mod cleanup;
pub(crate) mod containers;
mod csi_mounts;
pub mod environment;
pub mod fake_clock;
mod host_path;
pub mod image;
mod image_wait;
pub(crate) mod kept_fields;
pub(crate) mod kept_volumes;
mod local_volume;
pub(crate) mod machine_view;
pub(crate) mod milestones;
mod mounts;
mod nested_mounts;
mod privileges;
mod run_spec;
mod service_links;
mod stored_images;
mod sysctls;
mod termination;
pub(crate) mod tokens;
pub mod used_images;
pub(crate) mod user_dirs;

pub use self::run_spec::IMAGE_PREFIX;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use agent_core::{
    FIRST_PROCESS, Failure, HookKind, Input, Ledger, LiveContainer, LiveContainerState, LivePod, Milestones, ProbeKind,
    ProbeResult, PullSecret, VolumeContent,
};
use container_runtime::errors::with_causes;
use container_runtime::files;
use container_runtime::runtime::{RuntimeError, WaitingShim};
use domain::agent::{AssignedPod, AssignedVolume, VolumeRemoval};
use domain::csi::MountCalls;
use domain::driver::{DRIVER_FUSE, REASON_FENCE_PENDING, REASON_NOT_MADE, REASON_STORAGE_MISSING};
use domain::id::{Name, Uid, VolumeName};
use domain::spec::{Hook, Probe};
use pod_network::relay::OpenPort;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;
use tracing::Instrument as _;

use self::claims::{Preparation, group_of_volumes};
use self::clean_failures::CleanFailures;
use self::containers::Container;
use self::csi_mounts::{CsiMounts, Urgency};
use self::environment::mirrored;
use self::image_wait::ImageWaits;
use self::mounts::Mounts;
use self::run_spec::{failure, first_process};
use crate::csi::Publication;
use crate::layout;
use crate::network::host_ports;
use crate::network::{self, PodNetwork};
use crate::node_context::NodeContext;
use crate::privacy;
use crate::tunnel;
use crate::volume::{self, Attached, Use, VolumeError, VolumeHandle};

/// The pause before another attempt to remove a pod's directory.
const CLEAN_PAUSE: Duration = Duration::from_secs(1);

/// How long the start of a container waits for the services that its variables are to name.
const NAMES_WAIT_MAX: Duration = Duration::from_secs(2);

/// An action for the task of a pod.
#[derive(Debug)]
pub(crate) enum PodAction {
    Attach {
        pod: Arc<AssignedPod>,
        volume: AssignedVolume,
    },
    Place {
        pod: Arc<AssignedPod>,
        volume: Name,
        content: VolumeContent,
    },
    Measure {
        volume: Name,
    },
    Start {
        pod: Arc<AssignedPod>,
        container: Name,
        attempt: u32,
        env: Vec<(Name, String)>,
        pull_secrets: Vec<PullSecret>,
    },
    Stop {
        container: Name,
        grace: Duration,
    },
    Probe {
        container: Name,
        attempt: u32,
        kind: ProbeKind,
        probe: Probe,
    },
    Hook {
        container: Name,
        attempt: u32,
        kind: HookKind,
        hook: Hook,
        timeout: Duration,
    },
    Release,
    Kill,
    Clean,
    ForceUnmount,
}

/// What becomes of the directory of a pod that leaves the node. It has the logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Directory {
    Keep,
    Remove,
}

/// Executes the actions that the core of a node requests.
pub(crate) trait Runtime {
    /// Starts an action; the actions of one pod are started in order.
    fn start_action(&mut self, uid: Uid, action: PodAction);

    /// Records the milestones of an attempt for the next agent.
    fn save_milestones(&mut self, uid: Uid, container: &Name, attempt: u32, milestones: &Milestones);

    /// Removes the task of a pod that was cleaned.
    fn forget(&mut self, uid: Uid);

    /// Fences the clients of a deleted volume, and removes its storage unless that stays.
    fn remove_volume(&mut self, removal: VolumeRemoval);

    /// Responds to the task that has sent [`Input::RecordCsiCalls`].
    fn on_csi_calls_recorded(&mut self, request: u64, open: Vec<MountCalls>);
}

/// The pods that have a task.
#[derive(Debug)]
pub(crate) struct Pods {
    context: Arc<NodeContext>,
    actions: BTreeMap<Uid, TaskHandle>,
    /// The tasks end with the agent; the containers do not.
    tasks: JoinSet<()>,
}

/// The ways to reach the task of a pod.
#[derive(Debug)]
struct TaskHandle {
    actions: mpsc::UnboundedSender<PodAction>,
    urgency: Urgency,
}

impl Pods {
    pub(crate) fn new(context: Arc<NodeContext>) -> Self {
        Self { context, actions: BTreeMap::new(), tasks: JoinSet::new() }
    }

    /// Finds the containers that a former agent left, and watches the ones that still run.
    pub(crate) async fn adopt(&mut self, ledger: &Ledger) -> Vec<LivePod> {
        // All pods are adopted at the same time, because a container whose files were lost takes some time.
        let mut adopting = JoinSet::new();
        for uid in layout::pods(&self.context.data_dir) {
            let (mut task, pod) = (PodTask::new(uid, &self.context), ledger.pods.get(&uid).cloned());
            adopting.spawn(async move {
                let containers = task.adopt(pod.as_deref()).await;
                (LivePod { uid, containers, age_ms: age_ms(&task.dir) }, task)
            });
        }
        let mut adopted = adopting.join_all().await;
        adopted.sort_unstable_by_key(|(pod, _)| pod.uid);
        if let Some(node) = &self.context.network {
            let running = adopted.iter().filter(|(_, task)| task.network.is_some()).map(|(pod, _)| pod.uid).collect();
            if let Err(error) = network::forget_ended(node, &running) {
                tracing::warn!(%error, "closing the ports of pods that have ended");
            }
        }
        let mut live = Vec::new();
        for (pod, task) in adopted {
            self.spawn(pod.uid, task);
            live.push(pod);
        }
        self.end_strays(&live).await;
        live
    }

    /// Ends running containers of this node that have no directory. The data directory may have been lost or replaced
    /// by an older copy, and a second process must not use the same volume.
    async fn end_strays(&self, live: &[LivePod]) {
        let known = live.iter().flat_map(|pod| {
            let pod_dir = PathBuf::from(pod.uid.to_string());
            let running =
                pod.containers.iter().filter(|found| matches!(found.state, LiveContainerState::Running { .. }));
            running.map(move |found| layout::attempt_dir(&pod_dir, found.name.as_str(), found.attempt))
        });
        self.context.runtime.end_strays(known.collect()).await;
    }

    fn spawn(&mut self, uid: Uid, task: PodTask) {
        // The channel is unbounded, because the core requests nothing new for a volume or container before the result
        // of the last action.
        let (actions, inbox) = mpsc::unbounded_channel();
        self.actions.insert(uid, TaskHandle { actions, urgency: task.urgency.clone() });
        self.tasks.spawn(task.run(inbox).instrument(tracing::debug_span!("pod", uid = uid.0)));
    }
}

impl Runtime for Pods {
    /// Creates a task if the pod has none.
    fn start_action(&mut self, uid: Uid, action: PodAction) {
        if !self.actions.contains_key(&uid) {
            let task = PodTask::new(uid, &self.context);
            self.spawn(uid, task);
        }
        if let Some(task) = self.actions.get(&uid) {
            task.urgency.note(&action);
            let _ = task.actions.send(action);
        }
    }

    /// Writes the file at once, before the core's next output: that may be a report which follows from the milestone.
    fn save_milestones(&mut self, uid: Uid, container: &Name, attempt: u32, milestones: &Milestones) {
        let pod_dir = layout::pod_dir(&self.context.data_dir, uid);
        let dir = layout::attempt_dir(&pod_dir, container.as_str(), attempt);
        if let Err(error) = milestones::write(&dir, milestones) {
            tracing::warn!(pod = %uid, %container, %error, "recording what has happened to a container");
        }
    }

    /// The task of the pod has ended.
    fn forget(&mut self, uid: Uid) {
        self.actions.remove(&uid);
        while self.tasks.try_join_next().is_some() {}
    }

    fn on_csi_calls_recorded(&mut self, request: u64, open: Vec<MountCalls>) {
        self.context.csi.calls.respond(request, open);
    }

    fn remove_volume(&mut self, removal: VolumeRemoval) {
        let context = Arc::clone(&self.context);
        self.tasks.spawn(async move {
            let volumes = context.volumes.clone();
            let volume = removal.volume.clone();
            let result = blocking(move || volumes.remove(&removal)).await;
            if let Err(failure) = &result {
                tracing::warn!(%volume, reason = failure.message, "removing a volume");
            }
            context.send_input(Input::VolumeRemoved { volume, result }).await;
        });
    }
}

#[derive(Debug)]
struct PodTask {
    uid: Uid,
    context: Arc<NodeContext>,
    dir: PathBuf,
    containers: BTreeMap<Name, Container>,
    /// The shim of the container that starts first. It is started while the volumes are being attached.
    shim: Option<WaitingShim>,
    /// Made before the first shim, and kept until the pod is removed.
    network: Option<PodNetwork>,
    /// The listeners for its host ports, from its first start on.
    host_ports: Option<Vec<OpenPort>>,
    /// The volumes that could not grow while they were mounted.
    outgrown: BTreeSet<VolumeName>,
    mounts: Mounts,
    csi_mounts: CsiMounts,
    urgency: Urgency,
    image_waits: ImageWaits,
    /// The volumes with tokens, and their other files.
    with_tokens: BTreeMap<Name, (Arc<AssignedPod>, VolumeContent)>,
    probes: JoinSet<()>,
    /// Known from the first start of a container on.
    template: Option<Arc<domain::spec::Template>>,
}

impl PodTask {
    fn new(uid: Uid, context: &Arc<NodeContext>) -> Self {
        let dir = layout::pod_dir(&context.data_dir, uid);
        Self {
            uid,
            context: Arc::clone(context),
            dir,
            containers: BTreeMap::new(),
            shim: None,
            network: None,
            host_ports: None,
            outgrown: BTreeSet::new(),
            mounts: Mounts::default(),
            csi_mounts: CsiMounts::default(),
            urgency: Urgency::default(),
            image_waits: ImageWaits::default(),
            with_tokens: BTreeMap::new(),
            probes: JoinSet::new(),
            template: None,
        }
    }

    async fn run(mut self, mut inbox: mpsc::UnboundedReceiver<PodAction>) {
        let mut signer = self.context.signer.clone();
        let mut checks = tokio::time::interval(mounts::CHECK_PAUSE);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut queued = VecDeque::new();
        loop {
            let action = tokio::select! {
                action = next_action(&mut inbox, &mut queued) => action,
                _ = checks.tick(), if !self.mounts.is_empty() => {
                    self.mounts.check(&self.context, self.uid).await;
                    if let Some(failure) = self.mounts.overdue().filter(|_| containers::is_any_running(&self.dir)) {
                        self.context.send_input(Input::CleanFailed { uid: self.uid, failure }).await;
                    }
                    continue;
                }
                Ok(()) = signer.changed() => {
                    self.renew_tokens().await;
                    continue;
                }
            };
            let Some(action) = action else { return };
            while self.probes.try_join_next().is_some() {}
            if matches!(action, PodAction::Attach { .. } | PodAction::Place { .. } | PodAction::Start { .. }) {
                // The first of them makes the directory. If this fails, so does the action, which reports it.
                let _ = privacy::create_dir_all(&self.dir);
            }
            match action {
                PodAction::Attach { pod, volume } => self.attach(&pod, volume).await,
                PodAction::Place { pod, volume, content } => self.place(&pod, volume, content).await,
                PodAction::Measure { volume } => self.measure(volume),
                PodAction::Start { pod, container, attempt, env, pull_secrets } => {
                    let spec = pod.template.every_container().find(|spec| spec.name == container);
                    if let Some((confinement, spec)) = self.context.confinement.as_ref().zip(spec)
                        && let Err(failure) = confinement.admit(&pod.template, spec)
                    {
                        self.context.send_input(Input::StartFailed { uid: self.uid, container, failure }).await;
                        continue;
                    }
                    if let Some(spec) = spec
                        && !self.image_waits.admit(&self.context, &pod, (spec, attempt), pull_secrets).await
                    {
                        continue;
                    }
                    self.start(pod, container, attempt, &env).await;
                }
                PodAction::Stop { container, grace } => {
                    if let Some(container) = self.containers.get(&container) {
                        container.stop(grace);
                        self.mounts.note_stop(grace);
                    }
                }
                PodAction::Probe { container, attempt, kind, probe } => self.probe(container, attempt, kind, probe),
                PodAction::Hook { container, attempt, kind, hook, timeout } => {
                    self.hook(container, attempt, kind, hook, timeout);
                }
                // It has taken effect through `urgency`.
                PodAction::ForceUnmount => {}
                PodAction::Release => {
                    self.clean(Directory::Keep).await;
                    self.context.send_input(Input::PodReleased { uid: self.uid }).await;
                }
                PodAction::Kill | PodAction::Clean => {
                    if matches!(action, PodAction::Kill) {
                        self.abort_mounts().await;
                    }
                    self.clean(Directory::Remove).await;
                    self.context.send_input(Input::PodCleaned { uid: self.uid }).await;
                    return;
                }
            }
        }
    }

    async fn adopt(&mut self, pod: Option<&AssignedPod>) -> Vec<LiveContainer> {
        let mut live = Vec::new();
        for name in layout::containers(&self.dir) {
            let Some((found, container)) = containers::adopt(&self.context, self.uid, pod, &self.dir, &name).await
            else {
                continue;
            };
            tracing::info!(pod = %self.uid, container = name, state = ?found.state, "found");
            if matches!(found.state, LiveContainerState::Running { .. })
                && let Some(container) = container
            {
                self.containers.insert(found.name.clone(), container);
            }
            live.push(found);
        }
        if let Some((pod, found)) = pod.zip(containers::running_network(&self.dir)) {
            match PodNetwork::open(&self.context, pod, Some(found), drop).await {
                Ok(network) => self.network = network,
                Err(error) => tracing::warn!(pod = %self.uid, %error, "taking over the network of the pod"),
            }
        }
        self.mounts = pod.map(|pod| Mounts::adopted(pod, !live.is_empty())).unwrap_or_default();
        self.host_ports = pod.filter(|pod| !pod.is_finished).map(|pod| host_ports::serve(&self.context, pod));
        live
    }

    async fn attach(&mut self, pod: &Arc<AssignedPod>, volume: AssignedVolume) {
        let is_first = self.containers.is_empty();
        if let Some(mut wanted) = Publication::new(pod, &volume) {
            if is_first {
                wanted.group_policy = claims::group_policy(&self.context, pod, &volume);
            }
            self.probes.spawn(self.csi_mounts.attach(&self.context, wanted));
            return;
        }
        let (context, dir) = (Arc::clone(&self.context), self.dir.clone());
        let ((), result) =
            tokio::join!(self.prepare_first_shim(pod), attach_and_link(&context, &dir, pod, &volume, is_first));
        match &result {
            Ok(_) => tracing::info!(pod = %pod.pod, volume = %volume.volume, fence = %volume.fence, "attached"),
            Err(failure) => {
                tracing::warn!(pod = %pod.pod, volume = %volume.volume, reason = failure.message, "attaching");
            }
        }
        let (mount, result) = match result {
            Ok(attached) => (attached.mount, Ok(attached.size_bytes)),
            Err(failure) => (None, Err(failure)),
        };
        if let Some(mount) = mount {
            self.mounts.note(&volume, mount.client.clone());
            self.context.send_input(Input::Mounted { uid: self.uid, mount }).await;
        }
        if result == Ok(0) && volume.capacity_bytes > 0 {
            self.outgrown.insert(volume.volume.clone());
        }
        self.context.send_input(Input::AttachDone { uid: self.uid, volume: volume.volume, result }).await;
    }

    /// Starts the shim of the first container, unless the pod was started before: volumes that grow are attached again.
    async fn prepare_first_shim(&mut self, pod: &AssignedPod) {
        let Some(first) = pod.template.every_container().next() else { return };
        if self.shim.is_none() && layout::attempts(&self.dir, first.name.as_str()).is_empty() {
            // An error is ignored here, because starting the container reports it if it persists.
            self.shim = self.shim_for(pod, &first.name, 0).await.ok().and_then(Result::ok);
        }
    }

    /// The shim for an attempt, in the network of the pod. The outer error means that there is no such network.
    async fn shim_for(
        &mut self,
        pod: &AssignedPod,
        container: &Name,
        attempt: u32,
    ) -> Result<Result<WaitingShim, RuntimeError>, Failure> {
        let dir = layout::attempt_dir(&self.dir, container.as_str(), attempt);
        match self.shim.take() {
            Some(shim) if shim.dir() == dir => return Ok(Ok(shim)),
            Some(other) => other.dismiss(),
            None => {}
        }
        if self.network.is_none() {
            // The shim is loaded while the network is connected. It starts nothing before it is told to.
            let ((made, mut early), context, dir) = (oneshot::channel(), Arc::clone(&self.context), dir.clone());
            let prepare = move |namespace| drop(made.send(context.runtime.prepare_shim(dir, Some(namespace))));
            let opened = PodNetwork::open(&self.context, pod, None, prepare).await;
            let early = early.try_recv().ok();
            match opened {
                Ok(network) => self.network = network,
                Err(error) => {
                    early.into_iter().flatten().for_each(WaitingShim::dismiss);
                    return Err(failure("StartFailed", format!("making the network of the pod: {error}")));
                }
            }
            if let Some(shim) = early {
                return Ok(shim);
            }
        }
        Ok(self
            .context
            .runtime
            .prepare_shim(dir, self.network.as_ref().map(|network| Arc::clone(&network.namespace.0))))
    }

    /// Lets volumes grow while no container runs. A program may end again and again because its volume is full.
    async fn grow_between_runs(&mut self, pod: &Arc<AssignedPod>) {
        if self.outgrown.is_empty() || containers::is_any_running(&self.dir) {
            return;
        }
        let outgrown = std::mem::take(&mut self.outgrown);
        for volume in pod.volumes.iter().filter(|volume| outgrown.contains(&volume.volume)) {
            let (volumes, wanted) = (self.context.volumes.clone(), use_of(pod, volume));
            if let Err(failure) = blocking(move || volumes.unstage(&wanted)).await {
                tracing::warn!(pod = %pod.pod, volume = %volume.volume, reason = failure.message, "unmounting a volume to grow it");
            }
            self.attach(pod, volume.clone()).await;
        }
    }

    /// Attaches the volumes again that are not mounted any more: the machine may have been restarted, or a person may
    /// have unmounted them. A container must never start with an empty directory in place of its volume.
    async fn attach_again(&self, pod: &Arc<AssignedPod>) -> Result<(), Failure> {
        for volume in pod.volumes.iter().filter(|volume| !volume.has_clients() && volume.csi.is_none()) {
            let (name, handle) = (volume.name.as_str(), volume.handle.as_str());
            if self.context.volumes.published(self.uid, name, handle).is_err() {
                attach_and_link(&self.context, &self.dir, pod, volume, false).await?;
            } else if volume.driver.as_str() == DRIVER_FUSE {
                let volumes = self.context.volumes.clone();
                let wanted = use_of(pod, volume);
                blocking(move || volumes.restage(&wanted)).await?;
            }
        }
        Ok(())
    }

    async fn place(&mut self, pod: &Arc<AssignedPod>, volume: Name, content: VolumeContent) {
        if tokens::are_in(pod, &volume) {
            self.with_tokens.insert(volume.clone(), (Arc::clone(pod), content.clone()));
        }
        let result = self.write_volume(pod, &volume, content).await.map_err(|message| {
            let message = format!("making volume {volume}: {message}");
            tracing::warn!(pod = %self.uid, reason = message, "placing");
            Failure { reason: Name::new("VolumeFailed"), message }
        });
        self.context.send_input(Input::VolumePlaced { uid: self.uid, volume, result }).await;
    }

    async fn write_volume(&self, pod: &AssignedPod, volume: &Name, mut content: VolumeContent) -> Result<(), String> {
        if self.with_tokens.contains_key(volume) {
            content = tokens::add(content, (pod, volume), &self.context.node, self.context.signer.borrow().as_deref())?;
        }
        let (dir, group) = (local_volume::dir(&self.dir, volume.as_str()), group_of_volumes(&self.context, pod));
        let (data_dir, predecessor, volume) = (self.context.data_dir.clone(), pod.predecessor, volume.clone());
        let place = move || {
            if let Some(predecessor) = predecessor.filter(|_| content == VolumeContent::Empty) {
                kept_volumes::hand_over(&data_dir, predecessor, volume.as_str(), &dir)?;
            }
            local_volume::place(&dir, &content, group)
        };
        let placed = tokio::task::spawn_blocking(place).await;
        placed.map_err(std::io::Error::other).flatten().map_err(|error| error.to_string())
    }

    /// After a failure, the former tokens stay until the next renewal.
    async fn renew_tokens(&self) {
        for (volume, (pod, content)) in &self.with_tokens {
            if let Err(reason) = self.write_volume(pod, volume, content.clone()).await {
                tracing::warn!(pod = %self.uid, %volume, reason, "renewing a token");
            }
        }
    }

    /// Runs in the background, because measuring a large volume takes long.
    fn measure(&mut self, volume: Name) {
        let (context, uid, mut dirs) =
            (Arc::clone(&self.context), self.uid, vec![local_volume::dir(&self.dir, volume.as_str())]);
        if volume.as_str() == agent_core::WHOLE_POD {
            // The directory of no single volume is that of all.
            dirs.extend(layout::attempt_dirs(&self.dir));
        }
        self.probes.spawn(async move {
            let measured =
                tokio::task::spawn_blocking(move || dirs.iter().map(|dir| volume::usage_bytes(dir)).sum()).await;
            let used_bytes = match measured.map_err(std::io::Error::other).flatten() {
                Ok(used_bytes) => Some(used_bytes),
                Err(error) => {
                    tracing::warn!(pod = %uid, %volume, %error, "measuring");
                    None
                }
            };
            context.send_input(Input::VolumeMeasured { uid, volume, used_bytes }).await;
        });
    }

    /// Starts the sandbox whose namespaces the containers share, if they need one, and it does not run.
    async fn start_first_process(&mut self, pod: &Arc<AssignedPod>) -> Result<(), Failure> {
        if !self.context.settings.has_first_process(&pod.template)
            || self.context.sandbox.is_none()
            || first_process(&self.dir).is_some()
        {
            return Ok(());
        }
        let (name, attempt) =
            (Name::new(FIRST_PROCESS), layout::attempts(&self.dir, FIRST_PROCESS).last().map_or(0, |last| last + 1));
        let shim = self.shim_for(pod, &name, attempt).await?;
        match containers::start(&self.context, &self.dir, pod, &name, attempt, &[], shim).await {
            Ok(container) => self.containers.insert(name, container),
            Err(Input::StartFailed { failure, .. }) => return Err(failure),
            Err(_) => return Err(failure("StartFailed", "the first process of the pod has ended at once".to_owned())),
        };
        Ok(())
    }

    async fn start(&mut self, pod: Arc<AssignedPod>, name: Name, attempt: u32, env: &[(Name, String)]) {
        if let Some(revision) = pod.links_since
            && tokio::time::timeout(NAMES_WAIT_MAX, self.context.names.reach(revision)).await.is_err()
        {
            tracing::warn!(pod = %pod.pod, "no server has sent the newest services, so their variables are missing");
        }
        if self.containers.is_empty() && attempt == 0 {
            self.context.names.wait_for_routes().await;
        }
        self.template = Some(Arc::clone(&pod.template));
        self.grow_between_runs(&pod).await;
        let prepared = async {
            self.mounts.prepare(&self.context, &pod).await?;
            self.attach_again(&pod).await?;
            self.csi_mounts.check(&self.context, &pod).await?;
            self.start_first_process(&pod).await?;
            let shim = self.shim_for(&pod, &name, attempt).await?;
            match sysctls::set(&self.context, &pod, self.network.as_ref().map(|network| &network.namespace)) {
                Ok(()) => Ok(shim),
                Err(failure) => {
                    shim.into_iter().for_each(WaitingShim::dismiss);
                    Err(failure)
                }
            }
        };
        let shim = match prepared.await {
            Ok(shim) => shim,
            Err(failure) => {
                return self.context.send_input(Input::StartFailed { uid: self.uid, container: name, failure }).await;
            }
        };
        match containers::start(&self.context, &self.dir, &pod, &name, attempt, env, shim).await {
            Ok(container) => {
                self.containers.insert(name, container);
                self.network.iter().for_each(PodNetwork::note_start);
                self.host_ports.get_or_insert_with(|| host_ports::serve(&self.context, &pod));
            }
            Err(input) => {
                let lacks_image =
                    matches!(&input, Input::StartFailed { failure, .. } if failure.reason.as_str() == image::NOT_FOUND);
                self.context.send_input(input).await;
                if let Some(spec) = pod.template.every_container().find(|spec| lacks_image && spec.name == name) {
                    self.image_waits.await_load(&self.context, self.uid, spec);
                }
            }
        }
    }

    fn probe(&mut self, container: Name, attempt: u32, kind: ProbeKind, probe: Probe) {
        let (context, uid) = (Arc::clone(&self.context), self.uid);
        let dir = layout::attempt_dir(&self.dir, container.as_str(), attempt);
        let address = self.containers.get(&container).map(Container::address);
        let field = match kind {
            ProbeKind::Readiness => "readinessProbe",
            ProbeKind::Liveness => "livenessProbe",
            ProbeKind::Startup => "startupProbe",
        };
        let calls_node = context.settings.probes_from_node
            && self
                .template
                .as_ref()
                .is_some_and(|template| !template.has_node_network && template.probes_localhost(&container, field));
        self.probes.spawn(async move {
            let tried = if calls_node {
                Err("its `host` is the node of the kubelet, and not the pod: remove that field".to_owned())
            } else {
                containers::probe(&context, uid, &dir, address, &probe).await
            };
            let result = match tried {
                Ok(()) => ProbeResult { is_ok: true, message: String::new() },
                Err(message) => ProbeResult { is_ok: false, message },
            };
            context.send_input(Input::ProbeDone { uid, container, attempt, kind, result }).await;
        });
    }

    fn hook(&mut self, container: Name, attempt: u32, kind: HookKind, hook: Hook, timeout: Duration) {
        let (context, uid) = (Arc::clone(&self.context), self.uid);
        let dir = layout::attempt_dir(&self.dir, container.as_str(), attempt);
        let address = self.containers.get(&container).map(Container::address);
        // Runs beside the probes: both are cancelled with the pod, and nothing waits for them.
        self.probes.spawn(async move {
            let result = containers::hook(&context, uid, &dir, address, &hook, timeout).await;
            if let Err(error) = &result {
                tracing::warn!(pod = %uid, %container, %kind, error, "hook failed");
            }
            context.send_input(Input::HookDone { uid, container, attempt, kind, result }).await;
        });
    }

    /// After a failure, the mounts are unmounted in order, with the rest of the pod.
    async fn abort_mounts(&self) {
        let (volumes, uid) = (self.context.volumes.clone(), self.uid);
        if let Err(failure) = blocking(move || volumes.abort_mounts(uid)).await {
            tracing::warn!(pod = %uid, reason = failure.message, "ending the mounts of the pod");
        }
    }

    /// Removes the pod from the node, and repeats that until it succeeds.
    async fn clean(&mut self, directory: Directory) {
        self.probes.shutdown().await;
        (self.mounts, self.image_waits) = Default::default();
        if let Some(shim) = self.shim.take() {
            shim.dismiss();
        }
        cleanup::kill_pod(&self.dir).await;
        // Each watcher ends with its container, and no directory is removed while its container may still run.
        for container in std::mem::take(&mut self.containers).into_values() {
            container.wait_until_ended().await;
        }
        self.host_ports = None;
        let (network, unplugged) = (self.network.take(), self.context.settings.unplugs_ended_pods.then_some(self.uid));
        let closing = async {
            if let Some(network) = network {
                network.close(unplugged).await;
            }
        };
        tokio::join!(closing, self.remove_until_done(directory));
        tracing::info!(pod = %self.uid, ?directory, "cleaned");
    }

    async fn remove_until_done(&mut self, directory: Directory) {
        self.csi_mounts.unmount(&self.context, self.uid, &self.urgency).await;
        let mut failures = CleanFailures::new(&self.context, self.uid);
        loop {
            cleanup::kill_pod(&self.dir).await;
            let Err(Failure { message, .. }) = self.remove(directory).await else { break };
            failures.report(message).await;
            tokio::time::sleep(CLEAN_PAUSE).await;
        }
    }

    /// Removes the volumes first, then the directory: while the directory exists, the next agent knows that the pod
    /// must be cleaned.
    async fn remove(&self, directory: Directory) -> Result<(), Failure> {
        let (volumes, uid, dir) = (self.context.volumes.clone(), self.uid, self.dir.clone());
        let removed_pods = layout::removed_pods_dir(&self.context.data_dir);
        let removed = removed_pods.join(uid.to_string());
        let closed = blocking(move || {
            let doing = |source| VolumeError::RemovePod { dir: dir.clone(), source };
            cleanup::remove_cgroups_of_pod(&dir).map_err(doing)?;
            let closed = volumes.detach_all(uid)?;
            volume::memory::release_memory_below(&dir).map_err(doing)?;
            match directory {
                Directory::Keep => Ok(closed),
                Directory::Remove => files::put_away(&dir, &removed_pods).map(|()| closed).map_err(doing),
            }
        })
        .await?;
        for client in closed {
            self.context.send_input(Input::Unmounted { uid, client: client.into() }).await;
        }
        // Deleting the files takes longer than the rest of the removal, so it runs beside the next pod. Symbolic links
        // are not followed.
        if directory == Directory::Remove {
            tokio::spawn(tunnel::delete_removed_pod(removed));
        }
        Ok(())
    }
}

/// The time since the directory of a pod was made. Where the file system does not record that, its last change has to do.
fn age_ms(pod_dir: &Path) -> u64 {
    let made = std::fs::metadata(pod_dir).and_then(|found| found.created().or_else(|_| found.modified()));
    made.ok().and_then(|made| made.elapsed().ok()?.as_millis().try_into().ok()).unwrap_or(0)
}

/// Leaves out the attachments of a pod that is to leave the node: each may take long, and the core ignores their results.
async fn next_action(
    inbox: &mut mpsc::UnboundedReceiver<PodAction>,
    queued: &mut VecDeque<PodAction>,
) -> Option<PodAction> {
    queued.extend(std::iter::from_fn(|| inbox.try_recv().ok()));
    if queued.iter().any(|action| matches!(action, PodAction::Kill | PodAction::Clean | PodAction::Release)) {
        queued.retain(|action| !matches!(action, PodAction::Attach { .. }));
    }
    match queued.pop_front() {
        None => inbox.recv().await,
        action => action,
    }
}

/// `is_first` is false if containers of the pod may be using the volume.
async fn attach_and_link(
    context: &NodeContext,
    pod_dir: &Path,
    pod: &Arc<AssignedPod>,
    volume: &AssignedVolume,
    is_first: bool,
) -> Result<Attached, Failure> {
    let targets = targets(&layout::root_dir(pod_dir), pod, &volume.name)?;
    let (volumes, wanted) = (context.volumes.clone(), use_of(pod, volume));
    let is_sandboxed = context.sandbox.is_some();
    // A volume with clients is changed only through a mount that the servers have recorded.
    let preparation = (!volume.has_clients()).then(|| Preparation::of(context, pod, volume, is_first));
    let attach = move || {
        let attached = volumes.attach(&wanted)?;
        let content = &attached.content;
        let prepared = preparation.map_or(Ok(None), |preparation| preparation.apply(content));
        let changed = prepared.map_err(VolumeError::io(&wanted.handle.id, "setting the owner and the mode of"))?;
        // In a sandbox, each container mounts the volume itself.
        if !is_sandboxed {
            targets.iter().try_for_each(|target| volume::link(&wanted.handle.id, content, target))?;
        }
        Ok((attached, changed))
    };
    let (attached, changed) = blocking(attach).await?;
    if let Some(changed) = changed {
        context.send_input(Input::Noticed { uid: pod.uid, notice: claims::notice(pod, &volume.name, &changed) }).await;
    }
    Ok(attached)
}

/// The request of a pod for a volume.
fn use_of(pod: &AssignedPod, volume: &AssignedVolume) -> Use {
    Use {
        pod: pod.uid,
        name: volume.name.to_string(),
        driver: volume.driver.to_string(),
        handle: VolumeHandle::of(&volume.handle, &volume.parameters),
        fence: volume.fence.0,
        volume: volume.volume.to_string(),
        stored_fence: volume.stored_fence.0,
        capacity_bytes: volume.capacity_bytes,
        former_clients: volume.former_clients.clone(),
    }
}

/// The paths at which a volume appears in the containers of a pod.
fn targets(root: &Path, pod: &AssignedPod, volume: &Name) -> Result<Vec<PathBuf>, Failure> {
    let mounts = pod.template.every_container().flat_map(|container| &container.mounts);
    let mut targets = mounts
        // The mount of a part of a volume is created when its container starts.
        .filter(|mount| mount.volume == *volume && mount.sub_path.is_empty())
        .map(|mount| {
            mirrored(root, &mount.path).ok_or_else(|| Failure {
                reason: Name::new("BadMountPath"),
                message: format!("mount path {} leads out of the pod", mount.path),
            })
        })
        .collect::<Result<Vec<_>, _>>()?;
    targets.sort_unstable();
    targets.dedup();
    Ok(targets)
}

async fn blocking<T: Send + 'static>(
    action: impl FnOnce() -> Result<T, VolumeError> + Send + 'static,
) -> Result<T, Failure> {
    let failed = |message| Failure { reason: Name::new("VolumeFailed"), message };
    match tokio::task::spawn_blocking(action).await {
        Ok(Ok(done)) => Ok(done),
        Ok(Err(error @ VolumeError::StaleFence { .. })) => {
            Err(Failure { reason: Name::new("StaleFence"), message: error.to_string() })
        }
        Ok(Err(
            error @ (VolumeError::Missing { .. } | VolumeError::OtherStorage { .. } | VolumeError::NotInCeph { .. }),
        )) => Err(Failure { reason: Name::new(REASON_STORAGE_MISSING), message: error.to_string() }),
        Ok(Err(error @ VolumeError::NoDriver { .. })) => {
            Err(Failure { reason: Name::new("DriverNotFound"), message: error.to_string() })
        }
        Ok(Err(error @ (VolumeError::TooSmall { .. } | VolumeError::NoRoom { .. } | VolumeError::NotMade { .. }))) => {
            Err(Failure { reason: Name::new(REASON_NOT_MADE), message: error.to_string() })
        }
        Ok(Err(error @ VolumeError::NotFenced { .. })) => Err(failure(REASON_FENCE_PENDING, with_causes(&error))),
        Ok(Err(error)) => Err(failed(with_causes(&error))),
        Err(error) => Err(failed(error.to_string())),
    }
}
