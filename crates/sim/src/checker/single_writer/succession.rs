//! Reads from the log which pods came after a held, ending or force-deleted one.
//!
//! A held or terminating pod occupies a replica slot of its ReplicaSet. If that ReplicaSet is gone or being deleted,
//! the pod occupies a slot of every other Deployment that selects it. A held pod also occupies a slot of the workloads
//! that owned it when its hold began. A terminating pod occupies slots only of workloads with the strategy `Recreate`
//! or at most one replica.

use crate::checker::Step;
use crate::checker::replicas::{awaits_ending_writers, is_counted};
use crate::checker::writable::is_ending_writer;
use crate::rivals::Rivals;
use domain::id::{Key, Name, NodeName, Uid, VolumeName};
use domain::object::Pod;
use domain::workload::Workload;
use domain::workload::WorkloadKind;
use domain::{Event, EventLevel, ObjectKind, State};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Below this level, the state has no place for the workloads of a held pod, and for the volumes of a force-deleted one.
const RECORDED_SINCE: EventLevel = EventLevel(4);

/// See the module. In each pair of pods, the former one stands first.
#[derive(Debug, Default)]
pub(super) struct Succession {
    /// The workloads that each held pod had when its hold began.
    homes: BTreeMap<Uid, Home>,
    /// The second pod got its node while the first was held or ending, and their claim on this volume is not ReadWriteMany.
    started_beside: BTreeSet<(Uid, Uid, VolumeName)>,
    /// The replica set that made the second pod in a place that the first kept.
    replaced: BTreeMap<(Uid, Uid), Key>,
    /// The node of each force-deleted pod, and the pods that have got a node since.
    forced: BTreeMap<Uid, (NodeName, BTreeSet<Uid>)>,
}

/// The names of the workloads of a pod.
#[derive(Debug)]
struct Home {
    set: Name,
    deployment: Option<Name>,
}

impl Succession {
    pub(super) fn note(&mut self, step: Step<'_>, rivals: &Rivals) {
        let state = step.before;
        let is_recorded = state.event_level >= RECORDED_SINCE;
        match step.event {
            Event::PodHeld { pod, uid, .. } if is_recorded => {
                let set = state.pod(pod, *uid).and_then(|record| state.replica_set_of(pod, record));
                if let Some((key, set)) = set {
                    let deployment = state.deployment_of(key, set).map(|(key, _)| key.name.clone());
                    self.homes.insert(*uid, Home { set: key.name.clone(), deployment });
                }
            }
            Event::PodResumed { uid, .. } => drop(self.homes.remove(uid)),
            Event::PodRemoved { pod, uid, cause } | Event::PodEnded { pod, uid, cause } => {
                self.homes.remove(uid);
                if let Some(binding) = state.pod(pod, *uid).and_then(|pod| pod.binding.as_ref())
                    && cause.leaves_former_copy()
                    && is_recorded
                {
                    self.forced.insert(*uid, (binding.node.clone(), BTreeSet::new()));
                }
            }
            Event::NodeRemoved { node } => self.forced.retain(|_, (home, _)| home != node),
            Event::PodBound { pod, .. } => {
                if let Some(pod) = state.pods.get(pod) {
                    self.note_binding(state, pod);
                }
            }
            Event::OwnedPodCreated { pod: key, owner } => {
                let set = state.workloads[WorkloadKind::ReplicaSet]
                    .get_key_value(&Key::new(key.namespace.as_str(), owner.as_str()));
                if let Some((pod, (set_key, set))) = step.after.pods.get(key).zip(set) {
                    self.note_creation(state, rivals, pod.meta.uid, set_key, set);
                }
            }
            _ => {}
        }
    }

    /// Why the later of two pods should not have started while the former may write to a volume, if there is a reason.
    pub(super) fn objection(&self, former: Uid, later: Uid, volume: &VolumeName) -> Option<String> {
        if let Some(set) = self.replaced.get(&(former, later)) {
            return Some(format!("replicaset {set} made uid {later} in the place of uid {former}"));
        }
        let has_started_beside = self.started_beside.contains(&(former, later, volume.clone()));
        has_started_beside.then(|| format!("uid {later} got its node while uid {former} was held or ending"))
    }

    /// Whether the later pod got its node after the force-deletion of the former, whose node is not removed.
    pub(super) fn follows_forced(&self, former: Uid, later: Uid) -> bool {
        self.forced.get(&former).is_some_and(|(_, since)| since.contains(&later))
    }

    fn note_binding(&mut self, state: &State, pod: &Pod) {
        for (_, since) in self.forced.values_mut() {
            since.insert(pod.meta.uid);
        }
        for used in &pod.claims {
            let Some(claim) = state.claims.get(&used.claim) else { continue };
            let (Some(volume), false) = (&claim.volume, claim.spec.access.read_write_many) else { continue };
            // A ReadOnlyMany claim is the only kind that has neither of these modes.
            let awaits_ending = claim.spec.access.read_write_once || claim.spec.access.read_write_once_pod;
            let is_awaited = |other: &Pod| {
                other.hold.is_some()
                    || state.is_on_silent_node(other)
                    || awaits_ending && other.binding.is_some() && other.deletion.is_some()
            };
            for (_, former) in state.users(&used.claim).filter(|(_, other)| is_awaited(other)) {
                self.started_beside.insert((former.meta.uid, pod.meta.uid, volume.clone()));
            }
        }
    }

    /// A new pod replaces the pods that keep places of its replica set, unless the set has a place for each of them and for it.
    fn note_creation(&mut self, state: &State, rivals: &Rivals, uid: Uid, key: &Key, set: &Workload) {
        let awaits_ending = awaits_ending_writers(state, key, set);
        let near = rivals.among(state).filter(|(other, pod)| other.namespace == key.namespace && pod.is_bare());
        let keepers: BTreeSet<Uid> = near
            .filter(|(_, pod)| {
                (pod.hold.is_some() || state.is_on_silent_node(pod)) && !pod.claims.is_empty()
                    || awaits_ending && is_ending_writer(pod)
            })
            .filter(|pod| self.keeps_place_of(state, *pod, key, set))
            .map(|(_, pod)| pod.meta.uid)
            .collect();
        let others = state.pods_of(key, set).filter(|(_, pod)| is_counted(pod) && !keepers.contains(&pod.meta.uid));
        if others.count() + keepers.len() >= set.spec.replicas as usize {
            self.replaced.extend(keepers.into_iter().map(|former| ((former, uid), key.clone())));
        }
    }

    /// Whether a replica set is the one, or one of those, whose place a held or ending pod would keep.
    fn keeps_place_of(&self, state: &State, (pod_key, pod): (&Key, &Arc<Pod>), key: &Key, set: &Workload) -> bool {
        let own_set = state.replica_set_of(pod_key, pod);
        let home = self.homes.get(&pod.meta.uid);
        if own_set.is_some_and(|(own, _)| own == key) || home.is_some_and(|home| home.set == key.name) {
            return true;
        }
        let Some((deployment_key, deployment)) = state.deployment_of(key, set) else { return false };
        let own_deployment = own_set.and_then(|(key, set)| state.deployment_of(key, set));
        if own_deployment.is_some_and(|(own, _)| own == deployment_key) {
            // The pod may be the surge of a rolling update. `replicas` judges the sizes of the sets of one deployment.
            return false;
        }
        let had_set = pod.meta.controller().is_some_and(|owner| owner.known == Some(ObjectKind::ReplicaSet));
        let has_lost_set = had_set && own_set.is_none_or(|(_, own)| own.meta.is_deleting());
        home.is_some_and(|home| home.deployment.as_ref() == Some(&deployment_key.name))
            || has_lost_set && deployment.spec.selects(&pod.meta.labels)
    }
}
