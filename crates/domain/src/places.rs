//! The places of pods that a reboot has ended. In Kubernetes such a pod starts again on its node, with its `emptyDir` volumes. Here the
//! reboot is an exit, so the pod is replaced. With [`Rules::keeps_places`](crate::profile::Rules), its successor takes its place: it is
//! created without waiting for lower ordinals, prefers the same node, and gets the `emptyDir` volumes there.
//!
//! A place ends when a successor is bound to any node, with the next reboot of its node, or with that node.

use crate::event::Event;
use crate::id::{BootId, Key, NodeName, Uid};
use crate::object::Pod;
use crate::spec::RestartPolicy;
use crate::state::State;

/// The place of a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Place {
    /// The name of the pod.
    pub pod: Key,
    /// Its controller.
    pub owner: Uid,
    /// The digest of its template.
    pub template_hash: u64,
    /// Its node.
    pub node: NodeName,
    /// The boot of that node in which it ran.
    pub boot_id: BootId,
}

fn controller(pod: &Pod) -> Option<Uid> {
    pod.owner.or_else(|| pod.meta.controller().map(|owner| owner.uid))
}

impl Place {
    fn is_for(&self, key: &Key, pod: &Pod) -> bool {
        // Most workloads draw a new name for each pod, and a daemon set makes one for each node.
        let is_on_node = pod.template.node_name.as_str().is_empty() || pod.template.node_name == self.node;
        let is_alike = pod.is_bare() && pod.template.hash == self.template_hash && is_on_node;
        controller(pod) == Some(self.owner) && key.namespace == self.pod.namespace && (*key == self.pod || is_alike)
    }
}

impl State {
    /// The place that a pod without a node would take, with the uid of its predecessor.
    pub(crate) fn place_for(&self, key: &Key, pod: &Pod) -> Option<(Uid, &Place)> {
        let fitting = self.places.iter().filter(|(_, place)| place.is_for(key, pod));
        fitting.min_by_key(|(_, place)| place.pod != *key).map(|(uid, place)| (*uid, place))
    }

    /// The names of the pods of a controller that have a place.
    pub fn places_of(&self, owner: Uid) -> impl Iterator<Item = &Key> {
        self.places.values().filter(move |place| place.owner == owner).map(|place| &place.pod)
    }

    /// The events that keep the places of a node's pods. They precede the removal of these pods.
    pub(crate) fn keep_places(&self, node: &NodeName) -> Vec<Event> {
        if !self.rules.keeps_places {
            return Vec::new();
        }
        let gets_successor = |pod: &Pod| {
            let is_replaced = pod.hold.as_ref().is_some_and(|hold| hold.is_discounted);
            let is_lasting = pod.template.restart == RestartPolicy::Always && pod.deletion.is_none();
            is_lasting && !is_replaced && controller(pod).is_some()
        };
        let pods = self.pods_on(node).filter(|(_, pod)| gets_successor(pod));
        pods.map(|(key, pod)| Event::PodPlaceKept { pod: key.clone(), uid: pod.meta.uid }).collect()
    }

    /// Applies [`Event::PodPlaceKept`].
    pub(crate) fn add_place(&mut self, key: &Key, uid: Uid) {
        let place = self.pod(key, uid).and_then(|pod| {
            let node = pod.binding.as_ref()?.node.clone();
            let boot_id = self.nodes.get(&node)?.boot_id.clone();
            Some(Place { pod: key.clone(), owner: controller(pod)?, template_hash: pod.template.hash, node, boot_id })
        });
        self.places.extend(place.map(|place| (uid, place)));
    }

    /// Forgets the places on a node, except for those of the boot in which it is known.
    pub(crate) fn forget_old_places(&mut self, node: &NodeName) {
        let boot_id = self.nodes.get(node).map(|known| &known.boot_id);
        let old = self.places.iter().filter(|(_, place)| place.node == *node && Some(&place.boot_id) != boot_id);
        for uid in old.map(|(uid, _)| *uid).collect::<Vec<_>>() {
            self.places.remove(&uid);
        }
    }
}
