//! How a node is shown.

use super::meta::{cluster_meta_to_wire, condition};
use super::pod::former_pod_to_wire;
use crate::quantity::{format_bytes, format_cpu_milli};
use crate::time::format_ms;
use crate::v1;
use domain::State;
use domain::id::{Name, NodeName};
use domain::object::{Node, Stall};
use std::collections::BTreeMap;

/// Writes a node. When a reachable node was last heard is the leader's to fill in.
#[must_use]
pub fn node_to_wire(state: &State, name: &NodeName, node: &Node) -> v1::Node {
    v1::Node {
        api_version: "v1".to_owned(),
        kind: "Node".to_owned(),
        metadata: Some(cluster_meta_to_wire(state, name.as_str(), &node.meta)),
        spec: Some(v1::NodeSpec {
            unschedulable: node.is_cordoned,
            taints: taints(node),
            pod_cidr: node.pod_range.map(|range| range.to_string()).unwrap_or_default(),
        }),
        status: Some(v1::NodeStatus {
            former_pods: state
                .former_pods_on(name)
                .map(|(key, uid, left)| former_pod_to_wire(state, key, uid, left))
                .collect(),
            ..status(name, node)
        }),
    }
}

fn taints(node: &Node) -> Vec<v1::Taint> {
    let own = node.all_taints().map(|taint| v1::Taint {
        key: taint.key.to_string(),
        value: taint.value.to_string(),
        effect: taint.effect.to_string(),
        time_added: String::new(),
    });
    let of_state = node.taints_of_state().map(|(taint, at_ms)| v1::Taint {
        key: taint.key.to_string(),
        value: String::new(),
        effect: taint.effect.to_string(),
        time_added: at_ms.map(format_ms).unwrap_or_default(),
    });
    own.chain(of_state).collect()
}

fn status(name: &NodeName, node: &Node) -> v1::NodeStatus {
    let info = |key: &str| node.info.get(&key.into()).map(ToString::to_string).unwrap_or_default();
    let capacity = BTreeMap::from([
        ("cpu".to_owned(), format_cpu_milli(node.capacity.cpu_milli)),
        ("memory".to_owned(), format_bytes(node.capacity.memory_bytes)),
        ("pods".to_owned(), node.pods_max.to_string()),
    ]);
    let address = |kind: &str, address: String| v1::NodeAddress { r#type: kind.to_owned(), address };
    let mut addresses = vec![address("Hostname", name.to_string())];
    if !info("address").is_empty() {
        addresses.insert(0, address("InternalIP", info("address")));
    }
    let heard_at_ms = node.unreachable.as_ref().map(|silence| silence.heard_at_ms);
    v1::NodeStatus {
        allocatable: capacity.clone(),
        capacity,
        conditions: conditions(node),
        addresses,
        node_info: Some(v1::NodeSystemInfo {
            boot_id: node.boot_id.to_string(),
            machine_id: node.machine_id.to_string(),
            kernel_version: info("kernelVersion"),
            agent_version: info("agentVersion"),
            operating_system: info("operatingSystem"),
            architecture: info("architecture"),
            os_image: info("osImage"),
            container_runtime_version: info("runtime"),
            features: features(node),
        }),
        incarnation: node.incarnation.0,
        last_heartbeat_time: heard_at_ms.map(format_ms).unwrap_or_default(),
        former_pods: Vec::new(),
    }
}

fn features(node: &Node) -> BTreeMap<String, String> {
    let feature = |(key, value): (&Name, &Name)| {
        key.as_str().strip_prefix("feature/").map(|name| (name.to_owned(), value.to_string()))
    };
    node.info.iter().filter_map(feature).collect()
}

fn conditions(node: &Node) -> Vec<v1::Condition> {
    let mut conditions = vec![ready_condition(node)];
    if let Some(stall) = &node.stall {
        let message = "the agent keeps its lease, but starts, stops and reports no pod: check its disk and its log";
        conditions.push(condition(Stall::CONDITION, "True", stall.at_ms, "OnlyFallbackHeartbeats", message));
    }
    conditions
}

fn ready_condition(node: &Node) -> v1::Condition {
    let Some(silence) = &node.unreachable else {
        if let Some(shutdown) = &node.shutdown {
            let message = "the node is shutting down: its pods stop, and it gets no new ones";
            return condition("Ready", "False", shutdown.at_ms, "NodeShutdown", message);
        }
        if let Some(stall) = &node.stall {
            let message = "the status of the node's pods may be outdated, and it gets no new ones";
            return condition("Ready", "False", stall.at_ms, Stall::CONDITION, message);
        }
        let message = match node.leftovers.len() {
            0 => "the agent sends heartbeats".to_owned(),
            count => format!("the agent sends heartbeats, and must first stop {count} old pods"),
        };
        return condition("Ready", "True", node.meta.created_at_ms, "AgentReady", &message);
    };
    let message = match &node.shutdown {
        Some(_) => "the node was shut down, and its agent has sent no heartbeat since",
        None => "the agent sent no heartbeat for the lease and the grace time; the pods of the node are held",
    };
    let ready = condition("Ready", "Unknown", silence.at_ms, "NodeUnreachable", message);
    v1::Condition { last_heartbeat_time: format_ms(silence.heard_at_ms), ..ready }
}
