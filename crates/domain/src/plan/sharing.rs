//! The part of placement that decides which pod may start on a volume that other pods use. It looks only at claims, volumes and
//! mounts, and never at names, labels or owners.
//!
//! | the claim | a pod may start |
//! |---|---|
//! | has `ReadWriteOncePod` | if no other pod has it |
//! | has `ReadWriteMany` | beside any other pod: they share it on purpose |
//! | has only `ReadOnlyMany` | unless its mounts let it write, and those of a held pod do, too |
//! | has `ReadWriteOnce` | unless it may write, and a held or ending pod may still write, too |
//!
//! A pod on a [silent](crate::silence) node counts as held.
//!
//! Besides, the pods that write are on one node, unless a mode of the volume lets several nodes write. Such a volume of a CSI
//! driver may be a disk, so its readers are on that node, too, unless the claim has only `ReadOnlyMany`.

use crate::driver::DriverInfo;
use crate::id::{Key, NodeName};
use crate::object::{Claim, Pod, Volume};
use crate::state::State;
use mutants::{Mutant, is_on};

/// Another user of a claim that keeps a pod from every node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Blocker<'a> {
    /// It has a claim that admits one pod.
    OnlyUser(&'a Key),
    /// It is held or ending, and may still write.
    FormerWriter(&'a Key),
    /// Its node is silent, and it may still write.
    SilentWriter(&'a Key),
}

impl<'a> Blocker<'a> {
    pub(crate) const fn pod(self) -> &'a Key {
        match self {
            Self::OnlyUser(pod) | Self::FormerWriter(pod) | Self::SilentWriter(pod) => pod,
        }
    }
}

/// The user of a claim that a pod without a node has to wait for.
pub(crate) fn blocker<'a>(state: &'a State, pod: &Pod, key: &'a Key, claim: &Claim) -> Option<Blocker<'a>> {
    let access = claim.spec.access;
    if access.read_write_once_pod {
        let (user, _) = state.users(key).find(|(_, user)| user.binding.is_some())?;
        return (!is_on(Mutant::TwoPodsOnOneClaim)).then_some(Blocker::OnlyUser(user));
    }
    if access.read_write_many {
        return None;
    }
    // The pods of a ReadOnlyMany claim run together anyway, so one that ends in order delays no other.
    let is_awaited = |user: &Pod| state.may_write(user, key) && (user.hold.is_some() || !access.is_read_only());
    let former = state.held_or_ending_users(key).find(|user| is_awaited(&state.pods[*user]));
    let writer = former.map(Blocker::FormerWriter).or_else(|| silent_writer(state, key, claim))?;
    (state.may_write(pod, key) && !is_on(Mutant::StartedBesideFormerWriter)).then_some(writer)
}

fn silent_writer<'a>(state: &'a State, key: &Key, claim: &Claim) -> Option<Blocker<'a>> {
    let volume = state.volumes.get(claim.volume.as_ref()?)?;
    let nodes = volume.attachments.keys().filter(|node| state.is_silent(node));
    let (writer, _) = nodes.flat_map(|node| state.pods_on(node)).find(|(_, pod)| state.may_write(pod, key))?;
    Some(Blocker::SilentWriter(writer))
}

/// The nodes whose use of a volume keeps a pod from all other nodes.
pub(crate) fn exclusive_nodes<'a>(state: &'a State, pod: &Pod, key: &'a Key, volume: &'a Volume) -> Vec<&'a NodeName> {
    let access = volume.spec.access;
    if !access.is_shared() || !DriverInfo::of(&volume.spec.driver).can_share {
        return volume.attachments.keys().collect();
    }
    // A ReadOnlyMany claim says that its pods only read, whatever their mounts allow.
    let is_for_reading = state.claims.get(key).is_some_and(|claim| claim.spec.access.is_read_only());
    if access.read_write_many || is_for_reading || !volume.is_csi() && !state.may_write(pod, key) {
        return Vec::new();
    }
    // A node stays staged for writing after its writer has ended, for as long as it has readers.
    if volume.is_csi() {
        return volume.attachments.keys().collect();
    }
    let bindings = state.writers(key).filter_map(|(_, writer)| writer.binding.as_ref());
    bindings.map(|binding| &binding.node).filter(|_| !is_on(Mutant::ReadOnlyModeLetsWrite)).collect()
}
