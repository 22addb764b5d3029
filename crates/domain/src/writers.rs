//! The pods that may write to a volume, and the force-deleted pods that may still do so beside their successors. The pods of a
//! node whose restart only a user asserts count as force-deleted, too.
//! `plan/sharing.rs` decides which of them may run together.

use crate::driver::DriverInfo;
use crate::id::{Key, Name, NodeName, Uid};
use crate::object::{LeftBehind, Pod, Volume, WrittenVolume};
use crate::spec::{AccessModes, Template};
use crate::state::State;
use crate::workload::WorkloadSpec;
use std::sync::Arc;

impl Template {
    /// Whether containers mount this volume, and all of them read-only.
    fn only_reads(&self, volume: &Name) -> bool {
        let all = self.every_container().flat_map(|container| &container.mounts);
        let mut mounts = all.filter(|mount| mount.volume == *volume).peekable();
        mounts.peek().is_some() && mounts.all(|mount| mount.read_only)
    }
}

impl AccessModes {
    /// Whether pods may write, but only those of one node.
    #[must_use]
    pub const fn is_written_by_one_node(self) -> bool {
        self.read_write_once && !self.read_write_many
    }
}

impl Pod {
    /// Whether it uses any claim, and not only through read-only mounts.
    pub(crate) fn has_writable_claim(&self) -> bool {
        self.claims.iter().any(|used| !self.template.only_reads(&used.volume))
    }

    /// Whether it has a node, and is held or has been asked to stop. Another pod may then be meant to replace it.
    #[must_use]
    pub const fn is_held_or_ending(&self) -> bool {
        self.binding.is_some() && (self.hold.is_some() || self.deletion.is_some())
    }
}

impl LeftBehind {
    /// Whether it may write to the storage with this handle.
    #[must_use]
    pub fn may_write_to(&self, handle: &Name) -> bool {
        self.volumes.iter().any(|volume| volume.handle == *handle)
    }
}

impl State {
    /// Whether a pod uses a claim, and not only through read-only mounts.
    pub(crate) fn may_write(&self, pod: &Pod, claim: &Key) -> bool {
        pod.claims.iter().any(|used| used.claim == *claim && !pod.template.only_reads(&used.volume))
            && !self.is_mounted_read_only(claim)
    }

    /// Whether nodes mount a claim read-only, whatever its pods ask for. As in Kubernetes, that protection of a ReadOnlyMany claim is up
    /// to the driver, and directories have none.
    pub(crate) fn is_mounted_read_only(&self, claim: &Key) -> bool {
        let claim = self.claims.get(claim).filter(|claim| claim.spec.access.is_read_only());
        let volume = claim.and_then(|claim| self.volumes.get(claim.volume.as_ref()?));
        volume.is_some_and(|volume| DriverInfo::of(&volume.spec.driver).has_clients || volume.is_csi())
    }

    /// The claims that a pod may write to, with their volumes.
    pub fn written_volumes<'a>(&'a self, pod: &'a Pod) -> impl Iterator<Item = (&'a Key, WrittenVolume)> {
        let claims = pod.claims.iter().map(|used| &used.claim).filter(|claim| self.may_write(pod, claim));
        claims.filter_map(|claim| {
            let name = self.claims.get(claim)?.volume.clone()?;
            Some((claim, WrittenVolume { handle: self.volumes.get(&name)?.spec.handle.clone(), name }))
        })
    }

    /// The pods that have a node and may write to a claim, in key order.
    pub fn writers<'a>(&'a self, claim: &'a Key) -> impl Iterator<Item = (&'a Key, &'a Arc<Pod>)> {
        self.users(claim).filter(|(_, pod)| pod.binding.is_some() && self.may_write(pod, claim))
    }

    /// The ReadWriteOnce claims to which an old and a new pod write together during a rolling update of a deployment.
    pub fn claims_shared_by_rollout<'a>(&'a self, key: &'a Key, spec: &'a WorkloadSpec) -> impl Iterator<Item = Key> {
        let overlaps = spec.rollout.rolling.is_some() && spec.total_max() > 1;
        let written =
            spec.template.volumes.iter().filter(move |used| overlaps && !spec.template.only_reads(&used.volume));
        written
            .map(|used| Key { namespace: key.namespace.clone(), name: used.claim.clone() })
            .filter(|claim| self.claims.get(claim).is_some_and(|claim| claim.spec.access.is_written_by_one_node()))
    }

    /// The force-deleted pods that may still run, in key order.
    pub fn former_pods(&self) -> impl Iterator<Item = (&Key, &LeftBehind)> {
        let copies = self.left_behind.iter().filter(|((_, uid), left)| self.may_still_run(*uid, &left.node));
        copies.map(|((key, _), left)| (key, left))
    }

    /// The former copies of a pod that may still run: the force-deleted pods of its name, and then those of which it is a
    /// [successor](Self::successors).
    pub fn former_copies<'a>(&'a self, key: &'a Key) -> impl Iterator<Item = (&'a Key, Uid, &'a LeftBehind)> {
        let from_name = self.left_behind.range((key.clone(), Uid::default())..);
        let of_name = from_name.take_while(move |((former, _), _)| former == key);
        let pod = if self.left_behind.is_empty() { None } else { self.pods.get(key) };
        let of_volumes = pod.filter(|pod| !pod.claims.is_empty()).into_iter().flat_map(move |pod| {
            self.left_behind.iter().filter(move |((former, _), left)| former != key && self.succeeds(pod, left))
        });
        let copies = of_name.chain(of_volumes).map(|((former, uid), left)| (former, *uid, left));
        copies.filter(|(_, uid, left)| self.may_still_run(*uid, &left.node))
    }

    /// The pods that have got a node since a force-deletion, and may write to a volume of the deleted pod.
    pub fn successors<'a>(&'a self, left: &'a LeftBehind) -> impl Iterator<Item = &'a Key> {
        let claims = left.volumes.iter().filter_map(|written| self.volume_with_storage(written)?.claim.as_ref());
        let users = claims.flat_map(|(claim, _)| self.users(claim));
        users.filter(|(_, pod)| self.succeeds(pod, left)).map(|(key, _)| key)
    }

    /// The volume that has this storage now. A retained one may have been made again under another name.
    fn volume_with_storage(&self, written: &WrittenVolume) -> Option<&Arc<Volume>> {
        let has_handle = |volume: &&Arc<Volume>| volume.spec.handle == written.handle;
        self.volumes.get(&written.name).filter(has_handle).or_else(|| self.volumes.values().find(has_handle))
    }

    fn succeeds(&self, pod: &Pod, left: &LeftBehind) -> bool {
        pod.binding.as_ref().is_some_and(|binding| binding.at_ms >= left.at_ms)
            && !left.volumes.is_empty()
            && self.written_volumes(pod).any(|(_, volume)| left.may_write_to(&volume.handle))
    }

    /// The force-deleted pods that may still run on a node.
    pub fn former_pods_on<'a>(&'a self, node: &'a NodeName) -> impl Iterator<Item = (&'a Key, Uid, &'a LeftBehind)> {
        self.left_behind_on(node).filter(move |(_, uid, _)| self.may_still_run(*uid, node))
    }

    /// The force-deleted pods of a node whose end it has not reported. A reachable node ends them at once.
    pub(crate) fn left_behind_on<'a>(
        &'a self,
        node: &'a NodeName,
    ) -> impl Iterator<Item = (&'a Key, Uid, &'a LeftBehind)> {
        let here = self.left_behind.iter().filter(move |(_, left)| left.node == *node);
        here.map(|((key, uid), left)| (key, *uid, left))
    }

    fn may_still_run(&self, uid: Uid, node: &NodeName) -> bool {
        self.nodes.get(node).is_some_and(|node| node.unreachable.is_some() || node.leftovers.contains(&uid))
    }
}
