//! Daemon sets: one pod on each node that fits their template. A held pod belongs to its node, and no other one starts for it.

use crate::affinity::{NodeTerm, node_label};
use crate::id::{Key, Name, NodeName};
use crate::object::{Node, Pod};
use crate::plan::replica_set::suffix;
use crate::state::State;
use crate::workload::{Workload, WorkloadKind};
use std::collections::BTreeMap;
use std::sync::Arc;

/// What a node is to a daemon set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fit {
    /// It should have a pod with the present template.
    Wanted,
    /// It gets no pod, and keeps the one that it has.
    Kept,
    /// It should have none, or does not exist.
    Unfit,
}

/// A node with the pods that a daemon set has for it, the oldest first.
#[derive(Debug)]
pub(crate) struct Slot<'a> {
    pub(crate) node: &'a NodeName,
    pub(crate) fit: Fit,
    pub(crate) pods: Vec<(&'a Key, &'a Arc<Pod>)>,
}

impl<'a> Slot<'a> {
    /// The pod that stays.
    pub(crate) fn daemon(&self) -> Option<(&'a Key, &'a Arc<Pod>)> {
        self.pods.iter().copied().find(|(_, pod)| pod.deletion.is_none() && pod.may_run())
    }

    pub(crate) fn is_available(&self) -> bool {
        self.daemon().is_some_and(|(_, pod)| pod.is_ready() && pod.is_available)
    }
}

impl Workload {
    /// The value of the label [`LABEL_REVISION`](crate::LABEL_REVISION) on the pods of a daemon set's present template.
    #[must_use]
    pub fn revision_label(&self) -> Name {
        suffix(&self.spec.template.hash.to_string(), 10).into()
    }

    /// As in Kubernetes, a cordon keeps no daemon away, and an unreachable node does not count among those that should have one.
    fn fit(&self, name: &NodeName, node: &Node) -> Fit {
        let (template, labels) = (&self.spec.template, &node.meta.labels);
        let has = |(label, value): (&Name, &Name)| node_label(name, labels, label) == Some(value.as_str());
        let is_repelled =
            |effect: &str| node.all_taints().any(|taint| taint.effect.as_str() == effect && !template.tolerates(taint));
        let is_selected = ["", name.as_str()].contains(&template.node_name.as_str())
            && template.node_selector.iter().all(has)
            && NodeTerm::allow(&template.node_affinity, name, labels);
        if !is_selected || is_repelled("NoExecute") {
            Fit::Unfit
        } else if is_repelled("NoSchedule") || node.unreachable.is_some() || node.shutdown.is_some() {
            Fit::Kept
        } else {
            Fit::Wanted
        }
    }
}

impl State {
    /// Every node, and every other name of a node that a pod of a daemon set asks for.
    pub(crate) fn slots<'a>(&'a self, key: &'a Key, set: &Workload) -> Vec<Slot<'a>> {
        let slot = |node, fit| Slot { node, fit, pods: Vec::new() };
        let mut slots: BTreeMap<_, _> =
            self.nodes.iter().map(|(name, node)| (name, slot(name, set.fit(name, node)))).collect();
        for (pod_key, pod) in self.pods_managed_by(WorkloadKind::DaemonSet, key, set) {
            let node = pod.binding.as_ref().map_or(&pod.template.node_name, |binding| &binding.node);
            slots.entry(node).or_insert_with(|| slot(node, Fit::Unfit)).pods.push((pod_key, pod));
        }
        slots.values_mut().for_each(|slot| slot.pods.sort_by_key(|(_, pod)| pod.meta.uid));
        slots.into_values().collect()
    }
}

/// Whether a pod has the template of a daemon set, and its [revision](Workload::revision_label). The digest in that leaves out the token.
pub(crate) fn has_revision(pod: &Pod, set: &Workload, revision: &Name) -> bool {
    pod.meta.labels.get(&crate::LABEL_REVISION.into()) == Some(revision)
        && pod.template.options.has_no_token == set.spec.template.options.has_no_token
}
