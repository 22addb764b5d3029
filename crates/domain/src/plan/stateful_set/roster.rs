//! The ordinals of a set, grouped by the facts that its planner asks for. No group depends on the replicas, the partition or the time.

use super::ordinals::Ordinals;
use super::{claim, is_available, is_over, owner};
use crate::id::{Key, Ordinal};
use crate::object::Set;
use crate::spec::SetSpec;
use crate::state::State;

/// The groups of one set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Roster {
    /// Pods that a set of this name has made, with any owner.
    pub(super) named: Ordinals,
    /// Those that it has to adopt, release or relabel.
    pub(super) misowned: Ordinals,
    /// Those that it owns. The following pods are all among them.
    pub(super) members: Ordinals,
    pub(super) available: Ordinals,
    pub(super) unready: Ordinals,
    /// Pods that are being deleted, with claims that a scale-down has to delete, too.
    pub(super) leaving_claims: Ordinals,
    /// Pods that are not being deleted. The following pods are all among them.
    pub(super) staying: Ordinals,
    pub(super) ended: Ordinals,
    /// Pods that are not at the target revision.
    pub(super) outdated: Ordinals,
    /// Those of them that are neither ready nor held.
    pub(super) unready_outdated: Ordinals,
    /// The same for the current revision, which is wanted below the partition.
    pub(super) unready_not_current: Ordinals,
    /// Pods without a node, one of whose claims is gone.
    pub(super) lacking_claims: Ordinals,
    /// Ordinals, with or without a pod, that have a claim that is smaller than its template.
    pub(super) small_claims: Ordinals,
}

impl Roster {
    /// Looks at all pods and claims of a set.
    pub(crate) fn of(state: &State, key: &Key, set: &Set) -> Self {
        let mut roster = Self::default();
        let named = state.pods_named_by(key).map(|(_, pod)| &pod.ordinal);
        let foreign = named.filter(|ordinal| !set.incarnations.contains_key(*ordinal));
        set.incarnations.keys().chain(foreign).for_each(|ordinal| roster.update(state, key, set, *ordinal));
        roster
    }

    /// Whether a roster is still true after this change of the spec.
    pub(crate) fn outlasts(before: &SetSpec, after: &SetSpec) -> bool {
        before.selector == after.selector
            && before.retention == after.retention
            && before.claim_templates == after.claim_templates
    }

    /// Looks at the pod and the claims of one ordinal.
    pub(crate) fn update(&mut self, state: &State, key: &Key, set: &Set, ordinal: Ordinal) {
        let pod_key = key.pod(ordinal);
        let named = state.pods.get(&pod_key).filter(|pod| pod.set == key.name);
        let member = named.filter(|pod| pod.owner == Some(set.meta.uid));
        let staying = member.filter(|pod| pod.deletion.is_none());
        let unready = staying.filter(|pod| !pod.is_ready() && pod.hold.is_none());
        let is_leaving = member.is_some() && staying.is_none();
        let is_unplaced = staying.is_some_and(|pod| pod.binding.is_none());
        for (group, is_member) in [
            (&mut self.named, named.is_some()),
            (&mut self.misowned, named.is_some_and(|pod| owner::correction(set, &pod_key, pod).is_some())),
            (&mut self.members, member.is_some()),
            (&mut self.available, member.is_some_and(|pod| is_available(pod))),
            (&mut self.unready, member.is_some_and(|pod| !pod.is_ready())),
            (
                &mut self.leaving_claims,
                is_leaving && !claim::claims_after_scale_down(state, key, set, ordinal).is_empty(),
            ),
            (&mut self.staying, staying.is_some()),
            (&mut self.ended, staying.is_some_and(|pod| is_over(pod))),
            (&mut self.outdated, staying.is_some_and(|pod| pod.revision != set.update_revision)),
            (&mut self.unready_outdated, unready.is_some_and(|pod| pod.revision != set.update_revision)),
            (&mut self.unready_not_current, unready.is_some_and(|pod| pod.revision != set.current_revision)),
            (&mut self.lacking_claims, is_unplaced && !claim::missing_at(state, key, set, ordinal).is_empty()),
            (&mut self.small_claims, claim::too_small(state, key, set, ordinal).next().is_some()),
        ] {
            group.set(ordinal, is_member);
        }
    }
}
