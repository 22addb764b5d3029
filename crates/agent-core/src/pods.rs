//! All pods of this node, and the set of those with something to do; the others are not checked. Does not decide the
//! next step of a pod.

use crate::message::Output;
use crate::outbox::Outbox;
use crate::pod::{NodeFacts, Pod};
use domain::agent::AssignedPod;
use domain::config::ConfigKind;
use domain::id::{Key, Uid};
use mutants::{Mutant, is_on};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The pods of this node. The cost of a step depends on the number of awake pods, and not on the number of all pods.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pods {
    by_uid: BTreeMap<Uid, Pod>,
    /// The pods that an event has concerned since their last check.
    awake: BTreeSet<Uid>,
    /// For each pod with a scheduled step, the time of that step.
    alarms: BTreeMap<Uid, u64>,
    /// The same pairs, ordered by time.
    due: BTreeSet<(u64, Uid)>,
    /// The pods that must be ended before others are started.
    leftovers: BTreeSet<Uid>,
    /// Whether pods had to be ended first in the last step.
    was_blocked: bool,
}

impl Pods {
    pub(crate) fn is_empty(&self) -> bool {
        self.by_uid.is_empty()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Uid, &Pod)> {
        self.by_uid.iter().map(|(uid, pod)| (*uid, pod))
    }

    /// Adds a pod, or replaces it.
    pub(crate) fn put(&mut self, uid: Uid, pod: Pod) {
        if pod.is_leftover() {
            self.leftovers.insert(uid);
        }
        self.by_uid.insert(uid, pod);
        self.awake.insert(uid);
    }

    /// A pod for which there is an event; it will be checked in this step.
    pub(crate) fn wake(&mut self, uid: Uid) -> Option<&mut Pod> {
        let pod = self.by_uid.get_mut(&uid)?;
        self.awake.insert(uid);
        Some(pod)
    }

    /// Wakes the pods that refer to any of these objects.
    pub(crate) fn wake_readers(&mut self, configs: &BTreeSet<(ConfigKind, Key)>) {
        if !configs.is_empty() {
            let readers = self.by_uid.iter().filter(|(_, pod)| pod.refers_to(configs));
            self.awake.extend(readers.map(|(uid, _)| *uid));
        }
    }

    pub(crate) fn assign(&mut self, pod: &Arc<AssignedPod>) {
        match self.wake(pod.uid) {
            Some(known) => known.assign(Arc::clone(pod)),
            None => self.put(pod.uid, Pod::assigned(Arc::clone(pod))),
        }
        self.leftovers.remove(&pod.uid);
    }

    /// Removes the assignment of a pod. If nothing of the pod is on this node, the pod is dropped, and the result is
    /// `true`.
    pub(crate) fn unassign(&mut self, uid: Uid) -> bool {
        let Some(pod) = self.wake(uid) else { return false };
        if pod.is_here() {
            pod.unassign();
            self.leftovers.insert(uid);
            return false;
        }
        self.forget(uid);
        true
    }

    pub(crate) fn forget(&mut self, uid: Uid) {
        self.by_uid.remove(&uid);
        self.awake.remove(&uid);
        self.leftovers.remove(&uid);
        self.set_alarm(uid, None);
    }

    /// Whether pods may be started: no other pod has to be ended first.
    pub(crate) fn may_begin(&self) -> bool {
        self.leftovers.is_empty() || is_on(Mutant::LeftoversNotEndedFirst)
    }

    /// Takes the next steps for all awake pods.
    pub(crate) fn advance(&mut self, now_ms: u64, facts: &NodeFacts<'_>, outbox: &mut Outbox, out: &mut Vec<Output>) {
        while let Some(&(at_ms, uid)) = self.due.first()
            && at_ms <= now_ms
        {
            self.set_alarm(uid, None);
            self.awake.insert(uid);
        }
        for uid in self.leftovers.intersection(&self.awake) {
            if let Some(pod) = self.by_uid.get_mut(uid) {
                pod.kill_leftover(out);
            }
        }
        let may_begin = self.may_begin();
        if self.was_blocked == may_begin {
            self.was_blocked = !may_begin;
            self.awake.extend(self.by_uid.keys());
        }
        // In a shutdown, CSI drivers stop last: the other pods end only when their volumes are unmounted.
        let keeps_drivers = facts.is_shutting_down && self.by_uid.values().any(Pod::needs_csi_driver);
        for uid in std::mem::take(&mut self.awake) {
            let Some(pod) = self.by_uid.get_mut(&uid) else { continue };
            if keeps_drivers && pod.may_serve_volumes() {
                self.awake.insert(uid);
                continue;
            }
            pod.advance(now_ms, may_begin, facts, out);
            if let Some(report) = pod.next_report() {
                outbox.put_pod(report);
            }
            let next_at_ms = pod.next_at_ms(now_ms);
            self.set_alarm(uid, next_at_ms);
        }
    }

    /// When a pod has something to do, unless an event comes first.
    pub(crate) fn next_at_ms(&self) -> Option<u64> {
        self.due.first().map(|(at_ms, _)| *at_ms)
    }

    fn set_alarm(&mut self, uid: Uid, at_ms: Option<u64>) {
        let former = match at_ms {
            Some(at_ms) => self.alarms.insert(uid, at_ms),
            None => self.alarms.remove(&uid),
        };
        if former != at_ms {
            self.due.extend(at_ms.map(|at_ms| (at_ms, uid)));
            former.map(|at_ms| self.due.remove(&(at_ms, uid)));
        }
    }
}
