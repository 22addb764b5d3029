//! Silent nodes. With [`Rules::silence_patience_ms`](crate::profile::Rules), a node whose lease is over stays Ready for a while, and
//! its pods stay in their services, as in Kubernetes. The scheduler does not wait for that. The node gets no pods, and no writer starts
//! that the hold would keep from starting.

use crate::id::{Key, NodeName};
use crate::object::Pod;
use crate::state::State;
use crate::workload::WorkloadSpec;
use std::sync::Arc;

impl State {
    /// Whether the lease of a node is over, although it is not unreachable yet.
    #[must_use]
    pub fn is_silent(&self, node: &NodeName) -> bool {
        self.nodes.get(node).is_some_and(|node| node.silence.is_some())
    }

    /// Whether a pod is on a silent node.
    #[must_use]
    pub fn is_on_silent_node(&self, pod: &Pod) -> bool {
        pod.binding.as_ref().is_some_and(|binding| self.is_silent(&binding.node))
    }

    /// The pods on all silent nodes.
    pub(crate) fn silent_pods(&self) -> impl Iterator<Item = (&Key, &Arc<Pod>)> {
        self.index.silent_nodes.iter().flat_map(|node| self.pods_on(node))
    }

    /// A pod on a silent node that may keep a place of a deployment or a replica set once it is held. The workload makes no pods until
    /// the node returns or the hold begins, which then decides.
    pub(crate) fn silent_place_keeper(&self, key: &Key, spec: &WorkloadSpec) -> Option<(&Key, &Arc<Pod>)> {
        self.silent_pods().find(|(pod_key, pod)| {
            pod_key.namespace == key.namespace
                && pod.is_bare()
                && (spec.recreates() || !pod.claims.is_empty())
                && (spec.selects(&pod.meta.labels) || spec.selects(&pod.template.labels))
        })
    }
}
