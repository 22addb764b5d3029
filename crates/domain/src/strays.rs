//! Strays: held or ending pods that keep a place of a deployment or a replica set which no longer counts them. Without them, a
//! deletion or a change of labels or owners would be a fourth exit.
//!
//! A hold records the pod's replica set and deployment by name. If the pod keeps its place and is relabelled, its
//! replica set releases it only when the hold ends. A rolling update starts no surge pod for it.
//!
//! A held pod that has lost its replica set counts for every deployment with a matching selector.

use crate::id::{Key, Name};
use crate::object::Pod;
use crate::object_kind::ObjectKind;
use crate::state::State;
use crate::workload::{Workload, WorkloadSpec};
use mutants::{Mutant, is_on};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Pods by their keys.
type Pods<'a> = BTreeMap<&'a Key, &'a Arc<Pod>>;

/// Which pods of a workload keep their places, besides the held ones with claims.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Keeping {
    /// Held pods without claims do.
    all_held: bool,
    /// Ending pods with a writable claim do, because their node may already be cut off.
    ending_writers: bool,
}

impl Keeping {
    /// That of the strictest workload.
    pub(crate) const ALL: Self = Self { all_held: true, ending_writers: true };

    /// The pods of a rolling deployment with several replicas run together anyway, so one that ends delays no other.
    const fn of_deployment(spec: &WorkloadSpec) -> Self {
        Self { all_held: spec.recreates(), ending_writers: spec.recreates() || spec.replicas <= 1 }
    }

    /// Whether no other pod may start in the place of this one.
    pub(crate) fn keeps(self, pod: &Pod) -> bool {
        match pod.hold {
            Some(_) => self.all_held || !pod.claims.is_empty(),
            None => self.keeps_ending() && pod.is_held_or_ending() && pod.has_writable_claim(),
        }
    }

    /// Whether ending pods with a writable claim keep their places.
    pub(crate) fn keeps_ending(self) -> bool {
        self.ending_writers && !is_on(Mutant::EndingPodReplaced)
    }
}

impl State {
    /// Which pods keep their places in a replica set.
    pub(crate) fn keeping(&self, key: &Key, set: &Workload) -> Keeping {
        match self.deployment_of(key, set) {
            Some((_, deployment)) => Keeping::of_deployment(&deployment.spec),
            None => Keeping { all_held: false, ending_writers: set.spec.replicas <= 1 },
        }
    }

    /// The strays whose places a replica set must leave empty. They include those of its deployment.
    pub(crate) fn strays_of_set<'a>(&'a self, key: &Key, set: &Workload) -> Pods<'a> {
        let deployment = self.deployment_of(key, set);
        let mut pods = self.place_keepers(&key.namespace, self.keeping(key, set));
        pods.retain(|pod_key, pod| {
            let is_counted = self.replica_set_of(pod_key, pod).is_some_and(|(own, _)| own == key);
            let was_counted = pod.hold.as_ref().is_some_and(|hold| hold.replica_set == key.name);
            let is_stray = match deployment {
                Some((key, deployment)) => self.is_stray_of_deployment(key, deployment, pod_key, pod),
                None => self.is_unclaimed_match(&set.spec, pod_key, pod),
            };
            !is_counted && (is_stray || was_counted && !is_on(Mutant::PlaceFoundBySelector))
        });
        pods
    }

    /// The strays whose places all replica sets of a deployment must leave empty.
    pub(crate) fn strays_of_deployment<'a>(&'a self, key: &Key, deployment: &Workload) -> Pods<'a> {
        let mut pods = self.place_keepers(&key.namespace, Keeping::of_deployment(&deployment.spec));
        pods.retain(|pod_key, pod| self.is_stray_of_deployment(key, deployment, pod_key, pod));
        pods
    }

    /// Whether any pod may keep a place.
    pub(crate) fn has_held_or_ending_pods(&self) -> bool {
        !self.index.held_or_ending.is_empty() || self.held().next().is_some()
    }

    /// The pods of a namespace that keep a place, except for those of stateful sets, whose names do that.
    fn place_keepers<'a>(&'a self, namespace: &Name, keeping: Keeping) -> Pods<'a> {
        let held = self.held().filter(|(key, _)| key.namespace == *namespace);
        let with_claims = self.held_or_ending_in(namespace).filter_map(|key| self.pods.get_key_value(key));
        held.chain(with_claims).filter(|(_, pod)| pod.is_bare() && keeping.keeps(pod)).collect()
    }

    fn is_stray_of_deployment(&self, key: &Key, deployment: &Workload, pod_key: &Key, pod: &Pod) -> bool {
        let own = self.replica_set_of(pod_key, pod).and_then(|(set_key, set)| self.deployment_of(set_key, set));
        if own.is_some_and(|(own, _)| own == key) {
            return false;
        }
        let was_counted = pod.hold.as_ref().is_some_and(|hold| hold.deployment == key.name);
        self.is_unclaimed_match(&deployment.spec, pod_key, pod) || was_counted && !is_on(Mutant::PlaceFoundBySelector)
    }

    /// Whether a selector matches a pod that no lasting workload counts.
    fn is_unclaimed_match(&self, spec: &WorkloadSpec, key: &Key, pod: &Pod) -> bool {
        let Some(controller) = pod.meta.controller() else { return spec.selects(&pod.meta.labels) };
        // The labels of its template cannot be changed.
        let is_selected = || spec.selects(&pod.meta.labels) || spec.selects(&pod.template.labels);
        let is_set_going = || match self.replica_set_of(key, pod) {
            Some((set_key, set)) => self.is_going(set_key, set) && !is_on(Mutant::PlaceLostWithDeletedSet),
            None => true,
        };
        controller.known == Some(ObjectKind::ReplicaSet) && is_selected() && is_set_going()
    }

    /// Whether a replica set is being deleted, or is about to be deleted with its deployment.
    fn is_going(&self, key: &Key, set: &Workload) -> bool {
        let has_deployment = set.meta.controller().is_some_and(|owner| owner.known == Some(ObjectKind::Deployment));
        let is_deployment_going = || self.deployment_of(key, set).is_none_or(|(_, own)| own.meta.is_deleting());
        set.meta.is_deleting() || has_deployment && is_deployment_going()
    }
}
