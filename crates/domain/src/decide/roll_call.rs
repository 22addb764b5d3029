//! Decides the beginning of a roll call, the answers of agents, and its end by a user.

use super::{Decision, agent_texts, node, pod, removal_of_all};
use crate::command::Rejection;
use crate::event::{Event, Registration, RemovalCause};
use crate::id::{Key, NodeName, Revision, Uid};
use crate::object::Pod;
use crate::plan::assigned;
use crate::roll_call::Inventory;
use crate::state::State;
use std::collections::BTreeSet;

pub(super) fn begin(state: &State, since: Revision) -> Vec<Event> {
    if state.revision < since { vec![Event::RollCallBegan { since }] } else { Vec::new() }
}

pub(super) fn end(state: &State) -> Vec<Event> {
    state.open_roll_call().map(|_| Event::RollCallEnded { is_asserted: true }).into_iter().collect()
}

/// Registers a node. An agent that has received no assignment since the last roll call began has to answer it.
pub(super) fn register(state: &State, name: &NodeName, registration: &Registration, running: &[Uid]) -> Decision {
    agent_texts::check(name, registration, running)?;
    let memory = registration.memory.as_deref();
    let registration = &Registration { memory: None, ..registration.clone() };
    let is_behind = memory.is_some_and(|memory| (1..state.lost_below()).contains(&memory.seen.revision.0));
    if !is_behind && !state.awaits(name) {
        return node::register(state, name, registration, running);
    }
    let answer = memory.and_then(|memory| Some((memory.inventory.as_ref()?, memory.seen.joins)));
    let (inventory, joins) = answer.ok_or_else(|| Rejection::RollCallUnanswered { node: name.clone() })?;
    let mut events = vec![Event::NodeAnswered { node: name.clone(), joins }];
    let mut doubtful = fenced_out(state, inventory);
    // Only the first answer counts: a later one may have been on its way while the node got new pods.
    let is_same_boot = state.nodes.get(name).is_some_and(|node| node.boot_id == registration.boot_id);
    if state.awaits(name) && is_same_boot {
        let running: BTreeSet<Uid> = running.iter().copied().collect();
        let pods = state.pods_on(name).map(|(key, pod)| (key, &**pod));
        let (here, mut ended): (Vec<_>, Vec<_>) = pods.partition(|(_, pod)| running.contains(&pod.meta.uid));
        // Lost changes may have deleted a released pod, and given its uid to another one.
        ended.extend(state.released_on(name).map(|(key, pod)| (key, &**pod)));
        events.extend(removal_of_all(state, &ended, &RemovalCause::Stopped));
        let goes_on =
            |key: &Key, pod: &Pod| inventory.pods.get(&pod.meta.uid) == Some(&assigned(state, name, key, pod).digest());
        doubtful.extend(here.into_iter().filter(|(key, pod)| !goes_on(key, pod)).map(|(key, _)| key));
    }
    let mut after = state.clone();
    events.iter().for_each(|event| after.apply(event));
    let registered = node::register(&after, name, registration, running)?;
    registered.iter().for_each(|event| after.apply(event));
    events.extend(registered);
    for key in doubtful.into_iter().filter(|key| after.pods.get(*key).is_some_and(|pod| pod.deletion.is_none())) {
        events.extend(pod::delete(&after, key, None, false, None)?);
    }
    Ok(events)
}

/// The pods, on any node, whose volumes a lost change has granted under a higher fence. The storage may refuse them, and
/// their successors may have written to it.
fn fenced_out<'a>(state: &'a State, inventory: &Inventory) -> BTreeSet<&'a Key> {
    let lost = inventory.fences.iter().filter(|(_, fence)| fence.0 < state.lost_below());
    let volumes = lost.filter_map(|(name, fence)| state.volumes.get(name).filter(|volume| volume.fence < *fence));
    let users = volumes.filter_map(|volume| volume.claim.as_ref()).flat_map(|(claim, _)| state.users(claim));
    users.filter(|(_, pod)| pod.binding.is_some()).map(|(key, _)| key).collect()
}
