//! The objects that a watch carries: finds an object by its kind and key, and says which objects some events may have changed.
//!
//! Each event is about one object, but others show its effect, too: a set has the counts of its pods, a claim the size of its
//! volume. The rules here follow what `convert` writes. They may name an object that has not changed, and must miss none; a test
//! compares them with all objects of simulated clusters.

use crate::kinds::{ApiResource, Kinds, Verb};
use crate::v1;
use domain::id::{Key, Name, NodeName, Revision, VolumeName};
use domain::record::{Record, StoreExt as _};
use domain::{Event, ObjectKind, State};
use messages::object::into_watched;
use std::collections::BTreeSet;

/// The type of the event that a watch makes when the pods of a set change its status.
pub const SET_STATUS_CHANGED: &str = "SetStatusChanged";
/// The limit of the label selector of a watch. It is lower than that of a list, because a server keeps it for each watch.
pub const SELECTOR_BYTES_MAX: usize = 1 << 10;

/// The kinds whose objects a watch can carry, in the order of their names.
#[must_use]
pub fn kinds(table: &Kinds) -> Vec<ObjectKind> {
    let watched = table.iter().filter(|row| row.supports(Verb::Watch));
    let mut kinds: Vec<_> = watched.filter_map(ApiResource::event_subject).collect();
    kinds.sort_unstable();
    kinds
}

/// The object that events of this kind and key are about.
#[must_use]
pub fn find(state: &State, kind: ObjectKind, key: &Key) -> Option<Record> {
    Kinds::built_in().get(kind.as_str())?.store.find(state, key)
}

/// The message with an object as a state has it, or with the news that it is gone.
#[must_use]
pub fn to_wire(state: &State, kind: ObjectKind, key: &Key) -> v1::WatchedObject {
    let object = find(state, kind, key).and_then(|record| into_watched(crate::convert::record_to_wire(state, &record)));
    v1::WatchedObject {
        kind: kind.to_string(),
        namespace: key.namespace.to_string(),
        name: key.name.to_string(),
        gone: object.is_none(),
        object,
    }
}

/// The set whose status an event of a pod may change. It goes by the name of the pod, so there may be no such set.
#[must_use]
pub fn set_counting(event: &Event) -> Option<Key> {
    let (kind, pod) = event.object();
    let is_counted = !matches!(
        event,
        Event::BarePodCreated { .. }
            | Event::OwnedPodCreated { .. }
            | Event::OwnersChanged { .. }
            | Event::DetailsChanged { .. }
            | Event::PodBound { .. }
            | Event::PodUnplaced { .. }
            | Event::PodMarked { .. }
            | Event::PodTolerationsChanged { .. }
            | Event::PodFinalizersChanged { .. }
            | Event::StatusNoted { .. }
    );
    let (set, _) = pod.name.as_str().rsplit_once('-').filter(|_| kind == ObjectKind::Pod && is_counted)?;
    Some(Key { name: set.into(), namespace: pod.namespace })
}

/// The kinds whose events may change objects of this kind, other than their own subjects and those of [`set_counting`].
#[must_use]
pub const fn sources(kind: ObjectKind) -> &'static [ObjectKind] {
    use ObjectKind::{Cluster, Node, PersistentVolume, PersistentVolumeClaim, Pod, StatefulSet, StorageClass};
    match kind {
        Node => &[Pod],
        Pod => &[Cluster, Node, PersistentVolume, PersistentVolumeClaim],
        PersistentVolume => &[Pod, PersistentVolumeClaim],
        PersistentVolumeClaim => &[Node, PersistentVolume, PersistentVolumeClaim, Pod, StorageClass],
        ObjectKind::PodDisruptionBudget => &[ObjectKind::Deployment, Pod, ObjectKind::ReplicaSet, StatefulSet],
        ObjectKind::ConfigMap
        | ObjectKind::Deployment
        | ObjectKind::CronJob
        | ObjectKind::DaemonSet
        | ObjectKind::Job
        | ObjectKind::ReplicaSet
        | ObjectKind::Stored(_)
        | ObjectKind::Namespace
        | ObjectKind::Secret
        | ObjectKind::Service
        | ObjectKind::Server
        | ObjectKind::Token
        | Cluster
        | StatefulSet
        | StorageClass => &[],
    }
}

/// The events between an earlier revision and a state.
#[derive(Debug)]
pub struct Changes<'a> {
    /// The earlier revision.
    pub since: Revision,
    /// The pods that had [former copies](with_former_copies) then, if that is known.
    pub had_former_copies: Option<&'a BTreeSet<Key>>,
    /// The events.
    pub events: Vec<&'a Event>,
    /// The state after them.
    pub state: &'a State,
}

/// The pods that have former copies. The event that ends such a copy does not name its pod.
#[must_use]
pub fn with_former_copies(state: &State) -> BTreeSet<Key> {
    state.left_behind.iter().flat_map(|((pod, _), left)| state.successors(left).chain([pod])).cloned().collect()
}

impl Changes<'_> {
    /// The objects of a kind that may differ from what they were, including those that are gone.
    #[must_use]
    pub fn of_kind(&self, kind: ObjectKind) -> BTreeSet<Key> {
        let mut keys = self.subjects(kind);
        match kind {
            ObjectKind::StatefulSet => {
                let counting = self.events.iter().filter_map(|event| set_counting(event));
                keys.extend(counting.filter(|set| self.state.sets.contains_key(set)));
            }
            ObjectKind::PodDisruptionBudget => {
                let counted = sources(kind).iter().flat_map(|kind| self.subjects(*kind));
                let namespaces: BTreeSet<Name> = counted.map(|key| key.namespace).collect();
                keys.extend(self.state.budgets.keys().filter(|key| namespaces.contains(&key.namespace)).cloned());
            }
            ObjectKind::Node => keys.extend(self.nodes().map(|node| Key::cluster_wide(node.as_str()))),
            ObjectKind::Pod => self.add_pods(&mut keys),
            ObjectKind::PersistentVolumeClaim => self.add_claims(&mut keys),
            ObjectKind::PersistentVolume => {
                let claims = self.subjects(ObjectKind::PersistentVolumeClaim).into_iter().chain(self.reported_claims());
                let bound = claims.filter_map(|claim| self.state.claims.get(&claim)?.volume.clone());
                // A claim may be gone again since it was bound.
                let once_bound = self.events.iter().filter_map(|event| match event {
                    Event::ClaimBound { volume, .. } => Some(volume.clone()),
                    _ => None,
                });
                keys.extend(bound.chain(once_bound).map(|volume| Key::cluster_wide(volume.as_str())));
            }
            ObjectKind::Cluster
            | ObjectKind::ConfigMap
            | ObjectKind::Deployment
            | ObjectKind::CronJob
            | ObjectKind::DaemonSet
            | ObjectKind::Job
            | ObjectKind::ReplicaSet
            | ObjectKind::Stored(_)
            | ObjectKind::Namespace
            | ObjectKind::Secret
            | ObjectKind::Server
            | ObjectKind::Service
            | ObjectKind::StorageClass
            | ObjectKind::Token => {}
        }
        keys
    }

    fn subjects(&self, kind: ObjectKind) -> BTreeSet<Key> {
        // The objects of gRPC show no noted status.
        let events = self.events.iter().filter(|event| !event.is_note());
        events.map(|event| event.object()).filter(|(of, _)| *of == kind).map(|(_, key)| key).collect()
    }

    fn has(&self, kinds: &[ObjectKind]) -> bool {
        self.events.iter().any(|event| kinds.contains(&event.object().0))
    }

    /// A node gets a new revision when a pod comes or goes.
    fn nodes(&self) -> impl Iterator<Item = &NodeName> {
        let is_move = |event: &&Event| {
            matches!(
                event,
                Event::PodBound { .. } | Event::PodReleased { .. } | Event::PodRemoved { .. } | Event::PodEnded { .. }
            )
        };
        let nodes = self.events.iter().any(is_move).then_some(&self.state.nodes).into_iter().flatten();
        nodes.filter(|(_, node)| self.since < node.meta.modified).map(|(name, _)| name)
    }

    /// A pod shows the address of its node, the evidence of its hold, and its former copies.
    fn add_pods(&self, keys: &mut BTreeSet<Key>) {
        for event in &self.events {
            if let Event::NodeRegistered { node, .. } | Event::NodeUpdated { node, .. } = event {
                keys.extend(self.state.pods_on(node).map(|(key, _)| key.clone()));
            }
        }
        if self.has(sources(ObjectKind::Pod)) {
            keys.extend(self.state.held().map(|(key, _)| key.clone()));
        }
        let is_forced_end = |event: &&Event| matches!(event, Event::PodRemoved { cause, .. } | Event::PodEnded { cause, .. } if cause.is_assertion());
        if self.events.iter().any(is_forced_end) {
            let successors = self.state.left_behind.values().flat_map(|left| self.state.successors(left));
            keys.extend(successors.cloned());
        }
        if self.has(&[ObjectKind::Node]) {
            keys.extend(with_former_copies(self.state));
            match self.had_former_copies {
                Some(pods) => keys.extend(pods.iter().cloned()),
                None => keys.extend(self.state.pods.keys().cloned()),
            }
        }
    }

    /// A claim shows its volume, or why it has none.
    fn add_claims(&self, keys: &mut BTreeSet<Key>) {
        let volumes = self.subjects(ObjectKind::PersistentVolume).into_iter();
        let volumes = volumes.filter_map(|volume| self.state.volumes.get(&VolumeName::new(volume.name.as_str())));
        keys.extend(volumes.filter_map(|volume| Some(volume.claim.as_ref()?.0.clone())).chain(self.reported_claims()));
        let are_all_concerned = self.has(&[ObjectKind::Node, ObjectKind::StorageClass]);
        if are_all_concerned || self.has(sources(ObjectKind::PersistentVolumeClaim)) {
            let is_concerned = |key: &&Key| {
                let claim = self.state.claims.get(*key);
                are_all_concerned
                    || claim.is_some_and(|claim| claim.spec.volume.is_some() || claim.deleting_at_ms.is_some())
            };
            keys.extend(self.state.unbound_claims().filter(is_concerned).cloned());
        }
    }

    /// The claims of pods with a new report, which may say that their storage cannot be made.
    fn reported_claims(&self) -> impl Iterator<Item = Key> {
        let pods = self.events.iter().filter_map(|event| match event {
            Event::PodReported { pod, .. } => self.state.pods.get(pod),
            _ => None,
        });
        pods.flat_map(|pod| pod.claims.iter().map(|used| used.claim.clone()))
    }
}
