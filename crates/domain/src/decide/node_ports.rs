//! Gives the ports of a service their ports on the nodes.

use crate::command::Rejection;
use crate::id::Key;
use crate::spec::{Exposure, ServicePort, ServiceSpec};
use crate::state::State;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

/// The ports of nodes that services may have, as in Kubernetes.
const NODE_PORTS: RangeInclusive<u32> = 30_000..=32_767;

/// The specification with a node port for each port: the requested one, its former one, or a free one unless it declines that.
pub(super) fn assign(state: &State, key: &Key, wanted: &ServiceSpec) -> Result<ServiceSpec, Rejection> {
    let mut spec = wanted.clone();
    if spec.exposure == Exposure::ClusterIp {
        // An apply that changes the type sends the former numbers back.
        spec.ports.iter_mut().for_each(|port| port.node_port = 0);
        return Ok(spec);
    }
    let invalid = |rule| Rejection::Invalid { kind: "service", name: key.name.to_string(), field: "spec.ports", rule };
    let others = state.services.iter().filter(|(other, _)| *other != key).flat_map(|(_, service)| &service.spec.ports);
    let mut taken: BTreeSet<u32> = others.map(|port| port.node_port).collect();
    let mut own = BTreeSet::new();
    for ServicePort { node_port, protocol, .. } in wanted.ports.iter().filter(|port| port.node_port != 0) {
        if !NODE_PORTS.contains(node_port) {
            return Err(invalid(format!(
                "nodePort {node_port} is not from {} to {}",
                NODE_PORTS.start(),
                NODE_PORTS.end()
            )));
        }
        if taken.contains(node_port) || !own.insert((*node_port, protocol)) {
            return Err(invalid(format!("nodePort {node_port} is already in use")));
        }
    }
    taken.extend(own.into_iter().map(|(number, _)| number));
    let former = state.services.get(key).map_or(&[][..], |service| &service.spec.ports);
    for port in spec.ports.iter_mut().filter(|port| port.node_port == 0) {
        let had = former.iter().find(|known| known.name == port.name).map_or(0, |known| known.node_port);
        port.node_port = if had != 0 && taken.insert(had) { had } else { 0 };
    }
    if spec.declines_node_ports() {
        return Ok(spec);
    }
    // Clusters of one machine begin their search at different ports.
    let start =
        state.identity.as_str().bytes().fold(0, |hash, byte| (31 * hash + usize::from(byte)) % NODE_PORTS.count());
    let mut free = NODE_PORTS.skip(start).chain(NODE_PORTS.take(start)).filter(|number| !taken.contains(number));
    for port in spec.ports.iter_mut().filter(|port| port.node_port == 0) {
        port.node_port = free.next().ok_or_else(|| invalid("no node port is free".to_owned()))?;
    }
    Ok(spec)
}
