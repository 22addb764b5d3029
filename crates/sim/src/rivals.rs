//! The pods that can keep another pod from its node or its place. Checkers look at these for each new pod, and not at all pods.

use domain::id::Key;
use domain::object::Pod;
use domain::{Event, ObjectKind, State};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Includes every pod that is held, is on a silent node, is being deleted, is an attempt of a job, or avoids the zones of other pods.
#[derive(Debug)]
pub(crate) struct Rivals(BTreeSet<Key>);

impl Rivals {
    /// Looks at all pods.
    pub(crate) fn of(state: &State) -> Self {
        Self(state.pods.iter().filter(|(_, pod)| is_rival(state, pod)).map(|(key, _)| key.clone()).collect())
    }

    /// Looks at the pod of an event. `state` is the one after it.
    pub(crate) fn note(&mut self, event: &Event, state: &State) {
        if let (ObjectKind::Pod, key) = event.object()
            && state.pods.get(&key).is_some_and(|pod| is_rival(state, pod))
        {
            self.0.insert(key);
        }
        if let Event::NodeSilent { node } = event {
            self.0.extend(state.pods_on(node).map(|(key, _)| key.clone()));
        }
    }

    /// Those that a state has, in the order of their keys. Some may be no rivals in it.
    pub(crate) fn among<'a>(&'a self, state: &'a State) -> impl Iterator<Item = (&'a Key, &'a Arc<Pod>)> {
        self.0.iter().filter_map(|key| state.pods.get_key_value(key))
    }
}

fn is_rival(state: &State, pod: &Pod) -> bool {
    let is_of_job = pod.meta.controller().is_some_and(|owner| owner.known == Some(ObjectKind::Job));
    pod.hold.is_some()
        || state.is_on_silent_node(pod)
        || pod.deletion.is_some()
        || is_of_job && pod.may_run()
        || pod.template.pod_affinity.iter().any(|term| term.is_avoided)
}
