//! Pods: binds them to nodes, deletes those of deleted sets, removes deleted ones that have no node, and
//! updates whether they are available.

use crate::address;
use crate::decide::removal;
use crate::draft::Draft;
use crate::event::{Event, RemovalCause};
use crate::id::{Fence, Key, NodeName, VolumeName};
use crate::object::{Pod, Volume};
use crate::plan::{claim, ephemeral, placement, stateful_set};
use crate::state::State;
use mutants::{Mutant, is_on};

/// Takes the next step for a pod, if there is one.
pub(crate) fn reconcile(draft: &mut Draft, key: &Key) {
    let state = draft.state();
    let Some(pod) = state.pods.get(key).cloned() else { return };
    if let Some(deletion) = &pod.deletion {
        if let Some(end) = &pod.end {
            if pod.finalizers.is_empty() {
                let (pod_key, cause) = (key.clone(), end.cause.clone());
                draft.record_all(vec![Event::PodRemoved { pod: pod_key, uid: pod.meta.uid, cause }]);
            }
        } else if pod.binding.is_none() || is_on(Mutant::GoneBeforeStopped) {
            draft.record_all(removal(draft.state(), key, &pod, &RemovalCause::NeverPlaced));
        } else if deletion.is_forced
            && (pod.hold.is_some() || is_on(Mutant::CsiForceSkipsUnmount) && state.awaits_unmount(&pod))
        {
            // This is an exit: the pod was force-deleted before its node was marked as unreachable.
            draft.record_all(removal(draft.state(), key, &pod, &RemovalCause::ForceDeleted));
        }
        return;
    }
    let uid = pod.meta.uid;
    if has_lost_its_set(state, key, &pod) {
        draft.record(stateful_set::deletion(key, &pod));
    } else if pod.last_binding().is_none() {
        draft.record_all(ephemeral::missing(draft.state(), key, &pod));
        bind(draft, key, &pod);
    } else if pod.is_ready() && pod.is_available != is_ready_long_enough(state, key, &pod) {
        let pod_key = key.clone();
        draft.record_all(vec![match pod.is_available {
            false => Event::PodBecameAvailable { pod: pod_key, uid },
            true => Event::PodBecameUnavailable { pod: pod_key, uid },
        }]);
    }
}

/// Whether the set that owns a pod was deleted. Another one may have its name by now.
fn has_lost_its_set(state: &State, key: &Key, pod: &Pod) -> bool {
    pod.owner.is_some_and(|owner| state.sets.get(&pod.set_key(key)).is_none_or(|set| set.meta.uid != owner))
}

fn is_ready_long_enough(state: &State, key: &Key, pod: &Pod) -> bool {
    pod.ready_at_ms.saturating_add(state.min_ready_ms(key, pod)) <= state.at_ms || is_on(Mutant::MinReadyIgnored)
}

fn bind(draft: &mut Draft, key: &Key, pod: &Pod) {
    let mut memo = std::mem::take(&mut draft.memo);
    let chosen = placement::choose(draft.state(), key, pod, &mut memo);
    draft.count_work(memo.take_work());
    draft.memo = memo;
    let state = draft.state();
    let node = match chosen {
        Ok(node) => node,
        Err(why) => {
            if pod.unplaced.as_deref() != Some(&why) {
                draft.record_all(vec![Event::PodUnplaced { pod: key.clone(), why }]);
            }
            return;
        }
    };
    let range = state.nodes.get(&node).map_or(address::PODS, |node| address::range_of(node));
    let Some(address) = address::free(state, range, pod.meta.uid) else { return };
    // Claims that waited for a pod get their volumes now.
    for pod_claim in &pod.claims {
        if let Some(found) = draft.state().claims.get(&pod_claim.claim).cloned()
            && found.volume.is_none()
        {
            draft.record_all(claim::bind(draft.state(), draft.seed, &pod_claim.claim, &found, false));
            // The provisioner of a CSI driver is asked once the pod has its node.
            draft.dirty.claims.insert(pod_claim.claim.clone());
        }
    }
    let taken = |(predecessor, _)| Event::PodPlaceTaken { pod: key.clone(), uid: pod.meta.uid, predecessor };
    let mut events = Vec::from_iter(draft.state().place_for(key, pod).map(taken));
    events.push(Event::PodBound { pod: key.clone(), node: node.clone(), address });
    events.extend(attachments(draft.state(), pod, &node));
    draft.record_all(events);
}

/// Requests the attachment of each volume that the node does not have yet.
fn attachments(state: &State, pod: &Pod, node: &NodeName) -> Vec<Event> {
    state
        .volumes_of(pod)
        .filter(|(_, volume)| !volume.attachments.contains_key(node))
        .map(|(name, volume)| attachment(state, name, volume, node))
        .collect()
}

pub(super) fn attachment(state: &State, name: &VolumeName, volume: &Volume, node: &NodeName) -> Event {
    Event::AttachmentRequested { volume: name.clone(), node: node.clone(), fence: fence_for_next(state, volume) }
}

/// A fence that is higher than any earlier one. It is based on the revision, which never decreases, so a volume that is
/// created again under its old name does not start again with low fences. If several nodes may use the volume at once,
/// it keeps its fence while any node has it: a new node takes the volume from no other, and the nodes that have it must
/// be able to attach it for further pods.
fn fence_for_next(state: &State, volume: &Volume) -> Fence {
    if is_on(Mutant::FenceNotRaised) || volume.is_joined() {
        return volume.fence;
    }
    Fence(state.revision.0).max(volume.fence).next()
}
