//! `daemons`: a daemon set makes no pod for a node on which it has one, held or not. In the end each node without a taint has its pod,
//! and a rolling update is complete unless a pod is unavailable.

use super::ownership::is_leaving;
use super::{Checker, Committed, is_available};
use crate::history::{Fact, What};
use crate::scene::Scene;
use domain::id::{Key, NodeName};
use domain::object::Pod;
use domain::workload::{Workload, WorkloadKind};
use domain::{Event, State};

/// See the module.
#[derive(Debug, Default)]
pub struct Daemons {
    judged_count: u64,
}

impl Checker for Daemons {
    fn name(&self) -> &'static str {
        "daemons"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_fact(&mut self, scene: &Scene, fact: &Fact) -> Result<(), String> {
        let What::Rest = &fact.what else { return Ok(()) };
        let state = scene.log.state();
        let mut sets =
            state.workloads[WorkloadKind::DaemonSet].iter().filter(|(key, set)| !is_leaving(state, key, &set.meta));
        sets.try_for_each(|(key, set)| judge_rest(state, key, set))
    }

    fn on_committed(&mut self, _: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        for step in committed.steps() {
            let Event::DaemonPodCreated { pod, owner, node, .. } = step.event else { continue };
            self.judged_count += 1;
            let key = Key::new(pod.namespace.as_str(), owner.as_str());
            if step.before.workloads[WorkloadKind::DaemonSet]
                .get(&key)
                .is_none_or(|set| pod_for(step.before, &key, set, node).is_some())
            {
                return Err(format!("pod {pod} was made for daemonset {key}, which is gone or has a pod on {node}"));
            }
        }
        Ok(())
    }
}

fn pod_for<'a>(state: &'a State, key: &'a Key, set: &Workload, node: &NodeName) -> Option<&'a Pod> {
    let mut pods = state.pods_managed_by(WorkloadKind::DaemonSet, key, set).map(|(_, pod)| &**pod);
    pods.find(|pod| pod.template.node_name == *node)
}

fn judge_rest(state: &State, key: &Key, set: &Workload) -> Result<(), String> {
    let mut pods = Vec::new();
    for (name, node) in state.nodes.iter().filter(|(_, node)| node.unreachable.is_none() && node.shutdown.is_none()) {
        match pod_for(state, key, set, name) {
            Some(pod) => pods.push(pod),
            None if node.all_taints().next().is_some() => {}
            None => return Err(format!("daemonset {key} has no pod for node {name}")),
        }
    }
    let is_behind = pods.iter().any(|pod| pod.template.containers != set.spec.template.containers);
    if is_behind && set.spec.rollout.rolling.is_some() && pods.iter().all(|pod| is_available(pod)) {
        return Err(format!("every pod of daemonset {key} is available, and its rollout is not complete"));
    }
    Ok(())
}
