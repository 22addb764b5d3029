//! One pod on this node, from its assignment until it is removed completely. Knows nothing about other pods, except
//! whether it may start.

use crate::container::{ContainerRun, Role};
use crate::limits::Limits;
use crate::local::LocalVolumes;
use crate::message::{Exit, FIRST_PROCESS, Failure, Input, LiveContainer, LivePod, Output};
use crate::mounts::Mounts;
use crate::sizes::{Sizes, first_request};
use crate::value_sources::ValueSources;
use domain::agent::AssignedPod;
use domain::command::PodReport;
use domain::config::ConfigKind;
use domain::csi::VolumeWait;
use domain::id::{Fence, Key, Name, Uid, VolumeName};
use domain::notice::{NOTICES_MAX, PodNotice};
use domain::object::{COMPLETED, ContainerStatus, Phase, PodStatus};
use domain::profile::NodeSettings;
use domain::spec::Container;
use mutants::{Mutant, is_on};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The time before another attempt to attach a volume.
pub const ATTACH_RETRY_MS: u64 = 1_000;
/// The reason, in the word of Kubernetes, why a container waits for earlier ones.
pub const REASON_INITIALIZING: &str = domain::object::INITIALIZING;
/// The time before another attempt to remove the storage of a volume.
pub const REMOVE_RETRY_MS: u64 = 5_000;

/// The data of the node that pods need.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodeFacts<'a> {
    pub(crate) fences: &'a BTreeMap<VolumeName, Fence>,
    pub(crate) sources: ValueSources<'a>,
    pub(crate) is_shutting_down: bool,
}

/// A pod that is assigned to this node, or that is still here without an assignment.
#[derive(Clone, Debug)]
pub(crate) struct Pod {
    uid: Uid,
    /// `None` if the pod is no longer assigned, or if a former agent left it without a known assignment.
    assigned: Option<Arc<AssignedPod>>,
    stage: Stage,
    containers: Vec<ContainerRun>,
    local_volumes: LocalVolumes,
    limits: Limits,
    failure: Failure,
    started_at_ms: u64,
    /// Whether [`FIRST_PROCESS`] was asked to stop, because the pod has no more work.
    has_ended_first_process: bool,
    /// Whether it is gone, and its containers had all ended well by then.
    has_left_with_success: bool,
    /// Whether [`Output::ForceUnmount`] was sent.
    is_unmount_forced: bool,
    sizes: Sizes,
    mounts: Mounts,
    notices: Vec<PodNotice>,
    /// The last report in the outbox. At first, the status that the control plane assumes without any report.
    reported: Option<PodReport>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Stage {
    /// Nothing of the pod is on this node.
    Waiting,
    /// Some volumes may be attached; attaching starts again at this time.
    Retrying { at_ms: u64 },
    /// The volumes are being attached. After a failure the next attempt waits for the other results, or attempts would pile up.
    Attaching { missing: BTreeSet<VolumeName>, has_failed: bool },
    /// The containers are kept running, or are being stopped.
    Active,
    /// The pod has finished, and gives up its volumes and its network.
    Releasing,
    /// Only its directory is left.
    Released,
    /// The pod is being removed from the node.
    Cleaning,
    /// The pod was removed from the node.
    Gone,
}

impl Pod {
    /// An assigned pod that has not been started.
    pub(crate) fn assigned(pod: Arc<AssignedPod>) -> Self {
        let reported = PodReport { pod: pod.pod.clone(), uid: pod.uid, ..PodReport::default() };
        Self {
            uid: pod.uid,
            containers: runs(&pod),
            assigned: Some(pod),
            stage: Stage::Waiting,
            local_volumes: LocalVolumes::default(),
            limits: Limits::default(),
            failure: Failure::default(),
            started_at_ms: 0,
            has_ended_first_process: false,
            has_left_with_success: false,
            sizes: Sizes::default(),
            mounts: Mounts::default(),
            is_unmount_forced: false,
            notices: Vec::new(),
            reported: Some(reported),
        }
    }

    /// An assigned pod that a former agent had started.
    pub(crate) fn adopted(pod: Arc<AssignedPod>, live: &LivePod) -> Self {
        let mut adopted = Self::assigned(pod);
        adopted.reported = None;
        let specs = adopted.assigned.clone();
        let is_main =
            |c: &&LiveContainer| adopted.containers.iter().any(|run| run.name() == &c.name && run.role() == Role::Main);
        adopted.started_at_ms = live.containers.iter().filter(is_main).map(|c| c.started_at_ms).min().unwrap_or(0);
        for run in &mut adopted.containers {
            if let Some(live) = live.containers.iter().find(|live| live.name == *run.name()) {
                *run = run.adopted(live, spec(specs.as_ref(), run.name()));
            }
        }
        // Containers only run with attached volumes. If there are none, the former agent may have died while it
        // attached the volumes.
        let has_begun = !live.containers.is_empty();
        adopted.stage = if has_begun { Stage::Active } else { Stage::Retrying { at_ms: 0 } };
        // The shell has already given the volumes the sizes in the ledger.
        adopted.sizes = adopted.assigned.as_deref().map(Sizes::adopted).unwrap_or_default();
        adopted.mounts = adopted.assigned.as_deref().map(Mounts::adopted).unwrap_or_default();
        adopted.limits = adopted.assigned.as_deref().map(|pod| Limits::adopted(pod, live.age_ms)).unwrap_or_default();
        adopted
    }

    /// A pod that is on the node without being assigned.
    pub(crate) fn leftover(uid: Uid) -> Self {
        Self {
            uid,
            assigned: None,
            stage: Stage::Active,
            containers: Vec::new(),
            local_volumes: LocalVolumes::default(),
            limits: Limits::default(),
            failure: Failure::default(),
            started_at_ms: 0,
            sizes: Sizes::default(),
            mounts: Mounts::default(),
            has_ended_first_process: false,
            has_left_with_success: false,
            is_unmount_forced: false,
            notices: Vec::new(),
            reported: None,
        }
    }

    /// Whether anything of the pod may be on this node.
    pub(crate) const fn is_here(&self) -> bool {
        match self.stage {
            Stage::Retrying { .. }
            | Stage::Attaching { .. }
            | Stage::Active
            | Stage::Releasing
            | Stage::Released
            | Stage::Cleaning => true,
            Stage::Waiting | Stage::Gone => false,
        }
    }

    /// The digest of a pod that has its volumes, and is not being stopped.
    pub(crate) fn digest_if_active(&self) -> Option<u64> {
        let pod = self.assigned.as_ref()?;
        (self.stage == Stage::Active && pod.stop_within_ms.is_none() && !pod.is_finished).then(|| pod.digest())
    }

    /// Lets the status be reported again, because the control plane has lost reports.
    pub(crate) fn forget_report(&mut self) {
        self.reported = None;
    }

    /// Whether the pod must be ended before others are started.
    pub(crate) const fn is_leftover(&self) -> bool {
        self.assigned.is_none()
    }

    pub(crate) fn uses(&self, volume: &VolumeName) -> bool {
        self.assigned.as_ref().is_some_and(|pod| pod.volumes.iter().any(|v| v.volume == *volume))
    }

    /// Whether a CSI driver may have to unmount a volume of it.
    pub(crate) fn needs_csi_driver(&self) -> bool {
        self.is_here() && self.assigned.as_ref().is_some_and(|pod| pod.has_csi_volumes())
    }

    /// Whether it may be a running CSI driver that needs no other one.
    pub(crate) fn may_serve_volumes(&self) -> bool {
        self.stage == Stage::Active
            && self.assigned.as_ref().is_some_and(|pod| pod.template.may_serve_volumes() && !pod.has_csi_volumes())
    }

    pub(crate) fn refers_to(&self, configs: &BTreeSet<(ConfigKind, Key)>) -> bool {
        let refers = |pod: &Arc<AssignedPod>| !pod.configs().is_disjoint(configs);
        self.assigned.as_ref().is_some_and(refers)
    }

    pub(crate) fn assign(&mut self, pod: Arc<AssignedPod>) {
        self.local_volumes.hurry();
        self.assigned = Some(pod);
    }

    /// Removes the assignment: the pod was replaced, force-deleted, or its end was acknowledged.
    pub(crate) fn unassign(&mut self) {
        if self.stage == Stage::Cleaning && self.needs_csi_driver() {
            // It is killed, which ends the wait for its driver. The next pod of that driver could not start before.
            self.stage = Stage::Active;
        }
        self.assigned = None;
    }

    /// Handles the result of an action. Results that arrive after [`Output::KillPod`] or [`Output::CleanPod`] are
    /// ignored.
    pub(crate) fn on_change(&mut self, now_ms: u64, input: Input, settings: &NodeSettings) {
        match (&mut self.stage, input) {
            (_, Input::Noticed { notice, .. }) => {
                if self.notices.len() < NOTICES_MAX && !self.notices.contains(&notice) {
                    self.notices.push(notice);
                }
            }
            (_, Input::Mounted { mount, .. }) => self.mounts.on_mounted(mount),
            (_, Input::MountLost { volume, .. }) => self.mounts.on_lost(volume),
            (_, Input::Unmounted { client, .. }) => self.mounts.on_unmounted(&client),
            (Stage::Attaching { missing, has_failed }, Input::AttachDone { volume, result, .. }) => {
                missing.remove(&volume);
                match result {
                    Ok(size_bytes) => self.sizes.on_attached(&volume, size_bytes),
                    Err(_) if *has_failed => {}
                    Err(failure) => (self.failure, *has_failed) = (failure, true),
                }
                if missing.is_empty() && *has_failed {
                    self.stage = Stage::Retrying { at_ms: now_ms + ATTACH_RETRY_MS };
                } else if missing.is_empty() {
                    (self.stage, self.failure) = (Stage::Active, Failure::default());
                }
            }
            (Stage::Active, Input::CleanFailed { failure, .. }) => {
                if self.assigned.as_ref().is_some_and(|pod| pod.stop_within_ms.is_some()) {
                    self.failure = failure;
                }
            }
            (Stage::Active, Input::VolumePlaced { volume, result, .. }) => {
                self.local_volumes.on_placed(now_ms, &volume, result);
            }
            (Stage::Active, Input::VolumeMeasured { volume, used_bytes, .. }) => {
                if let Some(pod) = &self.assigned {
                    self.limits.on_measured(now_ms, pod, &volume, used_bytes);
                }
            }
            (Stage::Active, Input::AttachDone { volume, result, .. }) => match result {
                Ok(size_bytes) => self.sizes.on_attached(&volume, size_bytes),
                Err(failure) => {
                    self.sizes.on_failed(now_ms, &volume);
                    self.mounts.on_failed(&volume, failure);
                }
            },
            (Stage::Active, input) => self.on_container_change(now_ms, input, settings),
            (Stage::Cleaning, Input::PodCleaned { .. }) => {
                self.stage = Stage::Gone;
                self.has_left_with_success = self.outcome() == Some(true);
                self.containers.clear();
                self.failure = Failure::default();
            }
            (Stage::Cleaning, Input::CleanFailed { failure, .. }) => self.failure = failure,
            // The shell does not repeat it if the pod is deleted later.
            (Stage::Releasing, Input::CleanFailed { failure, .. }) => self.failure = failure,
            (Stage::Releasing, Input::PodReleased { .. }) => {
                self.stage = Stage::Released;
                self.failure = Failure::default();
            }
            (
                Stage::Waiting
                | Stage::Retrying { .. }
                | Stage::Attaching { .. }
                | Stage::Releasing
                | Stage::Released
                | Stage::Cleaning
                | Stage::Gone,
                _,
            ) => {}
        }
    }

    fn on_container_change(&mut self, now_ms: u64, input: Input, settings: &NodeSettings) {
        let assigned = self.assigned.as_ref();
        let runs_of_pod = &mut self.containers;
        match input {
            Input::ContainerStarted { container, pid, runs, started_at_ms, .. } => {
                let Some(run) = find(runs_of_pod, &container) else { return };
                run.on_started(now_ms, pid, runs, spec(assigned, &container), settings);
                if self.started_at_ms == 0 && run.role() == Role::Main {
                    self.started_at_ms = started_at_ms;
                }
            }
            Input::StartFailed { container, failure, .. } => {
                if let Some(run) = find(runs_of_pod, &container) {
                    run.on_start_failed(now_ms, failure);
                }
            }
            Input::PullReported { container, state, .. } => {
                if let Some(run) = find(runs_of_pod, &container) {
                    run.on_pull_reported(now_ms, state);
                }
            }
            Input::ImageArrived { container, .. } => {
                if let Some(run) = find(runs_of_pod, &container) {
                    run.on_image_arrived(now_ms);
                }
            }
            Input::ContainerExited { container, code, message, is_out_of_memory, no_backoff, .. } => {
                if let Some(run) = find(runs_of_pod, &container) {
                    let first_ms = (!no_backoff).then_some(settings.back_off_first_ms);
                    run.on_exited(now_ms, Exit { code, is_out_of_memory }, &message, first_ms);
                }
            }
            Input::BackOffReset { container, .. } => {
                if let Some(run) = find(runs_of_pod, &container) {
                    run.reset_back_off();
                }
            }
            Input::ProbeDone { container, attempt, kind, result, .. } => {
                if let (Some(run), Some(spec)) = (find(runs_of_pod, &container), spec(assigned, &container)) {
                    run.on_probed(now_ms, attempt, kind, result, spec);
                }
            }
            Input::HookDone { container, attempt, kind, result, .. } => {
                if let Some(run) = find(runs_of_pod, &container) {
                    run.on_hook_done(attempt, kind, result);
                }
            }
            Input::Tick
            | Input::SessionOpened
            | Input::ServerAnswered
            | Input::SessionClosed
            | Input::Receiving
            | Input::ShutDown { .. }
            | Input::DriversChanged { .. }
            | Input::FeatureChanged { .. }
            | Input::RecordCsiCalls { .. }
            | Input::FromServer(_)
            | Input::Noticed { .. }
            | Input::AttachDone { .. }
            | Input::Mounted { .. }
            | Input::MountLost { .. }
            | Input::Unmounted { .. }
            | Input::VolumePlaced { .. }
            | Input::VolumeMeasured { .. }
            | Input::PodCleaned { .. }
            | Input::PodReleased { .. }
            | Input::CleanFailed { .. }
            | Input::VolumeRemoved { .. } => {}
        }
    }

    /// Ends a pod that is no longer assigned. It is killed, because the pod that replaces it must neither wait nor
    /// share the node with it.
    pub(crate) fn kill_leftover(&mut self, out: &mut Vec<Output>) {
        if self.is_leftover() && self.is_here() && self.stage != Stage::Cleaning && !is_on(Mutant::LeftoversKept) {
            self.stage = Stage::Cleaning;
            out.push(Output::KillPod { uid: self.uid });
        }
    }

    /// Takes the next steps for an assigned pod. `may_begin` is false while other pods have to be ended first.
    pub(crate) fn advance(&mut self, now_ms: u64, may_begin: bool, facts: &NodeFacts<'_>, out: &mut Vec<Output>) {
        let mut steps = Vec::new();
        self.take_steps(now_ms, may_begin, facts, &mut steps);
        // Milestones are recorded before the steps that follow from them, so that the next agent does not repeat the
        // hooks and probes that led to these steps.
        for run in &mut self.containers {
            if let Some((attempt, milestones)) = run.take_unsaved_milestones() {
                let (uid, container) = (self.uid, run.name().clone());
                out.push(Output::SaveMilestones { uid, container, attempt, milestones });
            }
        }
        out.append(&mut steps);
    }

    fn take_steps(&mut self, now_ms: u64, may_begin: bool, facts: &NodeFacts<'_>, out: &mut Vec<Output>) {
        let Some(pod) = self.assigned.clone() else { return };
        if let Some(grace_ms) = pod.stop_within_ms {
            self.stop(now_ms, &pod, grace_ms, out);
            return;
        }
        if pod.is_finished {
            self.release(out);
            return;
        }
        if self.outcome().is_none() {
            self.limits.check_deadline(now_ms, &pod);
        }
        let is_to_begin = match self.stage {
            Stage::Waiting => true,
            Stage::Retrying { at_ms } => at_ms <= now_ms,
            Stage::Attaching { .. }
            | Stage::Active
            | Stage::Releasing
            | Stage::Released
            | Stage::Cleaning
            | Stage::Gone => false,
        };
        if is_to_begin {
            if !may_begin {
                self.failure = Failure {
                    reason: Name::new("EndingLeftovers"),
                    message: "processes of former pods on this node are being ended first".to_owned(),
                };
                return;
            }
            self.attach(now_ms, &pod, facts.fences, out);
        }
        if self.stage == Stage::Active {
            self.keep_running(now_ms, &pod, facts.sources, out);
        }
    }

    fn keep_running(&mut self, now_ms: u64, pod: &Arc<AssignedPod>, sources: ValueSources<'_>, out: &mut Vec<Output>) {
        let settings = &sources.config.settings;
        if self.limits.excess().is_some() {
            self.stop_containers(now_ms, pod, self.limits.grace_ms(pod), out);
            return;
        }
        if self.outcome().is_some() {
            // Only sidecars are left.
            self.stop_containers(now_ms, pod, pod.template.grace_ms, out);
            if settings.has_first_process(&pod.template)
                && !self.has_ended_first_process
                && self.containers.iter().all(ContainerRun::is_down)
            {
                self.has_ended_first_process = true;
                out.push(Output::StopContainer { uid: self.uid, container: FIRST_PROCESS.into(), grace_ms: 0 });
            }
            return;
        }
        self.limits.advance(now_ms, self.uid, pod, out);
        if let Some(why) = self.mounts.take_loss() {
            self.containers.iter_mut().for_each(|run| run.restart(now_ms, self.uid, &why, out));
        }
        self.mounts.advance(self.uid, pod, out);
        self.sizes.advance(now_ms, self.uid, pod, out);
        if self.containers.iter().any(ContainerRun::is_waiting) {
            self.local_volumes.hurry();
        }
        self.local_volumes.advance(now_ms, self.uid, pod, sources, out);
        let unfenced = self.mounts.obstacle(pod);
        let may_start = self.local_volumes.are_placed() && !self.limits.is_settling() && unfenced.is_none();
        let missing = self.local_volumes.failure().cloned().or(unfenced).unwrap_or_default();
        // Containers may start up to the first one for which the others have to wait.
        let mut last = self.last_startable(pod);
        for (index, run) in self.containers.iter_mut().enumerate() {
            if run.is_down() && !(may_start && index <= last) {
                run.wait_for(&missing);
                continue;
            }
            let container = spec(Some(pod), run.name()).filter(|_| run.is_down() && !settings.mounts_missing_keys);
            match container.and_then(|container| self.local_volumes.missing_part(pod, container)) {
                Some(missing) => run.wait_for(&missing),
                None => run.keep_running(now_ms, self.uid, pod, sources, out),
            }
            if settings.waits_for_post_start && run.awaits_post_start(spec(Some(pod), run.name())) {
                last = last.min(index);
            }
        }
    }

    fn last_startable(&self, pod: &Arc<AssignedPod>) -> usize {
        let all = self.containers.len();
        // Once the regular containers have started, a restart of an earlier container does not delay them.
        if 0 < self.started_at_ms {
            return all;
        }
        let blocks = |run: &ContainerRun| !run.lets_others_start(spec(Some(pod), run.name()));
        self.containers.iter().position(blocks).unwrap_or(all)
    }

    fn attach(
        &mut self,
        now_ms: u64,
        pod: &Arc<AssignedPod>,
        fences: &BTreeMap<VolumeName, Fence>,
        out: &mut Vec<Output>,
    ) {
        if let Some(VolumeWait { reason, message }) = volume_wait(pod) {
            self.failure = Failure { reason, message };
            return;
        }
        let stale = pod.volumes.iter().find(|v| {
            fences.get(&v.volume).is_some_and(|highest| v.fence < *highest && !is_on(Mutant::StaleFenceAccepted))
        });
        if let Some(volume) = stale {
            let highest = fences.get(&volume.volume).copied().unwrap_or_default();
            let (name, fence) = (&volume.volume, volume.fence);
            let message = format!("volume {name} was held here under fence {highest}; {fence} is stale");
            self.failure = Failure { reason: Name::new("StaleFence"), message };
            self.stage = Stage::Retrying { at_ms: now_ms + ATTACH_RETRY_MS };
            return;
        }
        let missing: BTreeSet<VolumeName> = pod.volumes.iter().map(|v| v.volume.clone()).collect();
        // The next attempt may fail like the last one. Without this check, each attempt would be reported twice.
        if missing.is_empty() || !matches!(self.stage, Stage::Retrying { .. }) {
            self.failure = Failure::default();
        }
        self.stage = if missing.is_empty() || is_on(Mutant::StartBeforeAttach) {
            Stage::Active
        } else {
            Stage::Attaching { missing, has_failed: false }
        };
        self.sizes = Sizes::of(pod);
        out.extend(pod.volumes.iter().map(|volume| Output::AttachVolume {
            uid: self.uid,
            pod: Arc::clone(pod),
            volume: first_request(volume),
        }));
    }

    /// Gives up all but the logs. This waits for the order of the control plane, which the ledger keeps: so the next agent cannot
    /// start the pod again on volumes that another node has.
    fn release(&mut self, out: &mut Vec<Output>) {
        match self.stage {
            Stage::Waiting | Stage::Retrying { .. } | Stage::Attaching { .. } | Stage::Active => {
                self.stage = Stage::Releasing;
                self.containers.clear();
                out.push(Output::ReleasePod { uid: self.uid });
            }
            Stage::Releasing | Stage::Released | Stage::Cleaning | Stage::Gone => {}
        }
    }

    fn stop(&mut self, now_ms: u64, pod: &Arc<AssignedPod>, grace_ms: u64, out: &mut Vec<Output>) {
        match self.stage {
            Stage::Waiting => self.stage = Stage::Gone,
            Stage::Retrying { .. } | Stage::Attaching { .. } | Stage::Releasing | Stage::Released => {
                self.stage = Stage::Cleaning;
                out.push(Output::CleanPod { uid: self.uid });
            }
            Stage::Active => {
                self.stop_containers(now_ms, pod, grace_ms, out);
                if self.containers.iter().all(ContainerRun::is_down) {
                    self.stage = Stage::Cleaning;
                    out.push(Output::CleanPod { uid: self.uid });
                }
            }
            Stage::Cleaning | Stage::Gone => {}
        }
        if self.stage == Stage::Cleaning && pod.forces_unmount && !self.is_unmount_forced {
            self.is_unmount_forced = true;
            out.push(Output::ForceUnmount { uid: self.uid });
        }
    }

    fn stop_containers(&mut self, now_ms: u64, pod: &Arc<AssignedPod>, grace_ms: u64, out: &mut Vec<Output>) {
        let uid = self.uid;
        for run in self.containers.iter_mut().filter(|run| run.role() != Role::Sidecar) {
            run.stop(now_ms, uid, spec(Some(pod), run.name()), grace_ms, out);
        }
        // Sidecars serve the other containers until these have ended. So they get their signals afterwards, in reverse order.
        let mut is_turn = true;
        for run in self.containers.iter_mut().rev() {
            match (run.role(), spec(Some(pod), run.name())) {
                (Role::Sidecar, spec) if is_turn => run.stop(now_ms, uid, spec, grace_ms, out),
                (Role::Sidecar, spec) => run.prepare_stop(now_ms, uid, spec, grace_ms, out),
                (Role::Main | Role::Init, _) => {}
            }
            is_turn &= run.is_down();
        }
    }

    /// Whether a bare pod has succeeded, once it has no more work: all regular containers have ended, or an init container has failed.
    fn outcome(&self) -> Option<bool> {
        if self.containers.iter().any(|run| run.role() == Role::Init && run.outcome().is_some()) {
            return Some(false);
        }
        let mut outcomes =
            self.containers.iter().filter(|run| run.role() == Role::Main).map(ContainerRun::outcome).peekable();
        outcomes.peek()?;
        outcomes.try_fold(true, |all, one| Some(all & one?))
    }

    /// The reason why the pod was ended by this node, once none of its containers is running.
    fn eviction(&self) -> Option<&Failure> {
        self.limits.excess().filter(|_| self.containers.iter().all(ContainerRun::is_down))
    }

    /// The report for the control plane; `None` if the last one is still correct.
    pub(crate) fn next_report(&mut self) -> Option<PodReport> {
        let pod = self.assigned.as_ref()?;
        let is_gone = self.stage == Stage::Gone || pod.stop_within_ms.is_some() && is_on(Mutant::GoneWhenStopBegins);
        // Some reports are delayed, because each one is written to the disks of all servers. A pod that is being
        // stopped is reported when it has ended or cannot be removed, an adopted one after its first check, and a starting
        // one when it has started or failed.
        let is_settling = |container: &ContainerRun| container.is_unchecked() || container.is_starting();
        let is_on_its_way = pod.stop_within_ms.is_some()
            || self.stage == Stage::Releasing
            || self.containers.iter().any(is_settling)
            || self.stage == Stage::Active && self.limits.is_settling();
        let cannot_end = matches!(self.stage, Stage::Active | Stage::Cleaning) && self.failure != Failure::default();
        if is_on_its_way && !is_gone && !cannot_end {
            return None;
        }
        let report = PodReport {
            pod: pod.pod.clone(),
            uid: self.uid,
            status: self.status(pod),
            has_volumes: self.stage == Stage::Active,
            is_gone,
            grown: self.sizes.grown(pod),
            is_released: self.stage == Stage::Released,
            mounts: self.mounts.live(),
            unmounted: self.mounts.unmounted(),
            notices: self.notices.clone(),
        };
        if self.reported.as_ref() == Some(&report) {
            return None;
        }
        self.reported = Some(report.clone());
        Some(report)
    }

    fn status(&self, pod: &Arc<AssignedPod>) -> PodStatus {
        let has_started = 0 < self.started_at_ms;
        let is_active = self.stage == Stage::Active;
        let mut init_containers = self.statuses(pod, |role| role != Role::Main);
        let mut containers = self.statuses(pod, |role| role == Role::Main);
        if is_active && self.last_startable(pod) < init_containers.len() {
            let waiting = init_containers.iter_mut().chain(&mut containers).filter(|status| !status.is_running);
            for status in waiting.filter(|status| status.reason == Name::default() && !status.is_ready) {
                status.reason = Name::new(REASON_INITIALIZING);
            }
        }
        let own = self.eviction().into_iter().chain([&self.failure]);
        let failures: Vec<_> = own.chain(self.containers.iter().map(ContainerRun::failure)).collect();
        // A failure with a reason prevents the pod from running, so it has precedence. Others may be outdated, for
        // example the result of a probe before a restart.
        let with_reason = failures.iter().filter(|failure| failure.reason != Name::default());
        let gravest = with_reason.min_by_key(|failure| failure.reason.as_str() == COMPLETED);
        let any = || failures.iter().find(|failure| ***failure != Failure::default());
        let failure = gravest.or_else(any).map(|failure| (*failure).clone()).unwrap_or_default();
        PodStatus {
            phase: match (self.eviction(), self.outcome().filter(|_| self.containers.iter().all(ContainerRun::is_down)))
            {
                (Some(_), _) | (None, Some(false)) => Phase::Failed,
                (None, Some(true)) => Phase::Succeeded,
                (None, None) if self.has_left_with_success => Phase::Succeeded,
                (None, None) if has_started => Phase::Running,
                (None, None) => Phase::Pending,
            },
            is_ready: is_active
                && containers.iter().all(|c| c.is_running && c.is_ready)
                && init_containers.iter().all(|c| c.is_ready),
            reason: failure.reason,
            message: failure.message.into(),
            started_at_ms: self.started_at_ms,
            containers,
            init_containers,
        }
    }

    fn statuses(&self, pod: &Arc<AssignedPod>, is_wanted: impl Fn(Role) -> bool) -> Vec<ContainerStatus> {
        match self.stage {
            Stage::Active => {
                let runs = self.containers.iter().filter(|run| is_wanted(run.role()));
                runs.map(|run| run.status(spec(Some(pod), run.name()))).collect()
            }
            Stage::Waiting
            | Stage::Retrying { .. }
            | Stage::Attaching { .. }
            | Stage::Releasing
            | Stage::Released
            | Stage::Cleaning
            | Stage::Gone => Vec::new(),
        }
    }

    /// When [`Self::advance`] has something to do after `now_ms`, unless another event comes first. If something is
    /// already due and was not done, it waits for an event and not for time.
    pub(crate) fn next_at_ms(&self, now_ms: u64) -> Option<u64> {
        let pod = self.assigned.as_ref()?;
        let is_later = |at_ms: &u64| now_ms < *at_ms;
        if pod.stop_within_ms.is_some() || self.limits.excess().is_some() || self.outcome().is_some() {
            return self.containers.iter().filter_map(ContainerRun::pre_stop_ends_at_ms).filter(is_later).min();
        }
        let of_stage = match self.stage {
            Stage::Retrying { at_ms } => Some(at_ms).filter(is_later),
            Stage::Active => {
                let runs = self.containers.iter().filter_map(|run| run.next_at_ms(spec(Some(pod), run.name())));
                let volumes = self.local_volumes.due_at_ms().chain(self.limits.next_at_ms());
                runs.chain(volumes).chain(self.sizes.next_at_ms()).filter(is_later).min()
            }
            Stage::Waiting
            | Stage::Attaching { .. }
            | Stage::Releasing
            | Stage::Released
            | Stage::Cleaning
            | Stage::Gone => None,
        };
        of_stage.into_iter().chain(self.limits.deadline_at_ms().filter(is_later)).min()
    }
}

/// The containers of a pod, in the order in which they start.
fn runs(pod: &AssignedPod) -> Vec<ContainerRun> {
    let restart = pod.template.restart;
    let init = pod.template.init_containers.iter().map(|container| {
        let role = if container.is_sidecar { Role::Sidecar } else { Role::Init };
        ContainerRun::new(container.name.clone(), role, restart)
    });
    init.chain(pod.template.containers.iter().map(|c| ContainerRun::new(c.name.clone(), Role::Main, restart))).collect()
}

fn find<'a>(containers: &'a mut [ContainerRun], name: &Name) -> Option<&'a mut ContainerRun> {
    containers.iter_mut().find(|run| run.name() == name)
}

/// Why the volumes of a pod may not be attached yet.
fn volume_wait(pod: &AssignedPod) -> Option<VolumeWait> {
    pod.volume_wait.clone().or_else(|| Some(VolumeWait::unattached(unassigned_volume(pod)?.as_str())))
}

/// The name of a volume that a container mounts and that is not in the assignment, because the control plane has not
/// attached it yet.
fn unassigned_volume(pod: &AssignedPod) -> Option<&Name> {
    let mut mounts = pod.template.every_container().flat_map(|container| &container.mounts);
    let is_assigned = |name: &Name| pod.volumes.iter().any(|volume| volume.name == *name);
    let is_local = |name: &Name| pod.template.local_volumes.iter().any(|volume| volume.name == *name);
    mounts.find(|mount| !is_assigned(&mount.volume) && !is_local(&mount.volume)).map(|mount| &mount.volume)
}

fn spec<'a>(pod: Option<&'a Arc<AssignedPod>>, container: &Name) -> Option<&'a Container> {
    pod?.template.every_container().find(|c| c.name == *container)
}
