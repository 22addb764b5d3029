//! A CSI driver with its provisioner and its attacher. The sidecars decide on a view of the state and act later, with unconditional
//! writes. A deposed attacher keeps acting on its last view. The storage has no fence: a detach stops no writer.

use super::agent::{AgentEvent, PodAction};
use super::{Event, World};
use crate::history::{Question, What};
use crate::scenario::Operation;
use agent_core::{Failure, Input};
use domain::agent::AssignedVolume;
use domain::csi::{ATTACHMENT, NodeDriver, PROVISIONER};
use domain::driver::REASON_NOT_CLEANED;
use domain::id::{Key, Name, NodeName, Uid, VolumeName};
use domain::object::{Claim, VolumePhase};
use domain::spec::{Labels, Reclaim, VolumeSpec};
use domain::{Command, State, StoredKind, uid_text};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

pub(crate) const DRIVER: &str = "csi.example.com";
pub(crate) const FINALIZER: &str = "external-attacher/csi-example-com";

const SYNC_MS: u64 = 200;
const PROMPT_MS: RangeInclusive<u64> = 5..=200;
/// Shorter than the quiet time that ends a run.
const LATE_MS: RangeInclusive<u64> = 1_000..=10_000;
const LATE_TASK_PERMILLE: u32 = 100;
const LATE_DRIVER_PERMILLE: u32 = 400;
const LATE_UNMOUNT_PERMILLE: u32 = 250;
/// Of a thousand attempts to unmount without the driver, so many find the disk in use.
const BUSY_DISK_PERMILLE: u32 = 700;
/// Of a thousand tasks of the attacher, so many leave a deposed one behind.
const DEPOSED_PERMILLE: u32 = 150;
/// Of a thousand rounds of a deposed attacher, so many are followed by another.
const NEXT_ROUND_PERMILLE: u32 = 600;

/// The state of the driver and its sidecars.
#[derive(Debug, Default)]
pub(super) struct Csi {
    scheduled: BTreeSet<Task>,
    /// The volumes and nodes whose last call was a detach. Only these mounts are refused: a driver that also refused the first mount
    /// would hide an agent that is too early.
    detached: BTreeSet<(VolumeName, NodeName)>,
}

/// The unmount of the volumes of one pod.
#[derive(Debug, Default)]
pub(super) struct Unmount {
    /// When the driver responds, once it was called.
    done_at_ms: Option<u64>,
    is_forced: bool,
}

/// An object for which a sidecar has work.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Task {
    Claim(Key),
    Volume(VolumeName),
    Attachment(Key),
}

/// An event of the driver or its sidecars.
#[derive(Debug)]
pub(super) enum CsiEvent {
    /// The sidecars read the state.
    Sync,
    /// They execute a task that they have found in this view.
    Execute(Task, Arc<State>),
    /// A deposed attacher executes all tasks of its view.
    Deposed(Arc<State>),
    /// The driver on a node executes a call.
    Publish { node: u64, call: u64 },
}

impl World<'_> {
    const fn sidecar_client(&self) -> u64 {
        self.setup.clients + 1
    }

    const fn deposed_client(&self) -> u64 {
        self.setup.clients + 2
    }

    pub(super) fn add_sidecars(&mut self) {
        self.add_client(self.sidecar_client());
        self.add_client(self.deposed_client());
        self.after(SYNC_MS, Event::Csi(CsiEvent::Sync));
    }

    /// The driver registers with a new agent, before its first session or later.
    pub(super) fn register_driver(&mut self, node: u64, life: u64) {
        let delay_ms = self.draw_lateness(LATE_DRIVER_PERMILLE, "late CSI driver").unwrap_or(0);
        let drivers = vec![node_driver(self.machines[&node].name.as_str())];
        let input = Input::DriversChanged { drivers, labels: Labels::new() };
        self.after(delay_ms, Event::Agent(node, life, AgentEvent::Input(input)));
    }

    pub(super) fn stage_volume(&mut self, node: u64, volume: &AssignedVolume) -> Result<(), Failure> {
        let is_detached = self.csi.detached.contains(&(volume.volume.clone(), self.machines[&node].node()));
        if is_detached || self.storage.open(&volume.handle).is_none() {
            self.tally("CSI mount refused");
            let message = format!("volume {} is detached or deleted", volume.volume);
            return Err(Failure { reason: Name::new("VolumeFailed"), message });
        }
        Ok(())
    }

    pub(super) fn force_unmount(&mut self, node: u64, uid: Uid) {
        if let Some(task) = self.task(node, uid) {
            task.unmount.is_forced = true;
        }
    }

    /// Whether the volumes of a pod stay mounted after this attempt.
    pub(super) fn is_unmount_delayed(&mut self, node: u64, uid: Uid) -> bool {
        if !self.setup.has_csi || self.is_calm {
            return false;
        }
        let Some(task) = self.task(node, uid) else { return false };
        if task.actions.iter().any(|action| matches!(action, PodAction::Kill)) {
            return false;
        }
        let Unmount { done_at_ms, is_forced } = task.unmount;
        let done_at_ms = done_at_ms.unwrap_or_else(|| {
            self.now_ms + self.draw_lateness(LATE_UNMOUNT_PERMILLE, "late CSI unmount").unwrap_or(0)
        });
        self.task(node, uid).expect("invariant: it was found above").unmount.done_at_ms = Some(done_at_ms);
        let is_late = self.now_ms < done_at_ms;
        if is_late && is_forced && !self.chances.csi.hits(BUSY_DISK_PERMILLE) {
            self.tally("forced CSI unmount");
            return false;
        }
        is_late
    }

    pub(super) fn retry_unmount(&mut self, node: u64, uid: Uid, action: PodAction) {
        self.kill_pod(node, uid);
        if let Some(task) = self.task(node, uid) {
            task.actions.push_front(action);
        }
        let failure =
            Failure { reason: Name::new(REASON_NOT_CLEANED), message: "its volume is still mounted".to_owned() };
        self.give_agent(node, Input::CleanFailed { uid, failure });
    }

    pub(super) fn on_csi(&mut self, event: CsiEvent) {
        match event {
            CsiEvent::Sync => {
                self.after(SYNC_MS, Event::Csi(CsiEvent::Sync));
                if self.is_client_idle(self.sidecar_client()) {
                    self.schedule_tasks();
                }
            }
            CsiEvent::Execute(task, view) => {
                self.csi.scheduled.remove(&task);
                self.execute_task(self.sidecar_client(), &task, &view);
            }
            CsiEvent::Publish { node, call } => self.finish_mount_call(node, call),
            CsiEvent::Deposed(_) if self.is_calm => {}
            CsiEvent::Deposed(view) => {
                for task in self.csi.attacher_tasks(&view) {
                    self.tally("deposed attacher");
                    self.execute_task(self.deposed_client(), &task, &view);
                }
                self.plan_deposed_round(NEXT_ROUND_PERMILLE, &view);
            }
        }
    }

    fn schedule_tasks(&mut self) {
        let view = Arc::clone(&self.newest_ever);
        for task in [provisioner_tasks(&view), self.csi.attacher_tasks(&view)].concat() {
            if !self.csi.scheduled.insert(task.clone()) {
                continue;
            }
            let late_ms = match task {
                Task::Claim(_) | Task::Volume(_) => self.draw_lateness(LATE_TASK_PERMILLE, "late provisioner"),
                Task::Attachment(_) => {
                    self.plan_deposed_round(DEPOSED_PERMILLE, &view);
                    self.draw_lateness(LATE_TASK_PERMILLE, "late attacher")
                }
            };
            let delay_ms = late_ms.unwrap_or_else(|| self.chances.csi.between(PROMPT_MS));
            self.after(delay_ms, Event::Csi(CsiEvent::Execute(task, Arc::clone(&view))));
        }
    }

    pub(super) fn draw_lateness(&mut self, permille: u32, tally: &'static str) -> Option<u64> {
        if self.is_calm || !self.chances.csi.hits(permille) {
            return None;
        }
        self.tally(tally);
        Some(self.chances.csi.between(LATE_MS))
    }

    fn plan_deposed_round(&mut self, permille: u32, view: &Arc<State>) {
        if self.chances.csi.hits(permille) {
            let delay_ms = self.chances.csi.between(LATE_MS);
            self.after(delay_ms, Event::Csi(CsiEvent::Deposed(Arc::clone(view))));
        }
    }

    /// Calls the driver, and then writes the result to the cluster.
    fn execute_task(&mut self, client: u64, task: &Task, view: &State) {
        let command = match task {
            Task::Claim(key) => {
                self.storage.make(&handle_for(&view.claims[key]));
                create_volume(view, key)
            }
            Task::Volume(name) => {
                if self.storage.delete(&view.volumes[name].spec.handle) {
                    self.tell(What::StorageRemoved { volume: name.clone() });
                }
                Command::DeleteVolume { volume: name.clone() }
            }
            Task::Attachment(key) => self.csi.sync_attachment(view, key),
        };
        self.operate(client, Operation::Send(Arc::new(command)));
    }
}

impl Csi {
    /// The attacher also compares the attachments with the storage, and so repairs the late detach of a deposed one.
    fn attacher_tasks(&self, view: &State) -> Vec<Task> {
        view.keys(ATTACHMENT, None)
            .filter_map(|key| view.csi_attachment(&key))
            .filter(|one| {
                one.is_deleting || !one.is_attached || self.detached.contains(&(one.volume.clone(), one.node.clone()))
            })
            .map(|one| Task::Attachment(one.key))
            .collect()
    }

    fn sync_attachment(&mut self, view: &State, key: &Key) -> Command {
        let attachment = view.csi_attachment(key).expect("invariant: the task is from this view");
        if attachment.is_deleting {
            self.detached.insert((attachment.volume, attachment.node));
            set_finalizers(key, Vec::new())
        } else if view.finalizers(ATTACHMENT, key).is_empty() {
            set_finalizers(key, vec![FINALIZER.into()])
        } else {
            self.detached.remove(&(attachment.volume, attachment.node));
            mark_attached(view, key)
        }
    }
}

fn provisioner_tasks(view: &State) -> Vec<Task> {
    let mut tasks = Vec::new();
    for (key, claim) in &view.claims {
        let is_requested = claim.meta.annotations.contains_key(&Name::new(PROVISIONER));
        if is_requested && claim.volume.is_none() && claim.deleting_at_ms.is_none() {
            tasks.push(Task::Claim(key.clone()));
        }
    }
    for (name, volume) in &view.volumes {
        if volume.is_csi() && volume.phase == VolumePhase::Released && volume.spec.reclaim == Reclaim::Delete {
            tasks.push(Task::Volume(name.clone()));
        }
    }
    tasks
}

/// Gives a class the driver. In one of three seeds, its volumes wait for their first pod.
pub(super) fn use_driver(question: &mut Question, seed: u64) {
    if let Question::Change(request) = question
        && let Command::ApplyClass { spec, .. } = &mut Arc::make_mut(request).command
    {
        spec.provisioner = DRIVER.into();
        spec.waits_for_consumer = seed.is_multiple_of(3);
    }
}

pub(crate) fn node_driver(node: &str) -> NodeDriver {
    NodeDriver { name: DRIVER.into(), node_id: node.into(), ..NodeDriver::default() }
}

fn handle_for(claim: &Claim) -> Name {
    format!("pvc-{}", claim.meta.uid).into()
}

pub(crate) fn create_volume(view: &State, key: &Key) -> Command {
    let claim = &view.claims[key];
    let class = claim.spec.class.clone().unwrap_or_default();
    let spec = VolumeSpec {
        capacity_bytes: claim.spec.request_bytes,
        access: claim.spec.access,
        reclaim: view.classes.get(&class).map_or(Reclaim::Delete, |class| class.spec.reclaim),
        class,
        driver: DRIVER.into(),
        handle: handle_for(claim),
        claim: Some(key.clone()),
        claim_uid: uid_text(&view.cluster, claim.meta.uid).into(),
        ..VolumeSpec::default()
    };
    let volume = VolumeName::new(spec.handle.as_str());
    Command::ApplyVolume { volume, labels: Labels::new(), spec, annotations: Labels::new(), drops_claim: false }
}

pub(crate) fn set_finalizers(attachment: &Key, finalizers: Vec<Name>) -> Command {
    Command::SetFinalizers { kind: ATTACHMENT, object: attachment.clone(), finalizers }
}

pub(crate) fn mark_attached(view: &State, attachment: &Key) -> Command {
    let kind = StoredKind::VolumeAttachment;
    let stored = &view.stored[&(kind, attachment.clone())];
    Command::ApplyStored {
        kind,
        object: attachment.clone(),
        labels: Labels::new(),
        annotations: Labels::new(),
        body: stored.body.clone(),
        status: br#"{"attached":true}"#.to_vec().into(),
        facts: stored.facts.clone(),
    }
}
