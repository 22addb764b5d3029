//! Former copies of pods, which may run beside their successors.
//!
//! The servers know those that a user has force-deleted. They keep nothing of a removed node, so its copies come from the facts
//! that the agents of a local cluster record.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::Context as _;
use api::v1;
use fault_hooks::{FACTS, Observation};
use local_cluster::Layout;
use serde::Serialize;
use timeline::spans::short;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct FormerCopy {
    pub(super) namespace: String,
    pub(super) name: String,
    node: String,
    cause: Cause,
    /// The pods of other names that have started on its volumes, as people read them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) successors: BTreeSet<String>,
}

impl FormerCopy {
    /// Whether this is the pod of this name on this node. The name has its namespace, unless that is the default.
    pub(super) fn is(&self, pod: &str, node: &str) -> bool {
        self.node == node && short_name(&self.namespace, &self.name) == pod
    }

    /// Whether a pod may run beside it in its place.
    pub(super) fn has_successor(&self, namespace: &str, name: &str) -> bool {
        self.namespace == namespace && self.name == name || self.successors.contains(&short_name(namespace, name))
    }
}

/// The name of a pod as people read it.
pub(super) fn short_name(namespace: &str, name: &str) -> String {
    short(&format!("{namespace}/{name}")).to_owned()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
enum Cause {
    ForceDeleted,
    NodeRemoved,
}

/// The force-deleted pods that may still run on these nodes.
pub(super) fn force_deleted(nodes: &[v1::Node]) -> impl Iterator<Item = FormerCopy> {
    nodes.iter().flat_map(|node| &node.status).flat_map(|status| &status.former_pods).map(|former| FormerCopy {
        namespace: former.namespace.clone(),
        name: former.name.clone(),
        node: former.node.clone(),
        cause: Cause::ForceDeleted,
        successors: BTreeSet::new(),
    })
}

/// The pods on removed nodes, among containers that run. Each container is given as the `NAMESPACE/NAME` of its pod, and its node.
pub(super) fn on_removed_nodes<'a>(
    running: impl Iterator<Item = (&'a String, &'a String)>,
    is_removed: impl Fn(&str) -> bool,
) -> BTreeSet<FormerCopy> {
    let copy = |(pod, node): (&String, &String)| {
        let (namespace, name) = pod.split_once('/').unwrap_or(("default", pod));
        FormerCopy {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            node: node.clone(),
            cause: Cause::NodeRemoved,
            successors: BTreeSet::new(),
        }
    };
    running.filter(|(_, node)| is_removed(node)).map(copy).collect()
}

/// The facts that the processes of a local cluster have recorded.
pub(super) fn read_facts(dir: &Path) -> anyhow::Result<Vec<Observation>> {
    let read = || fault_hooks::read_all(&Layout::open(dir)?.records(), FACTS);
    read().with_context(|| format!("reading the records of {}", dir.display()))
}

/// Whether a fact is the start or the end of containers.
pub(super) const fn is_of_containers(fact: &Observation) -> bool {
    matches!(fact, Observation::Started { .. } | Observation::Ended { .. } | Observation::NodeDied { .. })
}

/// The pod and the node of each container whose end is not among the facts.
pub(super) fn running(facts: &[Observation]) -> impl Iterator<Item = (&String, &String)> {
    let (mut ended, mut deaths) = (BTreeSet::new(), BTreeMap::new());
    for fact in facts {
        match fact {
            Observation::Ended { dir, .. } => drop(ended.insert(dir)),
            Observation::NodeDied { at_ms, node } => drop(deaths.insert(node, at_ms)),
            _ => {}
        }
    }
    facts.iter().filter_map(move |fact| {
        let Observation::Started { at_ms, node, pod, dir, .. } = fact else { return None };
        let has_ended = ended.contains(dir) || deaths.get(node).is_some_and(|death_ms| at_ms <= *death_ms);
        (!has_ended).then_some((pod, node))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_on_a_removed_node_is_a_copy_until_its_containers_or_the_node_end() {
        let started = |at_ms, node: &str, pod: &str, dir: &str| Observation::Started {
            at_ms,
            node: node.into(),
            pod: format!("shop/{pod}"),
            uid: 1,
            container: String::new(),
            dir: dir.into(),
        };
        let facts = [
            started(1, "n1", "on-a-member", "a"),
            started(1, "n2", "before-the-boot", "b"),
            started(3, "n2", "ended", "c"),
            started(3, "n2", "with-two-containers", "d"),
            started(3, "n2", "with-two-containers", "e"),
            Observation::Ended { at_ms: 4, dir: "c".into() },
            Observation::NodeDied { at_ms: 2, node: "n2".into() },
        ];
        let copies = on_removed_nodes(running(&facts), |node| node == "n2");
        let names: Vec<_> = copies.iter().map(|copy| (copy.namespace.as_str(), copy.name.as_str())).collect();
        assert_eq!(names, [("shop", "with-two-containers")]);
    }
}
