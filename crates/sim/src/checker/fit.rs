//! Whether the taints of a node and the affinities of a pod allow the pod on that node.

use domain::State;
use domain::affinity::{NodeTerm, PodTerm, node_label};
use domain::id::{Key, NodeName};
use domain::object::{Node, Pod};
use domain::spec::{Taint, Toleration};

/// The rule that keeps a pod from a node, if there is one.
pub(super) fn objection(state: &State, key: &Key, pod: &Pod, name: &NodeName, node: &Node) -> Option<&'static str> {
    let template = &pod.template;
    let is_named = template.node_name == *name;
    let keeps_away = |taint: &Taint| {
        let is_heeded = taint.effect.as_str() == "NoExecute" || taint.effect.as_str() == "NoSchedule" && !is_named;
        is_heeded && !template.tolerations.iter().any(|toleration| tolerates(toleration, taint))
    };
    let mut required = template.pod_affinity.iter().filter(|term| term.weight.is_none());
    if !is_named && !template.node_name.as_str().is_empty() {
        Some("which is not the one that it names")
    } else if node.taints.iter().chain(&node.own_taints).any(keeps_away) {
        Some("which has a taint that it does not tolerate")
    } else if !NodeTerm::allow(&template.node_affinity, name, &node.meta.labels) {
        Some("which does not match its node affinity")
    } else if required.any(|term| !is_met(state, key, pod, term, name)) {
        Some("which does not match its affinity to pods")
    } else {
        None
    }
}

pub(super) fn tolerates(toleration: &Toleration, taint: &Taint) -> bool {
    ["", taint.key.as_str()].contains(&toleration.key.as_str())
        && ["", taint.effect.as_str()].contains(&toleration.effect.as_str())
        && toleration.value.iter().all(|value| *value == taint.value)
}

fn is_met(state: &State, key: &Key, pod: &Pod, term: &PodTerm, here: &NodeName) -> bool {
    // A node without the label is a zone of its own.
    let zone = |name: &NodeName| {
        let label = state.nodes.get(name).and_then(|node| node_label(name, &node.meta.labels, &term.topology));
        label.map(str::to_owned).ok_or_else(|| name.clone())
    };
    let selects = |other: &Key, record: &Pod| term.selects(&key.namespace, &other.namespace, &record.meta.labels);
    let selected = state.pods.iter().filter(|(other, record)| selects(other, record));
    let zones: Vec<_> = selected.filter_map(|(_, other)| Some(zone(&other.binding.as_ref()?.node))).collect();
    // Of pods that seek each other, the first one may go anywhere.
    zones.contains(&zone(here)) != term.is_avoided || zones.is_empty() && selects(key, pod)
}
