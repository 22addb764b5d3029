//! The node service of the CSI driver, and the part of an agent's shell that calls it. This mirrors `agent/src/csi/volumes/calls.rs`.
//! A slow call goes on after its agent has died, and mounts the volume unless the driver is restarted first. The driver has no
//! staging, and responds with `ABORTED` only in every second seed.

use super::agent::{AgentEvent, PodAction};
use super::csi::CsiEvent;
use super::{Event, World};
use agent_core::{CsiCall, CsiEvent as CallEvent, CsiResponse, Failure, Input, only_waiting_helps};
use domain::agent::{AssignedPod, AssignedVolume};
use domain::csi::MountCalls;
use domain::id::{Name, Uid, VolumeName};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const SLOW_CALL_PERMILLE: u32 = 200;
/// Of a thousand attempts to unmount that wait for a call, so many make a person restart the driver.
const DRIVER_RESTART_PERMILLE: u32 = 20;
const PUBLISH: &str = "NodePublishVolume";
const UNPUBLISH: &str = "NodeUnpublishVolume";
/// The request of events whose response no task waits for. Other requests have the uid of their pod.
const NO_REQUEST: u64 = u64::MAX;

/// The driver on one machine.
#[derive(Debug, Default)]
pub(super) struct NodeService {
    /// Which start of the driver this is.
    life: u64,
    last_call: u64,
    running: BTreeMap<u64, Publication>,
    mounts: BTreeSet<(Uid, VolumeName)>,
}

/// A running call.
#[derive(Debug)]
struct Publication {
    pod: Arc<AssignedPod>,
    volume: AssignedVolume,
    /// The start of the agent that has sent it.
    agent_life: u64,
}

impl NodeService {
    /// Ends the driver and its mounts with the machine.
    pub(super) fn power_off(&mut self) {
        self.life += 1;
        self.running.clear();
        self.mounts.clear();
    }

    pub(super) fn unmount_all(&mut self, uid: Uid) {
        self.mounts.retain(|(user, _)| *user != uid);
    }

    fn process(&self) -> Name {
        format!("driver-{}", self.life).into()
    }

    fn call(&self, method: &str, uid: Uid, volume: &VolumeName) -> CsiCall {
        CsiCall { method: method.into(), path: path(uid, volume), process: self.process() }
    }

    fn is_mounted(&self, uid: Uid, volume: &VolumeName) -> bool {
        self.mounts.contains(&(uid, volume.clone()))
    }

    fn is_busy_with(&self, volume: &VolumeName) -> bool {
        self.running.values().any(|call| call.volume.volume == *volume)
    }

    /// The events that a look at the driver and at a path gives.
    fn observe(&self, open: &[MountCalls], uid: Uid, volume: &VolumeName) -> Vec<CallEvent> {
        let ended = open.iter().filter(|calls| calls.process != self.process());
        let mut events: Vec<_> = ended.map(|calls| CallEvent::DriverEnded { process: calls.process.clone() }).collect();
        events.push(CallEvent::Observed { path: path(uid, volume), is_mounted: self.is_mounted(uid, volume) });
        events
    }
}

fn path(uid: Uid, volume: &VolumeName) -> Name {
    format!("{uid}/{volume}").into()
}

impl World<'_> {
    fn node_service(&mut self, node: u64) -> &mut NodeService {
        &mut self.machines.get_mut(&node).expect("invariant: no machine is removed").csi
    }

    fn saved_calls(&mut self, node: u64) -> Vec<MountCalls> {
        self.agent(node).map(|agent| agent.saved_ledger().csi_calls.clone()).unwrap_or_default()
    }

    fn record_calls(&mut self, node: u64, request: u64, volume: &VolumeName, events: Vec<CallEvent>) {
        self.give_agent(node, Input::RecordCsiCalls { request, storage: volume.as_str().into(), events });
    }

    fn aborts_call_for(&mut self, node: u64, volume: &VolumeName) -> bool {
        self.setup.seed.is_multiple_of(2) && self.node_service(node).is_busy_with(volume)
    }

    /// Whether the attachment of a volume needs a call. A volume that a container has used is only checked.
    pub(super) fn needs_mount_call(&mut self, node: u64, uid: Uid, volume: &AssignedVolume) -> bool {
        let is_used = self.machines[&node].pods.get(&uid).is_some_and(|dir| !dir.attempts.is_empty());
        volume.csi.is_some() && !(is_used && self.node_service(node).is_mounted(uid, &volume.volume))
    }

    /// Records a call. The task of the pod keeps the action until the call returns.
    pub(super) fn begin_mount_call(&mut self, node: u64, pod: Arc<AssignedPod>, volume: AssignedVolume) {
        let uid = pod.uid;
        let name = volume.volume.clone();
        let open = self.saved_calls(node);
        let Some(machine) = self.machines.get_mut(&node) else { return };
        machine.pods.entry(uid).or_default();
        let mut events = machine.csi.observe(&open, uid, &name);
        let is_mounted = machine.csi.is_mounted(uid, &name);
        let call = machine.csi.call(PUBLISH, uid, &name);
        events.push(CallEvent::MountBegins { call: call.clone(), is_mounted });
        let Some(task) = self.task(node, uid) else { return };
        task.current = Some(PodAction::Attach { pod, volume });
        task.csi_call = Some(call);
        self.record_calls(node, uid.0, &name, events);
    }

    /// Sends the call that the ledger has now.
    pub(super) fn on_calls_recorded(&mut self, node: u64, request: u64) {
        let Some(task) = self.task(node, Uid(request)) else { return };
        let (Some(PodAction::Attach { pod, volume }), Some(call)) = (task.current.clone(), task.csi_call.clone())
        else {
            return;
        };
        if call.process != self.node_service(node).process() {
            return self.return_call(node, pod.uid, CsiResponse::Deferred, Err(refusal("the driver has restarted")));
        }
        if self.aborts_call_for(node, &volume.volume) {
            self.tally("CSI call aborted");
            return self.return_call(node, pod.uid, CsiResponse::Aborted, Err(refusal("an operation is pending")));
        }
        let delay_ms = self.draw_lateness(SLOW_CALL_PERMILLE, "slow CSI call").unwrap_or(0);
        let agent_life = self.machines[&node].life;
        let service = self.node_service(node);
        service.last_call += 1;
        let call = service.last_call;
        service.running.insert(call, Publication { pod, volume, agent_life });
        self.after(delay_ms, Event::Csi(CsiEvent::Publish { node, call }));
    }

    /// A call takes effect.
    pub(super) fn finish_mount_call(&mut self, node: u64, call: u64) {
        let Some(Publication { pod, volume, agent_life }) = self.node_service(node).running.remove(&call) else {
            return;
        };
        let is_awaited = agent_life == self.machines[&node].life;
        let result = self.attach(node, &pod, &volume);
        if result.is_ok() {
            self.node_service(node).mounts.insert((pod.uid, volume.volume.clone()));
        }
        if is_awaited {
            let response = if result.is_ok() { CsiResponse::Success } else { CsiResponse::Failure };
            self.return_call(node, pod.uid, response, result);
        } else {
            self.tally("CSI call outlived its agent");
        }
    }

    /// The response reaches the task of the pod, unless the agent stands still.
    fn return_call(&mut self, node: u64, uid: Uid, response: CsiResponse, result: Result<(), Failure>) {
        let life = self.machines[&node].life;
        self.after(0, Event::Agent(node, life, AgentEvent::CsiReturned { uid, response, result }));
    }

    pub(super) fn on_call_returned(&mut self, node: u64, uid: Uid, response: CsiResponse, result: Result<(), Failure>) {
        let Some(task) = self.task(node, uid) else { return };
        let (Some(PodAction::Attach { volume, .. }), Some(call)) = (task.current.take(), task.csi_call.take()) else {
            unreachable!("the task waits for its call");
        };
        self.record_calls(node, NO_REQUEST, &volume.volume, vec![CallEvent::Returned { call, response }]);
        let result = result.map(|()| volume.capacity_bytes);
        self.give_agent(node, Input::AttachDone { uid, volume: volume.volume, result });
        self.go_on_with(node, uid);
    }

    /// Makes an attempt to unmount the paths of a pod that have open calls. Returns whether there were any.
    pub(super) fn waits_for_calls(&mut self, node: u64, uid: Uid) -> bool {
        let open = self.saved_calls(node);
        let own = open.iter().map(|calls| (calls, VolumeName::new(calls.storage.as_str())));
        let own: Vec<_> = own.filter(|(calls, volume)| calls.path == path(uid, volume)).collect();
        if own.is_empty() {
            return false;
        }
        if own.iter().any(|(calls, _)| calls.lost_count > 0) {
            self.tally("unmount waits for a lost CSI call");
            if self.is_calm || self.chances.csi.hits(DRIVER_RESTART_PERMILLE) {
                self.restart_driver(node);
            }
        }
        for (calls, volume) in own {
            let is_aborted = self.aborts_call_for(node, &volume);
            let service = self.node_service(node);
            let mut events = service.observe(&open, uid, &volume);
            if service.is_mounted(uid, &volume) || !only_waiting_helps(calls) {
                let response = if is_aborted { CsiResponse::Aborted } else { CsiResponse::Success };
                if !is_aborted {
                    service.mounts.remove(&(uid, volume.clone()));
                }
                events.push(CallEvent::Returned { call: service.call(UNPUBLISH, uid, &volume), response });
                events.extend(service.observe(&open, uid, &volume));
            }
            self.record_calls(node, NO_REQUEST, &volume, events);
        }
        true
    }

    /// A killed pod does not wait for its calls, and the real agent unmounts later on. That is not simulated: the calls end here.
    pub(super) fn end_calls_of(&mut self, node: u64, uid: Uid) {
        if self.node_service(node).running.values().any(|call| call.pod.uid == uid) {
            self.restart_driver(node);
        }
    }

    fn restart_driver(&mut self, node: u64) {
        self.tally("CSI driver restarted");
        let service = self.node_service(node);
        service.life += 1;
        for call in std::mem::take(&mut service.running).into_values() {
            if call.agent_life == self.machines[&node].life {
                self.return_call(node, call.pod.uid, CsiResponse::Lost, Err(refusal("the connection has ended")));
            }
        }
    }
}

fn refusal(message: &str) -> Failure {
    Failure { reason: Name::new("VolumeFailed"), message: message.to_owned() }
}
