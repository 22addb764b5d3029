//! Whether the taints of a node and the affinities and spread constraints of a pod allow the pod on that node.

use crate::rivals::Rivals;
use domain::affinity::{HOSTNAME, NodeTerm, PodTerm, node_label};
use domain::id::{Key, Name, NodeName};
use domain::object::{Node, Pod};
use domain::security::PRIVILEGED_FEATURE;
use domain::spec::{Taint, Toleration};
use domain::{ObjectKind, State};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The rule that keeps a pod from a node, if there is one.
pub(super) fn objection(
    state: &State,
    rivals: &Rivals,
    key: &Key,
    pod: &Pod,
    name: &NodeName,
    node: &Node,
) -> Option<&'static str> {
    let template = &pod.template;
    let is_named = template.node_name == *name;
    let keeps_away = |taint: &Taint| {
        let is_heeded = taint.effect.as_str() == "NoExecute" || taint.effect.as_str() == "NoSchedule" && !is_named;
        is_heeded && !template.tolerations.iter().any(|toleration| tolerates(toleration, taint))
    };
    let is_daemon = pod.meta.controller().is_some_and(|owner| owner.known == Some(ObjectKind::DaemonSet));
    let mut required = template.pod_affinity.iter().filter(|term| term.weight.is_none());
    if !is_named && !template.node_name.as_str().is_empty() {
        Some("which is not the one that it names")
    } else if node.taints.iter().chain(&node.own_taints).any(keeps_away) {
        Some("which has a taint that it does not tolerate")
    } else if !NodeTerm::allow(&template.node_affinity, name, &node.meta.labels) {
        Some("which does not match its node affinity")
    } else if required.any(|term| !is_met(state, key, pod, term, name)) {
        Some("which does not match its affinity to pods")
    } else if (!is_named || is_daemon) && is_kept_away(state, rivals, key, pod, name) {
        Some("which the anti-affinity of another pod closes to it")
    } else if !is_named && !is_even(state, key, pod, name) {
        Some("which breaks one of its spread constraints")
    } else {
        None
    }
}

/// Whether the agent of a node has the features that a pod needs. This is no [`objection`], because earlier releases have placed
/// such pods anyway, and their logs are still judged.
pub(super) fn has_features(node: &Node, pod: &Pod) -> bool {
    !pod.template.needs_privileged_node() || node.has_feature(PRIVILEGED_FEATURE)
}

/// Whether a pod in the zone of a node has a required anti-affinity that selects this one.
fn is_kept_away(state: &State, rivals: &Rivals, key: &Key, pod: &Pod, here: &NodeName) -> bool {
    let labels = &pod.meta.labels;
    let zone = |name: &NodeName, topology: &Name| state.nodes.get(name)?.meta.labels.get(topology).cloned();
    state.pods_on(here).chain(rivals.among(state)).any(|(other, record)| {
        let Some(binding) = &record.binding else { return false };
        let is_here = binding.node == *here;
        let is_near = |topology: &Name| {
            is_here
                || topology.as_str() != HOSTNAME
                    && zone(here, topology).is_some_and(|own| Some(own) == zone(&binding.node, topology))
        };
        let mut simple = record.template.anti_affinity.iter().filter(|rule| rule.weight.is_none());
        let mut terms = record.template.pod_affinity.iter().filter(|term| term.is_avoided && term.weight.is_none());
        is_here
            && other.namespace == key.namespace
            && simple.any(|rule| rule.labels.iter().all(|(label, value)| labels.get(label) == Some(value)))
            || terms.any(|term| term.selects(&other.namespace, &key.namespace, labels) && is_near(&term.topology))
    })
}

fn is_even(state: &State, key: &Key, pod: &Pod, here: &NodeName) -> bool {
    let mut required = state.spreads(&pod.template, &pod.meta.labels);
    required.retain(|spread| spread.is_required);
    required.iter().all(|spread| {
        let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
        for (name, node) in &state.nodes {
            let is_counted = |(other, record): &(&Key, &Arc<Pod>)| {
                other.namespace == key.namespace && record.deletion.is_none() && spread.selects(&record.meta.labels)
            };
            if required.iter().all(|one| one.zone_of(name, node).is_some())
                && spread.includes(&pod.template, name, node)
            {
                let count = state.pods_on(name).filter(is_counted).count() as u64;
                *counts.entry(spread.zone_of(name, node).unwrap_or_default()).or_default() += count;
            }
        }
        let fewest =
            if (counts.len() as u64) < spread.zones_min { 0 } else { counts.values().copied().min().unwrap_or(0) };
        let own = u64::from(spread.selects(&pod.meta.labels));
        let zone = state.nodes.get(here).and_then(|node| spread.zone_of(here, node));
        zone.is_some_and(|zone| counts.get(zone).copied().unwrap_or(0) + own <= fewest + spread.skew_max)
    })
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
