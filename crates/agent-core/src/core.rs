//! The control logic of an agent: compares the assignment with the pods on this node, and talks to the server of the
//! current session.
//!
//! Each step records one input, then handles the pods that it concerns: it ends pods, starts others, and reports
//! changes. Nothing is started while a pod of a former assignment is still running.

use crate::csi_calls::{self, CsiEvent};
use crate::ledger::Ledger;
use crate::lookout::LookoutPlan;
use crate::message::{CloseCause, Config, Failure, Input, LivePod, Output};
use crate::outbox::Outbox;
use crate::patience::Patience;
use crate::pod::{NodeFacts, Pod, REMOVE_RETRY_MS};
use crate::pods::Pods;
use crate::value_sources::ValueSources;
use domain::agent::{
    AssignedConfig, AssignedPod, Assignment, AssignmentChange, FromAgent, INVALID_NODE_NAME, ToAgent, VolumeRemoval,
    silence_ms_max,
};
use domain::config::ConfigKind;
use domain::id::{BootId, Fence, Incarnation, Key, Name, Revision, Uid, VolumeName};
use domain::roll_call::{Inventory, Seen};
use mutants::{Mutant, is_on};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The time after the grace of the pods for which an agent that shuts down waits until the control plane has received
/// their end.
pub const SHUTDOWN_REPORT_MS_MAX: u64 = 5_000;

/// The ledger is saved at most so often only because the control plane has a newer state.
const SEEN_SAVE_MS: u64 = 300_000;

/// How long an agent waits for its registration at a server that has answered. Thousands of agents may be ahead of it, or the disks
/// may be slow. If they all gave up and connected again, none would get through. The lookout keeps the lease meanwhile.
const REGISTRATION_MS_MAX: u64 = 15_000;

/// A link is slow if the first response of a server takes so long.
const SLOW_ANSWER_MS: u64 = 1_000;
/// How long an agent with [extended patience](Patience) waits for that response.
const SLOW_ANSWER_MS_MAX: u64 = 6_000;

/// The control logic of an agent.
#[derive(Clone, Debug)]
pub struct AgentCore {
    config: Config,
    /// Shared with the shell, which writes it to disk and compares it with the next one.
    ledger: Arc<Ledger>,
    pods: Pods,
    removals: BTreeMap<VolumeName, Removal>,
    outbox: Outbox,
    session: SessionState,
    /// `None` while the node has no lease to keep: it is new, or its registration was refused.
    lookout: Option<LookoutPlan>,
    /// The time between two heartbeats: the configured one, or a longer one that the leader has asked for.
    heartbeat_ms: u64,
    /// The present session does not time out before this time.
    waits_until_ms: u64,
    /// When the present session was opened, until its server responds.
    unanswered_since_ms: Option<u64>,
    patience: Patience,
    /// On a slow link, the time of the next heartbeat before the registration is confirmed. If the agent waited for that, both sides
    /// would receive nothing for a round trip, and give up.
    early_heartbeat_at_ms: Option<u64>,
    /// The pods that the last registration listed as running. The control plane waits for the end of those that are not
    /// assigned.
    registered_pods: BTreeSet<Uid>,
    /// Whether the description of the node has changed since the last registration.
    is_registration_outdated: bool,
    shutdown: Option<Shutdown>,
    stepped_at_ms: u64,
    /// The last revision that was saved because of a heartbeat, and the time of that.
    seen_saved: (Revision, u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SessionState {
    Closed,
    /// Connected. The registration may have to wait for the pods of a former boot.
    Open,
    Registering {
        last_message_at_ms: u64,
    },
    Registered {
        last_message_at_ms: u64,
        heartbeat_at_ms: u64,
        /// The revision of the last assignment in this session.
        assigned: Option<Revision>,
    },
}

/// The state of a shutdown of the machine.
#[derive(Clone, Copy, Debug)]
struct Shutdown {
    grace_ms: u64,
    /// The agent ends at this time at the latest.
    until_ms: u64,
    /// Whether the control plane has confirmed that it knows of the shutdown.
    is_known: bool,
    is_over: bool,
}

impl Shutdown {
    /// Stops a pod, as if its deletion had been requested.
    fn stop(&self, pod: &mut Arc<AssignedPod>) {
        let grace_ms = self.grace_ms.min(pod.template.grace_ms);
        stop_within(pod, grace_ms);
    }
}

/// Sets the time within which a pod must end, unless it has to end sooner.
fn stop_within(pod: &mut Arc<AssignedPod>, grace_ms: u64) {
    let pod = Arc::make_mut(pod);
    pod.stop_within_ms = Some(pod.stop_within_ms.map_or(grace_ms, |within_ms| within_ms.min(grace_ms)));
}

#[derive(Clone, Debug, Default)]
struct Removal {
    volume: VolumeRemoval,
    is_in_flight: bool,
    /// The volume was removed from the assignment while the request was running: a failure is not retried.
    is_dropped: bool,
    /// The running request is for a former volume of this name, so its result does not count.
    is_outdated: bool,
    next_at_ms: u64,
}

impl AgentCore {
    /// Continues from the ledger of the former agent of this node, and from `live`: the pods found on the node, running
    /// or not. Nothing happens before the first step.
    #[must_use]
    pub fn recover(mut config: Config, mut ledger: Ledger, live: Vec<LivePod>) -> Self {
        if ledger.directory_id != Name::default() {
            config.registration.directory_id.clone_from(&ledger.directory_id);
        }
        if ledger.boot_id != config.registration.boot_id {
            config.registration.former_boot.clone_from(&ledger.boot_id);
            ledger.note_ended_boot();
            ledger.csi_calls.clear();
            // The pods of the former boot are not adopted: a new boot proves that their processes have ended.
            if !is_on(Mutant::FormerBootResumed) {
                ledger.pods.clear();
                ledger.configs.clear();
            }
        }
        csi_calls::lose_running(&mut ledger.csi_calls);
        let mut pods = Pods::default();
        ledger.pods.values().for_each(|pod| pods.assign(pod));
        for found in live {
            let pod = match ledger.pods.get(&found.uid) {
                Some(pod) => Pod::adopted(Arc::clone(pod), &found),
                None => Pod::leftover(found.uid),
            };
            pods.put(found.uid, pod);
        }
        Self {
            heartbeat_ms: config.heartbeat_ms,
            lookout: (ledger.incarnation != Incarnation::default())
                .then(|| LookoutPlan::expecting(0, config.heartbeat_ms)),
            waits_until_ms: 0,
            unanswered_since_ms: None,
            patience: Patience::default(),
            early_heartbeat_at_ms: None,
            config,
            ledger: Arc::new(ledger),
            pods,
            removals: BTreeMap::new(),
            outbox: Outbox::default(),
            session: SessionState::Closed,
            registered_pods: BTreeSet::new(),
            is_registration_outdated: false,
            shutdown: None,
            stepped_at_ms: 0,
            seen_saved: (Revision(0), 0),
        }
    }

    /// Processes an input, and returns the outputs in the order in which they must be executed.
    #[must_use]
    pub fn step(&mut self, now_ms: u64, input: Input) -> Vec<Output> {
        self.step_before(now_ms, input, None)
    }

    /// The same, for a caller that will process `next` at once. Inputs about different pods then share one report, which is one
    /// change for the servers. Two inputs about one pod do not, so that the servers see both states.
    #[must_use]
    pub fn step_before(&mut self, now_ms: u64, input: Input, next: Option<&Input>) -> Vec<Output> {
        let mut out = Vec::new();
        match input {
            Input::Tick => {}
            Input::SessionOpened => self.on_session_opened(now_ms),
            Input::ServerAnswered => self.on_server_answered(now_ms),
            Input::SessionClosed => self.session = SessionState::Closed,
            Input::Receiving => {
                if let SessionState::Registering { last_message_at_ms }
                | SessionState::Registered { last_message_at_ms, .. } = &mut self.session
                {
                    *last_message_at_ms = now_ms;
                }
            }
            Input::ShutDown { grace_ms } => self.on_shut_down(now_ms, grace_ms, &mut out),
            Input::FromServer(message) => self.on_server(now_ms, message, &mut out),
            Input::VolumeRemoved { volume, result } => self.on_volume_removed(now_ms, volume, result, &mut out),
            Input::DriversChanged { drivers, labels } => {
                let registration = &mut self.config.registration;
                self.is_registration_outdated |= registration.csi_drivers != drivers || registration.labels != labels;
                registration.csi_drivers = drivers;
                registration.labels = labels;
            }
            Input::FeatureChanged { key, text } => {
                self.is_registration_outdated |= self.config.registration.info.insert(key, text.clone()) != Some(text);
            }
            Input::RecordCsiCalls { request, storage, events } => self.on_csi(request, &storage, &events, &mut out),
            Input::PodCleaned { uid } => self.on_pod_cleaned(now_ms, uid),
            _ => {
                if let Some(pod) = input.pod().and_then(|uid| self.pods.wake(uid)) {
                    pod.on_change(now_ms, input, &self.config.settings);
                }
            }
        }
        self.advance(now_ms, &mut out);
        let delays_report = next.and_then(Input::pod).is_some_and(|uid| !self.outbox.has_unsent(uid));
        self.update_session(now_ms, delays_report, &mut out);
        self.end_if_shut_down(now_ms, &mut out);
        self.stepped_at_ms = now_ms;
        out
    }

    /// The configuration, with the id of the data directory that the ledger has.
    #[must_use]
    pub const fn config(&self) -> &Config {
        &self.config
    }

    /// The plan for the lookout. The shell passes it on after each step, before it executes the outputs.
    #[must_use]
    pub const fn lookout(&self) -> Option<LookoutPlan> {
        self.lookout
    }

    /// When to call [`Self::step`] with [`Input::Tick`] if no other input comes before.
    #[must_use]
    pub fn next_tick_at_ms(&self) -> Option<u64> {
        let removals = self.removals.values().filter(|r| !r.is_in_flight).map(|r| r.next_at_ms);
        let session = match self.session {
            SessionState::Closed | SessionState::Open => None,
            SessionState::Registering { last_message_at_ms } => {
                Some(self.times_out_at_ms(last_message_at_ms).min(self.early_heartbeat_at_ms.unwrap_or(u64::MAX)))
            }
            SessionState::Registered { last_message_at_ms, heartbeat_at_ms, .. } => {
                let resend = self.outbox.next_at_ms().unwrap_or(u64::MAX);
                Some(self.times_out_at_ms(last_message_at_ms).min(heartbeat_at_ms).min(resend))
            }
        };
        let shutdown = self.shutdown.map(|shutdown| shutdown.until_ms);
        // If something was due at the last step and was not done, it waits for an input and not for time.
        self.pods
            .next_at_ms()
            .into_iter()
            .chain(removals)
            .chain(session)
            .chain(shutdown)
            .filter(|at_ms| self.stepped_at_ms < *at_ms)
            .min()
    }

    fn on_session_opened(&mut self, now_ms: u64) {
        self.session = SessionState::Open;
        self.waits_until_ms = if self.patience.is_extended() { now_ms + SLOW_ANSWER_MS_MAX } else { 0 };
        self.unanswered_since_ms = Some(now_ms);
        self.early_heartbeat_at_ms = None;
    }

    fn on_server_answered(&mut self, now_ms: u64) {
        self.waits_until_ms = now_ms + REGISTRATION_MS_MAX;
        let Some(since_ms) = self.unanswered_since_ms.take() else { return };
        let is_slow = now_ms >= since_ms + SLOW_ANSWER_MS;
        self.patience.note(is_slow);
        self.early_heartbeat_at_ms = is_slow.then_some(now_ms + self.heartbeat_ms.max(1));
    }

    fn on_server(&mut self, now_ms: u64, message: ToAgent, out: &mut Vec<Output>) {
        match &mut self.session {
            SessionState::Closed | SessionState::Open => return,
            SessionState::Registering { last_message_at_ms } | SessionState::Registered { last_message_at_ms, .. } => {
                *last_message_at_ms = now_ms;
            }
        }
        match message {
            ToAgent::Registered { incarnation } => self.on_registered(now_ms, incarnation, out),
            ToAgent::HeartbeatAcked { sent_at_ms, seen, heartbeat_ms } => {
                self.set_heartbeat(sent_at_ms, heartbeat_ms);
                if let Some(plan) = &mut self.lookout {
                    plan.on_response(now_ms, sent_at_ms, self.heartbeat_ms);
                }
                self.on_heartbeat_acked(now_ms, seen, out);
            }
            ToAgent::RollCall => self.on_roll_call(now_ms, out),
            ToAgent::ReportAcked { number } => self.outbox.on_acked(number),
            ToAgent::Assign(assignment) => self.on_assigned(assignment, out),
            ToAgent::Change(change) => self.on_changed(change, out),
            ToAgent::Redirect { leader } => self.close(leader, "redirected".to_owned(), out),
            ToAgent::Refused { reason } => self.refuse(&reason, out),
            ToAgent::KnownIn { boot_id } => self.on_known_in(now_ms, boot_id, out),
        }
    }

    fn on_registered(&mut self, now_ms: u64, incarnation: Incarnation, out: &mut Vec<Output>) {
        if incarnation < self.ledger.incarnation {
            let known = self.ledger.incarnation;
            self.close(None, format!("the server grants incarnation {incarnation} after {known}"), out);
            return;
        }
        if self.ledger.incarnation < incarnation {
            Arc::make_mut(&mut self.ledger).incarnation = incarnation;
            self.save_ledger(out);
        }
        self.waits_until_ms = 0;
        self.unanswered_since_ms = None;
        self.outbox.on_session();
        self.lookout.get_or_insert(LookoutPlan::expecting(now_ms, self.heartbeat_ms));
        self.session = SessionState::Registered { last_message_at_ms: now_ms, heartbeat_at_ms: now_ms, assigned: None };
    }

    /// Takes the interval that the leader has renewed the lease for, from the heartbeat that was sent at this time.
    fn set_heartbeat(&mut self, sent_at_ms: u64, asked_ms: u64) {
        let heartbeat_ms = self.config.heartbeat_ms.max(asked_ms);
        if std::mem::replace(&mut self.heartbeat_ms, heartbeat_ms) != heartbeat_ms
            && let SessionState::Registered { heartbeat_at_ms, .. } = &mut self.session
        {
            *heartbeat_at_ms = sent_at_ms.saturating_add(heartbeat_ms);
        }
    }

    fn on_heartbeat_acked(&mut self, now_ms: u64, seen: Seen, out: &mut Vec<Output>) {
        // To the servers, a revision after a roll call means that the agent follows an assignment from after it.
        if !matches!(self.session, SessionState::Registered { assigned: Some(_), .. }) {
            return;
        }
        self.note_seen(seen);
        let (saved, saved_at_ms) = self.seen_saved;
        if saved < seen.revision && saved_at_ms + SEEN_SAVE_MS <= now_ms {
            self.seen_saved = (seen.revision, now_ms);
            self.save_ledger(out);
        }
    }

    fn note_seen(&mut self, seen: Seen) {
        if self.ledger.seen.revision < seen.revision {
            Arc::make_mut(&mut self.ledger).seen = seen;
        }
    }

    /// The control plane has lost changes, and asks for the pods of this node.
    fn on_roll_call(&mut self, now_ms: u64, out: &mut Vec<Output>) {
        if !matches!(self.session, SessionState::Registering { .. }) {
            return;
        }
        for uid in self.ledger.pods.keys() {
            self.pods.wake(*uid).into_iter().for_each(Pod::forget_report);
        }
        let pods = self.pods.iter().filter_map(|(uid, pod)| Some((uid, pod.digest_if_active()?))).collect();
        self.register(now_ms, Some(Inventory { pods, fences: self.ledger.fences.clone() }), out);
    }

    /// The control plane knows this node in another boot. If this agent remembers that boot, its processes are dead, and
    /// the registration is repeated with it as the predecessor. Otherwise another machine may use the name and be alive.
    fn on_known_in(&mut self, now_ms: u64, boot_id: BootId, out: &mut Vec<Output>) {
        if !matches!(self.session, SessionState::Registering { .. }) {
            return;
        }
        if self.config.registration.former_boot == boot_id {
            self.refuse(&format!("boot {boot_id} was named, and is asked for again"), out);
            return;
        }
        // A simulated agent has no directory, and no process that could have outlived its boot.
        let has_directory = self.config.registration.directory_id != Name::default();
        if has_directory && !self.ledger.former_boots.contains(&boot_id) && !is_on(Mutant::UnknownBootNamed) {
            let node = &self.config.node;
            let reason = format!(
                "node {node} is known in boot {boot_id}, which this agent does not remember: another machine may use the name, \
                 or the data directory is new. Choose another name, or, if no process of that boot is left: holdfast delete node {node}"
            );
            self.refuse(&reason, out);
            return;
        }
        self.config.registration.former_boot = boot_id;
        self.register(now_ms, None, out);
    }

    /// Handles a complete assignment by computing its difference to the current one.
    fn on_assigned(&mut self, assignment: Assignment, out: &mut Vec<Output>) {
        let offered = (assignment.incarnation, assignment.revision);
        let is_stale = offered < (self.ledger.incarnation, self.ledger.revision);
        let SessionState::Registered { assigned, .. } = &mut self.session else { return };
        if is_stale {
            return;
        }
        *assigned = Some(assignment.revision);
        let pods: BTreeSet<Uid> = assignment.pods.iter().map(|pod| pod.uid).collect();
        let configs: BTreeSet<_> = assignment.configs.iter().map(|known| (known.kind, &known.config)).collect();
        let removals: BTreeSet<_> = assignment.removals.iter().map(|removal| &removal.volume).collect();
        let known_configs = self.ledger.configs.keys();
        let change = AssignmentChange {
            base: self.ledger.revision,
            revision: assignment.revision,
            gone_pods: self.pods.iter().map(|(uid, _)| uid).filter(|uid| !pods.contains(uid)).collect(),
            gone_removals: self.removals.keys().filter(|volume| !removals.contains(volume)).cloned().collect(),
            gone_configs: known_configs.filter(|(kind, config)| !configs.contains(&(*kind, config))).cloned().collect(),
            pods: assignment.pods,
            removals: assignment.removals,
            configs: assignment.configs,
            is_shutting_down: assignment.is_shutting_down,
            seen: assignment.seen,
        };
        self.apply_change(change, out);
    }

    /// Handles a change of the assignment. The server sends the complete assignment first, and every change after it.
    /// If a change has another base revision, the session is closed, and starts again with a complete assignment.
    fn on_changed(&mut self, change: AssignmentChange, out: &mut Vec<Output>) {
        let SessionState::Registered { assigned, .. } = &mut self.session else { return };
        if *assigned != Some(change.base) {
            let known = assigned.map_or_else(|| "nothing".to_owned(), |revision| format!("revision {revision}"));
            let reason = format!("the assignment of revision {} was changed, and {known} is known here", change.base);
            self.close(None, reason, out);
            return;
        }
        *assigned = Some(change.revision);
        self.apply_change(change, out);
    }

    /// Applies a change. Checks only the objects that it contains.
    fn apply_change(&mut self, change: AssignmentChange, out: &mut Vec<Output>) {
        if let Some(shutdown) = &mut self.shutdown {
            shutdown.is_known = change.is_shutting_down;
        }
        let mut has_changed = false;
        for uid in change.gone_pods {
            has_changed |= self.drop_pod(uid);
        }
        for pod in change.pods {
            has_changed |= self.take_pod(pod);
        }
        has_changed |= self.take_configs(change.gone_configs, change.configs);
        Arc::make_mut(&mut self.ledger).revision = change.revision;
        self.note_seen(change.seen);
        // If only the revision differs, the ledger need not be saved: its content is the same as before.
        if has_changed && !is_on(Mutant::LedgerNotSaved) {
            self.save_ledger(out);
        }
        self.take_removals(change.gone_removals, change.removals);
    }

    /// Returns whether the ledger has changed, as the next two functions do.
    fn drop_pod(&mut self, uid: Uid) -> bool {
        let was_unreported = self.outbox.drop_pod(uid);
        // The control plane may have counted the pod among the leftovers before it received the report of its end.
        if self.pods.unassign(uid) && (was_unreported || self.registered_pods.remove(&uid)) {
            self.outbox.put_ended(uid);
        }
        Arc::make_mut(&mut self.ledger).pods.remove(&uid).is_some()
    }

    fn take_pod(&mut self, mut pod: Arc<AssignedPod>) -> bool {
        if let Some(shutdown) = &self.shutdown {
            shutdown.stop(&mut pod);
        }
        let known = self.ledger.pods.get(&pod.uid);
        // A stop that has started is not cancelled. The control plane may not know of it, if a former agent of this
        // boot had started a shutdown. And the next agent must not start a pod that was already reported as ended.
        if let Some(grace_ms) = known.and_then(|known| known.stop_within_ms) {
            stop_within(&mut pod, grace_ms);
        }
        // The same holds for a pod that has finished, whose volumes another node may have by now.
        if known.is_some_and(|known| known.is_finished) && !pod.is_finished {
            Arc::make_mut(&mut pod).is_finished = true;
        }
        if known == Some(&pod) {
            return false;
        }
        let ledger = Arc::make_mut(&mut self.ledger);
        for volume in &pod.volumes {
            let highest = ledger.fences.entry(volume.volume.clone()).or_insert(Fence(0));
            *highest = volume.fence.max(*highest);
        }
        self.pods.assign(&pod);
        ledger.pods.insert(pod.uid, pod);
        true
    }

    fn take_configs(&mut self, gone: Vec<(ConfigKind, Key)>, configs: Vec<AssignedConfig>) -> bool {
        let known = &self.ledger.configs;
        let is_new = |(key, spec): &((ConfigKind, Key), _)| known.get(key) != Some(spec);
        let new: Vec<_> = configs.into_iter().map(|c| ((c.kind, c.config), c.spec)).filter(is_new).collect();
        let touched: BTreeSet<_> = gone.iter().chain(new.iter().map(|(key, _)| key)).cloned().collect();
        if touched.is_empty() {
            return false;
        }
        self.pods.wake_readers(&touched);
        let ledger = Arc::make_mut(&mut self.ledger);
        for key in &gone {
            ledger.configs.remove(key);
        }
        ledger.configs.extend(new);
        true
    }

    fn take_removals(&mut self, gone: Vec<VolumeName>, removals: Vec<VolumeRemoval>) {
        for volume in gone {
            match self.removals.get_mut(&volume) {
                Some(removal) if removal.is_in_flight => removal.is_dropped = true,
                Some(_) | None => drop(self.removals.remove(&volume)),
            }
        }
        for volume in removals.into_iter().filter(|removal| !self.outbox.has_removed(&removal.volume)) {
            let removal = self.removals.entry(volume.volume.clone()).or_default();
            removal.is_outdated |= removal.is_in_flight && removal.volume != volume;
            removal.is_dropped = false;
            removal.volume = volume;
        }
    }

    fn save_ledger(&self, out: &mut Vec<Output>) {
        out.push(Output::SaveLedger(Arc::clone(&self.ledger)));
    }

    fn on_volume_removed(
        &mut self,
        now_ms: u64,
        volume: VolumeName,
        result: Result<(), Failure>,
        out: &mut Vec<Output>,
    ) {
        let is_outdated =
            self.removals.get_mut(&volume).is_some_and(|removal| std::mem::take(&mut removal.is_outdated));
        if result.is_err() || is_outdated {
            self.removals.retain(|name, removal| *name != volume || !removal.is_dropped);
            if let Some(removal) = self.removals.get_mut(&volume) {
                removal.is_in_flight = false;
                removal.next_at_ms = now_ms + REMOVE_RETRY_MS;
            }
            return;
        }
        self.removals.remove(&volume);
        // A new volume with the same name would start with lower fences.
        if Arc::make_mut(&mut self.ledger).fences.remove(&volume).is_some() {
            self.save_ledger(out);
        }
        self.outbox.put_removed_volume(volume);
    }

    fn on_csi(&mut self, request: u64, storage: &Name, events: &[CsiEvent], out: &mut Vec<Output>) {
        let mut open = self.ledger.csi_calls.clone();
        for event in events {
            csi_calls::apply(&mut open, storage, event);
        }
        if open != self.ledger.csi_calls {
            Arc::make_mut(&mut self.ledger).csi_calls.clone_from(&open);
            self.save_ledger(out);
        }
        open.retain(|calls| calls.storage == *storage);
        out.push(Output::CsiCallsRecorded { request, open });
    }

    fn on_pod_cleaned(&mut self, now_ms: u64, uid: Uid) {
        let Some(pod) = self.pods.wake(uid) else { return };
        pod.on_change(now_ms, Input::PodCleaned { uid }, &self.config.settings);
        if pod.is_leftover() && !pod.is_here() {
            self.pods.forget(uid);
            self.registered_pods.remove(&uid);
            self.outbox.put_ended(uid);
        }
    }

    fn advance(&mut self, now_ms: u64, out: &mut Vec<Output>) {
        let sources = ValueSources { config: &self.config, configs: &self.ledger.configs };
        let facts = NodeFacts { fences: &self.ledger.fences, sources, is_shutting_down: self.shutdown.is_some() };
        self.pods.advance(now_ms, &facts, &mut self.outbox, out);
        let may_begin = self.pods.may_begin();
        for (volume, removal) in &mut self.removals {
            let is_due = may_begin && !removal.is_in_flight && removal.next_at_ms <= now_ms;
            if is_due && !self.pods.iter().any(|(_, pod)| pod.is_here() && pod.uses(volume)) {
                removal.is_in_flight = true;
                out.push(Output::RemoveVolume(removal.volume.clone()));
            }
        }
    }

    fn update_session(&mut self, now_ms: u64, delays_report: bool, out: &mut Vec<Output>) {
        let is_assigned = matches!(self.session, SessionState::Registered { assigned: Some(_), .. });
        if self.session == SessionState::Open && self.is_former_boot_over()
            || is_assigned && self.is_registration_outdated
        {
            self.register(now_ms, None, out);
        }
        match self.session {
            SessionState::Closed | SessionState::Open => {}
            SessionState::Registering { last_message_at_ms } => {
                if self.early_heartbeat_at_ms.is_some_and(|at_ms| at_ms <= now_ms) {
                    self.early_heartbeat_at_ms = Some(self.send_heartbeat(now_ms, out));
                }
                self.close_if_silent(now_ms, last_message_at_ms, out);
            }
            SessionState::Registered { last_message_at_ms, heartbeat_at_ms, assigned } => {
                if heartbeat_at_ms <= now_ms {
                    let heartbeat_at_ms = self.send_heartbeat(now_ms, out);
                    self.session = SessionState::Registered { last_message_at_ms, heartbeat_at_ms, assigned };
                }
                if !delays_report {
                    out.extend(self.outbox.take_due(now_ms, self.ledger.incarnation).map(Output::Send));
                }
                self.close_if_silent(now_ms, last_message_at_ms, out);
            }
        }
    }

    /// Returns the time of the next heartbeat.
    fn send_heartbeat(&self, now_ms: u64, out: &mut Vec<Output>) -> u64 {
        let shutdown_within_ms = self.shutdown.map(|shutdown| shutdown.grace_ms);
        out.push(Output::Send(FromAgent::Heartbeat { sent_at_ms: now_ms, shutdown_within_ms, looks_for_leader: true }));
        now_ms + self.heartbeat_ms.max(1)
    }

    fn register(&mut self, now_ms: u64, inventory: Option<Inventory>, out: &mut Vec<Output>) {
        self.is_registration_outdated = false;
        let mut registration = self.config.registration.clone();
        let is_noted =
            self.ledger.boot_id == registration.boot_id && self.ledger.directory_id == registration.directory_id;
        if !is_noted {
            let ledger = Arc::make_mut(&mut self.ledger);
            ledger.boot_id.clone_from(&registration.boot_id);
            ledger.directory_id.clone_from(&registration.directory_id);
            self.save_ledger(out);
        }
        // An answer to a roll call includes the pods that wait, because they may start before the next assignment arrives.
        let listed = self.pods.iter().filter(|(_, pod)| pod.is_here() || inventory.is_some());
        let running: Vec<Uid> = listed.map(|(uid, _)| uid).collect();
        registration.memory = Some(Arc::new(self.ledger.memory(inventory)));
        self.registered_pods = running.iter().copied().collect();
        self.session = SessionState::Registering { last_message_at_ms: now_ms };
        let node = self.config.node.clone();
        out.push(Output::Send(FromAgent::Register { node, registration, running, takes_changes: true }));
    }

    /// Stops all pods. The next heartbeat, which becomes due now, reports the shutdown. A second call has no effect.
    fn on_shut_down(&mut self, now_ms: u64, grace_ms: u64, out: &mut Vec<Output>) {
        if self.shutdown.is_some() {
            return;
        }
        let until_ms = now_ms.saturating_add(grace_ms).saturating_add(SHUTDOWN_REPORT_MS_MAX);
        let shutdown = Shutdown { grace_ms, until_ms, is_known: false, is_over: false };
        if !self.ledger.pods.is_empty() {
            // If this agent dies now, the next one must not start pods whose end may already have been reported.
            for pod in Arc::make_mut(&mut self.ledger).pods.values_mut() {
                shutdown.stop(pod);
                self.pods.assign(pod);
            }
            self.save_ledger(out);
        }
        self.shutdown = Some(shutdown);
        if let SessionState::Registered { heartbeat_at_ms, .. } = &mut self.session {
            *heartbeat_at_ms = now_ms;
        }
    }

    /// Ends the agent once no pod is left, and the control plane knows that and will assign no more. If it still
    /// expected a pod here when the heartbeats stop, that pod would be held.
    fn end_if_shut_down(&mut self, now_ms: u64, out: &mut Vec<Output>) {
        let Some(shutdown) = self.shutdown.as_mut().filter(|shutdown| !shutdown.is_over) else { return };
        let is_empty = self.ledger.pods.is_empty() && !self.pods.iter().any(|(_, pod)| pod.is_here());
        if (shutdown.is_known && is_empty) || shutdown.until_ms <= now_ms {
            shutdown.is_over = true;
            out.push(Output::End);
        }
    }

    /// Whether the pods of a former boot have ended. This must be true before the agent registers with a new boot,
    /// because that tells the control plane that they have.
    fn is_former_boot_over(&self) -> bool {
        self.ledger.boot_id == self.config.registration.boot_id
            || self.pods.is_empty()
            || is_on(Mutant::FormerBootResumed)
    }

    fn times_out_at_ms(&self, last_message_at_ms: u64) -> u64 {
        self.waits_until_ms.max(last_message_at_ms + silence_ms_max(self.heartbeat_ms))
    }

    fn close_if_silent(&mut self, now_ms: u64, last_message_at_ms: u64, out: &mut Vec<Output>) {
        if self.times_out_at_ms(last_message_at_ms) <= now_ms {
            if self.unanswered_since_ms.take().is_some() {
                self.patience.note(true);
            }
            self.close(None, format!("nothing heard for {} ms", now_ms - last_message_at_ms), out);
        }
    }

    fn close(&mut self, leader: Option<u64>, reason: String, out: &mut Vec<Output>) {
        self.session = SessionState::Closed;
        out.push(Output::CloseSession { leader, reason, cause: CloseCause::Ordinary });
    }

    /// Ends a session in which the node cannot be registered.
    fn refuse(&mut self, reason: &str, out: &mut Vec<Output>) {
        self.session = SessionState::Closed;
        self.lookout = None;
        // Servers send only a sentence.
        let cause = if reason.starts_with(INVALID_NODE_NAME) { CloseCause::InvalidName } else { CloseCause::Refused };
        let reason = format!("registration refused: {reason}");
        out.push(Output::CloseSession { leader: None, reason, cause });
    }
}
